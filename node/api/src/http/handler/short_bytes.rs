//! Header values and short bodies of responses. They mostly live only until the response is sent, so several of them share
//! one allocation, which is then used again.

use std::cell::RefCell;

use bytes::{Bytes, BytesMut};
use http::HeaderValue;

/// Small, because HTTP/2 remembers the last header values of each connection, and with them their chunks.
const CHUNK_BYTES: usize = 512;

thread_local! {
    static CHUNK: RefCell<BytesMut> = RefCell::default();
}

pub(crate) fn copy(bytes: &[u8]) -> Bytes {
    CHUNK.with_borrow_mut(|chunk| {
        // The whole chunk is free again once the earlier responses are sent.
        if !chunk.try_reclaim(CHUNK_BYTES) && chunk.capacity() < bytes.len() {
            *chunk = BytesMut::with_capacity(CHUNK_BYTES.max(bytes.len()));
        }
        chunk.extend_from_slice(bytes);
        chunk.split().freeze()
    })
}

/// `None` if the text has a control character.
pub(crate) fn header_value(text: &[u8]) -> Option<HeaderValue> {
    HeaderValue::from_maybe_shared(copy(text)).ok()
}

pub(crate) fn header_number(number: u64) -> HeaderValue {
    header_value(itoa::Buffer::new().format(number).as_bytes()).unwrap_or_else(|| number.into())
}
