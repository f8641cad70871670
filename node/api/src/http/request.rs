//! The stages of a request. [`handle`] lists those up to the handler, and [`respond`] those after it.
//!
//! Every request passes here, so the stages are plain calls and not Tower layers, which would box their futures.

pub(super) mod audit_context;
pub(super) mod auth;
pub(super) mod body;
mod checks;
pub(super) mod client_address;
pub(super) mod csrf;
pub(super) mod cut_off;
mod exchange;
pub(super) mod rate_limit;
mod seat;
pub(super) mod session;
pub(super) mod strict;
pub(super) mod unread_body;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use http::Response;
use http::request::Parts;
use kvs_runtime::database::admin::Departure;
use kvs_runtime::node::Node;
use kvs_storage::caller::Caller;

use self::checks::RoutedRequest;
use self::exchange::Exchange;
use super::handler::condition;
use super::handler::query::Query;
use super::route::Target;
use super::{Access, App, Call, HandlerResult, Problem, Route};
use crate::operations::absence::{self, Doubt};
use crate::operations::write::check_writable;
use crate::operations::{Context, Error};

/// The API as a Tower service, to put layers around it. Routes are found by [`respond`] and not by axum's
/// router, which does not support `/kv/{key}` with several segments beside `/kv/{prefix}/_ls`.
pub fn router(app: App) -> Router {
    Router::new().fallback(|State(app), request| respond(app, request)).with_state(app)
}

/// Answers a request. Errors become problem documents.
pub async fn respond(app: App, request: Request) -> Response<Body> {
    let app = app.for_request(request.headers());
    let (mut head, mut body) = request.into_parts();
    let mut exchange = Exchange::begin(&app, &mut head);
    let result = handle(app, head, &mut body, &mut exchange).await;
    // The action of an administrator is on disk before the response is sent.
    let mut result = exchange.record_in_audit_log(result).await;
    exchange.complete_session(result.is_err()).await;
    // Every kind of write passes here. Its session is complete, so the member that confirms it can serve the client.
    if let Ok(response) = &mut result {
        exchange.wait_for_second_copy(response).await;
    }
    // From here on, errors are treated like other responses: they have a session and a rate limit, too.
    let mut response = result.unwrap_or_else(|problem| exchange.error_response(&problem));
    exchange.add_headers(response.headers_mut());
    exchange.remove_body_for_head(&mut response);
    // Metrics have the true status, which the next stage may replace.
    exchange.record_metrics(&mut response);
    // A browser's `EventSource` does not reconnect after an error status.
    exchange.postpone_event_source(&mut response);
    // Many clients read the response only after they have sent their whole body.
    exchange.discard_unread_body(body, &mut response).await;
    response
}

/// Takes a request through the checks to its handler. The first check that fails decides the response, so their order is
/// part of the API.
async fn handle(app: App, head: Parts, body: &mut Body, exchange: &mut Exchange) -> HandlerResult {
    let Exchange { audit, session, .. } = exchange;
    // The route decides which of the following checks apply.
    let request = RoutedRequest::find_route(&app, &head, audit)?;
    // A token that has crossed the network unencrypted is not even looked at.
    request.check_encryption(app.plain.as_deref())?;
    // Headers are limited before sessions and tokens in them are decoded.
    request.check_header_size()?;
    // The session may name changes of accounts, which authentication has to wait for.
    request.read_session(session)?;
    let caller = request.authenticate_and_catch_up(session).await?;
    audit.set_caller(&app.node, &caller);
    // Limits apply to each caller, and count denied requests too.
    request.limit_rate(&caller, audit)?;
    let target = request.authorize(&caller)?;
    audit.authorized = true;
    // Only an authorized caller learns the state of the node, or makes it keep a body in memory.
    check_node_serves(&app.node, request.route)?;
    if request.route.is_of_keys() {
        app.node.database().writer().sharing().note(caller.subject());
    }
    let doubt = if head.method.is_safe() {
        check_copied(&app.node, &caller, request.route, &target).await?
    } else {
        Doubt::default()
    };
    let (body, body_room, seat) =
        body::read(&app, request.route, &caller, head.version, body).await?;
    let query = Query::parse(head.uri.query().unwrap_or_default())?;
    // A write must win against everything that its client has seen.
    if !head.method.is_safe() {
        session.state.begin_writes(&app.node, session.is_of_data).await?;
    }
    let is_strict = strict::is_preferred(&head.headers);
    let has_weak_tag = condition::has_weak_tag(&head.headers);
    let App { node, shared, transport, .. } = app;
    let (client, session) = (transport.client(), session.state.clone());
    let context = Context { node, caller, client, session, body_room };
    let call = Call { context, query, headers: head.headers, body, shared };
    let result = target.call(call).await;
    if let (Ok(_), Some(seat)) = (&result, seat) {
        seat.leave();
    }
    match result {
        Ok(response) if is_strict => strict::check(response),
        Err(Problem::Operation(Error::Precondition(_))) if has_weak_tag => Err(Problem::WeakTag),
        Err(Problem::Operation(absent @ Error::Absent(_))) => {
            doubt.check_absent()?;
            Err(absent.into())
        }
        result => result,
    }
}

/// Applies the rules of [`absence`] to the key or prefix in the path of a read.
async fn check_copied(
    node: &Node,
    caller: &Caller,
    route: &Route,
    target: &Target,
) -> Result<Doubt, Error> {
    if let Some(key) = target.key() {
        return Ok(Doubt::of_key(node, key.as_str())?);
    }
    if let Some(prefix) = target.listed(route) {
        absence::check_list(node, caller, prefix).await?;
    }
    Ok(Doubt::default())
}

/// Checks whether the node may serve the route in its current state.
fn check_node_serves(node: &Node, route: &Route) -> Result<(), Error> {
    let is_of_accounts = matches!(route.access, Access::Accounts(_));
    if !is_of_accounts && !route.is_of_keys() {
        return Ok(());
    }
    if node.database().admin().has_left() {
        return Err(Error::Departing(Departure::Left));
    }
    let may_be_behind = is_of_accounts || node.database().settings().serve_while_syncing;
    // An empty node would answer "never written" for all keys of its cluster.
    if !node.is_synced() && (!may_be_behind || node.is_empty()) {
        return Err(Error::Syncing);
    }
    if route.changes() { check_writable(node) } else { Ok(()) }
}
