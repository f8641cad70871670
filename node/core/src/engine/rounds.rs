//! How the number of members sets the pace of syncs and purges.
//!
//! A **round** is one sync with each other member of the site. Only a round proves that a node has every write up to some time. The
//! status, the alerts and the operator judge a cluster by the age of that proof, so a round must not take longer in a larger
//! cluster.

use std::time::Duration;

use super::Engine;

/// The most sync intervals that a round takes.
pub const ROUND_INTERVALS: u32 = 3;

impl Engine {
    /// The time from one periodic sync to the next.
    pub(super) fn sync_spacing(&self) -> Duration {
        self.config.sync_interval * ROUND_INTERVALS / self.round_length().max(ROUND_INTERVALS)
    }

    /// The purge horizon is a multiple of this. Each rise makes all running comparisons start again, and in a large cluster
    /// it could rise many times a second: whenever the oldest of all pairs syncs.
    pub(super) fn purge_step(&self) -> Duration {
        let is_large = self.round_length() > ROUND_INTERVALS;
        let step = if is_large { self.config.sync_interval } else { Duration::ZERO };
        // A comparison over a link takes seconds.
        let for_links = (self.config.tombstone_retention / 10).min(Duration::from_mins(1));
        if self.members.has_several_sites() { step.max(for_links) } else { step }
    }

    fn round_length(&self) -> u32 {
        u32::try_from(self.local_members().count()).unwrap_or(u32::MAX)
    }
}
