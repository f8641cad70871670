//! The event `settled`, at which a client that keeps a copy can show the changes that it has collected.
//!
//! A commit can take several chunks, and the network divides those further. So only the node knows where one ends.

use std::time::Duration;

use tokio::time::Instant;

/// How soon to look again if the shared reader was in the middle of the log. It wakes only streams that get changes.
const RECHECK_INTERVAL: Duration = Duration::from_millis(5);

pub(super) struct Settling {
    /// How long the client holds changes back.
    patience: Duration,
    /// When the client's patience ends; `None` if it holds nothing back.
    due: Option<Instant>,
}

impl Settling {
    /// A client may still hold the changes of its last connection.
    pub(super) fn new(patience: Duration, now: Instant) -> Self {
        Self { patience, due: Some(now + patience) }
    }

    /// Notes that the client gets changes.
    pub(super) fn unsettle(&mut self, now: Instant) {
        self.due.get_or_insert(now + self.patience);
    }

    /// When to read again even if there are no changes.
    pub(super) fn next_check(&self, now: Instant) -> Option<Instant> {
        self.due.map(|_| now + RECHECK_INTERVAL)
    }

    /// After a batch, returns whether the changes are whole if the event is due.
    pub(super) fn settle(&mut self, is_at_end: bool, now: Instant) -> Option<bool> {
        self.due.filter(|due| is_at_end || *due <= now)?;
        self.due = (!is_at_end).then(|| now + self.patience);
        Some(is_at_end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_stream_that_does_not_reach_the_end_settles_in_time_and_again_at_the_end() {
        let start = Instant::now();
        let mut settling = Settling::new(Duration::from_secs(10), start);
        let batches = [(9, false), (10, false), (19, false), (19, true), (40, true)];
        let reports = batches.map(|(seconds, is_at_end)| {
            settling.settle(is_at_end, start + Duration::from_secs(seconds))
        });
        assert_eq!(reports, [None, Some(false), None, Some(true), None]);
        assert_eq!(settling.next_check(start), None);
    }
}
