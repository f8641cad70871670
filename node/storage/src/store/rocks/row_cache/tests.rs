use bytes::Bytes;
use proptest::prelude::*;

use super::table::{BULK_ROWS, MAX_ROW};
use super::*;
use crate::store::{Flush, MemoryStore, OwnedRow, Read, Store};

impl Source for MemoryStore {
    fn sequence(&self) -> u64 {
        Store::sequence(self)
    }
}

/// A store with its cache.
struct Fixture {
    store: MemoryStore,
    cache: RowCache,
}

impl Fixture {
    fn new(capacity: usize) -> Self {
        Self { store: MemoryStore::default(), cache: RowCache::new(capacity) }
    }

    /// Calls `meanwhile` when the store shows the batch and the cache does not have it yet.
    fn write_and(&self, batch: &Batch, meanwhile: impl FnOnce()) {
        let write = || self.store.write(batch, Flush::Later).map(|()| meanwhile());
        self.cache.write_through(&self.store, batch, write).unwrap();
    }

    fn write(&self, key: &[u8], value: Option<&[u8]>) {
        self.write_and(&batch(key, value), || {});
    }

    /// Writes a row of which the cache learns nothing.
    fn plant(&self, key: &[u8], value: &[u8]) {
        self.store.write(&batch(key, Some(value)), Flush::Later).unwrap();
    }

    fn find(&self, key: &[u8]) -> Cached {
        self.cache.find(&self.store, key)
    }

    /// Calls `meanwhile` between the read of the store and the caching of its result.
    fn get_and(&self, key: &[u8], meanwhile: impl FnOnce()) -> Cached {
        let read = || self.store.get_cached(Column::Data, key).inspect(|_| meanwhile());
        self.cache.get(&self.store, key, read).unwrap()
    }

    fn list(&self, start: &[u8], end: &[u8]) -> Option<Vec<OwnedRow>> {
        self.cache.list(&self.store, start, end).map(|list| all(&mut list.scan(start, end)))
    }

    fn miss(&self, start: &[u8], end: &[u8]) {
        let scan = || self.store.scan(Column::Data, start, end);
        self.cache.fill_range(&self.store, (start, end), scan).unwrap();
    }
}

fn all(rows: &mut dyn RowIterator) -> Vec<OwnedRow> {
    let mut next = || rows.next().unwrap().map(|(key, value)| (key.to_vec(), value.to_vec()));
    std::iter::from_fn(&mut next).collect()
}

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

fn bulk() -> Batch {
    let mut bulk = Batch::default();
    for number in 0..BULK_ROWS {
        bulk.put(Column::Data, number.to_string().as_bytes(), b"new");
    }
    bulk
}

#[test]
fn a_row_and_its_absence_are_read_once_and_updated_by_writes() {
    let fixture = Fixture::new(1 << 20);
    fixture.plant(b"k", b"1");
    for (key, found) in [(b"k", known(b"1")), (b"x", Cached::Known(None))] {
        assert_eq!(fixture.find(key), Cached::OnDisk);
        assert_eq!(fixture.get_and(key, || {}), found);
        assert_eq!(fixture.get_and(key, || panic!("it is cached")), found);
        fixture.write(key, Some(b"2"));
        assert_eq!(fixture.find(key), known(b"2"));
        fixture.write(key, None);
        assert_eq!(fixture.get_and(key, || {}), Cached::Known(None));
    }
}

#[test]
fn what_was_read_before_a_write_is_not_cached_after_it() {
    let large = vec![7; MAX_ROW + 1];
    for before in [Some(b"old".as_slice()), None] {
        for written in [Some(b"new".as_slice()), Some(&large), None] {
            let fixture = Fixture::new(1 << 20);
            fixture.store.write(&batch(b"k", before), Flush::Later).unwrap();
            let found = fixture.get_and(b"k", || fixture.write(b"k", written));
            assert_eq!(found, Cached::copy_of(before));
            assert_eq!(fixture.get_and(b"k", || {}), Cached::copy_of(written));
        }
    }
}

#[test]
fn a_large_row_is_not_cached_and_evicts_its_smaller_predecessor() {
    let fixture = Fixture::new(1 << 20);
    fixture.write(b"k", Some(b"small"));
    fixture.write(b"k", Some(&vec![0; MAX_ROW + 1]));
    assert_eq!(fixture.find(b"k"), Cached::OnDisk);
}

#[test]
fn a_bulk_write_updates_cached_rows_and_adds_none() {
    let fixture = Fixture::new(1 << 20);
    fixture.write(b"1", Some(b"old"));
    fixture.get_and(b"2", || fixture.write_and(&bulk(), || {}));
    let found = [b"1", b"2", b"3"].map(|key| fixture.find(key));
    assert_eq!(found, [known(b"new"), Cached::OnDisk, Cached::OnDisk]);
}

#[test]
fn a_range_is_cached_at_its_second_miss_and_stays_complete_during_writes() {
    let fixture = Fixture::new(1 << 20);
    fixture.plant(b"1!", b"old");
    for absent in 0..2_000 {
        fixture.get_and(format!("1-{absent}").as_bytes(), || {});
    }
    fixture.miss(b"1", b"2");
    assert_eq!(fixture.list(b"1", b"2"), None);
    fixture.miss(b"1", b"2");
    assert_eq!(fixture.list(b"1", b"2"), Some(vec![(b"1!".to_vec(), b"old".to_vec())]));
    assert_eq!(fixture.find(b"1?"), Cached::Known(None));
    fixture.write_and(&bulk(), || {});
    fixture.write(b"1!", None);
    let stored = all(&mut *fixture.store.scan(Column::Data, b"1", b"2"));
    assert_eq!(fixture.list(b"1", b"2"), Some(stored));
    assert_eq!(fixture.list(b"1", b"3"), None);
}

#[test]
fn a_long_range_is_not_cached_and_rarely_read_in_vain() {
    let fixture = Fixture::new(1 << 20);
    for number in 0_u32..2_000 {
        fixture.plant(&number.to_be_bytes(), b"");
    }
    let mut scans = 0;
    for _ in 0..100 {
        let scan = || {
            scans += 1;
            fixture.store.scan(Column::Data, &[0], &[1])
        };
        fixture.cache.fill_range(&fixture.store, (&[0], &[1]), scan).unwrap();
    }
    assert_eq!((scans, fixture.cache.bytes()), (6, 0));
}

#[test]
fn nothing_is_cached_after_a_write_has_failed() {
    let fixture = Fixture::new(1 << 20);
    fixture.write(b"k", Some(b"1"));
    fixture.cache.write_through(&fixture.store, &batch(b"k", None), || Err(())).unwrap_err();
    assert_eq!(fixture.find(b"k"), Cached::OnDisk);
}

#[test]
fn the_size_is_bounded_and_rows_that_are_read_stay() {
    let fixture = Fixture::new(64 << 10);
    fixture.write(b"hot", Some(b"1"));
    for number in 0_u32..10_000 {
        assert_eq!(fixture.find(b"hot"), known(b"1"));
        fixture.write(&number.to_be_bytes(), Some(&[7; 100]));
        let empty = [b"z".as_slice(), &number.to_be_bytes()].concat();
        for _ in 0..2 {
            fixture.miss(&empty, &[&empty[..], b"z"].concat());
        }
        assert!(fixture.cache.bytes() <= 64 << 10, "{}", fixture.cache.bytes());
    }
}

#[test]
fn one_eviction_frees_a_small_part_of_a_large_cache() {
    let capacity = 64 << 20;
    let fixture = Fixture::new(capacity);
    let mut sizes = (0_u32..).map(|number| {
        fixture.write(&number.to_be_bytes(), Some(&[7; 1_000]));
        fixture.cache.bytes()
    });
    let mut before = 0;
    let after = sizes.find(|after| *after <= std::mem::replace(&mut before, *after)).unwrap();
    assert!(capacity as u64 - after < 100 << 10, "{after}");
}

#[derive(Clone, Debug)]
enum Step {
    /// Writes rows with values of these sizes, or deletes them.
    Write {
        changes: Vec<(String, Option<usize>)>,
        is_bulk: bool,
        fills_meanwhile: bool,
    },
    /// Reads a range from the store.
    Read(String, String),
    /// Caches what the oldest read has found.
    Fill,
    Get(String),
}

fn step() -> impl Strategy<Value = Step> {
    const KEY: &str = "[a-c]{1,2}";
    let size = prop_oneof![9 => 0..300_usize, 1 => Just(MAX_ROW + 1)];
    let changes = prop::collection::vec((KEY, prop::option::weighted(0.9, size)), 1..4);
    let write = (changes, prop::bool::weighted(0.1), prop::bool::weighted(0.2));
    prop_oneof![
        write.prop_map(|(changes, is_bulk, fills_meanwhile)| {
            Step::Write { changes, is_bulk, fills_meanwhile }
        }),
        ("[a-b]{1,2}", "[b-d]{1,2}").prop_map(|(start, end)| Step::Read(start, end)),
        Just(Step::Fill),
        KEY.prop_map(Step::Get),
    ]
}

/// Compares every answer that the cache gives with the store.
fn check(fixture: &Fixture) {
    let keys = ["a", "aa", "ab", "ac", "b", "ba", "bb", "bc", "c", "ca", "cb", "cc", "d"];
    for start in keys.map(str::as_bytes) {
        let found = fixture.find(start);
        let stored = fixture.store.get_cached(Column::Data, start).unwrap();
        assert!(found == Cached::OnDisk || found == stored, "{start:?}");
        for end in keys.map(str::as_bytes).into_iter().filter(|end| start < *end) {
            if let Some(listed) = fixture.list(start, end) {
                assert_eq!(listed, all(&mut *fixture.store.scan(Column::Data, start, end)));
            }
        }
    }
}

proptest! {
    #[test]
    fn the_cache_never_differs_from_the_store(
        steps in prop::collection::vec(step(), 1..40),
        capacity in prop_oneof![Just(2_000_usize), Just(1 << 20)],
    ) {
        let fixture = Fixture::new(capacity);
        let mut reads = std::collections::VecDeque::new();
        let fill = |read: Option<(Filling, String, String)>| {
            if let Some((filling, start, end)) = read {
                fixture.cache.fill(&fixture.store, filling, Some((start.as_bytes(), end.as_bytes())));
            }
        };
        for (number, step) in (0_u8..).zip(steps) {
            match step {
                Step::Write { changes, is_bulk, fills_meanwhile } => {
                    let mut batch = if is_bulk { bulk() } else { Batch::default() };
                    for (key, size) in changes {
                        match size {
                            Some(size) => batch.put(Column::Data, key.as_bytes(), &vec![number; size]),
                            None => batch.delete(Column::Data, key.as_bytes()),
                        }
                    }
                    fixture.write_and(&batch, || {
                        fill(reads.pop_front_if(|_| fills_meanwhile));
                        check(&fixture);
                    });
                }
                Step::Read(start, end) if start < end => {
                    let mut filling = fixture.cache.begin_filling();
                    let rows = all(&mut *fixture.store.scan(Column::Data, start.as_bytes(), end.as_bytes()));
                    if rows.iter().all(|(key, value)| filling.add(key, Some(value))) {
                        reads.push_back((filling, start, end));
                    }
                }
                Step::Read(..) => {}
                Step::Fill => fill(reads.pop_front()),
                Step::Get(key) => drop(fixture.get_and(key.as_bytes(), || {})),
            }
            check(&fixture);
        }
    }
}
