//! Gathers the facts by which `verdict.rs` decides about a pushed key.

use kvs_types::{Timestamp, UnixMillis};

use super::verdict::{Facts, Provenance};
use super::{Host, Incoming, Local, Mirror};
use crate::is_within;
use crate::message::Entry;
use crate::status::CopyState;

impl<H: Host> Mirror<H> {
    /// Whether the verdict depends on what the hub has. Other keys are pushed without reading them there.
    pub(super) fn is_doubtful(&self, at: usize, local: &Local) -> bool {
        self.provenance(at, local) != Provenance::Pending
            || self.is_blind(at, local)
            || self.is_awaited(&local.entry.key)
            || !self.state.pushes.forks.is_empty()
            || self.is_restored(local)
            || self.may_be_outdated(local)
    }

    pub(super) fn facts(&self, at: usize, local: &Local, hub: &Entry) -> Facts {
        let (since, is_returned) = (self.since(at, &hub.key), self.is_returned(at, local));
        // A client that found a deleted key absent was right, but a value from before the join is outdated.
        let is_at_hub = hub.content.is_some() || hub.written.is_some() && local.timestamp < since;
        let is_replaced = hub.is_foreign || self.was_replaced_in_downtime(local, hub, is_returned);
        let goes_by_dates = self.is_restored(local) || self.may_be_outdated(local);
        let (provenance, forks) = (self.provenance(at, local), &self.state.pushes.forks);
        Facts {
            local: provenance,
            is_revived: self.is_revived(at, hub),
            is_deleted: local.entry.content.is_none()
                && local.version.is_some()
                && !local.lacks_lineage,
            is_blind: self.is_blind(at, local) && is_at_hub,
            is_replaced_by_fork: forks
                .iter()
                .any(|fork| fork.has_replaced(local, hub, since, is_returned)),
            is_outdated: is_replaced && self.is_delivered(at, local)
                || is_returned && self.is_from_gap(hub) && self.journals().len() == 1
                || goes_by_dates && hub.written >= local.entry.written,
            is_hub_unseen: self.is_unseen(hub, provenance),
            has_clone: self.clone_seen.is_some(),
            is_in_sync: self.host.is_in_sync(),
        }
    }

    fn provenance(&self, at: usize, local: &Local) -> Provenance {
        if self.is_unknown(at, local) {
            Provenance::Unknown
        } else if self.is_returned(at, local) {
            Provenance::Returned
        } else if self.is_delivered(at, local) {
            Provenance::Delivered
        } else {
            Provenance::Pending
        }
    }

    fn is_unseen(&self, hub: &Entry, local: Provenance) -> bool {
        let was_equal = matches!(local, Provenance::Returned | Provenance::Delivered);
        self.is_from_fork(hub)
            || was_equal && self.is_from_gap(hub)
            || hub.content.is_some() && (was_equal || self.is_awaited(&hub.key))
    }

    fn is_from_fork(&self, hub: &Entry) -> bool {
        self.state.pushes.forks.iter().any(|fork| hub.written > Some(fork.agreed))
    }

    /// Another disk can write a value again that the edge had long ago, such as `true`. That is a write of its own, which
    /// no client here has seen.
    pub(super) fn losing(&self, hub: Entry) -> Incoming {
        let may_be_new = self.is_from_fork(&hub) || self.is_from_gap(&hub);
        Incoming::Losing(hub, if may_be_new { self.state.delivered_up_to } else { Timestamp::MIN })
    }

    fn is_awaited(&self, key: &str) -> bool {
        self.state.awaited().any(|prefix| is_within(key, prefix))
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
