//! The first bytes of HTTP/2, which may arrive in parts (RFC 9113, 3.4).
//!
//! The library parses every connection as HTTP/1 at first. It changes to HTTP/2 only if it has the whole preface when that
//! fails, and otherwise responds with 400.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, ReadBuf};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

#[derive(Clone, Copy, Debug)]
pub(super) enum Preface {
    /// This number of bytes of the preface has been received, and is held back.
    Incomplete(usize),
    /// The preface was passed on, or the connection began with something else.
    Passed,
}

impl Preface {
    /// Reads as usual, but never returns only the beginning of the preface, unless the stream ends there. The first buffer
    /// must have room for the whole preface.
    pub(super) fn poll_read(
        &mut self,
        mut stream: Pin<&mut impl AsyncRead>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        while let Self::Incomplete(held) = *self {
            buffer.put_slice(&PREFACE[..held]);
            let result = stream.as_mut().poll_read(context, buffer);
            let Poll::Ready(Ok(())) = result else {
                buffer.set_filled(start);
                return result;
            };
            let received = &buffer.filled()[start..];
            if received.len() == held || received == PREFACE || !PREFACE.starts_with(received) {
                *self = Self::Passed;
                return result;
            }
            *self = Self::Incomplete(received.len());
            buffer.set_filled(start);
        }
        stream.poll_read(context, buffer)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use futures_util::FutureExt as _;
    use tokio::io::{AsyncWriteExt as _, duplex};

    use super::*;

    /// Returns what the library can read after each part has arrived. An empty part ends the stream.
    fn reads<const N: usize>(parts: [&[u8]; N]) -> [Vec<u8>; N] {
        let ((mut client, mut server), mut preface) = (duplex(64), Preface::Incomplete(0));
        parts.map(|part| {
            let sent = match part {
                [] => client.shutdown().now_or_never(),
                _ => client.write_all(part).now_or_never(),
            };
            sent.unwrap().unwrap();
            let (mut bytes, mut context) = ([0; 64], Context::from_waker(Waker::noop()));
            let mut buffer = ReadBuf::new(&mut bytes);
            let result = preface.poll_read(Pin::new(&mut server), &mut context, &mut buffer);
            assert_eq!(result.is_pending(), buffer.filled().is_empty());
            buffer.filled().to_vec()
        })
    }

    #[test]
    fn a_preface_in_parts_is_read_at_once() {
        for length in 1..PREFACE.len() {
            let (first, second) = PREFACE.split_at(length);
            assert_eq!(reads([first, second, b"P"]), [b"", PREFACE, b"P"]);
        }
    }

    #[test]
    fn other_beginnings_lose_no_byte() {
        assert_eq!(reads([b"GET", b"P"]), [&b"GET"[..], b"P"]);
        assert_eq!(reads([b"P", b"UT"]), [&b""[..], b"PUT"]);
        assert_eq!(reads([b"PRI", b""]), [&b""[..], b"PRI"]);
    }
}
