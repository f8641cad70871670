//! How an edge and its hub find the keys in which they differ, with one request and one scan of each for a page.
//!
//! The edge spreads the keys of a page over buckets, and sends the hash of each bucket: half a byte for a key. The hub
//! answers with its keys in the buckets that differ. The digest tree of replication cannot serve here, since it has
//! versions instead of values, and all keys instead of a prefix.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::message::{Content, Differences, Entry, as_base64};

const KEYS_PER_BUCKET: usize = 16;

/// A scan ends after so many records, tombstones included, or bytes of values.
#[derive(Clone, Copy, Debug)]
pub struct ScanLimit {
    pub records: usize,
    pub bytes: usize,
}

impl ScanLimit {
    pub const EDGE: Self = Self { records: 5_000, bytes: 16 << 20 };
    /// Larger, so that the hub mostly reaches the end of the edge's page.
    pub const HUB: Self = Self { records: 10_000, bytes: 32 << 20 };
}

/// The values in a range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprints {
    /// [`Entry::fingerprint`] by key.
    pub hashes: BTreeMap<String, u64>,
    /// The last key that was read, if a limit ended the scan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cut_at: Option<String>,
}

/// Eight bytes for each bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest(#[serde(with = "as_base64")] Bytes);

impl Entry {
    /// Equal in both stores if they have the same value. Releases must agree on it.
    pub fn hash(&self) -> Option<u64> {
        let Content { data, content_type, expires, consul } = self.content.as_ref()?;
        let (flags, has_double_slash) = consul.unwrap_or_default();
        let mut hasher = blake3::Hasher::new();
        for text in [&self.key, content_type.as_deref().unwrap_or_default()] {
            hasher.update(text.as_bytes()).update(&[0]);
        }
        for number in [expires.unwrap_or_default().0, flags, has_double_slash.into()] {
            hasher.update(&number.to_le_bytes());
        }
        Some(u64::from_le_bytes(first_bytes(hasher.update(data).finalize())))
    }
}

impl Fingerprints {
    pub fn digest(&self) -> Digest {
        Digest(self.sums(self.hashes.len() / KEYS_PER_BUCKET + 1).into_flattened().into())
    }

    /// The hub's answer. If it did not reach the end of the range, no bucket can be compared.
    pub fn differences(mut self, digest: &Digest) -> Differences {
        let (sums, given) = (self.sums(digest.buckets()), digest.0.as_chunks().0);
        let differs = |at: &usize| self.cut_at.is_some() || sums.get(*at) != given.get(*at);
        let buckets: Vec<usize> = (0..sums.len()).filter(differs).collect();
        self.keep(&buckets, digest);
        Differences { buckets, found: self }
    }

    /// The keys in which the edge, which has these, differs from the hub.
    pub fn differing_keys(mut self, digest: &Digest, hub: &Differences) -> Vec<String> {
        self.keep(&hub.buckets, digest);
        let (own, other) = (&self.hashes, &hub.found.hashes);
        let keys: BTreeSet<&String> = own.keys().chain(other.keys()).collect();
        keys.into_iter().filter(|key| own.get(*key) != other.get(*key)).cloned().collect()
    }

    fn sums(&self, buckets: usize) -> Vec<[u8; 8]> {
        let mut sums = vec![0_u64; buckets];
        for (key, hash) in &self.hashes {
            sums[bucket(key, buckets)] ^= hash;
        }
        sums.into_iter().map(u64::to_le_bytes).collect()
    }

    fn keep(&mut self, buckets: &[usize], digest: &Digest) {
        let is_kept = |key: &str| buckets.binary_search(&bucket(key, digest.buckets())).is_ok();
        self.hashes.retain(|key, _| !buckets.is_empty() && is_kept(key));
    }
}

impl Digest {
    fn buckets(&self) -> usize {
        (self.0.len() / 8).clamp(1, ScanLimit::HUB.records)
    }
}

fn bucket(key: &str, buckets: usize) -> usize {
    u32::from_le_bytes(first_bytes(blake3::hash(key.as_bytes()))) as usize % buckets
}

pub(crate) fn first_bytes<const N: usize>(hash: blake3::Hash) -> [u8; N] {
    std::array::from_fn(|at| hash.as_bytes()[at])
}
