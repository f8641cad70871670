//! What a node knows about itself: the rows of [`Column::Local`].

pub mod backup;
pub mod cluster;
pub mod kept;
mod log_floor;
mod reset;
pub mod start_over;

use std::path::Path;

use kvs_core::digest::DigestKey;
use kvs_core::retention::Retentions;
use kvs_core::seen::{Interval, Seen};
use kvs_core::timekeeper::SavedTime;
use kvs_core::{Format, NodeId, Origin, Timestamp, UnixMillis};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

pub use self::log_floor::LogFloor;
pub use self::reset::{reset_if_scheduled, schedule_reset_to_join};
use crate::store::rows::{self, local};
use crate::store::{Batch, Column, Flush, OpenError, OwnedRow, Read, Store, StoreError};

/// Values of [`local::MODE`].
const READ_ONLY: &[u8] = b"read_only";
const READ_WRITE: &[u8] = b"normal";

/// Earlier epochs of the log that are remembered. Positions of older ones are invalid.
const MAX_PAST_LOG_EPOCHS: usize = 64;

/// A node's identity, created at its first start.
#[derive(Clone, Debug)]
pub struct Identity {
    pub node: NodeId,
    /// When it first started.
    pub first_started: UnixMillis,
    /// The key of the digest tree. All nodes of a cluster have the same.
    pub digest_key: DigestKey,
    /// `None` before it is a member of a cluster.
    pub cluster: Option<Uuid>,
}

/// What a node without data takes over when it becomes a member of a cluster.
#[derive(Clone, Debug)]
pub struct InitialState {
    pub identity: Identity,
    /// The node assigns only later timestamps.
    pub clock: Timestamp,
    /// Up to which the cluster purged tombstones.
    pub purge_horizon: Timestamp,
    /// The format that the cluster writes versions in.
    pub format: Format,
}

impl Identity {
    /// The origin of the versions that this node writes.
    pub const fn origin(&self) -> Origin {
        Origin { node: self.node, first_started: self.first_started }
    }
}

/// Names for positions in [`Column::Log`]. A crash can lose the last commits, and so can a disk that is set back to an
/// earlier copy, even after a clean stop. Their positions are then assigned again, so the log gets a new name at each start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEpochs {
    pub current: u64,
    /// Earlier names, newest first, each with its last position that survived.
    past: Vec<(u64, u64)>,
    /// Whether the last run saved what it accepted in [`local::ACCEPTED`]. Releases that do not drop this field.
    #[serde(default)]
    saves_accepted: bool,
}

impl LogEpochs {
    /// Where a reader continues that has read up to `position` of `log_epoch`. `None` if that one is unknown.
    pub fn resume(&self, log_epoch: u64, position: u64) -> Option<u64> {
        if log_epoch == self.current {
            return Some(position);
        }
        let (_, survived) = self.past.iter().find(|(name, _)| *name == log_epoch)?;
        Some(position.min(*survived))
    }

    /// Whether a position is of this log, and no commit up to it was lost in a restart.
    pub fn contains(&self, log_epoch: u64, position: u64) -> bool {
        self.resume(log_epoch, position) == Some(position)
    }

    fn start_new(&mut self, name: u64, survived: u64) {
        self.past.insert(0, (self.current, survived));
        self.past.truncate(MAX_PAST_LOG_EPOCHS);
        self.current = name;
    }
}

/// What a node starts with.
#[derive(Clone, Debug)]
pub struct LocalState {
    pub identity: Identity,
    pub log_epochs: LogEpochs,
    /// Upper bound of all timestamps that were assigned before.
    pub clock_floor: Timestamp,
    /// The timestamp of the last write that the node accepted.
    pub last_accepted: Timestamp,
    /// The sequence of the next commit.
    pub next_sequence: u64,
    /// Up to which tombstones were purged.
    pub purge_horizon: Timestamp,
    /// The format that versions are written in.
    pub format: Format,
    pub retentions: Retentions,
}

/// Written by a clean stop.
#[derive(Serialize, Deserialize)]
struct Clean {
    next_sequence: u64,
    clock: u64,
}

#[derive(Serialize, Deserialize)]
struct IdentityRow {
    node: Uuid,
    joined: u64,
    digest_key: [u8; 32],
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cluster: Option<Uuid>,
}

impl From<&Identity> for IdentityRow {
    fn from(identity: &Identity) -> Self {
        Self {
            node: identity.node.uuid(),
            joined: identity.first_started.0,
            digest_key: *identity.digest_key.bytes(),
            cluster: identity.cluster,
        }
    }
}

impl From<IdentityRow> for Identity {
    fn from(row: IdentityRow) -> Self {
        Self {
            node: NodeId::new(row.node),
            first_started: UnixMillis(row.joined),
            digest_key: DigestKey::new(row.digest_key),
            cluster: row.cluster,
        }
    }
}

/// Reads the state of a store, creates it in a new one, raises an old format, and marks the store as in use.
pub fn open(store: &dyn Store, path: &Path, now: UnixMillis) -> Result<LocalState, OpenError> {
    reset_if_scheduled(store, path)?;
    read_or_create(store, now)
        .map_err(|error| OpenError::Failed { path: path.to_owned(), reason: error.to_string() })
}

/// Refuses the store of a later release.
pub fn check_format(store: &dyn Store, path: &Path) -> Result<(), OpenError> {
    let supported = u64::from(Format::NEWEST.number());
    let failed = |reason| OpenError::Failed { path: path.to_owned(), reason };
    let row = store.get(Column::Local, local::FORMAT).map_err(|error| failed(error.to_string()))?;
    match row.as_deref().map(number) {
        None => Ok(()),
        Some(Some(found)) if found <= supported => Ok(()),
        Some(Some(found)) => Err(OpenError::Newer { path: path.to_owned(), found, supported }),
        Some(None) => Err(failed("its format number is malformed".into())),
    }
}

/// Whether an administrator made the node read-only.
pub fn read_only(store: &dyn Read) -> Result<bool, StoreError> {
    Ok(store.get(Column::Local, local::MODE)?.is_some_and(|mode| mode == READ_ONLY))
}

/// Whether the archives of the audit log have a default limit. Releases before 0.4 promised to keep them.
pub fn limits_audit(store: &dyn Read) -> Result<bool, StoreError> {
    Ok(store.get(Column::Local, local::LIMITS_AUDIT)?.is_some())
}

/// Whether other machines need TLS unless the settings say otherwise. Releases before 0.6 served them plain HTTP.
pub fn requires_tls(store: &dyn Read) -> Result<bool, StoreError> {
    Ok(store.get(Column::Local, local::REQUIRES_TLS)?.is_some())
}

pub fn require_tls(store: &dyn Store) -> Result<(), StoreError> {
    store.write(&Batch::local(local::REQUIRES_TLS, &[1]), Flush::Synced)
}

pub fn read_only_row(read_only: bool) -> OwnedRow {
    let mode = if read_only { READ_ONLY } else { READ_WRITE };
    (local::MODE.to_vec(), mode.to_vec())
}

/// Up to which tombstones were purged.
pub fn purge_horizon(store: &dyn Read) -> Result<Option<Timestamp>, StoreError> {
    Ok(read_number(store, local::PURGE_HORIZON)?.map(Timestamp::from_bits))
}

/// Whether a record that is not purged was deleted or has expired in this time, without its end. In doubt, there is one.
pub fn has_absences(store: &dyn Read, from: Timestamp, until: Timestamp) -> bool {
    let (start, end) = (rows::timed(from, &[]), rows::timed(until, &[]));
    from < until && !matches!(store.scan(Column::ByAbsenceTime, &start, &end).next(), Ok(None))
}

pub fn retentions(store: &dyn Read) -> Result<Retentions, StoreError> {
    Ok(read_json(store, local::RETENTIONS)?.unwrap_or_default())
}

pub fn retentions_row(retentions: &Retentions) -> OwnedRow {
    json_row(local::RETENTIONS.to_vec(), retentions)
}

pub fn saved_time(store: &dyn Read) -> Result<Option<SavedTime>, StoreError> {
    read_json(store, local::TIME)
}

pub fn time_row(saved: &SavedTime) -> OwnedRow {
    json_row(local::TIME.to_vec(), saved)
}

/// An upper bound of all timestamps in the store.
pub fn clock_floor(store: &dyn Read) -> Result<Timestamp, StoreError> {
    Ok(read_number(store, local::CLOCK)?.map_or(Timestamp::MIN, Timestamp::from_bits))
}

pub fn purge_horizon_row(horizon: Timestamp) -> OwnedRow {
    (local::PURGE_HORIZON.to_vec(), horizon.bits().to_be_bytes().to_vec())
}

pub fn format_row(format: Format) -> OwnedRow {
    (local::FORMAT.to_vec(), u64::from(format.number()).to_be_bytes().to_vec())
}

/// The format that versions are written in. A new store begins with the newest, until its node joins a cluster that
/// writes another one.
fn read_format(store: &dyn Read) -> Result<Format, StoreError> {
    let number = read_number(store, local::FORMAT)?.and_then(|number| u8::try_from(number).ok());
    Ok(number.and_then(Format::of).unwrap_or(Format::NEWEST))
}

fn read_or_create(store: &dyn Store, now: UnixMillis) -> Result<LocalState, StoreError> {
    let mut batch = Batch::default();
    let clean: Option<Clean> = read_json(store, local::CLEAN)?;
    // The last commit that reached the disk, whose record may have been purged.
    let logged = last_sequence(store)?.max(LogFloor::read(store)?.sequence);
    let survived =
        logged.max(clean.as_ref().map_or(0, |clean| clean.next_sequence.saturating_sub(1)));
    let floor = clock_floor(store)?;
    // A reset deletes the format, but keeps the clock.
    if floor == Timestamp::MIN && store.get(Column::Local, local::FORMAT)?.is_none() {
        batch.put(Column::Local, local::LIMITS_AUDIT, &[1]);
        batch.put(Column::Local, local::REQUIRES_TLS, &[1]);
    }
    let identity = read_or_create_identity(store, now, &mut batch)?;
    let clock_floor = clean.as_ref().map_or(floor, |clean| Timestamp::from_bits(clean.clock));
    let seen = save_accepted(store, identity.node, clock_floor, &mut batch)?;
    let stored_format = read_format(store)?;
    let state = LocalState {
        last_accepted: seen.last_of(identity.node).unwrap_or(Timestamp::MIN),
        identity,
        log_epochs: next_log_epochs(store, survived)?,
        clock_floor,
        next_sequence: survived + 1,
        purge_horizon: purge_horizon(store)?.unwrap_or(Timestamp::MIN),
        format: stored_format.max(Format::OLDEST_WRITTEN),
        retentions: retentions(store)?,
    };
    let (name, format) = format_row(state.format);
    batch.put(Column::Local, &name, &format);
    put_json(&mut batch, local::LOG_EPOCHS, &state.log_epochs)?;
    batch.delete(Column::Local, local::CLEAN);
    store.write(&batch, Flush::Synced)?;
    if stored_format < state.format {
        let (from, to) = (stored_format.number(), state.format.number());
        tracing::info!(from, to, "the data format of the store was raised");
    }
    Ok(state)
}

/// Marks the store as cleanly stopped. If that fails, the next start is one as after a crash.
pub fn close(store: &dyn Store, next_sequence: u64, clock: Timestamp) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    let clean = Clean { next_sequence, clock: clock.bits() };
    put_json(&mut batch, local::CLEAN, &clean)?;
    store.write(&batch, Flush::Synced)
}

/// The identity of the node that ran on a store. `None` if none did.
pub fn identity(store: &dyn Read) -> Result<Option<Identity>, StoreError> {
    Ok(read_json::<IdentityRow>(store, local::IDENTITY)?.map(Identity::from))
}

fn read_or_create_identity(
    store: &dyn Store,
    now: UnixMillis,
    batch: &mut Batch,
) -> Result<Identity, StoreError> {
    if let Some(known) = identity(store)? {
        return Ok(known);
    }
    let node = NodeId::new(Uuid::new_v4());
    let digest_key = DigestKey::new(rand::random());
    let identity = Identity { node, first_started: now, digest_key, cluster: None };
    put_json(batch, local::IDENTITY, &IdentityRow::from(&identity))?;
    Ok(identity)
}

fn next_log_epochs(store: &dyn Store, survived: u64) -> Result<LogEpochs, StoreError> {
    let known: Option<LogEpochs> = read_json(store, local::LOG_EPOCHS)?;
    let new = || LogEpochs { current: rand::random(), past: Vec::new(), saves_accepted: true };
    let is_new = known.is_none();
    let mut log_epochs = known.unwrap_or_else(new);
    if !is_new {
        log_epochs.start_new(rand::random(), survived);
    }
    log_epochs.saves_accepted = true;
    Ok(log_epochs)
}

/// Adds what the node accepted in the last run to what it has seen. Each run is by itself: the disk may be an earlier
/// copy, and what the node accepted between the two runs is then missing here.
fn save_accepted(
    store: &dyn Store,
    node: NodeId,
    clock_floor: Timestamp,
    batch: &mut Batch,
) -> Result<Seen, StoreError> {
    let accepted = match read_json::<LogEpochs>(store, local::LOG_EPOCHS)? {
        None => None,
        Some(LogEpochs { saves_accepted: true, .. }) => accepted(store)?,
        // The last run was of a release that saved nothing: all that it accepted is here.
        Some(_) => Some(Interval { after: Timestamp::MIN, up_to: clock_floor }),
    };
    let mut seen: Seen = read_json(store, local::SEEN)?.unwrap_or_default();
    if let Some(accepted) = accepted {
        seen.add(node, accepted);
        put_json(batch, local::SEEN, &seen)?;
        batch.delete(Column::Local, local::ACCEPTED);
    }
    Ok(seen)
}

/// What the node has accepted since its start.
pub fn accepted(store: &dyn Read) -> Result<Option<Interval>, StoreError> {
    Ok(store.get(Column::Local, local::ACCEPTED)?.as_deref().and_then(rows::read_accepted))
}

/// The last sequence in [`Column::Log`], 0 if it is empty. Later commits may have been purged.
pub fn last_sequence(store: &dyn Read) -> Result<u64, StoreError> {
    let last = store.last(Column::Log)?;
    Ok(last.and_then(|(row, _)| rows::log_sequence(&row)).unwrap_or(0))
}

fn number(bytes: &[u8]) -> Option<u64> {
    bytes.try_into().ok().map(u64::from_be_bytes)
}

fn read_number(store: &dyn Read, name: &[u8]) -> Result<Option<u64>, StoreError> {
    let Some(bytes) = store.get(Column::Local, name)? else { return Ok(None) };
    number(&bytes).map(Some).ok_or_else(|| malformed(name, "not a number"))
}

fn read_json<T: for<'a> Deserialize<'a>>(
    store: &dyn Read,
    name: &[u8],
) -> Result<Option<T>, StoreError> {
    let Some(bytes) = store.get(Column::Local, name)? else { return Ok(None) };
    serde_json::from_slice(&bytes).map(Some).map_err(|error| malformed(name, &error.to_string()))
}

fn put_json(batch: &mut Batch, name: &[u8], value: &impl Serialize) -> Result<(), StoreError> {
    let bytes = serde_json::to_vec(value).map_err(|error| malformed(name, &error.to_string()))?;
    batch.put(Column::Local, name, &bytes);
    Ok(())
}

fn json_row(name: Vec<u8>, value: &impl Serialize) -> OwnedRow {
    // Structs of numbers, strings and lists always serialize.
    (name, serde_json::to_vec(value).unwrap_or_default())
}

fn malformed(name: &[u8], why: &str) -> StoreError {
    StoreError::Damaged(format!("row {} of local: {why}", name.escape_ascii()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::MemoryStore;

    fn start(store: &MemoryStore) -> LocalState {
        open(store, Path::new("memory"), UnixMillis(7)).unwrap()
    }

    #[test]
    fn the_identity_is_created_once() {
        let store = MemoryStore::default();
        let first = start(&store).identity;
        let again = start(&store).identity;
        assert_eq!((first.node, first.first_started), (again.node, again.first_started));
        assert_eq!(first.digest_key.bytes(), again.digest_key.bytes());
    }

    #[test]
    fn each_start_begins_a_log_epoch_that_continues_what_survived() {
        let store = MemoryStore::default();
        let first = start(&store).log_epochs;
        close(&store, 5, Timestamp::from_bits(9)).unwrap();
        let second = start(&store);
        assert!(second.log_epochs.contains(first.current, 4));
        assert!(!second.log_epochs.contains(first.current, 5), "the disk may be an earlier copy");
        assert_eq!((second.next_sequence, second.clock_floor), (5, Timestamp::from_bits(9)));

        let mut batch = Batch::default();
        batch.put(Column::Log, &rows::log(6), b"");
        store.write(&batch, Flush::Later).unwrap();
        let third = start(&store);
        assert_eq!(third.log_epochs.resume(first.current, 4), Some(4));
        assert_eq!(third.log_epochs.resume(second.log_epochs.current, 99), Some(6));
        assert_eq!(third.log_epochs.resume(first.current ^ 1, 4), None);
        assert_eq!(third.next_sequence, 7);
    }

    #[test]
    fn the_position_of_a_purged_commit_is_not_assigned_again_after_a_crash() {
        let store = MemoryStore::default();
        let (name, floor) = LogFloor { sequence: 8, ..LogFloor::default() }.row();
        let mut batch = Batch::default();
        batch.put(Column::Local, &name, &floor);
        store.write(&batch, Flush::Later).unwrap();
        assert_eq!(start(&store).next_sequence, 9);
    }

    fn store_in_format(number: u64) -> MemoryStore {
        let store = MemoryStore::default();
        start(&store);
        store.write(&Batch::local(local::FORMAT, &number.to_be_bytes()), Flush::Later).unwrap();
        store
    }

    #[test]
    fn a_newer_format_is_refused_with_both_numbers() {
        let error = open(&store_in_format(5), Path::new("memory"), UnixMillis(7)).unwrap_err();
        let error = error.to_string();
        assert!(error.contains("format 5") && error.contains("up to 4"), "{error}");
    }

    #[test]
    fn a_start_raises_an_old_format_to_4_and_the_inspection_of_a_backup_does_not() {
        for old in [Format::One, Format::Two, Format::Three] {
            let store = store_in_format(old.number().into());
            let stored = || backup::inspect(&store).unwrap().format;
            check_format(&store, Path::new("memory")).unwrap();
            assert_eq!(stored(), old);
            assert_eq!((start(&store).format, stored()), (Format::Four, Format::Four));
        }
    }
}
