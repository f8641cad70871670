//! Backups during which the process is killed or the disk becomes full.

use std::path::{Path, PathBuf};
use std::process::Output;

use kvs_client::{BackupStatus, Client, Value};
use kvs_runtime::backup::{self, Progress, storage::Folder};
use kvs_storage::store::{Column, RocksOptions, RocksStore};
use rand::RngExt as _;

use crate::faults::small_disk::{self, Ballast};
use crate::support::{DEADLINE, Home, Process, SMALL_FILES, Seed, json, kvs, seed, wait};

const DISK_MIB: u32 = 160;
/// `disk_reserve` of the nodes here.
const RESERVE: u64 = 16 << 20;

/// Writes values that can be compressed to half their size.
async fn fill(client: &Client, keys: u32, seed: Seed) {
    let mut random = seed.part(77);
    for at in 0..keys {
        let noise: Vec<String> =
            (0..3_000).map(|_| format!("{:016x}", random.random::<u64>())).collect();
        let noise = noise.concat();
        let value = json(&format!("\"{noise}\""));
        client.put(&format!("big/{at}"), value).await.unwrap();
    }
}

/// Compacts a stopped store, so that no flush or compaction frees space after the test has filled the disk.
fn compact(data_dir: &Path) {
    let store = RocksStore::open(data_dir, &RocksOptions::SMALL).unwrap();
    for column in Column::ALL {
        store.compact(column).unwrap();
    }
}

/// Waits until this percentage of the backup, or all of it, is done. It does not pause, since a backup is short.
async fn wait_for_progress(client: &Client, percent: u64) {
    let waiting = async {
        while let Some(running) = client.backup_status().await.unwrap().running {
            if running.total > 0 && running.done * 100 >= running.total * percent {
                return;
            }
        }
    };
    tokio::time::timeout(DEADLINE, waiting).await.expect("the backup makes no progress");
}

/// Whether it is a record of ended access, or the beginning of one.
fn is_record(file: &Path) -> bool {
    file.file_name().unwrap().to_string_lossy().contains("ended-")
}

async fn idle(client: &Client) -> BackupStatus {
    let ended =
        async || Some(client.backup_status().await.unwrap()).filter(|it| it.running.is_none());
    wait::until("the backup ends", ended).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_during_which_the_process_is_killed_is_complete_or_absent() {
    let seed = Seed::choose();
    let mut random = seed.part(1);
    let home = Home::new(SMALL_FILES);
    let process = home.start_ready().await;
    fill(&process.client(), 300, seed).await;
    process.stop().await;
    let rounds = seed::rounds(3);
    for _ in 0..rounds {
        let process = home.start_ready().await;
        let client = process.client();
        client.create_backup().await.unwrap();
        wait_for_progress(&client, random.random_range(0..=90)).await;
        process.kill();
    }
    let process = home.start_ready().await;
    process.client().create_backup().await.unwrap();
    let status = idle(&process.client()).await;
    assert_eq!((status.made, status.failed), (1, 0), "{status:?}");
    process.stop().await;

    let folder = home.data().join("backups");
    let storage = Folder::new(&folder, 0);
    let found = backup::find(&storage).unwrap();
    for found in found.iter().filter(|found| found.manifest.is_ok()) {
        backup::verify(&storage, &found.name, &std::env::temp_dir(), &Progress::default()).unwrap();
    }
    // A kill just before the manifest leaves a complete archive.
    for file in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        let is_manifest = found.iter().any(|found| file.ends_with(found.name.manifest()));
        if !is_manifest && !is_record(&file) {
            assert_eq!(file.extension().unwrap(), "zst");
            backup::check_checksum(std::fs::File::open(file).unwrap()).unwrap();
        }
    }
    assert!(!home.data().join("backup.tmp").exists());
    println!("{} of {rounds} backups were complete when the process was killed", found.len() - 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kill_during_an_encrypted_backup_leaves_no_plain_archive() {
    let home =
        Home::new(&format!("{SMALL_FILES}backup_recipients: [{}]\n", kvs_testing::age::RECIPIENT));
    let process = home.start_ready().await;
    fill(&process.client(), 300, Seed::choose()).await;
    process.client().create_backup().await.unwrap();
    wait_for_progress(&process.client(), 10).await;
    process.kill();
    let archives = || {
        let files = std::fs::read_dir(home.data().join("backups"))
            .unwrap()
            .map(|entry| entry.unwrap().path());
        files.filter(|file| !file.to_string_lossy().contains("manifest") && !is_record(file))
    };
    assert!(
        archives()
            .map(|file| backup::is_encrypted(std::fs::File::open(file).unwrap()).unwrap())
            .eq([true])
    );
    let process = home.start_ready().await;
    process.client().create_backup().await.unwrap();
    assert_eq!(idle(&process.client()).await.made, 1);
    assert!(archives().all(|file| file.extension().unwrap() == "age"));
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_full_disk_fails_the_backup_but_not_the_node() {
    small_disk::with(DISK_MIB, async |folder| {
        let home = Home::at(folder, SMALL_FILES);
        let process = home.start_ready().await;
        // 38 MB, and half of it as a backup.
        fill(&process.client(), 800, Seed::choose()).await;
        process.stop().await;
        compact(&home.data());
        let process = home.start_ready().await;
        let client = process.client();
        let mut ballast = Ballast::new(folder);
        // What a backup leaves free, and 8 MiB for it.
        ballast.fill(RESERVE + RESERVE / 4 + (8 << 20));
        client.create_backup().await.unwrap();
        let status = idle(&client).await;
        let reason = status.last_failure.expect("it failed").reason;
        assert!(reason.contains("kept for the node") || reason.contains("space"), "{reason}");
        client.put("still", Value::json(&1).unwrap()).await.unwrap();
        assert_eq!(std::fs::read_dir(home.data().join("backups")).unwrap().count(), 0);
        drop(ballast);
        client.create_backup().await.unwrap();
        let status = idle(&client).await;
        assert_eq!((status.made, status.failed), (1, 1), "{status:?}");
        process.stop().await;
    });
}

/// Makes a backup and returns its file.
async fn back_up(process: &Process, folder: &Path) -> PathBuf {
    process.client().create_backup().await.unwrap();
    let status = idle(&process.client()).await;
    let name = status.last_success.expect("it succeeded").name;
    folder.join(format!("{name}.tar.zst"))
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_full_target_disk_fails_the_backup_and_leaves_nothing_there() {
    small_disk::with(64, async |folder| {
        let target = folder.join("backups");
        let settings = format!("{SMALL_FILES}backup_target: {}\n", target.display());
        let home = Home::new(&settings);
        let process = home.start_ready().await;
        let client = process.client();
        fill(&client, 400, Seed::choose()).await;
        let mut ballast = Ballast::new(folder);
        ballast.fill(RESERVE + RESERVE / 4 + (4 << 20));
        client.create_backup().await.unwrap();
        let status = idle(&client).await;
        assert!(status.last_failure.is_some(), "{status:?}");
        assert_eq!(std::fs::read_dir(&target).unwrap().count(), 0);
        drop(ballast);
        let file = back_up(&process, &target).await;
        assert!(file.exists());
        process.stop().await;
    });
}

fn restore(file: &Path, data_dir: &Path) -> Output {
    let mut command = kvs();
    command.args(["backup", "restore"]).arg(file).arg("--data-dir").arg(data_dir);
    command.output().unwrap()
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_restore_without_enough_space_fails_and_leaves_no_store() {
    small_disk::with(DISK_MIB, async |folder| {
        let home = Home::new(SMALL_FILES);
        let process = home.start_ready().await;
        fill(&process.client(), 400, Seed::choose()).await;
        let file = back_up(&process, &home.data().join("backups")).await;
        process.stop().await;
        let size = std::fs::metadata(&file).unwrap().len();
        let target = Home::at(folder, "");
        // The last one is enough for the files, but maybe not for opening the store.
        for space in [size / 2, size, size + size / 16] {
            let mut ballast = Ballast::new(folder);
            ballast.fill(space);
            let output = restore(&file, &target.data());
            if output.status.success() {
                break;
            }
            let error = String::from_utf8_lossy(&output.stderr).into_owned();
            assert!(error.starts_with("kvs: ") && error.lines().count() == 1, "{error}");
            assert!(space >= size || error.contains("has room for"), "{error}");
            assert!(!target.data().join("store").exists(), "{space}: {error}");
        }
        if !target.data().join("store").exists() {
            assert!(restore(&file, &target.data()).status.success());
        }
        let process = target.start_ready().await;
        process.client().get("big/399").await.unwrap();
        process.stop().await;
    });
}
