//! Client connections: their requests, timeouts and end.

mod closing_proxy;
mod on_wake;
mod preface;
mod requests;
mod takeover;
mod timeouts;

use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::TryFutureExt as _;
use futures_util::future::OptionFuture;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Version};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use kvs_config::Settings;
use kvs_storage::caller::Certificate;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::on_wake::OnWake;
use self::requests::Requests;
use self::takeover::Lent;
pub(super) use self::timeouts::Timeouts;
use self::timeouts::{HeaderTimeout, HeaderTimer};
use super::Tls;
use super::socket::Socket;
use super::tls::Acceptor;
use crate::http::App;
use crate::http::request::body::{CONNECTION_WINDOW, STREAM_WINDOW};
use kvs_system::listener::Tracked;

/// Bytes for the request line besides the headers: percent-encoded, a key has up to 3 KiB, and a cursor as much again.
const REQUEST_LINE: usize = 16 << 10;
/// How often idle HTTP/2 connections are checked, and how long a client has to respond.
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// The most requests that one HTTP/2 connection carries at once, including streams of changes.
const HTTP2_REQUESTS: u32 = 200;
/// The first byte of TLS, with which no request of HTTP begins (RFC 8446, 5.1).
const TLS_HANDSHAKE: u8 = 22;

/// All connections of a server.
pub(super) struct Connections {
    app: App,
    acceptor: Arc<Acceptor>,
    builder: Arc<Builder<Tracked>>,
    tasks: TaskTracker,
    /// Connections accept no further requests once this is cancelled.
    shutdown: CancellationToken,
    /// Connections are closed once this is cancelled.
    closed: CancellationToken,
    timeouts: Timeouts,
}

impl Connections {
    pub(super) fn new(app: App, tls: Tls, shutdown: &CancellationToken) -> Self {
        let tasks = TaskTracker::new();
        let closed = CancellationToken::new();
        let settings = app.settings();
        let executor = Tracked::new(tasks.clone(), closed.clone());
        let builder = Arc::new(builder(executor, settings));
        let timeouts = Timeouts::from(settings);
        let acceptor = Arc::new(Acceptor::new(tls, app.node().database().clone()));
        Self { app, acceptor, builder, tasks, shutdown: shutdown.clone(), closed, timeouts }
    }

    /// The tasks of all connections.
    pub(super) const fn tasks(&self) -> &TaskTracker {
        &self.tasks
    }

    pub(super) const fn timeouts(&self) -> Timeouts {
        self.timeouts
    }

    /// Closes all connections.
    pub(super) fn close(&self) {
        self.closed.cancel();
    }

    /// Serves a connection to the admin socket in a task of its own.
    pub(super) fn serve_admin(&self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let app = self.app.clone().for_admin_socket();
        let requests = Requests::for_admin_socket(app, Arc::default());
        self.spawn(serve(requests.socket(stream), self.connection(requests)));
    }

    /// Serves a connection from `address` in a task of its own.
    pub(super) fn serve(&self, stream: TcpStream, address: IpAddr) {
        let requests = Requests::new(self.app.clone().for_connection(address), Arc::default());
        self.spawn(serve_client(self.acceptor.clone(), stream, address, self.connection(requests)));
    }

    fn connection(&self, requests: Requests) -> Connection {
        // Child tokens avoid contention: a connection locks its token at each poll.
        let shutdown = self.shutdown.child_token();
        Connection { builder: self.builder.clone(), requests, shutdown, timeouts: self.timeouts }
    }

    fn spawn(&self, serving: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.closed.child_token().run_until_cancelled_owned(serving.boxed()));
    }
}

/// What the task of one connection needs besides its stream.
struct Connection {
    builder: Arc<Builder<Tracked>>,
    requests: Requests,
    shutdown: CancellationToken,
    timeouts: Timeouts,
}

fn builder(executor: Tracked, settings: &Settings) -> Builder<Tracked> {
    // The API checks `header_size` to the byte and returns a problem document. These limits are for larger headers,
    // which are refused before they are received.
    let max_size = settings.limits.header_size.as_len() + REQUEST_LINE;
    let mut builder = Builder::new(executor);
    builder
        .http1()
        // The timer of each connection shortens this once the first byte was received.
        .header_read_timeout(Duration::from(settings.idle_timeout))
        .max_buf_size(max_size);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(HTTP2_REQUESTS)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_INTERVAL)
        .max_header_list_size(u32::try_from(max_size).unwrap_or(u32::MAX));
    builder
}

/// Serves a connection to the client port, whose first byte tells whether it has TLS.
async fn serve_client(
    acceptor: Arc<Acceptor>,
    stream: TcpStream,
    address: IpAddr,
    mut connection: Connection,
) {
    let mut first = [0];
    let mut departure = connection.requests.node().database().admin().watch_departure();
    tokio::select! {
        biased;
        // Whatever has failed fails again in the first read.
        _received = stream.peek(&mut first) => {}
        () = connection.shutdown.cancelled() => return,
        _departs = departure.changed() => return,
        () = tokio::time::sleep(connection.timeouts.idle) => return,
    }
    if first == [TLS_HANDSHAKE] {
        // On the heap, so that plain connections do not have the memory for TLS.
        Box::pin(serve_tls(acceptor, stream, address, connection)).await;
    } else {
        connection.requests = connection.requests.without_tls(address);
        let refusal = OptionFuture::from(connection.requests.until_refused().map(OnWake::new));
        tokio::select! {
            biased;
            Some(()) = refusal => {}
            () = serve(connection.requests.socket(stream), connection) => {}
        }
    }
}

/// Serves a connection with TLS. Closes it if the handshake fails or takes too long.
async fn serve_tls(
    acceptor: Arc<Acceptor>,
    stream: TcpStream,
    address: IpAddr,
    mut connection: Connection,
) {
    let (tls, Ok(local)) = (&acceptor.tls, stream.local_addr()) else { return };
    // Subscribed before the handshake, so that no change is missed.
    let mut changes = tls.changes();
    let accepting =
        acceptor.at(local.ip()).accept(connection.requests.socket(stream)).into_fallible();
    let accepting = tokio::time::timeout(connection.timeouts.request, accepting);
    let stream = match accepting.await {
        Ok(Ok(stream)) => stream,
        Ok(Err((error, mut stream))) => {
            tls.refusals.log(&error, address);
            // The client may be sending its request, and a reset would discard the alert that tells it the reason.
            let _closed = connection.shutdown.run_until_cancelled(stream.shutdown()).await;
            return;
        }
        Err(_elapsed) => return,
    };
    let certificate = client_certificate(tls, &stream);
    let has_certificate = certificate.is_some();
    connection.requests = connection.requests.with_certificate(certificate);
    let shutdown = connection.shutdown.clone();
    let mut serving = pin!(serve(stream, connection));
    tokio::select! {
        () = serving.as_mut() => return,
        // The certificate may be revoked now, so its client has to connect again.
        Ok(()) = changes.changed(), if has_certificate => shutdown.cancel(),
    }
    serving.await;
}

fn client_certificate(tls: &Tls, stream: &TlsStream<Socket<TcpStream>>) -> Option<Certificate> {
    let (_, session) = stream.get_ref();
    Some(tls.map_certificate(session.peer_certificates()?.first()?))
}

async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    connection: Connection,
) {
    let (stream, returned) = Lent::new(stream);
    let (mut stream, body) = tokio::select! {
        biased;
        // On the heap, so that an endless response does not keep its memory.
        () = Box::pin(serve_requests(stream, connection)) => return,
        Ok(endless) = returned => endless,
    };
    // Errors of a connection only concern its client.
    let _ended = takeover::send(&mut stream, body).await;
}

async fn serve_requests(
    stream: Lent<impl AsyncRead + AsyncWrite + Unpin + Send + 'static>,
    Connection { builder, requests, shutdown, timeouts }: Connection,
) {
    let mut builder = Builder::clone(&builder);
    builder.http1().timer(HeaderTimer::new(requests.unread().clone(), timeouts));
    let timeout = HeaderTimeout::new(requests.unread().clone(), timeouts);
    let state = Arc::new(ConnectionState::default());
    let service_state = state.clone();
    let closing = requests.node().database().lifecycle().draining().child_token();
    let mut departure = requests.node().database().admin().watch_departure();
    let takeover = stream.takeover().clone();
    let service = service_fn(move |request: Request<Incoming>| {
        service_state.record(request.version());
        let takeover = (request.version() == Version::HTTP_11).then(|| takeover.clone());
        let will_close = closing_proxy::has_forwarded(request.headers());
        requests.handle(request).map_ok(move |mut response| {
            let Some(takeover) = takeover else { return response };
            if will_close {
                closing_proxy::announce_end(&mut response);
            }
            takeover.intercept(response)
        })
    });
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
    let no_request = pin!(first_request_timeout(&state, timeout));
    let end = OnWake::new(async {
        tokio::select! {
            () = wait_for_shutdown(&state, &closing, &shutdown) => {}
            // The node is leaving its cluster and refuses writes, so the client should connect to another node.
            _departs = departure.changed() => {}
        }
    });
    tokio::select! {
        // In this order: the timeout depends on what the connection has read.
        biased;
        // Errors of a connection only concern its client.
        _ended = OnWake::new(connection.as_mut()) => return,
        () = end => {}
        () = no_request => {}
    }
    connection.as_mut().graceful_shutdown();
    let _ended = connection.await;
}

/// What was received on a connection so far.
#[derive(Debug, Default)]
struct ConnectionState {
    has_request: AtomicBool,
    is_http2: AtomicBool,
}

impl ConnectionState {
    fn record(&self, version: Version) {
        self.has_request.store(true, Ordering::Relaxed);
        self.is_http2.store(version == Version::HTTP_2, Ordering::Relaxed);
    }
}

/// Waits until a connection should end because the node stops. HTTP/2 connections end as soon as the node is about to
/// stop, since their clients learn which requests were processed. HTTP/1 connections stay open until the node stops:
/// a request may be on its way, and its response then has `Connection: close`.
async fn wait_for_shutdown(
    state: &ConnectionState,
    closing: &CancellationToken,
    shutdown: &CancellationToken,
) {
    tokio::select! {
        () = shutdown.cancelled() => return,
        () = closing.cancelled() => {}
    }
    if !state.is_http2.load(Ordering::Relaxed) {
        shutdown.cancelled().await;
    }
}

/// Completes if the first request is not received in time. The library has such a timeout only for HTTP/1.
async fn first_request_timeout(state: &ConnectionState, timeout: HeaderTimeout) {
    timeout.await;
    if state.has_request.load(Ordering::Relaxed) {
        std::future::pending::<()>().await;
    }
}
