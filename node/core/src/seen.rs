//! What a node has seen: up to where it has applied what each node accepted from clients.
//!
//! An [`Interval`] says: every version that the node accepted with a timestamp in it was applied here, or a
//! later version of the same record. A node has one interval for each of its starts, since a start may
//! follow the loss of its last writes: what lies between two intervals may be missing.
//!
//! Sessions and acknowledgements name only the last write of a node, and mean those before it too. So an interval is added
//! only after all earlier writes that its node has: see [`LogInterval`].
//!
//! Laws, each tested: what is covered is exactly what was added; the order of adding does not matter.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::id::{NodeId, NodeTag};

/// The most intervals kept for one node. The oldest are dropped: less is claimed then. While a member is away, nothing else
/// covers them, so a session outlasts this many restarts of a node.
const MAX_INTERVALS: usize = 1_024;
/// The same in the cursor of a client, which is then sent more changes twice.
const MAX_ENCODED_INTERVALS: usize = 32;
/// The same for all nodes together, though each keeps its last one. A cursor has to fit into a URL or a header.
const MAX_ENCODED_TOTAL: usize = 96;
/// A watermark may lie within a batch, whose timestamps are consecutive and can reach into the next millisecond.
pub const BATCH_SPAN: Duration = Duration::from_millis(2);
/// A watermark may pass a new key whose latest version is left to the log of a member. If that log has not brought a write by
/// this time, the member has lost it.
pub const LOG_DELAY: Duration = Duration::from_mins(1);

/// The tag of a node's checkpoints (`engine/sessions.rs`) from the tag of the node, and the reverse.
#[must_use]
pub fn checkpoint_tag(node: NodeTag) -> NodeTag {
    NodeTag(node.0.map(|byte| !byte))
}

/// A span of timestamps, without its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interval {
    pub after: Timestamp,
    pub up_to: Timestamp,
}

impl Interval {
    /// Only this timestamp.
    #[must_use]
    pub const fn of(timestamp: Timestamp) -> Self {
        Self { after: timestamp.before(), up_to: timestamp }
    }

    pub fn contains(self, timestamp: Timestamp) -> bool {
        self.after < timestamp && timestamp <= self.up_to
    }

    /// Both intervals as one; nothing if there is something between them.
    #[must_use]
    pub fn join(self, other: Self) -> Option<Self> {
        let is_connected = self.after <= other.up_to && other.after <= self.up_to;
        is_connected.then(|| Self {
            after: self.after.min(other.after),
            up_to: self.up_to.max(other.up_to),
        })
    }
}

/// The timestamps of consecutive writes in the log of a node, and which write came before them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogInterval {
    /// The node's write before these, also if it has restarted since. [`Timestamp::MIN`] if there is none.
    pub previous: Timestamp,
    /// `None` without writes, as in a heartbeat.
    pub writes: Option<Interval>,
}

impl LogInterval {
    /// The last write up to its end.
    pub fn last(self) -> Timestamp {
        self.writes.map_or(self.previous, |writes| writes.up_to)
    }

    /// Both as one; nothing if writes or a restart lie between them.
    #[must_use]
    pub fn append(self, next: Self) -> Option<Self> {
        self.extend(next).filter(|_| next.previous == self.last())
    }

    /// Like [`Self::append`], but `next` may repeat writes, as it does while two gateways forward them.
    #[must_use]
    pub fn extend(self, next: Self) -> Option<Self> {
        let writes = match (self.writes, next.writes) {
            (Some(first), Some(second)) => Some(first.join(second)?),
            (first, second) => first.or(second),
        };
        (self.previous..=self.last()).contains(&next.previous).then_some(Self { writes, ..self })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    /// Every version of any node up to here was applied. Stored under the name of the first release.
    #[serde(rename = "everything")]
    complete_up_to: Timestamp,
    /// Sorted, with something between any two.
    intervals: BTreeMap<NodeTag, Vec<Interval>>,
}

impl Seen {
    pub fn add(&mut self, node: NodeId, interval: Interval) {
        self.add_interval(NodeTag::of(node), interval);
    }

    pub fn add_interval(&mut self, node: NodeTag, mut interval: Interval) {
        let intervals = self.intervals.entry(node).or_default();
        intervals.retain(|other| match interval.join(*other) {
            Some(joined) => {
                interval = joined;
                false
            }
            None => true,
        });
        let at = intervals.partition_point(|other| other.up_to < interval.up_to);
        intervals.insert(at, interval);
        intervals.drain(..intervals.len().saturating_sub(MAX_INTERVALS));
    }

    /// Records that every version of any node up to `timestamp` was applied.
    pub fn raise_complete_up_to(&mut self, timestamp: Timestamp) {
        self.complete_up_to = self.complete_up_to.max(timestamp);
    }

    /// Adds all that another node has seen, once this one has all that it has.
    pub fn merge(&mut self, other: &Self) {
        self.raise_complete_up_to(other.complete_up_to);
        for (node, intervals) in &other.intervals {
            for interval in intervals {
                self.add_interval(*node, *interval);
            }
        }
    }

    /// Whether the version that a node accepted at `timestamp` was applied, or a later one of its
    /// record.
    pub fn covers(&self, node: NodeTag, timestamp: Timestamp) -> bool {
        timestamp <= self.complete_up_to || self.has_interval_with(node, timestamp)
    }

    /// As [`Self::covers`], but by what is known of this node alone.
    pub fn has_interval_with(&self, node: NodeTag, timestamp: Timestamp) -> bool {
        self.interval_with(node, timestamp).is_some()
    }

    /// The interval of `node` that has this timestamp.
    pub fn interval_with(&self, node: NodeTag, timestamp: Timestamp) -> Option<Interval> {
        self.intervals.get(&node)?.iter().copied().find(|interval| interval.contains(timestamp))
    }

    /// The end of the last interval of `node`.
    pub fn last_of(&self, node: NodeId) -> Option<Timestamp> {
        Some(self.intervals.get(&NodeTag::of(node))?.last()?.up_to)
    }

    /// The last time before `timestamp` up to which the versions of `node` were applied.
    pub fn last_before(&self, node: NodeTag, timestamp: Timestamp) -> Timestamp {
        let ends = self.intervals.get(&node).into_iter().flatten().map(|interval| interval.up_to);
        let earlier = ends.chain([self.complete_up_to]).filter(|end| *end < timestamp);
        earlier.max().unwrap_or(Timestamp::MIN)
    }

    /// The part of it up to `end`.
    #[must_use]
    pub fn up_to(&self, end: Timestamp) -> Self {
        let mut part = self.clone();
        part.complete_up_to = part.complete_up_to.min(end);
        for intervals in part.intervals.values_mut() {
            intervals.retain(|interval| interval.after < end);
            for interval in intervals {
                interval.up_to = interval.up_to.min(end);
            }
        }
        part.intervals.retain(|_, intervals| !intervals.is_empty());
        part
    }

    /// Drops intervals that ended before `horizon`: up to there, every node has everything.
    pub fn forget_before(&mut self, horizon: Timestamp) {
        for intervals in self.intervals.values_mut() {
            intervals.retain(|interval| interval.up_to > horizon);
        }
        self.intervals.retain(|_, intervals| !intervals.is_empty());
        self.raise_complete_up_to(horizon);
    }

    /// Covers the same, without intervals that say nothing more.
    #[must_use]
    pub fn shortened(&self) -> Self {
        let mut short = self.clone();
        short.forget_before(self.complete_up_to);
        short
    }

    /// For the cursors of clients.
    pub fn encode(&self) -> Vec<u8> {
        let mut short = self.shortened();
        let total = |each: usize| -> usize {
            short.intervals.values().map(|intervals| intervals.len().min(each)).sum()
        };
        let each = (1..=MAX_ENCODED_INTERVALS).rfind(|each| total(*each) <= MAX_ENCODED_TOTAL);
        for intervals in short.intervals.values_mut() {
            intervals.drain(..intervals.len().saturating_sub(each.unwrap_or(1)));
        }
        // Only a sequence of unknown length could fail; there is none.
        postcard::to_vec(&short).unwrap_or_default()
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::take_from_bytes(bytes)
            .ok()
            .filter(|(_, rest)| rest.is_empty())
            .map(|(seen, _)| seen)
    }

    /// Every version of any node up to here was applied.
    pub const fn complete_up_to(&self) -> Timestamp {
        self.complete_up_to
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    const NODE: NodeId = NodeId::from_bytes([1; 16]);
    const TAG: NodeTag = NodeTag::of(NODE);
    const OTHER: NodeTag = NodeTag([2; 6]);

    fn interval(after: u64, up_to: u64) -> Interval {
        Interval { after: Timestamp::from_bits(after), up_to: Timestamp::from_bits(up_to) }
    }

    fn intervals() -> impl Strategy<Value = Vec<(u64, u64)>> {
        prop::collection::vec((0u64..40, 1u64..6), 0..12)
    }

    fn seen(intervals: &[(u64, u64)]) -> Seen {
        let mut seen = Seen::default();
        for (after, length) in intervals {
            seen.add(NODE, interval(*after, after + length));
        }
        seen
    }

    proptest! {
        #[test]
        fn exactly_what_was_added_is_covered(intervals in intervals()) {
            let added: BTreeSet<u64> =
                intervals.iter().flat_map(|(after, length)| after + 1..=after + length).collect();
            let seen = seen(&intervals);
            for timestamp in 1..60 {
                let covered = seen.covers(TAG, Timestamp::from_bits(timestamp));
                prop_assert_eq!(covered, added.contains(&timestamp), "{}", timestamp);
            }
            prop_assert!(!seen.covers(OTHER, Timestamp::from_bits(1)));
        }

        #[test]
        fn a_part_covers_the_same_up_to_its_end(intervals in intervals(), everything in 0u64..40, end in 0u64..50) {
            let mut seen = seen(&intervals);
            seen.raise_complete_up_to(Timestamp::from_bits(everything));
            let part = seen.up_to(Timestamp::from_bits(end));
            for bits in 1..60 {
                let timestamp = Timestamp::from_bits(bits);
                prop_assert_eq!(part.covers(TAG, timestamp), bits <= end && seen.covers(TAG, timestamp));
            }
        }

        #[test]
        fn the_order_of_adding_does_not_matter(intervals in intervals(), others in intervals()) {
            let (one, other) = (seen(&intervals), seen(&others));
            let (mut first, mut second) = (one.clone(), other.clone());
            first.merge(&other);
            second.merge(&one);
            prop_assert_eq!(&first, &second);
            prop_assert_eq!(first, seen(&[intervals, others].concat()));
        }
    }

    #[test]
    fn repeated_writes_extend_an_interval_but_a_gap_does_not() {
        let part = |after, up_to| LogInterval {
            previous: Timestamp::from_bits(after),
            writes: Some(interval(after, up_to)),
        };
        assert_eq!(part(2, 6).extend(part(3, 4)), Some(part(2, 6)));
        assert_eq!(part(2, 6).extend(part(4, 8)), Some(part(2, 8)));
        assert_eq!(part(2, 6).extend(part(7, 8)), None);
    }

    #[test]
    fn what_is_encoded_covers_the_same() {
        let mut seen = seen(&[(0, 5), (10, 5)]);
        seen.raise_complete_up_to(Timestamp::from_bits(7));
        let decoded = Seen::decode(&seen.encode()).unwrap();
        for timestamp in (1..20).map(Timestamp::from_bits) {
            assert_eq!(decoded.covers(TAG, timestamp), seen.covers(TAG, timestamp));
        }
        assert!(seen.encode().len() < 40);
        assert_eq!(Seen::decode(&[1, 2, 3]), None);
    }

    #[test]
    fn an_interval_that_begins_where_another_ended_continues_it() {
        assert_eq!(
            seen(&[(0, 5), (5, 2), (8, 1)]).intervals[&TAG],
            [interval(0, 7), interval(8, 9)]
        );
        assert_eq!(seen(&[(0, 5), (5, 2), (8, 1), (7, 1)]), seen(&[(0, 9)]));
    }

    #[test]
    fn intervals_of_a_log_are_joined_unless_something_lies_between_them() {
        let after =
            |previous, writes| LogInterval { previous: Timestamp::from_bits(previous), writes };
        let first = after(2, Some(interval(4, 6)));
        assert_eq!(
            first.append(after(6, Some(interval(6, 8)))),
            Some(after(2, Some(interval(4, 8))))
        );
        assert_eq!(first.append(after(6, None)), Some(first));
        assert_eq!(after(2, None).append(first), Some(first));
        assert_eq!(after(1, None).append(first), None, "2 was left out");
        assert_eq!(first.append(after(7, None)), None, "7 was left out");
        assert_eq!(
            first.append(after(6, Some(interval(8, 9)))),
            None,
            "7 may be lost in a restart"
        );
    }

    #[test]
    fn many_intervals_are_limited_and_the_newest_are_kept() {
        let mut seen = Seen::default();
        for start in 0..2_000 {
            seen.add(NODE, interval(2 * start, 2 * start + 1));
        }
        let covers = |seen: &Seen| {
            [1, 1_999, 3_999].map(|bits| seen.covers(TAG, Timestamp::from_bits(bits)))
        };
        assert_eq!(covers(&seen), [false, true, true]);
        assert_eq!(covers(&Seen::decode(&seen.encode()).unwrap()), [false, false, true]);
    }

    #[test]
    fn fifty_nodes_that_restarted_often_are_encoded_in_two_kilobytes() {
        const NOW: u64 = 1_800_000_000_000 << 16;
        let mut seen = Seen::default();
        for node in 0..50 {
            for start in (NOW..NOW + 80).step_by(2) {
                seen.add_interval(NodeTag([node; 6]), interval(start, start + 1));
            }
        }
        let encoded = seen.encode();
        assert!(encoded.len() <= 2_048, "{}", encoded.len());
        let decoded = Seen::decode(&encoded).unwrap();
        let last = Timestamp::from_bits(NOW + 79);
        assert!((0..50).all(|node| decoded.covers(NodeTag([node; 6]), last)));
    }

    #[test]
    fn everything_before_the_horizon_is_covered_without_intervals() {
        let mut seen = seen(&[(0, 5), (10, 5)]);
        seen.forget_before(Timestamp::from_bits(12));
        assert_eq!(seen.intervals[&TAG], [interval(10, 15)]);
        assert!(seen.covers(OTHER, Timestamp::from_bits(12)));
        assert!(!seen.covers(OTHER, Timestamp::from_bits(13)));
    }
}
