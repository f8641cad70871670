//! The edges that have confirmed deployments of one prefix to one node of a hub. Each takes eleven bytes of its receipt.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kvs_types::{UnixMillis, UserId};
use serde::{Deserialize, Serialize};

use crate::digest::first_bytes;

/// Stands for one store of an edge with the prefixes that it is to pull. After a change of either, it has confirmed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EdgeTag([u8; 8]);

impl EdgeTag {
    /// Only machines that share an invitation have a `machine`.
    pub fn new(user: UserId, machine: Option<&str>, joined: UnixMillis, pulled: &[String]) -> Self {
        let json = serde_json::to_vec(&(user, machine, joined, pulled)).unwrap_or_default();
        Self(first_bytes(blake3::hash(&json)))
    }
}

/// The id of the last deployment of each edge. Clones share their memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Grouped", into = "Grouped")]
pub struct Confirmed(Arc<BTreeMap<EdgeTag, Arc<str>>>);

/// For each id, its tags in base64.
type Grouped = BTreeMap<String, String>;

impl Confirmed {
    pub fn get(&self, edge: EdgeTag) -> Option<&str> {
        self.0.get(&edge).map(AsRef::as_ref)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn insert(&mut self, edge: EdgeTag, id: &str) {
        Arc::make_mut(&mut self.0).insert(edge, id.into());
    }

    pub fn extend(&mut self, later: &Self) {
        if !later.is_empty() {
            Arc::make_mut(&mut self.0).extend(later.0.iter().map(|(tag, id)| (*tag, id.clone())));
        }
    }

    pub fn retain(&mut self, keeps: impl Fn(EdgeTag, &str) -> bool) {
        Arc::make_mut(&mut self.0).retain(|edge, id| keeps(*edge, id));
    }
}

impl From<Confirmed> for Grouped {
    fn from(confirmed: Confirmed) -> Self {
        let mut groups = BTreeMap::<&str, Vec<u8>>::new();
        for (edge, id) in &*confirmed.0 {
            groups.entry(id).or_default().extend(edge.0);
        }
        groups.into_iter().map(|(id, tags)| (id.to_owned(), STANDARD.encode(tags))).collect()
    }
}

impl TryFrom<Grouped> for Confirmed {
    type Error = base64::DecodeError;

    fn try_from(groups: Grouped) -> Result<Self, Self::Error> {
        let mut edges = BTreeMap::new();
        for (id, tags) in groups {
            let (id, tags) = (Arc::<str>::from(id), STANDARD.decode(tags)?);
            edges.extend(tags.as_chunks().0.iter().map(|tag| (EdgeTag(*tag), id.clone())));
        }
        Ok(Self(edges.into()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn two_thousand_edges_take_22_kilobytes() {
        let mut confirmed = Confirmed::default();
        (0..2_000_u64).for_each(|at| confirmed.insert(EdgeTag(at.to_le_bytes()), "d-7f3a"));
        assert!(serde_json::to_vec(&confirmed).unwrap().len() < 22_000);
    }

    proptest! {
        #[test]
        fn confirmations_read_back(edges in vec((any::<[u8; 8]>(), "[a-c]"), 0..20)) {
            let mut confirmed = Confirmed::default();
            for (tag, id) in &edges {
                confirmed.insert(EdgeTag(*tag), id);
            }
            let json = serde_json::to_vec(&confirmed).unwrap();
            prop_assert_eq!(serde_json::from_slice::<Confirmed>(&json).unwrap(), confirmed);
        }
    }
}
