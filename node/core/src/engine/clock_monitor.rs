//! Whether this node's wall clock can be trusted.
//!
//! A node whose clock is ahead gives out no timestamps, since its peers would refuse them. The clock is
//! compared with the clocks of peers and with monotonic time, which no change to the clock moves.
//! A clock that is behind does no harm: timestamps follow the greatest one seen.

use std::time::Duration;

use super::{Engine, Now};
use crate::clock::Timestamp;

/// A node allows its own clock this fraction of the drift that peers accept.
const SHARE: u32 = 4;

#[derive(Clone, Copy, Debug)]
pub struct ClockMonitor {
    /// The clock when it was last compared with peers, or at the start.
    base: Now,
    /// How far it was ahead of the peers then, in milliseconds.
    ahead: i64,
    /// In milliseconds.
    limit: i64,
    /// Whether the clock was compared with any peer yet.
    was_compared: bool,
}

/// This node's clock is ahead: no write is accepted until it is right.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node's clock is {ahead:?} ahead; at most {limit:?} is allowed")]
pub struct ClockAhead {
    pub ahead: Duration,
    pub limit: Duration,
}

impl ClockMonitor {
    /// Trusts the clock as it is now.
    #[must_use]
    pub fn new(now: Now, max_clock_drift: Duration) -> Self {
        let limit = i64::try_from((max_clock_drift / SHARE).as_millis()).unwrap_or(i64::MAX);
        Self { base: now, ahead: 0, limit, was_compared: false }
    }

    /// Records that the clock is `ahead` milliseconds ahead of the peers' clocks. One that is
    /// behind counts as correct: the peers may be wrong, and must not excuse a later jump.
    pub fn record_comparison(&mut self, now: Now, ahead: i64) {
        self.base = now;
        self.ahead = ahead.max(0);
        self.was_compared = true;
    }

    /// In milliseconds.
    pub fn ahead(&self, now: Now) -> i64 {
        let passed = now.uptime.saturating_sub(self.base.uptime);
        let expected = self.base.wall.after(passed);
        let jumped = i128::from(now.wall.0) - i128::from(expected.0);
        i64::try_from(i128::from(self.ahead) + jumped).unwrap_or(i64::MAX)
    }

    /// Whether timestamps may be taken from the clock.
    pub fn check(&self, now: Now) -> Result<(), ClockAhead> {
        let ahead = self.ahead(now);
        if ahead <= self.limit {
            return Ok(());
        }
        let millis = |millis: i64| Duration::from_millis(millis.unsigned_abs());
        Err(ClockAhead { ahead: millis(ahead), limit: millis(self.limit) })
    }
}

impl Engine {
    /// What writes of clients are checked against.
    pub const fn clock_monitor(&self) -> ClockMonitor {
        self.clock_monitor
    }

    /// Notes how far the clock is ahead of the peers' clocks. The clock itself does not change.
    pub(super) fn compare_clock_with_peers(&mut self, now: Now) {
        if let Some(ahead) = self.ahead_of_peers(now) {
            self.clock_monitor.record_comparison(now, ahead);
        } else if self.is_only_member() {
            // There is no peer that could refuse its timestamps.
            self.clock_monitor.record_comparison(now, 0);
        }
    }

    /// How far the clock is ahead of the median of the peers' clocks, in milliseconds.
    pub(super) fn ahead_of_peers(&self, now: Now) -> Option<i64> {
        let met = self.peers.values().filter(|peer| peer.hello.is_some());
        // The wrong clocks of one site must not stop the writes of another.
        let has_local_peer = met.clone().any(|peer| peer.link.is_none());
        let met = met.filter(|peer| peer.link.is_none() || !has_local_peer);
        let mut offsets: Vec<i64> = met.filter_map(|peer| peer.clock_offset(now)).collect();
        offsets.sort_unstable();
        // Of an even number, the one further behind: in doubt, no write is accepted.
        offsets.get(offsets.len().saturating_sub(1) / 2).map(|median| median.saturating_neg())
    }

    /// The wall clock as a timestamp, if it was compared with peers and can be trusted.
    pub(super) fn trusted_time(&self, now: Now) -> Option<Timestamp> {
        (self.clock_monitor.was_compared && self.clock_monitor.check(now).is_ok())
            .then(|| Timestamp::at(now.wall))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::UnixMillis;

    const LIMIT: Duration = Duration::from_mins(1);

    fn now(wall: u64, uptime: u64) -> Now {
        Now { wall: UnixMillis(wall), uptime: Duration::from_millis(uptime) }
    }

    #[test]
    fn a_clock_that_jumps_ahead_is_not_trusted_until_it_jumps_back() {
        let watch = ClockMonitor::new(now(1_000_000, 0), LIMIT);
        assert_eq!(watch.check(now(1_015_500, 500)), Ok(()));
        let refused = watch.check(now(1_015_501, 500)).unwrap_err();
        assert_eq!(refused.ahead, Duration::from_millis(15_001));
        assert_eq!(watch.check(now(1_001_000, 1_000)), Ok(()));
    }

    #[test]
    fn a_clock_that_falls_behind_is_still_used() {
        let watch = ClockMonitor::new(now(1_000_000, 0), LIMIT);
        assert_eq!(watch.check(now(0, 500)), Ok(()));
    }

    #[test]
    fn the_last_comparison_with_peers_counts() {
        let mut watch = ClockMonitor::new(now(1_000_000, 0), LIMIT);
        watch.record_comparison(now(1_000_500, 500), 20_000);
        assert_eq!(watch.ahead(now(1_001_000, 1_000)), 20_000);
        assert!(watch.check(now(1_001_000, 1_000)).is_err());
        watch.record_comparison(now(1_001_000, 1_000), -20_000);
        assert_eq!(watch.check(now(1_001_500, 1_500)), Ok(()));
        assert!(watch.check(now(1_021_500, 1_500)).is_err(), "peers do not excuse a jump");
    }
}
