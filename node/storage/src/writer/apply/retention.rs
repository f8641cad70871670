//! Keeps every version below prefixes with a retention period, and deletes them after it.
//!
//! These versions are rows of [`Column::Revisions`] that no row of [`Column::Data`] lists, so a write costs the same
//! however long the history of its key is.

use std::sync::Arc;

use kvs_core::rules::RuleKind;
use kvs_core::{Kind, Prefix, RecordId, Superseded, Timestamp, UnixMillis, Version, codec};

use super::staging::Current;
use super::{Applier, Group};
use crate::store::{Batch, Column, Flush, Store, StoreError, rows};

/// How far the deletion of the outdated versions of a prefix has come.
#[derive(Clone, Debug)]
pub struct Pruning {
    prefix: Prefix,
    kind: Kind,
    /// The next position in [`Column::Data`].
    from: Vec<u8>,
    /// Whether the rule of the prefix was deleted before this began.
    is_last: bool,
}

impl Pruning {
    pub const fn new(prefix: Prefix, is_last: bool) -> Self {
        Self { prefix, kind: Kind::Value, from: Vec::new(), is_last }
    }
}

impl Applier {
    pub(super) fn follow_retention(
        &self,
        group: &mut Group<'_>,
        record: &RecordId,
        version: &Version,
    ) {
        if RuleKind::of(&record.key) == Some(RuleKind::Retention) {
            let now = group.now.timestamp.max(self.purge_horizon.millis());
            Arc::make_mut(&mut group.retentions).update(record, version, now);
        }
    }

    pub(super) fn retains(&self, group: &Group<'_>, record: &RecordId) -> bool {
        self.revision_limits.count > 0 && group.retentions.retains(record.key.as_str())
    }

    /// Deletes the history of a record that is purged, or adds its last version to it.
    pub(super) fn purge_history(
        &self,
        group: &mut Group<'_>,
        record: &RecordId,
        current: &Current,
    ) -> Result<(), StoreError> {
        let (path, head) = (record.key.as_str(), &current.head);
        if record.key.is_system() || group.retentions.period(path).is_none() {
            let bytes = group.history_bytes(record, &current.local_fields);
            group.batch.note_obsolete(bytes);
            group.delete_revisions(record, &current.local_fields);
        } else if self.retains(group, record)
            && let Some(version) = codec::version_parts(&current.value)
        {
            group.may_repeat_revisions = true;
            let id = codec::RevisionId { timestamp: head.timestamp, uuid: head.uuid };
            rows::put_revision(
                &mut group.batch,
                (record.kind, &record.encode()),
                id,
                Superseded::Older,
                version,
            );
        } else {
            let (start, end) = rows::revisions_of(record);
            let mut revisions = group.store.scan(Column::Revisions, &start, &end);
            while let Some((row_key, value)) = revisions.next()? {
                group.batch.delete(Column::Revisions, row_key);
                group.batch.note_obsolete(value.len());
            }
            let ended = head.absent_from().unwrap_or(head.timestamp);
            Arc::make_mut(&mut group.retentions).note_dropped(path, ended.millis());
        }
        Ok(())
    }

    /// Deletes versions that were replaced before their retention period. Looks at about `limit` rows, and returns where
    /// to continue.
    pub fn prune(
        &mut self,
        store: &dyn Store,
        mut at: Pruning,
        safe_time: UnixMillis,
        mut limit: usize,
    ) -> Result<Option<Pruning>, StoreError> {
        // Later writes must not be dated within the time whose history is deleted.
        let mut group =
            self.group(store, safe_time.min(self.clock.last().millis()), Batch::default());
        let (start, end) = at.prefix.range_with_own(at.kind);
        let [start, end] =
            [(&start).max(&at.from), &end].map(|row| rows::revisions_from(at.kind, row));
        let mut revisions = store.scan(Column::Revisions, start, end);
        while limit > 0
            && let Some((row_key, _)) = revisions.next()?
        {
            (at.from, _) = rows::read_revision_key(row_key)?;
            let deleted = match group.prune_record(&at.from, self.purge_horizon, limit) {
                Err(error) if error.is_damage() => 0,
                deleted => deleted?,
            };
            if deleted < limit {
                at.from = rows::after_record(at.from);
                revisions.seek(rows::revisions_from(at.kind, &at.from));
            }
            limit = limit.saturating_sub(deleted + 1);
        }
        drop(revisions);
        let next = match at.kind {
            _ if limit == 0 => Some(at),
            Kind::Value => Some(Pruning { kind: Kind::Meta, ..at }),
            Kind::Meta if at.is_last => {
                Arc::make_mut(&mut group.retentions).remove_ended(&at.prefix);
                None
            }
            Kind::Meta => None,
        };
        self.commit(store, group, Flush::Later).map(|_| next)
    }
}

impl Group<'_> {
    /// Deletes up to `limit` outdated revisions of a record, and returns their number.
    fn prune_record(
        &mut self,
        key: &[u8],
        purge_horizon: Timestamp,
        limit: usize,
    ) -> Result<usize, StoreError> {
        let record = rows::record_of(key)?;
        let period = self.retentions.period(record.key.as_str()).unwrap_or_default();
        let cutoff = self.now.safe.before(period);
        let up_to = if period.is_zero() { Timestamp::MAX } else { Timestamp::at(cutoff) };
        let (start, (_, end)) =
            (rows::revisions_up_to(&record, up_to), rows::revisions_of(&record));
        let mut revisions = self.store.scan(Column::Revisions, &start, &end);
        let Some((row_key, value)) = revisions.next()? else { return Ok(0) };
        let newest_bytes = value.len();
        let (newest_key, (_, newest)) =
            (row_key.to_vec(), rows::read_revision(row_key, value.to_vec())?);
        let current = self.take_current(key)?;
        let is_listed = |row_key: &[u8]| {
            let (_, id) = rows::read_revision_key(row_key)?;
            Ok::<_, StoreError>(
                current.as_ref().is_some_and(|row| row.local_fields.revisions.contains(&id)),
            )
        };
        // A write after a purge does not name the purged version, so no gap would show that it is missing. That version
        // stays until those before it are gone, or one of them would seem to have lasted until this write.
        let mut purged = None;
        let mut deleted = 0;
        while deleted < limit
            && let Some((row_key, value)) = revisions.next()?
        {
            if is_listed(row_key)? {
                continue;
            }
            self.batch.note_obsolete(value.len());
            if purged.is_none() && ended_before(row_key, value, purge_horizon) {
                purged = Some(row_key.to_vec());
            } else {
                self.batch.delete(Column::Revisions, row_key);
                deleted += 1;
            }
        }
        if let Some(row_key) = purged.filter(|_| deleted < limit) {
            self.batch.delete(Column::Revisions, &row_key);
            deleted += 1;
        }
        // The newest of them may have lasted into the period. It goes last: without a tombstone, an older value would
        // seem to have lasted.
        let has_ended = match &current {
            Some(current) => current.head.timestamp <= up_to,
            None if period.is_zero() => true,
            None => {
                newest.absence(cutoff).is_some() && !self.has_revisions_before(&record, &start)?
            }
        };
        if deleted < limit && has_ended && !is_listed(&newest_key)? {
            self.batch.delete(Column::Revisions, &newest_key);
            self.batch.note_obsolete(newest_bytes);
            deleted += 1;
        }
        if deleted > 0 {
            // A value that has expired may have lasted beyond the last write of this node.
            let expiry = newest.expires_at.filter(|_| has_ended && current.is_none());
            let up_to = cutoff.max(expiry.unwrap_or_default());
            Arc::make_mut(&mut self.retentions).note_dropped(record.key.as_str(), up_to);
        }
        Ok(deleted)
    }

    fn has_revisions_before(&self, record: &RecordId, end: &[u8]) -> Result<bool, StoreError> {
        Ok(self.store.scan(Column::Revisions, &rows::revisions_of(record).0, end).next()?.is_some())
    }
}

/// Whether a revision is a delete from before that time, or a value that expired before it. A damaged one is neither.
fn ended_before(row_key: &[u8], value: &[u8], time: Timestamp) -> bool {
    rows::read_revision(row_key, value.to_vec())
        .is_ok_and(|(_, version)| version.head().absent_from().is_some_and(|end| end < time))
}
