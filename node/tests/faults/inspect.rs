//! Compares the content of a node or a stopped store with the ledger.

use std::path::Path;
use std::time::Duration;

use kvs_client::{BatchItem, BatchOutcome, BatchResult, Client, PageOptions, Stored};
use kvs_core::digest::DigestKey;
use kvs_storage::{
    digest::{self, Digest},
    store::{Column, Read as _, RocksOptions, RocksStore, Store as _, rows::local},
};
use kvs_system::time::monotonic;

use crate::support::{Allowance, Ledger, Lost};

/// Keys read by one request.
const BATCH: usize = 50;
/// The depth of the digest tree with `digest_leaves: 65536`.
const DEPTH: u32 = 4;

/// A key, and its value on the node.
pub(crate) type Found = (String, Option<Stored>);

/// Reads every key of the ledger.
pub(crate) async fn read(client: &Client, ledger: &Ledger) -> Vec<Found> {
    let mut found = Vec::new();
    for keys in ledger.names().chunks(BATCH) {
        let items = keys.iter().map(BatchItem::get).collect();
        let results = client.batch(items).await.unwrap();
        assert_eq!(results.len(), keys.len());
        found.extend(keys.iter().cloned().zip(results.into_iter().map(stored)));
    }
    found
}

fn stored(result: BatchResult) -> Option<Stored> {
    match result.outcome {
        BatchOutcome::Read(stored) => Some(stored),
        BatchOutcome::Failed { .. } if result.status == 404 => None,
        other => panic!("a read failed: {other:?}"),
    }
}

/// Compares all values with the acknowledged writes, see [`Ledger::reconcile`]. Panics if one is wrong.
pub(crate) fn reconcile(found: &[Found], ledger: &Ledger, allowance: Allowance) -> Lost {
    let mut lost = Lost::default();
    for (key, stored) in found {
        let number = stored.as_ref().map(|stored| ledger.number(stored.value.as_bytes()));
        let number = number.transpose().unwrap_or_else(|why| panic!("{key}: {why}"));
        let reconciled = ledger.reconcile(key, number, allowance);
        lost.add(reconciled.unwrap_or_else(|why| panic!("lost: {why}")));
    }
    lost
}

/// Checks that the node has all acknowledged writes, and no refused one.
pub(crate) async fn check(client: &Client, ledger: &Ledger) {
    let found = read(client, ledger).await;
    reconcile(&found, ledger, Allowance { end: monotonic(), window: Duration::ZERO });
}

/// Checks that the history of a key begins with its current value, and that all revisions can be read.
pub(crate) async fn check_history(client: &Client, ledger: &Ledger, (key, stored): &Found) {
    let Ok(page) = client.history(key, &PageOptions::default()).await else {
        assert_eq!(stored, &None, "{key} has a value and no history");
        return;
    };
    let current = page.items.first().filter(|revision| revision.size.is_some());
    assert_eq!(current.map(|revision| revision.uuid), stored.as_ref().map(|stored| stored.uuid));
    for revision in page.items.iter().filter(|revision| revision.size.is_some()) {
        let old = client.get_revision(key, revision.uuid).await.unwrap();
        ledger.number(old.value.as_bytes()).unwrap();
    }
}

/// Checks that the indexes of a stopped store match its records, and so does the saved digest tree.
pub(crate) fn check_store(data_dir: &Path) {
    let store = RocksStore::open(data_dir, &RocksOptions::SMALL).unwrap();
    let root = digest::derive(&store, &digest_key(&store)).unwrap();
    let saved = Digest::open(data_dir, DEPTH, store.sequence());
    assert_eq!(saved.root(), Some(root), "the saved digest tree does not match the records");
}

fn digest_key(store: &RocksStore) -> DigestKey {
    let row = store.get(Column::Local, local::IDENTITY).unwrap().unwrap();
    let row: serde_json::Value = serde_json::from_slice(&row).unwrap();
    DigestKey::new(serde_json::from_value(row["digest_key"].clone()).unwrap())
}
