//! The network between the nodes: requests, log streams, and a failure detector that is always right,
//! but late.

use std::collections::BTreeSet;
use std::time::Duration;

use kvs_core::NodeId;
use kvs_core::engine::{Input, LogPosition, Phase, RequestId, needs_engine};
use kvs_core::wire::{Frame, PeerRequest, PeerResponse, PeerRoute, Refusal, VersionBatch};
use kvs_storage::writer::LogPart;
use rand::RngExt as _;

use crate::links::pair;
use crate::world::{Event, World};

/// Interval at which the failure detector checks all nodes.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// How long a node must be unreachable before it is reported.
const DOWN_AFTER: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval of frames while there is nothing new.
const HEARTBEAT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub(crate) struct Network {
    /// Probability that a message is lost.
    pub(crate) loss: f64,
    /// Probability that a request arrives twice.
    pub(crate) duplicates: f64,
    pub(crate) max_delay: Duration,
    /// Added to the delay of responses. A real node sends the requests of a step before its response.
    pub(crate) response_delay: Duration,
    /// Machines that cannot reach those outside of it.
    pub(crate) island: BTreeSet<usize>,
    /// Whether those outside of the island cannot reach each other either.
    pub(crate) only_island: bool,
    /// Pairs of machines, the lesser first, that cannot reach each other, though others may reach both.
    pub(crate) cuts: BTreeSet<(usize, usize)>,
    /// The same for pairs of sites.
    pub(crate) site_cuts: BTreeSet<(usize, usize)>,
}

impl Default for Network {
    fn default() -> Self {
        Self {
            loss: 0.0,
            duplicates: 0.0,
            max_delay: Duration::from_millis(5),
            response_delay: Duration::ZERO,
            island: BTreeSet::new(),
            only_island: false,
            cuts: BTreeSet::new(),
            site_cuts: BTreeSet::new(),
        }
    }
}

/// A machine follows the log of another one.
pub(crate) struct LogStream {
    /// Differs from that of earlier streams between the two.
    id: u64,
    /// The log was sent up to here.
    position: u64,
    /// When the last frame arrives: frames keep their order.
    arrives_at: Duration,
    heartbeat_at: Duration,
}

impl World {
    pub(crate) fn connected(&self, one: usize, other: usize) -> bool {
        self.has_route(one, other) && (self.is_same_site(one, other) || self.has_link(one, other))
    }

    /// Whether the failure detector of one machine gets an answer from the other.
    fn is_neighbour(&self, one: usize, other: usize) -> bool {
        self.is_same_site(one, other) && self.has_route(one, other)
    }

    pub(crate) fn has_route(&self, one: usize, other: usize) -> bool {
        let island = &self.network.island;
        let (one_is_in, other_is_in) = (island.contains(&one), island.contains(&other));
        let together = one_is_in == other_is_in && (one_is_in || !self.network.only_island);
        let sites = self.machines[one].site.zip(self.machines[other].site);
        let is_cut = self.network.cuts.contains(&pair(one, other))
            || sites.is_some_and(|(one, other)| self.network.site_cuts.contains(&pair(one, other)));
        self.is_up(one) && self.is_up(other) && together && !is_cut
    }

    /// The machine of a node that can be reached; with a copied disk, any of the two.
    pub(crate) fn find(&mut self, from: usize, id: NodeId) -> Option<usize> {
        let machines = 0..self.machines.len();
        let found: Vec<usize> = machines
            .filter(|at| *at != from && self.id(*at) == Some(id) && self.connected(from, *at))
            .collect();
        match found.len() {
            0 | 1 => found.first().copied(),
            several => found.get(self.rng.random_range(0..several)).copied(),
        }
    }

    fn delay(&mut self) -> Duration {
        let max = u64::try_from(self.network.max_delay.as_micros().max(2)).unwrap();
        Duration::from_micros(self.rng.random_range(1..max))
    }

    fn delay_between(&mut self, one: usize, other: usize) -> Duration {
        self.delay() + if self.is_same_site(one, other) { Duration::ZERO } else { self.links.delay }
    }

    pub(crate) fn is_lost(&mut self) -> bool {
        let loss = self.network.loss;
        self.rng.random_bool(loss)
    }

    pub(crate) fn send_request(
        &mut self,
        from: usize,
        request_id: RequestId,
        to: NodeId,
        request: &PeerRequest,
    ) {
        let boot = self.machines[from].node.as_ref().map_or(0, |node| node.boot);
        let Some(at) = self.find(from, to).filter(|_| !self.is_lost()) else {
            return self.time_out(from, boot, request_id);
        };
        let (route, bytes) = (request.route(), request.encode());
        let versions = if let PeerRequest::Push(.., batch) = request { Some(batch) } else { None };
        self.count_sent((from, at), route.name(), bytes.len(), versions);
        if self.rng.random_bool(self.network.duplicates) {
            let (delay, bytes) = (self.delay() * 3, bytes.clone());
            // No request waits for the second response.
            let request_id = RequestId(u64::MAX);
            self.schedule(delay, Event::Request { from, to, boot, request_id, route, bytes });
        }
        let delay = self.delay_between(from, at);
        self.schedule(delay, Event::Request { from, to, boot, request_id, route, bytes });
    }

    fn time_out(&mut self, from: usize, boot: u64, request_id: RequestId) {
        let input = Input::Response { request_id, response: Err("timed out".into()) };
        self.schedule(REQUEST_TIMEOUT, Event::Input { machine: from, boot, input });
    }

    pub(crate) fn deliver_request(
        &mut self,
        from: usize,
        to: NodeId,
        boot: u64,
        request_id: RequestId,
        route: PeerRoute,
        bytes: &[u8],
    ) {
        let Some(to) = self.find(from, to) else { return self.time_out(from, boot, request_id) };
        let request = PeerRequest::decode(route, bytes).unwrap();
        // A connection ends with the process that made it.
        let response = self.runs(from, boot).then(|| self.respond(from, to, request)).flatten();
        let is_lost = self.is_lost() || !self.connected(from, to);
        match response.filter(|_| !is_lost) {
            Some(response) => {
                let bytes = response.encode();
                self.count_sent((to, from), route.name(), bytes.len(), versions_in(&response));
                let response = Ok(PeerResponse::decode(&bytes).unwrap());
                let delay = self.delay_between(to, from) + self.network.response_delay;
                let input = Input::Response { request_id, response };
                self.schedule(delay, Event::Input { machine: from, boot, input });
            }
            None => self.time_out(from, boot, request_id),
        }
    }

    fn respond(&mut self, from: usize, to: usize, request: PeerRequest) -> Option<PeerResponse> {
        let peer = self.id(from)?;
        if self.machines[to].disk.is_withdrawn() {
            return Some(PeerResponse::Refused(Refusal::StoreFailed));
        }
        if needs_engine(&request) {
            return self.step(to, Input::Request { peer, request });
        }
        let served = self.machines[to].node.as_ref()?.serve(request);
        for input in served.engine_inputs(peer) {
            self.step(to, input);
        }
        self.send_to_followers(to);
        Some(served.response)
    }

    pub(crate) fn follow(&mut self, client: usize, peer: NodeId, position: LogPosition) {
        let Some(server) = self.find(client, peer) else {
            return self.end_log(client, peer, Err("unreachable".into()));
        };
        let watermarks =
            self.machines[client].node.as_ref().map(|node| node.peer_check().watermarks);
        let node = self.machines[server].node.as_ref().unwrap();
        let check = node.peer_check();
        if let Err(refusal) = watermarks.map_or(Ok(()), |theirs| check.check_staleness(&theirs)) {
            return self.end_log(client, peer, Ok(refusal));
        }
        let (position, id) = (node.resume(position), self.next_event);
        let stream = LogStream { id, position, arrives_at: self.now, heartbeat_at: self.now };
        self.streams.insert((client, server), stream);
        let delay = self.delay();
        self.schedule(delay, Event::SendFrames { client, server, stream: id });
    }

    fn end_log(&mut self, client: usize, peer: NodeId, reason: Result<Refusal, String>) {
        let Some(node) = &self.machines[client].node else { return };
        let (boot, input) = (node.boot, Input::LogStreamEnded { peer, reason });
        let delay = self.delay();
        self.schedule(delay, Event::Input { machine: client, boot, input });
    }

    /// Sends new versions to all followers of a node.
    pub(crate) fn send_to_followers(&mut self, server: usize) {
        let streams = self.streams.iter().filter(|((_, followed), _)| *followed == server);
        let clients: Vec<(usize, u64)> =
            streams.map(|((client, _), stream)| (*client, stream.id)).collect();
        for (client, stream) in clients {
            self.send_frame(client, server, stream);
        }
    }

    pub(crate) fn send_frames(&mut self, client: usize, server: usize, stream: u64) {
        if self.send_frame(client, server, stream) {
            self.schedule(HEARTBEAT, Event::SendFrames { client, server, stream });
        }
    }

    /// Sends a frame if there are new versions or a heartbeat is due. Returns whether the stream goes
    /// on.
    fn send_frame(&mut self, client: usize, server: usize, id: u64) -> bool {
        let key = (client, server);
        let Some(stream) = self.streams.get(&key).filter(|stream| stream.id == id) else {
            return false;
        };
        let (position, is_heartbeat_due) = (stream.position, stream.heartbeat_at <= self.now);
        if !self.connected(client, server)
            || self.is_lost()
            || self.machines[server].disk.is_withdrawn()
        {
            self.streams.remove(&key);
            if let Some(peer) = self.id(server) {
                self.end_log(client, peer, Err("broken".into()));
            }
            return false;
        }
        let wall = self.wall(server);
        let node = self.machines[server].node.as_ref().unwrap();
        let LogPart { versions, reached, interval } = node.read_log(position);
        if versions.is_empty() && !is_heartbeat_due {
            return true;
        }
        let frame = Frame {
            watermarks: node.peer_check().watermarks,
            wall,
            log_epoch: node.log_epoch(),
            position: reached,
            log_end: node.log_end(),
            bytes_behind: 0,
            versions: VersionBatch::pack(&versions),
            interval,
        };
        let (peer, bytes) = (node.id, frame.encode());
        self.count_sent((server, client), "stream", bytes.len(), Some(&frame.versions));
        let frame = Box::new(Frame::decode(&bytes).unwrap());
        let stream = self.streams.get_mut(&key).unwrap();
        stream.position = reached;
        stream.heartbeat_at = self.now + HEARTBEAT;
        self.send_in_stream(client, server, Input::Frame { peer, frame });
        true
    }

    pub(crate) fn send_in_stream(&mut self, client: usize, server: usize, input: Input) {
        let earliest = self.now + self.delay_between(server, client);
        let stream = self.streams.get_mut(&(client, server)).unwrap();
        stream.arrives_at = stream.arrives_at.max(earliest);
        let delay = stream.arrives_at.saturating_sub(self.now);
        if let Some(boot) = self.machines[client].node.as_ref().map(|node| node.boot) {
            self.schedule(delay, Event::Input { machine: client, boot, input });
        }
    }

    /// The failure detector: reports changes to every node.
    pub(crate) fn probe_all(&mut self) {
        for at in 0..self.machines.len() {
            for other in 0..self.machines.len() {
                if at != other && self.is_up(at) {
                    self.probe(at, other);
                }
            }
            self.report_unreachable(at);
            self.report_silent_seeds(at);
            self.report_search(at);
            self.find_duplicate(at);
        }
        self.probe_links();
        self.schedule(PROBE_INTERVAL, Event::Probe);
    }

    /// Whether one machine reaches the other, directly or, as in SWIM, through a third one.
    fn is_reachable(&self, one: usize, other: usize) -> bool {
        let through = |at| self.is_neighbour(one, at) && self.is_neighbour(at, other);
        self.is_neighbour(one, other) || (0..self.machines.len()).any(through)
    }

    fn probe(&mut self, at: usize, other: usize) {
        let is_reachable = self.is_reachable(at, other);
        let Some(id) = self.id(other).filter(|id| self.id(at) != Some(*id)) else { return };
        let machine = &mut self.machines[at];
        if is_reachable {
            machine.unreachable_since.remove(&id);
            if machine.reachable.insert(id) {
                if machine.seeds.contains(&other) {
                    self.step(at, Input::Seed(id));
                }
                self.step(at, Input::Reachable(id));
            }
        }
    }

    fn report_unreachable(&mut self, at: usize) {
        let reported: Vec<NodeId> = self.machines[at].reachable.iter().copied().collect();
        for id in reported {
            let is_reachable = self.find(at, id).is_some()
                || (0..self.machines.len())
                    .any(|other| self.id(other) == Some(id) && self.is_reachable(at, other));
            if is_reachable || !self.is_up(at) {
                continue;
            }
            let now = self.now;
            let machine = &mut self.machines[at];
            let since = *machine.unreachable_since.entry(id).or_insert(now);
            if now >= since + DOWN_AFTER {
                machine.reachable.remove(&id);
                machine.unreachable_since.remove(&id);
                self.step(at, Input::Unreachable(id));
            }
        }
    }

    fn report_silent_seeds(&mut self, at: usize) {
        if self.phase(at) != Some(Phase::Uninitialized) {
            return;
        }
        let machine = &self.machines[at];
        let waited_for = machine.silent_seeds.as_ref().unwrap_or(&machine.seeds).iter().copied();
        let silent: Vec<usize> = waited_for.filter(|seed| !self.is_neighbour(at, *seed)).collect();
        let names = silent.iter().map(ToString::to_string).collect();
        self.machines[at].silent_seeds = Some(silent);
        self.step(at, Input::SilentSeeds(names));
    }

    /// A real node searches only once, after a restart.
    fn report_search(&mut self, at: usize) {
        if self.phase(at) == Some(Phase::Syncing) {
            let others = (0..self.machines.len()).filter(|other| self.is_neighbour(at, *other));
            let found = others.filter_map(|other| self.id(other));
            let found = found.filter(|id| Some(*id) != self.id(at)).collect();
            self.step(at, Input::Searched { found });
        }
    }

    fn find_duplicate(&mut self, at: usize) {
        let has_duplicate = (0..self.machines.len()).any(|other| {
            other != at
                && self.is_up(at)
                && self.id(other) == self.id(at)
                && self.is_neighbour(at, other)
        });
        if has_duplicate && !self.machines[at].has_duplicate {
            self.note(at, "finds another process with its id");
        }
        self.machines[at].has_duplicate = has_duplicate;
    }
}

const fn versions_in(response: &PeerResponse) -> Option<&VersionBatch> {
    match response {
        PeerResponse::Fetched(_, batch, _)
        | PeerResponse::FetchedAll(_, batch, _)
        | PeerResponse::Scanned(_, batch, _) => Some(batch),
        _ => None,
    }
}
