//! A copy of any selection of keys, for programs that run it themselves.

use std::collections::BTreeMap;
use std::time::Duration;

use super::follower::{Follower, Holder, Loader, Step};
use super::instance::{Acceptance, Respondent};
use super::replica::{Effects, Freshness, Input, Moment, RELOAD_SOON, Replica};
use crate::client::servers::SECOND;
use crate::client::watch::copying::SETTLE;
use crate::{Follow, FollowEvent, Instance, Selection, Stored};

/// The values of a [`Selection`], kept current by the rules of [`Client::bind`](crate::Client::bind).
///
/// It has no task of its own. [Select](Self::select) some keys, and keep calling [`Self::next`] with a new [`Follow`], which
/// chooses the nodes. Use the [values](Self::values) once they are [loaded](Self::has_loaded). Unlike those of a
/// binding, they do not expire while no node can be reached.
#[derive(Debug)]
pub struct Subscriber {
    follower: Follower<Replica>,
    /// The part of the selection that a load has covered.
    loaded: Selection,
    needs_load: bool,
}

/// What has happened in one step of a [`Subscriber`].
#[derive(Debug)]
#[non_exhaustive]
#[expect(clippy::large_enum_variant, reason = "callers match on the inner event, and keep none")]
pub enum SubscriberEvent {
    /// The whole selection was loaded, and any key may have changed.
    Loaded,
    /// These keys have changed together. There may be none.
    Changed(Vec<String>),
    /// An event of the stream that is no change.
    Stream(FollowEvent),
}

impl Holder for Replica {
    fn apply(&mut self, input: Input, moment: Moment<'_>) -> Effects {
        match input {
            // A list of servers that renew their keys must not become empty during an outage.
            Input::Tick => self.expire_unannounced(moment.node_now),
            input => self.apply(input, moment),
        }
    }

    fn inspect<T>(&self, read: impl FnOnce(&Self) -> T) -> T {
        read(self)
    }
}

impl Default for Subscriber {
    fn default() -> Self {
        Self::with(Loader::Stream)
    }
}

impl Subscriber {
    /// A subscriber that loads each selection, but opens no stream and gets no changes.
    pub fn without_changes() -> Self {
        Self::with(Loader::RequestsOnly)
    }

    fn with(loader: Loader) -> Self {
        let mut replica = Replica::new("");
        replica.select(Selection::default());
        Self {
            follower: Follower::new(replica, loader),
            loaded: Selection::default(),
            needs_load: false,
        }
    }

    /// Changes which keys are followed. If it has new ones, all are loaded together, so that a batch stays whole across them.
    pub fn select(&mut self, selection: Selection) {
        if selection != *self.replica().selection() {
            self.needs_load |= !self.replica().selection().covers(&selection);
            self.loaded = self.loaded.intersection(&selection);
            self.follower.holder.select(selection);
        }
    }

    /// Loads all keys again, without taking any back to an older state. Call it for other credentials or another [`Follow`].
    pub fn reload(&mut self) {
        (self.loaded, self.needs_load) = (Selection::default(), true);
    }

    /// Shortens the 10 seconds for which the next loads, and their streams, wait for the proof that batches are whole.
    pub fn limit_proof_wait(&mut self, limit: Option<Duration>) {
        let wait = limit.unwrap_or(Duration::MAX).min(SECOND * SETTLE);
        self.needs_load |= wait > std::mem::replace(&mut self.follower.proof_wait, wait);
    }

    /// Takes one step, which lasts a second if nothing happens. The wait can be dropped and loses nothing.
    pub async fn next(&mut self, stream: &mut Follow) -> SubscriberEvent {
        if std::mem::take(&mut self.needs_load) {
            self.follower.load(stream);
        }
        let Step { event, effects } = self.follower.step(stream).await;
        let changed = effects.changed.into_keys().collect();
        match event {
            Some(event) => {
                // The next connection may have other credentials, or a node that lacks some keys.
                if matches!(event, FollowEvent::Failed(_) | FollowEvent::Leaving) {
                    self.follower.reload_within(RELOAD_SOON);
                }
                SubscriberEvent::Stream(event)
            }
            None if effects.has_loaded => {
                self.loaded = self.replica().selection().clone();
                SubscriberEvent::Loaded
            }
            None => SubscriberEvent::Changed(changed),
        }
    }

    /// Whether these keys were loaded since they were selected, and since the last [`Self::reload`].
    pub fn has_loaded(&self, keys: &Selection) -> bool {
        self.loaded.covers(keys)
    }

    /// The values of some or all selected keys.
    pub fn values(&self, keys: &Selection) -> BTreeMap<String, Stored> {
        let items = self.replica().items();
        let below = keys.outer_prefixes().flat_map(|prefix| {
            let start = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
            items
                .range(start.clone()..)
                .map_while(move |(key, item)| key.starts_with(&start).then_some(item))
        });
        let found = keys.single_keys().filter_map(|key| items.get(key)).chain(below);
        found
            .map(|it| {
                (
                    it.key.clone(),
                    Stored { uuid: it.uuid, timestamp: it.timestamp, value: it.value.clone() },
                )
            })
            .collect()
    }

    /// Whether the values have every atomic batch whole, unless a node has reported that it cannot prove that.
    pub fn is_whole(&self) -> bool {
        self.replica().freshness != Some(Freshness::Lagging)
    }

    /// Whether the node is an edge that is not in sync with its hub.
    pub fn is_stale(&self) -> bool {
        self.replica().freshness == Some(Freshness::Stale)
    }

    /// Whether all values are gone because the store was replaced or has lost writes, and not because they were deleted.
    pub const fn is_emptied(&self) -> bool {
        self.replica().is_emptied
    }

    /// The keys that keep a state which the node lacks, until they change again or their writes turn out to be lost.
    pub fn newer_than_node(&self) -> impl Iterator<Item = &str> {
        self.replica().newer_than_node().iter().map(String::as_str)
    }

    /// The position of the present values, for [`Client::is_behind_cursor`](crate::Client::is_behind_cursor).
    pub fn cursor(&self) -> Option<&str> {
        self.replica().cursor()
    }

    const fn replica(&self) -> &Replica {
        &self.follower.holder
    }
}

/// For programs that can tell whether they have accepted the values. Other subscribers count as unknown in a roll call.
#[doc(hidden)]
impl Subscriber {
    /// A subscriber whose owner calls [`Self::answer_roll_calls`] after each step.
    pub fn answering() -> Self {
        let mut subscriber = Self::default();
        subscriber.follower.respondent = Some(Respondent::default());
        subscriber
    }

    /// `describe` gets [`Self::instance`] for this stream, and is called only if there is a roll call.
    pub fn answer_roll_calls(
        &mut self,
        stream: &mut Follow,
        describe: impl Fn(&dyn Fn(Acceptance) -> Instance) -> Vec<Instance>,
    ) {
        self.follower.answer_calls(stream, |follower, stream| {
            describe(&|acceptance| instance(follower, stream, acceptance))
        });
    }

    /// This subscriber, as a roll call lists it.
    pub fn instance(&self, stream: &Follow, acceptance: Acceptance) -> Instance {
        instance(&self.follower, stream, acceptance)
    }
}

/// Only the owner knows the age of the values that it keeps after a refusal.
fn instance(follower: &Follower<Replica>, stream: &Follow, acceptance: Acceptance) -> Instance {
    let is_refused = matches!(acceptance, Acceptance::Refused(..));
    follower.instance(stream, acceptance, follower.holder.current_at().filter(|_| !is_refused))
}
