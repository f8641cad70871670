//! Finds conflicts while versions of peers are merged, and writes their records at the end of the group. By then it is
//! known which losers were overwritten by later versions of the same batch: of all that a node wrote to a key during a
//! partition, only the last write is listed.

use kvs_core::conflict::Conflict;
use kvs_core::record_kind::{Conflicts, RecordKind};
use kvs_core::{MergeOutcome, RecordId, UnixMillis, Version, merge};

use super::staging::Current;
use super::{Applier, Arrival, Group};
use crate::erased::conflict_in;
use crate::store::StoreError;

impl Applier {
    /// Notes the conflicts between the current version of a record and one that a peer has sent.
    pub(super) fn note_conflicts(
        &self,
        group: &mut Group<'_>,
        (record, key): (&RecordId, &[u8]),
        current: &Current,
        received: &Version,
    ) {
        // An initial sync sends the history of a key after its current version. Those conflicts are known.
        let is_history = current.last_received.is_some_and(|last| received.rank() <= last);
        if !group.space.allows_writes() || is_history {
            return;
        }
        if let Some(noted) = group.conflicts.get_mut(key) {
            noted.retain(|conflict| !conflict.is_overwritten_by(&received.head()));
        }
        let found = self.find_conflicts(record, current, received).unwrap_or_default();
        if !found.is_empty() {
            group.conflicts.entry(key.to_vec()).or_default().extend(found);
        }
    }

    fn find_conflicts(
        &self,
        record: &RecordId,
        current: &Current,
        received: &Version,
    ) -> Option<Vec<Conflict>> {
        let key = &record.key;
        let horizon = self.purge_horizon;
        let found = match merge(&current.head.rank(), &received.rank()) {
            MergeOutcome::Same => None,
            _ if RecordKind::of(record).policies().conflicts == Conflicts::OfFields => {
                let versions = [&current.version()?, received];
                return Some(Conflict::find_in_fields(record, versions, horizon));
            }
            MergeOutcome::FirstWins(reason) => {
                Conflict::find(key, received, &current.head, reason, horizon)
            }
            // The usual case, for which the current value is not decoded.
            MergeOutcome::SecondWins(_) if received.knew(&current.head) => None,
            MergeOutcome::SecondWins(reason) => {
                Conflict::find(key, &current.version()?, &received.head(), reason, horizon)
            }
        };
        found.map(|conflict| vec![conflict])
    }

    /// Adds the loser in the record of a conflict to the history of its key, since it may reach this node in no other way.
    /// Nothing depends on that, so errors are ignored.
    pub(super) fn keep_loser(&self, group: &mut Group<'_>, of_conflict: &Version) -> Option<()> {
        let Conflict { key, lost, reason, field: None, .. } = conflict_in(of_conflict)? else {
            return None;
        };
        let record = RecordId::value(key);
        let row_key = record.encode();
        let mut current = group.take_current(&row_key).ok()??;
        // Before the horizon, a delete may have followed it and been purged.
        if lost.timestamp > self.purge_horizon
            && lost.rank() < current.head.rank()
            && group.space.allows_writes()
        {
            current =
                self.keep_superseded(group, &record, &row_key, current, &lost, reason).ok()?;
            // It was counted where it lost.
            group.outcome.superseded.pop();
        }
        group.overlay.insert(row_key, Some(current));
        Some(())
    }

    /// Writes the records of the noted conflicts. Returns whether any was new.
    pub(super) fn record_conflicts(&mut self, group: &mut Group<'_>) -> Result<bool, StoreError> {
        let mut is_any_new = false;
        for conflict in std::mem::take(&mut group.conflicts).into_values().flatten() {
            let Ok(record) = conflict.record() else { continue };
            if self.eraser.covers(&RecordId::value(conflict.key.clone()), &conflict.lost.head()) {
                continue;
            }
            let key = record.encode();
            let existing = match group.take_current(&key) {
                Err(error) if error.is_damage() => continue,
                existing => existing?,
            };
            // Each conflict is counted on the node that accepted the loser, whichever node recorded it first.
            let is_counted =
                existing.as_ref().is_some_and(|found| found.head.origin == self.origin);
            if conflict.lost.origin.node == self.origin.node && !is_counted {
                group.outcome.conflicts.push(conflict.reason);
            }
            let current = existing.unwrap_or_else(|| {
                // Not by the wall clock, which may be too far ahead: clients' writes are refused then, this is not.
                let timestamp = self.clock.tick(UnixMillis(0), None);
                let version = conflict.version(timestamp, self.origin, self.format);
                let written = self.stage_version(group, &record, &key, &version, None);
                self.list_accepted(group, &key, &written, Arrival::Local);
                is_any_new = true;
                written
            });
            group.overlay.insert(key, Some(current));
        }
        Ok(is_any_new)
    }
}
