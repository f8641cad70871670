//! Whether bytes still arrive on a connection.
//!
//! The pings of HTTP/2 cannot decide that: on a slow link, a ping or its answer waits behind the data that was sent
//! before. They only make sure that something arrives on an idle connection.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::peer::{STREAM_WINDOW, sending_time};

#[derive(Debug)]
pub(in crate::peer) struct Activity {
    arrived_at: Mutex<Instant>,
    /// Bytes of the requests that have no reply yet.
    unanswered: AtomicUsize,
    /// Shared by all connections to the same node. Set once the handshake has shown which node that is.
    arrivals: OnceLock<Arc<Notify>>,
}

/// A request that has no reply yet, until this is dropped.
pub(super) struct Unanswered<'a> {
    activity: &'a Activity,
    bytes: usize,
}

impl Activity {
    pub(in crate::peer) fn new() -> Self {
        let arrived_at = Mutex::new(Instant::now());
        Self { arrived_at, unanswered: AtomicUsize::new(0), arrivals: OnceLock::new() }
    }

    pub(super) fn announce_arrivals(&self, arrivals: Arc<Notify>) {
        self.arrivals.get_or_init(|| arrivals);
    }

    pub(super) fn note_request(&self, bytes: usize) -> Unanswered<'_> {
        self.unanswered.fetch_add(bytes, Ordering::Relaxed);
        Unanswered { activity: self, bytes }
    }

    /// Waits until nothing has arrived for `limit`. While a peer receives a request, it sends nothing but an update of its
    /// window now and then, so the time for one window is added.
    pub(in crate::peer) async fn until_silent(&self, limit: Duration) {
        loop {
            let silence = self.arrived_at().elapsed();
            let in_flight = self.unanswered.load(Ordering::Relaxed).min(STREAM_WINDOW as usize);
            if silence >= limit + sending_time(in_flight) {
                return;
            }
            sleep(limit.saturating_sub(silence).max(limit / 10)).await;
        }
    }

    fn note_arrival(&self) {
        *self.arrived_at() = Instant::now();
        if let Some(arrivals) = self.arrivals.get() {
            arrivals.notify_waiters();
        }
    }

    fn arrived_at(&self) -> MutexGuard<'_, Instant> {
        self.arrived_at.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        self.activity.unanswered.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// A stream that notes when bytes arrive. It lies below TLS, which passes nothing on until a whole record of 16 KiB has
/// arrived.
pub(in crate::peer) struct Watched<S> {
    pub(in crate::peer) stream: S,
    pub(in crate::peer) activity: Arc<Activity>,
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let room = buffer.remaining();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        if buffer.remaining() < room {
            self.activity.note_arrival();
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
