//! Single keys: read, write, patch, delete.
//!
//! What runs for `kvs put`, in order:
//!
//! 1. `node/cli/src/put.rs` reads the arguments, and `put_with` of the client crate sends `PUT /kv/KEY`.
//! 2. `server/connection.rs` receives the request. `http/dispatch.rs` finds its route, authenticates the caller, and
//!    applies rate limits.
//! 3. [`write`] reads the value and the conditions, `key_access.rs` checks the caller's permissions, and `schemas.rs`
//!    the value.
//! 4. The write is queued for the writer's thread (`writer/worker.rs`), which commits all queued ones as one batch. For
//!    each, `node/core/src/decide.rs` decides what it does to the key, and `writer/apply/staging.rs` adds the rows.
//! 5. Once the batch is on disk, the client gets its response; with `?acks=`, once other nodes have the write too.
//! 6. `replication/log_stream.rs` sends the new version to the other nodes.

pub(super) mod condition;
pub(super) mod ttl;
pub(super) mod validators;

use bytes::Bytes;
use http::StatusCode;
use http::header::CONTENT_RANGE;
use kvs_client::{Stored, Written};
use kvs_config::Settings;
use kvs_core::decide::{Condition, Expiry};
use kvs_core::value::{ContentType, Value};
use kvs_core::{
    Absence, Body, Command, Key, RecordId, Rejection, Version, VersionId, consul, json as json_text,
};
use utoipa::openapi::RefOr;
use utoipa::openapi::path::OperationBuilder;
use utoipa::openapi::response::ResponseBuilder;
use utoipa::openapi::schema::{AnyOfBuilder, Schema};

use super::acks::{self, Acks};
use super::consul::describe::NUMBER;
use super::key_access::{self, WriteNeeds};
use super::openapi::describe::{
    Describe as _, JSON, anything, bytes, reference, response_with, switch, text, text_like,
    with_header,
};
use super::value::{self, Shape};
use super::{Call, HandlerResult, Problem, denial, history, json_body, past, response, schemas};
use crate::database::Attempts;
use crate::storage::writer::{Applied, Receipt, Write, WriteError};

const MERGE_PATCH: &str = "application/merge-patch+json";

pub(super) async fn read(mut call: Call, key: Key) -> HandlerResult {
    let shape = if call.query.take_switch("raw")? { Shape::Raw } else { Shape::Envelope };
    let revision = call.query.take("revision");
    let moment = past::take_moment(&mut call, "at")?;
    call.query.finish(&["raw", "revision", "at", "by_timestamp"])?;
    // Boxed: the rare cases would otherwise enlarge the future of every read.
    let version = match (revision, moment) {
        (None, None) => current(&call, &key).await?,
        (None, Some(moment)) => Box::pin(past::value(&call, key, moment)).await?,
        (Some(text), _) => Box::pin(read_revision(&call, key, &text)).await?,
    };
    value::response(&call, &version, shape)
}

async fn read_revision(call: &Call, key: Key, text: &str) -> Result<Version, Problem> {
    let uuid: VersionId = text.parse().map_err(|_text| {
        Problem::query("revision", "must be the UUID of a version, as `_history` lists them")
    })?;
    let version = history::revision(call, key, uuid).await?;
    check_present(call, version)
}

pub(super) fn describe_read(operation: OperationBuilder) -> OperationBuilder {
    // A value has the type that it was written with, such as text by clients of Consul.
    let bodies = [
        (JSON, stored_or_raw()),
        ("application/octet-stream", bytes().into()),
        ("*/*", bytes().into()),
    ];
    let found = "The value with its version. With `raw`, only the stored bytes, with their \
                 content type.";
    past::describe_value(operation)
        .summary(Some("Reads a key"))
        .query("raw", switch(), "Return only the stored bytes.")
        .query(
            "revision",
            text_like(UUID),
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

pub(super) async fn write(mut call: Call, key: Key) -> HandlerResult {
    let ttl = ttl::of_request(&mut call)?;
    let acks = Acks::of_request(&mut call, &key).await?;
    let flags = call.query.take_number("flags")?.unwrap_or_default();
    call.query.finish(&["ttl", "acks", "sites", "flags"])?;
    if call.headers.contains_key(CONTENT_RANGE) {
        let reason = "parts of a value cannot be written; send it whole, or PATCH".to_owned();
        return Err(Problem::Header { name: "content-range", reason });
    }
    let condition = condition::of_request(&call)?;
    let body = Body::Value(value::from_request(&call).await?);
    // A default time to live shortens a value's life as well, which requires the same permission.
    let ttl = match ttl {
        Some(ttl) => Some(ttl),
        None => call.node.database().default_ttl(&key).await?,
    };
    let needs = WriteNeeds { ttl, ..WriteNeeds::for_condition(&condition) };
    let expiry = ttl.map_or(Expiry::Never, Expiry::After);
    let uuid = consul::with_flags(value::new_version_id(), flags);
    let receipt = put_authorized(&call, &key, needs, Put { body, expiry, condition, uuid }).await?;
    let status = if receipt.created { StatusCode::CREATED } else { StatusCode::OK };
    Ok(acks.wait(&call, value::written(&receipt, status)).await)
}

pub(super) fn describe_write(operation: OperationBuilder) -> OperationBuilder {
    let what = "JSON, stored byte for byte, or bytes of any other content type, stored with it. \
                A body without a content type, or with that of an HTML form, must be JSON.";
    let flags = "The number that clients of Consul read beside the value (default: 0).";
    acks::describe(conditional(operation))
        .summary(Some("Writes a key"))
        .query("ttl", text_like(TTL), "Expire the value after this time, at least one second.")
        .header("Kvs-Ttl", text_like(TTL), "The same as the query parameter `ttl`.")
        .query("flags", text_like(NUMBER), flags)
        .takes(&[(JSON, anything()), ("application/octet-stream", bytes().into())], what)
        .answers_with(201, written("The key was created."))
        .answers_with(200, written("The key was overwritten."))
        .refuses(&[412, 422])
}

/// Applies a merge patch (RFC 7396).
pub(super) async fn patch(mut call: Call, key: Key) -> HandlerResult {
    let acks = Acks::of_request(&mut call, &key).await?;
    call.query.finish(&["acks", "sites"])?;
    let condition = condition::of_request(&call)?;
    let allowed = "application/merge-patch+json or application/json";
    json_body::expect_json(&call, &[MERGE_PATCH], allowed)?;
    json_text::check(&call.body, call.node.database().settings().limits.json_depth)?;
    let receipt = write_patched(&call, &key, &condition).await?;
    Ok(acks.wait(&call, value::written(&receipt, StatusCode::OK)).await)
}

/// The result is written only over the version that was patched.
async fn write_patched(call: &Call, key: &Key, condition: &Condition) -> Result<Receipt, Problem> {
    let mut attempts = call.node.database().attempts();
    loop {
        let version = current(call, key).await?;
        let needs = WriteNeeds { read: true, ..WriteNeeds::default() };
        let guard = key_access::check_put(call, key, needs).await?;
        if !condition.holds(Some(&version.head())) {
            return Err(Problem::Precondition(Some(version.uuid)));
        }
        let unchanged = Condition::Is(vec![version.uuid]);
        let patched = Body::Value(patched(call, version).await?);
        schemas::enforce(call, key, &patched).await?;
        let command = Command::Put {
            body: patched,
            expiry: Expiry::Keep(None),
            condition: unchanged,
            uuid: value::new_version_id(),
            author: call.caller.user(),
        };
        let write = Write { record: RecordId::value(key.clone()), command: command.guarded(guard) };
        if let Ok(receipt) = submit(call, &attempts, write).await? {
            return Ok(receipt);
        }
        attempts.retry(vec![RecordId::value(key.clone())]).await?;
    }
}

async fn patched(call: &Call, version: Version) -> Result<Value, Problem> {
    let Body::Value(stored) = version.body else {
        return Err(Problem::Internal(format!("version {} is no value", version.uuid)));
    };
    if !stored.content_type.is_json() {
        let content_type = stored.content_type.as_str();
        return Err(Problem::Content(format!(
            "the value is {content_type}, and only JSON can be patched; replace the value with PUT"
        )));
    }
    let (node, patch) = (call.node.clone(), call.body.clone());
    let size = stored.len() + patch.len();
    value::offload_if_large(size, move || apply_patch(node.database().settings(), &stored, &patch))
        .await?
}

fn apply_patch(settings: &Settings, stored: &Value, patch: &Bytes) -> Result<Value, Problem> {
    let target = stored.bytes().map_err(|error| Problem::Damaged(error.to_string()))?;
    // Both were checked before, so an error means damaged data.
    let text = |bytes| str::from_utf8(bytes).map_err(|error| Problem::Damaged(error.to_string()));
    let merged = json_text::merge_patch(Some(text(&target)?), text(patch)?)?;
    let merged = String::from(Box::<str>::from(merged));
    value::build(settings, ContentType::JSON, merged.into())
}

pub(super) fn describe_patch(operation: OperationBuilder) -> OperationBuilder {
    let what = "A merge patch: members replace those of the value, `null` removes them. The \
                value keeps its expiry. An absent key returns 404, a value that is not JSON 422.";
    acks::describe(conditional(operation))
        .summary(Some("Applies a merge patch to a JSON value (RFC 7396), atomically on this node"))
        .takes(&[(MERGE_PATCH, anything()), (JSON, anything())], what)
        .answers_with(200, written("The value was changed."))
        .refuses(&[404, 409, 412, 422])
}

pub(super) async fn delete(mut call: Call, key: Key) -> HandlerResult {
    let acks = Acks::of_request(&mut call, &key).await?;
    call.query.finish(&["acks", "sites"])?;
    let condition = condition::of_request(&call)?;
    let needs = WriteNeeds::for_condition(&condition);
    let mut attempts = call.node.database().attempts();
    loop {
        let guard = key_access::check_delete(&call, &key, needs).await?;
        let uuid = value::new_version_id();
        let command = Command::Delete { condition: condition.clone(), uuid }.guarded(guard);
        let write = Write { record: RecordId::value(key.clone()), command };
        match submit(&call, &attempts, write).await? {
            Err(Rejection::Changed) => attempts.retry(vec![RecordId::value(key.clone())]).await?,
            Err(rejection) => return note_rejection(&call, &key).await.and(Err(rejection.into())),
            Ok(_) => break,
        }
    }
    drop(attempts);
    Ok(acks.wait(&call, response::no_content()).await)
}

pub(super) fn describe_delete(operation: OperationBuilder) -> OperationBuilder {
    acks::describe(conditional(operation))
        .summary(Some("Deletes a key"))
        .answers_with(204, response_with("The key was deleted.", &[]))
        .refuses(&[404, 412])
}

/// The current version of a value, if the caller may read it.
async fn current(call: &Call, key: &Key) -> Result<Version, Problem> {
    if let Some(version) = call.node.database().newest(&call.caller, key).await? {
        call.session.show(&version);
        return check_present(call, version);
    }
    denial::record_if_hidden(call, key).await;
    Err(Problem::Absent(Absence::NeverWritten))
}

/// Adds the version of a key to the session after a rejected write, which tells the client about it as a read does.
pub(super) async fn note_rejection(call: &Call, key: &Key) -> Result<(), Problem> {
    if let Some(version) = call.node.database().newest(&call.caller, key).await? {
        call.session.show(&version);
    }
    Ok(())
}

/// Refuses tombstones and expired versions.
fn check_present(call: &Call, version: Version) -> Result<Version, Problem> {
    match version.absence(call.node.database().now()) {
        Some(absence) => Err(Problem::Absent(absence)),
        None => Ok(version),
    }
}

/// The value that a caller wants to write, and the condition for it.
pub(super) struct Put {
    pub(super) body: Body,
    pub(super) expiry: Expiry,
    pub(super) condition: Condition,
    /// The id of the new version.
    pub(super) uuid: VersionId,
}

/// Writes a value if the caller may. Checks the permission again if the key's owner changes meanwhile.
pub(super) async fn put_authorized(
    call: &Call,
    key: &Key,
    needs: WriteNeeds,
    put: Put,
) -> Result<Receipt, Problem> {
    let mut attempts = call.node.database().attempts();
    loop {
        let guard = key_access::check_put(call, key, needs).await?;
        schemas::enforce(call, key, &put.body).await?;
        let command = Command::Put {
            body: put.body.clone(),
            expiry: put.expiry,
            condition: put.condition.clone(),
            uuid: put.uuid,
            author: call.caller.user(),
        };
        let write = Write { record: RecordId::value(key.clone()), command: command.guarded(guard) };
        match submit(call, &attempts, write).await? {
            Err(Rejection::Changed) => attempts.retry(vec![RecordId::value(key.clone())]).await?,
            Err(rejection) => return note_rejection(call, key).await.and(Err(rejection.into())),
            Ok(receipt) => return Ok(receipt),
        }
    }
}

/// Submits one write and waits for its result. The outer error is one of the node, the inner one says why the
/// record was not written.
pub(super) async fn submit(
    call: &Call,
    attempts: &Attempts<'_>,
    write: Write,
) -> Result<Result<Receipt, Rejection>, Problem> {
    let write = call.session.add_context(&call.node, write);
    let results = attempts.write(call.caller.subject(), vec![write]).await?;
    match results.into_iter().next() {
        Some(Ok(Applied::Committed(receipt))) => Ok(Ok(receipt)),
        Some(Err(WriteError::Rejected(rejection))) => Ok(Err(rejection)),
        Some(Err(refused @ (WriteError::Damaged | WriteError::Full))) => Err(refused.into()),
        Some(Ok(Applied::Lost(_) | Applied::Known)) | None => {
            Err(Problem::Internal("a write of this node was not committed".to_owned()))
        }
    }
}

/// A time to live of at least one second.
const TTL: &str = "^[1-9][0-9]{0,3}(s|m|h|d)$";
/// `*` or the tag of a version. Servers also understand lists and other tags.
const TAGS: &str = "^(\\*|\"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\")$";
const UUID: &str = "^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$";

/// Adds the headers of conditional writes.
pub(super) fn conditional(operation: OperationBuilder) -> OperationBuilder {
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
pub(super) fn written(description: &str) -> ResponseBuilder {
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
