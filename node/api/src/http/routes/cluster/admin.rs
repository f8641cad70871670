//! Administration of a node and its cluster: mode, drain, restart, leave, rejoin, merge, forget, upgrade.

use std::time::Duration;

use kvs_client::{ClusterStatus, Drained, ForgetRequest, Health, Merged, ModeRequest, NodeMode};
use kvs_core::NodeId;

use crate::http::handler::json_body;
use crate::http::handler::response::json;
use crate::http::openapi::describe::{Description, bytes, switch};
use crate::http::routes::node::health;
use crate::http::{Call, HandlerResult};
use crate::operations::cluster::{self, cluster_of, status_of};
use crate::operations::merge;

/// How long a drain waits until a peer has all writes of this node.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

/// `POST /cluster/mode`: accepts or refuses client writes.
pub(crate) async fn mode(call: Call) -> HandlerResult {
    call.query.finish()?;
    let ModeRequest { mode } = json_body::read(&call)?;
    cluster::set_read_only(call.database(), mode == NodeMode::ReadOnly).await?;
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
    cluster::begin_drain(&call.node);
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
    cluster::begin_leave(&call.node, cluster_of(&call.node)?).await?;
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

/// `POST /cluster/rejoin`: gives up the store, and joins as a new node.
pub(crate) async fn rejoin(call: Call) -> HandlerResult {
    call.query.finish()?;
    json(&cluster::rejoin(&call.node).await?)
}

pub(crate) fn describe_rejoin(operation: Description) -> Description {
    let rejoining = "The status before. The node restarts with a new id once it reaches a member. It \
                     keeps its store as a backup, unless it left the cluster that it joins.";
    operation
        .summary(
            "Joins as a new, empty node, after leaving or beside a store that was founded apart",
        )
        .answers::<ClusterStatus>(200, rejoining)
        .refuses(&[404, 409, 422, 503])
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
    cluster::forget_named(&call.node, &node).await?;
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

/// `POST /cluster/upgrade`: switches to a newer data format.
pub(crate) async fn upgrade(call: Call) -> HandlerResult {
    call.query.finish()?;
    let status = cluster::upgrade_format(&call.node).await?;
    tracing::info!(format = status.format, "the cluster writes this data format");
    json(&status)
}

pub(crate) fn describe_upgrade(operation: Description) -> Description {
    let upgraded = "`format` is the current format. Nothing changed if it was the newest already. A standalone \
                    node leaves the fields about a cluster empty.";
    operation
        .summary("Switches the cluster to the next data format, once all members support it")
        .answers::<ClusterStatus>(200, upgraded)
        .refuses(&[404, 409, 503])
}
