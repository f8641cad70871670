//! The transport between nodes: HTTP/2 over TLS 1.3, on a port of its own. It carries bytes; what
//! they mean is up to a [`PeerHandler`]. Which caller may use which route is in [`PeerRoute`].
//!
//! - [`tls`]: certificates, and which of them are trusted.
//! - [`server`]: accepts connections and requests of peers.
//! - [`client`]: connects to peers and sends requests.
//! - [`link`]: the connection between two sites, on which both sides send requests.
//! - [`metrics`]: metrics, and reasons for refusing peers.

pub mod client;
pub mod link;
pub mod metrics;
pub mod server;
pub mod tls;

mod body;
mod explanation;
mod framing;

#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use kvs_client::ErrorCode;
use kvs_core::NodeId;
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use kvs_core::wire::{Callers, PeerRoute};

pub use self::client::{PeerClient, PeerConnection, PeerStream};
pub use self::explanation::OTHER_CLUSTER;
pub use self::metrics::{PeerMetrics, RefusalReason};
pub use self::server::{PeerServer, PeerServing};
pub use self::tls::{Credentials, CredentialsError, PeerName, Trust};

/// Bytes that a peer may send on one stream before this node has read them.
const STREAM_WINDOW: u32 = 1 << 20;
/// The same for a connection. Larger, so that a stream that is read slowly does not block others.
const CONNECTION_WINDOW: u32 = 16 << 20;
/// For the answer to an HTTP/2 ping, which may wait behind a whole window of data on a slow link. A dead connection
/// is noticed much sooner: by the system if what was sent is not acknowledged, and by the client if nothing arrives.
const PONG_TIMEOUT: Duration = Duration::from_mins(10);

/// How long it may take to send this many bytes, at 32 kbit/s. A sender cannot see how many have arrived.
const fn sending_time(bytes: usize) -> Duration {
    Duration::from_millis(bytes as u64 / 4)
}

/// Handles the requests of peers.
pub trait PeerHandler: Send + Sync + 'static {
    /// The transport has checked that the caller may use this route, and that the body is within its
    /// limit, but not what the body contains. If the caller disconnects, the future is dropped at
    /// its next await: work that must be completed needs a task of its own.
    fn handle(&self, caller: PeerCaller, route: PeerRoute, body: Bytes)
    -> BoxFuture<'_, PeerReply>;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerCaller {
    pub role: PeerRole,
    pub address: SocketAddr,
}

/// The caller, as its certificate proves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerRole {
    Node(NodeId),
    /// The cluster's operator, by its name.
    Operator(String),
    /// A caller without a certificate.
    Anonymous,
}

impl fmt::Display for PeerRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => write!(f, "node {node}"),
            Self::Operator(name) => write!(f, "operator {name}"),
            Self::Anonymous => f.write_str("a caller without a certificate"),
        }
    }
}

impl From<PeerName> for PeerRole {
    fn from(name: PeerName) -> Self {
        match name {
            PeerName::Node(node) => Self::Node(node),
            PeerName::Operator(name) => Self::Operator(name),
        }
    }
}

pub enum PeerReply {
    Message(Bytes),
    /// Messages, each received as it was sent. The stream is only polled when the receiver has room,
    /// and dropped when the receiver disconnects or this node stops. An error ends it.
    Stream(BoxStream<'static, Result<Bytes, ErrorReply>>),
    Error(ErrorReply),
}

impl fmt::Debug for PeerReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Message(bytes) => f.debug_tuple("Message").field(&bytes.len()).finish(),
            Self::Stream(_) => f.write_str("Stream"),
            Self::Error(error) => f.debug_tuple("Error").field(error).finish(),
        }
    }
}

/// Why a request failed. Sent as JSON, so that every release can read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorReply {
    /// The HTTP status. Errors of the caller (below 500, except 404) are logged and counted as refusals.
    #[serde(skip)]
    pub status: u16,
    /// For programs: lower case and hyphens, the same in every release.
    pub code: String,
    pub text: String,
}

impl ErrorReply {
    pub fn new(status: u16, code: &str, text: impl Into<String>) -> Self {
        Self { status, code: code.to_owned(), text: text.into() }
    }

    /// An error that the API has too.
    pub fn of(code: ErrorCode, text: impl Into<String>) -> Self {
        Self::new(code.status(), code.name(), text)
    }
}

/// Why there is no connection or no reply. Unless the variant says that no request was sent, the
/// peer may have handled it.
#[derive(Debug, Error)]
pub enum PeerError {
    /// No request was sent.
    #[error("cannot reach {address}")]
    Unreachable { address: SocketAddr, source: io::Error },
    /// Another node has this address now. No request was sent.
    #[error("{address} is {found}, and node {expected} was expected there")]
    NotExpected { address: SocketAddr, expected: NodeId, found: PeerName },
    /// One of the two does not trust the other's certificate: they have no secret or no certificate
    /// authority in common. No request was sent.
    #[error("{address} and this node do not accept each other: {reason}")]
    Outsider { address: SocketAddr, reason: String },
    /// No request was sent.
    #[error("{address} does not speak the protocol between nodes: {reason}")]
    NotANode { address: SocketAddr, reason: String },
    #[error("refused ({}, {}): {}", .0.status, .0.code, .0.text)]
    Refused(ErrorReply),
    #[error("no {what} within {after:?}")]
    TimedOut { what: &'static str, after: Duration },
    /// A message exceeds the limit of its route. If it is the request, it was not sent.
    #[error("{what} is larger than {limit} bytes")]
    TooLarge { what: &'static str, limit: usize },
    #[error("the connection has ended: {0}")]
    Closed(String),
    #[error("the reply is malformed: {0}")]
    Malformed(String),
}

/// The defaults suit clusters of some hundred nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerLimits {
    /// Concurrent connections. A node has about three to each peer: requests, log stream, bulk.
    pub connections: usize,
    /// Concurrent connections that have not shown a certificate.
    pub unauthenticated: usize,
    /// The same for one address.
    pub unauthenticated_per_address: usize,
    /// For a TLS handshake; also the longest life of a connection without a certificate.
    pub handshake: Duration,
    /// Concurrent requests on one connection.
    pub requests: u32,
    /// Bytes of a request's headers.
    pub headers: u32,
    /// For each part of the body of a request.
    pub body: Duration,
    /// Interval of HTTP/2 pings on an idle connection. After twice that time without a byte, a client closes it.
    pub ping: Duration,
    /// A link between sites is closed after this time without a byte.
    pub link_silence: Duration,
    /// For each round trip while connecting.
    pub connect: Duration,
    /// For the beginning of a reply, and for each further part unless it is a stream.
    pub reply: Duration,
    /// For requests in flight when the node stops.
    pub shutdown: Duration,
}

impl Default for PeerLimits {
    fn default() -> Self {
        Self {
            connections: 2_048,
            unauthenticated: 256,
            unauthenticated_per_address: 128,
            handshake: Duration::from_secs(10),
            requests: 256,
            headers: 16 << 10,
            body: Duration::from_mins(1),
            ping: Duration::from_secs(5),
            link_silence: Duration::from_secs(8),
            connect: Duration::from_secs(5),
            reply: Duration::from_mins(1),
            shutdown: Duration::from_secs(10),
        }
    }
}
