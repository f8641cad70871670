//! What administrators ask for: to forget a member, and to leave the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use super::{Effect, Engine, ForgetError, Host, LocalStateUpdate, Now, Peer, RETRY, RequestId};
use crate::clock::Timestamp;
use crate::id::NodeId;
use crate::members::{Handover, Member, MemberState};
use crate::reconciliation::IN_FLIGHT;
use crate::site::SiteName;
use crate::wire::{EncodedVersion, PeerRequest, PeerResponse, Refusal, VersionBatch};

/// This node is leaving the cluster.
#[derive(Debug)]
pub(super) struct LeaveState {
    /// What must be on other members first.
    handover: Handover,
    /// Set once this node's record has the state `Left`.
    notices: Option<LeaveNotices>,
    /// Whether another member knows that this node left.
    is_finished: bool,
    is_of_earlier_run: bool,
}

/// Which members know that this node left.
#[derive(Debug, Default)]
struct LeaveNotices {
    pending: BTreeMap<RequestId, NodeId>,
    acknowledged: BTreeSet<NodeId>,
    retry_at: Duration,
    /// When members may be asked again that have refused the notice after the leave was complete.
    paused_until: BTreeMap<NodeId, Duration>,
}

/// Such a member also learns of the leave from the others.
const NOTICE_PAUSE: Duration = Duration::from_mins(1);

impl LeaveState {
    /// For a store whose node has already left: other members may not know yet.
    pub(super) fn of_earlier_run() -> Self {
        let notices = Some(LeaveNotices::default());
        let handover = Handover { up_to: Timestamp::MIN, last_write: None };
        Self { handover, notices, is_finished: false, is_of_earlier_run: true }
    }
}

impl Engine {
    /// Reads the members' records, and reports members that left or were forgotten.
    pub(super) fn reload_members<H: Host>(&mut self, now: Now, host: &H) -> Result<(), H::Error> {
        let before = mem::replace(&mut self.members, host.members()?);
        if self.members.list_id() != self.tracker.member_list() {
            self.rest.note_new_members();
        }
        self.tracker.set_members(&self.members);
        let state = |node| before.get(node).map(|member| member.state);
        let gone = self.members.iter().filter(|member| member.state != MemberState::Joined);
        let gone: Vec<(NodeId, MemberState)> = gone
            .filter(|member| state(member.node) != Some(member.state))
            .map(|member| (member.node, member.state))
            .collect();
        for (node, state) in gone {
            self.effects.push(Effect::MemberDeparted { node, state });
            self.restart_handshake(node, now);
        }
        Ok(())
    }

    pub(super) fn forget<H: Host>(
        &mut self,
        nodes: Result<Vec<NodeId>, ForgetError>,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let is_named =
            |member: &&Member| nodes.as_ref().is_ok_and(|ids| ids.contains(&member.node));
        let forgotten =
            |member: &Member| Member { state: MemberState::Forgotten, ..member.clone() };
        let records: Vec<Member> = self.members.joined().filter(is_named).map(forgotten).collect();
        if !records.is_empty() {
            host.write_receipts(&records, &self.receipt(host))?;
            host.write_members(&records, &[])?;
            self.reload_members(now, host)?;
            host.persist(&[LocalStateUpdate::Watermarks(self.tracker.saved())])?;
        }
        self.effects.push(Effect::ForgetResult(nodes.map(drop)));
        Ok(())
    }

    pub(super) fn member_to_forget(&self, node: NodeId) -> Result<Vec<NodeId>, ForgetError> {
        if node == self.config.node {
            return Err(ForgetError::Itself);
        }
        self.check_forget()?;
        self.members.get(node).map(|_| vec![node]).ok_or(ForgetError::Unknown)
    }

    pub(super) fn site_to_forget(
        &self,
        site: &SiteName,
        now: Now,
    ) -> Result<Vec<NodeId>, ForgetError> {
        if self.site() == Some(site) {
            return Err(ForgetError::OwnSite);
        }
        self.check_forget()?;
        if self.is_site_reachable(site, now) {
            return Err(ForgetError::ReachableSite);
        }
        let ids = self.members.iter().map(|member| member.node);
        let ids: Vec<NodeId> = ids.filter(|id| self.members.site_of(*id) == Some(site)).collect();
        if ids.is_empty() { Err(ForgetError::UnknownSite) } else { Ok(ids) }
    }

    fn check_forget(&self) -> Result<(), ForgetError> {
        if !self.members.is_joined(self.config.node) || self.leaving.is_some() {
            return Err(ForgetError::NotAMember);
        }
        Ok(())
    }

    /// Starts to leave: everything written so far must reach other members first.
    pub(super) fn begin_leave<H: Host>(&mut self, host: &mut H) -> Result<(), H::Error> {
        if self.leaving.is_none() {
            let last_write = host.accepted().map(|interval| interval.up_to);
            let up_to = host.clock();
            // A sync that starts from here on covers everything up to `up_to`.
            host.advance_clock(Timestamp::at(up_to.millis().after(IN_FLIGHT)).next())?;
            self.leaving = Some(LeaveState {
                handover: Handover { up_to, last_write },
                notices: None,
                is_finished: false,
                is_of_earlier_run: false,
            });
            self.send_new_hellos();
        }
        Ok(())
    }

    /// Whether this node's own record says that it left. It then serves no data, also after a restart.
    pub fn has_left(&self) -> bool {
        self.leaving.as_ref().is_some_and(|leave| leave.notices.is_some())
    }

    pub(super) fn has_finished_leaving(&self) -> bool {
        self.leaving.as_ref().is_some_and(|leave| leave.is_finished)
    }

    /// Whether this node is leaving and has not synced with that member since.
    pub(super) fn must_sync_before_leaving(&self, id: NodeId) -> bool {
        let up_to = self.leaving.as_ref().map(|leave| leave.handover.up_to);
        up_to.is_some_and(|up_to| self.tracker.synced_up_to(id).is_none_or(|synced| synced < up_to))
    }

    /// The reachable members that this node still has to sync with before it leaves.
    pub(super) fn pending_handovers(&self) -> Vec<NodeId> {
        let waits = |id: &NodeId| {
            let peer = self.peers.get(id);
            self.must_sync_before_leaving(*id)
                && peer.is_some_and(|peer| {
                    peer.reachable && !peer.is_known_empty() && !peer.is_leaving()
                })
        };
        self.other_members().filter(waits).collect()
    }

    pub(super) fn other_members(&self) -> impl Iterator<Item = NodeId> + Clone {
        let me = self.config.node;
        self.members.joined().map(|member| member.node).filter(move |node| *node != me)
    }

    /// Does the next step of leaving, if this node is.
    pub(super) fn advance_leave<H: Host>(
        &mut self,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let Some(LeaveState { handover, is_finished, .. }) = self.leaving else { return Ok(()) };
        if is_finished {
            // The member that knows may be lost before it has told the others.
            return self.announce_leave(now, host);
        }
        if self.must_stay() {
            self.leaving = None;
            self.send_new_hellos();
            self.effects.push(Effect::LeaveRefused);
            return Ok(());
        }
        if !self.has_left() && self.has_handed_over() {
            self.record_leave(handover, now, host)?;
        }
        if self.has_left() {
            self.announce_leave(now, host)?;
            self.finish_leave();
        }
        Ok(())
    }

    /// Whether all other members have departed, or leave as well and count on this one. Of those that leave at the same
    /// time, the one with the least id stays.
    fn must_stay(&self) -> bool {
        let me = self.config.node;
        let gives_way = |id| id > me && self.peers.get(&id).is_some_and(Peer::is_leaving);
        self.has_data()
            && self.members.iter().any(|member| member.node != me)
            && self.other_members().all(gives_way)
    }

    /// Whether other members have everything that this node has.
    fn has_handed_over(&self) -> bool {
        let any_synced = self.other_members().any(|id| !self.must_sync_before_leaving(id));
        !self.has_data()
            || self.other_members().next().is_none()
            || self.pending_handovers().is_empty() && any_synced
    }

    fn record_leave<H: Host>(
        &mut self,
        handover: Handover,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let synced =
            self.other_members().filter(|id| !self.must_sync_before_leaving(*id)).collect();
        *self.tracker.handed_over_to() = synced;
        host.persist(&[LocalStateUpdate::Watermarks(self.tracker.saved())])?;
        if let Some(me) = self.members.get(self.config.node) {
            host.write_departure(&Member { state: MemberState::Left, ..me.clone() }, handover)?;
            self.reload_members(now, host)?;
        }
        self.abort_syncs(now);
        self.restart_all_handshakes(now);
        if let Some(leave) = &mut self.leaving {
            leave.notices = Some(LeaveNotices::default());
        }
        Ok(())
    }

    /// Pushes this node's record to every reachable member, together with those of the other members.
    fn announce_leave<H: Host>(&mut self, now: Now, host: &mut H) -> Result<(), H::Error> {
        let due = self.members_to_notify(now);
        if due.is_empty() {
            return Ok(());
        }
        if self.leaving.as_ref().is_some_and(|leave| leave.is_of_earlier_run) {
            // A member that does not know of the leave by now may be an image of its disk from before.
            let unaware =
                self.peers_in(|hello| !hello.membership.departed.contains(&self.config.node));
            self.tracker.handed_over_to().retain(|id| !unaware.contains(id));
            host.persist(&[LocalStateUpdate::Watermarks(self.tracker.saved())])?;
        }
        let watermarks = self.tracker.watermarks(host.clock());
        let batch = self.member_records(host)?;
        for id in due {
            let request_id =
                self.send_request(id, PeerRequest::Push(watermarks, None, batch.clone()));
            if let Some(notices) = self.leave_notices() {
                notices.pending.insert(request_id, id);
            }
        }
        Ok(())
    }

    fn leave_notices(&mut self) -> Option<&mut LeaveNotices> {
        self.leaving.as_mut()?.notices.as_mut()
    }

    fn members_to_notify(&self, now: Now) -> Vec<NodeId> {
        let notices = self.leaving.as_ref().and_then(|leave| leave.notices.as_ref());
        let Some(notices) = notices else { return Vec::new() };
        if !notices.pending.is_empty() || notices.retry_at > now.uptime {
            return Vec::new();
        }
        let me = self.config.node;
        // Its hello tells what a member knew before this notice. After the leave, only those are told that need it.
        let is_met = |peer: &Peer| match &peer.hello {
            // A member that is empty or has left too refuses every notice.
            _ if !peer.reachable || peer.is_known_empty() => false,
            hello if !self.has_finished_leaving() => hello.is_some() || peer.refusal.is_some(),
            hello => hello.as_ref().is_some_and(|hello| !hello.membership.departed.contains(&me)),
        };
        self.other_members()
            .filter(|id| {
                self.peers.get(id).is_some_and(is_met) && !notices.acknowledged.contains(id)
            })
            .filter(|id| notices.paused_until.get(id).is_none_or(|until| *until <= now.uptime))
            .collect()
    }

    /// A member that was away may not know those that joined meanwhile. With this node's record alone, it could take
    /// itself for the last member, serve without a sync, and purge tombstones that the others lack.
    fn member_records<H: Host>(&self, host: &H) -> Result<VersionBatch, H::Error> {
        // The last node of a site may be the only one that knows that the others have left.
        let is_of_site =
            |id: &NodeId| self.site().is_some() && self.members.site_of(*id) == self.site();
        let left = self.members.iter().filter(|member| member.state == MemberState::Left);
        let left = left.map(|member| member.node).filter(|id| *id != self.config.node);
        let nodes = self.other_members().chain(left.filter(is_of_site)).chain([self.config.node]);
        let mut versions = Vec::new();
        for record in nodes.filter_map(|node| Member::record(node).ok()) {
            let record = record.encode();
            if let Some(version) = host.encoded_version(&record)? {
                versions.push(EncodedVersion { record: record.into(), version });
            }
        }
        Ok(VersionBatch::pack(&versions))
    }

    /// Handles the response to [`Self::announce_leave`], if the request was one of those.
    pub(super) fn handle_leave_response(
        &mut self,
        request_id: RequestId,
        response: &Result<PeerResponse, String>,
        now: Now,
    ) {
        let is_finished = self.has_finished_leaving();
        let Some(notices) = self.leave_notices() else { return };
        let Some(id) = notices.pending.remove(&request_id) else { return };
        notices.retry_at = now.uptime + RETRY;
        // It refuses this node as stale, so it does not wait for it either.
        let knows = PeerResponse::Refused(Refusal::RefusedNodeIsStale);
        if matches!(response, Ok(PeerResponse::Pushed(_))) || response.as_ref() == Ok(&knows) {
            notices.acknowledged.insert(id);
        } else if is_finished && response.is_ok() {
            notices.paused_until.insert(id, now.uptime + NOTICE_PAUSE);
        }
    }

    pub(super) fn leave_retry_at(&self) -> Option<Duration> {
        Some(self.leaving.as_ref()?.notices.as_ref()?.retry_at)
    }

    /// Ends the leave once another member knows, or there is none.
    fn finish_leave(&mut self) {
        let is_last = self.other_members().next().is_none();
        let Some(leave) = &mut self.leaving else { return };
        let known =
            |notices: &LeaveNotices| !notices.acknowledged.is_empty() && notices.pending.is_empty();
        if is_last || leave.notices.as_ref().is_some_and(known) {
            leave.is_finished = true;
            self.effects.push(Effect::Left);
        }
    }
}
