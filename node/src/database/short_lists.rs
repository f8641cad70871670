//! Reads short lists from memory, on the thread of their request. Handing a list to a thread that may block takes about as
//! long as reading it.

use std::cell::Cell;
use std::sync::Arc;

use kvs_core::session::Session;

use super::{Database, ReadError};
use crate::storage::caller::Caller;
use crate::storage::records::View;
use crate::storage::store::{
    Cached, Column, OwnedRow, Read, RowIterator, RowList, Store, StoreError,
};

impl Database {
    /// As [`Self::view_and_note`], for a read of the values in a range of [`Column::Data`] and their permissions. `read` may
    /// be called twice.
    pub async fn list_and_note<T: Send + 'static>(
        self: &Arc<Self>,
        caller: &Caller,
        (start, end): (Vec<u8>, Vec<u8>),
        read: impl Fn(&View<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<(T, Session), ReadError> {
        if let Some(found) = self.list_from_memory(caller, (&start, &end), &read) {
            return Ok(found);
        }
        let store = self.store.clone();
        let caching = move |view: &View<'_>| {
            store.cache_range(&start, &end);
            read(view)
        };
        self.view_and_note(caller, caching).await
    }

    /// `None` if the result might differ from that of a snapshot.
    fn list_from_memory<T>(
        &self,
        caller: &Caller,
        range: (&[u8], &[u8]),
        read: impl Fn(&View<'_>) -> Result<T, StoreError>,
    ) -> Option<(T, Session)> {
        // Permissions are read after the values. They belong together if none has changed in between.
        let permissions = self.metadata.generation()?;
        let rows = self.store.list_cached(range.0, range.1)?;
        let memory = InMemory { store: &*self.store, range, rows, has_missed: Cell::new(false) };
        let found = self.read_view(&memory, caller, read).ok()?;
        (!memory.has_missed.get() && self.metadata.generation() == Some(permissions))
            .then_some(found)
    }
}

/// The rows of a range, and single others that are in memory.
struct InMemory<'a> {
    store: &'a dyn Store,
    range: (&'a [u8], &'a [u8]),
    rows: RowList,
    /// Whether anything else was asked for. It then reads as absent.
    has_missed: Cell<bool>,
}

impl Read for InMemory<'_> {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        if column == Column::Data && (self.range.0..self.range.1).contains(&key) {
            let mut rows = self.rows.scan(key, self.range.1);
            return Ok(rows.next()?.filter(|row| row.0 == key).map(|row| row.1.to_vec()));
        }
        let Cached::Known(value) = self.store.get_cached(column, key)? else {
            self.has_missed.set(true);
            return Ok(None);
        };
        Ok(value.map(Vec::from))
    }

    fn scan<'a>(&'a self, column: Column, start: &[u8], end: &[u8]) -> Box<dyn RowIterator + 'a> {
        let is_within = column == Column::Data && self.range.0 <= start && end <= self.range.1;
        self.has_missed.update(|has_missed| has_missed || !is_within);
        Box::new(self.rows.scan(start, if is_within { end } else { start }))
    }

    fn last(&self, _: Column) -> Result<Option<OwnedRow>, StoreError> {
        self.has_missed.set(true);
        Ok(None)
    }
}
