//! The pure part of KVS: everything that is a function of its arguments.
//!
//! No clock, no randomness, no I/O: time and identifiers are arguments, so that every node decides
//! alike and every law can be tested. [`key`], [`clock`], [`metadata`], [`scope`] and [`json`]
//! come from `kvs-types`. Reading order:
//!
//! 1. [`key`]: keys, their rules and their encoding.
//! 2. [`clock`]: the hybrid logical clock and its timestamps. [`timekeeper`]: the time, if a wall clock may be wrong.
//! 3. [`version`], [`mod@merge`]: versions of a record, and which of two wins; [`fields`]: records that merge field by
//!    field; [`version_vector`], [`conflict`]: whether the loser was known to the winner.
//! 4. [`decide`]: what a command does to a record. [`past`]: what a record was at an earlier time; [`retention`]: for
//!    how long that is known; [`rules`]: where retention periods and schemas are stored; [`erasure`]: values that
//!    no node may keep.
//! 5. [`mod@format`], [`codec`], [`value`]: the encoding of versions.
//! 6. [`digest`], [`reconciliation`]: the digest tree, and how two nodes find their differences
//!    with it.
//! 7. [`members`], [`watermarks`]: the members of a cluster, what is replicated to all of them, and
//!    when tombstones can be purged. [`seen`]: what this node has applied of each node's writes.
//!    [`session`]: what a client knows of them.
//! 8. [`engine`], [`wire`]: replication as a state machine, and its messages. [`store_merge`]: what a person
//!    adds from another store.
//! 9. [`failure_detector`], [`seal`]: the failure detector (SWIM), and its encrypted datagrams.
//! 10. [`metadata`], [`scope`], [`account`], [`token`]: permission bits, scopes, users and groups,
//!     tokens.
//! 11. [`access`]: authorization for keys.
//! 12. [`audit`]: the tamper-evident log.
//! 13. [`rate_limit`], [`json`], [`consul`]: a rate limiter, operations on JSON texts, and the KV API of
//!     Consul. `bad_values`: how a hold recognizes the values that were rolled back.

pub mod access;
pub mod account;
pub mod audit;
pub mod bad_values;
pub mod codec;
pub mod conflict;
pub mod consul;
pub mod cursor_key;
pub mod decide;
pub mod digest;
pub mod engine;
pub mod erasure;
pub mod failure_detector;
pub mod fields;
pub mod format;
pub mod members;
pub mod merge;
pub mod past;
pub mod quota;
pub mod rate_limit;
pub mod reconciliation;
pub mod record_kind;
pub mod retention;
pub mod rules;
pub mod seal;
pub mod seen;
pub mod session;
pub mod store_merge;
pub mod timekeeper;
pub mod token;
pub mod value;
pub mod version;
pub mod version_vector;
pub mod watermarks;
pub mod wire;

#[cfg(test)]
mod strategies;

pub use decide::{Command, Condition, Decision, Expiry, PermissionGuard, Rejection, decide};
pub use fields::merged;
pub use format::Format;
pub use kvs_types::*;
pub use merge::{MergeOutcome, Rank, Superseded, merge};
pub use value::{ContentType, Value};
pub use version::{Absence, Body, BodyKind, Head, Lineage, Origin, Version};
