//! Timeouts of client connections.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::rt::{Sleep, Timer};
use kvs_config::Settings;
use tokio::time::Instant;

use crate::http::server::socket::UnreadBytes;

#[derive(Clone, Copy, Debug)]
pub(in crate::http::server) struct Timeouts {
    /// From the end of a request, or the start of the connection, to the first byte of the next request.
    pub(in crate::http::server) idle: Duration,
    /// From the first byte of a request to the end of its headers. Also for a client to accept data.
    pub(in crate::http::server) request: Duration,
}

impl From<&Settings> for Timeouts {
    fn from(settings: &Settings) -> Self {
        let (idle, request) = (settings.idle_timeout, settings.limits.request_timeout);
        Self { idle: idle.into(), request: request.into() }
    }
}

/// Completes when a client has not sent the headers of a request in time. Must be polled after each read.
pub(super) struct HeaderTimeout {
    unread: Arc<UnreadBytes>,
    timeout: Duration,
    /// Whether the first byte of the request was received.
    has_started: bool,
    sleep: Pin<Box<tokio::time::Sleep>>,
}

impl HeaderTimeout {
    pub(super) fn new(unread: Arc<UnreadBytes>, timeouts: Timeouts) -> Self {
        Self::until(Instant::now() + timeouts.idle, unread, timeouts.request)
    }

    fn until(deadline: Instant, unread: Arc<UnreadBytes>, timeout: Duration) -> Self {
        Self {
            unread,
            timeout,
            has_started: false,
            sleep: Box::pin(tokio::time::sleep_until(deadline)),
        }
    }
}

impl Future for HeaderTimeout {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if !self.has_started && self.unread.is_received() {
            self.has_started = true;
            let deadline = Instant::now() + self.timeout;
            self.sleep.as_mut().reset(deadline);
        }
        self.sleep.as_mut().poll(context)
    }
}

impl Sleep for HeaderTimeout {}

/// The timer of a connection's HTTP/1 parser. The parser has only one timeout, from the end of the previous request to
/// the end of the headers. This timer shortens it once the first byte was received.
#[derive(Clone, Debug)]
pub(super) struct HeaderTimer {
    unread: Arc<UnreadBytes>,
    timeout: Duration,
}

impl HeaderTimer {
    pub(super) const fn new(unread: Arc<UnreadBytes>, timeouts: Timeouts) -> Self {
        Self { unread, timeout: timeouts.request }
    }
}

impl Timer for HeaderTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.sleep_until(self.now() + duration)
    }

    fn sleep_until(&self, deadline: std::time::Instant) -> Pin<Box<dyn Sleep>> {
        Box::pin(HeaderTimeout::until(deadline.into(), self.unread.clone(), self.timeout))
    }

    fn now(&self) -> std::time::Instant {
        Instant::now().into()
    }
}
