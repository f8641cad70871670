//! The cached rows in the order of their keys, and the ranges of which no row is missing.
//!
//! Law, a property test in `tests.rs`: whatever the table returns is what the store has after the last applied write.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use kvs_core::codec::RowHead;
use smallvec::SmallVec;

use crate::store::{Cached, Change, RowList};

/// Short keys are in the nodes of the tree, so that a search follows no pointer to compare them.
type RowKey = SmallVec<[u8; 31]>;

/// Larger rows are left to the block cache, since one of them would evict hundreds.
pub(super) const MAX_ROW: usize = 32 << 10;
/// A batch with this many rows only updates what is cached. An import or an initial sync would otherwise spend a sixth of
/// the writer's time on rows that the next ones evict.
pub(super) const BULK_ROWS: usize = 256;
/// Memory that a row or a range takes beside its bytes: a slot in a tree whose nodes are two thirds full, the counter of a
/// shared value, and what the allocator rounds up.
const OVERHEAD: usize = 200;
/// The part of the capacity that is freed at once, and the most bytes. All readers wait meanwhile.
const EVICTED: (usize, usize) = (256, 64 << 10);
/// The most rows that one eviction passes because they are in use.
const MAX_SPARED: usize = 4_096;
/// The part of the capacity that the bounds of ranges may take.
const RANGES_PART: usize = 8;

/// The most rows and decompressed bytes of a list that is read from the cache. A longer one would delay the other requests of
/// its thread.
const MAX_LIST: (usize, usize) = (1_024, 512 << 10);

/// Whether a list of so many rows and bytes is read from the cache.
pub(super) const fn is_short(rows: usize, bytes: usize) -> bool {
    rows <= MAX_LIST.0 && bytes <= MAX_LIST.1
}

/// The size of a row's value once it is decompressed.
pub(super) fn plain_size(value: &[u8]) -> usize {
    RowHead::decode(value).ok().and_then(|row| row.decompressed_len()).unwrap_or(value.len())
}

/// The number of writes that a table has applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Writes(u64);

/// A key with its value, which is `None` if the store has no such row.
pub(super) struct Entry {
    key: RowKey,
    value: Option<Bytes>,
}

impl Entry {
    /// `None` if the row is too large to be cached.
    pub(super) fn new(key: &[u8], value: Option<&[u8]>) -> Option<Self> {
        let fits = value.is_none_or(|value| value.len() <= MAX_ROW);
        fits.then(|| Self {
            key: RowKey::from_slice(key),
            value: value.map(Bytes::copy_from_slice),
        })
    }

    pub(super) fn value(&self) -> Option<Bytes> {
        self.value.clone()
    }
}

struct Slot {
    value: Option<Bytes>,
    /// See [`plain_size`].
    plain_size: u32,
    /// The write that has stored it. The default if it was read from the store.
    written: Writes,
    /// Whether it was read since the last eviction passed it.
    is_used: AtomicBool,
}

impl Slot {
    fn new(value: Option<Bytes>, written: Writes) -> Self {
        let plain_size = u32::try_from(value.as_deref().map_or(0, plain_size)).unwrap_or(u32::MAX);
        Self { value, plain_size, written, is_used: AtomicBool::new(false) }
    }

    fn mark_used(&self) {
        // Most are marked already, and a store would take the memory out of the caches of other cores.
        if !self.is_used.load(Ordering::Relaxed) {
            self.is_used.store(true, Ordering::Relaxed);
        }
    }
}

#[derive(Default)]
pub(super) struct Table {
    rows: BTreeMap<RowKey, Slot>,
    ranges: Ranges,
    capacity: usize,
    row_bytes: usize,
    /// Where the next eviction begins.
    hand: RowKey,
    writes: Writes,
    /// The last write of which a row is not in the table. A read of the store that began before it may be outdated, and
    /// nothing here would show that.
    forgotten: Writes,
}

impl Table {
    pub(super) fn new(capacity: usize) -> Self {
        Self { capacity, ..Self::default() }
    }

    pub(super) const fn writes(&self) -> Writes {
        self.writes
    }

    pub(super) const fn bytes(&self) -> usize {
        self.row_bytes + self.ranges.bytes
    }

    pub(super) fn get(&self, key: &[u8]) -> Cached {
        match self.rows.get(key) {
            Some(slot) => {
                slot.mark_used();
                Cached::Known(slot.value.clone())
            }
            None if self.ranges.around(key).is_some() => Cached::Known(None),
            None => Cached::OnDisk,
        }
    }

    /// The rows with `start <= key < end`, if all of them are here, and they are few.
    pub(super) fn list(&self, start: &[u8], end: &[u8]) -> Option<RowList> {
        if start >= end {
            return Some(RowList::default());
        }
        self.ranges.around(start).filter(|(_, complete_to)| end <= complete_to.as_slice())?;
        let slots = self.rows.range::<[u8], _>((Included(start), Excluded(end)));
        let (mut count, mut bytes) = (0, 0);
        for (key, slot) in slots.clone() {
            count += 1;
            bytes += key.len() + slot.plain_size as usize;
            if !is_short(count, bytes) {
                return None;
            }
        }
        let mut list = RowList::with_capacity(count, bytes);
        for (key, slot) in slots {
            slot.mark_used();
            if let Some(value) = &slot.value {
                list.push((key, value));
            }
        }
        Some(list)
    }

    /// Adds what a read of the store has found, which began after `since`. If that is all of a range, it is complete from
    /// now on.
    pub(super) fn fill(
        &mut self,
        since: Writes,
        entries: impl IntoIterator<Item = Entry>,
        range: Option<(&[u8], &[u8])>,
    ) {
        if self.forgotten > since {
            return;
        }
        for Entry { key, value } in entries {
            // A row that is here already is at least as new.
            self.rows.entry(key).or_insert_with_key(|key| {
                self.row_bytes += size(key, value.as_ref());
                Slot::new(value, Writes::default())
            });
        }
        if let Some((start, end)) = range {
            if self.ranges.bytes > self.capacity / RANGES_PART {
                self.ranges = Ranges::default();
            }
            self.ranges.add(start, end);
            // The range tells which keys are absent, and lists need not pass them.
            let within = RowKey::from_slice(start)..RowKey::from_slice(end);
            for (key, _) in self.rows.extract_if(within, |_, slot| slot.value.is_none()) {
                self.row_bytes -= size(&key, None);
            }
        }
        self.evict();
    }

    /// Applies the changes of one write.
    pub(super) fn apply<'a>(&mut self, changes: impl ExactSizeIterator<Item = Change<'a>>) {
        self.writes.0 += 1;
        let is_bulk = changes.len() >= BULK_ROWS;
        for change in changes {
            match change {
                Change::Put(key, value) if value.len() <= MAX_ROW => self.put(key, value, is_bulk),
                Change::Put(key, _) => {
                    self.remove(key);
                    self.ranges.remove_around(key);
                }
                Change::Delete(key) => self.remove(key),
            }
        }
        self.evict();
    }

    /// Forgets everything, after a write of which it is unknown what it has changed.
    pub(super) fn clear(&mut self) {
        let writes = Writes(self.writes.0 + 1);
        *self = Self { writes, forgotten: writes, ..Self::new(self.capacity) };
    }

    fn put(&mut self, key: &[u8], value: &[u8], is_bulk: bool) {
        let copy = || Some(Bytes::copy_from_slice(value));
        if let Some(slot) = self.rows.get_mut(key) {
            self.row_bytes -= size(key, slot.value.as_ref());
            *slot = Slot {
                is_used: std::mem::take(&mut slot.is_used),
                ..Slot::new(copy(), self.writes)
            };
            self.row_bytes += size(key, slot.value.as_ref());
        } else if !is_bulk || self.ranges.around(key).is_some() {
            let slot = Slot::new(copy(), self.writes);
            self.row_bytes += size(key, slot.value.as_ref());
            self.rows.insert(RowKey::from_slice(key), slot);
        } else {
            self.forgotten = self.writes;
        }
    }

    fn remove(&mut self, key: &[u8]) {
        if let Some(slot) = self.rows.remove(key) {
            self.row_bytes -= size(key, slot.value.as_ref());
        }
        self.forgotten = self.writes;
    }

    /// Goes round the rows, and drops those that were not read since the last round (the clock algorithm).
    fn evict(&mut self) {
        if self.bytes() <= self.capacity {
            return;
        }
        let wanted = self.capacity - (self.capacity / EVICTED.0).min(EVICTED.1);
        let mut spared = 0;
        while self.bytes() > wanted && !self.rows.is_empty() {
            let from = std::mem::take(&mut self.hand);
            let is_unused = |_: &RowKey, slot: &mut Slot| {
                let is_spared = std::mem::take(slot.is_used.get_mut()) && spared < MAX_SPARED;
                spared += usize::from(is_spared);
                !is_spared
            };
            for (key, slot) in self.rows.extract_if(from.., is_unused) {
                self.row_bytes -= size(&key, slot.value.as_ref());
                self.forgotten = self.forgotten.max(slot.written);
                if slot.value.is_some() {
                    self.ranges.remove_around(&key);
                }
                if self.row_bytes + self.ranges.bytes <= wanted {
                    self.hand = key;
                    break;
                }
            }
        }
    }
}

fn size(key: &[u8], value: Option<&Bytes>) -> usize {
    key.len() + value.map_or(0, Bytes::len) + OVERHEAD
}

/// Half-open ranges of keys, which do not overlap.
#[derive(Default)]
struct Ranges {
    /// The end of each, by its start.
    ends: BTreeMap<RowKey, RowKey>,
    bytes: usize,
}

impl Ranges {
    /// The start and end of the range that has this key.
    fn around(&self, key: &[u8]) -> Option<(&RowKey, &RowKey)> {
        let last = self.ends.range::<[u8], _>((Unbounded, Included(key))).next_back();
        last.filter(|(_, end)| key < end.as_slice())
    }

    /// Joins the range with those that it overlaps.
    fn add(&mut self, start: &[u8], end: &[u8]) {
        let start = RowKey::from_slice(self.around(start).map_or(start, |(before, _)| before));
        let mut end = RowKey::from_slice(end);
        for (other_start, other_end) in
            self.ends.extract_if(start.clone()..end.clone(), |_, _| true)
        {
            self.bytes -= Self::size(&other_start, &other_end);
            end = end.max(other_end);
        }
        self.bytes += Self::size(&start, &end);
        self.ends.insert(start, end);
    }

    fn remove_around(&mut self, key: &[u8]) {
        if let Some((start, end)) = self.around(key) {
            let (size, start) = (Self::size(start, end), start.clone());
            self.bytes -= size;
            self.ends.remove(&start);
        }
    }

    const fn size(start: &[u8], end: &[u8]) -> usize {
        start.len() + end.len() + OVERHEAD
    }
}
