//! What clients can see from outside, while nodes are killed, frozen, cut off and emptied, keys expire, tombstones
//! are purged and clocks jump. Most clients send every request to a random node. The promises are those of `docs/concepts/consistency.md`:
//!
//! - A client with a session reads nothing older than it has read or written, and its writes replace both.
//! - A client that stays with one node is never refused because of another node.
//! - A write that two nodes have acknowledged survives the loss of a disk, and a deleted key never comes back.
//! - A follower never goes back to an older value, and ends with the content of the store.

mod clients;
mod followers;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_client::Client;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use self::clients::{DurableWriter, EXPIRING, FOLLOWED, User};
use self::followers::{Renderer, StreamReader};
use super::faulty::FaultyCluster;
use crate::support::{DEADLINE, Seed, seed, wait};

/// Each node has one user that stays with it. The other users change nodes.
const USERS: u64 = 7;
/// Per round.
const EVENTS: usize = 6;
/// The maximum number of requests between two events.
const MAX_REQUESTS: u64 = 180;
/// One round in this many starts with the loss of a disk. Its member is forgotten after the next round, so half of the
/// rounds have a member that is away, and the other half purge tombstones.
const WIPE_EVERY: u64 = 4;
/// How long a client waits for a node, which may be frozen.
const PATIENCE: Duration = Duration::from_millis(500);
/// The time until a client sends its next request after an error.
const RETRY_DELAY: Duration = Duration::from_millis(20);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn clients_with_sessions_see_no_anomaly() {
    let mut trial = Trial::start(true).await;
    for round in 0..seed::rounds(1) {
        trial.round(round).await;
        assert_eq!(trial.shared.anomalies(), Vec::<String>::new(), "in round {round}");
    }
    trial.wait_for_purge().await;
    assert_eq!(trial.shared.anomalies(), Vec::<String>::new(), "after the purge");
}

/// Shows that the test above can find anomalies.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn clients_without_sessions_see_anomalies() {
    let mut trial = Trial::start(false).await;
    for round in 1..=20 {
        trial.cluster.converge().await;
        trial.disturb(&mut trial.seed.part(u64::MAX - round)).await;
        if let Some(anomaly) = trial.shared.anomalies().first() {
            println!("as expected: {anomaly}");
            return;
        }
    }
    panic!("no anomaly was found");
}

/// What all clients of a trial use.
struct Shared {
    urls: Vec<String>,
    http: reqwest::Client,
    /// The number of requests so far, including failed ones.
    requests: watch::Sender<u64>,
    anomalies: Mutex<Vec<String>>,
}

impl Shared {
    /// A client without a session.
    fn any_node(&self, random: &mut StdRng) -> Client {
        self.client(self.urls.choose(random).unwrap())
    }

    fn client(&self, url: &str) -> Client {
        Client::with_http(url, None, self.http.clone()).unwrap()
    }

    async fn count_request(&self, has_failed: bool) {
        self.requests.send_modify(|count| *count += 1);
        if has_failed {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn wait_for_requests(&self, count: u64) {
        let mut requests = self.requests.subscribe();
        let target = *requests.borrow() + count;
        let reached = requests.wait_for(|count| *count >= target);
        timeout(DEADLINE, reached).await.expect("too few requests").unwrap();
    }

    fn report(&self, anomaly: String) {
        self.anomalies.lock().unwrap().push(anomaly);
    }

    fn anomalies(&self) -> Vec<String> {
        self.anomalies.lock().unwrap().clone()
    }
}

struct Trial {
    seed: Seed,
    shared: Arc<Shared>,
    users: Vec<User>,
    durable: DurableWriter,
    reader: StreamReader,
    renderer: Renderer,
    cluster: FaultyCluster,
}

impl Trial {
    async fn start(has_sessions: bool) -> Self {
        let seed = Seed::choose();
        let cluster =
            FaultyCluster::with_partitions("session_wait: 200ms\ntombstone_retention: 1s\n");
        cluster.converge().await;
        cluster.running()[0].put(&format!("{FOLLOWED}/first"), "0").await;
        cluster.converge().await;
        let http = reqwest::Client::builder().no_proxy().tls_certs_only([]);
        let shared = Arc::new(Shared {
            urls: cluster.running().iter().map(|node| node.url()).collect(),
            http: http.connect_timeout(PATIENCE).read_timeout(PATIENCE).build().unwrap(),
            requests: watch::Sender::new(0),
            anomalies: Mutex::default(),
        });
        let user = |number| User::new(number, has_sessions, shared.clone(), seed.part(number));
        Self {
            users: (0..USERS).map(user).collect(),
            durable: DurableWriter::new(shared.clone(), seed.part(USERS)),
            reader: StreamReader::start(shared.clone(), seed.part(USERS + 1)).await,
            renderer: Renderer::start(&shared.urls),
            seed,
            shared,
            cluster,
        }
    }

    async fn round(&mut self, round: u64) {
        let mut random = self.seed.part(u64::MAX - round);
        if round.is_multiple_of(WIPE_EVERY) {
            self.lose_a_disk(&mut random).await;
        }
        self.disturb(&mut random).await;
        self.check().await;
        if round % WIPE_EVERY == 1 {
            self.cluster.forget_wiped_members().await;
        }
        let faults = serde_json::to_string(&self.cluster.faults).unwrap();
        println!("round {round}: {} requests, {faults}", *self.shared.requests.borrow());
    }

    /// Checks what must hold once the faults have ended.
    async fn check(&mut self) {
        self.cluster.converge().await;
        for node in self.cluster.running() {
            for user in &mut self.users {
                user.assert_is_served(node).await;
            }
            self.durable.check(node).await;
        }
        self.wait_for_followers(|_key| true).await;
        self.renderer.check_order(&self.users, &self.shared);
    }

    /// Only writes with `acks` run meanwhile. Others may be lost with the disk, and with them what a session has seen.
    async fn lose_a_disk(&mut self, random: &mut StdRng) {
        let stop = CancellationToken::new();
        let lose = async {
            self.shared.wait_for_requests(random.random_range(1..MAX_REQUESTS / 4)).await;
            self.cluster.wipe(random);
            stop.cancel();
        };
        tokio::join!(self.durable.work(&stop), lose);
        self.users.iter_mut().for_each(User::note_lost_disk);
    }

    /// Causes faults while all clients work, and then repairs the cluster.
    async fn disturb(&mut self, random: &mut StdRng) {
        let stop = CancellationToken::new();
        let mut users = JoinSet::new();
        for user in self.users.drain(..) {
            users.spawn(user.work(stop.clone()));
        }
        let faults = async {
            for _ in 0..EVENTS {
                let requests = self.shared.wait_for_requests(random.random_range(0..MAX_REQUESTS));
                if random.random_ratio(1, 6) {
                    let running = self.cluster.running();
                    running.choose(random).unwrap().frozen(requests).await;
                } else {
                    self.cluster.event(random).await;
                    requests.await;
                }
            }
            self.cluster.repair();
            stop.cancel();
        };
        tokio::join!(self.durable.work(&stop), faults);
        self.users = users.join_all().await;
    }

    /// Waits until the store has only keys that `may_remain`, and both followers have its content.
    async fn wait_for_followers(&self, may_remain: impl Fn(&str) -> bool) {
        let client = self.cluster.running()[0].client();
        let equal = async || {
            let stored = followers::read(&client).await.map_err(|error| error.to_string())?;
            if let Some(item) = stored.iter().find(|item| !may_remain(&item.key)) {
                return Err(format!("the store still has {}", item.key));
            }
            self.reader.compare(&stored).and(self.renderer.compare(&stored))
        };
        wait::until("the followers have the content of the store", equal).await;
    }

    /// Waits until all expiring keys have expired and no tombstone is left, and checks again.
    async fn wait_for_purge(&mut self) {
        self.cluster.forget_wiped_members().await;
        self.wait_for_followers(|key| !key.contains(EXPIRING)).await;
        for node in self.cluster.running() {
            node.wait_for_status("no tombstone", |status| status.dead_waiting == 0).await;
        }
        self.check().await;
    }
}
