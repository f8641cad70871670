//! The columns, and the format of their rows. Integers in keys are big-endian, so that keys sort by them.

use kvs_core::codec::{self, DecodeError, LocalFields, RevisionId};
use kvs_core::digest::{TreePosition, VersionRef};
use kvs_core::seen::Interval;
use kvs_core::{Head, Key, Kind, Prefix, RecordId, Superseded, Timestamp, Version, VersionId};

use super::{Batch, StoreError};

/// A column family of the store, with its rows as key → value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Column {
    /// Record → its current version.
    Data,
    /// Local commit sequence → record.
    Log,
    /// Timestamp of the current version, record → nothing.
    ByTime,
    /// Time from which the record is absent, record → nothing. That is its deletion, or its expiry, which may be in the
    /// future. Expiry itself writes nothing: an expired value serves as its own tombstone.
    ByAbsenceTime,
    /// Record, inverted timestamp, version id → an older version, and why it was superseded.
    Revisions,
    /// Position in the digest tree, record → timestamp and id of the current version.
    DigestIndex,
    /// Sequence → an entry of the tamper-evident log.
    Audit,
    /// Name → state of this node, see [`local`].
    Local,
}

impl Column {
    pub const ALL: [Self; 8] = [
        Self::Data,
        Self::Log,
        Self::ByTime,
        Self::ByAbsenceTime,
        Self::Revisions,
        Self::DigestIndex,
        Self::Audit,
        Self::Local,
    ];

    /// The name on disk.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::Log => "log",
            Self::ByTime => "by_time",
            Self::ByAbsenceTime => "dies",
            Self::Revisions => "revisions",
            Self::DigestIndex => "hidx",
            Self::Audit => "audit",
            Self::Local => "local",
        }
    }

    /// Whether each key is written once and then deleted, never overwritten. RocksDB then drops both entries as soon
    /// as a compaction sees them (`SingleDelete`).
    pub const fn is_written_once(self) -> bool {
        matches!(self, Self::Log | Self::ByTime | Self::ByAbsenceTime)
    }

    /// Whether its rows are short and only refer to records.
    pub const fn is_index(self) -> bool {
        matches!(self, Self::Log | Self::ByTime | Self::ByAbsenceTime | Self::DigestIndex)
    }

    /// Whether rows are looked up by key, so that a Bloom filter helps.
    pub const fn has_lookups(self) -> bool {
        matches!(self, Self::Data | Self::Revisions)
    }
}

/// Reads a key of [`Column::Data`].
pub fn record_of(row_key: &[u8]) -> Result<RecordId, StoreError> {
    record_reusing(row_key, None)
}

/// The same into the memory of a key that is no longer needed.
pub fn record_reusing(row_key: &[u8], spare: Option<Key>) -> Result<RecordId, StoreError> {
    RecordId::decode_reusing(row_key, spare)
        .map_err(|_key| damaged(Column::Data, row_key, DecodeError::Field("the key")))
}

/// Decodes a row of [`Column::Data`].
pub fn decode(row_key: &[u8], value: Vec<u8>) -> Result<(LocalFields, Version), StoreError> {
    codec::decode_row_value(&value.into()).map_err(|error| damaged(Column::Data, row_key, error))
}

/// Decodes a row of [`Column::Data`] without its body.
pub fn read_head(row_key: &[u8], value: &[u8]) -> Result<(LocalFields, Head), StoreError> {
    codec::decode_row_head(value).map_err(|error| damaged(Column::Data, row_key, error))
}

/// The range of [`Column::Data`] with the system records below `folder`.
pub fn system_range(folder: &str) -> Result<(Vec<u8>, Vec<u8>), StoreError> {
    let folder = Key::system(folder).map_err(|error| StoreError::Failed(error.to_string()))?;
    Ok(Prefix::Under(folder).range(Kind::Value))
}

/// Key in [`Column::Log`].
pub fn log(sequence: u64) -> [u8; 8] {
    sequence.to_be_bytes()
}

/// The sequence in a key of [`Column::Log`].
pub fn log_sequence(row_key: &[u8]) -> Option<u64> {
    row_key.try_into().ok().map(u64::from_be_bytes)
}

/// Key in [`Column::ByTime`] or [`Column::ByAbsenceTime`].
pub fn timed(timestamp: Timestamp, record: &[u8]) -> Vec<u8> {
    [&time(timestamp), record].concat()
}

const fn time(timestamp: Timestamp) -> [u8; 8] {
    timestamp.bits().to_be_bytes()
}

/// Reads a key of [`Column::ByTime`] or [`Column::ByAbsenceTime`].
pub fn read_timed(column: Column, row_key: &[u8]) -> Result<(Timestamp, RecordId), StoreError> {
    let malformed = || damaged(column, row_key, DecodeError::Field("the key"));
    let (timestamp, record) = row_key.split_first_chunk().ok_or_else(malformed)?;
    let record = RecordId::decode(record).map_err(|_key| malformed())?;
    Ok((Timestamp::from_bits(u64::from_be_bytes(*timestamp)), record))
}

/// Key in [`Column::DigestIndex`].
pub fn digest_index(position: TreePosition, record: &[u8]) -> Vec<u8> {
    [&position.0.to_be_bytes(), record].concat()
}

/// Adds or overwrites a record's row in [`Column::DigestIndex`].
pub(crate) fn put_digest_index(
    batch: &mut Batch,
    position: TreePosition,
    record: &[u8],
    version: VersionRef,
) {
    let key = [&position.0.to_be_bytes(), record];
    batch.put_parts(Column::DigestIndex, &key, &[&version.to_bytes()]);
}

/// Where the rows of [`Column::Revisions`] begin that belong to a position in [`Column::Data`] among records of `kind`.
///
/// Those of values lack the byte of their kind, as in earlier releases. Those of metadata sort before them, since no key
/// begins with a control character.
pub fn revisions_from(kind: Kind, position: &[u8]) -> &[u8] {
    match (kind, position) {
        (Kind::Meta, _) => position.min(&[Kind::Meta as u8 + 1]),
        (Kind::Value, [first, key @ ..]) if *first == kind as u8 => key.max(b" "),
        (Kind::Value, _) => &[u8::MAX],
    }
}

/// The half-open range of a record's rows in [`Column::Revisions`].
pub fn revisions_of(record: &RecordId) -> (Vec<u8>, Vec<u8>) {
    let start = revisions_from(record.kind, &record.encode()).to_vec();
    (start.clone(), after_record(start))
}

/// The position after an encoded record, and after all rows that begin with it.
pub fn after_record(mut record: Vec<u8>) -> Vec<u8> {
    // Keys end in a NUL; 0x01 in its place sorts after every timestamp.
    if let Some(last) = record.last_mut() {
        *last = 1;
    }
    record
}

/// Key in [`Column::Revisions`]. The newest version sorts first.
pub fn revision(record: &RecordId, timestamp: Timestamp, uuid: VersionId) -> Vec<u8> {
    let id = RevisionId { timestamp, uuid };
    [revisions_from(record.kind, &record.encode()), &revision_suffix(id)].concat()
}

/// What follows the record in a key of [`Column::Revisions`].
fn revision_suffix(id: RevisionId) -> [u8; 24] {
    let mut suffix = [0; 24];
    suffix[..8].copy_from_slice(&(!id.timestamp.bits()).to_be_bytes());
    suffix[8..].copy_from_slice(id.uuid.as_bytes());
    suffix
}

/// Where the revisions of a record begin that are no later than `timestamp`.
pub fn revisions_up_to(record: &RecordId, timestamp: Timestamp) -> Vec<u8> {
    revision(record, timestamp, VersionId::from_bytes([0; 16]))
}

/// Reads a key of [`Column::Revisions`]: the encoded record, and the version.
pub fn read_revision_key(row_key: &[u8]) -> Result<(Vec<u8>, RevisionId), StoreError> {
    let malformed = || damaged(Column::Revisions, row_key, DecodeError::Field("the key"));
    let (rest, uuid) = row_key.split_last_chunk().ok_or_else(malformed)?;
    let (record, time) = rest.split_last_chunk().ok_or_else(malformed)?;
    let timestamp = Timestamp::from_bits(!u64::from_be_bytes(*time));
    let kind: &[u8] =
        if record.starts_with(&[Kind::Meta as u8]) { &[] } else { &[Kind::Value as u8] };
    Ok(([kind, record].concat(), RevisionId { timestamp, uuid: VersionId::from_bytes(*uuid) }))
}

/// Adds a row to [`Column::Revisions`]. Its value is the reason, then the encoded version, which comes in two parts.
pub(crate) fn put_revision(
    batch: &mut Batch,
    (kind, record): (Kind, &[u8]),
    id: RevisionId,
    reason: Superseded,
    [start, rest]: [&[u8]; 2],
) {
    let reason = match reason {
        Superseded::Older => 0,
        Superseded::YoungerOrigin => 1,
        Superseded::Uuid => 2,
    };
    let key = [revisions_from(kind, record), &revision_suffix(id)];
    batch.put_parts(Column::Revisions, &key, &[&[reason], start, rest]);
}

/// Deletes what [`put_revision`] added.
pub(crate) fn delete_revision(batch: &mut Batch, (kind, record): (Kind, &[u8]), id: RevisionId) {
    batch.delete_parts(Column::Revisions, &[revisions_from(kind, record), &revision_suffix(id)]);
}

/// Reads a row of [`Column::Revisions`].
pub fn read_revision(row_key: &[u8], value: Vec<u8>) -> Result<(Superseded, Version), StoreError> {
    let name = |error| damaged(Column::Revisions, row_key, error);
    let reason = match value.first() {
        Some(0) => Superseded::Older,
        Some(1) => Superseded::YoungerOrigin,
        Some(2) => Superseded::Uuid,
        _ => return Err(name(DecodeError::Field("the reason"))),
    };
    let version = codec::decode(&bytes::Bytes::from(value).slice(1..)).map_err(name)?;
    Ok((reason, version))
}

/// Adds the index rows of a record's current version. The one in [`Column::DigestIndex`] is not among them: its key is
/// the same for all versions, so that the next one overwrites it.
pub(crate) fn put_index(batch: &mut Batch, record: &[u8], head: &Head, sequence: u64) {
    batch.put(Column::Log, &log(sequence), record);
    batch.put_parts(Column::ByTime, &[&time(head.timestamp), record], &[]);
    for timestamp in absence_times(head) {
        batch.put_parts(Column::ByAbsenceTime, &[&time(timestamp), record], &[]);
    }
}

/// Deletes what [`put_index`] added.
pub(crate) fn delete_index(batch: &mut Batch, record: &[u8], head: &Head, sequence: u64) {
    batch.delete(Column::Log, &log(sequence));
    batch.delete_parts(Column::ByTime, &[&time(head.timestamp), record]);
    for timestamp in absence_times(head) {
        batch.delete_parts(Column::ByAbsenceTime, &[&time(timestamp), record]);
    }
}

/// Watchers need the time of an expiry, but no version can be purged before its timestamp. So it may have two rows.
fn absence_times(head: &Head) -> impl Iterator<Item = Timestamp> {
    head.absent_from().into_iter().chain(head.early_expiry())
}

/// Value of [`local::ACCEPTED`].
pub fn accepted(interval: Interval) -> [u8; 16] {
    (u128::from(interval.after.bits()) << 64 | u128::from(interval.up_to.bits())).to_be_bytes()
}

/// Reads a value of [`local::ACCEPTED`].
pub fn read_accepted(value: &[u8]) -> Option<Interval> {
    let (after, up_to) = value.split_first_chunk()?;
    let timestamp = |bytes| Timestamp::from_bits(u64::from_be_bytes(bytes));
    Some(Interval { after: timestamp(*after), up_to: timestamp(up_to.try_into().ok()?) })
}

/// The error for a row that cannot be decoded.
pub fn damaged(column: Column, row_key: &[u8], source: DecodeError) -> StoreError {
    StoreError::Row { column: column.name(), row: row_key.escape_ascii().to_string(), source }
}

/// Keys in [`Column::Local`]. The tamper-evident log has more, in `audit_log/layout.rs`.
pub mod local {
    /// Number of the format that versions are written in.
    pub const FORMAT: &[u8] = b"format";
    /// The node's id, when it first started, and the key of its digest tree.
    pub const IDENTITY: &[u8] = b"identity";
    /// Upper bound of all timestamps that the node assigned.
    pub const CLOCK: &[u8] = b"clock";
    /// What the node has learned about its wall clock.
    pub const TIME: &[u8] = b"time";
    /// Timestamps of the first and last version that the node accepted since its start.
    pub const ACCEPTED: &[u8] = b"accepted";
    /// What the node has seen of each node's writes.
    pub const SEEN: &[u8] = b"seen";
    /// The epochs of the log, which name positions in [`super::Column::Log`].
    pub const LOG_EPOCHS: &[u8] = b"incarnations";
    /// Which changes the log no longer has.
    pub const LOG_FLOOR: &[u8] = b"log_floor";
    /// Exists from a clean stop until the next start.
    pub const CLEAN: &[u8] = b"clean";
    /// Tombstones up to this timestamp were purged.
    pub const PURGE_HORIZON: &[u8] = b"horizon";
    /// Which prefixes keep every version, and since when they do on this node.
    pub const RETENTIONS: &[u8] = b"retentions";
    /// How far this node is in sync with the other members.
    pub const WATERMARKS: &[u8] = b"agreement";
    /// How much of its cluster's data a new node has copied.
    pub const BOOTSTRAP: &[u8] = b"bootstrap";
    /// Number of starts, by which the failure detector distinguishes them.
    pub const STARTS: &[u8] = b"starts";
    /// The decision to start over, until the store is kept.
    pub const START_OVER: &[u8] = b"start_over";
    /// What an empty node remembers of the time before it started over.
    pub const REJOINING: &[u8] = b"rejoining";
    /// Followed by a record: a revocation of the store that the node gave up, until it is written again.
    pub const REVOCATION: &[u8] = b"revocation/";
    /// Exists in stores that were created with a default limit for the archives of the audit log.
    pub const LIMITS_AUDIT: &[u8] = b"limits_audit";
    /// Exists unless the node has served plain HTTP to other machines ever since a release before 0.6.
    pub const REQUIRES_TLS: &[u8] = b"requires_tls";
    /// Exists from a restore that is to revoke all tokens until the node has done so.
    pub const REVOKE_TOKENS: &[u8] = b"revoke_tokens";
    /// Which backups the node has made by itself, and what the store had at its last one.
    pub const DAILY_BACKUPS: &[u8] = b"daily_backups";
    /// Where this node and its peers were last.
    pub const ADDRESSES: &[u8] = b"addresses";
    /// Exists from the request to delete all data until that is done.
    pub const RESET: &[u8] = b"emptying";
    /// Exists if this node may send the cluster file to others on this machine.
    pub const MAY_SHARE_CLUSTER_FILE: &[u8] = b"made_file";
    /// Whether an administrator made the node read-only.
    pub const MODE: &[u8] = b"mode";
    /// Followed by a node's id: how far this node read that node's log.
    pub const CURSOR: &[u8] = b"cursor/";
    /// Followed by a node's id: the last writes in that node's log that arrived without a gap.
    pub const INTERVAL: &[u8] = b"interval/";
    /// Followed by a node's id: the timestamp of its latest write that was received, whatever is missing before it.
    pub const LATEST: &[u8] = b"latest/";
}
