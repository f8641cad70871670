//! Metrics of replication, what the status API shows beside the engine's own status, and how far
//! followers were sent this node's log.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_client::Repair;
use kvs_core::engine::{Now, Report};
use kvs_core::wire::Frame;
use kvs_core::{NodeId, UnixMillis};
use tokio::sync::watch;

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
    /// For each stream of this node's log: its receiver, and up to where the log was sent.
    followers: watch::Sender<BTreeMap<u64, (NodeId, u64)>>,
    next_follower: AtomicU64,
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

    /// Registers a stream of this node's log to a peer.
    pub fn add_follower(self: &Arc<Self>, node: NodeId) -> Follower {
        let number = self.next_follower.fetch_add(1, Ordering::Relaxed);
        Follower { metrics: self.clone(), number, node }
    }

    /// Waits until one of `peers` was sent this node's log up to `position`; returns which one.
    pub async fn wait_until_sent(&self, position: u64, peers: &[NodeId]) -> Option<NodeId> {
        let has_all = |(node, sent): &&(NodeId, u64)| *sent >= position && peers.contains(node);
        let mut followers = self.followers.subscribe();
        let found = followers.wait_for(|all| all.values().any(|one| has_all(&one))).await.ok()?;
        found.values().find(has_all).map(|(node, _)| *node)
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, PeerActivity>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A stream of this node's log to a peer, until it is dropped.
#[derive(Debug)]
pub struct Follower {
    metrics: Arc<ReplicationMetrics>,
    number: u64,
    node: NodeId,
}

impl Follower {
    pub(super) fn record_sent(&self, position: u64) {
        self.metrics.followers.send_modify(|all| {
            all.insert(self.number, (self.node, position));
        });
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.metrics.followers.send_modify(|all| {
            all.remove(&self.number);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_connected_followers_with_the_whole_log_are_found() {
        let metrics = Arc::new(ReplicationMetrics::default());
        let [first, second] = [1, 2].map(|id| NodeId::from_bytes([id; 16]));
        let disconnected = metrics.add_follower(first);
        disconnected.record_sent(9);
        drop(disconnected);
        let connected = metrics.add_follower(second);
        connected.record_sent(6);
        assert_eq!(metrics.wait_until_sent(6, &[first, second]).await, Some(second));
        for (position, peers) in [(7, &[first, second][..]), (6, &[first][..])] {
            let sent = metrics.wait_until_sent(position, peers);
            assert!(tokio::time::timeout(Duration::ZERO, sent).await.is_err());
        }
    }
}
