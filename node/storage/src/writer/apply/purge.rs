//! Purges deleted and expired records once every member has seen their end.
//!
//! How a deleted or expired key disappears from disk:
//!
//! 1. A delete writes a tombstone; a value with a time to live has the time of its expiry. From that time on, reads do
//!    not find the key. Its row in [`Column::ByAbsenceTime`] has the same time.
//! 2. In syncs, nodes agree up to where every member has everything. `tombstone_retention` before that is the
//!    purge horizon (`node/core/src/watermarks.rs`). A node without a cluster only waits for `tombstone_retention`
//!    (`purge_without_cluster` in `database/tasks.rs`).
//! 3. When the horizon rises, the replication engine (`purge` in `node/core/src/engine.rs`) has the writer's thread
//!    call [`Applier::purge`], which deletes all rows of the records before it. A prefix with a retention period
//!    keeps their history until that ends (`retention.rs`).
//! 4. RocksDB frees their space when it next compacts these files. If that is much space, or the disk is nearly full, the
//!    node has it do that at once (`reclaim_space` in `database/tasks.rs`).

use kvs_core::Timestamp;

use super::{Applier, Group, Outcome};
use crate::local::LogFloor;
use crate::store::{Batch, Column, Flush, Store, StoreError, rows};

/// The result of one step.
#[derive(Debug)]
pub struct Purged {
    pub outcome: Outcome,
    /// Where the next step begins. `None` after the last one.
    pub next: Option<Vec<u8>>,
}

impl Applier {
    /// Purges records that were deleted or expired before `horizon`, which every member of the cluster has passed.
    /// Looks at up to `limit` rows of [`Column::ByAbsenceTime`] from `from` on, and at fewer if their values are large.
    ///
    /// The same batch saves the horizon and the [`LogFloor`], so that readers of changes learn that they have missed
    /// deletes. Damaged records are logged and kept.
    pub fn purge(
        &mut self,
        store: &dyn Store,
        horizon: Timestamp,
        from: &[u8],
        limit: usize,
    ) -> Result<Purged, StoreError> {
        let mut group = self.group(store, horizon.millis(), Batch::default());
        if horizon > self.purge_horizon {
            let bits = horizon.bits().to_be_bytes();
            group.batch.put(Column::Local, rows::local::PURGE_HORIZON, &bits);
        }
        let mut floor = LogFloor::read(store)?;
        let earlier_floor = floor;
        let mut found = 0;
        let mut last = None;
        let mut expired = store.scan(Column::ByAbsenceTime, from, &horizon.bits().to_be_bytes());
        while found < limit
            && !group.is_full()
            && let Some((row_key, _)) = expired.next()?
        {
            match self.purge_record(&mut group, row_key, &mut floor) {
                Err(error) if error.is_damage() => {
                    tracing::error!(%error, "a deleted or expired record is damaged, and is not purged");
                }
                purged => purged?,
            }
            found += 1;
            last = Some(row_key.to_vec());
        }
        drop(expired);
        if floor != earlier_floor {
            let (name, value) = floor.row();
            group.batch.put(Column::Local, &name, &value);
        }
        let next = last.filter(|_| found == limit || group.is_full()).map(|mut row_key| {
            row_key.push(0);
            row_key
        });
        let outcome = self.commit(store, group, Flush::Later)?;
        self.purge_horizon = self.purge_horizon.max(horizon);
        self.eraser.purge(horizon);
        Ok(Purged { outcome, next })
    }

    /// Purges the record of a row of [`Column::ByAbsenceTime`], if that row is still valid.
    fn purge_record(
        &self,
        group: &mut Group<'_>,
        row_key: &[u8],
        floor: &mut LogFloor,
    ) -> Result<(), StoreError> {
        let (timestamp, record) = rows::read_timed(Column::ByAbsenceTime, row_key)?;
        let key = record.encode();
        let Some(current) = group.take_current(&key)? else { return Ok(()) };
        if current.head.absent_from() != Some(timestamp) {
            if current.head.early_expiry() == Some(timestamp) {
                group.batch.delete(Column::ByAbsenceTime, row_key);
                floor.raise(0, timestamp);
            } else {
                tracing::error!("the index by absence time has a wrong row; its record is kept");
            }
            group.overlay.insert(key, Some(current));
            return Ok(());
        }
        self.purge_history(group, &record, &current)?;
        floor.raise(current.local_fields.sequence, timestamp);
        rows::delete_index(&mut group.batch, &key, &current.head, current.local_fields.sequence);
        let item = self.digest_item(&key, &current.head);
        group.batch.delete(Column::DigestIndex, &rows::digest_index(item.position, &key));
        group.batch.delete(Column::Data, &key);
        group.batch.note_obsolete(current.value.len());
        group.outcome.removed.push(item);
        group.overlay.insert(key, None);
        Ok(())
    }
}
