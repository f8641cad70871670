//! Archived entries.

use kvs_core::audit::{Tampered, tree};
use kvs_storage::audit_log::HeadRequest;
use kvs_storage::audit_log::archive::{
    Archive, ArchiveError, AuditArchives, Part, SignedHeadWithKey,
};
use kvs_storage::store::MemoryStore;

use super::*;

/// A log of 1,200 entries, the first 768 of which are in three archives.
async fn archived() -> Site {
    let site = Site::new();
    let running = site.start();
    let node = running.node.clone();
    fill(&node, 600).await;
    maintain(&node).await;
    fill(&node, 599).await;
    for _ in 0..4 {
        maintain(&node).await;
    }
    assert_eq!(node.database().audit().metrics().unwrap().archived, 768);
    drop(node);
    running.stop().await.unwrap();
    site
}

fn files(site: &Site) -> Vec<PathBuf> {
    AuditArchives::of(&site.path()).files().unwrap()
}

#[tokio::test]
async fn archived_entries_stay_readable_and_provable() {
    let site = archived().await;
    let report = site.verify().unwrap();
    assert_eq!((report.first, report.summary.size, report.summary.signed), (0, 1_200, 1_200));
    assert_eq!(files(&site).len(), 3);
    let store = site.store();
    assert_eq!(store.get(Column::Audit, &layout::entry(767)).unwrap(), None);
    let log = LogReader::open(&store, &site.path()).unwrap();
    assert_eq!(log.sizes(), Sizes { archived: 768, size: 1_200 });
    let root = report.summary.root;
    for sequence in [0, 1, 255, 256, 700, 767, 768, 1_199] {
        let row = log.row(sequence).unwrap().unwrap();
        let leaf = row[..32].try_into().unwrap();
        let proof = log.inclusion(sequence, 1_200).unwrap().unwrap();
        tree::verify_inclusion(&leaf, sequence, 1_200, &root, &proof).unwrap();
    }
    for old in [1, 100, 256, 700, 1_000] {
        let proof = log.consistency(old, 1_200).unwrap().unwrap();
        let before = tree::root(&log, old).unwrap();
        tree::verify_consistency(old, &before, 1_200, &root, &proof).unwrap();
    }
    for path in files(&site) {
        let report = verify::archive(&path, &VerifyOptions::default()).unwrap();
        assert_eq!(report.summary.signed, report.summary.size);
    }
}

#[tokio::test]
async fn a_missing_archive_is_an_error_unless_archives_are_known_to_be_elsewhere() {
    let site = archived().await;
    std::fs::remove_file(&files(&site)[1]).unwrap();
    let error = site.verify().unwrap_err();
    assert!(matches!(error, VerifyError::NoArchive { from: 256, until: 768, .. }), "{error}");
    let options = VerifyOptions { without_archives: true, ..VerifyOptions::default() };
    let report = verify::directory(&site.path(), &options).unwrap();
    assert_eq!((report.first, report.summary.size), (768, 1_200));
    // The node works without these entries.
    let running = site.start();
    let snapshot = running.node.database().store().snapshot();
    let log = LogReader::open(&*snapshot, &site.path()).unwrap();
    assert_eq!(log.row(300).unwrap(), None);
    assert!(log.row(200).unwrap().is_some());
    // Only proofs from within the missing entries fail.
    for (since, missing) in
        [(255, None), (256, None), (257, Some(256)), (511, Some(510)), (512, None)]
    {
        let response =
            running.node.database().audit().answer(None, HeadRequest { since: Some(since) });
        match (response, missing) {
            (Ok(Some(response)), None) => assert!(response.proof.is_some(), "{since}"),
            (Err(ProofError::NoArchive(entry)), Some(missing)) => assert_eq!(entry, missing),
            (response, _) => panic!("{since}: {response:?}"),
        }
    }
    drop(log);
    drop(snapshot);
    running.stop().await.unwrap();
}

#[tokio::test]
async fn a_damaged_archive_gives_no_proof_instead_of_a_wrong_one() {
    let site = archived().await;
    let (store, path) = (site.store(), &files(&site)[1]);
    let log = || LogReader::open(&store, &site.path()).unwrap();
    let (row, mut bytes) = (log().row(400).unwrap().unwrap(), std::fs::read(path).unwrap());
    let leaf = bytes.windows(row.len()).position(|window| window == row).unwrap();
    bytes[leaf] ^= 1;
    std::fs::write(path, bytes).unwrap();
    let error = log().consistency(300, 1_200).unwrap_err().to_string();
    assert!(error.contains("entry 256 of the audit log is damaged"), "{error}");
    for old in [255, 256, 512, 513] {
        assert!(log().consistency(old, 1_200).unwrap().is_some(), "{old}");
    }
}

#[tokio::test]
async fn every_change_to_an_archive_is_detected_and_the_error_names_the_file() {
    let site = archived().await;
    let paths = files(&site);
    let second = std::fs::read(&paths[1]).unwrap();
    let name = paths[1].file_name().unwrap().to_str().unwrap();
    let step = second.len() / 40;
    for at in (0..second.len()).step_by(step).chain([second.len() - 1]) {
        let mut flipped = second.clone();
        flipped[at] ^= 1;
        std::fs::write(&paths[1], &flipped).unwrap();
        let alone = verify::archive(&paths[1], &VerifyOptions::default());
        let error = site.verify().map(drop).map_err(|error| error.to_string());
        // Only offsets in the trailer are not verified. They are used to look up single entries.
        match error {
            Err(error) => {
                assert!(error.contains(name) || error.contains("archive"), "{at}: {error}");
            }
            Ok(()) => assert!(at > second.len() - 1_000 && alone.is_ok(), "byte {at}"),
        }
    }
    for length in [0, 10, second.len() / 2, second.len() - 1] {
        std::fs::write(&paths[1], &second[..length]).unwrap();
        let error = site.verify().unwrap_err().to_string();
        assert!(error.contains(name), "{length}: {error}");
    }
    std::fs::write(&paths[1], &second).unwrap();
    site.verify().unwrap();

    let first = std::fs::read(&paths[0]).unwrap();
    std::fs::write(&paths[1], &first).unwrap();
    assert!(matches!(site.verify(), Err(VerifyError::NoArchive { from: 256, .. })), "reordered");
    let other = archived().await;
    std::fs::copy(&files(&other)[1], &paths[1]).unwrap();
    let error = site.verify().unwrap_err();
    assert!(matches!(&error, VerifyError::Owner { .. }), "{error}");
}

#[tokio::test]
async fn a_changed_entry_in_an_archive_is_named() {
    let site = archived().await;
    let path = &files(&site)[1];
    let mut bytes = std::fs::read(path).unwrap();
    let mut row = None;
    let archive = Archive::open(path).unwrap();
    archive
        .rows(|sequence, found| {
            if sequence == 300 {
                row = Some(found.to_vec());
            }
            Ok::<_, ArchiveError>(())
        })
        .unwrap();
    let row = row.unwrap();
    let at = bytes.windows(row.len()).position(|window| window == row).unwrap();
    bytes[at + row.len() - 1] ^= 3;
    std::fs::write(path, bytes).unwrap();
    let error = site.verify().unwrap_err();
    let VerifyError::Entry { place, source } = error else { panic!("{error}") };
    assert_eq!(source, Tampered::Altered(300));
    assert!(place.contains("00000000000000000256.kvsaudit"), "{place}");
}

/// Options with a head that another node kept.
fn witnessed((head, key): &SignedHeadWithKey) -> VerifyOptions {
    let witness = "node2".to_owned();
    let head = verify::WitnessedHead { witness, head: head.clone(), key: *key };
    VerifyOptions { heads: vec![head], ..VerifyOptions::default() }
}

#[tokio::test]
async fn an_archive_is_compared_with_witnessed_heads() {
    let site = archived().await;
    let path = &files(&site)[0];
    let archive = Archive::open(path).unwrap();
    let (node, signed) = (archive.header().node, archive.signed_head().unwrap());
    let mut rows = Vec::new();
    let collect = |_, row: &[u8]| {
        rows.push(row.to_vec());
        Ok::<_, ArchiveError>(())
    };
    archive.rows(collect).unwrap();
    let later = (last_head(&site.store()).unwrap().unwrap(), signed.1);
    let covered = |head| verify::archive(path, &witnessed(head)).unwrap().witnessed;
    assert_eq!((covered(&signed), covered(&later)), (1, 0));

    let elsewhere = tempfile::tempdir().unwrap();
    let forge = |signed: Option<SignedHeadWithKey>| {
        let begin = &ResumePoint::default();
        let part = Part { node, begin, count: SEGMENT.into(), checked: true, reserve: 0 };
        let next = |sequence| Ok(rows[usize::try_from(sequence).unwrap()].clone());
        AuditArchives::of(elsewhere.path()).write(&part, next, |_| signed).unwrap().0
    };
    let stranger = NodeKey::open(&MemoryStore::default()).unwrap();
    let by_stranger = |head| Some((stranger.sign(head), *stranger.public()));
    let forged = forge(by_stranger(signed.0.head));
    verify::archive(&forged, &VerifyOptions::default()).expect("by itself it is valid");
    for head in [&signed, &later] {
        let error = verify::archive(&forged, &witnessed(head)).unwrap_err();
        assert!(matches!(&error, VerifyError::Key { by } if by == "node2"), "{error}");
    }
    let other = NodeId::new(Uuid::from_u128(2));
    let forged = forge(by_stranger(kvs_core::audit::TreeHead { node: other, ..signed.0.head }));
    let error = verify::archive(&forged, &VerifyOptions::default()).unwrap_err();
    assert!(matches!(&error, VerifyError::Owner { found, .. } if *found == other), "{error}");
    let forged = forge(None);
    for options in [VerifyOptions::default(), witnessed(&later)] {
        let error = verify::archive(&forged, &options).unwrap_err();
        assert!(matches!(error, VerifyError::Unsigned { .. }), "{error}");
    }
    // A witnessed head covers entries that the archive itself has no head for.
    assert_eq!(verify::archive(&forged, &witnessed(&signed)).unwrap().witnessed, 1);
}

#[tokio::test]
async fn a_crash_after_writing_an_archive_loses_nothing() {
    let site = Site::with(500).await;
    // The file exists, and all entries are still in the store.
    let store = site.store();
    let node = local::identity(&store).unwrap().unwrap().node;
    let part = Part {
        node,
        begin: &ResumePoint::default(),
        count: SEGMENT.into(),
        checked: true,
        reserve: 0,
    };
    let next = |sequence| Ok(row(&store, sequence));
    AuditArchives::of(&site.path()).write(&part, next, |_| None).unwrap();
    drop(store);
    assert_eq!(site.verify().unwrap().summary.size, 500);
    let running = site.start();
    let node = running.node.clone();
    fill(&node, 100).await;
    maintain(&node).await;
    maintain(&node).await;
    assert_eq!(node.database().audit().metrics().unwrap().archived, 256);
    drop(node);
    running.stop().await.unwrap();
    assert_eq!(site.verify().unwrap().summary.size, 601);
    // The store knows about the archive, and some of the rows were not deleted yet.
    site.change(|_, batch| batch.put(Column::Audit, &layout::entry(3), b"left behind"));
    assert_eq!(site.verify().unwrap().summary.size, 601);
}

/// The files in the folder of the archives, with unfinished ones.
fn names(site: &Site) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(AuditArchives::of(&site.path()).folder());
    entries.into_iter().flatten().map(|entry| entry.unwrap().path()).collect()
}

/// Changes a row that is about to be archived, and returns the error that is found.
async fn error_after(change: impl FnOnce(&RocksStore, &mut Batch)) -> Tampered {
    let site = Site::with(500).await;
    site.change(change);
    let running = site.start();
    let node = running.node.clone();
    fill(&node, 100).await;
    // Fails, unless the node itself has tried already, since it does not try again.
    let _ = try_to_maintain(&node).await;
    let metrics = node.database().audit().metrics().unwrap();
    assert!(metrics.tampered);
    assert_eq!((metrics.archived, names(&site)), (0, Vec::new()));
    maintain(&node).await;
    drop(node);
    running.stop().await.unwrap();
    let error = site.verify().unwrap_err();
    let VerifyError::Entry { source, .. } = error else { panic!("{error}") };
    source
}

#[tokio::test]
async fn changed_and_deleted_entries_are_not_archived() {
    let altered = error_after(|store, batch| {
        let mut row = row(store, 100);
        row[40] ^= 1;
        batch.put(Column::Audit, &layout::entry(100), &row);
    });
    assert_eq!(altered.await, Tampered::Altered(100));
    let deleted = error_after(|_, batch| batch.delete(Column::Audit, &layout::entry(100)));
    assert_eq!(deleted.await, Tampered::Missing(100));
}

#[tokio::test]
async fn archives_leave_the_reserve_free() {
    let site = Site::new();
    let running = start(Settings { audit_segment: 4_096, ..site.settings() });
    fill(&running.node, 600).await;
    running.stop().await.unwrap();

    let running = start(Settings { disk_reserve: Size::gib(u16::MAX), ..site.settings() });
    let node = running.node.clone();
    // The first attempt fails, unless the node itself has tried already. Then attempts are skipped.
    let _ = try_to_maintain(&node).await;
    maintain(&node).await;
    let metrics = node.database().audit().metrics().unwrap();
    assert_eq!((metrics.archived, metrics.tampered, names(&site)), (0, false, Vec::new()));
    drop(node);
    running.stop().await.unwrap();

    let running = site.start();
    let node = running.node.clone();
    maintain(&node).await;
    assert_eq!(node.database().audit().metrics().unwrap().archived, 256);
    drop(node);
    running.stop().await.unwrap();
}
