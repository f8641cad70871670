//! Limits the tokens that one user gets by signing in. That needs no scope, and each sign-out leaves a revocation on every
//! node for good.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use kvs_core::UserId;
use kvs_core::rate_limit::{RateLimit, RateLimitExceeded};
use kvs_system::time::Clock;

const PER_DAY: u32 = 100;

pub(super) struct LoginLimit {
    clock: Arc<dyn Clock>,
    /// When each user has their whole allowance again, in monotonic nanoseconds.
    full_at: Mutex<HashMap<UserId, u64>>,
}

impl LoginLimit {
    pub(super) fn new(clock: &Arc<dyn Clock>) -> Self {
        Self { clock: clock.clone(), full_at: Mutex::default() }
    }

    pub(super) fn admit(&self, user: UserId) -> Result<(), (RateLimit, RateLimitExceeded)> {
        let limit = RateLimit::new(PER_DAY, Duration::from_hours(24));
        let now = u64::try_from(self.clock.monotonic().as_nanos()).unwrap_or(u64::MAX);
        let mut users = self.full_at.lock().unwrap_or_else(PoisonError::into_inner);
        users.retain(|_, full_at| *full_at > now);
        let full_at = users.entry(user).or_default();
        *full_at = limit.acquire(*full_at, now, 1).map_err(|exceeded| (limit, exceeded))?.0;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kvs_system::time::ManualClock;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn each_user_has_an_allowance_that_refills() {
        let clock = Arc::new(ManualClock::at(1_000));
        let shared: Arc<dyn Clock> = clock.clone();
        let limit = LoginLimit::new(&shared);
        let [ann, ben] = [1, 2].map(|id| UserId::new(Uuid::from_u128(id)));
        assert!((0..PER_DAY).all(|_| limit.admit(ann).is_ok()));
        let (_, exceeded) = limit.admit(ann).unwrap_err();
        assert!(limit.admit(ben).is_ok());
        clock.advance(exceeded.retry_in);
        assert!(limit.admit(ann).is_ok() && limit.admit(ann).is_err());
    }
}
