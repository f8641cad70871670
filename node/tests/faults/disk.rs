//! A full disk: writes get 507, reads still work, nothing is lost, and writes succeed again as soon as there is space.

mod audit;
mod deletes;
mod store;

use std::process::Command;

use kvs_client::{BatchItem, BatchOutcome, Client, ClientError};
use kvs_testing::loopback;

use crate::faults::inspect::{self, check};
use crate::faults::small_disk::{self, Ballast};
use crate::support::{Home, Ledger, Process, SMALL_FILES, Seed, json, kvs, noise, wait};

const DISK_MIB: u32 = 96;
/// `disk_reserve` of the nodes, which is the minimum.
const RESERVE: u64 = 16 << 20;
/// Free space with which even deletes are refused: less than half of the reserve.
const FOR_THE_STORE: u64 = RESERVE / 2 - (1 << 20);
/// Free space with which only deletes are allowed.
const FOR_DELETES: u64 = RESERVE - (4 << 20);
/// Keys that are written before the disk is filled.
const KEYS: u32 = 200;
/// Part of what a starting node prints.
const GREETING: &str = "is up at";

/// Writes a key and records that in the ledger. A refused write must have no effect.
pub(crate) async fn put(client: &Client, ledger: &Ledger, key: &str) -> Result<(), ClientError> {
    let (number, text) = ledger.compose();
    let ticket = ledger.begin(key, Some(number));
    let written = client.put(key, json(&text)).await;
    match &written {
        Ok(_) => ledger.acknowledge(&ticket),
        Err(_) => ledger.withdraw(&ticket),
    }
    written.map(drop)
}

async fn put_keys(client: &Client, ledger: &Ledger) {
    for number in 0..KEYS {
        put(client, ledger, &format!("k/{number}")).await.unwrap();
    }
}

#[track_caller]
fn assert_full<T: std::fmt::Debug>(answer: Result<T, ClientError>) {
    let error = answer.unwrap_err();
    let kind = error.problem().map(|problem| (problem.status, problem.kind.as_str()));
    assert_eq!(kind, Some((507, "urn:kvs:problem:disk-full")), "{error}");
}

/// Repeats a write until there is space for it. Until then it must fail because the disk is full.
async fn when_there_is_space(write: impl AsyncFn() -> Result<(), ClientError>) {
    let has_space = async || match write().await {
        Ok(()) => true,
        full => {
            assert_full(full);
            false
        }
    };
    wait::until("there is space for a write", has_space).await;
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn below_its_reserve_a_node_refuses_writes_and_serves_reads() {
    small_disk::with(DISK_MIB, async |folder| {
        let (home, ledger) = (Home::at(folder, SMALL_FILES), Ledger::new(Seed::choose()));
        let node = home.start_ready().await;
        let client = node.client();
        put_keys(&client, &ledger).await;

        let mut ballast = Ballast::new(folder);
        ballast.fill(FOR_THE_STORE);
        assert_full(put(&client, &ledger, "k/1").await);
        assert_full(put(&client, &ledger, "new").await);
        assert_full(client.delete("k/2").await);
        check(&client, &ledger).await;
        assert!(client.readyz().await.unwrap(), "it serves reads");

        // It also starts on a full disk.
        node.stop().await;
        let node = home.start_ready().await;
        let client = node.client();
        check(&client, &ledger).await;
        assert_full(put(&client, &ledger, "k/1").await);

        drop(ballast);
        put(&client, &ledger, "k/1").await.unwrap();
        check(&client, &ledger).await;
        stop_and_check(node, &home).await;
    });
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_node_recovers_by_itself_after_its_disk_was_full() {
    small_disk::with(DISK_MIB, async |folder| {
        let settings = format!("{SMALL_FILES}limits:\n  batch_size: 64MiB\n");
        let (home, ledger) = (Home::at(folder, &settings), Ledger::new(Seed::choose()));
        let node = home.start_ready().await;
        let client = node.client();
        put_keys(&client, &ledger).await;

        // There is enough space when the batch arrives, but not for all of it.
        let mut ballast = Ballast::new(folder);
        ballast.fill(RESERVE + (1 << 20));
        refuse_a_large_batch(&client).await;
        check(&client, &ledger).await;
        assert_full(put(&client, &ledger, "k/1").await);

        drop(ballast);
        when_there_is_space(async || put(&client, &ledger, "k/1").await).await;
        check(&client, &ledger).await;
        assert_eq!(client.head("large/0").await.unwrap(), None, "a part of the batch was written");

        node.kill();
        let node = home.start_ready().await;
        check(&node.client(), &ledger).await;
        assert_eq!(node.client().head("large/0").await.unwrap(), None, "the batch is back");
        stop_and_check(node, &home).await;
    });
}

/// Sends a batch that is larger than the free space.
async fn refuse_a_large_batch(client: &Client) {
    let mut random = Seed::choose().part(0);
    let items = (0..40).map(|number| {
        let value = noise(&mut random, 1_000_000);
        BatchItem::put(format!("large/{number}"), json(&format!("{value:?}")))
    });
    match client.batch(items.collect()).await {
        Ok(results) => {
            for result in results {
                let BatchOutcome::Failed { problem } = result.outcome else {
                    panic!("a part was written: {}", result.status);
                };
                assert_eq!(problem.status, 507, "{problem}");
            }
        }
        refused => assert_full(refused),
    }
}

async fn stop_and_check(node: Process, home: &Home) {
    node.stop().await;
    inspect::check_store(&home.data());
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_new_node_does_not_start_without_space_for_data() {
    small_disk::with(DISK_MIB, async |folder| {
        let home = Home::at(folder, "");
        let mut ballast = Ballast::new(folder);
        ballast.fill(FOR_THE_STORE);
        let (code, output) = home.failed_start().await;
        assert_eq!(code, Some(1), "{output}");
        assert!(output.contains("too small") && output.contains("keeps 16 MiB"), "{output}");
    });
}

/// The disk has enough space for the start, but not for the data of the cluster.
#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_node_without_space_for_its_clusters_data_names_the_disk() {
    small_disk::with(DISK_MIB, async |folder| {
        // The seed node never responds, so the node waits to join.
        let seed = loopback::address();
        let settings =
            format!("join_only: true\ncluster_file: cluster.kvs\nseed_nodes: [\"{seed}\"]\n");
        let home = Home::at(folder, &settings);
        let new = ["cluster", "new", "--out", "cluster.kvs"];
        let made = kvs().args(new).current_dir(folder).status();
        assert!(made.unwrap().success());
        let node = home.start();
        wait::until("the store exists", async || home.data().join("store/CURRENT").exists()).await;
        let mut ballast = Ballast::new(folder);
        let has_greeted = async || {
            // The store frees space that it had reserved for its log.
            ballast.fill(FOR_THE_STORE);
            node.log().contains(GREETING)
        };
        wait::until("the node prints what it waits for", has_greeted).await;
        let output = node.log();
        assert!(output.contains("it waits for free disk space"), "{output}");
    });
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_node_logs_a_lack_of_inodes_and_accepts_writes_again_once_that_has_ended() {
    small_disk::with(1024, async |folder| {
        let limit_inodes = |count: u64| {
            let options = format!("remount,nr_inodes={count}");
            assert!(
                Command::new("mount")
                    .args(["-o", &options])
                    .arg(folder)
                    .status()
                    .unwrap()
                    .success()
            );
        };
        let home = Home::at(folder, SMALL_FILES);
        let node = home.start_ready().await;
        let client = node.client();
        limit_inodes(300);
        let use_up_inodes = || {
            while tempfile::NamedTempFile::new_in(folder).is_ok_and(|file| file.keep().is_ok()) {}
        };
        let value = json(&format!("{:?}", noise(&mut Seed::choose().part(0), 900_000)));
        let put = async || client.put("large", value.clone()).await;
        let has_noticed = async || {
            // The node frees an inode whenever it deletes a file.
            use_up_inodes();
            put().await.is_err() && node.log().contains("has free bytes, but no free inodes")
        };
        wait::until("the node refuses a write, and logs why", has_noticed).await;
        limit_inodes(10_000);
        wait::until("a write succeeds", put).await;
    });
}
