//! Documents: one value, or a key for each leaf.

use std::borrow::Cow;
use std::io::Cursor;

use kvs_system::text::{TextError, TextReader, escaped};
use serde_json::value::RawValue;
use toml::de::{DeTable, DeValue};

use super::super::records::{Member, Members};
use super::comments::without_comments;
use super::content::{number, object, quoted};
use super::{Content, Entry, Interrupted, Item, Items, yaml};
use crate::diagnostic::{Diagnostic, Remedy};

/// The most segments of a key. What is nested deeper stays one value.
const MAX_DEPTH: usize = 64;

/// How much white space may precede the `{` of an object, in bytes.
const SAMPLE: usize = 4 << 10;
/// The bytes at the start of an object that show whether it was written with comments.
const COMMENT_SAMPLE: usize = 1 << 20;

pub(super) fn json(text: &str) -> Result<Box<RawValue>, Diagnostic> {
    if text.trim().is_empty() {
        return Err("the file is empty".into());
    }
    serde_json::from_str(text).map_err(|error| format!("not one JSON value: {error}").into())
}

/// What had comments is compact, so that a changed comment changes no value.
pub(super) fn json_with_comments(text: &str) -> Result<Box<RawValue>, Diagnostic> {
    json(text).or_else(|_error| {
        let plain = json(&without_comments(text))?;
        json(&kvs_types::json::compact(plain.get()))
    })
}

pub(super) fn yaml(text: &str, max_expansion: Option<usize>) -> Result<Box<RawValue>, Diagnostic> {
    let mut documents = yaml::read(text, yaml::Rules::Document, max_expansion)?;
    // A separator at the start or the end of a file makes an empty document.
    if documents.len() > 1 {
        documents.retain(|(_, json)| json.get() != "null");
    }
    if let [_, (line, _), ..] = &documents[..] {
        let another = Diagnostic::new("another document begins here").at_line(*line);
        return Err(another.with_remedy(Remedy::Select));
    }
    documents.pop().map(|(_, json)| json).ok_or_else(|| "the file is empty".into())
}

/// An object with all keys. By convention, `:` separates the segments of keys in Redis.
pub(super) fn redis(mut text: TextReader<'_>) -> Items<'_> {
    if !is_object(&mut text) {
        let reason = "not a JSON object with a member for each key; see docs/manage/migrate.md for the command";
        return Box::new(std::iter::once(Ok(Item::Invalid(reason.into()))));
    }
    members(text, 1, |line, Member { name, value }| {
        let content = match (&name, value) {
            // An object without members.
            (Ok(name), Ok(value)) if name.is_empty() && value.get() == "{}" => return Ok(None),
            (Ok(_), Ok(value)) => match serde_json::from_str::<String>(value.get()) {
                Ok(text) => Content::untyped(text),
                Err(_) => Content::Json(value),
            },
            // Another encoding is not the reason: `redis-cli` prints the bytes as they are.
            (Ok(name), Err(_)) => {
                return Ok(Some(Item::Invalid(
                    Diagnostic::new("its value is not text").of_key(name),
                )));
            }
            (Err(_), _) => {
                return Ok(Some(Item::Invalid(Diagnostic::new("a key is not text").at_line(line))));
            }
        };
        Ok(Some(Item::Entry(Entry::new(0, name?.replace(':', "/"), content))))
    })
}

/// Whether a text can be read as a stream: it is an object, and there is no comment or trailing comma near its start.
pub(super) fn is_plain_object(text: &mut TextReader<'_>) -> bool {
    is_object(text) && {
        let start = text.peek(COMMENT_SAMPLE);
        matches!(without_comments(&String::from_utf8_lossy(&start)), Cow::Borrowed(_))
    }
}

fn is_object(text: &mut TextReader<'_>) -> bool {
    text.peek(SAMPLE).trim_ascii_start().starts_with(b"{")
}

/// A document that was read.
pub(super) fn entries(json: Box<RawValue>, is_split: bool) -> Result<Items<'static>, Diagnostic> {
    if is_split && json.get().starts_with('{') {
        let text = TextReader::new(Cursor::new(String::from(Box::<str>::from(json))));
        return Ok(split(text?));
    }
    let entry = Entry::new(0, "", Content::Json(json));
    Ok(Box::new(std::iter::once(Ok(Item::Entry(entry)))))
}

/// The leaves of a JSON object. Lists and empty objects are leaves too.
pub(super) fn split(text: TextReader<'_>) -> Items<'_> {
    members(text, MAX_DEPTH, |_, Member { name, value }| {
        Ok(Some(Item::Entry(Entry::new(0, name?, Content::Json(value?)))))
    })
}

/// The members of a JSON object, down to a depth, as what `read` makes of each and its line.
fn members(
    text: TextReader<'_>,
    max_depth: usize,
    read: fn(u64, Member) -> Result<Option<Item>, TextError>,
) -> Items<'_> {
    let mut members = Members::new(text, max_depth);
    let mut may_reshape = max_depth > 1;
    let found = std::iter::from_fn(move || {
        if let Some(name) = members.odd_name.take_if(|_| std::mem::take(&mut may_reshape)) {
            return Some(Ok(Some(Item::Note(Diagnostic::new(format!(
                "the name \"{}\" has a slash or is empty, so its keys give readers a document of another shape; do not \
                 split this file, or deploy it with `merge: true`",
                escaped(&name)
            ))))));
        }
        let member = members.next().transpose()?;
        let line = members.line();
        let found = member.and_then(|member| Ok(read(line, member)?));
        Some(found.map_err(|error| Interrupted { line, error }))
    });
    Box::new(found.filter_map(Result::transpose))
}

/// Numbers keep their digits, and dates are strings.
pub(super) fn toml(text: &str) -> Result<Box<RawValue>, Diagnostic> {
    // Otherwise a text of several lines would depend on where the file was checked out.
    let text = &text.replace("\r\n", "\n");
    let table = DeTable::parse(text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = before.split('\n').count();
        Diagnostic::new(format!("not TOML: {}", error.message())).at_line(line as u64)
    })?;
    RawValue::from_string(of_table(table.get_ref())).map_err(|error| Diagnostic::from(&error))
}

fn of_table(table: &DeTable<'_>) -> String {
    object(table.iter().map(|(name, value)| (name.get_ref(), of_value(value.get_ref()))))
}

/// The parser limits how deeply values are nested.
fn of_value(value: &DeValue<'_>) -> String {
    match value {
        DeValue::Table(table) => of_table(table),
        DeValue::Array(items) => {
            let items: Vec<_> = items.iter().map(|item| of_value(item.get_ref())).collect();
            format!("[{}]", items.join(","))
        }
        DeValue::String(text) => quoted(text),
        DeValue::Boolean(value) => value.to_string(),
        DeValue::Datetime(time) => quoted(&time.to_string()),
        DeValue::Integer(integer) => number_or_text(&integer.to_string()),
        DeValue::Float(float) => number_or_text(float.as_str()),
    }
}

/// JSON has no infinity, and no number that is not one.
fn number_or_text(text: &str) -> String {
    number(text).unwrap_or_else(|| quoted(text))
}
