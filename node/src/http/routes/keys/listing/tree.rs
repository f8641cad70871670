//! `/kv/{prefix}/_tree`: all values below a prefix, as a list, as nested objects, or as JSON lines.

use kvs_client::{JSON_CONTENT_TYPE, More, NestedTree, Page as PageView, TreeItem};
use kvs_core::Prefix;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{OneOfBuilder, Schema};

use super::nested::TreeWriter;
use super::rendered::{RenderedValue, write_item};
use super::take_after;
use crate::http::handler::query::Query;
use crate::http::handler::response::{LIST_END, ListBody, with_type};
use crate::http::openapi::describe::{
    AFTER, Description, count, one_of, reference, response_with, switch, text,
};
use crate::http::routes::history::past::{self, ListTime};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::cursor_cipher::CursorCipher;
use crate::storage::records::{Entry, ListPosition, Page, TreeBounds};
use crate::storage::store::StoreError;

/// Items on a page: by default, and at most.
const DEFAULT_ITEMS: usize = 500;
const MAX_ITEMS: usize = 5_000;
/// The most segments of a key.
pub(crate) const MAX_DEPTH: usize = 64;
/// The media type of JSON lines.
const LINES: &str = "application/x-ndjson";

type Entries = Page<Entry, ListPosition>;

/// The format of the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Items,
    /// As items, with all values in base64.
    Bytes,
    Nested,
    Lines,
}

pub(crate) async fn read(mut call: Call, prefix: Prefix) -> HandlerResult {
    let limit = call.query.take_count("limit", MAX_ITEMS)?.unwrap_or(DEFAULT_ITEMS);
    let after = take_after(&mut call, &prefix)?;
    let depth = call.query.take_count("depth", MAX_DEPTH)?.unwrap_or(MAX_DEPTH);
    let own = call.query.take_switch("self")?;
    let lines = call.accepts(LINES)?;
    let format = take_format(&mut call.query, lines)?;
    let time = ListTime::take(&mut call)?;
    call.query.finish()?;
    let bytes = call.database().settings().limits.answer_size.as_len();
    let bounds = TreeBounds { limit, depth, own, bytes };
    let cursors = CursorCipher::of(&call);
    let body = time.view(&call, prefix, move |view, prefix| {
        let page = view.tree(prefix, after.as_ref(), bounds)?;
        write(prefix, &page, format, bytes, &cursors)
    });
    let content_type = if format == Format::Lines { LINES } else { JSON_CONTENT_TYPE };
    Ok(with_type(content_type, body.await?))
}

pub(crate) fn describe(operation: Description) -> Description {
    let bodies = [
        (JSON_CONTENT_TYPE, either(reference::<PageView<TreeItem>>(), reference::<NestedTree>())),
        (LINES, either(reference::<TreeItem>(), reference::<More>())),
    ];
    let values = "The values, sorted by key. With `format=nested`, nested objects. With `Accept: \
                  application/x-ndjson`, one item per line with compact JSON; a last line with \
                  only `next` means that more follow.";
    past::describe_list(operation)
        .summary("Reads all values below a prefix")
        .query("limit", count(1, MAX_ITEMS), "The maximum number of values (default: 500).")
        .query("after", text(), AFTER)
        .query(
            "depth",
            count(1, MAX_DEPTH),
            "The maximum number of segments below the prefix (default: 64).",
        )
        .query(
            "self",
            switch(),
            "Include the value of the prefix itself, as the first item or, nested, as `_value`.",
        )
        .query(
            "format",
            one_of(&["json", "bytes", "nested"]),
            "The format of the response. `bytes` is `json` with all values in base64, also those that are JSON.",
        )
        .answers_with(200, response_with(values, &bodies))
}

fn either(one: RefOr<Schema>, other: RefOr<Schema>) -> RefOr<Schema> {
    Schema::from(OneOfBuilder::new().item(one).item(other).build()).into()
}

fn take_format(query: &mut Query, lines: bool) -> Result<Format, Problem> {
    match query.take("format").as_deref() {
        None | Some("json") if lines => Ok(Format::Lines),
        None | Some("json") => Ok(Format::Items),
        Some(format @ ("bytes" | "nested")) if lines => Err(Problem::query(
            "format",
            format!("{format} does not work with application/x-ndjson; accept application/json"),
        )),
        Some("bytes") => Ok(Format::Bytes),
        Some("nested") => Ok(Format::Nested),
        Some(_) => Err(Problem::query("format", "must be json, bytes or nested")),
    }
}

fn write(
    prefix: &Prefix,
    page: &Entries,
    format: Format,
    answer_size: usize,
    cursors: &CursorCipher,
) -> Result<Vec<u8>, StoreError> {
    match format {
        Format::Items => items(page, answer_size, RenderedValue::of, cursors),
        Format::Bytes => items(page, answer_size, RenderedValue::bytes_of, cursors),
        Format::Nested => nested(prefix, page, answer_size, cursors),
        Format::Lines => lines(page, answer_size, cursors),
    }
}

/// Adds entries until one does not fit, which is never the first. Returns the cursor of the next page.
fn fill(
    page: &Entries,
    cursors: &CursorCipher,
    mut add: impl FnMut(&Entry) -> Result<bool, StoreError>,
) -> Result<Option<String>, StoreError> {
    let mut last = None;
    for entry in &page.items {
        if !add(entry)? {
            return Ok(last.map(|key| cursors.write(&ListPosition::after_value(key))));
        }
        last = Some(&entry.key);
    }
    Ok(page.next.as_ref().map(|next| cursors.write(next)))
}

fn items(
    page: &Entries,
    answer_size: usize,
    render: fn(&Entry) -> Result<RenderedValue, StoreError>,
    cursors: &CursorCipher,
) -> Result<Vec<u8>, StoreError> {
    let (mut body, mut item) = (ListBody::new(answer_size), Vec::new());
    let next = fill(page, cursors, |entry| {
        write_item(entry, &render(entry)?, &mut item);
        Ok(body.add(&item))
    })?;
    Ok(body.finish(next.as_deref()))
}

fn lines(
    page: &Entries,
    answer_size: usize,
    cursors: &CursorCipher,
) -> Result<Vec<u8>, StoreError> {
    let (mut text, mut line) = (Vec::new(), Vec::new());
    let next = fill(page, cursors, |entry| {
        write_item(entry, &RenderedValue::of(entry)?.compact(), &mut line);
        let fits = text.is_empty() || text.len() + line.len() + LIST_END <= answer_size;
        if fits {
            text.extend_from_slice(&line);
            text.push(b'\n');
        }
        Ok(fits)
    })?;
    if let Some(next) = next {
        text.extend_from_slice(format!("{{\"next\":\"{next}\"}}\n").as_bytes());
    }
    Ok(text)
}

fn nested(
    prefix: &Prefix,
    page: &Entries,
    answer_size: usize,
    cursors: &CursorCipher,
) -> Result<Vec<u8>, StoreError> {
    let mut tree = TreeWriter::new(prefix.depth(), answer_size.saturating_sub(LIST_END));
    let next = fill(page, cursors, |entry| Ok(tree.add(&entry.key, &RenderedValue::of(entry)?)))?;
    let next = next.map_or_else(|| "null".to_owned(), |next| format!("\"{next}\""));
    let mut text = br#"{"tree":"#.to_vec();
    text.extend_from_slice(&tree.finish());
    text.extend_from_slice(format!(",\"next\":{next}}}").as_bytes());
    Ok(text)
}
