//! Repairs a stopped node that wrote versions while its clock was ahead, by giving them the current time. Other nodes
//! refuse versions from the future, so no other node has them yet.

use std::path::Path;
use std::time::Duration;

use kvs_core::codec::{self, LocalFields, RevisionId};
use kvs_core::digest::{DigestKey, VersionRef};
use kvs_core::{Format, HybridClock, NodeId, RecordId, Timestamp, UnixMillis, Version, fields};
use thiserror::Error;

use crate::storage::local::{self, LogFloor, cluster};
use crate::storage::records;
use crate::storage::store::{Batch, Column, Flush, OpenError, Read, Store, StoreError, rows};

/// Records changed in one batch.
const STEP: usize = 1_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Restamped {
    /// Records whose current version got a new timestamp.
    pub own: u64,
    /// Records from the future that other nodes wrote. They are not changed.
    pub foreign: u64,
}

/// Some versions may have a new timestamp already. Trying again is safe.
#[derive(Debug, Error)]
pub enum RestampError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Gives this node's versions from more than `drift` after `now` new timestamps around `now`, in the same order, and
/// sets the node's clock back.
pub fn restamp(
    store: &dyn Store,
    dir: &Path,
    now: UnixMillis,
    drift: Duration,
) -> Result<Restamped, RestampError> {
    let state = local::open(store, dir, now)?;
    let limit = Timestamp::at(UnixMillis(now.after(drift).0 + 1));
    let mut repair = Repair {
        store,
        node: state.identity.node,
        key: state.identity.digest_key.clone(),
        now,
        limit,
        clock: HybridClock::after(latest_before(store, now, limit)?),
        sequence: state.next_sequence,
        format: state.format,
        done: Restamped::default(),
    };
    let mut from = rows::timed(limit, &[]);
    while let Some(next) = repair.step(&from)? {
        from = next;
    }
    let floor = if state.clock_floor < limit { state.clock_floor } else { Timestamp::MIN };
    let clock = repair.clock.last().max(floor);
    lower_watermarks(store, now, limit, clock)?;
    // Readers of changes would prefer the versions from the future to all later ones, so they have to start over.
    let mut log_floor = LogFloor::read(store)?;
    if repair.done.own > 0 {
        log_floor.sequence = repair.sequence - 1;
    }
    log_floor.absent_before = log_floor.absent_before.min(Timestamp::at(now));
    let (name, value) = log_floor.row();
    let mut batch = Batch::default();
    batch.put(Column::Local, &name, &value);
    store.write(&batch, Flush::Synced)?;
    local::close(store, repair.sequence, clock)?;
    Ok(repair.done)
}

/// The latest timestamp between `now` and `limit`, or `now`.
fn latest_before(
    store: &dyn Read,
    now: UnixMillis,
    limit: Timestamp,
) -> Result<Timestamp, StoreError> {
    let mut latest = Timestamp::at(now);
    let mut index = store.scan(Column::ByTime, &rows::timed(latest, &[]), &rows::timed(limit, &[]));
    while let Some((row_key, _)) = index.next()? {
        latest = rows::read_timed(Column::ByTime, row_key)?.0;
    }
    Ok(latest)
}

/// Saves the clock, and lowers all watermarks that are in the future.
fn lower_watermarks(
    store: &dyn Store,
    now: UnixMillis,
    limit: Timestamp,
    clock: Timestamp,
) -> Result<(), StoreError> {
    let lowered =
        |timestamp: Timestamp| if timestamp < limit { timestamp } else { Timestamp::at(now) };
    let mut saved = cluster::read(store)?.watermarks;
    for timestamp in saved.synced_up_to.values_mut() {
        *timestamp = lowered(*timestamp);
    }
    saved.replicated_up_to = lowered(saved.replicated_up_to);
    saved.replicated_everywhere = saved.replicated_everywhere.map(lowered);
    saved.relayed.clear();
    saved.purge_horizon = lowered(saved.purge_horizon);
    let (name, value) = cluster::watermarks_row(&saved);
    let mut batch = Batch::default();
    batch.put(Column::Local, &name, &value);
    batch.put(Column::Local, rows::local::CLOCK, &clock.bits().to_be_bytes());
    if let Some(horizon) = local::purge_horizon(store)? {
        let bits = lowered(horizon).bits();
        batch.put(Column::Local, rows::local::PURGE_HORIZON, &bits.to_be_bytes());
    }
    store.write(&batch, Flush::Synced)
}

struct Repair<'a> {
    store: &'a dyn Store,
    node: NodeId,
    key: DigestKey,
    now: UnixMillis,
    /// Versions from before this are not changed.
    limit: Timestamp,
    clock: HybridClock,
    sequence: u64,
    format: Format,
    done: Restamped,
}

impl Repair<'_> {
    /// Repairs some records from a row of [`Column::ByTime`] on, and returns where the next step begins.
    fn step(&mut self, from: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let mut found = Vec::new();
        let mut index = self.store.scan(Column::ByTime, from, &[0xff; 9]);
        while found.len() < STEP
            && let Some((row_key, _)) = index.next()?
        {
            found.push(row_key.to_vec());
        }
        let Some(last) = found.last().cloned() else { return Ok(None) };
        let mut batch = Batch::default();
        for row_key in &found {
            let (_, record) = rows::read_timed(Column::ByTime, row_key)?;
            self.record(&record, &mut batch)?;
        }
        self.store.write(&batch, Flush::Synced)?;
        Ok(Some([last.as_slice(), &[0]].concat()))
    }

    fn record(&mut self, record: &RecordId, batch: &mut Batch) -> Result<(), StoreError> {
        let row_key = record.encode();
        let Some(value) = self.store.get(Column::Data, &row_key)? else { return Ok(()) };
        let (local_fields, version) = records::decode(&row_key, value)?;
        if version.origin.node != self.node {
            self.done.foreign += 1;
            return Ok(());
        }
        rows::delete_index(batch, &row_key, &version.head(), local_fields.sequence);
        let revisions = self.revisions(record, &local_fields.revisions, batch)?;
        let version = self.restamped(version);
        let local_fields = LocalFields { sequence: self.sequence, revisions };
        self.sequence += 1;
        let head = version.head();
        batch.put(
            Column::Data,
            &row_key,
            &codec::encode_row_value(&local_fields, &version, self.format),
        );
        rows::put_index(batch, &row_key, &head, local_fields.sequence);
        let index = rows::digest_index(self.key.position(&row_key), &row_key);
        batch.put(Column::DigestIndex, &index, &VersionRef::from(&head).to_bytes());
        self.done.own += 1;
        Ok(())
    }

    /// Gives older versions from the future new timestamps. They precede that of the current version.
    fn revisions(
        &mut self,
        record: &RecordId,
        listed: &[RevisionId],
        batch: &mut Batch,
    ) -> Result<Vec<RevisionId>, StoreError> {
        let mut kept: Vec<_> =
            listed.iter().copied().filter(|id| id.timestamp < self.limit).collect();
        // A prefix with a retention period has more revisions than the row lists.
        let end = rows::revisions_up_to(record, self.limit.before());
        let mut stored = self.store.scan(Column::Revisions, &rows::revisions_of(record).0, &end);
        let mut ahead = Vec::new();
        while let Some((row_key, _)) = stored.next()? {
            ahead.push(rows::read_revision_key(row_key)?.1);
        }
        // The new timestamps must be later than all others, which other nodes may have seen as the newest.
        if let Some(latest) = kept.first() {
            self.clock = HybridClock::after(self.clock.last().max(latest.timestamp));
        }
        for id in ahead.into_iter().rev() {
            let row_key = rows::revision(record, id.timestamp, id.uuid);
            let Some(value) = self.store.get(Column::Revisions, &row_key)? else { continue };
            let (reason, version) = rows::read_revision(&row_key, value)?;
            let version = self.restamped(version);
            let encoded = codec::encode(&version, self.format);
            let id = RevisionId { timestamp: version.timestamp, uuid: version.uuid };
            batch.delete(Column::Revisions, &row_key);
            let row_key = rows::revision(record, id.timestamp, id.uuid);
            rows::put_revision(batch, &row_key, reason, [&encoded, &[]]);
            kept.insert(0, id);
        }
        kept.truncate(listed.len());
        Ok(kept)
    }

    /// The same version with the next timestamp of the clock. Its lifetime does not change.
    fn restamped(&mut self, version: Version) -> Version {
        let timestamp = self.clock.tick(self.now, None);
        if version.fields.is_some() {
            return fields::restamped(version, self.limit, timestamp);
        }
        let back = version.timestamp.millis().0.saturating_sub(timestamp.millis().0);
        Version {
            timestamp,
            created_at: version.created_at.min(timestamp.millis()),
            expires_at: version.expires_at.map(|at| at.before(Duration::from_millis(back))),
            ..version
        }
    }
}

#[cfg(test)]
mod tests;
