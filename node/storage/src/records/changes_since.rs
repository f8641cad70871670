//! The changes after a cursor, for polls and streams.
//!
//! The law, tested in `node/tests/simulation/watchers.rs`: a reader that applies every change, and starts over when it
//! has to, ends with exactly the content of the store, wherever it continues. It has to start over if
//!
//! - a delete or an expiry that it lacks was purged ([`LogFloor`]),
//! - it has a write that was lost (`changes_received.rs`, and [`ChangesCursor::resume`] for a node's own log),
//! - a clock that was far ahead has reported expiries to it, or
//! - a clock that was behind the purge horizon has given it a value that expires before that horizon.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::id::NodeTag;
use kvs_core::{Prefix, RecordId, Timestamp, UnixMillis};

use super::{Change, ChangesCursor, KeyFilter as _, Operation, Present, View};
use crate::local::LogFloor;
use crate::store::{Column, StoreError, rows};

/// How much earlier than this node a reader may have seen values expire. Clocks always differ a little.
const EARLY_EXPIRY: Duration = Duration::from_mins(1);
/// A reader that comes from another node usually lacks few writes. So it passes this fraction of `scan_keys` in rows of other
/// keys before it tries a list of its prefixes (`changes_lists.rs`).
const DETOUR_DIVISOR: usize = 4;

/// Records with the timestamps of their versions, in the order of [`Column::ByTime`].
type Writes<'a> = Box<dyn Iterator<Item = Result<(Timestamp, RecordId), StoreError>> + 'a>;

/// A page of changes.
#[derive(Debug)]
pub struct Changes {
    pub items: Vec<Change<ChangesCursor>>,
    /// Where later changes will be.
    pub next: ChangesCursor,
    /// Whether there may be more already.
    pub more: bool,
    /// Whether the reader now has every atomic batch of which it has a write. See `changes_whole.rs`.
    pub is_whole: bool,
}

impl View<'_> {
    /// Changes below `prefixes` after a cursor that this node has resumed. `None` if the reader has to start over.
    pub fn changes_since(
        &self,
        prefixes: &[Prefix],
        from: &ChangesCursor,
        limit: usize,
        present: &Present,
    ) -> Result<Option<Changes>, StoreError> {
        let Some(start) = self.checked(from.clone(), present)? else { return Ok(None) };
        let (mut items, mut next) = (Vec::new(), start.clone());
        let mut more = !self.unseen_changes(prefixes, &mut next, limit, present, &mut items)?;
        if !more {
            let (page, has_more) =
                self.changes_after(prefixes, next.position, limit - items.len())?;
            let at = |position| ChangesCursor { position, ..next.clone() };
            items.extend(page.items.into_iter().map(|change| change.at(at)));
            next.position = page.next.unwrap_or(next.position);
            more = has_more;
        }
        let writes = items.iter().flat_map(Change::writes);
        let present = self.rely_on_snapshot(&mut next, writes, present)?;
        let mut changes = Changes { items, next, more, is_whole: false };
        changes.separate_positions(start);
        changes.limit_validity();
        changes.finish(&present);
        Ok(Some(changes))
    }

    /// Returns what the node has, with the intervals that a reader needs after a page with these writes.
    pub(super) fn rely_on_snapshot<'a>(
        &self,
        next: &mut ChangesCursor,
        writes: impl Iterator<Item = (NodeTag, Timestamp)>,
        present: &'a Present,
    ) -> Result<Cow<'a, Present>, StoreError> {
        // A scan relies on all that this snapshot has, also on writes that the node has yet to announce.
        let members = present.coverage.iter().flat_map(|coverage| coverage.known.iter());
        let relied_on = members.filter(|_| next.scan.is_some());
        let relied_on = relied_on.map(|node| (NodeTag::of(*node), Timestamp::MAX));
        let writes = writes.chain(next.received.writes()).chain(relied_on);
        let present = self.with_intervals(present, writes)?;
        if next.scan.as_ref().is_some_and(|scan| scan.next < Timestamp::MAX) {
            next.add_writes(self.latest_writes(&present)?.into_iter(), &present);
        }
        Ok(present)
    }

    /// The cursor to read from; `None` if the reader has to start over. The floor comes from the snapshot that is read, so
    /// no purge can come in between.
    pub(super) fn checked(
        &self,
        mut at: ChangesCursor,
        present: &Present,
    ) -> Result<Option<ChangesCursor>, StoreError> {
        let floor = LogFloor::read(self.read)?;
        let now = Timestamp::at(UnixMillis(self.now.0 + 1)).max(present.purge_horizon);
        let is_valid = at.position.sequence >= floor.sequence
            && at.needs_absences_from() >= floor.absent_before
            && at.position.expired.millis() <= now.millis().after(EARLY_EXPIRY)
            && at.valid_until.is_none_or(|time| self.now < time)
            && (!at.is_ahead() || self.confirm(Arc::make_mut(&mut at.received), present)?);
        // Otherwise a new value with a short lifetime would be sent as expired.
        at.position.expired = at.position.expired.min(now);
        Ok(is_valid.then_some(at))
    }

    /// Adds changes that the reader lacks, in the order of time. Those with the same timestamp stay together, since they
    /// have the same position. Returns whether those were all, and there is room for more.
    pub(super) fn unseen_changes(
        &self,
        prefixes: &[Prefix],
        at: &mut ChangesCursor,
        limit: usize,
        present: &Present,
        items: &mut Vec<Change<ChangesCursor>>,
    ) -> Result<bool, StoreError> {
        let Some(mut scan) = at.scan.clone() else { return Ok(true) };
        let seen = at.seen().unwrap_or_default();
        let mut writes = self.all_writes(scan.next);
        let mut budget = self.scan_keys;
        let lacks_all = seen.complete_up_to() == Timestamp::MIN;
        // Rows of other keys that may still be passed; `None` once a list was tried.
        let mut detour = Some(if lacks_all { 1 } else { self.scan_keys.div_ceil(DETOUR_DIVISOR) });
        while let Some((timestamp, record)) = writes.next().transpose()? {
            if timestamp >= scan.next {
                if items.len() >= limit || budget == 0 {
                    return Ok(false);
                }
                if detour.take_if(|left| *left == 0).is_some()
                    && let Some(list) = self.key_list(prefixes, at.position, present.position)?
                {
                    writes = Box::new(list.writes_from(scan.next));
                    continue;
                }
            }
            if !prefixes.includes(&record.key) {
                detour = detour.map(|left| left.saturating_sub(1));
            }
            scan.next = timestamp.next();
            at.scan = Some(scan.clone());
            let change = self.change(prefixes, &record.encode(), at.clone(), None)?;
            budget = budget.saturating_sub(change.as_ref().map_or(1, Change::cost));
            let is_seen = |(node, timestamp)| seen.covers(NodeTag::of(node), timestamp);
            let is_unseen = |change: &Change<_>| !change.head.writes().all(is_seen);
            let change = change.filter(is_unseen);
            items.extend(
                change.map(|change| change.into_expiry_if_before(at.position.expired, self.now)),
            );
        }
        scan.next = Timestamp::MAX;
        at.scan = Some(scan);
        Ok(items.len() < limit)
    }

    fn all_writes(&self, from: Timestamp) -> Writes<'_> {
        let mut index = self.read.scan(Column::ByTime, &from.bits().to_be_bytes(), &[0xff; 9]);
        Box::new(std::iter::from_fn(move || {
            let row = index.next().transpose()?;
            Some(row.and_then(|(row_key, _)| rows::read_timed(Column::ByTime, row_key)))
        }))
    }
}

impl Changes {
    /// Of changes at the same instant, only the last keeps the position behind them. The others get the one before them, so
    /// that a reader whose connection breaks in between gets them all again.
    pub(super) fn separate_positions(&mut self, mut before: ChangesCursor) {
        for instant in self.items.chunk_by_mut(|one, other| one.position == other.position) {
            let Some((last, others)) = instant.split_last_mut() else { continue };
            for change in others {
                change.position.clone_from(&before);
                change.is_continued = true;
            }
            before.clone_from(&last.position);
        }
    }

    /// A position is never before the purge horizon. While the time is, a live value can expire before the position, where
    /// the reader does not look for expiries.
    fn limit_validity(&mut self) {
        let is_passed = |change: &&Change<ChangesCursor>| {
            let expiry = change.head.early_expiry().filter(|_| change.operation == Operation::Put);
            expiry.is_some_and(|expiry| expiry < change.position.position.expired)
        };
        let Some(first) = self.items.iter().find(is_passed) else { return };
        let time = first.position.position.expired.millis();
        for cursor in
            self.items.iter_mut().map(|change| &mut change.position).chain([&mut self.next])
        {
            cursor.valid_until.get_or_insert(time);
        }
    }

    /// Adds what the reader has after this page to its cursors.
    pub(super) fn finish(&mut self, present: &Present) {
        let received = Arc::make_mut(&mut self.next.received);
        received.add(self.items.iter().flat_map(Change::writes), present);
        if self.next.scan.is_some() {
            // A scan passes versions that were overwritten. The reader relies on the later ones before it has them.
            received.add(present.last_writes(), present);
        }
        for change in &mut self.items {
            change.position.received.clone_from(&self.next.received);
        }
        if !self.more {
            self.is_whole = self.next.received.are_whole(present);
            self.next.catch_up(present);
            // Many readers keep only the cursors of changes.
            if let Some(last) = self.items.last_mut() {
                last.position.clone_from(&self.next);
            }
        }
    }
}
