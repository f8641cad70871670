//! Changes with their JSON, as a page or a chunk of a stream has them.

use std::sync::Arc;

use kvs_runtime::node::Node;
use kvs_storage::records::{Change, ChangesCursor, Operation, Present, View};
use kvs_storage::store::StoreError;

use super::{Encoded, Selection};
use crate::operations::room::Room;
use crate::operations::{Context, Error};

/// How many changes are read first if their values are wanted, of which few may fill a batch.
const FIRST_STEP: usize = 16;

/// The size of a batch. It exceeds `bytes` by at most one instant of changes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) items: usize,
    pub(crate) bytes: usize,
}

pub(crate) struct Item<P> {
    pub(crate) change: Change<P>,
    pub(crate) encoded: Arc<Encoded>,
}

impl<P> Item<P> {
    pub(super) fn lacks_value(&self, selection: &Selection) -> bool {
        selection.values.is_some()
            && self.change.operation == Operation::Put
            && !self.encoded.has_value()
    }
}

pub(crate) struct Batch {
    /// The server-sent events that precede the items. Only a [load](super::load) has any.
    pub(super) loaded: Vec<u8>,
    pub(crate) items: Vec<Item<ChangesCursor>>,
    /// Where later changes will be.
    pub(crate) next: ChangesCursor,
    /// Whether there may be more already.
    pub(crate) more: bool,
    /// Whether the log ended here, and the reader is proven to have every atomic batch of which it has a write. A reader that
    /// [is ahead](ChangesCursor::is_ahead) must keep its later versions for that.
    pub(crate) is_whole: bool,
    /// `None` if all watchers share the memory of its items.
    pub(crate) room: Option<Room>,
}

impl Batch {
    pub(super) fn empty(next: ChangesCursor, room: &Room) -> Self {
        let (loaded, items, room) = (Vec::new(), Vec::new(), Some(room.clone()));
        Self { loaded, items, next, more: true, is_whole: false, room }
    }

    /// Reads the changes after a cursor; `None` if the reader has to start over.
    pub(super) fn read(
        view: &View<'_>,
        selection: &Selection,
        from: ChangesCursor,
        present: &Present,
        bounds: Bounds,
        room: &Room,
    ) -> Result<Option<Self>, StoreError> {
        let mut batch = Self::empty(from, room);
        let mut left = bounds;
        let mut step = if selection.values.is_some() { FIRST_STEP } else { bounds.items };
        while batch.more && left.items > 0 && left.bytes > 0 {
            step = step.min(left.items);
            let page = view.changes_since(&selection.prefixes, &batch.next, step, present)?;
            let Some(page) = page else { return Ok(None) };
            let count = page.items.len();
            let cut =
                encode(view, selection, page.items, (&mut left.bytes, room), &mut batch.items)?;
            batch.more = page.more || cut.is_some();
            batch.is_whole = page.is_whole && cut.is_none();
            batch.next = cut.unwrap_or(page.next);
            // A page that is not full ends at the limit of rows that one request may read.
            if count < step {
                break;
            }
            left.items = left.items.saturating_sub(count);
            step *= 4;
        }
        Ok(Some(batch))
    }

    /// The room for a response with a copy of its items.
    pub(crate) async fn room_for_copy(&self, context: &Context) -> Result<Room, Error> {
        if let Some(own) = &self.room {
            return Ok(own.clone());
        }
        let room = Room::new(context.database(), context.caller.subject(), 0);
        if !room.take(self.items.iter().map(|item| item.encoded.bytes()).sum()) {
            room.wait().await?;
        }
        Ok(room)
    }
}

/// Surrounds each read of a batch. An edge may have written half of a batch of its hub, which no proof of its own can show.
#[derive(Clone, Copy)]
pub(super) struct MirrorCheck {
    pub(super) has_half: bool,
}

impl MirrorCheck {
    pub(super) fn before_read(node: &Node, selection: &Selection) -> Self {
        Self { has_half: node.may_have_half(&selection.prefixes) }
    }

    /// Returns whether the edge may have had half of a batch during the read, which is then not whole.
    pub(super) fn after_read(self, node: &Node, selection: &Selection, batch: &mut Batch) -> bool {
        let has_half = self.has_half || node.may_have_half(&selection.prefixes);
        batch.is_whole &= !has_half;
        has_half
    }
}

/// Adds changes to `items` until the bytes that are `left` are used up. Returns the position of the last one if others are left.
///
/// The write of a value that has expired is left out if values are wanted. Its expiry follows.
pub(super) fn encode<P: Clone>(
    view: &View<'_>,
    selection: &Selection,
    changes: Vec<Change<P>>,
    (left, room): (&mut usize, &Room),
    items: &mut Vec<Item<P>>,
) -> Result<Option<P>, StoreError> {
    let mut cut = None;
    for change in changes {
        if cut.is_some() {
            return Ok(cut);
        }
        let encoded = Arc::new(Encoded::read(view, &change, selection.values.is_some())?);
        *left = if room.take(encoded.bytes()) { left.saturating_sub(encoded.bytes()) } else { 0 };
        cut = (*left == 0 && !change.is_continued).then(|| change.position.clone());
        let item = Item { change, encoded };
        if !item.lacks_value(selection) {
            items.push(item);
        }
    }
    Ok(None)
}
