//! Small requests that concern much data take little memory, and free the disk while the node runs.

use std::fs;

use kvs_client::{BatchItem, Value};
use rand::RngExt as _;

use crate::support::{
    Home, Process, SMALL_FILES, Seed, Site, all_connected, all_converged, http, json, wait,
};

/// The number of values, and about their total size in MiB.
const COUNT: u64 = 160;

async fn fill(node: &Process, count: u64) {
    let (client, mut bytes) = (node.client(), vec![0_u8; 1_000_000]);
    Seed(1).part(0).fill(&mut bytes[..]);
    let value = Value::bytes("application/octet-stream", bytes);
    for number in 0..count {
        client.put(&format!("files/{number}"), value.clone()).await.unwrap();
    }
}

/// The most memory that the node has had, in MiB.
fn peak(node: &Process) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let kibibytes = status.split_once("VmHWM:").unwrap().1.split_whitespace().next().unwrap();
    kibibytes.parse::<u64>().unwrap() >> 10
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_that_replaces_large_values_takes_less_memory_than_they_have_on_each_node() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>("").each_ref().map(Home::start);
    let nodes = [&first, &second];
    all_connected(&nodes).await;
    fill(&first, COUNT).await;
    all_converged(&nodes).await;
    let before = nodes.map(peak);
    let item = |number| {
        let key = format!("files/{number}");
        if number < COUNT / 2 { BatchItem::delete(key) } else { BatchItem::put(key, json("1")) }
    };
    let results = first.client().batch((0..COUNT).map(item).collect()).await.unwrap();
    assert!(results.iter().all(|result| result.status < 300), "{results:?}");
    all_converged(&nodes).await;
    for (before, after) in before.into_iter().zip(nodes.map(peak)) {
        assert!(after < before + COUNT, "from {before} MiB to {after} MiB");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_space_of_deleted_values_returns_after_their_purge() {
    let home = Home::new("clustering_enabled: false\ntombstone_retention: 1s\n");
    let node = home.start_ready().await;
    fill(&node, 60).await;
    home.run(["rm", "-r", "files", "--yes"]);
    let has_shrunk = async || {
        let files = fs::read_dir(home.data().join("store")).unwrap().flatten();
        let bytes: u64 = files.filter_map(|file| Some(file.metadata().ok()?.len())).sum();
        // Less than an eighth of `write_buffer` is not worth a compaction.
        if bytes < 16 << 20 { Ok(()) } else { Err(format!("it has {bytes} bytes")) }
    };
    wait::until("the store shrinks", has_shrunk).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_aliases_of_a_small_file_take_little_memory() {
    let home = Home::new(SMALL_FILES);
    let node = home.start_ready().await;
    let doubled: Vec<_> = (1..30).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}]", n - 1)).collect();
    let file = format!("apiVersion: &a0 v1\n{}", doubled.join("\n"));
    let before = peak(&node);
    for query in ["from=yaml", "from=kubernetes", "name=a.yaml"] {
        let request = http().post(format!("{}/api/import?{query}", node.url())).body(file.clone());
        let answer = request.send().await.unwrap().text().await.unwrap();
        assert!(answer.contains("the aliases expand"), "{answer}");
    }
    assert!(peak(&node) < before + 40, "from {before} MiB to {} MiB", peak(&node));
}
