//! Reports when the values of a command stop being those of a sound store, and when they are again.

use std::collections::BTreeSet;

use kvs_client::Subscriber;
use kvs_types::secret;

use super::Subscription;
use crate::{format, output};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Flaw {
    Unproven,
    Emptied,
    Newer,
    Stale,
}

/// The flaws that were reported and have not ended.
#[derive(Default)]
pub(super) struct Notices(BTreeSet<Flaw>);

impl Notices {
    pub(super) fn report(&mut self, subscriber: &Subscriber, subscription: &Subscription) {
        match self.change(Flaw::Unproven, !subscriber.is_whole()) {
            Some(true) => output::notice(
                "the node cannot prove that it has all writes of each batch, so the values may have only a part of one; \
                 `kvs member list` shows whether a member is away",
            ),
            Some(false) => output::notice("the values have whole batches again"),
            None => {}
        }
        if self.change(Flaw::Emptied, subscriber.is_emptied()) == Some(true) {
            output::notice(
                "the store has none of the keys, and cannot show that they were deleted; keeping the last values until one is \
                 written, or this command is started again",
            );
        }
        let newer =
            subscriber.newer_than_node().find(|key| subscription.scopes.readable().has(key));
        if let (Some(true), Some(key)) = (self.change(Flaw::Newer, newer.is_some()), newer) {
            output::notice(format_args!(
                "the node lacks writes that another one had, such as of {}; keeping the newer state of each key",
                format::key(&secret::masked(key))
            ));
        }
        match self.change(Flaw::Stale, subscriber.is_stale()) {
            Some(true) => output::notice(
                "the node is an edge that is not in sync with its hub, so the values may be outdated",
            ),
            Some(false) => output::notice("the edge is in sync with its hub again"),
            None => {}
        }
    }

    /// Returns whether a flaw is present, if that is news.
    fn change(&mut self, flaw: Flaw, is_present: bool) -> Option<bool> {
        let is_news = if is_present { self.0.insert(flaw) } else { self.0.remove(&flaw) };
        is_news.then_some(is_present)
    }
}

/// A program or a template may silently use a default in place of these keys.
pub(super) fn report_disappeared<'a>(mut keys: impl Iterator<Item = &'a String>) {
    let Some(first) = keys.next().map(|key| secret::masked(key)) else { return };
    let more = Some(keys.count()).filter(|more| *more > 0).map(|more| format!(" with {more} more"));
    output::notice(format_args!(
        "the key {} has disappeared{}; it was deleted, or this user may no longer read it",
        format::key(&first),
        more.unwrap_or_default()
    ));
}
