//! Lists entries of the audit log of any member. A request for another site passes the gateways on the way there.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kvs_client::{AuditPage, ErrorCode};
use kvs_core::audit::{KeyHasher, SignedTreeHead};
use kvs_core::engine::SiteLink;
use kvs_core::{NodeId, SiteName};
use kvs_network::peer::{ErrorReply, PeerError, PeerReply, PeerRoute, RefusalReason};
use kvs_storage::audit_log::{LogReader, PublicKey};
use kvs_storage::caller::Caller;
use kvs_storage::local;
use kvs_storage::store::StoreError;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::time::timeout;

use super::Cluster;
use super::peer_api::{json, parse};
use crate::audit::page::{EntryQuery, PageReader, view_head};
use crate::database::{Database, ReadError};

/// How long a list waits for a head that covers the latest entries. A log must be readable while its disk refuses writes.
const SIGN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long it waits for another member. This is well below the patience of clients and proxies.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
const NO_LINK: &str = "no link leads to its site; see `kvs site list`";

#[derive(Debug, Error)]
pub enum NotListed {
    #[error("it keeps no audit log, since `tamper_logging_enabled` is off there")]
    SwitchedOff,
    #[error("its log has no signed head yet")]
    NoHead,
    #[error("its log cannot be read: {0}")]
    Read(#[from] ReadError),
    /// Another member has sent no page.
    #[error("{0}")]
    Unanswered(String),
}

/// The body of [`PeerRoute::AuditEntries`]. The response is an [`AuditPage`].
#[derive(Debug, Serialize, Deserialize)]
struct Request {
    target: NodeId,
    query: EntryQuery,
    /// The nodes that have sent the request on, in their order.
    passed: Vec<NodeId>,
}

/// The last signed head of this node's log, and its key.
pub fn signed_head(database: &Database) -> Result<(SignedTreeHead, PublicKey), NotListed> {
    if !database.audit().is_on() {
        return Err(NotListed::SwitchedOff);
    }
    database.audit().head().ok_or(NotListed::NoHead)
}

/// A page of this node's log, which reaches up to the writes that were acknowledged before.
pub async fn own(
    database: &Arc<Database>,
    caller: &Caller,
    query: EntryQuery,
) -> Result<AuditPage, NotListed> {
    let audit = database.audit().clone();
    let signing = kvs_system::task::spawn_blocking(move || audit.sign());
    let _reported_by_maintenance = timeout(SIGN_TIMEOUT, signing).await;
    let (head, key) = signed_head(database)?;
    let source = database.clone();
    let reading = database.view(caller, move |view| {
        // The key of the digest changes when an empty node joins its cluster.
        let identity = local::identity(view.read)?;
        let identity = identity.ok_or_else(|| StoreError::Failed("it has no identity".into()))?;
        let reader = PageReader {
            store: view.read,
            log: LogReader::open(view.read, &source.settings().data_dir)?,
            hasher: KeyHasher::new(identity.digest_key.bytes()),
            authenticator: source.authenticator(),
            now: source.now(),
            scan: view.scan_keys,
        };
        reader.page(&query, view_head(&head, &key))
    });
    Ok(reading.await?)
}

/// A page of another member's log.
pub async fn of_member(
    database: &Database,
    cluster: &Cluster,
    target: NodeId,
    query: EntryQuery,
) -> Result<AuditPage, NotListed> {
    let request = Request { target, query, passed: Vec::new() };
    let reply = send_on(database, cluster, request).await.map_err(NotListed::Unanswered)?;
    serde_json::from_slice(&reply)
        .map_err(|error| NotListed::Unanswered(format!("its reply is malformed: {error}")))
}

/// Answers the request of a peer, or sends it on.
pub(super) async fn answer(
    database: &Arc<Database>,
    cluster: Option<&Cluster>,
    body: &[u8],
) -> Result<PeerReply, ErrorReply> {
    let request: Request = parse(body)?;
    // With the status of `member-unreachable`, the transport would log the asking node as a faulty caller.
    let failed = |reason: String| ErrorReply::new(502, ErrorCode::MemberUnreachable.name(), reason);
    if request.target == database.identity().node {
        let page = own(database, &Caller::local_admin(), request.query).await;
        return page.map(|page| json(&page)).map_err(|error| failed(error.to_string()));
    }
    let cluster = cluster.ok_or_else(|| failed("a gateway on the way is starting".to_owned()))?;
    send_on(database, cluster, request).await.map(PeerReply::Message).map_err(failed)
}

/// Returns the reply of the target, or the reason why there is none.
async fn send_on(
    database: &Database,
    cluster: &Cluster,
    mut request: Request,
) -> Result<Bytes, String> {
    request.passed.push(database.identity().node);
    let status = cluster.engine.status().await.ok_or("a node on the way is stopping")?;
    let links = cluster.engine.latest().coverage.links.clone();
    let hops = request.next_hops(&links, |node| status.members.site_of(node).cloned());
    // A struct of numbers and texts always serializes.
    let body = Bytes::from(serde_json::to_vec(&request).unwrap_or_default());
    let asking = async {
        let mut reasons = Vec::new();
        for hop in hops {
            match cluster.connections.request(hop, PeerRoute::AuditEntries, body.clone()).await {
                Ok(reply) => return Ok(reply),
                Err(error) => reasons.push(explain(&error)),
            }
        }
        Err(reasons.into_iter().find(|it| it != NO_LINK).unwrap_or_else(|| NO_LINK.to_owned()))
    };
    let silent = |_elapsed| format!("no reply within {} s", ANSWER_TIMEOUT.as_secs());
    timeout(ANSWER_TIMEOUT, asking).await.map_err(silent)?
}

fn explain(error: &PeerError) -> String {
    match error {
        PeerError::Refused(reply) if reply.code == RefusalReason::UnknownRoute.name() => {
            "it, or a gateway on the way, runs a release before 0.6; upgrade it, or send the request to that member itself"
                .to_owned()
        }
        _ => error.explain_for_member(),
    }
}

impl Request {
    /// The nodes that the last one in `passed` tries in turn. Without a link to the target's site, the request searches
    /// the sites that it has not been to.
    fn next_hops(
        &self,
        links: &[SiteLink],
        site_of: impl Fn(NodeId) -> Option<SiteName>,
    ) -> Vec<NodeId> {
        let Some(&me) = self.passed.last() else { return Vec::new() };
        let wanted = match (site_of(me), site_of(self.target)) {
            (Some(own), Some(wanted)) if own != wanted => wanted,
            _ => return vec![self.target],
        };
        let visited: Vec<SiteName> = self.passed.iter().copied().filter_map(site_of).collect();
        let is_linked = links.iter().any(|link| link.site == wanted);
        let leads_on = |link: &&SiteLink| {
            if is_linked { link.site == wanted } else { !visited.contains(&link.site) }
        };
        let hop =
            |link: &SiteLink| if link.gateway == me { link.remote_gateway } else { link.gateway };
        links.iter().filter(leads_on).map(hop).filter(|hop| !self.passed.contains(hop)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_finds_a_site_behind_another_one_and_never_returns() {
        // The first digit of a node is its site.
        let node = |number: u8| NodeId::from_bytes([number; 16]);
        let site = |number: u8| format!("site{}", number / 10).parse::<SiteName>().unwrap();
        let hops = |passed: &[u8], target: u8, links: &[(u8, u8)]| {
            let link = |&(near, far): &(u8, u8)| SiteLink {
                site: site(far),
                gateway: node(near),
                remote_gateway: node(far),
            };
            let links: Vec<_> = links.iter().map(link).collect();
            let passed = passed.iter().copied().map(node).collect();
            let request = Request { target: node(target), query: EntryQuery::default(), passed };
            let hops = request.next_hops(&links, |id| Some(site(id.as_bytes()[0])));
            hops.iter().map(|id| id.as_bytes()[0]).collect::<Vec<_>>()
        };
        assert_eq!(hops(&[11], 12, &[(12, 21)]), [12]);
        assert_eq!(hops(&[11], 32, &[(12, 21)]), [12]);
        assert_eq!(hops(&[11, 12], 32, &[(12, 21)]), [21]);
        let of_hub = [(21, 12), (21, 41), (22, 31)];
        assert_eq!(hops(&[11, 12, 21], 32, &of_hub), [22]);
        assert_eq!(hops(&[11, 12, 21], 51, &of_hub), [41, 22]);
        assert_eq!(hops(&[11, 12, 21, 22], 51, &of_hub), [31]);
        assert!(hops(&[11, 12, 21, 41], 51, &[(41, 21)]).is_empty());
    }
}
