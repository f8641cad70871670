//! The reads of RocksDB that fill the row cache.

use rocksdb::{DB, DBPinnableSlice, ErrorKind, ReadOptions, ReadTier};

use super::RocksStore;
use super::row_cache::Source;
use crate::store::{Cached, Column, StoreError};

/// Rows that are added to the cache under one lock.
const ROWS_AT_ONCE: usize = 32;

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

    /// Ends at a row that is too large for the cache, since the next ones may be as large and would be read in vain. It also
    /// ends at an error, which is for the request that needs the row.
    pub(super) fn read_into_cache(&self, mut keys: Vec<Vec<u8>>) {
        let Ok(family) = self.family(Column::Data) else { return };
        // Neighbours share the blocks of indexes and filters.
        keys.sort_unstable();
        keys.dedup();
        let options = ReadOptions::default();
        for keys in keys.chunks(ROWS_AT_ONCE) {
            let mut filling = self.row_cache.begin_filling();
            let has_all = keys.iter().all(|key| {
                let found = self.db.get_pinned_cf_opt(family, key, &options);
                found.is_ok_and(|value| filling.add(key, value.as_deref()))
            });
            self.row_cache.fill(&self.db, filling, None);
            if !has_all {
                return;
            }
        }
    }
}
