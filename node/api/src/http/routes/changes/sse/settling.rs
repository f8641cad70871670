//! When to send the event `settled`, at which a client that keeps a copy can show the changes that it has collected.
//!
//! A commit can take several chunks, and a repair several commits. So only the node knows when a client has whole batches.

use std::time::Duration;

use tokio::time::Instant;

pub(super) struct Settling {
    /// How long the client holds changes back.
    patience: Duration,
    /// When to report that the changes are not whole; `None` while they are.
    due: Option<Instant>,
    /// Whether that was reported. The client then gains nothing by holding back further changes.
    has_warned: bool,
}

/// What a read has brought.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub(super) has_changes: bool,
    /// Whether there are no more changes for now.
    pub(super) is_idle: bool,
    pub(super) is_whole: bool,
}

impl Settling {
    /// A client may still hold the changes of its last connection.
    pub(super) fn new(patience: Duration, now: Instant) -> Self {
        Self { patience, due: Some(now + patience), has_warned: false }
    }

    /// Gives the client its full patience again.
    pub(super) fn restart(&mut self, now: Instant) {
        *self = Self::new(self.patience, now);
    }

    /// Counts the time that the node has already waited for the same proof.
    pub(super) fn deduct(&mut self, waited: Duration, now: Instant) {
        self.due = self.due.map(|due| due.min(now + self.patience.saturating_sub(waited)));
    }

    /// When to read again even if there are no changes.
    pub(super) const fn due(&self) -> Option<Instant> {
        self.due
    }

    /// After a read, returns whether the changes are whole if the event is due.
    pub(super) fn settle(&mut self, step: Step, now: Instant) -> Option<bool> {
        if step.has_changes {
            self.due.get_or_insert(now + self.patience);
        }
        let due = self.due?;
        let is_passed_on = self.has_warned && step.has_changes && step.is_idle;
        if !(step.is_whole || is_passed_on || due <= now) {
            return None;
        }
        self.has_warned = !step.is_whole;
        self.due = self.has_warned.then(|| now + self.patience);
        Some(step.is_whole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUSY: Step = Step { has_changes: true, is_idle: false, is_whole: false };
    const UNPROVEN: Step = Step { is_idle: true, ..BUSY };
    const QUIET: Step = Step { has_changes: false, ..UNPROVEN };
    const PROVEN: Step = Step { is_whole: true, ..QUIET };

    fn reports<const N: usize>(steps: [(u64, Step); N]) -> [Option<bool>; N] {
        let start = Instant::now();
        let mut settling = Settling::new(Duration::from_secs(10), start);
        steps.map(|(seconds, step)| settling.settle(step, start + Duration::from_secs(seconds)))
    }

    #[tokio::test]
    async fn a_stream_that_does_not_reach_the_end_settles_in_time_and_again_at_the_end() {
        let steps = [(9, BUSY), (10, BUSY), (19, BUSY), (19, PROVEN), (40, PROVEN)];
        assert_eq!(reports(steps), [None, Some(false), None, Some(true), None]);
    }

    #[tokio::test]
    async fn after_a_warning_changes_are_not_held_back_until_there_was_a_proof() {
        let steps = [(10, QUIET), (11, QUIET), (12, UNPROVEN), (13, PROVEN), (14, UNPROVEN)];
        assert_eq!(reports(steps), [Some(false), None, Some(false), Some(true), None]);
    }
}
