//! `/kv/{prefix}/_ls`: the direct children of a prefix. [`tree`] reads everything below it.

mod nested;
pub(crate) mod rendered;
pub(crate) mod tree;

use kvs_client::{ItemMetadata, JSON_CONTENT_TYPE, ListItem, Page as PageView};
use kvs_core::{Key, Prefix};
use kvs_storage::records::{BadCursor, Child, Cursor, ListPosition, Page, SearchPosition, Summary};

use crate::http::handler::response::{ListBody, with_type};
use crate::http::openapi::describe::{Description, switch, text};
use crate::http::routes::history::past::{self, ListTime};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::cursor_cipher::CursorCipher;
use crate::operations::room::Room;

/// The description of the parameter `hidden`.
const HIDDEN: &str = "Add the field `hidden`: whether there are values at or below the prefix now that the caller may \
                      not read. It can only be true if the caller may delete a value there, or may read the prefix and \
                      has the scope `write` on it. Without the scope `read` on the whole prefix, it is true or missing.";

pub(crate) async fn list(mut call: Call, prefix: Prefix) -> HandlerResult {
    let limit = call.query.take_limit()?;
    let metadata = call.query.take_switch("metadata")?;
    let part = call.query.take("match").unwrap_or_default();
    let answer_size = call.database().settings().limits.answer_size.as_len();
    let cursors = CursorCipher::of(&call);
    let time = ListTime::take(&mut call)?;
    let checked = call.query.take_switch("hidden")?.then(|| prefix.clone());
    let (room, mut body) = if call.query.take_switch("recurse")? {
        // Unlike the children of the root, a search of it would pass for complete.
        call.node.check_returned(|awaited| prefix.overlaps(awaited))?;
        let after = take_position(&mut call, |at: &SearchPosition| at.lies_in(&prefix))?;
        call.query.finish()?;
        let body = time.list(&call, prefix, move |view, prefix, room| {
            let page = view.search(prefix, &part, after.as_ref(), limit)?;
            Ok(write(&page, SearchPosition::after, metadata, (answer_size, room), &cursors))
        });
        body.await?
    } else {
        let after = take_after(&mut call, &prefix)?;
        call.query.finish()?;
        let body = time.list(&call, prefix, move |view, prefix, room| {
            let page = view.children(prefix, &part, after.as_ref(), limit)?;
            Ok(write(&page, ListPosition::past, metadata, (answer_size, room), &cursors))
        });
        body.await?
    };
    if let Some(prefix) = checked
        && let Some(hidden) = call.view(move |view| view.has_hidden(&prefix)).await?
    {
        // The field takes the place of the closing brace.
        body.pop();
        body.extend(format!(r#","hidden":{hidden}}}"#).bytes());
    }
    Ok(with_type(JSON_CONTENT_TYPE, room.hold(body)))
}

pub(crate) fn describe_list(operation: Description) -> Description {
    past::describe_list(operation)
        .summary("Lists the direct children of a prefix, in order")
        .paged()
        .query("metadata", switch(), "Include version, times, size and content type of values.")
        .query(
            "match",
            text(),
            "Return only children whose names contain this, in upper or lower case.",
        )
        .query(
            "recurse",
            switch(),
            "Search all levels below the prefix, not only its children. A page can be empty and have a `next`.",
        )
        .query("hidden", switch(), HIDDEN)
        .answers::<PageView<ListItem>>(200, "The children, sorted by the bytes of their names.")
}

/// Takes the parameter `after`, which must be a cursor of a list of this prefix.
pub(crate) fn take_after(
    call: &mut Call,
    prefix: &Prefix,
) -> Result<Option<ListPosition>, Problem> {
    take_position(call, |position: &ListPosition| position.lies_in(prefix))
}

fn take_position<P: Cursor>(
    call: &mut Call,
    is_possible: impl FnOnce(&P) -> bool,
) -> Result<Option<P>, Problem> {
    let Some(text) = call.query.take("after") else { return Ok(None) };
    let position = CursorCipher::of(call).read(&text)?;
    if is_possible(&position) { Ok(Some(position)) } else { Err(BadCursor.into()) }
}

/// `past` is the position behind an item, for a page that the response has no room for.
fn write<P: Cursor>(
    page: &Page<Child, P>,
    past: impl Fn(&Key) -> P,
    metadata: bool,
    (answer_size, room): (usize, &Room),
    cursors: &CursorCipher,
) -> Vec<u8> {
    let mut body = ListBody::new(answer_size);
    let mut last = None;
    for child in &page.items {
        if !body.add_json(&item(child, metadata)) || !room.cover(body.size()) {
            return body.finish(last.map(|last| cursors.write(&past(last))).as_deref());
        }
        last = Some(&child.key);
    }
    body.finish(page.next.as_ref().map(|next| cursors.write(next)).as_deref())
}

fn item(child: &Child, metadata: bool) -> ListItem {
    ListItem {
        name: child.name().to_owned(),
        key: child.key.as_str().to_owned(),
        value: child.value.is_some(),
        children: child.children,
        metadata: child.value.as_ref().filter(|_| metadata).map(item_metadata),
    }
}

fn item_metadata(summary: &Summary) -> ItemMetadata {
    ItemMetadata {
        uuid: summary.head.uuid.uuid(),
        timestamp: summary.head.timestamp.millis().0,
        created: summary.head.created_at.0,
        expires: summary.head.expires_at.map(|at| at.0),
        size: summary.size as u64,
        content_type: summary.content_type.as_str().to_owned(),
    }
}
