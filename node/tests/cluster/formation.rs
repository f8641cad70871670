//! Nodes that start for the first time with one cluster file form exactly one cluster, in any order of
//! start, and also if some are late, killed or wiped meanwhile.

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use crate::support::{Home, PORT, Process, Seed, Site, all_connected, all_converged, json, seed};

const NODES: usize = 3;

/// Starts a node. One in four is killed during its first start and started again, half of these
/// without their data.
async fn start(home: &Home, random: &mut StdRng) -> Process {
    let node = home.start();
    if !random.random_ratio(1, 4) {
        return node;
    }
    if random.random() {
        node.wait_for_status("a cluster", |_| true).await;
    }
    node.kill();
    if random.random() {
        home.wipe();
    }
    home.start()
}

async fn round(random: &mut StdRng) {
    let site = Site::new();
    // Nodes found a cluster before the last one starts only if that is none of their seeds.
    let is_last_late = random.random_ratio(1, 2);
    let mut homes = if is_last_late { site.pair_and_newcomer("") } else { site.cluster("") };
    homes[..NODES - usize::from(is_last_late)].shuffle(random);
    let mut nodes = Vec::new();
    for (index, home) in homes.iter().enumerate() {
        if is_last_late && index == NODES - 1 {
            let early: Vec<&Process> = nodes.iter().collect();
            all_connected(&early).await;
            early[0].put("early", "1").await;
        }
        nodes.push(start(home, random).await);
    }
    let nodes: Vec<&Process> = nodes.iter().collect();
    all_connected(&nodes).await;
    nodes[0].put("a", "1").await;
    nodes[2].wait_for_value("a", "1").await;
    all_converged(&nodes).await;
    let early = nodes[0].text("early").await;
    for node in nodes {
        assert_eq!(node.text("early").await, early);
        // The former id of a wiped node counts as reachable until its failure is detected.
        node.wait_for_status("no further node", |status| {
            status.peers.iter().filter(|peer| peer.reachable).count() == NODES - 1
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_one_cluster_file_form_one_cluster() {
    let seed = Seed::choose();
    let rounds = seed::rounds(2);
    for index in 0..rounds {
        round(&mut seed.part(index)).await;
    }
    println!("formation: {rounds} rounds with {NODES} nodes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_seeds_do_not_respond_creates_no_cluster() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    // An empty label makes the name fail without a name server.
    let seeds = format!("seed_nodes: [\"{}:{PORT}\", \"nowhere..invalid:8080\"]\n", site.ip(9));
    let home = site.member(1, 1, &seeds);
    let node = home.start();
    // Logged after ten times the period that empty nodes wait for each other.
    node.logs(["not ready yet: waiting for the cluster"]).await;
    assert_eq!(node.status().await.unwrap().life, "unborn");
    assert!(!node.client().readyz().await.unwrap());
    assert!(node.client().put("a", json("1")).await.is_err());
}
