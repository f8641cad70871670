//! Older versions of a key: lists and restores them. The modules have the other routes about the past.

pub(crate) mod conflicts;
pub(crate) mod erasure;
pub(crate) mod past;
pub(crate) mod recent;
pub(crate) mod retention;
pub(crate) mod rollback;

use http::StatusCode;
use kvs_client::{self as api, Page, RestoreRequest, RevisionOp};
use kvs_core::{Absence, Body, Key, Superseded, Timestamp, UnixMillis, UserId, Version, VersionId};
use kvs_storage::records::{Cursor, Revision};
use uuid::Uuid;

use super::keys::kv;
use crate::http::handler::query::MAX_ITEMS;
use crate::http::handler::response::json_within;
use crate::http::handler::{acks, condition, json_body, value};
use crate::http::openapi::describe::{AFTER, Description, count, text};
use crate::http::{Call, HandlerResult};
use crate::operations::{Error, denial, history};

/// `GET /kv/{key}/_history`.
pub(crate) async fn list(mut call: Call, key: Key) -> HandlerResult {
    let limit = call.query.take_limit()?;
    let after =
        call.query.take("after").map(|text| RevisionCursor::from_text(&text)).transpose()?;
    call.query.finish()?;
    history::check_enabled(&call)?;
    json_within(call.room(), |_| page(&call, &key, after, limit)).await
}

async fn page(
    call: &Call,
    key: &Key,
    after: Option<RevisionCursor>,
    limit: usize,
) -> Result<Page<api::Revision>, Error> {
    let (of_key, oldest) = (key.clone(), call.database().oldest_revision());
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
    let Some(mut page) = reading.await? else {
        denial::record_if_hidden(call, key).await;
        return Err(Error::Absent(Absence::NeverWritten));
    };
    for item in &mut page.items {
        let author = item.author.map(UserId::new);
        item.author_name = history::author_name(call.database(), &call.caller, author);
    }
    Ok(page)
}

pub(crate) fn describe_list(operation: Description) -> Description {
    operation
        .summary("Lists the retained versions of a key, newest first")
        .query("limit", count(1, MAX_ITEMS), "The maximum number of versions (default: 100).")
        .query("after", text(), AFTER)
        .answers::<Page<api::Revision>>(
            200,
            "The versions, newest first, including the current one.",
        )
        .refuses(&[404])
}

/// `POST /kv/{key}/_restore`: writes the value of an older version as a new version.
pub(crate) async fn restore(mut call: Call, key: Key) -> HandlerResult {
    let acks = acks::of_request(&mut call, &key).await?;
    call.query.finish()?;
    let condition = condition::of_request(&call)?;
    let RestoreRequest { uuid } = json_body::read(&call)?;
    let receipt = history::restore(&call, key, VersionId::new(uuid), condition).await?;
    Ok(acks::wait(&call, acks, value::written(&receipt, StatusCode::OK)).await)
}

pub(crate) fn describe_restore(operation: Description) -> Description {
    acks::describe(kv::conditional(operation))
        .summary("Restores an older version of a key, as a new version")
        .takes_json::<RestoreRequest>()
        .answers_with(200, kv::written("The value was restored as a new version."))
        .refuses(&[404, 412, 422])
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
        author: author(version),
        author_name: None,
    }
}

pub(crate) fn author(version: &Version) -> Option<Uuid> {
    version.lineage?.author.map(UserId::uuid)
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
