//! Why an idle node leaves its disk alone.
//!
//! A proof promises that no later write gets an earlier timestamp, so it takes a clock floor and a watermark on disk. A sync
//! therefore advances the clock only if something needs a new proof: a change of the store, or a purge that is due. Otherwise
//! the clock rests, the sync proves what is saved already, and nothing is written. Whatever is published is thus on disk at all
//! times. A sync moves both clocks to the greater one, so one node that needs a proof gets it from the whole cluster.
//!
//! People and the operator also ask how recently nodes had the same data. A sync at rest shows that too, but promises nothing
//! about later writes. So its result ([`Recent`]) serves only the status and the order of syncs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::{Engine, Host, LocalStateUpdate, Now};
use crate::clock::{IN_FLIGHT, Timestamp, UnixMillis};
use crate::id::NodeId;
use crate::seen::{BATCH_SPAN, LOG_DELAY, Seen};
use crate::timekeeper::longest_rest;
use crate::watermarks::{Proof, Proofs, SavedWatermarks, note_id, sync_point};

#[derive(Debug, Default)]
pub(super) struct Rest {
    /// Proofs have to pass this.
    changed_at: Timestamp,
    /// The end of the log at that time. Nothing if the next step counts as a change in any case.
    log_end: Option<u64>,
    /// Every step counts as a change, up to the first one whose clock has reached this.
    awake_until: Option<Timestamp>,
    /// The horizon of the last purge in this run that came to its end.
    pub(super) purged_up_to: Timestamp,
    /// The present in the last step.
    present: Timestamp,
    /// What the last sync has saved.
    pub(super) saved: Option<(SavedWatermarks, Arc<Seen>)>,
    /// Under the present list of members.
    recent: BTreeMap<NodeId, Recent>,
    /// This node has every write that was made before this.
    replicated: Timestamp,
}

/// The counterparts of a member's proofs, which only cover the writes that were made by then.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Recent {
    pub(super) synced: Option<Timestamp>,
    pub(super) received: Option<Timestamp>,
    pub(super) exchanged: Option<Timestamp>,
}

impl Rest {
    /// Readers wait for the writes that a crash has lost until a watermark is [`LOG_DELAY`] past them.
    pub(super) fn new(has_restarted: bool) -> Self {
        Self { awake_until: has_restarted.then_some(Timestamp::MAX), ..Self::default() }
    }

    /// Asks for proofs that pass the present.
    pub(super) const fn wake(&mut self) {
        self.log_end = None;
    }

    pub(super) fn note_new_members(&mut self) {
        self.recent.clear();
        self.wake();
    }
}

impl Engine {
    pub(super) fn note_changes<H: Host>(&mut self, now: Now, host: &H) {
        // In this order, the clock is past every version up to that end.
        let log_end = host.log_end().position;
        let present = Timestamp::at(now.timestamp);
        let latest = host.clock().max(present);
        let rest = &mut self.rest;
        if present < std::mem::replace(&mut rest.present, present) {
            // The clock was set back, so these would cover writes that are yet to be made.
            (rest.recent, rest.replicated) = Default::default();
        }
        // The first step sets the end, which then only moves if the clock is set back.
        let (is_awake, end) = (rest.awake_until.is_some(), latest.millis().after(LOG_DELAY));
        let awake_until = rest.awake_until.filter(|until| latest < *until);
        rest.awake_until = awake_until.map(|until| until.min(Timestamp::at(end)));
        // Nothing waits for a proof that the only member has its own writes.
        let has_changed = rest
            .log_end
            .replace(log_end)
            .is_none_or(|before| !self.coverage.is_only_member && (before != log_end || is_awake));
        rest.changed_at = if has_changed { latest } else { rest.changed_at.min(latest) };
    }

    /// How far the clock has to advance for a proof that is at `proven`.
    pub(super) fn wanted_clock<H: Host>(
        &self,
        proven: Option<Timestamp>,
        now: Now,
        host: &H,
    ) -> Timestamp {
        let present = self.compared_timestamp(now);
        let needed = Timestamp::at(self.rest.changed_at.millis().after(BATCH_SPAN));
        if proven.is_none_or(|proven| proven < needed) || self.is_purge_due(now, host) {
            return present;
        }
        // All members choose the same time, so that one round of syncs is enough.
        let period = longest_rest(self.config.tombstone_retention).as_millis();
        let (millis, period) = (present.millis().0, u64::try_from(period).unwrap_or(1).max(1));
        Timestamp::at(UnixMillis(millis - millis % period))
    }

    /// Not while a member is away, since no proof could be completed.
    fn is_purge_due<H: Host>(&self, now: Now, host: &H) -> bool {
        let passed = host.purge_limit().millis().min(now.timestamp);
        let due = Timestamp::at(passed.before(self.config.tombstone_retention));
        self.other_members().all(|id| self.is_reachable(id, now))
            && self.tracker.purge_horizon() < due
            && host.has_absences(self.rest.purged_up_to, due)
    }

    /// What is known of a member by proofs and by syncs at rest.
    pub(super) fn recent(&self, id: NodeId) -> Recent {
        let recent = self.rest.recent.get(&id).copied().unwrap_or_default();
        Recent {
            synced: recent.synced.max(self.tracker.synced_up_to(id)),
            received: recent.received.max(self.tracker.received_up_to(id)),
            exchanged: recent.exchanged.max(self.tracker.exchanged_up_to(id)),
        }
    }

    pub(super) fn recently_replicated(&self) -> Timestamp {
        self.rest.replicated.max(self.tracker.replicated_up_to())
    }

    /// Notes a completed sync that began at this uptime.
    pub(super) fn note_recent_sync(&mut self, peer: NodeId, began: Duration, now: Now) {
        if self.members.is_joined(peer) {
            let up_to = Some(sync_point(timestamp_at(began, now)));
            let recent = self.rest.recent.entry(peer).or_default();
            recent.synced = recent.synced.max(up_to);
            recent.received = recent.received.max(up_to);
            recent.exchanged = recent.exchanged.max(up_to);
        }
        for (id, recent) in &mut self.rest.recent {
            // The member has proven that it has everything that is here.
            if self.tracker.published(*id) >= Some(self.rest.changed_at) {
                recent.exchanged = recent.exchanged.max(recent.received);
            }
        }
        self.advance_recently_replicated(now);
    }

    pub(super) fn advance_recently_replicated(&mut self, now: Now) {
        let received = self.other_members().map(|id| self.recent(id).received).min();
        let alone = Some(sync_point(self.compared_timestamp(now)));
        if let Some(up_to) = received.unwrap_or(alone)
            && self.members.is_joined(self.config.node)
        {
            self.rest.replicated = self.rest.replicated.max(up_to);
        }
    }

    /// The proofs for a peer. Beside each is the age of [`Recent::received`], which does not depend on either clock.
    pub(super) fn proofs_for(&self, peer: NodeId, now: Now) -> Proofs {
        let mut proofs = self.tracker.proofs(&self.members, peer);
        for id in self.other_members().filter(|id| *id != peer) {
            let age = |up_to| Timestamp::at(UnixMillis(0).after(now.age_of(up_to)));
            let received_up_to = self.recent(id).received.map(age);
            proofs.members.insert(note_id(id), Proof { received_up_to, published: None });
        }
        proofs
    }

    /// Takes over what [`Self::proofs_for`] returned in a sync that began at this uptime, and has brought everything.
    pub(super) fn adopt_proofs(&mut self, mut proofs: Proofs, began: Duration, now: Now) {
        if proofs.member_list != self.tracker.member_list() {
            return;
        }
        for member in self.members.joined() {
            let note = proofs.members.remove(&note_id(member.node));
            if let Some(age) = note.and_then(|note| note.received_up_to) {
                let age = age.millis().since(UnixMillis(0)).max(IN_FLIGHT);
                let up_to = Timestamp::at(timestamp_at(began, now).millis().before(age));
                let recent = self.rest.recent.entry(member.node).or_default();
                recent.received = recent.received.max(Some(up_to));
            }
        }
        self.tracker.adopt_proofs(&proofs);
    }

    /// Saves when this node last synced, for [`Self::cut_off`] after the next start. Call it when the node stops.
    pub fn save_last_sync<H: Host>(&mut self, host: &mut H) -> Result<(), H::Error> {
        let last = self.rest.recent.values().filter_map(|recent| recent.synced).max();
        let can_save = self.has_data() && !self.stopped && !self.is_withdrawn();
        let Some(last) = last.filter(|_| can_save) else { return Ok(()) };
        self.tracker.note_last_sync(last);
        host.persist(&[LocalStateUpdate::Watermarks(self.tracker.saved())])
    }
}

fn timestamp_at(uptime: Duration, now: Now) -> Timestamp {
    Timestamp::at(now.timestamp.before(now.uptime.saturating_sub(uptime)))
}
