//! Ends the log of a node whose store becomes that of another one.

use std::fs;
use std::path::Path;

use kvs_core::NodeId;
use thiserror::Error;

use super::archive::{ArchiveError, AuditArchives, Part, SignedHeadWithKey};
use super::layout::{self, ResumePoint, broken_head, last_head};
use crate::store::{Batch, Column, Flush, Store, StoreError, delete_range};

/// The log is where it was.
#[derive(Debug, Error)]
pub enum RetireError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("the audit log cannot be put aside: {0}")]
    Archive(#[from] ArchiveError),
}

/// Archives the log of a store, moves all its archives to a subfolder with the name of the node, and deletes the log
/// from the store, so that another node can begin its own.
pub fn retire(store: &dyn Store, data_dir: &Path, node: Option<NodeId>) -> Result<(), RetireError> {
    let end = ResumePoint::read(store, layout::END)?;
    if let Some(node) = node.filter(|_| end.size() > 0) {
        let begin = ResumePoint::read(store, layout::BASE)?;
        let archives = AuditArchives::of(data_dir);
        let part = Part {
            node,
            begin: &begin,
            count: end.size().saturating_sub(begin.size()),
            checked: false,
            // The reserve is kept free for cases like this: a node with a full disk must be able to start over.
            reserve: 0,
        };
        let signed = signed_head(store)?;
        // A missing row becomes an empty one, which no entry has.
        let row = |sequence| {
            let row = store.get(Column::Audit, &layout::entry(sequence))?;
            Ok(row.unwrap_or_default())
        };
        archives.write(&part, row, |_end| signed)?;
        move_aside(&archives, &node.to_string())?;
    }
    Ok(erase(store)?)
}

/// The last signed head. If the log was tampered with, the head that proves it.
fn signed_head(store: &dyn Store) -> Result<Option<SignedHeadWithKey>, StoreError> {
    let key = store.get(Column::Local, layout::PUBLIC)?.and_then(|key| key.try_into().ok());
    let head = broken_head(store)?.map_or_else(|| last_head(store), |head| Ok(Some(head)))?;
    Ok(head.zip(key))
}

fn move_aside(archives: &AuditArchives, name: &str) -> Result<(), ArchiveError> {
    let folder = archives.folder().join(name);
    let failed = |path: &Path| {
        let path = path.to_owned();
        move |source| ArchiveError::Io { path, source }
    };
    fs::create_dir_all(&folder).map_err(failed(&folder))?;
    for file in archives.files()? {
        let Some(name) = file.file_name() else { continue };
        fs::rename(&file, folder.join(name)).map_err(failed(&file))?;
    }
    let synced = fs::File::open(&folder).and_then(|folder| folder.sync_all());
    synced.map_err(failed(&folder))
}

/// Deletes the log from the store, except for heads of other nodes. Its end is deleted first: after a crash, the rest
/// is no log that would be archived again.
fn erase(store: &dyn Store) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    for row in layout::OWN {
        batch.delete(Column::Local, row);
    }
    store.write(&batch, Flush::Synced)?;
    delete_range(store, Column::Audit, (&[], &[0xff; 16]), |batch| {
        store.write(&batch, Flush::Later)
    })
}
