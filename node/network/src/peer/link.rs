//! A link between two sites: one TCP connection with mutual TLS, on which both sides send requests. One side dials, so
//! only the other needs an address.
//!
//! 1. `dial.rs` connects, and `port.rs` accepts. Both require the certificate of a node.
//! 2. `greeting.rs` exchanges the names of the sites and what twins are found by, or the reason for a refusal.
//! 3. `channels.rs` then carries two HTTP/2 connections, one for the requests of each side. They work like those of
//!    the peer port, but have only the routes of replication and that for entries of audit logs.

mod channels;
mod dial;
mod error;
mod greeting;
mod port;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use kvs_core::causes::root_cause;
use kvs_core::wire::Presence;
use kvs_core::{NodeId, SiteName};
use kvs_system::listener::{Tracked, prepare};
use rustls::pki_types::CertificateDer;
use tokio::io::{DuplexStream, duplex};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;
use webpki::KeyUsage;

pub use self::error::LinkError;
pub use self::port::{LinkAcceptor, LinkPort};

use self::greeting::Greeting;
use super::client::{Activity, Closing, Watched, node_of};
use super::server::{RequestContext, http2_builder};
use super::{
    Credentials, PeerCaller, PeerClient, PeerConnection, PeerError, PeerHandler, PeerRole,
    PeerServing,
};

/// Negotiated in the TLS handshake, so that no other port is mistaken for a link port.
const PROTOCOL: &[u8] = b"kvs-link/1";

/// At 100 Mbit/s and a round trip of 300 ms, 3.75 MB are in flight, and HTTP/2 renews a window once half of it is used.
const STREAM_WINDOW: u32 = 8 << 20;
const CONNECTION_WINDOW: u32 = 4 * STREAM_WINDOW;
/// Concurrent requests in each direction. A gateway also sends those of the other nodes of its site.
const REQUESTS: u32 = 1_024;

type Stream = TlsStream<Watched<TcpStream>>;

/// What a node needs to dial and accept links.
#[derive(Clone, Debug)]
pub struct LinkEndpoint {
    pub site: SiteName,
    pub credentials: Arc<Credentials>,
    /// Links have its limits and metrics, and end with its connections.
    pub client: PeerClient,
}

/// An open link. Requests of the other side wait for [`Link::serve`].
#[derive(Debug)]
pub struct Link {
    /// The site at the other end.
    pub site: SiteName,
    /// That of the other end.
    pub presence: Presence,
    /// For requests to the gateway of that site. Closing it closes the link.
    pub connection: PeerConnection,
    requests: DuplexStream,
    closing: Closing,
    endpoint: LinkEndpoint,
}

/// A connection whose other end has shown the certificate of a node.
struct Authenticated {
    stream: Stream,
    address: SocketAddr,
    node: NodeId,
    chain: Vec<CertificateDer<'static>>,
}

impl Authenticated {
    fn new(stream: Stream, address: SocketAddr) -> Result<Self, PeerError> {
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        let node = node_of(address, &chain, None)?;
        Ok(Self { stream, address, node, chain })
    }
}

impl LinkEndpoint {
    const fn silence(&self) -> Duration {
        self.client.limits.link_silence
    }

    fn watch(&self, stream: TcpStream) -> Watched<TcpStream> {
        prepare(&stream, self.silence() * 2);
        Watched { stream, activity: Arc::new(Activity::new()) }
    }

    /// Starts the link once both sides have sent their greetings.
    async fn open(&self, peer: Authenticated, greeting: Greeting) -> Result<Link, PeerError> {
        let Greeting { site, presence, .. } = greeting;
        let closing = Closing::new(&self.client.shutdown);
        let (client_io, client_channel) = duplex(channels::BUFFER);
        let (requests, server_channel) = duplex(channels::BUFFER);
        let (send, client) = hyper::client::conn::http2::Builder::new(self.executor(&closing))
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .handshake(TokioIo::new(client_io))
            .await
            .map_err(|error| PeerError::Closed(root_cause(&error)))?;
        // This is not the activity of the socket: large requests need no extra time here, since the other side sends
        // heartbeats while it receives them.
        let activity = Arc::new(Activity::new());
        let connection = PeerConnection::new(
            peer.node,
            peer.address,
            send,
            closing.clone(),
            activity,
            &self.client,
        );
        let carrying = self.clone().carry(peer, site.clone(), [client_channel, server_channel]);
        let ending = closing.clone();
        self.client.tasks.spawn(async move {
            tokio::select! {
                biased;
                () = ending.token().cancelled() => {}
                reason = carrying => ending.close(&reason),
                Err(error) = client => ending.close(&root_cause(&error)),
            }
        });
        Ok(Link { site, presence, connection, requests, closing, endpoint: self.clone() })
    }

    /// Moves bytes until the link fails, and returns the reason.
    async fn carry(self, peer: Authenticated, site: SiteName, ends: [DuplexStream; 2]) -> String {
        let Authenticated { stream, chain, .. } = peer;
        let activity = stream.get_ref().0.activity.clone();
        let usage = match stream {
            TlsStream::Client(_) => KeyUsage::server_auth(),
            TlsStream::Server(_) => KeyUsage::client_auth(),
        };
        let traffic = self.client.metrics.link_traffic(site);
        let silence = self.silence();
        tokio::select! {
            Err(error) = channels::carry(stream, ends, silence / 4, &traffic) => {
                error::explain_end(&error)
            }
            () = activity.until_silent(silence) => format!(
                "nothing arrived for {silence:?}; check the network, firewalls and proxies between \
                 the sites"
            ),
            () = self.credentials.until_untrusted(&chain, usage) => {
                "the certificate of the other gateway is no longer trusted".to_owned()
            }
        }
    }

    fn executor(&self, closing: &Closing) -> Tracked {
        Tracked::new(self.client.tasks.clone(), closing.token().clone())
    }
}

impl Link {
    /// Handles the requests of the other side until the link closes, and returns the reason.
    pub async fn serve(self, handler: Arc<dyn PeerHandler>) -> String {
        let Self { connection, requests, closing, endpoint, .. } = self;
        let (metrics, limits) = (endpoint.client.metrics.clone(), endpoint.client.limits);
        let mut builder = http2_builder(endpoint.executor(&closing), &limits);
        builder
            .keep_alive_interval(None)
            .max_concurrent_streams(REQUESTS)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW);
        let serving = PeerServing { credentials: endpoint.credentials, handler, metrics, limits };
        let role = PeerRole::Node(connection.node());
        let caller = PeerCaller { role, address: connection.address() };
        let context = RequestContext::new(serving, caller, closing.token().clone()).over_link();
        let service = service_fn(move |request| context.clone().respond(request));
        let serving = builder.serve_connection(TokioIo::new(requests), service);
        // Once HTTP/2 ends, so does its channel. The task that moves the bytes then has the first cause.
        closing.token().run_until_cancelled(serving).await;
        closing.token().cancelled().await;
        closing.reason().unwrap_or_else(|| "this node is stopping".to_owned())
    }
}
