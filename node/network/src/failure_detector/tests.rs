use std::collections::HashMap;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Mutex;
use std::sync::atomic::Ordering;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use kvs_core::failure_detector::{BootId, Incarnation};
use kvs_core::seal::Sealer;
use kvs_system::time::SystemClock;
use kvs_testing::loopback;
use tokio::time::timeout;

use super::*;

const CLUSTER: [u8; 16] = [1; 16];
const SECRET: [u8; 32] = [2; 32];
const OTHER_SECRET: [u8; 32] = [3; 32];

/// Longer than any condition takes on a slow machine.
const DEADLINE: Duration = Duration::from_secs(30);

/// The node behind each peer port of a test.
#[derive(Clone, Debug, Default)]
struct PeerPorts(Arc<Mutex<HashMap<SocketAddr, FailureDetector>>>);

impl Pull for PeerPorts {
    fn pull(
        &self,
        from: SocketAddr,
        me: NodeInfo,
    ) -> BoxFuture<'_, Result<Vec<NodeInfo>, PullError>> {
        let there = self.0.lock().unwrap().get(&from).cloned();
        async move {
            let there = there.ok_or("no node is there")?;
            there.introduce(me).await;
            Ok(there.view().introductions.clone())
        }
        .boxed()
    }

    /// These tests are about datagrams.
    fn probe(&self, _node: NodeId, _me: NodeInfo) -> BoxFuture<'_, bool> {
        std::future::ready(false).boxed()
    }
}

/// A cluster of one process.
#[derive(Default)]
struct Cluster {
    ports: PeerPorts,
    tasks: TaskTracker,
    shutdown: CancellationToken,
}

impl Cluster {
    /// Starts a node that knows the seeds' ports. No other test gets its address, to which the others still send after its end.
    fn node(&self, number: u8, seeds: &[&Node]) -> Node {
        self.node_on(loopback::address(), number, seeds)
    }

    fn node_on(&self, bind_to: SocketAddr, number: u8, seeds: &[&Node]) -> Node {
        let socket = bind(bind_to).unwrap();
        let mut address = socket.local_addr().unwrap();
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        let me = info(number, address);
        let seeds = seeds.iter().map(|seed| format!("peer://{}", seed.address).parse().unwrap());
        let shutdown = self.shutdown.child_token();
        let detector = start(Parts {
            socket,
            me,
            seeds: seeds.collect(),
            // A node that is silent for four intervals counts as down, which a busy machine must not cause.
            gossip_interval: Duration::from_millis(500),
            ring: KeyRing::new(CLUSTER, &SECRET, &[]),
            pull: Arc::new(self.ports.clone()),
            clock: Arc::new(SystemClock),
            shutdown: shutdown.clone(),
            tasks: self.tasks.clone(),
        });
        let detector = detector.unwrap();
        self.ports.0.lock().unwrap().insert(address, detector.clone());
        Node { address, detector, shutdown }
    }

    async fn stop(self) {
        self.shutdown.cancel();
        self.tasks.close();
        timeout(DEADLINE, self.tasks.wait()).await.unwrap();
    }
}

struct Node {
    address: SocketAddr,
    detector: FailureDetector,
    shutdown: CancellationToken,
}

impl Node {
    async fn until(&self, holds: impl Fn(&View) -> bool) -> Arc<View> {
        let mut view = self.detector.watch();
        let found = timeout(DEADLINE, view.wait_for(|view| holds(view))).await;
        found.expect("not in time").unwrap().clone()
    }

    /// Waits until it knows exactly these nodes, with their liveness.
    async fn sees(&self, expected: &[(u8, Liveness)]) {
        self.until(|view| {
            let seen = view.nodes.iter().map(|node| (node.info.node, node.liveness));
            seen.eq(expected.iter().map(|(number, state)| (node_id(*number), *state)))
        })
        .await;
    }

    /// Waits until this many datagrams were dropped for a reason.
    async fn drops(&self, reason: DropReason, count: u64) {
        let counted = async {
            while self.detector.metrics().datagrams_dropped(reason) < count {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(DEADLINE, counted).await.expect("not in time");
        assert_eq!(self.detector.metrics().datagrams_dropped(reason), count);
    }
}

const fn node_id(number: u8) -> NodeId {
    NodeId::from_bytes([number; 16])
}

fn info(number: u8, address: SocketAddr) -> NodeInfo {
    NodeInfo {
        node: node_id(number),
        name: format!("node-{number}"),
        boot: BootId(u64::from(number)),
        incarnation: Incarnation::of_start(1),
        gossip: address,
        peer: address,
        client: address,
        first_started: UnixMillis(1),
        zone: None,
        site: None,
        protocol: 1,
        release: "0.1.0".into(),
    }
}

const UP: Liveness = Liveness::Alive;

#[tokio::test]
async fn three_nodes_find_each_other_through_one_seed_and_see_one_leave() {
    let cluster = Cluster::default();
    let a = cluster.node(1, &[]);
    let mut events = a.detector.events();
    let (b, c) = (cluster.node(2, &[&a]), cluster.node(3, &[&a]));
    a.sees(&[(2, UP), (3, UP)]).await;
    b.sees(&[(1, UP), (3, UP)]).await;
    c.sees(&[(1, UP), (2, UP)]).await;
    assert!(b.until(|view| view.has_contact).await.nodes[0].last_seen > UnixMillis(1));
    c.detector.leave().await;
    a.sees(&[(2, UP), (3, Liveness::Down)]).await;
    b.sees(&[(1, UP), (3, Liveness::Down)]).await;
    let mut happened = Vec::new();
    while happened.len() < 3 {
        happened.push(timeout(DEADLINE, events.recv()).await.unwrap().unwrap());
    }
    let left = Event::Down(info(3, c.address).into());
    assert_eq!(happened.iter().position(|event| *event == left), Some(2));
    let metrics = a.detector.metrics();
    for counted in [&metrics.datagrams_in, &metrics.datagrams_out] {
        assert!(counted.load(Ordering::Relaxed) > 0);
    }
    assert_eq!(DropReason::ALL.map(|reason| metrics.datagrams_dropped(reason)), [0; 6]);
    cluster.stop().await;
}

#[tokio::test]
#[ignore = "needs a kernel with IPv6"]
async fn a_socket_for_both_families_reaches_addresses_of_ipv4() {
    let cluster = Cluster::default();
    let a = cluster.node(1, &[]);
    let b = cluster.node_on((Ipv6Addr::UNSPECIFIED, 0).into(), 2, &[&a]);
    a.sees(&[(2, UP)]).await;
    b.until(|view| view.has_contact).await;
    // Both know each other from the pull alone, which is not a datagram.
    let arrived = async {
        while a.detector.metrics().datagrams_in.load(Ordering::Relaxed) == 0 {
            tokio::task::yield_now().await;
        }
    };
    timeout(DEADLINE, arrived).await.expect("a datagram arrives over IPv4");
    assert_eq!(b.detector.metrics().unsent.load(Ordering::Relaxed), 0);
    cluster.stop().await;
}

#[tokio::test]
async fn a_crashed_node_is_found_to_be_down() {
    let cluster = Cluster::default();
    let a = cluster.node(1, &[]);
    let b = cluster.node(2, &[&a]);
    a.sees(&[(2, UP)]).await;
    b.sees(&[(1, UP)]).await;
    cluster.ports.0.lock().unwrap().remove(&b.address);
    b.shutdown.cancel();
    timeout(DEADLINE, b.detector.ended()).await.unwrap();
    a.sees(&[(2, Liveness::Down)]).await;
    a.detector.forget(node_id(2)).await;
    a.sees(&[]).await;
    cluster.stop().await;
}

#[tokio::test]
async fn datagrams_with_another_secret_are_dropped_and_counted() {
    let cluster = Cluster::default();
    let a = cluster.node(1, &[]);
    let outsider = bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).unwrap();
    let ring = KeyRing::new(CLUSTER, &OTHER_SECRET, &[]);
    let mut sealer = Sealer::new(ring.clone(), BootId(9));
    outsider.send_to(&sealer.seal([0; 24], b"anything"), a.address).unwrap();
    a.drops(DropReason::UnknownKey, 1).await;
    a.detector.rotate(ring).await;
    outsider.send_to(&sealer.seal([1; 24], b"anything"), a.address).unwrap();
    a.drops(DropReason::Malformed, 1).await;
    a.drops(DropReason::UnknownKey, 1).await;
    cluster.stop().await;
}

#[tokio::test]
async fn forged_repeated_and_malformed_datagrams_have_no_effect() {
    let cluster = Cluster::default();
    let a = cluster.node(1, &[]);
    let socket = bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).unwrap();
    let mut sealer = Sealer::new(KeyRing::new(CLUSTER, &SECRET, &[]), BootId(9));
    let good = sealer.seal([0; 24], b"malformed");
    let mut forged = good.clone();
    *forged.last_mut().unwrap() ^= 1;
    let mut newer = good.clone();
    newer[0] = 2;
    for datagram in [&forged, &good, &good, &newer, &good[..60].to_vec(), &vec![1; 5_000]] {
        socket.send_to(datagram, a.address).unwrap();
    }
    a.drops(DropReason::Forged, 1).await;
    a.drops(DropReason::Malformed, 1).await;
    a.drops(DropReason::Replayed, 1).await;
    a.drops(DropReason::UnknownVersion, 1).await;
    a.drops(DropReason::TooShort, 1).await;
    a.drops(DropReason::UnknownKey, 1).await;
    assert_eq!(*a.detector.view(), View::isolated(info(1, a.address), 0));
    cluster.stop().await;
}
