//! What a mirror sees of the simulated world. Each request goes to any node of the hub.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use kvs_edge::digest::Fingerprints;
use kvs_edge::invitation::Invitation;
use kvs_edge::is_within;
use kvs_edge::message::{Entry, Follow, Profile, Range, Report, Request, Response, WAIT_SECONDS};
use kvs_edge::mirror::{
    Fault, Host, Incoming, Journals, Local, LocalChanges, Mirror, Notice, State,
};
use kvs_edge::receipt::Run;
use kvs_edge::status::Direction;
use kvs_types::{NodeId, Timestamp, UnixMillis};
use rand::RngExt as _;

use crate::hub::node_id;
use crate::store::{Node, Seen, covers, joined};
use crate::world::{Edge, World};

struct SimulatedHost {
    world: Rc<RefCell<World>>,
    edge: usize,
    node: usize,
    run: Run,
    session: Seen,
    /// The node of the hub that has answered last.
    hub_node: Option<usize>,
    /// What the node had when its changes were last read.
    followed: Seen,
    /// Whether the answer to the last report has asked for the profile.
    owes_profile: bool,
}

pub(crate) async fn run(world: Rc<RefCell<World>>, edge: usize, node: usize, run: Run) {
    let (mut state, session) = world.borrow().edges[edge].saved.clone();
    let invitation = invitation(&world.borrow().edges[edge]);
    let joined = UnixMillis(world.borrow().edges[edge].joined);
    let mut host = SimulatedHost {
        world,
        edge,
        node,
        run,
        session,
        hub_node: None,
        followed: Seen::default(),
        owes_profile: false,
    };
    let now =
        if state.status.prefixes.is_empty() { joined } else { host.separate().await.unwrap() };
    state.follow(&invitation, now);
    let mut mirror = Mirror::new(host, state);
    mirror.save().await.unwrap();
    loop {
        let until = mirror.step().await + mirror.host.uptime();
        while mirror.host.uptime() < until {
            pass().await;
        }
    }
}

pub(crate) fn invitation(edge: &Edge) -> Invitation {
    let filled = edge.is_spare.then(|| edge.pushed.to_owned()).into_iter().collect();
    Invitation { grant: edge.grant_of(edge.invited, &[]), filled, ..Invitation::default() }
}

/// Lets anything else happen.
async fn pass() {
    let mut has_passed = false;
    poll_fn(
        |_| if std::mem::replace(&mut has_passed, true) { Poll::Ready(()) } else { Poll::Pending },
    )
    .await;
}

impl SimulatedHost {
    fn exchange(&mut self, request: Request) -> Result<Response, Fault> {
        let world = &mut *self.world.borrow_mut();
        let failure = Err(Fault::Unavailable("no answer".to_owned()));
        let at = world.hub_node();
        if world.edges[self.edge].is_offline {
            return failure;
        }
        if world.random.random_bool(world.loss) {
            world.late.extend(matches!(request, Request::Write(_)).then_some((self.edge, request)));
            return failure;
        }
        // The request waits for its session, unless all of that comes from this node.
        for from in 0..world.hub.nodes.len() {
            let node = &world.hub.nodes[at];
            if !covers(
                if self.hub_node == Some(at) { node.shown() } else { node.seen },
                self.session,
            ) {
                world.hub.replicate(from, at);
            }
        }
        let response = world.answer(at, self.edge, &request);
        if world.random.random_bool(world.loss) {
            return failure;
        }
        (self.session, self.hub_node) =
            (joined(self.session, world.hub.nodes[at].shown()), Some(at));
        if let Ok(Response::Report(welcome)) = &response {
            self.owes_profile = welcome.lacks_profile;
            world.edges[self.edge]
                .heard
                .extend(welcome.assignment.clone().map(|new| new.grant.push));
        }
        response
    }

    fn local(&self, world: &World, key: &str) -> Local {
        let store = &world.edges[self.edge].store;
        let entry = store.nodes[self.node].entry(key);
        let version = entry.written.map(|time| format!("{:032x}", time.0).parse().unwrap());
        Local {
            is_restored: store.nodes[self.node]
                .versions
                .get(key)
                .is_some_and(|at| at.time <= store.restored_at),
            lacks_lineage: store.nodes[self.node]
                .versions
                .get(key)
                .is_some_and(|at| at.is_returned),
            timestamp: entry.written.map_or(Timestamp::MIN, Timestamp::at),
            entry,
            version,
        }
    }

    fn apply(&self, state: &State, copy: Incoming) {
        let world = &mut *self.world.borrow_mut();
        let is_returned = matches!(copy, Incoming::Returned(..) | Incoming::Winning(..));
        let entry = match copy {
            Incoming::Returned(Entry { key, .. }, version)
            | Incoming::Winning(Entry { key, .. }, version)
            | Incoming::Evicted(key, version)
                if ![version, None].contains(&self.local(world, &key).version) =>
            {
                return;
            }
            Incoming::Losing(hub, _) => {
                return world.edges[self.edge].store.list_conflict(hub, world.now);
            }
            Incoming::Winning(hub, _) => {
                let lost = self.local(world, &hub.key).entry;
                world.edges[self.edge].store.list_conflict(lost, world.now);
                hub
            }
            Incoming::Returned(entry, _) => entry,
            Incoming::Evicted(key, _) => Entry { key, ..Entry::default() },
            Incoming::Pulled(entry) => {
                let edge = &mut world.edges[self.edge];
                let old = edge.store.nodes[self.node].entry(&entry.key);
                if state.may_give_up_for(&entry)
                    && old.written.is_some()
                    && old.content != entry.content
                {
                    edge.given_up.insert(old.key, old.content);
                }
                if let Some(time) = entry
                    .written
                    .filter(|_| edge.store.nodes.len() == 1 && world.hub.restored_at == 0)
                {
                    assert!(
                        edge.copied.insert(entry.key.clone(), time) <= Some(time),
                        "a pulled key never goes back"
                    );
                }
                entry
            }
        };
        let time = world.tick();
        let store = &mut world.edges[self.edge].store;
        if store.write(self.node, &entry.key, entry.content.clone(), time) {
            store.nodes[self.node].versions.get_mut(&entry.key).unwrap().is_returned = is_returned;
            world.note_copy(self.edge, &entry);
        }
    }

    fn save(&self, state: &State) {
        let (key, world) = (format!("_journal/{}", self.node()), &mut *self.world.borrow_mut());
        let (time, edge) = (world.tick(), &mut world.edges[self.edge]);
        edge.saved = (state.clone(), self.session);
        edge.heard.drain(..edge.heard.len().saturating_sub(1));
        edge.store.save(self.node, &key, &state.journal, time);
    }

    fn seen(&self) -> Seen {
        self.world.borrow().edges[self.edge].store.nodes[self.node].seen
    }

    fn has_news(&self, cursor: Seen, is_holding: bool) -> bool {
        let world = self.world.borrow();
        // An edge that holds changes waits for a proof, and any other for the versions of a repair too.
        let has_news = |node: &Node| !covers(cursor, node.seen) || node.is_proven() == is_holding;
        world.hub.nodes.iter().any(has_news)
    }

    fn check_writable(&self, entry: &Entry) -> Result<(), Fault> {
        let is_refused = self.world.borrow().unwritable.as_ref() == Some(&entry.key)
            || self.is_full() && entry.content.is_some();
        if is_refused { Err(Fault::Refused("the store refuses a key".to_owned())) } else { Ok(()) }
    }
}

impl Host for SimulatedHost {
    fn node(&self) -> NodeId {
        let store = &self.world.borrow().edges[self.edge].store;
        node_id(store.restored_at * 3 + self.node as u64)
    }

    fn run(&self) -> Run {
        self.run
    }

    fn journals(&self) -> Journals {
        let node = &self.world.borrow().edges[self.edge].store.nodes[self.node];
        let journal =
            |key: &String| Some((key.strip_prefix("_journal/")?.parse().unwrap(), node.load(key)));
        node.versions.keys().filter_map(journal).collect()
    }

    fn now(&self) -> UnixMillis {
        let world = self.world.borrow();
        UnixMillis(world.now.saturating_add_signed(world.edges[self.edge].clock_error))
    }

    fn timestamp(&self) -> UnixMillis {
        let world = self.world.borrow();
        UnixMillis(world.edges[self.edge].store.stamp(world.now))
    }

    async fn separate(&mut self) -> Result<UnixMillis, Fault> {
        let now = self.timestamp();
        self.world.borrow_mut().edges[self.edge].store.last_stamp = now.0;
        Ok(now)
    }

    fn uptime(&self) -> Duration {
        Duration::from_millis(self.world.borrow().now)
    }

    fn jitter(&mut self, longest: Duration) -> Duration {
        self.world.borrow_mut().random.random_range(longest / 2..=longest)
    }

    async fn call(&mut self, request: Request) -> Result<Response, Fault> {
        pass().await;
        let response = self.exchange(request);
        pass().await;
        response
    }

    async fn poll(
        &mut self,
        request: Request,
        patience: Duration,
    ) -> Result<Option<Response>, Fault> {
        let Request::Changes(Follow { after: Some(cursor), is_holding, .. }) = &request else {
            panic!("{request:?} cannot wait")
        };
        assert!(
            patience.is_zero() || !self.owes_profile,
            "no edge waits while it owes its profile"
        );
        let (began, cursor) = (self.uptime(), serde_json::from_str(cursor).unwrap());
        while !self.has_news(cursor, *is_holding)
            && self.uptime() < began + Duration::from_secs(WAIT_SECONDS)
        {
            pass().await;
            if self.seen() != self.followed || self.uptime() >= began + patience {
                return Ok(None);
            }
        }
        self.call(request).await.map(Some)
    }

    async fn changes(&mut self, state: &State, after: Option<&str>) -> Result<LocalChanges, Fault> {
        self.followed = self.seen();
        let world = &mut *self.world.borrow_mut();
        let Edge { store, .. } = &world.edges[self.edge];
        let ((mut keys, cursor), node) =
            (store.changes(self.node, after).ok_or(Fault::Reset)?, &store.nodes[self.node]);
        let is_pushed = |key: &str| {
            state.status.in_direction(Direction::Push).any(|at| is_within(key, &at.prefix))
        };
        keys.retain(|key| is_pushed(key) || node.versions[key].origin != self.node);
        let outdated = world.outdated_timestamp.take_if(|_| !keys.is_empty());
        let latest = Timestamp::at(UnixMillis(outdated.unwrap_or(store.last_stamp)));
        let complete_up_to = if store.nodes.len() == 1 {
            latest
        } else {
            Timestamp::at(UnixMillis(node.complete_up_to))
        };
        Ok(LocalChanges { keys, metadata: Vec::new(), cursor, more: false, latest, complete_up_to })
    }

    async fn has_changed(&mut self, prefix: &str, after: Timestamp) -> Result<bool, Fault> {
        let versions = &self.world.borrow().edges[self.edge].store.nodes[self.node].versions;
        Ok(versions.iter().any(|(key, at)| is_within(key, prefix) && at.stamp > after.millis().0))
    }

    async fn scan(&mut self, range: &Range) -> Result<Fingerprints, Fault> {
        let world = self.world.borrow();
        Ok(world.edges[self.edge].store.nodes[self.node].scan(range, world.page))
    }

    async fn read(&mut self, keys: &[String]) -> Result<Vec<Local>, Fault> {
        let world = self.world.borrow();
        Ok(keys.iter().take(world.page).map(|key| self.local(&world, key)).collect())
    }

    async fn write(&mut self, state: &State, copies: Vec<Incoming>) -> Result<(), Fault> {
        self.save(state);
        self.world.borrow_mut().inspect(self.edge);
        let mut result = Ok(());
        for copy in copies {
            if let Incoming::Pulled(entry) = &copy
                && let refusal @ Err(_) = self.check_writable(entry)
            {
                result = refusal;
                continue;
            }
            self.apply(state, copy);
            self.world.borrow_mut().inspect(self.edge);
        }
        pass().await;
        result
    }

    async fn write_atomic(&mut self, state: &State, pulled: Vec<Entry>) -> Result<(), Fault> {
        pulled.iter().try_for_each(|entry| self.check_writable(entry))?;
        self.save(state);
        for entry in pulled {
            self.apply(state, Incoming::Pulled(entry));
        }
        self.world.borrow_mut().inspect(self.edge);
        pass().await;
        Ok(())
    }

    fn note_new_readers(&mut self, pushed: &Entry) {
        panic!("{pushed:?} has no mode");
    }

    fn take_notices(&mut self) -> BTreeSet<Notice> {
        BTreeSet::new()
    }

    fn has_room(&self) -> bool {
        !self.world.borrow().is_edge_full
    }

    fn is_full(&self) -> bool {
        !self.has_room()
    }

    fn is_in_sync(&self) -> bool {
        self.world.borrow().edges[self.edge]
            .store
            .nodes
            .iter()
            .all(|node| covers(self.seen(), node.seen))
    }

    fn has_pusher(&self, _: &str) -> bool {
        false
    }

    async fn report(&mut self, _: &State) -> Result<Report, Fault> {
        Ok(Report::default())
    }

    fn profile(&self) -> Profile {
        Profile { revision: self.world.borrow().edges[self.edge].revision, ..Profile::default() }
    }

    fn route_problem(&self) -> Option<String> {
        None
    }

    fn client_problem(&self) -> Option<String> {
        None
    }
}
