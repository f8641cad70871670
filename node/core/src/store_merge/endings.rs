//! The latest versions of all records by which access can end, which a node keeps beside its backups. A restore
//! [replays](super::replay) them.
//!
//! Tombstones and erasures stay here after the store has purged them, since a backup can be older than that. No value of
//! a key is ever among these records.
//!
//! Law, a property test: the content does not depend on the order in which versions are added.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::account::AccountPath;
use crate::clock::{Timestamp, UnixMillis};
use crate::format::Format;
use crate::key::{Key, Kind, RecordId};
use crate::record_kind::RecordKind;
use crate::version::Version;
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

    /// Adds what another node, or an earlier run of this one, has recorded.
    pub fn extend(&mut self, other: &Self) {
        for (record, version) in other.versions() {
            self.add(&record, &version);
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

    /// All records. The metadata of a prefix precedes that of the keys below it.
    pub fn versions(&self) -> impl Iterator<Item = (RecordId, Version)> {
        self.system.iter().chain(&self.metadata).filter_map(|(record, (_, version))| {
            Some((RecordId::decode(record).ok()?, codec::decode(version).ok()?))
        })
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::id::{NodeId, VersionId};
    use crate::version::{Body, Origin};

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
