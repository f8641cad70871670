//! Pages of changes: by time, or in commit order, where a request can wait for the next change.

use std::time::Duration;

use kvs_client::JSON_CONTENT_TYPE;
use kvs_core::Prefix;
use kvs_core::session::Session;
use kvs_storage::records::{ChangesCursor, Cursor as _, TimePosition, TimeRange};
use kvs_storage::store::StoreError;
use tokio::time::Instant;

use super::batch::{MirrorCheck, encode};
use super::{After, Batch, Bounds, Encoded, Item, Selection, ValueFormat, Watcher};
use crate::http::handler::response::{ListBody, with_type};
use crate::http::request::session::preference;
use crate::http::routes::consul::HeldTime;
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::cursor_cipher::CursorCipher;
use crate::operations::{absence, roll_call};

pub(super) async fn by_time(
    call: Call,
    selection: Selection,
    range: TimeRange,
    after: Option<&str>,
    bounds: Bounds,
) -> HandlerResult {
    let cursors = CursorCipher::of(&call);
    let after: Option<TimePosition> = after.map(|text| cursors.read(text)).transpose()?;
    let room = call.room();
    let writing = call.view_within(&room, move |view, room| {
        let prefixes = selection.prefixes.as_slice();
        let page = view.changes_between(prefixes, range, after.as_ref(), bounds.items)?;
        let (mut items, mut left) = (Vec::new(), bounds.bytes);
        let next =
            encode(view, &selection, page.items, (&mut left, room), &mut items)?.or(page.next);
        let (body, cut) = write(&items, selection.values, bounds.bytes, |at| cursors.write(at))?;
        Ok(body.finish(cut.or(next).map(|next| cursors.write(&next)).as_deref()))
    });
    let body = writing.await?;
    Ok(with_type(JSON_CONTENT_TYPE, room.hold(body)))
}

pub(super) async fn by_commit(
    call: Call,
    selection: Selection,
    after: After,
    bounds: Bounds,
    wait: Duration,
) -> HandlerResult {
    // The path has only what the prefixes share. A copy must not take a key for absent that an edge has yet to get.
    if settles(&call) && matches!(after, After::Start) {
        for prefix in &selection.prefixes {
            absence::check_list(&call.node, &call.caller, prefix).await?;
        }
    }
    let from = after.resume(&call.node)?.ok_or(Problem::CursorUnknown)?;
    if !wait.is_zero() {
        return Box::pin(long_poll(call, selection, from, bounds, wait)).await;
    }
    let (node, format) = (call.node.clone(), Format::of(&call, &selection, bounds));
    let (mirror, present) = (MirrorCheck::before_read(&node, &selection), node.present());
    let room = call.room();
    let writing = call.view_within(&room, move |view, room| {
        let Some(mut batch) = Batch::read(view, &selection, from.clone(), &present, bounds, room)?
        else {
            return Ok(None);
        };
        mirror.after_read(&node, &selection, &mut batch);
        format.write(batch).map(Some)
    });
    let body = writing.await?.ok_or(Problem::CursorUnknown)?;
    Ok(with_type(JSON_CONTENT_TYPE, room.hold(body)))
}

/// Answers with the first page that is not empty, or with an empty one when the time is over or the node stops.
async fn long_poll(
    call: Call,
    selection: Selection,
    from: ChangesCursor,
    bounds: Bounds,
    wait: Duration,
) -> HandlerResult {
    let format = Format::of(&call, &selection, bounds);
    let _unknown = roll_call::listen(&call, selection.prefixes.iter().map(Prefix::as_str), false);
    let mut watcher = Watcher::new(&call, selection, from)?;
    let deadline = Instant::now() + wait;
    let mut held = Duration::ZERO;
    let batch = loop {
        let batch = watcher.read(bounds).await?.ok_or(Problem::CursorUnknown)?;
        let now = Instant::now();
        let is_over =
            deadline <= now || call.database().lifecycle().ending_streams().is_cancelled();
        if is_over || batch.items.iter().any(is_listed) {
            break batch;
        }
        if !batch.more {
            watcher.wait(deadline).await;
            held += now.elapsed();
        }
    };
    let mut shown = Session::new();
    for (node, timestamp) in batch.items.iter().flat_map(|item| item.change.head.writes()) {
        shown.add(node, timestamp);
    }
    call.session.merge(&shown);
    let room = batch.room_for_copy(&call).await?;
    let mut response = with_type(JSON_CONTENT_TYPE, room.hold(format.write(batch)?));
    response.extensions_mut().insert(HeldTime(held));
    Ok(response)
}

/// What a page in commit order has.
#[derive(Clone, Copy)]
struct Format {
    values: Option<ValueFormat>,
    answer_size: usize,
    /// Whether the client has asked for the members `whole`, `behind` and `stale`.
    settles: bool,
    stale: Option<Duration>,
}

impl Format {
    fn of(call: &Call, selection: &Selection, bounds: Bounds) -> Self {
        let settles = settles(call);
        let stale = settles.then(|| call.node.stale_prefixes()).and_then(|all| {
            selection.prefixes.iter().filter_map(|prefix| all.age_of(prefix.as_str())).max()
        });
        Self { values: selection.values, answer_size: bounds.bytes, settles, stale }
    }

    fn write(self, batch: Batch) -> Result<Vec<u8>, StoreError> {
        let (body, cut) =
            write(&batch.items, self.values, self.answer_size, ChangesCursor::to_text)?;
        let (has_more, is_whole) = (batch.more || cut.is_some(), batch.is_whole && cut.is_none());
        let behind = if batch.next.is_ahead() { r#","behind":true"# } else { "" };
        let cursor = cut.unwrap_or(batch.next).to_text();
        let mut text = body.finish_at(has_more.then_some(&cursor), &cursor);
        if self.settles {
            text.pop();
            if let Some(age) = self.stale {
                text.extend_from_slice(format!(r#","stale":{}"#, age.as_secs()).as_bytes());
            }
            text.extend_from_slice(format!(r#"{behind},"whole":{is_whole}}}"#).as_bytes());
        }
        Ok(text)
    }
}

fn settles(call: &Call) -> bool {
    preference(&call.headers, "settle").is_some_and(|seconds| !seconds.is_empty())
}

/// Writes changes. Returns the last one's position if not all of them fit.
fn write<P: Clone>(
    items: &[Item<P>],
    values: Option<ValueFormat>,
    answer_size: usize,
    cursor: impl Fn(&P) -> String,
) -> Result<(ListBody, Option<P>), StoreError> {
    let mut body = ListBody::new(answer_size);
    let mut last: Option<&Item<P>> = None;
    let mut text = Vec::new();
    // No position lies between the changes of one instant, so they are added together.
    for instant in items.split_inclusive(|item| !item.change.is_continued) {
        text.clear();
        for Item { change, encoded } in instant.iter().filter(|item| is_listed(item)) {
            text.extend_from_slice(encoded.start().as_bytes());
            text.extend_from_slice(&encoded.value(values)?);
            text.extend_from_slice(Encoded::end(&cursor(&change.position)).concat().as_bytes());
            text.push(b',');
        }
        if text.pop().is_some() && !body.add(&text) {
            return Ok((body, last.map(|last| last.change.position.clone())));
        }
        last = instant.last();
    }
    Ok((body, None))
}

/// Lists have no conflicts. Streams have events for them.
const fn is_listed<P>(item: &Item<P>) -> bool {
    item.change.conflict.is_none()
}
