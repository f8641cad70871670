//! Applies the [`RateLimiter`](crate::auth::rate_limiter::RateLimiter) to requests: which are counted, their refusal (429) and
//! the headers that report what is left.

use std::time::Duration;

use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue};
use kvs_core::rate_limit::{RateLimit, RateLimitExceeded, RateLimitStatus};
use thiserror::Error;

use super::client_address::{ClientAddress, Transport};
use crate::auth::rate_limiter::{RateLimitKey, RequestKind};
use crate::http::{Access, Call, Denial, Problem, Route};
use crate::node::Node;
use crate::storage::caller::Caller;

/// The most units that a caller can have.
const LIMIT: HeaderName = HeaderName::from_static("ratelimit-limit");
/// The units that are left.
const REMAINING: HeaderName = HeaderName::from_static("ratelimit-remaining");
/// Seconds until all units are available again.
const RESET: HeaderName = HeaderName::from_static("ratelimit-reset");

/// The headers above, which CORS has to expose.
pub(crate) const HEADERS: [HeaderName; 3] = [LIMIT, REMAINING, RESET];

/// A caller has exceeded a rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{}; try again in {} s", describe(*.kind, .limit), whole_seconds(.exceeded.retry_in))]
pub struct TooManyRequests {
    kind: RequestKind,
    limit: RateLimit,
    exceeded: RateLimitExceeded,
}

impl TooManyRequests {
    /// In seconds.
    pub(crate) fn retry_after(&self) -> u64 {
        whole_seconds(self.exceeded.retry_in)
    }

    pub(crate) const fn status(&self) -> &RateLimitStatus {
        &self.exceeded.status
    }
}

fn describe(kind: RequestKind, limit: &RateLimit) -> String {
    let what = match kind {
        RequestKind::Read => "reads",
        RequestKind::Write => "writes",
        RequestKind::InvalidCredentials => "requests with invalid credentials from this address",
    };
    format!("rate limit exceeded: more than {} {what} in {:?}", limit.limit(), limit.window())
}

/// Counts a request before it is handled. Returns what is left of the caller's limit, if there is one.
/// Batches are only checked here, and counted by [`take_batch`].
///
/// # Errors
///
/// The caller has exceeded the limit.
pub(crate) fn take(
    node: &Node,
    transport: Transport,
    route: &Route,
    caller: &Caller,
) -> Result<Option<RateLimitStatus>, Problem> {
    let Transport::Network(client) = transport else { return Ok(None) };
    let key = limit_key(caller, client);
    match route.access {
        // Health checks must always be answered.
        Access::Public => Ok(None),
        Access::EachItem => {
            let check = |kind| node.rate_limiter().check(key, kind, 1);
            let checked = check(RequestKind::Read).or_else(|_none| check(RequestKind::Write));
            checked.map(|()| None).map_err(|exceeded| too_many(node, RequestKind::Write, exceeded))
        }
        _ => {
            let is_read = route.method.is_safe();
            let kind = if is_read { RequestKind::Read } else { RequestKind::Write };
            let taken = node.rate_limiter().take(key, kind, 1);
            taken.map_err(|exceeded| too_many(node, kind, exceeded))
        }
    }
}

/// Counts the items of a batch.
///
/// # Errors
///
/// The caller would exceed the limit. No item may be carried out.
pub(crate) fn take_batch(
    call: &Call,
    reads: usize,
    writes: usize,
) -> Result<Option<RateLimitStatus>, Problem> {
    if call.caller.is_local_admin() {
        return Ok(None);
    }
    let limiter = call.node.rate_limiter();
    let key = limit_key(&call.caller, call.client);
    let units = |count| u32::try_from(count).unwrap_or(u32::MAX);
    let take = |kind, count| {
        let taken = limiter.take(key, kind, units(count));
        taken.map_err(|exceeded| too_many(&call.node, kind, exceeded))
    };
    if reads + writes == 0 {
        return take_one(call);
    }
    if writes == 0 {
        return take(RequestKind::Read, reads);
    }
    if reads > 0 {
        let checked = limiter.check(key, RequestKind::Write, units(writes));
        checked.map_err(|exceeded| too_many(&call.node, RequestKind::Write, exceeded))?;
        take(RequestKind::Read, reads)?;
    }
    take(RequestKind::Write, writes)
}

/// Counts a batch without items as one read or, if no reads are left, one write.
///
/// # Errors
///
/// The caller has exceeded both limits.
pub(crate) fn take_one(call: &Call) -> Result<Option<RateLimitStatus>, Problem> {
    if call.caller.is_local_admin() {
        return Ok(None);
    }
    let key = limit_key(&call.caller, call.client);
    let take = |kind| call.node.rate_limiter().take(key, kind, 1);
    let taken = take(RequestKind::Read).or_else(|_none| take(RequestKind::Write));
    taken.map_err(|exceeded| too_many(&call.node, RequestKind::Write, exceeded))
}

/// Checks that an address has not sent too many invalid credentials, before those in `headers` are verified. The code of
/// a sign-in is in no header.
pub(crate) fn check_credentials(
    node: &Node,
    client: ClientAddress,
    headers: Option<&HeaderMap>,
) -> Result<(), Problem> {
    let checked = node.rate_limiter().check_credentials(client.ip(), headers.map(credentials_hash));
    checked.map_err(|exceeded| too_many(node, RequestKind::InvalidCredentials, exceeded))
}

/// Counts the credentials in `headers` against the address that they came from, if `problem` is that they are invalid.
pub(crate) fn count_credentials(
    node: &Node,
    transport: Transport,
    headers: Option<&HeaderMap>,
    problem: &Problem,
) {
    // Unreachable issuers count, too: otherwise a caller could trigger requests to them without limit.
    let is_invalid = matches!(
        problem,
        Problem::Denied(Denial::Token(_) | Denial::MalformedCredentials)
            | Problem::IssuerUnreachable(_)
            | Problem::SignInFailed(_)
    );
    if let (Transport::Network(client), true) = (transport, is_invalid) {
        node.rate_limiter().count_invalid(client.ip(), headers.map(credentials_hash));
    }
}

fn credentials_hash(headers: &HeaderMap) -> [u8; 32] {
    let credentials = headers.get(AUTHORIZATION).map(HeaderValue::as_bytes).unwrap_or_default();
    *blake3::hash(credentials).as_bytes()
}

fn too_many(node: &Node, kind: RequestKind, exceeded: RateLimitExceeded) -> Problem {
    node.rate_limiter().count_refused(kind);
    Problem::TooManyRequests(TooManyRequests {
        kind,
        limit: node.rate_limiter().limit(kind),
        exceeded,
    })
}

fn limit_key(caller: &Caller, client: ClientAddress) -> RateLimitKey {
    caller.user().map_or_else(|| RateLimitKey::Address(client.ip()), RateLimitKey::User)
}

/// Adds the headers that report the limit.
pub(crate) fn set_headers(status: &RateLimitStatus, headers: &mut HeaderMap) {
    headers.insert(LIMIT, status.limit.into());
    headers.insert(REMAINING, status.remaining.into());
    headers.insert(RESET, HeaderValue::from(whole_seconds(status.reset_in)));
}

/// Rounded up, so that a client that waits this long has waited long enough.
fn whole_seconds(time: Duration) -> u64 {
    time.as_secs() + u64::from(time.subsec_nanos() > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_are_rounded_up() {
        assert_eq!(whole_seconds(Duration::ZERO), 0);
        assert_eq!(whole_seconds(Duration::from_nanos(1)), 1);
        assert_eq!(whole_seconds(Duration::from_secs(1)), 1);
        assert_eq!(whole_seconds(Duration::from_millis(1_001)), 2);
    }
}
