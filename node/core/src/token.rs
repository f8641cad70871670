//! Tokens: their claims, lifetimes, and why one is refused. The node signs them and verifies their
//! signatures.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::account::Ancestor;
use crate::clock::UnixMillis;
use crate::id::{GroupId, TokenId, UserId};
use crate::scope::ScopeSet;

/// Why a token is refused (401).
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TokenError {
    #[error("the token is malformed: {0}")]
    Malformed(&'static str),
    /// `none`, `HS256`, or another algorithm than the one of the key that the token names.
    #[error("the token's algorithm is {found:?}; only {expected} is accepted with its key")]
    Algorithm { found: String, expected: String },
    #[error("the token's issuer {0:?} is not one that this node trusts")]
    Issuer(String),
    #[error("the token's key {0:?} is unknown; it may have been replaced")]
    UnknownKey(String),
    #[error("the token's signature is invalid")]
    Signature,
    /// The token was issued for another cluster.
    #[error("the token is for {found:?}; this cluster is {expected:?}")]
    Audience { found: String, expected: String },
    #[error("the token expired at {0} (Unix time)")]
    Expired(UnixSeconds),
    #[error("the token is not valid before {0}; is a clock wrong?")]
    NotYetValid(UnixSeconds),
    #[error("the token was revoked")]
    Revoked,
    /// The issuer was asked about the token and denied it.
    #[error("the token's issuer reports that it is not valid")]
    Disowned,
    /// The issuer gave no token for the code of a sign-in, for this reason of its own.
    #[error("the issuer refuses the sign-in: {0}")]
    SignInRefused(String),
    /// The token is valid, but the name in it belongs to no user here, or to a disabled one.
    #[error("no user here is called {0:?}, or they are disabled")]
    Unmapped(String),
    #[error("the token's user is deleted or disabled")]
    User,
}

/// Seconds since the Unix epoch, as in tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct UnixSeconds(pub u64);

impl UnixSeconds {
    /// Rounds down.
    pub const fn of(millis: UnixMillis) -> Self {
        Self(millis.0 / 1000)
    }

    pub const fn millis(self) -> UnixMillis {
        UnixMillis(self.0.saturating_mul(1000))
    }
}

impl fmt::Display for UnixSeconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The claims of a token that this cluster issued (RFC 7519).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    pub iss: String,
    /// The id of the cluster.
    pub aud: String,
    pub sub: UserId,
    /// Limits what the token may be used for; the user needs the same scopes.
    pub scopes: ScopeSet,
    pub iat: UnixSeconds,
    pub exp: UnixSeconds,
    pub jti: TokenId,
    /// Only tokens of `kvs login` have this claim: the groups that the issuer named at the sign-in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<GroupId>>,
    /// The tokens that this one descends from, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub via: Vec<Ancestor>,
}

/// What the claims of a token are checked against.
#[derive(Clone, Copy, Debug)]
pub struct Expected<'a> {
    pub issuer: &'a str,
    pub audience: &'a str,
    pub now: UnixMillis,
    /// How far the clock of the issuing node may be ahead of this node's.
    pub drift: Duration,
}

impl Claims {
    pub const fn period(&self) -> Period {
        Period { start: Some(self.iat), end: self.exp }
    }

    /// The time by which the token is judged. If it was issued after `now`, a clock is or was wrong, and only the store's
    /// `timestamp` is known to be no earlier than that. Ignoring the start instead would revive every expired token.
    pub fn judged_at(
        &self,
        now: UnixMillis,
        drift: Duration,
        timestamp: impl FnOnce() -> UnixMillis,
    ) -> UnixMillis {
        if now.after(drift) < self.iat.millis() { timestamp() } else { now }
    }

    /// Checks issuer, audience and time; returns the first error.
    pub fn check(&self, expected: &Expected<'_>) -> Result<(), TokenError> {
        if self.iss != expected.issuer {
            return Err(TokenError::Issuer(self.iss.clone()));
        }
        if self.aud != expected.audience {
            let (found, expected) = (self.aud.clone(), expected.audience.to_owned());
            return Err(TokenError::Audience { found, expected });
        }
        self.period().check(expected.now, expected.drift)
    }
}

/// When a token is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    /// The later of `iat` and `nbf`, if the token has any.
    pub start: Option<UnixSeconds>,
    /// `exp`: the first second at which the token is not valid.
    pub end: UnixSeconds,
}

impl Period {
    /// Tolerates a `drift` of clocks at the start, but not at the end.
    pub fn check(&self, now: UnixMillis, drift: Duration) -> Result<(), TokenError> {
        if now >= self.end.millis() {
            return Err(TokenError::Expired(self.end));
        }
        match self.start {
            Some(start) if now.after(drift) < start.millis() => Err(TokenError::NotYetValid(start)),
            _ => Ok(()),
        }
    }
}

/// The shortest lifetime of a token, since claims have whole seconds.
pub const MIN_LIFETIME: Duration = Duration::from_secs(1);

/// The lifetime of a token that lasts until it is revoked. It has an end because earlier releases require one.
pub const LASTING: Duration = Duration::from_hours(36_500 * 24);

/// Whether a token with these dates, from its claims or its record, lasts until it is revoked.
pub const fn is_lasting(issued_at: UnixSeconds, expires_at: UnixSeconds) -> bool {
    expires_at.0.saturating_sub(issued_at.0) >= LASTING.as_secs()
}

/// The configured lifetimes of new tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lifetimes {
    /// `token_ttl`.
    pub default: Duration,
    /// `token_max_ttl`.
    pub max: Duration,
}

/// A requested lifetime is not allowed. No token was issued.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TtlError {
    #[error("a token cannot live for {} ms; 1s is the least", .0.as_millis())]
    TooShort(Duration),
    #[error(
        "a token cannot live for {} s; token_max_ttl allows {} s", .requested.as_secs(), .max.as_secs()
    )]
    TooLong { requested: Duration, max: Duration },
}

impl Lifetimes {
    /// The lifetime of a new token: the requested one, else the default, at most [`Self::max`].
    pub fn choose(&self, requested: Option<Duration>) -> Result<Duration, TtlError> {
        match requested {
            None => Ok(self.default.min(self.max).max(MIN_LIFETIME)),
            Some(requested) if requested < MIN_LIFETIME => Err(TtlError::TooShort(requested)),
            Some(requested) if requested > self.max => {
                Err(TtlError::TooLong { requested, max: self.max })
            }
            Some(requested) => Ok(requested),
        }
    }

    /// `iat` and `exp` of a token that is issued at `now`.
    pub fn period(now: UnixMillis, lifetime: Duration) -> (UnixSeconds, UnixSeconds) {
        let issued_at = UnixSeconds::of(now);
        (issued_at, UnixSeconds(issued_at.0.saturating_add(lifetime.as_secs())))
    }
}

#[cfg(test)]
mod tests;
