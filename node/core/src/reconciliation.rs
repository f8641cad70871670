//! Set reconciliation: two nodes find exactly the records in which they differ, in bytes
//! proportional to the differences.
//!
//! The initiator is a [`Reconciler`], the other side the stateless [`respond`]. Both only take and
//! return messages; the caller sends them and transfers the versions.
//!
//! 1. The roots of the digest trees are compared. If they are equal, the nodes are in sync. If one
//!    node has less than half of the other's records, transferring all of them is cheaper
//!    ([`NextStep::Lopsided`]).
//! 2. For a tree node that differs, the initiator sends the digests of its children, and the
//!    response lists which of them differ. The descent ends at the leaves of the shallower tree.
//! 3. For a tree node with fewer than [`LIST_UNDER`] records, the initiator sends the first 3 bytes
//!    of each item hash. The response lists which of them are missing there, position and timestamp
//!    of what the initiator lacks, and the digest of what both should have. If that digest is
//!    wrong, two hashes began alike, and whole hashes are sent.
//! 4. Records that only one node has are transferred; of two versions of a record, the later one.
//!    With equal timestamps both are transferred, since the index does not show which one wins, and so
//!    are both versions of a record with [`fields`](crate::fields). Every receiver merges.
//!
//! Versions written less than [`IN_FLIGHT`] before the sync began arrive by the log streams.
//! They are left alone unless the other node has an older version of the record. A node that does
//! not receive every log fetches them too ([`Reconciler::fetch_in_flight`]).
//!
//! Laws, each a property test: both nodes end with the winner of every record; whatever is written
//! meanwhile, no node keeps a version older than one that both are in sync on; no version is sent
//! twice, and no loser of a value is sent except to an equal timestamp; equal sets take one message; no bytes make
//! decoding panic.

use crate::digest::{ItemHash, Summary, TreePosition, VersionRef};

mod batch;
mod difference;
mod message;
mod reconciler;
mod respond;
mod tree_node;

pub use message::{
    DigestRequest, DigestResponse, Explore, Explored, FetchList, MessageError, Root,
};
pub use reconciler::{NextStep, ReconcileError, Reconciler, RepairCounts, Round};
pub use respond::{ReplicaResponse, RespondError, records_at, resolve, respond};
pub use tree_node::TreeNode;

pub use crate::clock::IN_FLIGHT;

/// Tree nodes with fewer records are listed: that takes 3 bytes for each record, and another step
/// down the tree takes 128.
pub const LIST_UNDER: u32 = 32;
/// With fewer records on the greater side, all are listed in one message.
pub const LOPSIDED_FROM: u32 = 4_096;
/// The most bytes in a message.
pub const MAX_BYTES: usize = 256 * 1024;
/// The most tree nodes whose children are compared in one message: 4,096 digests.
pub const MAX_COMPARED: usize = 256;
/// The most ranges listed in one message.
pub const MAX_LISTS: usize = 1_024;
/// The most records listed in one message, and so the most that one round pushes.
pub const MAX_LISTED: usize = 4_096;
/// The most records searched for one response, and so the most that one round fetches.
pub const MAX_SEARCHED: usize = 2 * MAX_LISTED;

/// A node's digest tree and the index behind it, both as they are now. Writes may happen between
/// two reads. If tree and index were of different moments, tree nodes would look corrupt.
pub trait Replica {
    type Error: std::error::Error + 'static;

    /// How many levels are below the root.
    fn depth(&self) -> u32;

    /// The summary of the `index`-th tree node of `level`, which is at most [`Self::depth`].
    fn summary(&self, level: u32, index: u64) -> Summary;

    /// The first `limit` records from `start` until before `end`, by position.
    fn list(
        &self,
        start: TreePosition,
        end: Option<TreePosition>,
        limit: usize,
    ) -> Result<Vec<IndexRow>, Self::Error>;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexRow {
    pub position: TreePosition,
    /// The record's key as on disk.
    pub record: Vec<u8>,
    /// The current version.
    pub version: VersionRef,
    /// What that version adds to the tree.
    pub hash: ItemHash,
}

#[cfg(test)]
mod tests;
