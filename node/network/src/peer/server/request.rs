//! One request on the peer port: checks whether the caller may use the route, reads the body, calls
//! the handler and sends its reply.

use kvs_client::ErrorCode;
use std::convert::Infallible;
use std::future::ready;

use bytes::Bytes;
use futures_util::Stream;
use futures_util::stream::{BoxStream, StreamExt as _};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::{Method, Request, Response, StatusCode, header};
use tokio_util::sync::CancellationToken;

use super::PeerServing;
use crate::peer::body::{self, BodyError};
use crate::peer::framing::{encode, encode_error};
use crate::peer::{Callers, ErrorReply, PeerCaller, PeerReply, PeerRole, PeerRoute, RefusalReason};

type Body = UnsyncBoxBody<Bytes, Infallible>;
type Messages = BoxStream<'static, Result<Bytes, ErrorReply>>;

/// What the requests of one connection share.
#[derive(Clone)]
pub(in crate::peer) struct RequestContext {
    serving: PeerServing,
    caller: PeerCaller,
    shutdown: CancellationToken,
    is_link: bool,
}

/// The transport refuses a request: the handler is not called.
struct Rejection {
    reason: RefusalReason,
    status: u16,
    text: String,
}

impl Rejection {
    fn new(reason: RefusalReason, status: u16, text: impl Into<String>) -> Self {
        Self { reason, status, text: text.into() }
    }

    fn too_large(route: PeerRoute) -> Self {
        let limit = route.request_limit();
        let text = format!("the body of {} is larger than {limit} bytes", route.name());
        Self::new(RefusalReason::TooLarge, 413, text)
    }
}

impl RequestContext {
    pub(in crate::peer) const fn new(
        serving: PeerServing,
        caller: PeerCaller,
        shutdown: CancellationToken,
    ) -> Self {
        Self { serving, caller, shutdown, is_link: false }
    }

    /// Serves only the routes of replication.
    pub(in crate::peer) fn over_link(self) -> Self {
        Self { is_link: true, ..self }
    }

    pub(in crate::peer) async fn respond(
        self,
        request: Request<Incoming>,
    ) -> Result<Response<Body>, Infallible> {
        Ok(match self.read(request).await {
            Ok((route, body)) => {
                self.serving.metrics.count_request_in(route);
                let reply = self.serving.handler.handle(self.caller.clone(), route, body).await;
                self.reply(route, reply)
            }
            Err(Rejection { reason, status, text }) => {
                self.serving.metrics.refuse(reason, self.caller.address, &text);
                self.error(None, &ErrorReply::new(status, reason.name(), text))
            }
        })
    }

    async fn read(&self, request: Request<Incoming>) -> Result<(PeerRoute, Bytes), Rejection> {
        let route = find_route(&request)?;
        if self.is_link && !route.crosses_links() {
            let text = format!("{} is not served over a link between sites", route.name());
            return Err(Rejection::new(RefusalReason::NotAllowed, 403, text));
        }
        check_caller(route, &self.caller)?;
        let body = self.read_body(route, request).await?;
        self.serving.metrics.received(route, body.len());
        Ok((route, body))
    }

    async fn read_body(
        &self,
        route: PeerRoute,
        request: Request<Incoming>,
    ) -> Result<Bytes, Rejection> {
        let limit = route.request_limit();
        if content_length(&request).is_some_and(|length| length > limit as u64) {
            return Err(Rejection::too_large(route));
        }
        let silence = self.serving.limits.body;
        body::read(request.into_body(), limit, silence).await.map_err(|error| match error {
            BodyError::TooLarge => Rejection::too_large(route),
            BodyError::BrokenOff(error) => {
                Rejection::new(RefusalReason::BrokenOff, 400, error.to_string())
            }
            BodyError::Silent => {
                let text =
                    format!("no part of the body of {} arrived for {silence:?}", route.name());
                Rejection::new(RefusalReason::SlowBody, 408, text)
            }
        })
    }

    /// A reply that the route does not allow becomes an error: the caller could not read it.
    fn reply(self, route: PeerRoute, reply: PeerReply) -> Response<Body> {
        match reply {
            PeerReply::Message(bytes)
                if !route.streams() && bytes.len() <= route.response_limit() =>
            {
                self.message(Some(route), StatusCode::OK, bytes)
            }
            PeerReply::Stream(messages) if route.streams() => self.stream(route, messages),
            PeerReply::Error(error) => {
                // 404 is an answer, such as that this node keeps no audit log.
                if (400..500).contains(&error.status) && error.status != 404 {
                    let detail = format_args!("{}: {}", route.name(), error.text);
                    self.serving.metrics.refuse(
                        RefusalReason::Declined,
                        self.caller.address,
                        detail,
                    );
                }
                self.error(Some(route), &error)
            }
            reply => self.error(Some(route), &not_allowed_reply(route, &reply)),
        }
    }

    fn error(&self, route: Option<PeerRoute>, error: &ErrorReply) -> Response<Body> {
        let status = StatusCode::from_u16(error.status).unwrap_or_default();
        let is_error = status.is_client_error() || status.is_server_error();
        let status = if is_error { status } else { StatusCode::INTERNAL_SERVER_ERROR };
        self.message(route, status, encode_error(error))
    }

    fn message(
        &self,
        route: Option<PeerRoute>,
        status: StatusCode,
        bytes: Bytes,
    ) -> Response<Body> {
        self.serving.metrics.sent(route, bytes.len());
        let mut response = Response::new(Full::new(bytes).boxed_unsync());
        *response.status_mut() = status;
        response
    }

    fn stream(self, route: PeerRoute, messages: Messages) -> Response<Body> {
        let metrics = self.serving.metrics.clone();
        let messages = until_error(route, messages).take_until(self.shutdown.cancelled_owned());
        let frames = messages.map(move |message| {
            let bytes = encode(&message);
            metrics.sent(Some(route), bytes.len());
            Ok(Frame::data(bytes))
        });
        Response::new(StreamBody::new(frames).boxed_unsync())
    }
}

/// The messages up to and including the first error. A message that is too large becomes one.
fn until_error(
    route: PeerRoute,
    messages: Messages,
) -> impl Stream<Item = Result<Bytes, ErrorReply>> + Send {
    let limit = route.response_limit();
    let checked = move |message: Result<Bytes, ErrorReply>| match message {
        Ok(bytes) if bytes.len() > limit => {
            Err(not_allowed_reply(route, &PeerReply::Message(bytes)))
        }
        message => message,
    };
    messages.map(checked).scan(false, |failed, message| {
        let failed_before = std::mem::replace(failed, message.is_err());
        ready((!failed_before).then_some(message))
    })
}

fn not_allowed_reply(route: PeerRoute, reply: &PeerReply) -> ErrorReply {
    let name = route.name();
    tracing::error!(route = name, ?reply, "a reply is not allowed on its route");
    ErrorReply::of(ErrorCode::Internal, format!("the reply is not allowed on the route {name}"))
}

fn check_caller(route: PeerRoute, caller: &PeerCaller) -> Result<(), Rejection> {
    let is_local = caller.address.ip().to_canonical().is_loopback();
    let allowed = match (route.callers(), &caller.role) {
        (Callers::ThisMachine, _) => is_local,
        (_, PeerRole::Anonymous) => {
            let text = format!("{} needs a certificate of this cluster", route.name());
            return Err(Rejection::new(RefusalReason::NoCertificate, 401, text));
        }
        (Callers::Nodes, role) => matches!(role, PeerRole::Node(_)),
        (Callers::Operator, role) => matches!(role, PeerRole::Operator(_)),
        (Callers::NodesAndOperator, _) => true,
    };
    let text = || format!("{} is not for {}", route.name(), caller.role);
    allowed.then_some(()).ok_or_else(|| Rejection::new(RefusalReason::NotAllowed, 403, text()))
}

fn find_route(request: &Request<Incoming>) -> Result<PeerRoute, Rejection> {
    let path = request.uri().path();
    let route = PeerRoute::at(path).filter(|_| request.method() == Method::POST);
    // The caller chose the path: only as much of it is logged as a route could be long.
    let shown = || path.chars().take(64).collect::<String>();
    let text = || format!("no route {} {}", request.method(), shown().escape_debug());
    route.ok_or_else(|| Rejection::new(RefusalReason::UnknownRoute, 404, text()))
}

fn content_length(request: &Request<Incoming>) -> Option<u64> {
    request.headers().get(header::CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use kvs_core::NodeId;

    use super::*;

    fn status(route: PeerRoute, role: PeerRole, address: &str) -> Option<u16> {
        let address: SocketAddr = address.parse().unwrap();
        let checked = check_caller(route, &PeerCaller { role, address });
        checked.err().map(|rejection| rejection.status)
    }

    #[test]
    fn every_route_accepts_the_callers_of_its_row() {
        for route in PeerRoute::all() {
            let node = || PeerRole::Node(NodeId::from_bytes([1; 16]));
            let operator = || PeerRole::Operator("one".into());
            for address in ["10.0.0.1:9", "127.0.0.1:9", "[::1]:9", "[::ffff:127.0.0.1]:9"] {
                let is_local = address != "10.0.0.1:9";
                let found = [node(), operator(), PeerRole::Anonymous]
                    .map(|role| status(route, role, address));
                let expected = match route.callers() {
                    Callers::Nodes => [None, Some(403), Some(401)],
                    Callers::NodesAndOperator => [None, None, Some(401)],
                    Callers::Operator => [Some(403), None, Some(401)],
                    Callers::ThisMachine if is_local => [None, None, None],
                    Callers::ThisMachine => [Some(403), Some(403), Some(403)],
                };
                assert_eq!(found, expected, "{} from {address}", route.name());
            }
        }
    }
}
