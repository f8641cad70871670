//! The text of server-sent events.

use bytes::Bytes;
use kvs_storage::records::loads::Loaded;
use kvs_storage::records::{ChangesCursor, Cursor as _};
use kvs_storage::store::StoreError;

use crate::http::routes::changes::{Encoded, Item, ValueFormat};
use crate::operations::room::{Room, attach};

/// Larger values are not copied for each stream.
const COPIED_BYTES: usize = 1 << 10;
/// Room for the events that end a load, so that its text is not copied for them.
const MARK_BYTES: usize = 1 << 10;

/// The events of a page of a load, which have at most this size. They look like those of [`Chunk::change`].
pub(crate) fn loaded_events(loaded: &Loaded, bytes: usize) -> Vec<u8> {
    let mut text = Vec::with_capacity(bytes + MARK_BYTES);
    let [before_cursor, _, after_cursor] = Encoded::end("").map(str::as_bytes);
    loaded.write(|operation, cursor, data| {
        let start: [&[u8]; 5] = [
            b"event: ",
            operation.name().as_bytes(),
            b"
id: ",
            cursor,
            b"
data: ",
        ];
        let rest: [&[u8]; 5] = [
            data,
            before_cursor,
            cursor,
            after_cursor,
            b"

",
        ];
        for piece in start.into_iter().chain(rest) {
            text.extend_from_slice(piece);
        }
    });
    text
}

/// Complete events, which are sent together.
#[derive(Debug, Default)]
pub(super) struct Chunk {
    parts: Vec<Bytes>,
    /// What follows the parts.
    text: Vec<u8>,
    pub(super) room: Option<Room>,
}

impl Chunk {
    pub(super) const fn is_empty(&self) -> bool {
        self.parts.is_empty() && self.text.is_empty()
    }

    /// Adds the result of [`loaded_events`].
    pub(super) fn events(&mut self, mut events: Vec<u8>) {
        if self.text.is_empty() && !events.is_empty() {
            self.text = events;
        } else {
            self.text.append(&mut events);
        }
    }

    pub(super) fn text(&mut self, pieces: &[&str]) {
        self.text.reserve(pieces.iter().map(|piece| piece.len()).sum());
        for piece in pieces {
            self.text.extend_from_slice(piece.as_bytes());
        }
    }

    /// Only an ID, which tells the client up to where the node has read.
    pub(super) fn id(&mut self, position: &ChangesCursor) {
        self.text(&["id: ", &position.to_text(), "\n\n"]);
    }

    /// An event whose data has no line breaks.
    pub(super) fn event(&mut self, name: &str, position: &ChangesCursor, data: &str) {
        self.text(&["event: ", name, "\nid: ", &position.to_text(), "\ndata: ", data, "\n\n"]);
    }

    pub(super) fn change(
        &mut self,
        Item { change, encoded }: &Item<ChangesCursor>,
        values: Option<ValueFormat>,
    ) -> Result<(), StoreError> {
        let name = change.operation.name();
        if change.conflict.is_some() {
            self.event(name, &change.position, encoded.start());
            return Ok(());
        }
        let (cursor, value) = (change.position.to_text(), encoded.value_in_event(values)?);
        self.text(&["event: ", name, "\nid: ", &cursor, "\ndata: ", encoded.start()]);
        if value.len() > COPIED_BYTES {
            self.parts.extend([std::mem::take(&mut self.text).into(), value]);
        } else {
            self.text.extend_from_slice(&value);
        }
        self.text(&Encoded::end(&cursor));
        self.text(&["\n\n"]);
        Ok(())
    }

    pub(super) fn into_parts(mut self) -> Vec<Bytes> {
        let size = self.text.len() + self.parts.iter().map(Bytes::len).sum::<usize>();
        // The last part is the last to be sent.
        self.parts.push(match self.room {
            Some(room) => attach(room.shrunk_to(size), self.text.into()),
            None => self.text.into(),
        });
        self.parts
    }
}
