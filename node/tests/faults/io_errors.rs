//! I/O errors: a node reopens its store by itself, exits if the errors persist, and loses no acknowledged write.

use futures_util::future::join_all;
use kvs_client::{Client, ClientError};

use crate::faults::inspect;
use crate::support::{Disk, Home, Ledger, SMALL_FILES, Seed, json, wait};

/// Keys that are overwritten all the time.
const KEYS: u32 = 40;
/// Part of the log message when the store is reopened.
const REOPENED: &str = "it is reopened";

/// Overwrites one of the keys. A write that fails may still be on disk.
pub(crate) async fn put(client: &Client, ledger: &Ledger, number: u32) -> Result<(), ClientError> {
    let (write, text) = ledger.compose();
    let key = format!("k/{}", number % KEYS);
    let ticket = ledger.begin(&key, Some(write));
    client.put(&key, json(&text)).await.map(|_| ledger.acknowledge(&ticket))
}

/// Overwrites all keys again and again, until a condition holds.
async fn write_until(what: &str, client: &Client, ledger: &Ledger, holds: impl Fn() -> bool) {
    let write = async || {
        join_all((0..KEYS).map(|number| put(client, ledger, number))).await;
        holds()
    };
    wait::until(what, write).await;
}

/// Fails one write to a file with this extension, and waits until the node has recovered.
async fn recovers_from_one_error(files: &str) {
    let (home, ledger) = (Home::new(SMALL_FILES), Ledger::new(Seed::choose()));
    let disk = Disk::of(&home);
    let node = disk.connect(&home).start_ready().await;
    let client = node.client();
    put(&client, &ledger, 0).await.unwrap();
    disk.fail_once(files);
    write_until("a write to a file fails", &client, &ledger, || disk.has_failed()).await;
    // Without further writes, the node must notice the error by itself.
    node.logs([REOPENED]).await;
    wait::until("a write succeeds", async || put(&client, &ledger, 0).await).await;
    node.wait_until_ready().await;
    inspect::check(&client, &ledger).await;
    node.stop().await;
    inspect::check_store(&home.data());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_recovers_from_an_error_in_a_flush() {
    recovers_from_one_error(".sst").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_recovers_from_an_error_in_the_write_ahead_log() {
    recovers_from_one_error(".log").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_exits_if_its_disk_keeps_failing() {
    let (home, ledger) = (Home::new(SMALL_FILES), Ledger::new(Seed::choose()));
    let disk = Disk::of(&home);
    let mut node = disk.connect(&home).start_ready().await;
    let client = node.client();
    disk.fail(".sst");
    let has_noticed = || node.log().contains(REOPENED);
    write_until("the node notices the errors", &client, &ledger, has_noticed).await;
    assert_eq!(node.wait_for_exit().await.code(), Some(1));

    disk.repair();
    let node = disk.connect(&home).start_ready().await;
    inspect::check(&node.client(), &ledger).await;
    node.stop().await;
}
