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

use crate::cluster::replication::PeerConnections;
use crate::database::Database;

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
        Box::pin(check_all(&database, &connections, reachable)).await;
    }
}

async fn check_all(database: &Arc<Database>, connections: &PeerConnections, peers: Vec<NodeId>) {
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
    save(database, changed).await;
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

async fn save(database: &Arc<Database>, changed: BTreeMap<NodeId, ObservedLog>) {
    if changed.is_empty() {
        return;
    }
    let saving = database.clone();
    let saved = kvs_system::task::spawn_blocking(move || saving.audit().save_peers(changed)).await;
    if let Ok(Err(error)) = saved {
        tracing::warn!(%error, "heads of other nodes' audit logs were not saved; trying again");
    }
}
