//! The requests of one connection.

use std::convert::Infallible;
use std::future::Future;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::body::{Body, HttpBody as _};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Either};
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::{Method, Request, Response, Version};
use kvs_runtime::node::Node;
use kvs_storage::caller::Certificate;
use tower::Service as _;

use crate::http::server::cors;
use crate::http::server::socket::{Socket, UnreadBytes};
use crate::http::{self, App, BodyUnread};

/// Passes the requests of a connection to the API.
pub(super) struct Requests {
    app: App,
    /// The API with CORS, if any origin is allowed.
    with_cors: Option<Router>,
    unread: Arc<UnreadBytes>,
}

impl Requests {
    pub(super) fn new(app: App, unread: Arc<UnreadBytes>) -> Self {
        let cors = cors::layer(&app.settings().cors_allowed_origins);
        let with_cors = cors.map(|cors| http::router(app.clone()).layer(cors));
        Self { app, with_cors, unread }
    }

    /// Requests on the admin socket, which browsers cannot reach.
    pub(super) fn for_admin_socket(app: App, unread: Arc<UnreadBytes>) -> Self {
        Self { app, with_cors: None, unread }
    }

    pub(super) const fn node(&self) -> &Arc<Node> {
        self.app.node()
    }

    pub(super) const fn unread(&self) -> &Arc<UnreadBytes> {
        &self.unread
    }

    /// Wraps the stream on which these requests arrive.
    pub(super) fn socket<S>(&self, stream: S) -> Socket<S> {
        Socket::new(stream, self.unread.clone(), self.app.lingering().clone())
    }

    /// Sets the client's certificate.
    pub(super) fn with_certificate(self, certificate: Option<Certificate>) -> Self {
        let Some(certificate) = certificate else { return self };
        Self::new(self.app.with_certificate(Some(certificate)), self.unread)
    }

    /// Notes that the connection has no TLS, which matters only if it comes from another machine.
    pub(super) fn without_tls(self, client: IpAddr) -> Self {
        if client.to_canonical().is_loopback() {
            return self;
        }
        Self::new(self.app.in_plain_http_from(client), self.unread)
    }

    /// Returns once the connection has to be closed because it has no TLS. It is `None` if that cannot happen.
    pub(super) fn until_refused(&self) -> Option<impl Future<Output = ()> + Send + use<>> {
        let (connection, node) = (self.app.plain.clone()?, self.node().clone());
        Some(async move { node.plain_http.until_refused(&connection).await })
    }

    /// Handles a request. Writes are completed even if the client disconnects, in which case the connection drops the
    /// returned future, possibly before its first poll.
    pub(super) fn handle(
        &self,
        request: Request<Incoming>,
    ) -> impl Future<Output = Result<Response<Body>, Infallible>> + Send + use<> {
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS);
        self.unread.clear();
        let (node, unread) = (self.node().clone(), self.unread.clone());
        let marker = ResponseMarker { node, version: request.version(), unread };
        // An empty body takes no allocation.
        let request =
            request.map(|body| if body.is_end_stream() { Body::empty() } else { Body::new(body) });
        // On the heap: the future has some KiB, and is moved several times before it is polled.
        let work: Answering = match &self.with_cors {
            Some(router) => Box::pin(router.clone().call(request).map(|Ok(answer)| answer)),
            None => Box::pin(http::respond(self.app.clone(), request)),
        };
        let answering = if is_read {
            Either::Left(work)
        } else {
            Either::Right(RunToCompletion { node: self.node().clone(), work: Some(work) })
        };
        answering.map(move |answer| Ok(marker.mark(answer)))
    }
}

type Answering = BoxFuture<'static, Response<Body>>;

/// Tells HTTP/1 clients to close their connection if the node is stopping or draining.
struct ResponseMarker {
    node: Arc<Node>,
    version: Version,
    unread: Arc<UnreadBytes>,
}

impl ResponseMarker {
    fn mark(&self, mut answer: Response<Body>) -> Response<Body> {
        self.unread.clear();
        if answer.extensions().get::<BodyUnread>().is_some() {
            self.unread.refuse();
        }
        if self.version < Version::HTTP_2 && self.node.database().is_draining() {
            answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        answer
    }
}

/// A future that always runs to its end: if it is dropped, it continues in a task of its own. Few futures are dropped,
/// so this costs less than a task for each request.
struct RunToCompletion {
    node: Arc<Node>,
    work: Option<Answering>,
}

impl Future for RunToCompletion {
    type Output = Response<Body>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        // Taken out while it is polled, so that it is not polled again after a panic.
        let Some(mut work) = self.work.take() else { return Poll::Pending };
        let polled = work.as_mut().poll(context);
        if polled.is_pending() {
            self.work = Some(work);
        }
        polled
    }
}

impl Drop for RunToCompletion {
    fn drop(&mut self) {
        if let Some(work) = self.work.take() {
            self.node.database().lifecycle().spawn(work);
        }
    }
}
