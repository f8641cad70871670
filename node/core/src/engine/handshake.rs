//! Handshakes: with which peers this node replicates, and which of two nodes is stale or of another store.
//!
//! What happens to a node that comes back after weeks:
//!
//! 1. Meanwhile, the other members keep the tombstones of all deletes that it lacks (`watermarks.rs`).
//! 2. It starts in [`Phase::Syncing`], in which it serves clients only with `serve_while_syncing`, and exchanges a
//!    hello with every node that it can reach. Both compare their lists of members and their watermarks
//!    (`check_relation`).
//! 3. Normally it has missed no purged tombstone. Then it follows the logs of its peers from where it was
//!    (`follow_logs.rs`), and exchanges all differences with each member in a sync (`initiator.rs`). After
//!    that, it serves (`readiness.rs`).
//! 4. If an administrator has removed it, or its disk is an old copy, it may have missed purged tombstones, and its
//!    data could bring deleted keys back. Then it starts over (`start_over.rs`): it keeps its store as a backup,
//!    restarts with an empty one, and joins like a new node.
//!
//! Two nodes whose stores were founded apart refuse each other, and both keep their data until a person decides.
//! Gateways of two sites do that in all of these cases (`link_checks.rs`).

use std::mem;
use std::time::Duration;

use super::failures::{Exchange, Failures};
use super::peer::{ReportedIssue, SyncPriority};
use super::received::clock_ahead;
use super::{
    Cause, Effect, Engine, Host, Now, Peer, Phase, RETRY, RefusedBy, Report, RequestId, StartOver,
};
use crate::format::Format;
use crate::id::NodeId;
use crate::members::ClusterRelation;
use crate::watermarks::{Staleness, Watermarks};
use crate::wire::{
    Hello, HelloHeader, OLDEST_PROTOCOL, PROTOCOL, PeerRequest, PeerResponse, Refusal,
};

/// A node of a release before 0.5 learns the upgrade step only from the response to a hello of its own. It postpones
/// that hello by 2 s whenever it gets one, so this node waits longer.
const OLD_PEER_PAUSE: Duration = Duration::from_secs(4);

impl Engine {
    pub(super) fn reachable(&mut self, id: NodeId, now: Now) {
        let peer = self.peers.entry(id).or_default();
        if !peer.reachable {
            peer.reachable = true;
            peer.next_hello_at =
                now.uptime + if peer.is_too_old { OLD_PEER_PAUSE } else { Duration::ZERO };
        }
    }

    pub(super) fn unreachable(&mut self, id: NodeId, now: Now) {
        if let Some(found) = &mut self.found_at_start {
            found.retain(|node| *node != id);
        }
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.reachable = false;
            peer.clock = None;
            peer.failures = Failures::default();
            peer.reset_handshake();
            self.effects.push(Effect::Unfollow { peer: id });
            self.compare_with_others(id);
        }
        // Nothing waits for a node of another store.
        let is_stranger = |peer: &Peer| peer.of_other_store.is_some();
        if self.members.get(id).is_none() && self.peers.get(&id).is_some_and(is_stranger) {
            self.peers.remove(&id);
        }
        self.abort_sync_with(id, now);
        self.stage.set_unanswered(self.stage.unanswered().filter(|(source, _)| *source != id));
    }

    /// Sends a hello to every reachable peer that has not met this node, or knows its previous phase.
    pub(super) fn send_hellos<H: Host>(&mut self, now: Now, host: &H) {
        let due = self.peers.iter().filter(|(_, peer)| peer.is_hello_due(now.uptime));
        let due: Vec<NodeId> = due.map(|(id, _)| *id).collect();
        let is_handing_over = self.leaving.is_some() && !self.has_left();
        for id in due {
            let hello = self.own_hello(now, host);
            let request_id = self.send_request(id, PeerRequest::Hello(Box::new(hello)));
            if let Some(peer) = self.peers.get_mut(&id) {
                peer.hello_request = Some(request_id);
                // Hellos can be lost or overtake each other, so they are repeated while either disk has a fault, and
                // while this node has to know which members stay.
                peer.needs_hello =
                    is_handing_over || self.disk_fault.or(peer.disk_fault()).is_some();
            }
        }
    }

    /// A node that has left introduces itself as an empty one: no peer may take its old list of members for a cluster.
    pub(super) fn announced_phase(&self) -> Phase {
        if self.has_left() { Phase::Uninitialized } else { self.phase() }
    }

    /// Has a hello sent to every peer, since something in it has changed.
    pub(super) fn send_new_hellos(&mut self) {
        for peer in self.peers.values_mut() {
            peer.needs_hello = true;
        }
    }

    pub(super) fn own_hello<H: Host>(&self, now: Now, host: &H) -> Hello {
        let cluster_may_exist =
            self.rejoining.knows_cluster || self.has_left() || self.waits_for_seeds();
        Hello {
            oldest_protocol: OLDEST_PROTOCOL,
            header: HelloHeader {
                newest_protocol: PROTOCOL,
                is_unused: self.has_data() && host.is_unused(),
                joins_only: self.config.join_only || !self.config.links.is_empty(),
                cluster_may_exist: cluster_may_exist && !self.has_data(),
                is_leaving: self.leaving.is_some(),
                is_gateway: self.is_gateway(),
                disk_fault: self.disk_fault,
                backlog: self.own_backlog(now),
            },
            cluster: self.config.cluster,
            node: self.config.node,
            name: self.config.name.clone(),
            first_started: self.config.first_started,
            boot_id: self.config.boot_id,
            phase: self.announced_phase(),
            wall: now.wall,
            watermarks: self.tracker.watermarks(host.clock()),
            membership: self.members.summary(),
            format: host.format().number(),
            newest_format: self.config.newest_format.number(),
        }
    }

    /// Why this node cannot replicate with the sender of `hello`, whatever data they have.
    pub(super) fn incompatibility<H: Host>(&self, hello: &Hello, host: &H) -> Option<Refusal> {
        // An empty node writes in the format of the cluster that it joins.
        let format =
            if self.phase() == Phase::Uninitialized { Format::ALL[0] } else { host.format() };
        hello.incompatibility(self.config.cluster, format, self.config.newest_format)
    }

    pub(super) fn hello_sent_to(&self, request_id: RequestId) -> Option<NodeId> {
        let sent = |(_, peer): &(&NodeId, &Peer)| peer.hello_request == Some(request_id);
        self.peers.iter().find(sent).map(|(id, _)| *id)
    }

    pub(super) fn handle_hello_response<H: Host>(
        &mut self,
        id: NodeId,
        response: Result<PeerResponse, String>,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.hello_request = None;
            peer.next_hello_at = now.uptime + 2 * RETRY;
        }
        if response.is_ok() {
            self.note_success(id, Exchange::Hello);
        }
        match response {
            Ok(PeerResponse::Hello(hello)) if hello.node == id => {
                let refusal = self.handle_hello(*hello, now, host)?;
                self.set_refusal(id, refusal, RefusedBy::ThisNode);
            }
            Ok(PeerResponse::Refused(Refusal::OtherSite(site))) => self.note_other_site(&site, now),
            Ok(PeerResponse::Refused(refusal)) => {
                self.set_refusal(id, Some(refusal), RefusedBy::Peer);
            }
            Ok(_) => self.report_protocol_error(id, "its response does not match the hello"),
            Err(error) => self.note_failure(id, Exchange::Hello, error, now),
        }
        Ok(())
    }

    /// Handles the hello of a peer, sent or answered by it; returns why the two cannot replicate.
    pub(super) fn handle_hello<H: Host>(
        &mut self,
        hello: Hello,
        now: Now,
        host: &mut H,
    ) -> Result<Option<Refusal>, H::Error> {
        let id = hello.node;
        let is_remote = self.is_remote(id);
        let both_have_data = self.has_data() && hello.phase.has_data();
        let refusal = match self.incompatibility(&hello, host) {
            None if both_have_data && is_remote => self.check_remote_store(&hello, host),
            None if both_have_data => self.check_relation(&hello, now, host),
            refusal => refusal,
        };
        if refusal == Some(Refusal::FoundedApart) && !is_remote {
            self.refuse_other_store(hello, now, host);
            return Ok(refusal);
        }
        self.rejoining.knows_cluster |= self.phase() == Phase::Uninitialized
            && hello.phase.has_data()
            && !hello.header.is_unused;
        let is_stranded = refusal.is_none() && self.is_stranded_beside(&hello, now);
        if is_stranded && host.is_unused() {
            self.give_way_to(&hello);
        }
        if is_stranded && !self.stopped {
            self.report_refusal(id, Refusal::FoundedApart, RefusedBy::ThisNode);
        }
        let peer = self.peers.entry(id).or_default();
        peer.of_other_store = is_stranded.then(|| hello.clone());
        let returned = peer.hello.as_ref().is_none_or(|before| before.boot_id != hello.boot_id);
        if returned {
            peer.reset_handshake();
            peer.sync_priority = peer.sync_priority.max(SyncPriority::Soon);
            peer.next_follow_at = now.uptime;
            peer.wants_seen = true;
            // Both nodes would start a sync. The one with the lesser id goes first, and that is
            // usually enough.
            let first = self.config.node < id;
            peer.next_sync_at = now.uptime + if first { Duration::ZERO } else { RETRY };
        }
        peer.record_clock(hello.wall, now);
        peer.refusal.clone_from(&refusal);
        if refusal.is_none() {
            let watermarks = hello.watermarks;
            let has_data = hello.phase.has_data();
            if !has_data {
                // It has no log, and is not asked for data.
                peer.failures.clear(Exchange::Log);
                peer.failures.clear(Exchange::Transfer);
            }
            peer.was_accepted = true;
            if let Some(link) = &mut peer.link {
                link.is_accepted = true;
                self.sites.next_check_at = now.uptime;
            }
            if has_data {
                peer.boot_with_data = Some(hello.boot_id);
            }
            peer.backlog = peer.backlog.max(hello.header.backlog);
            if peer.disk_fault().is_some() && hello.header.disk_fault.is_none() {
                // The pause after a partial sync ends with the fault.
                peer.next_sync_at = peer.next_sync_at.min(now.uptime + RETRY);
            }
            peer.needs_hello |= hello.header.disk_fault.is_some();
            peer.hello = Some(hello);
            if self.has_data() && has_data {
                return self.accept_watermarks(id, watermarks, now, host);
            }
        } else {
            peer.next_hello_at = now.uptime + 4 * RETRY;
        }
        Ok(refusal)
    }

    /// Whether one of two nodes with data is stale, was forgotten, or has another store. Both decide from the same
    /// facts, so each finds out for itself.
    fn check_relation<H: Host>(&mut self, hello: &Hello, now: Now, host: &H) -> Option<Refusal> {
        let me = self.config.node;
        let mine = self.members.summary();
        let theirs = &hello.membership;
        let relation = ClusterRelation::between((me, &mine), (hello.node, theirs));
        let staleness =
            Staleness::between(&self.tracker.watermarks(host.clock()), &hello.watermarks);
        match (relation, staleness) {
            (ClusterRelation::Same, Staleness::Neither) => None,
            (ClusterRelation::KeepThis, _) => Some(Refusal::NoLongerMember),
            (ClusterRelation::KeepOther, _) => {
                self.start_over(StartOver::new(Cause::Forgotten, self.replicated_to(hello)));
                Some(Refusal::RefusingNodeIsStale)
            }
            (ClusterRelation::Same, Staleness::Peer) if mine.lists(hello.node) => {
                Some(Refusal::RefusedNodeIsStale)
            }
            (ClusterRelation::Same, Staleness::ThisNode | Staleness::Both) if theirs.lists(me) => {
                // A horizon in the future is no reason to give up a store.
                let ahead = hello.watermarks.purge_horizon.millis().since(now.time);
                if ahead > self.config.max_clock_drift {
                    return Some(clock_ahead(ahead, self.config.max_clock_drift));
                }
                self.start_over(StartOver::new(Cause::Stale, self.tracker.saved().shared_up_to()));
                Some(Refusal::RefusingNodeIsStale)
            }
            // A purge horizon proves nothing about a node that its cluster does not know. It may be that of an old image
            // from before the cluster grew, which has run alone since.
            (ClusterRelation::Same | ClusterRelation::Apart, _) => Some(Refusal::FoundedApart),
        }
    }

    /// Ends all replication with the sender of `hello`. A store without writes of clients gives way.
    fn refuse_other_store<H: Host>(&mut self, hello: Hello, now: Now, host: &H) {
        let id = hello.node;
        if host.is_unused() {
            self.give_way_to(&hello);
        }
        self.abort_sync_with(id, now);
        self.restart_handshake(id, now);
        let peer = self.peers.entry(id).or_default();
        peer.next_hello_at = now.uptime + 4 * RETRY;
        peer.refusal = Some(Refusal::FoundedApart);
        peer.was_accepted = false;
        peer.of_other_store = Some(hello);
    }

    /// Records a peer's watermarks and purges what its horizon allows; returns why the two cannot
    /// replicate.
    pub(super) fn accept_watermarks<H: Host>(
        &mut self,
        id: NodeId,
        watermarks: Watermarks,
        now: Now,
        host: &mut H,
    ) -> Result<Option<Refusal>, H::Error> {
        match Staleness::between(&self.tracker.watermarks(host.clock()), &watermarks) {
            Staleness::Neither => {
                self.tracker.record_peer(id, watermarks);
                if self.tracker.adopt_purge_horizon(watermarks.purge_horizon) {
                    self.purge(host)?;
                }
                Ok(None)
            }
            Staleness::Peer => Ok(Some(Refusal::RefusedNodeIsStale)),
            // Which of two halves remains can only be decided from a hello.
            Staleness::ThisNode | Staleness::Both => {
                self.restart_handshake(id, now);
                Ok(Some(Refusal::RefusingNodeIsStale))
            }
        }
    }

    pub(super) fn restart_handshake(&mut self, id: NodeId, now: Now) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.reset_handshake();
            peer.next_hello_at = now.uptime;
            self.effects.push(Effect::Unfollow { peer: id });
        }
    }

    /// Reports a refusal, once until the two nodes sync again.
    pub(super) fn report_refusal(&mut self, id: NodeId, refusal: Refusal, by: RefusedBy) {
        if self.link_with(id).is_some() {
            return self.refuse_link(id, &refusal, by);
        }
        let reported = ReportedIssue::Refusal { kind: mem::discriminant(&refusal), by };
        if self.peers.entry(id).or_default().reported.insert(reported) {
            self.report(Report::Refused { peer: id, refusal, by });
        }
    }

    pub(super) fn answer_hello<H: Host>(
        &mut self,
        hello: Hello,
        now: Now,
        host: &mut H,
    ) -> Result<PeerResponse, H::Error> {
        let id = hello.node;
        if self.phase() == Phase::Uninitialized {
            // The founder of a cluster must know every candidate.
            self.reachable(id, now);
        }
        let refusal = self.handle_hello(hello, now, host)?;
        self.set_refusal(id, refusal.clone(), RefusedBy::ThisNode);
        Ok(match refusal {
            Some(
                refusal @ (Refusal::OtherCluster(_)
                | Refusal::Protocol { .. }
                | Refusal::Format { .. }),
            ) => PeerResponse::Refused(refusal),
            // The node that has to start over finds out from this response.
            _ => PeerResponse::Hello(Box::new(self.own_hello(now, host))),
        })
    }

    fn set_refusal(&mut self, id: NodeId, refusal: Option<Refusal>, by: RefusedBy) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.refusal.clone_from(&refusal);
            peer.is_too_old = refusal.as_ref().is_some_and(Refusal::is_for_old_release);
            if peer.is_too_old {
                peer.next_hello_at = self.last_step_at + OLD_PEER_PAUSE;
            }
        }
        // A node that starts over has reported why.
        if let Some(refusal) = refusal.filter(|_| !self.stopped) {
            self.report_refusal(id, refusal, by);
        }
    }
}
