//! Applies a group of writes to the store. Everything that changes versions goes through here: the writer thread, tests
//! and simulations. Time is an argument, and there are no threads.

mod account_notes;
mod atomic;
mod conflicts;
mod erasure;
mod outcome;
mod parts;
mod purge;
mod retention;
mod revision_list;
mod scrub;
mod staging;

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use foldhash::HashMap;
use kvs_core::account::AccountPath;
use kvs_core::audit::{Event, KeyHasher, Outcome as AuditOutcome, Subject};
use kvs_core::conflict::{self, Conflict};
use kvs_core::decide::{WriteContext, merge_fields};
use kvs_core::digest::DigestKey;
use kvs_core::record_kind::{OnFullDisk, RecordKind, is_status};
use kvs_core::retention::Retentions;
use kvs_core::seen::Interval;
use kvs_core::timekeeper::Now;
use kvs_core::version_vector::VersionVector;
use kvs_core::{
    Absence, Body, BodyKind, Command, Decision, Format, Head, HybridClock, Kind, NodeId, Origin,
    RecordId, Rejection, Timestamp, UnixMillis, Version, decide, format,
};

pub use atomic::{Aborted, MAX_REPLACED_BYTES};
pub use outcome::{AcceptedVersion, Applied, Outcome, Receipt, Write, WriteError, WriteResult};
pub use purge::Purged;
pub use retention::Pruning;
pub use revision_list::RevisionLimits;
pub use scrub::{ScrubPosition, Scrubbed};

use self::erasure::Eraser;
use self::staging::Current;
use crate::audit_log::{Appender, AuditEvent, EntryContent};
use crate::local::{self, InitialState, LocalState};
use crate::quotas::Quotas;
use crate::store::{Batch, Column, DiskSpace, Flush, OwnedRow, Read, Store, StoreError, rows};

/// How far ahead the clock's floor is written, so that not every group has to write it.
const CLOCK_STEP: Duration = Duration::from_secs(1);

/// How a version reached the writer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Arrival {
    /// It is written on this node.
    Local,
    FromPeer,
}

/// The memory of a batch up to this size is kept for the next one.
const KEPT_BATCH_BYTES: usize = 1 << 20;

/// Turns commands into rows.
#[derive(Debug)]
pub struct Applier {
    origin: Origin,
    digest_key: DigestKey,
    key_hasher: KeyHasher,
    revision_limits: RevisionLimits,
    retentions: Arc<Retentions>,
    quotas: Arc<Quotas>,
    eraser: Eraser,
    clock: HybridClock,
    /// The upper bound of all timestamps so far, as it is on disk. After a crash, the clock continues from there.
    clock_floor: Timestamp,
    next_sequence: u64,
    purge_horizon: Timestamp,
    /// The format that versions are written in.
    format: Format,
    /// What this node has accepted since its start.
    accepted: Option<Interval>,
    /// Room for the next accepted versions.
    chunk: BytesMut,
    /// Empty, with the memory of the last batch.
    spare_batch: Batch,
    /// `None` while the tamper-evident log is disabled.
    audit: Option<Appender>,
    describe_terms: DescribeTerms,
}

/// Says how the second version of the terms of an edge or an enrolment differs from the first.
type DescribeTerms = fn(Option<&Version>, &Version) -> Option<String>;

/// A group of writes while it is applied.
struct Group<'a> {
    store: &'a dyn Read,
    now: Now,
    space: DiskSpace,
    batch: Batch,
    /// Current versions as earlier writes of this group left them. The store does not have them yet.
    overlay: HashMap<Vec<u8>, Option<Current>>,
    /// Total size of the stored versions that the group has read.
    loaded_bytes: usize,
    /// Conflicts that have no records yet, by the record that they concern.
    conflicts: BTreeMap<Vec<u8>, Vec<Conflict>>,
    /// The latest timestamp of each origin among the committed versions from peers, for [`local::cluster::latest_writes`].
    latest_writes: BTreeMap<NodeId, Timestamp>,
    outcome: Outcome,
    retentions: Arc<Retentions>,
    audit: Option<Appender>,
    /// The author of the write that is being applied.
    author: Subject,
    /// Whether that write is a step of a rollback.
    is_rollback: bool,
    /// Whether it adds a version to the history that may be there already: one that has lost, or has returned after its purge.
    may_repeat_revisions: bool,
}

impl Applier {
    pub fn new(state: &LocalState, revision_limits: RevisionLimits) -> Self {
        Self {
            origin: state.identity.origin(),
            digest_key: state.identity.digest_key.clone(),
            key_hasher: KeyHasher::new(state.identity.digest_key.bytes()),
            revision_limits,
            retentions: Arc::new(state.retentions.clone()),
            quotas: Arc::default(),
            eraser: Eraser::default(),
            clock: HybridClock::after(state.clock_floor),
            clock_floor: state.clock_floor,
            next_sequence: state.next_sequence,
            purge_horizon: state.purge_horizon,
            format: state.format,
            accepted: None,
            chunk: BytesMut::new(),
            spare_batch: Batch::default(),
            audit: None,
            describe_terms: |_, _| None,
        }
    }

    /// Also writes the tamper-evident log.
    #[must_use]
    pub fn audited(self, audit: Appender, describe_terms: DescribeTerms) -> Self {
        Self { audit: Some(audit), describe_terms, ..self }
    }

    /// Also keeps these quotas and their use up to date.
    #[must_use]
    pub fn with_quotas(self, quotas: Arc<Quotas>) -> Self {
        Self { quotas, ..self }
    }

    /// The sequence of the last commit.
    pub const fn last_sequence(&self) -> u64 {
        self.next_sequence - 1
    }

    /// The last timestamp that was assigned, or the floor that the clock started from.
    pub const fn last_timestamp(&self) -> Timestamp {
        self.clock.last()
    }

    /// The format that versions are written in.
    pub const fn format(&self) -> Format {
        self.format
    }

    /// Records that were deleted or expired before this were purged.
    pub const fn purge_horizon(&self) -> Timestamp {
        self.purge_horizon
    }

    /// Advances the clock to `to` at least, so that all later writes get later timestamps. `now` is the wall clock.
    ///
    /// # Errors
    ///
    /// The clock did not change.
    pub fn raise_clock(
        &mut self,
        store: &dyn Store,
        to: Timestamp,
        now: UnixMillis,
    ) -> Result<Timestamp, StoreError> {
        let raised = HybridClock::after(self.clock.last().max(to));
        let before = std::mem::replace(&mut self.clock, raised);
        let mut batch = Batch::default();
        let floor = self.raised_clock_floor(&mut batch, now);
        if !batch.is_empty()
            && let Err(error) = store.write(&batch, Flush::Later)
        {
            self.clock = before;
            return Err(error);
        }
        self.clock_floor = floor;
        Ok(self.clock.last())
    }

    /// Continues in an empty store as a member of a cluster.
    pub fn adopt(&mut self, state: &InitialState) {
        self.origin = state.identity.origin();
        self.digest_key = state.identity.digest_key.clone();
        self.key_hasher = KeyHasher::new(self.digest_key.bytes());
        self.clock = HybridClock::after(self.clock.last().max(state.clock));
        self.purge_horizon = self.purge_horizon.max(state.purge_horizon);
        self.format = state.format;
    }

    /// Applies the node's own writes, together with rows of [`Column::Local`]. Damage to one record fails
    /// only the writes to it.
    pub fn apply(
        &mut self,
        store: &dyn Store,
        writes: impl IntoIterator<Item = Write>,
        local: &[OwnedRow],
        now: impl Into<Now>,
        flush: Flush,
    ) -> Result<Outcome, StoreError> {
        let writes = &mut writes.into_iter().map(|write| (write, Subject::Node)).peekable();
        let (mut outcome, now) = (Outcome::default(), now.into());
        loop {
            let space = DiskSpace::UNLIMITED;
            outcome.append(self.apply_part(store, space, writes, (local, &[]), now, flush)?);
            if writes.peek().is_none() {
                return Ok(outcome);
            }
        }
    }

    /// Applies the next [part](parts) of the writes as one batch, with further events for the tamper-evident log. Only
    /// the last part writes the local rows, which may say that the writes have arrived. On a full disk, each write of a
    /// client is refused or applied by itself.
    ///
    /// # Errors
    ///
    /// [`StoreError::Full`] also means that there is no space for any of the writes, for a version of a peer, or for
    /// the events. Nothing was written then.
    pub fn apply_part(
        &mut self,
        store: &dyn Store,
        space: DiskSpace,
        writes: &mut Peekable<impl Iterator<Item = (Write, Subject)>>,
        (local_rows, events): (&[OwnedRow], &[AuditEvent]),
        now: impl Into<Now>,
        flush: Flush,
    ) -> Result<Outcome, StoreError> {
        if !events.is_empty() && !space.allows_writes() {
            return Err(space.error());
        }
        let (count, _) = writes.size_hint();
        let batch = std::mem::take(&mut self.spare_batch);
        let mut group = Group { space, ..self.group(store, now, batch) };
        group.overlay.reserve(count);
        for event in events {
            self.log_event(&mut group, event);
        }
        while let Some((write, author)) = writes.next_if(|(write, _)| group.takes(write)) {
            group.author = author;
            let result = self.stage(&mut group, write)?;
            group.outcome.results.push(result);
        }
        if writes.peek().is_none() {
            let results = &group.outcome.results;
            if !results.is_empty() && results.iter().all(|result| *result == Err(WriteError::Full))
            {
                return Err(space.error());
            }
            for (name, value) in local_rows {
                group.batch.put(Column::Local, name, value);
            }
        }
        // The record of a conflict has a timestamp of this node. If a power cut took it, the node could assign that
        // timestamp again, and cursors that include the first record would skip the second.
        let flush = if self.record_conflicts(&mut group)? { Flush::Synced } else { flush };
        let now = group.now;
        let mut outcome = self.commit(store, group, flush)?;
        self.erase_after(store, now, &mut outcome);
        Ok(outcome)
    }

    /// Adds a write to the group. Damage to its record fails only this write.
    fn stage(&mut self, group: &mut Group<'_>, write: Write) -> Result<WriteResult, StoreError> {
        group.is_rollback = write.command.is_rollback();
        match self.write(group, write) {
            Err(error) if error.is_damage() => {
                tracing::error!(%error, "a write failed, because the version that it replaces is damaged");
                Ok(Err(WriteError::Damaged))
            }
            result => result,
        }
    }

    fn group<'a>(&self, store: &'a dyn Read, now: impl Into<Now>, batch: Batch) -> Group<'a> {
        Group {
            store,
            now: now.into(),
            space: DiskSpace::UNLIMITED,
            batch,
            overlay: HashMap::default(),
            loaded_bytes: 0,
            conflicts: BTreeMap::new(),
            latest_writes: BTreeMap::new(),
            outcome: Outcome { accepted_interval: self.accepted, ..Outcome::default() },
            retentions: self.retentions.clone(),
            audit: self.audit.clone(),
            author: Subject::Node,
            is_rollback: false,
            may_repeat_revisions: false,
        }
    }

    /// Writes the group as one batch.
    fn commit(
        &mut self,
        store: &dyn Store,
        mut group: Group<'_>,
        flush: Flush,
    ) -> Result<Outcome, StoreError> {
        if !Arc::ptr_eq(&group.retentions, &self.retentions) {
            let (name, value) = local::retentions_row(&group.retentions);
            group.batch.put(Column::Local, &name, &value);
        }
        if group.batch.is_empty() {
            return Ok(group.outcome);
        }
        let (before, after) = (&self.audit, &group.audit);
        if let Some(audit) = after
            && before.as_ref().map(Appender::size) != Some(audit.size())
        {
            audit.finish(&mut group.batch);
        }
        let clock_floor = self.raised_clock_floor(&mut group.batch, group.now.time);
        let accepted = group.outcome.accepted_interval;
        if let Some(interval) = accepted.filter(|_| accepted != self.accepted) {
            group.batch.put(Column::Local, rows::local::ACCEPTED, &rows::accepted(interval));
        }
        for (&node, &timestamp) in &group.latest_writes {
            local::cluster::raise_latest_write(group.store, &mut group.batch, node, timestamp);
        }
        let Group { batch, outcome, .. } = &group;
        self.quotas.write(store, batch, flush, |row| group.replaced(row), &outcome.committed())?;
        for (key, version) in &group.outcome.system {
            self.quotas.update(key, version);
        }
        self.clock_floor = clock_floor;
        self.accepted = accepted;
        self.audit = group.audit;
        self.retentions = group.retentions;
        if group.batch.bytes() <= KEPT_BATCH_BYTES {
            group.batch.clear();
            self.spare_batch = group.batch;
        }
        Ok(group.outcome)
    }

    fn log_event(&self, group: &mut Group<'_>, event: &AuditEvent) {
        let AuditEvent { event, subject, ref record, outcome } = *event;
        let key = record.as_ref().map(|record| self.key_hasher.hash(record));
        group.log(EntryContent { event, subject, key, outcome });
    }

    /// Logs a committed version if the tamper-evident log is to have it: one that a client wrote here, or a peer's
    /// version of an account.
    fn log_commit(
        &self,
        group: &mut Group<'_>,
        (record, key): (&RecordId, &[u8]),
        arrival: Arrival,
        head: &Head,
    ) {
        if group.audit.is_none() || is_status(&record.key) {
            return;
        }
        let (event, subject) = match (arrival, head.body, record.kind) {
            (Arrival::Local, _, Kind::Meta) => (Event::Metadata(head.uuid), group.author),
            (Arrival::Local, BodyKind::Tombstone, _) => (Event::Delete(head.uuid), group.author),
            (Arrival::Local, ..) => (Event::Write(head.uuid), group.author),
            (Arrival::FromPeer, ..) if AccountPath::parse(&record.key).is_some() => {
                (Event::AccountApplied(head.uuid), Subject::Peer(head.origin.node))
            }
            (Arrival::FromPeer, ..) => return,
        };
        let key = Some(self.key_hasher.hash_encoded(key));
        group.log(EntryContent { event, subject, key, outcome: AuditOutcome::Done });
    }

    /// Returns the clock's floor after `batch` is written: one step ahead of the last timestamp, and at most that far
    /// ahead of the wall clock. Otherwise each crash would advance the clock by a step, and a node that crashes again
    /// and again would reach timestamps that other nodes refuse. A wall clock that is ahead of the last timestamp has
    /// no influence, since it may be wrong.
    fn raised_clock_floor(&self, batch: &mut Batch, now: UnixMillis) -> Timestamp {
        if self.clock.last() <= self.clock_floor {
            return self.clock_floor;
        }
        let last = self.clock.last();
        let floor = last.max(Timestamp::at(last.millis().min(now).after(CLOCK_STEP)));
        batch.put(Column::Local, rows::local::CLOCK, &floor.bits().to_be_bytes());
        floor
    }

    /// Adds a write to the group. After an error, nothing was added.
    fn write(&mut self, group: &mut Group<'_>, write: Write) -> Result<WriteResult, StoreError> {
        let key = write.record.encode();
        let current = group.take_current(&key)?;
        let head = current.as_ref().map(|current| &current.head);
        // The clock itself advances only if the write is committed.
        let mut clock = self.clock.clone();
        let timestamp = clock.tick(group.now.timestamp, head.map(|head| head.timestamp));
        let (known, command) = match write.command {
            Command::WithContext(known, command) => (known, *command),
            command => (VersionVector::new(), command),
        };
        let context = WriteContext {
            now: group.now.time,
            safe_time: group.now.safe,
            timestamp,
            origin: self.origin,
            user: if let Subject::User(user) = group.author { Some(user) } else { None },
            purge_horizon: self.purge_horizon,
            known: &known,
        };
        let absence = head.map_or(Some(Absence::NeverWritten), |head| head.absence(context.now));
        let mut received = None;
        if let Command::Merge(version) = &command {
            received = Some(version.rank());
            if let Some(current) = &current {
                self.note_conflicts(group, (&write.record, &key), current, version);
            }
        }
        let arrival = if received.is_some() { Arrival::FromPeer } else { Arrival::Local };
        debug_assert!(
            received.is_some() || RecordKind::of(&write.record) != RecordKind::Unknown,
            "a new record needs a kind"
        );
        let last_received = received.max(current.as_ref().and_then(|found| found.last_received));
        let decision = decide_on(&write.record, current.as_ref(), command, &context);
        if let Decision::Commit { version, .. } | Decision::Lost { version, .. } = &decision
            && !fits(group.space, &write.record, current.as_ref(), version)
        {
            group.overlay.insert(key, current);
            // A peer sends its versions in order, and repeats them all if one is refused.
            return match arrival {
                Arrival::FromPeer => Err(group.space.error()),
                Arrival::Local => Ok(Err(WriteError::Full)),
            };
        }
        let (result, current) = match decision {
            Decision::Commit { version, superseded } => {
                // Versions of this node have the new timestamp. Those of peers may have an older one.
                self.clock = HybridClock::after(self.clock.last().max(version.timestamp));
                let Version { uuid, timestamp, expires_at, .. } = version;
                let receipt = Receipt { uuid, timestamp, created: absence.is_some(), expires_at };
                group.note_account(&write.record, current.as_ref(), &version, self.describe_terms);
                let replaced = current.zip(superseded);
                let current = self.stage_version(group, &write.record, &key, &version, replaced);
                if version.origin == self.origin {
                    self.list_accepted(group, &key, &current, arrival);
                }
                if arrival == Arrival::FromPeer && !write.record.key.is_system() {
                    let latest =
                        group.latest_writes.entry(version.origin.node).or_insert(timestamp);
                    *latest = timestamp.max(*latest);
                }
                self.log_commit(group, (&write.record, &key), arrival, &current.head);
                self.log_erasure(group, &write.record, &version);
                if conflict::is_record(&write.record) {
                    self.keep_loser(group, &version);
                }
                // The tombstone of a value that reads as expired is only a precaution, and changes no response.
                let is_delete = arrival == Arrival::Local && version.body == Body::Tombstone;
                let result = match absence {
                    Some(absence @ Absence::ExpiredAt(_)) if is_delete => {
                        Err(Rejection::Absent(absence).into())
                    }
                    _ => Ok(Applied::Committed(receipt)),
                };
                (result, Some(current))
            }
            Decision::Lost { version, reason } => {
                let current = current.map(|current| {
                    self.keep_superseded(group, &write.record, &key, current, &version, reason)
                });
                (Ok(Applied::Lost(reason)), current.transpose()?)
            }
            Decision::Known => (Ok(Applied::Known), current),
            Decision::Reject(rejection) => (Err(rejection.into()), current),
        };
        group.overlay.insert(key, current.map(|current| Current { last_received, ..current }));
        Ok(result)
    }

    /// Writes a newer format from now on, if this version is the cluster's decision to do so.
    fn follow_format(&mut self, group: &mut Group<'_>, record: &RecordId, version: &Version) {
        if !record.key.is_system() || record.key.as_str() != format::KEY {
            return;
        }
        let Body::Value(value) = &version.body else { return };
        let Some(raised) = value.bytes().ok().and_then(|json| Format::parse(&json)) else { return };
        if raised > self.format {
            self.format = raised;
            let (name, format) = local::format_row(raised);
            group.batch.put(Column::Local, &name, &format);
        }
    }
}

/// Decodes the current version only if it is merged field by field. If it is damaged, the later version wins as a
/// whole: replication must go on.
fn decide_on(
    record: &RecordId,
    current: Option<&Current>,
    command: Command,
    context: &WriteContext<'_>,
) -> Decision {
    let head = current.map(|current| &current.head);
    let Command::Merge(received) = command else { return decide(head, command, context) };
    let has_fields =
        |current: &&Current| current.head.fields.is_some() || received.fields.is_some();
    match current.filter(has_fields).and_then(Current::version) {
        Some(current) => merge_fields(record, &current, received),
        None => decide(head, Command::Merge(received), context),
    }
}

/// Whether there is space for `version` in place of `current`.
fn fits(space: DiskSpace, record: &RecordId, current: Option<&Current>, version: &Version) -> bool {
    space.allows_writes()
        || match RecordKind::of(record).policies().full_disk {
            OnFullDisk::Accepted => true,
            OnFullDisk::Limited => space.allows_deletes(),
            OnFullDisk::Refused => space.allows_deletes() && frees_space(current, version),
        }
}

/// Whether the record takes less space after the purge of its tombstone or expired value.
fn frees_space(current: Option<&Current>, version: &Version) -> bool {
    let value = match &version.body {
        Body::Tombstone => return true,
        Body::Meta(_) => return false,
        Body::Value(value) => value,
    };
    let (Some(current), Some(expiry)) = (current, version.head().absent_from()) else {
        return false;
    };
    let expires_sooner = current.head.absent_from().is_none_or(|before| expiry < before);
    expires_sooner && value.stored_len() <= current.value.len()
}

#[cfg(test)]
mod tests;
