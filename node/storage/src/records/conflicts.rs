//! Conflicts below a prefix, from the records that nodes keep of them.

use kvs_core::account::AccountPath;
use kvs_core::conflict::{self, Conflict};
use kvs_core::record_kind::RecordKind;
use kvs_core::{Body, Key, Kind, Prefix, Privacy, RecordId, Right, UnixMillis, Version, VersionId};

use super::{Cursor, KeyFilter, Page, View, decode, live};
use crate::store::{Column, StoreError, rows};

/// A position in the list of conflicts: the row after the last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConflictPosition(Vec<u8>);

impl Cursor for ConflictPosition {
    const TAG: u8 = b'x';

    fn parts(&self) -> Vec<Vec<u8>> {
        vec![self.0.clone()]
    }

    fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        let [row_key] = parts else { return None };
        Some(Self(row_key.to_vec()))
    }
}

impl View<'_> {
    /// Conflicts of keys at and below `prefix` that the caller may read, the latest first. Those of accounts are below
    /// the root.
    pub fn conflicts(
        &self,
        prefix: &Prefix,
        after: Option<&ConflictPosition>,
        limit: usize,
    ) -> Result<Page<Conflict, ConflictPosition>, StoreError> {
        let all =
            Key::system(conflict::PREFIX).map_err(|error| StoreError::Failed(error.to_string()))?;
        let (start, end) = Prefix::Under(all).range(Kind::Value);
        let from = after.map_or(&start, |ConflictPosition(row_key)| row_key.max(&start));
        let mut found = self.read.scan(Column::Data, from, &end);
        let mut items = Vec::new();
        for _ in 0..self.scan_keys {
            let Some((row_key, value)) = found.next()? else {
                return Ok(Page { items, next: None });
            };
            let next = ConflictPosition([row_key, &[0]].concat());
            if let Some(conflict) = self.conflict(prefix, row_key, value.to_vec(), self.now)? {
                items.push(conflict);
                if items.len() >= limit {
                    return Ok(Page { items, next: Some(next) });
                }
            }
        }
        let next = found.next()?.map(|(row_key, _)| ConflictPosition(row_key.to_vec()));
        Ok(Page { items, next })
    }

    /// Reads a row of the list; nothing if it has expired `at` that time, is not of these keys, or the caller may not read it.
    pub(super) fn conflict(
        &self,
        keys: &(impl KeyFilter + ?Sized),
        row_key: &[u8],
        value: Vec<u8>,
        at: UnixMillis,
    ) -> Result<Option<Conflict>, StoreError> {
        let Ok(version) = live(Some(decode(row_key, value)?), at) else { return Ok(None) };
        let Body::Value(value) = &version.body else { return Ok(None) };
        let named = |_error| {
            rows::damaged(Column::Data, row_key, kvs_core::codec::DecodeError::Field("the value"))
        };
        let conflict = Conflict::parse(&value.bytes().map_err(named)?);
        let Some(conflict) = conflict.filter(|conflict| keys.includes(&conflict.key)) else {
            return Ok(None);
        };
        if !self.may_see_conflict(&conflict)? {
            return Ok(None);
        }
        self.note(&version.head());
        Ok(Some(conflict))
    }

    fn may_see_conflict(&self, conflict: &Conflict) -> Result<bool, StoreError> {
        match (&conflict.field, AccountPath::parse(&conflict.key)) {
            _ if RecordKind::of_key(&conflict.key) == RecordKind::Edge => {
                Ok(self.caller.permits(Right::ReadUsers))
            }
            (None, _) if self.is_withdrawn(&conflict.key, &conflict.lost)? => Ok(false),
            (None, _) if self.is_closed_copy(&conflict.key)? => Ok(false),
            (None, _) => self.may_read(&conflict.key, Some(&conflict.lost.head())),
            (Some(_), None) => self.may_read_metadata(&conflict.key),
            (Some(_), Some(AccountPath::User(_))) => Ok(self.caller.permits(Right::ReadUsers)),
            (Some(_), Some(_)) => Ok(self.caller.permits(Right::ReadGroups)),
        }
    }

    /// Whether a key is a private copy that the caller may not read. A loser may be from before it became private.
    fn is_closed_copy(&self, key: &Key) -> Result<bool, StoreError> {
        if self.caller.is_unrestricted() {
            return Ok(false);
        }
        let head = self.row(&RecordId::value(key.clone()))?.map(|(_, version)| version.head());
        let is_private = head.as_ref().and_then(|head| Privacy::of_owner(head.owner?)).is_some();
        Ok(is_private && !self.may_read(key, head.as_ref())?)
    }

    /// The version of this key's value that lost a conflict.
    pub fn lost_version(&self, key: &Key, uuid: VersionId) -> Result<Option<Version>, StoreError> {
        let prefix = Prefix::Under(key.clone());
        let mut after = None;
        loop {
            // One by one, since each has a value.
            let page = self.conflicts(&prefix, after.as_ref(), 1)?;
            let is_it = |conflict: &Conflict| {
                conflict.key == *key && conflict.lost.uuid == uuid && conflict.field.is_none()
            };
            if let Some(found) = page.items.into_iter().find(is_it) {
                return Ok(Some(found.lost));
            }
            let Some(next) = page.next else { return Ok(None) };
            after = Some(next);
        }
    }

    /// The version that won a conflict, if this node still has it.
    pub fn winner(&self, conflict: &Conflict) -> Result<Option<Version>, StoreError> {
        // Whoever may see the conflict of an edge may see both of its versions.
        let current = match RecordKind::of_key(&conflict.key) {
            RecordKind::Edge => self.row(&RecordId::value(conflict.key.clone()))?,
            _ => self.newest(&conflict.key)?,
        };
        let current = current.map(|(_, version)| version);
        if let Some(version) = current.filter(|version| version.uuid == conflict.winner.uuid) {
            return Ok(Some(version));
        }
        let row_key = rows::revision(
            &RecordId::value(conflict.key.clone()),
            conflict.winner.timestamp,
            conflict.winner.uuid,
        );
        let Some(value) = self.read.get(Column::Revisions, &row_key)? else { return Ok(None) };
        Ok(Some(rows::read_revision(&row_key, value)?.1))
    }
}
