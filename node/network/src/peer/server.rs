//! The server of the peer port: accepts connections, authenticates them, and shuts down gracefully.

mod request;

use std::collections::HashMap;
use std::future::pending;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};

use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use kvs_system::listener::{BindError, Tracked, accept_until, listen, prepare};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use webpki::KeyUsage;

pub(super) use self::request::RequestContext;
use super::tls::{name_of, refuses_certificate};
use super::{
    CONNECTION_WINDOW, Credentials, PONG_TIMEOUT, PeerCaller, PeerHandler, PeerLimits, PeerMetrics,
    PeerRole, RefusalReason, STREAM_WINDOW,
};

/// Bytes that a stream may buffer for a slow receiver.
const SEND_BUFFER: usize = 256 << 10;

#[derive(Clone)]
pub struct PeerServing {
    pub credentials: Arc<Credentials>,
    pub handler: Arc<dyn PeerHandler>,
    pub metrics: Arc<PeerMetrics>,
    pub limits: PeerLimits,
}

impl std::fmt::Debug for PeerServing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PeerServing")
            .field("credentials", &self.credentials)
            .field("limits", &self.limits)
            .finish_non_exhaustive()
    }
}

/// A bound socket that is not served yet.
#[derive(Debug)]
pub struct PeerServer {
    listener: TcpListener,
    address: SocketAddr,
}

impl PeerServer {
    /// Call within a Tokio runtime.
    pub fn bind(wanted: SocketAddr) -> Result<Self, BindError> {
        let failed = |error| BindError::new(wanted, "peer_port", error);
        let listener = listen(wanted).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self { listener, address })
    }

    /// With the port that the system chose, if port 0 was wanted.
    pub const fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Serves peers until `shutdown`. Then streams end, requests in flight are completed, and
    /// connections that are still open after [`PeerLimits::shutdown`] are dropped.
    pub async fn serve(self, serving: PeerServing, shutdown: CancellationToken) {
        let limits = serving.limits;
        let tasks = TaskTracker::new();
        let abort = CancellationToken::new();
        let builder = http2_builder(Tracked::new(tasks.clone(), abort.clone()), &limits);
        let admission = Admission::new(&limits);
        let connections =
            Arc::new(Connections { serving, builder, admission, shutdown: shutdown.clone() });
        let accept = |stream: TcpStream, peer: SocketAddr| {
            prepare(&stream, limits.ping * 2);
            match connections.admission.admit(peer.ip().to_canonical()) {
                Ok(permits) => {
                    let serving = connections.clone().run(stream, peer, permits);
                    tasks.spawn(abort.clone().run_until_cancelled_owned(serving));
                }
                Err(reason) => {
                    connections.serving.metrics.refuse(reason, peer, "too many connections");
                }
            }
        };
        accept_until(self.listener, accept, &shutdown).await;
        tasks.close();
        if tokio::time::timeout(limits.shutdown, tasks.wait()).await.is_err() {
            tracing::warn!(tasks = tasks.len(), "connections of peers were dropped at shutdown");
            abort.cancel();
            tasks.wait().await;
        }
    }
}

pub(super) fn http2_builder(executor: Tracked, limits: &PeerLimits) -> Builder<Tracked> {
    let mut builder = Builder::new(executor);
    builder
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .keep_alive_interval(limits.ping)
        .keep_alive_timeout(PONG_TIMEOUT)
        .max_concurrent_streams(limits.requests)
        .max_header_list_size(limits.headers)
        .max_send_buf_size(SEND_BUFFER)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW);
    builder
}

/// What all connections share.
struct Connections {
    serving: PeerServing,
    builder: Builder<Tracked>,
    admission: Admission,
    /// Connections accept no further requests once it is cancelled.
    shutdown: CancellationToken,
}

impl Connections {
    async fn run(
        self: Arc<Self>,
        stream: TcpStream,
        address: SocketAddr,
        (connection, unauthenticated): (OwnedSemaphorePermit, UnauthenticatedPermit),
    ) {
        let _connection = connection;
        let handshake = self.handshake(stream);
        let Some(authenticated) = self.shutdown.run_until_cancelled(handshake).await else {
            return;
        };
        match authenticated {
            Ok(stream) => self.serve(stream, address, unauthenticated).await,
            Err((reason, detail)) => self.serving.metrics.refuse(reason, address, detail),
        }
    }

    async fn handshake(
        &self,
        stream: TcpStream,
    ) -> Result<TlsStream<TcpStream>, (RefusalReason, String)> {
        let limit = self.serving.limits.handshake;
        let acceptor = TlsAcceptor::from(self.serving.credentials.server_config());
        match tokio::time::timeout(limit, acceptor.accept(stream)).await {
            Ok(Ok(stream)) => Ok(stream),
            Ok(Err(error)) => {
                let reason = handshake_failure(&error);
                Err((reason, explain(reason, &error)))
            }
            Err(_elapsed) => Err((RefusalReason::Slow, format!("no handshake within {limit:?}"))),
        }
    }

    async fn serve(
        self: Arc<Self>,
        stream: TlsStream<TcpStream>,
        address: SocketAddr,
        permit: UnauthenticatedPermit,
    ) {
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        let role = chain.first().and_then(name_of).map_or(PeerRole::Anonymous, PeerRole::from);
        let unauthenticated = (role == PeerRole::Anonymous).then_some(permit);
        let _open = self.serving.metrics.open_connection_in();
        let caller = PeerCaller { role, address };
        let context = RequestContext::new(self.serving.clone(), caller, self.shutdown.clone());
        let service = service_fn(move |request| context.clone().respond(request));
        let mut connection = pin!(self.builder.serve_connection(TokioIo::new(stream), service));
        tokio::select! {
            // How a connection ends only matters to its peer.
            _ended = connection.as_mut() => return,
            () = self.shutdown.cancelled() => {}
            () = self.serving.credentials.until_untrusted(&chain, KeyUsage::client_auth()) => {
                let detail = "its certificate is no longer trusted";
                return self.serving.metrics.refuse(RefusalReason::Outsider, address, detail);
            }
            () = self.anonymous_timeout(unauthenticated.is_some()) => return,
        }
        connection.as_mut().graceful_shutdown();
        let _ended = connection.await;
    }

    /// Connections without a certificate are closed after the time for a handshake.
    async fn anonymous_timeout(&self, is_anonymous: bool) {
        if is_anonymous {
            tokio::time::sleep(self.serving.limits.handshake).await;
        } else {
            pending::<()>().await;
        }
    }
}

pub(super) fn handshake_failure(error: &io::Error) -> RefusalReason {
    use rustls::Error as Tls;
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Tls>()) {
        Some(Tls::InvalidCertificate(_)) => RefusalReason::Outsider,
        Some(Tls::AlertReceived(alert)) if refuses_certificate(*alert) => RefusalReason::Outsider,
        Some(Tls::PeerIncompatible(_) | Tls::NoApplicationProtocol) => RefusalReason::OtherTls,
        Some(Tls::AlertReceived(_)) | None => RefusalReason::BrokenOff,
        Some(_) => RefusalReason::NotTls,
    }
}

/// Names the usual cause. The TLS library would report a plain HTTP request as a corrupt message.
fn explain(reason: RefusalReason, error: &io::Error) -> String {
    match reason {
        RefusalReason::NotTls => {
            "the caller does not speak TLS; clients must use `port`, not `peer_port`".to_owned()
        }
        RefusalReason::Outsider => {
            format!("the caller has another cluster file, or is not a node ({error})")
        }
        _ => error.to_string(),
    }
}

/// Bounds the number of connections, and of those without a certificate: a handshake costs this node
/// more than the caller.
#[derive(Debug)]
pub(super) struct Admission {
    connections: Arc<Semaphore>,
    unauthenticated: Arc<Semaphore>,
    by_address: Arc<ByAddress>,
}

#[derive(Debug)]
struct ByAddress {
    counts: Mutex<HashMap<IpAddr, usize>>,
    limit: usize,
}

/// Dropped once the caller has shown a certificate.
#[derive(Debug)]
pub(super) struct UnauthenticatedPermit {
    _total: OwnedSemaphorePermit,
    by_address: Arc<ByAddress>,
    address: IpAddr,
}

impl Admission {
    pub(super) fn new(limits: &PeerLimits) -> Self {
        let counts = Mutex::default();
        let limit = limits.unauthenticated_per_address;
        Self {
            connections: Arc::new(Semaphore::new(limits.connections)),
            unauthenticated: Arc::new(Semaphore::new(limits.unauthenticated)),
            by_address: Arc::new(ByAddress { counts, limit }),
        }
    }

    pub(super) fn admit(
        &self,
        address: IpAddr,
    ) -> Result<(OwnedSemaphorePermit, UnauthenticatedPermit), RefusalReason> {
        let connection = self.connections.clone().try_acquire_owned();
        let connection = connection.map_err(|_none_left| RefusalReason::TooManyConnections)?;
        let total = self.unauthenticated.clone().try_acquire_owned();
        let total = total.map_err(|_none_left| RefusalReason::TooManyStrangers)?;
        if !self.by_address.acquire(address) {
            return Err(RefusalReason::TooManyStrangers);
        }
        let by_address = self.by_address.clone();
        Ok((connection, UnauthenticatedPermit { _total: total, by_address, address }))
    }
}

impl ByAddress {
    fn acquire(&self, address: IpAddr) -> bool {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        let count = counts.entry(address).or_default();
        let fits = *count < self.limit;
        *count += usize::from(fits);
        fits
    }
}

impl Drop for UnauthenticatedPermit {
    fn drop(&mut self) {
        let mut counts = self.by_address.counts.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = counts.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admission(
        connections: usize,
        unauthenticated: usize,
        unauthenticated_per_address: usize,
    ) -> Admission {
        Admission::new(&PeerLimits {
            connections,
            unauthenticated,
            unauthenticated_per_address,
            ..PeerLimits::default()
        })
    }

    fn from(last: u8) -> IpAddr {
        [10, 0, 0, last].into()
    }

    #[test]
    fn one_address_cannot_take_the_places_of_others() {
        let admission = admission(9, 3, 2);
        let first = admission.admit(from(1)).unwrap();
        let _second = admission.admit(from(1)).unwrap();
        assert_eq!(admission.admit(from(1)).unwrap_err(), RefusalReason::TooManyStrangers);
        let other = admission.admit(from(2)).unwrap();
        assert_eq!(admission.admit(from(2)).unwrap_err(), RefusalReason::TooManyStrangers);
        drop((first, other));
        let _again = admission.admit(from(1)).unwrap();
        assert_eq!(admission.by_address.counts.lock().unwrap().len(), 1, "nothing is kept");
    }

    #[test]
    fn an_authenticated_caller_still_counts_as_a_connection() {
        let admission = admission(1, 9, 9);
        let (connection, unauthenticated) = admission.admit(from(1)).unwrap();
        drop(unauthenticated);
        assert_eq!(admission.admit(from(2)).unwrap_err(), RefusalReason::TooManyConnections);
        drop(connection);
        let _admitted = admission.admit(from(2)).unwrap();
    }
}
