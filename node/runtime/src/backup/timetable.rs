//! When scheduled backups are due.

use std::time::Duration;

use kvs_config::BackupSchedule;
use kvs_core::UnixMillis;

use super::daily::DAY;

/// The pause before a failed backup is repeated. It doubles with each failure.
const FIRST_PAUSE: Duration = Duration::from_mins(1);
/// A backup that could not begin for this long is overdue.
const OVERDUE_AFTER: Duration = Duration::from_hours(1);

#[derive(Debug, Default)]
pub(super) struct Timetable {
    schedule: BackupSchedule,
    /// The time at which the timetable was last consulted.
    now: Option<UnixMillis>,
    /// Scheduled times up to this one need no backup. `None` until it is known.
    covered: Option<UnixMillis>,
    /// The uptime at which the next backup became due.
    due_since: Option<Duration>,
    /// Failures in a row.
    failures: u32,
    /// The uptime at which a failed backup is repeated.
    retry_at: Option<Duration>,
}

impl Timetable {
    pub(super) const fn schedule(&self) -> &BackupSchedule {
        &self.schedule
    }

    /// Times that are set for the first time were not missed.
    pub(super) fn set_schedule(&mut self, schedule: BackupSchedule) {
        if self.schedule == BackupSchedule::Daily && schedule != self.schedule {
            self.covered = self.now;
        }
        self.schedule = schedule;
    }

    /// Begins after the node's last backup, or else its first start. A time in the future proves nothing, but it does not
    /// show that a day has passed either.
    pub(super) fn resume(&mut self, last: UnixMillis, now: UnixMillis) {
        let is_doubted = last > now && self.schedule != BackupSchedule::Daily;
        self.covered = Some(if is_doubted { UnixMillis(0) } else { last.min(now) });
        self.now = Some(now);
    }

    /// The next scheduled time, in Unix milliseconds.
    pub(super) fn next(&self) -> Option<u64> {
        match &self.schedule {
            BackupSchedule::Daily => Some(self.covered?.after(DAY).0),
            BackupSchedule::Never => None,
            BackupSchedule::At(times) => times.next_after(self.covered?.0),
        }
    }

    /// Returns whether a backup is due. One backup makes up for all missed times.
    pub(super) fn advance(&mut self, now: UnixMillis, uptime: Duration) -> bool {
        self.now = Some(now);
        if self.schedule == BackupSchedule::Never {
            self.began(now);
        }
        // If the clock was set back, the next backup must not be delayed.
        self.covered = self.covered.min(Some(now));
        let is_due = self.next().is_some_and(|next| next <= now.0)
            || self.retry_at.is_some_and(|at| at <= uptime);
        self.due_since = is_due.then(|| self.due_since.unwrap_or(uptime));
        is_due
    }

    pub(super) fn began(&mut self, now: UnixMillis) {
        (self.covered, self.due_since, self.retry_at) = (Some(now), None, None);
    }

    pub(super) const fn retry_now(&mut self) {
        self.retry_at = Some(Duration::ZERO);
    }

    pub(super) fn end_retries(&mut self) {
        (self.failures, self.retry_at) = (0, None);
    }

    pub(super) fn failed(&mut self, uptime: Duration) {
        self.retry_at = Some(uptime + FIRST_PAUSE * 2u32.saturating_pow(self.failures));
        self.failures += 1;
    }

    pub(super) const fn is_failing(&self) -> bool {
        self.failures > 0
    }

    pub(super) fn is_overdue(&self, uptime: Duration) -> bool {
        self.due_since.is_some_and(|since| uptime >= since + OVERDUE_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 60;

    const fn at(minute: u64) -> UnixMillis {
        UnixMillis(minute * 60_000)
    }

    /// Daily at midnight, on the tenth day.
    fn resumed(last: u64) -> Timetable {
        let mut table = Timetable::default();
        table.set_schedule("0 0 * * *".parse().unwrap());
        table.resume(at(last), at(10 * DAY));
        table
    }

    #[test]
    fn times_in_the_future_delay_no_backup() {
        assert!(resumed(50 * DAY).advance(at(10 * DAY), Duration::ZERO));
        let mut table = resumed(10 * DAY);
        table.began(at(50 * DAY));
        assert!(!table.advance(at(11 * DAY - 1), Duration::from_mins(1)));
        assert!(table.advance(at(11 * DAY), Duration::from_mins(2)));
    }

    #[test]
    fn a_daily_backup_is_due_a_day_after_the_last_and_new_times_were_not_missed() {
        let mut table = Timetable::default();
        table.resume(at(50 * DAY), at(10 * DAY));
        assert!(!table.advance(at(11 * DAY - 1), Duration::ZERO));
        assert!(table.advance(at(11 * DAY), Duration::ZERO));
        table.set_schedule("0 * * * *".parse().unwrap());
        assert_eq!(table.next(), Some(at(11 * DAY + 60).0));
    }

    #[test]
    fn a_failed_backup_is_repeated_after_growing_pauses() {
        let mut table = resumed(10 * DAY);
        for (failed, repeated) in [(0, 1), (1, 3), (3, 7)] {
            table.failed(Duration::from_mins(failed));
            assert!(!table.advance(at(10 * DAY), Duration::from_mins(repeated - 1)));
            assert!(table.advance(at(10 * DAY), Duration::from_mins(repeated)));
        }
        table.end_retries();
        assert!(!table.advance(at(10 * DAY), Duration::from_mins(99)) && !table.is_failing());
    }

    #[test]
    fn a_backup_is_overdue_after_an_hour_of_uptime_whatever_the_clock_shows() {
        let mut table = resumed(10 * DAY);
        assert!(
            table.advance(at(50 * DAY), Duration::from_mins(5))
                && table.advance(at(90 * DAY), Duration::from_mins(64))
        );
        assert!(!table.is_overdue(Duration::from_mins(64)));
        assert!(table.is_overdue(Duration::from_mins(65)));
        table.began(at(90 * DAY));
        assert!(!table.is_overdue(Duration::from_mins(65)));
    }
}
