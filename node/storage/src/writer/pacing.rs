//! Lets a group wait a moment for more writes, so that they share a sync.
//!
//! A sync writes at least one page of the log and the file's metadata, however small its group is. Under steady load, a
//! fast disk would be kept busy with groups of one or two writes.
//!
//! A group waits only for as many submissions as were queued or being written at the end of the last commit. So a single
//! client never waits, and neither do several clients once each of them has sent its next write.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use kvs_system::time::monotonic;

/// A group waits until this long after the last sync began, at most. On a disk that needs longer, none waits.
pub(super) const SYNC_INTERVAL: Duration = Duration::from_millis(2);

/// A group with this many submissions, or of this size, would save little by waiting.
const ENOUGH_SUBMISSIONS: usize = 16;
const ENOUGH_BYTES: usize = 16 << 10;

/// Shared by the writer and those who submit to it. With a timeout on its queue, every submission would wake the
/// writer; here only the one that completes the group does.
#[derive(Debug)]
pub(super) struct Pacer {
    interval: Duration,
    state: Mutex<State>,
    complete: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// Number and size of the submissions that are queued or being written.
    submissions: usize,
    bytes: usize,
    /// Number of submissions that complete a group.
    expected: usize,
    /// The latest time for the next sync to begin.
    deadline: Option<Instant>,
    writer_waits: bool,
}

impl State {
    const fn is_complete(&self) -> bool {
        self.submissions >= self.expected || self.bytes >= ENOUGH_BYTES
    }

    /// For how long a group may still wait.
    fn remaining_wait(&self, now: Instant) -> Duration {
        let deadline = self.deadline.filter(|_| !self.is_complete());
        deadline.map_or(Duration::ZERO, |deadline| deadline.saturating_duration_since(now))
    }
}

impl Pacer {
    pub(super) fn new(interval: Duration) -> Self {
        Self { interval, state: Mutex::default(), complete: Condvar::new() }
    }

    /// Counts a submission, and calls `enqueue` before it wakes the writer.
    pub(super) fn submit<T>(&self, bytes: usize, enqueue: impl FnOnce() -> T) -> T {
        let mut state = self.lock();
        state.submissions += 1;
        state.bytes += bytes;
        let completes = state.writer_waits && state.is_complete();
        state.writer_waits &= !completes;
        drop(state);
        let result = enqueue();
        if completes {
            self.complete.notify_one();
        }
        result
    }

    /// Blocks until the group is complete, or its sync is due.
    pub(super) fn wait_for_group(&self) {
        let mut state = self.lock();
        let timeout = state.remaining_wait(monotonic());
        if !timeout.is_zero() {
            state.writer_waits = true;
            let waited = self.complete.wait_timeout_while(state, timeout, |it| it.writer_waits);
            (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
            state.writer_waits = false;
        }
        state.deadline = Some(monotonic() + self.interval);
    }

    /// Follows a commit of this many submissions. Must precede their replies, or a client's next write would be taken for
    /// that of another client.
    pub(super) fn committed(&self, submissions: usize, bytes: usize) {
        let mut state = self.lock();
        state.expected = state.submissions.min(ENOUGH_SUBMISSIONS);
        state.submissions -= submissions;
        state.bytes -= bytes;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    /// Longer than any test.
    const LONG: Duration = Duration::from_hours(1);

    fn submit(pacer: &Pacer, submissions: usize) {
        (0..submissions).for_each(|_| pacer.submit(1, || ()));
    }

    /// A pacer whose last group had this many submissions.
    fn after_a_group_of(submissions: usize, interval: Duration) -> Pacer {
        let pacer = Pacer::new(interval);
        submit(&pacer, submissions);
        pacer.wait_for_group();
        pacer.committed(submissions, submissions);
        pacer
    }

    fn would_wait(pacer: &Pacer) -> bool {
        !pacer.lock().remaining_wait(monotonic()).is_zero()
    }

    #[test]
    fn a_single_client_never_waits() {
        let pacer = after_a_group_of(1, LONG);
        submit(&pacer, 1);
        assert!(!would_wait(&pacer));
    }

    #[test]
    fn a_group_waits_for_the_clients_of_the_last_one_and_those_that_came_meanwhile() {
        let pacer = Pacer::new(LONG);
        submit(&pacer, 2);
        pacer.wait_for_group();
        submit(&pacer, 1);
        pacer.committed(2, 2);
        submit(&pacer, 1);
        assert!(would_wait(&pacer));
        submit(&pacer, 1);
        assert!(!would_wait(&pacer));
    }

    #[test]
    fn a_large_group_does_not_wait() {
        let pacer = after_a_group_of(100, LONG);
        submit(&pacer, ENOUGH_SUBMISSIONS - 1);
        assert!(would_wait(&pacer));
        submit(&pacer, 1);
        assert!(!would_wait(&pacer));

        let pacer = after_a_group_of(100, LONG);
        pacer.submit(ENOUGH_BYTES, || ());
        assert!(!would_wait(&pacer));
    }

    #[test]
    fn the_submission_that_completes_a_group_wakes_the_writer() {
        let pacer = after_a_group_of(3, LONG);
        submit(&pacer, 1);
        thread::scope(|scope| {
            let writer = scope.spawn(|| pacer.wait_for_group());
            while !pacer.lock().writer_waits && !writer.is_finished() {
                thread::yield_now();
            }
            submit(&pacer, 1);
            let waited = pacer.lock().writer_waits;
            submit(&pacer, 1);
            assert!(waited);
        });
    }

    #[test]
    fn clients_that_stay_away_delay_one_group_until_its_deadline() {
        let pacer = after_a_group_of(3, SYNC_INTERVAL);
        let deadline = pacer.lock().deadline.unwrap();
        submit(&pacer, 1);
        pacer.wait_for_group();
        assert!(monotonic() >= deadline);
        pacer.committed(1, 1);
        submit(&pacer, 1);
        assert!(pacer.lock().remaining_wait(deadline).is_zero());
    }
}
