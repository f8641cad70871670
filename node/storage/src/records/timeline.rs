//! Walks over records together with their older versions, also over those of which only older versions are left.

use kvs_core::{Kind, RecordId, Version};

use super::{decode, record_of};
use crate::store::{Column, OwnedRow, Read, RowIterator, StoreError, rows};

/// Reading this many rows is cheaper than seeking past them.
const ROWS_BEFORE_SEEK: usize = 4;

pub(super) struct Timeline<'a> {
    current: Versions<'a>,
    older: Versions<'a>,
    /// The record that was returned last.
    record: Vec<u8>,
    /// The least position of the next one.
    from: Vec<u8>,
}

impl<'a> Timeline<'a> {
    /// The records in a range of [`Column::Data`], which must be of one kind. With a backup, the only older version of
    /// a record is the one that is current there.
    pub(super) fn new(
        store: &'a dyn Read,
        backup: Option<&'a dyn Read>,
        start: &[u8],
        end: &[u8],
    ) -> Self {
        let kind = start.first().copied().and_then(Kind::from_byte).unwrap_or(Kind::Value);
        let older = match backup {
            Some(backup) => Versions::new(backup, None, start, end),
            None => Versions::new(store, Some(kind), start, end),
        };
        let current = Versions::new(store, None, start, end);
        Self { current, older, record: Vec::new(), from: start.to_vec() }
    }

    /// The next record, with its current version unless that was purged.
    pub(super) fn next(&mut self) -> Result<Option<(RecordId, Option<Version>)>, StoreError> {
        let next = [self.current.peek(&self.from)?, self.older.peek(&self.from)?];
        let Some(record) = next.into_iter().flatten().min() else { return Ok(None) };
        self.record = record.to_vec();
        self.from = rows::after_record(self.record.clone());
        Ok(Some((record_of(&self.record)?, self.current.take(&self.record)?)))
    }

    /// The next older version of that record.
    pub(super) fn older(&mut self) -> Result<Option<Version>, StoreError> {
        self.older.take(&self.record)
    }

    pub(super) fn skip_to(&mut self, position: &[u8]) {
        self.from = position.to_vec();
    }

    /// Where another timeline would continue this one.
    pub(super) fn position(&self) -> &[u8] {
        &self.from
    }
}

/// The rows of [`Column::Data`] or of [`Column::Revisions`], addressed by positions in the former.
struct Versions<'a> {
    rows: Box<dyn RowIterator + 'a>,
    /// For revisions, the kind of their records.
    revisions: Option<Kind>,
    /// The next row, with its record.
    peeked: Option<(Vec<u8>, OwnedRow)>,
    has_ended: bool,
}

impl<'a> Versions<'a> {
    fn new(store: &'a dyn Read, revisions: Option<Kind>, start: &[u8], end: &[u8]) -> Self {
        let column = if revisions.is_some() { Column::Revisions } else { Column::Data };
        let rows = store.scan(column, row_at(revisions, start), row_at(revisions, end));
        Self { rows, revisions, peeked: None, has_ended: false }
    }

    /// The record of the first row from a position on.
    fn peek(&mut self, from: &[u8]) -> Result<Option<&[u8]>, StoreError> {
        self.peeked.take_if(|(record, _)| **record < *from);
        let mut skipped = 0;
        while self.peeked.is_none() && !self.has_ended {
            let Some((row_key, value)) = self.rows.next()? else {
                self.has_ended = true;
                break;
            };
            let record = match self.revisions {
                Some(_) => rows::read_revision_key(row_key)?.0,
                None => row_key.to_vec(),
            };
            if *record >= *from {
                self.peeked = Some((record, (row_key.to_vec(), value.to_vec())));
            } else if skipped == ROWS_BEFORE_SEEK {
                self.rows.seek(row_at(self.revisions, from.max(&rows::after_record(record))));
            }
            skipped += 1;
        }
        Ok(self.peeked.as_ref().map(|(record, _)| &**record))
    }

    /// The next version, if it is of this record.
    fn take(&mut self, record: &[u8]) -> Result<Option<Version>, StoreError> {
        self.peek(record)?;
        let Some((_, (row_key, value))) = self.peeked.take_if(|(next, _)| next == record) else {
            return Ok(None);
        };
        Ok(Some(match self.revisions {
            Some(_) => rows::read_revision(&row_key, value)?.1,
            None => decode(&row_key, value)?.1,
        }))
    }
}

fn row_at(revisions: Option<Kind>, position: &[u8]) -> &[u8] {
    revisions.map_or(position, |kind| rows::revisions_from(kind, position))
}
