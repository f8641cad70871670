//! What the engine does so that sessions do not depend on a member that is away.
//!
//! A sync or a log with gaps brings some writes of a node before earlier ones. If a client is shown such a write, its session
//! names writes that this node may never get. So the session also names a **checkpoint**, which stands for everything that
//! this node had on disk at one moment. Checkpoints are intervals in [`Seen`](crate::seen::Seen), under a tag of their own.
//! They therefore reach other nodes with a sync that brings everything.
//!
//! A request that waits for writes that no log brings starts such syncs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::{Engine, Host, LocalStateUpdate, Now, Peer, RETRY};
use crate::clock::Timestamp;
use crate::id::{NodeId, NodeTag};
use crate::key::RecordId;
use crate::seen::{Interval, checkpoint_tag};
use crate::session::Session;
use crate::version::Version;

/// A log brings a write within this time, unless it is interrupted or busy with earlier ones.
pub const STREAM_DELAY: Duration = Duration::from_millis(100);

/// The checkpoints since this node's start.
#[derive(Debug)]
pub(super) struct Checkpoints {
    interval: Interval,
    /// The nodes of which writes have arrived since the last checkpoint.
    arrived: BTreeSet<NodeTag>,
}

impl Engine {
    /// A checkpoint with these writes, which were on disk while [`Coverage::checkpoint`](super::Coverage::checkpoint) was
    /// `earlier`. The same one is used for as long as possible: each new one costs a flush here, and a sync at every
    /// node that the client goes to.
    pub fn checkpoint_with(&self, writes: &Session, earlier: Timestamp) -> Option<Timestamp> {
        let Checkpoints { interval, arrived } = self.checkpoints.as_ref()?;
        // Writes of this node's clients do not pass through the engine.
        let is_unchanged =
            |tag: NodeTag| tag != NodeTag::of(self.config.node) && !arrived.contains(&tag);
        let has_writes =
            interval.up_to > earlier || writes.entries().all(|(tag, _)| is_unchanged(tag));
        has_writes.then_some(interval.up_to)
    }

    /// Makes a checkpoint with these writes, unless there is one or they need none.
    pub(super) fn make_checkpoint<H: Host>(
        &mut self,
        writes: &Session,
        earlier: Timestamp,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        if self.coverage.proves_all(writes) || self.checkpoint_with(writes, earlier).is_some() {
            return Ok(());
        }
        // It is later than every version here, so a node that has everything up to this time has the checkpoint, too.
        let time = host.clock().next().max(self.compared_timestamp(now));
        let up_to = host.advance_clock(time)?;
        // Each run has an interval of its own, since the disk may be an earlier copy.
        let first = self.checkpoints.as_ref().map_or(Interval::of(up_to), |made| made.interval);
        let interval = Interval { up_to, ..first };
        let mut seen = (*self.coverage.seen).clone();
        seen.add_interval(checkpoint_tag(NodeTag::of(self.config.node)), interval);
        host.persist(&[LocalStateUpdate::Seen(&seen)])?;
        self.coverage.seen = Arc::new(seen);
        self.coverage.checkpoint = up_to;
        self.checkpoints = Some(Checkpoints { interval, arrived: BTreeSet::new() });
        Ok(())
    }

    /// Records that writes of these nodes arrive, which the last checkpoint may lack.
    pub(super) fn note_arrivals(&mut self, origins: impl Iterator<Item = NodeTag>) {
        if let Some(checkpoints) = &mut self.checkpoints {
            checkpoints.arrived.extend(origins);
        }
    }

    /// Syncs with the peers that may have writes that a request waits for. The next periodic sync may come too late, and so
    /// may the failure detector.
    pub(super) fn search_for(&mut self, missing: &Session, now: Now) {
        // A write that was lost is missing until a watermark passes it.
        self.rest.wake();
        let is_busy =
            |peer: &Peer| peer.last_frame_at.is_some_and(|at| now.uptime < at + STREAM_DELAY);
        let is_coming = |tag: NodeTag| {
            self.peers.iter().any(|(id, peer)| NodeTag::of(*id) == tag && is_busy(peer))
        };
        if now.uptime < self.coverage.next_search_at
            || missing.entries().all(|(tag, _)| is_coming(tag))
        {
            return;
        }
        self.coverage.next_search_at = now.uptime + RETRY;
        self.abort_stalled_sync(now);
        // A node whose writes are missing has probably just failed, and a sync with it would block the others.
        let is_origin = |id: NodeId| missing.entries().any(|(tag, _)| tag == NodeTag::of(id));
        for (id, peer) in &mut self.peers {
            if !is_origin(*id) && peer.is_log_arriving(now.uptime) && !peer.cannot_sync() {
                peer.wants_seen = true;
                peer.next_sync_at = now.uptime;
            }
        }
    }
}

/// The nodes that accepted the writes in these versions.
pub(super) fn origins(versions: &[(RecordId, Version)]) -> impl Iterator<Item = NodeTag> {
    versions.iter().flat_map(|(_, version)| version.writes()).map(|(node, _)| NodeTag::of(node))
}
