//! Erasures: a person has asked that no node keeps the earlier values of a key.
//!
//! Each is a system record, so it reaches nodes that are away or join later. It has nothing of the values. It expires, and
//! is in force until it is purged, by when every member has it. Deletes have no values, and stay in the history.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::conflict::Conflict;
use crate::id::VersionId;
use crate::key::{Key, KeyError, RecordId};
use crate::rules;
use crate::value::{ContentType, Value};
use crate::version::{Body, BodyKind, Head, Version};

/// The prefix of the records.
pub const PREFIX: &str = "_system/erasures";
/// The lifetime of a record.
pub const KEPT: Duration = Duration::from_hours(90 * 24);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Erasure {
    pub key: Key,
    /// The values up to and including this timestamp are erased.
    pub up_to: Timestamp,
    /// The value that was current, and so stays.
    pub kept: Option<VersionId>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    key: String,
    up_to: Timestamp,
    kept: Option<VersionId>,
}

impl Erasure {
    /// Its record. Each bound has its own, so that an erasure on a node that is behind replaces none that reaches further.
    pub fn record(&self) -> Result<RecordId, KeyError> {
        let hash = blake3::hash(self.key.as_str().as_bytes()).to_hex();
        let key = format!("{PREFIX}/{}-{:016x}", &hash[..32], self.up_to.bits());
        Key::system(&key).map(RecordId::value)
    }

    pub fn body(&self) -> Body {
        let stored = Stored { key: self.key.to_string(), up_to: self.up_to, kept: self.kept };
        // A plain struct of texts and numbers, whose serialization cannot fail.
        let json = serde_json::to_vec(&stored).unwrap_or_default();
        Body::Value(Value::plain(ContentType::JSON, json.into()))
    }

    /// Reads a version of a record; nothing if that is no erasure.
    pub fn parse(record: &Key, version: &Version) -> Option<Self> {
        if !record.is_system() || !record.as_str().starts_with(PREFIX) {
            return None;
        }
        let Stored { key, up_to, kept } = rules::parse(version)?;
        Some(Self { key: Key::client(&key).ok()?, up_to, kept })
    }

    /// Whether it erases this version of its key.
    pub fn covers(&self, version: &Head) -> bool {
        version.body == BodyKind::Value
            && version.timestamp <= self.up_to
            && Some(version.uuid) != self.kept
    }
}

/// For each key, the erasure that reaches furthest, and when its record expires.
#[derive(Clone, Debug, Default)]
pub struct Erasures(BTreeMap<String, (Erasure, Timestamp)>);

impl Erasures {
    /// Adds the erasure that was read from this version.
    pub fn add(&mut self, erasure: Erasure, version: &Version) {
        let end = version.head().absent_from().unwrap_or(Timestamp::MAX);
        let known = self.0.get(erasure.key.as_str());
        if known.is_none_or(|(known, known_end)| (known.up_to, *known_end) <= (erasure.up_to, end))
        {
            self.0.insert(erasure.key.to_string(), (erasure, end));
        }
    }

    pub fn of(&self, key: &Key) -> Option<&Erasure> {
        self.0.get(key.as_str()).map(|(erasure, _)| erasure)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Erasure> {
        self.0.values().map(|(erasure, _)| erasure)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn covers(&self, key: &Key, version: &Head) -> bool {
        self.of(key).is_some_and(|erasure| erasure.covers(version))
    }

    /// Whether the record of a conflict has a value that is erased.
    pub fn covers_loser(&self, conflict: &Conflict) -> bool {
        self.covers(&conflict.key, &conflict.lost.head())
    }

    /// Forgets those whose records are purged.
    pub fn purge(&mut self, horizon: Timestamp) {
        self.0.retain(|_, (_, end)| *end >= horizon);
    }
}
