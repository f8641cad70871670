//! What handlers receive and return. The modules have what they share for parsing requests and writing responses.

pub(super) mod acks;
pub(super) mod condition;
pub(super) mod json_body;
pub(super) mod query;
pub(super) mod response;
pub(super) mod short_bytes;
pub(super) mod ttl;
pub(super) mod validators;
pub(super) mod value;

use std::fmt;
use std::net::SocketAddr;
use std::ops::Deref;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{HeaderMap, Response};

use self::query::Query;
use super::Problem;
use super::app::SharedState;
use crate::operations::Context;

/// The result of a handler.
pub type HandlerResult = Result<Response<Body>, Problem>;

/// An `async fn` that answers the requests of a route. Its parameters are a [`Call`] and the parameters
/// of the route's path.
pub trait Handler<PathParams>: Sync {
    /// Answers a request.
    fn call(&self, call: Call, params: PathParams) -> BoxFuture<'static, HandlerResult>;
}

impl<F, R> Handler<()> for F
where
    F: Fn(Call) -> R + Sync,
    R: Future<Output = HandlerResult> + Send + 'static,
{
    fn call(&self, call: Call, (): ()) -> BoxFuture<'static, HandlerResult> {
        Box::pin(self(call))
    }
}

impl<F, P, R> Handler<(P,)> for F
where
    F: Fn(Call, P) -> R + Sync,
    R: Future<Output = HandlerResult> + Send + 'static,
{
    fn call(&self, call: Call, (param,): (P,)) -> BoxFuture<'static, HandlerResult> {
        Box::pin(self(call, param))
    }
}

impl<F, P, Q, R> Handler<(P, Q)> for F
where
    F: Fn(Call, P, Q) -> R + Sync,
    R: Future<Output = HandlerResult> + Send + 'static,
{
    fn call(&self, call: Call, (first, second): (P, Q)) -> BoxFuture<'static, HandlerResult> {
        Box::pin(self(call, first, second))
    }
}

impl<PathParams> fmt::Debug for dyn Handler<PathParams> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handler")
    }
}

/// An authorized request. It dereferences to its context, which is all that operations get of it.
#[derive(Debug)]
pub struct Call {
    pub context: Context,
    pub query: Query,
    pub headers: HeaderMap,
    /// Empty if the route ignores bodies.
    pub body: Bytes,
    pub shared: Arc<SharedState>,
}

impl Deref for Call {
    type Target = Context;

    fn deref(&self) -> &Context {
        &self.context
    }
}

impl Call {
    /// The address that the server listens on.
    pub fn address(&self) -> SocketAddr {
        let settings = self.database().settings();
        let configured = SocketAddr::new(settings.bind_address, settings.port);
        self.shared.address.get().copied().unwrap_or(configured)
    }

    /// Gives up the body and its memory. Call it before a long wait, and before the response takes its own room.
    pub(crate) fn release_body(&mut self) {
        (self.body, self.context.body_room) = (Bytes::new(), None);
    }

    /// Whether the header `Accept` names a media type.
    pub fn accepts(&self, media_type: &str) -> Result<bool, Problem> {
        let accept = self.header("accept")?.unwrap_or_default();
        let mut named = accept.split(',').map(|range| range.split(';').next().unwrap_or_default());
        Ok(named.any(|named| named.trim().eq_ignore_ascii_case(media_type)))
    }

    /// The value of a header, which must be visible ASCII.
    pub fn header(&self, name: &'static str) -> Result<Option<&str>, Problem> {
        let value = self.headers.get(name);
        let text = value.map(|value| value.to_str().map_err(|_bytes| Problem::header(name)));
        text.transpose()
    }
}
