//! Verifies a log and reports the first row that was tampered with.

use thiserror::Error;

use super::tree::{Frontier, Hash, leaf_hash};
use super::{Entry, EntryError, TreeHead};

/// Length of the leaf hash at the beginning of a row.
const HASH: usize = 32;

/// A row of the log as stored: the leaf hash, which is also level 0 of the tree, then the encoded
/// entry.
pub fn row(entry: &[u8]) -> Vec<u8> {
    [&leaf_hash(entry), entry].concat()
}

/// How a log was tampered with. All entries before [`Tampered::first`] are intact.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Tampered {
    #[error("entry {0} is missing")]
    Missing(u64),
    /// The entry does not match its hash.
    #[error("entry {0} was altered")]
    Altered(u64),
    /// The row matches its hash, but is not an entry.
    #[error("entry {sequence} cannot be read: {why}")]
    Unreadable { sequence: u64, why: EntryError },
    /// Another entry is stored there.
    #[error("entry {found} is stored in the place of entry {sequence}")]
    Misplaced { sequence: u64, found: u64 },
    /// The entry does not follow the previous one: one of the two was replaced.
    #[error("entry {0} does not follow the one before it: one of the two was replaced")]
    Unchained(u64),
    /// All entries are well-formed and chained, but the root does not match a signed head.
    #[error("some entries from {from} up to {size} are not those that the node signed")]
    Unsigned {
        /// The first that may be wrong.
        from: u64,
        /// The size of that head.
        size: u64,
    },
    /// Entries are missing at the end.
    #[error("the log ends before entry {size}, but the node signed {signed} entries")]
    Truncated {
        /// The first missing entry.
        size: u64,
        /// How many there were, by a signed head.
        signed: u64,
    },
}

impl Tampered {
    /// The first entry that may not be the original.
    pub const fn first(&self) -> u64 {
        match self {
            Self::Missing(sequence)
            | Self::Altered(sequence)
            | Self::Unreadable { sequence, .. }
            | Self::Misplaced { sequence, .. } => *sequence,
            Self::Unchained(sequence) => sequence.saturating_sub(1),
            Self::Unsigned { from, .. } => *from,
            Self::Truncated { size, .. } => *size,
        }
    }
}

/// The result for an intact log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerifiedLog {
    /// All entries, including those before the start of the verification.
    pub size: u64,
    /// Entries covered by a signed head. Later ones may have been replaced.
    pub signed: u64,
    pub root: Hash,
}

#[derive(Clone, Debug)]
pub struct Verifier {
    frontier: Frontier,
    previous: Hash,
    /// In reverse order.
    heads: Vec<(u64, Hash)>,
    signed: u64,
}

impl Verifier {
    /// Starts at the first entry. `heads` are those that the node and its peers have kept, with
    /// valid signatures.
    pub fn new<'a>(heads: impl IntoIterator<Item = &'a TreeHead>) -> Self {
        Self::resume(Frontier::default(), [0; HASH], heads)
    }

    /// Starts where the archived part of the log ends, with its frontier and the leaf hash of its
    /// last entry.
    pub fn resume<'a>(
        frontier: Frontier,
        previous: Hash,
        heads: impl IntoIterator<Item = &'a TreeHead>,
    ) -> Self {
        let start = frontier.size();
        let later = heads.into_iter().filter(|head| head.size >= start);
        let mut heads: Vec<_> = later.map(|head| (head.size, head.root)).collect();
        heads.sort_unstable();
        heads.reverse();
        Self { frontier, previous, heads, signed: start }
    }

    /// Checks the next row, stored under `sequence`. After an error the verification is over.
    pub fn push(&mut self, sequence: u64, row: &[u8]) -> Result<Entry, Tampered> {
        self.meet_heads()?;
        let expected = self.frontier.size();
        if sequence != expected {
            return Err(Tampered::Missing(expected));
        }
        let (hash, bytes) = row.split_first_chunk().ok_or(Tampered::Altered(sequence))?;
        if leaf_hash(bytes) != *hash {
            return Err(Tampered::Altered(sequence));
        }
        let entry = Entry::decode(bytes).map_err(|why| Tampered::Unreadable { sequence, why })?;
        if entry.sequence != sequence {
            return Err(Tampered::Misplaced { sequence, found: entry.sequence });
        }
        if entry.previous != self.previous {
            return Err(Tampered::Unchained(sequence));
        }
        self.frontier.append(*hash);
        self.previous = *hash;
        self.meet_heads()?;
        Ok(entry)
    }

    /// Fails if a head was signed for more entries.
    pub fn finish(mut self) -> Result<VerifiedLog, Tampered> {
        self.meet_heads()?;
        let size = self.frontier.size();
        match self.heads.first() {
            Some((signed, _)) => Err(Tampered::Truncated { size, signed: *signed }),
            None => Ok(VerifiedLog { size, signed: self.signed, root: self.frontier.root() }),
        }
    }

    fn meet_heads(&mut self) -> Result<(), Tampered> {
        let size = self.frontier.size();
        let from = self.signed;
        while let Some((_, root)) = self.heads.pop_if(|(at, _)| *at == size) {
            if root != self.frontier.root() {
                // A matching head of the same size proves nothing: with the key, anyone can sign one.
                return Err(Tampered::Unsigned { from, size });
            }
            self.signed = size;
        }
        Ok(())
    }
}
