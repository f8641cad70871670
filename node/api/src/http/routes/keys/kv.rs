//! Single keys: read, write, patch, delete.
//!
//! What runs for `kvs put`, in order:
//!
//! 1. `node/cli/src/put.rs` reads the arguments, and `put_with` of the client crate sends `PUT /kv/KEY`.
//! 2. `server/connection.rs` receives the request. `http/request.rs` finds its route, authenticates the caller, and
//!    applies rate limits.
//! 3. [`write`] reads the value and the conditions, and `operations/write/prepare.rs` checks the caller's
//!    permissions and the schemas.
//! 4. The write is queued for the writer's thread (`writer/worker.rs`), which commits all queued ones as one batch. For
//!    each, `node/core/src/decide.rs` decides what it does to the key, and `writer/apply/staging.rs` adds the rows.
//! 5. Once the batch is on disk, `replication/log_stream.rs` sends the new version to the other nodes.
//! 6. The client gets its response once one of them has confirmed the write (`replication/acks/second_copy.rs`), or as many
//!    as `?acks=` asks for.

use http::StatusCode;
use http::header::CONTENT_RANGE;
use kvs_client::{Stored, Written};
use kvs_core::{Body, Expiry, Key, Version, VersionId, json as json_text};
use utoipa::openapi::RefOr;
use utoipa::openapi::response::ResponseBuilder;
use utoipa::openapi::schema::{AnyOfBuilder, Schema};

use crate::http::handler::json_body::{self, MERGE_PATCH};
use crate::http::handler::value::{self, Shape};
use crate::http::handler::{acks, condition, response, ttl};
use crate::http::openapi::describe::{
    Description, JSON, anything, bytes, reference, response_with, switch, text, text_like,
    version_id, with_header,
};
use crate::http::routes::consul::describe::NUMBER;
use crate::http::routes::history::past;
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::room::{Room, SMALL_RESPONSE};
use crate::operations::write::{Change, Intent, commit};
use crate::operations::{history, values};

pub(crate) async fn read(mut call: Call, key: Key) -> HandlerResult {
    let shape = if call.query.take_switch("raw")? { Shape::Raw } else { Shape::Envelope };
    let revision = call.query.take("revision");
    let moment = past::take_moment(&mut call, "at")?;
    call.query.finish()?;
    // Boxed: the rare cases would otherwise enlarge the future of every read.
    let find = || async {
        match (&revision, moment) {
            (None, None) => Ok(values::current(&call, &key).await?),
            (None, Some(moment)) => {
                Ok(Box::pin(history::value_at(&call, key.clone(), moment)).await?)
            }
            (Some(text), _) => Box::pin(read_revision(&call, key.clone(), text)).await,
        }
    };
    let mut room = None;
    loop {
        let version = find().await?;
        if values::size(&version) <= SMALL_RESPONSE {
            return value::response(&call, &version, shape, None);
        }
        let room = room.get_or_insert_with(|| Room::new(call.database(), call.caller.subject(), 0));
        room.take(values::size(&version));
        if let Some(version) = room.accept(version) {
            return value::response(&call, &version, shape, Some(room.clone()));
        }
        room.wait().await?;
    }
}

async fn read_revision(call: &Call, key: Key, text: &str) -> Result<Version, Problem> {
    let uuid: VersionId = text.parse().map_err(|_text| {
        Problem::query("revision", "must be the UUID of a version, as `_history` lists them")
    })?;
    let version = history::revision(call, key, uuid).await?;
    Ok(values::check_present(call, version)?)
}

pub(crate) fn describe_read(operation: Description) -> Description {
    // A value has the type that it was written with, such as text by clients of Consul.
    let bodies = [
        (JSON, stored_or_raw()),
        ("application/octet-stream", bytes().into()),
        ("*/*", bytes().into()),
    ];
    let found = "The value with its version. With `raw`, only the stored bytes, with their \
                 content type.";
    past::describe_value(operation)
        .summary("Reads a key")
        .query("raw", switch(), "Return only the stored bytes.")
        .query(
            "revision",
            version_id(),
            "Return this version, one of those that `_history` lists. It takes precedence over `at`.",
        )
        .header("If-None-Match", text(), "Return 304 if the version has one of these tags.")
        .header(
            "If-Modified-Since",
            text(),
            "Return 304 if the key was not written since. Ignored together with If-None-Match.",
        )
        .header("If-Match", text(), "Return 412 unless the version has one of these tags.")
        .header(
            "If-Unmodified-Since",
            text(),
            "Return 412 if the key was written since. Ignored together with If-Match.",
        )
        .answers_with(200, with_validators(response_with(found, &bodies)))
        .answers_with(304, with_validators(response_with("The client has this version.", &[])))
        .refuses(&[404, 412])
}

pub(crate) async fn write(mut call: Call, key: Key) -> HandlerResult {
    let ttl = ttl::of_request(&mut call)?;
    let acks = acks::of_request(&mut call, &key).await?;
    let flags = call.query.take_number("flags")?.unwrap_or_default();
    call.query.finish()?;
    if call.headers.contains_key(CONTENT_RANGE) {
        let reason = "parts of a value cannot be written; send it whole, or PATCH".to_owned();
        return Err(Problem::Header { name: "content-range", reason });
    }
    let condition = condition::of_request(&call)?;
    let body = Body::Value(value::from_request(&call).await?);
    let intent = Intent::new(key, Change::Put(body, ttl.map(Expiry::After)), condition);
    let receipt = commit(&call, &intent.with_flags(flags)).await?;
    call.release_body();
    let status = if receipt.created { StatusCode::CREATED } else { StatusCode::OK };
    Ok(acks::wait(&call, acks, value::written(&receipt, status)).await)
}

pub(crate) fn describe_write(operation: Description) -> Description {
    let what = "JSON, stored byte for byte, or bytes of any other content type, stored with it. \
                A body without a content type, or with that of an HTML form, must be JSON.";
    let flags = "The number that clients of Consul read beside the value (default: 0).";
    acks::describe(conditional(operation))
        .summary("Writes a key")
        .query("ttl", text_like(TTL), "Expire the value after this time, at least one second.")
        .header("Kvs-Ttl", text_like(TTL), "The same as the query parameter `ttl`.")
        .query("flags", text_like(NUMBER), flags)
        .takes(&[(JSON, anything()), ("application/octet-stream", bytes().into())], what)
        .answers_with(201, written("The key was created."))
        .answers_with(200, written("The key was overwritten."))
        .refuses(&[412, 422])
}

/// Applies a merge patch (RFC 7396).
pub(crate) async fn patch(mut call: Call, key: Key) -> HandlerResult {
    let acks = acks::of_request(&mut call, &key).await?;
    call.query.finish()?;
    let condition = condition::of_request(&call)?;
    let allowed = "application/merge-patch+json or application/json";
    json_body::expect_json(&call, &[MERGE_PATCH], allowed)?;
    json_text::check(&call.body, call.database().settings().limits.json_depth)?;
    let receipt =
        commit(&call, &Intent::new(key, Change::Patch(call.body.clone()), condition)).await?;
    call.release_body();
    Ok(acks::wait(&call, acks, value::written(&receipt, StatusCode::OK)).await)
}

pub(crate) fn describe_patch(operation: Description) -> Description {
    let what = "A merge patch: members replace those of the value, `null` removes them. The \
                value keeps its expiry. An absent key returns 404, a value that is not JSON 422.";
    acks::describe(conditional(operation))
        .summary("Applies a merge patch to a JSON value (RFC 7396), atomically on this node")
        .takes(&[(MERGE_PATCH, anything()), (JSON, anything())], what)
        .answers_with(200, written("The value was changed."))
        .refuses(&[404, 409, 412, 422])
}

pub(crate) async fn delete(mut call: Call, key: Key) -> HandlerResult {
    let acks = acks::of_request(&mut call, &key).await?;
    call.query.finish()?;
    let condition = condition::of_request(&call)?;
    commit(&call, &Intent::new(key, Change::Delete, condition)).await?;
    Ok(acks::wait(&call, acks, response::no_content()).await)
}

pub(crate) fn describe_delete(operation: Description) -> Description {
    acks::describe(conditional(operation))
        .summary("Deletes a key")
        .answers_with(204, response_with("The key was deleted.", &[]))
        .refuses(&[404, 412])
}

/// A time to live of at least one second.
const TTL: &str = "^[1-9][0-9]{0,3}(s|m|h|d)$";
/// `*` or the tag of a version. Servers also understand lists and other tags.
const TAGS: &str = "^(\\*|\"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\")$";

/// Adds the headers of conditional writes.
pub(crate) fn conditional(operation: Description) -> Description {
    let if_match = "Write only if the current version on this node has one of these tags; with \
                    `*`, only if the key exists. Another node may accept a write at the same \
                    time.";
    let if_none_match = "Write only if the current version on this node has none of these tags; \
                        with `*`, only if the key does not exist. This is not a lock: another \
                        node may accept a write at the same time. Send all conditional writes of \
                        a key to one node.";
    let since = "Write only if the key was not written on this node since this date. Ignored \
                 together with If-Match.";
    operation
        .header("If-Match", text_like(TAGS), if_match)
        .header("If-None-Match", text_like(TAGS), if_none_match)
        .header("If-Unmodified-Since", text(), since)
}

/// The response to a write, with its entity tag.
pub(crate) fn written(description: &str) -> ResponseBuilder {
    let response = response_with(description, &[(JSON, reference::<Written>())]);
    with_header(response, "ETag", "The UUID of the new version in double quotes.")
}

fn with_validators(response: ResponseBuilder) -> ResponseBuilder {
    let response = with_header(response, "ETag", "The UUID of the version in double quotes.");
    with_header(
        response,
        "Last-Modified",
        "The first full second after the write; absent until then.",
    )
}

/// With `raw`, a JSON value is the whole body.
fn stored_or_raw() -> RefOr<Schema> {
    AnyOfBuilder::new().item(reference::<Stored>()).item(anything()).into()
}
