//! Replication of one node as a state machine: handshakes, following the logs of peers,
//! syncs (anti-entropy), purging of tombstones, and how an empty node becomes a member.
//!
//! [`Engine::step`] takes one input and returns the effects to carry out. It has no sockets,
//! threads or clocks: time and randomness are arguments, and the store is a [`Host`] that it calls.
//! Its driver (a thread in a node, a scheduler in the simulation) sends requests, delivers
//! responses, keeps log streams open, and calls `step` again at [`Engine::wake_at`].
//!
//! To follow a sync from start to end, read [`initiator`] beside [`responder`]; the
//! messages are in [`wire`](crate::wire). The other files:
//!
//! - [`interface`]: configuration, inputs, effects, the store.
//! - [`handshake`]: which peers to replicate with, stale members.
//! - [`sync_schedule`]: when a sync starts, and with which peer.
//! - [`follow_logs`]: following the logs of peers.
//! - [`received`]: decoding and checking the versions that peers send.
//! - [`rounds`]: how often a node syncs and purges.
//! - [`rest`]: why an idle node leaves its disk alone.
//! - [`coverage`]: what this node has seen of each node's writes.
//! - [`sessions`]: checkpoints, and syncs for requests that wait.
//! - [`stage`]: the stages of a start, which the next three files implement.
//! - [`founding`]: whether an empty node joins a cluster or founds one.
//! - [`bootstrap`]: admission, and copying the data of the cluster.
//! - [`readiness`]: when a node that has data begins to serve.
//! - [`disk_faults`]: a node whose disk is damaged or full, fails or hangs.
//! - [`partial_sync`]: syncs with such a node.
//! - [`failures`]: what fails between this node and a peer.
//! - [`slow_links`]: why no sync begins during a slow transfer.
//! - [`start_over`]: when a node gives up its store.
//! - [`peer_clocks`]: what the clocks of peers show.
//! - [`contact`]: whether this node is cut off from all other members.
//! - [`admin`]: leaving, and forgetting a member.
//! - [`formats`]: raising the format that the cluster writes.
//! - [`sites`]: members that are reached over links; it lists further files.
//! - [`peer`], [`status`]: what the engine knows of each peer, and what it reports.

mod admin;
mod bootstrap;
mod bootstrap_progress;
mod contact;
mod coverage;
mod disk_faults;
mod failures;
mod follow_logs;
mod formats;
mod forwarding;
mod founding;
mod handshake;
mod health;
mod initiator;
mod interface;
mod link_checks;
mod links;
mod partial_sync;
mod peer;
mod peer_clocks;
mod readiness;
mod received;
mod responder;
mod rest;
mod rounds;
mod separation;
mod sessions;
mod site_backlog;
mod site_status;
mod sites;
mod slow_links;
mod stage;
mod start_over;
mod status;
mod sync_schedule;
mod twins;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::format::Format;
use crate::id::NodeId;
use crate::members::{MemberRecords, MemberState};
use crate::seen::LogInterval;
use crate::watermarks::{WatermarkTracker, sync_point};
use crate::wire::{Hello, PeerRequest, PeerResponse, RunId};

pub use crate::timekeeper::Now;
pub use crate::wire::{LogPosition, Phase};
pub use bootstrap_progress::BootstrapProgress;
pub use contact::LastContact;
pub use coverage::Coverage;
pub use disk_faults::DiskFault;
pub use failures::Stall;
pub use founding::{WaitReason, Waiting};
pub use interface::{
    Config, Effect, ForgetError, Host, Input, LocalStateUpdate, PersistedState, RefusedBy, Report,
    RequestId, ScannedPage, UpgradeError,
};
pub use links::{LinkEvent, SiteLink};
pub use responder::{PeerCheck, ServedRequest, needs_engine, serve};
pub use rounds::ROUND_INTERVALS;
pub use sessions::STREAM_DELAY;
pub use site_status::{SiteConnection, SiteReplication};
pub use start_over::{Cause, Rejoining, StartOver};
pub use status::{LogStream, PeerReplication, ReplicationStatus};
pub use twins::Twin;

use admin::LeaveState;
use bootstrap::Bootstrap;
use founding::Founding;
use initiator::RunningSync;
use peer::{Peer, ReportedIssue, SyncPriority};
use received::{check_timestamp, contains_members, decode_versions};
use rest::Rest;
use sessions::{Checkpoints, origins};
use sites::Sites;
use stage::{SourceRequests, Stage};
use twins::Twins;

/// Approximate bytes of versions in one message.
pub const MESSAGE_BYTES: usize = 1 << 20;
/// The same over a link, where each message waits for a long round trip.
const LINK_MESSAGE_BYTES: usize = 4 << 20;
/// How long a member waits for its peers before it goes on without them.
const PEER_WAIT: Duration = Duration::from_secs(30);
/// How long an empty node whose seeds have all answered looks for one with data before it founds the
/// cluster.
const FOUND_AFTER: Duration = Duration::from_secs(1);
/// A failure that repeats is reported once in this time.
const REPORT_INTERVAL: Duration = Duration::from_mins(1);
/// Delay before something that failed is tried again.
const RETRY: Duration = Duration::from_millis(500);

/// Replication of one node. Times are uptimes: see [`Now::uptime`].
#[derive(Debug)]
pub struct Engine {
    config: Config,
    stage: Stage,
    /// The first phase begins when the engine is made: before that, no peer can be heard.
    phase_since: Duration,
    members: MemberRecords,
    tracker: WatermarkTracker,
    log_positions: BTreeMap<NodeId, LogPosition>,
    /// The last writes of each peer that have arrived in its log without a gap.
    log_intervals: BTreeMap<NodeId, LogInterval>,
    peers: BTreeMap<NodeId, Peer>,
    rejoining: Rejoining,
    /// See [`Input::Searched`]; without the nodes that have become unreachable since. It can arrive in any stage.
    found_at_start: Option<Vec<NodeId>>,
    sites: Sites,
    twins: Twins,
    /// The syncs that this node has started, by peer: at most one within its site, and one over a link.
    syncs: BTreeMap<NodeId, RunningSync>,
    next_sync_at: Duration,
    checkpoints: Option<Checkpoints>,
    coverage: Coverage,
    rest: Rest,
    /// When the only member next advances its watermark by its own clock. Separate from `next_sync_at`,
    /// which a search for a peer to sync with moves on even if there is none.
    next_single_member_advance_at: Duration,
    has_compared_clock: bool,
    /// The format whose record this node has written since its start.
    recorded_format: Option<Format>,
    /// When a part of any peer's log last arrived, which peers send every second, or a peer last completed a sync. A peer that
    /// this node cannot connect to still starts syncs.
    last_contact_at: Option<Duration>,
    leaving: Option<LeaveState>,
    disk_fault: Option<DiskFault>,
    last_failure: Option<(String, Duration)>,
    next_request_id: u64,
    last_step_at: Duration,
    /// The node starts over: no input is handled any more.
    stopped: bool,
    effects: Vec<Effect>,
}

impl Engine {
    /// Resumes from what the last run persisted.
    pub fn new<H: Host>(
        config: Config,
        resumed: PersistedState,
        now: Now,
        host: &H,
    ) -> Result<Self, H::Error> {
        let PersistedState {
            initialized,
            log_positions,
            log_intervals,
            watermarks,
            bootstrap,
            seen,
            rejoining,
        } = resumed;
        let stage = match (initialized, bootstrap) {
            (false, _) => Stage::Founding(Founding::default(), SourceRequests::default()),
            (true, Some(progress)) => {
                Stage::Bootstrap(Bootstrap::new(progress), SourceRequests::default())
            }
            (true, None) => Stage::CatchingUp,
        };
        let members = host.members()?;
        let left = members.get(config.node).is_some_and(|me| me.state == MemberState::Left);
        let mut tracker =
            WatermarkTracker::new(config.node, watermarks, config.tombstone_retention);
        tracker.set_members(&members);
        let coverage = Coverage { seen: seen.into(), ..Coverage::default() };
        // The only member may be an old image of a node whose cluster has grown since. If so, it has missed purged
        // tombstones, and must not claim to be up to date before the other members had time to find it.
        let absence = now.time.since(tracker.replicated_up_to().millis());
        let may_be_stale = initialized && absence > config.tombstone_retention + PEER_WAIT;
        let first_advance = if may_be_stale { PEER_WAIT } else { Duration::ZERO };
        let mut engine = Self {
            config,
            stage,
            phase_since: now.uptime,
            members,
            tracker,
            log_positions,
            log_intervals,
            peers: BTreeMap::new(),
            rejoining,
            found_at_start: None,
            sites: Sites::default(),
            twins: Twins::default(),
            syncs: BTreeMap::new(),
            next_sync_at: Duration::ZERO,
            checkpoints: None,
            coverage,
            rest: Rest::new(initialized),
            next_single_member_advance_at: now.uptime + first_advance,
            has_compared_clock: false,
            recorded_format: None,
            last_contact_at: None,
            leaving: left.then(LeaveState::of_earlier_run),
            disk_fault: None,
            last_failure: None,
            next_request_id: 0,
            last_step_at: Duration::ZERO,
            stopped: false,
            effects: Vec::new(),
        };
        engine.add_log_intervals();
        engine.note_peers();
        engine.check_twins(now);
        Ok(engine)
    }

    /// Handles one input and returns the effects to carry out. `random` only needs to be hard to
    /// predict.
    pub fn step<H: Host>(
        &mut self,
        input: Input,
        now: Now,
        random: u64,
        host: &mut H,
    ) -> Vec<Effect> {
        self.last_step_at = now.uptime;
        self.tracker.limit_purging(now.time.after(self.config.max_clock_drift));
        if !self.stopped {
            // Before the input, since `now` does not yet reflect a clock that this input brings.
            self.note_clock_comparison();
            self.note_changes(now, host);
            let written = self.write_page(host);
            let done = written
                .and(self.handle_input(input, now, host))
                .and_then(|()| self.run_due_work(now, random, host));
            if let Err(error) = done {
                self.abort_syncs(now);
                self.stage.set_unanswered(None);
                self.stage.request_next_at(now.uptime + RETRY);
                self.report_failure(error.to_string(), now);
            }
        }
        std::mem::take(&mut self.effects)
    }

    /// When to call [`Engine::step`] with [`Input::Tick`] if nothing else happens. Always after the
    /// last step: what was due then and not done waits for another input.
    pub fn wake_at(&self) -> Duration {
        let peers = self.peers.values().flat_map(Peer::wake_times);
        let phase = match &self.stage {
            Stage::Serving => None,
            Stage::CatchingUp => {
                let ends = [readiness::LEAST_WAIT, PEER_WAIT].map(|wait| self.phase_since + wait);
                ends.into_iter().find(|at| *at > self.last_step_at)
            }
            Stage::Bootstrap(bootstrap, _) if bootstrap.has_unwritten_page() => {
                Some(self.last_step_at + Duration::from_nanos(1))
            }
            Stage::Founding(_, requests) | Stage::Bootstrap(_, requests) => {
                Some(requests.next_at())
            }
        };
        let all = peers.chain(phase).chain(self.leave_retry_at()).chain([
            self.next_sync_at,
            self.next_single_member_advance_at,
            self.sites.next_check_at,
        ]);
        all.filter(|at| *at > self.last_step_at).min().unwrap_or(Duration::MAX)
    }

    /// What requests that are served without the engine are checked against.
    pub fn peer_check<H: Host>(&self, host: &H) -> PeerCheck {
        PeerCheck {
            watermarks: self.tracker.watermarks(host.clock()),
            run: RunId::of(self.config.boot_id),
            has_data: self.has_data() && !self.stopped,
            message_bytes: MESSAGE_BYTES,
        }
    }

    fn handle_input<H: Host>(
        &mut self,
        input: Input,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        match input {
            Input::Tick => {}
            Input::Reachable(peer) => self.reach_directly(peer, now),
            // The failure detector knows nothing about links.
            Input::Unreachable(peer) if self.link_with(peer).is_some() => {}
            Input::Unreachable(peer) => self.unreachable(peer, now),
            Input::Link(event) => self.handle_link_event(event, now),
            Input::Forwarded { peer, message } => {
                self.handle_forwarded(peer, message, now, host)?;
            }
            Input::Disk(fault) => self.set_disk_fault(fault, now),
            Input::Problems(codes) => self.sites.problems = codes,
            Input::Secrets(secrets) => self.sites.secrets = Some(secrets),
            Input::Searched { found } => self.found_at_start = Some(found),
            Input::Response { request_id, response } => {
                self.handle_response(request_id, response, now, host)?;
            }
            Input::Frame { peer, frame } => {
                self.last_contact_at = Some(now.uptime);
                self.handle_frame(peer, &frame, now, host)?;
            }
            Input::SlowFrame(peer) => self.note_slow_frame(peer, now),
            Input::LogStreamEnded { peer, reason } => self.handle_log_stream_end(peer, reason, now),
            Input::Request { peer, request } => self.handle_request(peer, request, now, host)?,
            Input::PeerWatermarks { peer, watermarks } => {
                self.defer_sync_with(peer, now);
                self.accept_watermarks(peer, watermarks, now, host)?;
            }
            Input::PeerSyncs { peer } => self.defer_sync_with(peer, now),
            Input::Checkpoint { writes, earlier } => {
                self.make_checkpoint(&writes, earlier, now, host)?;
            }
            Input::SessionWaits(missing) => self.search_for(&missing, now),
            Input::SyncAll => {
                self.rest.wake();
                for peer in self.peers.values_mut() {
                    peer.sync_priority = SyncPriority::Requested;
                    peer.next_sync_at = now.uptime;
                }
            }
            Input::SiteOf(peer, site) => self.peers.entry(peer).or_default().site = site,
            Input::Seed(peer) => self.peers.entry(peer).or_default().is_seed = true,
            Input::SilentSeeds(seeds) => self.note_silent_seeds(seeds),
            Input::CreateCluster => self.found_on_request(now, host)?,
            Input::JoinOnly(join_only) => self.config.join_only = join_only,
            Input::Forget(node) => self.forget(self.member_to_forget(node), now, host)?,
            Input::ForgetSite(site) => self.forget(self.site_to_forget(&site, now), now, host)?,
            Input::UpgradeFormat => self.upgrade_format(now, host)?,
            Input::Leave => self.begin_leave(host)?,
            Input::Rejoin => self.rejoin(),
        }
        Ok(())
    }

    fn run_due_work<H: Host>(
        &mut self,
        now: Now,
        random: u64,
        host: &mut H,
    ) -> Result<(), H::Error> {
        if self.stopped || self.is_withdrawn() {
            return Ok(());
        }
        self.note_changes(now, host);
        self.advance_stage(now, random, host)?;
        self.advance_sites(now, random, host)?;
        self.send_hellos(now, host);
        if self.has_data() {
            self.follow_logs(now);
            self.start_sync(now, random, host);
            self.restore_own_record(now, host)?;
            self.advance_single_member(now, host)?;
            self.advance_purge_horizon(host)?;
            self.raise_members_behind(host)?;
        }
        self.note_peers();
        self.start_over_if_removed();
        self.rejoin_after_leaving();
        self.advance_leave(now, host)
    }

    fn handle_response<H: Host>(
        &mut self,
        request_id: RequestId,
        response: Result<PeerResponse, String>,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        if let Some(peer) = self.hello_sent_to(request_id) {
            return self.handle_hello_response(peer, response, now, host);
        }
        if let Some((peer, _)) = self.stage.unanswered().filter(|(_, sent)| *sent == request_id) {
            return self.handle_bootstrap_response(peer, response, now, host);
        }
        if let Some(sync) = self.syncs.values().find(|sync| sync.request_id == request_id) {
            return self.handle_sync_response(sync.peer, response, now, host);
        }
        self.handle_leave_response(request_id, &response, now);
        // The peer was unreachable meanwhile and the request was dropped.
        Ok(())
    }

    /// The only member has no peer to sync with: its watermark follows its own clock.
    fn advance_single_member<H: Host>(&mut self, now: Now, host: &mut H) -> Result<(), H::Error> {
        self.coverage.is_only_member = self.is_only_member();
        if !self.coverage.is_only_member || self.next_single_member_advance_at > now.uptime {
            return Ok(());
        }
        // A node that has just founded or restored its cluster has not checked its clock yet, and sessions wait for this.
        self.note_clock_comparison();
        self.next_single_member_advance_at = now.uptime + self.config.sync_interval;
        let proven = self.tracker.published(self.config.node);
        let wanted = self.wanted_clock(proven, now, host);
        // Writes advance the clock too, and need no proof.
        if proven < Some(sync_point(wanted)) {
            let clock = host.advance_clock(wanted)?;
            self.tracker.advance_replicated(&self.members, clock);
        }
        self.advance_recently_replicated(now);
        self.save_sync(host)
    }

    fn is_only_member(&self) -> bool {
        self.members.is_joined(self.config.node) && self.knows_no_other_member()
    }

    /// A peer that replicates with this node is a member, even if its record has not arrived yet. The record of the member
    /// that it replaced may arrive first.
    fn knows_no_other_member(&self) -> bool {
        let is_member =
            |hello: &Hello| hello.phase.has_data() && self.members.get(hello.node).is_none();
        self.members.joined().all(|member| member.node == self.config.node)
            && self.peers_in(is_member).is_empty()
    }

    fn advance_purge_horizon<H: Host>(&mut self, host: &mut H) -> Result<(), H::Error> {
        let step = self.purge_step();
        let has_risen = self.tracker.advance_purge_horizon(&self.members, step, host.purge_limit());
        if has_risen { self.purge(host) } else { Ok(()) }
    }

    /// Purges tombstones and expired values up to the purge horizon, which has risen. It is persisted first: after a
    /// crash, a store that has purged must not claim older tombstones.
    fn purge<H: Host>(&mut self, host: &mut H) -> Result<(), H::Error> {
        host.apply(Vec::new(), &[LocalStateUpdate::Watermarks(self.tracker.saved())])?;
        host.purge(self.tracker.purge_horizon())?;
        self.rest.purged_up_to = self.tracker.purge_horizon();
        Ok(())
    }

    const fn time_in_phase(&self, now: Now) -> Duration {
        now.uptime.saturating_sub(self.phase_since)
    }

    fn has_data(&self) -> bool {
        self.phase().has_data() && !self.has_left()
    }

    fn send_request(&mut self, peer: NodeId, request: PeerRequest) -> RequestId {
        let request_id = RequestId(self.next_request_id);
        self.next_request_id += 1;
        self.effects.push(Effect::SendRequest { request_id, peer, request });
        request_id
    }

    fn respond(&mut self, response: PeerResponse) {
        self.effects.push(Effect::Respond(response));
    }

    fn report(&mut self, report: Report) {
        self.effects.push(Effect::Report(report));
    }

    /// Reports a failure of the store, unless the same one was reported within [`REPORT_INTERVAL`].
    fn report_failure(&mut self, error: String, now: Now) {
        let fresh =
            |(last, at): &(String, Duration)| *last == error && now.uptime < *at + REPORT_INTERVAL;
        if !self.last_failure.as_ref().is_some_and(fresh) {
            self.last_failure = Some((error.clone(), now.uptime));
            self.report(Report::StoreFailed(error));
        }
    }

    /// Reports a protocol error of a peer, once until the two sync again.
    fn report_protocol_error(&mut self, id: NodeId, error: &str) {
        if self.peers.entry(id).or_default().reported.insert(ReportedIssue::ProtocolError) {
            self.report(Report::ProtocolError { peer: id, error: error.to_owned() });
        }
    }
}

/// Any one of `nodes`.
fn choose(nodes: &[NodeId], random: u64) -> Option<NodeId> {
    let at = random.checked_rem(nodes.len() as u64)?;
    nodes.get(usize::try_from(at).unwrap_or(0)).copied()
}

#[cfg(test)]
mod tests;
