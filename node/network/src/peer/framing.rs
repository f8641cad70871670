//! Splits a stream of bytes into messages. HTTP/2 cuts a body into frames at any point, so a header
//! of four bytes precedes each message: whether it is an error, and its length.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use super::{ErrorReply, PeerError};

/// Set in the header of an error, which is the last message.
const IS_ERROR: u32 = 1 << 31;
/// The most bytes of an error.
pub(super) const MAX_ERROR: usize = 16 << 10;
const HEADER: usize = 4;
/// The status of an error in a stream that began with 200.
const STREAM_ERROR_STATUS: u16 = 500;

pub(super) fn encode(message: &Result<Bytes, ErrorReply>) -> Bytes {
    match message {
        Ok(bytes) => with_header(0, bytes),
        Err(error) => with_header(IS_ERROR, &encode_error(error)),
    }
}

fn with_header(flag: u32, bytes: &[u8]) -> Bytes {
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    let mut framed = BytesMut::with_capacity(HEADER + bytes.len());
    framed.put_u32(flag | length);
    framed.put_slice(bytes);
    framed.freeze()
}

/// Truncates texts so that the result is at most [`MAX_ERROR`] bytes.
pub(super) fn encode_error(error: &ErrorReply) -> Bytes {
    // In JSON, an escaped character takes six bytes.
    let cut = |text: &str| text.chars().take(MAX_ERROR / 32).collect();
    let error = ErrorReply { status: 0, code: cut(&error.code), text: cut(&error.text) };
    // A struct of two strings always serializes.
    serde_json::to_vec(&error).unwrap_or_default().into()
}

pub(super) fn decode_error(status: u16, body: &[u8]) -> PeerError {
    match serde_json::from_slice::<ErrorReply>(body) {
        Ok(error) => PeerError::Refused(ErrorReply { status, ..error }),
        Err(_) => PeerError::Malformed(format!("status {status} without an error code")),
    }
}

/// Takes the next message from the front of `buffer`; nothing while it is incomplete.
pub(super) fn decode(buffer: &mut BytesMut, limit: usize) -> Result<Option<Bytes>, PeerError> {
    let Some(header) = buffer.first_chunk::<HEADER>().map(|header| u32::from_be_bytes(*header))
    else {
        return Ok(None);
    };
    let is_error = header & IS_ERROR != 0;
    let limit = if is_error { MAX_ERROR } else { limit };
    let length = (header & !IS_ERROR) as usize;
    if length > limit {
        return Err(PeerError::TooLarge { what: "a message", limit });
    }
    if buffer.len() - HEADER < length {
        return Ok(None);
    }
    buffer.advance(HEADER);
    let message = buffer.split_to(length).freeze();
    if is_error { Err(decode_error(STREAM_ERROR_STATUS, &message)) } else { Ok(Some(message)) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_bytes_are_decoded_or_refused(bytes: Vec<u8>, limit in 0usize..100) {
            let mut buffer = BytesMut::from(bytes.as_slice());
            while let Ok(Some(message)) = decode(&mut buffer, limit) {
                prop_assert!(message.len() <= limit);
            }
        }
    }

    #[test]
    fn messages_are_decoded_however_they_are_cut() {
        let sent = [b"".as_slice(), b"a", &[7; 300], b"end"];
        let bytes: Vec<u8> =
            sent.iter().flat_map(|m| encode(&Ok(Bytes::copy_from_slice(m)))).collect();
        for cut in [1, 3, 4, 5, 100, bytes.len()] {
            let mut buffer = BytesMut::new();
            let mut got = Vec::new();
            for piece in bytes.chunks(cut) {
                buffer.extend_from_slice(piece);
                while let Some(message) = decode(&mut buffer, 300).unwrap() {
                    got.push(message);
                }
            }
            assert_eq!(got, sent, "{cut}");
        }
    }

    #[test]
    fn a_message_may_be_as_large_as_the_limit_and_no_larger() {
        let mut buffer = BytesMut::from(encode(&Ok(Bytes::from_static(&[1; 300]))).as_ref());
        assert!(matches!(decode(&mut buffer, 299), Err(PeerError::TooLarge { limit: 299, .. })));
        assert_eq!(decode(&mut buffer, 300).unwrap().unwrap().len(), 300);
    }

    #[test]
    fn an_error_keeps_its_code_and_is_truncated() {
        let error = ErrorReply::new(500, "no-such", "\u{1}".repeat(1 << 20));
        let mut buffer = BytesMut::from(encode(&Err(error)).as_ref());
        let Err(PeerError::Refused(read)) = decode(&mut buffer, 0) else { panic!() };
        assert_eq!((read.code.as_str(), read.text.len()), ("no-such", MAX_ERROR / 32));
    }
}
