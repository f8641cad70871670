//! After a restart, tries every address at which a member may be, all at once. The failure detector tries a few at a
//! time and never ends, so it cannot tell the engine that nobody answers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::join_all;
use kvs_config::Seed;
use kvs_core::NodeId;
use kvs_core::engine::{Input, Phase};
use kvs_network::failure_detector::{FailureDetector, resolve};

use crate::cluster::replication::{EngineHandle, PeerConnections};

pub(super) struct Search {
    pub(super) engine: EngineHandle,
    pub(super) connections: Arc<PeerConnections>,
    pub(super) failure_detector: FailureDetector,
    pub(super) seeds: Vec<Seed>,
    /// Where other nodes were before the restart.
    pub(super) addresses: BTreeMap<NodeId, SocketAddr>,
}

impl Search {
    pub(super) async fn run(self) {
        let status = self.engine.status().await.filter(|status| status.phase == Phase::Syncing);
        let Some(status) = status else { return };
        let members = self.addresses.iter().filter(|(node, _)| status.members.is_joined(**node));
        let members: Vec<_> =
            members.map(|(node, at)| self.try_address(*at, Some(*node))).collect();
        let seeds: Vec<_> = self.seeds.iter().map(|seed| self.try_seed(seed)).collect();
        let (members, seeds) = tokio::join!(join_all(members), join_all(seeds));
        let found = members.into_iter().chain(seeds.into_iter().flatten()).flatten();
        let me = self.failure_detector.view().me.node;
        let found = found.filter(|node| *node != me).collect();
        self.engine.input(Input::Searched { found }).await;
    }

    async fn try_seed(&self, seed: &Seed) -> Vec<Option<NodeId>> {
        let addresses = resolve(seed).await.unwrap_or_default().into_iter();
        let attempts: Vec<_> = addresses.map(|address| self.try_address(address, None)).collect();
        join_all(attempts).await
    }

    async fn try_address(&self, address: SocketAddr, expected: Option<NodeId>) -> Option<NodeId> {
        let node = self.connections.node_at(address, expected).await?;
        self.failure_detector.add_addresses(vec![address]).await;
        Some(node)
    }
}
