//! A copy of some keys that follows their changes, and does not go back in time when its reader changes nodes.
//!
//! A read fills the copy, and changes with their values keep it current. It needs another read only if a change has no value,
//! after a new connection or a reset, and now and then, since a change of permissions causes no events.
//!
//! The session guarantees that a read is not older than earlier reads. It does not cover events. So a state from an event
//! stays although a read contradicts it: if the key was deleted since, that is an event too.

mod selection;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use uuid::Uuid;

pub use self::selection::Selection;
use crate::{ChangeOp, Client, FullChange, Stored, TreeItem, Value, WatchUpdate};

// All times are milliseconds.

/// When to read again without a reason. Behind a load balancer, a read may get to a node that lacks a write from before the
/// stream began, or one that was just announced without its value.
const REREADS: [u64; 4] = [1_000, 10_000, 60_000, 600_000];
/// When to read again while the node lacks something.
const REREADS_WHILE_AHEAD: [u64; 4] = [1_000, 2_000, 4_000, 8_000];
/// How long a state from the present stream takes precedence over reads, and how long a delete is remembered. If a read
/// lacks the key later on, it has been hidden from the reader.
const STREAM_TRUST: u64 = 5 * 60_000;
/// The time in which a node gets the last writes of the members that it reaches.
const REPLICATION_LAG: u64 = 1_000;
/// The time in which a node that was cut off catches up. It is longer than the time between two reads.
const CATCH_UP: u64 = 20_000;

/// The values of a [`Selection`], from reads and from the updates of a [`Watch`](crate::Watch) with values.
///
/// Open the watch before the first read, and [apply](Self::apply) all of its updates. Whenever [`Self::until_read`] is zero,
/// read the whole selection with a client that has [an optional session](Client::with_optional_session), and
/// [merge](Self::merge) the result. Then use [`Self::values`]. `now` is the present time in Unix milliseconds.
#[derive(Debug, Default)]
pub struct Content {
    selection: Selection,
    /// The selection of the last read.
    last_read: Selection,
    entries: BTreeMap<String, Entry>,
    /// The time of the last read, unless another one is needed now.
    read_at: Option<u64>,
    /// The reads since the last one that was needed.
    rereads: usize,
    /// The keys of which the last read had an older state.
    newer: Vec<String>,
    /// How many reads in a row had one.
    older_reads: usize,
}

/// The newest known state of a key.
#[derive(Debug, Default)]
struct Entry {
    uuid: Uuid,
    timestamp: u64,
    /// `None` if the key was deleted, or the version has expired.
    value: Option<Value>,
    expires: Option<u64>,
    source: Source,
    /// Until then, the state takes precedence over any read that has no newer one.
    trusted_until: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Source {
    /// A node that serves the session has this state or a later one.
    #[default]
    Session,
    /// The node of the present stream has it.
    Stream,
    /// The present node may never get it.
    OtherNode,
}

/// What is known about the node that answered a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Node {
    Current,
    /// It has what the session covers, but reaches no other member.
    CutOff,
    /// It lacks a part of the session.
    Behind,
}

impl Content {
    /// The keys that are followed.
    pub const fn selection(&self) -> &Selection {
        &self.selection
    }

    /// Changes which keys are followed. The watch must include them before the next read.
    pub fn select(&mut self, selection: Selection) {
        if selection == self.selection {
            return;
        }
        if !self.selection.covers(&selection) {
            self.read_at = None;
        }
        if self.last_read.covers(&selection) {
            self.last_read.clone_from(&selection);
        }
        self.entries.retain(|key, _| selection.has_key(key));
        self.selection = selection;
    }

    /// The selected keys that have a value.
    pub fn values(&self) -> BTreeMap<String, Stored> {
        let stored = |(key, entry): (&String, &Entry)| {
            let Entry { uuid, timestamp, .. } = *entry;
            Some((key.clone(), Stored { uuid, timestamp, value: entry.value.clone()? }))
        };
        self.entries.iter().filter_map(stored).collect()
    }

    /// The keys whose state is newer than what the node has, as more than one read in a row has shown. They keep it until
    /// they change again, or a reset or the session shows that the writes are lost.
    pub fn newer_than_node(&self) -> &[String] {
        if self.older_reads > 1 { &self.newer } else { &[] }
    }

    /// How long the values can be used without another read.
    pub fn until_read(&self, now: u64) -> Duration {
        let Some(read_at) = self.read_at else { return Duration::ZERO };
        let (intervals, step) = match self.older_reads.checked_sub(1) {
            None => (REREADS, self.rereads),
            Some(step) => (REREADS_WHILE_AHEAD, step),
        };
        let interval = intervals[step.min(intervals.len() - 1)];
        // The clock may have been set back.
        let next = interval.saturating_sub(now.abs_diff(read_at));
        // A node does not announce the expiry of a value that it lacks.
        let lacking = self.newer.iter().filter_map(|key| self.entries.get(key));
        let expiries = lacking.filter_map(|entry| entry.value.as_ref().and(entry.expires));
        Duration::from_millis(expiries.map(|at| at.saturating_sub(now)).fold(next, u64::min))
    }

    /// Notes that the watch has continued from its cursor on a new connection, perhaps to another node.
    pub fn note_reconnect(&mut self) {
        self.read_at = None;
        for entry in self.entries.values_mut().filter(|entry| entry.source == Source::Stream) {
            entry.source = Source::OtherNode;
        }
    }

    /// Applies an update of the watch. Returns whether the values have changed, or have to be read.
    pub fn apply(&mut self, update: &WatchUpdate, now: u64) -> bool {
        match update {
            WatchUpdate::Change(change) | WatchUpdate::Older(change) => self.change(change, now),
            WatchUpdate::Reset(_) => {
                self.reset(now);
                true
            }
            WatchUpdate::CaughtUp | WatchUpdate::CutOff(_) | WatchUpdate::InContact => false,
        }
    }

    /// Merges the values of the whole selection, which `client` has just read.
    pub fn merge(&mut self, read: BTreeMap<String, Stored>, client: &Client, now: u64) {
        let node = match (client.is_behind(), client.cut_off()) {
            (true, _) => Node::Behind,
            (false, Some(_)) => Node::CutOff,
            (false, None) => Node::Current,
        };
        self.merge_from(read, node, now);
    }

    /// As [`Self::merge`], and keeps the times of expiry.
    pub(crate) fn merge_items(&mut self, items: Vec<TreeItem>, client: &Client, now: u64) {
        let (mut read, mut expiries) = (BTreeMap::new(), BTreeMap::new());
        for TreeItem { key, uuid, timestamp, expires, value } in items {
            expiries.extend(expires.map(|at| (uuid, at)));
            read.insert(key, Stored { uuid, timestamp, value });
        }
        self.merge(read, client, now);
        for entry in self.entries.values_mut() {
            entry.expires = entry.expires.or(expiries.get(&entry.uuid).copied());
        }
    }

    fn change(&mut self, FullChange { change, value, .. }: &FullChange, now: u64) -> bool {
        let (is_selected, is_put) =
            (self.selection.has_key(&change.key), change.op == ChangeOp::Put);
        if change.op == ChangeOp::Metadata {
            // A new mode can reveal or hide keys.
            let is_relevant = is_selected || self.selection.has_below(&change.key);
            self.read_at = self.read_at.filter(|_| !is_relevant);
            return is_relevant;
        }
        if !is_selected {
            return false;
        }
        // Timestamps are too coarse to order all writes. Of two with the same one, a watch returns the winner last.
        let entry = self.entries.entry(change.key.clone()).or_default();
        if entry.timestamp > change.timestamp || (is_put && entry.uuid == change.uuid) {
            return false;
        }
        if is_put && value.is_none() {
            // The read must replace the entry even if both were written in the same millisecond.
            entry.timestamp = entry.timestamp.min(change.timestamp.saturating_sub(1));
            self.read_at = None;
            return true;
        }
        *entry = Entry {
            uuid: change.uuid,
            timestamp: change.timestamp,
            value: value.clone().filter(|_| is_put),
            expires: change.expires,
            source: Source::Stream,
            trusted_until: now + STREAM_TRUST,
        };
        true
    }

    /// Deletes may have been missed, or writes are lost. So the next read counts, unless its node is cut off or behind.
    fn reset(&mut self, now: u64) {
        self.read_at = None;
        self.older_reads = 0;
        for entry in self.entries.values_mut().filter(|entry| entry.source != Source::Session) {
            (entry.source, entry.trusted_until) = (Source::Session, now + REPLICATION_LAG);
        }
    }

    fn merge_from(&mut self, read: BTreeMap<String, Stored>, node: Node, now: u64) {
        let (mut known, mut newer) = (std::mem::take(&mut self.entries), Vec::new());
        for (key, stored) in read {
            let entry = match known.remove(&key) {
                // The stream would have announced a new key. So this one was deleted.
                None if node == Node::Behind && self.last_read.has_key(&key) => {
                    newer.push(key);
                    continue;
                }
                Some(entry) if entry.is_version(&stored) => entry.confirmed(node),
                Some(entry) if entry.timestamp >= stored.timestamp && entry.stays(node, now) => {
                    newer.push(key.clone());
                    entry.kept(node, now)
                }
                _ => Entry::of(stored, node),
            };
            self.entries.insert(key, entry);
        }
        for (key, entry) in known {
            if entry.value.is_some() && entry.stays(node, now) {
                newer.push(key.clone());
                self.entries.insert(key, entry.kept(node, now));
            } else if now < entry.trusted_until {
                self.entries.insert(key, entry);
            }
        }
        self.older_reads = if newer.is_empty() { 0 } else { self.older_reads + 1 };
        self.newer = newer;
        self.rereads = if self.read_at.is_some() { self.rereads + 1 } else { 0 };
        self.read_at = Some(now);
        self.last_read.clone_from(&self.selection);
    }
}

impl Entry {
    fn of(Stored { uuid, timestamp, value }: Stored, node: Node) -> Self {
        let source = if node == Node::Behind { Source::OtherNode } else { Source::Session };
        Self { uuid, timestamp, value: Some(value), expires: None, source, trusted_until: 0 }
    }

    fn is_version(&self, stored: &Stored) -> bool {
        self.value.is_some() && self.uuid == stored.uuid
    }

    /// Whether the state takes precedence over a read that has no newer one.
    fn stays(&self, node: Node, now: u64) -> bool {
        node != Node::Current || self.source == Source::OtherNode || now < self.trusted_until
    }

    /// After a read that had the same version.
    fn confirmed(mut self, node: Node) -> Self {
        if node != Node::Behind {
            (self.source, self.trusted_until) = (Source::Session, 0);
        }
        self
    }

    /// After a read that had an older state.
    fn kept(mut self, node: Node, now: u64) -> Self {
        if node == Node::CutOff {
            self.trusted_until = self.trusted_until.max(now + CATCH_UP);
        }
        if self.expires.is_some_and(|at| at <= now) {
            self.value = None;
        }
        self
    }
}
