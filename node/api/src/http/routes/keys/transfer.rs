//! `POST /kv/_copy` and `POST /kv/_move`, for `kvs cp`, `kvs mv` and the console.

use kvs_client::{TransferRequest, Transferred};

use crate::http::handler::{acks, json_body, response};
use crate::http::openapi::describe::{Description, text};
use crate::http::request::{rate_limit, session};
use crate::http::{Call, HandlerResult};
use crate::operations::transfer::{Transfer, TransferKind};

/// `POST /kv/_copy`.
pub(crate) async fn copy_keys(call: Call) -> HandlerResult {
    respond(call, TransferKind::Copy).await
}

/// `POST /kv/_move`.
pub(crate) async fn move_keys(call: Call) -> HandlerResult {
    respond(call, TransferKind::Move).await
}

pub(crate) fn describe_copy(operation: Description) -> Description {
    describe(operation).summary("Copies a key, or all keys at and below it")
}

pub(crate) fn describe_move(operation: Description) -> Description {
    describe(operation).summary("Moves a key, or all keys at and below it")
}

fn describe(operation: Description) -> Description {
    let about = "Keeps bytes, content type, flags and expiry of each value, and gives nobody more \
                 permissions. Checks all keys before it changes one: 412 means that a new key has \
                 another value, 409 that only a part was done. The request can be repeated after \
                 any error.";
    let default =
        format!("the most that the metadata of the keys asks for, else {}", acks::SECOND_COPY);
    acks::describe_parameters(operation, &default)
        .details(about)
        .query("after", text(), "Continue at this cursor, the `next` of the previous response.")
        .takes_json::<TransferRequest>()
        .answers::<Transferred>(200, "The progress. The work is complete once `next` is null.")
        .refuses(&[404, 409, 412, 422])
}

async fn respond(mut call: Call, kind: TransferKind) -> HandlerResult {
    let acks = acks::take(&mut call)?;
    let after = call.query.take("after");
    call.query.finish()?;
    let longest_wait = session::longest_wait(&call.node, &call.headers);
    let transfer = json_body::read(&call)
        .and_then(|request| Ok(Transfer::new(&call, kind, request, acks, longest_wait)?));
    let mut transfer = match transfer {
        Ok(transfer) => transfer,
        Err(problem) => {
            call.count_request()?;
            return Err(problem);
        }
    };
    let result = transfer.run(after.as_deref()).await;
    // A request without values counts, too.
    let rate_limit = match transfer.rate_limit {
        Some(status) => Some(status),
        None => call.count_request()?,
    };
    let mut response = response::json(&result?)?;
    if let Some(status) = rate_limit {
        rate_limit::set_headers(&status, response.headers_mut());
    }
    Ok(response)
}
