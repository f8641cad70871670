//! Clients write to all nodes while nodes are killed, stopped, wiped and isolated and their clocks jump.
//! After each round all nodes have the same data, and no acknowledged write is lost.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kvs_client::{BatchItem, BatchOutcome, Client, ClientError};
use kvs_system::time::monotonic;
use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::support::{
    DEADLINE, KeyState, Ledger, MAX_SKEW, Network, Process, Seed, Site, TestClock, all_connected,
    all_converged, json, seed,
};

const NODES: usize = 3;
const CLIENTS: u64 = 6;
/// Few, so that the same key is written on several nodes at the same time.
const KEYS: u32 = 150;
/// Per round.
const EVENTS: usize = 5;
/// The maximum number of acknowledged writes between two events.
const MAX_WRITES: u64 = 150;
/// On average, one round in this many starts with the loss of a disk.
const WIPE_EVERY: u32 = 5;
/// The time until a client sends its next request after an error.
const RETRY_DELAY: Duration = Duration::from_millis(5);

#[tokio::test(flavor = "multi_thread")]
async fn no_acknowledged_write_is_lost() {
    Trial::new(None).run().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn no_acknowledged_write_is_lost_despite_partitions() {
    Trial::new(Some(Network::new(u8::try_from(NODES).unwrap()))).run().await;
}

struct Trial {
    nodes: Vec<Option<Process>>,
    homes: [TestClock; NODES],
    _site: Site,
    /// Without it, there are no partitions.
    network: Option<Network>,
    seed: Seed,
    ledger: Arc<Ledger>,
    kills: u64,
    cuts: u64,
    jumps: u64,
    wiped: u64,
    slowest: Duration,
}

impl Trial {
    fn new(network: Option<Network>) -> Self {
        let seed = Seed::choose();
        let site = network.as_ref().map_or_else(Site::new, |network| Site::of(network.prefix));
        let mut homes = site.cluster::<NODES>("");
        if let Some(network) = &network {
            for (home, number) in homes.iter_mut().zip(1..) {
                *home = home.in_namespace(&network.namespace(number));
            }
        }
        let homes = homes.map(TestClock::new);
        let nodes = homes.iter().map(|it| Some(it.home.start())).collect();
        let ledger = Arc::new(Ledger::new(seed));
        let slowest = Duration::ZERO;
        let (kills, cuts, jumps, wiped) = (0, 0, 0, 0);
        Self {
            nodes,
            homes,
            _site: site,
            network,
            seed,
            ledger,
            kills,
            cuts,
            jumps,
            wiped,
            slowest,
        }
    }

    async fn run(mut self) {
        let rounds = seed::rounds(2);
        for round in 0..rounds {
            self.round(round).await;
        }
        self.print_result(rounds);
    }

    async fn round(&mut self, round: u64) {
        let mut random = self.seed.part(u64::MAX - round);
        self.converge().await;
        if random.random_ratio(1, WIPE_EVERY) {
            self.wipe(&mut random);
        }
        let load = Load::start(&self.nodes, &self.ledger, self.seed, round);
        for _ in 0..EVENTS {
            self.progress(&mut random).await;
            self.event(&mut random).await;
        }
        self.progress(&mut random).await;
        load.stop().await;
        self.repair();
        let started = monotonic();
        self.converge().await;
        self.slowest = self.slowest.max(started.elapsed());
        self.check().await;
        println!(
            "round {round}: {} acknowledged writes up to now, converged after {:?}",
            *self.ledger.acknowledged().borrow(),
            started.elapsed()
        );
    }

    async fn converge(&self) {
        let nodes: Vec<&Process> = self.nodes.iter().flatten().collect();
        all_connected(&nodes).await;
        all_converged(&nodes).await;
    }

    /// Waits for a random number of further writes.
    async fn progress(&self, random: &mut StdRng) {
        let mut acknowledged = self.ledger.acknowledged();
        let target = *acknowledged.borrow() + random.random_range(0..MAX_WRITES);
        let reached = acknowledged.wait_for(|count| *count >= target);
        timeout(DEADLINE, reached).await.expect("too few writes").unwrap();
    }

    /// At most one node is down at a time.
    async fn event(&mut self, random: &mut StdRng) {
        let chosen = random.random_range(0..NODES);
        let down = self.nodes.iter().position(Option::is_none);
        match (random.random_range(0..7), down, &self.network) {
            (0..=1, Some(down), _) => self.nodes[down] = Some(self.homes[down].home.start()),
            (0..=1, None, _) => {
                self.kills += 1;
                self.nodes[chosen].take().unwrap().kill();
            }
            (2, _, _) => {
                if let Some(node) = self.nodes[chosen].take() {
                    self.kills += 1;
                    node.kill();
                    self.nodes[chosen] = Some(self.homes[chosen].home.start());
                }
            }
            (3, None, _) => {
                self.nodes[chosen].take().unwrap().stop_at_any_time().await;
            }
            (3, Some(_), Some(network)) => network.heal(),
            (4, _, Some(network)) => {
                self.cuts += 1;
                network.isolate(u8::try_from(chosen + 1).unwrap());
            }
            (5, _, Some(network)) => {
                self.cuts += 1;
                let other = (chosen + random.random_range(1..NODES)) % NODES;
                let [from, to] = [chosen, other].map(|at| u8::try_from(at + 1).unwrap());
                if random.random() { network.cut(from, to) } else { network.cut_one_way(from, to) }
            }
            _ => {
                self.jumps += 1;
                let skew = i64::try_from(MAX_SKEW).unwrap();
                self.homes[chosen].set(random.random_range(-skew..=skew));
            }
        }
    }

    /// Restarts a node without its data. All nodes must have converged before.
    fn wipe(&mut self, random: &mut StdRng) {
        let chosen = random.random_range(0..NODES);
        self.nodes[chosen].take().unwrap().kill();
        self.homes[chosen].home.wipe();
        self.nodes[chosen] = Some(self.homes[chosen].home.start());
        self.wiped += 1;
    }

    /// Heals the network and starts all stopped nodes.
    fn repair(&mut self) {
        self.network.iter().for_each(Network::heal);
        for (node, clock) in self.nodes.iter_mut().zip(&self.homes) {
            node.get_or_insert_with(|| clock.home.start());
        }
    }

    /// Compares the data of all nodes with each other and with the ledger.
    async fn check(&self) {
        let mut all = Vec::new();
        for node in self.nodes.iter().flatten() {
            all.push(read(&node.client(), &self.ledger).await);
        }
        for states in &all[1..] {
            assert_eq!(states, &all[0], "two nodes differ although their digests are equal");
        }
        for (key, state) in &all[0] {
            self.ledger.check_winner(key, *state).unwrap_or_else(|error| panic!("{error}"));
        }
    }

    fn print_result(&self, rounds: u64) {
        let result = serde_json::json!({
            "seed": self.seed.0.to_string(),
            "rounds": rounds,
            "nodes": NODES,
            "partitions": self.network.is_some(),
            "writes_acknowledged": *self.ledger.acknowledged().borrow(),
            "kills": self.kills,
            "cuts": self.cuts,
            "clock_jumps": self.jumps,
            "disks_lost": self.wiped,
            "slowest_agreement_ms": u64::try_from(self.slowest.as_millis()).unwrap(),
        });
        println!("chaos: {result}");
    }
}

/// The states of all keys in the ledger.
async fn read(client: &Client, ledger: &Ledger) -> Vec<(String, KeyState)> {
    let mut found = Vec::new();
    for keys in ledger.names().chunks(50) {
        let items = keys.iter().map(BatchItem::get).collect();
        let results = client.batch(items).await.unwrap();
        for (key, result) in keys.iter().zip(results) {
            let state = match result.outcome {
                BatchOutcome::Read(stored) => {
                    let number = ledger.number(stored.value.as_bytes());
                    let number = number.unwrap_or_else(|error| panic!("{key}: {error}"));
                    KeyState::Value(number, stored.timestamp)
                }
                BatchOutcome::Failed { .. } if result.status == 404 => absent(client, key).await,
                other => panic!("a read failed: {other:?}"),
            };
            found.push((key.clone(), state));
        }
    }
    found
}

/// Distinguishes a deleted key from one that never existed.
async fn absent(client: &Client, key: &str) -> KeyState {
    let error = client.get(key).await.unwrap_err();
    let since = error.problem().and_then(|problem| problem.since);
    since.map_or(KeyState::Absent, KeyState::Deleted)
}

struct Load {
    clients: JoinSet<()>,
    stop: Arc<AtomicBool>,
}

impl Load {
    fn start(nodes: &[Option<Process>], ledger: &Arc<Ledger>, seed: Seed, round: u64) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let targets: Vec<Client> = nodes.iter().flatten().map(Process::client).collect();
        let mut clients = JoinSet::new();
        for number in 0..CLIENTS {
            let (targets, ledger, stop) = (targets.clone(), ledger.clone(), stop.clone());
            let random = seed.part(round * CLIENTS + number);
            clients.spawn(Worker { targets, ledger, random, stop }.work());
        }
        Self { clients, stop }
    }

    async fn stop(self) {
        self.stop.store(true, Ordering::Relaxed);
        timeout(DEADLINE, self.clients.join_all()).await.expect("a client does not finish");
    }
}

struct Worker {
    targets: Vec<Client>,
    ledger: Arc<Ledger>,
    random: StdRng,
    stop: Arc<AtomicBool>,
}

impl Worker {
    async fn work(mut self) {
        while !self.stop.load(Ordering::Relaxed) {
            let target = self.targets[self.random.random_range(0..self.targets.len())].clone();
            let key = format!("chaos/{}", self.random.random_range(0..KEYS));
            let result = match self.random.random_range(0..5) {
                0 => self.delete(&target, &key).await,
                _ => self.put(&target, &key).await,
            };
            if result.is_err() {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn put(&self, target: &Client, key: &str) -> Result<(), ClientError> {
        let (number, text) = self.ledger.compose();
        let ticket = self.ledger.begin(key, Some(number));
        let written = target.put(key, json(&text)).await?;
        self.ledger.acknowledge_at(&ticket, written.timestamp);
        Ok(())
    }

    /// The node refuses to delete a missing key, so that is never acknowledged.
    async fn delete(&self, target: &Client, key: &str) -> Result<(), ClientError> {
        let ticket = self.ledger.begin(key, None);
        target.delete(key).await?;
        self.ledger.acknowledge(&ticket);
        Ok(())
    }
}
