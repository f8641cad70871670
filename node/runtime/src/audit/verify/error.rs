//! The errors that a verification can find.

use std::path::PathBuf;

use kvs_core::NodeId;
use kvs_core::audit::Tampered;
use kvs_storage::audit_log::archive::ArchiveError;
use kvs_storage::store::{OpenError, StoreError};
use thiserror::Error;

/// The first error in a log. Everything before it is intact.
#[derive(Debug, Error)]
pub enum VerifyError {
    #[error("{place}: {source}")]
    Entry {
        /// The store or an archive.
        place: String,
        source: Tampered,
    },
    /// The hash of a stored subtree does not match its entries.
    #[error("the store: the hash over the {count} entries from {first} on was altered")]
    Node { first: u64, count: u64 },
    /// The saved position where the log begins or ends in the store does not match the entries.
    #[error("the store: the log {what} after {found} entries, and {saved} according to its row")]
    Boundary {
        /// `begins` or `ends`.
        what: &'static str,
        found: u64,
        saved: u64,
    },
    #[error("the store: a row after entry {after} is no entry")]
    Stray { after: u64 },
    #[error("{place}: the head over {size} entries is not signed by the node")]
    Signature { place: String, size: u64 },
    #[error("{place}: the head is of node {found}, and the log of node {node}")]
    Owner { place: String, found: NodeId, node: NodeId },
    #[error("{place}: no signed head covers its entries, so anyone could have written them")]
    Unsigned { place: String },
    #[error("the node's key is not the one that {by} knows: the log was replaced")]
    Key { by: String },
    #[error(
        "{folder} has no archive with the entries from {from} on, and the store begins at {until}; if \
         archives are elsewhere, verify them one by one, and the store with --without-archives",
        folder = .folder.display()
    )]
    NoArchive { from: u64, until: u64, folder: PathBuf },
    /// The archive belongs to another log, or to another part of this one.
    #[error("archive {path} does not continue the entries before it", path = .path.display())]
    Foreign { path: PathBuf },
    #[error("{path} has no audit log", path = .path.display())]
    Nothing { path: PathBuf },
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("the store cannot be opened: {0}")]
    Open(#[from] OpenError),
    #[error("the store cannot be read after entry {after}: {source}")]
    Store { after: u64, source: StoreError },
}
