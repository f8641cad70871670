//! The values of fields in the bodies of versions.

use serde_json::{Map, Value as Json, json};

use super::{Edit, Field, FieldWrites};
use crate::metadata::Meta;
use crate::value::{ContentType, Value};
use crate::version::{Body, BodyKind};

pub(super) fn of(body: &Body, field: Field) -> Json {
    let meta = meta_of(body);
    match field {
        Field::Owner => json!(meta.owner),
        Field::Group => json!(meta.group),
        Field::Mode => json!(meta.mode.map(|mode| mode.to_string())),
        Field::Ttl => json!(meta.ttl.and_then(|ttl| u64::try_from(ttl.as_millis()).ok())),
        Field::Acks => json!(meta.acks.map(|acks| acks.to_string())),
        Field::Sites => json!(meta.sites),
        Field::Member => json!(*body != Body::Tombstone),
        Field::Id | Field::Scopes | Field::Disabled => account_of(body)
            .and_then(|mut account| account.remove(field.name()))
            .unwrap_or_default(),
    }
}

/// Metadata with the values of these writes. `winner` returns the body that has the last write of a field.
pub(super) fn metadata<'a>(writes: &FieldWrites, winner: impl Fn(Field) -> &'a Body) -> Body {
    let delete =
        |field| writes.edits.get(&field).filter(|edit| edit.write.body == BodyKind::Tombstone);
    let combine = |after_delete: fn(&Edit) -> Meta| {
        let source = |field| delete(field).map_or_else(|| meta_of(winner(field)), after_delete);
        Meta {
            owner: source(Field::Owner).owner,
            group: source(Field::Group).group,
            mode: source(Field::Mode).mode,
            ttl: source(Field::Ttl).ttl,
            acks: source(Field::Acks).acks,
            sites: source(Field::Sites).sites,
        }
    };
    if combine(|_| Meta::default()).is_empty() {
        return Body::Tombstone;
    }
    Body::Meta(combine(|edit| edit.above.clone()))
}

/// An account that has each of `fields` from the body that `winner` returns for it.
pub(super) fn account<'a>(fields: &[Field], winner: impl Fn(Field) -> &'a Body) -> Body {
    let base = winner(Field::Id);
    let Some(before) = account_of(base) else { return base.clone() };
    let mut account = before.clone();
    for field in fields {
        account.insert(field.name().to_owned(), of(winner(*field), *field));
    }
    if account == before {
        return base.clone();
    }
    Body::Value(Value::plain(ContentType::JSON, Json::Object(account).to_string().into()))
}

fn meta_of(body: &Body) -> Meta {
    match body {
        Body::Meta(meta) => meta.clone(),
        Body::Value(_) | Body::Tombstone => Meta::default(),
    }
}

/// Untyped, so that members of later releases are kept. Nothing for a tombstone.
fn account_of(body: &Body) -> Option<Map<String, Json>> {
    let Body::Value(value) = body else { return None };
    serde_json::from_slice(&value.bytes().ok()?).ok()
}
