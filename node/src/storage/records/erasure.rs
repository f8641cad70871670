//! Finds [erasures](kvs_core::erasure), and the rows that they cover.

use kvs_core::codec::RevisionId;
use kvs_core::conflict::{self, Conflict};
use kvs_core::erasure::{self, Erasure, Erasures};
use kvs_core::{Body, BodyKind, Key, RecordId, UnixMillis, Version};

use super::{View, decode, record_of, versions_in};
use crate::storage::local;
use crate::storage::store::{Column, Read, StoreError, rows};

/// What an erasure of a key would do on this node.
#[derive(Debug)]
pub struct ErasurePlan {
    pub erasure: Erasure,
    /// The newest version is an expired value. No erasure reaches it until a delete has replaced it.
    pub is_expired: bool,
    pub versions: usize,
    pub conflicts: usize,
}

impl View<'_> {
    /// Nothing if the caller may not read the key, or this node has no trace of it.
    pub fn plan_erasure(&self, key: &Key) -> Result<Option<ErasurePlan>, StoreError> {
        let newest = self.row(&RecordId::value(key.clone()))?.map(|(_, newest)| newest.head());
        if !self.may_read(key, newest.as_ref())? {
            return Ok(None);
        }
        let value = newest.as_ref().filter(|newest| newest.body == BodyKind::Value);
        let kept = value.filter(|value| value.absence(self.now).is_none()).map(|value| value.uuid);
        // All versions of a key that was purged are before the horizon.
        let horizon = local::purge_horizon(self.read)?.unwrap_or_default();
        let up_to = newest.as_ref().map_or(horizon, |newest| newest.timestamp);
        let erasure = Erasure { key: key.clone(), up_to, kept };
        let is_expired = value.is_some() && kept.is_none();
        let versions = revisions(self.read, &erasure)?.len() + usize::from(is_expired);
        let conflicts = self.count_conflicts(&erasure)?;
        let has_trace = newest.is_some() || versions + conflicts > 0;
        Ok(has_trace.then_some(ErasurePlan { erasure, is_expired, versions, conflicts }))
    }

    /// Whether this node still has values that an erasure covers.
    pub fn has_erasable(&self, erasure: &Erasure) -> Result<bool, StoreError> {
        Ok(!revisions(self.read, erasure)?.is_empty() || self.count_conflicts(erasure)? > 0)
    }

    fn count_conflicts(&self, erasure: &Erasure) -> Result<usize, StoreError> {
        let is_covered =
            |one: &Conflict| one.key == erasure.key && erasure.covers(&one.lost.head());
        Ok(conflicts(self.read, is_covered)?.len())
    }
}

/// The erasures in a store.
pub(crate) fn stored(store: &dyn Read) -> Result<Erasures, StoreError> {
    let mut erasures = Erasures::default();
    for (row_key, version) in versions_in(store, rows::system_range(erasure::PREFIX)?)? {
        if let Some(erasure) = Erasure::parse(&record_of(&row_key)?.key, &version) {
            erasures.add(erasure, &version);
        }
    }
    Ok(erasures)
}

/// The older versions that an erasure covers, with their expiries. A damaged one may have a value, and so counts.
pub(crate) fn revisions(
    store: &dyn Read,
    erasure: &Erasure,
) -> Result<Vec<(RevisionId, Option<UnixMillis>)>, StoreError> {
    let record = RecordId::value(erasure.key.clone());
    let (start, (_, end)) =
        (rows::revisions_up_to(&record, erasure.up_to), rows::revisions_of(&record));
    let (mut older, mut found) = (store.scan(Column::Revisions, &start, &end), Vec::new());
    while let Some((row_key, value)) = older.next()? {
        let (_, id) = rows::read_revision_key(row_key)?;
        let head = rows::read_revision(row_key, value.to_vec()).ok().map(|(_, older)| older.head());
        if head.as_ref().is_none_or(|head| erasure.covers(head)) {
            found.push((id, head.and_then(|head| head.expires_at)));
        }
    }
    Ok(found)
}

/// The records of conflicts that are covered, also expired ones.
pub(crate) fn conflicts(
    store: &dyn Read,
    is_covered: impl Fn(&Conflict) -> bool,
) -> Result<Vec<RecordId>, StoreError> {
    let (start, end) = rows::system_range(conflict::PREFIX)?;
    let (mut records, mut found) = (store.scan(Column::Data, &start, &end), Vec::new());
    while let Some((row_key, value)) = records.next()? {
        if conflict_in(&decode(row_key, value.to_vec())?.1).is_some_and(|one| is_covered(&one)) {
            found.push(record_of(row_key)?);
        }
    }
    Ok(found)
}

/// The conflict in a version of its record.
pub(crate) fn conflict_in(version: &Version) -> Option<Conflict> {
    let Body::Value(value) = &version.body else { return None };
    Conflict::parse(&value.bytes().ok()?)
}
