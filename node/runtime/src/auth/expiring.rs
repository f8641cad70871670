//! Remembers which tokens and client certificates are still in use shortly before they expire.
//!
//! Most tokens are meant to expire, so only their use shows that a program would fail.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_core::token::{Claims, UnixSeconds};
use kvs_core::{TokenId, UnixMillis, UserId};
use kvs_storage::caller::AuthenticatedUser;

use super::Authenticator;

/// An expiry is announced in the last eighth of a lifetime. Automatic renewals come earlier: those of cert-manager and
/// Certbot when a third is left, and those of the kubelet at a fifth.
const NOTICE_DIVISOR: u32 = 8;
const MAX_NOTICE: Duration = Duration::from_hours(30 * 24);
/// Shorter credentials are for one job or one working day, and are rightly used until their end.
const MIN_LIFETIME: Duration = Duration::from_hours(48);
/// Long enough for a job that runs daily.
const REMEMBERED_FOR: Duration = Duration::from_hours(25);
/// A request within this time shows that a renewed credential has not reached its program.
const RECENT: Duration = Duration::from_mins(10);
const MAX_REMEMBERED: usize = 10_000;

pub(crate) fn expires_soon(start: UnixMillis, end: UnixMillis, now: UnixMillis) -> bool {
    end.since(now) < (end.since(start) / NOTICE_DIVISOR).min(MAX_NOTICE)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    Request,
    OpenStream,
}

/// Sorted by expiry. External credentials have no id.
type Uses = BTreeMap<(UnixSeconds, UserId, TokenId), LastUse>;

#[derive(Default)]
pub(super) struct ExpiringCredentials(Mutex<Uses>);

#[derive(Clone)]
struct LastUse {
    user: AuthenticatedUser,
    at: UnixMillis,
    /// A follower keeps the credential with which its stream began, also for reloads, and reads the renewed one at its end.
    had_stream: bool,
}

impl ExpiringCredentials {
    fn lock(&self) -> MutexGuard<'_, Uses> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Authenticator {
    pub fn note_use(&self, user: &AuthenticatedUser, how: Use, now: UnixMillis) {
        let Claims { iat, exp, sub, jti, .. } = user.claims;
        let (start, end) = (iat.millis(), exp.millis());
        if end.since(start) < MIN_LIFETIME || !expires_soon(start, end, now) {
            return;
        }
        let mut uses = self.expiring.lock();
        let first = || LastUse { user: user.clone(), at: now, had_stream: false };
        let last = uses.entry((exp, sub, jti)).or_insert_with(first);
        last.at = now;
        last.had_stream |= how == Use::OpenStream;
        if uses.len() > MAX_REMEMBERED {
            uses.pop_last();
        }
    }

    /// The callers whose credentials need to be renewed, the most urgent first.
    pub(crate) fn expiring_callers(&self, now: UnixMillis) -> Vec<AuthenticatedUser> {
        let mut uses = self.expiring.lock();
        uses.retain(|(end, ..), last| {
            // A clock that was corrected can end the notice.
            expires_soon(last.user.claims.iat.millis(), end.millis(), now)
                && now.since(last.at) < REMEMBERED_FOR
        });
        let candidates: Vec<LastUse> = uses.values().cloned().collect();
        drop(uses);
        if candidates.is_empty() {
            return Vec::new();
        }
        let renewed = self.ends_of_renewals(now);
        let is_needed = |LastUse { user, at, had_stream }: &LastUse| {
            !had_stream && now.since(*at) < RECENT
                || renewed.get(&user.claims.sub).is_none_or(|end| *end <= user.claims.exp)
        };
        let needed = candidates.into_iter().filter(is_needed);
        needed.filter_map(|last| self.with_current_rights(&last.user, now).ok()).collect()
    }

    /// For each user, the latest end of the credentials that this node knows.
    fn ends_of_renewals(&self, now: UnixMillis) -> BTreeMap<UserId, UnixSeconds> {
        let verified = self.cache.iter().map(|(_, token)| token.user);
        let external = verified.filter(|user| user.external.is_some());
        let mut ends: Vec<_> = external.map(|user| (user.claims.sub, user.claims.exp)).collect();
        ends.extend(self.directory().tokens(now).map(|token| (token.user, token.expires_at)));
        ends.sort_unstable();
        ends.into_iter().collect()
    }
}
