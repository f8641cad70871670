//! Conflicts: writes that lost against one whose writer did not know them. A node that sees one keeps it in a record
//! of its own, which is replicated and expires, so that it is found on every node and after its key was written again.
//! Every node does so, since the one that accepted the loser may be gone before the winner reaches it. They all write
//! the same record.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::clock::Timestamp;
use crate::codec;
use crate::fields::{self, Field, LostWrite};
use crate::format::Format;
use crate::id::{NodeId, VersionId};
use crate::key::{Key, KeyError, RecordId};
use crate::merge::{MergeOutcome, Superseded, merge};
use crate::record_kind::{Conflicts, RecordKind};
use crate::value::{ContentType, Value};
use crate::version::{Body, BodyKind, Head, Origin, Version};
use crate::version_vector::VersionVector;

/// The prefix of the records.
pub const PREFIX: &str = "_system/conflicts";
/// How long a conflict is listed.
pub const KEPT: Duration = Duration::from_hours(7 * 24);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The key of a value or of metadata, or the system key of an account or an edge.
    pub key: Key,
    /// The version that lost, with its value. Of a field, the write that lost, without a body.
    pub lost: Version,
    pub winner: Winner,
    pub reason: Superseded,
    /// Set if both wrote a field of metadata or of an account.
    pub field: Option<FieldValues>,
}

/// What two writes set a field to: see [`fields::value`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldValues {
    pub field: Field,
    pub lost: Json,
    pub winner: Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Winner {
    pub uuid: VersionId,
    pub timestamp: Timestamp,
    pub origin: NodeId,
}

impl Winner {
    const fn of(head: &Head) -> Self {
        Self { uuid: head.uuid, timestamp: head.timestamp, origin: head.origin.node }
    }
}

/// The value of a record is this JSON, a line feed, and the version that lost, encoded as on disk. Formats before 4
/// have only the JSON, with the version in `lost`.
#[derive(Serialize, Deserialize)]
struct Stored {
    key: String,
    /// In base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lost: Option<String>,
    winner: Winner,
    reason: Superseded,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    field: Option<FieldValues>,
}

impl Conflict {
    /// The conflict in which the value `lost` loses against `winner`; nothing if that is an overwrite, or if nothing
    /// is lost.
    pub fn find(
        key: &Key,
        lost: &Version,
        winner: &Head,
        reason: Superseded,
        horizon: Timestamp,
    ) -> Option<Self> {
        let had_ended = lost.head().absence(winner.timestamp.millis()).is_some()
            && (lost.body != Body::Tombstone || winner.body == BodyKind::Tombstone);
        let is_plain = winner.knew(lost) || lost.timestamp <= horizon || had_ended;
        let is_listed = RecordKind::of_key(key).policies().conflicts == Conflicts::OfVersions;
        (is_listed && !is_plain).then(|| Self {
            key: key.clone(),
            lost: lost.clone(),
            winner: Winner::of(winner),
            reason,
            field: None,
        })
    }

    /// The conflicts between two versions of a record with fields, one for each field.
    pub fn find_in_fields(
        record: &RecordId,
        versions: [&Version; 2],
        horizon: Timestamp,
    ) -> Vec<Self> {
        let conflict = |LostWrite { field, lost, winner }| Self {
            key: record.key.clone(),
            winner: Winner::of(&winner.0),
            reason: match merge(&winner.0.rank(), &lost.0.rank()) {
                MergeOutcome::FirstWins(reason) => reason,
                MergeOutcome::SecondWins(_) | MergeOutcome::Same => Superseded::Older,
            },
            lost: lost.0.with_body(Body::Tombstone),
            field: Some(FieldValues { field, lost: lost.1, winner: winner.1 }),
        };
        let lost = fields::lost_writes(record, versions[0], versions[1]).into_iter();
        lost.filter(|write| write.lost.0.timestamp > horizon).map(conflict).collect()
    }

    /// Whether `version`, of the same record, replaced the loser on purpose.
    pub fn is_overwritten_by(&self, version: &Head) -> bool {
        let write = match &self.field {
            Some(values) => fields::last_write(version, values.field),
            None => Some(version.clone()),
        };
        write.is_some_and(|write| write.timestamp > self.lost.timestamp && write.knew(&self.lost))
    }

    /// Its record: one for each lost version or field, since nodes may find the conflict with different winners. Later
    /// versions sort first.
    pub fn record(&self) -> Result<RecordId, KeyError> {
        let newest_first = !self.lost.timestamp.bits();
        let id = self.lost.uuid;
        let field = self.field.as_ref().map(|values| format!("-{}", values.field.name()));
        let key = format!("{PREFIX}/{newest_first:016x}-{id}{}", field.unwrap_or_default());
        Key::system(&key).map(RecordId::value)
    }

    /// The version of its record that `origin` writes at `timestamp`, in a cluster that has `format`.
    pub fn version(&self, timestamp: Timestamp, origin: Origin, format: Format) -> Version {
        Version {
            timestamp,
            origin,
            uuid: self.lost.uuid,
            created_at: timestamp.millis(),
            owner: None,
            expires_at: Some(timestamp.millis().after(KEPT)),
            replaced: VersionVector::default(),
            fields: None,
            lineage: None,
            body: self.body(format),
        }
    }

    fn body(&self, format: Format) -> Body {
        let lost = codec::encode(&self.lost, format);
        let stored = Stored {
            key: self.key.as_str().to_owned(),
            lost: None,
            winner: self.winner,
            reason: self.reason,
            field: self.field.clone(),
        };
        // Plain structs of texts and numbers, whose serialization cannot fail.
        let json = serde_json::to_vec(&stored).unwrap_or_default();
        Body::Value(Value::plain(ContentType::bytes(), [&json[..], b"\n", &lost].concat().into()))
    }

    /// Reads the value of a record; nothing if this build does not know it.
    pub fn parse(value: &Bytes) -> Option<Self> {
        let end = value.iter().position(|byte| *byte == b'\n').unwrap_or(value.len());
        let Stored { key, lost, winner, reason, field } =
            serde_json::from_slice(&value[..end]).ok()?;
        let lost = match lost {
            Some(text) => STANDARD.decode(text).ok()?.into(),
            None => value.slice(value.len().min(end + 1)..),
        };
        let key = Key::client(&key).or_else(|_not_of_a_client| Key::system(&key)).ok()?;
        Some(Self { key, lost: codec::decode(&lost).ok()?, winner, reason, field })
    }
}

/// Whether a record is that of a conflict.
pub fn is_record(record: &RecordId) -> bool {
    record.key.is_system() && record.key.as_str().starts_with(PREFIX)
}

/// Encodes the version of a conflict's record anew, with the same timestamp and id. Releases before format 4 stored
/// values of any size in base64, so that their records can be too large for a message. Nothing for other versions.
pub(crate) fn compacted(encoded: &Bytes) -> Option<Bytes> {
    let format = codec::format_of(encoded)?;
    let version = codec::decode(encoded).ok()?;
    let Body::Value(value) = &version.body else { return None };
    let body = Conflict::parse(&value.bytes().ok()?)?.body(format);
    Some(codec::encode(&Version { body, ..version }, format).into())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::Index;
    use uuid::Uuid;

    use super::*;
    use crate::clock::UnixMillis;
    use crate::wire::{EncodedVersion, MAX_RECORD_BYTES, VersionBatch};

    fn version(node: u8, timestamp: u64, body: Body) -> Version {
        Version {
            timestamp: Timestamp::at(UnixMillis(timestamp)),
            origin: Origin { node: NodeId::from_bytes([node; 16]), first_started: UnixMillis(1) },
            uuid: VersionId::new(Uuid::from_u128(timestamp.into())),
            created_at: UnixMillis(1),
            owner: None,
            expires_at: None,
            replaced: VersionVector::default(),
            fields: None,
            lineage: None,
            body,
        }
    }

    fn value(node: u8, timestamp: u64) -> Version {
        version(node, timestamp, Body::Value(Value::plain(ContentType::JSON, "1".into())))
    }

    fn find(lost: &Version, winner: &Version) -> Option<Conflict> {
        let key = Key::client("a/b").unwrap();
        Conflict::find(&key, lost, &winner.head(), Superseded::Older, Timestamp::at(UnixMillis(5)))
    }

    fn stored(conflict: &Conflict, format: Format) -> Bytes {
        if format == Format::Three {
            let lost = STANDARD.encode(codec::encode(&conflict.lost, format));
            let winner = serde_json::to_string(&conflict.winner).unwrap();
            return format!(
                r#"{{"key":"a/b","lost":"{lost}","winner":{winner},"reason":"older"}}"#
            )
            .into();
        }
        let Body::Value(value) = conflict.body(format) else { panic!("{conflict:?}") };
        value.bytes().unwrap()
    }

    fn large_conflict(length: usize) -> Conflict {
        let large = Body::Value(Value::plain(ContentType::bytes(), vec![b'\n'; length].into()));
        find(&version(1, 10, large), &value(2, 20)).unwrap()
    }

    #[test]
    fn a_record_that_an_earlier_release_made_too_large_is_sent_in_a_size_that_it_accepts() {
        let conflict = large_conflict(64 << 20);
        let json = stored(&conflict, Format::Three);
        let old = version(1, 30, Body::Value(Value::plain(ContentType::JSON, json)));
        let record = conflict.record().unwrap().encode().into();
        let sent = EncodedVersion { record, version: codec::encode(&old, Format::Three).into() };
        let received = VersionBatch::pack(&[sent]).unpack().unwrap().remove(0);
        assert!(received.size() <= MAX_RECORD_BYTES, "{}", received.size());
        let (_, version) = received.decode().unwrap();
        assert_eq!(version.head(), old.head(), "digests stay equal");
        let Body::Value(value) = version.body else { panic!("no value") };
        assert!(Conflict::parse(&value.bytes().unwrap()) == Some(conflict), "it has changed");
    }

    proptest! {
        #[test]
        fn no_change_of_a_record_makes_parsing_panic(at: Index, byte: u8, end: Index, old: bool) {
            let format = if old { Format::Three } else { Format::Four };
            let mut bytes = stored(&large_conflict(3), format).to_vec();
            *at.get_mut(&mut bytes) = byte;
            bytes.truncate(end.index(bytes.len() + 1));
            if let Some(parsed) = Conflict::parse(&bytes.into()) {
                prop_assert_eq!(parsed.lost, large_conflict(3).lost, "the checksum covers it");
            }
        }
    }

    #[test]
    fn a_record_reads_back_and_the_latest_sorts_first() {
        let conflict = find(&value(1, 10), &value(2, 20)).unwrap();
        for format in [Format::Three, Format::Four] {
            assert_eq!(Conflict::parse(&stored(&conflict, format)), Some(conflict.clone()));
        }
        assert_eq!(Conflict::parse(&"{}".into()), None);
        let later = find(&value(1, 11), &value(2, 20)).unwrap();
        assert!(later.record().unwrap().encode() < conflict.record().unwrap().encode());
        let other_winner = find(&value(1, 10), &value(2, 21)).unwrap();
        assert_eq!(other_winner.record(), conflict.record(), "a version is listed once");
    }

    #[test]
    fn only_what_the_winner_did_not_know_was_in_conflict() {
        let lost = value(1, 10);
        let mut winner = value(2, 20);
        assert!(find(&lost, &winner).is_some());
        winner.replaced.add(lost.origin.node, Timestamp::at(UnixMillis(9)));
        assert!(find(&lost, &winner).is_some(), "it knew only an earlier write of that node");
        winner.replaced.add(lost.origin.node, lost.timestamp);
        assert_eq!(find(&lost, &winner), None);
        assert_eq!(find(&lost, &value(1, 20)), None, "a node knows its own writes");
        assert_eq!(find(&value(1, 5), &value(2, 20)), None, "every node had it");
    }

    #[test]
    fn a_value_that_had_expired_lost_nothing_and_a_delete_that_was_undone_did() {
        let expired = Version { expires_at: Some(UnixMillis(15)), ..value(1, 10) };
        assert_eq!(find(&expired, &value(2, 20)), None);
        assert!(find(&expired, &value(2, 14)).is_some());
        let delete = version(1, 10, Body::Tombstone);
        assert!(find(&delete, &value(2, 20)).is_some());
        assert_eq!(find(&delete, &version(2, 20, Body::Tombstone)), None);
    }
}
