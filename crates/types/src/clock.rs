//! Time: Unix milliseconds, and the hybrid logical clock that timestamps every write.
//!
//! Laws of the clock, each a property test below: timestamps rise strictly; none is behind the given
//! wall clock; none is ahead of the greatest wall clock and timestamp seen by more than the number
//! of ticks.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// How long before the start of a sync a version may have been written and still be in flight.
pub const IN_FLIGHT: Duration = Duration::from_secs(2);

/// Milliseconds since the Unix epoch.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct UnixMillis(pub u64);

impl UnixMillis {
    /// Never later than the greatest time that a [`Timestamp`] can have.
    #[must_use]
    pub fn after(self, duration: Duration) -> Self {
        let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(millis).min(Timestamp::MAX_MILLIS))
    }

    /// Zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// Never earlier than the epoch.
    #[must_use]
    pub fn before(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)))
    }
}

impl fmt::Display for UnixMillis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A timestamp of the hybrid logical clock: 48 bits of Unix milliseconds, then a 16-bit counter
/// that distinguishes writes within one millisecond. Timestamps compare as numbers.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(u64);

impl Timestamp {
    /// Less than the timestamp of any version.
    pub const MIN: Self = Self(0);
    pub const MAX: Self = Self(u64::MAX);
    /// In the year 10889.
    pub const MAX_MILLIS: u64 = (1 << 48) - 1;

    /// The first timestamp of a millisecond. Anything above [`Self::MAX_MILLIS`] is reduced to it.
    #[must_use]
    pub fn at(millis: UnixMillis) -> Self {
        Self(millis.0.min(Self::MAX_MILLIS) << 16)
    }

    #[must_use]
    pub const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    pub const fn bits(self) -> u64 {
        self.0
    }

    /// What clients see as `timestamp`.
    pub const fn millis(self) -> UnixMillis {
        UnixMillis(self.0 >> 16)
    }

    pub const fn counter(self) -> u16 {
        (self.0 & 0xffff) as u16
    }

    /// The greatest timestamp that is less than this one.
    #[must_use]
    pub const fn before(self) -> Self {
        Self(self.0.saturating_sub(1))
    }

    /// A full counter carries into the milliseconds.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Timestamp({}+{})", self.millis(), self.counter())
    }
}

/// A hybrid logical clock. Each node has one, which only the writer uses. Wall time is always an
/// argument.
#[derive(Clone, Debug)]
pub struct HybridClock {
    last: Timestamp,
}

/// A peer's timestamp is too far ahead of this node's wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the timestamp is {ahead:?} ahead of this node's clock; at most {limit:?} is accepted")]
pub struct TooFarAhead {
    pub ahead: Duration,
    pub limit: Duration,
}

impl HybridClock {
    /// A clock whose first timestamp is after `floor`, the greatest one that may have been given out
    /// before a restart.
    #[must_use]
    pub const fn after(floor: Timestamp) -> Self {
        Self { last: floor }
    }

    /// The last timestamp given out or seen.
    pub const fn last(&self) -> Timestamp {
        self.last
    }

    /// The timestamp of a write at wall time `now` over a version with the timestamp `replaced`:
    /// greater than both, and than every timestamp given out before.
    pub fn tick(&mut self, now: UnixMillis, replaced: Option<Timestamp>) -> Timestamp {
        let seen = self.last.max(replaced.unwrap_or(Timestamp::MIN));
        self.last = seen.next().max(Timestamp::at(now));
        self.last
    }

    /// Moves the clock past a peer's timestamp, so that later writes on this node are newer than it.
    /// One that is more than `limit` ahead of `now` is refused and does not move the clock.
    pub fn observe(
        &mut self,
        timestamp: Timestamp,
        now: UnixMillis,
        limit: Duration,
    ) -> Result<(), TooFarAhead> {
        if timestamp.millis() > now.after(limit) {
            let ahead = Duration::from_millis(timestamp.millis().0 - now.0);
            return Err(TooFarAhead { ahead, limit });
        }
        self.last = self.last.max(timestamp);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_full_counter_carries_into_the_milliseconds() {
        let full = Timestamp::from_bits((7 << 16) | 0xffff);
        assert_eq!(full.next(), Timestamp::at(UnixMillis(8)));
    }

    #[test]
    fn times_beyond_the_format_are_reduced_to_its_maximum() {
        assert_eq!(Timestamp::at(UnixMillis(u64::MAX)).millis(), UnixMillis(Timestamp::MAX_MILLIS));
        assert_eq!(UnixMillis(5).after(Duration::MAX), UnixMillis(Timestamp::MAX_MILLIS));
    }

    const LIMIT: Duration = Duration::from_mins(1);

    proptest! {
        #[test]
        fn timestamps_rise_strictly_and_never_lag_the_wall_clock(
            walls in prop::collection::vec((0u64..1 << 47, prop::option::of(0u64..1 << 62)), 1..50)
        ) {
            let mut clock = HybridClock::after(Timestamp::MIN);
            let mut greatest = 0u64;
            for (ticks, (wall, replaced)) in walls.into_iter().enumerate() {
                let before = clock.last();
                let timestamp = clock.tick(UnixMillis(wall), replaced.map(Timestamp::from_bits));
                prop_assert!(timestamp > before);
                prop_assert!(timestamp >= Timestamp::at(UnixMillis(wall)));
                prop_assert!(replaced.is_none_or(|bits| timestamp.bits() > bits));
                greatest = greatest.max(wall << 16).max(replaced.unwrap_or(0));
                prop_assert!(timestamp.bits() <= greatest + ticks as u64 + 1);
            }
        }

        #[test]
        fn a_timestamp_too_far_ahead_does_not_move_the_clock(now in 0u64..1 << 40, ahead in 0u64..200_000) {
            let mut clock = HybridClock::after(Timestamp::at(UnixMillis(now)));
            let before = clock.last();
            let remote = Timestamp::at(UnixMillis(now + ahead));
            let seen = clock.observe(remote, UnixMillis(now), LIMIT);
            prop_assert_eq!(seen.is_ok(), ahead <= 60_000);
            prop_assert_eq!(clock.last(), if seen.is_ok() { remote } else { before });
        }
    }
}
