//! Which keys have metadata, so that it is not looked up for others, and that metadata in decoded form.
//!
//! Decoded metadata is never older than the store: the writer drops all of it before a commit that may change any, and
//! none is kept until that commit has ended.

use std::collections::hash_map::Entry;
use std::hash::BuildHasher as _;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use foldhash::fast::FixedState;
use foldhash::{HashMap, HashSet};
use kvs_core::access::GoverningMetadata;
use kvs_core::audit::Subject;
use kvs_core::fields::{self, Field};
use kvs_core::{Body, Key, Kind, Prefix, RecordId, Version};

use crate::store::{Column, Read, StoreError};
use crate::writer::{CommitObserver, Outcome, Write};

/// The most paths whose decoded metadata is kept. Every key may have metadata of its own.
const MAX_DECODED: usize = 8_192;

/// The metadata that governs a key, if any does.
pub(super) type Governing = Option<Arc<GoverningMetadata>>;

#[derive(Debug, Default)]
pub struct MetaKeys(RwLock<Known>);

#[derive(Debug, Default)]
struct Known {
    /// The hashes of all keys that have or had metadata of their own, each with whether that ever set a default for writes.
    /// Takes about 24 bytes for each.
    keys: HashMap<u64, bool>,
    /// What governs some of these keys.
    decoded: HashMap<Box<str>, Governing>,
    /// The number of commits that may have changed permissions.
    changes: u64,
    /// Whether the last of them is in progress.
    is_changing: bool,
    /// Those of `keys` whose first metadata that commit is about to write.
    expected: HashSet<u64>,
}

impl Known {
    fn has(&self, path: &str) -> bool {
        self.keys.contains_key(&hash(path))
    }

    fn generation(&self) -> Option<u64> {
        (!self.is_changing).then_some(self.changes)
    }
}

impl MetaKeys {
    /// Reads them from a store.
    ///
    /// # Errors
    ///
    /// The store cannot be read.
    pub fn load(store: &dyn Read) -> Result<Self, StoreError> {
        let (start, end) = Prefix::Root.range(Kind::Meta);
        let mut cursor = store.scan(Column::Data, &start, &end);
        let mut keys = HashMap::default();
        while let Some((row_key, value)) = cursor.next()? {
            // Damage is reported to the writes that depend on the row.
            let version = super::decode(row_key, value.to_vec());
            let has_defaults = version.map_or(true, |(_, version)| sets_defaults(&version));
            let key = super::record_of(row_key)?.key;
            *keys.entry(hash(key.as_str())).or_default() |= has_defaults;
        }
        Ok(Self(RwLock::new(Known { keys, ..Known::default() })))
    }

    /// Whether metadata at or above the key may set `ttl`, `acks` or `sites`. Most sets only a mode or an owner.
    pub fn may_have_defaults(&self, key: &Key) -> bool {
        let keys = &self.known().keys;
        !keys.is_empty() && key.lineage().any(|path| keys.get(&hash(path)) == Some(&true))
    }

    /// Whether the key may have metadata of its own.
    pub(super) fn may_have_own(&self, key: &Key) -> bool {
        self.known().has(key.as_str())
    }

    /// The path of the nearest ancestor that may have metadata.
    pub(super) fn nearest_above<'a>(&self, key: &'a Key) -> Option<&'a str> {
        let known = self.known();
        key.lineage().skip(1).find(|path| known.has(path))
    }

    /// The key and its ancestors that may have metadata, nearest first.
    fn near(&self, key: &Key) -> Vec<Key> {
        let known = self.known();
        if known.keys.is_empty() {
            return Vec::new();
        }
        key.lineage_where(|path| known.has(path)).collect()
    }

    /// A number that stays the same as long as all permissions of keys do. `None` while they change.
    pub fn generation(&self) -> Option<u64> {
        self.known().generation()
    }

    /// Returns what governs a key now. Unless that is known, `read` reads it from the store, and tells whether only a
    /// write can change it.
    pub(super) fn decoded<E>(
        &self,
        key: &Key,
        read: impl FnOnce() -> Result<(Governing, bool), E>,
    ) -> Result<Governing, E> {
        let known = self.known();
        let Some(path) = key.lineage().find(|path| known.has(path)) else { return Ok(None) };
        if let Some(governing) = known.decoded.get(path) {
            return Ok(governing.clone());
        }
        let generation = known.generation();
        drop(known);
        let (governing, is_lasting) = read()?;
        // A request does not wait for the lock. The next one tries again.
        if is_lasting
            && generation.is_some()
            && let Ok(mut known) = self.0.try_write()
            && known.generation() == generation
        {
            if known.decoded.len() >= MAX_DECODED {
                known.decoded.clear();
            }
            known.decoded.insert(path.into(), governing.clone());
        }
        Ok(governing)
    }

    fn known(&self) -> RwLockReadGuard<'_, Known> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn known_mut(&self) -> RwLockWriteGuard<'_, Known> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// [`GoverningMetadata::mode_depth`] for a key.
    pub(super) fn mode_depth<E>(
        &self,
        key: &Key,
        current: impl Fn(&RecordId) -> Result<Option<Version>, E>,
    ) -> Result<usize, E> {
        for record in self.near(key).into_iter().map(RecordId::meta) {
            if let Some(version) = current(&record)?
                && let Body::Meta(meta) = &version.body
                && !fields::is_inherited(&version, Field::Mode)
            {
                return Ok(meta.mode.map_or(0, |_| record.key.segments().count()));
            }
        }
        Ok(0)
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
    fn begin_group(&self, writes: &[(Write, Subject)]) {
        let records = || writes.iter().map(|(write, _)| &write.record);
        let known = self.known();
        // The value of a key with metadata matters too: its first writer is the owner, unless the metadata names one.
        if !records().any(|record| record.kind == Kind::Meta || known.has(record.key.as_str())) {
            return;
        }
        drop(known);
        let mut known = self.known_mut();
        known.decoded.clear();
        known.changes += 1;
        known.is_changing = true;
        // Already now, since a reader may find a value of the same commit before the commit is announced.
        for record in records().filter(|record| record.kind == Kind::Meta) {
            let hash = hash(record.key.as_str());
            if let Entry::Vacant(entry) = known.keys.entry(hash) {
                entry.insert(false);
                known.expected.insert(hash);
            }
        }
    }

    fn committed(&self, outcome: &Outcome) {
        if !outcome.metadata.is_empty() {
            let mut known = self.known_mut();
            for (key, version) in &outcome.metadata {
                let hash = hash(key.as_str());
                *known.keys.entry(hash).or_default() |= sets_defaults(version);
                known.expected.remove(&hash);
            }
        }
    }

    fn end_group(&self) {
        if self.generation().is_none() {
            let mut known = self.known_mut();
            known.is_changing = false;
            // These writes were refused.
            for hash in std::mem::take(&mut known.expected) {
                known.keys.remove(&hash);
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
