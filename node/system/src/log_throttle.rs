//! Limits for log messages that would repeat in a tight loop, or that others can cause at will.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::time::monotonic;

/// How long a message is withheld after it was logged.
const QUIET: Duration = Duration::from_mins(1);

/// Lets the same message through once a minute. `K` tells apart the messages of one place in the code.
#[derive(Debug)]
pub struct LogThrottle<K>(Mutex<Option<Logged<K>>>);

#[derive(Debug)]
struct Logged<K> {
    message: K,
    at: Instant,
    withheld: u64,
}

impl<K: PartialEq> Default for LogThrottle<K> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: PartialEq> LogThrottle<K> {
    pub const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// How many messages were withheld since the last one, if this one is to be logged.
    pub fn admit(&self, message: K) -> Option<u64> {
        self.admit_at(message, monotonic())
    }

    fn admit_at(&self, message: K, now: Instant) -> Option<u64> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(last) = &mut *last
            && last.message == message
            && now.saturating_duration_since(last.at) < QUIET
        {
            last.withheld += 1;
            return None;
        }
        let logged = last.replace(Logged { message, at: now, withheld: 0 });
        Some(logged.map_or(0, |logged| logged.withheld))
    }
}

/// The most lines that a [`LogLimiter`] admits within [`WINDOW`].
const LINES: u64 = 10;
const WINDOW: Duration = Duration::from_secs(10);

/// Bounds the lines about refused peers and datagrams, so that a flood of them cannot fill the disk.
#[derive(Debug, Default)]
pub struct LogLimiter(Mutex<Window>);

#[derive(Debug, Default)]
struct Window {
    began: Option<Instant>,
    lines: u64,
    withheld: u64,
}

impl LogLimiter {
    /// How many lines were withheld since the last one, if this one is to be logged.
    pub fn admit(&self) -> Option<u64> {
        self.admit_at(monotonic())
    }

    fn admit_at(&self, now: Instant) -> Option<u64> {
        let mut window = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if window.began.is_none_or(|began| now.saturating_duration_since(began) >= WINDOW) {
            window.began = Some(now);
            window.lines = 0;
        }
        if window.lines >= LINES {
            window.withheld += 1;
            return None;
        }
        window.lines += 1;
        Some(std::mem::take(&mut window.withheld))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_logged_at_a_bounded_rate_with_the_number_of_withheld_lines() {
        let (limiter, start) = (LogLimiter::default(), monotonic());
        let logged = (0..1_000).filter_map(|_| limiter.admit_at(start)).count();
        assert_eq!(logged as u64, LINES);
        let just_before = start + WINDOW.saturating_sub(Duration::from_millis(1));
        assert_eq!(limiter.admit_at(just_before), None);
        assert_eq!(limiter.admit_at(start + WINDOW), Some(1_001 - LINES));
        assert_eq!(limiter.admit_at(start + WINDOW), Some(0));
    }

    #[test]
    fn a_message_is_logged_once_a_minute_and_another_one_at_once() {
        let (throttle, start) = (LogThrottle::new(), monotonic());
        let admit =
            |message, second| throttle.admit_at(message, start + Duration::from_secs(second));
        assert_eq!(admit("full", 0), Some(0));
        assert_eq!((admit("full", 1), admit("full", 59)), (None, None));
        assert_eq!(admit("full", 60), Some(2));
        assert_eq!(admit("failed", 61), Some(0));
        assert_eq!(admit("full", 62), Some(0));
    }
}
