//! Parses the body of a batch.

use std::borrow::Cow;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use kvs_config::Settings;
use kvs_core::decide::Expiry;
use kvs_core::value::{ContentType, Value};
use kvs_core::{Body, Key, json};
use serde::de::{DeserializeSeed, Error as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::error::Category;
use serde_json::value::RawValue;

use crate::http::Problem;
use crate::http::handler::json_body::Object;
use crate::http::handler::{condition, ttl};
use crate::operations::write::{Change, Intent};
use crate::operations::{Error, values};

/// A valid item of a batch.
pub(super) enum Operation {
    Get(Key),
    Write(Intent),
}

/// Deserializes the items of a batch, up to `limits.batch_items`.
#[derive(Clone, Copy)]
struct Request {
    max_items: usize,
}

impl<'de> Visitor<'de> for Request {
    type Value = Vec<Object<Item<'de>>>;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut items = None;
        while let Some(name) = members.next_key::<String>()? {
            if name != "items" {
                return Err(A::Error::unknown_field(&name, &["items"]));
            }
            if items.replace(members.next_value_seed(Items(self))?).is_some() {
                return Err(A::Error::duplicate_field("items"));
            }
        }
        items.ok_or_else(|| A::Error::missing_field("items"))
    }
}

struct Items(Request);

impl<'de> DeserializeSeed<'de> for Items {
    type Value = Vec<Object<Item<'de>>>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        from.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for Items {
    type Value = Vec<Object<Item<'de>>>;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a list of items")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut listed: A) -> Result<Self::Value, A::Error> {
        let mut items = Vec::new();
        let max_items = self.0.max_items;
        while let Some(item) = listed.next_element()? {
            if items.len() == max_items {
                let error = format!("it has more than {max_items} items, the most that is allowed");
                return Err(A::Error::custom(error));
            }
            items.push(item);
        }
        Ok(items)
    }
}

/// `kvs_client::BatchItem` with borrowed fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Item<'a> {
    op: Op,
    #[serde(borrow)]
    key: Cow<'a, str>,
    #[serde(borrow, default, deserialize_with = "present")]
    value: Option<&'a RawValue>,
    content_type: Option<String>,
    #[serde(borrow, default, deserialize_with = "text")]
    data_base64: Option<Cow<'a, str>>,
    ttl: Option<String>,
    if_match: Option<String>,
    if_none_match: Option<String>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Op {
    Get,
    Put,
    Delete,
}

/// Keeps `null`, which is a value and not an absent field.
fn present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(from).map(Some)
}

/// Borrows a text unless it has escapes.
fn text<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Cow<'de, str>>, D::Error> {
    #[derive(Deserialize)]
    struct Text<'a>(#[serde(borrow)] Cow<'a, str>);
    Ok(Option::<Text<'de>>::deserialize(from)?.map(|text| text.0))
}

/// Parses a batch. An invalid item is an error of its own, and does not affect the others.
pub(super) fn operations(
    body: &Bytes,
    settings: &Settings,
) -> Result<Vec<Result<Operation, Problem>>, Problem> {
    let mut from = serde_json::Deserializer::from_slice(body);
    let request = Request { max_items: settings.limits.batch_items };
    let items = from.deserialize_map(request).and_then(|items| from.end().map(|()| items));
    let items = items.map_err(|error| malformed(&error))?;
    Ok(items.into_iter().map(|Object(item)| operation(item, body, settings)).collect())
}

fn malformed(error: &serde_json::Error) -> Error {
    match error.classify() {
        Category::Syntax | Category::Eof | Category::Io => {
            Error::Json(json::JsonError::Syntax(error.to_string()))
        }
        Category::Data => Error::Content(format!("the body is not a batch: {error}")),
    }
}

fn operation(item: Item<'_>, body: &Bytes, settings: &Settings) -> Result<Operation, Problem> {
    let key = Key::client(&item.key)?;
    match item.op {
        Op::Get => {
            refuse_fields(&item, "get")?;
            Ok(Operation::Get(key))
        }
        Op::Delete => {
            refuse_fields(&item, "delete")?;
            let condition = condition::parse(item.if_match.as_deref(), None)?;
            Ok(Operation::Write(Intent::new(key, Change::Delete, condition)))
        }
        Op::Put => Ok(Operation::Write(put(key, item, body, settings)?)),
    }
}

/// Refuses the fields that a get or a delete does not support.
fn refuse_fields(item: &Item<'_>, op: &str) -> Result<(), Error> {
    let fields = [
        ("value", item.value.is_some()),
        ("content_type", item.content_type.is_some()),
        ("data_base64", item.data_base64.is_some()),
        ("ttl", item.ttl.is_some()),
        ("if_none_match", item.if_none_match.is_some()),
        ("if_match", item.if_match.is_some() && matches!(item.op, Op::Get)),
    ];
    match fields.into_iter().find(|(_, is_refused)| *is_refused) {
        Some((field, _)) => Err(Error::Content(format!("`{field}` is not allowed for `{op}`"))),
        None => Ok(()),
    }
}

fn put(key: Key, item: Item<'_>, body: &Bytes, settings: &Settings) -> Result<Intent, Problem> {
    let condition = condition::parse(item.if_match.as_deref(), item.if_none_match.as_deref())?;
    let ttl = item.ttl.as_deref().map(ttl::parse).transpose();
    let ttl = ttl.map_err(|reason| Error::Content(format!("ttl: {reason}")))?;
    let value = match (item.value, item.content_type, item.data_base64) {
        (Some(text), None, None) => json_value(text, body, settings)?,
        (None, Some(kind), Some(base64)) => binary_value(&kind, &base64, settings)?,
        (None, None, None) => return Err(wrong("a value is missing: give `value`, or").into()),
        _ => return Err(wrong("give either `value`, or").into()),
    };
    Ok(Intent::new(key, Change::Put(Body::Value(value), ttl.map(Expiry::After)), condition))
}

fn wrong(what: &str) -> Error {
    Error::Content(format!("{what} `content_type` together with `data_base64`"))
}

fn json_value(text: &RawValue, body: &Bytes, settings: &Settings) -> Result<Value, Error> {
    let bytes = text.get().as_bytes();
    values::check_size(settings, bytes.len())?;
    // The syntax was checked when the batch was parsed. Only the depth is left, and each level has two bytes.
    let depth = settings.limits.json_depth;
    if bytes.len() > 2 * depth {
        json::check(bytes, depth)?;
    }
    Ok(values::compressed(settings, ContentType::JSON, body.slice_ref(bytes)))
}

fn binary_value(kind: &str, base64: &str, settings: &Settings) -> Result<Value, Error> {
    let bytes = STANDARD.decode(base64).map_err(|error| {
        let what = "data_base64 is not base64 of the standard alphabet with padding";
        Error::Content(format!("{what}: {error}"))
    })?;
    values::build(settings, ContentType::parse(kind)?, bytes.into())
}
