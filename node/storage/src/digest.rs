//! The digest tree of a node, a cache of [`Column::DigestIndex`].
//!
//! A clean stop saves it with the sequence of the store, and the next start uses it only if that is still the same.
//! Otherwise it is rebuilt in the background while the node serves requests. Additions and removals commute, so the
//! rebuild and the writer can change the same tree.

mod saved;

use std::fs;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use kvs_core::digest::{DigestItem, DigestKey, DigestTree, Summary, TreePosition, VersionRef};
use kvs_system::draft::{self, SHARED, Survives};

use crate::store::{Batch, Column, Flush, Read, Store, StoreError, delete_range, rows};

const FILE: &str = super::store::DIGEST_FILE;
/// Rows added under one lock, so that a rebuild never delays the writer for long.
const REBUILD_STEP: usize = 1_024;
const REWRITE_BATCH_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub struct Digest {
    tree: Mutex<DigestTree>,
    /// Whether the tree covers the whole store.
    ready: AtomicBool,
}

impl Digest {
    /// Loads the tree that the last clean stop saved, if it belongs to a store at `sequence`. Otherwise the tree is
    /// empty, and [`Self::rebuild`] must fill it.
    pub fn open(data_dir: &Path, depth: u32, sequence: u64) -> Self {
        let saved = fs::read(data_dir.join(FILE)).ok();
        let saved = saved.and_then(|bytes| saved::decode(&bytes, depth, sequence));
        let ready = AtomicBool::new(saved.is_some() || sequence == 0);
        Self { tree: Mutex::new(saved.unwrap_or_else(|| DigestTree::new(depth))), ready }
    }

    /// The tree of an empty store.
    pub fn empty(depth: u32) -> Self {
        Self { tree: Mutex::new(DigestTree::new(depth)), ready: AtomicBool::new(true) }
    }

    /// The number of levels below the root.
    pub fn depth(&self) -> u32 {
        self.lock().depth()
    }

    /// The summary of a node of the tree.
    pub fn summary(&self, level: u32, index: u64) -> Summary {
        self.lock().summary(level, usize::try_from(index).unwrap_or(usize::MAX))
    }

    /// Replaces a leaf by its right summary, and returns whether it was wrong.
    pub fn correct(&self, index: u64, right: Summary) -> bool {
        let mut tree = self.lock();
        let index = usize::try_from(index).unwrap_or(usize::MAX);
        let wrong = tree.summary(tree.depth(), index) != right;
        if wrong {
            tree.replace_leaf(index, right);
        }
        wrong
    }

    /// Whether the tree covers the whole store.
    pub fn is_ready(&self) -> bool {
        self.ready.load(Ordering::Acquire)
    }

    /// The summary of all records, once the tree is complete.
    pub fn root(&self) -> Option<Summary> {
        self.is_ready().then(|| self.lock().root())
    }

    /// Applies a commit.
    pub fn update(&self, removed: &[DigestItem], added: &[DigestItem]) {
        if removed.is_empty() && added.is_empty() {
            return;
        }
        let mut tree = self.lock();
        for item in removed {
            tree.remove(*item);
        }
        for item in added {
            tree.add(*item);
        }
    }

    /// Adds all rows of [`Column::DigestIndex`] in a snapshot, which must precede the first [`Self::update`].
    pub fn rebuild(&self, snapshot: &dyn Read, key: &DigestKey) -> Result<(), StoreError> {
        let mut index = snapshot.scan(Column::DigestIndex, &[], &[0xff; 9]);
        let mut items = Vec::with_capacity(REBUILD_STEP);
        while let Some((row_key, value)) = index.next()? {
            items.push(item(key, row_key, value)?);
            if items.len() == REBUILD_STEP {
                self.add(&mut items);
            }
        }
        self.add(&mut items);
        self.ready.store(true, Ordering::Release);
        Ok(())
    }

    /// Saves the tree of a store that stopped cleanly at `sequence`. If that fails, the next start rebuilds it.
    pub fn save(&self, data_dir: &Path, sequence: u64) -> io::Result<()> {
        if !self.is_ready() {
            return Ok(());
        }
        let bytes = saved::encode(&self.lock(), sequence);
        // After the stop, the machine may be switched off before the directory is written.
        draft::replace(&data_dir.join(FILE), &bytes, SHARED, Survives::New)
    }

    fn add(&self, items: &mut Vec<DigestItem>) {
        let mut tree = self.lock();
        items.drain(..).for_each(|item| tree.add(item));
    }

    fn lock(&self) -> MutexGuard<'_, DigestTree> {
        // Poisoned by a panic elsewhere, which ends the node. Until then the sums are consistent.
        self.tree.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Deletes a saved tree, which is valid for one start only.
pub fn delete_saved(data_dir: &Path) {
    if let Err(error) = fs::remove_file(data_dir.join(FILE))
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(%error, "cannot delete the saved digest tree");
    }
}

/// Writes [`Column::DigestIndex`] again for another key, while no node runs. After an error, it must be repeated.
pub fn rewrite_index(store: &dyn Store, key: &DigestKey) -> Result<(), StoreError> {
    let write = |batch: Batch| store.write(&batch, Flush::Later);
    delete_range(store, Column::DigestIndex, (&[], &[0xff; 9]), write)?;
    let (mut data, mut batch) = (store.scan(Column::Data, &[], &[0xff]), Batch::default());
    while let Some((row_key, value)) = data.next()? {
        if batch.bytes() > REWRITE_BATCH_BYTES {
            write(std::mem::take(&mut batch))?;
        }
        let (_, head) = rows::read_head(row_key, value)?;
        rows::put_digest_index(&mut batch, key.position(row_key), row_key, VersionRef::from(&head));
    }
    store.write(&batch, Flush::Synced)
}

fn item(key: &DigestKey, row_key: &[u8], value: &[u8]) -> Result<DigestItem, StoreError> {
    let malformed = || StoreError::Damaged(format!("row {} of hidx", row_key.escape_ascii()));
    let (position, record) = row_key.split_first_chunk().ok_or_else(malformed)?;
    let entry = VersionRef::from_bytes(value).ok_or_else(malformed)?;
    let position = TreePosition(u64::from_be_bytes(*position));
    Ok(DigestItem { position, hash: key.item_hash(record, &entry) })
}

/// The root that the rows of [`Column::DigestIndex`] result in.
pub fn of_index(read: &dyn Read, key: &DigestKey) -> Result<Summary, StoreError> {
    let (mut index, mut root) =
        (read.scan(Column::DigestIndex, &[], &[0xff; 9]), Summary::default());
    while let Some((row_key, value)) = index.next()? {
        root.add(item(key, row_key, value)?.hash);
    }
    Ok(root)
}

/// Like [`of_index`], and checks the index against the records.
///
/// The two columns have different orders, so each is summed by itself: looking up one row for each of the other's would
/// read a block for every record.
pub fn derive(read: &dyn Read, key: &DigestKey) -> Result<Summary, StoreError> {
    let (mut indexed, mut stored) = (Summary::default(), Summary::default());
    let mut index = read.scan(Column::DigestIndex, &[], &[0xff; 9]);
    while let Some((row_key, value)) = index.next()? {
        let DigestItem { position, hash } = item(key, row_key, value)?;
        if position != key.position(&row_key[size_of::<TreePosition>()..]) {
            let row = row_key.escape_ascii();
            return Err(StoreError::Damaged(format!("row {row} of hidx is in the wrong place")));
        }
        indexed.add(hash);
    }
    let mut data = read.scan(Column::Data, &[], &[0xff]);
    while let Some((row_key, value)) = data.next()? {
        let (_, head) = rows::read_head(row_key, value)?;
        stored.add(key.item_hash(row_key, &VersionRef::from(&head)));
    }
    if indexed == stored {
        return Ok(stored);
    }
    Err(StoreError::Damaged(format!(
        "hidx has {} rows with the digest {indexed}, data {} with {stored}",
        indexed.count, stored.count
    )))
}
