//! The cluster as this node sees it. [`admin`] changes it.

pub(crate) mod admin;
pub(crate) mod site;

use kvs_client::{self as api, ClusterStatus, Member, Members};
use kvs_core::engine::{PeerReplication, ReplicationStatus};
use kvs_core::failure_detector::Liveness;
use kvs_network::failure_detector::KnownNode;
use kvs_runtime::cluster::StoreSummary;
use kvs_runtime::database::ReadError;

use crate::http::handler::response::json;
use crate::http::openapi::describe::Description;
use crate::http::{Call, HandlerResult};
use crate::operations::cluster::{cluster_of, status_of};

/// `GET /cluster`: replication lag and state of this node and its peers.
pub(crate) async fn status(call: Call) -> HandlerResult {
    call.query.finish()?;
    let status = status_of(&call.node).await?;
    json(&ClusterStatus { problems: Some(call.node.problems().await.to_api()), ..status })
}

pub(crate) fn describe_status(operation: Description) -> Description {
    operation
        .summary("Returns the replication status of this node and its peers")
        .answers::<ClusterStatus>(200, "The replication status.")
        .refuses(&[404, 503])
}

/// `GET /cluster/store`: the cluster that the store belongs to, and whether it has data.
pub(crate) async fn store(call: Call) -> HandlerResult {
    call.query.finish()?;
    let database = call.database().clone();
    let reading = kvs_system::task::spawn_blocking(move || StoreSummary::read(database.store()));
    json(&reading.await.map_err(ReadError::from)??)
}

pub(crate) fn describe_store(operation: Description) -> Description {
    operation
        .summary("Returns which cluster the store of this node belongs to, and whether it has data")
        .answers::<StoreSummary>(200, "The summary of the store.")
}

/// `POST /cluster/sync`: starts a comparison with every reachable peer.
pub(crate) async fn sync(call: Call) -> HandlerResult {
    call.query.finish()?;
    let cluster = cluster_of(&call.node)?;
    // Taken first, so that clients can recognize comparisons that begin after this request.
    let now = call.database().now().0;
    cluster.sync_all().await;
    json(&ClusterStatus { now, ..status_of(&call.node).await? })
}

pub(crate) fn describe_sync(operation: Description) -> Description {
    operation
        .summary("Starts a comparison with all peers, which repairs differences")
        .answers::<ClusterStatus>(200, "The status at the start of the comparison.")
        .refuses(&[403, 404, 503])
}

/// `GET /members/`: this node and the nodes that it knows. Those of other sites have no address that is valid here.
pub(crate) async fn members(call: Call) -> HandlerResult {
    call.query.finish()?;
    let mut members = vec![this_node(&call)];
    if let Some(cluster) = call.node.cluster() {
        let status = cluster.engine.status().await;
        let view = cluster.failure_detector.view();
        let local = view.nodes.iter().filter(|known| !cluster.is_at_other_site(&known.info));
        members.extend(local.map(|known| other_node(known, status.as_ref())));
    }
    members.sort_by(|left, right| (&left.name, left.id).cmp(&(&right.name, right.id)));
    json(&Members { members })
}

pub(crate) fn describe_members(operation: Description) -> Description {
    operation
        .summary("Lists the nodes that this node knows")
        .answers::<Members>(200, "The known nodes of this site, including this one.")
        .refuses(&[404])
}

fn this_node(call: &Call) -> Member {
    let identity = call.database().identity();
    let bound = call.address();
    // Nobody can connect to 0.0.0.0: show the address that the other nodes show.
    let address = match call.node.cluster() {
        Some(cluster) if bound.ip().is_unspecified() => cluster.failure_detector.view().me.client,
        _ => bound,
    };
    Member {
        id: identity.node.uuid(),
        name: call.database().name(),
        state: api::Liveness::Alive.name().to_owned(),
        address: address.to_string(),
        joined: identity.first_started.0,
        last_seen: call.database().now().0,
        zone: None,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        versions_behind: None,
    }
}

fn other_node(known: &KnownNode, status: Option<&ReplicationStatus>) -> Member {
    let info = &known.info;
    let peer = status.and_then(|status| status.peers.iter().find(|peer| peer.node == info.node));
    let has_left = status.is_some_and(|status| status.members.has_departed(info.node));
    Member {
        id: info.node.uuid(),
        name: info.name.clone(),
        state: if has_left { api::Liveness::Left } else { liveness(known.liveness) }
            .name()
            .to_owned(),
        address: info.client.to_string(),
        joined: info.first_started.0,
        last_seen: known.last_seen.0,
        zone: info.zone.clone(),
        version: info.release.clone(),
        versions_behind: peer.and_then(PeerReplication::known_lag),
    }
}

const fn liveness(state: Liveness) -> api::Liveness {
    match state {
        Liveness::Alive => api::Liveness::Alive,
        Liveness::Suspect => api::Liveness::Suspect,
        Liveness::Down => api::Liveness::Down,
    }
}
