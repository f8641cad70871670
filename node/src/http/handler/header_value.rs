//! Short values of response headers. They live only until the response is sent, so many of them share one allocation.

use std::cell::RefCell;

use bytes::BytesMut;
use http::HeaderValue;

/// Enough for the headers of about 40 responses.
const CHUNK_BYTES: usize = 4 << 10;

thread_local! {
    static CHUNK: RefCell<BytesMut> = RefCell::new(BytesMut::with_capacity(CHUNK_BYTES));
}

/// `None` if the text has a control character.
pub(crate) fn of_text(text: &[u8]) -> Option<HeaderValue> {
    let copy = CHUNK.with_borrow_mut(|chunk| {
        chunk.extend_from_slice(text);
        chunk.split().freeze()
    });
    HeaderValue::from_maybe_shared(copy).ok()
}

pub(crate) fn of_number(number: u64) -> HeaderValue {
    of_text(itoa::Buffer::new().format(number).as_bytes()).unwrap_or_else(|| number.into())
}
