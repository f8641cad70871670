//! An **edge** is a store of its own that mirrors some prefixes of another store, its **hub**.
//!
//! - Each prefix has one owner. The edge *pulls* those of the hub and *pushes* its own, so there are no conflicts.
//! - Values cross, and versions do not: a copy is an ordinary write. With its original timestamp, a write from weeks
//!   ago would be older than the other store's purge horizon.
//! - Changes are hints, and state decides. A change on either side makes the mirror copy what the owner has now.
//!   Comparisons find what the hints missed, so the hub keeps no data for an edge and never waits for one.
//!
//! Reading order: [`invitation`], [`message`], [`digest`], [`readers`], [`receipt`], [`delivery`], [`status`], [`mirror`], [`fleet`].

pub mod delivery;
pub mod digest;
pub mod fleet;
pub mod invitation;
pub mod message;
pub mod mirror;
pub mod readers;
pub mod receipt;
pub mod roll_call;
pub mod status;

/// Whether `key` is `prefix` or below it.
pub fn is_within(key: &str, prefix: &str) -> bool {
    key.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether a key can be within both prefixes.
pub fn overlap(one: &str, other: &str) -> bool {
    is_within(one, other) || is_within(other, one)
}

/// A short hash by which the two sides tell whether they have the same. It is never 0.
pub fn stamp(value: &impl serde::Serialize) -> u32 {
    let hash = blake3::hash(&serde_json::to_vec(value).unwrap_or_default());
    u32::from_le_bytes(digest::first_bytes(hash)).max(1)
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
