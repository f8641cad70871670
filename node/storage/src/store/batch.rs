//! Atomic batches of changes.

use std::ops::Range;

use super::{Column, Read, StoreError};

/// Changes to several columns that are applied together. All keys and values share one buffer, so a batch of
/// thousands of rows takes a handful of allocations.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    buffer: Vec<u8>,
    changes: [Vec<Slots>; Column::ALL.len()],
    shrinkage: i64,
}

#[derive(Clone, Debug)]
struct Slots {
    key: Range<usize>,
    /// `None` deletes the row.
    value: Option<Range<usize>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change<'a> {
    Put(&'a [u8], &'a [u8]),
    Delete(&'a [u8]),
}

impl<'a> Change<'a> {
    pub const fn key(&self) -> &'a [u8] {
        match self {
            Self::Put(key, _) | Self::Delete(key) => key,
        }
    }
}

impl Batch {
    /// Removes all changes, and keeps the memory for the next ones.
    pub fn clear(&mut self) {
        self.buffer.clear();
        self.changes.iter_mut().for_each(Vec::clear);
        self.shrinkage = 0;
    }

    /// A batch with one row of [`Column::Local`].
    pub fn local(name: &[u8], value: &[u8]) -> Self {
        let mut batch = Self::default();
        batch.put(Column::Local, name, value);
        batch
    }

    pub fn put(&mut self, column: Column, key: &[u8], value: &[u8]) {
        self.put_parts(column, &[key], &[value]);
    }

    /// Like [`Self::put`], for a key and a value that are concatenated from parts.
    pub fn put_parts(&mut self, column: Column, key: &[&[u8]], value: &[&[u8]]) {
        let key = self.store(key);
        let value = Some(self.store(value));
        self.changes[column as usize].push(Slots { key, value });
    }

    /// Deletes a row, which must exist if its column is [`Column::is_written_once`].
    pub fn delete(&mut self, column: Column, key: &[u8]) {
        self.delete_parts(column, &[key]);
    }

    /// Like [`Self::delete`], for a key that is concatenated from parts.
    pub fn delete_parts(&mut self, column: Column, key: &[&[u8]]) {
        let key = self.store(key);
        self.changes[column as usize].push(Slots { key, value: None });
    }

    /// The changes to a column, in their order.
    pub fn changes(&self, column: Column) -> impl ExactSizeIterator<Item = Change<'_>> {
        self.changes[column as usize].iter().map(|slots| {
            let key = &self.buffer[slots.key.clone()];
            match &slots.value {
                Some(value) => Change::Put(key, &self.buffer[value.clone()]),
                None => Change::Delete(key),
            }
        })
    }

    pub fn is_empty(&self) -> bool {
        self.changes.iter().all(Vec::is_empty)
    }

    /// Total size of all keys and values.
    pub fn bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Notes the size of a version that the batch replaces or deletes.
    pub const fn note_obsolete(&mut self, bytes: usize) {
        self.shrinkage = self.shrinkage.saturating_add_unsigned(bytes as u64);
    }

    /// Notes the size of a version that the batch makes the current one.
    pub const fn note_current(&mut self, bytes: usize) {
        self.shrinkage = self.shrinkage.saturating_sub_unsigned(bytes as u64);
    }

    /// By how many bytes the noted versions shrink. It is negative if they grow.
    pub const fn shrinkage(&self) -> i64 {
        self.shrinkage
    }

    fn store(&mut self, parts: &[&[u8]]) -> Range<usize> {
        let start = self.buffer.len();
        for part in parts {
            self.buffer.extend_from_slice(part);
        }
        start..self.buffer.len()
    }
}

/// Rows in each batch of [`delete_range`].
const RANGE_BATCH: usize = 4_096;

/// Deletes the rows with `start <= key < end`, in batches that `write` writes.
///
/// # Errors
///
/// Batches written before the error stay written.
pub fn delete_range<E: From<StoreError>>(
    store: &dyn Read,
    column: Column,
    (start, end): (&[u8], &[u8]),
    mut write: impl FnMut(Batch) -> Result<(), E>,
) -> Result<(), E> {
    let mut from = start.to_vec();
    loop {
        // Each scan starts at the last row deleted: from the start it would step over every tombstone again.
        let mut batch = Batch::default();
        let mut rows = store.scan(column, &from, end);
        for _ in 0..RANGE_BATCH {
            let Some((row, _)) = rows.next()? else { break };
            batch.delete(column, row);
            row.clone_into(&mut from);
        }
        drop(rows);
        if batch.is_empty() {
            return Ok(());
        }
        write(batch)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{Flush, MemoryStore, Store as _};

    #[test]
    fn a_range_is_deleted_in_batches_and_its_neighbours_stay() {
        let store = MemoryStore::default();
        let mut batch = Batch::default();
        let rows = u32::try_from(RANGE_BATCH).unwrap() + 3;
        for row in 0..rows {
            batch.put(Column::Audit, &row.to_be_bytes(), b"");
        }
        store.write(&batch, Flush::Later).unwrap();
        let range = (&1_u32.to_be_bytes()[..], &(rows - 1).to_be_bytes()[..]);
        let mut batches = 0;
        let write = |batch: Batch| {
            batches += 1;
            store.write(&batch, Flush::Later)
        };
        delete_range(&store, Column::Audit, range, write).unwrap();
        assert_eq!(batches, 2);
        let mut left = store.scan(Column::Audit, &[], &[0xff; 5]);
        for row in [0, rows - 1] {
            assert_eq!(left.next().unwrap().unwrap().0, row.to_be_bytes());
        }
        assert_eq!(left.next().unwrap(), None);
    }
}
