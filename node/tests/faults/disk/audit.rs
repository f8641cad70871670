//! The audit log of a store whose data does not grow.

use std::fs::File;
use std::path::Path;

use kvs_client::BatchItem;
use kvs_storage::audit_log::archive::AuditArchives;
use kvs_testing::releases;

use crate::faults::small_disk;
use crate::support::{Home, Process, json, wait};

const DISK_MIB: u32 = 40;
const LIMIT: u64 = 4 << 20;

fn home(folder: &Path) -> Home {
    Home::at(folder, "disk_reserve: 16MiB\nwrite_buffer: 4MiB\naudit_segment: 4096\n")
}

async fn rewrite(node: &Process, thousands: usize) {
    for _ in 0..thousands {
        let items =
            || (0..1_000).map(|at| BatchItem::put(format!("k/{}", at % 12), json(&at.to_string())));
        let is_written = async || {
            let results = node.client().batch(items().collect()).await;
            results.is_ok_and(|results| results.iter().all(|item| item.status < 300))
        };
        wait::until("the node accepts the writes", is_written).await;
    }
}

fn archived(home: &Home) -> u64 {
    AuditArchives::of(&home.data()).sizes().unwrap().iter().map(|(_, size)| size).sum()
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_new_store_warns_and_then_keeps_its_archives_within_a_tenth_of_the_disk() {
    small_disk::with(DISK_MIB, async |folder| {
        let home = home(folder);
        let node = home.start_ready().await;
        rewrite(&node, 25).await;
        node.wait_for_problem("audit-near-limit").await;
        rewrite(&node, 20).await;
        node.logs(["archives of the audit log were deleted"]).await;
        wait::until("the archives are within the limit", async || archived(&home) <= LIMIT).await;
    });
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_store_of_release_0_2_keeps_all_archives() {
    small_disk::with(DISK_MIB, async |folder| {
        let home = home(folder);
        let archive = File::open(releases::folder("0.2.0-5841705").join("data-clean.tar"));
        tar::Archive::new(archive.unwrap()).unpack(folder).unwrap();
        let node = home.start_ready().await;
        rewrite(&node, 46).await;
        wait::until("the archives exceed the limit", async || archived(&home) > LIMIT * 5 / 4)
            .await;
        assert!(!node.stop().await.contains("were deleted"));
    });
}
