//! Changes below a prefix: in commit order after a position, or within a span of time.

use kvs_core::conflict::{self, Conflict};
use kvs_core::{BodyKind, Head, Key, Kind, Prefix, RecordId, Timestamp, UnixMillis};

use super::page::number;
use super::{Cursor, Page, View};
use crate::store::{Column, RowIterator, StoreError, rows};

/// The keys whose changes a reader wants.
pub trait KeyFilter {
    fn includes(&self, key: &Key) -> bool;
}

/// The keys at and below the prefix.
impl KeyFilter for Prefix {
    fn includes(&self, key: &Key) -> bool {
        self.covers(key) || matches!(self, Self::Under(above) if above == key)
    }
}

impl KeyFilter for [Prefix] {
    fn includes(&self, key: &Key) -> bool {
        self.iter().any(|prefix| prefix.includes(key))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    Put,
    Delete,
    /// A value expired.
    Expire,
    /// Metadata was set or deleted.
    Metadata,
    /// A write lost against a concurrent one.
    Conflict,
}

impl Operation {
    /// The name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Delete => "delete",
            Self::Expire => "expire",
            Self::Metadata => "metadata",
            Self::Conflict => "conflict",
        }
    }
}

/// The last change of a record. Earlier ones are not kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change<P> {
    pub operation: Operation,
    pub key: Key,
    /// The record's version since then; of a conflict, that of its own record, which has the id of the loser.
    pub head: Head,
    /// Set for [`Operation::Conflict`].
    pub conflict: Option<Box<Conflict>>,
    /// The position after this change.
    pub position: P,
    /// Whether the next change is of the same instant. No position lies between them, so they must be on one page.
    pub is_continued: bool,
}

impl<P> Change<P> {
    /// How many rows it counts as in the limit of a page. A conflict has the value that lost, and counts once more for
    /// each KiB of that.
    pub(super) fn cost(&self) -> usize {
        match self.conflict.as_ref().map(|conflict| &conflict.lost.body) {
            Some(kvs_core::Body::Value(value)) => 1 + (value.len() >> 10),
            _ => 1,
        }
    }

    /// The same change with another kind of position.
    pub(super) fn at<Q>(self, position: impl Fn(P) -> Q) -> Change<Q> {
        let Self { operation, key, head, conflict, position: at, is_continued } = self;
        Change { operation, key, head, conflict, position: position(at), is_continued }
    }

    /// Turns the write of a value that expired before `position` into its expiry: the value arrived late, so its expiry is
    /// not among those that follow `position`.
    pub(super) fn into_expiry_if_before(self, position: Timestamp, now: UnixMillis) -> Self {
        let is_expired =
            self.operation == Operation::Put && has_expired_before(&self.head, position, now);
        if is_expired { Self { operation: Operation::Expire, ..self } } else { self }
    }
}

pub(super) fn has_expired_before(head: &Head, position: Timestamp, now: UnixMillis) -> bool {
    // A position is never before the purge horizon, which the time may be.
    let early = head.early_expiry().filter(|expiry| expiry.millis() <= now);
    early.or(head.absent_from()).is_some_and(|expiry| expiry < position)
}

/// A position in the commit order of one node, the first part of a [`ChangesCursor`](super::ChangesCursor).
/// Valid as long as the store remembers its epoch of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalPosition {
    /// See [`LogEpochs`](crate::local::LogEpochs).
    pub log_epoch: u64,
    /// The last commit that the reader has seen.
    pub sequence: u64,
    /// The reader has seen all expiries before this.
    pub expired: Timestamp,
}

impl LocalPosition {
    /// The position of a reader that was here, and has also got everything up to `other`.
    ///
    /// A position with fewer commits adds nothing: its expiries lack those of the later versions.
    pub(super) fn joined(self, other: Self) -> Self {
        if other.sequence < self.sequence {
            return self;
        }
        Self { expired: self.expired.max(other.expired), ..other }
    }
}

impl Cursor for LocalPosition {
    const TAG: u8 = b'c';

    fn parts(&self) -> Vec<Vec<u8>> {
        let numbers = [self.log_epoch, self.sequence, self.expired.bits()];
        numbers.iter().map(|number| number.to_be_bytes().to_vec()).collect()
    }

    fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        let [log_epoch, sequence, expired] = parts else { return None };
        Some(Self {
            log_epoch: number(log_epoch)?,
            sequence: number(sequence)?,
            expired: Timestamp::from_bits(number(expired)?),
        })
    }
}

/// A span of time, without its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeRange {
    pub since: UnixMillis,
    pub until: UnixMillis,
}

/// A position in the order of time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimePosition {
    /// The least row of [`Column::ByTime`] that can come next.
    writes: Vec<u8>,
    /// The least row of [`Column::ByAbsenceTime`] that can come next.
    expiries: Vec<u8>,
}

impl Cursor for TimePosition {
    const TAG: u8 = b't';

    fn parts(&self) -> Vec<Vec<u8>> {
        vec![self.writes.clone(), self.expiries.clone()]
    }

    fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        let [writes, expiries] = parts else { return None };
        Some(Self { writes: writes.to_vec(), expiries: expiries.to_vec() })
    }
}

impl View<'_> {
    /// Changes of `keys` after a position in commit order, followed by the expiries since then. The page always
    /// has a `next`, where later changes will be. Also returns whether there may be more already.
    pub fn changes_after(
        &self,
        keys: &(impl KeyFilter + ?Sized),
        from: LocalPosition,
        limit: usize,
    ) -> Result<(Page<Change<LocalPosition>, LocalPosition>, bool), StoreError> {
        let mut at = from;
        let mut items = Vec::new();
        let start = rows::log(at.sequence.saturating_add(1));
        let mut log = self.read.scan(Column::Log, &start, &[0xff; 9]);
        let mut budget = self.scan_keys;
        while let Some((row_key, record)) = log.next()? {
            at.sequence = rows::log_sequence(row_key).unwrap_or(at.sequence);
            let change = self.change(keys, record, at, None)?;
            budget = budget.saturating_sub(change.as_ref().map_or(1, Change::cost));
            items.extend(change.map(|change| change.into_expiry_if_before(at.expired, self.now)));
            if items.len() >= limit || budget == 0 {
                return Ok((Page { items, next: Some(at) }, true));
            }
        }
        let more = self.expiries_after(keys, &mut at, limit, budget, &mut items)?;
        Ok((Page { items, next: Some(at) }, more))
    }

    /// When the next record expires after `position`, as far as is known now.
    pub fn next_expiry(&self, position: LocalPosition) -> Result<Option<UnixMillis>, StoreError> {
        let start = position.expired.bits().to_be_bytes();
        let mut expiries = self.read.scan(Column::ByAbsenceTime, &start, &[0xff; 9]);
        let Some((row_key, _)) = expiries.next()? else { return Ok(None) };
        let (timestamp, _) = rows::read_timed(Column::ByAbsenceTime, row_key)?;
        Ok(Some(timestamp.millis()))
    }

    /// Adds the expiries between `at` and now. Returns whether a limit cut them off.
    fn expiries_after(
        &self,
        keys: &(impl KeyFilter + ?Sized),
        at: &mut LocalPosition,
        limit: usize,
        budget: usize,
        items: &mut Vec<Change<LocalPosition>>,
    ) -> Result<bool, StoreError> {
        let now = Timestamp::at(UnixMillis(self.now.0 + 1));
        let (start, end) = (at.expired.bits().to_be_bytes(), now.bits().to_be_bytes());
        let mut expiries = self.read.scan(Column::ByAbsenceTime, &start, &end);
        let mut seen = 0;
        while let Some((row_key, _)) = expiries.next()? {
            let (timestamp, record) = rows::read_timed(Column::ByAbsenceTime, row_key)?;
            // A position lies between timestamps, so expiries with the same one stay together.
            let full = items.len() >= limit || seen >= budget;
            if full && timestamp > at.expired {
                at.expired = timestamp;
                return Ok(true);
            }
            at.expired = timestamp;
            seen += 1;
            let position = LocalPosition { expired: timestamp.next(), ..*at };
            items.extend(self.change(keys, &record.encode(), position, Some(timestamp))?);
        }
        at.expired = at.expired.max(now);
        Ok(false)
    }

    /// The last change of a record, if it is one of `keys` and the caller may see it. With `expiry`, only the expiry
    /// of its value at that time.
    pub(super) fn change<P>(
        &self,
        keys: &(impl KeyFilter + ?Sized),
        row_key: &[u8],
        position: P,
        expiry: Option<Timestamp>,
    ) -> Result<Option<Change<P>>, StoreError> {
        let record = super::record_of(row_key)?;
        if record.key.is_system() && expiry.is_none() {
            return self.conflict_change(keys, &record, row_key, position);
        }
        if !keys.includes(&record.key) {
            return Ok(None);
        }
        let Some(value) = self.read.get(Column::Data, row_key)? else { return Ok(None) };
        let (_, head) = rows::read_head(row_key, &value)?;
        if !self.may_see(&record, &head)? {
            return Ok(None);
        }
        self.note(&head);
        let operation = match (record.kind, head.body, expiry) {
            (Kind::Value, _, Some(at)) if self.reports_expiry_at(row_key, &head, at)? => {
                Operation::Expire
            }
            (_, _, Some(_)) => return Ok(None),
            (Kind::Meta, _, None) => Operation::Metadata,
            (Kind::Value, BodyKind::Tombstone, None) => Operation::Delete,
            (Kind::Value, _, None) => Operation::Put,
        };
        let key = record.key;
        Ok(Some(Change { operation, key, head, conflict: None, position, is_continued: false }))
    }

    /// Whether a row of [`Column::ByAbsenceTime`] stands for the expiry of this version. Of two rows that is the first,
    /// unless it was purged, or release 0.2 did not write it.
    fn reports_expiry_at(
        &self,
        record: &[u8],
        head: &Head,
        at: Timestamp,
    ) -> Result<bool, StoreError> {
        let expiry = match head.early_expiry() {
            Some(early)
                if self.read.get(Column::ByAbsenceTime, &rows::timed(early, record))?.is_some() =>
            {
                Some(early)
            }
            _ => head.absent_from(),
        };
        Ok(head.body != BodyKind::Tombstone && expiry == Some(at))
    }

    /// The change that a system record stands for, if that is a conflict.
    fn conflict_change<P>(
        &self,
        keys: &(impl KeyFilter + ?Sized),
        record: &RecordId,
        row_key: &[u8],
        position: P,
    ) -> Result<Option<Change<P>>, StoreError> {
        if !conflict::is_record(record) {
            return Ok(None);
        }
        let Some(value) = self.read.get(Column::Data, row_key)? else { return Ok(None) };
        let head = super::head_of(row_key, &value)?;
        // A reader passes each change once, so a clock that is ahead at that moment must not hide it.
        let conflict = self.conflict(keys, row_key, value, head.timestamp.millis())?;
        // Changes of accounts have no events, so their conflicts have none either.
        let Some(conflict) = conflict.filter(|conflict| !conflict.key.is_system()) else {
            return Ok(None);
        };
        let operation = Operation::Conflict;
        let key = conflict.key.clone();
        let conflict = Some(Box::new(conflict));
        Ok(Some(Change { operation, key, head, conflict, position, is_continued: false }))
    }

    /// Whether the caller may see a change that resulted in `head`.
    fn may_see(&self, record: &RecordId, head: &Head) -> Result<bool, StoreError> {
        match record.kind {
            Kind::Value => self.may_read(&record.key, Some(head)),
            Kind::Meta if self.caller.is_unrestricted() => self.may_read(&record.key, None),
            Kind::Meta => self.may_read_metadata(&record.key),
        }
    }

    /// Changes of `keys` within a span of time, with expiries, in the order of time.
    pub fn changes_between(
        &self,
        keys: &(impl KeyFilter + ?Sized),
        range: TimeRange,
        after: Option<&TimePosition>,
        limit: usize,
    ) -> Result<Page<Change<TimePosition>, TimePosition>, StoreError> {
        let start = Timestamp::at(range.since).bits().to_be_bytes().to_vec();
        let end = Timestamp::at(range.until).bits().to_be_bytes();
        // Values that expire after now have not changed yet.
        let expired =
            Timestamp::at(range.until.min(UnixMillis(self.now.0 + 1))).bits().to_be_bytes();
        let mut at =
            after.cloned().unwrap_or(TimePosition { writes: start.clone(), expiries: start });
        let mut writes = Peekable::new(self.read.scan(Column::ByTime, &at.writes, &end))?;
        let mut expiries =
            Peekable::new(self.read.scan(Column::ByAbsenceTime, &at.expiries, &expired))?;
        let mut items = Vec::new();
        let mut budget = self.scan_keys;
        while budget > 0 {
            let is_expiry = match (&writes.row_key, &expiries.row_key) {
                (None, None) => return Ok(Page { items, next: None }),
                (Some(write), Some(expiry)) => expiry < write,
                (write, _) => write.is_none(),
            };
            let (column, row_key) = if is_expiry {
                (Column::ByAbsenceTime, expiries.take(&mut at.expiries)?)
            } else {
                (Column::ByTime, writes.take(&mut at.writes)?)
            };
            let (timestamp, record) = rows::read_timed(column, &row_key)?;
            let expiry = is_expiry.then_some(timestamp);
            let change = self.change(keys, &record.encode(), at.clone(), expiry)?;
            budget = budget.saturating_sub(change.as_ref().map_or(1, Change::cost));
            items.extend(change);
            if items.len() >= limit {
                break;
            }
        }
        let done = writes.row_key.is_none() && expiries.row_key.is_none();
        Ok(Page { items, next: (!done).then_some(at) })
    }
}

/// An iterator whose next row has been read.
struct Peekable<'a> {
    rows: Box<dyn RowIterator + 'a>,
    row_key: Option<Vec<u8>>,
}

impl<'a> Peekable<'a> {
    fn new(mut rows: Box<dyn RowIterator + 'a>) -> Result<Self, StoreError> {
        let row_key = rows.next()?.map(|(row_key, _)| row_key.to_vec());
        Ok(Self { rows, row_key })
    }

    /// Returns the next row, and moves `position` past it.
    fn take(&mut self, position: &mut Vec<u8>) -> Result<Vec<u8>, StoreError> {
        let next = self.rows.next()?.map(|(row_key, _)| row_key.to_vec());
        let row_key = std::mem::replace(&mut self.row_key, next).unwrap_or_default();
        position.clone_from(&row_key);
        position.push(0);
        Ok(row_key)
    }
}
