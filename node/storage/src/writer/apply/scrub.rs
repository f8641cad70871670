//! Checks the digest index against the records, and the digest tree against the index, a small part at a time. Nodes
//! compare their trees, so an error there would hide a difference.

use kvs_core::codec;
use kvs_core::digest::{DigestKey, DigestTree, FANOUT, Summary, TreePosition, VersionRef};

use super::{Applier, Flush};
use crate::digest::Digest;
use crate::local;
use crate::store::{Batch, Column, Read, Store, StoreError, rows};

/// Rows of [`Column::Data`] checked at once.
const ROWS: usize = 64;

/// Where a scrub continues.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubPosition {
    /// The least row of [`Column::Data`] to check next.
    data: Vec<u8>,
    /// Index of the tree node, one level above the leaves, to check next.
    node: usize,
}

/// The number of errors found and repaired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scrubbed {
    /// Missing, wrong and orphaned rows of the index.
    pub rows: u64,
    /// Wrong leaves of the tree.
    pub leaves: u64,
}

impl ScrubPosition {
    /// Checks the part that begins here on a snapshot, so that no write waits for it, and returns where to continue.
    /// `None` if something is wrong, or was being written: [`Applier::scrub`] tells which.
    pub fn check(&self, store: &dyn Store, digest: &Digest) -> Result<Option<Self>, StoreError> {
        if !digest.is_ready() {
            return Ok(Some(self.clone()));
        }
        let snapshot = store.snapshot();
        let depth = digest.depth();
        let in_tree: Vec<_> = self.leaves().map(|leaf| digest.summary(depth, leaf)).collect();
        // The key changes when the node joins a cluster.
        let Some(identity) = local::identity(&*snapshot)? else { return Ok(None) };
        let found =
            Inspector { store: &*snapshot, key: &identity.digest_key }.inspect(depth, self)?;
        Ok((found.repairs.is_empty() && in_tree == found.leaves).then_some(found.next))
    }

    /// Indexes of the leaves to check next.
    fn leaves(&self) -> impl Iterator<Item = u64> {
        ((self.node * FANOUT) as u64..).take(FANOUT)
    }
}

impl Applier {
    /// Checks and repairs some records and some leaves, and returns where to continue. Nothing else may write
    /// meanwhile.
    ///
    /// # Errors
    ///
    /// Nothing was repaired.
    pub fn scrub(
        &self,
        store: &dyn Store,
        digest: &Digest,
        at: ScrubPosition,
    ) -> Result<(Scrubbed, ScrubPosition), StoreError> {
        if !digest.is_ready() {
            return Ok((Scrubbed::default(), at));
        }
        let found = Inspector { store, key: &self.digest_key }.inspect(digest.depth(), &at)?;
        if !found.repairs.is_empty() {
            store.write(&found.repairs, Flush::Later)?;
        }
        let leaves = at.leaves().zip(found.leaves);
        let wrong = leaves.filter(|(leaf, summary)| digest.correct(*leaf, *summary));
        Ok((Scrubbed { rows: found.rows, leaves: wrong.count() as u64 }, found.next))
    }
}

/// The result of reading one part.
struct Findings {
    /// Changes that correct the index, and their number.
    repairs: Batch,
    rows: u64,
    /// The leaves as they should be.
    leaves: [Summary; FANOUT],
    next: ScrubPosition,
}

/// Finds errors in the digest index and computes the correct leaves. The inspector's reads fill no cache, since they
/// pass over the whole store and would make an idle node use as much memory as a busy one.
struct Inspector<'a> {
    store: &'a dyn Read,
    key: &'a DigestKey,
}

impl Inspector<'_> {
    fn inspect(&self, depth: u32, at: &ScrubPosition) -> Result<Findings, StoreError> {
        let mut repairs = Batch::default();
        let (rows, data) = self.inspect_data(&at.data, &mut repairs)?;
        let (listed, leaves) = self.inspect_leaves(depth, at.node, &mut repairs)?;
        let node = (at.node + 1) % FANOUT.pow(depth.saturating_sub(1));
        Ok(Findings { repairs, rows: rows + listed, leaves, next: ScrubPosition { data, node } })
    }

    /// Checks that records are in the index. After the last one, the next scrub begins at the first again.
    fn inspect_data(&self, from: &[u8], batch: &mut Batch) -> Result<(u64, Vec<u8>), StoreError> {
        let mut data = self.store.scan_once(Column::Data, from, &[0xff]);
        let mut repaired = 0;
        let mut next = Vec::new();
        for _ in 0..ROWS {
            next.clear();
            let Some((row_key, value)) = data.next()? else { break };
            next.extend(row_key);
            next.push(0);
            // Damaged rows are reported when they are read.
            let Ok((_, head)) = codec::decode_row_head(value) else { continue };
            let index = rows::digest_index(self.key.position(row_key), row_key);
            let entry = VersionRef::from(&head).to_bytes();
            if self.store.get_once(Column::DigestIndex, &index)?.as_deref() != Some(&entry) {
                batch.put(Column::DigestIndex, &index, &entry);
                repaired += 1;
            }
        }
        Ok((repaired, next))
    }

    /// Corrects wrong rows of the index, deletes orphaned ones, and returns the leaves below a tree node as they should
    /// be.
    fn inspect_leaves(
        &self,
        depth: u32,
        node: usize,
        batch: &mut Batch,
    ) -> Result<(u64, [Summary; FANOUT]), StoreError> {
        let (start, end) = DigestTree::range(depth.saturating_sub(1), node);
        let end = end.map_or(vec![0xff; 9], |end| end.0.to_be_bytes().to_vec());
        let mut index = self.store.scan_once(Column::DigestIndex, &start.0.to_be_bytes(), &end);
        let (mut repaired, mut leaves) = (0, [Summary::default(); FANOUT]);
        while let Some((row_key, value)) = index.next()? {
            let Some((position, record)) = row_key.split_first_chunk() else { continue };
            let position = TreePosition(u64::from_be_bytes(*position));
            let is_valid = position == self.key.position(record);
            let Some(entry) = entry_of(self.store, record)?.filter(|_| is_valid) else {
                batch.delete(Column::DigestIndex, row_key);
                repaired += 1;
                continue;
            };
            if entry.to_bytes() != value {
                batch.put(Column::DigestIndex, row_key, &entry.to_bytes());
                repaired += 1;
            }
            leaves[leaf_below(position, depth)].add(self.key.item_hash(record, &entry));
        }
        Ok((repaired, leaves))
    }
}

/// The right index entry for a record. `None` if it does not exist or cannot be decoded.
fn entry_of(store: &dyn Read, record: &[u8]) -> Result<Option<VersionRef>, StoreError> {
    let value = store.get_once(Column::Data, record)?;
    let head = value.and_then(|value| codec::decode_row_head(&value).ok());
    Ok(head.map(|(_, head)| VersionRef::from(&head)))
}

/// Which of the leaves below their common tree node a position belongs to.
fn leaf_below(position: TreePosition, depth: u32) -> usize {
    let leaf = position.0.checked_shr(64 - 4 * depth).unwrap_or(0);
    usize::try_from(leaf).unwrap_or(0) % FANOUT
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest;
    use crate::store::{RocksOptions, RocksStore};
    use crate::writer::apply::tests::Fixture;

    /// Enough steps to check everything once. In each, the snapshot must show whether there is something to repair.
    fn scrub(fixture: &Fixture, digest: &Digest) -> Scrubbed {
        let (mut all, mut at) = (Scrubbed::default(), ScrubPosition::default());
        for _ in 0..FANOUT {
            let checked = at.check(&fixture.store, digest).unwrap();
            let (found, next) = fixture.applier.scrub(&fixture.store, digest, at).unwrap();
            assert_eq!(checked.as_ref(), (found == Scrubbed::default()).then_some(&next));
            all = Scrubbed { rows: all.rows + found.rows, leaves: all.leaves + found.leaves };
            at = next;
        }
        all
    }

    fn filled() -> (Fixture, Digest) {
        let mut fixture = Fixture::new(1);
        for number in 0..40 {
            fixture.put(&format!("k/{number}"), "1").unwrap();
        }
        let digest = Digest::empty(2);
        digest.rebuild(&fixture.store, &fixture.key).unwrap();
        (fixture, digest)
    }

    #[test]
    fn a_correct_index_is_not_changed() {
        let (fixture, digest) = filled();
        assert_eq!(scrub(&fixture, &digest), Scrubbed::default());
    }

    #[test]
    fn a_check_leaves_the_block_cache_empty() {
        let (fixture, digest) = filled();
        let folder = tempfile::tempdir().unwrap();
        let store = RocksStore::open(folder.path(), &RocksOptions::SMALL).unwrap();
        let mut batch = Batch::default();
        for column in [Column::Data, Column::DigestIndex] {
            let mut rows = fixture.store.scan(column, &[], &[0xff; 9]);
            while let Some((row_key, value)) = rows.next().unwrap() {
                batch.put(column, row_key, value);
            }
        }
        store.write(&batch, Flush::Later).unwrap();
        store.compact(Column::Data).and_then(|()| store.compact(Column::DigestIndex)).unwrap();
        let cached = || store.sizes().into_iter().find(|(name, _)| *name == "block_cache");
        let (before, mut at) = (cached(), ScrubPosition::default());
        for _ in 0..FANOUT {
            let inspector = Inspector { store: &*store.snapshot(), key: &fixture.key };
            at = inspector.inspect(digest.depth(), &at).unwrap().next;
        }
        assert_eq!(cached(), before);
        store.scan(Column::Data, &[], &[0xff]).next().unwrap();
        assert_ne!(cached(), before);
    }

    #[test]
    fn a_wrong_leaf_above_a_correct_index_is_repaired() {
        let (fixture, digest) = filled();
        let root = digest.root();
        let used = (0..256).find(|leaf| digest.summary(2, *leaf) != Summary::default()).unwrap();
        digest.correct(used, Summary::default());
        assert_eq!(scrub(&fixture, &digest), Scrubbed { rows: 0, leaves: 1 });
        assert_eq!(digest.root(), root);
    }

    #[test]
    fn a_missing_wrong_or_misplaced_row_fails_the_check_of_a_whole_store() {
        for damage in ["missing", "wrong", "misplaced"] {
            let (fixture, _) = filled();
            let (mut row_key, mut value) =
                fixture.store.last(Column::DigestIndex).unwrap().unwrap();
            let mut batch = Batch::default();
            batch.delete(Column::DigestIndex, &row_key);
            let changed = if damage == "wrong" { &mut value } else { &mut row_key };
            changed[7] ^= 1;
            if damage != "missing" {
                batch.put(Column::DigestIndex, &row_key, &value);
            }
            fixture.store.write(&batch, Flush::Later).unwrap();
            let error = digest::derive(&fixture.store, &fixture.key).unwrap_err();
            assert!(error.is_damage() && error.to_string().contains("hidx"), "{damage}: {error}");
        }
    }

    #[test]
    fn missing_wrong_and_orphaned_rows_are_repaired_and_so_is_the_tree() {
        let (fixture, digest) = filled();
        let root = digest.root();
        let mut index = Vec::new();
        let mut cursor = fixture.store.scan(Column::DigestIndex, &[], &[0xff; 9]);
        while let Some((row_key, _)) = cursor.next().unwrap() {
            index.push(row_key.to_vec());
        }
        let mut batch = Batch::default();
        batch.delete(Column::DigestIndex, &index[0]);
        batch.put(Column::DigestIndex, &index[1], &[7; VersionRef::LEN]);
        let mut orphan = index[2].clone();
        orphan.insert(orphan.len() - 1, b'x');
        batch.put(Column::DigestIndex, &orphan, &[7; VersionRef::LEN]);
        fixture.store.write(&batch, Flush::Later).unwrap();
        let damaged = Digest::empty(2);
        damaged.rebuild(&fixture.store, &fixture.key).unwrap();
        assert_ne!(damaged.root(), root);

        let found = scrub(&fixture, &damaged);
        // A wrong row may be found twice: through its record, and in its place.
        assert!((3..=4).contains(&found.rows) && found.leaves >= 1, "{found:?}");
        scrub(&fixture, &damaged);
        assert_eq!(damaged.root(), root);
        assert_eq!(digest::derive(&fixture.store, &fixture.key).ok(), root);
    }
}
