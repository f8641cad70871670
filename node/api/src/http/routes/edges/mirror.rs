//! `POST /api/mirror`: the [requests of edges](kvs_edge::message).

use kvs_client::JSON_CONTENT_TYPE;
use kvs_edge::message::{Request, Response};
use utoipa::openapi::Object;

use super::changes;
use crate::http::handler::json_body;
use crate::http::handler::response::{json, json_within};
use crate::http::openapi::describe::{Description, response_with};
use crate::http::{Call, HandlerResult};
use crate::operations::hub::{InvitedCaller, login, mirror, report};
use crate::operations::room::Room;

pub(crate) async fn answer(mut call: Call) -> HandlerResult {
    call.query.finish()?;
    call.count_request()?;
    let request: Request = json_body::read(&call)?;
    if !matches!(request, Request::Write(_)) {
        call.session.write_nothing();
    }
    if matches!(request, Request::Read(_)) {
        call.release_body();
    }
    let edge = InvitedCaller::new(&mut call.context)?;
    json(&match request {
        Request::Changes(follow) => return changes::answer(call, follow).await,
        // Boxed: thousands of waiting requests would otherwise keep the memory for these.
        Request::Report(report) => {
            let accepting = report::accept(&edge, *report, &call.shared.logins);
            Response::Report(Box::pin(accepting).await?.into())
        }
        Request::Compare { range, digest } => {
            let comparing = mirror::compare(&edge, &range, digest);
            Response::Compare(Box::pin(comparing).await?)
        }
        Request::Read(keys) => {
            let room = Room::new(
                edge.context.database(),
                edge.context.caller.subject(),
                2 * mirror::ANSWER_BYTES,
            );
            return Box::pin(json_within(room, |room| mirror::read(&edge, &keys, room))).await;
        }
        Request::Write(push) => Box::pin(mirror::write(&edge, push)).await?,
    })
}

/// `POST /api/mirror/login`. Its secrets have 256 bits and cost one hash, so wrong ones do not count against their address,
/// which a whole fleet may share.
pub(crate) async fn log_in(call: Call) -> HandlerResult {
    call.query.finish()?;
    json(&login::log_in(&call, json_body::read(&call)?, &call.shared.logins).await?)
}

pub(crate) fn describe(operation: Description) -> Description {
    describe_internal(operation.summary("Answers an edge"))
}

pub(crate) fn describe_log_in(operation: Description) -> Description {
    describe_internal(operation.summary("Gives an edge a token for its secret, or enrols a device"))
        .refuses(&[503])
}

fn describe_internal(operation: Description) -> Description {
    let bodies = [(JSON_CONTENT_TYPE, Object::new().into())];
    operation
        .details("Only the program `kvs` uses this route. Other clients follow `_changes`.")
        .takes(&bodies, "")
        .answers_with(200, response_with("The answer.", &bodies))
        .refuses(&[409, 422])
}
