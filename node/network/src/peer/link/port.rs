//! The link port, which accepts links from other sites.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use kvs_core::wire::Presence;
use kvs_system::listener::{BindError, accept_until, listen};
use kvs_system::log_throttle::LogThrottle;
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use super::greeting::Greeting;
use super::{Authenticated, Link, LinkEndpoint, PROTOCOL};
use crate::peer::RefusalReason;
use crate::peer::server::{Admission, handshake_failure};

/// Decides about links that other sites dial, and takes them.
pub trait LinkAcceptor: Send + Sync + 'static {
    /// Why this node accepts no link now.
    fn refusal(&self) -> Option<String>;

    fn presence(&self) -> Presence;

    fn accept(&self, link: Link);
}

/// A bound socket that is not served yet.
#[derive(Debug)]
pub struct LinkPort {
    listener: TcpListener,
    address: SocketAddr,
}

impl LinkPort {
    /// Call within a Tokio runtime.
    pub fn bind(wanted: SocketAddr) -> Result<Self, BindError> {
        let bound = listen(wanted)
            .and_then(|listener| Ok(Self { address: listener.local_addr()?, listener }));
        bound.map_err(|error| BindError::new(wanted, "link_port", error))
    }

    /// The address, with the port that the system chose if port 0 was wanted.
    pub const fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Accepts links until the node stops.
    pub async fn serve(self, endpoint: LinkEndpoint, acceptor: Arc<dyn LinkAcceptor>) {
        let client = endpoint.client.clone();
        let admission = Admission::new(&client.limits);
        let handshakes = Arc::new(Handshakes { endpoint, acceptor, log: LogThrottle::new() });
        let accept = |stream, address: SocketAddr| {
            let Ok(permits) = admission.admit(address.ip().to_canonical()) else {
                return handshakes.warn(address, "too many connections wait for their handshake");
            };
            let handshakes = handshakes.clone();
            client.tasks.spawn(client.shutdown.clone().run_until_cancelled_owned(async move {
                handshakes.run(stream, address).await;
                drop(permits);
            }));
        };
        accept_until(self.listener, accept, &client.shutdown).await;
    }
}

struct Handshakes {
    endpoint: LinkEndpoint,
    acceptor: Arc<dyn LinkAcceptor>,
    log: LogThrottle<()>,
}

impl Handshakes {
    async fn run(&self, stream: TcpStream, address: SocketAddr) {
        let limit = self.endpoint.client.limits.handshake;
        let opened = timeout(limit, Box::pin(self.open(stream, address))).await;
        match opened.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(link) => self.acceptor.accept(link),
            Err(error) if handshake_failure(&error) == RefusalReason::Outsider => {
                self.warn(address, "the caller has another cluster file, or is not a node");
            }
            // Health checks of load balancers end here all day. A node that was refused reports the reason itself.
            Err(error) => tracing::debug!(%address, %error, "a caller opened no link"),
        }
    }

    async fn open(&self, stream: TcpStream, address: SocketAddr) -> io::Result<Link> {
        let endpoint = &self.endpoint;
        let mut config = ServerConfig::clone(&endpoint.credentials.server_config());
        config.alpn_protocols = vec![PROTOCOL.to_vec()];
        let stream = TlsAcceptor::from(Arc::new(config)).accept(endpoint.watch(stream)).await?;
        let mut peer = Authenticated::new(stream.into(), address).map_err(io::Error::other)?;
        let own = Greeting {
            site: endpoint.site.clone(),
            refusal: self.acceptor.refusal(),
            presence: self.acceptor.presence(),
        };
        own.send(&mut peer.stream).await?;
        if let Some(refusal) = own.refusal {
            return Err(io::Error::other(refusal));
        }
        let greeting = Greeting::receive(&mut peer.stream).await?;
        if greeting.site == own.site {
            return Err(io::Error::other("it is a node of the same site"));
        }
        endpoint.open(peer, greeting).await.map_err(io::Error::other)
    }

    fn warn(&self, address: SocketAddr, detail: &str) {
        if let Some(withheld) = self.log.admit(()) {
            tracing::warn!(%address, detail, withheld, "refused on the link port");
        }
    }
}
