//! How long an edge has not reported. Monotonic time measures that, so no wrong clock makes an edge silent or hides that.

use std::time::Duration;

use kvs_core::UnixMillis;
use kvs_core::timekeeper::Now;
use kvs_edge::status::SILENT_AFTER;

/// When a report has reached this node.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    uptime: Duration,
    /// How long the edge had been silent by then, for example if this node has only just joined.
    earlier_silence: Duration,
}

impl Arrival {
    /// For the reports that a node finds at its start, `now` is the time of its stop. An edge cannot report to a stopped hub,
    /// so its silence counts from the start, unless it was silent before.
    pub(super) fn new(reported: UnixMillis, now: Now) -> Self {
        let age = Some(now.timestamp.since(reported)).filter(|age| *age > SILENT_AFTER);
        Self { uptime: now.uptime, earlier_silence: age.unwrap_or_default() }
    }

    pub(super) fn time(self, now: Now) -> UnixMillis {
        now.time.before(now.uptime.saturating_sub(self.uptime))
    }

    pub fn silence(self, uptime: Duration) -> Duration {
        self.earlier_silence + uptime.saturating_sub(self.uptime)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_counts_from_the_arrival_unless_the_edge_was_silent_before() {
        let minutes = Duration::from_mins;
        let silence = |age| {
            let now = Now::exactly(UnixMillis(0).after(minutes(age)), minutes(1));
            Arrival::new(UnixMillis(0), now).silence(minutes(4))
        };
        assert_eq!([0, 11, 12].map(silence), [3, 3, 15].map(minutes));
    }
}
