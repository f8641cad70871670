//! Verifying a log names the first entry that was tampered with.

use kvs_core::audit::Tampered;
use kvs_testing::seed::Seed;
use rand::RngExt as _;

use super::*;

const ENTRIES: u64 = 40;

/// The error of a verification, and its text.
fn tampered(site: &Site) -> (Tampered, String) {
    let error = site.verify().unwrap_err();
    let text = error.to_string();
    match error {
        VerifyError::Entry { source, .. } => (source, text),
        other => panic!("{other}"),
    }
}

/// Replaces the log from an entry on by a valid one that is signed with the node's own key, as anyone who controls the
/// machine can.
pub(super) fn rewrite(store: &RocksStore, data_dir: &Path, from: usize) {
    let log = LogReader::open(store, data_dir).unwrap();
    let size = log.sizes().size;
    let entries: Vec<Entry> = (0..size).map(|at| log.entry(at).unwrap().unwrap()).collect();
    let (mut appender, mut batch) = (Appender::default(), Batch::default());
    for (at, entry) in entries.into_iter().enumerate() {
        let Entry { time, event, subject, key, outcome, .. } = entry;
        let time = kvs_core::UnixMillis(if at == from { time.0 ^ 1 } else { time.0 });
        appender.append(&mut batch, time, EntryContent { event, subject, key, outcome });
    }
    appender.finish(&mut batch);
    store.write(&batch, Flush::Synced).unwrap();
    let end = ResumePoint::read(store, layout::END).unwrap();
    let head = last_head(store).unwrap().unwrap().head;
    let head = kvs_core::audit::TreeHead { root: end.frontier.root(), ..head };
    let signed = NodeKey::open(store).unwrap().sign(head);
    let mut batch = Batch::default();
    batch.put(Column::Local, layout::HEAD, &serde_json::to_vec(&signed).unwrap());
    store.write(&batch, Flush::Synced).unwrap();
}

/// Deletes all entries from `size` on. `with_end` also changes the end of the log accordingly.
fn cut(site: &Site, size: u64, with_end: bool) {
    site.change(|store, batch| {
        let (mut appender, mut rows) = (Appender::default(), Batch::default());
        for sequence in 0..size {
            let entry = Entry::decode(&row(store, sequence)[32..]).unwrap();
            let Entry { time, event, subject, key, outcome, .. } = entry;
            appender.append(&mut rows, time, EntryContent { event, subject, key, outcome });
        }
        for sequence in size..ENTRIES {
            batch.delete(Column::Audit, &layout::entry(sequence));
        }
        if with_end {
            appender.finish(batch);
        }
    });
}

#[tokio::test]
async fn a_flipped_bit_in_any_entry_is_named() {
    let mut rng = Seed::choose().part(0);
    let site = Site::with(ENTRIES).await;
    for sequence in 0..ENTRIES {
        let mut whole = Vec::new();
        site.change(|store, batch| {
            whole = row(store, sequence);
            let mut flipped = whole.clone();
            let at = rng.random_range(..flipped.len());
            flipped[at] ^= 1 << rng.random_range(0..8);
            batch.put(Column::Audit, &layout::entry(sequence), &flipped);
        });
        let (error, text) = tampered(&site);
        assert_eq!(error, Tampered::Altered(sequence));
        assert!(text.contains(&format!("the store: entry {sequence} was altered")), "{text}");
        site.change(|_, batch| batch.put(Column::Audit, &layout::entry(sequence), &whole));
    }
    site.verify().unwrap();
}

#[tokio::test]
async fn a_deleted_entry_is_named() {
    for sequence in [0, 1, ENTRIES / 2, ENTRIES - 2] {
        let site = Site::with(ENTRIES).await;
        site.change(|_, batch| batch.delete(Column::Audit, &layout::entry(sequence)));
        assert_eq!(tampered(&site).0, Tampered::Missing(sequence));
    }
}

#[tokio::test]
async fn reordered_entries_are_named() {
    let site = Site::with(ENTRIES).await;
    site.change(|store, batch| {
        let (one, other) = (row(store, 5), row(store, 17));
        batch.put(Column::Audit, &layout::entry(5), &other);
        batch.put(Column::Audit, &layout::entry(17), &one);
    });
    assert_eq!(tampered(&site).0, Tampered::Misplaced { sequence: 5, found: 17 });
}

#[tokio::test]
async fn a_replaced_entry_is_named() {
    let site = Site::with(ENTRIES).await;
    site.change(|store, batch| {
        let mut entry = Entry::decode(&row(store, 9)[32..]).unwrap();
        entry.subject = Subject::Socket;
        let forged = kvs_core::audit::row(&entry.encode());
        batch.put(Column::Audit, &layout::entry(9), &forged);
    });
    let (error, _) = tampered(&site);
    assert_eq!((error.first(), error), (9, Tampered::Unchained(10)));
}

#[tokio::test]
async fn a_truncated_log_is_detected_even_if_its_end_was_adjusted() {
    let site = Site::with(ENTRIES).await;
    cut(&site, 30, false);
    assert_eq!(tampered(&site).0, Tampered::Truncated { size: 30, signed: ENTRIES });
    let site = Site::with(ENTRIES).await;
    cut(&site, 30, true);
    assert_eq!(tampered(&site).0, Tampered::Truncated { size: 30, signed: ENTRIES });
}

#[tokio::test]
async fn a_node_reports_a_truncated_log_at_every_start() {
    let site = Site::with(ENTRIES).await;
    cut(&site, 30, true);
    for size in 31..34 {
        let running = site.start();
        // The node signs the truncated log, and still reports it.
        maintain(&running.node).await;
        assert!(running.node.database().audit().metrics().unwrap().tampered, "{size}");
        running.stop().await.unwrap();
        assert_eq!(tampered(&site).0, Tampered::Truncated { size, signed: ENTRIES });
    }
    let running = site.start();
    fill(&running.node, 20).await;
    running.stop().await.unwrap();
    let error = tampered(&site).0;
    assert!(matches!(error, Tampered::Unsigned { size: ENTRIES, .. }), "{error}");
}

#[tokio::test]
async fn a_node_reports_replaced_entries_at_every_start() {
    let site = Site::with(300).await;
    let store = site.store();
    let signed = store.get(Column::Local, layout::HEAD).unwrap().unwrap();
    rewrite(&store, &site.path(), 280);
    drop(store);
    site.change(|_, batch| batch.put(Column::Local, layout::HEAD, &signed));
    for _ in 0..2 {
        let running = site.start();
        assert!(running.node.database().audit().metrics().unwrap().tampered);
        running.stop().await.unwrap();
        let error = tampered(&site).0;
        assert!(matches!(error, Tampered::Unsigned { size: 300, .. }), "{error}");
    }
}

#[tokio::test]
async fn subtrees_ends_and_heads_are_compared_with_the_entries() {
    let site = Site::with(600).await;
    site.change(|_, batch| batch.put(Column::Audit, &layout::node(8, 1), &[7; 32]));
    let error = site.verify().unwrap_err();
    assert!(matches!(error, VerifyError::Node { first: 256, count: 256 }), "{error}");

    let site = Site::with(ENTRIES).await;
    site.change(|_, batch| {
        batch.put(Column::Local, layout::END, &ResumePoint::default().to_bytes());
    });
    let error = site.verify().unwrap_err();
    let expected =
        matches!(error, VerifyError::Boundary { what: "ends", found: ENTRIES, saved: 0 });
    assert!(expected, "{error}");

    let site = Site::with(ENTRIES).await;
    site.change(|store, batch| {
        let mut head: SignedTreeHead = last_head(store).unwrap().unwrap();
        head.head.size -= 1;
        batch.put(Column::Local, layout::HEAD, &serde_json::to_vec(&head).unwrap());
    });
    let text = site.verify().unwrap_err().to_string();
    assert!(text.contains("is not signed by the node"), "{text}");

    let site = Site::with(ENTRIES).await;
    site.change(|_, batch| batch.put(Column::Audit, b"stray", b"row"));
    let text = site.verify().unwrap_err().to_string();
    assert!(text.contains("a row after entry 40 is no entry"), "{text}");
}

#[tokio::test]
async fn a_witnessed_head_exposes_a_log_that_was_rewritten_with_the_node_s_key() {
    let site = Site::with(ENTRIES).await;
    let store = site.store();
    let (head, key) =
        (last_head(&store).unwrap().unwrap(), *NodeKey::open(&store).unwrap().public());
    rewrite(&store, &site.path(), 20);
    drop(store);
    site.verify().unwrap();
    let witnessed = verify::WitnessedHead { witness: "node2".to_owned(), head, key };
    let options = VerifyOptions { heads: vec![witnessed.clone()], without_archives: false };
    let error = verify::directory(&site.path(), &options).unwrap_err();
    let VerifyError::Entry { source: Tampered::Unsigned { from, size }, .. } = error else {
        panic!("{error}")
    };
    assert_eq!((from, size), (0, ENTRIES));
    let other = verify::WitnessedHead { key: [1; 32], ..witnessed };
    let options = VerifyOptions { heads: vec![other], without_archives: false };
    let text = verify::directory(&site.path(), &options).unwrap_err().to_string();
    assert!(text.contains("node2: the head over 40 entries is not signed"), "{text}");
}

#[tokio::test]
async fn the_error_for_a_damaged_or_missing_file_names_it() {
    let site = Site::with(600).await;
    let store = site.store();
    for column in [Column::Audit, Column::Local] {
        store.compact(column).unwrap();
    }
    drop(store);
    site.verify().unwrap();
    let files = std::fs::read_dir(site.path().join("store")).unwrap();
    let tables: Vec<PathBuf> = files
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "sst"))
        .collect();
    assert!(tables.len() >= 2, "{tables:?}");
    let mut detected = 0;
    for path in tables {
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        let whole = std::fs::read(&path).unwrap();
        let mut flipped = whole.clone();
        flipped[whole.len() / 3] ^= 4;
        for damaged in [Some(flipped), Some(whole[..whole.len() / 2].to_vec()), None] {
            match &damaged {
                Some(bytes) => std::fs::write(&path, bytes).unwrap(),
                None => std::fs::remove_file(&path).unwrap(),
            }
            match site.verify() {
                // The flipped bit is in another column.
                Ok(_) => assert!(damaged.is_some(), "{name}"),
                Err(error) => {
                    assert!(error.to_string().contains(&name), "{name}: {error}");
                    detected += 1;
                }
            }
        }
        std::fs::write(&path, &whole).unwrap();
    }
    assert!(detected >= 6, "{detected}");
    site.verify().unwrap();
}
