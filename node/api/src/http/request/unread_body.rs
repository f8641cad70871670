//! Requests that are answered before their body was received.
//!
//! Many clients read a response only after they have sent the whole request. If the node closed the connection
//! or reset the stream at once, the response would be lost. So it keeps reading for a while and discards
//! the data (RFC 9112, 9.6; `lingering_close` in nginx).

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use http::header::{CONNECTION, EXPECT};
use http::request::Parts;
use http::{HeaderValue, Response, StatusCode, Version};
use http_body_util::BodyExt as _;
use kvs_runtime::node::Node;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// The most that is read before the response is sent, so that the connection can be reused.
const SHORT_BODY: u64 = 64 << 10;
/// How long to wait for such a short body.
const SHORT_BODY_TIMEOUT: Duration = Duration::from_secs(5);

/// An extension of responses that are sent before the body of their request was received: the connection
/// discards the rest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BodyUnread;

/// Decides what happens to the rest of a request's body.
pub(crate) struct UnreadBody {
    version: Version,
    /// The client sends the body only after `100 Continue`.
    expects_continue: bool,
}

impl UnreadBody {
    pub(crate) fn of(head: &Parts) -> Self {
        Self { version: head.version, expects_continue: head.headers.contains_key(EXPECT) }
    }

    /// Whether the rest belongs to an HTTP/2 stream, which can be discarded without delaying other requests.
    pub(crate) fn is_of_stream(&self, body: &Body) -> bool {
        self.version >= Version::HTTP_2 && !body.is_end_stream()
    }

    /// Reads the rest of a short body, so that the connection can be reused. Otherwise marks the response
    /// as the last one of its connection.
    pub(crate) async fn finish(&self, body: &mut Body, response: &mut Response<Body>) {
        if body.is_end_stream() {
            return;
        }
        let is_late = self.expects_continue || response.status() == StatusCode::REQUEST_TIMEOUT;
        let is_read =
            !is_late && timeout(SHORT_BODY_TIMEOUT, read_short(body)).await.unwrap_or(false);
        if !is_read {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            response.extensions_mut().insert(BodyUnread);
        }
    }
}

/// Reads up to [`SHORT_BODY`] bytes. Returns whether that was all.
async fn read_short(body: &mut Body) -> bool {
    let mut left = SHORT_BODY;
    while body.size_hint().lower() <= left {
        match body.frame().await {
            None => return true,
            Some(Err(_broken)) => return false,
            Some(Ok(frame)) => {
                let length = frame.data_ref().map_or(0, |data| data.len() as u64);
                let Some(rest) = left.checked_sub(length) else { return false };
                left = rest;
            }
        }
    }
    false
}

/// Limits on the data that is discarded after a response.
#[derive(Clone, Debug)]
pub(crate) struct Lingering {
    /// The longest time for one request.
    pub(crate) time: Duration,
    /// The longest pause of a client that is still sending.
    pub(crate) pause: Duration,
    /// The most bytes of one request.
    pub(crate) size: u64,
    /// A permit for each request at a time. Further ones are reset at once.
    pub(crate) permits: Arc<Semaphore>,
}

impl Default for Lingering {
    fn default() -> Self {
        Self {
            // The defaults of nginx: `lingering_time` and `lingering_timeout`.
            time: Duration::from_secs(30),
            pause: Duration::from_secs(5),
            size: 256 << 20,
            permits: Arc::new(Semaphore::new(256)),
        }
    }
}

impl Lingering {
    pub(crate) fn try_acquire(&self) -> Option<OwnedSemaphorePermit> {
        self.permits.clone().try_acquire_owned().ok()
    }

    /// Reads and discards data until it ends or a limit is reached.
    pub(crate) async fn discard<E>(
        self,
        chunks: impl Stream<Item = Result<Bytes, E>>,
        _permit: OwnedSemaphorePermit,
    ) {
        let mut chunks = pin!(chunks);
        let mut left = self.size;
        let discarding = async {
            while let Ok(Some(Ok(chunk))) = timeout(self.pause, chunks.next()).await {
                left = left.saturating_sub(chunk.len() as u64);
                if left == 0 {
                    return;
                }
            }
        };
        let _elapsed = timeout(self.time, discarding).await;
    }

    /// Discards the rest of a body while the response is sent.
    pub(crate) fn discard_in_background(&self, node: &Node, body: Body) {
        let Some(permit) = self.try_acquire() else { return };
        let discarding = self.clone().discard(body.into_data_stream(), permit);
        node.database().lifecycle().spawn_until_stop(discarding);
    }
}
