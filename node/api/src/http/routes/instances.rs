//! `/kv/{prefix}/_roll-calls` and `/api/instances`.
//!
//! Their records stay out of the client's session. It would otherwise wait for them after the loss of a node, and so hold up
//! the undo of a rollout.

use http::StatusCode;
use kvs_client::{RollCall, RollCallAnswer, RollCallRequest};
use kvs_core::Prefix;

use crate::http::handler::json_body;
use crate::http::handler::response::{json, json_with_status, no_content};
use crate::http::openapi::describe::{Description, response_with, text};
use crate::http::{Call, HandlerResult};
use crate::operations::roll_call;

pub(crate) async fn start(call: Call, prefix: Prefix) -> HandlerResult {
    call.session.write_nothing();
    call.query.finish()?;
    let request = json_body::read(&call)?;
    json_with_status(StatusCode::CREATED, &roll_call::start(&call, prefix, request).await?)
}

pub(crate) fn describe_start(operation: Description) -> Description {
    let about = "Each node waits until it has the current deployments of the prefix, and then asks its subscribers for ten \
                 seconds. With authentication, the caller must be a user, who may start 32 roll calls in ten seconds on a node.";
    operation
        .summary("Starts a roll call of the subscribers at, above and below a prefix")
        .details(about)
        .takes_json::<RollCallRequest>()
        .answers::<RollCall>(201, "The roll call, which has no answers yet.")
        .refuses(&[422])
}

pub(crate) async fn read(mut call: Call, prefix: Prefix) -> HandlerResult {
    let id = call.query.take("id");
    call.query.finish()?;
    json(&roll_call::read(&call, prefix, id.unwrap_or_default()).await?)
}

pub(crate) fn describe_read(operation: Description) -> Description {
    operation
        .summary("Reads the result of a roll call")
        .details("Repeat the request until the result is `complete`, for up to eight seconds.")
        .query("id", text(), "The id of a roll call of exactly this prefix, from the last minute.")
        .answers::<RollCall>(200, "What this node has heard so far.")
        .refuses(&[404])
}

pub(crate) async fn answer(mut call: Call) -> HandlerResult {
    call.session.write_nothing();
    call.query.finish()?;
    let answer = json_body::read(&call)?;
    roll_call::answer(&mut call.context, answer).await?;
    Ok(no_content())
}

pub(crate) fn describe_answer(operation: Description) -> Description {
    let about = "A subscriber sends this once for each id in the member `calls` of the event `settled`, to any node, and never \
                 repeats it. It needs the scope to read one of its prefixes. A node that lacks the roll call waits up to ten \
                 seconds for it.";
    operation
        .summary("Answers a roll call, or reports a failed start")
        .details(about)
        .takes_json::<RollCallAnswer>()
        .answers_with(204, response_with("The answer was received.", &[]))
        .refuses(&[409, 422])
}
