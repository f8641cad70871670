//! A copy of the rows in a short range.

use std::ops::Range;

use super::{Row, RowIterator, StoreError};

/// Rows in the order of their keys. They share one buffer.
#[derive(Debug, Default)]
pub struct RowList {
    buffer: Vec<u8>,
    /// The key and the value of each row.
    rows: Vec<(Range<usize>, Range<usize>)>,
}

impl RowList {
    /// A list with room for so many rows, whose keys and values have this total size.
    pub(super) fn with_capacity(rows: usize, bytes: usize) -> Self {
        Self { buffer: Vec::with_capacity(bytes), rows: Vec::with_capacity(rows) }
    }

    /// Adds a row whose key is greater than all others.
    pub(super) fn push(&mut self, (key, value): Row<'_>) {
        let mut store = |part| {
            let start = self.buffer.len();
            self.buffer.extend_from_slice(part);
            start..self.buffer.len()
        };
        self.rows.push((store(key), store(value)));
    }

    /// The rows with `start <= key < end`.
    pub fn scan(&self, start: &[u8], end: &[u8]) -> impl RowIterator + use<'_> {
        let range = self.position(start)..self.position(end);
        ListIterator { list: self, next: range.start, range }
    }

    /// The index of the first row whose key is `key` or greater.
    fn position(&self, key: &[u8]) -> usize {
        self.rows.partition_point(|(other, _)| &self.buffer[other.clone()] < key)
    }
}

struct ListIterator<'a> {
    list: &'a RowList,
    range: Range<usize>,
    next: usize,
}

impl RowIterator for ListIterator<'_> {
    fn next(&mut self) -> Result<Option<Row<'_>>, StoreError> {
        if self.next >= self.range.end {
            return Ok(None);
        }
        let (key, value) = self.list.rows[self.next].clone();
        self.next += 1;
        Ok(Some((&self.list.buffer[key], &self.list.buffer[value])))
    }

    fn seek(&mut self, key: &[u8]) {
        self.next = self.list.position(key).max(self.range.start);
    }
}
