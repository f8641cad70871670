//! How often a commit flushes the disk. Unlike a time, that number does not depend on the machine.

use std::fs;

use kvs_client::Value;
use rand::RngExt as _;

use crate::support::{Disk, Home, Seed, json};

/// Commits in one count.
const COMMITS: u64 = 20;
/// The node also flushes for background work, more often per commit on a slow machine. So the least of many short
/// counts is taken.
const ROUNDS: usize = 50;

fn write_ahead_logs(home: &Home) -> usize {
    let files = fs::read_dir(home.data().join("store")).unwrap().map(|file| file.unwrap().path());
    files.filter(|path| path.extension().is_some_and(|extension| extension == "log")).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_flushes_the_disk_once_also_after_a_memtable_has_filled() {
    let home = Home::new("");
    let disk = Disk::of(&home);
    let process = disk.connect(&home).start_ready().await;
    let client = process.client();
    let mut random = Seed::choose().part(0);
    // RocksDB begins another log with each memtable.
    while write_ahead_logs(&home) == 1 {
        let bytes: Vec<u8> = (0..100_000).map(|_| random.random()).collect();
        client.put("large", Value::bytes("application/octet-stream", bytes)).await.unwrap();
    }
    let mut counts = Vec::new();
    for _ in 0..ROUNDS {
        let before = disk.flushes();
        for _ in 0..COMMITS {
            client.put("small", json("1")).await.unwrap();
        }
        counts.push(disk.flushes() - before);
    }
    assert_eq!(counts.iter().min(), Some(&COMMITS), "{counts:?}");
}
