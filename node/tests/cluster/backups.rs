//! Backups of a cluster, restored into clusters of other sizes.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_client::WatchEvent;
use serde_json::Value;

use crate::support::{Home, Process, Site, all_connected, all_converged, all_ready, kvs, wait};

/// Keys that are written to each node before the backup.
const KEYS: usize = 300;
/// Minimum number of keys written during a step under load.
const MIN_LOAD: usize = 50;

/// Writes one key after another while `step` runs. Returns its output and the number of keys.
async fn under_load<T>(node: &Process, folder: &str, step: impl Future<Output = T>) -> (T, usize) {
    let finished = AtomicBool::new(false);
    let writing = async {
        let mut count = 0;
        while count < MIN_LOAD || !finished.load(Ordering::Relaxed) {
            node.put(&format!("{folder}/{count:06}"), &count.to_string()).await;
            count += 1;
        }
        count
    };
    let stepping = async {
        let output = step.await;
        finished.store(true, Ordering::Relaxed);
        output
    };
    tokio::join!(stepping, writing)
}

/// Returns the path of the new backup.
async fn back_up(node: &Process, home: &Home) -> PathBuf {
    let client = node.client();
    let name = client.create_backup().await.unwrap().name;
    let completed = async || {
        let status = client.backup_status().await.unwrap();
        assert_eq!(status.failed, 0, "{status:?}");
        status.last_success.filter(|last| last.name == name)
    };
    wait::until("the backup is complete", completed).await;
    home.data().join(format!("backups/{name}.tar.zst"))
}

/// Backs up one of three nodes, while two of them are written to.
async fn backup_of_three(site: &Site) -> PathBuf {
    let homes = site.cluster::<3>("");
    let nodes = homes.each_ref().map(Home::start);
    let [first, second, third] = &nodes;
    all_connected(&[first, second, third]).await;
    for (at, node) in nodes.iter().enumerate() {
        node.fill(&format!("node{at}"), KEYS, |at| at.to_string()).await;
    }
    third.wait_for_value("node0/000007", "7").await;
    third.delete("node0/000007").await;
    all_converged(&[first, second, third]).await;
    let backup = Box::pin(under_load(second, "second", back_up(first, &homes[0])));
    let ((file, _), _) = Box::pin(under_load(first, "first", backup)).await;
    file
}

/// Returns the number of restored records and the path of the cluster file.
pub(super) fn restore(file: &Path, home: &Home, cluster: Option<&Path>) -> (u64, PathBuf) {
    let mut command = kvs();
    command.args(["backup", "restore", "--json"]).arg(file).arg("--data-dir").arg(home.data());
    if let Some(cluster) = cluster {
        command.arg("--cluster").arg(cluster);
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    (report["records"].as_u64().unwrap(), home.data().join("cluster.kvs"))
}

fn export(node: &Process) -> Vec<String> {
    let output = kvs().args(["export", "--server", &node.url()]).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(str::to_owned).collect()
}

/// Restores a backup into a cluster of `N` nodes, and writes while the others join.
async fn restored_into<const N: usize>(file: &Path, cluster: Option<&Path>) {
    let site = Site::new();
    let homes = site.members::<N>("");
    let (records, cluster_file) = restore(file, &homes[0], cluster);
    fs::copy(cluster_file, site.path("cluster.kvs")).unwrap();
    let first = homes[0].start();
    all_ready(&[&first]).await;
    let joining = async {
        let others: Vec<Process> = homes[1..].iter().map(Home::start).collect();
        let nodes: Vec<&Process> = [&first].into_iter().chain(&others).collect();
        all_connected(&nodes).await;
        others
    };
    let (others, load) = under_load(&first, "load", joining).await;
    let nodes: Vec<&Process> = [&first].into_iter().chain(&others).collect();
    all_converged(&nodes).await;
    // Each node that joined has a membership record.
    let expected = records + (load + N - 1) as u64;
    let lines = export(&first);
    assert!(lines.len() >= 3 * KEYS - 1 + load, "{} lines", lines.len());
    for node in nodes {
        assert_eq!(node.status().await.unwrap().records, Some(expected));
        assert_eq!(export(node), lines);
        for (key, text) in [("node0/000000", "0"), ("node1/000123", "123"), ("node2/000299", "299")]
        {
            assert_eq!(node.text(key).await.as_deref(), Some(text), "{key}");
        }
        assert_eq!(node.text("node0/000007").await, None, "a deleted key came back");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_made_under_load_is_restored_into_clusters_of_one_three_and_five_nodes() {
    let site = Site::new();
    let file = backup_of_three(&site).await;
    restored_into::<1>(&file, None).await;
    restored_into::<3>(&file, Some(&site.path("cluster.kvs"))).await;
    restored_into::<5>(&file, None).await;
}

/// What a reader saw after the backup is gone, and the reader must learn that.
#[tokio::test(flavor = "multi_thread")]
async fn a_watch_starts_over_in_a_cluster_that_was_restored_from_a_backup() {
    let site = Site::new();
    let cluster_file = site.cluster_file("cluster.kvs");
    let home = site.home(1, "cluster_file: ../cluster.kvs\n");
    let node = home.start();
    node.wait_until_ready().await;
    node.put("a", "1").await;
    let file = back_up(&node, &home).await;
    let mut watch = node.client().watch("", None).await.unwrap();
    node.put("a", "2").await;
    watch.next().await.unwrap().unwrap();
    node.stop().await;
    let home = site.home(2, "cluster_file: ../cluster.kvs\n");
    restore(&file, &home, Some(&cluster_file));
    let node = home.start();
    node.wait_until_ready().await;
    let mut watch = node.client().watch("", watch.cursor()).await.unwrap();
    assert!(matches!(watch.next().await, Some(Ok(WatchEvent::Reset(_)))));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_brings_back_no_erased_value_whose_delete_was_purged() {
    let site = Site::new();
    let settings = "clustering_enabled: false\ntombstone_retention: 1s\n";
    let [other, home] = [1, 2].map(|number| site.home(number, settings));
    let source = other.start_ready().await;
    source.put("password", "1").await;
    let file = back_up(&source, &other).await;
    let node = home.start_ready().await;
    node.put("password", "1").await;
    node.delete("password").await;
    home.run(["erase", "password", "--yes"]);
    let is_purged =
        async || node.client().get("password").await.unwrap_err().to_string().contains("never");
    wait::until("the delete is purged", is_purged).await;
    let merged = home.run(["cluster", "merge", file.to_str().unwrap()]);
    assert!(merged.contains("keep key password: it was erased here"), "{merged}");
}
