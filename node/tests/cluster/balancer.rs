//! Clients behind a load balancer that connects them to another node each time, while nodes are killed:
//! each reads its own last write, and a watcher misses nothing.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use kvs_client::Client;
use kvs_system::time::monotonic;
use kvs_testing::sessions::{Report, Sessions, Workload};
use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::support::{
    DEADLINE, Home, PORT, Process, Seed, Site, all_connected, all_converged, seed, wait,
};

pub(crate) const NODES: usize = 3;
/// The pace lets the nodes share two processors with the clients.
const WORKLOAD: Workload =
    Workload { prefix: "balanced", pace: Duration::from_millis(4), writes_per_key: 100 };
/// Acknowledged writes between two kills.
const WRITES: u64 = 400;

/// Forwards each connection to the next node that accepts it, and cuts it after a random time.
pub(crate) struct Balancer {
    address: SocketAddr,
    _connections: JoinSet<()>,
}

impl Balancer {
    pub(crate) async fn start(
        address: SocketAddr,
        nodes: [SocketAddr; NODES],
        mut random: StdRng,
    ) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let mut accepting = JoinSet::new();
        accepting.spawn(async move {
            let (mut connections, next) = (JoinSet::new(), Arc::new(AtomicUsize::new(0)));
            while let Ok((client, _)) = listener.accept().await {
                let lifetime = Duration::from_millis(random.random_range(20..1_000));
                connections.spawn(forward(client, nodes, next.clone(), lifetime));
                while connections.try_join_next().is_some() {}
            }
        });
        Self { address, _connections: accepting }
    }

    /// Starts a watcher and three clients.
    pub(crate) async fn start_sessions(&self) -> Sessions {
        let mut sessions = Sessions::new(WORKLOAD);
        self.add_watcher(&mut sessions).await;
        for name in ["ann", "ben", "cid"] {
            sessions.add_client(self.client(), name);
        }
        sessions
    }

    pub(crate) async fn add_watcher(&self, sessions: &mut Sessions) {
        let client = self.client();
        wait::until("a stream opens", async || sessions.add_watcher(&client, None).await).await;
    }

    fn client(&self) -> Client {
        Client::new(&format!("http://{}", self.address), None).unwrap()
    }
}

async fn forward(
    mut client: TcpStream,
    nodes: [SocketAddr; NODES],
    next: Arc<AtomicUsize>,
    lifetime: Duration,
) {
    for _ in 0..NODES {
        let at = next.fetch_add(1, Ordering::Relaxed) % NODES;
        if let Ok(mut node) = TcpStream::connect(nodes[at]).await {
            // Either way, the connection is closed.
            let _ = timeout(lifetime, copy_bidirectional(&mut client, &mut node)).await;
            return;
        }
    }
}

pub(crate) fn running(nodes: &[Option<Process>]) -> Vec<&Process> {
    nodes.iter().flatten().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_that_change_nodes_read_their_writes_and_watchers_miss_nothing() {
    let seed = Seed::choose();
    let mut random = seed.part(0);
    let site = Site::new();
    let homes = site.cluster::<NODES>("");
    let mut nodes = homes.each_ref().map(|home| Some(home.start()));
    all_connected(&running(&nodes)).await;
    let address = SocketAddr::new(site.ip(200), PORT);
    let balancer =
        Balancer::start(address, homes.each_ref().map(Home::address), seed.part(1)).await;
    let mut sessions = balancer.start_sessions().await;
    let (rounds, began) = (seed::rounds(4), monotonic());
    for round in 1..=rounds {
        sessions.wait_for_writes(round * WRITES).await;
        let at = random.random_range(0..NODES);
        nodes[at].take().unwrap().kill();
        nodes[at] = Some(homes[at].start());
    }
    sessions.stop_clients().await;
    all_connected(&running(&nodes)).await;
    all_converged(&running(&nodes)).await;
    let report = sessions.finish(DEADLINE).await;
    let Report { events, repeated, .. } = report;
    let result = serde_json::json!({
        "minutes": began.elapsed().as_secs() / 60,
        "kills": rounds,
        "writes": report.written,
        "reads": report.read,
        "failed_requests": report.failed,
        "events": events,
        "repeated_events": repeated,
    });
    println!("balancer: {result}");
    assert_eq!(report.check(), Ok(()));
    // What was on its way comes twice. That is a greater part of a short run, above all when the processors are busy; a
    // reader who had to begin again would get most events twice.
    let percent = if rounds < 100 { 5 } else { 1 };
    assert!(repeated * 100 <= events * percent, "{repeated} of {events} events came twice");
}
