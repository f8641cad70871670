//! A running peer port for tests, clients with the credentials of choice, and a raw client that
//! ignores the limits of [`PeerClient`].

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, FutureExt as _};
use futures_util::{Stream, StreamExt as _};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::Frame;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use kvs_client::ClusterFile;
use kvs_core::NodeId;
use kvs_system::listener::Tracked;
use kvs_system::time::ManualClock;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::subscriber::DefaultGuard;

use crate::peer::tls::anonymous_config;
use crate::peer::{
    Credentials, ErrorReply, PeerCaller, PeerClient, PeerConnection, PeerError, PeerHandler,
    PeerLimits, PeerMetrics, PeerName, PeerReply, PeerRoute, PeerServer, PeerServing,
    RefusalReason, Trust,
};

/// After this time a test fails.
const DEADLINE: Duration = Duration::from_secs(30);

/// Bytes of a message of the endless stream.
pub(super) const MESSAGE: usize = 64 << 10;

/// Bytes of the reply to a fetch of `large`.
pub(super) const LARGE: usize = 768 << 10;

pub(super) fn node(number: u8) -> NodeId {
    NodeId::from_bytes([number; 16])
}

/// A cluster file whose ring has these secrets.
pub(super) fn cluster(secrets: &[u8]) -> ClusterFile {
    let (first, rest) = secrets.split_first().unwrap();
    let mut file = ClusterFile::new([1; 16], [*first; 32], [2; 32]);
    for secret in rest {
        file.add_secret([*secret; 32]).unwrap();
    }
    file
}

pub(super) fn credentials(name: PeerName, trust: &Trust) -> Arc<Credentials> {
    let clock = Arc::new(ManualClock::at(1_700_000_000_000));
    Arc::new(Credentials::new(name, trust, clock).unwrap())
}

/// The credentials of a node of the cluster with these secrets.
pub(super) fn node_credentials(number: u8, secrets: &[u8]) -> Arc<Credentials> {
    credentials(PeerName::Node(node(number)), &Trust::of_secrets(&cluster(secrets)))
}

/// The credentials of an operator of the cluster with these secrets.
pub(super) fn operator_credentials(name: &str, secrets: &[u8]) -> Arc<Credentials> {
    credentials(PeerName::Operator(name.into()), &Trust::of_secrets(&cluster(secrets)))
}

/// Replies with the length of the body; streams are endless and numbered.
#[derive(Debug, Default)]
pub(super) struct Probe {
    pub(super) calls: Mutex<Vec<(PeerCaller, PeerRoute, usize)>>,
    /// Messages produced for streams.
    pub(super) produced: Arc<AtomicU64>,
    /// Streams that were dropped.
    pub(super) dropped: Arc<AtomicU64>,
}

impl PeerHandler for Probe {
    fn handle(
        &self,
        caller: PeerCaller,
        route: PeerRoute,
        body: Bytes,
    ) -> BoxFuture<'_, PeerReply> {
        self.calls.lock().unwrap().push((caller, route, body.len()));
        let reply = match (route, &body[..]) {
            (PeerRoute::Join, _) => PeerReply::Error(ErrorReply::new(409, "other-cluster", "no")),
            (PeerRoute::Stream, b"three") => three_and_an_error(),
            (PeerRoute::Stream, b"large") => too_large(route),
            (PeerRoute::Fetch, b"large") => PeerReply::Message(vec![7; LARGE].into()),
            (route, _) if route.streams() => self.endless(),
            (_, body) => PeerReply::Message(body.len().to_string().into()),
        };
        std::future::ready(reply).boxed()
    }
}

impl Probe {
    fn endless(&self) -> PeerReply {
        let guard = CountDrop(self.dropped.clone());
        let produced = self.produced.clone();
        let messages = futures_util::stream::repeat_with(move || {
            let _keep = &guard;
            let number = produced.fetch_add(1, Ordering::SeqCst);
            let mut message = vec![0; MESSAGE];
            message[..8].copy_from_slice(&number.to_be_bytes());
            Ok(Bytes::from(message))
        });
        PeerReply::Stream(messages.boxed())
    }
}

fn three_and_an_error() -> PeerReply {
    let messages = [b"one".as_slice(), b"", b"three"].map(Bytes::from_static).map(Ok);
    let error = Err(ErrorReply::new(503, "rebuilding", "later"));
    let messages = messages.into_iter().chain([error, Ok(Bytes::from_static(b"never"))]);
    PeerReply::Stream(futures_util::stream::iter(messages).boxed())
}

fn too_large(route: PeerRoute) -> PeerReply {
    let message = |over: usize| Ok(vec![7; route.response_limit() + over].into());
    PeerReply::Stream(futures_util::stream::iter([message(0), message(1)]).boxed())
}

struct CountDrop(Arc<AtomicU64>);

impl Drop for CountDrop {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

/// A running peer port.
pub(super) struct Site {
    pub(super) address: SocketAddr,
    pub(super) credentials: Arc<Credentials>,
    pub(super) metrics: Arc<PeerMetrics>,
    pub(super) probe: Arc<Probe>,
    pub(super) shutdown: CancellationToken,
    pub(super) tasks: TaskTracker,
    log: Log,
    _logging: DefaultGuard,
}

impl Site {
    /// Node 1 of the cluster with these secrets.
    pub(super) fn start(secrets: &[u8]) -> Self {
        Self::with(node_credentials(1, secrets), PeerLimits::default())
    }

    pub(super) fn with(credentials: Arc<Credentials>, limits: PeerLimits) -> Self {
        let (log, logging) = Log::begin();
        let server = PeerServer::bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let (address, shutdown, tasks) =
            (server.local_addr(), CancellationToken::new(), TaskTracker::new());
        let (metrics, probe): (Arc<PeerMetrics>, Arc<Probe>) = Default::default();
        let serving = PeerServing {
            credentials: credentials.clone(),
            handler: probe.clone(),
            metrics: metrics.clone(),
            limits,
        };
        tasks.spawn(server.serve(serving, shutdown.clone()));
        Self { address, credentials, metrics, probe, shutdown, tasks, log, _logging: logging }
    }

    /// A client with these credentials, whose tasks end with the site.
    pub(super) fn client(&self, credentials: Arc<Credentials>) -> PeerClient {
        let (metrics, limits) = (Arc::default(), PeerLimits::default());
        PeerClient::new(credentials, metrics, limits, self.tasks.clone(), self.shutdown.clone())
    }

    pub(super) fn anonymous(&self) -> PeerClient {
        let (metrics, limits) = (Arc::default(), PeerLimits::default());
        PeerClient::anonymous(metrics, limits, self.tasks.clone(), self.shutdown.clone()).unwrap()
    }

    /// A connection of node 2, which has the same secrets.
    pub(super) async fn connect(&self, secrets: &[u8]) -> PeerConnection {
        let client = self.client(node_credentials(2, secrets));
        client.connect(self.address, Some(node(1))).await.unwrap()
    }

    /// Asserts that requests of a node of the cluster still succeed.
    pub(super) async fn still_replies(&self, secrets: &[u8]) {
        let connection = self.connect(secrets).await;
        assert_eq!(connection.request(PeerRoute::Hello, "hello".into()).await.unwrap(), "5");
    }

    /// Waits until callers were refused for this reason so many times, and for no other reason, and
    /// asserts that the log has the reason and the address.
    pub(super) async fn wait_for_refusals(&self, reason: RefusalReason, times: u64) {
        until(reason.name(), || self.metrics.refusals(reason) >= times).await;
        for other in RefusalReason::ALL {
            let expected = if other == reason { times } else { 0 };
            assert_eq!(self.metrics.refusals(other), expected, "{}", other.name());
        }
        let log = self.log.text();
        let line = log.lines().find(|line| line.contains(&format!("reason=\"{}\"", reason.name())));
        let is_logged = line.is_some_and(|line| line.contains("address=127.0.0.1:"));
        // A caller that disconnects is an ordinary event.
        assert_eq!(is_logged, reason != RefusalReason::BrokenOff, "{log}");
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

/// What is logged in this thread.
#[derive(Clone, Debug, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Log {
    fn begin() -> (Self, DefaultGuard) {
        let log = Self::default();
        let writer = log.clone();
        let subscriber =
            tracing_subscriber::fmt().with_ansi(false).with_writer(move || writer.clone()).finish();
        (log, tracing::subscriber::set_default(subscriber))
    }

    fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let waiting = async {
        while !condition() {
            tokio::task::yield_now().await;
        }
    };
    let waited = tokio::time::timeout(DEADLINE, waiting).await;
    assert!(waited.is_ok(), "waited in vain until {what}");
}

/// Moves the clock forward. A limit can then be so long that it never passes by chance.
pub(super) async fn skip(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

pub(super) async fn within_deadline<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(DEADLINE, future).await.unwrap()
}

/// The status and code of the error that a peer replied.
pub(super) fn error_reply<T: std::fmt::Debug>(result: Result<T, PeerError>) -> (u16, String) {
    match result {
        Err(PeerError::Refused(error)) => (error.status, error.code),
        other => panic!("{other:?}"),
    }
}

/// Sends these bytes and reads until the server closes the connection.
pub(super) async fn send(address: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let mut received = Vec::new();
    within_deadline(async {
        // The server may close the connection before it has read everything.
        let _ = stream.write_all(bytes).await;
        let _ = stream.read_to_end(&mut received).await;
    })
    .await;
    received
}

/// Uses these credentials and accepts any certificate of the server.
pub(super) fn trusting_config(credentials: &Credentials) -> ClientConfig {
    let mut config = ClientConfig::clone(&anonymous_config().unwrap());
    config.client_auth_cert_resolver =
        credentials.client_config().client_auth_cert_resolver.clone();
    config
}

pub(super) async fn tls(
    address: SocketAddr,
    config: ClientConfig,
) -> io::Result<TlsStream<TcpStream>> {
    let stream = TcpStream::connect(address).await?;
    let name = ServerName::try_from("peer.invalid").unwrap();
    within_deadline(TlsConnector::from(Arc::new(config)).connect(name, stream)).await
}

type Body = UnsyncBoxBody<Bytes, Infallible>;

/// A connection without the limits of [`PeerClient`].
pub(super) struct RawClient(SendRequest<Body>);

impl RawClient {
    pub(super) async fn connect(site: &Site, credentials: &Credentials) -> Self {
        let stream = tls(site.address, trusting_config(credentials)).await.unwrap();
        let executor = Tracked::new(site.tasks.clone(), site.shutdown.clone());
        let builder = Builder::new(executor);
        let (send, connection) = builder.handshake(TokioIo::new(stream)).await.unwrap();
        site.tasks.spawn(site.shutdown.clone().run_until_cancelled_owned(connection));
        Self(send)
    }

    /// Returns the status and body of the response.
    pub(super) async fn send(&mut self, method: Method, path: &str, body: Body) -> (u16, String) {
        let request = Request::builder().method(method).uri(format!("https://peer{path}"));
        let response = self.0.send_request(request.body(body).unwrap());
        let response = within_deadline(response).await.unwrap();
        let status = response.status().as_u16();
        let body = within_deadline(response.into_body().collect()).await.unwrap().to_bytes();
        (status, String::from_utf8_lossy(&body).into_owned())
    }
}

/// A body with a `Content-Length`.
pub(super) fn sized_body(length: usize) -> Body {
    Full::new(Bytes::from(vec![0xff; length])).boxed_unsync()
}

/// A body without a `Content-Length`.
pub(super) fn streamed_body(pieces: impl Stream<Item = Bytes> + Send + 'static) -> Body {
    StreamBody::new(pieces.map(|piece| Ok(Frame::data(piece)))).boxed_unsync()
}

/// A `ClientHello` of TLS 1.2, without the extension for later versions.
pub(super) fn tls12_hello() -> Vec<u8> {
    let mut hello = vec![0x03, 0x03];
    hello.extend([0x5a; 32]);
    hello.push(0);
    hello.extend([0x00, 0x04, 0xc0, 0x2b, 0xc0, 0x2f]);
    hello.extend([0x01, 0x00]);
    let groups = [0x00, 0x0a, 0x00, 0x04, 0x00, 0x02, 0x00, 0x17];
    let points = [0x00, 0x0b, 0x00, 0x02, 0x01, 0x00];
    let signatures = [0x00, 0x0d, 0x00, 0x04, 0x00, 0x02, 0x04, 0x03];
    let extensions = [groups.as_slice(), &points, &signatures].concat();
    hello.extend(u16::try_from(extensions.len()).unwrap().to_be_bytes());
    hello.extend(extensions);
    let length = u16::try_from(hello.len()).unwrap();
    let handshake = [&[0x01, 0x00][..], &length.to_be_bytes(), &hello].concat();
    let length = u16::try_from(handshake.len()).unwrap();
    [&[0x16, 0x03, 0x01][..], &length.to_be_bytes(), &handshake].concat()
}
