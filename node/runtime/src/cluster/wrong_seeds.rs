//! Seeds that lead to another site or cluster. `node/core/src/engine/separation.rs` decides which sites are separate.

use std::net::SocketAddr;

use kvs_core::failure_detector::{NodeInfo, SeedFailure, SeedState};
use kvs_network::failure_detector::FailureDetector;
use kvs_network::peer::{ErrorReply, PeerError};

use super::Cluster;
use super::replication::EngineHandle;

const OTHER_SITE: &str = "other-site";

/// A node has answered, but belongs to another one of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Foreign {
    Cluster,
    Site,
}

impl Foreign {
    pub(super) fn of(error: &PeerError) -> Option<Self> {
        match error {
            PeerError::Outsider { .. } => Some(Self::Cluster),
            PeerError::Refused(reply) if reply.code == OTHER_SITE => Some(Self::Site),
            _ => None,
        }
    }
}

/// Refuses to tell a node of another site about the nodes of this one, so that their failure detectors stay apart. If they
/// have met before a link was known, only the engine keeps the sites separate.
pub(super) fn check_caller(
    caller: &NodeInfo,
    engine: &EngineHandle,
    failure_detector: &FailureDetector,
) -> Result<(), ErrorReply> {
    let is_known = failure_detector.view().reachable().any(|known| known.info.node == caller.node);
    if is_at_other_site(caller, engine) && !is_known {
        let text = "it is at another site, which is reached only over links";
        return Err(ErrorReply::new(409, OTHER_SITE, text));
    }
    Ok(())
}

fn is_at_other_site(node: &NodeInfo, engine: &EngineHandle) -> bool {
    node.site.as_ref().is_some_and(|site| engine.latest().other_sites.contains(site))
}

impl Cluster {
    pub fn is_at_other_site(&self, node: &NodeInfo) -> bool {
        is_at_other_site(node, &self.engine)
    }

    /// The peer addresses of the seeds that are at other sites.
    pub fn seeds_at_other_sites(&self) -> Vec<SocketAddr> {
        let view = self.failure_detector.view();
        let met = view.reachable().filter(|node| self.is_at_other_site(&node.info));
        let met = met.map(|node| node.info.peer).filter(|at| view.seed_addresses.contains(at));
        self.foreign_seeds(Foreign::Site).into_iter().chain(met).collect()
    }

    /// The peer addresses of the seeds that have another cluster file.
    pub fn seeds_of_other_clusters(&self) -> Vec<SocketAddr> {
        self.foreign_seeds(Foreign::Cluster)
    }

    fn foreign_seeds(&self, kind: Foreign) -> Vec<SocketAddr> {
        let view = self.failure_detector.view();
        let failures = view.seeds.iter().flat_map(|seed| match seed {
            SeedState::Fails(failures) => failures.as_slice(),
            _ => &[],
        });
        let addresses = failures.filter_map(|failure| match failure {
            SeedFailure::NoAnswer { address, .. } => Some(*address),
            _ => None,
        });
        addresses.filter(|at| self.connections.foreign().get(at) == Some(&kind)).collect()
    }
}
