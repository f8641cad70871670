//! I/O errors: a node reopens its store by itself, exits if the errors persist, and loses no acknowledged write.

use std::time::Duration;

use kvs_client::{Client, ClientError, Value};
use kvs_system::time::monotonic;
use serde_json::value::RawValue;

use crate::inspect;
use crate::ledger::{Allowance, Ledger};
use crate::process::{Home, Process, SMALL_FILES};
use crate::seed::Seed;
use crate::simulated_power::Power;
use crate::wait::{self, DEADLINE};

/// Keys that are overwritten all the time.
const KEYS: u32 = 40;
/// Part of the log message when the store is reopened.
const REOPENED: &str = "it is reopened";

/// Overwrites one of the keys. A write that fails may still be on disk.
pub(crate) async fn put(client: &Client, ledger: &Ledger, number: u32) -> Result<(), ClientError> {
    let (write, text) = ledger.compose();
    let key = format!("k/{}", number % KEYS);
    let ticket = ledger.begin(&key, Some(write));
    let value = Value::Json(RawValue::from_string(text).unwrap());
    client.put(&key, value).await.map(|_| ledger.acknowledge(&ticket))
}

/// Writes until an I/O error has occurred.
async fn write_until_it_fails(client: &Client, ledger: &Ledger, power: &Power) {
    let began = monotonic();
    while !power.has_failed() {
        assert!(began.elapsed() < DEADLINE, "no file that fails was written");
        let writes = (0..KEYS).map(|number| put(client, ledger, number));
        futures_util::future::join_all(writes).await;
    }
}

async fn write_until_it_succeeds(client: &Client, ledger: &Ledger) {
    let began = monotonic();
    while let Err(error) = put(client, ledger, 0).await {
        assert!(began.elapsed() < DEADLINE, "writes still fail: {error}");
    }
}

async fn check(client: &Client, ledger: &Ledger) {
    let found = inspect::read(client, ledger).await;
    inspect::reconcile(&found, ledger, Allowance { end: monotonic(), window: Duration::ZERO });
}

fn start(home: &Home, power: &Power) -> Process {
    let mut command = home.command();
    power.connect(&mut command);
    Process::start(command)
}

/// Fails one write to a file with this extension, and waits until the node has recovered.
async fn recovers_from_one_error(files: &str) {
    let (home, ledger) = (Home::new(SMALL_FILES), Ledger::new(Seed::choose()));
    let Some(power) = Power::of(&home) else { return };
    let mut node = start(&home, &power);
    let client = node.client();
    put(&client, &ledger, 0).await.unwrap();
    power.fail_once(files);
    write_until_it_fails(&client, &ledger, &power).await;
    // Without further writes, the node must notice the error by itself.
    wait::until("the store is reopened", || node.output().contains(REOPENED).then_some(()));
    write_until_it_succeeds(&client, &ledger).await;
    assert!(client.readyz().await.unwrap());
    check(&client, &ledger).await;
    node.stop();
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
    let Some(power) = Power::of(&home) else { return };
    let mut node = start(&home, &power);
    let client = node.client();
    power.fail(".sst");
    let began = monotonic();
    while !node.output().contains(REOPENED) {
        assert!(began.elapsed() < DEADLINE, "the node does not notice the errors");
        let writes = (0..KEYS).map(|number| put(&client, &ledger, number));
        futures_util::future::join_all(writes).await;
    }
    assert_eq!(node.wait_for_exit().code(), Some(1), "{}", node.output());

    power.repair();
    let node = start(&home, &power);
    check(&node.client(), &ledger).await;
    node.stop();
}
