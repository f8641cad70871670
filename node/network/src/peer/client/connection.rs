//! A connection to a node: requests on it, and streams of messages.

use std::error::Error;
use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::Stream;
use http_body_util::Full;
use hyper::body::{Body as _, Incoming};
use hyper::client::conn::http2::SendRequest;
use hyper::{Method, Request, Response, StatusCode, header};
use kvs_core::NodeId;
use kvs_core::causes::root_cause;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::PeerClient;
use super::activity::Activity;
use crate::peer::body::{self, BodyError};
use crate::peer::framing::{MAX_ERROR, decode, decode_error};
use crate::peer::{PeerError, PeerMetrics, PeerRoute, sending_time};

/// Clones share one connection. It closes when the last clone and the last stream are dropped.
#[derive(Clone, Debug)]
pub struct PeerConnection {
    node: NodeId,
    address: SocketAddr,
    shared: Arc<Shared>,
    metrics: Arc<PeerMetrics>,
    reply_timeout: Duration,
}

/// Closes a connection, and keeps the reason.
#[derive(Clone, Debug)]
pub(in crate::peer) struct Closing {
    token: CancellationToken,
    reason: Arc<OnceLock<String>>,
}

impl Closing {
    pub(in crate::peer) fn new(shutdown: &CancellationToken) -> Self {
        Self { token: shutdown.child_token(), reason: Arc::default() }
    }

    pub(in crate::peer) const fn token(&self) -> &CancellationToken {
        &self.token
    }

    pub(in crate::peer) fn reason(&self) -> Option<String> {
        self.reason.get().cloned()
    }

    /// Only the first reason is kept.
    pub(in crate::peer) fn close(&self, reason: &str) {
        let _already_closed = self.reason.set(reason.to_owned());
        self.token.cancel();
    }
}

/// Keeps a connection open: hyper closes it once its `SendRequest` is dropped.
#[derive(Debug)]
struct Shared {
    send: SendRequest<Full<Bytes>>,
    closing: Closing,
    activity: Arc<Activity>,
    _guard: DropGuard,
}

impl Shared {
    fn closed_error(&self, error: &(dyn Error + 'static)) -> PeerError {
        PeerError::Closed(self.closing.reason().unwrap_or_else(|| root_cause(error)))
    }
}

impl PeerConnection {
    pub(in crate::peer) fn new(
        node: NodeId,
        address: SocketAddr,
        send: SendRequest<Full<Bytes>>,
        closing: Closing,
        activity: Arc<Activity>,
        client: &PeerClient,
    ) -> Self {
        let guard = closing.token.clone().drop_guard();
        let shared = Arc::new(Shared { send, closing, activity, _guard: guard });
        let metrics = client.metrics.clone();
        let reply_timeout = client.limits.reply;
        Self { node, address, shared, metrics, reply_timeout }
    }

    /// The node at the other end, as its certificate proves.
    pub const fn node(&self) -> NodeId {
        self.node
    }

    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Whether both are clones of one connection.
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }

    pub fn is_closed(&self) -> bool {
        self.shared.closing.token.is_cancelled()
    }

    /// Waits until the connection closes, and does not keep it open.
    pub fn closed(&self) -> impl Future<Output = ()> + Send + use<> {
        self.shared.closing.token.clone().cancelled_owned()
    }

    /// Closes the connection, with all requests and streams on it.
    pub fn close(&self) {
        self.shared.closing.close("it was closed here");
    }

    /// Sends a request that has a single reply.
    pub async fn request(&self, route: PeerRoute, body: Bytes) -> Result<Bytes, PeerError> {
        debug_assert!(!route.streams(), "{} returns a stream", route.name());
        let response = self.send(route, body).await?;
        self.read_body(route, response, route.response_limit()).await
    }

    /// Sends a request whose reply is a stream of messages. Its receiver sets the pace.
    pub async fn stream(&self, route: PeerRoute, body: Bytes) -> Result<PeerStream, PeerError> {
        debug_assert!(route.streams(), "{} returns one message", route.name());
        let response = self.send(route, body).await?;
        Ok(PeerStream {
            body: response.into_body(),
            buffer: BytesMut::new(),
            route,
            metrics: self.metrics.clone(),
            connection: self.shared.clone(),
            ended: false,
        })
    }

    async fn send(&self, route: PeerRoute, body: Bytes) -> Result<Response<Incoming>, PeerError> {
        let limit = route.request_limit();
        if body.len() > limit {
            return Err(PeerError::TooLarge { what: "the request", limit });
        }
        self.metrics.count_request_out(route);
        self.metrics.sent(Some(route), body.len());
        let after = self.reply_timeout + sending_time(body.len());
        let _unanswered = self.shared.activity.note_request(body.len());
        let request = Request::builder()
            .method(Method::POST)
            .uri(format!("https://{}{}", self.address, route.path()))
            .header(header::CONTENT_LENGTH, body.len())
            .body(Full::new(body))
            .map_err(|error| PeerError::Malformed(error.to_string()))?;
        let mut send = self.shared.send.clone();
        let response = timeout(after, send.send_request(request)).await;
        let response = response.map_err(|_elapsed| PeerError::TimedOut { what: "reply", after })?;
        let response = response.map_err(|error| self.shared.closed_error(&error))?;
        match response.status() {
            StatusCode::OK => Ok(response),
            status => {
                let body = self.read_body(route, response, MAX_ERROR).await?;
                Err(decode_error(status.as_u16(), &body))
            }
        }
    }

    async fn read_body(
        &self,
        route: PeerRoute,
        response: Response<Incoming>,
        limit: usize,
    ) -> Result<Bytes, PeerError> {
        let after = self.reply_timeout;
        let read = body::read(response.into_body(), limit, after).await;
        let bytes = read.map_err(|error| match error {
            BodyError::TooLarge => PeerError::TooLarge { what: "the reply", limit },
            BodyError::Silent => PeerError::TimedOut { what: "further part of the reply", after },
            BodyError::BrokenOff(error) => self.shared.closed_error(&error),
        })?;
        self.metrics.received(route, bytes.len());
        Ok(bytes)
    }
}

/// Messages from a node, each as it was sent. An error ends the stream; without one, the other side
/// ended it. Dropping it ends it there too.
pub struct PeerStream {
    body: Incoming,
    buffer: BytesMut,
    route: PeerRoute,
    metrics: Arc<PeerMetrics>,
    connection: Arc<Shared>,
    ended: bool,
}

impl PeerStream {
    /// Whether a part of the next message has arrived.
    pub fn is_within_message(&self) -> bool {
        !self.buffer.is_empty()
    }

    fn poll_message(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, PeerError>>> {
        loop {
            let message = decode(&mut self.buffer, self.route.response_limit()).transpose();
            if let Some(message) = message {
                return Poll::Ready(Some(message));
            }
            match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) => {
                    let data = frame.into_data().unwrap_or_default();
                    self.metrics.received(self.route, data.len());
                    self.buffer.extend_from_slice(&data);
                }
                Some(Err(error)) => {
                    return Poll::Ready(Some(Err(self.connection.closed_error(&error))));
                }
                None if self.buffer.is_empty() => return Poll::Ready(None),
                None => {
                    let reason = "a stream ended within a message".to_owned();
                    return Poll::Ready(Some(Err(PeerError::Malformed(reason))));
                }
            }
        }
    }
}

impl Stream for PeerStream {
    type Item = Result<Bytes, PeerError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.ended {
            return Poll::Ready(None);
        }
        let next = ready!(self.poll_message(context));
        self.ended = !matches!(next, Some(Ok(_)));
        Poll::Ready(next)
    }
}

impl fmt::Debug for PeerStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerStream").field("ended", &self.ended).finish_non_exhaustive()
    }
}
