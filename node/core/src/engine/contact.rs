//! Whether this node is cut off: its cluster has other members with data, and it reaches none of them.

use std::time::Duration;

use super::{Engine, Now, Peer};
use crate::clock::Timestamp;

/// When a node that is cut off last heard from another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastContact {
    /// At this uptime.
    At(Duration),
    /// Before this start. The time of the last sync that is on disk, if there was one.
    BeforeStart(Option<Timestamp>),
}

impl LastContact {
    pub fn age(self, now: Now) -> Duration {
        match self {
            Self::At(uptime) => now.uptime.saturating_sub(uptime),
            Self::BeforeStart(None) => now.uptime,
            Self::BeforeStart(Some(sync)) => {
                now.age_of(sync).max(now.time.since(sync.millis())).max(now.uptime)
            }
        }
    }
}

impl Engine {
    /// `None` unless this node is cut off.
    pub fn cut_off(&self) -> Option<LastContact> {
        let others = &self.coverage.others_with_data;
        // No writes arrive from a member that is refused, that refuses this node, or that answers only probes.
        let is_in_contact = |peer: &Peer| {
            peer.is_log_arriving(self.last_step_at)
                || peer.reachable && peer.refusal.is_none() && peer.failures.error().is_none()
        };
        let mut peers = others.iter().filter_map(|member| self.peers.get(member));
        if others.is_empty() || peers.any(is_in_contact) {
            return None;
        }
        let syncs = others.iter().filter_map(|member| self.tracker.synced_up_to(*member));
        Some(match self.last_contact_at {
            Some(uptime) => LastContact::At(uptime),
            None => LastContact::BeforeStart(syncs.max().max(self.tracker.last_sync())),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::UnixMillis;

    #[test]
    fn the_time_without_contact_includes_that_before_the_start() {
        let now = Now::exactly(UnixMillis(100_000), Duration::from_secs(9));
        let synced_at = |millis| LastContact::BeforeStart(Some(Timestamp::at(UnixMillis(millis))));
        assert_eq!(LastContact::At(Duration::from_secs(2)).age(now).as_secs(), 7);
        assert_eq!(synced_at(40_000).age(now).as_secs(), 60);
        // The clock was set back.
        assert_eq!(synced_at(200_000).age(now).as_secs(), 9);
        assert_eq!(LastContact::BeforeStart(None).age(now).as_secs(), 9);
    }
}
