//! `/kv/{prefix}/_conflicts`: concurrent writes of which one lost.

use std::time::Duration;

use kvs_client::{self as api, ConflictVersion, JSON_CONTENT_TYPE, Page as PageView, RevisionOp};
use kvs_core::account::{AccountPath, Directory};
use kvs_core::conflict::{Conflict, FieldValues, Winner};
use kvs_core::fields::Field;
use kvs_core::record_kind::RecordKind;
use kvs_core::{Key, Prefix, UnixMillis, UserId, Version, rules};
use kvs_runtime::database::edges::EdgeRecord;
use kvs_storage::records::{ConflictPosition, Cursor as _, View};
use kvs_storage::store::StoreError;
use serde_json::value::to_raw_value;
use serde_json::{Value as Json, json};

use crate::http::handler::response::{ListBody, with_type};
use crate::http::handler::ttl;
use crate::http::openapi::describe::Description;
use crate::http::routes::history;
use crate::http::routes::keys::listing::rendered::api_value;
use crate::http::{Call, HandlerResult};
use crate::operations::history::author_name;

pub(crate) async fn list(mut call: Call, prefix: Prefix) -> HandlerResult {
    let limit = call.query.take_limit()?;
    let after = call.query.take("after");
    let after = after.map(|text| ConflictPosition::from_text(&text)).transpose()?;
    call.query.finish()?;
    let answer_size = call.database().settings().limits.answer_size.as_len();
    let (node, room) = (call.node.clone(), call.room());
    let writing = call.view_within(&room, move |view, room| {
        let mut body = ListBody::new(answer_size);
        let mut at = after.clone();
        // One by one, since their values may fill the response.
        for _ in 0..limit {
            let page = view.conflicts(&prefix, at.as_ref(), 1)?;
            for conflict in &page.items {
                let mut item = item(view, conflict)?;
                if let Some(route) = account_route(
                    &node.database().authenticator().directory(),
                    &conflict.key,
                    view.now,
                ) {
                    item.key = route;
                }
                for version in [&mut item.lost, &mut item.winner] {
                    let author = version.author.map(UserId::new);
                    version.author_name = author_name(node.database(), view.caller, author);
                }
                if !body.add_json(&item) || !room.cover(body.size()) {
                    return Ok(body.finish(at.map(|at| at.to_text()).as_deref()));
                }
            }
            at = page.next;
            if at.is_none() {
                break;
            }
        }
        Ok(body.finish(at.map(|at| at.to_text()).as_deref()))
    });
    let body = writing.await?;
    Ok(with_type(JSON_CONTENT_TYPE, room.hold(body)))
}

pub(crate) fn describe(operation: Description) -> Description {
    operation
        .summary("Lists conflicts at and below a prefix, the latest first")
        .details("Two writes of a key conflict if neither node had the other one's write yet. All nodes list a \
             conflict for 7 days. Conflicts of users, \
             edges and groups are listed without a prefix, for callers who may read users or groups.")
        .paged()
        .answers::<PageView<api::Conflict>>(200, "The conflicts, with both values.")
}

pub(crate) fn item(view: &View<'_>, conflict: &Conflict) -> Result<api::Conflict, StoreError> {
    let Winner { uuid, timestamp, origin } = conflict.winner;
    let winner = ConflictVersion {
        uuid: uuid.uuid(),
        timestamp: timestamp.millis().0,
        origin: origin.uuid(),
        op: None,
        data: None,
        content_type: None,
        data_base64: None,
        author: None,
        author_name: None,
    };
    let lost = ConflictVersion {
        uuid: conflict.lost.uuid.uuid(),
        timestamp: conflict.lost.timestamp.millis().0,
        origin: conflict.lost.origin.node.uuid(),
        author: history::author(&conflict.lost),
        ..winner.clone()
    };
    let key = conflict.key.as_str();
    let reason = history::reason(conflict.reason);
    if let Some(FieldValues { field, lost: lost_value, winner: value }) = &conflict.field {
        let (lost, winner) =
            (with_field(lost, *field, lost_value), with_field(winner, *field, value));
        return Ok(api::Conflict { key: format!("{key}/_metadata"), reason, lost, winner });
    }
    let with_content = if RecordKind::of_key(&conflict.key) == RecordKind::Edge {
        with_terms
    } else {
        with_content
    };
    let winner = match view.winner(conflict)? {
        Some(version) => with_content(winner, &version)?,
        None => winner,
    };
    Ok(api::Conflict {
        key: key.to_owned(),
        reason,
        lost: with_content(lost, &conflict.lost)?,
        winner,
    })
}

/// The route of the account or edge with this key; nothing for other keys. It has ids in place of names that are gone.
fn account_route(directory: &Directory, key: &Key, now: UnixMillis) -> Option<String> {
    if RecordKind::of_key(key) == RecordKind::Edge {
        let id: UserId = key.as_str().rsplit('/').next()?.parse().ok()?;
        let name =
            directory.user_by_id(id, now).map_or(id.to_string(), |user| user.name.to_string());
        return Some(format!("/api/edges/{name}"));
    }
    let (group, user) = match AccountPath::parse(key)? {
        AccountPath::User(name) => return Some(format!("/api/users/{name}")),
        AccountPath::Group(name) => return Some(format!("/api/groups/{name}")),
        AccountPath::Membership(group, user) => (group, user),
        _ => return None,
    };
    let group =
        directory.group_by_id(group).map_or(group.to_string(), |group| group.name.to_string());
    let user =
        directory.user_by_id(user, now).map_or(user.to_string(), |user| user.name.to_string());
    Some(format!("/api/groups/{group}/members/{user}"))
}

/// Adds the value of a field, as a patch would have it.
fn with_field(shown: ConflictVersion, field: Field, value: &Json) -> ConflictVersion {
    let value = match (field, value.as_u64()) {
        (Field::Ttl, Some(millis)) => json!(ttl::text(Duration::from_millis(millis))),
        _ => value.clone(),
    };
    let data = to_raw_value(&json!({ field.name(): value })).ok();
    ConflictVersion { op: Some(RevisionOp::Put), data, ..shown }
}

/// Adds the prefixes and addresses of an edge. Its record also has the hashes of secrets.
fn with_terms(shown: ConflictVersion, version: &Version) -> Result<ConflictVersion, StoreError> {
    let Some(EdgeRecord::Grant(_, terms)) = rules::parse(version) else { return Ok(shown) };
    let data =
        json!({ "pull": terms.grant.pull, "push": terms.grant.push, "hub": terms.route.hub });
    let data = to_raw_value(&data).map_err(|error| StoreError::Failed(error.to_string()))?;
    Ok(ConflictVersion {
        op: Some(RevisionOp::Put),
        data: Some(data),
        author: history::author(version),
        ..shown
    })
}

/// Adds the author of a version, and its value or that it is a delete.
fn with_content(shown: ConflictVersion, version: &Version) -> Result<ConflictVersion, StoreError> {
    let shown = ConflictVersion { author: history::author(version), ..shown };
    Ok(match api_value(version)? {
        Some(value) => ConflictVersion { op: Some(RevisionOp::Put), ..shown }.with_value(value),
        None => ConflictVersion { op: Some(RevisionOp::Delete), ..shown },
    })
}
