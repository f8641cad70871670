//! Liveness, readiness and health of the node.

use std::time::Duration;

use http::HeaderValue;
use kvs_client::{BUILD_PROFILE_HEADER, Health};
use kvs_core::Right;
use kvs_runtime::cluster::{self, Cluster};
use kvs_runtime::database::admin::Departure;
use kvs_runtime::node::problems::Stops;
use kvs_runtime::node::{Node, Unwritable};

use crate::http::handler::response::json;
use crate::http::openapi::describe::Description;
use crate::http::{Call, HandlerResult};
use crate::operations::Error;
use crate::operations::write::check_disk;

/// The `status` of a node that is in service.
const OK: &str = "ok";

/// How long to wait for the state of replication. Without it, the response leaves it out.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(1);

/// `GET /livez` checks nothing but that the process answers. Whatever else fails, a restart would not help.
pub(crate) async fn live(call: Call) -> HandlerResult {
    call.query.finish()?;
    let mut response = json(&health(&call.node))?;
    let profile = kvs_system::profile::unless_release();
    if let Some(profile) = profile.and_then(|name| HeaderValue::from_str(name).ok()) {
        response.headers_mut().insert(BUILD_PROFILE_HEADER, profile);
    }
    Ok(response)
}

pub(crate) fn describe_live(operation: Description) -> Description {
    operation
        .summary("Checks whether the process is alive")
        .answers::<Health>(200, "The process is alive.")
}

/// `GET /readyz`: whether the node should receive requests.
pub(crate) async fn ready(call: Call) -> HandlerResult {
    call.query.finish()?;
    check_ready(&call.node)?;
    json(&health(&call.node))
}

pub(crate) fn check_ready(node: &Node) -> Result<(), Error> {
    if node.database().lifecycle().finishing_requests().is_cancelled() {
        return Err(Error::NotReady("it is stopping"));
    }
    if node.database().writer().has_ended() {
        return Err(Error::NotReady("its writer has ended"));
    }
    check_disk(node)?;
    if node.database().store().has_failed() {
        return Err(Error::NotReady("its store failed and is being reopened"));
    }
    if let Some(departure) = node.database().admin().departure() {
        return Err(Error::Departing(departure));
    }
    if node.database().admin().is_draining() {
        return Err(Error::NotReady("it is draining"));
    }
    if !node.is_synced() && node.database().is_disk_full() {
        return Err(Error::NotReady(
            "its disk has less free space than `disk_reserve`, so it cannot copy its cluster's data",
        ));
    }
    if !node.is_synced() {
        return Err(Error::Syncing);
    }
    if node.database().settings().auth_enabled && !node.database().authenticator().is_ready() {
        return Err(Error::AccountsNotLoaded);
    }
    if node.cluster().is_some_and(Cluster::should_yield_to_others) {
        return Err(Error::Unwritable(Unwritable::DuplicateNode));
    }
    if node.awaits_first_copy() {
        return Err(Error::NotReady(
            "it is a shared edge without its first copy of the hub's keys; `kvs edge status` says why",
        ));
    }
    Ok(())
}

pub(crate) fn describe_ready(operation: Description) -> Description {
    operation
        .summary("Checks whether the node is ready to serve")
        .answers::<Health>(200, "The node is ready.")
        .refuses(&[503])
}

/// `GET /health`. Callers without `admin:cluster:read` see only the status, mode, version and format.
pub(crate) async fn state(call: Call) -> HandlerResult {
    call.query.finish()?;
    let node = &call.node;
    let format = Some(node.database().writer().format().number());
    let public = Health { status: status(node).to_owned(), format, ..health(node) };
    if node.database().settings().auth_enabled && !call.caller.permits(Right::ReadCluster) {
        return json(&public);
    }
    let node_id = Some(node.database().identity().node.uuid());
    let view = async {
        tokio::time::timeout(REPLICATION_TIMEOUT, node.cluster()?.engine.status()).await.ok()?
    };
    let (view, problems) = tokio::join!(view, node.problems());
    let view = view.as_ref();
    json(&Health {
        node_id,
        members: view.map(|view| view.members.joined().count() as u64),
        convergence: view.map(|view| cluster::convergence(node.database(), view)),
        filled: view.and_then(|view| view.bootstrap_share),
        reason: problems.causes(&[Stops::Serving, Stops::Writes, Stops::Replication]),
        problems: Some(problems.to_api()),
        ..public
    })
}

pub(crate) fn describe_state(operation: Description) -> Description {
    operation
        .summary("Returns the status, mode, version and current problems of the node")
        .answers::<Health>(200, "The state of the node.")
}

fn status(node: &Node) -> &'static str {
    if node.database().lifecycle().finishing_requests().is_cancelled() {
        return "stopping";
    }
    let draining = node.database().admin().is_draining().then_some("draining");
    node.database().admin().departure().map(Departure::name).or(draining).unwrap_or(OK)
}

fn health(node: &Node) -> Health {
    Health {
        status: OK.to_owned(),
        mode: node.health_mode().name().to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        ..Health::default()
    }
}
