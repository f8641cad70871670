//! What a backup has of a store, and how it becomes the store of a new node.

use kvs_core::account::AccountPath;
use kvs_core::digest::DigestKey;
use kvs_core::members;
use kvs_core::seen::Seen;
use kvs_core::watermarks::SavedWatermarks;
use kvs_core::{Format, NodeId, Timestamp, UnixMillis};
use uuid::Uuid;

use super::cluster::{identity_row, seen_row, watermarks_row};
use super::{Identity, IdentityRow, malformed, purge_horizon, read_format, read_json, read_number};
use crate::audit_log::layout as audit;
use crate::store::rows::{self, local};
use crate::store::{Batch, Column, Flush, Read, Store, StoreError};

/// Rows of [`Column::Local`] in a backup. All others are left out, above all private keys.
const IN_BACKUP: [&[u8]; 15] = [
    local::LIMITS_AUDIT,
    local::REQUIRES_TLS,
    local::RETENTIONS,
    local::FORMAT,
    local::IDENTITY,
    local::CLOCK,
    local::PURGE_HORIZON,
    local::WATERMARKS,
    local::START_OVER,
    local::BOOTSTRAP,
    audit::END,
    audit::BASE,
    audit::HEAD,
    audit::BROKEN,
    audit::PUBLIC,
];

/// Rows that describe the data, not the node.
const DATA_ROWS: [&[u8]; 6] = [
    local::FORMAT,
    local::CLOCK,
    local::PURGE_HORIZON,
    local::RETENTIONS,
    local::LIMITS_AUDIT,
    local::REQUIRES_TLS,
];

/// The state of the node that the backup was made of.
#[derive(Clone, Debug)]
pub struct BackupState {
    pub identity: Identity,
    /// Upper bound of all timestamps in the data.
    pub clock: Timestamp,
    /// The node had everything that its cluster wrote up to this.
    pub replicated_up_to: Timestamp,
    /// Up to which tombstones were purged.
    pub purge_horizon: Timestamp,
    /// The format that versions are written in.
    pub format: Format,
}

/// Reads the state from a copy of the store.
pub fn inspect(store: &dyn Read) -> Result<BackupState, StoreError> {
    let identity: Option<IdentityRow> = read_json(store, local::IDENTITY)?;
    let identity = identity.ok_or_else(|| malformed(local::IDENTITY, "it is missing"))?;
    let saved: SavedWatermarks = read_json(store, local::WATERMARKS)?.unwrap_or_default();
    Ok(BackupState {
        identity: identity.into(),
        clock: read_number(store, local::CLOCK)?.map_or(Timestamp::MIN, Timestamp::from_bits),
        replicated_up_to: saved.replicated_up_to,
        purge_horizon: purge_horizon(store)?.unwrap_or(Timestamp::MIN).max(saved.purge_horizon),
        format: read_format(store)?,
    })
}

/// Whether the node has to revoke all tokens before it accepts any.
pub fn must_revoke_tokens(store: &dyn Read) -> Result<bool, StoreError> {
    Ok(store.get(Column::Local, local::REVOKE_TOKENS)?.is_some())
}

pub fn set_must_revoke_tokens(store: &dyn Store, is_due: bool) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    if is_due {
        batch.put(Column::Local, local::REVOKE_TOKENS, &[1]);
    } else {
        batch.delete(Column::Local, local::REVOKE_TOKENS);
    }
    store.write(&batch, Flush::Synced)
}

/// The folders with the calls and the tallies of roll calls. Any reader can have these written, and they mean nothing a
/// minute later.
pub(crate) const ROLL_CALL_FOLDERS: [&str; 2] =
    ["_system/deployments/calls", "_system/deployments/tallies"];

/// Deletes what does not belong into a backup.
pub fn strip(store: &dyn Store) -> Result<(), StoreError> {
    let (identity, mut batch) = (inspect(store)?.identity, Batch::default());
    for folder in ROLL_CALL_FOLDERS {
        delete_records(store, folder, &identity, &mut batch)?;
    }
    if !batch.is_empty() {
        for folder in ROLL_CALL_FOLDERS {
            store.note_erased(Column::Data, rows::system_range(folder)?);
        }
    }
    delete_others(store, &IN_BACKUP, &mut batch)?;
    store.write(&batch, Flush::Synced)?;
    // Otherwise the values of the roll calls would still be in the files.
    store.compact_erased(&|| false)
}

/// Turns a copy into the store of a new node, the first member of `cluster`. Deletes the members and the replication
/// state of the old cluster and, if `cluster` is another one, also its tokens and signing keys. All changes are one
/// batch, so that the indexes are correct even after a crash.
///
/// The node needs a new id, since other nodes may have read more of the old node's log than this copy has.
pub fn convert_to_new_node(
    store: &dyn Store,
    cluster: Uuid,
    may_share_file: bool,
    now: UnixMillis,
) -> Result<(), StoreError> {
    let new = Identity { cluster: Some(cluster), ..new_node(store, now)? };
    let mut batch = conversion(store, &new, cluster, &DATA_ROWS)?;
    if may_share_file {
        batch.put(Column::Local, local::MAY_SHARE_CLUSTER_FILE, &[1]);
    }
    store.write(&batch, Flush::Synced)
}

/// Like [`convert_to_new_node`], for a store that stays where it is and shares nothing with its original. A standalone node
/// remains one. The caller must write [`Column::DigestIndex`] again, for the new key.
pub fn convert_to_new_store(
    store: &dyn Store,
    cluster: Uuid,
    digest_key: DigestKey,
    now: UnixMillis,
) -> Result<Identity, StoreError> {
    let node = new_node(store, now)?;
    let new = Identity { cluster: node.cluster.and(Some(cluster)), digest_key, ..node };
    let in_place = [local::MODE, local::TIME, local::LOG_FLOOR, local::MAY_SHARE_CLUSTER_FILE];
    let batch = conversion(store, &new, cluster, &[DATA_ROWS.as_slice(), &in_place].concat())?;
    store.write(&batch, Flush::Synced).map(|()| new)
}

fn new_node(store: &dyn Read, now: UnixMillis) -> Result<Identity, StoreError> {
    let node = NodeId::new(Uuid::new_v4());
    Ok(Identity { node, first_started: now, ..inspect(store)?.identity })
}

/// `cluster` is that of the new node's cluster file, and `kept` are the rows of [`Column::Local`] that stay.
fn conversion(
    store: &dyn Read,
    new: &Identity,
    cluster: Uuid,
    kept: &[&[u8]],
) -> Result<Batch, StoreError> {
    let BackupState { identity, clock, purge_horizon, .. } = inspect(store)?;
    let mut batch = Batch::default();
    delete_others(store, kept, &mut batch)?;
    for prefix in members::PREFIXES {
        delete_records(store, prefix, &identity, &mut batch)?;
    }
    if identity.cluster != Some(cluster) {
        // Anyone with the file of the old cluster could otherwise sign tokens for the new one.
        for prefix in AccountPath::CLUSTER_BOUND {
            delete_records(store, prefix, &identity, &mut batch)?;
        }
    }
    // Tombstones before the horizon are gone, so a node that is behind it has missed deletes.
    let saved = SavedWatermarks {
        replicated_up_to: purge_horizon,
        purge_horizon,
        ..SavedWatermarks::default()
    };
    // The copy is all that the new cluster has of the old nodes' writes.
    let mut seen = Seen::default();
    seen.raise_complete_up_to(clock);
    for (name, value) in [identity_row(new), watermarks_row(&saved), seen_row(&seen)] {
        batch.put(Column::Local, &name, &value);
    }
    Ok(batch)
}

/// Deletes all rows of [`Column::Local`] except these.
fn delete_others(store: &dyn Read, kept: &[&[u8]], batch: &mut Batch) -> Result<(), StoreError> {
    let mut rows = store.scan(Column::Local, &[], &[0xff]);
    while let Some((name, _)) = rows.next()? {
        if !kept.contains(&name) {
            batch.delete(Column::Local, name);
        }
    }
    Ok(())
}

/// Deletes all system records below `prefix`.
fn delete_records(
    store: &dyn Read,
    prefix: &str,
    identity: &Identity,
    batch: &mut Batch,
) -> Result<(), StoreError> {
    let (start, end) = rows::system_range(prefix)?;
    let mut data = store.scan(Column::Data, &start, &end);
    while let Some((row_key, value)) = data.next()? {
        let (local_fields, head) = rows::read_head(row_key, value)?;
        batch.delete(Column::Data, row_key);
        rows::delete_index(batch, row_key, &head, local_fields.sequence);
        let position = identity.digest_key.position(row_key);
        batch.delete(Column::DigestIndex, &rows::digest_index(position, row_key));
    }
    Ok(())
}
