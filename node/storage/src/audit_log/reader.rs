//! Reads the log from the store and its archives, and proves what is in it.

use std::cell::RefCell;
use std::path::Path;

use kvs_core::audit::tree::{self, SubtreeStore};
use kvs_core::audit::{Entry, Hash, SignedTreeHead, TreeHead};
use thiserror::Error;

use super::appender::{leaf_of, root_of};
use super::archive::{Archive, ArchiveError, AuditArchives};
use super::deletion::Deletion;
use super::layout::{self, ResumePoint, TILE, TILE_LEVEL, broken_head, json};
use crate::store::{Batch, Column, Flush, Read, Store, StoreError};

#[derive(Debug, Error)]
pub enum ProofError {
    /// The proof needs an entry of an archive that was removed.
    #[error("the archive with entry {0}, which the proof needs, is missing")]
    NoArchive(u64),
    #[error(transparent)]
    Store(#[from] StoreError),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// Entries that are no longer in the store.
    pub archived: u64,
    /// All entries.
    pub size: u64,
}

/// The log of a node, at one instant.
pub struct LogReader<'a> {
    store: &'a dyn Read,
    archives: AuditArchives,
    sizes: Sizes,
    deletion: Deletion,
    /// The last tile that was read from an archive, and its index. Without rows if its archive is missing.
    tile: RefCell<Option<(u64, Vec<Vec<u8>>)>>,
}

impl<'a> LogReader<'a> {
    pub fn open(store: &'a dyn Read, data_dir: &Path) -> Result<Self, StoreError> {
        let archived = ResumePoint::read(store, layout::BASE)?.size();
        let size = ResumePoint::read(store, layout::END)?.size();
        let sizes = Sizes { archived, size };
        let (archives, deletion) = (AuditArchives::of(data_dir), Deletion::read(store)?);
        Ok(Self { store, archives, sizes, deletion, tile: RefCell::default() })
    }

    /// The number of entries at the beginning that the node has deleted.
    pub const fn deleted(&self) -> u64 {
        self.deletion.count()
    }

    pub const fn sizes(&self) -> Sizes {
        self.sizes
    }

    /// The row of an entry. `None` if its archive is missing, or there is no such entry.
    pub fn row(&self, sequence: u64) -> Result<Option<Vec<u8>>, StoreError> {
        if sequence >= self.sizes.archived {
            return self.store.get(Column::Audit, &layout::entry(sequence));
        }
        let (tile, at) = (sequence / TILE, sequence % TILE);
        if self.tile.borrow().as_ref().is_none_or(|(known, _)| *known != tile) {
            let rows = self.read_tile(tile)?.unwrap_or_default();
            self.tile.replace(Some((tile, rows)));
        }
        let at = usize::try_from(at).unwrap_or(usize::MAX);
        Ok(self.tile.borrow().as_ref().and_then(|(_, rows)| rows.get(at).cloned()))
    }

    /// An entry, see [`Self::row`].
    pub fn entry(&self, sequence: u64) -> Result<Option<Entry>, StoreError> {
        let Some(row) = self.row(sequence)? else { return Ok(None) };
        let bytes = row.get(32..).unwrap_or_default();
        let named = |error| StoreError::Damaged(format!("entry {sequence} of audit: {error}"));
        Entry::decode(bytes).map(Some).map_err(named)
    }

    fn read_tile(&self, tile: u64) -> Result<Option<Vec<Vec<u8>>>, StoreError> {
        let failed = |error: ArchiveError| StoreError::Failed(error.to_string());
        let found = self.archives.with(tile * TILE).map_err(failed)?;
        let read = |archive: Archive| archive.tile(tile * TILE);
        found.map(read).transpose().map_err(failed)
    }

    fn leaves(&self, from: u64, count: u64) -> Result<Vec<Hash>, StoreError> {
        let leaf = |sequence| {
            let row = self.row(sequence)?;
            row.map(|row| leaf_of(&row)).ok_or_else(|| missing(sequence))
        };
        (from..from + count).map(leaf).collect()
    }

    /// The proof that an entry is in the log of this size. `None` if it is not.
    pub fn inclusion(&self, sequence: u64, size: u64) -> Result<Option<Vec<Hash>>, StoreError> {
        tree::inclusion(self, sequence, size)
    }

    /// The proof that the log of size `new` extends the one of size `old`. `None` if `old` is larger.
    pub fn consistency(&self, old: u64, new: u64) -> Result<Option<Vec<Hash>>, ProofError> {
        let proof = tree::consistency(self, old, new);
        // The only archived entries that it needs are in the tile of the last one of `old`.
        if proof.as_ref().is_err_and(StoreError::is_damage)
            && (1..=self.sizes.archived).contains(&old)
            && self.row(old - 1)?.is_none()
        {
            return Err(ProofError::NoArchive(old - 1));
        }
        let proof = proof?;
        if (self.deleted()..self.sizes.archived).contains(&old) && !old.is_multiple_of(TILE) {
            self.check_tile(old / TILE)?;
        }
        Ok(proof)
    }

    /// Compares archived leaves with their root in the store. After one wrong proof, a peer would report the log as
    /// rewritten for ever, even if the archive is restored.
    fn check_tile(&self, tile: u64) -> Result<(), StoreError> {
        let first = tile * TILE;
        if root_of(self.leaves(first, TILE)?) == self.node(TILE_LEVEL, tile)? {
            return Ok(());
        }
        Err(StoreError::Failed(format!(
            "the archive with entry {first} of the audit log is damaged; see `kvs audit verify`"
        )))
    }
}

impl std::fmt::Debug for LogReader<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogReader").field("sizes", &self.sizes).finish_non_exhaustive()
    }
}

impl SubtreeStore for LogReader<'_> {
    type Error = StoreError;

    fn node(&self, level: u32, index: u64) -> Result<Hash, StoreError> {
        if let Some(hash) = self.deletion.subtree(level, index) {
            return Ok(hash);
        }
        if level < TILE_LEVEL {
            return Ok(root_of(self.leaves(index << level, 1 << level)?));
        }
        let row = self.store.get(Column::Audit, &layout::node(level, index))?;
        let hash = row.and_then(|row| row.try_into().ok());
        hash.ok_or_else(|| missing(index << level))
    }
}

fn missing(sequence: u64) -> StoreError {
    StoreError::Damaged(format!("the audit log has nothing for entry {sequence}"))
}

/// Whether the log was tampered with while the node was down: it does not extend the last signed head. That head is
/// saved, and the answer is the same at all later starts, since the next head replaces the last one.
///
/// A crash cannot shorten the log below its head: both are in the same write-ahead log, the head after its entries.
pub fn is_broken(
    store: &dyn Store,
    data_dir: &Path,
    last_head: Option<&SignedTreeHead>,
) -> Result<bool, StoreError> {
    if let Some(broken) = broken_head(store)? {
        let signed = broken.head.size;
        tracing::error!(signed, "the audit log was tampered with; run `kvs audit verify`");
        return Ok(true);
    }
    let log = LogReader::open(store, data_dir)?;
    let Some(head) = last_head else { return Ok(false) };
    if extends(&log, &head.head)? {
        return Ok(false);
    }
    let (size, signed) = (log.sizes().size, head.head.size);
    tracing::error!(size, signed, "the audit log does not extend its last signed head");
    store.write(&Batch::local(layout::BROKEN, &json(head)), Flush::Synced)?;
    Ok(true)
}

fn extends(log: &LogReader<'_>, head: &TreeHead) -> Result<bool, StoreError> {
    if log.sizes().size < head.size {
        return Ok(false);
    }
    match tree::root(log, head.size) {
        Ok(root) => Ok(root == head.root),
        Err(error) if error.is_damage() => Ok(false),
        Err(error) => Err(error),
    }
}
