//! What a deployment was meant to do, and what follows from that.

use std::collections::{BTreeMap, HashSet};

use kvs_client::{
    CheckResult, DeploymentKind, DeploymentState, DeploymentWriter, InstanceNeed, LastStage,
};
use kvs_core::{Key, Kind, NodeId, Prefix, Timestamp, UnixMillis, Version, VersionId};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::{DeploymentRecords, Entry, StoredEntry};
use crate::records::timeline::Timeline;
use crate::records::{ContentHash, View};
use crate::store::StoreError;

/// How many deployments of release 0.3 are followed back to the origin of their values.
const MAX_CHAIN: usize = 100;

/// It never changes. [`kvs_client::DeploymentIntent`] describes the fields that they share.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredIntent {
    pub kind: DeploymentKind,
    pub origin: Option<String>,
    pub has_check: bool,
    /// What the prefix should have. Unlike the hash in the entry, it excludes the direct writes that an undo brings back.
    pub content: ContentHash,
    pub schemas: Vec<String>,
    pub stage: Option<String>,
    pub last_stage: Option<LastStage>,
    /// Release 0.3 has recorded none.
    pub basis: Option<Basis>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<DeploymentWriter>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reverses: Vec<String>,
}

/// The whole record of an intent. Only a rollout that continues reads the needs, and lists of deployments skip them.
#[derive(Debug, Serialize, Deserialize)]
pub struct IntentRecord {
    #[serde(flatten)]
    pub intent: StoredIntent,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub instances: BTreeMap<String, InstanceNeed>,
}

/// The versions that a deployment has found. Its time does not identify them, since other nodes write concurrently.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Basis {
    /// See [`super::Current::builds_on`].
    pub builds_on: BTreeMap<NodeId, Timestamp>,
    /// The node had all writes up to here, but no longer their tombstones.
    pub purge_horizon: Timestamp,
}

/// Schemas have no history, so an undo finds the earlier one here.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReplacedSchema {
    pub pattern: String,
    pub before: Option<Box<RawValue>>,
    pub after: Option<Box<RawValue>>,
}

/// A key, and the version with its time that had the value of that key after a deployment.
type EarlierVersion = (Key, Option<(VersionId, UnixMillis)>);

impl Basis {
    fn covers(&self, version: &Version) -> bool {
        version.timestamp
            <= *self.builds_on.get(&version.origin.node).unwrap_or(&self.purge_horizon)
    }
}

impl Entry {
    fn implied_kind(&self) -> DeploymentKind {
        DeploymentKind::implied(&self.message, self.undoes.as_deref(), self.restores.as_deref())
    }
}

impl View<'_> {
    /// The keys that were written or have expired since a deployment, or concurrently with it. This ignores permissions and
    /// gaps in the history, so only the hash of the deployment proves the result.
    pub fn keys_changed_since(
        &self,
        prefix: &Key,
        deployment: &StoredEntry,
    ) -> Result<Vec<EarlierVersion>, StoreError> {
        let changes = self.changed_keys(prefix, &deployment.entry.id)?;
        let own: Option<HashSet<_>> =
            changes.map(|all| all.iter().map(|change| change.after).collect());
        let is_covered = |version: &Version| match (&deployment.intent.basis, &own) {
            (Some(basis), Some(own)) => basis.covers(version) || own.contains(&version.uuid),
            _ => version.timestamp.millis() <= deployment.at,
        };
        let (start, end) = Prefix::Under(prefix.clone()).range_with_own(Kind::Value);
        let (mut timeline, mut keys) = (Timeline::new(self.read, None, &start, &end), Vec::new());
        while let Some((record, current)) = timeline.next()? {
            let present =
                current.as_ref().filter(|it| it.absence(self.now).is_none()).map(|it| it.uuid);
            let mut earlier = if current.is_some() { current } else { timeline.older()? };
            while earlier.as_ref().is_some_and(|version| !is_covered(version)) {
                earlier = timeline.older()?;
            }
            let earlier = earlier.filter(|version| version.absence(deployment.at).is_none());
            if earlier.as_ref().map(|version| version.uuid) != present {
                keys.push((
                    record.key,
                    earlier.map(|version| (version.uuid, version.timestamp.millis())),
                ));
            }
        }
        Ok(keys)
    }

    /// What the check of a deployment expects of the instances of each user.
    pub fn instance_needs(
        &self,
        prefix: &Key,
        id: &str,
    ) -> Result<BTreeMap<String, InstanceNeed>, StoreError> {
        let record = self.parsed::<IntentRecord>(&DeploymentRecords::of(prefix).intent(id)?)?;
        Ok(record.map_or_default(|record| record.instances))
    }

    /// For a deployment of release 0.3, this is what its entry implies.
    pub(super) fn intent_of(
        &self,
        names: &DeploymentRecords,
        entry: &Entry,
    ) -> Result<StoredIntent, StoreError> {
        if let Some(intent) = self.parsed(&names.intent(&entry.id)?)? {
            return Ok(intent);
        }
        Ok(StoredIntent {
            kind: entry.implied_kind(),
            origin: self.implied_origin(names, entry.clone())?,
            has_check: false,
            content: entry.content,
            schemas: Vec::new(),
            stage: None,
            last_stage: None,
            basis: None,
            writer: None,
            reverses: Vec::new(),
        })
    }

    fn implied_origin(
        &self,
        names: &DeploymentRecords,
        mut entry: Entry,
    ) -> Result<Option<String>, StoreError> {
        for _ in 0..MAX_CHAIN {
            let earlier = match entry.implied_kind() {
                DeploymentKind::Rollback => entry.restores,
                DeploymentKind::Undo if entry.undoes == entry.previous => self
                    .entry_with(names, entry.undoes.as_ref())?
                    .and_then(|undone| undone.previous),
                _ => return Ok(Some(entry.id)),
            };
            let Some(earlier) = self.entry_with(names, earlier.as_ref())? else { break };
            entry = earlier;
        }
        Ok(None)
    }

    pub(super) fn check_of(
        &self,
        names: &DeploymentRecords,
        entry: &Entry,
        intent: &StoredIntent,
    ) -> Result<CheckResult, StoreError> {
        if intent.origin.as_ref() == Some(&entry.id) || CheckResult::of_state(entry.state).is_open()
        {
            return self.own_check(names, entry, intent);
        }
        let Some(origin) = self.entry_with(names, intent.origin.as_ref())? else {
            return Ok(CheckResult::None);
        };
        self.own_check(names, &origin, &self.intent_of(names, &origin)?)
    }

    fn own_check(
        &self,
        names: &DeploymentRecords,
        entry: &Entry,
        intent: &StoredIntent,
    ) -> Result<CheckResult, StoreError> {
        let if_checked = |result| if intent.has_check { result } else { CheckResult::None };
        Ok(match entry.state {
            DeploymentState::Applied => if_checked(CheckResult::Passed),
            // A node of release 0.3 does not keep the result when it undoes a deployment.
            DeploymentState::Undone => {
                self.parsed(&names.check(&entry.id)?)?.unwrap_or(if_checked(CheckResult::Pending))
            }
            open => CheckResult::of_state(open),
        })
    }

    fn entry_with(
        &self,
        names: &DeploymentRecords,
        id: Option<&String>,
    ) -> Result<Option<Entry>, StoreError> {
        id.map_or(Ok(None), |id| self.parsed(&names.entry(id)?))
    }
}
