//! A model of a store: nodes that lag, sessions, cursors and the purge. `node/tests/simulation` shows that a real cluster
//! keeps these promises.

use std::collections::BTreeMap;

use kvs_edge::digest::Fingerprints;
use kvs_edge::is_within;
use kvs_edge::message::{Content, Entry, Range};
use kvs_types::UnixMillis;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The time of the last write of each node: what a node has, a session knows, or a cursor has passed.
pub(crate) type Seen = [u64; 3];

pub(crate) fn covers(seen: Seen, other: Seen) -> bool {
    joined(seen, other) == seen
}

pub(crate) fn joined(seen: Seen, other: Seen) -> Seen {
    std::array::from_fn(|at| seen[at].max(other[at]))
}

#[derive(Clone, Debug)]
pub(crate) struct Version {
    /// No two writes have the same.
    pub(crate) time: u64,
    /// Its timestamp, by the clock of its store.
    pub(crate) stamp: u64,
    pub(crate) is_returned: bool,
    pub(crate) origin: usize,
    /// This write and those that it has replaced.
    knew: Seen,
    pub(crate) content: Option<Content>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    pub(crate) versions: BTreeMap<String, Version>,
    pub(crate) seen: Seen,
    pub(crate) complete_up_to: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Store {
    pub(crate) nodes: Vec<Node>,
    /// A cursor that does not cover this has missed deletes, or is from before a restore.
    floor: Seen,
    pub(crate) restored_at: u64,
    /// How far its timestamps are ahead. They never go back, except with the whole store.
    pub(crate) clock_error: i64,
    pub(crate) last_stamp: u64,
    /// The values that it lists as losers of conflicts.
    pub(crate) conflicts: Vec<Content>,
    /// The same for deletes, each with its key and a time that is not before it.
    pub(crate) lost_deletes: Vec<(String, u64)>,
}

impl Store {
    pub(crate) fn new(nodes: usize) -> Self {
        Self { nodes: vec![Node::default(); nodes], ..Self::default() }
    }

    /// The timestamp of the next write.
    pub(crate) fn stamp(&self, now: u64) -> u64 {
        now.saturating_add_signed(self.clock_error).max(self.last_stamp + 1)
    }

    /// Writes a system record.
    pub(crate) fn save(&mut self, origin: usize, key: &str, record: &impl Serialize, time: u64) {
        let data = serde_json::to_vec(record).unwrap().into();
        self.write(origin, key, Some(Content { data, ..Content::default() }), time);
    }

    /// Returns whether the key had another content.
    pub(crate) fn write(
        &mut self,
        origin: usize,
        key: &str,
        content: Option<Content>,
        time: u64,
    ) -> bool {
        let (stamp, node) = (self.stamp(time), &mut self.nodes[origin]);
        if node.entry(key).content == content {
            return false;
        }
        let mut knew = node.versions.get(key).map_or_default(|replaced| replaced.knew);
        knew[origin] = time;
        node.versions.insert(
            key.to_owned(),
            Version { knew, time, stamp, is_returned: false, origin, content },
        );
        (node.seen[origin], self.last_stamp) = (time, stamp);
        true
    }

    pub(crate) fn list_conflict(&mut self, lost: Entry, now: u64) {
        match lost.content {
            Some(value) => self.conflicts.push(value),
            None => self.lost_deletes.push((lost.key, now)),
        }
    }

    pub(crate) fn has_tombstone(&self, (key, since): &(String, u64)) -> bool {
        let mut versions = self.nodes.iter().filter_map(|node| node.versions.get(key));
        versions.any(|version| version.content.is_none() && version.time >= *since)
    }

    pub(crate) fn replicate(&mut self, from: usize, to: usize) {
        if covers(self.nodes[to].seen, self.nodes[from].seen) {
            return;
        }
        let (from, to) = (self.nodes[from].clone(), &mut self.nodes[to]);
        for (key, version) in from.versions {
            if let Some(own) = to.versions.get(&key).filter(|_| !key.starts_with('_')) {
                let [loser, winner] =
                    if own.time < version.time { [own, &version] } else { [&version, own] };
                match &loser.content {
                    _ if winner.knew[loser.origin] >= loser.time => {}
                    Some(value) => self.conflicts.push(value.clone()),
                    None if winner.content.is_none() => {}
                    None => self.lost_deletes.push((key.clone(), loser.time)),
                }
            }
            if to.versions.get(&key).is_none_or(|own| own.time < version.time) {
                to.versions.insert(key, version);
            }
        }
        to.seen = joined(to.seen, from.seen);
    }

    /// A repair that breaks off: some versions arrive, and nothing is proven.
    pub(crate) fn repair_partly(
        &mut self,
        from: usize,
        to: usize,
        arrives: impl Fn(usize) -> bool,
    ) {
        let (versions, to) = (self.nodes[from].versions.clone(), &mut self.nodes[to]);
        for (_, (key, version)) in versions.into_iter().enumerate().filter(|(at, _)| arrives(*at)) {
            let is_new = to.versions.get(&key).is_none_or(|own| own.time < version.time);
            if is_new && version.time > to.seen[version.origin] {
                to.versions.insert(key, version);
            }
        }
    }

    pub(crate) fn converge(&mut self, now: u64) {
        let count = self.nodes.len();
        self.last_stamp = self.last_stamp.max(now.saturating_add_signed(self.clock_error));
        for at in 0..2 * count {
            self.replicate(at % count, (at + 1) % count);
            self.nodes[at % count].complete_up_to = self.last_stamp;
        }
    }

    /// Only after [`Self::converge`].
    pub(crate) fn purge(&mut self, horizon: u64) {
        for node in &mut self.nodes {
            for (_, purged) in
                node.versions.extract_if(.., |_, at| at.content.is_none() && at.stamp < horizon)
            {
                self.floor[purged.origin] = self.floor[purged.origin].max(purged.time);
            }
        }
    }

    pub(crate) fn restore(&mut self, backup: &Node, now: u64) {
        self.nodes.fill(Node { seen: [now; 3], ..backup.clone() });
        (self.floor, self.restored_at) = ([now; 3], now);
    }

    /// The changed keys and the next cursor; `None` if the reader has to start over.
    pub(crate) fn changes(&self, at: usize, after: Option<&str>) -> Option<(Vec<String>, String)> {
        let node = &self.nodes[at];
        let after = after.map_or(node.seen, |text| serde_json::from_str(text).unwrap());
        let changed =
            node.versions.iter().filter(|(_, version)| version.time > after[version.origin]);
        let keys = changed.map(|(key, _)| key.clone()).collect();
        covers(after, self.floor).then(|| (keys, format!("{:?}", joined(after, node.seen))))
    }
}

impl Node {
    /// What a client knows that was shown all versions. It exceeds `seen` during a repair.
    pub(crate) fn shown(&self) -> Seen {
        let mut shown = self.seen;
        for version in self.versions.values() {
            shown[version.origin] = shown[version.origin].max(version.time);
        }
        shown
    }

    pub(crate) fn is_proven(&self) -> bool {
        self.shown() == self.seen
    }

    pub(crate) fn load<T: DeserializeOwned + Default>(&self, key: &str) -> T {
        self.entry(key).content.map_or_default(|at| serde_json::from_slice(&at.data).unwrap())
    }

    pub(crate) fn entry(&self, key: &str) -> Entry {
        let version = self.versions.get(key);
        let content = version.and_then(|version| version.content.clone());
        Entry {
            key: key.to_owned(),
            content,
            written: version.map(|version| UnixMillis(version.stamp)),
            ..Entry::default()
        }
    }

    pub(crate) fn scan(&self, range: &Range, limit: usize) -> Fingerprints {
        let is_inside = |key: &&String| {
            is_within(key, &range.prefix)
                && range.after.as_ref() < Some(*key)
                && range.last.as_ref().is_none_or(|last| *key <= last)
        };
        let keys: Vec<&String> = self.versions.keys().filter(is_inside).collect();
        let hashes = keys
            .iter()
            .take(limit)
            .filter_map(|key| Some(((*key).clone(), self.entry(key).hash()?)));
        Fingerprints {
            hashes: hashes.collect(),
            cut_at: (keys.len() > limit).then(|| keys[limit - 1].clone()),
        }
    }

    pub(crate) fn values(&self, prefix: &str) -> BTreeMap<String, Content> {
        let within = self.versions.iter().filter(|(key, _)| is_within(key, prefix));
        within.filter_map(|(key, version)| Some((key.clone(), version.content.clone()?))).collect()
    }
}
