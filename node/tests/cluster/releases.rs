//! Nodes of the last release and of this one in one cluster: a rolling upgrade, back, and again, under the load of
//! clients with sessions and cursors.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use kvs_core::Format;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::cluster::balancer::{Balancer, NODES, Watcher, Written, running};
use crate::support::{Home, PORT, Process, Site, all_connected, all_converged, seed, wait};

/// Acknowledged writes between two restarts.
const WRITES: u64 = 200;

/// A cluster under load.
struct Load {
    nodes: [Option<Process>; NODES],
    written: Arc<Written>,
    clients: JoinSet<()>,
}

impl Load {
    async fn wait_for_writes(&mut self) {
        let count = *self.written.count.borrow() + WRITES;
        self.written.wait_for_writes(count, &mut self.clients).await;
    }

    /// Restarts one node after the other with the programs of these homes.
    async fn roll(&mut self, homes: &[Home; NODES]) {
        for (at, home) in homes.iter().enumerate() {
            self.wait_for_writes().await;
            self.nodes[at].take().unwrap().stop().await;
            self.nodes[at] = Some(home.start());
            all_connected(&running(&self.nodes)).await;
        }
        self.wait_for_writes().await;
    }

    /// The format that each node writes.
    async fn formats(&self) -> Vec<u8> {
        let mut formats = Vec::new();
        for node in running(&self.nodes) {
            formats.push(node.status().await.unwrap().format);
        }
        formats
    }

    /// Switches all nodes to the newest format.
    async fn upgrade_format(&self) {
        let client = running(&self.nodes)[0].client();
        // It is refused until this node has heard which formats the others read.
        wait::until("the format is upgraded", async || client.upgrade().await).await;
        let is_newest = async || self.formats().await == [Format::NEWEST.number(); NODES];
        wait::until("all nodes write the newest format", is_newest).await;
    }
}

async fn spawn_watcher(balancer: &Balancer, stop: &watch::Sender<bool>) -> JoinSet<Watcher> {
    let watcher = Watcher::start(&balancer.client()).await;
    [watcher.follow(stop.subscribe())].into_iter().collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program of the last release in KVS_RELEASED"]
async fn an_upgrade_and_the_way_back_get_in_the_way_of_no_client() {
    let released = std::env::var_os("KVS_RELEASED")
        .expect("KVS_RELEASED must name the program that `scripts/released-program` builds");
    // Each node runs in a folder of its own.
    let released = &std::fs::canonicalize(released).expect("KVS_RELEASED names no file");
    let site = Site::new();
    let mut create = Command::new(released);
    create.args(["cluster", "new", "--out"]).arg(site.path("cluster.kvs"));
    assert!(create.output().unwrap().status.success());
    let homes = site.members::<NODES>("");
    // The last release refuses this setting, which it does not know.
    let earlier =
        homes.each_ref().map(|home| home.with_program(released).without_setting("seed_timeout"));

    let nodes = earlier.each_ref().map(|home| Some(home.start()));
    all_connected(&running(&nodes)).await;
    for command in ["cluster upgrade", "edge list", "get a --at 2026-01-01T00:00:00Z"] {
        let output = homes[0].attempt(command.split(' '));
        let names_release = String::from_utf8_lossy(&output.stderr).contains(" release");
        assert!(!output.status.success() && names_release, "{output:?}");
    }
    let addresses = homes.each_ref().map(Home::address);
    let balancer = Balancer::start((site.ip(200), PORT).into(), addresses).await;
    let (stop, _) = watch::channel(false);
    let mut early_watcher = spawn_watcher(&balancer, &stop).await;
    let written = Arc::new(Written::default());
    let clients = written.start_clients(&balancer);
    let mut load = Load { nodes, written: written.clone(), clients };
    let formats = load.formats().await;
    let rounds = seed::rounds(1);
    for _ in 0..rounds {
        load.roll(&homes).await;
        load.roll(&earlier).await;
    }
    load.roll(&homes).await;
    assert_eq!(load.formats().await, formats, "only an administrator changes the format");

    load.upgrade_format().await;
    let mut late_watcher = spawn_watcher(&balancer, &stop).await;
    load.roll(&homes).await;
    load.clients.shutdown().await;
    all_converged(&running(&load.nodes)).await;
    stop.send_replace(true);
    let last = written.last.lock().unwrap().clone();
    let mut early_watcher = early_watcher.join_next().await.unwrap().unwrap();
    early_watcher.catch_up(&last).await;
    let late_watcher = late_watcher.join_next().await.unwrap().unwrap();
    let result = serde_json::json!({
        "restarts": (2 * rounds + 2) * NODES as u64,
        "writes": *written.count.borrow(),
        "reads": written.read.load(Ordering::Relaxed),
        "failed_requests": written.failed.load(Ordering::Relaxed),
    });
    println!("releases: {result}");
    assert_eq!(*written.held_up.lock().unwrap(), Vec::<String>::new());
    assert_eq!(*written.outdated.lock().unwrap(), Vec::<String>::new());
    assert_eq!((early_watcher.resets, late_watcher.resets), (0, 0), "a watch began again");
}
