//! Notices clients that keep presenting a credential after its expiry. Such a client runs on with old values, so only the
//! node can tell its administrator.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::token::{TokenError, UnixSeconds};
use kvs_core::{TokenId, UnixMillis, UserId};
use kvs_storage::caller::{AuthenticatedUser, ExternalIdentity};
use kvs_system::format::utc;
use quick_cache::sync::Cache;

use super::expiring::{REMEMBERED_FOR, last_moment};
use super::identities::Identities;
use super::{AuthError, Authenticator, apart};

/// Requests within this time are one attempt, such as one command.
const ATTEMPT: Duration = Duration::from_secs(3);
/// Several times the longest pause of a subscriber.
const MIN_SILENCE: Duration = Duration::from_secs(20);
const MAX_REMEMBERED: usize = 1_024;

/// External credentials have no id.
pub(super) struct ExpiredCredentials(
    Cache<(UnixSeconds, UserId, TokenId), (Arc<AuthenticatedUser>, Attempts)>,
);

impl Default for ExpiredCredentials {
    fn default() -> Self {
        Self(Cache::new(MAX_REMEMBERED))
    }
}

impl ExpiredCredentials {
    pub(super) fn iter(&self) -> impl Iterator<Item = (Arc<AuthenticatedUser>, Attempts)> {
        self.0.iter().map(|(_, refused)| refused)
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Attempts {
    pub(super) last: UnixMillis,
    /// Between the last three attempts. Zero until there were as many.
    pauses: [Duration; 2],
}

impl Attempts {
    const fn first(now: UnixMillis) -> Self {
        Self { last: now, pauses: [Duration::ZERO; 2] }
    }

    /// `None` if the earlier ones are too long ago to count.
    fn and_one_at(self, now: UnixMillis) -> Option<Self> {
        match apart(self.last, now) {
            pause if pause < ATTEMPT => Some(self),
            pause if pause < REMEMBERED_FOR => {
                Some(Self { last: now, pauses: [pause, self.pauses[0]] })
            }
            _ => None,
        }
    }

    /// Whether the client has tried three times, and has not stopped. A job that runs rarely has stopped once it misses
    /// two runs, or once `has_successor` shows that somebody has attended to it.
    pub(super) fn go_on(self, now: UnixMillis, has_successor: impl FnOnce() -> bool) -> bool {
        let (rhythm, silence) = (self.pauses[0].min(self.pauses[1]), apart(self.last, now));
        let is_between_runs = silence < (2 * rhythm).min(REMEMBERED_FOR);
        !rhythm.is_zero() && (silence < MIN_SILENCE || is_between_runs && !has_successor())
    }
}

impl Authenticator {
    /// Notes that a token was refused since it expired at `end`. It counts only if it would have been accepted just before.
    /// It is not cached, so the limit for invalid credentials still applies to it.
    pub async fn note_expired_token(
        &self,
        identities: &Identities,
        token: &str,
        end: UnixSeconds,
        now: UnixMillis,
    ) {
        let then = last_moment(end);
        if let Some(Ok(user)) = self.cached(token, then) {
            return self.note_expired(user, now);
        }
        match self.verified_user(token, then) {
            Ok(user) => self.note_expired(Arc::new(user), now),
            Err(AuthError::Invalid(TokenError::Issuer(_))) => {
                if let Ok(verified) = identities.authenticate(token, then).await {
                    self.note_expired_identity(Arc::new(verified.external), now);
                }
            }
            Err(_) => {}
        }
    }

    /// Does the same for a verified certificate or external token.
    pub fn note_expired_identity(&self, external: Arc<ExternalIdentity>, now: UnixMillis) {
        let then = last_moment(external.period.end);
        if let Ok(user) = self.external_user(external, then) {
            self.note_expired(Arc::new(user), now);
        }
    }

    fn note_expired(&self, user: Arc<AuthenticatedUser>, now: UnixMillis) {
        let key = (user.claims.exp, user.claims.sub, user.claims.jti);
        let repeated = self.expired.0.get(&key).and_then(|(_, earlier)| earlier.and_one_at(now));
        if repeated.is_none() {
            let (name, ended) = (user.name.as_str(), utc(user.claims.exp.millis().0));
            tracing::warn!(user = name, ended, "refused an expired credential");
        }
        self.expired.0.insert(key, (user, repeated.unwrap_or(Attempts::first(now))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600;

    /// Whether requests at these seconds are still reported at `now`.
    fn go_on(requests: &[u64], now: u64, has_successor: bool) -> bool {
        let at = |second: u64| UnixSeconds(second).millis();
        let next = |earlier: Option<Attempts>, second: &u64| {
            let repeated = earlier.and_then(|earlier| earlier.and_one_at(at(*second)));
            repeated.or(Some(Attempts::first(at(*second))))
        };
        requests.iter().fold(None, next).unwrap().go_on(at(now), || has_successor)
    }

    #[test]
    fn one_command_and_one_repetition_are_no_problem() {
        assert!(!go_on(&[0], 0, false));
        assert!(!go_on(&[0, 0, 1, 1, 2], 2, false));
        assert!(!go_on(&[0, 60], 60, false));
        assert!(!go_on(&[0, 60, 26 * HOUR], 26 * HOUR, false));
    }

    #[test]
    fn a_subscriber_is_reported_until_shortly_after_its_last_request() {
        let requests = [0, 1, 2, 4, 6, 8];
        assert_eq!([8, 27, 28].map(|now| go_on(&requests, now, true)), [true, true, false]);
    }

    #[test]
    fn a_job_is_reported_between_its_runs_until_it_has_a_successor() {
        let hourly = [0, HOUR, 2 * HOUR];
        assert_eq!([3 * HOUR, 4 * HOUR].map(|now| go_on(&hourly, now, false)), [true, false]);
        assert!(!go_on(&hourly, 3 * HOUR, true));
        let daily = [0, 24 * HOUR, 48 * HOUR];
        assert_eq!([72 * HOUR, 73 * HOUR].map(|now| go_on(&daily, now, false)), [true, false]);
    }

    #[test]
    fn one_long_pause_does_not_prolong_the_report() {
        assert!(!go_on(&[0, 10, 8 * HOUR], 8 * HOUR + 20, false));
    }
}
