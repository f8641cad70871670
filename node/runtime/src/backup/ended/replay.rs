//! Applies the recorded endings to a restored store. `node/core/src/store_merge/replay.rs` has the rules.

use std::path::Path;

use kvs_core::account::AccountPath;
use kvs_core::codec::MAX_REVISIONS;
use kvs_core::erasure::Erasure;
use kvs_core::record_kind::RecordKind;
use kvs_core::store_merge::endings::Endings;
use kvs_core::store_merge::replay as rules;
use kvs_core::{
    Body, Command, Key, Meta, RecordId, Timestamp, UnixMillis, UserId, Version, VersionId,
};
use kvs_storage::store::{Flush, RocksStore, Store as _, StoreError};
use kvs_storage::writer::{Applier, RevisionLimits, Write};
use kvs_storage::{local, records};
use uuid::Uuid;

use super::{Recorded, edges};
use crate::backup::RestoreError;

/// What a restore has found beside its backup, and has changed for it.
#[derive(Debug, Default)]
pub struct Replayed {
    /// When a node last wrote its record. Nothing if there is none.
    pub recorded: Option<UnixMillis>,
    /// The users, groups, modes and copies that allow less than in the backup.
    pub narrowed: Vec<String>,
    /// The keys whose values in the backup were erased later, so that they are absent.
    pub erased: Vec<String>,
    /// The same for the keys that have a later value instead.
    pub replaced: Vec<String>,
}

/// Signing keys and the secrets of edges are taken only if the store `keeps_access` with its cluster file. A second run
/// changes nothing.
pub(in crate::backup) fn replay(
    (store, path): (&RocksStore, &Path),
    recorded: &Recorded,
    keeps_access: bool,
    now: UnixMillis,
) -> Result<Replayed, RestoreError> {
    let state = local::open(store, path, now)?;
    let mut replay = Replay {
        store,
        endings: &recorded.endings,
        applier: Applier::new(&state, RevisionLimits { count: MAX_REVISIONS, max_age: None }),
        clock: state.clock_floor,
        keeps_access,
        now,
        result: Replayed { recorded: recorded.written, ..Replayed::default() },
    };
    for (record, theirs) in recorded.endings.versions() {
        // The backup has had all earlier versions, and may have purged what has replaced them.
        if theirs.timestamp > state.purge_horizon {
            replay.one(&record, &theirs)?;
        }
    }
    for (record, theirs) in recorded.endings.closed_copies() {
        replay.close_copy(&record, &theirs)?;
    }
    let Replay { applier, result, .. } = replay;
    local::close(store, applier.last_sequence() + 1, applier.last_timestamp())?;
    store.compact_erased(&|| false)?;
    Ok(result)
}

struct Replay<'a> {
    store: &'a RocksStore,
    endings: &'a Endings,
    applier: Applier,
    /// The upper bound of the backup's timestamps.
    clock: Timestamp,
    keeps_access: bool,
    now: UnixMillis,
    result: Replayed,
}

impl Replay<'_> {
    fn one(&mut self, record: &RecordId, theirs: &Version) -> Result<(), StoreError> {
        let (ours, id) = (self.stored(record)?, new_id());
        let (ours, kind) = (ours.as_ref(), RecordKind::of(record));
        let command = match kind {
            RecordKind::Account | RecordKind::Revocation => {
                rules::account(record, ours, theirs, id)
            }
            RecordKind::Metadata => self.narrow_metadata(record, ours, theirs)?,
            RecordKind::Credential | RecordKind::EdgeSecret if !self.keeps_access => None,
            RecordKind::Credential => rules::account(record, ours, theirs, id),
            RecordKind::Edge | RecordKind::Enrolment | RecordKind::EdgeSecret => {
                edges::replayed(ours, theirs).and_then(|body| rules::copy(ours, theirs, body, id))
            }
            _ => {
                let Some(erasure) = Erasure::parse(&record.key, theirs) else { return Ok(()) };
                // The commit of the erasure then takes this value from the history, like all earlier ones.
                self.replace_erased(&erasure, theirs)?;
                rules::copy(ours, theirs, theirs.body.clone(), id)
            }
        };
        let Some(command) = command else { return Ok(()) };
        self.result.narrowed.extend(match AccountPath::parse(&record.key) {
            Some(AccountPath::User(name)) => Some(format!("the user {name}")),
            Some(AccountPath::Group(name)) => Some(format!("the group {name}")),
            _ => (kind == RecordKind::Metadata).then(|| format!("the mode of {}", record.key)),
        });
        self.write(record, (ours, theirs), command)
    }

    fn narrow_metadata(
        &self,
        record: &RecordId,
        ours: Option<&Version>,
        theirs: &Version,
    ) -> Result<Option<Command>, StoreError> {
        // A change that the backup has already may have been undone by changes above the key.
        if ours.is_some_and(|ours| kvs_core::merged(record, ours, theirs).rank() == ours.rank()) {
            return Ok(None);
        }
        let (before, first_writer) = governing(&record.key, |record| self.stored(record))?;
        let (later, _) = governing(&record.key, |record| {
            Ok(match (self.stored(record)?, self.endings.get(record)) {
                (Some(ours), Some(theirs)) => Some(kvs_core::merged(record, &ours, &theirs)),
                (ours, theirs) => ours.or(theirs),
            })
        })?;
        // In the backup, anybody could have become the owner of a prefix that had none.
        let first_writer = first_writer.or(theirs.owner);
        Ok(rules::metadata((record, ours), (&before, &later), first_writer, new_id()))
    }

    /// Without a successor, the key becomes absent.
    fn replace_erased(&mut self, erasure: &Erasure, theirs: &Version) -> Result<(), StoreError> {
        let record = RecordId::value(erasure.key.clone());
        let Some(value) = self.stored(&record)?.filter(|ours| erasure.covers(&ours.head())) else {
            return Ok(());
        };
        if let Some(successor) = self.endings.successor(&erasure.key) {
            self.result.replaced.push(erasure.key.to_string());
            return self.merge(&record, successor);
        }
        self.result.erased.push(erasure.key.to_string());
        self.write(&record, (Some(&value), theirs), Command::delete(new_id()))
    }

    fn close_copy(&mut self, record: &RecordId, theirs: &Version) -> Result<(), StoreError> {
        let closed = self.stored(record)?.and_then(|ours| rules::closed_copy(&ours, theirs));
        let Some(closed) = closed else { return Ok(()) };
        self.result.narrowed.push(format!("the copy of {}", record.key));
        self.merge(record, closed)
    }

    fn stored(&self, record: &RecordId) -> Result<Option<Version>, StoreError> {
        Ok(records::row(self.store, record)?.map(|(_, version)| version))
    }

    fn write(
        &mut self,
        record: &RecordId,
        versions: (Option<&Version>, &Version),
        command: Command,
    ) -> Result<(), StoreError> {
        let version = rules::backdated(versions, command, self.applier.purge_horizon(), self.clock);
        self.merge(record, version.ok_or_else(|| not_repeated(record, "the write was rejected"))?)
    }

    fn merge(&mut self, record: &RecordId, version: Version) -> Result<(), StoreError> {
        let write = Write { record: record.clone(), command: Command::Merge(version) };
        let outcome = self.applier.apply(self.store, [write], &[], self.now, Flush::Later)?;
        let error = outcome.results.into_iter().find_map(Result::err);
        error.map_or(Ok(()), |error| Err(not_repeated(record, &error.to_string())))
    }
}

fn not_repeated(record: &RecordId, reason: &str) -> StoreError {
    StoreError::Failed(format!("the end of access to {} is not repeated: {reason}", record.key))
}

/// The metadata of a key, or else that of the nearest prefix that has some, with its first writer.
fn governing(
    key: &Key,
    version_of: impl Fn(&RecordId) -> Result<Option<Version>, StoreError>,
) -> Result<(Meta, Option<UserId>), StoreError> {
    for key in std::iter::once(key.clone()).chain(key.ancestors()) {
        if let Some(Version { body: Body::Meta(meta), owner, .. }) =
            version_of(&RecordId::meta(key))?
        {
            return Ok((meta, owner));
        }
    }
    Ok((Meta::default(), None))
}

fn new_id() -> VersionId {
    VersionId::new(Uuid::new_v4())
}
