//! Counts the items of operations on many keys against the rate limit of their caller.

use std::time::Duration;

use kvs_core::UserId;
use kvs_core::rate_limit::{RateLimit, RateLimitExceeded, RateLimitStatus};
use kvs_runtime::auth::rate_limiter::{RateLimitKey, RequestKind};
use kvs_runtime::node::Node;
use kvs_storage::caller::Caller;
use thiserror::Error;

use super::{ClientAddress, Context, Error};

/// A caller has exceeded a rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "rate limit exceeded: more than {} {what} in {:?}; try again in {} s",
    .limit.limit(), .limit.window(), whole_seconds(.exceeded.retry_in)
)]
pub struct TooManyRequests {
    what: &'static str,
    limit: RateLimit,
    exceeded: RateLimitExceeded,
}

impl TooManyRequests {
    pub(super) const fn new(
        what: &'static str,
        limit: RateLimit,
        exceeded: RateLimitExceeded,
    ) -> Self {
        Self { what, limit, exceeded }
    }

    /// In seconds.
    pub(crate) fn retry_after(&self) -> u64 {
        whole_seconds(self.exceeded.retry_in)
    }

    pub(crate) const fn status(&self) -> &RateLimitStatus {
        &self.exceeded.status
    }
}

const fn describe(kind: RequestKind) -> &'static str {
    match kind {
        RequestKind::Read => "reads",
        RequestKind::Write => "writes",
        RequestKind::InvalidCredentials => "requests with invalid credentials from this address",
    }
}

impl Context {
    /// Counts a token of this store that a user gets by signing in.
    pub(crate) fn count_login(&self, user: UserId) -> Result<(), Error> {
        let admitted = self.node.identities().admit_login(user);
        admitted.map_err(|(limit, exceeded)| {
            TooManyRequests::new("sign-ins of this user", limit, exceeded).into()
        })
    }

    /// Counts the items of a request, and returns what is left of the limit. After an error, no item may be carried out.
    pub(crate) fn count_items(
        &self,
        reads: usize,
        writes: usize,
    ) -> Result<Option<RateLimitStatus>, Error> {
        if self.caller.is_local_admin() {
            return Ok(None);
        }
        let (limiter, key) = (self.node.rate_limiter(), limit_key(&self.caller, self.client));
        let units = |count| u32::try_from(count).unwrap_or(u32::MAX);
        let take = |kind, count| {
            let taken = limiter.take(key, kind, units(count));
            taken.map_err(|exceeded| too_many(&self.node, kind, exceeded))
        };
        match (reads, writes) {
            (0, 0) => {
                limiter.take(key, RequestKind::Read, 1).or_else(|_none| take(RequestKind::Write, 1))
            }
            (_, 0) => take(RequestKind::Read, reads),
            (0, _) => take(RequestKind::Write, writes),
            _ => {
                let checked = limiter.check(key, RequestKind::Write, units(writes));
                checked.map_err(|exceeded| too_many(&self.node, RequestKind::Write, exceeded))?;
                take(RequestKind::Read, reads)?;
                take(RequestKind::Write, writes)
            }
        }
    }

    /// Counts a request without items as one read or, if no reads are left, one write.
    pub(crate) fn count_request(&self) -> Result<Option<RateLimitStatus>, Error> {
        self.count_items(0, 0)
    }
}

pub(crate) fn too_many(node: &Node, kind: RequestKind, exceeded: RateLimitExceeded) -> Error {
    node.rate_limiter().count_refused(kind);
    Error::TooManyRequests(TooManyRequests::new(
        describe(kind),
        node.rate_limiter().limit(kind),
        exceeded,
    ))
}

pub(crate) fn limit_key(caller: &Caller, client: ClientAddress) -> RateLimitKey {
    caller.user().map_or_else(|| RateLimitKey::Address(client.ip()), RateLimitKey::User)
}

/// Rounded up, so that a client that waits this long has waited long enough.
pub(crate) fn whole_seconds(time: Duration) -> u64 {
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
