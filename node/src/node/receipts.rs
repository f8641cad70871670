//! Confirms deployments. Each node writes one receipt for each prefix, so their delivery is a local read on every node.
//!
//! No other signal would do: proofs stall while any member is away, and acknowledgements reach only the gateway of a
//! linked site.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::id::NodeTag;
use kvs_core::{Body, Command, ContentType, Key, NodeId, Timestamp, Value, VersionId};
use uuid::Uuid;

use super::Node;
use crate::database::deployments::{CurrentDeployment, DeployedPrefix};
use crate::storage::records::deployments::{DeploymentReceipt, DeploymentRecords};
use crate::storage::writer::Write;

/// The shortest time between two writes of receipts.
const WRITE_INTERVAL: Duration = Duration::from_secs(2);
/// How often a deployment is checked while a part of it may be missing.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

impl Node {
    /// Whether this node has all the content of a deployment, or later writes to those keys.
    pub fn has_deployment(&self, deployment: &CurrentDeployment) -> bool {
        let Some(cluster) = self.cluster() else { return !self.is_clustered };
        let (me, accepted) =
            (self.database.identity().node, self.database.recent_writes().interval());
        let coverage = cluster.engine.latest().coverage.clone();
        let has = |(node, timestamp): (&NodeId, &Timestamp)| {
            *node == me && accepted.is_some_and(|interval| interval.contains(*timestamp))
                || coverage.seen.covers(NodeTag::of(*node), *timestamp)
        };
        !self.is_empty() && (coverage.is_only_member || deployment.writes.iter().all(has))
    }

    /// What this node can confirm now, which its stored receipt may not have yet.
    pub fn receipt(&self, prefix: &str, deployed: &DeployedPrefix) -> DeploymentReceipt {
        let stored = deployed.receipts.get(&self.database.identity().node);
        let current = deployed.current.as_ref().filter(|current| self.has_deployment(current));
        let id = current.map(|current| current.id.clone()).or_else(|| stored?.id.clone());
        DeploymentReceipt { prefix: prefix.to_owned(), id }
    }
}

/// Keeps the receipts of a member of a cluster up to date.
pub(super) async fn maintain(node: Arc<Node>) {
    let mut changes = node.database().deployments().changes();
    loop {
        changes.mark_unchanged();
        let Due { writes, is_waiting } = due(&node);
        if !writes.is_empty() {
            // Other nodes would refuse the writes of a duplicate. After any failure, the receipts are still due.
            if node.check_writable().is_ok() {
                let _still_due = node.database().write(writes).await;
            }
            tokio::time::sleep(WRITE_INTERVAL).await;
        } else if is_waiting {
            tokio::time::sleep(CHECK_INTERVAL).await;
        } else if changes.changed().await.is_err() {
            return;
        }
    }
}

#[derive(Default)]
struct Due {
    writes: Vec<Write>,
    /// Whether a current deployment cannot be confirmed yet.
    is_waiting: bool,
}

fn due(node: &Node) -> Due {
    let (me, mut due) = (node.database().identity().node, Due::default());
    let prefixes = node.database().deployments().read();
    for (prefix, deployed) in prefixes.iter().filter(|(_, deployed)| deployed.current.is_some()) {
        let receipt = node.receipt(prefix, deployed);
        due.is_waiting |= receipt.id.as_deref() != deployed.current_id();
        if receipt.id.is_some() && deployed.receipts.get(&me) != Some(&receipt) {
            due.writes.extend(write(me, &receipt));
        }
    }
    due
}

/// `None` only for a record of a defective member, whose prefix is no key.
fn write(me: NodeId, receipt: &DeploymentReceipt) -> Option<Write> {
    let record = DeploymentRecords::of(&Key::client(&receipt.prefix).ok()?).receipt(me).ok()?;
    let value = Value::plain(ContentType::JSON, serde_json::to_vec(receipt).ok()?.into());
    Some(Write {
        record,
        command: Command::put(Body::Value(value), VersionId::new(Uuid::new_v4())),
    })
}
