//! The times at which requests are due.

use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

#[cfg_attr(not(target_os = "linux"), path = "schedule/coarse_alarm.rs")]
mod alarm;

pub use alarm::Alarm;

/// When the next request of a connection is sent.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Pace {
    /// When the last one is answered, which shows the highest throughput of a server.
    Closed,
    /// At a fixed rate per second over all connections, however fast the server answers, which shows the latency that
    /// users see.
    Open(f64),
}

/// The part of a run that is measured.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Window {
    /// The time before it, in which connections and caches warm up.
    pub warmup: Duration,
    /// Its length.
    pub length: Duration,
}

impl Window {
    /// For load that runs until [`Schedule::stop`].
    pub const ENDLESS: Self =
        Self { warmup: Duration::ZERO, length: Duration::from_hours(24 * 365) };

    /// Returns whether a time since the start of the run is in the measured part.
    pub fn counts(self, since_start: Duration) -> bool {
        since_start >= self.warmup && since_start < self.end()
    }

    /// Returns when the last request may start.
    pub fn end(self) -> Duration {
        self.warmup + self.length
    }

    /// Returns when requests that are due but not yet sent are dropped, so that a run ends although the server is too
    /// slow for its rate.
    pub fn deadline(self) -> Duration {
        self.end() + self.length
    }
}

/// The times of all requests of a run, shared by its connections.
#[derive(Debug)]
pub struct Schedule {
    pace: Pace,
    window: Window,
    start: OnceLock<Instant>,
    arrivals: AtomicU64,
    stopped: AtomicBool,
}

impl Schedule {
    /// The run starts with the first call of [`Schedule::start`] or [`Schedule::next`].
    pub fn new(pace: Pace, window: Window) -> Self {
        let arrivals = AtomicU64::new(0);
        let stopped = AtomicBool::new(false);
        Self { pace, window, start: OnceLock::new(), arrivals, stopped }
    }

    /// Ends the run.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Returns when the run started; the first call starts it.
    pub fn start(&self) -> Instant {
        *self.start.get_or_init(Instant::now)
    }

    /// Returns when the next request is due, or `None` after the end of the run.
    ///
    /// In an open loop every time is returned once, so any idle connection takes the next one. In a closed loop a
    /// request is always due now.
    pub fn next(&self, now: Instant) -> Option<Instant> {
        let due = match self.pace {
            Pace::Closed => now,
            Pace::Open(rate) => self.start() + self.arrival(rate),
        };
        let over = due >= self.start() + self.window.end();
        let late = now >= self.start() + self.window.deadline();
        let stopped = self.stopped.load(Ordering::Relaxed);
        (!over && !late && !stopped).then_some(due)
    }

    /// Waits until the next request is due and returns that time, or `None` after the end of the run.
    pub async fn turn(&self, alarm: &mut Alarm) -> io::Result<Option<Instant>> {
        let Some(due) = self.next(Instant::now()) else { return Ok(None) };
        alarm.wait(due).await?;
        Ok(Some(due))
    }

    /// Returns whether a request is in the measured part: by its end in a closed loop, as throughput is counted, and
    /// by its due time in an open one, so that slow requests are included.
    pub fn counts(&self, due: Instant, end: Instant) -> bool {
        let decisive = match self.pace {
            Pace::Closed => end,
            Pace::Open(_) => due,
        };
        self.window.counts(decisive.saturating_duration_since(self.start()))
    }

    fn arrival(&self, rate: f64) -> Duration {
        let number = self.arrivals.fetch_add(1, Ordering::Relaxed);
        let seconds = crate::number::float(number) / rate;
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX / 4)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Window =
        Window { warmup: Duration::from_secs(1), length: Duration::from_secs(2) };

    fn millis_of_arrivals(schedule: &Schedule) -> Vec<u128> {
        let start = schedule.start();
        std::iter::from_fn(|| schedule.next(start)).map(|due| (due - start).as_millis()).collect()
    }

    #[test]
    fn arrivals_are_evenly_spaced_until_the_end() {
        let schedule = Schedule::new(Pace::Open(4.0), WINDOW);
        let expected: Vec<u128> = (0..12).map(|number| number * 250).collect();
        assert_eq!(millis_of_arrivals(&schedule), expected);
    }

    #[test]
    fn a_late_caller_gets_the_time_that_was_due_and_not_the_time_it_asked() {
        let schedule = Schedule::new(Pace::Open(4.0), WINDOW);
        let start = schedule.start();
        schedule.next(start);
        let late = start + Duration::from_millis(2_900);
        assert_eq!(schedule.next(late), Some(start + Duration::from_millis(250)));
    }

    #[test]
    fn a_server_that_cannot_keep_up_is_not_waited_for_without_end() {
        let schedule = Schedule::new(Pace::Open(1_000.0), WINDOW);
        let start = schedule.start();
        assert!(schedule.next(start + Duration::from_millis(4_999)).is_some());
        assert_eq!(schedule.next(start + Duration::from_secs(5)), None);
    }

    #[test]
    fn a_closed_loop_is_due_when_it_asks_until_the_end() {
        let schedule = Schedule::new(Pace::Closed, WINDOW);
        let start = schedule.start();
        let last = start + Duration::from_millis(2_999);
        assert_eq!(schedule.next(last), Some(last));
        assert_eq!(schedule.next(start + Duration::from_secs(3)), None);
        schedule.stop();
        assert_eq!(schedule.next(last), None);
    }

    #[test]
    fn the_warmup_does_not_count() {
        let closed = Schedule::new(Pace::Closed, WINDOW);
        let start = closed.start();
        let at = |millis| start + Duration::from_millis(millis);
        assert!(!closed.counts(at(0), at(999)));
        assert!(closed.counts(at(0), at(1_000)));
        assert!(!closed.counts(at(2_900), at(3_000)));
    }

    #[test]
    fn an_open_loop_counts_what_was_due_in_time_however_long_it_took() {
        let open = Schedule::new(Pace::Open(1.0), WINDOW);
        let start = open.start();
        let at = |millis| start + Duration::from_millis(millis);
        assert!(open.counts(at(2_999), at(9_000)));
        assert!(!open.counts(at(999), at(1_500)));
    }
}
