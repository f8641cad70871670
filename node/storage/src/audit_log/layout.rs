//! Where the log is in the store.
//!
//! | column | key | value |
//! | --- | --- | --- |
//! | `audit` | sequence | leaf hash, entry |
//! | `audit` | 0xff, level, index | hash of a complete subtree with 256 leaves or more |
//! | `audit` | 0xff, 0xf0, sequence | the [note](kvs_core::audit::AccountNote) of an entry about an account, also after the entry is archived |
//! | `audit` | 0xff, 0xf1, id | the name of a deleted user or group |
//! | `local` | `audit/…` | both ends of the log in the store, its head and key, heads of other nodes |
//!
//! Smaller subtrees are computed from their leaves, 256 at most. Storing them would double the rows of every write.

use std::collections::BTreeMap;

use kvs_core::NodeId;
use kvs_core::audit::{Frontier, Hash, SignedTreeHead};
use serde::Serialize;
use uuid::Uuid;

use super::ObservedLog;
use crate::store::{Column, Read, StoreError};

/// Subtrees of this level and above are stored.
pub const TILE_LEVEL: u32 = 8;
/// Entries in the smallest subtree that is stored.
pub const TILE: u64 = 1 << TILE_LEVEL;

/// Prefix of the log's keys in [`Column::Local`].
pub const LOCAL: &[u8] = b"audit/";
/// The end of the log.
pub const END: &[u8] = b"audit/end";
/// Where the entries in the store begin. Earlier ones are in archives.
pub const BASE: &[u8] = b"audit/base";
/// The last signed head.
pub const HEAD: &[u8] = b"audit/head";
/// A signed head that the log does not extend. Exists only after entries were removed or replaced.
pub const BROKEN: &[u8] = b"audit/broken";
/// The seed of the node's signing key.
pub const KEY: &[u8] = b"audit/key";
/// The public key.
pub const PUBLIC: &[u8] = b"audit/public";
/// The [`Deletion`](super::Deletion) of the oldest archives.
pub const DELETED: &[u8] = b"audit/deleted";
/// The sizes of the heads of this log that each other node may know.
pub const SENT: &[u8] = b"audit/sent";
/// All rows that belong to this node's log.
pub const OWN: [&[u8]; 8] = [END, BASE, HEAD, BROKEN, KEY, PUBLIC, DELETED, SENT];
/// Followed by a node's id: what this node observed of that node's log.
pub const PEER: &[u8] = b"audit/peer/";

/// First byte of the keys of subtrees, which sort after all entries.
pub const NODE: u8 = 0xff;

/// Key of an entry.
pub const fn entry(sequence: u64) -> [u8; 8] {
    sequence.to_be_bytes()
}

/// Key of a subtree.
pub fn node(level: u32, index: u64) -> [u8; 10] {
    let mut key = [NODE; 10];
    // There are at most 64 levels.
    key[1] = u8::try_from(level).unwrap_or(u8::MAX);
    key[2..].copy_from_slice(&index.to_be_bytes());
    key
}

/// Key of the note of an entry. Its second byte is no level, so earlier releases ignore the row.
pub fn note(sequence: u64) -> Vec<u8> {
    [&[NODE, 0xf0][..], &entry(sequence)].concat()
}

/// Key of the name of a deleted user or group.
pub fn former_name(id: Uuid) -> Vec<u8> {
    [&[NODE, 0xf1][..], id.as_bytes()].concat()
}

/// Key of what was observed of another node's log.
pub fn peer(node: NodeId) -> Vec<u8> {
    [PEER, node.as_bytes()].concat()
}

/// A position in the log, with what it takes to append or verify the entries from there on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResumePoint {
    /// The tree of all earlier entries.
    pub frontier: Frontier,
    /// The leaf hash of the last entry. Zeros if there is none.
    pub previous: Hash,
}

impl ResumePoint {
    /// Reads a row of [`Column::Local`]. Without the row, it is the start of an empty log.
    pub fn read(store: &dyn Read, row: &[u8]) -> Result<Self, StoreError> {
        let Some(bytes) = store.get(Column::Local, row)? else { return Ok(Self::default()) };
        Self::from_bytes(&bytes).ok_or_else(|| {
            StoreError::Damaged(format!("row {} of local: malformed", row.escape_ascii()))
        })
    }

    /// The number of earlier entries.
    pub const fn size(&self) -> u64 {
        self.frontier.size()
    }

    /// Size, previous leaf hash, peaks of the tree.
    pub fn to_bytes(&self) -> Vec<u8> {
        let peaks = self.frontier.peaks().as_flattened();
        [&self.size().to_be_bytes()[..], &self.previous, peaks].concat()
    }

    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (size, rest) = bytes.split_first_chunk()?;
        let (previous, peaks) = rest.split_first_chunk()?;
        let (peaks, []) = peaks.as_chunks() else { return None };
        let frontier = Frontier::new(u64::from_be_bytes(*size), peaks.to_vec())?;
        Some(Self { frontier, previous: *previous })
    }
}

/// The last signed head.
pub fn last_head(store: &dyn Read) -> Result<Option<SignedTreeHead>, StoreError> {
    head(store, HEAD)
}

/// The signed head that the log does not extend.
pub fn broken_head(store: &dyn Read) -> Result<Option<SignedTreeHead>, StoreError> {
    head(store, BROKEN)
}

fn head(store: &dyn Read, row: &[u8]) -> Result<Option<SignedTreeHead>, StoreError> {
    let Some(bytes) = store.get(Column::Local, row)? else { return Ok(None) };
    let named =
        |error| StoreError::Damaged(format!("row {} of local: {error}", row.escape_ascii()));
    serde_json::from_slice(&bytes).map(Some).map_err(named)
}

/// What this node observed of other nodes' logs.
pub fn observed_logs(store: &dyn Read) -> Result<BTreeMap<NodeId, ObservedLog>, StoreError> {
    // In ASCII, `0` follows `/`, so this range has all keys with the prefix.
    let mut rows = store.scan(Column::Local, PEER, b"audit/peer0");
    let mut observed = BTreeMap::new();
    while let Some((row, value)) = rows.next()? {
        let node = row[PEER.len()..].try_into().map(NodeId::from_bytes);
        let (Ok(node), Ok(log)) = (node, serde_json::from_slice(value)) else {
            let row = row.escape_ascii();
            return Err(StoreError::Damaged(format!("row {row} of local: malformed")));
        };
        observed.insert(node, log);
    }
    Ok(observed)
}

/// Encodes a row of [`Column::Local`].
pub fn json(value: &impl Serialize) -> Vec<u8> {
    // Structs of numbers, strings and lists can always be serialized.
    serde_json::to_vec(value).unwrap_or_default()
}
