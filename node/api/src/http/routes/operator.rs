//! The routes for the cluster's operator, on the port for peers.
//!
//! The operator has the cluster's secret, with which it could be a member and write anything. So it has the rights
//! of the data's owner, for what it looks after: accounts, quotas and backups as requests of the API ([`relay`]), and orders
//! to a node ([`carry_out`]), which are the same actions as the API's `/cluster/…`. Keys are not served here: the operator
//! reads and writes them on the port for clients, as a user with rights for the prefixes of `KvsConfigMap`s.

use std::sync::{Arc, Weak};

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Method, Request, Response, Uri};
use kvs_client::{Duties, DutyOrder, DutyRequest, ErrorCode, RelayAnswer, RelayRequest};
use kvs_core::audit::{Event, Outcome, Subject};
use kvs_core::{NodeId, Right};
use kvs_network::peer::{ErrorReply, PeerCaller, PeerHandler, PeerReply, PeerRole, PeerRoute};
use kvs_runtime::cluster::peer_api::{json, malformed, parse};
use kvs_runtime::node::Node;
use kvs_runtime::node::problems::Stops;
use kvs_storage::audit_log::AuditEvent;
use kvs_storage::local::kept;
use serde_json::Value;
use uuid::Uuid;

use super::node::health;
use crate::http::app::SharedState;
use crate::http::{App, respond};
use crate::operations::cluster::{begin_drain, begin_leave, forget_member};
use crate::operations::{Error, NotForgotten};

/// Answers the operator as long as the node runs.
#[derive(Debug)]
pub(crate) struct OperatorApi {
    /// Weak, since the node's port for peers holds this.
    node: Weak<Node>,
    shared: Arc<SharedState>,
}

impl OperatorApi {
    pub(crate) fn new(app: &App) -> Self {
        Self { node: Arc::downgrade(app.node()), shared: app.shared.clone() }
    }
}

impl PeerHandler for OperatorApi {
    fn handle(
        &self,
        caller: PeerCaller,
        route: PeerRoute,
        body: Bytes,
    ) -> BoxFuture<'_, PeerReply> {
        Box::pin(async move {
            let stopping = || ErrorReply::of(ErrorCode::Stopping, "it is stopping");
            let Some(node) = self.node.upgrade() else { return PeerReply::Error(stopping()) };
            if route == PeerRoute::Relay
                && node.database().lifecycle().finishing_requests().is_cancelled()
            {
                // Another node may never be sent what is written from here on.
                return PeerReply::Error(stopping());
            }
            let app = App::with_state(node.clone(), self.shared.clone()).for_admin_socket();
            // What was begun is finished even if the operator closes the connection.
            let answering = node.database().lifecycle().spawn(async move {
                match (route, caller.role) {
                    (PeerRoute::Relay, PeerRole::Operator(name)) => {
                        Ok(json(&relay(app, name, &body).await?))
                    }
                    (PeerRoute::OperatorCommand, PeerRole::Operator(_)) => {
                        Ok(json(&order(app.node(), &body).await?))
                    }
                    _ => Err(ErrorReply::new(403, "not-an-operator", "this is for the operator")),
                }
            });
            let answer = answering.await.unwrap_or_else(|_panicked| Err(stopping()));
            answer.unwrap_or_else(PeerReply::Error)
        })
    }
}

/// Refuses what is meant for another node: addresses of pods are used again.
fn check_node(node: &Node, meant: Uuid) -> Result<(), ErrorReply> {
    let me = node.database().identity().node.uuid();
    if meant == me {
        Ok(())
    } else {
        Err(ErrorReply::new(409, "not-me", format!("this is node {me}")))
    }
}

/// Carries out the order of a request, if it has one, and returns the state of the node.
async fn order(node: &Arc<Node>, body: &[u8]) -> Result<Duties, ErrorReply> {
    let DutyRequest { node: meant, order, seeds } = parse(body)?;
    let me = node.database().identity().node.uuid();
    check_node(node, meant.unwrap_or(me))?;
    if let Some(cluster) = node.cluster().filter(|_| !seeds.is_empty()) {
        cluster.failure_detector.add_addresses(seeds).await;
    }
    if let Some(order) = order {
        tracing::debug!(?order, "an order of the operator");
        let changes = changes(node, order);
        let done = carry_out(node, order).await;
        if changes {
            record(node, done.is_ok()).await;
        }
        done?;
    }
    let problems = node.problems().await;
    Ok(Duties {
        node: me,
        supports_join: true,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        draining: node.database().admin().is_draining(),
        departure: node.database().admin().departure().map(|departure| departure.name().to_owned()),
        rescue: !kept::list(&node.database().settings().data_dir).is_empty(),
        secrets: node.cluster().map_or_default(|cluster| cluster.secrets(node.database())),
        not_ready: not_ready(node),
        unwritable: problems.causes(&[Stops::Writes]),
        problems: Some(problems.to_api()),
        uptime: node.database().uptime().as_millis().try_into().ok(),
    })
}

fn not_ready(node: &Node) -> Option<String> {
    let error = health::check_ready(node).err()?;
    let waits_for = node.waits_for(None).filter(|_| matches!(error, Error::Syncing));
    Some(waits_for.map_or_else(|| error.to_string(), |what| format!("it waits for {what}")))
}

/// Whether an order changes anything: the operator repeats its orders.
fn changes(node: &Node, order: DutyOrder) -> bool {
    match order {
        DutyOrder::Drain => !node.database().admin().is_draining(),
        DutyOrder::Serve => node.database().admin().is_draining(),
        DutyOrder::Leave => node.database().admin().departure().is_none(),
        DutyOrder::Compare | DutyOrder::CheckServiceAccounts => false,
        DutyOrder::Join => node.database().admin().has_left(),
        DutyOrder::Found | DutyOrder::Forget(_) => true,
    }
}

/// Records an order in the audit log, as an administrator's action.
async fn record(node: &Node, done: bool) {
    let event = Event::Admin(Right::UpdateCluster);
    let subject = Subject::Socket;
    let outcome = if done { Outcome::Done } else { Outcome::Failed };
    // If it cannot be recorded, that is counted and logged, and undoes nothing.
    let _ = node
        .database()
        .audit()
        .record_durably(AuditEvent { event, subject, record: None, outcome })
        .await;
}

async fn carry_out(node: &Arc<Node>, order: DutyOrder) -> Result<(), ErrorReply> {
    let Some(cluster) = node.cluster() else {
        return Err(ErrorReply::of(ErrorCode::Stopping, "it is no member of a cluster yet"));
    };
    match order {
        DutyOrder::Drain => begin_drain(node),
        DutyOrder::Serve => node.database().admin().set_draining(false),
        DutyOrder::Compare => cluster.sync_all().await,
        DutyOrder::Join if node.database().admin().has_left() => cluster.rejoin().await,
        // Only a person decides which of two stores gives way.
        DutyOrder::Join => {}
        DutyOrder::CheckServiceAccounts => {
            let settings = &node.database().settings().kubernetes;
            let checked = node.identities().check_service_accounts(settings).await;
            checked
                .map_err(|error| ErrorReply::new(503, "tokens-uncheckable", error.to_string()))?;
        }
        DutyOrder::Found => cluster.create_cluster().await,
        DutyOrder::Leave => begin_leave(node, cluster).await.map_err(|error| refusal(&error))?,
        DutyOrder::Forget(member) => {
            forget_member(node, cluster, NodeId::new(member))
                .await
                .map_err(|error| refusal(&error))?;
        }
    }
    Ok(())
}

/// The codes that released operators know.
fn refusal(error: &Error) -> ErrorReply {
    let code = match error {
        Error::Stopping => return ErrorReply::of(ErrorCode::Stopping, error.to_string()),
        Error::OnlyMember => ErrorCode::OnlyMember.name(),
        Error::NotMember => "not-member",
        Error::NotForgotten(NotForgotten::Reachable(_)) => "reachable",
        _ => "not-forgotten",
    };
    ErrorReply::new(409, code, error.to_string())
}

/// The paths that the operator may use, with all below them.
const RELAYED: [&str; 6] =
    ["/api/users", "/api/groups", "/api/tokens", "/api/keys", "/api/backups", "/api/backup/status"];
/// The most bytes that the status and JSON syntax add to a response's body.
const FRAME_SIZE: usize = 64;

/// Handles an API request with the owner's rights.
async fn relay(app: App, operator: String, body: &[u8]) -> Result<RelayAnswer, ErrorReply> {
    let request: RelayRequest = parse(body)?;
    check_node(app.node(), request.node)?;
    let (request, relayed) = parse_request(request)?;
    if request.method() != Method::GET {
        // Without the rest of the path: names of users belong in the audit log only.
        tracing::info!(operator, method = %request.method(), path = relayed, "request of the operator");
    }
    relay_response(respond(app, request).await).await
}

/// Returns the request with the entry of [`RELAYED`] that permits it.
fn parse_request(request: RelayRequest) -> Result<(Request<Body>, &'static str), ErrorReply> {
    let RelayRequest { method, path, body, .. } = request;
    let uri: Uri = path.parse().map_err(|_malformed| malformed("the path cannot be read"))?;
    let relayed =
        relayed_path(uri.path()).filter(|_| uri.authority().is_none()).ok_or_else(|| {
            let text = format!("only quotas and {} are relayed", RELAYED.join(", "));
            ErrorReply::new(403, "not-relayed", text)
        })?;
    let body = body.map_or_else(Body::empty, |body| Body::from(body.to_string()));
    let request = Request::builder().method(method.as_str()).uri(uri).body(body);
    Ok((request.map_err(|_malformed| malformed("the method cannot be read"))?, relayed))
}

/// The entry of [`RELAYED`] that a path belongs to, or the route of quotas.
fn relayed_path(path: &str) -> Option<&'static str> {
    // No segment of a key begins with `_`, so this is never a key.
    if path.starts_with("/kv/") && path.ends_with("/_quota") {
        return Some("/kv/{prefix}/_quota");
    }
    let is_below = |relayed: &&str| {
        path.strip_prefix(relayed)
            .is_some_and(|rest| matches!(rest.chars().next(), None | Some('/')))
    };
    RELAYED.into_iter().find(is_below)
}

async fn relay_response(response: Response<Body>) -> Result<RelayAnswer, ErrorReply> {
    let status = response.status().as_u16();
    let limit = PeerRoute::Relay.response_limit() - FRAME_SIZE;
    let bytes = to_bytes(response.into_body(), limit).await;
    let too_large =
        |_error| ErrorReply::new(500, ErrorCode::TooLarge.name(), "the response is too large");
    let bytes = bytes.map_err(too_large)?;
    let body = if bytes.is_empty() { Ok(Value::Null) } else { serde_json::from_slice(&bytes) };
    let body =
        body.map_err(|_error| ErrorReply::new(500, "no-json", "the response is not JSON"))?;
    Ok(RelayAnswer { status, body })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_for(method: &str, path: &str) -> Result<&'static str, String> {
        let (node, method, path) = (uuid::Uuid::nil(), method.to_owned(), path.to_owned());
        let parsed = parse_request(RelayRequest { node, method, path, body: None });
        parsed.map(|(_, relayed)| relayed).map_err(|refusal| refusal.code)
    }

    #[test]
    fn accounts_and_backups_are_relayed() {
        for path in ["/api/users", "/api/users?limit=1", "/api/tokens/x", "/api/groups/a/members/b"]
        {
            assert!(parse_for("GET", path).is_ok(), "{path}");
        }
        for path in ["/api/backups", "/api/backups/x", "/api/backup/status"] {
            assert!(parse_for("DELETE", path).is_ok(), "{path}");
        }
    }

    #[test]
    fn keys_and_all_other_paths_are_not_relayed() {
        for path in [
            "/kv/a",
            "/kv/a_quota",
            "/kv/a?/_quota",
            "/v1/kv/a/_quota",
            "/api/batch",
            "/api/audit",
            "/api/keysx",
            "/api/usersx",
            "/",
            "/api",
            "/api/backup",
            "//api/users",
            "/kv/api/users",
            "*",
            "http://x/api/users",
        ] {
            assert_eq!(parse_for("GET", path).unwrap_err(), "not-relayed", "{path}");
        }
    }

    #[test]
    fn malformed_requests_are_refused() {
        for (method, path) in [("G T", "/api/users"), ("", "/api/users"), ("GET", ""), ("GET", " ")]
        {
            assert_eq!(parse_for(method, path).unwrap_err(), "malformed", "{method} {path}");
        }
    }
}
