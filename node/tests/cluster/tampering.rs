//! Peers detect a node that rewrites its audit log, by the signed heads that they keep of it.

use std::path::Path;

use kvs_client::{AuditOptions, Client};
use kvs_core::Timestamp;
use kvs_core::UnixMillis;
use kvs_core::audit::{Entry, SignedTreeHead, TreeHead};
use kvs_core::engine::{Cause, StartOver};
use kvs_storage::{
    audit_log::{Appender, EntryContent, LogReader, NodeKey, ResumePoint, layout},
    local,
    store::{Batch, Column, Flush, Read as _, RocksOptions, RocksStore, Store as _},
};

use crate::support::{Home, Process, Site, all_connected, all_converged, kvs, wait};

const SETTINGS: &str = "tamper_logging_enabled: true\naudit_segment: 256\n";

const OFF: &str = "tamper_logging_enabled: false\n";

/// Waits until `node` has saved a head of `peer`'s log with at least `size` entries.
async fn saved_head(node: &Process, peer: uuid::Uuid, size: u64) {
    let client = node.client();
    let what = format!("{} has a head of {peer} with {size} entries", node.address());
    wait::until(&what, async || {
        let head = client.audit_head(None).await.ok()?;
        head.peers.iter().find(|head| head.node == peer && head.size >= size).map(drop)
    })
    .await;
}

/// Waits until a node reports that `peer` rewrote its log, and returns the reason.
async fn reports_rewrite(client: &Client, peer: uuid::Uuid) -> String {
    wait::until("the rewrite is reported", async || {
        let head = client.audit_head(None).await.ok()?;
        head.peers.into_iter().find(|head| head.node == peer)?.rewritten
    })
    .await
}

fn open(data_dir: &Path) -> RocksStore {
    RocksStore::open(data_dir, &RocksOptions::SMALL).unwrap()
}

/// Changes the time of entry `changed` and signs the rewritten log with the node's own key, as an attacker with access
/// to the machine could.
fn rewrite(data_dir: &Path, changed: u64) {
    let store = open(data_dir);
    let log = LogReader::open(&store, data_dir).unwrap();
    let entries: Vec<Entry> =
        (0..log.sizes().size).map(|at| log.entry(at).unwrap().unwrap()).collect();
    let (mut appender, mut batch) = (Appender::default(), Batch::default());
    for Entry { sequence, time, event, subject, key, outcome, .. } in entries {
        let time = UnixMillis(if sequence == changed { time.0 - 1 } else { time.0 });
        appender.append(&mut batch, time, EntryContent { event, subject, key, outcome });
    }
    appender.finish(&mut batch);
    store.write(&batch, Flush::Synced).unwrap();
    let end = ResumePoint::read(&store, layout::END).unwrap();
    let head = store.get(Column::Local, layout::HEAD).unwrap().unwrap();
    let head = serde_json::from_slice::<SignedTreeHead>(&head).unwrap().head;
    let head = TreeHead { root: end.frontier.root(), size: end.size(), ..head };
    let signed = NodeKey::open(&store).unwrap().sign(head);
    let mut batch = Batch::default();
    batch.put(Column::Local, layout::HEAD, &serde_json::to_vec(&signed).unwrap());
    store.write(&batch, Flush::Synced).unwrap();
}

/// Restarts a node with an empty store, as after it missed purged tombstones. It bootstraps from the others.
async fn reset(node: Process, home: &Home) -> Process {
    node.stop().await;
    let start_over = StartOver::new(Cause::Stale, Timestamp::MAX);
    local::start_over::schedule(&open(&home.data()), &start_over).unwrap();
    let node = home.start();
    node.wait_until_ready().await;
    node
}

/// Runs `kvs audit verify`. Returns whether the log is intact, and the output.
fn verify(data_dir: &Path, heads: Option<&Path>) -> (bool, String) {
    let mut command = kvs();
    command.args(["audit", "verify"]).arg(data_dir);
    if let Some(heads) = heads {
        command.arg("--heads").arg(heads);
    }
    let output = command.output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8(text).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_detect_a_rewritten_log() {
    let site = Site::new();
    let homes = site.cluster::<3>(SETTINGS);
    let [first, second, third] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    third.fill("mine", 100, |at| at.to_string()).await;
    all_converged(&[&first, &second, &third]).await;
    let rewriter = third.status().await.unwrap().node;
    for node in [&first, &second] {
        saved_head(node, rewriter, 100).await;
    }
    third.stop().await;
    rewrite(&homes[2].data(), 50);
    assert!(verify(&homes[2].data(), None).0, "alone, the log is consistent and signed");

    let third = homes[2].start();
    third.wait_until_ready().await;
    for node in [&first, &second] {
        let why = reports_rewrite(&node.client(), rewriter).await;
        assert!(why.contains("cannot prove") || why.contains("other entries"), "{why}");
        let metrics = node.metrics().await;
        assert!(metrics.contains(r#"kvs_audit_peers{state="rewritten"} 1"#), "{metrics}");
        node.logs(["ERROR", "a node rewrote its audit log"]).await;
    }
    // The node still serves, and reports no other node.
    third.put("still", "1").await;
    let others = third.client().audit_head(None).await.unwrap().peers;
    assert!(others.iter().all(|peer| peer.rewritten.is_none()), "{others:?}");
    for node in [first, second, third] {
        node.stop().await;
    }
    let (intact, output) = verify(&homes[2].data(), Some(&homes[0].data()));
    assert!(!intact && output.contains("are not those that the node signed"), "{output}");
    let (intact, output) = verify(&homes[1].data(), Some(&homes[0].data()));
    assert!(intact && output.contains("is unchanged"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_acknowledgement_ends_the_alarms_of_all_nodes_until_the_next_rewrite() {
    let site = Site::new();
    let homes = site.cluster::<3>(SETTINGS);
    let [first, second, third] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    third.fill("mine", 100, |at| at.to_string()).await;
    let rewriter = third.status().await.unwrap().node;
    for node in [&first, &second] {
        saved_head(node, rewriter, 100).await;
    }
    let acknowledge = |at: &Process| {
        let arguments = ["audit", "acknowledge", &rewriter.to_string(), "--server", &at.url()];
        kvs().args(arguments).output().unwrap().status.success()
    };
    assert!(!acknowledge(&first), "there is no alarm yet");
    // This node learns of the rewrite and of its acknowledgement together.
    second.stop().await;
    third.stop().await;
    rewrite(&homes[2].data(), 50);
    let third = homes[2].start();
    reports_rewrite(&first.client(), rewriter).await;
    assert!(acknowledge(&first));
    assert!(first.metrics().await.contains(r#"kvs_audit_peers{state="rewritten"} 0"#));

    let second = homes[1].start();
    all_connected(&[&first, &second, &third]).await;
    third.fill("more", 100, |at| at.to_string()).await;
    for node in [&first, &second] {
        saved_head(node, rewriter, 200).await;
        let peers = node.client().audit_head(None).await.unwrap().peers;
        assert!(peers.iter().all(|peer| peer.rewritten.is_none()), "{peers:?}");
        let head = kvs().args(["audit", "head", "--server", &node.url()]).output().unwrap();
        assert!(String::from_utf8(head.stdout).unwrap().contains(", acknowledged "));
        wait::until("the acknowledgement is in the log", async || {
            let page = node.client().audit(&AuditOptions::default()).await.unwrap();
            page.entries.iter().any(|entry| entry.event == "admin" && entry.outcome == "done")
        })
        .await;
    }

    for node in [first, third] {
        node.stop().await;
    }
    assert!(!verify(&homes[2].data(), Some(&homes[0].data())).0, "the evidence is kept");
    // The head that was accepted does not cover this entry.
    rewrite(&homes[2].data(), 180);
    let [first, _third] = [0, 2].map(|at| homes[at].start());
    for node in [&first, &second] {
        reports_rewrite(&node.client(), rewriter).await;
        assert_eq!(node.client().acknowledged_rewrites().await.unwrap().len(), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_stops_sending_its_head_is_reported_as_silent() {
    let site = Site::new();
    let homes = site.cluster::<2>(SETTINGS);
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    let name = second.status().await.unwrap().node;
    second.fill("a", 10, |at| at.to_string()).await;
    saved_head(&first, name, 10).await;
    second.stop().await;
    let second = homes[1].with_settings(OFF).start();
    second.wait_until_ready().await;
    wait::until("the silence is reported", async || {
        let head = first.client().audit_head(None).await.ok()?;
        head.peers.iter().find(|peer| peer.node == name)?.silent_since
    })
    .await;
    let metrics = first.metrics().await;
    assert!(metrics.contains(r#"kvs_audit_peers{state="silent"} 1"#), "{metrics}");
    first.logs(["WARN", "cannot be checked any more", "it keeps no audit log"]).await;
    for node in [first, second] {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn kills_resets_and_archiving_are_not_reported_as_rewrites() {
    let site = Site::new();
    let homes = site.cluster::<2>(SETTINGS);
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    let name = second.status().await.unwrap().node;
    second.fill("a", 700, |at| at.to_string()).await;
    saved_head(&first, name, 700).await;
    let mut second = second;
    for round in 0..3 {
        second.fill(&format!("b{round}"), 50, |at| at.to_string()).await;
        second.kill();
        second = homes[1].start();
        second.wait_until_ready().await;
    }
    second.fill("c", 10, |at| at.to_string()).await;
    saved_head(&first, name, 860).await;
    let second = reset(second, &homes[1]).await;
    all_connected(&[&first, &second]).await;
    all_converged(&[&first, &second]).await;
    assert_eq!(second.status().await.unwrap().node, name, "the same node as before");
    second.wait_for_value("a/000000", "0").await;
    second.fill("d", 40, |at| at.to_string()).await;
    saved_head(&first, name, 900).await;
    for (node, home) in [(first, &homes[0]), (second, &homes[1])] {
        let peers = node.client().audit_head(None).await.unwrap().peers;
        assert!(peers.iter().all(|peer| peer.rewritten.is_none()), "{peers:?}");
        node.stop().await;
        let (intact, output) = verify(&home.data(), None);
        assert!(intact, "{output}");
    }
}
