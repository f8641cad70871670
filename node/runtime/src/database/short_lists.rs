//! Reads short lists from memory, on the thread of their request. Handing a list to a thread that may block takes about as
//! long as reading it.

use std::cell::Cell;
use std::sync::Arc;

use kvs_core::session::Session;
use kvs_storage::caller::Caller;
use kvs_storage::records::{MetaKeys, View};
use kvs_storage::store::{Cached, Column, OwnedRow, Read, RowIterator, RowList, Store, StoreError};

use super::{Database, ReadError};

impl Database {
    /// As [`Self::view_and_note`], for a read of the values in a range of [`Column::Data`] and their permissions. `read` may
    /// be called twice.
    pub async fn list_and_note<T: Send + 'static>(
        self: &Arc<Self>,
        caller: &Caller,
        (start, end): (Vec<u8>, Vec<u8>),
        read: impl Fn(&View<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<(T, Session), ReadError> {
        let list = |rows: &dyn Read| self.read_view(rows, caller, &read);
        if let Some(found) = from_memory(&*self.store, &self.metadata, (&start, &end), list) {
            return Ok(found);
        }
        let (database, caller) = (self.clone(), caller.clone());
        let reading = self.run_long(caller.subject(), move || {
            database.store.cache_range(&start, &end);
            database.read_snapshot(&caller, read)
        });
        Ok(reading.await??)
    }
}

/// Lets `read` see a short range. `None` if the result might differ from that of a snapshot.
fn from_memory<T>(
    store: &dyn Store,
    metadata: &MetaKeys,
    range: (&[u8], &[u8]),
    read: impl FnOnce(&dyn Read) -> Result<T, StoreError>,
) -> Option<T> {
    // Permissions are read after the values. They belong together if none has changed in between.
    let permissions = metadata.generation()?;
    let rows = store.list_cached(range.0, range.1)?;
    let memory = InMemory { store, range, rows, has_missed: Cell::new(false) };
    let found = read(&memory).ok()?;
    (!memory.has_missed.get() && metadata.generation() == Some(permissions)).then_some(found)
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

#[cfg(test)]
mod tests {
    use kvs_core::audit::Subject;
    use kvs_core::{
        Body, Command, ContentType, Key, Kind, Meta, Prefix, RecordId, UnixMillis, Value, VersionId,
    };
    use kvs_storage::local;
    use kvs_storage::store::{Flush, RocksOptions, RocksStore, rows};
    use kvs_storage::writer::{Applier, CommitObserver as _, RevisionLimits, Write};

    use super::*;

    fn write(kind: Kind, key: &str, body: Body) -> Write {
        let command = Command::put(body, VersionId::new(uuid::Uuid::new_v4()));
        Write { record: RecordId { kind, key: Key::client(key).unwrap() }, command }
    }

    #[test]
    fn memory_serves_only_small_lists_with_present_and_unchanged_permissions() {
        let folder = tempfile::tempdir().unwrap();
        let open = || RocksStore::open(folder.path(), &RocksOptions::SMALL).unwrap();
        let value = |bytes| Value::compressed(ContentType::JSON, vec![b'1'; bytes].into(), 1);
        let meta = write(Kind::Meta, "small", Body::Meta(Meta::default()));
        let writes = [
            write(Kind::Value, "small/a", Body::Value(value(500 << 10))),
            write(Kind::Value, "large/a", Body::Value(value(512 << 10))),
        ];
        let store = open();
        let state = local::open(&store, folder.path(), UnixMillis(1)).unwrap();
        let mut applier = Applier::new(&state, RevisionLimits { count: 0, max_age: None });
        applier.apply(&store, writes, &[], UnixMillis(1), Flush::Synced).unwrap();
        // After a start, all rows are on disk only.
        drop(store);
        let (store, metadata) = (open(), MetaKeys::default());
        let is_served = |prefix, read: &dyn Fn(&dyn Read)| {
            let (start, end) = Prefix::Under(Key::client(prefix).unwrap()).range(Kind::Value);
            store.cache_range(&start, &end);
            store.cache_range(&start, &end);
            let read = |rows: &dyn Read| {
                read(rows);
                Ok(())
            };
            from_memory(&store, &metadata, (&start, &end), read).is_some()
        };
        assert!(is_served("small", &|_| {}));
        assert!(!is_served("large", &|_| {}));
        assert!(!is_served("small", &|rows| drop(rows.scan(Column::Data, &[], &[u8::MAX]))));

        let read_other_row = |rows: &dyn Read| drop(rows.get(Column::Local, rows::local::IDENTITY));
        assert!(!is_served("small", &read_other_row));
        read_other_row(&store);
        assert!(is_served("small", &read_other_row));

        let group = [(meta, Subject::Node)];
        let commit = |_: &dyn Read| {
            metadata.begin_group(&group);
            metadata.end_group();
        };
        assert!(!is_served("small", &commit));
        metadata.begin_group(&group);
        assert!(!is_served("small", &|_| {}));
    }
}
