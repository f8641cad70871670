//! The reads of RocksDB that fill the row cache.

use rocksdb::{DB, DBPinnableSlice, ErrorKind, ReadOptions, ReadTier};

use super::RocksStore;
use super::row_cache::Source;
use crate::storage::store::{Cached, Column, StoreError};

/// Keys that RocksDB searches together (`MultiGetContext::MAX_BATCH_SIZE`).
const KEYS_AT_ONCE: usize = 32;

impl Source for DB {
    fn sequence(&self) -> u64 {
        self.latest_sequence_number()
    }
}

impl RocksStore {
    /// Reads a row from the row cache, the memtables or the block cache.
    pub(super) fn get_from_memory(&self, column: Column, key: &[u8]) -> Result<Cached, StoreError> {
        let search = || self.search_in_memory(column, key);
        if column == Column::Data {
            return self.row_cache.get(&self.db, key, search);
        }
        Ok(match search()? {
            Cached::Known(value) => Cached::copy_of(value.as_deref()),
            Cached::OnDisk => Cached::OnDisk,
        })
    }

    fn search_in_memory(
        &self,
        column: Column,
        key: &[u8],
    ) -> Result<Cached<DBPinnableSlice<'_>>, StoreError> {
        let mut options = ReadOptions::default();
        options.set_read_tier(ReadTier::BlockCache);
        match self.db.get_pinned_cf_opt(self.family(column)?, key, &options) {
            Ok(value) => Ok(Cached::Known(value)),
            Err(error) if error.kind() == ErrorKind::Incomplete => Ok(Cached::OnDisk),
            Err(error) => Err(self.read_error(error)),
        }
    }

    /// Leaves out rows that cannot be read. Their errors are for the requests that need them.
    pub(super) fn read_into_cache(&self, mut keys: Vec<Vec<u8>>) {
        let Ok(family) = self.family(Column::Data) else { return };
        keys.retain(|key| self.row_cache.find(&self.db, key) == Cached::OnDisk);
        keys.sort_unstable();
        keys.dedup();
        for keys in keys.chunks(KEYS_AT_ONCE) {
            let mut filling = self.row_cache.begin_filling();
            let mut has_large_rows = false;
            for (key, found) in keys.iter().zip(self.db.batched_multi_get_cf(family, keys, true)) {
                if let Ok(value) = found {
                    has_large_rows |= !filling.add(key, value.as_deref());
                }
            }
            self.row_cache.fill(&self.db, filling, None);
            // The next ones are probably as large, and would be read in vain.
            if has_large_rows {
                return;
            }
        }
    }
}
