//! The routes for JSON Schemas.

use std::sync::Arc;
use std::time::Duration;

use kvs_client::{Page, SchemaItem, Validation, Violation};
use kvs_core::rules::RuleKind;
use kvs_core::{Body, Key, Prefix};
use kvs_runtime::database::schemas::{SchemaRule, StoredSchema};
use kvs_schema::KeyPattern;
use kvs_storage::records::{Entry, ListPosition, TreeBounds};
use kvs_system::time::monotonic;

use super::listing::take_after;
use super::listing::tree::MAX_DEPTH;
use crate::http::handler::query::MAX_ITEMS;
use crate::http::handler::response::{json, no_content};
use crate::http::handler::{acks, json_body, value};
use crate::http::openapi::describe::{
    Description, JSON, anything, bytes, response_with, switch, text,
};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::acks::Acks;
use crate::operations::cursor_cipher::CursorCipher;
use crate::operations::values;
use crate::operations::{Error, rules, schemas, scopes};

/// A page of violations ends after this time, since each value can take a second.
const PAGE_TIME: Duration = Duration::from_secs(1);
const AFTER: &str =
    "Continue after this cursor, the `next` of the previous page, which can be empty.";

/// `POST /kv/{key}/_validate`.
pub(crate) async fn validate(call: Call, key: Key) -> HandlerResult {
    call.query.finish()?;
    let (rules, value) = (call.database().schemas().of(&key), value::from_request(&call).await?);
    let violation =
        call.database().check_schemas(call.caller.subject(), &rules, &key, &value).await?;
    json(&Validation {
        schemas: rules.iter().map(|rule| rule.pattern.0.to_string()).collect(),
        violation,
    })
}

pub(crate) fn describe_validate(operation: Description) -> Description {
    operation
        .summary("Checks a value against the schemas of a key, and writes nothing")
        .takes(
            &[(JSON, anything()), ("application/octet-stream", bytes().into())],
            "The value, as for a write.",
        )
        .answers::<Validation>(200, "The result.")
}

/// `GET /kv/{prefix}/_schemas`.
pub(crate) async fn list(call: Call, asked: Prefix) -> HandlerResult {
    call.query.finish()?;
    let item = |rule: Arc<SchemaRule>| SchemaItem {
        pattern: rule.pattern.0.to_string(),
        timestamp: rule.written.0,
    };
    let mut items: Vec<_> = listed(&call, &asked).await?.into_iter().map(item).collect();
    items.sort_by(|one, other| one.pattern.cmp(&other.pattern));
    json(&Page { items, next: None })
}

async fn listed(call: &Call, asked: &Prefix) -> Result<Vec<Arc<SchemaRule>>, Error> {
    let all = call.database().schemas().all().into_iter();
    rules::listed(call, asked, all.map(|rule| (rule.pattern.prefix(), rule)).collect()).await
}

pub(crate) fn describe_list(operation: Description) -> Description {
    operation
        .summary("Lists the schemas that can apply at and below a prefix")
        .answers::<Page<SchemaItem>>(200, "All of them, on one page.")
}

/// `GET /kv/{prefix}/_schema`. Callers can read the schemas above their scopes, too.
pub(crate) async fn read(call: Call, path: Prefix) -> HandlerResult {
    call.query.finish()?;
    let pattern = pattern_of(path)?;
    scopes::check_reads_within(&call.caller, &pattern.prefix())?;
    let listed = listed(&call, &pattern.prefix()).await?;
    let rule = listed.into_iter().find(|rule| rule.pattern == pattern);
    json(&rule.ok_or(rules::absent(RuleKind::Schema))?.text)
}

fn pattern_of(path: Prefix) -> Result<KeyPattern, Problem> {
    Ok(KeyPattern(match path {
        Prefix::Root => Key::client("**")?,
        Prefix::Under(key) => key,
    }))
}

pub(crate) fn describe_read(operation: Description) -> Description {
    operation
        .summary("Reads the schema of a prefix or pattern")
        .answers_with(200, response_with("The JSON Schema.", &[(JSON, anything())]))
        .refuses(&[404])
}

/// `PUT /kv/{prefix}/_schema`.
pub(crate) async fn set(mut call: Call, path: Prefix) -> HandlerResult {
    let pattern = pattern_of(path)?;
    let prefix = pattern.prefix();
    rules::check_change(&call, &prefix)?;
    let (is_dry_run, after) = (call.query.take_switch("dry_run")?, take_after(&mut call, &prefix)?);
    let acks = acks::take(&mut call)?;
    call.query.finish()?;
    let acks = Acks::check(&call, acks, std::iter::empty()).await?;
    json_body::expect_json(&call, &["application/schema+json"], "application/json")?;
    let rule = schemas::compile(&call, pattern, &call.body).await?;
    call.release_body();
    if !is_dry_run {
        let stored =
            StoredSchema { pattern: rule.pattern.0.to_string(), schema: rule.text.clone() };
        rules::set(&call, RuleKind::Schema, &stored.pattern, &stored).await?;
    }
    let rules_of = |key: &Key| Vec::from_iter(rule.pattern.matches(key).then(|| rule.clone()));
    let response = find_violations(&call, prefix, after, rules_of).await?;
    Ok(if is_dry_run { response } else { acks::wait(&call, acks, response).await })
}

pub(crate) fn describe_set(operation: Description) -> Description {
    let about = "A prefix stands for a key and all keys below it. In a pattern, `*` stands for any characters within a \
                 segment, and the segment `**` for any number of segments.";
    acks::describe_without_default(operation)
        .summary("Sets the JSON Schema of a prefix or pattern")
        .details(about)
        .query("dry_run", switch(), "Only list the keys that violate the schema.")
        .query("after", text(), AFTER)
        .takes(&[(JSON, anything())], "The JSON Schema.")
        .answers::<Page<Violation>>(
            200,
            "The existing keys that violate it. Request further pages with `dry_run`.",
        )
        .refuses(&[422])
}

/// `DELETE /kv/{prefix}/_schema`.
pub(crate) async fn delete(mut call: Call, path: Prefix) -> HandlerResult {
    let pattern = pattern_of(path)?;
    rules::check_change(&call, &pattern.prefix())?;
    let acks = acks::of_parameter(&mut call).await?;
    rules::delete(&call, RuleKind::Schema, pattern.0.as_str()).await?;
    Ok(acks::wait(&call, acks, no_content()).await)
}

pub(crate) fn describe_delete(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Deletes the schema of a prefix or pattern")
        .answers_with(204, response_with("The schema was deleted.", &[]))
        .refuses(&[404])
}

/// `GET /kv/{prefix}/_violations`.
pub(crate) async fn violations(mut call: Call, prefix: Prefix) -> HandlerResult {
    scopes::check_reads_within(&call.caller, &prefix)?;
    let after = take_after(&mut call, &prefix)?;
    call.query.finish()?;
    find_violations(&call, prefix, after, |key| call.database().schemas().of(key)).await
}

pub(crate) fn describe_violations(operation: Description) -> Description {
    operation
        .summary("Lists the keys at and below a prefix whose values violate a schema")
        .query("after", text(), AFTER)
        .answers::<Page<Violation>>(200, "The first violation of each key.")
}

async fn find_violations(
    call: &Call,
    prefix: Prefix,
    after: Option<ListPosition>,
    rules_of: impl Fn(&Key) -> Vec<Arc<SchemaRule>>,
) -> HandlerResult {
    let database = call.database();
    let bytes = database.settings().limits.answer_size.as_len();
    let bounds = TreeBounds { limit: MAX_ITEMS, depth: MAX_DEPTH, own: true, bytes };
    let room = call.room();
    let reading = call.view_within(&room, move |view, room| {
        let mut entries = Vec::new();
        let next = view.visit_tree(&prefix, after.as_ref(), bounds, |entry| {
            entries.push(entry.clone());
            Ok(room.take(values::size(&entry.version)))
        })?;
        Ok((entries, next))
    });
    let (entries, mut next) = reading.await?;
    let (mut items, began) = (Vec::new(), monotonic());
    for Entry { key, version } in entries {
        let Body::Value(value) = &version.body else { continue };
        items.extend(
            database.check_schemas(call.caller.subject(), &rules_of(&key), &key, value).await?,
        );
        if began.elapsed() > PAGE_TIME {
            next = Some(ListPosition::after_value(&key));
            break;
        }
    }
    json(&Page { items, next: next.map(|next| CursorCipher::of(call).write(&next)) })
}
