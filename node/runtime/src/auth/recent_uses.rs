//! Passes the uses of tokens from requests to the task that records them, at most once an hour for each token.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use kvs_core::{TokenId, UnixMillis};
use kvs_storage::caller::AuthenticatedUser;
use quick_cache::sync::Cache;
use tokio::sync::Notify;

use super::{CACHED_TOKENS, apart};

/// This also limits the writes of nodes whose clocks disagree about the day.
const INTERVAL: Duration = Duration::from_hours(1);
/// The uses of this time are written together. The record of a new token has usually arrived by then.
const GATHER: Duration = Duration::from_secs(1);

pub(crate) struct RecentUses {
    passed_at: Cache<TokenId, UnixMillis>,
    waiting: Mutex<Vec<AuthenticatedUser>>,
    added: Notify,
}

impl Default for RecentUses {
    fn default() -> Self {
        let passed_at = Cache::new(CACHED_TOKENS);
        Self { passed_at, waiting: Mutex::default(), added: Notify::new() }
    }
}

impl RecentUses {
    pub(super) fn note(&self, user: &AuthenticatedUser, now: UnixMillis) {
        if self.passed_at.get(&user.claims.jti).is_none_or(|at| apart(at, now) >= INTERVAL) {
            self.passed_at.insert(user.claims.jti, now);
            self.waiting.lock().unwrap_or_else(PoisonError::into_inner).push(user.clone());
            self.added.notify_one();
        }
    }

    /// Waits for uses, and takes them.
    pub(crate) async fn next(&self) -> Vec<AuthenticatedUser> {
        self.added.notified().await;
        tokio::time::sleep(GATHER).await;
        std::mem::take(&mut self.waiting.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
