//! Carries out [erasures](kvs_core::erasure): deletes the older versions and the conflicts that they cover.
//!
//! That follows the commit of an erasure as a batch of its own, before any write of that commit is answered. All erasures
//! are checked again after a start, since the node may have crashed in between, or run a release that ignores them. Versions
//! that arrive later are not added to the history, and records of conflicts that arrive later are deleted at once.

use std::collections::HashSet;
use std::sync::Arc;

use kvs_core::audit::{Event, Outcome as AuditOutcome, Subject};
use kvs_core::codec::{self, RevisionId};
use kvs_core::conflict;
use kvs_core::erasure::{Erasure, Erasures};
use kvs_core::timekeeper::Now;
use kvs_core::{
    Body, BodyKind, Head, Key, Kind, RecordId, Right, Superseded, Timestamp, UnixMillis, Version,
};
use kvs_system::log_throttle::LogThrottle;

use super::{Applier, Arrival, Group, Outcome};
use crate::audit_log::AuditEvent;
use crate::erased as find;
use crate::store::{Batch, Column, Flush, Store, StoreError, rows};

/// The erasures of the store, and what is left to do for them.
#[derive(Debug, Default)]
pub(super) struct Eraser {
    erasures: Erasures,
    /// Whether the erasures from before the start were read and checked.
    is_loaded: bool,
    /// Keys of which the store may have erased values, in its rows or only in its files.
    pending: HashSet<Key>,
}

impl Eraser {
    /// Whether a version must not be kept once it has been replaced.
    pub(super) fn covers(&self, record: &RecordId, version: &Head) -> bool {
        record.kind == Kind::Value && self.erasures.covers(&record.key, version)
    }

    /// Whether a version is a value that has taken the place of erased ones.
    pub(super) fn leaves(&self, record: &RecordId, version: &Head) -> bool {
        (record.kind, version.body) == (Kind::Value, BodyKind::Value)
            && self.erasures.of(&record.key).is_some_and(|erasure| !erasure.covers(version))
    }

    pub(super) fn check_again(&mut self, key: &Key) {
        self.pending.insert(key.clone());
    }

    pub(super) fn purge(&mut self, horizon: Timestamp) {
        self.erasures.purge(horizon);
    }

    /// Follows a new version of a system record.
    fn follow(&mut self, record: &Key, version: &Version) {
        if let Some(erasure) = Erasure::parse(record, version) {
            self.check_again(&erasure.key);
            self.erasures.add(erasure, version);
        } else if !self.erasures.is_empty()
            && record.as_str().starts_with(conflict::PREFIX)
            && let Some(conflict) = find::conflict_in(version)
            && self.erasures.covers_loser(&conflict)
        {
            self.check_again(&conflict.key);
        }
    }
}

impl Applier {
    /// Logs an erasure under the key that it concerns, on every node.
    pub(super) fn log_erasure(&self, group: &mut Group<'_>, record: &RecordId, version: &Version) {
        let Some(erasure) = Erasure::parse(&record.key, version) else { return };
        let is_own = version.origin == self.origin;
        let event = AuditEvent {
            event: Event::Admin(Right::UpdateResources),
            subject: if is_own { group.author } else { Subject::Peer(version.origin.node) },
            record: Some(RecordId::value(erasure.key)),
            outcome: AuditOutcome::Done,
        };
        self.log_event(group, &event);
    }

    /// Erases what is due after a commit, and adds that to its outcome. The commit stands whatever happens here, so an
    /// error is only logged, and the next commit tries again.
    pub(super) fn erase_after(&mut self, store: &dyn Store, now: Now, outcome: &mut Outcome) {
        for (record, version) in &outcome.system {
            self.eraser.follow(record, version);
        }
        if self.eraser.is_loaded && self.eraser.pending.is_empty() {
            return;
        }
        match self.erase(store, now) {
            Ok(erased) => outcome.append(erased),
            Err(error) => {
                static FAILURES: LogThrottle<()> = LogThrottle::new();
                if let Some(withheld) = FAILURES.admit(()) {
                    tracing::error!(%error, withheld, "cannot delete erased values");
                }
                // Damage does not pass, and another attempt would slow down every write.
                if !error.is_damage() {
                    return;
                }
            }
        }
        self.eraser.is_loaded = true;
        self.eraser.pending.clear();
    }

    fn erase(&mut self, store: &dyn Store, now: Now) -> Result<Outcome, StoreError> {
        if !self.eraser.is_loaded {
            self.eraser.erasures = find::stored(store)?;
        }
        let mut group = self.group(store, now, Batch::default());
        for erasure in self.eraser.erasures.iter() {
            let is_due = !self.eraser.is_loaded || self.eraser.pending.contains(&erasure.key);
            if !is_due {
                continue;
            }
            if self.erase_revisions(&mut group, erasure)? {
                self.eraser.pending.insert(erasure.key.clone());
            }
            self.list_successor(&mut group, &erasure.key);
        }
        if !self.eraser.erasures.is_empty() {
            for record in find::conflicts(store, |one| self.eraser.erasures.covers_loser(one))? {
                self.erase_conflict(&mut group, &record)?;
            }
        }
        let has_changes = !group.batch.is_empty();
        let outcome = self.commit(store, group, Flush::Synced)?;
        if has_changes || !self.eraser.pending.is_empty() {
            note_files(store, &self.eraser.pending);
        }
        Ok(outcome)
    }

    /// A value that cannot be read must not hold up the erasure.
    fn list_successor(&self, group: &mut Group<'_>, key: &Key) {
        let record = RecordId::value(key.clone());
        let row_key = record.encode();
        if let Ok(Some(row)) = group.store.get(Column::Data, &row_key)
            && let Ok((_, current)) = rows::decode(&row_key, row)
            && self.eraser.leaves(&record, &current.head())
        {
            group.outcome.successors.push((record.key, current));
        }
    }

    /// Returns whether there were any.
    fn erase_revisions(
        &self,
        group: &mut Group<'_>,
        erasure: &Erasure,
    ) -> Result<bool, StoreError> {
        let erased = find::revisions(group.store, erasure)?;
        let key = RecordId::value(erasure.key.clone()).encode();
        for (id, expiry) in &erased {
            rows::delete_revision(&mut group.batch, (Kind::Value, &key), *id);
            // A value that has expired and was purged may leave no gap, and no trace of its key.
            if let Some(expiry) = expiry.filter(|at| *at <= self.purge_horizon.millis()) {
                Arc::make_mut(&mut group.retentions).note_dropped(erasure.key.as_str(), expiry);
            }
        }
        if let Some(row) = group.store.get(Column::Data, &key)?.filter(|_| !erased.is_empty()) {
            let (mut local_fields, version) = rows::decode(&key, row)?;
            let is_erased = |id: &RevisionId| erased.iter().any(|(erased, _)| erased == id);
            local_fields.revisions.retain(|id| !is_erased(id));
            let row = codec::encode_row_value(&local_fields, &version, self.format);
            group.batch.put(Column::Data, &key, &row);
        }
        Ok(!erased.is_empty())
    }

    /// The record of a conflict is replicated, so it takes a tombstone.
    fn erase_conflict(
        &mut self,
        group: &mut Group<'_>,
        record: &RecordId,
    ) -> Result<(), StoreError> {
        let key = record.encode();
        let Some(current) = group.take_current(&key)? else { return Ok(()) };
        // As for the record itself, not by the wall clock.
        let timestamp = self.clock.tick(UnixMillis(0), Some(current.head.timestamp));
        let tombstone = Version {
            timestamp,
            origin: self.origin,
            created_at: timestamp.millis(),
            expires_at: None,
            ..current.head.clone().with_body(Body::Tombstone)
        };
        let replaced = Some((current, Superseded::Older));
        let written = self.stage_version(group, record, &key, &tombstone, replaced);
        self.list_accepted(group, &key, &written, Arrival::Local);
        Ok(())
    }
}

/// Tells the store where its files may have the values that were deleted or overwritten.
fn note_files(store: &dyn Store, keys: &HashSet<Key>) {
    for key in keys {
        let record = RecordId::value(key.clone());
        store.note_erased(Column::Data, (record.encode(), rows::after_record(record.encode())));
        store.note_erased(Column::Revisions, rows::revisions_of(&record));
    }
    if let Ok(conflicts) = rows::system_range(conflict::PREFIX) {
        store.note_erased(Column::Data, conflicts);
    }
}
