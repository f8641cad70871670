//! Keeps a large write from crossing a slow link several times at once.
//!
//! Until it has arrived, every sync finds it as a difference: the log, a sync of the receiver and one of the sender would
//! each carry a copy, and starve each other until all of them time out. So while one transfer between two nodes is slow,
//! they begin no sync.

use std::time::Duration;

use super::{Engine, LogStream, Now, Peer};
use crate::id::NodeId;

/// A step of a sync that takes this long is slow.
const SLOW_STEP: Duration = Duration::from_secs(2);
/// Slow frames with less than this between them are one transfer.
const GAP: Duration = Duration::from_secs(5);
/// Syncs go on after this time, since the log of a node with too many writes for the link never catches up.
const LONGEST_DELAY: Duration = Duration::from_mins(10);

/// When the frames of a peer's log were first and last reported as slow, since it was last read to its end.
#[derive(Clone, Copy, Debug)]
pub(super) struct SlowLog {
    since: Duration,
    last_at: Duration,
}

impl Peer {
    pub(super) fn is_log_slow(&self, now: Duration) -> bool {
        let lasts = |slow: SlowLog| now < (slow.last_at + GAP).min(slow.since + LONGEST_DELAY);
        self.stream == LogStream::Open && self.slow_log.is_some_and(lasts)
    }
}

impl Engine {
    pub(super) fn note_slow_frame(&mut self, id: NodeId, now: Now) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let earlier = peer.slow_log.filter(|slow| now.uptime < slow.last_at + GAP);
        let since = earlier.map_or(now.uptime, |slow| slow.since);
        peer.slow_log = Some(SlowLog { since, last_at: now.uptime });
        let is_comparing = self.syncs.get(&id).is_some_and(|sync| !sync.is_transferring());
        if is_comparing && peer.is_log_slow(now.uptime) {
            self.abort_sync_with(id, now);
        }
    }

    /// Whether a peer is to begin its sync later.
    pub(super) fn is_link_busy(&self, id: NodeId, now: Now) -> bool {
        // Two gateways take turns.
        if let Some(sync) = self.syncs.get(&id).filter(|sync| sync.is_over_link) {
            return sync.has_turn(self.config.node);
        }
        let has_slow_step = self
            .syncs
            .get(&id)
            .is_some_and(|sync| sync.is_transferring() && now.uptime >= sync.sent_at + SLOW_STEP);
        has_slow_step || self.peers.get(&id).is_some_and(|peer| peer.is_log_slow(now.uptime))
    }
}
