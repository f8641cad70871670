//! The versions of one value.

use kvs_core::{Key, RecordId, Superseded, Timestamp, UnixMillis, Version, VersionId};

use super::View;
use crate::local;
use crate::store::{Column, StoreError, rows};

/// A version of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revision {
    pub version: Version,
    /// Why it is not the newest version. `None` if it is.
    pub superseded: Option<Superseded>,
}

impl View<'_> {
    /// Visits the newest version of a value, as [`Self::newest`], then the older ones from `up_to` back, for as long as
    /// `visit` returns true. Skips those that the caller may not read by the current metadata and, unless the key has a
    /// retention period, those that were replaced before `oldest`.
    pub fn visit_history(
        &self,
        key: &Key,
        oldest: UnixMillis,
        up_to: Timestamp,
        mut visit: impl FnMut(Revision) -> bool,
    ) -> Result<(), StoreError> {
        let Some((_, version)) = self.newest(key)? else { return Ok(()) };
        if self.is_withdrawn(key, &version)? {
            return Ok(());
        }
        let acl = self.acl_context(key, Some(version.head()))?;
        let is_retained = local::retentions(self.read)?.retains(key.as_str());
        let oldest = if is_retained { UnixMillis(0) } else { oldest };
        let mut replaced_at = version.timestamp;
        let mut wants_more = visit(Revision { version, superseded: None });
        let record = RecordId::value(key.clone());
        // Only the version after it shows when one was replaced. Without a retention period, there are few.
        let first = if oldest == UnixMillis(0) { up_to } else { Timestamp::MAX };
        let (start, (_, end)) =
            (rows::revisions_up_to(&record, first), rows::revisions_of(&record));
        let mut revisions = self.read.scan(Column::Revisions, &start, &end);
        while wants_more
            && replaced_at.millis() >= oldest
            && let Some((row_key, value)) = revisions.next()?
        {
            let (reason, version) = rows::read_revision(row_key, value.to_vec())?;
            replaced_at = version.timestamp;
            if version.timestamp <= up_to
                && !self.is_withdrawn(key, &version)?
                && self.may_read_revision(key, &acl, &version)
            {
                wants_more = visit(Revision { version, superseded: Some(reason) });
            }
        }
        Ok(())
    }

    /// A version of a value, from its history.
    pub fn revision(
        &self,
        key: &Key,
        uuid: VersionId,
        oldest: UnixMillis,
    ) -> Result<Option<Revision>, StoreError> {
        let mut found = None;
        self.visit_history(key, oldest, Timestamp::MAX, |revision| {
            found = Some(revision).filter(|revision| revision.version.uuid == uuid);
            found.is_none()
        })?;
        Ok(found)
    }
}
