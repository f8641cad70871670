//! The exit codes that only deployments have. The others are in `failure.rs`.

/// `kvs plan --exit-code` has found differences.
pub(super) const DIFFERS: u8 = 4;
/// The deployment was written, but nodes, edges or its check have not confirmed it.
pub(super) const UNCONFIRMED: u8 = 5;
/// A check has failed, and all stages of the rollout were undone.
pub(super) const UNDONE: u8 = 6;
/// An undo has failed, or the outcome is unknown. A person must look at the prefix.
pub(super) const UNKNOWN: u8 = 7;
