//! Finds out whether a cluster accepts a cluster file, before a node gives up its store to join.

use std::net::SocketAddr;
use std::sync::Arc;

use kvs_client::ClusterFile;
use kvs_client::peer::name_of;
use kvs_config::{Seed, Settings};
use kvs_core::{NodeId, SiteName};
use kvs_network::failure_detector::resolve;
use kvs_network::peer::link::LinkEndpoint;
use kvs_network::peer::{Credentials, PeerClient, PeerLimits, PeerName, Trust};
use kvs_system::time::SystemClock;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

use super::ClusterError;

/// A test connection to a cluster. The probe only authenticates, so the cluster learns nothing about the node.
#[derive(Debug)]
pub struct Probe {
    credentials: Arc<Credentials>,
    /// The node's site, if the probed addresses are link ports.
    site: Option<SiteName>,
}

impl Probe {
    pub fn new(
        settings: &Settings,
        file: &ClusterFile,
        is_by_link: bool,
    ) -> Result<Self, ClusterError> {
        let trust = Trust::of(&settings.peer_tls, file)?;
        let certified = match &trust {
            Trust::Authority { chain, .. } => chain.first().and_then(name_of),
            Trust::ClusterSecrets(_) => None,
        };
        let name = certified.unwrap_or_else(|| PeerName::Node(NodeId::new(Uuid::new_v4())));
        let credentials = Arc::new(Credentials::new(name, &trust, Arc::new(SystemClock))?);
        let site = settings.site.clone().filter(|_| is_by_link);
        Ok(Self { credentials, site })
    }

    /// Succeeds if a member answers at any address of the seed. The error says what to check.
    pub async fn try_seed(&self, seed: &Seed) -> Result<(), String> {
        let mut result = Err("it has no address".to_owned());
        for address in resolve(seed).await? {
            result = Box::pin(self.try_address(address)).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    async fn try_address(&self, address: SocketAddr) -> Result<(), String> {
        let (credentials, limits) = (self.credentials.clone(), PeerLimits::default());
        let (tasks, shutdown) = (TaskTracker::new(), CancellationToken::new());
        let client = PeerClient::new(credentials.clone(), Arc::default(), limits, tasks, shutdown);
        let Some(site) = self.site.clone() else {
            return client.connect(address, None).await.map(drop).map_err(|error| error.explain());
        };
        let endpoint = LinkEndpoint { site, credentials, client };
        endpoint.probe(address).await.map_err(|error| error.to_string())
    }
}
