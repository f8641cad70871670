//! What remains of the oldest entries after the node has deleted their archives.

use std::collections::BTreeSet;

use kvs_core::audit::Hash;
use kvs_core::audit::tree::SubtreeStore as _;
use serde::{Deserialize, Serialize};

use super::heads::{NodeKey, is_signature};
use super::layout::{self, TILE_LEVEL};
use super::reader::LogReader;
use crate::store::{Column, Read, StoreError};

/// Prefix of the signed bytes, so that no other signature is valid for a deletion.
const CONTEXT: &[u8] = b"kvs audit deletion 1\n";

/// The node's signed statement that it deleted the beginning of its log. Without it, a missing archive is an error.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Deletion {
    /// The number of deleted entries, which is the sequence of the first one that is kept.
    count: u64,
    signature: Vec<u8>,
    /// Level, index and hash of the subtrees of deleted entries that consistency proofs still need.
    subtrees: Vec<(u32, u64, Hash)>,
}

impl Deletion {
    /// Prepares to delete the first `count` entries, so that the log can still be proven to extend heads of these
    /// `sizes`. Their archives must still exist.
    pub fn new(
        log: &LogReader<'_>,
        key: &NodeKey,
        count: u64,
        sizes: &[u64],
    ) -> Result<Self, StoreError> {
        let needed: BTreeSet<_> = sizes.iter().flat_map(|size| proof_path(*size, count)).collect();
        let mut subtrees = Vec::new();
        for (level, index) in needed {
            match log.node(level, index) {
                Ok(hash) => subtrees.push((level, index, hash)),
                // Its archive is gone already, so the proof was impossible before.
                Err(error) if error.is_damage() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Self { count, signature: key.sign_bytes(&to_sign(count)), subtrees })
    }

    /// Reads the deletion of a store. One that the node did not sign counts as none.
    pub fn read(store: &dyn Read) -> Result<Self, StoreError> {
        let Some(row) = store.get(Column::Local, layout::DELETED)? else {
            return Ok(Self::default());
        };
        let key = store.get(Column::Local, layout::PUBLIC)?.unwrap_or_default();
        let is_signed = |found: &Self| is_signature(&key, &to_sign(found.count), &found.signature);
        Ok(serde_json::from_slice::<Self>(&row).ok().filter(is_signed).unwrap_or_default())
    }

    pub const fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn subtree(&self, level: u32, index: u64) -> Option<Hash> {
        let found = self.subtrees.iter().find(|kept| (kept.0, kept.1) == (level, index));
        found.map(|kept| kept.2)
    }

    /// The ranges of stored subtrees that no proof for a remaining entry needs. On each level, those are the ones before
    /// the ancestor of the first remaining entry and its left sibling.
    pub fn unused_rows(&self) -> Vec<([u8; 10], [u8; 10])> {
        let ends = (TILE_LEVEL..u64::BITS).map(|level| (level, (self.count >> level) & !1));
        let ranges = ends.take_while(|(_, end)| *end > 0);
        ranges.map(|(level, end)| (layout::node(level, 0), layout::node(level, end))).collect()
    }
}

fn to_sign(count: u64) -> Vec<u8> {
    [CONTEXT, &count.to_be_bytes()[..]].concat()
}

/// The subtrees within the first `deleted` entries that proofs from or for a head of this size can need: the ancestors
/// of its last entry, and their siblings.
fn proof_path(size: u64, deleted: u64) -> Vec<(u32, u64)> {
    let Some(last) = size.checked_sub(1).filter(|last| *last < deleted) else { return Vec::new() };
    let pairs = (0..u64::BITS).flat_map(|level| {
        let left = (last >> level) & !1;
        [(level, left), (level, left + 1)]
    });
    pairs.filter(|(level, index)| *index < (deleted >> level)).collect()
}
