//! The failure detector of a running node: the socket, timers and look-ups that
//! [`kvs_core::failure_detector`] asks for.
//!
//! One thread owns the socket and the state, so that a busy node still answers probes. Everything
//! else reads a published [`View`] without a lock. DNS look-ups and pulls over the peer port run as
//! tasks of the node.

mod driver;
mod metrics;

use std::error::Error;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io, thread};

use futures_util::future::BoxFuture;
use kvs_config::Seed;
use kvs_core::failure_detector::{
    DuplicateNode, Event, FailureDetector as State, Input, Liveness, NodeInfo, NodeStatus,
    SeedState,
};
use kvs_core::seal::KeyRing;
use kvs_core::{NodeId, UnixMillis};
use thiserror::Error;
use tokio::runtime;
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use self::driver::resolve;
pub use self::metrics::{DropReason, GossipMetrics};

use kvs_system::time::Clock;

use self::driver::{Driver, Request, Tasks};

/// Describes [`Event::TcpOnly`] in the log and in the status, after the peer. Its answers are also lost if it sends them to
/// a wrong address.
pub const TCP_ONLY: &str = "answers over TCP, but not over UDP: replication goes on; unless the \
                            link is overloaded, open the peer ports of both nodes for UDP too, and \
                            check this node's `advertise_address`";

/// Requests that may wait for the thread.
const REQUESTS: usize = 1_024;

/// Events that a slow receiver may have outstanding. Beyond that it lags, and must read the view.
const EVENTS: usize = 1_024;

#[derive(Debug, Error)]
pub enum StartError {
    #[error("cannot listen for datagrams on {address}")]
    Bind { address: SocketAddr, source: io::Error },
    #[error("cannot start the thread for gossip")]
    Thread(#[source] io::Error),
}

#[derive(Debug)]
pub struct Parts {
    /// Bound to the peer port, see [`bind`].
    pub socket: UdpSocket,
    /// This node. Its incarnation must be on disk, and its gossip address reachable by others.
    pub me: NodeInfo,
    pub seeds: Vec<Seed>,
    /// Time between two probes of a node.
    pub gossip_interval: Duration,
    pub ring: KeyRing,
    pub pull: Arc<dyn Pull>,
    pub clock: Arc<dyn Clock>,
    /// Ends the thread and its tasks.
    pub shutdown: CancellationToken,
    /// Waited for when the node stops.
    pub tasks: TaskTracker,
}

/// Why a list of nodes could not be pulled. People read it after the address.
pub type PullError = Box<dyn Error + Send + Sync>;

/// Exchanges lists of nodes over the peer port.
pub trait Pull: fmt::Debug + Send + Sync + 'static {
    /// Connects to the peer port at `from` and introduces this node as `me`. Returns the
    /// [`View::introductions`] of the node there, which passes `me` to
    /// [`FailureDetector::introduce`]. Fails if no node of this cluster answers, at the latest
    /// when nothing has arrived for a while.
    fn pull(
        &self,
        from: SocketAddr,
        me: NodeInfo,
    ) -> BoxFuture<'_, Result<Vec<NodeInfo>, PullError>>;

    /// Whether a node answers on its peer port. This node introduces itself as `me`.
    fn probe(&self, node: NodeId, me: NodeInfo) -> BoxFuture<'_, bool>;
}

/// Binds the socket for datagrams, to the number of the TCP port for peers.
pub fn bind(address: SocketAddr) -> Result<UdpSocket, StartError> {
    let bound = UdpSocket::bind(address);
    let bound = bound.and_then(|socket| socket.set_nonblocking(true).map(|()| socket));
    bound.map_err(|source| StartError::Bind { address, source })
}

/// Starts the thread. Call within a Tokio runtime, which runs the look-ups and pulls.
pub fn start(parts: Parts) -> Result<FailureDetector, StartError> {
    let runtime = runtime::Builder::new_current_thread().enable_io().enable_time().build();
    let runtime = runtime.map_err(StartError::Thread)?;
    let (requests, waiting) = mpsc::channel(REQUESTS);
    let (events, _) = broadcast::channel(EVENTS);
    let (publish, view) =
        watch::channel(Arc::new(View::isolated(parts.me.clone(), parts.seeds.len())));
    let metrics = Arc::new(GossipMetrics::default());
    let (shutdown, node_tasks) = (parts.shutdown.clone(), parts.tasks.clone());
    let handle =
        FailureDetector { requests, events: events.clone(), view, metrics: metrics.clone() };
    let tasks = Tasks::new(&parts, handle.requests.clone());
    let (running, ended) = oneshot::channel::<()>();
    let run = move || {
        // Dropped when the thread ends, also by a panic.
        let _running = running;
        runtime.block_on(async {
            match Driver::new(parts, tasks, metrics, events, publish) {
                Ok(driver) => driver.run(waiting).await,
                Err(error) => tracing::error!(%error, "the socket for gossip cannot be used"),
            }
        });
    };
    thread::Builder::new().name("kvs-gossip".into()).spawn(run).map_err(StartError::Thread)?;
    node_tasks.spawn(async move {
        // Nothing is ever sent: the wait ends with the thread.
        let _ = ended.await;
        if !shutdown.is_cancelled() {
            tracing::error!("the thread for gossip has ended; this node is cut off from others");
        }
    });
    Ok(handle)
}

/// A handle to the thread. Requests to a thread that has ended have no effect.
#[derive(Clone, Debug)]
pub struct FailureDetector {
    requests: mpsc::Sender<Request>,
    events: broadcast::Sender<Event>,
    view: watch::Receiver<Arc<View>>,
    metrics: Arc<GossipMetrics>,
}

impl FailureDetector {
    pub fn view(&self) -> Arc<View> {
        self.view.borrow().clone()
    }

    /// To wait for changes of the view. A change of `last_seen` alone does not count as one.
    pub fn watch(&self) -> watch::Receiver<Arc<View>> {
        self.view.clone()
    }

    /// All events from now on. A receiver that lags must read the view and go on.
    pub fn events(&self) -> broadcast::Receiver<Event> {
        self.events.subscribe()
    }

    pub fn metrics(&self) -> &GossipMetrics {
        &self.metrics
    }

    /// Adds a node that introduced itself over a connection.
    pub async fn introduce(&self, node: NodeInfo) {
        self.input(Input::Introduced(node)).await;
    }

    /// Sets the number of members by the durable records, with this node. While fewer are known,
    /// the others are searched for.
    pub async fn expect_members(&self, count: usize) {
        self.input(Input::ExpectMembers(count)).await;
    }

    /// Contacts nodes at these peer addresses, beside the seeds.
    pub async fn add_addresses(&self, addresses: Vec<SocketAddr>) {
        self.input(Input::KnownAddresses(addresses)).await;
    }

    /// Announces that other nodes reach this one at another address from now on.
    pub async fn move_to(&self, ip: IpAddr) {
        self.input(Input::Moved(ip)).await;
    }

    /// Stops searching for a node that is down: it left for good or was forgotten.
    pub async fn forget(&self, node: NodeId) {
        self.input(Input::Forget(node)).await;
    }

    /// Replaces the secrets; returns once they are in use.
    pub async fn rotate(&self, ring: KeyRing) {
        let (done, rotated) = oneshot::channel();
        self.send(Request::Rotate(ring, done)).await;
        let _ = rotated.await;
    }

    /// Announces that this node leaves; returns once that was sent. Datagrams are ignored from then
    /// on; the thread ends when the node stops.
    pub async fn leave(&self) {
        let (done, left) = oneshot::channel();
        self.send(Request::Leave(done)).await;
        let _ = left.await;
    }

    /// Waits until the thread has ended.
    pub async fn ended(&self) {
        self.requests.closed().await;
    }

    async fn input(&self, input: Input) {
        self.send(Request::Input(input)).await;
    }

    async fn send(&self, request: Request) {
        let _ = self.requests.send(request).await;
    }
}

/// What the failure detector knows at one instant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    /// This node, as it introduces itself.
    pub me: NodeInfo,
    /// All other nodes with complete information, by name, reachable or not.
    pub nodes: Vec<KnownNode>,
    /// Whether another node has answered since this one started.
    pub has_contact: bool,
    /// In the order of [`Parts::seeds`].
    pub seeds: Vec<SeedState>,
    pub seed_addresses: Vec<SocketAddr>,
    /// Another process that runs with this node's id.
    pub duplicate: Option<DuplicateNode>,
    /// The response to nodes that pull the list.
    pub introductions: Vec<NodeInfo>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownNode {
    pub info: Arc<NodeInfo>,
    pub liveness: Liveness,
    /// See [`Event::TcpOnly`].
    pub is_tcp_only: bool,
    /// When the node last sent a datagram, answered a probe or came up.
    pub last_seen: UnixMillis,
}

impl View {
    /// The view of a node that has met no other.
    fn isolated(me: NodeInfo, seeds: usize) -> Self {
        let introductions = vec![me.clone()];
        Self {
            me,
            nodes: Vec::new(),
            has_contact: false,
            seeds: vec![SeedState::Untried; seeds],
            seed_addresses: Vec::new(),
            duplicate: None,
            introductions,
        }
    }

    /// The view `elapsed` after the start, at wall time `now`.
    fn of(state: &State, elapsed: Duration, now: UnixMillis) -> Self {
        let known = |NodeStatus { info, liveness, is_tcp_only, last_seen }| KnownNode {
            info,
            liveness,
            is_tcp_only,
            last_seen: now.before(elapsed.saturating_sub(last_seen)),
        };
        Self {
            me: state.me().clone(),
            nodes: state.nodes().into_iter().map(known).collect(),
            has_contact: state.has_contact(),
            seeds: state.seeds(),
            seed_addresses: state.seed_addresses(),
            duplicate: state.duplicate(),
            introductions: state.introductions(),
        }
    }

    /// Whether the two differ in more than `last_seen`.
    fn differs_from(&self, other: &Self) -> bool {
        let summary = |view: &Self| (view.has_contact, view.duplicate, view.nodes.len());
        let same = |(a, b): (&KnownNode, &KnownNode)| a.info == b.info && a.liveness == b.liveness;
        self.me != other.me
            || self.seeds != other.seeds
            || self.seed_addresses != other.seed_addresses
            || summary(self) != summary(other)
            || !self.nodes.iter().zip(&other.nodes).all(same)
    }

    /// The nodes that can be reached, or may still be.
    pub fn reachable(&self) -> impl Iterator<Item = &KnownNode> {
        self.nodes.iter().filter(|node| node.liveness != Liveness::Down)
    }
}

#[cfg(test)]
mod tests;
