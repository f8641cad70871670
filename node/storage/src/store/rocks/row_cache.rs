//! Caches the current rows of [`Column::Data`] in the order of their keys, for single reads and for short lists.
//!
//! RocksDB's own cache has blocks. To find a row there, it searches an index, a filter and the block, which takes
//! longer than everything else that KVS does for a read. To find that a row does not exist, it searches every level. So
//! absence is cached too. A list in RocksDB merges all levels, and needs a thread that may wait for the disk.
//!
//! The table does not have to hold the whole store. It knows the ranges of which it has every row, so it also serves the
//! keys and prefixes that are in use in a large one.
//!
//! The cache is never behind RocksDB: while a write is visible there but not here, it answers nothing. So a reader that
//! has seen a change in a snapshot also finds it here.

mod table;
#[cfg(test)]
mod tests;

use std::hash::BuildHasher as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use foldhash::fast::FixedState;

use self::table::{Entry, Table, Writes, is_short, plain_size};
use crate::store::{Batch, Cached, Column, RowIterator, RowList, StoreError};

/// The number of ranges whose misses are counted.
const COUNTED_RANGES: usize = 1_024;

/// The store behind a cache.
pub(super) trait Source {
    /// A number that grows at the moment at which a write becomes visible.
    fn sequence(&self) -> u64;
}

pub(super) struct RowCache {
    table: RwLock<Table>,
    /// Held during a write, so that the table gets writes in the order of the store.
    writing: Mutex<()>,
    /// The sequence of the store before the write that is in progress. Without one, the greatest number.
    current_up_to: AtomicU64,
    /// The hashes of ranges that were not in the table, each with how often.
    misses: Mutex<Vec<(u64, u32)>>,
}

/// Rows that are being read from the store, to be cached.
pub(super) struct Filling {
    since: Writes,
    entries: Vec<Entry>,
}

impl Filling {
    /// Returns whether the row is small enough.
    pub(super) fn add(&mut self, key: &[u8], value: Option<&[u8]>) -> bool {
        Entry::new(key, value).map(|entry| self.entries.push(entry)).is_some()
    }
}

impl RowCache {
    pub(super) fn new(bytes: usize) -> Self {
        Self {
            table: RwLock::new(Table::new(bytes)),
            writing: Mutex::default(),
            current_up_to: AtomicU64::new(u64::MAX),
            misses: Mutex::new(vec![(0, 0); COUNTED_RANGES]),
        }
    }

    pub(super) fn find(&self, source: &impl Source, key: &[u8]) -> Cached {
        let table = self.read();
        if self.is_current(source) { table.get(key) } else { Cached::OnDisk }
    }

    /// The rows with `start <= key < end`, if all of them are cached, and they are few.
    pub(super) fn list(&self, source: &impl Source, start: &[u8], end: &[u8]) -> Option<RowList> {
        let table = self.read();
        self.is_current(source).then(|| table.list(start, end))?
    }

    /// Returns a cached row, or calls `read` and caches its result.
    pub(super) fn get<V: AsRef<[u8]>>(
        &self,
        source: &impl Source,
        key: &[u8],
        read: impl FnOnce() -> Result<Cached<V>, StoreError>,
    ) -> Result<Cached, StoreError> {
        let since = {
            let table = self.read();
            if self.is_current(source)
                && let known @ Cached::Known(_) = table.get(key)
            {
                return Ok(known);
            }
            table.writes()
        };
        let Cached::Known(value) = read()? else { return Ok(Cached::OnDisk) };
        let value = value.as_ref().map(AsRef::as_ref);
        let Some(entry) = Entry::new(key, value) else { return Ok(Cached::copy_of(value)) };
        let found = Cached::Known(entry.value());
        // A request does not wait for this. The next one tries again.
        if let Ok(mut table) = self.table.try_write()
            && self.is_current(source)
        {
            table.fill(since, [entry], None);
        }
        Ok(found)
    }

    /// Must precede the reads whose rows are added.
    pub(super) fn begin_filling(&self) -> Filling {
        Filling { since: self.read().writes(), entries: Vec::new() }
    }

    /// Caches the rows, unless a write may have outdated them. `range` is that of which they are all rows.
    pub(super) fn fill(
        &self,
        source: &impl Source,
        Filling { since, entries }: Filling,
        range: Option<(&[u8], &[u8])>,
    ) {
        let mut table = self.write();
        if self.is_current(source) {
            table.fill(since, entries, range);
        }
    }

    /// Caches a range that is listed repeatedly, if it is short. `scan` reads it from the store.
    pub(super) fn fill_range<'a>(
        &self,
        source: &impl Source,
        (start, end): (&[u8], &[u8]),
        scan: impl FnOnce() -> Box<dyn RowIterator + 'a>,
    ) -> Result<(), StoreError> {
        if start >= end || !self.count_miss(start, end) {
            return Ok(());
        }
        let mut filling = self.begin_filling();
        let (mut rows, mut bytes) = (scan(), 0);
        while let Some((key, value)) = rows.next()? {
            bytes += key.len() + plain_size(value);
            if !filling.add(key, Some(value)) || !is_short(filling.entries.len(), bytes) {
                return Ok(());
            }
        }
        self.fill(source, filling, Some((start, end)));
        Ok(())
    }

    /// Calls `write`, which writes the batch to the store, and applies it here.
    pub(super) fn write_through<E>(
        &self,
        source: &impl Source,
        batch: &Batch,
        write: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        let changes = batch.changes(Column::Data);
        if changes.len() == 0 {
            return write();
        }
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        self.current_up_to.store(source.sequence(), Ordering::SeqCst);
        let written = write();
        let mut table = self.write();
        if written.is_ok() {
            table.apply(changes);
        } else {
            table.clear();
        }
        self.current_up_to.store(u64::MAX, Ordering::SeqCst);
        written
    }

    pub(super) fn bytes(&self) -> u64 {
        self.read().bytes() as u64
    }

    /// Whether the table has every write that the store shows. The caller holds its lock.
    fn is_current(&self, source: &impl Source) -> bool {
        let up_to = self.current_up_to.load(Ordering::SeqCst);
        up_to == u64::MAX || source.sequence() <= up_to
    }

    /// Returns whether to try to cache the range: at its second miss, and then ever more rarely. So neither a pass over
    /// the whole store nor a range that is too long is read twice each time.
    fn count_miss(&self, start: &[u8], end: &[u8]) -> bool {
        let hash = FixedState::default().hash_one((start, end));
        let mut misses = self.misses.lock().unwrap_or_else(PoisonError::into_inner);
        let at = usize::try_from(hash % COUNTED_RANGES as u64).unwrap_or_default();
        let count = if misses[at].0 == hash { misses[at].1.wrapping_add(1) } else { 1 };
        misses[at] = (hash, count);
        count > 1 && (count.is_power_of_two() || count.is_multiple_of(64))
    }

    // A panic ends the node, so a poisoned lock does not matter.
    fn read(&self) -> RwLockReadGuard<'_, Table> {
        self.table.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Table> {
        self.table.write().unwrap_or_else(PoisonError::into_inner)
    }
}
