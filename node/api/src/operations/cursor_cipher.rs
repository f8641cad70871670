//! Encrypts cursors that name keys. Their plain text is that of `Cursor` in `records/page.rs`.
//!
//! A page can end at a key that the caller may not read, and base64 hides nothing. So callers who may not read every key
//! get encrypted cursors.

use kvs_core::cursor_key::CursorKey;
use kvs_storage::records::{BadCursor, Cursor};

use super::Context;

/// Writes and reads the cursors of one caller.
#[derive(Debug)]
pub(crate) struct CursorCipher {
    key: CursorKey,
    is_encrypted: bool,
}

impl CursorCipher {
    pub(crate) fn of(context: &Context) -> Self {
        let is_encrypted = !context.caller.is_unrestricted();
        Self { key: context.node.cursor_key(), is_encrypted }
    }

    pub(crate) fn write(&self, cursor: &impl Cursor) -> String {
        let text = cursor.to_text();
        if self.is_encrypted { self.key.encrypt(&text) } else { text }
    }

    pub(crate) fn read<P: Cursor>(&self, text: &str) -> Result<P, BadCursor> {
        match self.key.decrypt(text) {
            Some(text) => P::from_text(&text),
            None => P::from_text(text),
        }
    }
}
