//! Answers the requests of peers, in the order of a sync (see `initiator.rs`): `Begin`, `Seen`, then
//! `Compare`, `Fetch`, `Push` and `FetchAll`, then `ConfirmSync`. The handshake and admissions have files of their
//! own.
//!
//! A request that [`needs_engine`] is an input of the engine. [`serve`] answers the others on any
//! thread, so that large transfers do not delay the engine. It checks them against the engine's
//! state after its last step, a [`PeerCheck`].

use super::peer::Path;
use super::{Engine, Host, Input, LINK_MESSAGE_BYTES, Now, RefusedBy, check_timestamp};
use crate::id::NodeId;
use crate::reconciliation::{self, DigestRequest, DigestResponse, FetchList, RespondError};
use crate::watermarks::{Staleness, Watermarks, sync_point};
use crate::wire::{
    EncodedVersion, HorizonId, PeerRequest, PeerResponse, Refusal, RunId, ScanRest, VersionBatch,
};

/// Whether a request must be answered by the engine: it changes the engine's state, or must not run
/// beside one of its steps.
pub const fn needs_engine(request: &PeerRequest) -> bool {
    !matches!(
        request,
        PeerRequest::Compare(..)
            | PeerRequest::Fetch(..)
            | PeerRequest::FetchAll(..)
            | PeerRequest::Scan(..)
    )
}

impl Engine {
    pub(super) fn handle_request<H: Host>(
        &mut self,
        id: NodeId,
        request: PeerRequest,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let peer = self.peers.get(&id);
        let is_over_link = peer.is_some_and(|peer| peer.path == Path::Link);
        let link = self.link_with(id);
        let is_refused = link.is_some_and(|link| link.refusal.is_some());
        let mut response = match request {
            _ if is_over_link && link.is_none() => {
                let is_separate = peer.is_some_and(|peer| self.is_at_other_site(peer));
                let site = self.site().filter(|_| is_separate).cloned();
                PeerResponse::Refused(site.map_or(Refusal::NotReady, Refusal::OtherSite))
            }
            PeerRequest::Hello(hello) if hello.node == id => {
                self.answer_hello(*hello, now, host)?
            }
            _ if is_refused => PeerResponse::Refused(Refusal::NotReady),
            PeerRequest::Join(hello) if hello.node == id => {
                self.handle_hello((*hello).clone(), now, host)?;
                self.admit_node(&hello, now, host)?
            }
            PeerRequest::Begin(watermarks) => self.answer_begin(id, watermarks, now, host)?,
            PeerRequest::Push(watermarks, run, batch) => {
                self.answer_push(id, watermarks, run, &batch, now, host)?
            }
            PeerRequest::ConfirmSync(watermarks, run) => {
                self.answer_confirm_sync(id, watermarks, run, now, host)?
            }
            PeerRequest::Seen(watermarks) => self.answer_seen(id, watermarks, now, host)?,
            PeerRequest::Proofs(watermarks) => match self.answer_seen(id, watermarks, now, host)? {
                PeerResponse::Seen(seen) => PeerResponse::Proofs(seen, self.proofs_for(id, now)),
                refused => refused,
            },
            _ => not_served_here(),
        };
        if let PeerResponse::Refused(refusal) = response {
            self.refuse_link(id, &refusal, RefusedBy::ThisNode);
            response = PeerResponse::Refused(refusal.for_sending());
        }
        self.respond(response);
        Ok(())
    }

    /// Starts a sync for a peer: both clocks move to the greater one.
    fn answer_begin<H: Host>(
        &mut self,
        id: NodeId,
        watermarks: Watermarks,
        now: Now,
        host: &mut H,
    ) -> Result<PeerResponse, H::Error> {
        if let Some(refusal) = self.check_peer(id, watermarks, now, host)? {
            return Ok(PeerResponse::Refused(refusal));
        }
        if let Err(refusal) = check_timestamp(watermarks.clock, now) {
            return Ok(PeerResponse::Refused(refusal));
        }
        if self.is_link_busy(id, now) {
            return Ok(PeerResponse::Refused(Refusal::Busy));
        }
        let clock = host.advance_clock(watermarks.clock.max(self.clock_for(id, now, host)))?;
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.its_sync = Some((clock, now.uptime));
        }
        self.defer_sync_with(id, now);
        if self.next_sync_at <= now.uptime && self.receives_every_log() && !self.is_remote(id) {
            // This sync takes the place of the periodic one.
            self.next_sync_at = now.uptime + self.sync_spacing();
        }
        Ok(PeerResponse::Begun(self.tracker.watermarks(clock), RunId::of(self.config.boot_id)))
    }

    /// Starts no sync with a peer while that peer is in one with this node.
    pub(super) fn defer_sync_with(&mut self, id: NodeId, now: Now) {
        let until = now.uptime + 2 * self.config.catchup_interval;
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.delay_sync(until);
        }
    }

    /// Applies pushed versions within a step of the engine. If the purge horizon could rise between
    /// the check and the merge, a deleted key could come back.
    fn answer_push<H: Host>(
        &mut self,
        id: NodeId,
        watermarks: Watermarks,
        run: Option<RunId>,
        batch: &VersionBatch,
        now: Now,
        host: &mut H,
    ) -> Result<PeerResponse, H::Error> {
        let check = self.peer_check(host);
        let refusal = match check.check_staleness(&watermarks).and(check.check_run(run)) {
            Ok(()) => match self.apply_repaired(id, batch, now, host)? {
                // Other refusals would make the peer close its link.
                Ok(is_complete) => (!is_complete).then_some(Refusal::Busy),
                Err(refusal) => Some(refusal),
            },
            Err(refusal) => Some(refusal),
        };
        self.handle_input(Input::PeerWatermarks { peer: id, watermarks }, now, host)?;
        Ok(refusal.map_or(PeerResponse::Pushed(check.watermarks), PeerResponse::Refused))
    }

    /// Completes a sync: the peer has it on disk, and so has this node before it answers.
    fn answer_confirm_sync<H: Host>(
        &mut self,
        id: NodeId,
        watermarks: Watermarks,
        run: RunId,
        now: Now,
        host: &mut H,
    ) -> Result<PeerResponse, H::Error> {
        if let Some(refusal) = self.check_peer(id, watermarks, now, host)? {
            return Ok(PeerResponse::Refused(refusal));
        }
        let clock = watermarks.clock;
        if run != RunId::of(self.config.boot_id) || clock > host.clock() {
            return Ok(PeerResponse::Refused(Refusal::Restarted));
        }
        host.persist(&[])?;
        // The peer has not pushed versions in flight, and over a link no log brings those that they replaced.
        if self.link_with(id).is_none() {
            self.tracker.record_sync(&self.members, id, sync_point(clock));
            self.save_sync(host)?;
            let begun = self.peers.get(&id).and_then(|peer| peer.its_sync);
            if let Some((_, began)) = begun.filter(|(begun_with, _)| *begun_with == clock) {
                self.note_recent_sync(id, began, now);
            }
        }
        self.last_contact_at = Some(now.uptime);
        let streamed = self.receives_every_log();
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.note_its_sync();
            if !streamed || peer.is_full_sync_due() || peer.link.is_some() {
                // This node needs a sync that it starts itself, and the peer may start the next one before that.
                peer.next_sync_at = now.uptime;
            }
        }
        self.take_turn_with(id, now, host);
        Ok(PeerResponse::SyncConfirmed(self.tracker.watermarks(host.clock())))
    }

    fn answer_seen<H: Host>(
        &mut self,
        id: NodeId,
        watermarks: Watermarks,
        now: Now,
        host: &mut H,
    ) -> Result<PeerResponse, H::Error> {
        Ok(match self.check_peer(id, watermarks, now, host)? {
            Some(refusal) => PeerResponse::Refused(refusal),
            None => PeerResponse::Seen(Box::new(self.own_seen(host))),
        })
    }

    fn check_peer<H: Host>(
        &mut self,
        id: NodeId,
        watermarks: Watermarks,
        now: Now,
        host: &mut H,
    ) -> Result<Option<Refusal>, H::Error> {
        // Two nodes that leave at the same time would otherwise hand their data over to each other.
        if !self.has_data() || self.leaving.is_some() {
            return Ok(Some(Refusal::NotReady));
        }
        self.accept_watermarks(id, watermarks, now, host)
    }
}

/// What requests are checked against when they are served without the engine.
#[derive(Clone, Copy, Debug)]
pub struct PeerCheck {
    pub watermarks: Watermarks,
    /// Steps of a sync that began with another run are refused.
    pub run: RunId,
    pub has_data: bool,
    /// Approximate bytes of versions in a response.
    pub(super) message_bytes: usize,
}

impl PeerCheck {
    /// For a request that came over a link.
    #[must_use]
    pub const fn for_link(self) -> Self {
        Self { message_bytes: LINK_MESSAGE_BYTES, ..self }
    }

    /// Refuses a stale peer, and any peer while this node is stale itself or has no data.
    pub fn check_staleness(&self, theirs: &Watermarks) -> Result<(), Refusal> {
        if !self.has_data {
            return Err(Refusal::NotReady);
        }
        match Staleness::between(&self.watermarks, theirs) {
            Staleness::Neither => Ok(()),
            Staleness::Peer => Err(Refusal::RefusedNodeIsStale),
            Staleness::ThisNode | Staleness::Both => Err(Refusal::RefusingNodeIsStale),
        }
    }

    /// Refuses a step of a sync that began with another run of this node.
    fn check_run(&self, run: Option<RunId>) -> Result<(), Refusal> {
        run.is_none_or(|run| run == self.run).then_some(()).ok_or(Refusal::Restarted)
    }
}

/// A request that was served without the engine.
#[derive(Debug)]
pub struct ServedRequest {
    pub response: PeerResponse,
    /// The watermarks that came with the request.
    watermarks: Option<Watermarks>,
    /// Whether the request was a step of a sync without watermarks.
    is_sync_step: bool,
}

impl ServedRequest {
    /// What the engine needs to know of the request that `peer` sent.
    pub fn engine_inputs(&self, peer: NodeId) -> impl Iterator<Item = Input> {
        let watermarks =
            self.watermarks.map(|watermarks| Input::PeerWatermarks { peer, watermarks });
        let syncs = self.is_sync_step.then_some(Input::PeerSyncs { peer });
        [watermarks, syncs].into_iter().flatten()
    }
}

/// Serves a request that needs only the store.
pub fn serve<H: Host>(
    request: PeerRequest,
    check: &PeerCheck,
    host: &H,
) -> Result<ServedRequest, H::Error> {
    let watermarks = match &request {
        PeerRequest::Fetch(watermarks, ..)
        | PeerRequest::FetchAll(watermarks, _)
        | PeerRequest::Scan(watermarks, _) => Some(*watermarks),
        _ => None,
    };
    let is_sync_step = matches!(request, PeerRequest::Compare(..));
    let run = match &request {
        PeerRequest::Compare(run, ..) | PeerRequest::Fetch(_, run, _) => Some(*run),
        _ => None,
    };
    let passed = watermarks.map_or(Ok(()), |theirs| check.check_staleness(&theirs));
    let passed = passed.and_then(|()| check.check_run(run));
    let response = match (passed, request) {
        (Err(refusal), _) => PeerResponse::Refused(refusal),
        (Ok(()), PeerRequest::Compare(_, horizon, request)) => {
            compare(horizon, &request, check, host)?
        }
        (Ok(()), PeerRequest::Fetch(_, _, fetch)) => {
            let (sent, served) = read_requested(&fetch, check.message_bytes, host)?;
            PeerResponse::Fetched(check.watermarks, VersionBatch::pack(&sent), served)
        }
        (Ok(()), PeerRequest::FetchAll(_, from)) => {
            let (sent, next) =
                host.read_page(from.position, from.revisions_since, check.message_bytes)?;
            PeerResponse::FetchedAll(check.watermarks, VersionBatch::pack(&sent), next)
        }
        (Ok(()), PeerRequest::Scan(_, from)) => {
            let (sent, next) =
                host.scan_page(&from.record, from.revisions_since, check.message_bytes)?;
            let total = host.is_digest_ready().then(|| host.summary(0, 0).count);
            let rest = next.map(|record| ScanRest { record, total });
            PeerResponse::Scanned(check.watermarks, VersionBatch::pack(&sent), rest)
        }
        (Ok(()), _) => not_served_here(),
    };
    Ok(ServedRequest { response, watermarks, is_sync_step })
}

fn compare<H: Host>(
    horizon: HorizonId,
    request: &DigestRequest,
    check: &PeerCheck,
    host: &H,
) -> Result<PeerResponse, H::Error> {
    if !check.has_data {
        return Ok(PeerResponse::Refused(Refusal::NotReady));
    }
    if horizon != HorizonId::of(check.watermarks.purge_horizon) {
        return Ok(PeerResponse::Refused(Refusal::HorizonChanged));
    }
    if !host.is_digest_ready() {
        return Ok(PeerResponse::Compared(DigestResponse::Rebuilding));
    }
    match reconciliation::respond(request, host) {
        Ok(found) => Ok(PeerResponse::Compared(found.response)),
        Err(RespondError::Read(error)) => Err(error),
        Err(error) => Ok(PeerResponse::Refused(Refusal::Unreadable(error.to_string()))),
    }
}

/// The requested versions, as many as fit into one message, and the number of positions they cover.
fn read_requested<H: Host>(
    fetch: &FetchList,
    bytes: usize,
    host: &H,
) -> Result<(Vec<EncodedVersion>, u32), H::Error> {
    let mut sent = Vec::new();
    let mut size = 0;
    let mut served = 0;
    for position in fetch.positions() {
        if size >= bytes {
            break;
        }
        served += 1;
        for record in reconciliation::records_at(position, host)? {
            if let Some(version) = host.encoded_version(&record)? {
                let one = EncodedVersion { record: record.into(), version };
                size += one.size();
                sent.push(one);
            }
        }
    }
    Ok((sent, served))
}

fn not_served_here() -> PeerResponse {
    PeerResponse::Refused(Refusal::Unreadable("this request is not served here".into()))
}
