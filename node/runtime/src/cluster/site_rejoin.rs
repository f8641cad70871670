//! A whole site gives up its stores and copies the data of another one: one node makes its members start over.
//!
//! All of them have to, since a member that kept its store would hold the link, and be refused again. The node that was
//! asked goes last, so that its store has the writes of all, and one merge adds them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kvs_client::ClusterStatus;
use kvs_core::audit::{Event, Subject};
use kvs_core::engine::{Cause, Input, PeerReplication, StartOver};
use kvs_core::{NodeId, Right, Timestamp};
use kvs_network::peer::PeerRoute;
use kvs_storage::audit_log::AuditEvent;
use thiserror::Error;

use super::Cluster;
use crate::cluster::replication::{EngineHandle, PeerConnections};
use crate::database::Database;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long the last node waits for writes of the others. What does not arrive is in their own kept stores.
const COLLECT_TIMEOUT: Duration = Duration::from_secs(15);

/// No member has given up its store.
#[derive(Debug, PartialEq, Eq, Error)]
pub enum RejoinSiteError {
    #[error("no other site refuses its store; `kvs site list` shows the state of its links")]
    NotRefused,
    #[error(
        "it has a working link to site {0}, whose data it would copy again; if that site has to rejoin too, \
         stop its nodes first"
    )]
    Linked(String),
    #[error("its member {0} cannot be asked to rejoin ({1}); update that node, or stop it")]
    Member(String, String),
}

/// Why another site refuses the store of this one, if a rejoin would end that.
pub fn refusal_of_site(status: &ClusterStatus) -> Option<&str> {
    status.links.iter().find(|link| link.allows_rejoin == Some(true))?.error.as_deref()
}

impl Cluster {
    /// Starts to make all reachable members of this site start over.
    pub async fn rejoin_site(
        &self,
        database: &Arc<Database>,
        status: &ClusterStatus,
    ) -> Result<(), RejoinSiteError> {
        refusal_of_site(status).ok_or(RejoinSiteError::NotRefused)?;
        if let Some(link) = status.links.iter().find(|link| link.up) {
            return Err(RejoinSiteError::Linked(link.site.clone().unwrap_or_default()));
        }
        let local = status.peers.iter().filter(|peer| !peer.remote && peer.standing.is_some());
        let mut members = Vec::new();
        for peer in local.clone().filter(|peer| peer.reachable && !peer.founded_apart) {
            // A request without a body changes nothing, and shows that the member can be asked.
            let id = NodeId::new(peer.id);
            self.connections.request(id, PeerRoute::Rejoin, Bytes::new()).await.map_err(
                |error| RejoinSiteError::Member(status.called(peer.id), error.to_string()),
            )?;
            members.push(id);
        }
        let mut start_over = StartOver::new(Cause::Rejoin, Timestamp::MIN);
        start_over.rejoining.avoided =
            local.map(|peer| peer.id).chain([status.node]).map(NodeId::new).collect();
        tracing::warn!("this site was asked to give up its stores, and to join again");
        let rejoin = SiteRejoin {
            database: database.clone(),
            engine: self.engine.clone(),
            connections: self.connections.clone(),
            members,
        };
        database.lifecycle().spawn_until_stop(rejoin.run(start_over));
        Ok(())
    }
}

struct SiteRejoin {
    database: Arc<Database>,
    engine: EngineHandle,
    connections: Arc<PeerConnections>,
    members: Vec<NodeId>,
}

impl SiteRejoin {
    async fn run(self, start_over: StartOver) {
        let began = self.database.times().timestamp;
        self.collect_until(|peer| peer.synced_up_to.is_some_and(|at| at.millis() > began)).await;
        let for_others =
            StartOver { continued_by: vec![self.database.name()], ..start_over.clone() };
        // A plain struct always serializes.
        let body = Bytes::from(serde_json::to_vec(&for_others).unwrap_or_default());
        for member in &self.members {
            let asked = self.connections.request(*member, PeerRoute::Rejoin, body.clone()).await;
            if let Err(error) = asked {
                tracing::warn!(%member, %error, "a member did not confirm that it starts over");
            }
        }
        // They finish the requests of their clients first.
        self.collect_until(|_| false).await;
        self.database.start_over(&start_over);
    }

    /// Syncs with the members until each is done or has stopped.
    async fn collect_until(&self, is_done: impl Fn(&PeerReplication) -> bool) {
        let is_awaited = |peer: &PeerReplication| {
            self.members.contains(&peer.node) && peer.reachable && !is_done(peer)
        };
        let collecting = async {
            while self.engine.status().await.is_some_and(|now| now.peers.iter().any(is_awaited)) {
                self.engine.input(Input::SyncAll).await;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(COLLECT_TIMEOUT, collecting).await;
    }
}

/// Handles the request of the node that makes its site rejoin.
pub(super) fn rejoin_with_site(database: &Database, body: &[u8]) -> serde_json::Result<()> {
    if !body.is_empty() {
        let start_over = serde_json::from_slice(body)?;
        database
            .audit()
            .record(AuditEvent::done(Event::Admin(Right::UpdateCluster), Subject::Node));
        database.start_over(&start_over);
    }
    Ok(())
}
