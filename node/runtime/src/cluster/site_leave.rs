//! A whole site leaves the cluster: one node makes its members leave, one at a time.
//!
//! Gateways leave last. Each member then hands its data to a node that still has a link, and no link has to be opened
//! again, which fails if the other site dials only the address of a node that has left.

mod check;

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use kvs_client::ClusterStatus;
use kvs_core::audit::{Event, Subject};
use kvs_core::engine::Input;
use kvs_core::{NodeId, Right};
use kvs_network::peer::{PeerError, PeerRoute};
use kvs_storage::audit_log::AuditEvent;
use tokio::sync::watch;

pub use self::check::LeaveSiteError;
use super::Cluster;
use crate::cluster::replication::{EngineHandle, PeerConnections};
use crate::database::Database;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The code with which a member answers that it has to stay.
pub(super) const ONLY_MEMBER: &str = "only-member";

impl Cluster {
    /// Starts to make all members of this site leave, unless this node has done so before. Returns those that have yet to.
    pub fn leave_site(
        &self,
        database: &Arc<Database>,
        status: &ClusterStatus,
    ) -> Result<watch::Receiver<Vec<NodeId>>, LeaveSiteError> {
        let mut begun = self.site_leave.lock().unwrap_or_else(PoisonError::into_inner);
        let was_refused = |remaining: &mut watch::Receiver<Vec<NodeId>>| {
            remaining.has_changed().is_err() && !remaining.borrow().is_empty()
        };
        if !database.lifecycle().ending_tasks().is_cancelled()
            && begun.take_if(was_refused).is_some()
        {
            return Err(LeaveSiteError::LastMember);
        }
        if let Some(remaining) = &*begun {
            return Ok(remaining.clone());
        }
        let order = check::order_of_leaving(status)?;
        tracing::warn!("this site is leaving the cluster permanently");
        let (sender, remaining) = watch::channel(order);
        let leave = SiteLeave {
            database: database.clone(),
            engine: self.engine.clone(),
            connections: self.connections.clone(),
        };
        database.lifecycle().spawn_until_stop(leave.run(sender));
        Ok(begun.insert(remaining).clone())
    }
}

struct SiteLeave {
    database: Arc<Database>,
    engine: EngineHandle,
    connections: Arc<PeerConnections>,
}

impl SiteLeave {
    async fn run(self, remaining: watch::Sender<Vec<NodeId>>) -> Result<(), LeaveSiteError> {
        let order = remaining.borrow().clone();
        for member in order {
            while !self.make_leave(member).await? {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            remaining.send_modify(|remaining| remaining.retain(|other| *other != member));
        }
        Ok(())
    }

    /// Returns whether the member has left.
    async fn make_leave(&self, member: NodeId) -> Result<bool, LeaveSiteError> {
        if member == self.database.identity().node {
            return leave_with_site(&self.database, &self.engine).await;
        }
        match self.connections.request(member, PeerRoute::Leave, Bytes::new()).await {
            Ok(has_left) => Ok(has_left == "true"),
            Err(PeerError::Refused(reply)) if reply.code == ONLY_MEMBER => {
                Err(LeaveSiteError::LastMember)
            }
            // This node drops the address of a member as soon as it learns of its departure.
            Err(_) => {
                let status = self.engine.status().await;
                Ok(status.is_some_and(|status| status.members.has_departed(member)))
            }
        }
    }
}

/// Starts to leave, unless this node is leaving already. Returns whether it has left.
pub(super) async fn leave_with_site(
    database: &Database,
    engine: &EngineHandle,
) -> Result<bool, LeaveSiteError> {
    if database.admin().departure().is_none() {
        tracing::warn!("leaving the cluster with this site: client writes are refused from now on");
        database
            .audit()
            .record(AuditEvent::done(Event::Admin(Right::UpdateCluster), Subject::Node));
        database.start_leaving();
    }
    // Every time, since an earlier request may have been cancelled here.
    engine.input(Input::Leave).await;
    if engine.status().await.is_some_and(|status| status.leaving.is_none()) {
        return Err(LeaveSiteError::LastMember);
    }
    Ok(database.admin().has_left())
}
