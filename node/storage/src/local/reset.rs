//! Deletes all data of a node at its next start, so that it can become a member like a new one.

use std::path::Path;

use kvs_core::NodeId;

use super::{IdentityRow, check_format, put_json, read_json};
use crate::audit_log;
use crate::store::rows::local;
use crate::store::{Batch, Column, Flush, OpenError, Store, StoreError, delete_range};

/// Rows that survive a reset. The rest of [`Column::Local`] is about the deleted data.
const KEPT: [&[u8]; 8] = [
    local::LIMITS_AUDIT,
    local::REQUIRES_TLS,
    local::CLOCK,
    local::STARTS,
    local::MAY_SHARE_CLUSTER_FILE,
    local::MODE,
    local::REJOINING,
    local::ADDRESSES,
];
const KEPT_PREFIXES: [&[u8]; 2] = [audit_log::layout::LOCAL, local::REVOCATION];

/// Columns without data of clients.
const NODE_COLUMNS: [Column; 2] = [Column::Local, Column::Audit];

/// Resets a node that was an unused cluster of its own at its next start, so that it can join another one.
pub fn schedule_reset_to_join(store: &dyn Store) -> Result<(), StoreError> {
    super::cluster::forget_cluster(store)?;
    store.write(&Batch::local(local::RESET, &[1]), Flush::Synced)
}

/// Resets the store if that was scheduled. Must precede everything that depends on its content, such as loading the
/// saved digest tree.
pub fn reset_if_scheduled(store: &dyn Store, path: &Path) -> Result<(), OpenError> {
    check_format(store, path)?;
    reset(store, path)
        .map_err(|error| OpenError::Failed { path: path.to_owned(), reason: error.to_string() })
}

/// Deletes everything but the node's identity and tamper-evident log, or if the mark is 1, these as well. After a crash it starts again,
/// since the mark is deleted last.
fn reset(store: &dyn Store, path: &Path) -> Result<(), StoreError> {
    let Some(mark) = store.get(Column::Local, local::RESET)? else { return Ok(()) };
    let identity: Option<IdentityRow> = read_json(store, local::IDENTITY)?;
    let kept = identity.as_ref().filter(|_| mark != [1]);
    if kept.is_none() {
        let node = identity.as_ref().map(|row| NodeId::new(row.node));
        audit_log::retire(store, path, node)
            .map_err(|error| StoreError::Failed(error.to_string()))?;
    }
    for column in Column::ALL.into_iter().filter(|column| !NODE_COLUMNS.contains(column)) {
        delete_range(store, column, (&[], &[0xff; 40]), |batch| store.write(&batch, Flush::Later))?;
    }
    let mut batch = Batch::default();
    let mut rows = store.scan(Column::Local, &[], &[0xff]);
    while let Some((name, _)) = rows.next()? {
        if !KEPT.contains(&name) && !KEPT_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            batch.delete(Column::Local, name);
        }
    }
    if let Some(row) = kept {
        put_json(&mut batch, local::IDENTITY, &IdentityRow { cluster: None, ..*row })?;
    } else {
        // A new node has assigned no timestamp. This is the way out for one whose timestamps are far in the future.
        batch.delete(Column::Local, local::CLOCK);
    }
    store.write(&batch, Flush::Synced)
}

#[cfg(test)]
mod tests {
    use kvs_core::UnixMillis;

    use super::*;
    use crate::local::{Identity, open};
    use crate::store::{MemoryStore, Read as _};

    fn start(store: &MemoryStore) -> Identity {
        open(store, Path::new("memory"), UnixMillis(7)).unwrap().identity
    }

    #[test]
    fn a_reset_deletes_all_data_and_keeps_the_identity_unless_it_must_be_new() {
        let store = MemoryStore::default();
        let first = start(&store);
        let mut batch = Batch::default();
        for column in [Column::Data, Column::Log, Column::DigestIndex, Column::ByAbsenceTime] {
            batch.put(column, b"row", b"");
        }
        batch.put(Column::Local, b"cursor/x", b"");
        batch.put(Column::Local, local::RESET, &[0]);
        store.write(&batch, Flush::Later).unwrap();
        let same = start(&store);
        assert_eq!(
            (same.node, same.first_started, same.cluster),
            (first.node, first.first_started, None)
        );
        for column in Column::ALL.into_iter().filter(|column| !NODE_COLUMNS.contains(column)) {
            assert!(store.last(column).unwrap().is_none(), "{}", column.name());
        }
        assert_eq!(store.get(Column::Local, b"cursor/x").unwrap(), None);

        schedule_reset_to_join(&store).unwrap();
        assert_ne!(start(&store).node, first.node);
    }
}
