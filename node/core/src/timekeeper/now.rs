//! Readings of clocks.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{MAX_LEAD, offset};
use crate::clock::{Timestamp, UnixMillis};

/// What the machine's two clocks show.
#[derive(Clone, Copy, Debug)]
pub struct Reading {
    pub wall: UnixMillis,
    pub uptime: Duration,
}

/// The present. With a correct clock, all four times are the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// The machine's clock, which is only compared with those of other machines.
    pub wall: UnixMillis,
    /// Time since the node started. Setting the clock does not move it.
    pub uptime: Duration,
    /// Lifetimes of values and tokens begin and end by this.
    pub time: UnixMillis,
    /// What a write is dated. Other timestamps and watermarks are compared only with this.
    pub timestamp: UnixMillis,
    /// This time has certainly passed. Whatever is deleted because of its age is measured by it.
    pub safe: UnixMillis,
}

impl Now {
    /// The present by a clock that is correct.
    pub const fn exactly(time: UnixMillis, uptime: Duration) -> Self {
        Self { wall: time, uptime, time, timestamp: time, safe: time }
    }

    /// How far timestamps are ahead of the time.
    pub const fn lead(self) -> Duration {
        self.timestamp.since(self.time)
    }

    /// The size of a step of the time that timestamps have not taken.
    pub const fn doubted_step(self) -> Duration {
        self.time.since(self.timestamp)
    }

    pub const fn age_of(self, timestamp: Timestamp) -> Duration {
        self.timestamp.since(timestamp.millis())
    }

    /// The time at which a recent timestamp was current; in doubt, an earlier one. During a lead, timestamps may have
    /// advanced at half speed.
    pub fn time_of(self, timestamp: Timestamp) -> UnixMillis {
        let age = self.age_of(timestamp);
        self.time.before(age + age.min(self.lead()))
    }

    /// Whether a timestamp of another node is so far ahead that this node must not follow it.
    pub fn is_leap(self, timestamp: Timestamp) -> bool {
        timestamp.millis().since(self.time.max(self.timestamp)) > MAX_LEAD
    }
}

impl From<UnixMillis> for Now {
    fn from(time: UnixMillis) -> Self {
        Self::exactly(time, Duration::ZERO)
    }
}

/// A reading that monotonic time carries forward. Two of them keep their difference, so they can be compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct RunningClock(i64);

impl RunningClock {
    pub(super) fn showing(time: UnixMillis, monotonic: Duration) -> Self {
        Self(offset(time, UnixMillis(0).after(monotonic)))
    }

    pub(super) fn at(self, monotonic: Duration) -> UnixMillis {
        UnixMillis(UnixMillis(0).after(monotonic).0.saturating_add_signed(self.0))
    }

    pub(super) const fn distance(self, other: Self) -> Duration {
        Duration::from_millis(self.0.abs_diff(other.0))
    }
}
