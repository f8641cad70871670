//! Metrics of replication, and what the status API shows beside the engine's own status.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_client::Repair;
use kvs_core::engine::{Now, Report};
use kvs_core::wire::Frame;
use kvs_core::{NodeId, UnixMillis};

/// The counters are of syncs that this node started and completed.
#[derive(Debug, Default)]
pub struct ReplicationMetrics {
    pub syncs: AtomicU64,
    /// Records that differed.
    pub differing: AtomicU64,
    /// Versions sent to peers.
    pub pushed: AtomicU64,
    /// Versions received from peers.
    pub fetched: AtomicU64,
    peers: Mutex<BTreeMap<NodeId, PeerActivity>>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct PeerActivity {
    /// When this node last had all of the peer's log, as uptime of this one.
    pub log_complete_at: Option<Duration>,
    /// When the last completed sync started.
    pub last_sync: Option<UnixMillis>,
    /// The last sync that found differences.
    pub last_repair: Option<Repair>,
}

impl ReplicationMetrics {
    pub fn peer(&self, node: NodeId) -> PeerActivity {
        self.peers().get(&node).copied().unwrap_or_default()
    }

    pub(super) fn record_frame(&self, node: NodeId, frame: &Frame, now: Now) {
        if frame.position >= frame.log_end {
            self.peers().entry(node).or_default().log_complete_at = Some(now.uptime);
        }
    }

    pub(super) fn record(&self, report: &Report, now: UnixMillis) {
        let Report::Synced { peer, started_at, counts } = report else { return };
        self.syncs.fetch_add(1, Ordering::Relaxed);
        self.differing.fetch_add(counts.differing, Ordering::Relaxed);
        self.pushed.fetch_add(counts.pushed, Ordering::Relaxed);
        self.fetched.fetch_add(counts.fetched, Ordering::Relaxed);
        let mut peers = self.peers();
        let activity = peers.entry(*peer).or_default();
        activity.last_sync = Some(*started_at);
        if counts.differing > 0 {
            activity.last_repair = Some(Repair {
                at: now.0,
                differing: counts.differing,
                pushed: counts.pushed,
                fetched: counts.fetched,
            });
        }
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, PeerActivity>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
