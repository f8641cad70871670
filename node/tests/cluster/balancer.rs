//! Clients behind a load balancer that connects them to another node each time, while nodes are killed:
//! each reads its own last write, and a watcher misses nothing.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_client::{Client, ClientError, Value, Watch, WatchEvent};
use kvs_system::time::monotonic;
use rand::RngExt as _;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{interval, timeout};
use uuid::Uuid;

use crate::support::{
    DEADLINE, Home, PORT, Process, Seed, Site, all_connected, all_converged, json, seed, wait,
};

pub(crate) const NODES: usize = 3;
const CLIENTS: u64 = 3;
/// Requests of each client come at least this far apart, so that the nodes share two processors with it.
const PACE: Duration = Duration::from_millis(4);
/// Acknowledged writes between two kills.
const WRITES: u64 = 400;

/// Forwards each connection to the next node that accepts it, and cuts it after a random time.
pub(crate) struct Balancer {
    address: SocketAddr,
    _connections: JoinSet<()>,
}

impl Balancer {
    pub(crate) async fn start(address: SocketAddr, nodes: [SocketAddr; NODES]) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let mut accepting = JoinSet::new();
        accepting.spawn(async move {
            let (mut connections, next) = (JoinSet::new(), Arc::new(AtomicUsize::new(0)));
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(forward(client, nodes, next.clone()));
                while connections.try_join_next().is_some() {}
            }
        });
        Self { address, _connections: accepting }
    }

    pub(crate) fn client(&self) -> Client {
        Client::new(&format!("http://{}", self.address), None).unwrap()
    }
}

async fn forward(mut client: TcpStream, nodes: [SocketAddr; NODES], next: Arc<AtomicUsize>) {
    for _ in 0..NODES {
        let at = next.fetch_add(1, Ordering::Relaxed) % NODES;
        if let Ok(mut node) = TcpStream::connect(nodes[at]).await {
            let lifetime = Duration::from_millis(rand::rng().random_range(20..1_000));
            // Either way, the connection is closed.
            let _ = timeout(lifetime, copy_bidirectional(&mut client, &mut node)).await;
            return;
        }
    }
}

/// What all clients have written, for the watcher.
#[derive(Default)]
pub(crate) struct Written {
    /// The last version of each key, without those that are being written or had an error.
    pub(crate) last: Mutex<HashMap<String, Uuid>>,
    pub(crate) count: watch::Sender<u64>,
    pub(crate) read: AtomicU64,
    /// Responses with an error, as during the loss of a node.
    pub(crate) failed: AtomicU64,
    /// Those of them that a session caused.
    pub(crate) held_up: Mutex<Vec<String>>,
    /// Reads that did not return what the client had written before.
    pub(crate) outdated: Mutex<Vec<String>>,
}

impl Written {
    /// The connection was cut, or the node that has the write is starting.
    fn note_failure(&self, key: &str, error: &ClientError) {
        assert!(error.status().is_none_or(|status| status >= 500), "{key}: {error}");
        self.failed.fetch_add(1, Ordering::Relaxed);
        if error.problem().is_some_and(|problem| problem.kind.contains("session")) {
            self.held_up.lock().unwrap().push(format!("{key}: {error}"));
        }
    }

    /// Starts the clients. They work until the set is dropped.
    pub(crate) fn start_clients(self: &Arc<Self>, balancer: &Balancer) -> JoinSet<()> {
        (0..CLIENTS).map(|name| work(balancer.client(), name, self.clone())).collect()
    }

    /// Waits until `clients` have written this often.
    pub(crate) async fn wait_for_writes(&self, count: u64, clients: &mut JoinSet<()>) {
        let mut written = self.count.subscribe();
        let progress = written.wait_for(|written| *written >= count);
        tokio::select! {
            result = timeout(DEADLINE, progress) => drop(result.expect("too few writes").unwrap()),
            ended = clients.join_next() => panic!("a client ended: {ended:?}"),
        }
    }
}

/// Writes growing numbers, and reads each of them back by another connection.
async fn work(client: Client, name: u64, written: Arc<Written>) {
    let (mut pace, mut key_number) = (interval(PACE), 0);
    for number in 0_u64.. {
        pace.tick().await;
        let key = format!("balanced/{name}/{key_number}");
        written.last.lock().unwrap().remove(&key);
        let answer = match client.put(&key, json(&number.to_string())).await {
            Ok(answer) => answer,
            Err(error) => {
                // Nobody knows whether it was written, and when: that may be after the next write.
                written.note_failure(&key, &error);
                key_number += 1;
                continue;
            }
        };
        written.last.lock().unwrap().insert(key.clone(), answer.uuid);
        written.count.send_modify(|count| *count += 1);
        let found = loop {
            match client.get(&key).await {
                Ok(found) => break Some(found.value),
                Err(error) if error.status() == Some(404) => break None,
                Err(error) => written.note_failure(&key, &error),
            }
            pace.tick().await;
        };
        if found.as_ref().map(Value::as_bytes) != Some(number.to_string().as_bytes()) {
            written.outdated.lock().unwrap().push(format!("{key}: {found:?} instead of {number}"));
        }
        written.read.fetch_add(1, Ordering::Relaxed);
    }
}

/// Everything that a watcher was told.
pub(crate) struct Watcher {
    watch: Watch,
    seen: HashSet<(String, Uuid)>,
    events: u64,
    repeated: u64,
    /// How often a node did not know the cursor, and began again.
    pub(crate) resets: u64,
}

impl Watcher {
    pub(crate) async fn start(client: &Client) -> Self {
        let watch =
            wait::until("a stream opens", async || client.watch("balanced", None).await).await;
        Self { watch, seen: HashSet::new(), events: 0, repeated: 0, resets: 0 }
    }

    async fn next(&mut self) {
        match self.watch.next().await {
            Some(Ok(WatchEvent::Change(change))) => {
                self.events += 1;
                let is_new = self.seen.insert((change.key, change.uuid));
                self.repeated += u64::from(!is_new);
            }
            Some(Ok(WatchEvent::Reset(_))) => self.resets += 1,
            Some(Err(_)) | None => {
                // The balancer has cut the connection, or the node was killed.
                let _ = self.watch.reconnect().await;
            }
        }
    }

    pub(crate) async fn follow(mut self, mut stop: watch::Receiver<bool>) -> Self {
        loop {
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return self,
                () = self.next() => {}
            }
        }
    }

    pub(crate) async fn catch_up(&mut self, last: &HashMap<String, Uuid>) {
        let has_all =
            |seen: &HashSet<_>| last.iter().all(|(key, uuid)| seen.contains(&(key.clone(), *uuid)));
        let reading = async {
            while !has_all(&self.seen) {
                self.next().await;
            }
        };
        if timeout(DEADLINE, reading).await.is_err() {
            let missing =
                last.iter().filter(|(key, uuid)| !self.seen.contains(&((*key).clone(), **uuid)));
            panic!("never told: {:?}", missing.collect::<Vec<_>>());
        }
    }
}

pub(crate) fn running(nodes: &[Option<Process>]) -> Vec<&Process> {
    nodes.iter().flatten().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_that_change_nodes_read_their_writes_and_watchers_miss_nothing() {
    let mut random = Seed::choose().part(0);
    let site = Site::new();
    let homes = site.cluster::<NODES>("");
    let mut nodes = homes.each_ref().map(|home| Some(home.start()));
    all_connected(&running(&nodes)).await;
    let address = SocketAddr::new(site.ip(200), PORT);
    let balancer = Balancer::start(address, homes.each_ref().map(Home::address)).await;
    let written = Arc::new(Written::default());
    let (stop, stopped) = watch::channel(false);
    let mut watchers = JoinSet::new();
    watchers.spawn(Watcher::start(&balancer.client()).await.follow(stopped));
    let mut clients = written.start_clients(&balancer);
    let (rounds, began) = (seed::rounds(4), monotonic());
    for round in 1..=rounds {
        written.wait_for_writes(round * WRITES, &mut clients).await;
        let at = random.random_range(0..NODES);
        nodes[at].take().unwrap().kill();
        nodes[at] = Some(homes[at].start());
    }
    clients.shutdown().await;
    all_connected(&running(&nodes)).await;
    all_converged(&running(&nodes)).await;
    stop.send_replace(true);
    let mut watcher = watchers.join_next().await.unwrap().unwrap();
    let last = written.last.lock().unwrap().clone();
    watcher.catch_up(&last).await;
    let Watcher { events, repeated, resets, .. } = watcher;
    let result = serde_json::json!({
        "minutes": began.elapsed().as_secs() / 60,
        "kills": rounds,
        "writes": *written.count.borrow(),
        "reads": written.read.load(Ordering::Relaxed),
        "failed_requests": written.failed.load(Ordering::Relaxed),
        "events": events,
        "repeated_events": repeated,
    });
    println!("balancer: {result}");
    assert_eq!(*written.outdated.lock().unwrap(), Vec::<String>::new());
    assert_eq!(resets, 0, "a watch began again");
    // What was on its way comes twice. That is a greater part of a short run, above all when the processors are busy; a
    // reader who had to begin again would get most events twice.
    let percent = if rounds < 100 { 5 } else { 1 };
    assert!(repeated * 100 <= events * percent, "{repeated} of {events} events came twice");
}
