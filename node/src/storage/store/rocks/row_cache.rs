//! Caches rows of [`Column::Data`].
//!
//! RocksDB's own cache has blocks. To find a row there, it searches an index, a filter and the block, which takes
//! longer than everything else that KVS does for a read. To find that a row does not exist, it searches every level. So
//! absence is cached too: each access to a key checks whether its ancestors have metadata.
//!
//! Only current rows are cached. Snapshots do not use this.

use std::time::Duration;

use bytes::Bytes;
use quick_cache::Weighter;
use quick_cache::sync::{Cache, GuardResult};

use crate::storage::store::{Batch, Cached, Change, Column, StoreError};

/// Larger rows are left to the block cache, since one of them would evict hundreds.
const MAX_ROW: usize = 32 << 10;
/// A batch with this many rows only updates those that are cached. An import or an initial sync would otherwise spend a
/// sixth of the writer's time on rows that the next ones evict.
const BULK_ROWS: usize = 256;
/// Memory that an entry takes beside its key and value.
const OVERHEAD: usize = 96;
/// Typical size of a row, for the initial capacity.
const TYPICAL_ROW: usize = 512;

/// Rows by key, `None` for absent ones. Bounded by their total size.
pub(super) struct RowCache(Cache<Vec<u8>, Option<Bytes>, BySize>);

#[derive(Clone)]
struct BySize;

impl Weighter<Vec<u8>, Option<Bytes>> for BySize {
    fn weight(&self, key: &Vec<u8>, value: &Option<Bytes>) -> u64 {
        (key.len() + value.as_ref().map_or(0, Bytes::len) + OVERHEAD) as u64
    }
}

impl RowCache {
    pub(super) fn new(bytes: usize) -> Self {
        Self(Cache::with_weighter(bytes / TYPICAL_ROW, bytes as u64, BySize))
    }

    pub(super) fn find(&self, key: &[u8]) -> Cached {
        self.0.get(key).map_or(Cached::OnDisk, Cached::Known)
    }

    /// Returns a cached row, or calls `read` and caches its result.
    ///
    /// The first reader reserves the entry, and a write takes that reservation away, so that a stale row is never
    /// cached. Other readers do not wait for the first one.
    pub(super) fn get(
        &self,
        key: &[u8],
        read: impl FnOnce() -> Result<Cached, StoreError>,
    ) -> Result<Cached, StoreError> {
        match self.0.get_value_or_guard(key, Some(Duration::ZERO)) {
            GuardResult::Value(value) => Ok(Cached::Known(value)),
            GuardResult::Timeout => read(),
            GuardResult::Guard(reservation) => {
                let found = read()?;
                if let Cached::Known(value) = &found
                    && value.as_ref().is_none_or(|value| value.len() <= MAX_ROW)
                {
                    // Fails after a write of the same row.
                    let _ = reservation.insert(value.clone());
                }
                Ok(found)
            }
        }
    }

    /// Applies a batch that was written. Must precede its acknowledgement.
    pub(super) fn update(&self, batch: &Batch) {
        let changes = batch.changes(Column::Data);
        let is_bulk = changes.len() >= BULK_ROWS;
        let is_wanted = |key: &[u8]| !is_bulk || self.0.contains_key(key);
        for change in changes {
            match change {
                Change::Put(key, value) if value.len() <= MAX_ROW && is_wanted(key) => {
                    self.0.insert(key.to_vec(), Some(Bytes::copy_from_slice(value)));
                }
                Change::Put(key, _) | Change::Delete(key) => {
                    self.0.remove(key);
                }
            }
        }
    }

    pub(super) fn clear(&self) {
        self.0.clear();
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.weight()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(value: &[u8]) -> Cached {
        Cached::Known(Some(Bytes::copy_from_slice(value)))
    }

    fn batch(key: &[u8], value: Option<&[u8]>) -> Batch {
        let mut batch = Batch::default();
        match value {
            Some(value) => batch.put(Column::Data, key, value),
            None => batch.delete(Column::Data, key),
        }
        batch
    }

    fn never() -> Result<Cached, StoreError> {
        panic!("it is cached");
    }

    #[test]
    fn a_row_is_read_once_and_updated_by_writes() {
        let cache = RowCache::new(1 << 20);
        assert_eq!(cache.get(b"k", || Ok(known(b"1"))).unwrap(), known(b"1"));
        assert_eq!(cache.get(b"k", never).unwrap(), known(b"1"));
        cache.update(&batch(b"k", Some(b"2")));
        assert_eq!(cache.get(b"k", never).unwrap(), known(b"2"));
        cache.update(&batch(b"k", None));
        assert_eq!(cache.get(b"k", || Ok(Cached::Known(None))).unwrap(), Cached::Known(None));
    }

    #[test]
    fn an_absent_row_is_looked_up_once_until_it_is_written() {
        let cache = RowCache::new(1 << 20);
        assert_eq!(cache.get(b"k", || Ok(Cached::OnDisk)).unwrap(), Cached::OnDisk);
        assert_eq!(cache.get(b"k", || Ok(Cached::Known(None))).unwrap(), Cached::Known(None));
        assert_eq!(cache.get(b"k", never).unwrap(), Cached::Known(None));
        cache.update(&batch(b"k", Some(b"1")));
        assert_eq!(cache.get(b"k", never).unwrap(), known(b"1"));
    }

    #[test]
    fn a_row_that_was_read_before_a_write_is_not_cached_after_it() {
        for written in [Some(b"new".as_slice()), None] {
            let cache = RowCache::new(1 << 20);
            let read = || {
                cache.update(&batch(b"k", written));
                Ok(known(b"old"))
            };
            assert_eq!(cache.get(b"k", read).unwrap(), known(b"old"));
            let now = cache.get(b"k", || Ok(Cached::Known(None))).unwrap();
            assert_eq!(now, Cached::Known(written.map(Bytes::copy_from_slice)));
        }
    }

    #[test]
    fn absence_that_was_read_before_a_write_is_not_cached_after_it() {
        let large = vec![7; MAX_ROW + 1];
        for written in [Some(b"new".as_slice()), Some(&large), None] {
            let cache = RowCache::new(1 << 20);
            let read = || {
                cache.update(&batch(b"k", written));
                Ok(Cached::Known(None))
            };
            assert_eq!(cache.get(b"k", read).unwrap(), Cached::Known(None));
            let written = Cached::Known(written.map(Bytes::copy_from_slice));
            assert_eq!(cache.get(b"k", || Ok(written.clone())).unwrap(), written);
        }
    }

    #[test]
    fn a_large_row_is_not_cached_and_evicts_its_smaller_predecessor() {
        let cache = RowCache::new(1 << 20);
        cache.update(&batch(b"k", Some(b"small")));
        cache.update(&batch(b"k", Some(&vec![0; MAX_ROW + 1])));
        assert_eq!(cache.get(b"k", || Ok(Cached::OnDisk)).unwrap(), Cached::OnDisk);
    }

    #[test]
    fn a_bulk_write_updates_cached_rows_and_adds_none() {
        let cache = RowCache::new(1 << 20);
        let mut bulk = Batch::default();
        for number in 0..BULK_ROWS {
            bulk.put(Column::Data, number.to_string().as_bytes(), b"new");
        }
        cache.update(&batch(b"1", Some(b"old")));
        let read_meanwhile = || {
            cache.update(&bulk);
            Ok(known(b"old"))
        };
        cache.get(b"2", read_meanwhile).unwrap();
        let found = [b"1", b"2", b"3"].map(|key| cache.find(key));
        assert_eq!(found, [known(b"new"), Cached::OnDisk, Cached::OnDisk]);
    }

    #[test]
    fn the_size_is_bounded() {
        let cache = RowCache::new(64 << 10);
        for number in 0u32..10_000 {
            cache.update(&batch(&number.to_be_bytes(), Some(&[7; 100])));
        }
        assert!(cache.bytes() <= 64 << 10, "{}", cache.bytes());
    }
}
