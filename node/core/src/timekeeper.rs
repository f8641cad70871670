//! What time it is for a node whose wall clock may be wrong.
//!
//! A clock has three jobs, and an error does different harm in each. So [`Now`] has a reading for each:
//!
//! | reading | job | if the clock is wrong |
//! | --- | --- | --- |
//! | `time` | begins and ends lifetimes, which a correction undoes | the other clocks of the site outvote it (`vote.rs`) |
//! | `timestamp` | orders writes, and can never be taken back | it needs evidence for a step forward (`timestamps.rs`) |
//! | `safe` | permits deletion | it follows a step forward only after a day (`safe_time.rs`) |
//!
//! No clock makes a node refuse writes. `misdated.rs` remembers when timestamps were not dates. The laws are tested in
//! `tests.rs`, and for clusters in `node/tests/simulation/clocks.rs`.

mod misdated;
mod now;
mod safe_time;
mod timestamps;
mod vote;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::misdated::Misdated;
pub use self::misdated::MisdatedSpans;
use self::now::RunningClock;
pub use self::now::{Now, Reading};
use self::safe_time::SafeTime;
use self::timestamps::Timestamps;
pub use self::timestamps::{LEAP, MAX_LEAD};
pub use self::vote::{OtherClocks, PeerClock, Reach};
use self::vote::{Vote, Witnesses};
use crate::clock::{Timestamp, UnixMillis};

/// The first of January 2026. This program is younger, so a clock that shows an earlier date was never set.
pub const EARLIEST: UnixMillis = UnixMillis(1_767_225_600_000);

/// Two clocks agree if they differ by at most this much. Their readings are a second apart, so less cannot be measured.
pub fn tolerance(max_clock_drift: Duration) -> Duration {
    (max_clock_drift / 4).max(Duration::from_secs(1))
}

/// For how long an idle node saves neither its time nor a new proof. A crash can delay deletion by as much, and a cursor can
/// be as much older than its reader thinks.
pub fn longest_rest(tombstone_retention: Duration) -> Duration {
    (tombstone_retention / 10).min(Duration::from_mins(30))
}

/// What a node starts with.
#[derive(Clone, Debug, Default)]
pub struct Start {
    pub max_clock_drift: Duration,
    pub is_edge: bool,
    pub last_timestamp: Timestamp,
    pub purge_horizon: Timestamp,
    /// Nothing in a store that is new, restored, or from an earlier release.
    pub saved: Option<SavedTime>,
}

/// What outlasts a restart. If it is outdated, deletion is only later than it could be.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedTime {
    safe: SafeTime,
    timestamps: timestamps::Saved,
    misdated: Misdated,
    #[serde(skip)]
    uptime: Duration,
}

impl SavedTime {
    /// The date that a write would have got when this was saved.
    pub const fn date(&self) -> UnixMillis {
        self.timestamps.dated
    }

    /// Whether a `later` state has to be saved: more has happened than that less time than `rest` has passed.
    /// The rest is shorter after a start, so that a node that crashes again and again keeps a fifth of its running time.
    pub fn is_outdated_by(&self, later: &Self, rest: Duration) -> bool {
        let passed = later.safe.running.saturating_sub(self.safe.running);
        passed >= rest.min(self.uptime * 4)
            || later.misdated != self.misdated
            || !later.safe.continues(&self.safe)
            || !later.timestamps.continues(self.timestamps, passed)
    }
}

#[derive(Clone, Debug)]
pub struct Timekeeper {
    max_clock_drift: Duration,
    purge_horizon: UnixMillis,
    witnesses: Witnesses,
    vote: Vote,
    timestamps: Timestamps,
    safe: SafeTime,
    misdated: Misdated,
    last: Option<Now>,
}

impl Timekeeper {
    /// The uptime of all later readings counts from this moment, at which the wall clock shows `wall`.
    pub fn new(start: Start, wall: UnixMillis) -> Self {
        let Start { max_clock_drift, is_edge, last_timestamp, purge_horizon, saved } = start;
        let last = last_timestamp.millis();
        let SavedTime { safe, timestamps, misdated, .. } = saved.unwrap_or_else(|| SavedTime {
            safe: SafeTime::after(last),
            timestamps: timestamps::Saved::default(),
            misdated: Misdated::default(),
            uptime: Duration::ZERO,
        });
        Self {
            max_clock_drift,
            purge_horizon: purge_horizon.millis(),
            witnesses: Witnesses::new(is_edge, tolerance(max_clock_drift)),
            vote: Vote::new(wall),
            timestamps: Timestamps::new(timestamps, last, wall),
            safe: safe.restarted(wall, max_clock_drift),
            misdated,
            last: None,
        }
    }

    pub fn read(&mut self, reading: Reading) -> Now {
        let (Reading { wall, uptime }, tolerance) = (reading, self.witnesses.tolerance);
        self.witnesses.forget_silent(uptime);
        let time = match (self.vote.time(reading, &self.witnesses), self.timestamps.reached(uptime))
        {
            // A device without a clock battery goes on from its last timestamp.
            (time, reached) if time < EARLIEST && reached >= EARLIEST => reached,
            (time, _) => time,
        };
        let elapsed = uptime.saturating_sub(self.last.map_or(Duration::ZERO, |last| last.uptime));
        let has_jumped =
            self.last.is_some_and(|last| distance(last.time.after(elapsed), time) > tolerance);
        if has_jumped {
            self.timestamps.note_jump();
        }
        let timestamp = self.timestamps.follow(time, uptime, &self.witnesses);
        self.safe.run_for(elapsed);
        let ahead_since = self.safe.ahead_since(time, self.max_clock_drift);
        let lowest = self.safe.lowest(time, self.purge_horizon);
        let safe = lowest.after(tolerance).min(time).min(timestamp);
        let now = Now { wall, uptime, time, timestamp, safe };
        self.misdated.update(now, has_jumped, ahead_since, self.max_clock_drift);
        *self.last.insert(now)
    }

    /// Notes the last timestamp that the node has assigned or received. `has_written` is whether it assigned any.
    pub fn note_timestamp(&mut self, last: Timestamp, has_written: bool, reading: Reading) {
        self.timestamps.raise(last.millis(), reading.uptime);
        self.read(reading);
        if has_written {
            self.misdated.note_write();
        }
    }

    pub fn note_purge_horizon(&mut self, horizon: Timestamp) {
        self.purge_horizon = self.purge_horizon.max(horizon.millis());
    }

    /// Replaces what is known about the clocks of other members.
    pub fn note_other_clocks(&mut self, clocks: &OtherClocks, uptime: Duration) {
        self.witnesses.set_members(clocks, uptime);
    }

    pub fn note_hub_time(&mut self, time: UnixMillis, uptime: Duration) {
        self.witnesses.hub = Some(RunningClock::showing(time, uptime));
    }

    /// Notes the date that the hub of this edge gives its own writes.
    pub fn note_hub_timestamp(&mut self, timestamp: UnixMillis, uptime: Duration) {
        self.witnesses.hub_timestamps = Some(RunningClock::showing(timestamp, uptime));
    }

    /// The time at the hub of this edge, if it has answered since the start.
    pub fn hub_time(&self, uptime: Duration) -> Option<UnixMillis> {
        self.witnesses.hub.map(|hub| hub.at(uptime))
    }

    /// The purge horizon stays `retention` behind this. The clock of a new store may have been wrong from the start, and
    /// nothing in it is due before it has run that long.
    pub fn purge_limit(&self, retention: Duration) -> Timestamp {
        let last = self.last.filter(|_| self.safe.has_run_for(retention));
        last.map_or(Timestamp::MIN, |now| Timestamp::at(now.safe))
    }

    /// Whether timestamps do not tell which writes were made before this time.
    pub fn is_misdated(&self, time: UnixMillis) -> bool {
        self.misdated.contains(time)
    }

    /// The spans of [`Self::is_misdated`] that have ended.
    pub const fn misdated_spans(&self) -> &MisdatedSpans {
        &self.misdated.ended
    }

    /// As of the last reading.
    pub fn to_saved(&self) -> SavedTime {
        let uptime = self.last.map_or(Duration::ZERO, |now| now.uptime);
        SavedTime {
            safe: self.safe.clone(),
            timestamps: self.timestamps.to_saved(uptime),
            misdated: self.misdated.clone(),
            uptime,
        }
    }
}

pub const fn distance(one: UnixMillis, other: UnixMillis) -> Duration {
    Duration::from_millis(one.0.abs_diff(other.0))
}

/// How many milliseconds one time is ahead of another; negative if it is behind.
pub const fn offset(one: UnixMillis, other: UnixMillis) -> i64 {
    one.0.wrapping_sub(other.0).cast_signed()
}

#[cfg(test)]
mod tests;
