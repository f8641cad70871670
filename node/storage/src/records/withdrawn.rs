//! Copies at an edge that no caller may read any longer, not even from the history: those in a prefix that a shared edge
//! has dropped, and those of a key that the hub hides.
//!
//! A hidden key gets a mark, the record `_system/withdrawn/{hash of the key}`, which withdraws all of its earlier versions.
//! Its tombstone could not do that: conflicts and backups outlast it, and a node that is away never receives it if the key
//! is written again.

use bytes::Bytes;
use kvs_core::{
    Body, Command, ContentType, Key, Kind, Prefix, RecordId, Timestamp, Value, Version, VersionId,
};
use uuid::Uuid;

use super::View;
use crate::store::StoreError;
use crate::writer::Write;

impl View<'_> {
    pub(super) fn is_withdrawn(&self, key: &Key, version: &Version) -> Result<bool, StoreError> {
        let Some(edge) = self.evicting else { return Ok(false) };
        Ok(edge.is_evicted(key.as_str(), version.timestamp.millis())
            || self.is_marked_after(key, version.timestamp)?)
    }

    /// Whether the last value of a deleted or expired key is hidden by the hub.
    pub fn has_withdrawn_past(&self, key: &Key) -> Result<bool, StoreError> {
        let Some((_, newest)) = self.row(&RecordId::value(key.clone()))? else { return Ok(false) };
        let deleted = newest.lineage.filter(|_| newest.body == Body::Tombstone);
        let last_value = deleted.and_then(|lineage| lineage.previous).unwrap_or(newest.timestamp);
        self.is_marked_after(key, last_value)
    }

    /// The deleted and expired keys at and below a prefix whose past can be read.
    pub fn keys_with_only_a_past(&self, prefix: &Prefix) -> Result<Vec<String>, StoreError> {
        let mut keys = Vec::new();
        self.visit_range(prefix.range_with_own(Kind::Value), |key, row, _| {
            if row.head.absence(self.now).is_some() && !self.has_withdrawn_past(key)? {
                keys.push(key.to_string());
            }
            Ok(true)
        })?;
        Ok(keys)
    }

    fn is_marked_after(&self, key: &Key, time: Timestamp) -> Result<bool, StoreError> {
        Ok(self.row(&mark_of(key)?)?.is_some_and(|(_, mark)| mark.timestamp > time))
    }
}

/// The write that withdraws all versions that a key has so far.
pub fn withdrawal(key: &Key) -> Result<Write, StoreError> {
    let body = Body::Value(Value::plain(ContentType::bytes(), Bytes::new()));
    Ok(Write { record: mark_of(key)?, command: Command::put(body, VersionId::new(Uuid::new_v4())) })
}

fn mark_of(key: &Key) -> Result<RecordId, StoreError> {
    let hash = blake3::hash(key.as_str().as_bytes()).to_hex();
    let mark = Key::system(&format!("_system/withdrawn/{}", &hash[..32]));
    mark.map(RecordId::value).map_err(|error| StoreError::Failed(error.to_string()))
}
