//! Client of the nodes' peer port. It authenticates with a certificate of the cluster for the role operator,
//! independently of user accounts.

mod api;
mod problem;
mod quotas;
mod sites;
mod transport;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use kvs_client::{ClusterFile, ClusterStatus, Duties, DutyOrder, DutyRequest, PeerStatus, Phase};
use kvs_operator_core::names::{Names, PEER_PORT};
use kvs_operator_core::observed::{
    Departure, Membership, NodePhase, NodeProblem, ObservedMember, ObservedPeer, Ordinal,
};
use kvs_types::UnixMillis;
use thiserror::Error;
use uuid::Uuid;

use crate::lease_guard::{LeaseExpired, LeaseGuard};

pub(crate) use self::api::encoded;
pub use self::api::{AUTH_DISABLED, ApiError, NodeApi};

const TIMEOUT: Duration = Duration::from_secs(3);

/// A request to a node failed.
#[derive(Debug, Error)]
pub enum NodeError {
    /// No certificate can be derived from the cluster file.
    #[error("no certificate can be derived from the cluster file: {0}")]
    Credentials(String),
    #[error("node at {0} cannot be reached: {1}")]
    Unreachable(SocketAddr, String),
    #[error("node at {0} does not answer within {1:?}")]
    TimedOut(SocketAddr, Duration),
    /// The node returns no status, and reports this problem.
    #[error("{}", .0.text)]
    Faulty(NodeProblem),
    #[error("the node rejected the request: {0}")]
    Rejected(String),
    /// The address belongs to another node now.
    #[error("the address belongs to {0} now")]
    WrongNode(String),
    /// This operator may have lost its lease.
    #[error(transparent)]
    LeaseExpired(#[from] LeaseExpired),
    #[error("invalid response of the node: {0}")]
    Malformed(#[from] serde_json::Error),
}

#[derive(Clone, Debug)]
pub struct NodeClient {
    tls: std::sync::Arc<rustls::ClientConfig>,
    guard: LeaseGuard,
}

impl NodeClient {
    /// `name` identifies this operator in its certificate. Orders require a valid lease.
    pub fn new(file: &ClusterFile, name: &str, guard: &LeaseGuard) -> Result<Self, NodeError> {
        Ok(Self { tls: transport::client_config(file, name)?, guard: guard.clone() })
    }

    /// Requests the status of all nodes in parallel, and sends each one the addresses of the others. A node
    /// that does not answer, or whose address belongs to another node, is only among the problems.
    pub async fn poll(
        &self,
        names: &Names,
        at: &BTreeMap<Ordinal, IpAddr>,
    ) -> (BTreeMap<Ordinal, ObservedMember>, BTreeMap<Ordinal, NodeProblem>) {
        let asking = at.iter().map(|(ordinal, ip)| async move {
            let others = at.values().filter(|other| *other != ip).map(|other| address(*other));
            match self.status(&names.node(*ordinal), *ip, others.collect()).await {
                Ok((member, problem)) => (*ordinal, Some(member), problem),
                Err(error) => (*ordinal, None, Some(problem::no_answer(&error))),
            }
        });
        let (mut members, mut problems) = (BTreeMap::new(), BTreeMap::new());
        for (ordinal, member, problem) in join_all(asking).await {
            members.extend(member.map(|member| (ordinal, member)));
            problems.extend(problem.map(|problem| (ordinal, problem)));
        }
        (members, problems)
    }

    /// Sends an order to a node with this id. After any error but [`NodeError::Rejected`] the node may have
    /// carried it out.
    pub async fn order(&self, ip: IpAddr, node: Uuid, order: DutyOrder) -> Result<(), NodeError> {
        self.duty(ip, DutyRequest { node: Some(node), order: Some(order), seeds: Vec::new() })
            .await
            .map(drop)
    }

    /// Requests the status of the node with this name.
    pub async fn status(
        &self,
        name: &str,
        ip: IpAddr,
        seeds: Vec<SocketAddr>,
    ) -> Result<(ObservedMember, Option<NodeProblem>), NodeError> {
        let duties = self.duty(ip, DutyRequest { seeds, ..DutyRequest::default() }).await?;
        let status = transport::post(&self.tls, address(ip), "status", Vec::new(), None).await;
        let status = status
            .map_err(|error| problem::without_status(&duties).map_or(error, NodeError::Faulty))?;
        let status = serde_json::from_slice(&status)?;
        let problem = problem::of_node(&status, &duties);
        Ok((member(name, status, duties)?, problem))
    }

    async fn duty(&self, ip: IpAddr, request: DutyRequest) -> Result<Duties, NodeError> {
        let body = serde_json::to_vec(&request)?;
        let guard = request.order.is_some().then_some(&self.guard);
        Ok(serde_json::from_slice(
            &transport::post(&self.tls, address(ip), "duty", body, guard).await?,
        )?)
    }
}

const fn address(ip: IpAddr) -> SocketAddr {
    SocketAddr::new(ip, PEER_PORT)
}

/// Converts a status, if it is from the node of this pod: addresses are reused.
fn member(name: &str, status: ClusterStatus, duties: Duties) -> Result<ObservedMember, NodeError> {
    if status.name != name || status.node != duties.node {
        return Err(NodeError::WrongNode(status.name));
    }
    let departure = duties.departure();
    Ok(ObservedMember {
        sites: sites::of_node(&status),
        node: status.node,
        version: Some(duties.version),
        phase: match status.phase() {
            Phase::Serving => NodePhase::Serving,
            Phase::Bootstrapping | Phase::Syncing => NodePhase::Bootstrapping,
            _ => NodePhase::Uninitialized,
        },
        draining: duties.draining,
        departure: match departure {
            Some(kvs_client::Departure::Left) => Some(Departure::Left),
            Some(_) => Some(Departure::Leaving),
            None => None,
        },
        now: UnixMillis(status.now),
        uptime: duties.uptime.map(Duration::from_millis),
        peers: status.peers.iter().map(|one| peer(one, sites::is_remote(&status, one))).collect(),
        secrets: duties.secrets,
        rescue: duties.rescue,
    })
}

fn peer(status: &PeerStatus, remote: bool) -> (Uuid, ObservedPeer) {
    let membership = match status.membership() {
        Some(kvs_client::Membership::Joined) => Membership::Joined,
        Some(kvs_client::Membership::Left) => Membership::Left,
        Some(kvs_client::Membership::Forgotten) => Membership::Forgotten,
        _ => Membership::NonMember,
    };
    let PeerStatus { id, reachable, founded_apart, agreed, .. } = *status;
    let (name, synced_until) = (status.name.clone(), agreed.map(UnixMillis));
    (id, ObservedPeer { name, membership, reachable, synced_until, founded_apart, remote })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn member_from(name: &str, of: u128, duties_of: u128) -> Result<ObservedMember, NodeError> {
        let status = json!({
            "cluster": Uuid::nil(), "node": Uuid::from_u128(of), "name": name, "life": "serving",
            "now": 1, "held": 0, "held_age": 0, "horizon": 0, "dead_waiting": 0, "clock_ahead": 0, "peers": [],
        });
        let duties =
            json!({ "node": Uuid::from_u128(duties_of), "version": "1", "draining": false });
        member(
            "db-1",
            serde_json::from_value(status).unwrap(),
            serde_json::from_value(duties).unwrap(),
        )
    }

    #[test]
    fn status_of_another_node_is_rejected() {
        assert_eq!(member_from("db-1", 1, 1).unwrap().node, Uuid::from_u128(1));
        assert!(
            matches!(member_from("db-2", 1, 1), Err(NodeError::WrongNode(name)) if name == "db-2")
        );
        // The address passed to another pod between the two requests.
        assert!(matches!(member_from("db-1", 1, 2), Err(NodeError::WrongNode(_))));
    }
}
