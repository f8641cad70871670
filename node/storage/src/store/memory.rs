//! A store in memory, for tests and simulations.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;

use super::{
    Batch, Cached, Change, Column, Flush, OwnedRow, Read, Row, RowIterator, Store, StoreError,
};

/// Shared, so that copies of a store and iterators are cheap.
type Shared = Arc<[u8]>;
type Rows = BTreeMap<Shared, Shared>;

/// The most rows that an iterator reads ahead.
const MAX_READ_AHEAD: usize = 64;

/// Columns as maps. Snapshots and clones share them until the next write, which copies them.
#[derive(Debug, Default)]
pub struct MemoryStore {
    columns: RwLock<Arc<Columns>>,
}

#[derive(Clone, Debug, Default)]
struct Columns {
    rows: [Rows; Column::ALL.len()],
    sequence: u64,
}

/// A row as it was before a change.
#[derive(Clone, Debug)]
pub struct Replaced {
    pub column: Column,
    pub key: Box<[u8]>,
    /// `None` if there was no such row.
    pub value: Option<Shared>,
}

impl MemoryStore {
    fn columns(&self) -> Arc<Columns> {
        // Poisoned by a panic elsewhere; the maps are consistent.
        self.columns.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Applies a batch, and returns the rows that it has replaced, in the order of its changes.
    pub fn replace(&self, batch: &Batch) -> Vec<Replaced> {
        let mut replaced = Vec::new();
        self.apply(batch, |column, key, value| {
            replaced.push(Replaced { column, key: key.into(), value });
        });
        replaced
    }

    fn apply(&self, batch: &Batch, mut replaced: impl FnMut(Column, &[u8], Option<Shared>)) {
        let mut shared = self.columns.write().unwrap_or_else(PoisonError::into_inner);
        let columns = Arc::make_mut(&mut shared);
        for column in Column::ALL {
            let rows = &mut columns.rows[column as usize];
            for change in batch.changes(column) {
                let before = match change {
                    Change::Put(key, value) => rows.insert(key.into(), value.into()),
                    Change::Delete(key) => rows.remove(key),
                };
                replaced(column, change.key(), before);
                columns.sequence += 1;
            }
        }
    }
}

impl Clone for MemoryStore {
    fn clone(&self) -> Self {
        Self { columns: RwLock::new(self.columns()) }
    }
}

impl Store for MemoryStore {
    fn write(&self, batch: &Batch, _flush: Flush) -> Result<(), StoreError> {
        self.apply(batch, |_column, _key, _before| {});
        Ok(())
    }

    fn sync(&self) -> Result<(), StoreError> {
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn Read + '_> {
        Box::new(self.columns())
    }

    fn get_cached(&self, column: Column, key: &[u8]) -> Result<Cached, StoreError> {
        Ok(Cached::Known(self.get(column, key)?.map(Bytes::from)))
    }

    fn sequence(&self) -> u64 {
        self.columns().sequence
    }

    fn sizes(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }
}

impl Read for MemoryStore {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.columns().get(column, key)
    }

    fn scan<'a>(&'a self, column: Column, start: &[u8], end: &[u8]) -> Box<dyn RowIterator + 'a> {
        Box::new(MemoryIterator::new(self.columns(), column, start, end))
    }

    fn last(&self, column: Column) -> Result<Option<OwnedRow>, StoreError> {
        self.columns().last(column)
    }
}

impl Read for Arc<Columns> {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.rows[column as usize].get(key).map(|value| value.to_vec()))
    }

    fn scan<'a>(&'a self, column: Column, start: &[u8], end: &[u8]) -> Box<dyn RowIterator + 'a> {
        Box::new(MemoryIterator::new(self.clone(), column, start, end))
    }

    fn last(&self, column: Column) -> Result<Option<OwnedRow>, StoreError> {
        let last = self.rows[column as usize].last_key_value();
        Ok(last.map(|(key, value)| (key.to_vec(), value.to_vec())))
    }
}

struct MemoryIterator {
    columns: Arc<Columns>,
    column: Column,
    start: Box<[u8]>,
    end: Box<[u8]>,
    /// Rows that were read ahead, and the number of those that were returned.
    read: Vec<(Shared, Shared)>,
    at: usize,
}

impl MemoryIterator {
    fn new(columns: Arc<Columns>, column: Column, start: &[u8], end: &[u8]) -> Self {
        let mut rows =
            Self { columns, column, start: start.into(), end: end.into(), read: Vec::new(), at: 0 };
        rows.read_from(Bound::Included(start), 1);
        rows
    }

    /// Reads `count` rows, since it takes as long to find one as to read several.
    fn read_from(&mut self, start: Bound<&[u8]>, count: usize) {
        self.read.clear();
        self.at = 0;
        let rows =
            self.columns.rows[self.column as usize].range::<[u8], _>((start, Bound::Unbounded));
        let in_range = rows.take_while(|(key, _)| ***key < *self.end).take(count);
        self.read.extend(in_range.map(|(key, value)| (key.clone(), value.clone())));
    }
}

impl RowIterator for MemoryIterator {
    fn next(&mut self) -> Result<Option<Row<'_>>, StoreError> {
        if self.at == self.read.len()
            && let Some((last, _)) = self.read.last().cloned()
        {
            let count = (2 * self.read.len()).min(MAX_READ_AHEAD);
            self.read_from(Bound::Excluded(&*last), count);
        }
        let row = self.read.get(self.at);
        self.at += usize::from(row.is_some());
        Ok(row.map(|(key, value)| (&**key, &**value)))
    }

    fn seek(&mut self, key: &[u8]) {
        let start = key.max(&*self.start).to_vec();
        self.read_from(Bound::Included(&start), 1);
    }
}
