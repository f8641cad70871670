//! The requests of one connection.

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::body::Body;
use futures_util::FutureExt as _;
use futures_util::future::Either;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::{Method, Request, Response, Version};
use tower::Service as _;

use crate::http::server::cors;
use crate::http::server::socket::UnreadBytes;
use crate::http::{self, App, BodyUnread};
use crate::node::Node;
use crate::storage::caller::Certificate;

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

    /// Sets the client's certificate.
    pub(super) fn with_certificate(self, certificate: Option<Certificate>) -> Self {
        let Some(certificate) = certificate else { return self };
        Self::new(self.app.with_certificate(Some(certificate)), self.unread)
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
        let request = request.map(Body::new);
        let answering = match &self.with_cors {
            Some(router) => Either::Left(router.clone().call(request)),
            // On the heap: the future has some KiB, and is moved several times before it is polled.
            None => Either::Right(Box::pin(http::respond(self.app.clone(), request)).map(Ok)),
        };
        let answering = answering.map(move |answer| answer.map(|answer| marker.mark(answer)));
        if is_read {
            return Either::Left(answering);
        }
        Either::Right(RunToCompletion::new(self.node().clone(), answering))
    }
}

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
struct RunToCompletion<F: Future<Output: Send> + Send + 'static> {
    node: Arc<Node>,
    work: Option<Pin<Box<F>>>,
}

impl<F: Future<Output: Send> + Send + 'static> RunToCompletion<F> {
    fn new(node: Arc<Node>, work: F) -> Self {
        Self { node, work: Some(Box::pin(work)) }
    }
}

impl<F: Future<Output: Send> + Send + 'static> Future for RunToCompletion<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        // Taken out while it is polled, so that it is not polled again after a panic.
        let Some(mut work) = self.work.take() else { return Poll::Pending };
        let polled = work.as_mut().poll(context);
        if polled.is_pending() {
            self.work = Some(work);
        }
        polled
    }
}

impl<F: Future<Output: Send> + Send + 'static> Drop for RunToCompletion<F> {
    fn drop(&mut self) {
        if let Some(work) = self.work.take() {
            self.node.database().lifecycle().spawn(work);
        }
    }
}
