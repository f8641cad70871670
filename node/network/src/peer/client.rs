//! Connects to other nodes.

mod activity;
mod connection;

use std::collections::HashMap;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use http_body_util::Full;
use hyper::client::conn::http2::{Builder, Connection, SendRequest};
use hyper_util::rt::{TokioIo, TokioTimer};
use kvs_core::NodeId;
use kvs_core::causes::root_cause;
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, DnsName, ServerName};
use tokio::io::AsyncBufReadExt as _;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use webpki::KeyUsage;

pub use self::connection::{PeerConnection, PeerStream};

use kvs_system::listener::{Tracked, prepare};

pub(super) use self::activity::{Activity, Watched};
pub(super) use self::connection::Closing;
use super::tls::{CredentialsError, PeerName, anonymous_config, name_of, refuses_certificate};
use super::{
    CONNECTION_WINDOW, Credentials, PONG_TIMEOUT, PeerError, PeerLimits, PeerMetrics, STREAM_WINDOW,
};

type Body = Full<Bytes>;
type Stream = TlsStream<Watched<TcpStream>>;
type Io = TokioIo<Stream>;

#[derive(Clone, Debug)]
pub struct PeerClient {
    authentication: Authentication,
    pub(super) metrics: Arc<PeerMetrics>,
    pub(super) limits: PeerLimits,
    pub(super) tasks: TaskTracker,
    /// Drops all connections once it is cancelled.
    pub(super) shutdown: CancellationToken,
    /// For each node, notified when bytes arrive from it.
    arrivals: Arc<Mutex<HashMap<NodeId, Arc<Notify>>>>,
}

#[derive(Clone, Debug)]
enum Authentication {
    Certificate(Arc<Credentials>),
    Anonymous(Arc<ClientConfig>),
}

impl PeerClient {
    /// Its connections are tasks on `tasks` and end at `shutdown`.
    pub fn new(
        credentials: Arc<Credentials>,
        metrics: Arc<PeerMetrics>,
        limits: PeerLimits,
        tasks: TaskTracker,
        shutdown: CancellationToken,
    ) -> Self {
        let authentication = Authentication::Certificate(credentials);
        Self { authentication, metrics, limits, tasks, shutdown, arrivals: Arc::default() }
    }

    /// A client of a node that has no cluster file yet. It can only ask where one is, and only on the same
    /// machine: it cannot authenticate the server.
    pub fn anonymous(
        metrics: Arc<PeerMetrics>,
        limits: PeerLimits,
        tasks: TaskTracker,
        shutdown: CancellationToken,
    ) -> Result<Self, CredentialsError> {
        let authentication = Authentication::Anonymous(anonymous_config()?);
        Ok(Self { authentication, metrics, limits, tasks, shutdown, arrivals: Arc::default() })
    }

    /// Connects and authenticates both sides. Fails if another node than `expected` is at the
    /// address.
    pub async fn connect(
        &self,
        address: SocketAddr,
        expected: Option<NodeId>,
    ) -> Result<PeerConnection, PeerError> {
        let config = self.tls_config(address)?;
        let after = self.limits.connect;
        let stream = self.connect_tcp(address).await?;
        prepare(&stream, self.limits.ping * 2);
        let activity = Arc::new(Activity::new());
        let stream = Watched { stream, activity: activity.clone() };
        let failed = |error: io::Error| handshake_error(address, &error);
        let silent = |_elapsed| PeerError::TimedOut { what: "handshake", after };
        let stream = timeout(after, tls_handshake(config, stream)).await.map_err(silent)?;
        let mut stream = stream.map_err(failed)?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        let node = node_of(address, &chain, expected)?;
        timeout(after, first_bytes(&mut stream)).await.map_err(silent)?.map_err(failed)?;
        activity.announce_arrivals(self.arrivals_from(node));
        let closing = Closing::new(&self.shutdown);
        let (send, connection) = self
            .http2_handshake(stream, &closing)
            .await
            .map_err(|error| PeerError::NotANode { address, reason: error.to_string() })?;
        self.run(connection, chain, closing.clone(), activity.clone());
        Ok(PeerConnection::new(node, address, send, closing, activity, self))
    }

    pub(super) async fn connect_tcp(&self, address: SocketAddr) -> Result<TcpStream, PeerError> {
        let connected = timeout(self.limits.connect, TcpStream::connect(address)).await;
        let connected = connected.unwrap_or_else(|_elapsed| Err(io::ErrorKind::TimedOut.into()));
        connected.map_err(|source| PeerError::Unreachable { address, source })
    }

    /// Waits until bytes arrive on any connection of this client to a node.
    pub async fn next_arrival(&self, node: NodeId) {
        self.arrivals_from(node).notified().await;
    }

    fn arrivals_from(&self, node: NodeId) -> Arc<Notify> {
        let mut arrivals = self.arrivals.lock().unwrap_or_else(PoisonError::into_inner);
        arrivals.entry(node).or_default().clone()
    }

    fn tls_config(&self, address: SocketAddr) -> Result<Arc<ClientConfig>, PeerError> {
        match &self.authentication {
            Authentication::Certificate(credentials) => Ok(credentials.client_config()),
            Authentication::Anonymous(config) if address.ip().to_canonical().is_loopback() => {
                Ok(config.clone())
            }
            Authentication::Anonymous(_) => {
                let reason =
                    "without a cluster file, only nodes on this machine can be asked".to_owned();
                Err(PeerError::Outsider { address, reason })
            }
        }
    }

    async fn http2_handshake(
        &self,
        stream: Stream,
        closing: &Closing,
    ) -> hyper::Result<(SendRequest<Body>, Connection<Io, Body, Tracked>)> {
        let PeerLimits { ping, requests, .. } = self.limits;
        let executor = Tracked::new(self.tasks.clone(), closing.token().clone());
        Builder::new(executor)
            .timer(TokioTimer::new())
            .keep_alive_interval(ping)
            .keep_alive_timeout(PONG_TIMEOUT)
            .keep_alive_while_idle(true)
            .max_concurrent_streams(requests)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .handshake(TokioIo::new(stream))
            .await
    }

    /// Runs a connection until it ends, nothing arrives on it, all its handles are dropped, or the peer's
    /// certificate is no longer trusted.
    fn run(
        &self,
        connection: Connection<Io, Body, Tracked>,
        chain: Vec<CertificateDer<'static>>,
        closing: Closing,
        activity: Arc<Activity>,
    ) {
        let silence = self.limits.ping * 2;
        let open = self.metrics.open_connection_out();
        let authentication = self.authentication.clone();
        self.tasks.spawn(async move {
            let _open = open;
            let token = closing.token().clone();
            let untrusted = async {
                match &authentication {
                    Authentication::Certificate(credentials) => {
                        credentials.until_untrusted(&chain, KeyUsage::server_auth()).await;
                    }
                    Authentication::Anonymous(_) => pending().await,
                }
            };
            tokio::select! {
                ended = connection => closing.close(&match ended {
                    Ok(()) => "the peer closed it".to_owned(),
                    Err(error) => root_cause(&error),
                }),
                () = activity.until_silent(silence) => {
                    closing.close(&format!("timeout, since nothing arrived for {silence:?}"));
                }
                () = token.cancelled() => closing.close("it was closed here"),
                () = untrusted => closing.close("the peer's certificate is no longer trusted"),
            }
        });
    }
}

pub(super) async fn tls_handshake(
    config: Arc<ClientConfig>,
    stream: Watched<TcpStream>,
) -> io::Result<Stream> {
    // Certificates name nodes by id, not by host name. This one is not sent.
    let name = DnsName::try_from("peer.invalid").map_err(io::Error::other)?;
    TlsConnector::from(config).connect(ServerName::DnsName(name), stream).await
}

pub(super) fn node_of(
    address: SocketAddr,
    chain: &[CertificateDer<'_>],
    expected: Option<NodeId>,
) -> Result<NodeId, PeerError> {
    let found = chain.first().and_then(name_of);
    match (found, expected) {
        (Some(PeerName::Node(node)), None) => Ok(node),
        (Some(PeerName::Node(node)), Some(expected)) if node == expected => Ok(node),
        (Some(found), Some(expected)) => Err(PeerError::NotExpected { address, expected, found }),
        (_, _) => {
            let reason = "its certificate names no node".to_owned();
            Err(PeerError::NotANode { address, reason })
        }
    }
}

/// Waits for the first bytes from the server. In TLS 1.3, a client completes its handshake before
/// the server has checked the client's certificate; what follows, HTTP/2 settings or an alert, shows
/// whether it was accepted. This node must not send anything meanwhile: the system could then
/// discard the alert.
async fn first_bytes(stream: &mut Stream) -> io::Result<()> {
    if stream.fill_buf().await?.is_empty() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}

pub(super) fn handshake_error(address: SocketAddr, error: &io::Error) -> PeerError {
    use rustls::Error as Tls;
    let outsider = |reason: String| PeerError::Outsider { address, reason };
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Tls>()) {
        Some(Tls::InvalidCertificate(error)) => {
            outsider(format!("this node does not trust its certificate: {error}"))
        }
        Some(Tls::AlertReceived(alert)) if refuses_certificate(*alert) => {
            outsider(format!("it does not trust this node's certificate ({alert:?})"))
        }
        Some(other) => PeerError::NotANode { address, reason: other.to_string() },
        None if error.kind() == io::ErrorKind::UnexpectedEof => {
            PeerError::Closed("the peer closed it during the handshake".to_owned())
        }
        None => PeerError::Closed(error.to_string()),
    }
}
