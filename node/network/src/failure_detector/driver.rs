//! The thread of the failure detector, and the tasks that it starts.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use kvs_config::Seed;
use kvs_core::NodeId;
use kvs_core::failure_detector::{
    Config, Effect, Event, FailureDetector as State, Incarnation, Input, MAX_DATAGRAM, NodeInfo,
};
use kvs_core::seal::{KeyRing, Sealer};
use kvs_system::log_throttle::LogLimiter;
use kvs_system::time::Clock;
use tokio::net::{UdpSocket, lookup_host};
use tokio::runtime::Handle;
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::metrics::{DropReason, GossipMetrics};
use super::{Parts, Pull, TCP_ONLY, View};

/// The greatest age of a published view: suspicions and `last_seen` change without an event.
const REFRESH: Duration = Duration::from_secs(1);

/// Pause after the socket failed, so that a lasting failure does not take a core.
const PAUSE: Duration = Duration::from_millis(100);

/// Restarts of the same node are logged once in this time: two processes with one id restart it in
/// turn, many times a second.
const RESTART_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Limit for resolving a seed, which is tried again in any case.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) enum Request {
    Input(Input),
    Rotate(KeyRing, oneshot::Sender<()>),
    Leave(oneshot::Sender<()>),
}

pub(super) struct Driver {
    socket: UdpSocket,
    is_v6: bool,
    state: State,
    sealer: Sealer,
    tasks: Tasks,
    clock: Arc<dyn Clock>,
    shutdown: CancellationToken,
    started: Instant,
    refresh_at: Instant,
    /// This node's incarnation in the published view.
    published: Incarnation,
    metrics: Arc<GossipMetrics>,
    dropped: LogLimiter,
    /// When a restart of each node was last logged.
    restarts: HashMap<NodeId, Instant>,
    events: broadcast::Sender<Event>,
    view: watch::Sender<Arc<View>>,
}

impl Driver {
    pub(super) fn new(
        parts: Parts,
        tasks: Tasks,
        metrics: Arc<GossipMetrics>,
        events: broadcast::Sender<Event>,
        view: watch::Sender<Arc<View>>,
    ) -> io::Result<Self> {
        let now = Instant::now();
        let config = Config { gossip_interval: parts.gossip_interval, seeds: parts.seeds.len() };
        Ok(Self {
            is_v6: parts.socket.local_addr()?.is_ipv6(),
            socket: UdpSocket::from_std(parts.socket)?,
            sealer: Sealer::new(parts.ring, parts.me.boot),
            published: parts.me.incarnation,
            state: State::new(parts.me, config, rand::random()),
            tasks,
            clock: parts.clock,
            shutdown: parts.shutdown,
            started: now,
            refresh_at: now + REFRESH,
            metrics,
            dropped: LogLimiter::default(),
            restarts: HashMap::new(),
            events,
            view,
        })
    }

    pub(super) async fn run(mut self, mut requests: mpsc::Receiver<Request>) {
        let shutdown = self.shutdown.clone();
        // One byte more than is allowed, to recognize longer datagrams.
        let mut buffer = [0; MAX_DATAGRAM + 1];
        self.step(Input::Wake).await;
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                received = self.socket.recv_from(&mut buffer) => match received {
                    Ok((length, from)) => {
                        // IPv4 addresses arrive mapped on a socket for both families.
                        let from = SocketAddr::new(from.ip().to_canonical(), from.port());
                        self.receive(from, &buffer[..length]).await;
                    }
                    Err(error) => {
                        tracing::debug!(%error, "no datagram could be received");
                        sleep(PAUSE).await;
                    }
                },
                Some(request) = requests.recv() => self.handle(request).await,
                () = sleep_until(self.wake_at()) => self.step(Input::Wake).await,
            }
        }
    }

    fn wake_at(&self) -> Instant {
        let due = self.state.next_wake().map(|due| self.started + due);
        due.map_or(self.refresh_at, |due| due.min(self.refresh_at))
    }

    async fn handle(&mut self, request: Request) {
        match request {
            Request::Input(input) => self.step(input).await,
            // The caller may have given up waiting.
            Request::Rotate(ring, done) => {
                self.sealer.rotate(ring);
                let _ = done.send(());
            }
            Request::Leave(done) => {
                self.step(Input::Leave).await;
                let _ = done.send(());
            }
        }
    }

    async fn receive(&mut self, from: SocketAddr, bytes: &[u8]) {
        self.metrics.received(bytes.len());
        match self.sealer.open(bytes) {
            Ok(payload) => {
                let payload = Bytes::from(payload);
                self.step(Input::Datagram { from, payload }).await;
            }
            Err(error) => self.count_dropped(from, error.into(), &error.to_string()),
        }
    }

    fn count_dropped(&self, from: SocketAddr, reason: DropReason, detail: &str) {
        self.metrics.dropped(reason);
        // Networks repeat and delay datagrams, and a node with several addresses may receive its own.
        if reason == DropReason::Replayed {
            tracing::debug!(%from, detail, "a datagram was dropped");
        } else if let Some(withheld) = self.dropped.admit() {
            let reason = reason.name();
            tracing::warn!(%from, reason, detail, withheld, "a datagram was dropped");
        }
    }

    async fn step(&mut self, input: Input) {
        let effects = self.state.step(input, self.started.elapsed());
        let mut events = Vec::new();
        for effect in effects {
            match effect {
                Effect::Send { to, payload } => self.send(to, &payload).await,
                Effect::Resolve { seed } => self.tasks.resolve(seed),
                Effect::Pull { from } => self.tasks.pull(from, self.state.me().clone()),
                Effect::Probe { node } => self.tasks.probe(node, self.state.me().clone()),
                Effect::Malformed { from } => {
                    self.count_dropped(from, DropReason::Malformed, "its content is malformed");
                }
                Effect::Notify(event) => events.push(event),
            }
        }
        // Before the events, so that their receivers find the new view.
        self.publish(!events.is_empty());
        for event in events {
            self.log(&event);
            // Fails if there is no receiver.
            let _ = self.events.send(event);
        }
    }

    async fn send(&mut self, to: SocketAddr, payload: &[u8]) {
        let datagram = self.sealer.seal(rand::random(), payload);
        // A socket for both families reaches IPv4 by mapped addresses.
        let address = match to {
            SocketAddr::V4(to) if self.is_v6 => (to.ip().to_ipv6_mapped(), to.port()).into(),
            to => to,
        };
        match self.socket.send_to(&datagram, address).await {
            Ok(bytes) => self.metrics.sent(bytes),
            Err(error) => {
                self.metrics.unsent.fetch_add(1, Ordering::Relaxed);
                tracing::debug!(%to, %error, "a datagram could not be sent");
            }
        }
    }

    fn log(&mut self, event: &Event) {
        match event {
            Event::Up(node) => {
                tracing::info!(node = %node.node, name = node.name, peer = %node.peer, "node up");
            }
            Event::Changed(node) => {
                let now = Instant::now();
                let logged = self.restarts.get(&node.node);
                if logged.is_none_or(|at| now >= *at + RESTART_LOG_INTERVAL) {
                    self.restarts.insert(node.node, now);
                    tracing::info!(
                        node = %node.node, name = node.name, peer = %node.peer, "node restarted"
                    );
                }
            }
            Event::TcpOnly(node) => tracing::warn!(
                node = %node.node, name = node.name, peer = %node.peer, "a node {TCP_ONLY}"
            ),
            Event::Down(node) => {
                tracing::warn!(node = %node.node, name = node.name, peer = %node.peer, "node down");
            }
            Event::DuplicateFound(duplicate) => {
                tracing::error!(
                    boot = %duplicate.boot, gossip = %duplicate.gossip,
                    "another process runs with this node's id, most likely from a copy of its disk"
                );
            }
        }
    }

    /// Publishes the view after events, after a new incarnation, and at least every [`REFRESH`].
    fn publish(&mut self, has_events: bool) {
        let now = Instant::now();
        let incarnation = self.state.me().incarnation;
        if !has_events && incarnation == self.published && now < self.refresh_at {
            return;
        }
        (self.published, self.refresh_at) = (incarnation, now + REFRESH);
        let view = Arc::new(View::of(&self.state, self.started.elapsed(), self.clock.now()));
        self.view.send_if_modified(|published| {
            let changed = view.differs_from(published);
            *published = view;
            changed
        });
    }
}

/// Starts look-ups and pulls on the node's runtime. Their results return as inputs.
#[derive(Debug)]
pub(super) struct Tasks {
    runtime: Handle,
    tracker: TaskTracker,
    shutdown: CancellationToken,
    seeds: Vec<Seed>,
    pull: Arc<dyn Pull>,
    results: mpsc::Sender<Request>,
}

impl Tasks {
    pub(super) fn new(parts: &Parts, results: mpsc::Sender<Request>) -> Self {
        Self {
            runtime: Handle::current(),
            tracker: parts.tasks.clone(),
            shutdown: parts.shutdown.clone(),
            seeds: parts.seeds.clone(),
            pull: parts.pull.clone(),
            results,
        }
    }

    fn resolve(&self, seed: usize) {
        let name = self.seeds.get(seed).cloned();
        self.spawn(async move {
            let addresses = match name {
                Some(name) => resolve(&name).await,
                None => Ok(Vec::new()),
            };
            Input::Resolved { seed, addresses }
        });
    }

    fn pull(&self, from: SocketAddr, me: NodeInfo) {
        let pull = self.pull.clone();
        self.spawn(async move {
            let error = match pull.pull(from, me).await {
                Ok(nodes) => return Input::Pulled { from, nodes },
                Err(error) => error.to_string(),
            };
            tracing::debug!(%from, error, "the list of nodes was not pulled");
            Input::PullFailed { from, error }
        });
    }

    fn probe(&self, node: NodeId, me: NodeInfo) {
        let pull = self.pull.clone();
        self.spawn(async move { Input::Probed { node, answers: pull.probe(node, me).await } });
    }

    fn spawn(&self, work: impl Future<Output = Input> + Send + 'static) {
        let (shutdown, results) = (self.shutdown.clone(), self.results.clone());
        let task = async move {
            if let Some(input) = shutdown.run_until_cancelled(work).await {
                // Fails if the thread has ended.
                let _ = results.send(Request::Input(input)).await;
            }
        };
        self.tracker.spawn_on(task, &self.runtime);
    }
}

/// All addresses of a seed, or why it has none.
pub async fn resolve(seed: &Seed) -> Result<Vec<SocketAddr>, String> {
    match timeout(RESOLVE_TIMEOUT, lookup_host((seed.host(), seed.port()))).await {
        Ok(Ok(addresses)) => Ok(addresses.collect()),
        Ok(Err(error)) => {
            Err(error.to_string().replace("failed to lookup address information: ", ""))
        }
        Err(_elapsed) => Err("the name server does not answer".to_owned()),
    }
}
