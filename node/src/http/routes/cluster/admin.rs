//! Administration of a node and its cluster: mode, drain, restart, leave, rejoin, merge, forget.

use std::time::Duration;

use kvs_client::full::{ClusterStatus, Health};
use kvs_client::{Drained, ForgetRequest, Merged, ModeRequest, NodeMode};
use kvs_core::NodeId;
use kvs_core::engine::{Phase, ReplicationStatus};
use kvs_core::failure_detector::Liveness;
use kvs_core::members::Member;
use uuid::Uuid;

use super::{cluster, status_of};
use crate::cluster::Cluster;
use crate::http::handler::json_body;
use crate::http::handler::response::json;
use crate::http::openapi::describe::{Description, bytes, switch};
use crate::http::problem::NotForgotten;
use crate::http::routes::node::health;
use crate::http::{Call, HandlerResult, Problem};
use crate::node::Node;
use crate::operations::{Error, merge};

/// How long a drain waits until a peer has all writes of this node.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

/// `POST /cluster/mode`: accepts or refuses client writes.
pub(crate) async fn mode(call: Call) -> HandlerResult {
    call.query.finish()?;
    let ModeRequest { mode } = json_body::read(&call)?;
    call.database().set_read_only(mode == NodeMode::ReadOnly).await?;
    tracing::info!(mode = call.node.health_mode().name(), "the mode was set");
    health::state(call).await
}

pub(crate) fn describe_mode(operation: Description) -> Description {
    operation
        .summary("Switches between normal and read-only mode")
        .takes_json::<ModeRequest>()
        .answers::<Health>(200, "The new state, which is kept across restarts.")
        .refuses(&[409, 422, 503])
}

/// `POST /cluster/drain`: becomes unready, and waits until a peer has received all writes of this node.
pub(crate) async fn drain(call: Call) -> HandlerResult {
    call.query.finish()?;
    begin_drain(&call.node);
    let to = match call.node.cluster() {
        Some(cluster) => cluster.hand_over(call.database(), FLUSH_TIMEOUT).await,
        None => None,
    };
    json(&Drained { flushed: to.is_some(), to: to.map(NodeId::uuid) })
}

pub(crate) fn describe_drain(operation: Description) -> Description {
    let drained = "The node still answers requests, but `/readyz` returns 503 until the node \
                   restarts or `/cluster/mode` sets it to `normal`.";
    operation
        .summary("Drains the node: it becomes unready and replicates its writes")
        .answers::<Drained>(200, drained)
}

/// Makes the node unready. It still answers requests.
pub(crate) fn begin_drain(node: &Node) {
    node.database().admin().set_draining(true);
    tracing::info!("draining: /readyz returns 503 from now on");
}

/// `POST /cluster/restart`: starts the node again within its process.
pub(crate) async fn restart(call: Call) -> HandlerResult {
    call.query.finish()?;
    tracing::info!("restarting with the present configuration");
    call.database().lifecycle().request_restart_with_new_settings();
    health::state(call).await
}

pub(crate) fn describe_restart(operation: Description) -> Description {
    let restarting = "The node finishes its requests and starts again. If its configuration has \
                      become invalid, it keeps its settings.";
    operation
        .summary("Restarts the node with its present configuration")
        .answers::<Health>(200, restarting)
}

/// `POST /cluster/leave`: leaves the cluster permanently.
pub(crate) async fn leave(call: Call) -> HandlerResult {
    call.query.finish()?;
    begin_leave(&call.node, cluster(&call.node)?).await?;
    json(&status_of(&call.node).await?)
}

pub(crate) fn describe_leave(operation: Description) -> Description {
    let leaving = "The node refuses writes of clients. `departure` becomes `left` once all \
                   reachable members have all data of the node.";
    operation
        .summary("Removes the node from its cluster permanently")
        .answers::<ClusterStatus>(200, leaving)
        .refuses(&[404, 409, 503])
}

/// Begins to leave the cluster, unless the node is leaving already.
pub(crate) async fn begin_leave(node: &Node, cluster: &Cluster) -> Result<(), Problem> {
    if node.database().admin().departure().is_some() {
        return Ok(());
    }
    let view = view(cluster).await?;
    let me = node.database().identity().node;
    if view.phase == Phase::Uninitialized || !view.members.is_joined(me) {
        return Err(Problem::NotMember);
    }
    if view.members.joined().all(|member| member.node == me) {
        return Err(Problem::OnlyMember);
    }
    tracing::warn!("leaving the cluster permanently: client writes are refused from now on");
    cluster.leave(node.database()).await;
    Ok(())
}

/// `POST /cluster/rejoin`: gives up the store, and joins as a new node.
pub(crate) async fn rejoin(call: Call) -> HandlerResult {
    call.query.finish()?;
    let status = status_of(&call.node).await?;
    if !call.database().admin().has_left() && !status.peers.iter().any(|peer| peer.founded_apart) {
        return Err(Problem::NothingToRejoin);
    }
    cluster(&call.node)?.rejoin().await;
    json(&status)
}

pub(crate) fn describe_rejoin(operation: Description) -> Description {
    let rejoining = "The status before. The node restarts with a new id once it reaches a member. It \
                     keeps its store as a backup, unless it left the cluster that it joins.";
    operation
        .summary(
            "Joins as a new, empty node, after leaving or beside a store that was founded apart",
        )
        .answers::<ClusterStatus>(200, rejoining)
        .refuses(&[404, 409, 503])
}

/// `POST /cluster/merge`: takes over versions of another store.
pub(crate) async fn merge(mut call: Call) -> HandlerResult {
    let is_dry_run = call.query.take_switch("dry_run")?;
    call.query.finish()?;
    json(&merge::merge(&call, &call.body, is_dry_run).await?)
}

pub(crate) fn describe_merge(operation: Description) -> Description {
    let body = "Versions in the encoding that nodes use, as `kvs cluster merge` sends them.";
    operation
        .summary(
            "Merges records of another store, without replacing newer ones; requires all scopes",
        )
        .query("dry_run", switch(), "Only return what would change.")
        .takes(&[("application/octet-stream", bytes().into())], body)
        .answers::<Merged>(200, "What became of the records.")
        .refuses(&[409, 422, 503, 507])
}

/// `POST /cluster/forget`: removes a member that will not come back.
pub(crate) async fn forget(call: Call) -> HandlerResult {
    call.query.finish()?;
    let ForgetRequest { node } = json_body::read(&call)?;
    let cluster = cluster(&call.node)?;
    let member = find_member(&view(cluster).await?, &node)?;
    forget_member(&call.node, cluster, member.node).await?;
    json(&status_of(&call.node).await?)
}

pub(crate) fn describe_forget(operation: Description) -> Description {
    let forgotten = "The member was removed. Writes that only it had are lost.";
    operation
        .summary("Removes a member that will not come back")
        .takes_json::<ForgetRequest>()
        .answers::<ClusterStatus>(200, forgotten)
        .refuses(&[404, 409, 422, 503])
}

/// Removes a member, which must be unreachable.
pub(crate) async fn forget_member(
    node: &Node,
    cluster: &Cluster,
    member: NodeId,
) -> Result<(), Problem> {
    if member == node.database().identity().node {
        return Err(NotForgotten::Itself.into());
    }
    let peer = view(cluster).await?.peers.into_iter().find(|peer| peer.node == member);
    if let Some(remote) = peer.filter(|peer| peer.is_remote && peer.reachable) {
        return Err(NotForgotten::Reachable(remote.name.unwrap_or_default()).into());
    }
    let view = cluster.failure_detector.view();
    let known = view.nodes.iter().find(|known| known.info.node == member);
    if let Some(known) = known.filter(|known| known.liveness != Liveness::Down) {
        return Err(NotForgotten::Reachable(known.info.name.clone()).into());
    }
    cluster.forget_member(member).await?;
    tracing::warn!(node = %member, "a member was removed from the cluster");
    Ok(())
}

async fn view(cluster: &Cluster) -> Result<ReplicationStatus, Problem> {
    cluster.engine.status().await.ok_or(Error::Stopping.into())
}

/// Finds a member by ID or, among joined ones, by name.
fn find_member(view: &ReplicationStatus, name: &str) -> Result<Member, NotForgotten> {
    let id = Uuid::parse_str(name).ok().map(NodeId::new);
    if let Some(member) = id.and_then(|id| view.members.get(id)) {
        return Ok(member.clone());
    }
    let joined = view.members.joined().filter(|member| member.name == name);
    match joined.collect::<Vec<_>>().as_slice() {
        [] => Err(NotForgotten::Unknown(name.to_owned())),
        [one] => Ok((*one).clone()),
        several => {
            let describe = |member: &&Member| {
                let peer = view.peers.iter().find(|peer| peer.node == member.node);
                let is_away = peer.is_some_and(|peer| !peer.reachable);
                format!("{}{}", member.node, if is_away { " (unreachable)" } else { "" })
            };
            let ids: Vec<String> = several.iter().map(describe).collect();
            Err(NotForgotten::Ambiguous { name: name.to_owned(), ids: ids.join(", ") })
        }
    }
}
