//! When this node starts a sync and with which peer, when it gives one up, and when it tries again after a failure. The
//! steps of a sync are in `initiator.rs`.

use super::peer::{PeerSyncState, SyncPriority};
use super::{Engine, Host, Now, Peer, RETRY, RefusedBy, choose};
use crate::id::NodeId;
use crate::wire::Refusal;

/// Why a sync was given up.
pub(super) enum SyncError<E> {
    Refused {
        refusal: Refusal,
        by: RefusedBy,
    },
    Lost,
    /// The peer is rebuilding its digest tree, or a slow transfer is in progress.
    NotReady,
    Protocol(String),
    Store(E),
}

impl<E> From<Refusal> for SyncError<E> {
    fn from(refusal: Refusal) -> Self {
        Self::Refused { refusal, by: RefusedBy::ThisNode }
    }
}

impl Peer {
    fn can_sync(&self, now: Now) -> bool {
        self.can_replicate()
            && self.has_data()
            && !self.is_leaving()
            && !self.is_log_slow(now.uptime)
            && self.next_sync_at <= now.uptime
    }
}

impl Engine {
    /// Starts the syncs that are due. One over a link may take minutes, and must not delay those within the site.
    pub(super) fn start_sync<H: Host>(&mut self, now: Now, random: u64, host: &H) {
        if !host.is_digest_ready() {
            self.next_sync_at = self.next_sync_at.max(now.uptime + RETRY);
            return;
        }
        if self.syncs.values().all(|sync| sync.is_over_link)
            && let Some(peer) = self.choose_sync_peer(now, random)
        {
            self.begin_sync(peer, now, host);
            // Syncs with gateways come in every interval, and would keep all others from their turn.
            if !self.members.has_several_sites() {
                self.next_sync_at = now.uptime + self.sync_spacing();
            }
        }
        if !self.syncs.values().any(|sync| sync.is_over_link)
            && let Some(peer) = self.choose_far_gateway(now)
        {
            self.begin_sync(peer, now, host);
        }
    }

    /// Syncs with a gateway that has just ended a sync of its own, even during one over another link. That gateway may
    /// be in its next sync whenever this node is free. Little can arrive twice, since it has sent what it had.
    pub(super) fn take_turn_with<H: Host>(&mut self, id: NodeId, now: Now, host: &H) {
        let is_busy = self.syncs.values().any(|sync| sync.is_over_link);
        if is_busy && !self.syncs.contains_key(&id) && self.due_gateways(now).any(|due| due == id) {
            self.begin_sync(id, now, host);
        }
    }

    fn choose_far_gateway(&self, now: Now) -> Option<NodeId> {
        self.due_gateways(now).min_by_key(|id| self.recent(*id).synced)
    }

    fn due_gateways(&self, now: Now) -> impl Iterator<Item = NodeId> {
        let works = |peer: &Peer| peer.link.as_ref().is_some_and(|link| link.refusal.is_none());
        let ready = self.peers.iter().filter(move |(_, peer)| works(peer) && peer.can_sync(now));
        let due = ready.filter(|(id, peer)| self.is_sync_urgent(**id, peer));
        due.map(|(id, _)| *id)
    }

    fn is_sync_urgent(&self, id: NodeId, peer: &Peer) -> bool {
        peer.sync_priority > SyncPriority::Periodic
            || peer.is_full_sync_due()
            || self.must_sync_before_leaving(id)
    }

    /// A local peer that has not synced since the last handshake. Once the interval has passed, else the
    /// one that synced with this node the longest time ago: if chosen at random, some pairs would not
    /// sync for minutes, and tombstones wait for all of them.
    pub(super) fn choose_sync_peer(&mut self, now: Now, random: u64) -> Option<NodeId> {
        let ready = self.peers.iter().filter(|(_, peer)| peer.link.is_none() && peer.can_sync(now));
        let ready: Vec<(NodeId, &Peer)> = ready.map(|(id, peer)| (*id, peer)).collect();
        let urgent = ready.iter().filter(|(id, peer)| self.is_sync_urgent(*id, peer));
        let urgent: Vec<NodeId> = urgent.map(|(id, _)| *id).collect();
        if !urgent.is_empty() {
            return choose(&urgent, random);
        }
        if self.next_sync_at > now.uptime {
            return None;
        }
        let chosen = ready.iter().map(|(id, _)| *id).min_by_key(|id| self.recent(*id).synced);
        // A peer that is in a sync with this node takes over the periodic one, but does not send
        // what is in flight. So a node that misses a log still starts its own once the peer is
        // done.
        if chosen.is_some() || self.receives_every_log() {
            self.next_sync_at = now.uptime + self.sync_spacing();
        }
        chosen
    }

    pub(super) fn abort_syncs(&mut self, now: Now) {
        while let Some(id) = self.syncs.keys().next() {
            self.abort_sync_with(*id, now);
        }
    }

    pub(super) fn abort_sync_with(&mut self, id: NodeId, now: Now) {
        if self.syncs.remove(&id).is_some()
            && let Some(peer) = self.peers.get_mut(&id)
        {
            peer.sync_priority = peer.sync_priority.max(SyncPriority::Soon);
            peer.next_sync_at = now.uptime + RETRY;
        }
    }

    /// Gives up a sync with a peer that has fallen silent, so that another one can start. A transfer of versions goes on:
    /// on a slow link, it may be the reason for the silence.
    pub(super) fn abort_stalled_sync(&mut self, now: Now) {
        let Some(sync) = self.syncs.values().find(|sync| !sync.is_over_link) else { return };
        let is_silent =
            self.peers.get(&sync.peer).is_some_and(|peer| peer.log_silence(now.uptime).is_some());
        if is_silent && !sync.is_transferring() {
            self.abort_sync_with(sync.peer, now);
        }
    }

    pub(super) fn fail_sync<E>(
        &mut self,
        id: NodeId,
        error: SyncError<E>,
        now: Now,
    ) -> Result<(), E> {
        self.note_lasting_failure(id, &error);
        let mut result = Ok(());
        match error {
            SyncError::Store(error) => result = Err(error),
            SyncError::Protocol(error) => self.report_protocol_error(id, &error),
            SyncError::Refused { refusal, by } => {
                let needs_handshake = matches!(
                    refusal,
                    Refusal::RefusedNodeIsStale
                        | Refusal::RefusingNodeIsStale
                        | Refusal::NoLongerMember
                        | Refusal::NotReady
                );
                if needs_handshake {
                    self.restart_handshake(id, now);
                }
                self.report_refusal(id, refusal, by);
            }
            SyncError::Lost | SyncError::NotReady => {}
        }
        if let Some(peer) = self.peers.get_mut(&id) {
            // After a sync with this node, the peer starts none for twice that interval. If the
            // two cannot sync, the peer must find out too, so this node waits for longer.
            let intervals = if peer.cannot_sync() || result.is_err() { 3 } else { 1 };
            peer.next_sync_at = now.uptime + intervals * self.config.catchup_interval;
        }
        result
    }

    /// Marks a peer if the next sync with it would fail for the same reason.
    fn note_lasting_failure<E>(&mut self, id: NodeId, error: &SyncError<E>) {
        let passes = match error {
            SyncError::Refused { refusal, .. } => *refusal == Refusal::Restarted,
            SyncError::Protocol(_) => false,
            SyncError::Lost | SyncError::NotReady | SyncError::Store(_) => true,
        };
        if let Some(peer) = self.peers.get_mut(&id).filter(|_| !passes) {
            peer.sync_state = PeerSyncState::CannotSync;
        }
    }
}
