//! Clients of Consul in a cluster: they can use any node.

use kvs_client::ClusterStatus;
use reqwest::Response;
use tokio::time::timeout;

use crate::support::{
    DEADLINE, Home, PartitionedSite, Process, Site, all_connected, all_converged, wait,
};

pub(crate) async fn get(node: &Process, path: &str) -> Response {
    reqwest::get(format!("{}/v1/kv/{path}", node.url())).await.unwrap()
}

pub(crate) async fn put(node: &Process, path: &str, value: &str) -> u16 {
    let request = reqwest::Client::new().put(format!("{}/v1/kv/{path}", node.url()));
    request.body(value.to_owned()).send().await.unwrap().status().as_u16()
}

async fn delete(node: &Process, path: &str) {
    let request = reqwest::Client::new().delete(format!("{}/v1/kv/{path}", node.url()));
    assert_eq!(request.send().await.unwrap().text().await.unwrap(), "true");
}

pub(crate) fn index(response: &Response) -> u64 {
    response.headers()["x-consul-index"].to_str().unwrap().parse().unwrap()
}

/// Index and body of several requests, which must be the same on all nodes.
async fn on_all(nodes: &[&Process]) -> Vec<(u64, String)> {
    let mut answers = Vec::new();
    for node in nodes {
        let mut found = Vec::new();
        for path in ["?recurse", "a?recurse", "a/1", "a/2", "b"] {
            let response = get(node, path).await;
            found.push((index(&response), response.text().await.unwrap()));
        }
        answers.push(found);
    }
    answers.dedup();
    assert_eq!(answers.len(), 1, "{answers:?}");
    answers.remove(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_has_the_same_index_after_restarts_and_purges_too() {
    let site = Site::new();
    let homes = site.cluster::<3>("tombstone_retention: 1s\n");
    let nodes = homes.each_ref().map(Home::start);
    all_connected(&nodes.each_ref()).await;
    for (at, path) in ["a/1?flags=3304740253564472344", "a/2", "b", "a/3"].into_iter().enumerate() {
        assert_eq!(put(&nodes[at % 3], path, "hi").await, 200);
    }
    all_converged(&nodes.each_ref()).await;
    delete(&nodes[1], "a/2").await;
    delete(&nodes[2], "a/3").await;
    all_converged(&nodes.each_ref()).await;
    let before = on_all(&nodes.each_ref()).await;
    assert!(before[0].1.contains("\"Flags\":3304740253564472344"), "{}", before[0].1);

    for node in &nodes {
        node.wait_for_status("no tombstones", |status| status.dead_waiting == 0).await;
    }
    let [first, second, third] = nodes;
    second.stop().await;
    let second = homes[1].start();
    let nodes = [&first, &second, &third];
    all_connected(&nodes).await;
    assert_eq!(on_all(&nodes).await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watcher_can_change_nodes_and_learns_of_writes_on_others() {
    let site = Site::new();
    let nodes = site.cluster::<3>("").map(|home| home.start());
    all_connected(&nodes.each_ref()).await;
    let mut known = 1;
    for round in 0..30_usize {
        let (writer, reader) = (&nodes[round % 3], &nodes[(round + 1 + round / 3 % 2) % 3]);
        let value = format!("round {round}");
        let watching = async {
            while get(reader, "a/b?raw").await.text().await.unwrap() != value {
                let found = get(reader, &format!("a?recurse&index={known}")).await;
                // After an index that went down, a client starts again.
                known = Some(index(&found)).filter(|next| *next >= known).unwrap_or_default();
            }
        };
        let (watched, written) =
            tokio::join!(timeout(DEADLINE, watching), put(writer, "a/b", &value));
        assert_eq!((watched, written), (Ok(()), 200), "round {round}");
    }
    assert_eq!(put(&nodes[0], "a/b?cas=0", "1").await, 501);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn a_node_that_is_cut_off_does_not_show_old_content_as_new() {
    let site = PartitionedSite::new("");
    let nodes = site.start();
    all_connected(&nodes.each_ref()).await;
    assert_eq!(put(&nodes[0], "a", "1").await, 200);
    all_converged(&nodes.each_ref()).await;
    site.network.isolate(3);
    let before = index(&get(&nodes[0], "a").await);
    let mut newer = before;
    // An index has a precision of a second.
    while newer >> 23 == before >> 23 {
        assert_eq!(put(&nodes[0], "a", "2").await, 200);
        newer = index(&get(&nodes[0], "a").await);
    }
    // At first, it still waits for members that it takes for reachable.
    wait::until("the cut off node refuses", async || {
        let refused = get(&nodes[2], &format!("a?index={newer}")).await;
        (refused.status() == 500).then_some(())
    })
    .await;
    assert_eq!(get(&nodes[2], "a?raw").await.text().await.unwrap(), "1");
    site.network.heal();
    all_connected(&nodes.each_ref()).await;
    all_converged(&nodes.each_ref()).await;
    assert_eq!(index(&get(&nodes[2], "a").await), newer);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_cut_off_answers_a_client_whose_newest_value_it_has_purged() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>("tombstone_retention: 1s\n").map(|home| home.start());
    all_connected(&[&first, &second]).await;
    assert_eq!(put(&first, "a", "1").await, 200);
    let known = index(&get(&first, "a").await);
    delete(&first, "a").await;
    first.wait_for_status("no tombstones", |status| status.dead_waiting == 0).await;
    second.kill();
    let is_alone = |status: &ClusterStatus| status.peers.iter().all(|peer| !peer.reachable);
    first.wait_for_status("no reachable peer", is_alone).await;
    assert_eq!(get(&first, &format!("a?index={known}")).await.status(), 404);
}

/// Traefik and Spring wait for changes, and then read everything again: through a balancer, perhaps from another node.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn a_client_is_woken_again_when_the_node_that_it_reads_has_the_change_too() {
    let site = PartitionedSite::new("");
    let nodes = site.start();
    let [first, _, third] = &nodes;
    let next = async |known: u64| {
        let path = format!("a?recurse&wait=5m&index={known}");
        index(&timeout(DEADLINE, get(first, &path)).await.expect("no change"))
    };
    let read = async || get(third, "a/1?raw").await.text().await.unwrap();
    all_connected(&nodes.each_ref()).await;
    assert_eq!(put(first, "a/1", "old").await, 200);
    all_converged(&nodes.each_ref()).await;
    let before = next(0).await;

    site.network.isolate(3);
    assert_eq!(put(first, "a/1", "new").await, 200);
    let changed = next(before).await;
    assert_eq!(read().await, "old");
    site.network.heal();
    let everywhere = next(changed).await;
    assert_eq!(read().await, "new");
    // With this index, a client can go on at any node.
    assert_eq!(everywhere, index(&get(third, "a?recurse").await));
}
