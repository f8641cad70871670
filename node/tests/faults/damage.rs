//! Damaged files: a flipped byte is detected and named, and damaged values are never served.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use kvs_client::{BatchItem, BatchOutcome, Client, ClientError, Convergence, TreeOptions};
use kvs_storage::store::{Batch, Column, Flush, RocksOptions, RocksStore, Store as _, rows};

use crate::support::{
    Disk, DiskFault, Home, Process, SMALL_FILES, Seed, Site, TwoSites, all_converged, json, noise,
    wait,
};

const KEYS: usize = 100;
/// Size of a value. Several of them share a block of a file.
const VALUE: usize = 2_000;

/// The store's files with this extension, the largest last.
pub(super) fn files(home: &Home, extension: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(home.data().join("store")).unwrap();
    let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    files.retain(|path| path.extension().is_some_and(|found| found == extension));
    // A running node may delete a file at any time.
    files.sort_by_cached_key(|path| fs::metadata(path).map_or(0, |file| file.len()));
    files
}

pub(super) fn flip(path: &Path, at: usize) {
    let byte = fs::read(path).unwrap()[at] ^ 0x10;
    OpenOptions::new().write(true).open(path).unwrap().write_all_at(&[byte], at as u64).unwrap();
}

fn key(number: usize) -> String {
    format!("k/{number:03}")
}

/// Writes all keys and returns their values.
async fn put_keys(client: &Client) -> Vec<String> {
    let mut random = Seed::choose().part(0);
    let texts: Vec<_> = (0..KEYS).map(|_| format!("{:?}", noise(&mut random, VALUE))).collect();
    let item = |(number, text): (usize, &String)| BatchItem::put(key(number), json(text));
    let results = client.batch(texts.iter().enumerate().map(item).collect()).await.unwrap();
    assert!(results.iter().all(|result| result.status == 201), "{results:?}");
    texts
}

fn is_damaged(error: &ClientError) -> bool {
    error
        .problem()
        .is_some_and(|problem| problem.status == 500 && problem.kind == "urn:kvs:problem:damaged")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flipped_byte_in_a_file_is_named_and_not_served() {
    let home = Home::new("");
    let node = home.start_ready().await;
    let texts = put_keys(&node.client()).await;
    node.stop().await;
    // At the next start, the store moves the content of its log into files.
    home.start_ready().await.stop().await;
    let file = files(&home, "sst").pop().unwrap();
    let length = fs::metadata(&file).unwrap().len();
    assert!(length > 100_000, "{} has only {length} bytes", file.display());
    flip(&file, 60_000);

    let node = home.start_ready().await;
    let client = node.client();
    let mut damaged = Vec::new();
    for (number, text) in texts.iter().enumerate() {
        match client.get_raw(&key(number)).await {
            Ok(raw) => assert_eq!(raw.data, text.as_bytes(), "{} is served wrong", key(number)),
            Err(error) if is_damaged(&error) => damaged.push(number),
            Err(error) => panic!("{error}"),
        }
    }
    assert!((1..10).contains(&damaged.len()), "damaged: {damaged:?}");
    let listed = client.tree("k", &TreeOptions::default()).await;
    assert!(listed.as_ref().is_err_and(is_damaged), "a list skips damaged values: {listed:?}");
    check_batch(&client, damaged[0]).await;
    // The old value cannot be read, so it could not be kept as a revision.
    let put = client.put(&key(damaged[0]), json("1")).await;
    assert!(put.as_ref().is_err_and(is_damaged), "{put:?}");
    let name = file.file_name().unwrap().to_str().unwrap();
    node.logs([name]).await;
}

/// In a batch, only the damaged value fails.
async fn check_batch(client: &Client, damaged: usize) {
    let healthy = if damaged == 0 { KEYS - 1 } else { 0 };
    let items = [damaged, healthy].map(|number| BatchItem::get(key(number)));
    let results = client.batch(items.into()).await.unwrap();
    let [BatchOutcome::Failed { problem }, BatchOutcome::Read(_)] =
        [&results[0].outcome, &results[1].outcome]
    else {
        panic!("{results:?}");
    };
    assert_eq!(problem.status, 500, "{problem}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_format_is_refused_with_both_numbers() {
    let home = Home::new("");
    home.start_ready().await.stop().await;
    let store = RocksStore::open(&home.data(), &RocksOptions::SMALL).unwrap();
    let mut batch = Batch::default();
    batch.put(Column::Local, rows::local::FORMAT, &7u64.to_be_bytes());
    store.write(&batch, Flush::Synced).unwrap();
    drop(store);
    let (code, output) = home.failed_start().await;
    assert_eq!(code, Some(1), "{output}");
    assert!(output.contains("format 7") && output.contains("up to 4"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_node_on_a_data_directory_names_the_process_of_the_first() {
    let home = Home::new("");
    let first = home.start_ready().await;
    let (code, output) = home.failed_start().await;
    assert_eq!(code, Some(1), "{output}");
    assert!(output.contains(&format!("process {}", first.pid())), "{output}");
    assert!(output.contains(home.data().to_str().unwrap()), "{output}");
    first.stop().await;
    home.start_ready().await.stop().await;
}

/// Kills a node whose data is only in its write-ahead log. Returns the values of the keys, and the length of the log
/// before the last write of a client. The node may add writes of its own at any time.
async fn killed() -> (Home, Vec<String>, u64) {
    let home = Home::new("");
    let node = home.start_ready().await;
    let texts = put_keys(&node.client()).await;
    // The state file is left as if the last write had not been synced.
    let state = fs::read(RocksStore::state_file(&home.data())).unwrap();
    let length = fs::metadata(files(&home, "log").pop().unwrap()).unwrap().len();
    node.client().put("last", json("1")).await.unwrap();
    node.kill();
    fs::write(RocksStore::state_file(&home.data()), state).unwrap();
    (home, texts, length)
}

#[tokio::test(flavor = "multi_thread")]
async fn with_a_flipped_byte_in_its_log_a_node_does_not_start_and_names_the_file() {
    let (home, ..) = killed().await;
    let log = files(&home, "log").pop().unwrap();
    flip(&log, usize::try_from(fs::metadata(&log).unwrap().len()).unwrap() / 2);
    let (code, output) = home.failed_start().await;
    assert_eq!(code, Some(1), "{output}");
    let name = log.file_name().unwrap().to_str().unwrap();
    assert!(output.contains("damaged") && output.contains(name), "{name} is not named: {output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_truncated_log_loses_only_its_incomplete_end() {
    let (home, texts, complete) = killed().await;
    let log = files(&home, "log").pop().unwrap();
    let file = OpenOptions::new().write(true).open(&log).unwrap();
    file.set_len(complete + 40).unwrap();
    let node = home.start_ready().await;
    let client = node.client();
    for (number, text) in texts.iter().enumerate() {
        assert_eq!(client.get_raw(&key(number)).await.unwrap().data, text.as_bytes());
    }
    assert_eq!(client.head("last").await.unwrap(), None, "the incomplete write");
    client.put("last", json("2")).await.unwrap();
}

/// A running node with backups, and a table of its values or revisions, in which a bit has flipped since.
async fn with_damaged_table(home: &Home, column: Column) -> (Process, PathBuf) {
    let node = home.start_ready().await;
    // RocksDB may rewrite a table at any time unless an older one overlaps it.
    node.put(&key(1), "1").await;
    node.delete(&key(1)).await;
    home.run(["backup", "create"]);
    put_keys(&node.client()).await;
    if column == Column::Revisions {
        for number in 0..KEYS {
            node.put(&key(number), "1").await;
        }
    }
    home.run(["backup", "create"]);
    let table = files(home, "sst").pop().unwrap();
    flip(&table, 60_000);
    (node, table)
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_is_a_problem_until_the_file_is_intact_again() {
    let home = Home::new("");
    let (node, table) = with_damaged_table(&home, Column::Data).await;
    node.kill();
    let node = home.start_ready().await;
    assert!(node.client().tree("k", &TreeOptions::default()).await.is_err());
    let is_shown = async |node: &Process| {
        let health = node.client().health().await.unwrap();
        assert_eq!(health.convergence, Some(Convergence::Converging));
        let name = table.file_name().unwrap().to_str().unwrap();
        assert!(health.problems.unwrap()[0].cause.contains(name));
    };
    is_shown(&node).await;
    node.stop().await;
    let node = home.start_ready().await;
    is_shown(&node).await;
    node.stop().await;
    flip(&table, 60_000);
    home.start_ready().await.wait_for_no_problems().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backup_of_a_damaged_store_fails_and_the_last_good_one_stays() {
    let home = Home::new("");
    let (node, _) = with_damaged_table(&home, Column::Data).await;
    let before = node.client().backups().await.unwrap().backups;
    let output = home.attempt(["backup", "create"]);
    assert!(String::from_utf8_lossy(&output.stderr).contains("damaged"), "{output:?}");
    assert_eq!(node.client().backups().await.unwrap().backups, before);
    node.wait_for_problem("store-damaged").await;
    node.wait_for_problem("backup-failed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_keeps_serving_after_a_compaction_has_met_damage() {
    let home = Home::new(SMALL_FILES);
    // Values may be in the cache, from which a compaction would read them intact.
    let (node, _) = with_damaged_table(&home, Column::Revisions).await;
    let value = json(&format!("{:?}", noise(&mut Seed::choose().part(1), 200_000)));
    // The tables with these keys overlap the damaged one.
    let write = async || {
        for key in ["a", "z"] {
            wait::until("a write succeeds", async || node.client().put(key, value.clone()).await)
                .await;
        }
        node.log().matches("it is reopened").count()
    };
    wait::until("a compaction fails", async || write().await > 0).await;
    for _ in 0..30 {
        assert_eq!(write().await, 1);
    }
    node.wait_for_problem("store-damaged").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_member_is_ready_only_while_no_other_is_and_hinders_none() {
    let site = Site::new();
    let [healthy, damaged, empty] = site.pair_and_newcomer("");
    let (first, second) = tokio::join!(healthy.start_ready(), damaged.start_ready());
    put_keys(&first.client()).await;
    all_converged(&[&first, &second]).await;
    second.stop().await;
    damaged.start_ready().await.stop().await;
    flip(&files(&damaged, "sst").pop().unwrap(), 60_000);
    let second = damaged.start();
    for number in 0..KEYS {
        first.put(&key(number), "1").await;
    }
    second.wait_for_problem("store-damaged").await;
    first.wait_for_problem("peer-disk").await;
    wait::until("it is not ready", async || !second.client().readyz().await.unwrap()).await;
    first.stop().await;
    second.wait_until_ready().await;
    second.put("z", "1").await;
    let new = empty.start();
    let stalls = async || {
        let health = new.client().health().await;
        health.is_ok_and(|health| format!("{:?}", health.problems).contains("member is damaged"))
    };
    wait::until("a new node says why it has stalled", stalls).await;
    let first = healthy.start();
    for node in [&first, &new] {
        node.wait_until_ready().await;
        node.wait_for_value("z", "1").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_beside_a_damaged_one_copies_from_another_site() {
    let sites = TwoSites::<1, 2>::new("");
    let [damaged, empty] = &sites.iad;
    let (far, near) = tokio::join!(sites.fra[0].start_ready(), damaged.start_ready());
    put_keys(&far.client()).await;
    all_converged(&[&far, &near]).await;
    near.stop().await;
    damaged.start_ready().await.stop().await;
    flip(&files(damaged, "sst").pop().unwrap(), 60_000);
    let near = damaged.start_ready().await;
    near.wait_for_problem("store-damaged").await;
    let new = empty.start_ready().await;
    all_converged(&[&far, &new]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_cannot_be_read_counts_as_damaged_until_it_can() {
    // The values exceed the cache, which the node fills by itself as it checks its rows.
    let home = Home::new("block_cache: 8MiB\n");
    let (node, mut random) = (home.start_ready().await, Seed::choose().part(0));
    for number in 0..12 {
        node.put(&key(number), &format!("{:?}", noise(&mut random, 900_000))).await;
    }
    node.stop().await;
    home.start_ready().await.stop().await;
    let disk = Disk::of(&home);
    let node = disk.connect(&home).start_ready().await;
    disk.inject(DiskFault::Unreadable);
    assert!(node.client().tree("k", &TreeOptions::default()).await.is_err());
    node.wait_for_problem("store-damaged").await;
    disk.heal();
    node.wait_for_no_problems().await;
    node.client().tree("k", &TreeOptions::default()).await.unwrap();
}
