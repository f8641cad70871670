//! Archives that the node deletes.

use std::time::Duration;

use kvs_core::audit::tree;
use kvs_storage::audit_log::archive::AuditArchives;
use kvs_storage::audit_log::{HeadRequest, json, verify_response};

use super::*;
use crate::audit::peers::SentSizes;

/// Room for two archives of 256 entries.
const TWO_ARCHIVES: Size = Size::kib(100);

fn limited(site: &Site) -> Settings {
    Settings { audit_max_size: Some(TWO_ARCHIVES), ..site.settings() }
}

fn metrics(running: &Running) -> AuditMetrics {
    running.node.database().audit().metrics().unwrap()
}

async fn grow(running: &Running, entries: u64) {
    fill(&running.node, entries).await;
    maintain(&running.node).await;
}

fn files(site: &Site) -> Vec<PathBuf> {
    AuditArchives::of(&site.path()).files().unwrap()
}

/// Starts a node, maintains its log and stops it.
async fn maintain_once(settings: Settings) {
    let running = start(settings);
    maintain(&running.node).await;
    running.stop().await.unwrap();
}

/// A log of 2,100 entries: 1,280 were deleted, and 512 are in two archives.
async fn trimmed() -> Site {
    let site = Site::new();
    let running = start(limited(&site));
    grow(&running, 2_099).await;
    let AuditMetrics { archived, deleted, archives, .. } = metrics(&running);
    let on_disk: u64 = files(&site).iter().map(|path| path.metadata().unwrap().len()).sum();
    assert_eq!((archived, deleted, archives.bytes), (1_792, 1_280, on_disk));
    running.stop().await.unwrap();
    site
}

#[tokio::test]
async fn the_oldest_archives_are_deleted_by_size_and_the_rest_is_verified_and_proven() {
    let site = trimmed().await;
    let report = site.verify().unwrap();
    assert_eq!((report.deleted, report.first, report.summary.signed), (1_280, 1_280, 2_100));
    let store = site.store();
    assert_eq!(store.get(Column::Audit, &layout::node(8, 3)).unwrap(), None);
    let log = LogReader::open(&store, &site.path()).unwrap();
    for sequence in [1_280, 1_791, 2_099] {
        let leaf = log.row(sequence).unwrap().unwrap()[..32].try_into().unwrap();
        let proof = log.inclusion(sequence, 2_100).unwrap().unwrap();
        tree::verify_inclusion(&leaf, sequence, 2_100, &report.summary.root, &proof).unwrap();
    }
    assert!(matches!(log.consistency(256, 2_100), Err(ProofError::NoArchive(255))));
}

#[tokio::test]
async fn an_archive_that_the_node_did_not_delete_is_still_missed() {
    let site = trimmed().await;
    std::fs::remove_file(&files(&site)[0]).unwrap();
    assert!(matches!(site.verify(), Err(VerifyError::NoArchive { from: 1_280, .. })));
    site.change(|store, batch| {
        let row = store.get(Column::Local, layout::DELETED).unwrap().unwrap();
        let mut deletion: serde_json::Value = serde_json::from_slice(&row).unwrap();
        deletion["count"] = 1_536.into();
        batch.put(Column::Local, layout::DELETED, &json(&deletion));
    });
    assert!(matches!(site.verify(), Err(VerifyError::NoArchive { from: 0, .. })));
}

#[tokio::test]
async fn archives_are_deleted_by_age_only_on_request() {
    let site = Site::new();
    let clock = Arc::new(ManualClock::at(NOW));
    let running = start_with(site.settings(), clock.clone());
    grow(&running, 600).await;
    clock.advance(Duration::from_hours(24 * 1_000));
    grow(&running, 256).await;
    assert_eq!((files(&site).len(), metrics(&running).deleted), (2, 0));
    running.stop().await.unwrap();

    let audit_retention = Some(kvs_config::Duration::days(1));
    let settings = Settings { audit_retention, ..site.settings() };
    let running = start_with(settings, clock.clone());
    for (hours, deleted) in [(0, 256), (23, 256), (1, 512)] {
        clock.advance(Duration::from_hours(hours));
        maintain(&running.node).await;
        assert_eq!(metrics(&running).deleted, deleted);
    }
    running.stop().await.unwrap();
    assert_eq!((files(&site).len(), site.verify().unwrap().first), (0, 512));
}

#[tokio::test]
async fn a_clock_that_jumps_ahead_deletes_nothing_for_a_day() {
    let site = Site::with(600).await;
    maintain_once(site.settings()).await;
    let clock = Arc::new(ManualClock::at(NOW));
    clock.advance(Duration::from_hours(24 * 1_000));
    let audit_retention = Some(kvs_config::Duration::days(90));
    let settings = Settings { audit_retention, ..site.settings() };
    let running = start_with(settings, clock.clone());
    for (hours, kept) in [(0, 1), (23, 1), (1, 0)] {
        clock.advance(Duration::from_hours(hours));
        maintain(&running.node).await;
        assert_eq!(files(&site).len(), kept);
    }
    running.stop().await.unwrap();
}

#[tokio::test]
async fn copies_and_archives_of_other_nodes_are_not_deleted() {
    let (site, other) = (Site::with(1_100).await, Site::with(600).await);
    maintain_once(site.settings()).await;
    maintain_once(other.settings()).await;
    let own = files(&site);
    let (copy, foreign) = (own[0].with_extension("copy.kvsaudit"), own[0].clone());
    std::fs::rename(&own[0], &copy).unwrap();
    std::fs::copy(&files(&other)[0], &foreign).unwrap();
    maintain_once(Settings { audit_max_size: Some(Size::kib(64)), ..site.settings() }).await;
    assert_eq!(files(&site), [copy, foreign, own[2].clone()]);
}

/// The record of a deletion is on disk before any file is removed, and the files are removed oldest first.
#[tokio::test]
async fn a_deletion_that_was_interrupted_is_verified_and_completed() {
    let site = Site::with(1_400).await;
    maintain_once(site.settings()).await;
    let all = files(&site);
    let contents: Vec<_> = all.iter().map(|path| std::fs::read(path).unwrap()).collect();
    maintain_once(limited(&site)).await;
    for removed in 0..2 {
        for (path, content) in all[removed..2].iter().zip(&contents[removed..]) {
            std::fs::write(path, content).unwrap();
        }
        assert_eq!(site.verify().unwrap().first, 512);
        maintain_once(limited(&site)).await;
        assert_eq!((&files(&site)[..], site.verify().unwrap().first), (&all[2..], 512));
    }
}

#[tokio::test]
async fn a_member_that_was_away_gets_a_proof_from_its_deleted_head() {
    let site = Site::new();
    let mut running = start(limited(&site));
    let ask = async |running: &Running, peer: u128, since: Option<u64>| {
        let (node, peer) = (running.node.clone(), NodeId::new(Uuid::from_u128(peer)));
        let answer = move || node.database().audit().answer(Some(peer), HeadRequest { since });
        kvs_system::task::spawn_blocking(answer).await.unwrap().unwrap().unwrap()
    };
    let mut known = Vec::new();
    // The heads have 2, 256, 301 and 1,024 entries.
    for (peer, entries) in [(1, 1), (2, 254), (3, 45), (4, 723)] {
        grow(&running, entries).await;
        let response = ask(&running, peer, None).await;
        // The node may be killed now.
        let saved = running.node.database().store().get(Column::Local, layout::SENT).unwrap();
        let saved: SentSizes = serde_json::from_slice(&saved.unwrap()).unwrap();
        assert_eq!(saved.len(), known.len() + 1);
        let owner = (response.head.head.cluster, response.head.head.node);
        known.push((peer, owner, verify_response(owner, None, response, UnixMillis(0)).unwrap()));
    }
    for _ in 0..2 {
        running.stop().await.unwrap();
        running = start(limited(&site));
        grow(&running, 1_100).await;
    }
    assert!(metrics(&running).deleted > 2_048 && !metrics(&running).tampered);
    for (peer, owner, seen) in known {
        let response = ask(&running, peer, Some(seen.head.head.size)).await;
        let now = verify_response(owner, Some(&seen), response, UnixMillis(0)).unwrap();
        assert_eq!((now.alarm, now.head.head.size), (None, 3_226), "peer {peer}");
    }
    running.stop().await.unwrap();
}

#[tokio::test]
async fn a_full_disk_is_reported_and_a_limit_frees_it() {
    let site = Site::new();
    let running = site.start();
    grow(&running, 1_100).await;
    assert!(!metrics(&running).archives.fills_disk);
    running.stop().await.unwrap();
    for (settings, kept) in [(site.settings(), 3), (limited(&site), 2)] {
        let running = start(Settings { disk_reserve: Size::gib(u16::MAX), ..settings });
        maintain(&running.node).await;
        assert_eq!((files(&site).len(), metrics(&running).archives.fills_disk), (kept, true));
        running.stop().await.unwrap();
    }
}
