//! Counts the requests of each caller, and those of each address with invalid credentials, in memory.
//! `http/request/rate_limit.rs` applies the limits to requests, and `operations/rate_limit.rs` to their items.
//!
//! The table of callers is bounded. A caller whose row is evicted has their full limit again. Rows that were
//! used only once are evicted first, so filling the table from many addresses gains nothing.
//!
//! Requests with invalid credentials are limited before a signature is verified. Tokens that were accepted before
//! bypass the limit, so that guesses from an address do not lock out its other callers. Credentials that the node has not
//! seen are limited only by the number of different invalid ones, so that a program that keeps sending an expired token
//! does not lock out the new tokens of its neighbours.
//!
//! The crate `governor` does not fit: it cannot take more units than the limit at once, nor report what is
//! left without taking a unit, nor change limits at runtime.

use std::fmt;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use kvs_config::Settings;
use kvs_core::UserId;
use kvs_core::rate_limit::{RateLimit, RateLimitExceeded, RateLimitStatus};
use kvs_system::time::Clock;
use quick_cache::sync::Cache;

/// Rows of the table, of some 100 bytes each. A caller who reads and writes has two.
const ROWS: usize = 65_536;

/// Hashes of invalid credentials that are remembered. Others count as new when they are sent again.
const REJECTED: usize = 4_096;

/// What a limit is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RequestKind {
    Read,
    Write,
    /// A request with invalid credentials, to any route: see the setting `failed_login_limit`.
    InvalidCredentials,
}

impl RequestKind {
    pub const ALL: [Self; 3] = [Self::Read, Self::Write, Self::InvalidCredentials];

    /// The kind as a label of metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::InvalidCredentials => "login",
        }
    }
}

/// Whose requests are counted together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RateLimitKey {
    /// A user, with all of their tokens.
    User(UserId),
    /// An anonymous caller, by IPv4 address or IPv6 network.
    Address(IpAddr),
    /// The credentials from an address that were not rejected before.
    NewCredentials(IpAddr),
}

/// Counts requests against the limits of the settings.
pub struct RateLimiter {
    enabled: bool,
    limits: RwLock<Limits>,
    /// When each caller has their full limit again, in nanoseconds of the clock.
    table: Cache<(RateLimitKey, RequestKind), Arc<AtomicU64>>,
    /// Hashes of credentials that were invalid.
    rejected: Cache<[u8; 32], ()>,
    clock: Arc<dyn Clock>,
    /// Refused requests by kind.
    refused: [AtomicU64; RequestKind::ALL.len()],
}

#[derive(Clone, Copy, Debug)]
struct Limits {
    requests: RateLimit,
    invalid_credentials: RateLimit,
}

impl Limits {
    fn of(settings: &Settings) -> Self {
        let window = settings.rate_limit_window.into();
        Self {
            requests: RateLimit::new(settings.rate_limit, window),
            invalid_credentials: RateLimit::new(settings.failed_login_limit, window),
        }
    }
}

impl RateLimiter {
    pub fn new(settings: &Settings, clock: Arc<dyn Clock>) -> Self {
        let enabled = settings.rate_limiting_enabled;
        Self {
            enabled,
            limits: RwLock::new(Limits::of(settings)),
            table: Cache::new(if enabled { ROWS } else { 1 }),
            rejected: Cache::new(REJECTED),
            clock,
            refused: Default::default(),
        }
    }

    /// Applies changed limits. Requests that were counted before still count.
    pub fn update(&self, settings: &Settings) {
        *self.limits.write().unwrap_or_else(PoisonError::into_inner) = Limits::of(settings);
    }

    /// Takes `units` from a caller's limit. Returns what is left, or `None` if rate limiting is off.
    ///
    /// # Errors
    ///
    /// Fewer units are left. None was taken.
    pub fn take(
        &self,
        key: RateLimitKey,
        kind: RequestKind,
        units: u32,
    ) -> Result<Option<RateLimitStatus>, RateLimitExceeded> {
        if !self.enabled {
            return Ok(None);
        }
        let limit = self.limit(kind);
        let now = self.now();
        let row = self.row(key, kind);
        let mut full_at = row.load(Ordering::Relaxed);
        loop {
            let (next, status) = limit.acquire(full_at, now, units)?;
            match row.compare_exchange_weak(full_at, next, Ordering::Relaxed, Ordering::Relaxed) {
                Ok(_) => return Ok(Some(status)),
                Err(other) => full_at = other,
            }
        }
    }

    /// Checks whether `units` are left, without taking them.
    pub fn check(
        &self,
        key: RateLimitKey,
        kind: RequestKind,
        units: u32,
    ) -> Result<(), RateLimitExceeded> {
        if !self.enabled {
            return Ok(());
        }
        let full_at = self.table.get(&(key, kind)).map_or(0, |row| row.load(Ordering::Relaxed));
        self.limit(kind).acquire(full_at, self.now(), units).map(drop)
    }

    /// Checks whether credentials from an address may be verified. `hash` is `None` for those that are never sent twice.
    pub fn check_credentials(
        &self,
        address: IpAddr,
        hash: Option<[u8; 32]>,
    ) -> Result<(), RateLimitExceeded> {
        let key = if self.was_rejected(hash) {
            RateLimitKey::Address(address)
        } else {
            RateLimitKey::NewCredentials(address)
        };
        self.check(key, RequestKind::InvalidCredentials, 1)
    }

    /// Counts invalid credentials for [`Self::check_credentials`].
    pub fn count_invalid(&self, address: IpAddr, hash: Option<[u8; 32]>) {
        // The request fails in any case, so the results do not matter.
        let _counted =
            self.take(RateLimitKey::Address(address), RequestKind::InvalidCredentials, 1);
        if !self.was_rejected(hash) {
            let key = RateLimitKey::NewCredentials(address);
            let _counted = self.take(key, RequestKind::InvalidCredentials, 1);
            if let Some(hash) = hash {
                self.rejected.insert(hash, ());
            }
        }
    }

    fn was_rejected(&self, hash: Option<[u8; 32]>) -> bool {
        hash.is_some_and(|hash| self.rejected.get(&hash).is_some())
    }

    pub fn limit(&self, kind: RequestKind) -> RateLimit {
        let limits = *self.limits.read().unwrap_or_else(PoisonError::into_inner);
        match kind {
            RequestKind::Read | RequestKind::Write => limits.requests,
            RequestKind::InvalidCredentials => limits.invalid_credentials,
        }
    }

    /// Counts a refused request, for metrics.
    pub fn count_refused(&self, kind: RequestKind) {
        self.refused[kind as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Refused requests by kind.
    pub fn refused(&self) -> impl Iterator<Item = (RequestKind, u64)> {
        let counts = self.refused.iter().map(|count| count.load(Ordering::Relaxed));
        RequestKind::ALL.into_iter().zip(counts)
    }

    /// The number of rows in the table.
    pub fn rows(&self) -> usize {
        self.table.len()
    }

    fn row(&self, key: RateLimitKey, kind: RequestKind) -> Arc<AtomicU64> {
        let row = self.table.get_or_insert_with(&(key, kind), || Ok(Arc::default()));
        row.unwrap_or_else(|never: std::convert::Infallible| match never {})
    }

    fn now(&self) -> u64 {
        u64::try_from(self.clock.monotonic().as_nanos()).unwrap_or(u64::MAX)
    }
}

impl fmt::Debug for RateLimiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RateLimiter").field("enabled", &self.enabled).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
