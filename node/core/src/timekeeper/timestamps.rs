//! How timestamps follow the time.
//!
//! They never fall or stand still. When the time is behind them, they advance at half speed, because proofs of
//! replication need them to pass. So a lead ends after twice its length, while timestamps that are behind catch up at
//! once. That is why a step forward needs evidence, without which timestamps go on as if it had not happened:
//!
//! | step | is taken |
//! | --- | --- |
//! | up to [`LEAP`] | as far as the clock of another member goes, or if none can be heard |
//! | a leap at the start, up to [`LONGEST_STOP`] | once another member and another site agree, if there are any |
//! | any other leap | once it has also lasted for a while, and another site or the hub agrees, if there is one |

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{EARLIEST, RunningClock, Witnesses};
use crate::clock::UnixMillis;

/// Larger steps are leaps. This covers any wrong time zone, and a night or a day without power. It is no larger because
/// one member that is cut off can spread such a lead to all others.
pub const LEAP: Duration = Duration::from_hours(26);
/// A node may well have been switched off for this long, and its dates must be right after a weekend.
const LONGEST_STOP: Duration = Duration::from_hours(30 * 24);
/// A leap must last for this fraction of its size: two minutes for each day, and at most an hour.
const TRIAL_DIVISOR: u32 = 720;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Saved {
    reached: UnixMillis,
    /// For how long the present leap has lasted.
    trial: Duration,
}

#[derive(Clone, Debug)]
pub(super) struct Timestamps {
    /// The last timestamp that was ahead of half speed, and the uptime then.
    last: (UnixMillis, Duration),
    /// The time without the steps forward that no timestamp has taken.
    steady: RunningClock,
    /// Whether a stop explains the time.
    is_plausible: bool,
    trial: Duration,
    /// The uptime of the last reading, if it showed the same leap.
    tried_at: Option<Duration>,
}

impl Timestamps {
    pub(super) fn new(saved: Saved, last: UnixMillis, wall: UnixMillis) -> Self {
        let reached = saved.reached.max(last);
        Self {
            last: (last, Duration::ZERO),
            steady: RunningClock::showing(reached, Duration::ZERO),
            // A restart does not end the trial of a jump.
            is_plausible: wall.since(reached) <= LONGEST_STOP && saved.trial.is_zero(),
            trial: saved.trial,
            tried_at: None,
        }
    }

    pub(super) fn to_saved(&self, uptime: Duration) -> Saved {
        Saved { reached: self.steady.at(uptime), trial: self.trial }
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
        (self.is_plausible, self.trial, self.tried_at) = (false, Duration::ZERO, None);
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
        date.max(self.least(uptime))
    }

    fn doubts_leap(
        &mut self,
        time: UnixMillis,
        reached: UnixMillis,
        uptime: Duration,
        witnesses: &Witnesses,
    ) -> bool {
        let (step, clock) = (time.since(reached), RunningClock::showing(time, uptime));
        // A store without a valid timestamp has nothing to compare with.
        if step <= LEAP || reached < EARLIEST {
            (self.trial, self.tried_at) = (Duration::ZERO, None);
            return false;
        }
        if self.is_plausible {
            // Other sites would refuse a mistaken leap for weeks, whereas a hub gets no timestamps from its edge.
            let needs_other_site =
                witnesses.has_other_sites && !witnesses.is_confirmed_outside(clock);
            return needs_other_site || !witnesses.is_confirmed(clock);
        }
        self.trial += uptime.saturating_sub(self.tried_at.replace(uptime).unwrap_or(uptime));
        let has_lasted = self.trial >= step.min(LONGEST_STOP) / TRIAL_DIVISOR;
        !(has_lasted && witnesses.is_confirmed(clock) && witnesses.is_confirmed_outside(clock))
    }
}
