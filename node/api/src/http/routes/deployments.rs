//! `/kv/{prefix}/_deployments`, `_deployment`, `_delivery`, `_reversals` and `_holds`.

use http::StatusCode;
use kvs_client::{
    Delivery, Deployment, DeploymentDetails, DeploymentPatch, DeploymentPreview, DeploymentRequest,
    Page, RefusedChange, Reversal, ReversalReport, ReversalRequest,
};
use kvs_core::Prefix;
use kvs_storage::records::Cursor as _;
use utoipa::openapi::schema::{AdditionalProperties, ObjectBuilder};

use super::keys::batch::parse;
use crate::http::handler::response::{json, json_with_status, json_within};
use crate::http::handler::{acks, json_body};
use crate::http::openapi::describe::{Description, JSON, one_of, switch, text, text_like};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::deployment::deploy::{Deployed, Preview, Request};
use crate::operations::deployment::list::{self, Listing, Position};
use crate::operations::deployment::{delivery, holds, state};
use crate::operations::values::offload_if_large;

pub(crate) async fn deploy(mut call: Call, prefix: Prefix) -> HandlerResult {
    let acks = acks::take(&mut call)?;
    let is_dry_run = call.query.take_switch("dry_run")?;
    call.query.finish()?;
    json_body::expect_json(&call, &[], "application/json")?;
    let (node, text) = (call.node.clone(), call.body.clone());
    let parse = move || parse::deployment(&text, node.database().settings());
    let (fields, items) = offload_if_large(&call, call.body.len(), parse).await??;
    let request = Request::new(&call, prefix, (fields, &items), &call.body)?;
    if is_dry_run {
        let Preview { changes, refused } = request.preview(&call, items, acks).await?;
        let refusals = refused
            .into_iter()
            .map(|(key, error)| RefusedChange { key, problem: Problem::from(error).view(None) });
        return json(&DeploymentPreview { changes, refusals: refusals.collect() });
    }
    let (status, deployment, acks) = match request.execute(&call, items, acks).await? {
        Deployed::Now(deployment, acks) => (StatusCode::CREATED, deployment, acks),
        Deployed::Before(deployment, acks) => (StatusCode::OK, deployment, acks),
    };
    call.release_body();
    Ok(acks::wait(&call, acks, json_with_status(status, &deployment)?).await)
}

pub(crate) fn describe_deploy(operation: Description) -> Description {
    let about = "The changes and the record of the deployment are written together or not at all, with the limits of \
                 an atomic batch. The caller must be able to read all keys of the prefix, and no prefix above or \
                 below it may have a current deployment. With a status other than 200, 201, 202 and 500, this \
                 request has written nothing.";
    let dry_run = "Write nothing, and return a `DeploymentPreview`.";
    acks::describe(operation)
        .summary("Deploys changes to a prefix, undoes a deployment, or restores the content of one")
        .details(about)
        .query("dry_run", switch(), dry_run)
        .takes_json::<DeploymentRequest>()
        .answers::<Deployment>(201, "The deployment was written.")
        .answers::<Repeated>(200, "An earlier request has written it, or this was a dry run.")
        .refuses(&[404, 412, 422])
}

/// The deployment of an earlier request, or the result of a dry run.
#[derive(serde::Serialize, utoipa::ToSchema)]
#[serde(untagged)]
#[schema(as = DeploymentOrPreview)]
#[expect(dead_code, reason = "it only describes a response")]
enum Repeated {
    Deployment(Box<Deployment>),
    Preview(DeploymentPreview),
}

pub(crate) async fn list(mut call: Call, prefix: Prefix) -> HandlerResult {
    let limit = call.query.take_limit()?;
    let after = call.query.take("after").map(|text| Position::from_text(&text)).transpose()?;
    let is_only_current = call.query.take_switch("current")?;
    call.query.finish()?;
    json(&list::page(&call, Listing { prefix, is_only_current, after, limit }).await?)
}

pub(crate) fn describe_list(operation: Description) -> Description {
    operation
        .summary("Lists the deployments of the prefixes above, at and below one, newest first")
        .paged()
        .query("current", switch(), "List only the current deployment of each prefix.")
        .answers::<Page<Deployment>>(
            200,
            "The deployments of the prefixes that the caller may read.",
        )
}

pub(crate) async fn read(mut call: Call, prefix: Prefix) -> HandlerResult {
    let id = call.query.take("id");
    call.query.finish()?;
    json_within(call.room(), |room| list::details(&call, prefix.clone(), id.clone(), room)).await
}

pub(crate) fn describe_read(operation: Description) -> Description {
    with_id(operation)
        .summary("Reads a deployment with its changes")
        .answers::<DeploymentDetails>(200, "The deployment.")
}

pub(crate) async fn patch(mut call: Call, prefix: Prefix) -> HandlerResult {
    let id = call.query.take("id");
    let acks = acks::of_parameter(&mut call).await?;
    let DeploymentPatch { state } = json_body::read_patch(&call)?;
    let deployment = state::set(&call, prefix, id, state).await?;
    Ok(acks::wait(&call, acks, json(&deployment)?).await)
}

pub(crate) fn describe_patch(operation: Description) -> Description {
    // The type of the field has further states, which only a node sets.
    let patch = ObjectBuilder::new()
        .property("state", one_of(&["applied", "failed"]))
        .required("state")
        .additional_properties(Some(AdditionalProperties::FreeForm(false)));
    with_id(acks::describe_without_default(operation))
        .summary("Records the result of the check of a deployment")
        .takes(&[(JSON, patch.into())], "")
        .answers::<Deployment>(200, "The deployment with its new state.")
}

pub(crate) async fn release(mut call: Call, prefix: Prefix) -> HandlerResult {
    let acks = acks::of_parameter(&mut call).await?;
    let deployment = state::release(&call, prefix).await?;
    Ok(acks::wait(&call, acks, json(&deployment)?).await)
}

pub(crate) fn describe_release(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Releases a prefix, so that prefixes above and below it can have deployments")
        .details("Its keys and the list of its deployments stay.")
        .answers::<Deployment>(200, "The deployment that was current.")
        .refuses(&[404, 422])
}

pub(crate) async fn delivery(mut call: Call, prefix: Prefix) -> HandlerResult {
    let (id, verifies) = (call.query.take("id"), call.query.take_switch("verify")?);
    call.query.finish()?;
    json(&delivery::status(&call, prefix, id, verifies).await?)
}

pub(crate) fn describe_delivery(operation: Description) -> Description {
    let verify = "Also read all keys of the prefix, and compare them with the current deployment.";
    with_id(operation)
        .summary("Lists the nodes and edges, and which of them have confirmed a deployment")
        .details("Nodes pass on what they and their edges confirm at most every two seconds.")
        .query("verify", switch(), verify)
        .answers::<Delivery>(200, "What this node has heard so far.")
}

pub(crate) async fn reversals(call: Call, prefix: Prefix) -> HandlerResult {
    call.query.finish()?;
    json_body::expect_json(&call, &[], "application/json")?;
    let (node, text) = (call.node.clone(), call.body.clone());
    let parse = move || parse::planned(&text, node.database().settings());
    let items = offload_if_large(&call, call.body.len(), parse).await??;
    json(&holds::report(&call, prefix, items).await?)
}

pub(crate) fn describe_reversals(operation: Description) -> Description {
    operation
        .summary("Finds the rollbacks and undos that a planned deployment would reverse")
        .details("It writes nothing, and ignores the keys that the caller may not read.")
        .takes_json::<ReversalRequest>()
        .answers::<ReversalReport>(200, "What the changes would mean.")
        .refuses(&[422])
}

pub(crate) async fn lift(mut call: Call, prefix: Prefix) -> HandlerResult {
    let id = call.query.take("id");
    let acks = acks::of_parameter(&mut call).await?;
    let lifted = holds::lift(&call, prefix, id).await?;
    Ok(acks::wait(&call, acks, json(&lifted)?).await)
}

pub(crate) fn describe_lift(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Lifts holds, so that deployments can bring back the values that were rolled back")
        .query("id", text(), "The id of the rollback or undo (default: all of this prefix).")
        .answers::<Page<Reversal>>(
            200,
            "The rollbacks and undos whose holds it has lifted, if any.",
        )
        .refuses(&[404, 422])
}

fn with_id(operation: Description) -> Description {
    let id = "The id of a deployment of exactly this prefix (default: the current one).";
    operation.query("id", text_like("^[A-Za-z0-9-]{1,64}$"), id).refuses(&[404, 422])
}
