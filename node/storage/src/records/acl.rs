//! What authorization for a key depends on: who wrote it, and the metadata that governs it.

use std::cell::Cell;
use std::sync::Arc;

use kvs_core::access::{Action, GoverningMetadata, GroupTags, Resource};
use kvs_core::fields::{self, Field};
use kvs_core::{
    Body, Head, Key, Kind, Prefix, Privacy, RecordId, Right, UnixMillis, UserId, Version,
};

use super::meta_keys::Governing;
use super::{MetaKeys, View, live};
use crate::store::{Column, StoreError};

/// What authorization for a key depends on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclContext {
    /// The newest version of its value, which may be a tombstone.
    pub head: Option<Head>,
    /// Its own metadata.
    pub own: Option<Arc<GoverningMetadata>>,
    /// The metadata of the nearest ancestor that has some.
    pub above: Option<Arc<GoverningMetadata>>,
}

impl AclContext {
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
        Self::with(key, head, |key| read_governing(metadata, key, &current))
    }

    /// The same for the present state of a running node, whose metadata is mostly decoded already. `newest` reads the
    /// newest version of a record, which may be deleted or expired.
    ///
    /// # Errors
    ///
    /// Those of `newest`.
    pub fn read_present<E>(
        metadata: &MetaKeys,
        key: &Key,
        head: Option<Head>,
        now: UnixMillis,
        newest: impl Fn(&RecordId) -> Result<Option<Version>, E>,
    ) -> Result<Self, E> {
        let read = |key: &Key| -> Result<_, E> {
            let is_lasting = Cell::new(true);
            let current = |record: &RecordId| -> Result<_, E> {
                let Some(version) = newest(record)? else { return Ok(None) };
                is_lasting.update(|is_lasting| is_lasting && version.expires_at.is_none());
                Ok(version.absence(now).is_none().then_some(version))
            };
            Ok((read_governing(metadata, key, current)?, is_lasting.get()))
        };
        Self::with(key, head, |key| metadata.decoded(key, || read(key)))
    }

    fn with<E>(
        key: &Key,
        head: Option<Head>,
        governing: impl Fn(&Key) -> Result<Governing, E>,
    ) -> Result<Self, E> {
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
        Resource { above: self.above.as_deref(), ..Resource::unwritten(key) }
    }

    fn resource<'a>(&'a self, key: &'a Key, head: Option<&Head>) -> Resource<'a> {
        let own_writer = self.own.as_ref().and_then(|own| own.first_writer);
        Resource {
            has_value: head.is_some(),
            first_writer: head.map_or(own_writer, |head| head.owner),
            own: self.own.as_ref().map(|own| &own.meta),
            above: self.above.as_deref(),
            mode_depth: self.own.as_ref().or(self.above.as_ref()).map_or(0, |it| it.mode_depth),
            ..Resource::unwritten(key)
        }
    }
}

fn read_governing<E>(
    metadata: &MetaKeys,
    key: &Key,
    current: impl Fn(&RecordId) -> Result<Option<Version>, E>,
) -> Result<Governing, E> {
    let Some((key, version)) = metadata.governing(key, &current)? else { return Ok(None) };
    let is_inherited = fields::is_inherited(&version, Field::Mode);
    let Body::Meta(meta) = version.body else { return Ok(None) };
    let mode_depth = match meta.mode {
        None => 0,
        Some(_) if is_inherited => metadata.mode_depth(&key, &current)?,
        Some(_) => key.segments().count(),
    };
    let value = current(&RecordId::value(key.clone()))?;
    let first_writer = value.map_or(version.owner, |value| value.owner);
    Ok(Some(Arc::new(GoverningMetadata { key, meta, first_writer, mode_depth })))
}

/// Decides which keys of a list the caller may read. Neighbours mostly inherit the same metadata and have the same owner, so
/// that is read and decided once and not for each of them.
pub(super) struct ListAccess<'a> {
    view: &'a View<'a>,
    /// The path of the last key's parent, which is empty for the root.
    folder: String,
    /// The ancestor that the last key inherited from, and what it passes on.
    inherited: Option<(Key, Governing)>,
    /// The last decision about a key that inherits that.
    decided: Option<(Likeness, bool)>,
}

/// Keys without metadata of their own that inherit the same are all readable or all hidden if they agree in this.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Likeness {
    owner: Option<UserId>,
    /// Whether the caller has `read` and `admin:resources:read` on the key.
    scopes: [bool; 2],
}

impl<'a> ListAccess<'a> {
    pub(super) const fn new(view: &'a View<'a>) -> Self {
        Self { view, folder: String::new(), inherited: None, decided: None }
    }

    /// As [`View::may_read`].
    pub(super) fn may_read(&mut self, key: &Key, head: &Head) -> Result<bool, StoreError> {
        let view = self.view;
        if key.is_system() || view.caller.is_unrestricted() {
            return view.may_read(key, Some(head));
        }
        if view.metadata.may_have_own(key) {
            return view.may_read(key, Some(head));
        }
        self.enter_folder_of(key)?;
        let scopes = view.caller.authenticated().map(|user| &user.rights.scopes);
        let has = |right| scopes.is_some_and(|scopes| scopes.permits_on(right, key));
        let likeness =
            Likeness { owner: head.owner, scopes: [Right::Read, Right::ReadResources].map(has) };
        if let Some((_, may_read)) = self.decided.filter(|(last, _)| *last == likeness) {
            return Ok(may_read);
        }
        let resource = self.inheriting(key, head);
        let may_read = view.caller.decide(Action::Read, &resource, view.now).is_allowed();
        self.decided = Some((likeness, may_read));
        Ok(may_read)
    }

    /// Whether a row has a value that the caller may read.
    pub(super) fn shows(
        &mut self,
        key: &Key,
        row_key: &[u8],
        value: &[u8],
    ) -> Result<bool, StoreError> {
        let head = super::head_of(row_key, value)?;
        let may_read = self.may_read(key, &head)?;
        if may_read {
            self.view.note(&head);
        }
        Ok(may_read && head.absence(self.view.now).is_none())
    }

    /// As [`Resource::privacy`].
    pub(super) fn privacy(
        &mut self,
        key: &Key,
        head: &Head,
        tags: &GroupTags,
    ) -> Result<Option<Privacy>, StoreError> {
        let tag_of = |group| tags.get(&group).copied();
        if self.view.metadata.may_have_own(key) {
            return Ok(self
                .view
                .acl_context(key, Some(head.clone()))?
                .to_read(key)
                .privacy(tag_of));
        }
        self.enter_folder_of(key)?;
        Ok(self.inheriting(key, head).privacy(tag_of))
    }

    /// A key of the present folder that has no metadata of its own.
    fn inheriting<'b>(&'b self, key: &'b Key, head: &Head) -> Resource<'b> {
        let above = self.inherited.as_ref().and_then(|(_, metadata)| metadata.as_deref());
        Resource {
            has_value: true,
            first_writer: head.owner,
            above,
            mode_depth: above.map_or(0, |above| above.mode_depth),
            ..Resource::unwritten(key)
        }
    }

    fn enter_folder_of(&mut self, key: &Key) -> Result<(), StoreError> {
        let folder = key.lineage().nth(1).unwrap_or_default();
        if self.folder != folder {
            self.inherit_from(self.view.metadata.nearest_above(key), key)?;
            folder.clone_into(&mut self.folder);
        }
        Ok(())
    }

    /// Reads the metadata that governs the ancestor of `key` with this path, unless the last key had the same.
    fn inherit_from(&mut self, path: Option<&str>, key: &Key) -> Result<(), StoreError> {
        if self.inherited.as_ref().map(|(ancestor, _)| ancestor.as_str()) == path {
            return Ok(());
        }
        let view = self.view;
        let read = |ancestor: Key| {
            let governing =
                read_governing(view.metadata, &ancestor, |record| view.live_row(record))?;
            Ok::<_, StoreError>((ancestor, governing))
        };
        let ancestor = key.lineage_where(|other| Some(other) == path).next();
        (self.inherited, self.decided) = (ancestor.map(read).transpose()?, None);
        Ok(())
    }
}

impl View<'_> {
    /// Reads what authorization for `key` depends on. `head` is the newest version of its value.
    ///
    /// # Errors
    ///
    /// A row cannot be read or is damaged.
    pub fn acl_context(&self, key: &Key, head: Option<Head>) -> Result<AclContext, StoreError> {
        AclContext::read(self.metadata, key, head, |record| self.live_row(record))
    }

    fn live_row(&self, record: &RecordId) -> Result<Option<Version>, StoreError> {
        Ok(live(self.row(record)?, self.now).ok())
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

    /// What authorization for a key depends on, if the caller may read it.
    pub fn readable_acl(&self, key: &Key) -> Result<Option<AclContext>, StoreError> {
        let head = self.row(&RecordId::value(key.clone()))?.map(|(_, version)| version.head());
        self.may_read(key, head.as_ref())?.then(|| self.acl_context(key, head)).transpose()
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
    /// one call may read, without counting deleted and expired ones.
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
                let head = super::head_of(row_key, value)?;
                // A mode would also open the past of a private copy.
                if head.owner.and_then(Privacy::of_owner).is_some() {
                    return Ok(true);
                }
                if head.absence(self.now).is_some() {
                    continue;
                }
                let owner = Self::owner_of(row_key, value)?;
                looked += 1;
                if owner.is_some_and(|owner| Some(owner) != user) || looked >= self.scan_keys {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// The owner of a record that exists: set by metadata, else the first writer.
    fn owner_of(row_key: &[u8], value: &[u8]) -> Result<Option<UserId>, StoreError> {
        let (_, version) = super::decode(row_key, value.to_vec())?;
        let named = match version.body {
            Body::Meta(meta) => meta.owner,
            _ => None,
        };
        Ok(named.or(version.owner))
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
