//! The state of the API, which requests share.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};

use http::HeaderMap;
use kvs_config::{Network, Settings};
use kvs_runtime::database::Database;
use kvs_runtime::node::Node;
use kvs_runtime::node::plain_http::PlainConnection;
use kvs_storage::caller::Certificate;

use super::request::client_address::{Transport, forwarded_for};
use super::request::unread_body::Lingering;
use super::routes::changes::streams::Streams;
use super::routes::changes::watchers::Watchers;
use super::routes::consul::Watches;
use super::routes::node::metrics::Metrics;
use crate::operations::ClientAddress;
use crate::operations::hub::login::Logins;

/// What all requests to a node share.
#[derive(Debug)]
pub struct SharedState {
    pub streams: Streams,
    pub(crate) watchers: Arc<Watchers>,
    pub(crate) blocking_queries: Watches,
    pub(crate) lingering: Lingering,
    pub(crate) logins: Logins,
    pub metrics: Metrics,
    trusted_proxies: Vec<Network>,
    /// The address that the server listens on, once it does.
    pub address: OnceLock<SocketAddr>,
}

impl SharedState {
    fn new(database: &Database) -> Self {
        let (settings, pools) = (database.settings(), database.pools());
        let limits = &settings.limits;
        // The settings were validated when they were loaded, so every text is a network.
        let trusted_proxies = settings.trusted_proxies.iter().filter_map(|text| text.parse().ok());
        Self {
            streams: Streams::new(limits.streams_per_caller, pools.streams.clone()),
            watchers: Arc::default(),
            blocking_queries: Watches::new(
                pools.blocking_queries.clone(),
                limits.answer_size.as_len(),
            ),
            lingering: Lingering::default(),
            logins: Logins::default(),
            metrics: Metrics::default(),
            trusted_proxies: trusted_proxies.collect(),
            address: OnceLock::new(),
        }
    }
}

/// The API of a node, as the requests of one connection see it.
#[derive(Clone, Debug)]
pub struct App {
    pub(crate) node: Arc<Node>,
    pub(crate) shared: Arc<SharedState>,
    pub(crate) transport: Transport,
    /// Whether the connection comes from a trusted proxy.
    behind_proxy: bool,
    /// The connection, if it comes from another machine and has no TLS.
    pub(crate) plain: Option<Arc<PlainConnection>>,
    pub(crate) certificate: Option<Arc<Certificate>>,
}

impl App {
    /// The API of `node`.
    pub fn new(node: Arc<Node>) -> Self {
        let shared = Arc::new(SharedState::new(node.database()));
        Self::with_state(node, shared)
    }

    /// For owners of the state that must not keep the node alive.
    pub(crate) fn with_state(node: Arc<Node>, shared: Arc<SharedState>) -> Self {
        let transport = Transport::Network(ClientAddress::default());
        Self { node, shared, transport, behind_proxy: false, plain: None, certificate: None }
    }

    /// Sets the address that the server listens on.
    #[must_use]
    pub fn at(self, address: SocketAddr) -> Self {
        self.shared.address.get_or_init(|| address);
        self
    }

    /// The API for a connection from `address`.
    #[must_use]
    pub fn for_connection(self, address: IpAddr) -> Self {
        let behind_proxy = self.shared.trusted_proxies.iter().any(|proxy| proxy.has(address));
        Self { transport: Transport::Network(address.into()), behind_proxy, ..self }
    }

    /// The API for a connection without TLS from `address`, which is another machine.
    #[must_use]
    pub fn in_plain_http_from(self, address: IpAddr) -> Self {
        Self { plain: Some(Arc::new(PlainConnection::new(address))), ..self }
    }

    /// The API for a client with this certificate.
    #[must_use]
    pub fn with_certificate(self, certificate: Option<Certificate>) -> Self {
        Self { certificate: certificate.map(Arc::new), ..self }
    }

    /// The API for connections to the admin socket.
    #[must_use]
    pub fn for_admin_socket(self) -> Self {
        Self { transport: Transport::AdminSocket, ..self }
    }

    /// The API for one request: behind a trusted proxy, `X-Forwarded-For` names the client.
    pub(crate) fn for_request(mut self, headers: &HeaderMap) -> Self {
        if !self.behind_proxy {
            return self;
        }
        let client = forwarded_for(&self.shared.trusted_proxies, headers);
        // A remote proxy cannot forward requests of this machine: it would gain local privileges.
        let is_local = self.transport.client().is_local();
        if let Some(client) = client.filter(|client| is_local || !client.is_local()) {
            self.transport = Transport::Network(client);
        }
        self
    }

    /// The node that answers.
    pub const fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// Limits on discarding the rest of requests that were answered early.
    pub(crate) fn lingering(&self) -> &Lingering {
        &self.shared.lingering
    }

    /// The node's settings.
    pub fn settings(&self) -> &Settings {
        self.node.database().settings()
    }
}
