//! The current deployment of each prefix and the receipts of the nodes, in memory.

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use kvs_core::{Key, NodeId, Timestamp, Version, VersionId, rules};
use kvs_edge::is_within;
use tokio::sync::watch;

use crate::storage::records;
use crate::storage::records::deployments::{
    CURRENT_FOLDER, Current, DeploymentReceipt, RECEIPTS_FOLDER,
};
use crate::storage::store::{Read, StoreError, rows};
use crate::storage::writer::{CommitObserver, Outcome};

#[derive(Debug, Default)]
pub struct Deployments {
    prefixes: RwLock<BTreeMap<String, DeployedPrefix>>,
    changes: watch::Sender<()>,
}

/// What is known of a prefix that has or had deployments.
#[derive(Clone, Debug, Default)]
pub struct DeployedPrefix {
    /// The version of its record [`Current`], unless that has yet to arrive.
    pub record: Option<VersionId>,
    pub current: Option<CurrentDeployment>,
    pub receipts: BTreeMap<NodeId, DeploymentReceipt>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CurrentDeployment {
    pub id: String,
    /// A node has the content of the deployment, or later writes, once it has the writes of these nodes up to here.
    pub writes: BTreeMap<NodeId, Timestamp>,
}

impl DeployedPrefix {
    pub fn current_id(&self) -> Option<&str> {
        self.current.as_ref().map(|current| current.id.as_str())
    }
}

impl Deployments {
    pub(super) fn load(store: &dyn Read) -> Result<Self, StoreError> {
        let deployments = Self::default();
        for folder in [CURRENT_FOLDER, RECEIPTS_FOLDER] {
            for (row_key, version) in records::versions_in(store, rows::system_range(folder)?)? {
                deployments.update(&rows::record_of(&row_key)?.key, &version);
            }
        }
        Ok(deployments)
    }

    /// The writer waits while this is held.
    pub fn read(&self) -> RwLockReadGuard<'_, BTreeMap<String, DeployedPrefix>> {
        self.prefixes.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn of(&self, prefix: &Key) -> DeployedPrefix {
        self.read().get(prefix.as_str()).cloned().unwrap_or_default()
    }

    /// Is notified when any prefix gets another current deployment.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    fn update(&self, key: &Key, version: &Version) {
        let prefixes = || self.prefixes.write().unwrap_or_else(PoisonError::into_inner);
        if is_within(key.as_str(), CURRENT_FOLDER)
            && let Some(Current { prefix, id, builds_on: mut writes }) = rules::parse(version)
        {
            writes.insert(version.origin.node, version.timestamp);
            let mut prefixes = prefixes();
            let deployed = prefixes.entry(prefix).or_default();
            deployed.record = Some(version.uuid);
            deployed.current = id.map(|id| CurrentDeployment { id, writes });
            drop(prefixes);
            self.changes.send_replace(());
        } else if is_within(key.as_str(), RECEIPTS_FOLDER)
            && let Some(receipt) = rules::parse::<DeploymentReceipt>(version)
        {
            let mut prefixes = prefixes();
            let deployed = prefixes.entry(receipt.prefix.clone()).or_default();
            deployed.receipts.insert(version.origin.node, receipt);
        }
    }
}

impl CommitObserver for Deployments {
    fn committed(&self, outcome: &Outcome) {
        for (key, version) in &outcome.system {
            self.update(key, version);
        }
    }
}
