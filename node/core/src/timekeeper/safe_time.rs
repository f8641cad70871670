//! The time by which data is deleted: the lowest reading of the last 24 hours in which the node ran, carried forward.
//!
//! A node cannot tell a jump of its clock from time without power. So after either, deletion is late by that much for a day.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::RunningClock;
use crate::clock::UnixMillis;

/// No error of the clock that is shorter than this deletes anything early.
const WINDOW: Duration = Duration::from_hours(24);
/// Smaller steps forward extend the period before them, and so does any step beyond [`MAX_PERIODS`].
pub(super) const LEAST_STEP: Duration = Duration::from_secs(1);
const MAX_PERIODS: usize = 64;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct SafeTime {
    /// Monotonic time, summed across restarts.
    pub(super) running: Duration,
    /// Each is later than the one before it, and its clock is further ahead.
    periods: VecDeque<Period>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Period {
    clock: RunningClock,
    /// In running time.
    until: Duration,
}

impl SafeTime {
    /// For a store of which only the last timestamp is known.
    pub(super) fn after(last: UnixMillis) -> Self {
        if last == UnixMillis(0) {
            return Self::default();
        }
        let period = Period { clock: RunningClock::showing(last, WINDOW), until: WINDOW };
        Self { running: WINDOW, periods: [period].into() }
    }

    /// A stop of up to `short` counts as running time, so that restarts do not delay deletion.
    pub(super) fn restarted(mut self, wall: UnixMillis, short: Duration) -> Self {
        let stop = self.periods.back().map(|last| wall.since(last.clock.at(self.running)));
        self.running += stop.filter(|stop| *stop <= short).unwrap_or_default();
        self
    }

    pub(super) fn run_for(&mut self, elapsed: Duration) {
        self.running += elapsed;
    }

    /// Whether the clock has made no step since an `earlier` state.
    pub(super) fn continues(&self, earlier: &Self) -> bool {
        let last = self.periods.back().zip(earlier.periods.back());
        last.is_some_and(|(now, then)| now.clock.distance(then.clock) < LEAST_STEP)
    }

    pub(super) fn has_run_for(&self, duration: Duration) -> bool {
        self.running >= duration.min(WINDOW)
    }

    /// If `time` is right: since when the clock may have been ahead by more than `drift`.
    pub(super) fn ahead_since(&self, time: UnixMillis, drift: Duration) -> UnixMillis {
        let is_right = |period: &&Period| period.clock.at(self.running) <= time.after(drift);
        match self.periods.iter().rfind(is_right) {
            Some(period) => period.clock.at(period.until),
            None => time.before(self.running.min(WINDOW)),
        }
    }

    /// Adds a reading, and returns the lowest one. One from before the purge horizon is known to be wrong, and does not
    /// count: a device that always starts with such a clock would never delete anything.
    pub(super) fn lowest(&mut self, time: UnixMillis, purge_horizon: UnixMillis) -> UnixMillis {
        let until = self.running;
        let earlier = self.periods.back().filter(|_| time < purge_horizon);
        let clock = earlier.map_or(RunningClock::showing(time, until), |last| last.clock);
        self.periods.retain(|period| period.clock < clock && until < period.until + WINDOW);
        let is_full = self.periods.len() >= MAX_PERIODS;
        match self.periods.back_mut() {
            Some(last) if is_full || last.clock.distance(clock) < LEAST_STEP => last.until = until,
            _ => self.periods.push_back(Period { clock, until }),
        }
        self.periods.front().map_or(time, |first| first.clock.at(until))
    }
}
