//! What happens to every request after its handler or a failed check. `respond` in `request.rs` has the order.

use std::sync::Arc;
use std::time::Instant;

use axum::body::{Body, HttpBody as _};
use http::header::{CACHE_CONTROL, CONTENT_LENGTH};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Response};
use kvs_runtime::node::Node;
use kvs_system::time::monotonic;

use super::audit_context::AuditContext;
use super::session::RequestSession;
use super::unread_body::UnreadBody;
use super::{cut_off, rate_limit};
use crate::http::app::SharedState;
use crate::http::handler::acks::ACKS;
use crate::http::handler::short_bytes::header_number;
use crate::http::routes::changes::sse;
use crate::http::routes::consul::{self, ConsulRequest};
use crate::http::{Access, App, HandlerResult, Problem};

/// What is kept of a request to finish its response, since the handler consumes the request itself.
pub(super) struct Exchange {
    pub(super) audit: AuditContext,
    pub(super) session: RequestSession,
    started: Instant,
    node: Arc<Node>,
    shared: Arc<SharedState>,
    method: Method,
    /// Present if the request is for Consul's API.
    consul_request: Option<ConsulRequest>,
    unread: UnreadBody,
    is_event_source: bool,
}

impl Exchange {
    /// Also moves the token of a Consul client into the header `Authorization`.
    pub(super) fn begin(app: &App, head: &mut Parts) -> Self {
        Self {
            started: monotonic(),
            node: app.node.clone(),
            shared: app.shared.clone(),
            consul_request: ConsulRequest::accept(head),
            unread: UnreadBody::of(head),
            is_event_source: sse::is_event_source(&head.headers),
            audit: AuditContext::new(app.transport.client(), &head.uri),
            method: head.method.clone(),
            session: RequestSession::default(),
        }
    }

    /// Records a denial or the action of an administrator, and returns the result unchanged.
    pub(super) async fn record_in_audit_log(&self, result: HandlerResult) -> HandlerResult {
        if let Some(admin_action) = self.audit.finish(&self.node, &result) {
            // Failures are logged and counted, and undo nothing.
            let _ = self.node.database().audit().record_durably(admin_action).await;
        }
        result
    }

    /// Adds what the client knows after this result to its session.
    pub(super) async fn complete_session(&self, has_failed: bool) {
        self.session.state.complete(&self.node, has_failed).await;
    }

    /// Lets a write wait for one other member, unless its `acks` has decided what it waits for.
    pub(super) async fn wait_for_second_copy(&self, response: &mut Response<Body>) {
        let (Some(route), Some(cluster)) = (self.audit.route, self.node.cluster()) else { return };
        // Some reads have the method `POST`, for their body.
        let is_read =
            self.method.is_safe() || matches!(route.access, Access::Keys(_)) && !route.changes();
        if is_read || !self.session.state.awaits_second_copy() {
            return;
        }
        let copies = cluster.acks.wait_for_second_copy(self.node.database()).await;
        // Other routes may return 202, which clients take for too few acknowledgements if it has this header.
        if let Some(copies) = copies.filter(|_| self.session.is_of_data) {
            response.headers_mut().insert(ACKS, header_number(copies as u64));
        }
    }

    /// A problem document, or plain text for a Consul client.
    pub(super) fn error_response(&self, problem: &Problem) -> Response<Body> {
        match &self.consul_request {
            Some(request) => request.refuse(problem),
            None => problem.response(),
        }
    }

    pub(super) fn add_headers(&self, headers: &mut HeaderMap) {
        if let Some(status) = &self.audit.rate_limit {
            rate_limit::set_headers(status, headers);
        }
        self.session.finish(&self.node, headers);
        cut_off::add_header(&self.node, headers);
        // Caches must revalidate. Otherwise they may choose how long a response is fresh, a 404 included
        // (RFC 9111, 4.2.2).
        if self.method == Method::GET || self.method == Method::HEAD {
            headers.entry(CACHE_CONTROL).or_insert_with(|| HeaderValue::from_static("no-cache"));
        }
    }

    /// The response to `HEAD` has the length of the body, but not the body.
    pub(super) fn remove_body_for_head(&self, response: &mut Response<Body>) {
        if self.method != Method::HEAD {
            return;
        }
        let length = response.body().size_hint().exact().map(HeaderValue::from);
        if let Some(length) = length {
            response.headers_mut().entry(CONTENT_LENGTH).or_insert(length);
        }
        *response.body_mut() = Body::empty();
    }

    /// The time for which a blocking query was held does not count as latency.
    pub(super) fn record_metrics(&self, response: &mut Response<Body>) {
        let held = consul::take_held_time(response);
        let latency = self.started.elapsed().saturating_sub(held);
        self.shared.metrics.record(self.audit.route, response.status(), latency);
    }

    pub(super) fn postpone_event_source(&self, response: &mut Response<Body>) {
        if self.is_event_source {
            sse::postpone(response);
        }
    }

    pub(super) async fn discard_unread_body(&self, mut body: Body, response: &mut Response<Body>) {
        if self.unread.is_of_stream(&body) {
            self.shared.lingering.discard_in_background(&self.node, body);
        } else {
            self.unread.finish(&mut body, response).await;
        }
    }
}
