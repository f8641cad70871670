//! Conflicts are listed whichever nodes remain, and no large record stops replication.

use kvs_client::{PageOptions, Value};

use crate::support::{Home, Process, Site, all_connected, all_converged, json, wait};

/// The largest values that can be configured, stored as they are.
const LARGE: &str = "limits: {value_size: 64MiB, batch_size: 128MiB, answer_size: 128MiB}
queue_size: 256MiB
compression_enabled: false
";
const SERVES_ALONE: &str = "serve_while_syncing: true\n";

async fn put_bytes(node: &Process, key: &str, mebibytes: usize) {
    let value = Value::bytes("application/octet-stream", vec![7; mebibytes << 20]);
    node.client().put(key, value).await.unwrap();
}

async fn start_alone(home: &Home) -> Process {
    let node = home.start();
    node.wait_until_writable(&format!("up/{}", home.address())).await;
    node
}

/// The value that lost the only conflict of a key.
async fn lost_value(node: &Process, key: &str) -> Value {
    let listed =
        async || node.client().conflicts(key, &PageOptions::default()).await.ok()?.items.pop();
    wait::until("the conflict is listed", listed).await.lost.value().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_is_listed_although_the_node_of_the_losing_write_is_gone() {
    let site = Site::new();
    let homes = site.cluster::<3>(SERVES_ALONE);
    let [first, second, third] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    all_converged(&[&first, &second, &third]).await;
    third.kill();
    let client = first.client().with_acks("2");
    wait::until("two nodes have it", async || client.put("order", json("1")).await.ok()).await;
    first.kill();
    second.kill();
    let third = start_alone(&homes[2]).await;
    third.put("order", "3").await;
    let second = homes[1].start();
    for node in [&second, &third] {
        assert_eq!(lost_value(node, "order").await.as_bytes(), b"1");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_conflict_of_the_largest_value_is_replicated_and_so_are_later_writes() {
    let site = Site::new();
    let homes = site.cluster::<2>(&format!("{LARGE}{SERVES_ALONE}"));
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    all_converged(&[&first, &second]).await;
    second.kill();
    put_bytes(&first, "big", 64).await;
    first.kill();
    let second = start_alone(&homes[1]).await;
    second.put("big", "1").await;
    let first = homes[0].start();
    first.wait_until_ready().await;
    first.wait_for_value("big", "1").await;
    first.put("later", "1").await;
    all_converged(&[&first, &second]).await;
    assert_eq!(lost_value(&second, "big").await.as_bytes().len(), 64 << 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_copies_a_key_whose_history_is_larger_than_a_message() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    let first = site.home(1, &format!("cluster_file: ../cluster.kvs\n{LARGE}")).start();
    first.wait_until_ready().await;
    for _ in 0..4 {
        put_bytes(&first, "big", 24).await;
    }
    first.put("big", "1").await;
    let second = site.member(2, 1, LARGE).start();
    second.wait_until_ready().await;
    second.wait_for_value("big", "1").await;
    all_converged(&[&first, &second]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_values_of_conflicts_count_against_the_limit_of_a_page_of_changes() {
    let site = Site::new();
    let homes = site.cluster::<2>(&format!("{SERVES_ALONE}limits: {{scan_keys: 100}}\n"));
    let nodes = homes.each_ref().map(Home::start);
    all_connected(&nodes.each_ref()).await;
    all_converged(&nodes.each_ref()).await;
    drop(nodes);
    for (home, digit) in homes.iter().zip(["1", "2"]) {
        start_alone(home).await.fill("large", 3, |_| digit.repeat(100 << 10)).await;
    }
    let nodes = homes.each_ref().map(Home::start);
    for number in 0..3 {
        lost_value(&nodes[0], &format!("large/{number:06}")).await;
    }
    let (mut pages, mut after) = (0, Some(String::new()));
    while let Some(cursor) = after {
        let page = nodes[0].fetch(&format!("/kv/large/_changes?since=0{cursor}")).await.unwrap();
        let page: serde_json::Value = serde_json::from_slice(&page).unwrap();
        pages += 1;
        after = page["next"].as_str().map(|next| format!("&after={next}"));
    }
    assert!(pages >= 3, "{pages} pages for three conflicts that each fill one");
}
