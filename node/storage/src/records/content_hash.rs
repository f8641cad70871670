//! A hash of all keys and values of a prefix.

use std::collections::BTreeMap;
use std::fmt;

use kvs_core::{Body, Key, Kind, NodeId, Prefix, Timestamp, UnixMillis};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{View, decode};
use crate::store::{Column, StoreError, rows};

/// The sum of the hashes of the keys with their values, so that a change needs only the keys that it concerns. Versions and
/// lifetimes do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentHash {
    /// Clients never see it. They could otherwise test guesses of a value that they may not read, or that was erased.
    salt: Uuid,
    sum: Uuid,
}

impl ContentHash {
    /// The hash of no keys, which equals no other hash.
    pub fn new() -> Self {
        Self { salt: Uuid::new_v4(), sum: Uuid::nil() }
    }

    /// The hash of no keys, which can be compared with this one.
    #[must_use]
    pub const fn emptied(self) -> Self {
        Self { sum: Uuid::nil(), ..self }
    }

    /// A tombstone changes nothing, here and in [`Self::remove`].
    pub fn add(&mut self, key: &Key, body: &Body) -> Result<(), StoreError> {
        self.sum = Uuid::from_u128(self.sum.as_u128().wrapping_add(self.term(key, body)?));
        Ok(())
    }

    pub fn remove(&mut self, key: &Key, body: &Body) -> Result<(), StoreError> {
        self.sum = Uuid::from_u128(self.sum.as_u128().wrapping_sub(self.term(key, body)?));
        Ok(())
    }

    /// This hash after the changes that have made `after` of `before`. All three must be comparable.
    #[must_use]
    pub const fn with_changes(self, before: Self, after: Self) -> Self {
        let changes = after.sum.as_u128().wrapping_sub(before.sum.as_u128());
        Self { sum: Uuid::from_u128(self.sum.as_u128().wrapping_add(changes)), ..self }
    }

    fn term(&self, key: &Key, body: &Body) -> Result<u128, StoreError> {
        let Body::Value(value) = body else { return Ok(0) };
        let bytes = value.bytes().map_err(|error| StoreError::Damaged(error.to_string()))?;
        let mut hasher = blake3::Hasher::new();
        hasher.update(self.salt.as_bytes());
        // Neither of them can have a NUL.
        for text in [key.as_str(), value.content_type.as_str()] {
            hasher.update(text.as_bytes()).update(&[0]);
        }
        let mut term = [0; 16];
        hasher.update(&bytes).finalize_xof().fill(&mut term);
        Ok(u128::from_be_bytes(term))
    }
}

impl Default for ContentHash {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Display for ContentHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sum.simple().fmt(f)
    }
}

/// What a prefix has.
#[derive(Debug)]
pub struct Content {
    pub hash: ContentHash,
    /// The last write of each node among its current versions and tombstones.
    pub last_writes: BTreeMap<NodeId, Timestamp>,
    /// When the newest value that will expire was written. The hash does not cover lifetimes.
    pub last_expiring: Option<UnixMillis>,
}

impl View<'_> {
    /// Reads all keys at and below a prefix, without a check of permissions. The hash can be compared with `like`.
    pub fn content(&self, prefix: &Key, like: ContentHash) -> Result<Content, StoreError> {
        let (start, end) = Prefix::Under(prefix.clone()).range_with_own(Kind::Value);
        let mut data = self.read.scan(Column::Data, &start, &end);
        let mut content =
            Content { hash: like.emptied(), last_writes: BTreeMap::new(), last_expiring: None };
        while let Some((row_key, value)) = data.next()? {
            let (_, version) = decode(row_key, value.to_vec())?;
            let last = content.last_writes.entry(version.origin.node).or_default();
            *last = version.timestamp.max(*last);
            if version.absence(self.now).is_none() {
                content.hash.add(&rows::record_of(row_key)?.key, &version.body)?;
                let expiring = version.expires_at.map(|_| version.timestamp.millis());
                content.last_expiring = content.last_expiring.max(expiring);
            }
        }
        Ok(content)
    }

    /// The first keys with a value at and below a prefix, without a check of permissions.
    pub fn keys_of_content(&self, prefix: &Key, limit: usize) -> Result<Vec<Key>, StoreError> {
        let (start, end) = Prefix::Under(prefix.clone()).range_with_own(Kind::Value);
        let (mut data, mut keys) = (self.read.scan(Column::Data, &start, &end), Vec::new());
        while keys.len() < limit
            && let Some((row_key, value)) = data.next()?
        {
            let (_, version) = decode(row_key, value.to_vec())?;
            if version.absence(self.now).is_none() {
                keys.push(rows::record_of(row_key)?.key);
            }
        }
        Ok(keys)
    }
}
