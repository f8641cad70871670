//! A node's part in a cluster: cluster file, peer port, failure detector and replication together.
//! [`start`] sets it up; `peer_api.rs` handles the requests of peers.

mod address;
pub mod audit_entries;
pub mod audit_heads;
mod cluster_file;
mod discovery;
mod error;
mod links;
mod own_file;
pub mod peer_api;
mod probe;
pub mod replication;
mod search;
mod secrets;
mod site_leave;
mod site_rejoin;
mod start;
mod status;
mod store_summary;
mod waiting;
mod wrong_seeds;

use std::fmt;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use kvs_client::ClusterFile;
use kvs_core::NodeId;
use kvs_core::engine::{Input, LinkEvent, Twin};
use kvs_core::failure_detector::Liveness;
use kvs_core::seal::KeyRing;
use tokio::sync::watch;
use uuid::Uuid;

pub use address::{advertised as advertised_address, link_port, peer_port};
pub use cluster_file::{STANDALONE_CLUSTER_FILE, standalone as standalone_cluster_file};
pub use error::{ClusterError, ReloadError};
pub use own_file::{
    UnusableFile, check as check_own_file, load as load_own_file, path as own_file_path,
};
pub use probe::Probe;
pub use site_leave::LeaveSiteError;
pub use site_rejoin::{RejoinSiteError, refusal_of_site};
pub use start::{Plan, plan, start};
pub use status::{convergence, has_recent_proof, phase_name};
pub use store_summary::StoreSummary;

use kvs_network::failure_detector::FailureDetector;
use kvs_network::peer::{Credentials, PeerHandler, PeerMetrics, Trust};
use kvs_system::config;

use crate::cluster::replication::{
    Acks, Copies, EngineHandle, PeerConnections, ReplicationMetrics, Spread,
};
use crate::database::Database;

/// How long a node that stops tries to announce it.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub struct Cluster {
    pub id: Uuid,
    pub engine: EngineHandle,
    pub acks: Arc<Acks>,
    pub spread: Arc<Spread>,
    pub failure_detector: FailureDetector,
    pub peer_metrics: Arc<PeerMetrics>,
    pub replication: Arc<ReplicationMetrics>,
    connections: Arc<PeerConnections>,
    credentials: Arc<Credentials>,
    /// The cluster file in use.
    file: watch::Sender<ClusterFile>,
    /// Once this node makes its site leave: the members that have yet to.
    site_leave: Mutex<Option<watch::Receiver<Vec<NodeId>>>>,
    engine_thread: Mutex<Option<JoinHandle<()>>>,
}

/// Has the [`Cluster`] once the node is part of one: an empty node may have to wait for the cluster
/// file.
#[derive(Default)]
pub struct ClusterSlot {
    cluster: OnceLock<Cluster>,
    /// Until then: the seeds that were asked for the file, each with its last error.
    seeds_without_file: Mutex<Vec<String>>,
    /// Handles the requests of the operator on the peer port.
    pub operator_api: OnceLock<Arc<dyn PeerHandler>>,
}

impl ClusterSlot {
    pub fn get(&self) -> Option<&Cluster> {
        self.cluster.get()
    }
}

impl fmt::Debug for ClusterSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClusterSlot").field(&self.cluster).finish()
    }
}

impl Cluster {
    /// Whether this node refuses writes because another process runs with its id.
    pub fn has_duplicate(&self) -> bool {
        self.failure_detector.view().duplicate.is_some()
            || self.engine.latest().twin.is_some_and(Twin::refuses_writes)
    }

    /// Whether a load balancer should use other nodes: this one refuses writes because of a duplicate, and they do not.
    /// Without any other, reads still work here.
    pub fn should_yield_to_others(&self) -> bool {
        let view = self.failure_detector.view();
        view.duplicate.is_some() && view.nodes.iter().any(|node| node.liveness == Liveness::Alive)
    }

    /// Applies changes of the cluster file and of certificates without an interruption. Returns
    /// whether there were any. On an error, everything stays as it was.
    pub async fn reload_credentials(&self, database: &Database) -> Result<bool, ReloadError> {
        let settings = database.settings();
        let path = config::cluster_file(settings);
        let file = own_file::load(settings, true)?;
        if file.cluster() != self.id {
            return Err(ReloadError::OtherCluster { path, found: file.cluster(), wanted: self.id });
        }
        let has_own_authority = settings.peer_tls.ca_file.is_some();
        if !has_own_authority && *self.file.borrow() == file {
            return Ok(false);
        }
        // Certificates first, since only they can be invalid.
        self.credentials.replace(&Trust::of(&settings.peer_tls, &file)?)?;
        self.failure_detector.rotate(key_ring(&file)).await;
        database.authenticator().set_cluster_file(&file);
        own_file::remember(settings, &file);
        self.file.send_replace(file);
        Ok(true)
    }

    /// Fingerprints of the secrets in use, the first one first. Empty while a signing key is not yet
    /// sealed with the first secret: if another secret were dropped then, the key would be lost.
    pub fn secrets(&self, database: &Database) -> Vec<String> {
        if database.authenticator().are_sealed(database.now()) {
            self.file.borrow().fingerprints()
        } else {
            Vec::new()
        }
    }

    /// See the setting `join_only`.
    pub async fn set_join_only(&self, join_only: bool) {
        self.engine.input(Input::JoinOnly(join_only)).await;
    }

    /// See the setting `links`.
    pub async fn set_links(&self, addresses: Vec<String>) {
        self.engine.input(Input::Link(LinkEvent::Addresses(addresses))).await;
    }

    /// Starts a sync with every reachable peer.
    pub async fn sync_all(&self) {
        self.engine.input(Input::SyncAll).await;
    }

    /// Makes an empty node create the cluster, if no reachable node has data.
    pub async fn create_cluster(&self) {
        self.engine.input(Input::CreateCluster).await;
    }

    /// Gives up the store and joins as a new node: at once beside a store that was founded apart, and after leaving as
    /// soon as a member serves. Otherwise it does nothing.
    pub async fn rejoin(&self) {
        self.engine.input(Input::Rejoin).await;
    }

    /// Whether no other node can be reached.
    pub fn is_isolated(&self) -> bool {
        self.failure_detector.view().reachable().next().is_none()
            && self.engine.latest().coverage.links.is_empty()
    }

    /// Waits until another member has everything that this node has accepted so far, also before its start. Returns that
    /// member; `None` after `timeout`, or at once if no other node can be reached.
    ///
    /// What was only sent is lost if the stream ends before the member has read it, so a member must confirm the last
    /// write.
    pub async fn hand_over(&self, database: &Database, timeout: Duration) -> Option<NodeId> {
        if self.is_isolated() {
            return None;
        }
        let coverage = self.engine.latest().coverage.clone();
        // The gateway of another site counts only if no member of this one can confirm.
        let local = if coverage.confirming.is_empty() { 1 } else { 2 };
        let needed = Copies { nodes: 2, local, sites: 1 };
        let last = database.recent_writes().last_accepted();
        let confirmed = self.acks.wait(database, last, needed, timeout).await;
        confirmed.local.into_iter().chain(confirmed.remote).next()
    }

    /// Announces to other nodes that this one stops. They would find out by themselves, but later.
    pub(crate) async fn announce_stop(&self) {
        let _ = tokio::time::timeout(ANNOUNCE_TIMEOUT, self.failure_detector.leave()).await;
    }

    /// Stops replication. The node's tasks must have ended.
    pub(crate) async fn stop(&self) {
        self.engine.stop().await;
        let thread = self.engine_thread.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(thread) = thread {
            // A panic was logged when it happened.
            let _ = kvs_system::task::spawn_blocking(move || thread.join()).await;
        }
    }
}

fn key_ring(file: &ClusterFile) -> KeyRing {
    let key = |at| file.gossip_key(at).unwrap_or_default();
    let others: Vec<[u8; 32]> = (1..file.secrets().len()).map(key).collect();
    KeyRing::new(*file.cluster().as_bytes(), &key(0), &others)
}
