//! How timestamps follow the time.
//!
//! They never fall or stand still. When the time is behind them, they advance at half speed, because proofs of
//! replication need them to pass. So a lead ends after twice its length, while timestamps that are behind catch up at
//! once. That is why a step forward needs evidence, without which timestamps go on as if it had not happened:
//!
//! | step | is taken |
//! | --- | --- |
//! | up to [`LEAP`] | as far as the clock of another member goes, or if none can be heard |
//! | a leap of an edge | if the timestamps of its hub have that date, or for a leap at the start, the hub's clock |
//! | a leap at the start, up to [`LONGEST_STOP`] | unless the members or the sites that can be reached contradict it |
//! | any other leap | once it has also lasted for a while, and another site or the hub agrees, if there is one |
//!
//! Machines are often off for a weekend, and rarely start days ahead. If one does so while it is cut off, the others take
//! over its lead. Writing its versions again with the corrected time would break the sessions and cursors that know them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::safe_time::LEAST_STEP;
use super::{EARLIEST, RunningClock, Witnesses, distance};
use crate::clock::UnixMillis;

/// Larger steps are leaps. This covers any wrong time zone, and a night or a day without power. It is no larger because
/// any jump of one member that is cut off can spread such a lead to all others.
pub const LEAP: Duration = Duration::from_hours(26);
/// A node may well have been switched off for this long, and its dates must be right after a weekend.
const LONGEST_STOP: Duration = Duration::from_hours(30 * 24);
/// The greatest step that a node takes on its own, which the others therefore accept.
pub const MAX_LEAD: Duration = LONGEST_STOP.saturating_add(LEAP);
/// A leap must last for this fraction of its size: two minutes for each day, and at most an hour.
const TRIAL_DIVISOR: u32 = 720;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Saved {
    reached: UnixMillis,
    /// For how long the present leap has lasted.
    trial: Duration,
    /// The last date that a write would have got. A stop counts from here, also after a run without writes.
    #[serde(default)]
    pub(super) dated: UnixMillis,
}

impl Saved {
    /// Whether this is the `earlier` state after the time that has `passed`.
    pub(super) fn continues(self, earlier: Self, passed: Duration) -> bool {
        let follows = |now, then: UnixMillis| distance(now, then.after(passed)) < LEAST_STEP;
        self.trial == earlier.trial
            && follows(self.reached, earlier.reached)
            && follows(self.dated, earlier.dated)
    }
}

/// The time before the start, if it is short enough to explain the clock.
#[derive(Clone, Copy, Debug)]
struct Stop {
    /// The lowest time since the start. NTP often corrects a clock a little after a stop.
    explains: RunningClock,
    /// Nothing while the node waits for other clocks. Their verdict outlasts the contact with them.
    is_believed: Option<bool>,
}

impl Stop {
    fn check(&mut self, clock: RunningClock, witnesses: &Witnesses) -> bool {
        let verdict = witnesses.agree_with(clock).or(self.is_believed).unwrap_or(true);
        if self.is_believed.is_some() || !verdict || !witnesses.are_awaited(clock) {
            self.is_believed = Some(verdict);
        }
        self.is_believed == Some(true)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Timestamps {
    /// The last timestamp that was ahead of half speed, and the uptime then.
    last: (UnixMillis, Duration),
    /// The time without the steps forward that no timestamp has taken.
    steady: RunningClock,
    dated: UnixMillis,
    /// The clock at the start.
    started: RunningClock,
    stop: Option<Stop>,
    trial: Duration,
    /// The uptime of the last reading, if it showed the same leap.
    tried_at: Option<Duration>,
}

impl Timestamps {
    pub(super) fn new(saved: Saved, last: UnixMillis, wall: UnixMillis) -> Self {
        let reached = saved.reached.max(last);
        let (dated, explains) =
            (saved.dated.max(reached), RunningClock::showing(wall, Duration::ZERO));
        // A restart does not end the trial of a jump. The extra hour covers what a crash has not saved.
        let is_plausible =
            wall.since(dated) <= LONGEST_STOP + Duration::from_hours(1) && saved.trial.is_zero();
        Self {
            last: (last, Duration::ZERO),
            steady: RunningClock::showing(reached, Duration::ZERO),
            dated,
            started: explains,
            stop: is_plausible.then_some(Stop { explains, is_believed: None }),
            trial: saved.trial,
            tried_at: None,
        }
    }

    pub(super) fn to_saved(&self, uptime: Duration) -> Saved {
        Saved { reached: self.steady.at(uptime), trial: self.trial, dated: self.dated }
    }

    /// How far timestamps have come without taking another step.
    pub(super) fn reached(&self, uptime: Duration) -> UnixMillis {
        self.steady.at(uptime).max(self.least(uptime))
    }

    fn least(&self, uptime: Duration) -> UnixMillis {
        let (last, at) = self.last;
        last.after(uptime.saturating_sub(at) / 2)
    }

    pub(super) fn raise(&mut self, last: UnixMillis, uptime: Duration) {
        if last > self.least(uptime) {
            self.last = (last, uptime);
        }
    }

    pub(super) const fn note_jump(&mut self) {
        (self.trial, self.tried_at) = (Duration::ZERO, None);
    }

    /// The date of a write at this time. A step counts as taken only once [`Self::raise`] reports such a timestamp.
    pub(super) fn follow(
        &mut self,
        time: UnixMillis,
        uptime: Duration,
        witnesses: &Witnesses,
    ) -> UnixMillis {
        let reached = self.reached(uptime);
        self.steady = RunningClock::showing(reached.min(time), uptime);
        if self.doubts_leap(time, reached, uptime, witnesses) {
            return reached;
        }
        let supported = witnesses.latest().map_or(time, |clock| clock.at(uptime).max(reached));
        let date = if time.since(supported) <= witnesses.tolerance { time } else { supported };
        self.dated = date.max(self.least(uptime));
        self.dated
    }

    fn doubts_leap(
        &mut self,
        time: UnixMillis,
        reached: UnixMillis,
        uptime: Duration,
        witnesses: &Witnesses,
    ) -> bool {
        let (step, clock) = (time.since(reached), RunningClock::showing(time, uptime));
        if let Some(stop) = &mut self.stop {
            stop.explains = stop.explains.min(clock);
        }
        // A store without a valid timestamp has nothing to compare with.
        if step <= LEAP || reached < EARLIEST {
            (self.trial, self.tried_at) = (Duration::ZERO, None);
            return false;
        }
        if witnesses.hub_vouches_for(clock, self.started.distance(clock) <= LEAP) {
            return false;
        }
        if let Some(stop) = self.stop.as_mut().filter(|stop| stop.explains.distance(clock) <= LEAP)
        {
            return !stop.check(clock, witnesses);
        }
        self.trial += uptime.saturating_sub(self.tried_at.replace(uptime).unwrap_or(uptime));
        let has_lasted = self.trial >= step.min(LONGEST_STOP) / TRIAL_DIVISOR;
        !(has_lasted && witnesses.is_confirmed(clock) && witnesses.is_confirmed_outside(clock))
    }
}
