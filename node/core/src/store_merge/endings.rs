//! The latest versions of all records by which access can end, which a node keeps beside its backups. A restore
//! [replays](super::replay) them.
//!
//! Tombstones and erasures stay here after the store has purged them, since a backup can be older than that.
//!
//! The only values here are the successors of erased ones. An erasure also takes the value out of all backups, so a restore
//! would otherwise leave nothing of a rotated password, and edges and running programs would drop the new one too.
//!
//! Law, a property test: the content does not depend on the order in which versions are added.

mod latest;

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use self::latest::Latest;
use crate::account::AccountPath;
use crate::clock::{Timestamp, UnixMillis};
use crate::erasure::{Erasure, Erasures};
use crate::format::Format;
use crate::key::{Key, Kind, RecordId};
use crate::record_kind::RecordKind;
use crate::version::{Body, Head, Version};
use crate::wire::{self, WireError};
use crate::{codec, erasure, fields};

/// Every key can have metadata, so only this many of its latest changes are certain to be kept.
const MAX_METADATA: usize = 10_000;

/// Encoded versions with their timestamps, by the encoded ids of their records.
type Versions = BTreeMap<Bytes, (Timestamp, Bytes)>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endings {
    system: Versions,
    metadata: Versions,
    /// The values that have taken the place of erased ones.
    successors: Latest,
    /// The versions, without their values, with which copies of another store's keys became private or got other readers.
    closed_copies: Latest,
    /// For the fingerprint of each secret of the cluster file: when it came or went, and whether it was dropped.
    secrets: BTreeMap<String, (UnixMillis, bool)>,
}

/// What one node has written beside its backups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedEndings {
    /// The cluster of the node, which tells its store from a copy that was restored for a drill.
    pub cluster: Option<Uuid>,
    pub written: UnixMillis,
    pub endings: Endings,
}

impl SavedEndings {
    pub fn encode(&self) -> Vec<u8> {
        wire::encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        wire::decode("record of ended access", bytes)
    }
}

impl Endings {
    /// The folders of all system records for which [`Self::includes`] holds.
    pub const FOLDERS: [&str; 7] = [
        "_system/revoked",
        "_system/users",
        "_system/groups",
        "_system/memberships",
        "_system/keys",
        "_system/edges",
        erasure::PREFIX,
    ];

    /// Whether the system record with this key is kept. Signing keys are, because a new one replaces those that are revoked.
    pub fn includes(key: &Key) -> bool {
        match RecordKind::of_key(key) {
            RecordKind::Account
            | RecordKind::Revocation
            | RecordKind::Edge
            | RecordKind::Enrolment
            | RecordKind::EdgeSecret => true,
            RecordKind::Credential => {
                matches!(AccountPath::parse(key), Some(AccountPath::SigningKey(_)))
            }
            _ => key.is_system() && key.as_str().starts_with(erasure::PREFIX),
        }
    }

    /// Adds a version of metadata, or of a record for which [`Self::includes`] holds.
    pub fn add(&mut self, record: &RecordId, version: &Version) {
        if let Some(erasure) = Erasure::parse(&record.key, version)
            && self.successor(&erasure.key).is_some_and(|value| erasure.covers(&value.head()))
        {
            self.successors.remove(&RecordId::value(erasure.key));
        }
        let merged = self.get(record).map(|known| fields::merged(record, &known, version));
        let version = merged.as_ref().unwrap_or(version);
        let entry = (version.timestamp, codec::encode(version, Format::NEWEST).into());
        let versions =
            if record.kind == Kind::Meta { &mut self.metadata } else { &mut self.system };
        versions.insert(record.encode().into(), entry);
        if self.metadata.len() > 2 * MAX_METADATA {
            let mut times: Vec<_> = self.metadata.values().map(|(time, _)| *time).collect();
            let (_, &mut oldest, _) = times.select_nth_unstable(MAX_METADATA);
            self.metadata.retain(|_, (time, _)| *time > oldest);
        }
    }

    /// Adds a value that an erasure of its key has left. Returns false if the key has one already: to follow each later
    /// write would be the job of a backup.
    pub fn add_successor(&mut self, key: &Key, value: &Version) -> bool {
        let is_first = self.successor(key).is_none();
        if is_first {
            self.successors.add(&RecordId::value(key.clone()), value);
        }
        is_first
    }

    pub fn successor(&self, key: &Key) -> Option<Version> {
        self.successors.get(&RecordId::value(key.clone()))
    }

    /// Drops the successors that were erased in turn, and those whose erasures have expired by `now`. A value that was
    /// deleted since must not stay here for good.
    pub fn drop_former_successors(&mut self, now: UnixMillis) {
        if self.successors.is_empty() {
            return;
        }
        let mut erasures = Erasures::default();
        for (record, version) in decoded(&self.system) {
            if let Some(erasure) = Erasure::parse(&record.key, &version) {
                erasures.add(erasure, &version);
            }
        }
        erasures.purge(Timestamp::at(now));
        let is_former = |(record, value): &(RecordId, Version)| {
            erasures.of(&record.key).is_none_or(|erasure| erasure.covers(&value.head()))
        };
        for (record, _) in Vec::from_iter(self.successors.all().filter(is_former)) {
            self.successors.remove(&record);
        }
    }

    /// Adds the version with which a copy has got its [`Privacy`](crate::Privacy).
    pub fn add_closed_copy(&mut self, key: &Key, head: &Head) {
        let version = Version { expires_at: None, ..head.clone().with_body(Body::Tombstone) };
        self.closed_copies.add(&RecordId::value(key.clone()), &version);
    }

    pub fn closed_copies(&self) -> impl Iterator<Item = (RecordId, Version)> {
        self.closed_copies.all()
    }

    /// Adds what another node, or an earlier run of this one, has recorded.
    pub fn extend(&mut self, other: &Self) {
        for (record, version) in other.versions() {
            self.add(&record, &version);
        }
        for (record, version) in other.successors.all() {
            self.successors.add(&record, &version);
        }
        self.drop_former_successors(UnixMillis(0));
        for (record, version) in other.closed_copies() {
            self.closed_copies.add(&record, &version);
        }
        for (fingerprint, state) in &other.secrets {
            let known = self.secrets.entry(fingerprint.clone()).or_insert(*state);
            *known = (*known).max(*state);
        }
    }

    pub fn get(&self, record: &RecordId) -> Option<Version> {
        let versions = if record.kind == Kind::Meta { &self.metadata } else { &self.system };
        codec::decode(&versions.get(record.encode().as_slice())?.1).ok()
    }

    /// All system records and metadata. The metadata of a prefix precedes that of the keys below it.
    pub fn versions(&self) -> impl Iterator<Item = (RecordId, Version)> {
        decoded(&self.system).chain(decoded(&self.metadata))
    }

    /// Notes the secrets that the cluster file has now. All others were dropped. Returns whether that is news.
    pub fn note_secrets(&mut self, fingerprints: &[String], now: UnixMillis) -> bool {
        let before = self.secrets.clone();
        for fingerprint in fingerprints {
            self.secrets.entry(fingerprint.clone()).or_insert((now, false));
        }
        for (fingerprint, (since, is_dropped)) in &mut self.secrets {
            if *is_dropped == fingerprints.contains(fingerprint) {
                *since = now.max(UnixMillis(since.0.saturating_add(1)));
                *is_dropped = !*is_dropped;
            }
        }
        self.secrets != before
    }

    /// Whether the cluster has dropped this secret. Nothing if it is not known to have had it.
    pub fn is_dropped(&self, fingerprint: &str) -> Option<bool> {
        self.secrets.get(fingerprint).map(|(_, is_dropped)| *is_dropped)
    }
}

fn decoded(versions: &Versions) -> impl Iterator<Item = (RecordId, Version)> {
    versions.iter().filter_map(|(record, (_, version))| {
        Some((RecordId::decode(record).ok()?, codec::decode(version).ok()?))
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::id::{NodeId, VersionId};
    use crate::value::{ContentType, Value};
    use crate::version::Origin;

    fn tombstone(timestamp: u64) -> Version {
        Version {
            timestamp: Timestamp::from_bits(timestamp),
            origin: Origin { node: NodeId::new(Uuid::nil()), first_started: UnixMillis(0) },
            uuid: VersionId::new(Uuid::nil()),
            created_at: UnixMillis(0),
            owner: None,
            expires_at: None,
            replaced: crate::version_vector::VersionVector::new(),
            fields: None,
            lineage: None,
            body: Body::Tombstone,
        }
    }

    fn metadata(number: u64) -> RecordId {
        RecordId::meta(Key::client(&format!("k{number}")).unwrap())
    }

    fn of(writes: impl IntoIterator<Item = (u64, u64)>) -> Endings {
        let mut endings = Endings::default();
        for (number, timestamp) in writes {
            endings.add(&metadata(number), &tombstone(timestamp));
        }
        endings
    }

    proptest! {
        #[test]
        fn the_order_of_versions_does_not_matter_and_all_are_saved(
            writes in prop::collection::vec((0..4_u64, 1..9_u64), 0..9),
        ) {
            let endings = of(writes.iter().copied());
            prop_assert_eq!(&endings, &of(writes.into_iter().rev()));
            let saved = SavedEndings { cluster: Some(Uuid::max()), written: UnixMillis(7), endings };
            prop_assert_eq!(SavedEndings::decode(&saved.encode()), Ok(saved));
        }

        #[test]
        fn a_truncated_record_is_refused(writes in prop::collection::vec(any::<(u64, u64)>(), 0..4)) {
            let saved = SavedEndings { cluster: None, written: UnixMillis(7), endings: of(writes) };
            let bytes = saved.encode();
            prop_assert!((0..bytes.len()).all(|end| SavedEndings::decode(&bytes[..end]).is_err()));
        }
    }

    #[test]
    fn only_the_latest_changes_of_metadata_are_kept() {
        let last = 2 * MAX_METADATA as u64 + 1;
        let endings = of((1..=last).map(|number| (number, number)));
        assert_eq!(endings.metadata.len(), MAX_METADATA);
        assert!(endings.get(&metadata(last)).is_some() && endings.get(&metadata(1)).is_none());
    }

    fn value(timestamp: u64, bytes: usize) -> Version {
        let value = Value::plain(ContentType::JSON, vec![b'1'; bytes].into());
        tombstone(timestamp).with_body(Body::Value(value))
    }

    /// The record of the erasure expires at the time 1,000.
    fn erase(endings: &mut Endings, key: &Key, up_to: u64) {
        let erasure = Erasure { key: key.clone(), up_to: Timestamp::from_bits(up_to), kept: None };
        let version = tombstone(up_to + 1).with_body(erasure.body());
        let version = Version { expires_at: Some(UnixMillis(1_000)), ..version };
        endings.add(&erasure.record().unwrap(), &version);
    }

    #[test]
    fn a_successor_stays_until_it_is_erased_on_any_node_or_its_erasure_expires() {
        let (key, mut behind) = (Key::client("password").unwrap(), Endings::default());
        erase(&mut behind, &key, 1);
        assert!(behind.add_successor(&key, &value(3, 1)));
        assert!(!behind.add_successor(&key, &value(4, 1)));
        let mut ahead = behind.clone();
        erase(&mut ahead, &key, 5);
        assert_eq!(ahead.successor(&key), None);
        ahead.extend(&behind);
        assert_eq!(ahead.successor(&key), None);

        for (now, expected) in [(999, Some(value(3, 1))), (1_001, None)] {
            behind.drop_former_successors(UnixMillis(now));
            assert_eq!(behind.successor(&key), expected);
        }
    }

    #[test]
    fn the_oldest_successors_give_way() {
        let mut endings = Endings::default();
        let keys = [1, 2, 3, 4, 5].map(|number| (number, metadata(number).key));
        for (number, key) in &keys {
            endings.add_successor(key, &value(*number, 1_000_000));
        }
        let kept = keys.map(|(_, key)| endings.successor(&key).is_some());
        assert_eq!(kept, [false, false, false, true, true]);
    }

    #[test]
    fn a_secret_is_dropped_once_any_node_has_seen_it_go() {
        let [old, new] = ["old", "new"].map(|name| [name.to_owned()]);
        let mut behind = Endings::default();
        assert!(behind.note_secrets(&old, UnixMillis(5)));
        assert!(!behind.note_secrets(&old, UnixMillis(9)));
        let mut rotated = behind.clone();
        assert!(rotated.note_secrets(&new, UnixMillis(1)));
        behind.extend(&rotated);
        let states = ["old", "new", "other"].map(|name| behind.is_dropped(name));
        assert_eq!(states, [Some(true), Some(false), None]);
    }
}
