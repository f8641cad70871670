//! Decides which store is right about a key of a pushed prefix. The first row that fits applies.
//!
//! | the edge has | what happens |
//! | --- | --- |
//! | nothing, and the hub went back (`pushes.rs`) | the key is deleted at the hub again |
//! | nothing, or a tombstone or copy from before it pushed the prefix | the hub's value returns, since the edge may be an empty replacement |
//! | a version that a client wrote without seeing the hub's value (`spare.rs`) | the hub's value returns |
//! | a version that an unknown push has replaced (`pushes.rs`) | the hub's value returns; beside a clone, both keep theirs |
//! | a delivered version that was replaced by another owner, or while the edge was down | the hub's value returns |
//! | a version from a backup | the later one wins, by the clocks of both stores |
//! | any other value or tombstone | it is pushed |
//!
//! Clocks decide only where the hub has no receipts. While a node of the edge is away, keys that are later at the hub wait:
//! that node may have pushed them.

use kvs_types::{Timestamp, UnixMillis};

use super::{Host, Local, Mirror};
use crate::is_within;
use crate::message::Entry;
use crate::status::CopyState;

pub(super) const NOT_IN_SYNC: &str =
    "the hub may have a later version, so it waits until all nodes of this edge are in sync";
pub(super) const CONTESTED: &str = "a second writer, such as a clone of this edge, has changed it at the hub; stop \
                                    that one, and then write the key again, or restart this edge to take the hub's value";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Equal,
    Push,
    Return,
    Wait(&'static str),
}

impl<H: Host> Mirror<H> {
    /// Whether the verdict depends on what the hub has. Other keys are pushed without reading them there.
    pub(super) fn is_doubtful(&self, at: usize, local: &Local) -> bool {
        self.is_unknown(at, local)
            || self.is_blind(at, local)
            || self.state.pushes.forks.iter().any(|fork| fork.concerns(local))
            || self.is_returned(at, local)
            || self.is_delivered(at, local)
            || self.is_restored(local)
            || self.may_be_outdated(local)
    }

    pub(super) fn judge(&self, at: usize, local: &Local, hub: &Entry) -> Verdict {
        let in_sync =
            |verdict| if self.host.is_in_sync() { verdict } else { Verdict::Wait(NOT_IN_SYNC) };
        let (pushes, is_hub_later) = (&self.state.pushes, hub.written >= local.entry.written);
        let (since, is_returned) = (self.since(at, &hub.key), self.is_returned(at, local));
        // A client that found a deleted key absent was right, but a value from before the join is outdated.
        let is_at_hub = hub.content.is_some() || hub.written.is_some() && local.timestamp < since;
        if local.entry.content == hub.content {
            Verdict::Equal
        } else if self.is_unknown(at, local) {
            in_sync(if self.is_revived(at, hub) { Verdict::Push } else { Verdict::Return })
        } else if self.is_blind(at, local) && is_at_hub {
            in_sync(Verdict::Return)
        } else if pushes.forks.iter().any(|fork| fork.has_replaced(local, hub, since, is_returned))
        {
            in_sync(if self.clone_seen.is_some() && !is_returned {
                Verdict::Wait(CONTESTED)
            } else {
                Verdict::Return
            })
        } else if (hub.is_foreign || self.was_replaced_in_downtime(local, hub, is_returned))
            && self.is_delivered(at, local)
            || is_hub_later && (self.is_restored(local) || self.may_be_outdated(local))
        {
            in_sync(Verdict::Return)
        } else {
            Verdict::Push
        }
    }

    /// Whether no client has written the key while the edge owned it, as far as the edge knows.
    fn is_unknown(&self, at: usize, Local { entry, .. }: &Local) -> bool {
        let is_widened =
            self.state.widened.iter().any(|(narrower, _)| is_within(&entry.key, narrower));
        let is_copy = !is_widened && !self.is_copied(at) && self.state.is_copy(entry);
        is_copy
            || entry.content.is_none() && entry.written < Some(self.since(at, &entry.key).millis())
    }

    /// Whether the edge has had and deleted a key that only the hub has. It may never have seen what others wrote there.
    fn is_revived(&self, at: usize, hub: &Entry) -> bool {
        let (pushes, joined) =
            (&self.state.pushes, self.state.contact.map(|contact| contact.joined));
        let was_seen = self.is_copied(at)
            && pushes.forks.is_empty()
            && (!hub.is_foreign || hub.written < joined);
        was_seen && hub.written < pushes.hub_went_back
    }

    /// Since when a key is pushed.
    pub(super) fn since(&self, at: usize, key: &str) -> Timestamp {
        let narrower = self.state.widened.iter().filter(|(narrower, _)| is_within(key, narrower));
        let since =
            narrower.map(|(_, since)| *since).fold(self.state.status.prefixes[at].since, u64::min);
        Timestamp::at(UnixMillis(since))
    }

    fn is_delivered(&self, at: usize, local: &Local) -> bool {
        local.timestamp.max(self.since(at, &local.entry.key)) <= self.state.delivered_up_to
    }

    /// A value that came from the hub is no new write, although its timestamp is.
    fn is_returned(&self, at: usize, local: &Local) -> bool {
        local.lacks_lineage && local.timestamp >= self.since(at, &local.entry.key)
    }

    fn is_copied(&self, at: usize) -> bool {
        self.state.status.prefixes[at].state == CopyState::Copied
    }

    const fn is_restored(&self, local: &Local) -> bool {
        local.is_restored && !self.state.pushes.are_traced
    }

    fn may_be_outdated(&self, local: &Local) -> bool {
        local.entry.written < Some(self.started) && !self.host.is_in_sync()
    }
}
