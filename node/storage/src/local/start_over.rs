//! The decision to start over, from when it is made until the next start carries it out.
//!
//! Nothing is erased while the node runs: clients may write until its last moment. At the next start the store is first
//! kept, and only then marked to be emptied (`reset.rs`). A crash between any two steps repeats the last one.

use kvs_core::engine::{Cause, Rejoining, StartOver};
use kvs_core::store_merge::revocations::is_revocation;
use kvs_core::{RecordId, Timestamp, Version, codec};

use super::cluster::is_unused;
use super::{put_json, read_json};
use crate::store::rows::{self, local};
use crate::store::{Batch, Column, Flush, Read, Store, StoreError, delete_range};

/// Saves the decision for the next start.
pub fn schedule(store: &dyn Store, start_over: &StartOver) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    put_json(&mut batch, local::START_OVER, start_over)?;
    store.write(&batch, Flush::Synced)
}

/// The decision that is still to be carried out. The backup of a store that was kept has it too.
pub fn scheduled(store: &dyn Read) -> Result<Option<StartOver>, StoreError> {
    read_json(store, local::START_OVER)
}

/// Makes a node that has left start over as soon as it meets a member.
pub fn ask_to_rejoin(store: &dyn Store) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    put_json(&mut batch, local::REJOINING, &Rejoining { is_asked: true, ..Rejoining::default() })?;
    store.write(&batch, Flush::Synced)
}

/// Whether [`ask_to_rejoin`] is still to be carried out.
pub fn is_asked_to_rejoin(store: &dyn Read) -> bool {
    matches!(read_json(store, local::REJOINING), Ok(Some(Rejoining { is_asked: true, .. })))
}

/// Carries out a saved decision, if there is one. Calls `keep` first, unless the store has nothing that could be lost.
///
/// # Errors
///
/// The store is unchanged.
pub fn carry_out<E: From<StoreError>>(
    store: &dyn Store,
    keep: impl FnOnce(&StartOver) -> Result<(), E>,
) -> Result<(), E> {
    let Some(start_over) = scheduled(store)? else { return Ok(()) };
    let mut batch = Batch::default();
    batch.delete(Column::Local, local::START_OVER);
    let is_unused = is_unused(store)?;
    if start_over.cause == Cause::Unused && !is_unused {
        tracing::warn!("a client has written to this store after all, so it does not give way");
        return Ok(store.write(&batch, Flush::Synced)?);
    }
    if !is_unused && start_over.replicated_up_to < Timestamp::MAX {
        keep(&start_over)?;
    }
    batch.put(Column::Local, local::RESET, &[u8::from(start_over.cause != Cause::Stale)]);
    put_json(&mut batch, local::REJOINING, &start_over.rejoining)?;
    Ok(store.write(&batch, Flush::Synced)?)
}

/// Copies the revocations of the store into rows that outlast its reset.
pub fn save_revocations(store: &dyn Store) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    for folder in ["_system/revoked", "_system/users", "_system/memberships"] {
        let (start, end) = rows::system_range(folder)?;
        let mut rows = store.scan(Column::Data, &start, &end);
        while let Some((row_key, row)) = rows.next()? {
            let version = decode(row_key, row)?;
            if RecordId::decode(row_key).is_ok_and(|record| is_revocation(&record, &version)) {
                batch.put(Column::Local, &[local::REVOCATION, row_key].concat(), row);
            }
        }
    }
    store.write(&batch, Flush::Synced)
}

/// What [`save_revocations`] has saved.
pub fn revocations(store: &dyn Read) -> Result<Vec<(RecordId, Version)>, StoreError> {
    let mut saved = Vec::new();
    let mut rows = store.scan(Column::Local, local::REVOCATION, &end_of_revocations());
    while let Some((name, row)) = rows.next()? {
        let row_key = &name[local::REVOCATION.len()..];
        let version = decode(row_key, row)?;
        saved.extend(RecordId::decode(row_key).ok().map(|record| (record, version)));
    }
    Ok(saved)
}

/// For after they were written again.
pub fn delete_revocations(store: &dyn Store) -> Result<(), StoreError> {
    let range = (local::REVOCATION, &*end_of_revocations());
    delete_range(store, Column::Local, range, |batch| store.write(&batch, Flush::Later))
}

fn decode(row_key: &[u8], row: &[u8]) -> Result<Version, StoreError> {
    codec::decode_row_version(&row.to_vec().into())
        .map_err(|error| rows::damaged(Column::Data, row_key, error))
}

fn end_of_revocations() -> Vec<u8> {
    [local::REVOCATION, &[0xff]].concat()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use kvs_core::{Body, Command, ContentType, Key, RecordId, UnixMillis, Value, VersionId};

    use super::*;
    use crate::local::open;
    use crate::store::MemoryStore;
    use crate::writer::{Applier, RevisionLimits, Write};

    fn written_store() -> MemoryStore {
        let store = MemoryStore::default();
        let state = open(&store, Path::new("memory"), UnixMillis(1)).unwrap();
        let body = Body::Value(Value::plain(ContentType::JSON, "1".into()));
        let command = Command::put(body, VersionId::new(uuid::Uuid::new_v4()));
        let write = Write { record: RecordId::value(Key::client("a").unwrap()), command };
        let mut applier = Applier::new(&state, RevisionLimits { count: 0, max_age: None });
        applier.apply(&store, [write], &[], UnixMillis(2), Flush::Later).unwrap();
        store
    }

    /// Starts a node with a written store. Returns whether the store was kept, and whether it was emptied.
    fn start(cause: Cause, replicated_up_to: Timestamp, has_room: bool) -> (bool, bool) {
        let (store, mut was_kept) = (written_store(), false);
        schedule(&store, &StartOver::new(cause, replicated_up_to)).unwrap();
        let result = carry_out(&store, |_| {
            was_kept = has_room;
            has_room.then_some(()).ok_or(StoreError::Failed("no room".into()))
        });
        assert_eq!(result.is_ok(), has_room);
        open(&store, Path::new("memory"), UnixMillis(3)).unwrap();
        (was_kept, is_unused(&store).unwrap())
    }

    #[test]
    fn a_store_is_emptied_only_once_it_is_kept_or_proven_to_be_elsewhere() {
        assert_eq!(start(Cause::Forgotten, Timestamp::MIN, true), (true, true));
        assert_eq!(start(Cause::Forgotten, Timestamp::MIN, false), (false, false));
        assert_eq!(start(Cause::Rejoin, Timestamp::MAX, true), (false, true));
    }

    #[test]
    fn a_store_that_got_its_first_write_after_it_decided_to_give_way_stays() {
        assert_eq!(start(Cause::Unused, Timestamp::MIN, true), (false, false));
    }
}
