//! What a mirror sees of the simulated world. Each request goes to any node of the hub.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use kvs_edge::digest::Fingerprints;
use kvs_edge::invitation::Invitation;
use kvs_edge::is_within;
use kvs_edge::message::{Entry, Range, Report, Request, Response, WAIT_SECONDS};
use kvs_edge::mirror::{Fault, Host, Incoming, Local, LocalChanges, Mirror, State};
use kvs_types::{Timestamp, UnixMillis};
use rand::RngExt as _;

use crate::store::{Seen, covers, joined};
use crate::world::{Edge, World};

struct SimulatedHost {
    world: Rc<RefCell<World>>,
    edge: usize,
    node: usize,
    session: Seen,
    /// What the node had when its changes were last read.
    followed: Seen,
}

pub(crate) async fn run(world: Rc<RefCell<World>>, edge: usize, node: usize) {
    let (mut state, session) = world.borrow().edges[edge].saved.clone();
    {
        let world = world.borrow();
        let edge = &world.edges[edge];
        let now = if state.status.prefixes.is_empty() { edge.joined } else { world.now + 1 };
        state.follow(&invitation(edge), UnixMillis(now));
    }
    let mut mirror =
        Mirror::new(SimulatedHost { world, edge, node, session, followed: Seen::default() }, state);
    loop {
        let until = mirror.step().await + mirror.host.uptime();
        while mirror.host.uptime() < until {
            pass().await;
        }
    }
}

fn invitation(edge: &Edge) -> Invitation {
    let push: Vec<&str> = (!edge.is_shared).then_some(edge.pushed).into_iter().collect();
    let invitation = serde_json::json!({
        "name": "edge", "hub": ["hub"], "token": "token",
        "pull": edge.pulled, "push": push, "shared": edge.is_shared,
    });
    Invitation::parse(&invitation.to_string()).unwrap()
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
            world.late.extend(matches!(request, Request::Write(_)).then_some(request));
            return failure;
        }
        // The request waits for its session.
        for from in 0..world.hub.nodes.len() {
            if !covers(world.hub.nodes[at].seen, self.session) {
                world.hub.replicate(from, at);
            }
        }
        let response = world.answer(at, &request);
        if world.random.random_bool(world.loss) {
            return failure;
        }
        self.session = joined(self.session, world.hub.nodes[at].seen);
        response
    }

    fn local(&self, world: &World, key: &str) -> Local {
        let store = &world.edges[self.edge].store;
        let entry = store.nodes[self.node].entry(key);
        let version = entry.written.map(|time| format!("{:032x}", time.0).parse().unwrap());
        Local {
            is_restored: entry.written.is_some_and(|time| time.0 <= store.restored_at),
            entry,
            version,
        }
    }

    fn apply(&self, copy: Incoming) {
        let world = &mut *self.world.borrow_mut();
        let entry = match copy {
            Incoming::Returned(Entry { key, .. }, version) | Incoming::Evicted(key, version)
                if ![version, None].contains(&self.local(world, &key).version) =>
            {
                return;
            }
            Incoming::Returned(entry, _) => entry,
            Incoming::Evicted(key, _) => Entry { key, content: None, written: None },
            Incoming::Pulled(entry) => {
                let edge = &mut world.edges[self.edge];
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
        world.edges[self.edge].store.write(self.node, &entry.key, entry.content, time);
    }

    fn seen(&self) -> Seen {
        self.world.borrow().edges[self.edge].store.nodes[self.node].seen
    }

    fn has_news(&self, cursor: Seen) -> bool {
        let world = self.world.borrow();
        world.hub.nodes.iter().any(|node| !covers(cursor, node.seen))
    }
}

impl Host for SimulatedHost {
    fn now(&self) -> UnixMillis {
        let world = self.world.borrow();
        UnixMillis(world.now.saturating_add_signed(world.clock_error))
    }

    fn timestamp(&self) -> UnixMillis {
        UnixMillis(self.world.borrow().now)
    }

    fn uptime(&self) -> Duration {
        Duration::from_millis(self.timestamp().0)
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
        let Request::Changes { after: Some(cursor), .. } = &request else {
            panic!("{request:?} cannot wait")
        };
        let (began, cursor) = (self.uptime(), serde_json::from_str(cursor).unwrap());
        while !self.has_news(cursor) && self.uptime() < began + Duration::from_secs(WAIT_SECONDS) {
            pass().await;
            if self.seen() != self.followed || self.uptime() >= began + patience {
                return Ok(None);
            }
        }
        self.call(request).await.map(Some)
    }

    async fn changes(&mut self, after: Option<&str>) -> Result<LocalChanges, Fault> {
        self.followed = self.seen();
        let Edge { store, pushed, .. } = &self.world.borrow().edges[self.edge];
        let ((mut keys, cursor), node) =
            (store.changes(self.node, after).ok_or(Fault::Reset)?, &store.nodes[self.node]);
        keys.retain(|key| is_within(key, pushed) || node.versions[key].origin != self.node);
        let complete_up_to = Timestamp::at(UnixMillis(node.complete_up_to));
        Ok(LocalChanges {
            keys,
            cursor,
            more: false,
            latest: Timestamp::at(self.timestamp()),
            complete_up_to,
        })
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
        self.world.borrow_mut().edges[self.edge].saved = (state.clone(), self.session);
        for copy in copies {
            self.apply(copy);
        }
        pass().await;
        Ok(())
    }

    fn is_in_sync(&self) -> bool {
        self.world.borrow().edges[self.edge]
            .store
            .nodes
            .iter()
            .all(|node| covers(self.seen(), node.seen))
    }

    async fn report(&mut self, _: &State) -> Result<Report, Fault> {
        Ok(Report::default())
    }
}
