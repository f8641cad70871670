//! tinyproxy closes a client's connection after each response, and removes `Connection: close`. A client that reuses the
//! connection at that moment cannot know whether its write has arrived. The proxy passes the status line on, so the node announces
//! the end with the version HTTP/1.0, for clients in every language.

use axum::body::{Body, HttpBody as _};
use hyper::header::{CONNECTION, HeaderValue, VIA};
use hyper::{HeaderMap, Response, Version};

pub(super) fn has_forwarded(request: &HeaderMap) -> bool {
    let last_hop = request
        .get_all(VIA)
        .iter()
        .next_back()
        .and_then(|hops| hops.to_str().ok()?.rsplit(',').next());
    last_hop.is_some_and(|hop| hop.contains("(tinyproxy/"))
}

/// A body of unknown length keeps the chunks of HTTP/1.1, without which a client could not tell whether it is complete.
pub(super) fn announce_end(response: &mut Response<Body>) {
    if response.body().size_hint().exact().is_some() {
        *response.version_mut() = Version::HTTP_10;
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
}
