//! The tamper-evident log: one entry for every change and for denied attempts, as leaves of a
//! Merkle tree (RFC 6962) whose head the node signs.
//!
//! - [`Entry`]: what happened, in a canonical encoding. Each entry has the leaf hash of the
//!   previous one, so that a replaced entry is found even between two signed heads.
//! - [`AccountNote`]: which account an entry is about, and how it was changed.
//! - [`tree`]: hashes of complete subtrees, which never change. They give the root and the proofs
//!   for the tree at any size.
//! - [`TreeHead`]: what the node signs and peers keep. Rewriting the log takes another one.
//! - [`Verifier`]: reads the rows of a log and reports the first that was tampered with.
//!
//! The caller signs, checks signatures and stores.

mod account_note;
mod entry;
mod head;
pub mod tree;
mod verify;

#[cfg(test)]
mod tests;

pub use self::account_note::{AccountNames, AccountNote};
pub use self::entry::{Entry, EntryError, Event, KeyHash, KeyHasher, Outcome, Subject};
pub use self::head::{Fork, SignedTreeHead, TreeHead, fork};
pub use self::tree::{Frontier, Hash};
pub use self::verify::{Tampered, VerifiedLog, Verifier, row};
