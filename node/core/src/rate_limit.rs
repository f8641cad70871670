//! A rate limiter: the generic cell rate algorithm. Units are refilled steadily, and all of them
//! may be used at once.
//!
//! The state of a client is one number: the time when all its units will be back. Time is any count
//! of nanoseconds that never falls.
//!
//! Laws, each a property test: no client gets more than `limit` units and what was refilled since,
//! except for a single request above `limit`, which later refills pay for; a client that was
//! refused and waits for `retry_in` is not refused again.

use std::time::Duration;

/// `limit` units in a `window`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimit {
    limit: u32,
    window: Duration,
    /// Nanoseconds to refill one unit, rounded down: never longer than promised.
    each: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimitStatus {
    pub limit: u32,
    pub remaining: u32,
    /// When all units are back.
    pub reset_in: Duration,
}

/// Nothing was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimitExceeded {
    pub status: RateLimitStatus,
    /// When the same request will succeed.
    pub retry_in: Duration,
}

impl RateLimit {
    /// At least one unit, and at most one in a nanosecond.
    pub fn new(limit: u32, window: Duration) -> Self {
        let limit = limit.max(1);
        let nanos = nanos(window);
        Self { limit, window, each: (nanos / u64::from(limit)).max(1) }
    }

    pub const fn limit(&self) -> u32 {
        self.limit
    }

    pub const fn window(&self) -> Duration {
        self.window
    }

    /// Takes `units` from a client whose units are all back at `full_at`; returns the new such
    /// time. A request for more than `limit` needs all units, and the rest is refilled before any
    /// are available again.
    pub fn acquire(
        &self,
        full_at: u64,
        now: u64,
        units: u32,
    ) -> Result<(u64, RateLimitStatus), RateLimitExceeded> {
        let needed = self.cost(units.min(self.limit));
        let taken = full_at.saturating_sub(now);
        let over = taken.saturating_add(needed).saturating_sub(self.cost(self.limit));
        if over > 0 {
            let retry_in = Duration::from_nanos(over);
            return Err(RateLimitExceeded { status: self.status(full_at, now), retry_in });
        }
        let full_at = now.saturating_add(taken).saturating_add(self.cost(units));
        Ok((full_at, self.status(full_at, now)))
    }

    pub fn status(&self, full_at: u64, now: u64) -> RateLimitStatus {
        let taken = full_at.saturating_sub(now);
        let left = self.cost(self.limit).saturating_sub(taken) / self.each;
        let remaining = u32::try_from(left).unwrap_or(self.limit);
        RateLimitStatus { limit: self.limit, remaining, reset_in: Duration::from_nanos(taken) }
    }

    fn cost(&self, units: u32) -> u64 {
        self.each.saturating_mul(units.into())
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn the_limit_is_available_at_once_and_one_more_after_a_refill() {
        let rate_limit = RateLimit::new(10, Duration::from_secs(10));
        let mut full_at = 0;
        for left in (0..10).rev() {
            let (next, status) = rate_limit.acquire(full_at, 0, 1).unwrap();
            full_at = next;
            assert_eq!(status.remaining, left);
        }
        let RateLimitExceeded { status, retry_in } = rate_limit.acquire(full_at, 0, 1).unwrap_err();
        let reset_in = Duration::from_secs(10);
        assert_eq!(status, RateLimitStatus { limit: 10, remaining: 0, reset_in });
        assert_eq!(retry_in, Duration::from_secs(1));
        assert!(rate_limit.acquire(full_at, SECOND - 1, 1).is_err());
        let (full_at, _) = rate_limit.acquire(full_at, SECOND, 1).unwrap();
        assert!(rate_limit.acquire(full_at, SECOND, 1).is_err());
        assert_eq!(rate_limit.status(full_at, 100 * SECOND).remaining, 10);
    }

    #[test]
    fn several_units_are_taken_together_or_not_at_all() {
        let rate_limit = RateLimit::new(10, Duration::from_secs(10));
        let (full_at, status) = rate_limit.acquire(0, 0, 7).unwrap();
        assert_eq!(status.remaining, 3);
        let exceeded = rate_limit.acquire(full_at, 0, 4).unwrap_err();
        assert_eq!((exceeded.status.remaining, exceeded.retry_in.as_secs()), (3, 1));
        assert_eq!(rate_limit.acquire(full_at, 0, 3).unwrap().1.remaining, 0);
    }

    #[test]
    fn a_request_above_the_limit_needs_all_units_and_is_paid_for_later() {
        let rate_limit = RateLimit::new(10, Duration::from_secs(10));
        let (one_less, _) = rate_limit.acquire(0, 0, 1).unwrap();
        assert_eq!(rate_limit.acquire(one_less, 0, 25).unwrap_err().retry_in.as_secs(), 1);
        let (full_at, status) = rate_limit.acquire(0, 0, 25).unwrap();
        assert_eq!((status.remaining, status.reset_in.as_secs()), (0, 25));
        assert_eq!(rate_limit.acquire(full_at, 0, 1).unwrap_err().retry_in.as_secs(), 16);
        assert!(rate_limit.acquire(full_at, 16 * SECOND, 1).is_ok());
    }

    #[test]
    fn the_greatest_limit_the_longest_window_and_the_most_units_do_not_overflow() {
        let day = Duration::from_hours(24);
        for rate_limit in
            [RateLimit::new(1, day), RateLimit::new(u32::MAX, day), RateLimit::new(0, day)]
        {
            let (full_at, status) =
                rate_limit.acquire(u64::MAX - 1, u64::MAX - 1, u32::MAX).unwrap();
            assert_eq!((full_at, status.remaining), (u64::MAX, rate_limit.limit() - 1));
        }
        assert_eq!(RateLimit::new(u32::MAX, Duration::from_secs(1)).acquire(0, 0, 1).unwrap().0, 1);
    }

    proptest! {
        #[test]
        fn no_client_gets_more_than_the_limit_and_refills(
            limit in 1u32..50,
            window in 1u64..100,
            steps in prop::collection::vec((0u64..20_000_000_000, 1u32..8), 1..60),
        ) {
            let rate_limit = RateLimit::new(limit, Duration::from_secs(window));
            let (mut full_at, mut now, mut taken) = (0, 0, 0u64);
            for (later, units) in steps {
                now += later;
                let units = units.min(limit);
                match rate_limit.acquire(full_at, now, units) {
                    Ok((next, _)) => {
                        full_at = next;
                        taken += u64::from(units);
                    }
                    Err(exceeded) => {
                        let then = now + nanos(exceeded.retry_in);
                        prop_assert!(rate_limit.acquire(full_at, then, units).is_ok());
                        prop_assert!(rate_limit.acquire(full_at, then - 1, units).is_err());
                    }
                }
                prop_assert!(taken <= u64::from(limit) + now / rate_limit.each);
            }
        }
    }
}
