//! The deployments of the simulated hub, and the check that an edge has each of them whole.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use kvs_edge::delivery::{Confirmation, Deployed};
use kvs_edge::is_within;
use kvs_edge::message::{Content, Entry};
use kvs_edge::status::{CopyState, Direction};

use crate::world::{PULLED, World};

pub(crate) const CURRENT: &str = "_deployment";

#[derive(Default)]
pub(crate) struct Deployments {
    /// The changed keys by the time of their deployment, which is also its id.
    changes: BTreeMap<u64, Vec<String>>,
    /// The time of each key's last delete.
    deleted: BTreeMap<String, u64>,
    /// The deployment of each delete, by its timestamp.
    deleting: BTreeMap<u64, u64>,
    /// By edge and key, the deployment of the last change that the edge has written.
    shown: BTreeMap<(usize, String), u64>,
    /// Edges with a paused prefix, until they are without an error.
    paused: BTreeSet<usize>,
    /// By edge.
    pub(crate) confirmed: BTreeMap<usize, u64>,
    /// How often an edge had half of a deployment, and did not warn.
    pub(crate) silent_halves: usize,
    /// How often it warned.
    pub(crate) warned_halves: usize,
}

/// A value names its deployment in its type, so that large values can share their data.
fn deployment_of(content: &Content) -> u64 {
    content.content_type.as_ref().map_or(0, |time| time.parse().unwrap())
}

impl World {
    /// Writes values and deletes as one batch on a node of the hub. Returns the id.
    pub(crate) fn deploy(&mut self, node: usize, changes: Vec<(String, Option<Bytes>)>) -> u64 {
        let (time, mut keys) = (self.tick(), Vec::new());
        for (key, data) in changes {
            let content_type = Some(time.to_string());
            let content = data.map(|data| Content { data, content_type, ..Content::default() });
            let written = self.tick();
            if !self.hub.write(node, &key, content.clone(), written) {
                continue;
            }
            if content.is_none() {
                self.deployments.deleted.insert(key.clone(), time);
                self.deployments.deleting.insert(self.hub.last_stamp, time);
            }
            self.ledger.insert(key.clone(), content);
            keys.push(key);
        }
        let (record, written) =
            ([Deployed { prefix: PULLED.to_owned(), id: time.to_string() }], self.tick());
        self.hub.save(node, CURRENT, &record, written);
        self.deployments.changes.insert(time, keys);
        time
    }

    /// Notes a copy that changes the store of an edge.
    pub(crate) fn note_copy(&mut self, edge: usize, entry: &Entry) {
        let deleting = || self.deployments.deleting.get(&entry.written?.0).copied();
        let deployment = entry.content.as_ref().map(deployment_of).or_else(deleting);
        self.deployments.shown.insert((edge, entry.key.clone()), deployment.unwrap_or(0));
    }

    /// Looks at what the clients of an edge can read now.
    pub(crate) fn inspect(&mut self, edge: usize) {
        if self.deployments.changes.is_empty() {
            return;
        }
        let state = &self.edges[edge].saved.0;
        let pulled = || state.status.in_direction(Direction::Pull);
        let is_served = |key: &str| {
            pulled().any(|at| at.state == CopyState::Copied && is_within(key, &at.prefix))
        };
        let shown = self.deployments.shown.iter();
        let mut shown = shown.filter(|((of, key), _)| *of == edge && is_served(key));
        let has_half = shown.any(|(_, time)| !self.has_all(edge, *time, is_served));
        if pulled().any(|at| at.state == CopyState::Copied && at.error.is_some()) {
            self.deployments.paused.insert(edge);
        } else if state.status.error.is_none() {
            self.deployments.paused.remove(&edge);
        }
        if state.is_partial || self.deployments.paused.contains(&edge) {
            self.deployments.warned_halves += usize::from(has_half);
        } else {
            self.deployments.silent_halves += usize::from(has_half);
        }
    }

    pub(crate) fn check_confirmation(&mut self, edge: usize, confirmation: &Confirmation) {
        let time = confirmation.deployments[0].id.parse().unwrap();
        let is_pulled = |key: &str| self.edges[edge].pulled.iter().any(|at| is_within(key, at));
        assert!(self.has_all(edge, time, is_pulled), "an edge confirms only what it has stored");
        self.deployments.confirmed.insert(edge, time);
    }

    /// Whether an edge has the changes of a deployment, or later ones, in the keys that count.
    fn has_all(&self, edge: usize, time: u64, counts: impl Fn(&str) -> bool) -> bool {
        let keys = self.deployments.changes.get(&time).into_iter().flatten();
        keys.filter(|key| counts(key)).all(|key| {
            let version = self.edges[edge].store.nodes[0].versions.get(key);
            let written = version.and_then(|version| version.content.as_ref()).map(deployment_of);
            written.or(self.deployments.deleted.get(key).copied()) >= Some(time)
        })
    }
}
