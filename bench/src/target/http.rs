//! A persistent HTTP/1.1 connection.
//!
//! All servers with HTTP are measured through this client. The task that waits for the response also
//! polls the connection. Without a second task and wake-ups between tasks, the client uses little of
//! the machine that it shares with the server.

use std::{
    fmt::Debug,
    future::poll_fn,
    net::SocketAddr,
    pin::{Pin, pin},
    task::{Context, Poll},
};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{
    Method, Request, StatusCode,
    client::conn::http1::{self, Connection, SendRequest},
    header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderName, HeaderValue},
};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};

use super::{Endpoint, Protocol, TargetError};
use crate::tls;

/// Header with which nodes of KVS know what a client has written and read.
pub const KVS_SESSION: HeaderName = HeaderName::from_static("kvs-session");

/// Maximum length of a response body in errors.
const MAX_ERROR_BODY: usize = 300;

type Driver = Pin<Box<Connection<TokioIo<Box<dyn Stream>>, Full<Bytes>>>>;

/// A TCP connection, with or without TLS.
trait Stream: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin> Stream for T {}

/// A connection to an HTTP server.
#[derive(Debug)]
pub struct HttpConnection {
    sender: SendRequest<Full<Bytes>>,
    driver: Driver,
    host: HeaderValue,
    content_type: HeaderValue,
    authorization: Option<HeaderValue>,
    session: Option<HeaderValue>,
}

/// Status, headers and body of a response.
pub(super) type Response = hyper::Response<Bytes>;

impl HttpConnection {
    /// Connects without TLS and without a token.
    pub async fn connect(address: SocketAddr) -> Result<Self, TargetError> {
        Self::open(address, false).await
    }

    /// Connects with the token of the endpoint, and with TLS if its protocol has it.
    pub async fn to(endpoint: Endpoint) -> Result<Self, TargetError> {
        let mut connection =
            Self::open(endpoint.address, endpoint.protocol == Protocol::KvsTls).await?;
        connection.set_token(endpoint.token);
        Ok(connection)
    }

    async fn open(address: SocketAddr, with_tls: bool) -> Result<Self, TargetError> {
        let stream = dial(address, with_tls).await;
        let stream = stream.map_err(|source| TargetError::Connect { address, source })?;
        let (sender, driver) = http1::handshake(TokioIo::new(stream)).await?;
        let host = HeaderValue::try_from(address.to_string()).expect("an address is printable");
        let (driver, content_type) =
            (Box::pin(driver), HeaderValue::from_static("application/json"));
        Ok(Self { sender, driver, host, content_type, authorization: None, session: None })
    }

    /// Sends this token with every request from now on.
    pub fn set_token(&mut self, token: Option<&str>) {
        let header = |token| HeaderValue::try_from(format!("Bearer {token}"));
        self.authorization = token.map(|token| header(token).expect("a token is printable"));
    }

    /// Sends this type instead of JSON with every request from now on.
    pub fn set_content_type(&mut self, content_type: &'static str) {
        self.content_type = HeaderValue::from_static(content_type);
    }

    /// Sends this `Kvs-Session` with every request from now on.
    pub fn set_session(&mut self, session: HeaderValue) {
        self.session = Some(session);
    }

    /// Sends a request and returns the response, whatever its status.
    pub async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Response, TargetError> {
        let request = self.request(method, path, body);
        let Self { sender, driver, .. } = self;
        let exchange = async {
            sender.ready().await?;
            let (head, body) = sender.send_request(request).await?.into_parts();
            Ok(Response::from_parts(head, body.collect().await?.to_bytes()))
        };
        drive(exchange, driver).await
    }

    /// Sends a request and returns the body of the response; fails if the status is an error.
    pub async fn succeed(
        &mut self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Bytes, TargetError> {
        let response = self.send(method, path, body).await?;
        if response.status().is_success() {
            return Ok(response.into_body());
        }
        Err(refused(response.status(), response.body()))
    }

    fn request(&self, method: Method, path: &str, body: Bytes) -> Request<Full<Bytes>> {
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = method;
        *request.uri_mut() = path.parse().expect("keys of a workload need no escaping");
        let headers = request.headers_mut();
        headers.insert(HOST, self.host.clone());
        headers.insert(CONTENT_TYPE, self.content_type.clone());
        if let Some(authorization) = &self.authorization {
            headers.insert(AUTHORIZATION, authorization.clone());
        }
        if let Some(session) = &self.session {
            headers.insert(KVS_SESSION, session.clone());
        }
        request
    }
}

/// Connects with `TCP_NODELAY`, like all clients here.
async fn dial(address: SocketAddr, with_tls: bool) -> std::io::Result<Box<dyn Stream>> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    // Without a box, the state of the handshake would enlarge the future of every caller.
    Ok(if with_tls { Box::new(Box::pin(tls::handshake(stream)).await?) } else { Box::new(stream) })
}

/// The error for a response with this status.
pub fn refused(status: StatusCode, body: &[u8]) -> TargetError {
    let start = &body[..body.len().min(MAX_ERROR_BODY)];
    TargetError::Status { status, body: String::from_utf8_lossy(start).into_owned() }
}

/// Waits for `exchange` while polling the connection.
async fn drive(
    exchange: impl Future<Output = Result<Response, TargetError>>,
    driver: &mut Driver,
) -> Result<Response, TargetError> {
    let mut exchange = pin!(exchange);
    poll_fn(|context| {
        if let Poll::Ready(response) = exchange.as_mut().poll(context) {
            return Poll::Ready(response);
        }
        let ended = advance(driver, context);
        match (exchange.as_mut().poll(context), ended) {
            (Poll::Pending, Some(error)) => Poll::Ready(Err(error)),
            (state, _) => state,
        }
    })
    .await
}

/// Polls the connection; returns an error if it has ended.
fn advance(driver: &mut Driver, context: &mut Context<'_>) -> Option<TargetError> {
    match driver.as_mut().poll(context) {
        Poll::Pending => None,
        Poll::Ready(Ok(())) => Some(TargetError::Closed),
        Poll::Ready(Err(error)) => Some(error.into()),
    }
}
