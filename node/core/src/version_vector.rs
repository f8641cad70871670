//! Version vectors: for each node, the last timestamp of what it accepted that something includes. A
//! version has one of what it replaced, a client's session one of what the client knows.

use smallvec::SmallVec;

use crate::clock::Timestamp;
use crate::id::{NodeId, NodeTag};

/// Sorted by node, with one entry for each. Those of a cluster of three take no allocation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VersionVector(SmallVec<[(NodeTag, Timestamp); 3]>);

impl VersionVector {
    pub const fn new() -> Self {
        Self(SmallVec::new_const())
    }

    pub fn add(&mut self, node: NodeId, timestamp: Timestamp) {
        self.add_entry(NodeTag::of(node), timestamp);
    }

    pub fn add_entry(&mut self, node: NodeTag, timestamp: Timestamp) {
        match self.0.binary_search_by_key(&node, |(known, _)| *known) {
            Ok(at) => self.0[at].1 = self.0[at].1.max(timestamp),
            Err(at) => self.0.insert(at, (node, timestamp)),
        }
    }

    pub fn merge(&mut self, other: &Self) {
        for (node, timestamp) in other.entries() {
            self.add_entry(node, timestamp);
        }
    }

    pub fn retain(&mut self, mut keep: impl FnMut(NodeTag, Timestamp) -> bool) {
        self.0.retain(|(node, timestamp)| keep(*node, *timestamp));
    }

    pub fn entries(&self) -> impl ExactSizeIterator<Item = (NodeTag, Timestamp)> + '_ {
        self.0.iter().copied()
    }

    /// Whether it includes what a node accepted at `timestamp`.
    pub fn includes(&self, node: NodeTag, timestamp: Timestamp) -> bool {
        let found = self.0.binary_search_by_key(&node, |(known, _)| *known);
        found.is_ok_and(|at| timestamp <= self.0[at].1)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The last timestamp of all.
    pub fn latest(&self) -> Timestamp {
        self.entries().map(|(_, timestamp)| timestamp).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_has_the_last_timestamp_of_each_node(entries in prop::collection::vec((0u8..5, 0u64..9), 0..20)) {
            let (mut vector, mut expected) = (VersionVector::default(), BTreeMap::new());
            for (node, timestamp) in entries {
                vector.add(NodeId::from_bytes([node; 16]), Timestamp::from_bits(timestamp));
                let last = expected.entry(NodeTag([node; 6])).or_insert(timestamp);
                *last = timestamp.max(*last);
            }
            let found: Vec<_> = vector.entries().map(|(node, last)| (node, last.bits())).collect();
            prop_assert_eq!(found, expected.into_iter().collect::<Vec<_>>());
            for (node, last) in vector.entries() {
                prop_assert!(vector.includes(node, last) && !vector.includes(node, last.next()));
            }
        }
    }
}
