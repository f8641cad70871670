//! A sync (anti-entropy with one peer) as the node that starts it: each of its steps. `responder.rs` answers, and
//! `sync_schedule.rs` decides when a sync starts.
//!
//! | step | initiator sends | responder answers |
//! | --- | --- | --- |
//! | 1 | `Begin`: clock and watermarks | `Begun`: the clock that both continue from |
//! | 2 | `Seen`, or `Proofs` if there are several sites | up to where it has each node's writes |
//! | 3 | `Compare`: digests of its tree | `Compared`: which of them differ |
//! | 4 | `Push`: versions that the peer lacks | `Pushed` |
//! | 5 | `Fetch`: what this node lacks | `Fetched`: those versions |
//! | 6 | `ConfirmSync`: all of it is on disk here | `SyncConfirmed`: and there |
//!
//! Steps 3 to 5 repeat until no difference is left; [`reconciliation`](crate::reconciliation) finds
//! them. If one node has far fewer records, it is sent everything instead (`Push`, or `FetchAll` to
//! fetch). After step 6, both have every version that either had when the sync began, but for
//! those that the log streams still carry.

use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

use super::failures::Exchange;
use super::partial_sync::Lacking;
use super::peer::SyncPriority;
use super::sync_schedule::SyncError;
use super::{
    Engine, Host, LINK_MESSAGE_BYTES, MESSAGE_BYTES, Now, Peer, RefusedBy, Report, RequestId,
    check_timestamp,
};
use crate::clock::{IN_FLIGHT, Timestamp, UnixMillis};
use crate::digest::TreePosition;
use crate::id::NodeId;
use crate::reconciliation::{
    DigestRequest, DigestResponse, FetchList, NextStep, ReconcileError, Reconciler,
};
use crate::seen::Seen;
use crate::watermarks::{Proofs, Watermarks, sync_point};
use crate::wire::{
    EncodedVersion, FetchAllStart, HorizonId, PeerRequest, PeerResponse, Refusal, RunId,
    VersionBatch,
};

/// Syncs exchange current versions only.
const NO_REVISIONS: UnixMillis = UnixMillis(u64::MAX);

#[derive(Debug)]
pub(super) struct RunningSync {
    pub(super) peer: NodeId,
    pub(super) is_over_link: bool,
    /// The request that is unanswered.
    pub(super) request_id: RequestId,
    /// When that request was sent.
    pub(super) sent_at: Duration,
    started_at: UnixMillis,
    /// The same as an uptime.
    began: Duration,
    lacking: Option<Lacking>,
    /// The clock of both nodes when the sync began.
    clock: Timestamp,
    /// The peer's run that the sync began with.
    run: RunId,
    /// What the peer had seen when the comparison began.
    seen: Option<Box<Seen>>,
    /// What it had proof of at that time.
    proofs: Proofs,
    /// What the peer had announced when the sync began.
    backlog: u8,
    /// Nothing until `Begin` is answered.
    reconciler: Option<Reconciler>,
    /// To be sent before the next comparison.
    steps: VecDeque<SyncStep>,
    pending: PendingStep,
}

#[derive(Debug)]
enum SyncStep {
    Begin,
    Seen,
    Compare(DigestRequest),
    Push(Vec<Vec<u8>>),
    Fetch(FetchList),
    /// Fetch everything from this position on.
    FetchAll(TreePosition),
    /// Push everything from this position on.
    PushAll(TreePosition),
    ConfirmSync,
}

impl From<NextStep> for SyncStep {
    fn from(next: NextStep) -> Self {
        match next {
            NextStep::Send(request) => Self::Compare(request),
            NextStep::InSync(_) => Self::ConfirmSync,
            NextStep::Lopsided { mine, theirs } if mine < theirs => Self::FetchAll(TreePosition(0)),
            NextStep::Lopsided { .. } => Self::PushAll(TreePosition(0)),
        }
    }
}

#[derive(Debug)]
enum PendingStep {
    Begin,
    Seen,
    Compare,
    Push,
    Fetch(FetchList),
    FetchAll,
    ConfirmSync,
}

impl RunningSync {
    /// Whether versions are on their way, in either direction.
    pub(super) const fn is_transferring(&self) -> bool {
        matches!(self.pending, PendingStep::Push | PendingStep::Fetch(_) | PendingStep::FetchAll)
    }

    /// Whether the gateway at the other end has to wait with a sync of its own.
    pub(super) fn has_turn(&self, own: NodeId) -> bool {
        match self.pending {
            // Both have begun at once.
            PendingStep::Begin => own < self.peer,
            // The peer begins as soon as it confirms, and its request may overtake that response. If it were refused, its
            // next attempt could meet the next sync of this node, and so on forever.
            PendingStep::ConfirmSync => false,
            _ => true,
        }
    }

    /// Starts at the roots. Without `streamed`, versions in flight are fetched too, since this node
    /// does not receive every log, or needs what the peer has seen.
    fn start_reconciling<H: Host>(
        &mut self,
        clock: Timestamp,
        streamed: bool,
        host: &H,
    ) -> DigestRequest {
        self.clock = clock;
        let (mut reconciler, request) = Reconciler::start(clock, host);
        if !streamed {
            reconciler.fetch_in_flight();
        }
        if self.is_over_link {
            reconciler.save_bytes();
        }
        self.reconciler = Some(reconciler);
        request
    }

    /// See [`partial_sync`](super::partial_sync).
    fn leave_out_pushes(&mut self) {
        self.steps.retain_mut(|step| {
            if matches!(step, SyncStep::Push(_) | SyncStep::PushAll(_)) {
                self.lacking = self.lacking.max(Some(Lacking::Peer));
            }
            // The few records of the peer would have been compared after that.
            if matches!(step, SyncStep::PushAll(_)) {
                *step = SyncStep::FetchAll(TreePosition(0));
            }
            !matches!(step, SyncStep::Push(_))
        });
    }

    fn plan_steps<H: Host>(
        &mut self,
        response: DigestResponse,
        host: &H,
    ) -> Result<(), SyncError<H::Error>> {
        let reconciler = self.reconciler.as_mut().ok_or_else(unexpected_response)?;
        let round = reconciler.advance(response, host).map_err(reconcile_error)?;
        if !round.push.is_empty() {
            self.steps.push_back(SyncStep::Push(round.push));
        }
        if !round.fetch.is_empty() {
            self.steps.push_back(SyncStep::Fetch(round.fetch));
        }
        self.steps.push_back(round.next.into());
        Ok(())
    }
}

impl Engine {
    /// Sends the first request of a sync.
    pub(super) fn begin_sync<H: Host>(&mut self, peer: NodeId, now: Now, host: &H) {
        let watermarks = self.tracker.watermarks(self.clock_for(peer, now, host));
        let request_id = self.send_request(peer, PeerRequest::Begin(watermarks));
        if let Some(chosen) = self.peers.get_mut(&peer) {
            // A request that arrives from here on needs another sync.
            chosen.sync_priority = SyncPriority::Soon;
        }
        let sync = RunningSync {
            peer,
            is_over_link: self.link_with(peer).is_some(),
            request_id,
            sent_at: now.uptime,
            started_at: start_time(now),
            began: now.uptime,
            lacking: None,
            clock: watermarks.clock,
            run: RunId::of(0),
            seen: None,
            proofs: Proofs::default(),
            backlog: self.peers.get(&peer).map_or(0, Peer::announced_backlog),
            reconciler: None,
            steps: VecDeque::new(),
            pending: PendingStep::Begin,
        };
        self.syncs.insert(peer, sync);
    }

    /// The clock with which a sync with this peer has to begin.
    pub(super) fn clock_for<H: Host>(&self, peer: NodeId, now: Now, host: &H) -> Timestamp {
        host.clock().max(self.wanted_clock(self.tracker.synced_up_to(peer), now, host))
    }

    /// Handles the response to the sync's last request.
    pub(super) fn handle_sync_response<H: Host>(
        &mut self,
        peer: NodeId,
        response: Result<PeerResponse, String>,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let Some(mut sync) = self.syncs.remove(&peer) else { return Ok(()) };
        let result = match response {
            Ok(response) => self.handle_step_response(&mut sync, response, now, host),
            Err(error) => {
                self.note_failure(peer, Exchange::Transfer, error, now);
                Err(SyncError::Lost)
            }
        };
        let result = result.and_then(|complete| {
            if !complete {
                sync.sent_at = now.uptime;
                self.send_next_step(&mut sync, host).map_err(SyncError::Store)?;
            }
            Ok(complete)
        });
        match result {
            Ok(true) => Ok(()),
            Ok(false) => {
                self.syncs.insert(peer, sync);
                Ok(())
            }
            Err(error) => {
                self.syncs.insert(peer, sync);
                self.abort_sync_with(peer, now);
                self.fail_sync(peer, error, now)
            }
        }
    }

    /// Both nodes have every version that either had.
    fn complete_sync<H: Host>(
        &mut self,
        sync: &RunningSync,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let has_all = sync.reconciler.as_ref().is_some_and(Reconciler::fetches_everything);
        if let Some(seen) = sync.seen.as_ref().filter(|_| has_all) {
            self.note_seen(sync.peer, seen);
            self.adopt_proofs(sync.proofs.clone(), sync.began, now);
        }
        self.tracker.record_sync(&self.members, sync.peer, sync_point(sync.clock));
        self.save_sync(host)?;
        self.note_recent_sync(sync.peer, sync.began, now);
        if let Some(peer) = self.peers.get_mut(&sync.peer) {
            peer.mark_synced();
            if has_all {
                peer.backlog = sync.backlog.max(peer.announced_backlog());
            }
        }
        let counts = sync.reconciler.as_ref().map_or_default(Reconciler::counts);
        if counts.differing > 0 {
            self.next_sync_at = now.uptime + self.config.catchup_interval.min(self.sync_spacing());
        }
        let peer = sync.peer;
        let started_at = sync.started_at;
        self.report(Report::Synced { peer, started_at, counts });
        Ok(())
    }

    /// Handles a response; returns whether the sync has ended.
    fn handle_step_response<H: Host>(
        &mut self,
        sync: &mut RunningSync,
        response: PeerResponse,
        now: Now,
        host: &mut H,
    ) -> Result<bool, SyncError<H::Error>> {
        match (mem::replace(&mut sync.pending, PendingStep::Begin), response) {
            // A purged tombstone is no difference. Start again: what was exchanged stays.
            (_, PeerResponse::Refused(Refusal::HorizonChanged)) => {
                sync.steps = [SyncStep::Begin].into();
                sync.started_at = start_time(now);
                sync.clock = self.clock_for(sync.peer, now, host);
                sync.lacking = None;
            }
            (_, PeerResponse::Refused(Refusal::Busy)) => return Err(SyncError::NotReady),
            (_, PeerResponse::Refused(refusal)) => {
                return Err(SyncError::Refused { refusal, by: RefusedBy::Peer });
            }
            (PendingStep::Begin, PeerResponse::Begun(watermarks, run)) => {
                sync.run = run;
                check_timestamp(watermarks.clock, now)?;
                self.accept_peer_watermarks(sync.peer, watermarks, now, host)?;
                host.advance_clock(watermarks.clock).map_err(SyncError::Store)?;
                sync.clock = watermarks.clock;
                sync.steps.push_back(SyncStep::Seen);
            }
            (PendingStep::Seen, PeerResponse::Seen(seen)) => sync.seen = Some(seen),
            (PendingStep::Seen, PeerResponse::Proofs(seen, proofs)) => {
                (sync.seen, sync.proofs) = (Some(seen), proofs);
            }
            (PendingStep::Compare, PeerResponse::Compared(response)) => {
                sync.plan_steps(response, host)?;
            }
            (PendingStep::Push, PeerResponse::Pushed(watermarks)) => {
                self.accept_peer_watermarks(sync.peer, watermarks, now, host)?;
            }
            (PendingStep::Fetch(fetch), PeerResponse::Fetched(watermarks, batch, served)) => {
                self.apply_batch(sync, watermarks, &batch, now, host)?;
                let rest = fetch.without_first(served.max(1) as usize);
                if !rest.is_empty() {
                    sync.steps.push_front(SyncStep::Fetch(rest));
                }
            }
            (PendingStep::FetchAll, PeerResponse::FetchedAll(watermarks, batch, next)) => {
                self.apply_batch(sync, watermarks, &batch, now, host)?;
                sync.steps.extend(next.map(SyncStep::FetchAll));
            }
            (PendingStep::ConfirmSync, PeerResponse::SyncConfirmed(watermarks)) => {
                self.accept_peer_watermarks(sync.peer, watermarks, now, host)?;
                self.complete_sync(sync, now, host).map_err(SyncError::Store)?;
                return Ok(true);
            }
            _ => return Err(unexpected_response()),
        }
        if self.peers.get(&sync.peer).is_some_and(|peer| peer.disk_fault().is_some()) {
            sync.leave_out_pushes();
        }
        let is_at_end = matches!(sync.steps.front(), None | Some(SyncStep::ConfirmSync));
        let Some(lacking) = sync.lacking.filter(|_| is_at_end) else { return Ok(false) };
        self.end_partial_sync(sync.peer, lacking, (sync.began, sync.backlog), now);
        Ok(true)
    }

    fn send_next_step<H: Host>(
        &mut self,
        sync: &mut RunningSync,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let (request, pending) = self.next_request(sync, host)?;
        sync.request_id = self.send_request(sync.peer, request);
        sync.pending = pending;
        Ok(())
    }

    fn next_request<H: Host>(
        &self,
        sync: &mut RunningSync,
        host: &mut H,
    ) -> Result<(PeerRequest, PendingStep), H::Error> {
        let watermarks = self.tracker.watermarks(host.clock());
        let (run, peer) = (sync.run, self.peers.get(&sync.peer));
        let bytes = if sync.is_over_link { LINK_MESSAGE_BYTES } else { MESSAGE_BYTES };
        let horizon = HorizonId::of(watermarks.purge_horizon);
        let compare = |request| (PeerRequest::Compare(run, horizon, request), PendingStep::Compare);
        Ok(match sync.steps.pop_front() {
            Some(SyncStep::Begin) => {
                let watermarks = Watermarks { clock: sync.clock, ..watermarks };
                (PeerRequest::Begin(watermarks), PendingStep::Begin)
            }
            Some(SyncStep::Seen) if self.members.has_several_sites() => {
                (PeerRequest::Proofs(watermarks), PendingStep::Seen)
            }
            Some(SyncStep::Seen) => (PeerRequest::Seen(watermarks), PendingStep::Seen),
            Some(SyncStep::Compare(request)) => compare(request),
            Some(SyncStep::Push(records)) => {
                let (batch, rest) = pack(records, bytes, host)?;
                if !rest.is_empty() {
                    sync.steps.push_front(SyncStep::Push(rest));
                }
                (PeerRequest::Push(watermarks, Some(run), batch), PendingStep::Push)
            }
            Some(SyncStep::Fetch(fetch)) => {
                (PeerRequest::Fetch(watermarks, run, fetch.clone()), PendingStep::Fetch(fetch))
            }
            Some(SyncStep::FetchAll(position)) => {
                let from = FetchAllStart { position, revisions_since: NO_REVISIONS };
                (PeerRequest::FetchAll(watermarks, from), PendingStep::FetchAll)
            }
            Some(SyncStep::PushAll(position)) => {
                let (sent, next) = host.read_page(position, NO_REVISIONS, bytes)?;
                sync.steps.extend(next.map(SyncStep::PushAll));
                (
                    PeerRequest::Push(watermarks, Some(run), VersionBatch::pack(&sent)),
                    PendingStep::Push,
                )
            }
            Some(SyncStep::ConfirmSync) => {
                host.persist(&[])?;
                let watermarks = Watermarks { clock: sync.clock, ..watermarks };
                (PeerRequest::ConfirmSync(watermarks, run), PendingStep::ConfirmSync)
            }
            // The comparison begins; or everything was pushed or fetched, and it begins once more, for what
            // is left.
            None => {
                let needs_all = sync.is_over_link || peer.is_some_and(Peer::is_full_sync_due);
                let streamed = self.receives_every_log() && !needs_all;
                compare(sync.start_reconciling(sync.clock, streamed, host))
            }
        })
    }

    fn accept_peer_watermarks<H: Host>(
        &mut self,
        peer: NodeId,
        watermarks: Watermarks,
        now: Now,
        host: &mut H,
    ) -> Result<(), SyncError<H::Error>> {
        match self.accept_watermarks(peer, watermarks, now, host).map_err(SyncError::Store)? {
            None => Ok(()),
            Some(refusal) => Err(refusal.into()),
        }
    }

    fn apply_batch<H: Host>(
        &mut self,
        sync: &mut RunningSync,
        watermarks: Watermarks,
        batch: &VersionBatch,
        now: Now,
        host: &mut H,
    ) -> Result<(), SyncError<H::Error>> {
        let peer = sync.peer;
        self.note_success(peer, Exchange::Transfer);
        self.accept_peer_watermarks(peer, watermarks, now, host)?;
        if !self.apply_repaired(peer, batch, now, host).map_err(SyncError::Store)?? {
            sync.lacking = Some(Lacking::ThisNode);
        }
        Ok(())
    }
}

/// The current versions of the first records, as many as fit into one message, and the remaining
/// records.
fn pack<H: Host>(
    mut records: Vec<Vec<u8>>,
    bytes: usize,
    host: &H,
) -> Result<(VersionBatch, Vec<Vec<u8>>), H::Error> {
    let mut sent = Vec::new();
    let mut size = 0;
    let mut taken = 0;
    for record in &records {
        if size >= bytes {
            break;
        }
        taken += 1;
        if let Some(version) = host.encoded_version(record)? {
            let one = EncodedVersion { record: record.clone().into(), version };
            size += one.size();
            sent.push(one);
        }
    }
    let rest = records.split_off(taken);
    Ok((VersionBatch::pack(&sent), rest))
}

/// Callers expect a sync to cover the writes up to [`IN_FLIGHT`] before this time. During a lead, that takes twice as long.
fn start_time(now: Now) -> UnixMillis {
    if now.lead() > IN_FLIGHT { now.time.before(IN_FLIGHT) } else { now.time }
}

fn unexpected_response<E>() -> SyncError<E> {
    SyncError::Protocol("its response does not match the request".into())
}

fn reconcile_error<E: std::fmt::Display + 'static>(error: ReconcileError<E>) -> SyncError<E> {
    match error {
        ReconcileError::Read(error) => SyncError::Store(error),
        ReconcileError::Rebuilding => SyncError::NotReady,
        error => SyncError::Protocol(error.to_string()),
    }
}
