//! CORS: which web pages may call the API from a browser.

use std::time::Duration;

use axum::http::{HeaderName, HeaderValue, Method, header};
use tower_http::cors::{AllowOrigin, CorsLayer};

use crate::http::{
    ACKS, CUT_OFF, HEARTBEAT, PREFERENCE_APPLIED, RATE_LIMIT_HEADERS, SESSION, SESSION_LOST, SITES,
};

/// How long browsers may cache preflight responses; 2 hours is the limit of Chromium. Requests themselves are checked
/// as well, so an origin that is removed from the settings is refused at once.
const MAX_AGE: Duration = Duration::from_hours(2);

/// The layer that answers preflight requests; `None` if no origin is allowed.
pub(super) fn layer(origins: &[String]) -> Option<CorsLayer> {
    if origins.is_empty() {
        return None;
    }
    let layer = CorsLayer::new()
        .allow_origin(allowed_origins(origins))
        .allow_methods([
            Method::GET,
            Method::HEAD,
            Method::PUT,
            Method::PATCH,
            Method::POST,
            Method::DELETE,
        ])
        .allow_headers([
            header::ACCEPT,
            header::AUTHORIZATION,
            header::CONTENT_TYPE,
            header::IF_MATCH,
            header::IF_MODIFIED_SINCE,
            header::IF_NONE_MATCH,
            header::IF_UNMODIFIED_SINCE,
            HeaderName::from_static("kvs-ttl"),
            HeaderName::from_static("last-event-id"),
            HeaderName::from_static("prefer"),
            HEARTBEAT,
            SESSION,
        ])
        .expose_headers(exposed_headers())
        .max_age(MAX_AGE);
    Some(layer)
}

/// The response headers that pages may read.
fn exposed_headers() -> Vec<HeaderName> {
    let mut exposed =
        vec![header::ETAG, header::LAST_MODIFIED, header::RETRY_AFTER, ACKS, SESSION, SESSION_LOST];
    exposed.extend([CUT_OFF, HEARTBEAT, PREFERENCE_APPLIED, SITES]);
    exposed.extend(RATE_LIMIT_HEADERS);
    exposed
}

fn allowed_origins(origins: &[String]) -> AllowOrigin {
    if origins.iter().any(|origin| origin == "*") {
        return AllowOrigin::any();
    }
    // Browsers cannot send an origin that is not a valid header value.
    let origins = origins.iter().filter_map(|origin| HeaderValue::from_str(origin).ok());
    AllowOrigin::list(origins)
}
