//! Discovers the nodes that the `KvsConfigMap`s of a cluster can read.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{BoxFuture, TryFutureExt as _};
use kube::ResourceExt as _;
use kvs_client::{Client, Endpoint, Endpoints};
use kvs_operator_core::config_map::check_nodes;
use kvs_operator_core::crd::KvsConfigMap;
use kvs_operator_core::observed::{ObservedMember, Ordinal};
use kvs_operator_core::ready::ReadyCondition;
use tokio::sync::Mutex;
use tokio::time::Instant;
use uuid::Uuid;

use super::SyncError;
use super::access::Access;
use crate::context::Context;
use crate::nodes::NodeApi;
use crate::observe::{ClusterHandle, find_cluster};

/// The nodes to which a connection can change while its own is cut off. Only then is the API server asked.
pub(super) struct Pods {
    pub(super) ctx: Context,
    pub(super) namespace: String,
    pub(super) cluster: String,
    /// The node that has issued the token.
    pub(super) issuer: Uuid,
    pub(super) token: Option<String>,
}

impl Endpoints for Pods {
    fn list(&self) -> BoxFuture<'_, Result<Vec<Endpoint>, String>> {
        Box::pin(self.discover().map_err(|error| error.to_string()))
    }
}

impl Pods {
    pub(super) fn endpoint(
        &self,
        cluster: &ClusterHandle,
        node: &NodeApi<'_>,
    ) -> Result<Endpoint, SyncError> {
        let client = Access::of(cluster, node, self.token.clone()).client()?;
        Ok(Endpoint::new(format!("the node at {}", node.ip()), client))
    }

    async fn discover(&self) -> Result<Vec<Endpoint>, SyncError> {
        let mut endpoints = Vec::new();
        if let Some(found) = find_cluster(&self.ctx, &self.namespace, &self.cluster).await? {
            check_nodes(&found.snapshot.observed)?;
            for ordinal in in_contact(&found.snapshot.observed.members, self.issuer) {
                let Some(node) = found.api(ordinal) else { continue };
                endpoints.push(self.endpoint(&found, &node)?);
            }
        }
        Ok(endpoints)
    }
}

/// The [best node](best_node) as it was a moment ago, so that many deployments in a row share one search and one client.
#[derive(Default)]
pub(super) struct RecentNode(Mutex<Option<(Instant, Access, Client)>>);

impl RecentNode {
    const KEPT: Duration = Duration::from_secs(4);

    pub(super) async fn find(
        &self,
        ctx: &Context,
        map: &KvsConfigMap,
        token: Option<&str>,
    ) -> Result<(Access, Client), SyncError> {
        let mut recent = self.0.lock().await;
        if let Some((_, access, client)) = recent.as_ref().filter(|it| it.0.elapsed() < Self::KEPT)
        {
            return Ok((access.clone(), client.clone()));
        }
        let found = cluster(ctx, &map.namespace().unwrap_or_default(), &map.spec.cluster).await?;
        let access = Access::of(&found, &best_node(&found)?, token.map(str::to_owned));
        let client = access.client()?;
        *recent = Some((Instant::now(), access.clone(), client.clone()));
        Ok((access, client))
    }
}

/// Fails for a cluster that is being deleted or has nodes that are too old, too.
pub(super) async fn cluster(
    ctx: &Context,
    namespace: &str,
    name: &str,
) -> Result<ClusterHandle, SyncError> {
    let found = find_cluster(ctx, namespace, name).await?;
    let found = found
        .filter(|found| found.cluster.metadata.deletion_timestamp.is_none())
        .ok_or_else(|| {
            let text = format!("there is no KvsCluster {name} in this namespace");
            ReadyCondition::not_ready("ClusterAbsent", text)
        })?;
    check_nodes(&found.snapshot.observed)?;
    Ok(found)
}

/// See [`issuer`].
pub(super) fn best_node(found: &ClusterHandle) -> Result<NodeApi<'_>, ReadyCondition> {
    issuer(&found.snapshot.observed.members).and_then(|ordinal| found.api(ordinal)).ok_or_else(
        || {
            ReadyCondition::not_ready(
                "ClusterUnreachable",
                format!("no node of {} answers", found.cluster.name_any()),
            )
        },
    )
}

/// The serving node that reaches the most members, and so passes a new token on to them.
fn issuer(members: &BTreeMap<Ordinal, ObservedMember>) -> Option<Ordinal> {
    let serving = members.iter().filter(|(_, member)| member.is_serving());
    serving.max_by_key(|(_, member)| reached(member)).map(|(ordinal, _)| *ordinal)
}

/// The serving nodes of the issuer's store that reach another member. One that reaches none may lack the token.
fn in_contact(members: &BTreeMap<Ordinal, ObservedMember>, issuer: Uuid) -> Vec<Ordinal> {
    let serving = members.iter().filter(|(_, member)| member.is_serving());
    let found = serving.filter(|(_, member)| member.has_known(issuer) && reached(member) > 0);
    found.map(|(ordinal, _)| *ordinal).collect()
}

fn reached(member: &ObservedMember) -> usize {
    let others = member.peers.values().filter(|peer| peer.is_local_member());
    others.filter(|peer| peer.reachable).count()
}

#[cfg(test)]
mod tests {
    use kvs_operator_core::observed::{Membership, NodePhase, ObservedPeer, ObservedSites};
    use kvs_types::UnixMillis;

    use super::*;

    /// Nodes that each reach so many of the two others.
    fn members(reached: &[u128]) -> BTreeMap<Ordinal, ObservedMember> {
        let member = |reached: &u128| {
            let joined = ObservedPeer::new(String::new(), Membership::Joined);
            let peer = |at| {
                (Uuid::from_u128(at), ObservedPeer { reachable: at < *reached, ..joined.clone() })
            };
            ObservedMember {
                node: Uuid::nil(),
                version: None,
                phase: NodePhase::Serving,
                draining: false,
                departure: None,
                now: UnixMillis(0),
                peers: (0..2).map(peer).collect(),
                secrets: Vec::new(),
                rescue: false,
                uptime: None,
                sites: ObservedSites::default(),
            }
        };
        (0..).zip(reached.iter().map(member)).collect()
    }

    #[test]
    fn a_node_that_is_cut_off_is_left_only_for_a_better_one() {
        let cut = members(&[1, 1, 0]);
        assert_eq!(issuer(&cut), Some(1));
        assert_eq!(in_contact(&cut, Uuid::nil()), [0, 1]);
        assert!(in_contact(&members(&[0, 0, 0]), Uuid::nil()).is_empty());
        // The third one does not answer.
        assert_eq!(in_contact(&members(&[1, 1]), Uuid::nil()), [0, 1]);
    }

    #[test]
    fn nodes_of_another_store_are_not_listed() {
        assert!(in_contact(&members(&[2, 2, 2]), Uuid::from_u128(9)).is_empty());
    }
}
