//! The system records of deployments.
//!
//! | below `_system/deployments` | value | written |
//! | --- | --- | --- |
//! | `current/{prefix}` | [`Current`] | by each deployment, on the condition that it is unchanged |
//! | `list/{prefix}/{id}` | [`Entry`] | with the deployment, and when its state changes |
//! | `changes/{prefix}/{id}` | a list of [`ChangedKey`] | with the deployment |
//! | `intents/{prefix}/{id}` | [`StoredIntent`], and what its check needs of instances | with the deployment |
//! | `schemas/{prefix}/{id}` | a list of [`ReplacedSchema`] | with a deployment that changes schemas |
//! | `checks/{prefix}/{id}` | [`CheckResult`] | once it is undone, since its state then no longer shows the result |
//! | `reversals/{prefix}/{id}` | `ReversalRecord` | with a rollback or an undo; only the latest ones stay |
//! | `holds/{prefix}/{id}` | the same | with one that has a hold; deleted when that ends |
//! | `receipts/{prefix}/{node}` | [`DeploymentReceipt`] | by that node |
//!
//! A prefix may be too long for a key, so its hash stands for it. An entry cannot gain fields, because a node of the last
//! release would drop them when it changes its state.

mod intent;
mod reversal;

use std::collections::BTreeMap;

use kvs_client::{ChangeAction, CheckResult, DeploymentState};
use kvs_core::{
    Key, KeyError, Kind, NodeId, Prefix, RecordId, Timestamp, UnixMillis, UserId, Version,
    VersionId, rules,
};
use kvs_edge::delivery::Confirmed;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use self::intent::{Basis, IntentRecord, ReplacedSchema, StoredIntent};
pub use self::reversal::{ReversalRecord, StoredReversal};
use super::{ContentHash, View, versions_in};
use crate::store::StoreError;

pub const CURRENT_FOLDER: &str = "_system/deployments/current";
pub const RECEIPTS_FOLDER: &str = "_system/deployments/receipts";
const FOLDER: &str = "_system/deployments";

/// Which deployment a prefix has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Current {
    pub prefix: String,
    /// `None` once the prefix is released. The record stays, since it leads to the list of its deployments.
    pub id: Option<String>,
    /// The last write of each node to the keys that the deployment has found. A node that has the deployment without them
    /// has other content.
    pub builds_on: BTreeMap<NodeId, Timestamp>,
}

/// A deployment in the list of its prefix. [`kvs_client::Deployment`] describes the fields that they share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub id: String,
    /// Tells a repeated request from another one with the same id.
    pub request_hash: String,
    /// Where and when the first version of this record was written. That version cannot have it, and does not need it.
    pub written: Option<(NodeId, UnixMillis)>,
    pub author: Option<UserId>,
    pub author_name: Option<String>,
    pub message: String,
    pub commit: Option<String>,
    pub rollout: Option<String>,
    pub state: DeploymentState,
    pub previous: Option<String>,
    pub undoes: Option<String>,
    pub restores: Option<String>,
    pub content: ContentHash,
    pub created: u64,
    pub changed: u64,
    pub deleted: u64,
}

/// An entry as it was read.
#[derive(Clone, Debug)]
pub struct StoredEntry {
    pub entry: Entry,
    pub node: NodeId,
    /// No write of the deployment is later.
    pub at: UnixMillis,
    pub version: VersionId,
    pub intent: StoredIntent,
    /// The result for the values that it leaves, which may be that of its origin.
    pub check: CheckResult,
}

/// What a deployment has done to a key. The values are in the history of that key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedKey {
    pub key: String,
    pub action: ChangeAction,
    /// The version that was replaced, with its time.
    pub before: Option<(VersionId, UnixMillis)>,
    pub after: VersionId,
}

/// What a node has confirmed for a prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeploymentReceipt {
    pub prefix: String,
    /// The last deployment that the node has had completely.
    pub id: Option<String>,
    /// What edges have confirmed to the node.
    #[serde(default, skip_serializing_if = "Confirmed::is_empty")]
    pub edges: Confirmed,
}

/// The names of the records of one prefix. The methods never fail for a valid id.
#[derive(Clone, Debug)]
pub struct DeploymentRecords(String);

impl DeploymentRecords {
    pub fn of(prefix: &Key) -> Self {
        let hash = blake3::hash(prefix.as_str().as_bytes());
        Self(hash.to_hex().chars().take(32).collect())
    }

    pub fn current(&self) -> Result<RecordId, StoreError> {
        record(&format!("{CURRENT_FOLDER}/{}", self.0))
    }

    pub fn entry(&self, id: &str) -> Result<RecordId, StoreError> {
        self.part("list", id)
    }

    pub fn changes(&self, id: &str) -> Result<RecordId, StoreError> {
        self.part("changes", id)
    }

    pub fn intent(&self, id: &str) -> Result<RecordId, StoreError> {
        self.part("intents", id)
    }

    pub fn schemas(&self, id: &str) -> Result<RecordId, StoreError> {
        self.part("schemas", id)
    }

    pub fn check(&self, id: &str) -> Result<RecordId, StoreError> {
        self.part("checks", id)
    }

    /// All records that a deployment can have.
    pub fn all(&self, id: &str) -> Result<[RecordId; 5], StoreError> {
        Ok([
            self.entry(id)?,
            self.changes(id)?,
            self.intent(id)?,
            self.schemas(id)?,
            self.check(id)?,
        ])
    }

    fn part(&self, folder: &str, id: &str) -> Result<RecordId, StoreError> {
        record(&format!("{FOLDER}/{folder}/{}/{id}", self.0))
    }

    pub fn receipt(&self, node: NodeId) -> Result<RecordId, StoreError> {
        record(&format!("{RECEIPTS_FOLDER}/{}/{node}", self.0))
    }

    fn list(&self) -> Result<Prefix, StoreError> {
        Ok(Prefix::Under(record(&format!("{FOLDER}/list/{}", self.0))?.key))
    }
}

pub(super) fn record(path: &str) -> Result<RecordId, StoreError> {
    let failed = |error: KeyError| StoreError::Failed(error.to_string());
    Key::system(path).map(RecordId::value).map_err(failed)
}

impl StoredEntry {
    /// The value of the next version of the record.
    pub fn with_state(&self, state: DeploymentState) -> Entry {
        Entry { state, written: Some((self.node, self.at)), ..self.entry.clone() }
    }
}

/// None of these checks permissions.
impl View<'_> {
    pub fn deployment(&self, prefix: &Key, id: &str) -> Result<Option<StoredEntry>, StoreError> {
        let names = DeploymentRecords::of(prefix);
        self.row(&names.entry(id)?)?
            .map_or(Ok(None), |(_, version)| self.stored_entry(&names, &version))
    }

    /// All deployments of a prefix, newest first.
    pub fn deployments(&self, prefix: &Key) -> Result<Vec<StoredEntry>, StoreError> {
        let names = DeploymentRecords::of(prefix);
        let range = names.list()?.range(Kind::Value);
        let mut entries = Vec::new();
        for (_, version) in versions_in(self.read, range)? {
            entries.extend(self.stored_entry(&names, &version)?);
        }
        entries.sort_by(|one, other| (other.at, &other.entry.id).cmp(&(one.at, &one.entry.id)));
        Ok(entries)
    }

    /// `None` if the record has yet to arrive.
    pub fn changed_keys(
        &self,
        prefix: &Key,
        id: &str,
    ) -> Result<Option<Vec<ChangedKey>>, StoreError> {
        self.parsed(&DeploymentRecords::of(prefix).changes(id)?)
    }

    /// `None` if the deployment has changed none, or the record has yet to arrive.
    pub fn replaced_schemas(
        &self,
        prefix: &Key,
        id: &str,
    ) -> Result<Option<Vec<ReplacedSchema>>, StoreError> {
        self.parsed(&DeploymentRecords::of(prefix).schemas(id)?)
    }

    fn stored_entry(
        &self,
        names: &DeploymentRecords,
        version: &Version,
    ) -> Result<Option<StoredEntry>, StoreError> {
        self.note(&version.head());
        let Some(entry) = rules::parse::<Entry>(version) else { return Ok(None) };
        let (node, at) = entry.written.unwrap_or((version.origin.node, version.timestamp.millis()));
        let intent = self.intent_of(names, &entry)?;
        let check = self.check_of(names, &entry, &intent)?;
        Ok(Some(StoredEntry { entry, node, at, version: version.uuid, intent, check }))
    }

    fn parsed<T: DeserializeOwned>(&self, record: &RecordId) -> Result<Option<T>, StoreError> {
        Ok(self.row(record)?.and_then(|(_, version)| rules::parse(&version)))
    }
}
