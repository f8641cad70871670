//! Which keys have metadata, so that it is not looked up for others.

use std::hash::BuildHasher as _;
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use foldhash::HashMap;
use foldhash::fast::FixedState;
use kvs_core::fields::{self, Field};
use kvs_core::{Body, Key, Kind, Prefix, RecordId, Version};

use crate::storage::store::{Column, Read, StoreError};
use crate::storage::writer::{CommitObserver, Outcome};

/// The hashes of all keys that have or had metadata of their own, each with whether that ever set a default for writes.
/// Takes about 24 bytes for each.
#[derive(Debug, Default)]
pub struct MetaKeys(RwLock<HashMap<u64, bool>>);

impl MetaKeys {
    /// Reads them from a store.
    ///
    /// # Errors
    ///
    /// The store cannot be read.
    pub fn load(store: &dyn Read) -> Result<Self, StoreError> {
        let (start, end) = Prefix::Root.range(Kind::Meta);
        let mut cursor = store.scan(Column::Data, &start, &end);
        let mut known = HashMap::default();
        while let Some((row_key, value)) = cursor.next()? {
            // Damage is reported to the writes that depend on the row.
            let version = super::decode(row_key, value.to_vec());
            let has_defaults = version.map_or(true, |(_, version)| sets_defaults(&version));
            let key = super::record_of(row_key)?.key;
            *known.entry(hash(key.as_str())).or_default() |= has_defaults;
        }
        Ok(Self(RwLock::new(known)))
    }

    /// Whether metadata at or above the key may set `ttl`, `acks` or `sites`. Most sets only a mode or an owner.
    pub fn may_have_defaults(&self, key: &Key) -> bool {
        let known = self.known();
        !known.is_empty() && key.lineage().any(|path| known.get(&hash(path)) == Some(&true))
    }

    /// The path of the key or of its nearest ancestor that may have metadata.
    pub fn nearest<'a>(&self, key: &'a Key) -> Option<&'a str> {
        let known = self.known();
        key.lineage().find(|path| known.contains_key(&hash(path)))
    }

    /// The key and its ancestors that may have metadata, nearest first.
    fn near(&self, key: &Key) -> Vec<Key> {
        let known = self.known();
        if known.is_empty() {
            return Vec::new();
        }
        key.lineage_where(|path| known.contains_key(&hash(path))).collect()
    }

    fn known(&self) -> RwLockReadGuard<'_, HashMap<u64, bool>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The metadata that governs a key: the nearest at or above it. `current` reads the current version of a record.
    ///
    /// A mode that no client has set there grants no more than the metadata above it does now. Otherwise setting a `ttl`
    /// would exempt a key from a later or concurrent `chmod` of its prefix.
    ///
    /// # Errors
    ///
    /// Those of `current`.
    pub fn governing<E>(
        &self,
        key: &Key,
        current: impl Fn(&RecordId) -> Result<Option<Version>, E>,
    ) -> Result<Option<(Key, Version)>, E> {
        let mut governing: Option<(Key, Version)> = None;
        for record in self.near(key).into_iter().map(RecordId::meta) {
            let Some(version) = current(&record)? else { continue };
            let Body::Meta(meta) = &version.body else { continue };
            let mode = meta.effective_mode();
            let is_inherited = fields::is_inherited(&version, Field::Mode);
            if let Body::Meta(nearest) = &mut governing.get_or_insert((record.key, version)).1.body
            {
                nearest.limit_mode(mode);
            }
            if !is_inherited {
                break;
            }
        }
        Ok(governing)
    }

    /// The same in a store that no node runs on.
    pub fn governing_in(
        &self,
        store: &dyn Read,
        key: &Key,
    ) -> Result<Option<(Key, Version)>, StoreError> {
        self.governing(key, |record| Ok(super::row(store, record)?.map(|(_, version)| version)))
    }
}

impl CommitObserver for MetaKeys {
    fn committed(&self, outcome: &Outcome) {
        if !outcome.metadata.is_empty() {
            let mut known = self.0.write().unwrap_or_else(PoisonError::into_inner);
            for (key, version) in &outcome.metadata {
                *known.entry(hash(key.as_str())).or_default() |= sets_defaults(version);
            }
        }
    }
}

const fn sets_defaults(version: &Version) -> bool {
    matches!(&version.body, Body::Meta(meta) if meta.ttl.is_some() || meta.acks.is_some() || meta.sites.is_some())
}

/// A collision only costs a lookup in the store.
fn hash(path: &str) -> u64 {
    FixedState::default().hash_one(path)
}
