//! `/kv/{prefix}/_recent`: the versions of all keys of a prefix, newest first, with their authors.

use std::collections::BTreeMap;

use kvs_client::{Page, RecentVersion, RevisionOp};
use kvs_core::{BodyKind, Head, Kind, Prefix, RecordId, Timestamp, UserId, VersionId};
use kvs_storage::records::{Cursor as _, Recent, RecordPosition};

use super::{RevisionCursor, past};
use crate::http::handler::response::json;
use crate::http::openapi::describe::{Description, text_like};
use crate::http::{Call, HandlerResult};
use crate::operations::{history, scopes};

pub(crate) async fn list(mut call: Call, prefix: Prefix) -> HandlerResult {
    scopes::check_reads_within(&call.caller, &prefix)?;
    let limit = call.query.take_limit()?;
    let after =
        call.query.take("after").map(|text| RevisionCursor::from_text(&text)).transpose()?;
    let until = call.query.take_time("until")?.map_or(Timestamp::MAX, Timestamp::at);
    call.query.finish()?;
    let before = after
        .map_or((until, VersionId::from_bytes([0; 16])), |after| (after.timestamp, after.uuid));
    let oldest = call.database().oldest_revision();
    // One more shows whether there is another page.
    let mut recent = Recent { before, oldest, limit: limit + 1, found: BTreeMap::new() };
    let mut next = Some(RecordPosition::first(Kind::Meta));
    while let Some(from) = next {
        let prefix = prefix.clone();
        (next, recent) = call
            .view(move |view| Ok((view.find_recent(&prefix, &from, &mut recent)?, recent)))
            .await?;
    }
    let last = recent.found.keys().nth(1).filter(|_| recent.found.len() > limit);
    let next = last.map(|&(timestamp, uuid)| RevisionCursor { timestamp, uuid }.to_text());
    let items =
        recent.found.values().rev().take(limit).map(|(record, head)| item(&call, record, head));
    json(&Page { items: items.collect(), next })
}

fn item(call: &Call, record: &RecordId, head: &Head) -> RecentVersion {
    let author = head.lineage.and_then(|lineage| lineage.author);
    RecentVersion {
        key: record.key.to_string(),
        metadata: record.kind == Kind::Meta,
        uuid: head.uuid.uuid(),
        timestamp: head.timestamp.millis().0,
        op: if head.body == BodyKind::Tombstone { RevisionOp::Delete } else { RevisionOp::Put },
        origin: head.origin.node.uuid(),
        author: author.map(UserId::uuid),
        author_name: history::author_name(call.database(), &call.caller, author),
    }
}

pub(crate) fn describe(operation: Description) -> Description {
    operation
        .summary("Lists the versions that this node has at and below a prefix, newest first")
        .details("Each page reads all keys of the prefix. To follow changes, use `_changes`.")
        .paged()
        .query(
            "until",
            text_like(past::TIME),
            "List only versions before this time, in Unix milliseconds or RFC 3339.",
        )
        .answers::<Page<RecentVersion>>(200, "The versions.")
}
