//! Older versions of a key: lists and restores them. The modules have the other routes about the past.

pub(crate) mod conflicts;
pub(crate) mod past;
pub(crate) mod recent;
pub(crate) mod retention;
pub(crate) mod rollback;

use http::StatusCode;
use kvs_client::{self as api, Page, RestoreRequest, RevisionOp};
use kvs_core::decide::Expiry;
use kvs_core::{
    Absence, Body, Key, Right, Superseded, Timestamp, UnixMillis, Version, VersionId, consul,
};
use utoipa::openapi::path::OperationBuilder;

use super::keys::kv;
use crate::http::handler::acks::{self, Acks};
use crate::http::handler::response::json;
use crate::http::handler::{condition, json_body, value};
use crate::http::openapi::describe::{Describe as _, count, text};
use crate::http::write::{Change, Intent, Purpose, commit};
use crate::http::{Call, HandlerResult, Problem, denial};
use crate::storage::caller::Caller;
use crate::storage::records::{Cursor, Revision};

/// Revisions on a page: by default, and at most.
const DEFAULT_LIMIT: usize = 100;
const MAX_LIMIT: usize = 1000;

/// `GET /kv/{key}/_history`.
pub(crate) async fn list(mut call: Call, key: Key) -> HandlerResult {
    let limit = call.query.take_count("limit", MAX_LIMIT)?.unwrap_or(DEFAULT_LIMIT);
    let after =
        call.query.take("after").map(|text| RevisionCursor::from_text(&text)).transpose()?;
    call.query.finish()?;
    check_enabled(&call)?;
    let (of_key, oldest) = (key.clone(), call.node.database().oldest_revision());
    let reading = call.view(move |view| {
        let (mut page, mut last) = (None, None::<RevisionCursor>);
        let up_to = after.map_or(Timestamp::MAX, |after| after.timestamp);
        view.visit_history(&of_key, oldest, up_to, |revision| {
            let page = page.get_or_insert(Page { items: Vec::new(), next: None });
            let cursor = RevisionCursor::of(&revision.version);
            if page.items.len() == limit {
                page.next = last.map(|last| last.to_text());
            } else if after.is_none_or(|after| cursor < after) {
                page.items.push(item(&revision, view.now));
                last = Some(cursor);
            }
            page.next.is_none()
        })?;
        Ok(page)
    });
    let Some(page) = reading.await? else {
        denial::record_if_hidden(&call, &key).await;
        return Err(Problem::Absent(Absence::NeverWritten));
    };
    json(&page)
}

pub(crate) fn describe_list(operation: OperationBuilder) -> OperationBuilder {
    operation
        .summary(Some("Lists the retained versions of a key, newest first"))
        .query("limit", count(1, MAX_LIMIT), "The maximum number of versions (default: 100).")
        .query("after", text(), "Continue after this cursor, the `next` of the previous page.")
        .answers::<Page<api::Revision>>(
            200,
            "The versions, newest first, including the current one.",
        )
        .refuses(&[404])
}

/// `POST /kv/{key}/_restore`: writes the value of an older version as a new version.
pub(crate) async fn restore(mut call: Call, key: Key) -> HandlerResult {
    let acks = Acks::of_request(&mut call, &key).await?;
    call.query.finish()?;
    let condition = condition::of_request(&call)?;
    json_body::expect_json(&call, &[], "application/json")?;
    let RestoreRequest { uuid } = json_body::read(&call)?;
    let uuid = VersionId::new(uuid);
    let version = revision(&call, key.clone(), uuid).await?;
    if let Some(absence) = version.absence(call.node.database().now()) {
        let reason = format!("revision {uuid} has no value to restore: it is {absence}");
        return Err(Problem::Content(reason));
    }
    // A deleted value comes back with the lifetime that it has left.
    let left = version.expires_at.map(|at| at.since(call.node.database().now()));
    let intent = Intent::new(key, Change::Put(version.body, Some(Expiry::Keep(left))), condition)
        .with_flags(consul::flags(version.uuid))
        .with_purpose(Purpose::Restore(version.owner));
    let receipt = commit(&call, &intent).await?;
    Ok(acks.wait(&call, value::written(&receipt, StatusCode::OK)).await)
}

pub(crate) fn describe_restore(operation: OperationBuilder) -> OperationBuilder {
    acks::describe(kv::conditional(operation))
        .summary(Some("Restores an older version of a key, as a new version"))
        .takes_json::<RestoreRequest>()
        .answers_with(200, kv::written("The value was restored as a new version."))
        .refuses(&[404, 412, 422])
}

/// A retained version of a key, which may be a tombstone.
pub(crate) async fn revision(call: &Call, key: Key, uuid: VersionId) -> Result<Version, Problem> {
    if call.node.database().settings().revision_history_enabled
        && let Some(found) = find(&call.caller, call, key.clone(), uuid).await?
    {
        return Ok(found.version);
    }
    // It may have lost a conflict, which every node lists, also without a history.
    let of_key = key.clone();
    if let Some(lost) = call.view(move |view| view.lost_version(&of_key, uuid)).await? {
        return Ok(lost);
    }
    check_enabled(call)?;
    if !call.caller.is_unrestricted()
        && find(&Caller::local_admin(), call, key.clone(), uuid).await?.is_some()
    {
        denial::record_hidden(call, &key, Right::Read);
    }
    Err(Problem::NoRevision(uuid))
}

pub(crate) fn check_enabled(call: &Call) -> Result<(), Problem> {
    let is_enabled = call.node.database().settings().revision_history_enabled;
    is_enabled.then_some(()).ok_or(Problem::SwitchedOff { switch: "revision_history_enabled" })
}

async fn find(
    caller: &Caller,
    call: &Call,
    key: Key,
    uuid: VersionId,
) -> Result<Option<Revision>, Problem> {
    let oldest = call.node.database().oldest_revision();
    let (found, shown) = call
        .node
        .database()
        .view_and_note(caller, move |view| view.revision(&key, uuid, oldest))
        .await?;
    call.session.merge(&shown);
    Ok(found)
}

fn item(revision: &Revision, now: UnixMillis) -> api::Revision {
    let Revision { version, superseded } = revision;
    let value = match &version.body {
        Body::Value(value) => Some(value),
        _ => None,
    };
    api::Revision {
        uuid: version.uuid.uuid(),
        timestamp: version.timestamp.millis().0,
        origin: version.origin.node.uuid(),
        current: superseded.is_none() && version.absence(now).is_none(),
        superseded: superseded.map(reason),
        op: if value.is_some() { RevisionOp::Put } else { RevisionOp::Delete },
        size: value.map(|value| value.len() as u64),
        content_type: value.map(|value| value.content_type.as_str().to_owned()),
    }
}

pub(crate) fn reason(reason: Superseded) -> api::Superseded {
    match reason {
        Superseded::Older => api::Superseded::Older,
        Superseded::YoungerOrigin => api::Superseded::YoungerOrigin,
        Superseded::Uuid => api::Superseded::Uuid,
    }
}

/// The last revision on a page. The next page continues with older ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RevisionCursor {
    pub(crate) timestamp: Timestamp,
    pub(crate) uuid: VersionId,
}

impl RevisionCursor {
    fn of(version: &Version) -> Self {
        Self { timestamp: version.timestamp, uuid: version.uuid }
    }
}

impl Cursor for RevisionCursor {
    const TAG: u8 = b'h';

    fn parts(&self) -> Vec<Vec<u8>> {
        vec![self.timestamp.bits().to_be_bytes().to_vec(), self.uuid.as_bytes().to_vec()]
    }

    fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        let [timestamp, uuid] = parts else { return None };
        let timestamp = Timestamp::from_bits(u64::from_be_bytes((*timestamp).try_into().ok()?));
        Some(Self { timestamp, uuid: VersionId::from_bytes((*uuid).try_into().ok()?) })
    }
}
