//! The records below some prefixes in the order of time, so that loading them does not pass the rest of a large store.
//!
//! A list is collected once, in steps that each fit into a request. It serves every reader that began before it, since the
//! log has what was written later. So the pages of one load share a list, and so do applications that start together. A reader
//! without a complete list goes on through [`Column::ByTime`], which has the same order and gives the same cursors.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use kvs_core::{Key, Kind, Prefix, RecordId, Timestamp, conflict};

use super::{LocalPosition, View, head_of, record_of};
use crate::caller::Caller;
use crate::store::{Column, StoreError, rows};

/// The memory of all lists, which holds about 200,000 keys.
const MAX_BYTES: usize = 16 << 20;
const MAX_LISTS: usize = 256;
/// What a row of a list takes besides its own bytes.
const ROW_BYTES: usize = 32;
/// Reading this many bytes of a value costs about as much as reading another row.
pub(super) const BYTES_PER_ROW: usize = 4 << 10;

/// The lists of a node. The one that was used last is at the back.
#[derive(Debug, Default)]
pub struct KeyLists(Mutex<VecDeque<Arc<KeyList>>>);

#[derive(Debug)]
pub(super) struct KeyList {
    prefixes: Vec<Prefix>,
    /// The list has every record that was last written up to this position in the log.
    begun_at: LocalPosition,
    /// `None` once the list is complete, or has turned out too large.
    draft: Mutex<Option<Draft>>,
    /// Sorted keys of [`Column::ByTime`].
    rows: OnceLock<Vec<Vec<u8>>>,
    bytes: AtomicUsize,
}

#[derive(Debug)]
struct Draft {
    /// The ranges of [`Column::Data`] that are left.
    ranges: Vec<(Vec<u8>, Vec<u8>)>,
    rows: Vec<Vec<u8>>,
}

impl KeyLists {
    /// The list for a reader at this position. `end` is that of the log before the present snapshot was taken.
    fn find(&self, prefixes: &[Prefix], reader: LocalPosition, end: LocalPosition) -> Arc<KeyList> {
        let mut lists = lock(&self.0);
        let found = lists.iter().rposition(|list| list.serves(prefixes, reader));
        let list = found.and_then(|at| lists.remove(at));
        let list = list.unwrap_or_else(|| KeyList::new(prefixes, end).into());
        lists.push_back(list.clone());
        list
    }

    /// Drops the lists that one which has just grown replaces, and then the least recently used ones.
    fn make_room_for(&self, grown: &Arc<KeyList>) {
        let mut lists = lock(&self.0);
        if grown.rows.get().is_some() {
            lists.retain(|list| {
                Arc::ptr_eq(list, grown) || !grown.serves(&list.prefixes, list.begun_at)
            });
        }
        while lists.len() > MAX_LISTS
            || lists.iter().map(|list| list.bytes()).sum::<usize>() > MAX_BYTES
        {
            lists.pop_front();
        }
    }
}

impl KeyList {
    fn new(prefixes: &[Prefix], begun_at: LocalPosition) -> Self {
        let conflicts = Key::system(conflict::PREFIX).ok().map(Prefix::Under);
        let ranges_of =
            |prefix: &Prefix| [Kind::Value, Kind::Meta].map(|kind| prefix.range_with_own(kind));
        let ranges = prefixes.iter().chain(&conflicts).flat_map(ranges_of).collect();
        Self {
            prefixes: prefixes.to_vec(),
            begun_at,
            draft: Mutex::new(Some(Draft { ranges, rows: Vec::new() })),
            rows: OnceLock::new(),
            bytes: AtomicUsize::new(0),
        }
    }

    fn serves(&self, prefixes: &[Prefix], reader: LocalPosition) -> bool {
        reader.log_epoch == self.begun_at.log_epoch
            && reader.sequence <= self.begun_at.sequence
            && self.prefixes == prefixes
    }

    fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// The records from a time on, each with the timestamp that it had when it was collected.
    pub(super) fn writes_from(
        self: Arc<Self>,
        from: Timestamp,
    ) -> impl Iterator<Item = Result<(Timestamp, RecordId), StoreError>> {
        let first = rows::timed(from, &[]);
        let start = self.rows.get().map_or(0, |rows| rows.partition_point(|row| *row < first));
        (start..)
            .map_while(move |at| Some(rows::read_timed(Column::ByTime, self.rows.get()?.get(at)?)))
    }
}

impl View<'_> {
    /// Returns the list of these prefixes, if it is complete after one more step. See [`KeyLists::find`] for the positions.
    pub(super) fn key_list(
        &self,
        prefixes: &[Prefix],
        reader: LocalPosition,
        end: LocalPosition,
    ) -> Result<Option<Arc<KeyList>>, StoreError> {
        if prefixes.contains(&Prefix::Root) {
            return Ok(None);
        }
        let list = self.lists.find(prefixes, reader, end);
        // A snapshot that is older than the list must not add to it.
        if list.rows.get().is_none() && list.begun_at.sequence <= end.sequence {
            let collected = self.collect(&list);
            self.lists.make_room_for(&list);
            collected?;
        }
        Ok(list.rows.get().is_some().then_some(list))
    }

    fn collect(&self, list: &KeyList) -> Result<(), StoreError> {
        let mut slot = lock(&list.draft);
        let Some(mut draft) = slot.take() else { return Ok(()) };
        let bytes = list.bytes() + self.read_step(&list.prefixes, &mut draft)?;
        if bytes > MAX_BYTES {
            list.bytes.store(0, Ordering::Relaxed);
            return Ok(());
        }
        list.bytes.store(bytes, Ordering::Relaxed);
        if draft.ranges.is_empty() {
            draft.rows.sort_unstable();
            draft.rows.dedup();
            list.rows.get_or_init(|| draft.rows);
        } else {
            *slot = Some(draft);
        }
        Ok(())
    }

    /// Reads as many rows as one request may, and returns the bytes that were added.
    fn read_step(&self, prefixes: &[Prefix], draft: &mut Draft) -> Result<usize, StoreError> {
        // Callers share the list. The permissions of each are checked when it gets a record.
        let all = View { caller: &Caller::local_admin(), shown: &RefCell::default(), ..*self };
        let (mut budget, mut bytes) = (self.scan_keys, 0);
        while let Some((start, end)) = draft.ranges.pop() {
            let mut records = self.read.scan(Column::Data, &start, &end);
            while let Some((row_key, value)) = records.next()? {
                if budget == 0 {
                    draft.ranges.push((row_key.to_vec(), end));
                    return Ok(bytes);
                }
                budget = budget.saturating_sub(1 + value.len() / BYTES_PER_ROW);
                let timestamp = head_of(row_key, value)?.timestamp;
                if !conflict::is_record(&record_of(row_key)?)
                    || all
                        .conflict(prefixes, row_key, value.to_vec(), timestamp.millis())?
                        .is_some()
                {
                    let row = rows::timed(timestamp, row_key);
                    bytes += row.len() + ROW_BYTES;
                    draft.rows.push(row);
                }
            }
        }
        Ok(bytes)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
