//! The Merkle tree of RFC 6962, section 2.1, over SHA-256, with the verification of proofs by RFC
//! 9162, sections 2.1.3.2 and 2.1.4.2.
//!
//! A subtree of 2ⁿ leaves that begins at a multiple of 2ⁿ never changes once it is full. Only such
//! subtrees are stored ([`SubtreeStore`]), by level (leaves are level 0) and index; all other
//! hashes are computed from them. Appending needs a [`Frontier`] of at most 64 hashes.

use sha2::{Digest as _, Sha256};
use smallvec::SmallVec;
use thiserror::Error;

pub type Hash = [u8; 32];

/// Stores the full subtrees of a log.
pub trait SubtreeStore {
    type Error;

    /// The hash of the subtree at `index` within `level`: of the leaves from `index << level` until
    /// before `(index + 1) << level`. Only called for subtrees that are full.
    fn node(&self, level: u32, index: u64) -> Result<Hash, Self::Error>;
}

pub fn leaf_hash(entry: &[u8]) -> Hash {
    Sha256::new().chain_update([0]).chain_update(entry).finalize().into()
}

pub fn node_hash(left: &Hash, right: &Hash) -> Hash {
    Sha256::new().chain_update([1]).chain_update(left).chain_update(right).finalize().into()
}

pub fn empty_root() -> Hash {
    Sha256::digest([]).into()
}

/// The root of the tree when it had `size` leaves.
pub fn root<N: SubtreeStore>(nodes: &N, size: u64) -> Result<Hash, N::Error> {
    if size == 0 { Ok(empty_root()) } else { range(nodes, 0, size) }
}

/// The proof that the leaf at `index` is in the tree of `size` leaves, from the leaf up. Nothing if
/// the index is not in the tree.
pub fn inclusion<N: SubtreeStore>(
    nodes: &N,
    index: u64,
    size: u64,
) -> Result<Option<Vec<Hash>>, N::Error> {
    if index >= size {
        return Ok(None);
    }
    let mut start = 0;
    let mut end = size;
    let mut proof = Vec::new();
    while end - start > 1 {
        let middle = start + split(end - start);
        if index < middle {
            proof.push(range(nodes, middle, end)?);
            end = middle;
        } else {
            proof.push(range(nodes, start, middle)?);
            start = middle;
        }
    }
    proof.reverse();
    Ok(Some(proof))
}

/// The proof that the tree of `old` leaves is a prefix of the tree of `new` leaves. Nothing if the
/// old tree is the larger; an empty proof if it is empty or as large.
pub fn consistency<N: SubtreeStore>(
    nodes: &N,
    old: u64,
    new: u64,
) -> Result<Option<Vec<Hash>>, N::Error> {
    if old > new {
        return Ok(None);
    }
    if old == 0 || old == new {
        return Ok(Some(Vec::new()));
    }
    let mut start = 0;
    let mut end = new;
    let mut proof = Vec::new();
    while old != end {
        let middle = start + split(end - start);
        if old <= middle {
            proof.push(range(nodes, middle, end)?);
            end = middle;
        } else {
            proof.push(range(nodes, start, middle)?);
            start = middle;
        }
    }
    // Otherwise the verifier has this hash: it is the old root.
    if start != 0 {
        proof.push(range(nodes, start, end)?);
    }
    proof.reverse();
    Ok(Some(proof))
}

/// The hash of the leaves from `start` until before `end`. `start` is a multiple of the power of
/// two that is not less than their number.
fn range<N: SubtreeStore>(nodes: &N, start: u64, end: u64) -> Result<Hash, N::Error> {
    let count = end - start;
    if count.is_power_of_two() {
        let level = count.trailing_zeros();
        return nodes.node(level, start >> level);
    }
    let middle = start + split(count);
    Ok(node_hash(&range(nodes, start, middle)?, &range(nodes, middle, end)?))
}

/// The largest power of two below `count`, which is at least 2.
fn split(count: u64) -> u64 {
    1 << (count - 1).ilog2()
}

/// A subtree that has become full and must be stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subtree {
    /// Leaves are level 0.
    pub level: u32,
    /// The position within the level.
    pub index: u64,
    pub hash: Hash,
}

/// The right edge of the tree: the full subtrees that it consists of, largest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Frontier {
    size: u64,
    peaks: Vec<Hash>,
}

impl Frontier {
    /// Restores the frontier of a tree of `size` leaves from its [`Self::peaks`]. Nothing if their
    /// number is wrong.
    pub fn new(size: u64, peaks: Vec<Hash>) -> Option<Self> {
        (u32::try_from(peaks.len()) == Ok(size.count_ones())).then_some(Self { size, peaks })
    }

    /// The number of leaves.
    pub const fn size(&self) -> u64 {
        self.size
    }

    pub fn peaks(&self) -> &[Hash] {
        &self.peaks
    }

    /// Appends a leaf by its hash; returns every subtree that it completes, the leaf first.
    pub fn append(&mut self, leaf: Hash) -> SmallVec<[Subtree; 4]> {
        let mut node = Subtree { level: 0, index: self.size, hash: leaf };
        let mut full = SmallVec::from_elem(node, 1);
        // A tree of odd size has a peak of one leaf, and so on upwards.
        for _ in 0..self.size.trailing_ones() {
            let Some(left) = self.peaks.pop() else { break };
            let hash = node_hash(&left, &node.hash);
            node = Subtree { level: node.level + 1, index: node.index >> 1, hash };
            full.push(node);
        }
        self.peaks.push(node.hash);
        self.size += 1;
        full
    }

    pub fn root(&self) -> Hash {
        let mut peaks = self.peaks.iter().rev();
        let Some(smallest) = peaks.next() else { return empty_root() };
        peaks.fold(*smallest, |right, left| node_hash(left, &right))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ProofError {
    /// The index is not in the tree, or the old tree is the larger.
    #[error("{0} is not within a tree of {1} leaves")]
    OutOfRange(u64, u64),
    #[error("the proof has the wrong length")]
    Length,
    #[error("the proof does not lead to the root")]
    Root,
}

/// Checks that the leaf at `index` is in the tree of `size` leaves with this `root`.
pub fn verify_inclusion(
    leaf: &Hash,
    index: u64,
    size: u64,
    root: &Hash,
    proof: &[Hash],
) -> Result<(), ProofError> {
    if index >= size {
        return Err(ProofError::OutOfRange(index, size));
    }
    let mut node = index;
    let mut last = size - 1;
    let mut hash = *leaf;
    for other in proof {
        if last == 0 {
            return Err(ProofError::Length);
        }
        if is_right(node, last) {
            hash = node_hash(other, &hash);
            (node, last) = climb(node, last);
        } else {
            hash = node_hash(&hash, other);
        }
        (node, last) = (node >> 1, last >> 1);
    }
    match last {
        0 if hash == *root => Ok(()),
        0 => Err(ProofError::Root),
        _ => Err(ProofError::Length),
    }
}

/// Checks that the tree of `old` leaves with `old_root` is a prefix of the tree of `new` leaves
/// with `new_root`.
pub fn verify_consistency(
    old: u64,
    old_root: &Hash,
    new: u64,
    new_root: &Hash,
    proof: &[Hash],
) -> Result<(), ProofError> {
    if old > new {
        return Err(ProofError::OutOfRange(old, new));
    }
    if old == 0 || old == new {
        let same = if old == 0 { *old_root == empty_root() } else { old_root == new_root };
        return match (proof.is_empty(), same) {
            (false, _) => Err(ProofError::Length),
            (true, false) => Err(ProofError::Root),
            (true, true) => Ok(()),
        };
    }
    // If the old tree is full, the proof starts at its root.
    let start = if old.is_power_of_two() { Some((old_root, proof)) } else { proof.split_first() };
    let (first, rest) = start.ok_or(ProofError::Length)?;
    let skip = (old - 1).trailing_ones();
    let (mut node, mut last) = ((old - 1) >> skip, (new - 1) >> skip);
    let (mut old_hash, mut new_hash) = (*first, *first);
    for other in rest {
        if last == 0 {
            return Err(ProofError::Length);
        }
        if is_right(node, last) {
            old_hash = node_hash(other, &old_hash);
            new_hash = node_hash(other, &new_hash);
            (node, last) = climb(node, last);
        } else {
            new_hash = node_hash(&new_hash, other);
        }
        (node, last) = (node >> 1, last >> 1);
    }
    match last {
        0 if old_hash == *old_root && new_hash == *new_root => Ok(()),
        0 => Err(ProofError::Root),
        _ => Err(ProofError::Length),
    }
}

/// Whether the next hash of the proof is the left sibling.
const fn is_right(node: u64, last: u64) -> bool {
    node & 1 == 1 || node == last
}

/// Moves up from a right edge without a sibling to the level where it has one.
const fn climb(node: u64, last: u64) -> (u64, u64) {
    if node & 1 == 1 || node == 0 {
        return (node, last);
    }
    let levels = node.trailing_zeros();
    (node >> levels, last >> levels)
}
