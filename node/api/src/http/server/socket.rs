//! The socket of a client connection. When it is closed while the client is still sending, it discards the data for a
//! while, so that the client receives the response.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::io::ReaderStream;

use crate::http::Lingering;

/// Bytes that are discarded at a time.
const CHUNK: usize = 16 << 10;

/// The parts of a write up to this size are joined: `writev` passes through the kernel's layer of files, which `send`
/// does not, and that costs more than the copy.
const SMALL_WRITE: usize = 1 << 10;

/// After so many bytes, a connection leaves its thread to others. A large response to a fast client would otherwise keep it
/// for tens of milliseconds.
const TURN_BYTES: usize = 256 << 10;

/// Whether the client of a connection may still be sending data that will not be read.
#[derive(Debug, Default)]
pub(super) struct UnreadBytes {
    /// Data was received since the last request.
    received: AtomicBool,
    /// A request was answered before its body was received.
    refused: AtomicBool,
}

impl UnreadBytes {
    /// All data so far belongs to requests that were read.
    pub(super) fn clear(&self) {
        self.received.store(false, Ordering::Relaxed);
    }

    /// The last request was answered before its body was received.
    pub(super) fn refuse(&self) {
        self.refused.store(true, Ordering::Relaxed);
    }

    /// Whether the first bytes of the next request were received.
    pub(super) fn is_received(&self) -> bool {
        self.received.load(Ordering::Relaxed)
    }

    fn is_expected(&self) -> bool {
        self.is_received() || self.refused.load(Ordering::Relaxed)
    }
}

/// A stream whose shutdown discards data of a client that is still sending.
pub(super) struct Socket<S> {
    state: State<S>,
    unread: Arc<UnreadBytes>,
    lingering: Lingering,
    /// What was sent in this turn.
    sent: usize,
}

enum State<S> {
    Open(S),
    Lingering(BoxFuture<'static, ()>),
    Closed,
}

impl<S> Socket<S> {
    pub(super) fn new(stream: S, unread: Arc<UnreadBytes>, lingering: Lingering) -> Self {
        Self { state: State::Open(stream), unread, lingering, sent: 0 }
    }

    fn write_in_turn(
        &mut self,
        context: &mut Context<'_>,
        write: impl FnOnce(&mut S, &mut Context<'_>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let State::Open(stream) = &mut self.state else {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        };
        if self.sent >= TURN_BYTES {
            self.sent = 0;
            // Unlike a plain wake, this lets the runtime look for other ready sockets first.
            ready!(pin!(tokio::task::yield_now()).poll(context));
        }
        let sent = ready!(write(stream, context))?;
        self.sent += sent;
        Poll::Ready(Ok(sent))
    }
}

impl<S: AsyncRead + Unpin + Send + 'static> Socket<S> {
    /// The state after this side of the connection was closed.
    fn linger(&self, stream: S) -> State<S> {
        match self.lingering.try_acquire() {
            Some(permit) if self.unread.is_expected() => {
                let chunks = ReaderStream::with_capacity(stream, CHUNK);
                State::Lingering(Box::pin(self.lingering.clone().discard(chunks, permit)))
            }
            _ => State::Closed,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Socket<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let State::Open(stream) = &mut self.state else { return Poll::Ready(Ok(())) };
        let before = buffer.filled().len();
        let read = ready!(Pin::new(stream).poll_read(context, buffer));
        if buffer.filled().len() > before {
            self.unread.received.store(true, Ordering::Relaxed);
        }
        Poll::Ready(read)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> AsyncWrite for Socket<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let bytes = &bytes[..bytes.len().min(TURN_BYTES)];
        self.write_in_turn(context, |stream, context| Pin::new(stream).poll_write(context, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let Some(joined) = join(slices, &mut [0; SMALL_WRITE]) {
            return self.poll_write(context, joined);
        }
        let (short, long) =
            slices.split_at(slices.iter().take_while(|slice| slice.len() <= TURN_BYTES).count());
        match long.first() {
            Some(long) if short.iter().all(|slice| slice.is_empty()) => {
                self.poll_write(context, long)
            }
            _ => self.write_in_turn(context, |stream, context| {
                Pin::new(stream).poll_write_vectored(context, short)
            }),
        }
    }

    fn is_write_vectored(&self) -> bool {
        matches!(&self.state, State::Open(stream) if stream.is_write_vectored())
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.state {
            State::Open(stream) => Pin::new(stream).poll_flush(context),
            _ => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let State::Open(stream) = &mut self.state {
            ready!(Pin::new(stream).poll_shutdown(context))?;
            if let State::Open(stream) = std::mem::replace(&mut self.state, State::Closed) {
                self.state = self.linger(stream);
            }
        }
        if let State::Lingering(discarding) = &mut self.state {
            ready!(discarding.as_mut().poll(context));
            self.state = State::Closed;
        }
        Poll::Ready(Ok(()))
    }
}

/// Copies the slices into `buffer`, if they fit.
fn join<'a>(slices: &[IoSlice<'_>], buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    let mut end = 0;
    for slice in slices {
        buffer.get_mut(end..end + slice.len())?.copy_from_slice(slice);
        end += slice.len();
    }
    Some(&buffer[..end])
}

#[cfg(test)]
mod tests;
