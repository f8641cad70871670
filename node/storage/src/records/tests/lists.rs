//! Loading a prefix from a larger store.

use std::cell::Cell;
use std::collections::BTreeMap;

use super::*;
use crate::store::{OwnedRow, Row, RowIterator};

/// A store or a scan that counts the rows which are read.
pub(super) struct Counted<'a, T>(pub(super) T, pub(super) &'a Cell<usize>);

impl Read for Counted<'_, &MemoryStore> {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.1.update(|count| count + 1);
        self.0.get(column, key)
    }

    fn scan<'a>(&'a self, column: Column, start: &[u8], end: &[u8]) -> Box<dyn RowIterator + 'a> {
        Box::new(Counted(self.0.scan(column, start, end), self.1))
    }

    fn last(&self, column: Column) -> Result<Option<OwnedRow>, StoreError> {
        self.0.last(column)
    }
}

impl RowIterator for Counted<'_, Box<dyn RowIterator + '_>> {
    fn next(&mut self) -> Result<Option<Row<'_>>, StoreError> {
        self.1.update(|count| count + 1);
        self.0.next()
    }

    fn seek(&mut self, key: &[u8]) {
        self.0.seek(key);
    }
}

/// Loads the prefix `a` with its values.
#[derive(Default)]
struct Reader {
    cursor: Option<ChangesCursor>,
    versions: BTreeMap<String, VersionId>,
    rows: Cell<usize>,
}

impl Reader {
    /// Returns whether there may be more.
    fn read_page(&mut self, fixture: &Fixture, limit: usize) -> bool {
        let present = Present::standalone(&fixture.store, UnixMillis(fixture.now));
        let from = self.cursor.take().unwrap_or_else(|| ChangesCursor::beginning(&present));
        let view = View { read: &Counted(&fixture.store, &self.rows), ..fixture.view() };
        let prefixes = [Prefix::Under(Key::client("a").unwrap())];
        let page = view.changes_since(&prefixes, &from, limit, &present).unwrap().unwrap();
        for Change { key, .. } in page.items {
            self.versions.insert(key.to_string(), view.current(&key).unwrap().unwrap().uuid);
        }
        self.cursor = Some(page.next);
        page.more
    }
}

#[test]
fn the_rows_of_a_load_do_not_grow_with_the_rest_of_the_store() {
    let [few, many] = [1, 5].map(|others| {
        let mut fixture = Fixture::new();
        for number in 0..5_000 {
            for other in 0..others {
                fixture.put(&format!("b/{number}/{other}"), Expiry::Never);
            }
            fixture.put(&format!("a/{number}"), Expiry::Never);
        }
        let mut reader = Reader::default();
        while reader.read_page(&fixture, 32) {}
        assert_eq!(reader.versions.len(), 5_000);
        reader.rows.get()
    });
    assert!(many <= few && few < 20_000, "{few} and {many} rows");
}

proptest! {
    #[test]
    fn readers_that_share_lists_end_with_the_content_whatever_is_written_between_their_pages(
        steps in prop::collection::vec((prop::collection::vec("[ab](/[a-h])?", 0..5), 0..4_usize), 0..30),
        scan_keys in 1..8_usize,
    ) {
        let mut fixture = Fixture { scan_keys, ..Fixture::new() };
        let (mut readers, mut expected) = (<[Reader; 4]>::default(), BTreeMap::new());
        for (keys, reader) in steps {
            for key in keys {
                fixture.put(&key, Expiry::Never);
                let version = fixture.view().current(&Key::client(&key).unwrap()).unwrap().unwrap();
                expected.extend(key.starts_with('a').then_some((key, version.uuid)));
            }
            readers[reader].read_page(&fixture, 1);
        }
        for mut reader in readers {
            while reader.read_page(&fixture, 2) {}
            prop_assert_eq!(&reader.versions, &expected);
        }
    }
}
