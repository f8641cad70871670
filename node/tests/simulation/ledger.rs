//! Every acknowledged write, and whether the nodes still have it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kvs_core::codec;
use kvs_core::{Head, Rank, RecordId, Timestamp, VersionId};
use kvs_storage::{
    local::{self, cluster},
    store::{Column, Read},
};

use crate::disk::Disk;

#[derive(Default)]
pub(crate) struct Ledger {
    acknowledged: BTreeMap<Vec<u8>, Vec<Head>>,
    /// Versions that may be missing: they are in a store that a node kept, or lost with a disk.
    excused: BTreeSet<VersionId>,
}

impl Ledger {
    /// Records the write that a node has just acknowledged.
    pub(crate) fn record(&mut self, record: &RecordId, store: &dyn Read) {
        let row = record.encode();
        let head = head(store, &row).unwrap();
        self.acknowledged.entry(row).or_default().push(head);
    }

    /// Whether a store has a version of a record that a client wrote.
    pub(crate) fn has_write_in(&self, store: &dyn Read) -> bool {
        self.acknowledged.keys().any(|row| head(store, row).is_some())
    }

    /// Excuses what a person can merge from a store that is kept: everything written after `replicated_up_to`.
    /// A half that forgot the other one may have purged tombstones since: these deletes are lost too.
    pub(crate) fn keep(
        &mut self,
        store: &dyn Read,
        replicated_up_to: Timestamp,
        purge_horizon: Timestamp,
    ) {
        let mut data = store.scan(Column::Data, &[], &[0xff]);
        while let Some((_, value)) = data.next().unwrap() {
            let (_, head) = codec::decode_row_head(value).unwrap();
            if head.timestamp > replicated_up_to {
                self.excused.insert(head.uuid);
            }
        }
        for (row, heads) in &self.acknowledged {
            let is_purged = |one: &&Head| one.absent_from().is_some_and(|end| end < purge_horizon);
            let lost =
                heads.iter().filter(|one| one.timestamp > replicated_up_to).filter(is_purged);
            if head(store, row).is_none() {
                self.excused.extend(lost.map(|one| one.uuid));
            }
        }
    }

    /// Excuses what was only on a lost disk.
    pub(crate) fn write_off(&mut self, lost: &Disk, others: &[Arc<Disk>]) {
        let mut data = lost.scan(Column::Data, &[], &[0xff]);
        while let Some((row, value)) = data.next().unwrap() {
            let (_, head) = codec::decode_row_head(value).unwrap();
            if !others.iter().any(|disk| has(disk, row, &head.rank())) {
                self.excused.insert(head.uuid);
            }
        }
        let purged = purge_horizon(lost);
        let purged_elsewhere = others.iter().map(|disk| purge_horizon(disk)).max();
        for (row, heads) in self.acknowledged.iter().filter(|(row, _)| head(lost, row).is_none()) {
            let only_here = |one: &&Head| {
                one.absent_from().is_some_and(|end| end < purged && Some(end) >= purged_elsewhere)
                    && !others.iter().any(|disk| has(disk, row, &one.rank()))
            };
            self.excused.extend(heads.iter().filter(only_here).map(|one| one.uuid));
        }
    }

    /// Whether a node may have purged what replaced `known`, or lost `known` with a disk.
    pub(crate) fn may_be_gone(&self, row: &[u8], known: &Head, purge_horizon: Timestamp) -> bool {
        let replaced_by = |head: &&Head| head.rank() >= known.rank();
        let is_purged = |head: &Head| head.absent_from().is_some_and(|end| end < purge_horizon);
        self.excused.contains(&known.uuid)
            || self.acknowledged[row].iter().filter(replaced_by).any(is_purged)
    }

    /// The last write of a record, unless it is excused.
    pub(crate) fn last_kept(&self, row: &[u8]) -> Option<&Head> {
        self.acknowledged[row].last().filter(|head| !self.excused.contains(&head.uuid))
    }

    /// Every record that was ever written.
    pub(crate) fn records(&self) -> Vec<Vec<u8>> {
        self.acknowledged.keys().cloned().collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.acknowledged.values().map(Vec::len).sum()
    }

    /// Lost writes and returned deletes in the store of a node, once all nodes have converged.
    pub(crate) fn faults(&self, store: &dyn Read, purge_horizon: Timestamp) -> Vec<String> {
        let rows = self.acknowledged.iter();
        rows.filter_map(|(row, heads)| {
            self.fault(row, heads, head(store, row).as_ref(), purge_horizon)
        })
        .collect()
    }

    fn fault(
        &self,
        row: &[u8],
        heads: &[Head],
        found: Option<&Head>,
        purge_horizon: Timestamp,
    ) -> Option<String> {
        let winner = heads.iter().max_by(|left, right| order(&left.rank(), &right.rank()))?;
        let row = row.escape_ascii();
        match found {
            Some(found) if found.rank() == winner.rank() => None,
            // Without the winner, any other version may remain.
            _ if self.excused.contains(&winner.uuid) => None,
            None if winner.absent_from().is_some_and(|end| end < purge_horizon) => None,
            None => Some(format!(
                "{row}: acknowledged {winner:?} is gone (purge horizon {purge_horizon:?})"
            )),
            Some(found) => Some(format!("{row}: acknowledged {winner:?}, found {found:?}")),
        }
    }
}

/// Whether a disk has this version of a record or a later one, synced.
fn has(disk: &Disk, row: &[u8], rank: &Rank) -> bool {
    let value = disk.synced(Column::Data, row);
    value.is_some_and(|value| codec::decode_row_head(&value).unwrap().1.rank() >= *rank)
}

/// The purge horizon of the node of a disk; none before it has the data of its cluster.
fn purge_horizon(disk: &Disk) -> Timestamp {
    let state = cluster::read(disk).unwrap();
    let is_initialized =
        local::identity(disk).unwrap().is_some_and(|identity| identity.cluster.is_some());
    if is_initialized && state.bootstrap.is_none() {
        state.watermarks.purge_horizon
    } else {
        Timestamp::MIN
    }
}

pub(crate) fn head(store: &dyn Read, row: &[u8]) -> Option<Head> {
    let value = store.get(Column::Data, row).unwrap()?;
    Some(codec::decode_row_head(&value).unwrap().1)
}

/// The order in which versions win: timestamp, then the older origin, then uuid.
fn order(left: &Rank, right: &Rank) -> std::cmp::Ordering {
    let older = right.origin_started.cmp(&left.origin_started);
    left.timestamp.cmp(&right.timestamp).then(older).then(left.uuid.cmp(&right.uuid))
}
