//! When a node that has data begins to serve: once it has synced with every member that answers.
//!
//! If none answers, it serves what it has. After a restart it knows that within seconds, because its driver tries every
//! address at which a member may be ([`Input::Searched`](super::Input::Searched)). Members that answer but do not sync
//! are waited for up to [`PEER_WAIT`]. For other sites, see [`site_backlog`](super::site_backlog).

use std::time::Duration;

use super::failures::Exchange;
use super::peer::PeerSyncState;
use super::{DiskFault, Engine, Now, PEER_WAIT, Peer, Report, Stage};
use crate::id::NodeId;
use crate::timekeeper::MAX_LEAD;
use crate::wire::Hello;

/// How long a node waits even if no member answers. Members may be starting along with it, and those whose address it
/// does not know look for it every 4 s.
pub(super) const LEAST_WAIT: Duration = Duration::from_secs(5);

impl Engine {
    pub(super) fn serve_if_synced(&mut self, now: Now) {
        self.track_backlog(now);
        if self.is_synced(now) {
            self.enter_stage(Stage::Serving, now);
            if self.cut_off().is_some() {
                self.report(Report::CutOff);
            }
        }
    }

    /// Whether this node has synced with every member that it can reach since it started, or there
    /// is none.
    pub(super) fn is_synced(&self, now: Now) -> bool {
        if self.knows_no_other_member() {
            return true;
        }
        let waited = self.time_in_phase(now);
        // Without any space, even a partial sync fails, and clients need a node on which they can read.
        let is_stuck = self.is_full() && self.last_failure.is_some();
        if waited >= LEAST_WAIT && is_stuck && self.local_hellos().all(cannot_serve) {
            return true;
        }
        if self.awaits_other_sites(now) {
            return false;
        }
        // A node that answers may be a member whose record has not arrived yet.
        let found = self.found_at_start.iter().flatten();
        let met =
            self.peers.keys().chain(found).copied().filter(|id| self.members.get(*id).is_none());
        if waited >= LEAST_WAIT
            && self.other_members().chain(met).all(|id| self.is_settled(id, now))
        {
            return true;
        }
        let timed_out = waited >= PEER_WAIT;
        let joined = |id: &NodeId| self.members.is_joined(*id);
        let reachable = self.peers.iter().filter(|(id, peer)| peer.reachable && joined(id));
        let mut others = reachable.map(|(_, peer)| peer).filter(|peer| !peer.is_known_empty());
        let is_done = |peer: &Peer| {
            has_synced(peer)
                || self.is_given_up(peer, now)
                || timed_out && peer.is_stopped_by_disk()
        };
        let all_done = others.clone().all(is_done);
        all_done && (others.any(has_synced) || timed_out)
    }

    pub(super) fn is_given_up(&self, peer: &Peer, now: Now) -> bool {
        self.time_in_phase(now) >= PEER_WAIT
            && (peer.cannot_sync() || peer.failures.is_lasting(Exchange::Transfer))
    }

    /// Whether a node was tried, and has nothing more to give: it has synced, is empty, does not answer, has
    /// another store, or cannot sync because of its disk or its timestamps.
    fn is_settled(&self, id: NodeId, now: Now) -> bool {
        let Some(found) = &self.found_at_start else { return false };
        let Some(peer) = self.peers.get(&id) else { return !found.contains(&id) };
        let may_answer = peer.reachable || found.contains(&id);
        let is_silent = peer.hello.is_none() && (!may_answer || peer.failures.has(Exchange::Hello));
        let is_unable = peer.of_other_store.is_some()
            || peer.is_stopped_by_disk()
            || peer.hello.as_ref().is_some_and(|hello| has_leapt(hello, now));
        has_synced(peer) || peer.is_known_empty() || is_silent || is_unable
    }
}

/// Whether a node's timestamps are too far ahead by its own clock and by that of this node.
fn has_leapt(hello: &Hello, now: Now) -> bool {
    let timestamp = hello.watermarks.clock;
    now.is_leap(timestamp) && timestamp.millis().since(hello.wall) > MAX_LEAD
}

pub(super) fn cannot_serve(hello: &Hello) -> bool {
    hello.header.disk_fault == Some(DiskFault::Full) || !hello.phase.has_data()
}

pub(super) fn has_synced(peer: &Peer) -> bool {
    peer.sync_state == PeerSyncState::Synced
        || peer.sync_state == PeerSyncState::SyncedByPeer && peer.has_failing_requests()
}
