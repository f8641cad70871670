//! Power cuts at random moments: unsynced data is lost, and acknowledged writes are not.

use std::time::Duration;

use crate::faults::trial::Trial;
use crate::support::{Disk, Home, SMALL_FILES, json, seed};

/// The node syncs after half of this time, which leaves the other half for a busy disk or processor.
const FLUSH_INTERVAL: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread")]
async fn no_acknowledged_write_is_lost_by_power_loss() {
    let home = Home::new(SMALL_FILES);
    let disk = Disk::of(&home);
    let trial = Trial::new(home, Some(disk), Duration::ZERO);
    trial.run(seed::rounds(3)).await.print("sync");
}

/// The age of a write is measured from the response to the kill. The node acknowledged it a little earlier and ended a
/// little later, so a write that is older than the interval here is so for the node too.
#[tokio::test(flavor = "multi_thread")]
async fn async_loses_nothing_older_than_flush_interval() {
    let interval = FLUSH_INTERVAL.as_millis();
    // Without small files, since RocksDB syncs the old log whenever it begins a new one.
    let home = Home::new(&format!("durability: async\nflush_interval: {interval}ms\n"));
    let disk = Disk::of(&home);
    let trial = Trial::new(home, Some(disk), FLUSH_INTERVAL);
    trial.run(seed::rounds(3)).await.print("async");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_with_acks_is_on_disk_with_async_too() {
    let home = Home::new("durability: async\nflush_interval: 10s\n");
    let disk = Disk::of(&home);
    let process = disk.connect(&home).start_ready().await;
    let written = process.client().with_acks("1").put("a", json("1")).await.unwrap();
    process.kill();
    disk.cut(None);
    let process = home.start_ready().await;
    assert_eq!(process.client().get("a").await.unwrap().uuid, written.uuid);
}
