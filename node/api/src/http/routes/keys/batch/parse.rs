//! Parses the body of a batch or a deployment.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use kvs_client::DeploymentRequest;
use kvs_config::Settings;
use kvs_core::decide::Expiry;
use kvs_core::value::{ContentType, Value};
use kvs_core::{Body, Key, json};
use serde::de::value::MapDeserializer;
use serde::de::{DeserializeSeed, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::error::Category;
use serde_json::value::RawValue;

use crate::http::Problem;
use crate::http::handler::json_body::{Object, check_values};
use crate::http::handler::{condition, ttl};
use crate::operations::write::{Atomic, Change, Intent};
use crate::operations::{Error, values};

/// The most bytes of a key or another field that an error repeats.
const REPEATED_BYTES: usize = 2_048;

/// A valid item of a batch.
pub(super) enum Operation {
    Get(Key),
    Write(Intent),
}

/// A parsed batch.
pub(super) enum Batch {
    /// An invalid item is an error of its own, and does not affect the others.
    Each(Vec<Result<Operation, Problem>>),
    Atomic(Atomic),
}

#[derive(Deserialize)]
struct BatchOptions {
    #[serde(default)]
    atomic: bool,
}

/// Deserializes the items of a request, up to `limits.batch_items`, and sets its other fields aside.
#[derive(Clone, Copy)]
struct Request {
    max_items: usize,
    fields: &'static [&'static str],
}

type ItemList<'de> = Vec<Object<Item<'de>>>;

impl<'de> Visitor<'de> for Request {
    type Value = (Option<ItemList<'de>>, BTreeMap<String, &'de RawValue>);

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let (mut items, mut others) = (None, BTreeMap::new());
        while let Some(name) = members.next_key::<String>()? {
            let Some(field) = self.fields.iter().find(|field| **field == name) else {
                return Err(A::Error::unknown_field(&name, self.fields));
            };
            let is_repeated = match *field {
                "items" => items.replace(members.next_value_seed(Items(self))?).is_some(),
                _ => others.insert(name, members.next_value()?).is_some(),
            };
            if is_repeated {
                return Err(A::Error::duplicate_field(field));
            }
        }
        Ok((items, others))
    }
}

struct Items(Request);

impl<'de> DeserializeSeed<'de> for Items {
    type Value = ItemList<'de>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        from.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for Items {
    type Value = ItemList<'de>;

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

pub(super) fn batch(body: &Bytes, settings: &Settings) -> Result<Batch, Problem> {
    let what = "a batch";
    let (items, BatchOptions { atomic }) = request(body, settings, what, &["items", "atomic"])?;
    let items = items.ok_or_else(|| malformed(what, &serde_json::Error::missing_field("items")))?;
    if atomic {
        return Ok(Batch::Atomic(all_or_none(items, body, settings)?));
    }
    Ok(Batch::Each(items.into_iter().map(|Object(item)| operation(item, body, settings)).collect()))
}

/// Parses a deployment. Its items are returned apart from it.
pub(crate) fn deployment(
    body: &Bytes,
    settings: &Settings,
) -> Result<(DeploymentRequest, Atomic), Problem> {
    let fields = &[
        "id",
        "previous",
        "message",
        "commit",
        "rollout",
        "checking",
        "items",
        "undo",
        "restore",
        "kind",
        "schemas",
        "stage",
        "last_stage",
        "instances",
        "hold",
        "writer",
    ];
    let (items, deployment) = request(body, settings, "a deployment", fields)?;
    Ok((deployment, all_or_none(items.unwrap_or_default(), body, settings)?))
}

/// Parses the items of a deployment that is only planned.
pub(crate) fn planned(body: &Bytes, settings: &Settings) -> Result<Atomic, Problem> {
    let (items, IgnoredAny) = request(body, settings, "a list of changes", &["items"])?;
    Ok(all_or_none(items.unwrap_or_default(), body, settings)?)
}

/// Parses an object with these fields into its items, and a `T` of the others.
fn request<'de, T: Deserialize<'de>>(
    body: &'de Bytes,
    settings: &Settings,
    what: &str,
    fields: &'static [&'static str],
) -> Result<(Option<ItemList<'de>>, T), Error> {
    let mut from = serde_json::Deserializer::from_slice(body);
    let parsed = from.deserialize_map(Request { max_items: settings.limits.batch_items, fields });
    let parsed = parsed.and_then(|parsed| from.end().map(|()| parsed));
    let (items, others) = parsed.map_err(|error| malformed(what, &error))?;
    others.values().try_for_each(|field| check_values(field.get().as_bytes()))?;
    let others = T::deserialize(MapDeserializer::new(others.into_iter()));
    Ok((items, others.map_err(|error| malformed(what, &error))?))
}

/// A field may be refused because it is huge.
fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(REPEATED_BYTES)]
}

fn malformed(what: &str, error: &serde_json::Error) -> Error {
    match error.classify() {
        Category::Syntax | Category::Eof | Category::Io => {
            Error::Json(json::JsonError::Syntax(error.to_string()))
        }
        Category::Data => Error::Content(format!("the body is not {what}: {error}")),
    }
}

/// One invalid item refuses all.
fn all_or_none(items: ItemList<'_>, body: &Bytes, settings: &Settings) -> Result<Atomic, Error> {
    let intents = items.into_iter().enumerate().map(|(index, Object(item))| {
        let key = item.key.clone();
        let error = match operation(item, body, settings) {
            Ok(Operation::Write(intent)) => return Ok(intent),
            Ok(Operation::Get(_)) => Error::Content("only puts and deletes are atomic".to_owned()),
            Err(Problem::Operation(error)) => error,
            Err(problem) => Error::Content(problem.to_string()),
        };
        Err(error.of_item(index, shortened(&key)))
    });
    Atomic::new(intents.collect::<Result<_, _>>()?)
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
    let ttl = ttl.map_err(|reason| Error::Content(format!("ttl: {}", shortened(&reason))))?;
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
    values::build(settings, ContentType::parse(shortened(kind))?, bytes.into())
}
