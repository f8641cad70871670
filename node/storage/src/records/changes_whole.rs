//! Whether a reader of changes has every atomic batch whole.
//!
//! The law, tested in `node/tests/simulation/batches.rs`: after a page that [is whole](super::Changes::is_whole), a reader
//! that has one write of a batch has all others too, or later writes to their keys.
//!
//! The end of the log does not prove that by itself: a repair brings the writes of a batch one by one, and may break off.
//! But an interval of [`Seen`](kvs_core::seen::Seen) never ends within a batch. So a page is whole if it reaches the end of
//! the log, and the node has an interval for each write that the reader has received (`changes_received.rs`).

use std::borrow::Cow;
use std::collections::BTreeSet;

use kvs_core::id::NodeTag;
use kvs_core::seen::{BATCH_SPAN, LOG_DELAY};
use kvs_core::{NodeId, Timestamp};

use super::{Change, ChangesCursor, Present, View};
use crate::local::{self, cluster};
use crate::store::StoreError;

impl Present {
    /// Whether all writes are here that were committed together with this one, or later versions of their records.
    pub(super) fn has_batch_of(&self, node: NodeTag, timestamp: Timestamp) -> bool {
        self.has(node, timestamp) || self.is_long_complete(node, timestamp)
    }

    /// Whether nothing more can arrive of a batch without an interval: it comes from a backup, or from a lost disk.
    pub(super) fn is_long_complete(&self, node: NodeTag, timestamp: Timestamp) -> bool {
        let Some(cluster) = self.coverage.as_ref().filter(|it| !it.is_only_member) else {
            return true;
        };
        let mut members = cluster.others_with_data.iter().filter(|id| NodeTag::of(**id) == node);
        let is_ahead_of_log = members.any(|id| cluster.seen.last_of(*id) < Some(timestamp));
        let margin = if is_ahead_of_log { LOG_DELAY } else { BATCH_SPAN };
        timestamp <= self.purge_horizon
            || self.is_complete_at(Timestamp::at(timestamp.millis().after(margin)))
    }
}

impl View<'_> {
    /// Whether the batches of these writes are proven to be whole here. Those of a backup are as whole as they can get.
    pub fn has_batches_of(
        &self,
        present: &Present,
        writes: impl Iterator<Item = (NodeId, Timestamp)>,
    ) -> Result<bool, StoreError> {
        let Some(coverage) = &present.coverage else { return Ok(true) };
        let of_members = writes.filter(|(node, _)| coverage.known.contains(node));
        let writes: Vec<_> = of_members.map(|(node, at)| (NodeTag::of(node), at)).collect();
        let present = self.with_intervals(present, writes.iter().copied())?;
        Ok(writes.into_iter().all(|(node, timestamp)| present.has_batch_of(node, timestamp)))
    }

    /// The latest write of each member that has arrived here, with or without an interval.
    ///
    /// A scan that is under way may have passed a write of a batch because one of these has replaced it. Another node would
    /// send neither, so the reader is whole only on a node that has them.
    pub(super) fn latest_writes(
        &self,
        present: &Present,
    ) -> Result<Vec<(NodeTag, Timestamp)>, StoreError> {
        let Some(coverage) = &present.coverage else { return Ok(Vec::new()) };
        let all = cluster::latest_writes(self.read)?.into_iter();
        let of_members = all.filter(|(node, _)| coverage.known.contains(node));
        Ok(of_members.map(|(node, timestamp)| (NodeTag::of(node), timestamp)).collect())
    }

    /// Adds the intervals of these writes that were committed after `present` was taken.
    ///
    /// A commit saves its interval together with its versions, but the engine announces it a moment later. Without this, a
    /// reader of a busy prefix would nearly always be ahead of what can be proven.
    pub(super) fn with_intervals<'a>(
        &self,
        present: &'a Present,
        writes: impl Iterator<Item = (NodeTag, Timestamp)>,
    ) -> Result<Cow<'a, Present>, StoreError> {
        let Some(coverage) = &present.coverage else {
            return Ok(Cow::Borrowed(present));
        };
        let lacking = writes.filter(|(node, timestamp)| !present.has(*node, *timestamp));
        let origins: BTreeSet<NodeTag> = lacking.map(|(node, _)| node).collect();
        if origins.is_empty() {
            return Ok(Cow::Borrowed(present));
        }
        let (mut coverage, mut accepted) = (coverage.clone(), present.accepted);
        if origins.contains(&NodeTag::of(present.node)) {
            accepted = local::accepted(self.read)?.or(accepted);
        }
        for node in coverage.known.clone().iter().filter(|id| origins.contains(&NodeTag::of(**id)))
        {
            if let Some(interval) = cluster::log_interval(self.read, *node)? {
                coverage.add_log_interval(*node, interval);
            }
        }
        Ok(Cow::Owned(Present { coverage: Some(coverage), accepted, ..*present }))
    }
}

impl ChangesCursor {
    /// The oldest write of the reader whose batch may be incomplete here.
    pub fn unproven_write(&self, present: &Present) -> Option<(NodeTag, Timestamp)> {
        let unproven =
            self.received.writes().filter(|(node, at)| !present.has_batch_of(*node, *at));
        unproven.min_by_key(|(_, at)| *at)
    }
}

impl<P> Change<P> {
    /// The writes that a reader has after this change. A conflict is no content.
    pub(super) fn writes(&self) -> impl Iterator<Item = (NodeTag, Timestamp)> {
        let writes = self.head.writes().filter(|_| self.conflict.is_none());
        writes.map(|(node, timestamp)| (NodeTag::of(node), timestamp))
    }
}
