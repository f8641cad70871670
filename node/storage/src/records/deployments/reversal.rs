//! The values that rollbacks and undos have taken out, and the holds that keep them out.
//!
//! A hold is a record of its own, and no field of an intent, since it ends later. It is a whole copy, so that it depends
//! neither on the list of deployments, which nodes of all releases shorten, nor on the order in which records arrive.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use kvs_client::DeploymentKind;
use kvs_core::bad_values::Mark;
use kvs_core::{Key, Kind, Prefix, RecordId, UnixMillis, UserId, rules};
use serde::{Deserialize, Serialize};

use super::{DeploymentRecords, FOLDER, record};
use crate::records::{View, versions_in};
use crate::store::StoreError;

const REVERSALS: &str = "reversals";
const HOLDS: &str = "holds";

/// [`kvs_client::Reversal`] describes the fields that they share.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReversalRecord {
    pub id: String,
    pub kind: DeploymentKind,
    pub author: Option<UserId>,
    pub author_name: Option<String>,
    /// Clients see neither this nor the marks.
    pub salt: u64,
    pub marks: BTreeMap<String, Vec<Mark>>,
}

/// A reversal as it was read.
#[derive(Clone, Debug)]
pub struct StoredReversal {
    pub record: ReversalRecord,
    pub at: UnixMillis,
    pub is_held: bool,
}

impl DeploymentRecords {
    pub fn reversal(&self, id: &str) -> Result<RecordId, StoreError> {
        self.part(REVERSALS, id)
    }

    pub fn hold(&self, id: &str) -> Result<RecordId, StoreError> {
        self.part(HOLDS, id)
    }
}

/// None of these checks permissions.
impl View<'_> {
    /// The holds and the latest other reversals of a prefix, newest first.
    pub fn reversals(&self, prefix: &Key) -> Result<Vec<StoredReversal>, StoreError> {
        let (names, mut by_id) = (DeploymentRecords::of(prefix), BTreeMap::new());
        for (folder, is_held) in [(REVERSALS, false), (HOLDS, true)] {
            let folder = Prefix::Under(record(&format!("{FOLDER}/{folder}/{}", names.0))?.key);
            for (_, version) in versions_in(self.read, folder.range(Kind::Value))? {
                self.note(&version.head());
                if let Some(record) = rules::parse::<ReversalRecord>(&version) {
                    let at = version.timestamp.millis();
                    by_id.insert(record.id.clone(), StoredReversal { record, at, is_held });
                }
            }
        }
        let mut found: Vec<_> = by_id.into_values().collect();
        found.sort_by_key(|stored| Reverse(stored.at));
        Ok(found)
    }

    pub fn is_held(&self, prefix: &Key, id: &str) -> Result<bool, StoreError> {
        let row = self.row(&DeploymentRecords::of(prefix).hold(id)?)?;
        Ok(row.is_some_and(|(_, version)| version.absence(self.now).is_none()))
    }
}
