//! Gathers the facts by which `verdict.rs` decides about a pushed key.

use kvs_types::{Timestamp, UnixMillis};

use super::verdict::{Facts, Provenance};
use super::{History, Moment, Pushes};
use crate::is_within;
use crate::message::Entry;
use crate::mirror::{Incoming, Local, State};
use crate::status::CopyState;

/// A pushed key at the edge, with all that is known of its past.
pub(crate) struct Case<'a> {
    history: &'a History,
    state: &'a State,
    at: &'a Moment,
    local: &'a Local,
    provenance: Provenance,
    /// Since when the key is pushed.
    since: Timestamp,
    /// A value that came from the hub is no new write, although its timestamp is.
    is_returned: bool,
    is_delivered: bool,
    /// Whether its prefix is.
    is_copied: bool,
}

impl History {
    /// `prefix` is a position in the prefixes of the state.
    pub(crate) fn case<'a>(
        &'a self,
        state: &'a State,
        at: &'a Moment,
        prefix: usize,
        local: &'a Local,
    ) -> Case<'a> {
        let (prefix, entry) = (&state.status.prefixes[prefix], &local.entry);
        let narrower = state.widened.iter().filter(|(narrower, _)| is_within(&entry.key, narrower));
        let narrower = narrower.map(|(_, since)| *since).min();
        let since = Timestamp::at(UnixMillis(prefix.since.min(narrower.unwrap_or(u64::MAX))));
        let is_copied = prefix.state == CopyState::Copied;
        let is_returned = local.lacks_lineage && local.timestamp >= since;
        let is_delivered = local.timestamp.max(since) <= state.delivered_up_to;
        let is_copy = narrower.is_none() && !is_copied && state.is_copy(entry);
        let provenance =
            if is_copy || entry.content.is_none() && entry.written < Some(since.millis()) {
                Provenance::Unknown
            } else if is_returned {
                Provenance::Returned
            } else if is_delivered {
                Provenance::Delivered
            } else {
                Provenance::Pending
            };
        let history = self;
        Case { history, state, at, local, provenance, since, is_returned, is_delivered, is_copied }
    }

    /// Another disk can write a value again that the edge had long ago, such as `true`. That is a write of its own, which
    /// no client here has seen.
    pub(crate) fn losing(state: &State, hub: Entry) -> Incoming {
        let may_be_new = state.pushes.is_from_fork(&hub) || state.pushes.is_from_gap(&hub);
        Incoming::Losing(hub, if may_be_new { state.delivered_up_to } else { Timestamp::MIN })
    }
}

impl Case<'_> {
    /// Whether the verdict depends on what the hub has. Other keys are pushed without reading them there.
    pub(crate) fn is_doubtful(&self) -> bool {
        self.provenance != Provenance::Pending
            || self.is_blind()
            || self.is_awaited()
            || !self.state.pushes.forks.is_empty()
            || self.goes_by_dates()
    }

    pub(crate) fn facts(&self, hub: &Entry) -> Facts {
        let Self { local, since, is_returned, state: State { pushes, .. }, .. } = *self;
        // A client that found a deleted key absent was right, but a value from before the join is outdated.
        let is_at_hub = hub.content.is_some() || hub.written.is_some() && local.timestamp < since;
        // Otherwise another node of the edge may have pushed an outdated value.
        let is_alone = self.at.journals.len() == 1;
        let is_replaced = hub.is_foreign || is_alone && self.was_replaced_in_downtime(hub);
        let was_equal = matches!(self.provenance, Provenance::Returned | Provenance::Delivered);
        // A hub that went back may have lost the value that it had returned, and have an older one in its place.
        let may_be_lost =
            self.provenance == Provenance::Returned && hub.written < pushes.hub_went_back;
        Facts {
            local: if may_be_lost { Provenance::Pending } else { self.provenance },
            is_revived: self.is_revived(hub),
            is_deleted: local.entry.content.is_none()
                && local.version.is_some()
                && !local.lacks_lineage,
            is_blind: self.is_blind() && is_at_hub,
            is_replaced_by_fork: pushes
                .forks
                .iter()
                .any(|fork| fork.has_replaced(local, hub, since, is_returned)),
            is_outdated: is_replaced && self.is_delivered
                || is_returned && is_alone && pushes.is_from_gap(hub)
                || self.goes_by_dates() && hub.written >= local.entry.written,
            is_hub_unseen: pushes.is_from_fork(hub)
                || was_equal && pushes.is_from_gap(hub)
                || hub.content.is_some() && (was_equal || self.is_awaited()),
            has_clone: self.history.clone_seen.is_some(),
            is_in_sync: self.at.is_in_sync,
        }
    }

    fn is_blind(&self) -> bool {
        self.state.takeover.is_blind(self.local, self.since, &self.at.journals)
    }

    fn is_awaited(&self) -> bool {
        self.state.awaited().any(|prefix| is_within(&self.local.entry.key, prefix))
    }

    /// Whether the version comes from a backup that no receipt accounts for, or a node that is away may have a later one.
    fn goes_by_dates(&self) -> bool {
        self.local.is_restored && !self.state.pushes.are_traced
            || self.local.entry.written < Some(self.history.started) && !self.at.is_in_sync
    }

    /// Whether the edge has had and deleted a key that only the hub has. It may never have seen what others wrote there.
    fn is_revived(&self, hub: &Entry) -> bool {
        let (pushes, joined) = (&self.state.pushes, self.state.contact.map(|it| it.joined));
        let was_seen =
            self.is_copied && pushes.forks.is_empty() && (!hub.is_foreign || hub.written < joined);
        was_seen && hub.written < pushes.hub_went_back
    }

    /// Whether another past of this edge, or the device before it, has replaced a delivered version.
    fn was_replaced_in_downtime(&self, hub: &Entry) -> bool {
        let Some((gap, delivered_up_to)) = self.history.downtime else { return false };
        let never = UnixMillis::default();
        (self.is_returned || self.local.timestamp <= delivered_up_to && gap.from != never)
            && gap.contains(hub)
            && self.state.pushes.agreed != never
    }
}

impl Pushes {
    fn is_from_fork(&self, hub: &Entry) -> bool {
        self.forks.iter().any(|fork| hub.written > Some(fork.agreed))
    }

    fn is_from_gap(&self, hub: &Entry) -> bool {
        self.gaps.iter().any(|gap| gap.contains(hub))
    }
}
