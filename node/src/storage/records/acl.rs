//! What authorization for a key depends on: who wrote it, and the metadata that governs it.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{PoisonError, RwLock};

use kvs_core::access::{Action, GoverningMetadata, Resource};
use kvs_core::fields::{self, Field};
use kvs_core::{Body, Head, Key, Kind, Prefix, RecordId, UnixMillis, UserId, Version};

use super::{View, live};
use crate::storage::store::{Column, Read, StoreError};
use crate::storage::writer::{CommitObserver, Outcome};

/// The hashes of all keys that have or had metadata of their own, so that it is not looked up for others. Takes 16
/// bytes for each.
#[derive(Debug, Default)]
pub struct MetaKeys(RwLock<HashSet<u64>>);

impl MetaKeys {
    /// Reads them from a store.
    ///
    /// # Errors
    ///
    /// The store cannot be read.
    pub fn load(store: &dyn Read) -> Result<Self, StoreError> {
        let (start, end) = Prefix::Root.range(Kind::Meta);
        let mut cursor = store.scan(Column::Data, &start, &end);
        let mut known = HashSet::new();
        while let Some((row_key, _)) = cursor.next()? {
            known.insert(hash(&super::record_of(row_key)?.key));
        }
        Ok(Self(RwLock::new(known)))
    }

    pub fn is_empty(&self) -> bool {
        self.0.read().unwrap_or_else(PoisonError::into_inner).is_empty()
    }

    /// The key and its ancestors that may have metadata, nearest first.
    pub fn near(&self, key: &Key) -> Vec<Key> {
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner);
        if known.is_empty() {
            return Vec::new();
        }
        let all = std::iter::once(key.clone()).chain(key.ancestors());
        all.filter(|key| known.contains(&hash(key))).collect()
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
            known.extend(outcome.metadata.iter().map(hash));
        }
    }
}

fn hash(key: &Key) -> u64 {
    let mut hasher = DefaultHasher::new();
    key.as_str().hash(&mut hasher);
    hasher.finish()
}

/// What authorization for a key depends on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclContext {
    /// The newest version of its value, which may be a tombstone.
    pub head: Option<Head>,
    /// Its own metadata.
    pub own: Option<GoverningMetadata>,
    /// The metadata of the nearest ancestor that has some.
    pub above: Option<GoverningMetadata>,
}

impl AclContext {
    /// For a key that no metadata governs.
    pub fn of(head: Option<Head>) -> Self {
        Self { head, own: None, above: None }
    }

    /// Reads the metadata that governs `key`, whose value's newest version is `head`. `current` reads the current
    /// version of a record.
    ///
    /// # Errors
    ///
    /// Those of `current`.
    pub fn read<E>(
        metadata: &MetaKeys,
        key: &Key,
        head: Option<Head>,
        current: impl Fn(&RecordId) -> Result<Option<Version>, E>,
    ) -> Result<Self, E> {
        let governing = |key: &Key| {
            let Some((near, version)) = metadata.governing(key, &current)? else { return Ok(None) };
            let value = current(&RecordId::value(near.clone()))?.map(|version| version.head());
            Ok(metadata_of(&near, version, value.as_ref()))
        };
        let (own, above) = match governing(key)? {
            Some(own) if own.key == *key => {
                (Some(own), key.ancestors().next().map_or(Ok(None), |parent| governing(&parent))?)
            }
            above => (None, above),
        };
        Ok(Self { head, own, above })
    }

    /// The key as a resource to write. A deleted or expired value counts as absent.
    pub fn to_write<'a>(&'a self, key: &'a Key, now: UnixMillis) -> Resource<'a> {
        let there = self.head.as_ref().filter(|head| head.absence(now).is_none());
        self.resource(key, there)
    }

    /// The key as a resource to read. Callers who could read a value may also know that it was deleted.
    pub fn to_read<'a>(&'a self, key: &'a Key) -> Resource<'a> {
        self.resource(key, self.head.as_ref())
    }

    /// The key as if it had never been written.
    pub fn unwritten<'a>(&'a self, key: &'a Key) -> Resource<'a> {
        Resource { above: self.above.as_ref(), ..Resource::unwritten(key) }
    }

    fn resource<'a>(&'a self, key: &'a Key, head: Option<&Head>) -> Resource<'a> {
        let own_writer = self.own.as_ref().and_then(|own| own.first_writer);
        Resource {
            has_value: head.is_some(),
            first_writer: head.map_or(own_writer, |head| head.owner),
            own: self.own.as_ref().map(|own| &own.meta),
            above: self.above.as_ref(),
            ..Resource::unwritten(key)
        }
    }
}

/// The metadata in a version, unless it is a tombstone. `value` is the newest version of the key's value.
fn metadata_of(key: &Key, version: Version, value: Option<&Head>) -> Option<GoverningMetadata> {
    let Body::Meta(meta) = version.body else { return None };
    let first_writer = value.map_or(version.owner, |head| head.owner);
    Some(GoverningMetadata { key: key.clone(), meta, first_writer })
}

impl View<'_> {
    /// Reads what authorization for `key` depends on. `head` is the newest version of its value.
    ///
    /// # Errors
    ///
    /// A row cannot be read or is damaged.
    pub fn acl_context(&self, key: &Key, head: Option<Head>) -> Result<AclContext, StoreError> {
        AclContext::read(self.metadata, key, head, |record| {
            Ok(live(self.row(record)?, self.now).ok())
        })
    }

    /// Whether the caller may read `key`, whose value's newest version is `head`. If not, the key must look as if it
    /// had never been written.
    ///
    /// # Errors
    ///
    /// A row cannot be read or is damaged.
    pub fn may_read(&self, key: &Key, head: Option<&Head>) -> Result<bool, StoreError> {
        if key.is_system() {
            return Ok(false);
        }
        if self.caller.is_unrestricted() {
            return Ok(true);
        }
        let acl = self.acl_context(key, head.cloned())?;
        Ok(self.caller.decide(Action::Read, &acl.to_read(key), self.now).is_allowed())
    }

    /// Whether there is a value that the caller may not read.
    pub fn hides(&self, key: &Key) -> bool {
        if self.caller.is_unrestricted() {
            return false;
        }
        let Ok(Some((_, version))) = self.row(&RecordId::value(key.clone())) else { return false };
        matches!(self.may_read(key, Some(&version.head())), Ok(false))
    }

    /// Whether the caller may read the metadata that governs `key`.
    ///
    /// # Errors
    ///
    /// A row cannot be read or is damaged.
    pub fn may_read_metadata(&self, key: &Key) -> Result<bool, StoreError> {
        let value = self.row(&RecordId::value(key.clone()))?;
        let head = value.map(|(_, version)| version.head());
        self.may_read(key, head.as_ref())
    }

    /// Whether a key below `key` belongs to another user than `user`. Also returns true if there are more keys than
    /// one call may read.
    ///
    /// # Errors
    ///
    /// A row cannot be read or is damaged.
    pub fn is_above_others(&self, key: &Key, user: Option<UserId>) -> Result<bool, StoreError> {
        for kind in [Kind::Value, Kind::Meta] {
            let (start, end) = Prefix::Under(key.clone()).range(kind);
            let mut rows = self.read.scan(Column::Data, &start, &end);
            let mut looked = 0;
            while let Some((row_key, value)) = rows.next()? {
                let owner = self.owner_of(row_key, value)?;
                looked += 1;
                if owner.is_some_and(|owner| Some(owner) != user) || looked >= self.scan_keys {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// The owner of a record that exists: set by metadata, else the first writer.
    fn owner_of(&self, row_key: &[u8], value: &[u8]) -> Result<Option<UserId>, StoreError> {
        let head = super::head_of(row_key, value)?;
        if head.absence(self.now).is_some() {
            return Ok(None);
        }
        let (_, version) = super::decode(row_key, value.to_vec())?;
        let named = match version.body {
            Body::Meta(meta) => meta.owner,
            _ => None,
        };
        Ok(named.or(head.owner))
    }

    /// Whether the caller may read an older version. It must be readable with its former owner as well as with the
    /// current one.
    pub(super) fn may_read_revision(&self, key: &Key, acl: &AclContext, former: &Version) -> bool {
        let current = acl.head.as_ref().and_then(|head| head.owner);
        let former_owner = former.owner.filter(|owner| Some(*owner) != current);
        let resource = Resource { former_owner, ..acl.to_read(key) };
        self.caller.is_unrestricted()
            || self.caller.decide(Action::Read, &resource, self.now).is_allowed()
    }
}
