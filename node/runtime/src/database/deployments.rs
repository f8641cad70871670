//! The current deployment of each prefix and the receipts of the nodes, in memory.

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use kvs_core::{Key, NodeId, Timestamp, Version, VersionId, rules};
use kvs_edge::delivery::{Confirmed, EdgeTag};
use kvs_edge::is_within;
use kvs_storage::records;
use kvs_storage::records::deployments::{
    CURRENT_FOLDER, Current, DeploymentReceipt, RECEIPTS_FOLDER,
};
use kvs_storage::store::{Read, StoreError, rows};
use kvs_storage::writer::{CommitObserver, Outcome};
use tokio::sync::{Notify, watch};

#[derive(Debug, Default)]
pub struct Deployments {
    prefixes: RwLock<BTreeMap<String, DeployedPrefix>>,
    changes: watch::Sender<()>,
    confirmations: Notify,
}

/// What is known of a prefix that has or had deployments.
#[derive(Clone, Debug, Default)]
pub struct DeployedPrefix {
    /// The version of its record [`Current`], unless that has yet to arrive.
    pub record: Option<VersionId>,
    pub current: Option<CurrentDeployment>,
    pub receipts: BTreeMap<NodeId, DeploymentReceipt>,
    /// What edges have confirmed to this node, and no receipt has yet.
    pub unsaved: Confirmed,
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

    /// The last deployment that an edge has confirmed to each of the [present members](crate::node::Node::present_members).
    pub fn confirmed_by(&self, edge: EdgeTag, members: &[NodeId]) -> impl Iterator<Item = &str> {
        let saved = members.iter().filter_map(|node| Some(&self.receipts.get(node)?.edges));
        saved.chain([&self.unsaved]).filter_map(move |confirmed| confirmed.get(edge))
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

    /// The current deployments at, above and below these prefixes.
    pub fn overlapping(&self, prefixes: &[String]) -> BTreeMap<String, CurrentDeployment> {
        let (all, mut found) = (self.read(), BTreeMap::new());
        for prefix in prefixes {
            let above = prefix.match_indices('/').map(|(end, _)| &prefix[..end]);
            let above = above.chain([prefix.as_str()]).filter_map(|at| all.get_key_value(at));
            // `0` is the letter after the slash.
            for (at, deployed) in above.chain(all.range(format!("{prefix}/")..format!("{prefix}0")))
            {
                found.extend(deployed.current.clone().map(|current| (at.clone(), current)));
            }
        }
        found
    }

    /// Notes that an edge has stored a deployment, for this node's next receipt.
    pub fn confirm(&self, prefix: &str, edge: EdgeTag, id: &str, members: &[NodeId]) {
        if let Some(deployed) = self.write().get_mut(prefix)
            && !deployed.confirmed_by(edge, members).any(|known| known == id)
        {
            deployed.unsaved.insert(edge, id);
            self.confirmations.notify_one();
        }
    }

    /// Waits until an edge has confirmed something since the last call. Only one task may use it.
    pub async fn next_confirmation(&self) {
        self.confirmations.notified().await;
    }

    fn write(&self) -> RwLockWriteGuard<'_, BTreeMap<String, DeployedPrefix>> {
        self.prefixes.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, key: &Key, version: &Version) {
        if is_within(key.as_str(), CURRENT_FOLDER)
            && let Some(Current { prefix, id, builds_on: mut writes }) = rules::parse(version)
        {
            writes.insert(version.origin.node, version.timestamp);
            let mut prefixes = self.write();
            let deployed = prefixes.entry(prefix).or_default();
            deployed.record = Some(version.uuid);
            deployed.current = id.map(|id| CurrentDeployment { id, writes });
            drop(prefixes);
            self.changes.send_replace(());
        } else if is_within(key.as_str(), RECEIPTS_FOLDER)
            && let Some(receipt) = rules::parse::<DeploymentReceipt>(version)
        {
            let mut prefixes = self.write();
            let deployed = prefixes.entry(receipt.prefix.clone()).or_default();
            deployed.unsaved.retain(|edge, id| receipt.edges.get(edge) != Some(id));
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
