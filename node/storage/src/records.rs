//! Reads records for clients, with their permissions.

pub mod access_changes;
mod acl;
mod changes;
mod changes_cursor;
mod changes_digest;
mod changes_lists;
mod changes_present;
mod changes_received;
mod changes_shared;
mod changes_since;
mod changes_whole;
mod conflicts;
mod content_hash;
pub mod deployments;
mod erasure;
mod hidden;
mod history;
mod listing;
pub mod loads;
mod meta_keys;
pub mod mirrored;
mod page;
mod past;
mod past_store;
mod recent;
pub mod roll_calls;
mod search;
mod subtree;
mod text_prefix;
mod timeline;
mod usage;
mod withdrawn;

use std::cell::RefCell;
use std::fmt;

use bytes::Bytes;
use kvs_core::codec::{self, LocalFields, RowHead};
use kvs_core::session::Session;
use kvs_core::{Absence, Body, Head, Key, Meta, RecordId, UnixMillis, Version};

pub use crate::store::rows::decode;
pub use acl::AclContext;
pub use changes::{Change, KeyFilter, LocalPosition, Operation, TimePosition, TimeRange};
pub use changes_cursor::{ChangesCursor, ResetCause};
pub use changes_digest::{DigestCheck, DigestOutcome};
pub use changes_lists::KeyLists;
pub use changes_present::Present;
pub use changes_shared::{SharedChange, SharedProgress};
pub use changes_since::Changes;
pub use conflicts::ConflictPosition;
pub use content_hash::{Content, ContentHash};
pub use erasure::ErasurePlan;
pub use history::Revision;
pub use listing::{Child, Entry, ListPosition, Summary, TreeBounds};
pub use meta_keys::MetaKeys;
pub use page::{BadCursor, Cursor, Page};
pub use past::{Comparison, Moment, RecordPosition, Source};
pub use past_store::Gaps;
pub use recent::Recent;
pub use search::SearchPosition;
pub use text_prefix::range_of_prefix;
pub use usage::UsageByChild;
pub use withdrawn::withdrawal;

use crate::caller::Caller;
use crate::store::rows::{record_of, record_reusing};
use crate::store::{Column, Read, StoreError, rows};

/// The records that a caller may read, at one instant of wall time.
#[derive(Clone, Copy)]
pub struct View<'a> {
    /// The store, or a snapshot of it.
    pub read: &'a dyn Read,
    pub caller: &'a Caller,
    /// Which keys may have metadata.
    pub metadata: &'a MetaKeys,
    /// What readers of changes have collected of this store.
    pub lists: &'a KeyLists,
    /// Values that expire by then are absent.
    pub now: UnixMillis,
    /// Rows that one call may read before it returns an incomplete page.
    pub scan_keys: usize,
    /// What the caller was shown, deleted keys included: another node must not answer with something older.
    pub shown: &'a RefCell<Session>,
    /// Has the prefixes that a shared edge has dropped. `None` if the store never was an edge, and so has withdrawn nothing.
    pub evicting: Option<&'a kvs_edge::mirror::State>,
}

impl fmt::Debug for View<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "View({:?} at {})", self.caller, self.now)
    }
}

impl View<'_> {
    /// Adds a version to what the caller was shown.
    pub fn note(&self, head: &Head) {
        let mut shown = self.shown.borrow_mut();
        for (node, timestamp) in head.writes() {
            shown.add(node, timestamp);
        }
    }

    /// The newest version of a value, which may be deleted or expired. `None` if the caller may not read it.
    pub fn newest(&self, key: &Key) -> Result<Option<(LocalFields, Version)>, StoreError> {
        let found = self.row(&RecordId::value(key.clone()))?;
        let head = found.as_ref().map(|(_, version)| version.head());
        let may_read = self.may_read(key, head.as_ref())?;
        if let Some(head) = head.filter(|_| may_read) {
            self.note(&head);
        }
        Ok(found.filter(|_| may_read))
    }

    /// The newest version of a record, which may be deleted or expired, without a check of permissions.
    pub fn row(&self, record: &RecordId) -> Result<Option<(LocalFields, Version)>, StoreError> {
        row(self.read, record)
    }

    /// The current version of a value, or why there is none that the caller may read.
    pub fn current(&self, key: &Key) -> Result<Result<Version, Absence>, StoreError> {
        Ok(live(self.newest(key)?, self.now))
    }

    /// The metadata of exactly this key, with its version, without a check of permissions.
    pub fn own_metadata(&self, key: &Key) -> Result<Option<(Version, Meta)>, StoreError> {
        let newest = self.row(&RecordId::meta(key.clone()))?;
        if let Some((_, version)) = &newest {
            self.note(&version.head());
        }
        let current = live(newest, self.now);
        Ok(current.ok().and_then(|version| match &version.body {
            Body::Meta(meta) => Some((version.clone(), meta.clone())),
            _ => None,
        }))
    }

    /// The metadata that applies to a key, and the key or ancestor that it belongs to. Permissions are not checked.
    pub fn governing_metadata(&self, key: &Key) -> Result<Option<(Key, Meta)>, StoreError> {
        let own = |record: &RecordId| {
            Ok::<_, StoreError>(self.own_metadata(&record.key)?.map(|(version, _)| version))
        };
        Ok(self.metadata.governing(key, own)?.and_then(|(key, version)| match version.body {
            Body::Meta(meta) => Some((key, meta)),
            _ => None,
        }))
    }
}

/// Like [`View::row`], for callers without a view.
pub fn row(
    store: &dyn Read,
    record: &RecordId,
) -> Result<Option<(LocalFields, Version)>, StoreError> {
    let row_key = record.encode();
    store.get(Column::Data, &row_key)?.map(|value| decode(&row_key, value)).transpose()
}

/// Decodes a row of [`Column::Data`] without its body.
fn head_of(row_key: &[u8], value: &[u8]) -> Result<Head, StoreError> {
    Ok(row_head(row_key, value)?.head)
}

fn row_head<'a>(row_key: &[u8], value: &'a [u8]) -> Result<RowHead<'a>, StoreError> {
    RowHead::decode(value).map_err(|error| rows::damaged(Column::Data, row_key, error))
}

/// Decodes the version in a row of [`Column::Data`]. Its body shares the memory of `value`.
pub fn version_of(row_key: &[u8], value: &Bytes) -> Result<Version, StoreError> {
    codec::decode_row_version(value).map_err(|error| rows::damaged(Column::Data, row_key, error))
}

/// The newest versions in a small range of [`Column::Data`], each with the key of its row.
pub fn versions_in(
    store: &dyn Read,
    (start, end): (Vec<u8>, Vec<u8>),
) -> Result<Vec<(Vec<u8>, Version)>, StoreError> {
    let mut data = store.scan(Column::Data, &start, &end);
    let mut found = Vec::new();
    while let Some((row_key, value)) = data.next()? {
        found.push((row_key.to_vec(), decode(row_key, value.to_vec())?.1));
    }
    Ok(found)
}

/// The version that clients see at `now`, or why they see none.
pub fn live(newest: Option<(LocalFields, Version)>, now: UnixMillis) -> Result<Version, Absence> {
    let (_, version) = newest.ok_or(Absence::NeverWritten)?;
    match version.absence(now) {
        Some(absence) => Err(absence),
        None => Ok(version),
    }
}

#[cfg(test)]
mod tests;
