//! A hub, its edges and the network, in virtual time. The mirrors are the real ones, and can stop at each `await`.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Waker};

use kvs_edge::invitation::Grant;
use kvs_edge::is_within;
use kvs_edge::message::{Content, Request};
use kvs_edge::mirror::State;
use kvs_edge::receipt::{Run, RunId};
use kvs_types::{Timestamp, UnixMillis};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::host;
use crate::ledger::Deployments;
use crate::store::{Seen, Store};

pub(crate) const PULLED: &str = "catalog";
/// By edge.
pub(crate) const PUSHED: [&str; 2] = ["shops/1", "shops/10"];
pub(crate) const DAY: u64 = 86_400_000;

#[expect(clippy::struct_excessive_bools, reason = "they are independent faults")]
pub(crate) struct World {
    pub(crate) random: StdRng,
    pub(crate) now: u64,
    /// Whether the hub saves no reports, like a node that refuses writes.
    pub(crate) drops_reports: bool,
    /// A defect that shows what the settlements of the hub prevent.
    pub(crate) omits_settlements: bool,
    pub(crate) hub: Store,
    pub(crate) edges: Vec<Edge>,
    /// The share of requests that fail, before or after the hub has them.
    pub(crate) loss: f64,
    pub(crate) is_busy: bool,
    /// Whether the hub has a further node, which the others do not reach.
    pub(crate) lacks_hub_node: bool,
    pub(crate) is_edge_full: bool,
    /// The stamp of the profile that the hub has of each edge.
    pub(crate) profiles: BTreeMap<usize, u32>,
    /// How often the hub has had to ask for one.
    pub(crate) missed_profiles: usize,
    /// How often an edge has asked for values.
    pub(crate) reads: usize,
    /// What the next list of changes that has a key reports as the latest timestamp. A real node reads that first.
    pub(crate) outdated_timestamp: Option<u64>,
    /// Pushes that have timed out, and still arrive, each with its edge.
    pub(crate) late: Vec<(usize, Request)>,
    /// A prefix whose scope was removed.
    pub(crate) forbidden: Option<&'static str>,
    /// A key that the stores of edges refuse.
    pub(crate) unwritable: Option<String>,
    pub(crate) deployments: Deployments,
    /// The records of a page at an edge.
    pub(crate) page: usize,
    /// The owner's last write to each key whose fate is certain.
    pub(crate) ledger: BTreeMap<String, Option<Content>>,
    /// The values that no client has overwritten or deleted knowingly, each with its key.
    pub(crate) unreplaced: Vec<(String, Content)>,
    /// The keys and times of the deletes after which no client has found the key absent and written it.
    pub(crate) deletes: Vec<(String, u64)>,
}

#[derive(Clone)]
pub(crate) struct Edge {
    /// How far its time is ahead of the hub's. Its store has the same for its timestamps.
    pub(crate) clock_error: i64,
    /// The pulled prefixes of its invitation.
    pub(crate) invited: &'static [&'static str],
    /// Whether its invitation says that the hub has pushed keys.
    pub(crate) is_spare: bool,
    /// What the hub assigns besides `pushed`.
    pub(crate) also_pushed: &'static [&'static str],
    /// The pushed prefixes of the last assignment that it has saved, and of those since.
    pub(crate) heard: Vec<Vec<String>>,
    pub(crate) store: Store,
    pub(crate) pulled: &'static [&'static str],
    /// The prefix that the edge pushes, unless the edge is shared.
    pub(crate) pushed: &'static str,
    pub(crate) is_shared: bool,
    pub(crate) is_offline: bool,
    /// The revision of the edge's route, which changes outside of the mirror.
    pub(crate) revision: u64,
    pub(crate) joined: u64,
    pub(crate) saved: (State, Seen),
    /// The time of the hub's version in the last copy of each key.
    pub(crate) copied: BTreeMap<String, UnixMillis>,
    /// The last version of each pulled key that it has listed as a conflict, which may be a delete.
    pub(crate) given_up: BTreeMap<String, Option<Content>>,
}

impl Edge {
    pub(crate) fn new(nodes: usize, pushed: &'static str) -> Self {
        Self {
            store: Store::new(nodes),
            clock_error: 0,
            invited: &[PULLED],
            is_spare: false,
            also_pushed: &[],
            heard: Vec::new(),
            pulled: &[PULLED],
            pushed,
            is_shared: false,
            is_offline: false,
            revision: 0,
            joined: 0,
            saved: Default::default(),
            copied: BTreeMap::new(),
            given_up: BTreeMap::new(),
        }
    }

    /// What the hub assigns.
    pub(crate) fn grant(&self) -> Grant {
        self.grant_of(self.pulled, self.also_pushed)
    }

    pub(crate) fn grant_of(&self, pulled: &[&str], also_pushed: &[&str]) -> Grant {
        let pushed = [&self.pushed].into_iter().chain(also_pushed).filter(|_| !self.is_shared);
        let pull = pulled.iter().map(ToString::to_string).collect();
        Grant { pull, push: pushed.map(ToString::to_string).collect(), shared: self.is_shared }
    }
}

impl World {
    pub(crate) fn tick(&mut self) -> u64 {
        self.now += 1;
        self.now
    }

    pub(crate) fn below(&mut self, count: usize) -> usize {
        self.random.random_range(..count)
    }

    pub(crate) fn hub_node(&mut self) -> usize {
        self.below(self.hub.nodes.len())
    }

    /// A client writes a new value at any node of the key's owner, or deletes the key.
    pub(crate) fn change(&mut self, key: &str, has_value: bool) {
        let (time, node) = (self.tick(), self.below(6));
        let content =
            has_value.then(|| Content { data: time.to_string().into(), ..Content::default() });
        let edge = self.edges.iter_mut().find(|edge| is_within(key, edge.pushed));
        let store = edge.map_or(&mut self.hub, |edge| &mut edge.store);
        let seen = store.nodes[node % store.nodes.len()].entry(key).content;
        self.unreplaced.retain(|(_, value)| Some(value) != seen.as_ref());
        self.unreplaced.extend(content.clone().map(|value| (key.to_owned(), value)));
        match (seen, has_value) {
            (Some(_), false) => self.deletes.push((key.to_owned(), time)),
            (None, true) => self.deletes.retain(|(deleted, _)| deleted != key),
            _ => {}
        }
        if store.write(node % store.nodes.len(), key, content.clone(), time) {
            self.ledger.insert(key.to_owned(), content);
        }
    }

    pub(crate) fn deliver_late(&mut self) {
        while let Some((edge, request)) = self.late.pop() {
            let node = self.hub_node();
            let _nobody_waits = self.answer(node, edge, &request);
        }
    }

    /// The nodes of each store converge and purge. The hub does so whatever its edges have.
    pub(crate) fn purge(&mut self) {
        self.hub.converge(self.now);
        let before = self.hub.clone();
        self.hub.purge(self.now.saturating_sub(DAY));
        // No store can tell that it undoes a delete of which the hub has no trace.
        self.deletes.retain(|it| self.hub.has_tombstone(it) || !before.has_tombstone(it));
        for edge in &mut self.edges {
            edge.store.converge(self.now);
            edge.store.purge(edge.saved.0.confirmed_up_to.millis().0.saturating_sub(DAY));
        }
    }
}

type Task = Pin<Box<dyn Future<Output = ()>>>;

pub(crate) struct Simulation {
    world: Rc<RefCell<World>>,
    /// By edge and node.
    pub(crate) mirrors: BTreeMap<(usize, usize), Task>,
}

impl Simulation {
    /// The first edge has one node, and the second up to three.
    pub(crate) fn new(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let world = World {
            now: 100 * DAY,
            drops_reports: false,
            omits_settlements: false,
            hub: Store::new(random.random_range(1..=3)),
            edges: vec![Edge::new(1, PUSHED[0]), Edge::new(random.random_range(1..=3), PUSHED[1])],
            loss: 0.0,
            is_busy: false,
            lacks_hub_node: false,
            is_edge_full: false,
            profiles: BTreeMap::new(),
            missed_profiles: 0,
            reads: 0,
            outdated_timestamp: None,
            late: Vec::new(),
            forbidden: None,
            unwritable: None,
            deployments: Deployments::default(),
            page: [2, 5, 40][random.random_range(..3_usize)],
            ledger: BTreeMap::new(),
            unreplaced: Vec::new(),
            deletes: Vec::new(),
            random,
        };
        let mut simulation = Self { world: Rc::new(world.into()), mirrors: BTreeMap::new() };
        simulation.start(0, 0);
        simulation.start(1, 0);
        simulation
    }

    pub(crate) fn world(&self) -> RefMut<'_, World> {
        self.world.borrow_mut()
    }

    /// Kills the mirror on this node, if there is one.
    pub(crate) fn start(&mut self, edge: usize, node: usize) {
        let id = RunId(self.world().random.random());
        let after = Timestamp::at(UnixMillis(self.world().edges[edge].store.last_stamp));
        let mut mirror = Box::pin(host::run(self.world.clone(), edge, node, Run { id, after }));
        assert!(mirror.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        self.mirrors.insert((edge, node), mirror);
    }

    /// Starts an edge whose nodes were all down. They sync before they serve.
    pub(crate) fn boot(&mut self, edge: usize) {
        let now = self.world().now;
        self.world().edges[edge].store.converge(now);
        self.restart_alone(edge, 0);
    }

    pub(crate) fn restart_alone(&mut self, edge: usize, node: usize) {
        self.mirrors.retain(|(of, _), _| *of != edge);
        self.start(edge, node);
    }

    /// Most mirrors run until their next `await`.
    pub(crate) fn advance(&mut self, millis: u64) {
        self.world().now += millis;
        for mirror in self.mirrors.values_mut() {
            if self.world.borrow_mut().below(4) > 0 {
                assert!(mirror.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
            }
        }
    }

    /// Fifteen minutes with stores whose nodes are in sync: longer than any pause, and far less than the time to the daily
    /// comparison, which would hide a missed change.
    pub(crate) fn settle(&mut self) {
        for _ in 0..900 {
            self.advance(1_000);
            let world = &mut *self.world();
            world.hub.converge(world.now);
            world.edges.iter_mut().for_each(|edge| edge.store.converge(world.now));
        }
    }

    /// Ends all faults, and checks the laws.
    pub(crate) fn repair(&mut self) {
        {
            let mut world = self.world();
            world.deliver_late();
            (world.loss, world.forbidden, world.is_busy) = (0.0, None, false);
            world.unwritable = None;
            world
                .edges
                .iter_mut()
                .for_each(|edge| (edge.is_offline, edge.clock_error) = (false, 0));
        }
        // The remaining mirror does not restart, since it would then compare.
        let mut last = None;
        self.mirrors.retain(|(edge, _), _| last.replace(*edge) != Some(*edge));
        self.settle();
        let world = self.world();
        let hub = &world.hub.nodes[0];
        for edge in &world.edges {
            assert_eq!(edge.saved.0.status.error, None);
            for prefix in edge.pulled.iter().chain([&edge.pushed]).chain(edge.also_pushed) {
                assert_eq!(
                    edge.store.nodes[0].values(prefix),
                    hub.values(prefix),
                    "both sides end equal"
                );
            }
        }
        for (key, content) in &world.ledger {
            assert_eq!(hub.entry(key).content, *content, "{key} has the last write of its owner");
        }
    }
}
