//! The rendered events of one span of time, and the checks whether they suit a snapshot and its reader.

use std::cell::RefCell;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_core::id::NodeTag;
use kvs_core::{Head, Key, Kind, Prefix, RecordId, Timestamp, UnixMillis, conflict};

use super::{PART_BYTES, Topic};
use crate::caller::Caller;
use crate::local::{self, LogFloor};
use crate::records::acl::ListAccess;
use crate::records::changes::has_expired_before;
use crate::records::changes_cursor::ScanTexts;
use crate::records::{
    Change, ChangesCursor, KeyFilter as _, Operation, Present, View, head_of, record_of,
};
use crate::store::{Column, StoreError, rows};

/// Building a part anew costs less than checking it against more commits.
const MAX_CHECKED_COMMITS: u64 = 4_096;
/// How many changes are read first. Few large values fill a part.
const FIRST_STEP: usize = 16;
/// The most that a stream adds to the text and the two cursors of an event.
const FRAME_BYTES: usize = 48;

#[derive(Debug)]
pub(super) struct Part {
    pub(super) from: Timestamp,
    /// The first timestamp that the part does not cover.
    pub(super) until: Timestamp,
    /// In the order of time.
    pub(super) events: Vec<Event>,
    /// Whether the part ends at the limit of rows that one request may read.
    pub(super) is_cut_short: bool,
    /// The memory that the part and its events take.
    pub(super) bytes: usize,
    source: Snapshot,
    /// No commit up to this one has changed the part.
    checked: AtomicU64,
    /// When the first of the part's values expires.
    expiry: Option<UnixMillis>,
}

#[derive(Debug)]
pub(super) struct Event {
    pub(super) operation: Operation,
    key: Key,
    head: Head,
    pub(super) text: Option<Box<[u8]>>,
}

/// Identifies the records of a view.
#[derive(Clone, Copy, Debug)]
pub(super) struct Snapshot {
    last_commit: u64,
    /// A purge removes records without a commit.
    floor: LogFloor,
}

impl Snapshot {
    pub(super) fn of(view: &View<'_>) -> Result<Self, StoreError> {
        let floor = LogFloor::read(view.read)?;
        Ok(Self { last_commit: local::last_sequence(view.read)?.max(floor.sequence), floor })
    }
}

impl Part {
    /// Reads and renders the next changes of a reader, until they have this size.
    pub(super) fn build(
        view: &View<'_>,
        topic: &impl Topic,
        reader: &ChangesCursor,
        size: usize,
        source: Snapshot,
        present: &Present,
    ) -> Result<Self, StoreError> {
        let all = View { caller: &Caller::local_admin(), shown: &RefCell::default(), ..*view };
        let time_of = |at: &ChangesCursor| at.scan.as_ref().map_or(Timestamp::MAX, |it| it.next);
        let (mut at, cursor) = (reader.clone(), ScanTexts::of(reader).len());
        let (mut events, mut until, mut is_cut_short) = (Vec::new(), time_of(reader), false);
        let (mut left, mut step) = (size, FIRST_STEP);
        while left > 0 && until < Timestamp::MAX && !is_cut_short {
            let mut changes = Vec::new();
            all.unseen_changes(topic.prefixes(), &mut at, step, present, &mut changes)?;
            is_cut_short = changes.len() < step;
            let mut instants = changes.chunk_by(|one, other| one.position == other.position);
            while left > 0
                && let Some(instant) = instants.next()
            {
                until = time_of(&instant[0].position);
                // A list may have a record at the time of an earlier version. The log has the later one for this reader.
                for change in instant.iter().filter(|it| it.head.timestamp.next() == until) {
                    let event = Event::of(&all, topic, change)?;
                    left = left.saturating_sub(event.size_with(cursor));
                    events.push(event);
                }
            }
            if instants.next().is_none() {
                until = time_of(&at);
            }
            let lacking = left.saturating_mul(events.len()) / (size - left).max(1);
            step = (lacking + 1).clamp(FIRST_STEP, 4 * step);
        }
        events.shrink_to_fit();
        let names = topic.prefixes().iter().map(|prefix| prefix.as_str().len());
        let expiries = events.iter().filter_map(|event| event.head.expires_at);
        Ok(Self {
            from: time_of(reader),
            until,
            is_cut_short,
            bytes: PART_BYTES + names.chain(events.iter().map(Event::memory)).sum::<usize>(),
            source,
            // A list may lack what was committed later.
            checked: reader.position.sequence.into(),
            expiry: expiries.filter(|expiry| *expiry > view.now).min(),
            events,
        })
    }

    /// Whether it has the versions of this snapshot. Later ones will not do, since they may have other permissions.
    pub(super) fn is_current(
        &self,
        view: &View<'_>,
        prefixes: &[Prefix],
        snapshot: Snapshot,
    ) -> Result<bool, StoreError> {
        let checked = self.checked.load(Ordering::Relaxed);
        if snapshot.last_commit < self.source.last_commit
            || snapshot.floor != self.source.floor
            || snapshot.last_commit.saturating_sub(checked) > MAX_CHECKED_COMMITS
            || self.expiry.is_some_and(|expiry| expiry <= view.now)
        {
            return Ok(false);
        }
        if checked < snapshot.last_commit {
            let mut log = view.read.scan(Column::Log, &rows::log(checked + 1), &[0xff; 9]);
            while let Some((_, row_key)) = log.next()? {
                if !self.agrees_on(view, prefixes, row_key)? {
                    return Ok(false);
                }
            }
            self.checked.fetch_max(snapshot.last_commit, Ordering::Relaxed);
        }
        Ok(true)
    }

    /// Whether it has the present version of a record if that is of its time, and otherwise none.
    fn agrees_on(
        &self,
        view: &View<'_>,
        prefixes: &[Prefix],
        row_key: &[u8],
    ) -> Result<bool, StoreError> {
        let record = record_of(row_key)?;
        let is_watched = !record.key.is_system() && prefixes.includes(&record.key);
        if !is_watched && !conflict::is_record(&record) {
            return Ok(true);
        }
        let row = view.read.get(Column::Data, row_key)?;
        let head = row.map(|value| head_of(row_key, &value)).transpose()?;
        let expected = head.filter(|head| (self.from..self.until).contains(&head.timestamp));
        let found = self.events.iter().find(|event| event.is_of(&record));
        Ok(found.map(|event| &event.head) == expected.as_ref())
    }
}

impl Event {
    fn of(
        view: &View<'_>,
        topic: &impl Topic,
        change: &Change<ChangesCursor>,
    ) -> Result<Self, StoreError> {
        // What a conflict shows depends on the caller.
        let text = if change.conflict.is_some() { None } else { topic.render(view, change)? };
        let (key, head) = (change.key.clone(), change.head.clone());
        Ok(Self { operation: change.operation, key, head, text })
    }

    pub(super) const fn time(&self) -> Timestamp {
        self.head.timestamp
    }

    pub(super) fn writes(&self) -> impl Iterator<Item = (NodeTag, Timestamp)> {
        self.head.writes().map(|(node, timestamp)| (NodeTag::of(node), timestamp))
    }

    /// Returns the event's size in bytes, in a stream whose cursors are `cursor` bytes long.
    pub(super) fn size_with(&self, cursor: usize) -> usize {
        self.text_bytes() + 2 * cursor + FRAME_BYTES
    }

    /// Whether a reader that has seen the expiries before `expired` would get the same event by itself.
    pub(super) fn suits(&self, expired: Timestamp, now: UnixMillis) -> bool {
        let has_expired = || has_expired_before(&self.head, expired, now);
        self.text.is_some()
            && match self.operation {
                // An early expiry may limit the validity of cursors.
                Operation::Put => {
                    !has_expired()
                        && self.head.absence(now).is_none()
                        && self.head.early_expiry().is_none()
                }
                Operation::Expire => has_expired(),
                _ => true,
            }
    }

    pub(super) fn is_visible(
        &self,
        view: &View<'_>,
        access: &mut ListAccess<'_>,
    ) -> Result<bool, StoreError> {
        if self.operation == Operation::Metadata && !view.caller.is_unrestricted() {
            return view.may_read_metadata(&self.key);
        }
        access.may_read(&self.key, &self.head)
    }

    fn is_of(&self, record: &RecordId) -> bool {
        let kind = if self.operation == Operation::Metadata { Kind::Meta } else { Kind::Value };
        self.operation != Operation::Conflict && kind == record.kind && self.key == record.key
    }

    fn text_bytes(&self) -> usize {
        self.text.as_ref().map_or(0, |text| text.len())
    }

    fn memory(&self) -> usize {
        size_of::<Self>() + self.key.as_str().len() + self.text_bytes()
    }
}
