//! A cluster in virtual time: machines with their nodes, and the scheduler that decides what happens
//! next. `network.rs` carries messages between nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _};
use std::sync::Arc;
use std::time::Duration;

use kvs_core::engine::{Effect, Input, Now, Phase, ReplicationStatus, Report, RequestId};
use kvs_core::timekeeper::Reading;
use kvs_core::wire::{PeerResponse, PeerRoute};
use kvs_core::{Key, NodeId, RecordId, SiteName, UnixMillis};
use kvs_storage::store::Store as _;
use rand::rngs::StdRng;
use rand::{Rng as _, RngExt as _, SeedableRng as _};

use crate::disk::Disk;
use crate::ledger::{self, Ledger};
use crate::links::{End, Links, site_name};
use crate::network::{LogStream, Network};
use crate::node::{self, Running, Start};
use crate::stores::{Occasion, Stores};

/// When the simulation begins, in Unix milliseconds.
pub(crate) const EPOCH: u64 = 1_800_000_000_000;

pub(crate) struct World {
    pub(crate) rng: StdRng,
    pub(crate) now: Duration,
    pub(crate) machines: Vec<Machine>,
    pub(crate) ledger: Ledger,
    pub(crate) stores: Stores,
    /// The setting of this name, for all nodes.
    pub(crate) serves_while_syncing: bool,
    pub(crate) network: Network,
    pub(crate) links: Links,
    /// By time, then in the order in which they were scheduled.
    events: BTreeMap<(Duration, u64), Event>,
    pub(crate) next_event: u64,
    /// By follower and followed machine.
    pub(crate) streams: BTreeMap<(usize, usize), LogStream>,
    /// Bytes sent, by route.
    pub(crate) bytes: BTreeMap<&'static str, usize>,
    pub(crate) log: Vec<String>,
    tombstone_retention: Duration,
    /// Whether faults set clocks to any time. Otherwise they are wrong by seconds, so that tombstones are purged.
    pub(crate) has_wild_clocks: bool,
    /// Time that has passed while no machine ran. It is not a part of `now`.
    pub(crate) skipped: Duration,
    trace: Option<Trace>,
    /// If it is set, every effect is added to it, with its machine and its time.
    pub(crate) effects_hash: Option<DefaultHasher>,
}

/// A record whose versions are logged: `KVS_TRACE` is its key.
struct Trace {
    row: Vec<u8>,
    last: BTreeMap<usize, String>,
}

/// A disk, a clock, and the node that runs on them.
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a machine")]
pub(crate) struct Machine {
    pub(crate) disk: Arc<Disk>,
    pub(crate) node: Option<Running>,
    /// How far the wall clock is ahead, in milliseconds.
    pub(crate) clock_skew: i64,
    /// Whether the failure detector has found another process with the node's id.
    pub(crate) has_duplicate: bool,
    /// Whether writes of clients are refused because the node is leaving.
    pub(crate) is_leaving: bool,
    /// Whether the node has left, and is not asked to join again.
    pub(crate) is_retired: bool,
    /// The machines that its configuration names.
    pub(crate) seeds: Vec<usize>,
    pub(crate) site: Option<usize>,
    /// For a copy of a machine in a network of its own: the site of the original, whose name it has.
    pub(crate) copied_site: Option<usize>,
    /// The setting of this name, as is the next field.
    pub(crate) links: Vec<String>,
    pub(crate) join_only: bool,
    /// As the node was last told.
    pub(crate) silent_seeds: Option<Vec<usize>>,
    /// Whether release 0.5 is installed, which goes on writing the format of its store.
    pub(crate) keeps_format: bool,
    /// The nodes that the failure detector has reported as reachable.
    pub(crate) reachable: BTreeSet<NodeId>,
    pub(crate) unreachable_since: BTreeMap<NodeId, Duration>,
}

pub(crate) enum Event {
    Input {
        machine: usize,
        boot: u64,
        input: Input,
    },
    Request {
        from: usize,
        to: NodeId,
        boot: u64,
        request_id: RequestId,
        route: PeerRoute,
        bytes: Vec<u8>,
    },
    Wake {
        machine: usize,
        boot: u64,
    },
    SendFrames {
        client: usize,
        server: usize,
        stream: u64,
    },
    Dial {
        machine: usize,
        boot: u64,
        address: String,
    },
    LinkEnded {
        near: End,
        far: End,
    },
    Probe,
    Start {
        machine: usize,
    },
    Restart {
        machine: usize,
        boot: u64,
    },
}

impl Machine {
    pub(crate) fn new(disk: Disk) -> Self {
        Self {
            disk: Arc::new(disk),
            node: None,
            clock_skew: 0,
            has_duplicate: false,
            is_leaving: false,
            is_retired: false,
            seeds: Vec::new(),
            site: None,
            copied_site: None,
            links: Vec::new(),
            join_only: false,
            silent_seeds: None,
            keeps_format: false,
            reachable: BTreeSet::new(),
            unreachable_since: BTreeMap::new(),
        }
    }

    /// The id of the node whose data is on the disk.
    pub(crate) fn disk_id(&self) -> NodeId {
        node::identity(&self.disk)
    }

    pub(crate) fn site_name(&self) -> Option<SiteName> {
        self.copied_site.or(self.site).map(site_name)
    }

    pub(crate) fn reset_failure_detector(&mut self) {
        self.reachable.clear();
        self.unreachable_since.clear();
        self.has_duplicate = false;
        self.silent_seeds = None;
    }
}

impl World {
    pub(crate) fn new(seed: u64, count: usize, tombstone_retention: Duration) -> Self {
        let mut world = Self {
            rng: StdRng::seed_from_u64(seed),
            now: Duration::ZERO,
            machines: Vec::new(),
            ledger: Ledger::default(),
            stores: Stores::default(),
            serves_while_syncing: false,
            network: Network::default(),
            links: Links::default(),
            events: BTreeMap::new(),
            next_event: 0,
            streams: BTreeMap::new(),
            bytes: BTreeMap::new(),
            log: Vec::new(),
            tombstone_retention,
            has_wild_clocks: false,
            skipped: Duration::ZERO,
            effects_hash: None,
            trace: std::env::var("KVS_TRACE").ok().map(|key| Trace {
                row: RecordId::value(Key::client(&key).unwrap()).encode(),
                last: BTreeMap::new(),
            }),
        };
        for at in 0..count {
            let seeds = (0..count).filter(|other| *other != at).collect();
            world.machines.push(Machine { seeds, ..Machine::new(Disk::default()) });
            world.format_disk(at);
        }
        world.schedule(Duration::ZERO, Event::Probe);
        world
    }

    /// Replaces a disk by an empty one, for a new node.
    pub(crate) fn format_disk(&mut self, at: usize) {
        let disk = Arc::new(Disk::default());
        let id = NodeId::from_bytes(self.rng.random());
        node::format(&disk, id, self.wall(at));
        self.machines[at].disk = disk;
    }

    pub(crate) fn true_time(&self) -> UnixMillis {
        UnixMillis(EPOCH).after(self.skipped + self.now)
    }

    pub(crate) fn wall(&self, at: usize) -> UnixMillis {
        UnixMillis(self.true_time().0.saturating_add_signed(self.machines[at].clock_skew))
    }

    pub(crate) fn clock(&self, at: usize) -> Now {
        let wall = self.wall(at);
        let Some(node) = &self.machines[at].node else { return wall.into() };
        node.read_clock(Reading { wall, uptime: self.now.saturating_sub(node.started) })
    }

    pub(crate) fn start_within(&mut self, at: usize, limit: Duration) {
        let delay = limit.mul_f64(self.rng.random());
        self.schedule(delay, Event::Start { machine: at });
    }

    fn start(&mut self, at: usize) {
        if self.machines[at].node.is_some() {
            return;
        }
        self.carry_out_start_over(at);
        self.correct_clock_that_looks_like_a_stop(at);
        let boot = self.rng.next_u64();
        let wall = self.wall(at);
        let start =
            Start { boot, at: self.now, wall, tombstone_retention: self.tombstone_retention };
        let node = Running::start(&self.machines[at], start);
        // A leave that was not recorded ends with its process.
        self.machines[at].is_leaving = node.engine.has_left();
        self.machines[at].is_retired = node.engine.has_left();
        self.machines[at].node = Some(node);
        self.step(at, Input::Disk(self.machines[at].disk.fault()));
    }

    /// Stops a node, which keeps all writes.
    pub(crate) fn stop(&mut self, at: usize) {
        if let Some(node) = &mut self.machines[at].node {
            node.close();
        }
        self.machines[at].disk.sync().unwrap();
        self.crash(at);
    }

    /// Kills a node. Writes that were not synced to disk may be lost.
    pub(crate) fn crash(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        if machine.node.take().is_none() {
            return;
        }
        let kept = self.rng.random_range(0..=machine.disk.pending());
        machine.disk.crash(kept);
        machine.reset_failure_detector();
        self.note(at, "crashed");
    }

    /// Adds a line to the log of a failed trial.
    pub(crate) fn note(&mut self, at: usize, what: impl std::fmt::Display) {
        let line = format!("{:>9.3} {at} {what}", self.now.as_secs_f64());
        self.log.push(line);
    }

    pub(crate) fn with_log(&self, error: &str) -> String {
        format!("{error}\n{}", self.log.join("\n"))
    }

    pub(crate) fn expect(&self, holds: bool, claim: &str) -> Result<(), String> {
        if holds { Ok(()) } else { Err(self.with_log(&format!("expected: {claim}"))) }
    }

    pub(crate) fn status(&self, at: usize) -> Option<ReplicationStatus> {
        Some(self.machines[at].node.as_ref()?.engine.status(self.clock(at)))
    }

    pub(crate) fn is_up(&self, at: usize) -> bool {
        self.machines[at].node.is_some()
    }

    pub(crate) fn phase(&self, at: usize) -> Option<Phase> {
        self.machines[at].node.as_ref().map(|node| node.engine.phase())
    }

    pub(crate) fn id(&self, at: usize) -> Option<NodeId> {
        self.machines[at].node.as_ref().map(|node| node.id)
    }

    pub(crate) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(entry) = self.events.first_entry()
            && entry.key().0 <= end
        {
            let ((at, _), event) = entry.remove_entry();
            self.now = at;
            self.handle(event);
            self.log_traced_record();
        }
        self.now = end;
    }

    fn log_traced_record(&mut self) {
        let Some(mut trace) = self.trace.take() else { return };
        for at in 0..self.machines.len() {
            let head = ledger::head(&*self.machines[at].disk, &trace.row);
            let version = head
                .map_or("nothing".into(), |head| format!("{:?} {:?}", head.timestamp, head.body));
            if trace.last.insert(at, version.clone()).as_ref() != Some(&version) {
                let node = self.machines[at].node.as_ref();
                let watermarks = node.map(|node| node.peer_check().watermarks);
                self.note(at, format_args!("has {version}, {watermarks:?}"));
            }
        }
        self.trace = Some(trace);
    }

    pub(crate) fn schedule(&mut self, delay: Duration, event: Event) {
        self.next_event += 1;
        self.events.insert((self.now + delay, self.next_event), event);
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Input { machine, boot, input } => {
                if self.runs(machine, boot) {
                    self.step(machine, input);
                }
            }
            Event::Request { from, to, boot, request_id, route, bytes } => {
                self.deliver_request(from, to, boot, request_id, route, &bytes);
            }
            Event::Wake { machine, boot } => {
                let now = self.now;
                let node = self.machines[machine].node.as_mut();
                // Another wake may have come first, and a later one is due then.
                if let Some(node) = node.filter(|node| node.boot == boot && node.wakes <= now) {
                    node.wakes = Duration::MAX;
                    self.step(machine, Input::Tick);
                }
            }
            Event::SendFrames { client, server, stream } => {
                self.send_frames(client, server, stream);
            }
            Event::Dial { machine, boot, address } => {
                if self.runs(machine, boot) {
                    self.dial(machine, address);
                }
            }
            Event::LinkEnded { near, far } => self.report_link_end(near, far),
            Event::Probe => self.probe_all(),
            Event::Start { machine } => self.start(machine),
            Event::Restart { machine, boot } => {
                if self.runs(machine, boot) {
                    self.stop(machine);
                    self.schedule(Duration::from_millis(100), Event::Start { machine });
                }
            }
        }
    }

    /// Whether the process with this boot id still runs.
    pub(crate) fn runs(&self, at: usize, boot: u64) -> bool {
        self.machines[at].node.as_ref().is_some_and(|node| node.boot == boot)
    }

    /// Steps a node's engine and carries out its effects; returns the response to a request.
    pub(crate) fn step(&mut self, at: usize, input: Input) -> Option<PeerResponse> {
        let (now, random) = (self.clock(at), self.rng.next_u64());
        let node = self.machines[at].node.as_mut()?;
        let (log_end, occasion) = (node.log_end(), Occasion::of(&input));
        let effects = node.step(input, now, random);
        let has_written = node.log_end() != log_end;
        if let Some(hash) = self.effects_hash.as_mut().filter(|_| !effects.is_empty()) {
            (self.now, at, format!("{effects:?}")).hash(hash);
        }
        let mut response = None;
        for effect in effects {
            match effect {
                Effect::Respond(found) => response = Some(found),
                Effect::StartOver(decision) => self.decide_start_over(at, &decision, occasion),
                effect => self.carry_out(at, effect),
            }
        }
        self.note_store(at, occasion, response.as_ref());
        self.check_for_false_twin(at);
        if has_written {
            self.send_to_followers(at);
        }
        self.schedule_wake(at);
        response
    }

    fn schedule_wake(&mut self, at: usize) {
        let Some(node) = &mut self.machines[at].node else { return };
        let due = node.started.saturating_add(node.engine.wake_at());
        // Time would stand still if the engine were woken at once again and again.
        let due = due.max(self.now + Duration::from_millis(1));
        if due < node.wakes && due < Duration::from_hours(100) {
            node.wakes = due;
            let boot = node.boot;
            self.schedule(due.saturating_sub(self.now), Event::Wake { machine: at, boot });
        }
    }

    fn carry_out(&mut self, at: usize, effect: Effect) {
        match effect {
            Effect::SendRequest { request_id, peer, request } => {
                self.send_request(at, request_id, peer, &request);
            }
            Effect::Follow { peer, position } => self.follow(at, peer, position),
            Effect::Unfollow { peer } => {
                for server in 0..self.machines.len() {
                    if self.id(server) == Some(peer) {
                        self.streams.remove(&(at, server));
                    }
                }
            }
            Effect::Report(Report::StoreFailed(error))
                if self.machines[at].disk.fault().is_none() =>
            {
                panic!("{at}: the store failed: {error}")
            }
            Effect::Report(Report::ProtocolError { error, .. }) => panic!("{at}: {error}"),
            Effect::Report(Report::Synced { counts, .. }) if counts.differing == 0 => {}
            Effect::Report(report) => self.note(at, format_args!("{report:?}")),
            Effect::MemberDeparted { node, state } => {
                self.note(at, format_args!("{node} {state:?}"));
            }
            Effect::ForgetResult(result) => self.note(at, format_args!("forget: {result:?}")),
            Effect::UpgradeResult(result) => self.note(at, format_args!("upgrade: {result:?}")),
            Effect::Forward { peer, message } => self.forward(at, peer, &message),
            Effect::Dial(address) => {
                let boot = self.machines[at].node.as_ref().unwrap().boot;
                self.schedule(4 * self.links.delay, Event::Dial { machine: at, boot, address });
            }
            Effect::CloseLink(peer) => self.close_link(at, peer),
            Effect::Left => {
                self.note(at, "left");
                self.machines[at].is_retired = true;
            }
            Effect::LeaveRefused => {
                self.note(at, "stays");
                self.machines[at].is_leaving = false;
            }
            Effect::Respond(_) | Effect::StartOver(_) => unreachable!("`step` handles these"),
        }
    }

    /// The nodes that run and have not left.
    pub(crate) fn members(&self) -> impl Iterator<Item = (&Machine, &Running)> {
        let in_use = self.machines.iter().filter(|machine| !machine.is_retired);
        in_use.filter_map(|machine| Some((machine, machine.node.as_ref()?)))
    }

    /// The roots of all nodes' digest trees: equal once the nodes have the same data.
    pub(crate) fn roots(&self) -> Vec<kvs_core::digest::Summary> {
        self.members().map(|(_, node)| node.checked_root()).collect()
    }

    /// Whether all nodes serve and have the same data.
    pub(crate) fn has_converged(&self) -> bool {
        let mut in_use = (0..self.machines.len()).filter(|at| !self.machines[*at].is_retired);
        let serving = in_use.all(|at| self.phase(at) == Some(Phase::Serving));
        let mut roots = self.members().map(|(_, node)| node.host.commit.digest.root());
        let first = roots.next();
        // To derive the roots takes longer.
        serving
            && roots.all(|root| Some(root) == first)
            && self.roots().windows(2).all(|pair| pair[0] == pair[1])
    }
}
