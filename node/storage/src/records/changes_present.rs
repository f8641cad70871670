//! The state of a node that decides where a reader of changes can continue.

use kvs_core::engine::Coverage;
use kvs_core::id::NodeTag;
use kvs_core::seen::{Interval, Seen};
use kvs_core::{NodeId, Timestamp};

use super::LocalPosition;

/// What a node has at one moment. The fields must be read in their order, and before the store: the position then lies
/// behind all that was seen.
#[derive(Clone, Debug)]
pub struct Present {
    pub node: NodeId,
    /// `None` without a cluster.
    pub coverage: Option<Coverage>,
    /// What the node has accepted since its start.
    pub accepted: Option<Interval>,
    /// The end of the log.
    pub position: LocalPosition,
    pub purge_horizon: Timestamp,
}

impl Present {
    /// The position of a reader that lacks nothing. A clock that was set back can be behind the purge horizon.
    pub(super) fn end(&self) -> LocalPosition {
        LocalPosition { expired: self.position.expired.max(self.purge_horizon), ..self.position }
    }

    /// What the node has seen, if cursors are valid on other nodes.
    pub(super) fn seen(&self) -> Option<Seen> {
        let mut seen = (*self.coverage.as_ref()?.seen).clone();
        if let Some(interval) = self.accepted {
            seen.add(self.node, interval);
        }
        Some(seen)
    }

    /// Whether cursors list the writes that their readers have received.
    pub(super) const fn tracks_writes(&self) -> bool {
        self.coverage.is_some()
    }

    /// Whether a node is or was a member.
    pub(super) fn knows(&self, node: NodeTag) -> bool {
        node == NodeTag::of(self.node)
            || self.coverage.as_ref().is_some_and(|cluster| has_tag(&cluster.known, node))
    }

    /// Whether a reader can continue here with what it has seen on another node.
    ///
    /// A cursor of this node itself with an unknown position is from commits that its disk has lost. A member that was
    /// removed may have gone on alone, and then claims to have seen everything.
    pub(super) fn continues_from(&self, node: NodeTag) -> bool {
        let is_member = |cluster: &Coverage| {
            has_tag(&cluster.known, node) && !has_tag(&cluster.forgotten, node)
        };
        node != NodeTag::of(self.node) && self.coverage.as_ref().is_some_and(is_member)
    }

    /// The last write of each node that is known to be here.
    pub(super) fn last_writes(&self) -> impl Iterator<Item = (NodeTag, Timestamp)> {
        let earlier = self.coverage.iter().flat_map(|cluster| {
            cluster.known.iter().filter_map(move |node| Some((*node, cluster.seen.last_of(*node)?)))
        });
        let all = earlier.chain(self.accepted.map(|interval| (self.node, interval.up_to)));
        all.map(|(node, timestamp)| (NodeTag::of(node), timestamp))
    }

    /// Whether a write is known to be here. Watermarks do not prove that: they also pass writes that were lost.
    pub(super) fn has(&self, node: NodeTag, timestamp: Timestamp) -> bool {
        let is_accepted = self.accepted.is_some_and(|interval| interval.contains(timestamp));
        is_accepted && node == NodeTag::of(self.node)
            || self
                .coverage
                .as_ref()
                .is_some_and(|cluster| cluster.seen.has_interval_with(node, timestamp))
    }

    /// Whether this node has everything up to `timestamp` that any member has.
    pub(super) fn is_complete_at(&self, timestamp: Timestamp) -> bool {
        self.coverage.as_ref().is_none_or(|cluster| timestamp <= cluster.seen.complete_up_to())
    }

    /// Whether a write that is not here can still be expected.
    pub(super) fn expects(&self, node: NodeTag, timestamp: Timestamp) -> bool {
        let Some(cluster) = &self.coverage else { return false };
        let is_gone = has_tag(&cluster.forgotten, node) || has_tag(&cluster.replaced, node);
        cluster.awaits_seen || !(is_gone || self.is_complete_at(timestamp))
    }
}

fn has_tag(nodes: &[NodeId], tag: NodeTag) -> bool {
    nodes.iter().any(|node| NodeTag::of(*node) == tag)
}
