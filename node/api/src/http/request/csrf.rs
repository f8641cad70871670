//! Protection of requests without a token against other web pages: a browser sends such requests for any
//! page that its user visits, and DNS rebinding makes any host name point to this node.

use std::net::IpAddr;

use http::header::{HOST, ORIGIN};
use http::{HeaderMap, HeaderValue, Uri};

use crate::http::{Access, Problem, Route};
use crate::operations::{ClientAddress, Error};

/// The schemes that pages of this node may have been loaded with.
const ANY_SCHEME: [&str; 2] = ["http", "https"];

/// Without authentication, admin routes are open to this machine only, and to no page in its browsers.
pub(crate) fn check_admin(
    route: &Route,
    client: ClientAddress,
    headers: &HeaderMap,
    host: Option<&str>,
) -> Result<(), Problem> {
    if !matches!(route.access, Access::Admin(_)) {
        return Ok(());
    }
    if !client.is_local() {
        return Err(Error::NotLocal.into());
    }
    let is_cross_origin = is_cross_origin(headers, &ANY_SCHEME, host);
    if is_cross_origin || !host.is_none_or(is_own_host) {
        Err(Problem::CrossOrigin)
    } else {
        Ok(())
    }
}

/// Checks a request that changes something: pages may send it from this node or from an origin in
/// `cors_allowed_origins`.
pub(crate) fn check_origin(
    allowed_origins: &[String],
    headers: &HeaderMap,
    host: Option<&str>,
) -> Result<(), Problem> {
    let origin = headers.get(ORIGIN).map_or(&b""[..], HeaderValue::as_bytes);
    let is_allowed =
        || allowed_origins.iter().any(|known| known == "*" || known.as_bytes() == origin);
    let is_own = || !is_cross_origin(headers, &ANY_SCHEME, host) && host.is_none_or(is_own_host);
    if origin.is_empty() || is_own() || is_allowed() { Ok(()) } else { Err(Problem::CrossOrigin) }
}

/// Whether a host is an IP address or `localhost`. The owner of any other name could make it point here.
fn is_own_host(host: &str) -> bool {
    let is_address = || {
        let inner = host.strip_prefix('[').and_then(|rest| rest.split_once(']'));
        let bare = inner.map_or_else(|| without_port(host), |(address, _port)| address);
        bare.parse::<IpAddr>().is_ok()
    };
    without_port(host).eq_ignore_ascii_case("localhost") || is_address()
}

fn without_port(host: &str) -> &str {
    host.rsplit_once(':').map_or(host, |(name, _port)| name)
}

/// Whether a page of another origin sent the request. Values that this node served as pages count as
/// another origin, since they are sandboxed.
pub(crate) fn is_cross_origin(headers: &HeaderMap, schemes: &[&str], host: Option<&str>) -> bool {
    let Some(origin) = headers.get(ORIGIN) else { return false };
    let is_own = |host: &str| {
        let matches = |scheme: &&str| origin.as_bytes() == format!("{scheme}://{host}").as_bytes();
        schemes.iter().any(matches)
    };
    !host.is_some_and(is_own)
}

/// The host that a request is for: from the URI in HTTP/2, else from the `Host` header.
pub(crate) fn host<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> Option<&'a str> {
    let in_header = || headers.get(HOST).and_then(|host| host.to_str().ok());
    uri.authority().map(http::uri::Authority::as_str).or_else(in_header)
}
