//! The writes that a reader of changes has received. No event takes back a write that is lost with a disk, so a reader
//! that has one must start over. They also decide whether it has all batches whole (`changes_whole.rs`).

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_core::id::NodeTag;
use kvs_core::members::{Handover, Member, StoredMember};
use kvs_core::seen::{Interval, Seen};
use kvs_core::{Timestamp, rules};

use super::page::number;
use super::{Present, View};
use crate::store::StoreError;

/// A tag and a timestamp.
const WRITE_BYTES: usize = size_of::<NodeTag>() + size_of::<u64>();
/// How many writes a cursor lists at most beside the last one of each node.
const MAX_EARLIER: usize = 8;

type Write = (NodeTag, Timestamp);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Received {
    /// The last write of each node, which stands for those before it too. Some earlier ones stay while the reader's node has
    /// no interval for them, since their origin may have lost them and gone on.
    last: BTreeSet<Write>,
    /// Writes that the reader's present node lacks so far.
    unconfirmed: BTreeSet<Write>,
}

impl Received {
    /// Adds writes that a node sends.
    pub(super) fn add(&mut self, writes: impl Iterator<Item = Write>, present: &Present) {
        if !present.tracks_writes() {
            return;
        }
        let mut all: Vec<Write> = self.last.iter().copied().chain(writes).collect();
        all.sort_unstable_by(|one, other| other.cmp(one));
        // All members have the others, and none could confirm them: they are too old, or come from a backup.
        all.retain(|(node, timestamp)| {
            *timestamp > present.purge_horizon
                && (present.has(*node, *timestamp) || !present.is_long_complete(*node, *timestamp))
        });
        all.dedup_by(|earlier, later| earlier.0 == later.0 && present.has(earlier.0, earlier.1));
        thin_out(&mut all);
        self.last = all.into_iter().collect();
    }

    /// The writes whose batches the reader has once its node has them and it has read the whole log.
    pub(super) fn writes(&self) -> impl Iterator<Item = Write> {
        self.last.iter().copied()
    }

    /// Whether a reader at the end of the log has the batches of all its writes.
    pub(super) fn are_whole(&self, present: &Present) -> bool {
        self.writes().all(|(node, timestamp)| present.has_batch_of(node, timestamp))
    }

    /// For a reader that comes from another node, or from before a restart: its writes may be missing here.
    ///
    /// It already has the batches within the intervals of `seen`. A node that lacks those need not hold back other changes.
    pub(super) fn doubt(&mut self, seen: &Seen, present: &Present) {
        let writes = self.last.iter().filter(|(_, timestamp)| *timestamp > present.purge_horizon);
        self.unconfirmed.extend(writes);
        self.last.retain(|(node, timestamp)| !seen.has_interval_with(*node, *timestamp));
    }

    /// Confirms the writes that have arrived. Returns whether the others can still be expected.
    pub(super) fn confirm(&mut self, present: &Present) -> bool {
        let has_arrived = |(node, timestamp): &Write| present.has(*node, *timestamp);
        self.last.extend(self.unconfirmed.extract_if(.., has_arrived));
        self.unconfirmed.iter().all(|(node, timestamp)| present.expects(*node, *timestamp))
    }

    /// Whether the node has all of these writes. Every member has those before the purge horizon.
    pub(super) fn are_here(&self, present: &Present) -> bool {
        let is_here = |(node, at): &Write| *at <= present.purge_horizon || present.has(*node, *at);
        self.last.iter().chain(&self.unconfirmed).all(is_here)
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.unconfirmed.is_empty()
    }

    /// The span of the writes that the node lacks. Each stands for the earlier ones of its origin, back to what is `seen`.
    pub(super) fn lacking(&self, seen: &Seen) -> Option<[Timestamp; 2]> {
        let first = self.unconfirmed.iter().map(|(node, at)| seen.last_before(*node, *at)).min()?;
        Some([first, self.unconfirmed.iter().map(|(_, at)| *at).max()?])
    }

    /// The last parts of a cursor: two, or none if there are no writes.
    pub(super) fn parts(&self) -> Vec<Vec<u8>> {
        if *self == Self::default() {
            return Vec::new();
        }
        vec![encode(&self.last), encode(&self.unconfirmed)]
    }

    pub(super) fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        match parts {
            [] => Some(Self::default()),
            [last, unconfirmed] => {
                Some(Self { last: decode(last)?, unconfirmed: decode(unconfirmed)? })
            }
            _ => None,
        }
    }
}

impl View<'_> {
    /// Like [`Received::confirm`], but it also finds the last writes of a member that has left. The record of its departure can
    /// overtake the member's log, and then no interval with them follows.
    pub(super) fn confirm(
        &self,
        received: &mut Received,
        present: &Present,
    ) -> Result<bool, StoreError> {
        if received.confirm(present) {
            return Ok(true);
        }
        let Some(mut coverage) = present.coverage.clone() else { return Ok(false) };
        for record in coverage.known.iter().filter_map(|node| Member::record(*node).ok()) {
            let Some((_, version)) = self.row(&record)? else { continue };
            let node = NodeTag::of(version.origin.node);
            let handover = rules::parse::<StoredMember>(&version).and_then(|it| it.handover);
            if let Some(interval) = present.proven_by_record(node, version.timestamp, handover) {
                Arc::make_mut(&mut coverage.seen).add_interval(node, interval);
            }
        }
        Ok(received.confirm(&Present { coverage: Some(coverage), ..*present }))
    }
}

impl Present {
    /// The writes of `node` that its version of a member's record proves to be here: that version, and with a departure, the
    /// system records since the handover.
    pub(super) fn proven_by_record(
        &self,
        node: NodeTag,
        timestamp: Timestamp,
        handover: Option<Handover>,
    ) -> Option<Interval> {
        // An interval stands for the earlier writes of its node too.
        let is_here = |at| at <= self.purge_horizon || self.has(node, at);
        let has_earlier = self.is_complete_at(timestamp)
            && handover.and_then(|handover| handover.last_write).is_none_or(is_here);
        let after = handover.map_or(timestamp.before(), |handover| handover.up_to);
        has_earlier.then_some(Interval { after, up_to: timestamp })
    }
}

/// Lets a write stand for the earlier ones of its node within a span of time, which grows until few are left. The writes
/// are sorted with the latest first.
fn thin_out(writes: &mut Vec<Write>) {
    let limit = writes.chunk_by(|one, other| one.0 == other.0).count() + MAX_EARLIER;
    for bits in 0..=u64::BITS {
        if writes.len() <= limit {
            return;
        }
        writes.dedup_by_key(|(node, timestamp)| (*node, timestamp.bits().checked_shr(bits)));
    }
}

fn encode(writes: &BTreeSet<Write>) -> Vec<u8> {
    writes.iter().flat_map(|(node, at)| node.0.into_iter().chain(at.bits().to_be_bytes())).collect()
}

fn decode(bytes: &[u8]) -> Option<BTreeSet<Write>> {
    let write = |bytes: &[u8]| {
        let (node, timestamp) = bytes.split_first_chunk()?;
        Some((NodeTag(*node), Timestamp::from_bits(number(timestamp)?)))
    };
    bytes.chunks(WRITE_BYTES).map(write).collect()
}
