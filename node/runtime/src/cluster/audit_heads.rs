//! Compares the heads of other nodes' audit logs while the node runs: see
//! [`audit_log`](kvs_storage::audit_log).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use kvs_core::NodeId;
use kvs_core::audit::{Event, Subject};
use kvs_network::failure_detector::FailureDetector;
use kvs_network::peer::PeerRoute;
use kvs_storage::audit_log::{AuditEvent, HeadRequest, HeadResponse, ObservedLog, verify_response};
use kvs_storage::caller::Caller;
use kvs_storage::writer::{SubmitError, WriteError};
use thiserror::Error;

use super::Cluster;
use crate::audit::acknowledgement::Acknowledgement;
use crate::audit::{Audit, AuditError};
use crate::cluster::replication::PeerConnections;
use crate::database::Database;

/// Why the alarm about a log has not ended.
#[derive(Debug, Error)]
pub enum NotAcknowledged {
    #[error(
        "this node reports no rewrite of that member's audit log; use a node that has the problem `audit-rewritten`"
    )]
    NoAlarm,
    #[error("that member does not send the present head of its audit log: {0}")]
    NoHead(String),
    #[error(transparent)]
    Submit(#[from] SubmitError),
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The acknowledgement may have been written, and then takes effect later.
    #[error(transparent)]
    Audit(#[from] AuditError),
}

/// Accepts the rewritten log of a peer as it is now. Other nodes follow at their next check.
pub async fn acknowledge(
    cluster: &Cluster,
    database: &Arc<Database>,
    caller: &Caller,
    peer: NodeId,
) -> Result<(), NotAcknowledged> {
    let _turn = database.audit().peer_checks.lock().await;
    if database.audit().peers().get(&peer).is_none_or(|seen| seen.alarm.is_none()) {
        return Err(NotAcknowledged::NoAlarm);
    }
    let accepted = check(database, &cluster.connections, peer, None).await;
    let acknowledgement = Acknowledgement {
        accepted: accepted.map_err(NotAcknowledged::NoHead)?,
        at: database.now(),
        user: caller.user(),
        via: database.identity().node,
    };
    let write = acknowledgement.to_write().map_err(AuditError::from)?;
    database.write_for(caller.subject(), vec![write]).await?.pop().transpose()?;
    Ok(blocking(database, move |audit| audit.consider(peer, &acknowledgement, true)).await?)
}

/// Requests the heads of all reachable nodes at every sync interval, until the node stops.
pub(super) async fn run(
    database: Arc<Database>,
    connections: Arc<PeerConnections>,
    failure_detector: FailureDetector,
) {
    if !database.audit().is_on() {
        return;
    }
    let mut ticks = kvs_system::time::ticks(database.settings().sync_interval.into());
    loop {
        ticks.tick().await;
        let reachable: Vec<NodeId> =
            failure_detector.view().reachable().map(|node| node.info.node).collect();
        if let Err(error) = Box::pin(check_all(&database, &connections, reachable)).await {
            tracing::warn!(%error, "heads of other nodes' audit logs were not saved; trying again");
        }
    }
}

async fn check_all(
    database: &Arc<Database>,
    connections: &PeerConnections,
    peers: Vec<NodeId>,
) -> Result<(), AuditError> {
    let _turn = database.audit().peer_checks.lock().await;
    // An error here must not stop the checks.
    let acknowledgements = blocking(database, Audit::new_acknowledgements).await;
    let known = database.audit().peers();
    let mut changed = BTreeMap::new();
    let mut responded = BTreeMap::new();
    let mut causes = BTreeMap::new();
    for peer in peers {
        let known = known.get(&peer);
        let head = check(database, connections, peer, known).await;
        if known.is_some() {
            responded.insert(peer, head.is_ok());
        }
        match head {
            Ok(head) if Some(&head) == known => {}
            Ok(head) => drop(changed.insert(peer, head)),
            Err(cause) => {
                tracing::debug!(%peer, cause, "no head of the audit log from a peer");
                causes.insert(peer, cause);
            }
        }
    }
    for peer in database.audit().record_responses(&responded, database.now()) {
        let cause = causes.remove(&peer).unwrap_or_default();
        tracing::warn!(%peer, cause, "the audit log of a node cannot be checked any more");
    }
    for (peer, head) in &changed {
        let had_alarm = known.get(peer).is_some_and(|known| known.alarm.is_some());
        if let Some(alarm) = head.alarm.as_ref().filter(|_| !had_alarm) {
            let size = head.head.head.size;
            let why = alarm.why;
            tracing::error!(%peer, size, %why, "a node rewrote its audit log, or its disk was copied or restored to an old image");
            database.audit().record(AuditEvent::done(Event::PeerRewrote(*peer), Subject::Node));
        }
    }
    if !changed.is_empty() {
        blocking(database, move |audit| audit.save_peers(changed)).await?;
    }
    for (peer, acknowledgement) in acknowledgements? {
        let was_checked = responded.get(&peer) == Some(&true);
        blocking(database, move |audit| audit.consider(peer, &acknowledgement, was_checked))
            .await?;
    }
    Ok(())
}

/// What is known of a peer's log after its response, or why there is no valid one.
async fn check(
    database: &Database,
    connections: &PeerConnections,
    peer: NodeId,
    known: Option<&ObservedLog>,
) -> Result<ObservedLog, String> {
    let since = known.map(|known| known.head.head.size);
    // A struct of a number always serializes.
    let request = Bytes::from(serde_json::to_vec(&HeadRequest { since }).unwrap_or_default());
    let response = connections.request(peer, PeerRoute::Audit, request).await;
    let response = response.map_err(|error| error.explain_for_member())?;
    let response: HeadResponse =
        serde_json::from_slice(&response).map_err(|error| error.to_string())?;
    verify_response((database.audit().cluster(), peer), known, response, database.now())
        .map_err(|why| why.to_string())
}

async fn blocking<T: Send + 'static>(
    database: &Arc<Database>,
    work: impl FnOnce(&Audit) -> Result<T, AuditError> + Send + 'static,
) -> Result<T, AuditError> {
    let database = database.clone();
    let done = kvs_system::task::spawn_blocking(move || work(database.audit())).await;
    // The runtime has logged the panic, which stops the node.
    done.unwrap_or(Err(SubmitError::Stopping.into()))
}
