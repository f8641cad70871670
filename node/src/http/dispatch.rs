//! Dispatch: takes a request through authentication, rate limits, authorization and its handler.

use axum::Router;
use axum::body::{Body, HttpBody as _};
use axum::extract::{Request, State};
use bytes::{Bytes, BytesMut};
use http::header::{CACHE_CONTROL, CONTENT_LENGTH};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Response};
use http_body_util::BodyExt as _;
use kvs_config::Settings;
use kvs_core::token::TokenError;
use kvs_system::time::monotonic;

use super::audit_context::AuditContext;
use super::auth::RequestCredentials;
use super::consul::{self, ConsulRequest};
use super::kv::condition;
use super::query::Query;
use super::route::RequestPath;
use super::session::{RequestSession, overwrites};
use super::unread_body::UnreadBody;
use super::{
    Access, App, BodyRule, Call, Denial, HandlerResult, Problem, Route, auth, rate_limit, sse,
    strict,
};
use crate::database::admin::Departure;
use crate::node::Node;
use crate::storage::caller::Caller;

/// The API as a Tower service, to put layers around it. Routes are found by [`respond`] and not by axum's
/// router, which does not support `/kv/{key}` with several segments beside `/kv/{prefix}/_ls`.
pub fn router(app: App) -> Router {
    Router::new().fallback(|State(app), request| respond(app, request)).with_state(app)
}

/// Answers a request. Errors become problem documents.
pub async fn respond(app: App, request: Request) -> Response<Body> {
    let app = app.for_request(request.headers());
    let (started, shared, node) = (monotonic(), app.shared.clone(), app.node.clone());
    let (mut request, mut body) = request.into_parts();
    let of_consul = ConsulRequest::accept(&mut request);
    let (unread, is_head) = (UnreadBody::of(&request), request.method == Method::HEAD);
    let is_read = is_head || request.method == Method::GET;
    let is_event_source = sse::is_event_source(&request.headers);
    let mut audit = AuditContext::new(app.transport.client(), &request.uri);
    let (method, mut session) = (request.method.clone(), RequestSession::default());
    let result = handle(app, request, &mut body, &mut audit, &mut session).await;
    if let Some(admin_action) = audit.finish(&node, &shared, &result) {
        // It is on disk before the response is sent. Failures are logged and counted, and undo nothing.
        let _ = node.audit().record_durably(admin_action).await;
    }
    let mut response = result.unwrap_or_else(|problem| match &of_consul {
        Some(request) => request.refuse(&problem),
        None => problem.response(),
    });
    if let Some(status) = &audit.rate_limit {
        rate_limit::set_headers(status, response.headers_mut());
    }
    session.finish(&node, audit.route, &method, response.headers_mut());
    // Caches must revalidate. Otherwise they may choose how long a response is fresh, a 404 included
    // (RFC 9111, 4.2.2).
    if is_read {
        let no_cache = || HeaderValue::from_static("no-cache");
        response.headers_mut().entry(CACHE_CONTROL).or_insert_with(no_cache);
    }
    if is_head {
        remove_body(&mut response);
    }
    let held = consul::take_held_time(&mut response);
    shared.metrics.record(audit.route, response.status(), started.elapsed().saturating_sub(held));
    if is_event_source {
        sse::postpone(&mut response);
    }
    if unread.is_of_stream(&body) {
        shared.lingering.discard_in_background(&node, body);
    } else {
        unread.finish(&mut body, &mut response).await;
    }
    response
}

/// The response to `HEAD` has the length of the body, but not the body.
fn remove_body(response: &mut Response<Body>) {
    let length = response.body().size_hint().exact().map(HeaderValue::from);
    if let Some(length) = length {
        response.headers_mut().entry(CONTENT_LENGTH).or_insert(length);
    }
    *response.body_mut() = Body::empty();
}

async fn handle(
    app: App,
    request: Parts,
    body: &mut Body,
    audit: &mut AuditContext,
    session: &mut RequestSession,
) -> HandlerResult {
    let Parts { method, uri, headers, .. } = request;
    let path = RequestPath::parse(uri.path())?;
    let route = *audit.route.insert(path.route(&method)?);
    consul::check_enabled(route, app.settings())?;
    check_header_size(&headers, app.settings().limits.header_size.as_len())?;
    let certificate = app.certificate.clone();
    let credentials = RequestCredentials {
        transport: app.transport,
        certificate: certificate.as_deref(),
        uri: &uri,
        headers: &headers,
    };
    if !matches!(route.access, Access::Public | Access::PublicIf(_)) {
        session.read(&app.node, route, &headers)?;
    }
    // Checked first: what arrives after that may be a change of accounts.
    let is_behind = session.is_behind(&app.node);
    let mut caller = auth::authenticate(&app.node, route, &credentials).await;
    let is_denied = is_behind && !is_allowed(&app.node, route, path, &caller, &credentials);
    if !is_denied || may_be_allowed_later(&caller) {
        if is_denied || !overwrites(route, &headers) {
            session.wait(&app.node, &headers).await?;
        } else if is_behind {
            session.wait_for_rules(&app.node, &headers).await?;
        }
        if is_behind {
            caller = auth::authenticate(&app.node, route, &credentials).await;
        }
    }
    let caller = caller.inspect_err(|problem| {
        rate_limit::count_invalid_credentials(&app.node, app.transport, problem);
    })?;
    audit.set_caller(&app.node, &caller);
    audit.rate_limit = rate_limit::take(&app.node, app.transport, route, &caller)?;
    let target = path.params(route)?;
    auth::authorize(&app.node, route, &caller, &credentials, target.key())?;
    audit.authorized = true;
    check_node_serves(&app.node, route)?;
    let body = match route.body {
        BodyRule::Ignored => Bytes::new(),
        rule => read_body_in_time(rule, app.node.settings(), body).await?,
    };
    let query = Query::parse(uri.query().unwrap_or_default())?;
    if !method.is_safe() {
        session.write_after(&app.node).await?;
    }
    let has_weak_tag = condition::has_weak_tag(&headers);
    let is_strict = strict::is_preferred(&headers);
    let call = call(app, caller, query, headers, body, session.clone());
    let result = target.call(call).await;
    let result = if is_strict { result.and_then(strict::check) } else { result };
    result.map_err(|problem| match problem {
        Problem::Precondition(_) if has_weak_tag => Problem::WeakTag,
        problem => problem,
    })
}

fn is_allowed(
    node: &Node,
    route: &Route,
    path: RequestPath<'_>,
    caller: &Result<Caller, Problem>,
    credentials: &RequestCredentials<'_>,
) -> bool {
    let (Ok(caller), Ok(target)) = (caller, path.params(route)) else { return false };
    auth::authorize(node, route, caller, credentials, target.key()).is_ok()
}

/// Whether a request that is denied may be allowed once the changes of accounts that its client knows have arrived: its
/// user may be new, or have got more rights. Other requests are denied at once, so that nobody without a user makes a
/// node wait.
fn may_be_allowed_later(caller: &Result<Caller, Problem>) -> bool {
    match caller {
        Ok(caller) => caller.user().is_some(),
        Err(Problem::Denied(Denial::Token(error))) => {
            matches!(error, TokenError::User | TokenError::Unmapped(_))
        }
        Err(_) => false,
    }
}

/// Checks the exact size of the headers, as HTTP/1.1 writes them: with a colon, a space and a line end
/// each. The connection has a coarser limit, which applies while they are received.
fn check_header_size(headers: &HeaderMap, limit: usize) -> Result<(), Problem> {
    let size: usize =
        headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 4).sum();
    if size > limit { Err(Problem::HeadersTooLarge(limit)) } else { Ok(()) }
}

fn call(
    app: App,
    caller: Caller,
    query: Query,
    headers: HeaderMap,
    body: Bytes,
    session: RequestSession,
) -> Call {
    let App { node, shared, transport, .. } = app;
    Call { node, caller, query, headers, body, client: transport.client(), shared, session }
}

/// Checks whether the node may serve the route in its current state.
fn check_node_serves(node: &Node, route: &Route) -> Result<(), Problem> {
    let is_of_accounts = matches!(route.access, Access::Accounts(_));
    if !is_of_accounts && !route.is_of_keys() {
        return Ok(());
    }
    if node.admin().has_left() {
        return Err(Problem::Departing(Departure::Left));
    }
    let may_be_behind = is_of_accounts || node.settings().serve_while_syncing;
    // An empty node would answer "never written" for all keys of its cluster.
    if !node.is_synced() && (!may_be_behind || node.is_empty()) {
        return Err(Problem::Syncing);
    }
    if route.changes() { check_writable(node) } else { Ok(()) }
}

/// Checks whether the node accepts client writes now.
pub(super) fn check_writable(node: &Node) -> Result<(), Problem> {
    if let Some(departure) = node.admin().departure() {
        return Err(Problem::Departing(departure));
    }
    if node.is_read_only() {
        return Err(Problem::ReadOnly);
    }
    // Before the node has the data of its cluster, a write could overwrite newer data that the node has not received
    // yet.
    if node.is_empty() {
        return Err(Problem::Syncing);
    }
    Ok(node.check_writable()?)
}

async fn read_body_in_time(
    rule: BodyRule,
    settings: &Settings,
    body: &mut Body,
) -> Result<Bytes, Problem> {
    let timeout = settings.limits.request_timeout.into();
    let body = tokio::time::timeout(timeout, read_body(rule, settings, body));
    body.await.map_err(|_elapsed| Problem::TooSlow(timeout))?
}

async fn read_body(rule: BodyRule, settings: &Settings, body: &mut Body) -> Result<Bytes, Problem> {
    let (what, limit) = match rule {
        BodyRule::Ignored => return Ok(Bytes::new()),
        BodyRule::Value => ("value", settings.limits.value_size.as_len()),
        BodyRule::Batch => ("batch", settings.limits.batch_size.as_len()),
        BodyRule::File => ("file", settings.limits.value_size.as_len()),
    };
    let too_large = || Problem::TooLarge { what, limit };
    if body.size_hint().lower() > limit as u64 {
        return Err(too_large());
    }
    let mut received = BodyBuffer::default();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_error| Problem::IncompleteBody)?;
        if let Ok(data) = frame.into_data() {
            received.push(data);
        }
        if received.len() > limit {
            return Err(too_large());
        }
    }
    Ok(received.into_bytes())
}

/// Collects a body, without a copy if it arrives in one piece, as small ones do.
#[derive(Default)]
struct BodyBuffer {
    first: Bytes,
    rest: BytesMut,
}

impl BodyBuffer {
    fn push(&mut self, data: Bytes) {
        if self.first.is_empty() && self.rest.is_empty() {
            self.first = data;
        } else {
            if self.rest.is_empty() {
                self.rest.extend_from_slice(&std::mem::take(&mut self.first));
            }
            self.rest.extend_from_slice(&data);
        }
    }

    fn len(&self) -> usize {
        self.first.len() + self.rest.len()
    }

    fn into_bytes(self) -> Bytes {
        if self.rest.is_empty() { self.first } else { self.rest.freeze() }
    }
}
