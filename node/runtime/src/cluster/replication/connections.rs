//! Connections to peers: made when they are needed, then kept.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use kvs_core::NodeId;
use kvs_core::failure_detector::NodeInfo;
use kvs_core::wire::{PeerRequest, PeerResponse};
use kvs_network::failure_detector::{FailureDetector, Pull, PullError};
use kvs_network::peer::{PeerClient, PeerConnection, PeerError, PeerRoute};
use tokio::time::{sleep, timeout};

use crate::cluster::wrong_seeds::Foreign;

/// How long a probe waits for any byte from a peer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(6);
/// How long it waits before it sends a request. During a transfer, it needs none.
const PROBE_DELAY: Duration = Duration::from_millis(50);

/// One shared connection to each peer, for requests.
#[derive(Debug)]
pub struct PeerConnections {
    client: PeerClient,
    /// Knows the addresses of nodes. Set once it runs, since it pulls over these connections.
    failure_detector: OnceLock<FailureDetector>,
    shared: Mutex<HashMap<NodeId, Arc<Slot>>>,
    /// The open links, by the gateway at their other end. Only the engine's thread changes them.
    links: Mutex<HashMap<NodeId, PeerConnection>>,
    /// Addresses that were logged because no peer is there.
    not_peers: Mutex<HashSet<SocketAddr>>,
    /// The addresses at which the last pull has found a node that does not belong here.
    foreign: Mutex<HashMap<SocketAddr, Foreign>>,
    /// The nodes that did not answer their last probe, with the reason.
    failed_probes: Mutex<HashMap<NodeId, String>>,
}

/// Locked while connecting, so that concurrent requests share one connection.
type Slot = tokio::sync::Mutex<Option<PeerConnection>>;

impl PeerConnections {
    pub fn new(client: PeerClient) -> Self {
        Self {
            client,
            failure_detector: OnceLock::new(),
            shared: Mutex::default(),
            links: Mutex::default(),
            not_peers: Mutex::default(),
            foreign: Mutex::default(),
            failed_probes: Mutex::default(),
        }
    }

    pub fn set_failure_detector(&self, failure_detector: FailureDetector) {
        self.failure_detector.get_or_init(|| failure_detector);
    }

    /// Stops searching for a node that left for good or was forgotten.
    pub async fn forget(&self, node: NodeId) {
        if let Some(failure_detector) = self.failure_detector.get() {
            failure_detector.forget(node).await;
        }
    }

    /// Replaces the link with the gateway of another site, and closes the earlier one.
    pub(super) fn set_link(&self, peer: NodeId, link: Option<PeerConnection>) {
        let mut links = self.links.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(earlier) = links.remove(&peer) {
            earlier.close();
        }
        links.extend(link.map(|link| (peer, link)));
    }

    pub(super) fn link(&self, peer: NodeId) -> Option<PeerConnection> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner).get(&peer).cloned()
    }

    /// Sends a request of replication.
    pub async fn send(
        &self,
        peer: NodeId,
        request: &PeerRequest,
    ) -> Result<PeerResponse, PeerError> {
        let reply = self.request(peer, request.route(), request.encode().into()).await?;
        PeerResponse::decode(&reply).map_err(|error| PeerError::Malformed(error.to_string()))
    }

    pub async fn request(
        &self,
        peer: NodeId,
        route: PeerRoute,
        body: Bytes,
    ) -> Result<Bytes, PeerError> {
        self.shared(peer).await?.request(route, body).await
    }

    /// A connection for one stream, which then cannot slow down requests. Another site has only its link.
    pub async fn dedicated(&self, peer: NodeId) -> Result<PeerConnection, PeerError> {
        if let Some(link) = self.link(peer) {
            return Ok(link);
        }
        self.client.connect(self.address(peer)?, Some(peer)).await
    }

    /// The node that answers at an address, if it is the expected one.
    pub async fn node_at(&self, address: SocketAddr, expected: Option<NodeId>) -> Option<NodeId> {
        let connected = self.client.connect(address, expected).await;
        if let Some(peer) = expected {
            self.record_probe(peer, &connected);
        }
        connected.ok().map(|connection| connection.node())
    }

    /// Why a node did not answer its last probe.
    pub fn failed_probe(&self, peer: NodeId) -> Option<String> {
        self.failed_probes().get(&peer).cloned()
    }

    /// Whether a result shows that a node answers. If not, the reason is kept for the status.
    fn record_probe<T>(&self, peer: NodeId, result: &Result<T, PeerError>) -> bool {
        match result {
            Ok(_) => self.failed_probes().remove(&peer),
            Err(error) => self.failed_probes().insert(peer, error.explain_for_member()),
        };
        result.is_ok()
    }

    pub(in crate::cluster) fn foreign(&self) -> MutexGuard<'_, HashMap<SocketAddr, Foreign>> {
        self.foreign.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn failed_probes(&self) -> MutexGuard<'_, HashMap<NodeId, String>> {
        self.failed_probes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn shared(&self, peer: NodeId) -> Result<PeerConnection, PeerError> {
        if let Some(link) = self.link(peer) {
            return Ok(link);
        }
        let slot = {
            let mut shared = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
            shared.entry(peer).or_default().clone()
        };
        let mut slot = slot.lock().await;
        let address = self.address(peer)?;
        let is_usable = |open: &&PeerConnection| !open.is_closed() && open.address() == address;
        if let Some(connection) = slot.as_ref().filter(is_usable) {
            return Ok(connection.clone());
        }
        let connection = self.client.connect(address, Some(peer)).await?;
        *slot = Some(connection.clone());
        Ok(connection)
    }

    fn address(&self, peer: NodeId) -> Result<SocketAddr, PeerError> {
        let view = self.failure_detector.get().map(FailureDetector::view);
        let known = view.as_ref().and_then(|view| {
            view.nodes.iter().find(|node| node.info.node == peer).map(|node| node.info.peer)
        });
        known.ok_or_else(|| PeerError::Closed("its address is not known".into()))
    }

    /// Logs once for each address that something other than a peer is there. No answer at all is
    /// normal while other nodes start.
    fn log_not_a_peer(&self, address: SocketAddr, error: Option<&PeerError>) {
        let mut not_peers = self.not_peers.lock().unwrap_or_else(PoisonError::into_inner);
        match error {
            None => drop(not_peers.remove(&address)),
            Some(error @ (PeerError::Outsider { .. } | PeerError::NotANode { .. })) => {
                if not_peers.insert(address) {
                    tracing::warn!("no peer is at {address}: {}", error.explain());
                }
            }
            Some(_) => {}
        }
    }
}

impl Pull for PeerConnections {
    fn pull(
        &self,
        from: SocketAddr,
        me: NodeInfo,
    ) -> BoxFuture<'_, Result<Vec<NodeInfo>, PullError>> {
        Box::pin(async move {
            let connected = self.client.connect(from, None).await;
            self.log_not_a_peer(from, connected.as_ref().err());
            let me = Bytes::from(serde_json::to_vec(&me)?);
            let nodes = async { connected?.request(PeerRoute::Members, me).await }.await;
            match nodes.as_ref().err().and_then(Foreign::of) {
                Some(kind) => self.foreign().insert(from, kind),
                None => self.foreign().remove(&from),
            };
            let nodes = nodes.map_err(|error| error.explain())?;
            Ok(serde_json::from_slice(&nodes)?)
        })
    }

    /// Bytes on any connection count as an answer: on a slow link, the reply may wait behind a large transfer.
    fn probe(&self, node: NodeId, me: NodeInfo) -> BoxFuture<'_, bool> {
        let request = async move {
            sleep(PROBE_DELAY).await;
            // A plain struct always serializes.
            let me = serde_json::to_vec(&me).unwrap_or_default();
            let reply = timeout(PROBE_TIMEOUT, self.request(node, PeerRoute::Members, me.into()));
            let silent = PeerError::TimedOut { what: "reply", after: PROBE_TIMEOUT };
            reply.await.unwrap_or(Err(silent)).map(drop)
        };
        Box::pin(async move {
            let result = tokio::select! {
                () = self.client.next_arrival(node) => Ok(()),
                result = request => result,
            };
            self.record_probe(node, &result)
        })
    }
}
