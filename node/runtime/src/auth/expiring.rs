//! Remembers which tokens and client certificates are still in use shortly before they expire.
//!
//! Most tokens are meant to expire, so only their use shows that a program would fail.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_core::account::{Name, Token};
use kvs_core::token::{Claims, UnixSeconds};
use kvs_core::{TokenId, UnixMillis, UserId};
use kvs_storage::caller::AuthenticatedUser;

use super::Authenticator;

/// An expiry is announced in the last eighth of a lifetime. Automatic renewals come earlier: those of cert-manager and
/// Certbot when a third is left, and those of the kubelet at a fifth.
const NOTICE_DIVISOR: u32 = 8;
const MAX_NOTICE: Duration = Duration::from_hours(30 * 24);
/// Shorter credentials are for one job or one working day, and are rightly used until their end. Their last use is
/// not recorded either.
const MIN_LIFETIME: Duration = Duration::from_hours(48);
/// Long enough for a job that runs daily.
pub(super) const REMEMBERED_FOR: Duration = Duration::from_hours(25);
/// A request within this time shows that a renewed credential has not reached its program.
const RECENT: Duration = Duration::from_mins(10);
const MAX_REMEMBERED: usize = 10_000;

pub(crate) fn expires_soon(start: UnixMillis, end: UnixMillis, now: UnixMillis) -> bool {
    end.since(now) < (end.since(start) / NOTICE_DIVISOR).min(MAX_NOTICE)
}

/// The last time at which a credential with this end is valid.
pub(super) const fn last_moment(end: UnixSeconds) -> UnixMillis {
    UnixMillis(end.millis().0.saturating_sub(1))
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClientCredential {
    pub(crate) end: UnixSeconds,
    pub(crate) name: Name,
    pub(crate) user: UserId,
    pub(crate) id: TokenId,
    /// Only external credentials have one, and they have no id.
    pub(crate) issuer: Option<String>,
}

impl ClientCredential {
    fn of(AuthenticatedUser { name, claims, external, .. }: AuthenticatedUser) -> Self {
        let issuer = external.map(|external| external.by.clone());
        Self { end: claims.exp, name, user: claims.sub, id: claims.jti, issuer }
    }
}

/// The latest start and the latest end among the credentials of a user that this node knows.
#[derive(Clone, Copy, Default)]
struct Newest {
    start: UnixMillis,
    end: UnixMillis,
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
        if end.since(start) < MIN_LIFETIME {
            return;
        }
        if user.external.is_none() {
            self.recent_uses.note(user, now);
        }
        if !expires_soon(start, end, now) {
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

    /// The credentials that clients need to replace, the most urgent first. Some may have expired.
    pub(crate) fn credentials_to_replace(&self, now: UnixMillis) -> BTreeSet<ClientCredential> {
        let newest = LazyCell::new(|| self.newest_credentials(now));
        let newest_of = |user: UserId| newest.get(&user).copied().unwrap_or_default();
        let lacks_successor = |user, end: UnixSeconds| newest_of(user).end <= end.millis();

        let in_use = self.uses_near_expiry(now).into_iter().filter(|last| {
            !last.had_stream && now.since(last.at) < RECENT
                || lacks_successor(last.user.claims.sub, last.user.claims.exp)
        });
        let refused = self.expired.iter().filter(|(user, attempts)| {
            let has_successor = || newest_of(user.claims.sub).start > attempts.last;
            user.claims.exp.millis() <= now && attempts.go_on(now, has_successor)
        });
        let users = in_use.map(|last| last.user).chain(refused.map(|(user, _)| (*user).clone()));
        let unrevoked = users.filter_map(|user| {
            self.with_current_rights(&user, now.min(last_moment(user.claims.exp))).ok()
        });
        let rarely_used = self.recorded_near_expiry(now).into_iter();
        let rarely_used = rarely_used.filter(|token| lacks_successor(token.user, token.end));
        unrevoked.map(ClientCredential::of).chain(rarely_used).collect()
    }

    /// A handshake or an API server refuses an external credential before its user is known, so its use is remembered
    /// beyond its end.
    fn uses_near_expiry(&self, now: UnixMillis) -> Vec<LastUse> {
        let mut uses = self.expiring.lock();
        uses.retain(|(end, ..), last| {
            // A clock that was corrected can end the notice.
            expires_soon(last.user.claims.iat.millis(), end.millis(), now)
                && now.since(last.at) < REMEMBERED_FOR
                && (now < end.millis() || last.user.external.is_some())
        });
        uses.values().cloned().collect()
    }

    /// A job that runs at least twice in the lifetime of its token uses it in the second half, on any node.
    fn recorded_near_expiry(&self, now: UnixMillis) -> Vec<ClientCredential> {
        let directory = self.directory();
        let needed = directory.last_uses().filter(|(token, last_used)| {
            let (start, end) = (token.issued_at.millis(), token.expires_at.millis());
            expires_soon(start, end, now) && end.since(last_used.millis()) < end.since(start) / 2
        });
        let valid = needed.filter_map(|(token, _)| {
            let Token { id, user, expires_at: end, .. } = *directory.valid_token(token.id, now)?;
            let name = directory.user_by_id(user, now).filter(|user| !user.disabled)?.name.clone();
            Some(ClientCredential { end, name, user, id, issuer: None })
        });
        valid.collect()
    }

    fn newest_credentials(&self, now: UnixMillis) -> BTreeMap<UserId, Newest> {
        let mut newest = BTreeMap::<UserId, Newest>::new();
        let mut add = |user, start: UnixSeconds, end: UnixSeconds| {
            let known = newest.entry(user).or_default();
            *known =
                Newest { start: known.start.max(start.millis()), end: known.end.max(end.millis()) };
        };
        let verified = self.cache.iter().map(|(_, token)| token.user);
        for user in verified.filter(|user| user.external.is_some()) {
            add(user.claims.sub, user.claims.iat, user.claims.exp);
        }
        for token in self.directory().tokens(now) {
            add(token.user, token.issued_at, token.expires_at);
        }
        newest
    }
}
