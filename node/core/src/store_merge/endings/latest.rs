//! The latest versions of those keys that have changed last, within a bounded size.

use std::cmp::Reverse;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Versions, decoded};
use crate::codec;
use crate::format::Format;
use crate::key::RecordId;
use crate::version::Version;

/// So many bytes are certain to be kept, and at most twice as many are. A node writes its whole record after each change.
const KEPT_BYTES: usize = 2 << 20;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Latest {
    versions: Versions,
    bytes: usize,
}

impl Latest {
    pub(super) fn add(&mut self, record: &RecordId, version: &Version) {
        if self.get(record).is_some_and(|known| version.rank() <= known.rank()) {
            return;
        }
        self.remove(record);
        let (record, encoded): (Bytes, Bytes) =
            (record.encode().into(), codec::encode(version, Format::NEWEST).into());
        self.bytes += record.len() + encoded.len();
        self.versions.insert(record, (version.timestamp, encoded));
        if self.bytes > 2 * KEPT_BYTES {
            self.drop_oldest();
        }
    }

    pub(super) fn remove(&mut self, record: &RecordId) {
        if let Some((record, (_, encoded))) = self.versions.remove_entry(record.encode().as_slice())
        {
            self.bytes -= record.len() + encoded.len();
        }
    }

    pub(super) fn get(&self, record: &RecordId) -> Option<Version> {
        codec::decode(&self.versions.get(record.encode().as_slice())?.1).ok()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.versions.is_empty()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (RecordId, Version)> {
        decoded(&self.versions)
    }

    /// An old version is the most likely to be in a backup.
    fn drop_oldest(&mut self) {
        let mut all = Vec::from_iter(std::mem::take(self).versions);
        all.sort_by_key(|(_, (timestamp, _))| Reverse(*timestamp));
        for (record, (timestamp, encoded)) in all {
            let bytes = self.bytes + record.len() + encoded.len();
            if bytes <= KEPT_BYTES {
                self.bytes = bytes;
                self.versions.insert(record, (timestamp, encoded));
            }
        }
    }
}
