//! The failure detector: which nodes can be reached. SWIM over sealed datagrams; seed nodes are only
//! needed to join. Nodes that do not answer datagrams are probed over TCP: `fallback.rs`.
//!
//! A state machine: [`FailureDetector::step`] takes an input and returns effects. It has no sockets and
//! no clock; time is the time since its start, and randomness comes from a random seed.
//!
//! Datagrams only carry a node's id, process and address, so that idle gossip stays small. The rest
//! of [`NodeInfo`] is pulled from the peer port, and the node that pulls introduces itself too.
//!
//! Being reachable does not make a node a member of the cluster: [`members`](crate::members) are
//! durable records.

mod codec;
mod discovery;
mod fallback;
mod id_conflict;
mod interface;
mod roster;
mod seeds;
mod swim;

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use foca::{AccumulatingRuntime, Foca, NoCustomBroadcast};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

pub use self::interface::{
    BootId, Config, DuplicateNode, Effect, Event, Incarnation, Input, Liveness, MAX_DATAGRAM,
    NodeInfo, NodeStatus,
};
pub use self::seeds::{SeedFailure, SeedState};

use self::codec::DatagramCodec;
use self::fallback::Fallback;
use self::id_conflict::IdConflict;
use self::roster::Roster;
use self::seeds::Seeds;
use self::swim::SwimIdentity;
use crate::NodeId;

/// One node's view of the others.
pub struct FailureDetector {
    me: NodeInfo,
    /// The incarnation that this process started with, or took when its address last changed.
    first: Incarnation,
    /// The boot id that this process had before its address last changed.
    former_boot: Option<BootId>,
    config: Config,
    swim: Foca<SwimIdentity, DatagramCodec, SmallRng, NoCustomBroadcast>,
    /// What SWIM has asked for in this step.
    outbox: AccumulatingRuntime<SwimIdentity>,
    rng: SmallRng,
    now: Duration,
    timers: Timers,
    seeds: Seeds,
    roster: Roster,
    pulling: BTreeSet<SocketAddr>,
    probing: BTreeSet<NodeId>,
    details_due: bool,
    details_wait: Duration,
    id_conflict: Option<IdConflict>,
    /// Earliest times to outbid another process with this node's id, and to ask the node that
    /// declared this one down. Two processes with one id would otherwise contradict each other
    /// without end.
    outbid_next: Duration,
    ask_next: Duration,
    /// The number of members by the durable records.
    expected: usize,
    has_contact: bool,
    left: bool,
    effects: Vec<Effect>,
}

impl fmt::Debug for FailureDetector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let up = self.roster.active().count();
        write!(f, "FailureDetector({}, {up} others up at {:?})", self.me.name, self.now)
    }
}

impl FailureDetector {
    /// The first step must be [`Input::Wake`] at time zero. `random_seed` is any number that
    /// other nodes are unlikely to use.
    #[must_use]
    pub fn new(me: NodeInfo, config: Config, random_seed: u64) -> Self {
        let mut rng = SmallRng::seed_from_u64(random_seed);
        let swim_rng = SmallRng::seed_from_u64(rng.random());
        let mut timers = Timers::default();
        for seed in 0..config.seeds {
            timers.set(Duration::ZERO, Timer::Seed(seed));
        }
        timers.set(config.search_interval().mul_f64(rng.random()), Timer::Search);
        timers.set(config.gossip_interval, Timer::Probe);
        Self {
            swim: Foca::new(me.identity(), config.swim(), swim_rng, DatagramCodec),
            outbox: AccumulatingRuntime::new(),
            seeds: Seeds::new(config.seeds),
            first: me.incarnation,
            former_boot: None,
            me,
            config,
            rng,
            now: Duration::ZERO,
            timers,
            roster: Roster::default(),
            pulling: BTreeSet::new(),
            probing: BTreeSet::new(),
            details_due: false,
            details_wait: config.details_wait(),
            id_conflict: None,
            outbid_next: Duration::ZERO,
            ask_next: Duration::ZERO,
            expected: 0,
            has_contact: false,
            left: false,
            effects: Vec::new(),
        }
    }

    /// Handles an input, `now` after the start, and returns the effects in order.
    pub fn step(&mut self, input: Input, now: Duration) -> Vec<Effect> {
        self.now = self.now.max(now);
        if !self.left {
            self.handle_input(input);
            self.run_swim_output(None);
            self.plan_details();
            self.effects.extend(self.roster.take_events().into_iter().map(Effect::Notify));
        }
        std::mem::take(&mut self.effects)
    }

    /// When the next [`Input::Wake`] is due; nothing after leaving.
    pub fn next_wake(&self) -> Option<Duration> {
        if self.left { None } else { self.timers.next_due() }
    }

    pub const fn me(&self) -> &NodeInfo {
        &self.me
    }

    /// Whether another node has answered since the start.
    pub const fn has_contact(&self) -> bool {
        self.has_contact
    }

    /// A process that runs with this node's id, if it claimed so lately.
    pub fn duplicate(&self) -> Option<DuplicateNode> {
        self.id_conflict.as_ref()?.duplicate(self.now)
    }

    /// The response to a pull: this node, and all reachable nodes with complete information. A node
    /// that runs as two processes is in it twice.
    pub fn introductions(&self) -> Vec<NodeInfo> {
        std::iter::once(self.me.clone()).chain(self.roster.introductions(self.now)).collect()
    }

    /// All other nodes with complete information, by name.
    pub fn nodes(&self) -> Vec<NodeStatus> {
        let suspects = self.suspects();
        let mut nodes: Vec<_> =
            self.roster.entries().filter_map(|entry| node_status(entry, &suspects)).collect();
        nodes.sort_by(|a, b| (&a.info.name, a.info.node).cmp(&(&b.info.name, b.info.node)));
        nodes
    }

    fn handle_input(&mut self, input: Input) {
        match input {
            Input::Wake => self.wake(),
            Input::Datagram { from, payload } => self.handle_datagram(from, &payload),
            Input::Resolved { seed, addresses } => self.resolved(seed, addresses),
            Input::KnownAddresses(addresses) => self.pull_known_addresses(addresses),
            Input::Pulled { from, nodes } => self.pulled(from, nodes),
            Input::PullFailed { from, error } => self.pull_failed(from, error),
            Input::Probed { node, answers } => self.probed(node, answers),
            Input::Introduced(info) => self.handle_introduction(info),
            Input::Moved(ip) => self.move_to(ip),
            Input::ExpectMembers(count) => self.expected = count,
            Input::Forget(node) => self.forget(node),
            Input::Leave => self.leave(),
        }
    }

    fn wake(&mut self) {
        while let Some(timer) = self.timers.take_due(self.now) {
            match timer {
                Timer::Swim(timer) => self.swim_timer(timer),
                Timer::Seed(seed) => self.resolve(seed),
                Timer::Details => self.pull_details(),
                Timer::Search => self.search(),
                Timer::Probe => {
                    self.probe_doubtful();
                    self.pull_rival_claims();
                }
            }
        }
    }
}

fn node_status(entry: &roster::Entry, suspects: &BTreeSet<NodeId>) -> Option<NodeStatus> {
    let info = entry.details.clone()?;
    let state = match entry.active {
        _ if entry.fallback != Fallback::Unused => Liveness::Alive,
        None => Liveness::Down,
        Some(_) if suspects.contains(&info.node) => Liveness::Suspect,
        Some(_) => Liveness::Alive,
    };
    let is_tcp_only = entry.fallback == Fallback::Only;
    Some(NodeStatus { info, liveness: state, is_tcp_only, last_seen: entry.last_seen })
}

#[derive(Debug)]
enum Timer {
    Swim(foca::Timer<SwimIdentity>),
    /// Resolve a seed.
    Seed(usize),
    /// Pull missing information about nodes.
    Details,
    /// Look for unreachable and missing nodes.
    Search,
    /// Probe nodes over TCP.
    Probe,
}

/// In the order in which they are due; of those due at once, the one set first.
#[derive(Debug, Default)]
struct Timers {
    heap: BinaryHeap<Reverse<Entry>>,
    set: u64,
}

#[derive(Debug)]
struct Entry {
    due: Duration,
    order: u64,
    timer: Timer,
}

impl Timers {
    fn set(&mut self, due: Duration, timer: Timer) {
        self.set += 1;
        self.heap.push(Reverse(Entry { due, order: self.set, timer }));
    }

    fn next_due(&self) -> Option<Duration> {
        self.heap.peek().map(|Reverse(entry)| entry.due)
    }

    fn take_due(&mut self, now: Duration) -> Option<Timer> {
        if self.next_due()? > now {
            return None;
        }
        self.heap.pop().map(|Reverse(entry)| entry.timer)
    }
}

impl Ord for Entry {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.due, self.order).cmp(&(other.due, other.order))
    }
}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Entry {}

#[cfg(test)]
mod tests;
