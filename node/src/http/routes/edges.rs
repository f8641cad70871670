//! `/api/edges` at a hub and `/api/edge` at an edge, for administrators. [`mirror`] answers the edges themselves.

mod access;
mod changes;
pub(crate) mod mirror;
mod report;

use kvs_client::Page;
use kvs_core::Format;
use kvs_core::account::Name;
use kvs_edge::invitation::Grant;
use kvs_edge::overlap;
use kvs_edge::status::{Edge, EdgeStatus, InvitedEdge};
use utoipa::openapi::path::OperationBuilder;

use super::accounts::{self, PageQuery};
use crate::database::edges::EdgeRecord;
use crate::http::handler::json_body;
use crate::http::handler::response::json;
use crate::http::openapi::describe::Describe as _;
use crate::http::{Call, HandlerResult, Problem};

pub(crate) async fn list(mut call: Call) -> HandlerResult {
    let page = PageQuery::take(&mut call.query)?;
    call.query.finish()?;
    let position =
        |edge: &Edge| format!("{}\0{}", edge.name, edge.machine.as_deref().unwrap_or_default());
    json(&page.select(call.node.edges().into_iter().map(|edge| (position(&edge), edge))))
}

pub(crate) fn describe_list(operation: OperationBuilder) -> OperationBuilder {
    PageQuery::describe(operation)
        .summary(Some("Lists the edges of this hub"))
        .answers::<Page<Edge>>(200, "The edges, each with its last report.")
}

pub(crate) async fn invite(call: Call, name: String) -> HandlerResult {
    call.query.finish()?;
    json_body::expect_json(&call, &[], "application/json")?;
    let (name, grant): (Name, Grant) = (accounts::new_name(&name)?, json_body::read(&call)?);
    grant.check().map_err(|error| Problem::Content(error.to_string()))?;
    if call.node.database().writer().format() < Format::Four {
        return Err(Problem::NeedsUpgrade("edges"));
    }
    check_unowned(&call, &name, &grant)?;
    let scopes = accounts::parse_scopes(&grant.scopes().collect::<Vec<_>>())?;
    let token = accounts::admin(&call).invite_edge(name, grant, scopes).await?;
    json(&InvitedEdge { token, tls: call.node.database().settings().tls.cert_file.is_some() })
}

/// Checks that no other store owns keys that the edge is to push.
fn check_unowned(call: &Call, name: &Name, grant: &Grant) -> Result<(), Problem> {
    let is_wanted = |prefix: &str| grant.push.iter().any(|pushed| overlap(pushed, prefix));
    let taken = |by: String| Problem::Content(format!("each key has one owner, and {by}"));
    call.node.check_not_pulled(is_wanted).map_err(|owner| taken(owner.to_string()))?;
    let database = call.node.database();
    let Some(known) = database.edges().read() else { return Ok(()) };
    let directory = database.authenticator().directory();
    for (prefix, users) in known.pushers.iter().filter(|(prefix, _)| is_wanted(prefix)) {
        let mut users = users.iter().filter_map(|user| directory.user_by_id(*user, database.now()));
        if let Some(other) = users.find(|user| user.name != *name) {
            return Err(taken(format!("the edge {} pushes {prefix}", other.name)));
        }
    }
    Ok(())
}

pub(crate) fn describe_invite(operation: OperationBuilder) -> OperationBuilder {
    let about = "Creates a user of this name, or replaces the prefixes of an edge. The caller also needs the scopes for \
                 these prefixes, `admin:users:update`, `admin:tokens:create` and `admin:resources:update`.";
    operation
        .summary(Some("Invites an edge"))
        .description(Some(about))
        .takes_json::<Grant>()
        .answers::<InvitedEdge>(200, "The edge can join.")
        .refuses(&[409, 422])
}

pub(crate) async fn status(call: Call) -> HandlerResult {
    call.query.finish()?;
    if call.node.database().lifecycle().is_restart_requested() {
        return Err(Problem::Stopping);
    }
    json(&call.node.edge_status().await.ok_or(Problem::NoEdge)?)
}

pub(crate) fn describe_status(operation: OperationBuilder) -> OperationBuilder {
    operation
        .summary(Some("Returns the status of this edge"))
        .answers::<EdgeStatus>(200, "The status.")
        .refuses(&[404, 503])
}

pub(crate) async fn leave(call: Call) -> HandlerResult {
    call.query.finish()?;
    let last = call.node.edge_status().await.ok_or(Problem::NoEdge)?;
    if call.node.database().settings().edge_file.is_some() {
        return Err(Problem::StillInvited);
    }
    save(&call, &EdgeRecord::Own(None)).await?;
    json(&last)
}

pub(crate) fn describe_leave(operation: OperationBuilder) -> OperationBuilder {
    operation
        .summary(Some(
            "Makes the mirrored prefixes of an edge its own, once `edge_file` is removed",
        ))
        .answers::<EdgeStatus>(200, "The last status. All keys stay.")
        .refuses(&[404, 409])
}

async fn save(call: &Call, record: &EdgeRecord) -> Result<(), Problem> {
    let results =
        call.node.database().write_for(call.caller.subject(), vec![record.to_write()?]).await?;
    Ok(results.into_iter().try_for_each(|result| result.map(drop))?)
}
