//! The storage layer: columns of rows in key order, written in atomic batches.
//!
//! [`Store`] has two implementations, [`RocksStore`] on disk and [`MemoryStore`] for tests and simulations, and one
//! test suite for both (`store/contract.rs`). It knows nothing about versions: [`crate::writer`] writes them and
//! [`crate::records`] reads them.

mod batch;
#[cfg(test)]
mod contract;
mod disk_space;
#[cfg(any(test, feature = "testing"))]
mod faulty;
mod memory;
mod rocks;
mod row_list;
pub mod rows;
mod wal;

use std::fmt;
use std::path::PathBuf;

use bytes::Bytes;
use kvs_core::codec::DecodeError;
use kvs_system::data_dir::LockError;
use thiserror::Error;

pub use batch::delete_range;
pub use batch::{Batch, Change};
pub use disk_space::{DiskSpace, free_inodes, free_space};
#[cfg(any(test, feature = "testing"))]
pub use faulty::FaultyStore;
pub use memory::{MemoryStore, Replaced};
pub use rocks::{RocksOptions, RocksStore, VerifyPosition};
pub use row_list::RowList;
pub use rows::Column;

// Later layers keep these beside the store. They prove that a data directory had one.
pub(super) const AUDIT_FOLDER: &str = "audit";
pub(super) const DIGEST_FILE: &str = "digest.tree";

/// Key and value of a row.
pub type Row<'a> = (&'a [u8], &'a [u8]);

/// Key and value of a row.
pub type OwnedRow = (Vec<u8>, Vec<u8>);

/// Reads a store, or a snapshot of it.
pub trait Read {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;

    /// As [`Self::get`], for a row that nobody is likely to read again.
    fn get_once(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.get(column, key)
    }

    /// The rows with `start <= key < end`, in the order of their keys' bytes.
    fn scan<'a>(&'a self, column: Column, start: &[u8], end: &[u8]) -> Box<dyn RowIterator + 'a>;

    /// As [`Self::scan`], for so many rows that they must not push others out of the cache.
    fn scan_once<'a>(
        &'a self,
        column: Column,
        start: &[u8],
        end: &[u8],
    ) -> Box<dyn RowIterator + 'a> {
        self.scan(column, start, end)
    }

    /// The row with the greatest key.
    fn last(&self, column: Column) -> Result<Option<OwnedRow>, StoreError>;
}

/// An iterator that lends its rows instead of copying them.
pub trait RowIterator {
    fn next(&mut self) -> Result<Option<Row<'_>>, StoreError>;

    /// Continues at the first row in range whose key is `key` or greater.
    fn seek(&mut self, key: &[u8]);
}

/// The result of a read that does not wait for the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cached<V = Bytes> {
    /// The row's value, or that there is no such row.
    Known(Option<V>),
    /// It takes a read from disk.
    OnDisk,
}

impl Cached {
    fn copy_of(value: Option<&[u8]>) -> Self {
        Self::Known(value.map(Bytes::copy_from_slice))
    }
}

/// Whether a batch is on disk when [`Store::write`] returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flush {
    Synced,
    /// After the next [`Store::sync`]. Reads see it at once.
    Later,
}

/// A set of columns. Guarantees, each tested in `contract.rs`: readers see all changes of a batch or none, applied in
/// their order; snapshots never change.
pub trait Store: Read + fmt::Debug + Send + Sync + 'static {
    /// Free space on the disk. Callers check it before they write records; the store's own rows and purges may use
    /// the reserve.
    fn disk_space(&self) -> Result<DiskSpace, StoreError> {
        Ok(DiskSpace::UNLIMITED)
    }

    /// Applies all changes of a batch.
    ///
    /// # Errors
    ///
    /// After [`StoreError::Full`] nothing was written. After other errors, this is only known once the store was reopened.
    fn write(&self, batch: &Batch, flush: Flush) -> Result<(), StoreError>;

    /// Flushes everything written so far to disk.
    fn sync(&self) -> Result<(), StoreError>;

    /// Whether so much more was deleted than written that [`Self::reclaim`] is worthwhile on any disk.
    fn has_shrunk(&self) -> bool {
        false
    }

    /// Frees the space of deleted data now, instead of with later writes. Blocks, until soon after `stopped` returns
    /// true at the latest.
    fn reclaim(&self, _stopped: &dyn Fn() -> bool) -> Result<(), StoreError> {
        Ok(())
    }

    /// Notes a half-open range whose deleted and overwritten values must not stay in the files.
    fn note_erased(&self, _column: Column, _range: (Vec<u8>, Vec<u8>)) {}

    /// Rewrites the files with the ranges that were noted. Blocks, as [`Self::reclaim`] does.
    fn compact_erased(&self, _stopped: &dyn Fn() -> bool) -> Result<(), StoreError> {
        Ok(())
    }

    /// Whether all writes fail until the store is reopened. Reads still work, and acknowledged writes are safe.
    fn has_failed(&self) -> bool {
        false
    }

    /// Detects errors of background work before a write fails because of them. Blocks.
    fn check_health(&self) {}

    /// Whether writes fail for lack of space, whatever [`Self::disk_space`] reports: a quota or the inodes may be used up.
    fn is_out_of_space(&self) -> bool {
        false
    }

    /// Writes and syncs a file beside those of the store, to find out whether the disk works. Blocks.
    fn probe_disk(&self) -> std::io::Result<()> {
        Ok(())
    }

    /// Notes outside the store how much of it is on disk, so that the next start notices a loss. Blocks.
    fn save_state(&self) {}

    /// The first damage that was found, also in an earlier run. It names no key. Does not wait for the disk.
    fn damage(&self) -> Option<String> {
        None
    }

    /// Remembers an error if it is damage. The store does this itself for the errors that it returns.
    fn note_damage(&self, _error: &StoreError) {}

    fn snapshot(&self) -> Box<dyn Read + '_>;

    /// Reads a row without waiting for the disk.
    fn get_cached(&self, column: Column, key: &[u8]) -> Result<Cached, StoreError>;

    /// The rows of [`Column::Data`] with `start <= key < end`, if they are few and in memory. Like a snapshot, they are
    /// those of one moment.
    fn list_cached(&self, _start: &[u8], _end: &[u8]) -> Option<RowList> {
        None
    }

    /// Tells that [`Self::list_cached`] did not have a range, so that it may have it the next time. Blocks.
    fn cache_range(&self, _start: &[u8], _end: &[u8]) {}

    /// Whether [`Self::cache_rows`] has nothing to do for this row.
    fn has_cached_row(&self, _key: &[u8]) -> bool {
        true
    }

    /// Reads rows of [`Column::Data`] into memory, which is faster together than one by one. Blocks.
    fn cache_rows(&self, _keys: Vec<Vec<u8>>) {}

    /// Adjusts the size of compactions to the free space. Blocks.
    fn tune_compactions(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// A number that grows with every change and survives a restart.
    fn sequence(&self) -> u64;

    /// Memory and disk usage for the metrics, in bytes.
    fn sizes(&self) -> Vec<(&'static str, u64)>;
}

#[derive(Clone, Debug, Error)]
pub enum StoreError {
    /// Nothing was written. Reads still work.
    #[error("the disk is full: {}, and `disk_reserve` keeps {} MiB", disk_space::describe_free(*.free), .reserve >> 20)]
    Full { free: u64, reserve: u64 },
    #[error("damaged data: {0}")]
    Damaged(String),
    /// One row cannot be decoded.
    #[error("damaged data: row {row} of {column}: {source}")]
    Row {
        column: &'static str,
        /// The row's key, with unprintable bytes escaped.
        row: String,
        source: DecodeError,
    },
    /// After a write it is unknown whether the batch is on disk.
    #[error("the store failed: {0}")]
    Failed(String),
}

impl StoreError {
    /// Whether single rows are damaged, while others can be read and written.
    pub const fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged(_) | Self::Row { .. })
    }
}

const RECOVERY: &str = "nothing was changed; keep this data directory, and give the node a new one, \
                        restored from a backup or filled by its cluster";

/// Why a store cannot be opened. Nothing was changed.
#[derive(Debug, Error)]
pub enum OpenError {
    #[error(transparent)]
    Locked(#[from] LockError),
    #[error("{path} has store format {found}, which is newer than this program, which reads up to {supported}; run the release that wrote it, or a later one", path = .path.display())]
    Newer { path: PathBuf, found: u64, supported: u64 },
    #[error("{path} is damaged: {reason}; {RECOVERY}", path = .path.display())]
    Damaged {
        /// The damaged file, or the folder of the store.
        path: PathBuf,
        reason: String,
    },
    /// `traces` are the files that prove it.
    #[error(
        "{path} is missing or empty, but this data directory had a store: put it back, or run `kvs backup \
         restore`; to begin with an empty store, which other members fill, move these elsewhere: {}",
        list(.traces), path = .path.display()
    )]
    Lost { path: PathBuf, traces: Vec<PathBuf> },
    #[error(
        "{path} is damaged: its write-ahead log (*.log) is missing or cut short, so acknowledged writes are \
         lost; {RECOVERY}; to start without these writes instead, move these elsewhere: {}",
        list(.traces), path = .path.display()
    )]
    LostWrites { path: PathBuf, traces: Vec<PathBuf> },
    #[error("cannot open the store in {path}: {reason}", path = .path.display())]
    Failed { path: PathBuf, reason: String },
}

fn list(paths: &[PathBuf]) -> String {
    paths.iter().map(|path| path.to_string_lossy()).collect::<Vec<_>>().join(", ")
}
