//! Nodes with old data: a volume restored from a snapshot, a cloned volume, and the two halves of a
//! cluster that removed each other. Deleted keys stay deleted, and a node keeps its store
//! before it starts over.

use std::fs;
use std::net::SocketAddr;

use kvs_client::{ClientError, ClusterStatus, WatchEvent};

use super::disks::until_not_ready;
use crate::support::{
    Home, PORT, Process, Site, all_connected, all_converged, import, json, kvs, problem, wait,
};

const KEYS: usize = 40;

fn key(folder: &str, index: usize) -> String {
    format!("{folder}/{index}")
}

/// Waits until all nodes have all writes up to now.
async fn all_replicated(nodes: &[&Process]) {
    nodes[0].put("now", "1").await;
    let now = nodes[0].get("now").await.unwrap().timestamp;
    for node in nodes {
        node.wait_for_status("that it has all writes", |status| status.held > now).await;
    }
}

/// Waits until all nodes have purged the tombstones of `count` of `before` records.
async fn all_purged(nodes: &[&Process], before: u64, count: usize) {
    let purged = |status: &ClusterStatus| {
        status.records.is_some_and(|records| records <= before - count as u64)
    };
    for node in nodes {
        node.wait_for_status("purged tombstones", purged).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_knows_which_deletes_were_purged_before_it_joined() {
    let site = Site::new();
    let homes = site.pair_and_newcomer("tombstone_retention: 1s\n");
    let (first, second) = (homes[0].start(), homes[1].start());
    all_connected(&[&first, &second]).await;
    let mut watch = first.client().watch("", None).await.unwrap();
    first.put("a", "1").await;
    watch.next().await.unwrap().unwrap();
    all_replicated(&[&first, &second]).await;
    let before = first.status().await.unwrap().records.unwrap();
    first.delete("a").await;
    all_purged(&[&first, &second], before, 1).await;
    // While a member is away, no later purge tells the new one.
    second.stop().await;
    for _start in 0..2 {
        let third = homes[2].start();
        third.wait_until_ready().await;
        let mut watch = third.client().watch("", watch.cursor()).await.unwrap();
        assert!(matches!(watch.next().await, Some(Ok(WatchEvent::Reset(_)))));
        third.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_volume_restored_from_a_snapshot_revives_no_deleted_key_and_its_own_writes_are_exported()
{
    let site = Site::new();
    let homes = site.cluster::<3>("tombstone_retention: 1s\n");
    let [first, second, third] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    for index in 0..KEYS {
        first.put(&key("thing", index), &index.to_string()).await;
    }
    all_replicated(&[&first, &second, &third]).await;
    let id = third.status().await.unwrap().node;
    third.stop().await;
    // The snapshot accepts writes of its own before it is restored.
    let elsewhere = SocketAddr::new(site.ip(9), PORT);
    let snapshot = homes[2].copied("snapshot", elsewhere);
    let third = homes[2].start();
    let isolated = snapshot.with_settings("seed_nodes: []\nserve_while_syncing: true\n").start();
    isolated.wait_until_writable("only here").await;
    isolated.put(&key("thing", KEYS - 1), "\"changed\"").await;
    isolated.stop().await;

    all_connected(&[&first, &second, &third]).await;
    let before = first.status().await.unwrap().records.unwrap();
    for index in 0..KEYS / 2 {
        second.delete(&key("thing", index)).await;
    }
    all_purged(&[&first, &second, &third], before, KEYS / 2).await;
    third.stop().await;

    homes[2].restore(&snapshot);
    let third = homes[2].start();
    third.logs(["this node missed deletes"]).await;
    third.logs(["writes that other nodes may lack were exported"]).await;
    third.logs(["synced with all reachable members"]).await;
    all_connected(&[&first, &second, &third]).await;
    all_converged(&[&first, &second, &third]).await;
    for node in [&first, &second, &third] {
        for index in 0..KEYS / 2 {
            assert_eq!(node.text(&key("thing", index)).await, None, "a deleted key is back");
        }
        assert_eq!(node.text("only here").await, None);
        node.wait_for_value(&key("thing", KEYS - 1), &(KEYS - 1).to_string()).await;
    }
    assert_eq!(third.status().await.unwrap().node, id, "the node keeps its id");

    let files = homes[2].rescue_files();
    assert_eq!(files.len(), 1, "{files:?}");
    let text = fs::read_to_string(&files[0]).unwrap();
    assert_eq!(text.lines().count(), 2, "{text}");
    import(&files[0], &first);
    for node in [&first, &second, &third] {
        node.wait_for_value("only here", "1").await;
        node.wait_for_value(&key("thing", KEYS - 1), "\"changed\"").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_volume_without_writes_of_its_own_is_kept_and_merging_it_revives_no_deleted_key()
{
    let site = Site::new();
    let homes = site.cluster::<2>("tombstone_retention: 1s\n");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    for index in 0..KEYS {
        first.put(&key("thing", index), &index.to_string()).await;
    }
    all_replicated(&[&first, &second]).await;
    // The snapshot has no proof that the other node has these two.
    for (index, (writer, other)) in (0..).zip([(&first, &second), (&second, &first)]) {
        writer.put(&key("thing", index), "true").await;
        other.wait_for_value(&key("thing", index), "true").await;
    }
    second.stop().await;
    let snapshot = homes[1].copied("snapshot", SocketAddr::new(site.ip(9), PORT));
    let second = homes[1].start();
    all_connected(&[&first, &second]).await;
    for index in 0..KEYS {
        first.delete(&key("thing", index)).await;
    }
    let few = |status: &ClusterStatus| status.records.is_some_and(|records| records < 10);
    first.wait_for_status("purged tombstones", few).await;
    second.wait_for_status("purged tombstones", few).await;
    second.kill();
    homes[1].restore(&snapshot);
    let second = homes[1].start();
    second.logs(["this node missed deletes"]).await;
    second.logs(["the old store is kept as a backup"]).await;
    all_connected(&[&first, &second]).await;
    all_converged(&[&first, &second]).await;
    assert!(
        homes[1]
            .run(["cluster", "merge"])
            .contains(&format!("0 added, 0 replaced, 0 deleted, {KEYS} kept"))
    );
    for index in 0..KEYS {
        assert_eq!(second.text(&key("thing", index)).await, None, "a deleted key is back");
    }
}

async fn refuses_writes_as_duplicate(node: &Process) {
    let refused = async || {
        let written = node.client().put("duplicate", json("1")).await;
        (problem(written)? == (503, "twin".to_owned())).then_some(())
    };
    wait::until(&format!("{} refuses writes", node.address()), refused).await;
    let named = |twin: &String| twin.starts_with("the process with peer address ");
    node.wait_for_status("the duplicate", |status| status.twin.as_ref().is_some_and(named)).await;
    node.logs(["another process runs with this node's id"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn both_processes_of_a_cloned_volume_refuse_writes_until_one_is_stopped() {
    let site = Site::new();
    let homes = site.cluster::<3>("");
    let [first, second, third] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    first.put("before", "1").await;
    third.wait_for_value("before", "1").await;
    third.stop().await;
    let clone = homes[2].copied("clone", SocketAddr::new(site.ip(7), PORT));
    let (third, clone) = (homes[2].start(), clone.start());
    refuses_writes_as_duplicate(&third).await;
    refuses_writes_as_duplicate(&clone).await;
    // Load balancers use the other nodes, which accept writes.
    for (duplicate, other) in [(&third, &first), (&clone, &second)] {
        until_not_ready(duplicate).await;
        assert!(other.client().readyz().await.unwrap(), "{}", other.address());
    }
    first.put("meanwhile", "1").await;
    second.wait_for_value("meanwhile", "1").await;

    clone.kill();
    third.wait_until_writable("after").await;
    assert!(third.client().readyz().await.unwrap());
    first.wait_for_value("after", "1").await;
    all_converged(&[&first, &second, &third]).await;
}

/// The remedy that the log names.
#[tokio::test(flavor = "multi_thread")]
async fn a_cloned_volume_becomes_a_new_member_by_reset_identity() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    first.put("before", "1").await;
    all_converged(&[&first, &second]).await;
    second.stop().await;
    let clone = homes[1].copied("clone", SocketAddr::new(site.ip(7), PORT));
    let second = homes[1].start();
    all_connected(&[&first, &second]).await;

    let isolated = clone.with_settings("seed_nodes: []\nserve_while_syncing: true\n").start();
    isolated.wait_until_writable("only here").await;
    isolated.stop().await;

    let config = clone.write_config();
    let mut reset = kvs();
    reset.args(["cluster", "rejoin", "--yes"]).arg(config).current_dir(clone.folder());
    let reset = reset.output().unwrap();
    assert!(reset.status.success(), "{reset:?}");
    let third = clone.start();
    all_connected(&[&first, &second, &third]).await;
    assert_eq!(clone.rescue_files().len(), 1, "the write that only the clone has is exported");
    all_converged(&[&first, &second, &third]).await;
    assert_eq!(third.text("before").await.as_deref(), Some("1"));
    assert_eq!(third.text("only here").await, None);
    let ids = [&first, &second, &third].map(async |node| node.status().await.unwrap().node);
    let ids = futures_util::future::join_all(ids).await;
    assert!(ids[0] != ids[1] && ids[1] != ids[2] && ids[0] != ids[2], "{ids:?}");
    second.put("after", "1").await;
    third.wait_for_value("after", "1").await;
}

/// Removes members as soon as `node` accepts it: not while it still reaches them.
async fn remove(node: &Process, members: [&str; 2]) {
    for member in members {
        let removed = async || match node.client().forget(member).await {
            Ok(status) => Some(status),
            Err(ClientError::Problem(problem)) => {
                assert!(problem.kind.ends_with("member-kept"), "{problem}");
                None
            }
            Err(error) => panic!("{error}"),
        };
        wait::until(&format!("{} removes {member}", node.address()), removed).await;
    }
}

/// Runs one half of a cluster: it removes the other half, deletes a folder, purges the tombstones and
/// writes a key.
async fn run_half(nodes: [&Process; 2], others: [&str; 2], half: &str) {
    all_connected(&nodes).await;
    remove(nodes[0], others).await;
    let before = nodes[0].status().await.unwrap().records.unwrap();
    for index in 0..KEYS {
        nodes[0].delete(&key(half, index)).await;
    }
    all_purged(&nodes, before, KEYS).await;
    nodes[1].put(&format!("written by/{half}"), "1").await;
    nodes[0].wait_for_value(&format!("written by/{half}"), "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_split_brain_both_halves_keep_their_data_and_one_is_merged_into_the_other() {
    let site = Site::new();
    let homes = site.cluster::<4>("tombstone_retention: 1s\n");
    let nodes = homes.each_ref().map(Home::start);
    all_connected(&nodes.each_ref()).await;
    for half in ["left", "right"] {
        for index in 0..KEYS {
            nodes[0].put(&key(half, index), "1").await;
        }
    }
    all_replicated(&nodes.each_ref()).await;
    let [first, second, third, fourth] = nodes;
    third.stop().await;
    fourth.stop().await;
    run_half([&first, &second], ["node3", "node4"], "left").await;
    first.stop().await;
    second.stop().await;

    let seeds = format!("seed_nodes: [\"{}:8080\", \"{}:8080\"]\n", site.ip(3), site.ip(4));
    let [third, fourth] = [2, 3].map(|index: usize| homes[index].with_settings(&seeds).start());
    run_half([&third, &fourth], ["node1", "node2"], "right").await;
    third.stop().await;
    fourth.stop().await;

    let nodes = homes.each_ref().map(Home::start);
    for (node, half) in nodes.iter().zip(["left", "left", "right", "right"]) {
        let sees_other_half = |status: &ClusterStatus| {
            status.life == "serving"
                && status.peers.iter().filter(|peer| peer.founded_apart).count() == 2
        };
        node.wait_for_status("the other half", sees_other_half).await;
        node.wait_for_value(&format!("written by/{half}"), "1").await;
    }
    for home in &homes[2..] {
        home.run(["cluster", "rejoin", "--yes"]);
    }
    homes[3].run(["cluster", "merge"]);
    for node in &nodes {
        node.wait_for_value("written by/right", "1").await;
        for index in 0..KEYS {
            assert_eq!(node.text(&key("left", index)).await, None, "a deleted key is back");
        }
    }
}
