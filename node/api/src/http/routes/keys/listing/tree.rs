//! `/kv/{prefix}/_tree`: all values below a prefix, as a list, as nested objects, or as JSON lines.

use kvs_client::{JSON_CONTENT_TYPE, More, NestedTree, Page as PageView, TreeItem};
use kvs_core::Prefix;
use kvs_storage::records::{Entry, ListPosition, TreeBounds, View};
use kvs_storage::store::StoreError;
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
use crate::operations::room::Room;

/// Items on a page: by default, and at most.
const DEFAULT_ITEMS: usize = 500;
const MAX_ITEMS: usize = 5_000;
/// Bytes of a small item, for the initial capacity.
const TYPICAL_ITEM: usize = 512;
/// The most segments of a key.
pub(crate) const MAX_DEPTH: usize = 64;
/// The media type of JSON lines.
const LINES: &str = "application/x-ndjson";

/// A page of a tree that is about to be read.
#[derive(Clone, Copy)]
struct Entries<'a> {
    view: &'a View<'a>,
    prefix: &'a Prefix,
    after: Option<&'a ListPosition>,
    bounds: TreeBounds,
    cursors: &'a CursorCipher,
    room: &'a Room,
}

impl Entries<'_> {
    /// Adds entries until one does not fit, which is never the first. Returns the cursor of the next page.
    fn fill(
        self,
        add: impl FnMut(&Entry) -> Result<bool, StoreError>,
    ) -> Result<Option<String>, StoreError> {
        let next = self.view.visit_tree(self.prefix, self.after, self.bounds, add)?;
        Ok(next.map(|next| self.cursors.write(&next)))
    }
}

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
    let writing = time.list(&call, prefix, move |view, prefix, room| {
        write(
            Entries { view, prefix, after: after.as_ref(), bounds, cursors: &cursors, room },
            format,
        )
    });
    let content_type = if format == Format::Lines { LINES } else { JSON_CONTENT_TYPE };
    let (room, body) = writing.await?;
    Ok(with_type(content_type, room.hold(body)))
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

fn write(page: Entries<'_>, format: Format) -> Result<Vec<u8>, StoreError> {
    match format {
        Format::Items => items(page, RenderedValue::of),
        Format::Bytes => items(page, RenderedValue::bytes_of),
        Format::Nested => nested(page),
        Format::Lines => lines(page),
    }
}

fn items(
    page: Entries<'_>,
    render: fn(&Entry) -> Result<RenderedValue, StoreError>,
) -> Result<Vec<u8>, StoreError> {
    let (mut body, mut item) = (ListBody::new(page.bounds.bytes), Vec::with_capacity(TYPICAL_ITEM));
    let next = page.fill(|entry| {
        write_item(entry, &render(entry)?, &mut item);
        Ok(body.add(&item) && page.room.cover(body.size()))
    })?;
    Ok(body.finish(next.as_deref()))
}

fn lines(page: Entries<'_>) -> Result<Vec<u8>, StoreError> {
    let (mut text, mut line) = (Vec::new(), Vec::with_capacity(TYPICAL_ITEM));
    let next = page.fill(|entry| {
        write_item(entry, &RenderedValue::of(entry)?.compact(), &mut line);
        let fits = text.is_empty() || text.len() + line.len() + LIST_END <= page.bounds.bytes;
        if fits {
            text.extend_from_slice(&line);
            text.push(b'\n');
        }
        Ok(fits && page.room.cover(text.len()))
    })?;
    if let Some(next) = next {
        text.extend_from_slice(format!("{{\"next\":\"{next}\"}}\n").as_bytes());
    }
    Ok(text)
}

fn nested(page: Entries<'_>) -> Result<Vec<u8>, StoreError> {
    let mut tree = TreeWriter::new(page.prefix.depth(), page.bounds.bytes.saturating_sub(LIST_END));
    let next = page.fill(|entry| {
        Ok(tree.add(&entry.key, &RenderedValue::of(entry)?) && page.room.cover(tree.size()))
    })?;
    let next = next.map_or_else(|| "null".to_owned(), |next| format!("\"{next}\""));
    let mut text = br#"{"tree":"#.to_vec();
    text.extend_from_slice(&tree.finish());
    text.extend_from_slice(format!(",\"next\":{next}}}").as_bytes());
    Ok(text)
}
