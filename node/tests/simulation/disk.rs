//! A store that loses at a crash what was not synced.

use std::sync::Mutex;

use kvs_core::engine::DiskFault;
use kvs_storage::store::{
    Batch, Cached, Column, DiskSpace, Flush, MemoryStore, OwnedRow, Read, Replaced, RowIterator,
    Store, StoreError,
};

#[derive(Debug, Default)]
pub(crate) struct Disk {
    rows: MemoryStore,
    /// The rows that each batch since the last sync has replaced.
    unsynced: Mutex<Vec<Vec<Replaced>>>,
    fault: Mutex<Option<DiskFault>>,
}

impl Disk {
    /// Loses what was not synced, except for its first `kept` batches.
    pub(crate) fn crash(&self, kept: usize) {
        let mut unsynced = self.unsynced.lock().unwrap();
        for replaced in unsynced.drain(..).skip(kept).rev() {
            for Replaced { column, key, value } in replaced.into_iter().rev() {
                let mut batch = Batch::default();
                match value {
                    Some(value) => batch.put(column, &key, &value),
                    None => batch.delete(column, &key),
                }
                self.rows.write(&batch, Flush::Synced).unwrap();
            }
        }
    }

    /// The number of batches that a crash could lose.
    pub(crate) fn pending(&self) -> usize {
        self.unsynced.lock().unwrap().len()
    }

    /// The synced value, which no crash can lose.
    pub(crate) fn synced(&self, column: Column, key: &[u8]) -> Option<Vec<u8>> {
        let unsynced = self.unsynced.lock().unwrap();
        let is_it = |row: &&Replaced| row.column == column && *row.key == *key;
        match unsynced.iter().flatten().find(is_it) {
            Some(replaced) => replaced.value.as_deref().map(<[u8]>::to_vec),
            None => self.rows.get(column, key).unwrap(),
        }
    }

    /// A copy of the disk as it is now, with everything synced.
    pub(crate) fn image(&self) -> Self {
        Self { rows: self.rows.clone(), ..Self::default() }
    }

    pub(crate) fn fault(&self) -> Option<DiskFault> {
        *self.fault.lock().unwrap()
    }

    pub(crate) fn set_fault(&self, fault: Option<DiskFault>) {
        *self.fault.lock().unwrap() = fault;
    }

    pub(crate) fn is_withdrawn(&self) -> bool {
        self.fault().is_some_and(DiskFault::withdraws)
    }
}

impl Store for Disk {
    fn disk_space(&self) -> Result<DiskSpace, StoreError> {
        match self.fault() {
            None | Some(DiskFault::Damaged) => Ok(DiskSpace::UNLIMITED),
            Some(DiskFault::Full) => Ok(DiskSpace { free: 1, reserve: 2 }),
            Some(fault) => Err(StoreError::Failed(fault.reason().into())),
        }
    }

    fn write(&self, batch: &Batch, flush: Flush) -> Result<(), StoreError> {
        if flush == Flush::Synced {
            self.rows.write(batch, flush)?;
            return self.sync();
        }
        self.unsynced.lock().unwrap().push(self.rows.replace(batch));
        Ok(())
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.unsynced.lock().unwrap().clear();
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn Read + '_> {
        self.rows.snapshot()
    }

    fn get_cached(&self, column: Column, key: &[u8]) -> Result<Cached, StoreError> {
        self.rows.get_cached(column, key)
    }

    fn sequence(&self) -> u64 {
        self.rows.sequence()
    }

    fn sizes(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }
}

impl Read for Disk {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.rows.get(column, key)
    }

    fn scan<'a>(&'a self, column: Column, start: &[u8], end: &[u8]) -> Box<dyn RowIterator + 'a> {
        self.rows.scan(column, start, end)
    }

    fn last(&self, column: Column) -> Result<Option<OwnedRow>, StoreError> {
        self.rows.last(column)
    }
}
