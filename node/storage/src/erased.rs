//! Finds [erasures](kvs_core::erasure), and the rows that they cover.

use kvs_core::codec::RevisionId;
use kvs_core::conflict::{self, Conflict};
use kvs_core::erasure::{self, Erasure, Erasures};
use kvs_core::{Body, RecordId, UnixMillis, Version};

use crate::store::{Column, Read, StoreError, rows};

/// The erasures in a store.
pub(crate) fn stored(store: &dyn Read) -> Result<Erasures, StoreError> {
    let mut erasures = Erasures::default();
    let (start, end) = rows::system_range(erasure::PREFIX)?;
    let mut records = store.scan(Column::Data, &start, &end);
    while let Some((row_key, value)) = records.next()? {
        let (_, version) = rows::decode(row_key, value.to_vec())?;
        if let Some(erasure) = Erasure::parse(&rows::record_of(row_key)?.key, &version) {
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
        if conflict_in(&rows::decode(row_key, value.to_vec())?.1)
            .is_some_and(|one| is_covered(&one))
        {
            found.push(rows::record_of(row_key)?);
        }
    }
    Ok(found)
}

/// The conflict in a version of its record.
pub(crate) fn conflict_in(version: &Version) -> Option<Conflict> {
    let Body::Value(value) = &version.body else { return None };
    Conflict::parse(&value.bytes().ok()?)
}
