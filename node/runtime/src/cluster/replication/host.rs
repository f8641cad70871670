//! The store, as the replication engine uses it.

use std::sync::Arc;

use bytes::Bytes;
use kvs_core::codec::{self, LocalFields};
use kvs_core::digest::{DigestKey, Summary, TreePosition, VersionRef};
use kvs_core::engine::{Host, LocalStateUpdate, LogPosition, ScannedPage};
use kvs_core::members::{self, Handover, Member, MemberRecords, NodeRecord};
use kvs_core::reconciliation::{IndexRow, Replica};
use kvs_core::rules::{self, RuleKind};
use kvs_core::seen::Interval;
use kvs_core::seen::Seen;
use kvs_core::wire::{Admission, EncodedVersion, MAX_RECORD_BYTES};
use kvs_core::{
    Body, Command, ContentType, Format, KeyError, Kind, RecordId, Timestamp, UnixMillis, Value,
    Version, VersionId,
};
use kvs_storage::digest::Digest;
use kvs_storage::local::{self, Identity, InitialState, cluster};
use kvs_storage::records;
use kvs_storage::store::{Column, Flush, OwnedRow, Store, StoreError, rows};
use kvs_storage::writer::{SubmitError, Write, WriteResult};
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::EngineSnapshot;
use crate::database::Database;

/// Commits to the store. In a node its writer thread does it, in the simulation the same code without
/// a thread.
pub trait Commit {
    /// Merges versions and writes rows of `local`, in one batch. If it fails, nothing was written, or
    /// the store failed.
    fn merge_blocking(
        &mut self,
        versions: Vec<Write>,
        rows: Vec<OwnedRow>,
        flush: Flush,
    ) -> Result<Vec<WriteResult>, SubmitError>;

    /// Moves the clock to at least `to`, after all writes with earlier timestamps are committed.
    fn raise_clock(&mut self, to: Timestamp) -> Result<Timestamp, SubmitError>;

    /// Puts all commits on disk.
    fn sync(&mut self) -> Result<(), SubmitError>;

    /// See [`Host::purge_limit`].
    fn purge_limit(&self) -> Timestamp {
        Timestamp::MAX
    }

    /// Purges tombstones and expired values from before `horizon`.
    fn purge(&mut self, horizon: Timestamp) -> Result<(), SubmitError>;

    /// Continues in an empty store with another identity.
    fn adopt(&mut self, state: InitialState) -> Result<(), SubmitError>;

    /// The last timestamp given out.
    fn last_timestamp(&self) -> Timestamp;

    /// The position of the last commit.
    fn last_sequence(&self) -> u64;

    /// What the node has accepted from its clients since its start.
    fn accepted(&self) -> Option<Interval>;

    /// The format that versions are written in.
    fn format(&self) -> Format;

    /// The id for a version that the engine writes. The simulation derives it from its seed.
    fn new_version_id(&mut self) -> VersionId {
        VersionId::new(Uuid::new_v4())
    }
}

impl Commit for Arc<Database> {
    fn merge_blocking(
        &mut self,
        versions: Vec<Write>,
        rows: Vec<OwnedRow>,
        flush: Flush,
    ) -> Result<Vec<WriteResult>, SubmitError> {
        self.writer().merge_blocking(versions, rows, flush)
    }

    fn raise_clock(&mut self, to: Timestamp) -> Result<Timestamp, SubmitError> {
        self.writer().raise_clock(to)
    }

    /// On the writer's thread, where a hung disk is noticed.
    fn sync(&mut self) -> Result<(), SubmitError> {
        self.writer().sync_store()
    }

    fn purge_limit(&self) -> Timestamp {
        Database::purge_limit(self)
    }

    fn purge(&mut self, horizon: Timestamp) -> Result<(), SubmitError> {
        // First, so that no client resumes from a position whose deletes are gone.
        self.advance_purge_horizon(horizon);
        self.writer().purge_blocking(horizon).map(drop)
    }

    fn adopt(&mut self, state: InitialState) -> Result<(), SubmitError> {
        self.advance_purge_horizon(state.purge_horizon);
        self.writer().adopt(state)
    }

    fn last_timestamp(&self) -> Timestamp {
        self.writer().last_timestamp()
    }

    fn last_sequence(&self) -> u64 {
        *self.writer().committed().borrow()
    }

    fn accepted(&self) -> Option<Interval> {
        self.recent_writes().interval()
    }

    fn format(&self) -> Format {
        self.writer().format()
    }
}

/// The store of a node, as the engine uses it.
#[derive(Clone, Debug)]
pub struct NodeHost<C> {
    pub store: Arc<dyn Store>,
    pub digest: Arc<Digest>,
    pub commit: C,
    pub identity: Identity,
    /// The cluster that an empty store is initialized for.
    pub cluster: Uuid,
    /// The secret of the digest tree if this node founds the cluster.
    pub founding_key: DigestKey,
    /// The log epoch that positions in this node's log belong to.
    pub log_epoch: u64,
}

impl<C: Commit> Replica for NodeHost<C> {
    type Error = SubmitError;

    fn depth(&self) -> u32 {
        self.digest.depth()
    }

    fn summary(&self, level: u32, index: u64) -> Summary {
        self.digest.summary(level, index)
    }

    fn list(
        &self,
        start: TreePosition,
        end: Option<TreePosition>,
        limit: usize,
    ) -> Result<Vec<IndexRow>, SubmitError> {
        let end = end.map_or(vec![0xff; 9], |end| end.0.to_be_bytes().to_vec());
        let mut index = self.store.scan(Column::DigestIndex, &start.0.to_be_bytes(), &end);
        let mut listed = Vec::new();
        while listed.len() < limit
            && let Some((row_key, value)) = index.next()?
        {
            listed.push(self.index_row(row_key, value)?);
        }
        Ok(listed)
    }
}

impl<C: Commit> Host for NodeHost<C> {
    fn clock(&self) -> Timestamp {
        self.commit.last_timestamp()
    }

    fn advance_clock(&mut self, to: Timestamp) -> Result<Timestamp, SubmitError> {
        self.commit.raise_clock(to)
    }

    fn is_digest_ready(&self) -> bool {
        self.digest.is_ready()
    }

    fn encoded_version(&self, record: &[u8]) -> Result<Option<Bytes>, SubmitError> {
        let Some(value) = self.store.get(Column::Data, record)? else { return Ok(None) };
        Ok(codec::version_in_row_value(&value).map(Bytes::from))
    }

    fn read_page(
        &self,
        from: TreePosition,
        revisions_since: UnixMillis,
        bytes: usize,
    ) -> Result<(Vec<EncodedVersion>, Option<TreePosition>), SubmitError> {
        let mut index = self.store.scan(Column::DigestIndex, &from.0.to_be_bytes(), &[0xff; 9]);
        let mut sent = Vec::new();
        let mut size = 0;
        let mut last = from;
        while let Some((row_key, value)) = index.next()? {
            let IndexRow { position, record, .. } = self.index_row(row_key, value)?;
            // All records at a position are sent together: the next page starts after it.
            if size >= bytes && position > last {
                return Ok((sent, Some(position)));
            }
            last = position;
            if let Some(value) = self.store.get(Column::Data, &record)? {
                size += self.add_record(&record, &value, revisions_since, &mut sent)?;
            }
        }
        Ok((sent, None))
    }

    fn scan_page(
        &self,
        from: &[u8],
        revisions_since: UnixMillis,
        bytes: usize,
    ) -> Result<ScannedPage, SubmitError> {
        let mut sent = Vec::new();
        if from.is_empty() {
            // These come first, or the new node would drop the history of the keys before them.
            let (start, end) = RuleKind::Retention.range();
            let mut rules = self.store.scan(Column::Data, &start, &end);
            while let Some((record, value)) = rules.next()? {
                self.add_record(record, value, revisions_since, &mut sent)?;
            }
        }
        let mut data = self.store.scan(Column::Data, from, &[0xff]);
        let mut size = 0;
        while let Some((record, value)) = data.next()? {
            if size >= bytes {
                return Ok((sent, Some(record.to_vec())));
            }
            size += self.add_record(record, value, revisions_since, &mut sent)?;
        }
        Ok((sent, None))
    }

    fn is_unused(&self) -> bool {
        cluster::is_unused(&*self.store).unwrap_or(false)
    }

    fn members(&self) -> Result<MemberRecords, SubmitError> {
        Ok(stored_members(&*self.store)?)
    }

    fn log_end(&self) -> LogPosition {
        LogPosition { log_epoch: self.log_epoch, position: self.commit.last_sequence() }
    }

    fn accepted(&self) -> Option<Interval> {
        self.commit.accepted()
    }

    fn digest_key(&self) -> [u8; 32] {
        *self.identity.digest_key.bytes()
    }

    fn apply(
        &mut self,
        versions: Vec<(RecordId, Version)>,
        updates: &[LocalStateUpdate<'_>],
    ) -> Result<(), SubmitError> {
        let merge = |(record, version)| Write { record, command: Command::Merge(version) };
        let writes: Vec<Write> = versions.into_iter().map(merge).collect();
        let results = self.commit.merge_blocking(writes, local_rows(updates), Flush::Later)?;
        match results.into_iter().find_map(Result::err) {
            None => Ok(()),
            Some(refused) => Err(StoreError::Damaged(refused.to_string()).into()),
        }
    }

    fn persist(&mut self, updates: &[LocalStateUpdate<'_>]) -> Result<(), SubmitError> {
        if updates.is_empty() {
            return self.commit.sync();
        }
        self.commit.merge_blocking(Vec::new(), local_rows(updates), Flush::Synced).map(drop)
    }

    fn purge_limit(&self) -> Timestamp {
        self.commit.purge_limit()
    }

    fn has_absences(&self, from: Timestamp, until: Timestamp) -> bool {
        local::has_absences(&*self.store, from, until)
    }

    fn purge(&mut self, horizon: Timestamp) -> Result<(), SubmitError> {
        self.commit.purge(horizon)
    }

    fn write_members(
        &mut self,
        members: &[Member],
        nodes: &[NodeRecord],
    ) -> Result<(), SubmitError> {
        // A struct of numbers and strings always serializes.
        let json = |record| serde_json::to_vec(record).unwrap_or_default();
        let nodes = nodes.iter().map(|record| (NodeRecord::record(record.node), json(record)));
        let known = self.members()?;
        let members = members
            .iter()
            .map(|member| (Member::record(member.node), known.to_stored(member, None)));
        self.put_system_records(nodes.chain(members))
    }

    fn write_departure(&mut self, member: &Member, handover: Handover) -> Result<(), SubmitError> {
        let json = self.members()?.to_stored(member, Some(handover));
        self.put_system_records(std::iter::once((Member::record(member.node), json)))
    }

    fn write_receipts(&mut self, members: &[Member], seen: &Seen) -> Result<(), SubmitError> {
        let json = serde_json::to_vec(&seen.shortened()).unwrap_or_default();
        self.put_system_records(members.iter().map(|member| (member.receipt(), json.clone())))
    }

    fn format(&self) -> Format {
        self.commit.format()
    }

    fn raise_format(&mut self, format: Format) -> Result<(), SubmitError> {
        self.put_system_records([(Format::record(), format.to_json())])
    }

    fn initialize(
        &mut self,
        admission: Option<&Admission>,
        format: Format,
        updates: &[LocalStateUpdate<'_>],
    ) -> Result<(), SubmitError> {
        let mut identity = self.identity.clone();
        identity.cluster = Some(self.cluster);
        let (mut clock, mut horizon) = (Timestamp::MIN, Timestamp::MIN);
        let is_empty = self.digest.root().is_some_and(|root| root.count == 0);
        let format =
            if is_empty { format.max(Format::OLDEST_WRITTEN) } else { self.commit.format() };
        if let Some(admission) = admission {
            identity.digest_key = DigestKey::new(admission.digest_key);
            (clock, horizon) = (admission.watermarks.clock, admission.watermarks.purge_horizon);
        } else if is_empty {
            identity.digest_key = self.founding_key.clone();
        }
        let mut rows = local_rows(updates);
        rows.push(cluster::identity_row(&identity));
        rows.push(local::format_row(format));
        // This node never receives the tombstones that its cluster has purged.
        rows.push(local::purge_horizon_row(horizon));
        self.commit.merge_blocking(Vec::new(), rows, Flush::Synced)?;
        self.commit.adopt(InitialState {
            identity: identity.clone(),
            clock,
            purge_horizon: horizon,
            format,
        })?;
        self.identity = identity;
        Ok(())
    }
}

impl NodeHost<Arc<Database>> {
    /// For requests of peers that are served without the engine.
    pub fn for_serving(database: &Arc<Database>, snapshot: &EngineSnapshot) -> Self {
        let digest_key = snapshot.digest_key.clone();
        Self {
            store: database.shared_store(),
            digest: database.shared_digest(),
            commit: database.clone(),
            identity: Identity { digest_key: digest_key.clone(), ..database.identity().clone() },
            // Only the engine's host initializes a store.
            cluster: Uuid::nil(),
            founding_key: digest_key,
            log_epoch: database.log_epoch(),
        }
    }
}

impl<C: Commit> NodeHost<C> {
    /// Writes system records as writes of this node, and syncs them to disk.
    fn put_system_records(
        &mut self,
        records: impl IntoIterator<Item = (Result<RecordId, KeyError>, Vec<u8>)>,
    ) -> Result<(), SubmitError> {
        let mut writes = Vec::new();
        for (record, json) in records {
            let record = record.map_err(|error| StoreError::Failed(error.to_string()))?;
            let value = Value::plain(ContentType::JSON, json.into());
            let command = Command::put(Body::Value(value), self.commit.new_version_id());
            writes.push(Write { record, command });
        }
        self.commit.merge_blocking(writes, Vec::new(), Flush::Synced).map(drop)
    }

    fn index_row(&self, row_key: &[u8], value: &[u8]) -> Result<IndexRow, StoreError> {
        let malformed = || StoreError::Damaged(format!("row {} of hidx", row_key.escape_ascii()));
        let (position, record) = row_key.split_first_chunk().ok_or_else(malformed)?;
        let entry = VersionRef::from_bytes(value).ok_or_else(malformed)?;
        Ok(IndexRow {
            position: TreePosition(u64::from_be_bytes(*position)),
            record: record.to_vec(),
            version: entry,
            hash: self.identity.digest_key.item_hash(record, &entry),
        })
    }

    /// Adds a record's current version, then its revisions: they lose against it, and the receiver
    /// keeps them as revisions too. `value` is its row of [`Column::Data`]. Returns the size of what was added.
    fn add_record(
        &self,
        record: &[u8],
        value: &[u8],
        revisions_since: UnixMillis,
        sent: &mut Vec<EncodedVersion>,
    ) -> Result<usize, StoreError> {
        let (local, head) = rows::read_head(record, value)?;
        let Some(current) = codec::version_in_row_value(value) else { return Ok(0) };
        let room = MAX_RECORD_BYTES.saturating_sub(current.len());
        let older = self.revisions(record, (&local, head.timestamp), revisions_since, room)?;
        let record = Bytes::copy_from_slice(record);
        let before = sent.len();
        let versions = std::iter::once(current.into()).chain(older);
        sent.extend(versions.map(|version| EncodedVersion { record: record.clone(), version }));
        Ok(sent[before..].iter().map(EncodedVersion::size).sum())
    }

    /// The revisions that were replaced `since` that time, as far as they fit into `room` bytes: a record is sent in one
    /// message, whatever its history.
    fn revisions(
        &self,
        record: &[u8],
        (local, mut replaced_at): (&LocalFields, Timestamp),
        since: UnixMillis,
        mut room: usize,
    ) -> Result<Vec<Bytes>, StoreError> {
        let (Ok(record), Some(last_listed)) = (RecordId::decode(record), local.revisions.last())
        else {
            return Ok(Vec::new());
        };
        if replaced_at.millis() < since {
            return Ok(Vec::new());
        }
        // Unlisted metadata may be from before a purge, and its fields would be merged into the current version.
        let oldest = if record.kind == Kind::Meta { last_listed.timestamp } else { Timestamp::MIN };
        let end = rows::revisions_up_to(&record, oldest.before());
        let mut revisions =
            self.store.scan(Column::Revisions, &rows::revisions_of(&record).0, &end);
        let mut found = Vec::new();
        while replaced_at.millis() >= since
            && let Some((row_key, value)) = revisions.next()?
        {
            replaced_at = rows::read_revision_key(row_key)?.1.timestamp;
            let Some(left) = room.checked_sub(row_key.len() + value.len()) else { break };
            room = left;
            found.push(Bytes::copy_from_slice(value.get(1..).unwrap_or_default()));
        }
        Ok(found)
    }
}

/// Every member there ever was, from the records in a store.
pub fn stored_members(store: &dyn Store) -> Result<MemberRecords, StoreError> {
    let nodes = stored_records(store, members::NODES_PREFIX)?;
    Ok(MemberRecords::from_stored(stored_records(store, members::PREFIX)?, nodes))
}

/// The system records below a prefix, without malformed ones.
fn stored_records<T: DeserializeOwned>(
    store: &dyn Store,
    prefix: &str,
) -> Result<Vec<T>, StoreError> {
    let versions = records::versions_in(store, rows::system_range(prefix)?)?;
    Ok(versions.iter().filter_map(|(_, version)| rules::parse(version)).collect())
}

fn local_rows(updates: &[LocalStateUpdate<'_>]) -> Vec<OwnedRow> {
    let row = |update: &LocalStateUpdate<'_>| match update {
        LocalStateUpdate::LogPosition(node, position) => cluster::log_position_row(*node, position),
        LocalStateUpdate::LogInterval(node, interval) => cluster::log_interval_row(*node, interval),
        LocalStateUpdate::Watermarks(saved) => cluster::watermarks_row(saved),
        LocalStateUpdate::Bootstrap(bootstrap) => cluster::bootstrap_row(*bootstrap),
        LocalStateUpdate::Seen(seen) => cluster::seen_row(seen),
    };
    updates.iter().map(row).collect()
}
