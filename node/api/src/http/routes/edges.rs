//! `/api/edges` at a hub and `/api/edge` at an edge, for administrators. [`mirror`] answers the edges themselves.

mod changes;
pub(crate) mod fleet;
pub(crate) mod mirror;

use kvs_client::{JSON_CONTENT_TYPE, Page};
use kvs_edge::fleet::{InvitedEdge, NewEdge};
use kvs_edge::status::{Edge, EdgeStatus};
use kvs_runtime::node::edge::HubCheck;
use utoipa::openapi::Object;

use super::accounts::{self, PageQuery};
use crate::http::handler::json_body;
use crate::http::handler::response::json;
use crate::http::openapi::describe::{Description, response_with};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::{Error, hub};

pub(crate) async fn list(mut call: Call) -> HandlerResult {
    let page = PageQuery::take(&mut call.query)?;
    call.query.finish()?;
    let position =
        |edge: &Edge| format!("{}\0{}", edge.name, edge.machine.as_deref().unwrap_or_default());
    json(&page.select(call.node.edges().into_iter().map(|edge| (position(&edge), edge))))
}

pub(crate) fn describe_list(operation: Description) -> Description {
    operation
        .paged()
        .summary("Lists the edges of this hub")
        .answers::<Page<Edge>>(200, "The edges, each with its last report.")
}

pub(crate) async fn invite(call: Call, name: String) -> HandlerResult {
    call.query.finish()?;
    json(&hub::invite::invite(&call, accounts::new_name(&name)?, json_body::read(&call)?).await?)
}

pub(crate) fn describe_invite(operation: Description) -> Description {
    let about = "Creates a user of this name, or replaces the prefixes of an edge. The caller also needs the scopes for \
                 these prefixes, `admin:users:update`, `admin:tokens:create` and `admin:resources:update`.";
    operation
        .summary("Invites an edge")
        .details(about)
        .takes_json::<NewEdge>()
        .answers::<InvitedEdge>(200, "The edge can join.")
        .refuses(&[409, 422])
}

pub(crate) async fn status(call: Call) -> HandlerResult {
    call.query.finish()?;
    if call.database().lifecycle().is_restart_requested() {
        return Err(Error::Stopping.into());
    }
    json(&call.node.edge_status().await.ok_or(Problem::NoEdge)?)
}

pub(crate) fn describe_status(operation: Description) -> Description {
    operation
        .summary("Returns the status of this edge")
        .answers::<EdgeStatus>(200, "The status.")
        .refuses(&[404, 503])
}

pub(crate) async fn check_hub(mut call: Call) -> HandlerResult {
    call.query.finish()?;
    // An invitation can make the node send any of its files to any address.
    if !call.caller.is_local_admin() {
        let reason = "a node checks an invitation only at its admin socket";
        return Err(Error::Content(reason.to_owned()).into());
    }
    let check: HubCheck = json_body::read(&call)?;
    call.release_body();
    json(&check.run().await)
}

pub(crate) fn describe_check_hub(operation: Description) -> Description {
    let bodies = [(JSON_CONTENT_TYPE, Object::new().into())];
    operation
        .summary("Checks that this node reaches the hub of an invitation")
        .details("Only `kvs edge join` uses this route, and only the admin socket serves it.")
        .takes(&bodies, "")
        .answers_with(200, response_with("The result of the check.", &bodies))
        .refuses(&[422])
}

pub(crate) async fn leave(call: Call) -> HandlerResult {
    call.query.finish()?;
    let last = call.node.edge_status().await.ok_or(Problem::NoEdge)?;
    if call.database().settings().edge_file.is_some() {
        return Err(Problem::StillInvited);
    }
    for result in call.node.leave_hub(call.caller.subject()).await.map_err(Error::from)? {
        result.map_err(Error::from)?;
    }
    json(&last)
}

pub(crate) fn describe_leave(operation: Description) -> Description {
    operation
        .summary("Makes the mirrored prefixes of an edge its own, once `edge_file` is removed")
        .answers::<EdgeStatus>(200, "The last status. All keys stay.")
        .refuses(&[404, 409])
}
