//! `/kv/{prefix}/_rollback`: writes the keys of a prefix again as they were at an earlier time, or in a backup.

use kvs_client::RollbackPage;
use kvs_core::{Kind, Prefix};
use kvs_storage::records::RecordPosition;

use super::past;
use crate::http::handler::acks;
use crate::http::handler::response::json;
use crate::http::openapi::describe::{Description, switch, text, text_like};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::cursor_cipher::CursorCipher;
use crate::operations::rollback::{self, RollbackRequest};

/// `GET`: the preview.
pub(crate) async fn preview(mut call: Call, prefix: Prefix) -> HandlerResult {
    let request = parse(&mut call, prefix)?;
    json(&rollback::preview(&call, request).await?)
}

/// `POST`.
pub(crate) async fn execute(mut call: Call, prefix: Prefix) -> HandlerResult {
    let acks = acks::take(&mut call)?;
    let request = parse(&mut call, prefix)?;
    let (page, acks) = rollback::execute(&call, request, acks).await?;
    Ok(acks::wait(&call, acks, json(&page)?).await)
}

fn parse(call: &mut Call, prefix: Prefix) -> Result<RollbackRequest, Problem> {
    let may_open = call.query.take_switch("allow_wider_access")?;
    let (moment, backup) = (past::take_moment(call, "to")?, call.query.take("backup"));
    let first = if call.query.take_switch("metadata")? { Kind::Meta } else { Kind::Value };
    let from = call.query.take("after").map(|text| CursorCipher::of(call).read(&text));
    let from = from.unwrap_or(Ok(RecordPosition::first(first)))?;
    let until = call.query.take_time("until")?;
    call.query.finish()?;
    Ok(RollbackRequest { prefix, moment, backup, from, until, may_open })
}

pub(crate) fn describe_preview(operation: Description) -> Description {
    let backup = "Return to this backup of the node's backup storage instead. It requires `admin:backups:read`.";
    operation
        .summary("Lists what a rollback of a prefix would do")
        .query("to", text_like(past::TIME), "The time to return to, in Unix milliseconds or RFC 3339.")
        .query("by_timestamp", switch(), past::BY_TIMESTAMP)
        .query("backup", text(), backup)
        .query("metadata", switch(), "Also roll back owners, groups, modes and defaults.")
        .query("until", text_like(past::TIME), "Leave keys alone that were written after this time: the `until` of the first response.")
.query("allow_wider_access", switch(), "Also roll back metadata by which more users can read a key.")
        .query("after", text(), "Continue after this cursor, the `next` of the previous response.")
        .answers::<RollbackPage>(200, "A page of the keys that differ. The work is complete once `next` is null.")
        .refuses(&[404, 409, 422])
}

pub(crate) fn describe_execute(operation: Description) -> Description {
    acks::describe(describe_preview(operation))
        .summary("Rolls a key and all keys below it back to an earlier time, or to a backup")
        .details("Writes new versions, with the caller's permissions on each key. The request can be repeated after any error.")
}
