//! Changes that are read from the log once, for all readers that have caught up.
//!
//! A reader subscribes, and then reads by itself until there is no more ([`View::changes_since`]). From there on,
//! [`ChangesCursor::follow`] turns the shared changes into the pages that it would have read. The shared reader may
//! be behind it at first. Where it is not certain whether a change is new, the reader reads by itself again.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use kvs_core::access::Action;
use kvs_core::{RecordId, UnixMillis};

use super::{
    AclContext, Change, Changes, ChangesCursor, KeyFilter, LocalPosition, Operation, Present, View,
};
use crate::caller::Caller;
use crate::store::StoreError;

/// A change, with what decides who may see it.
#[derive(Clone, Debug)]
pub struct SharedChange {
    pub change: Change<LocalPosition>,
    /// Whether it is from the log. Otherwise a value has expired.
    pub is_commit: bool,
    acl: AclContext,
}

/// How far the shared reader has read.
#[derive(Clone, Debug)]
pub struct SharedProgress {
    pub position: LocalPosition,
    /// Whether that was the end of the log.
    pub is_complete: bool,
    /// The log up to `position` has all of it.
    present: Present,
}

impl SharedProgress {
    /// A reader that begins at the end of the log.
    pub fn at_end(present: Present) -> Self {
        Self { position: present.end(), is_complete: true, present }
    }

    /// Whether the next page of a reader that has caught up [is whole](Changes::is_whole), unless it has changes.
    pub fn makes_whole(&self, reader: &ChangesCursor) -> bool {
        self.has_passed(reader) && reader.received.are_whole(&self.present)
    }

    /// Whether this is the end of the log, and no earlier one than the reader has found by itself.
    const fn has_passed(&self, reader: &ChangesCursor) -> bool {
        self.is_complete && self.position.sequence >= reader.position.sequence
    }
}

impl View<'_> {
    /// The changes of `keys` after earlier progress, for a caller who may read everything. `None` if some were purged.
    pub fn shared_changes(
        &self,
        keys: &impl KeyFilter,
        from: &SharedProgress,
        limit: usize,
        present: &Present,
    ) -> Result<Option<(Vec<SharedChange>, SharedProgress)>, StoreError> {
        let Some(start) = self.checked(from.position.into(), present)? else { return Ok(None) };
        let start = start.position;
        let (page, more) = self.changes_after(keys, start, limit)?;
        let mut changes = Vec::with_capacity(page.items.len());
        for change in page.items {
            let value = if change.operation == Operation::Metadata {
                self.row(&RecordId::value(change.key.clone()))?.map(|(_, version)| version.head())
            } else {
                Some(change.head.clone())
            };
            let acl = self.acl_context(&change.key, value)?;
            let is_commit = change.position.expired == start.expired;
            changes.push(SharedChange { change, is_commit, acl });
        }
        let mut position = page.next.unwrap_or(start);
        if !more {
            position.sequence = position.sequence.max(present.position.sequence);
        }
        let writes = changes.iter().flat_map(|shared| shared.change.writes());
        // What was proven at the last read may still not be announced.
        let writes = writes.chain(from.present.last_writes());
        let present = self.with_intervals(present, writes)?.into_owned();
        Ok(Some((changes, SharedProgress { position, is_complete: !more, present })))
    }
}

impl SharedChange {
    /// Whether a reader at this position lacks the change. `None` if it has to read by itself.
    fn is_new_at(&self, reader: LocalPosition) -> Option<bool> {
        let Change { operation, head, position, .. } = &self.change;
        let is_later = position.sequence > reader.sequence;
        let expiry = head.early_expiry().or(head.absent_from());
        let has_passed_expiry = expiry.is_some_and(|at| at < reader.expired);
        match operation {
            Operation::Expire => {
                (!has_passed_expiry && position.sequence >= reader.sequence).then_some(true)
            }
            // No event of its expiry would follow.
            Operation::Put if has_passed_expiry => None,
            // What a conflict shows depends on the caller.
            Operation::Conflict if is_later => None,
            _ => Some(is_later),
        }
    }

    fn is_visible(&self, caller: &Caller, now: UnixMillis) -> bool {
        caller.decide(Action::Read, &self.acl.to_read(&self.change.key), now).is_allowed()
    }
}

impl AsRef<Self> for SharedChange {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl ChangesCursor {
    /// The next page of a reader that has caught up, and for each of its items the entry of `queue` that it was made of.
    /// `None` if the reader has to read by itself.
    ///
    /// `queue` must have all shared changes of the reader's keys up to `progress` that it was not given yet. Those beyond
    /// `limit` stay there.
    pub fn follow<T: AsRef<SharedChange>>(
        &self,
        queue: &mut VecDeque<T>,
        progress: &SharedProgress,
        limit: usize,
        caller: &Caller,
        now: UnixMillis,
    ) -> Option<(Changes, Vec<T>)> {
        if self.valid_until.is_some() {
            return None;
        }
        let mut start = self.clone();
        if start.is_ahead() && !Arc::make_mut(&mut start.received).confirm(&progress.present) {
            return None;
        }
        let position_of = |at: usize| queue[at].as_ref().change.position;
        // Changes of one instant stay together.
        let cut = (limit..queue.len()).find(|at| position_of(*at) != position_of(at - 1));
        let end = cut.map_or(progress.position, |at| position_of(at - 1));
        let count = cut.unwrap_or(queue.len());
        let mut taken = Vec::new();
        for entry in queue.drain(..count) {
            let shared = entry.as_ref();
            if shared.is_new_at(self.position)? && shared.is_visible(caller, now) {
                taken.push(entry);
            }
        }
        keep_last_of_each_record(&mut taken);
        let at = |position: LocalPosition| Self {
            position: self.position.joined(position),
            ..start.clone()
        };
        let items = taken.iter().map(|entry| entry.as_ref().change.clone().at(at)).collect();
        let has_caught_up = cut.is_none() && progress.has_passed(self);
        let mut changes = Changes { items, next: at(end), more: !has_caught_up, is_whole: false };
        changes.separate_positions(start);
        changes.finish(&progress.present);
        // What the shared reader has not read yet will be handed over.
        changes.more = cut.is_some();
        Some((changes, taken))
    }
}

/// As the log does.
fn keep_last_of_each_record<T: AsRef<SharedChange>>(entries: &mut Vec<T>) {
    if entries.len() < 2 {
        return;
    }
    let mut records = HashSet::new();
    let changes = entries.iter().rev().map(|entry| &entry.as_ref().change);
    let mut is_last: Vec<bool> = changes
        .map(|change| records.insert((&change.key, change.operation == Operation::Metadata)))
        .collect();
    entries.retain(|_| is_last.pop().unwrap_or(true));
}
