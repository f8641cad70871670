//! A copy of some keys that follows their changes, and does not go back in time when its reader changes nodes.
//!
//! A read fills the copy, and changes with their values keep it current. It needs another read only if a change has no value,
//! after a new connection or a reset, and now and then, since a change of permissions causes no events.
//!
//! The session guarantees that a read is not older than earlier reads. It does not cover events. So a state from an event
//! stays although a read contradicts it: if the key was deleted since, that is an event too.
//!
//! A [`Listing`] and a settled stream each have whole batches. So has the copy, which takes the later state of each key.

#![expect(deprecated, reason = "this module implements the released type")]

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use uuid::Uuid;

use crate::client::follow::read::Read;
use crate::{
    Change, ChangeOp, Client, ClientError, Follow, FullChange, Listing, Selection, Stored,
    TreeItem, Value, WatchUpdate,
};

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
/// How long a listing waits for the proof that its batches are whole.
const PROOF_WAIT: u64 = 10_000;

/// The values of a [`Selection`], from reads and from the updates of a [`Watch`](crate::Watch) with values.
///
/// Open the watch before the first read, and [apply](Self::apply) all of its updates. Whenever [`Self::until_read`] is zero,
/// read the whole selection with a client that has [an optional session](Client::with_optional_session), and
/// [merge](Self::merge) the result. Then use [`Self::values`]. `now` is the present time in Unix milliseconds.
///
/// To get every atomic batch whole, use [`Self::apply_settled`] and [`Self::merge_listing`] instead.
#[derive(Debug, Default)]
#[deprecated(since = "0.4.0", note = "use `Subscriber`")]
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
    /// Whether the last read may have had a part of a batch.
    is_read_unproven: bool,
    /// The same for the last changes.
    is_stream_unproven: bool,
    /// See [`Self::limit_proof_wait`].
    max_proof_wait: Option<Duration>,
}

/// The newest known state of a key.
#[derive(Debug, Default)]
struct Entry {
    uuid: Uuid,
    timestamp: u64,
    /// See [`FullChange::order`]. Only changes have one.
    order: Option<String>,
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

    /// Whether the values have every atomic batch whole, unless a node has reported that it cannot prove that.
    pub const fn is_whole(&self) -> bool {
        !self.is_read_unproven && !self.is_stream_unproven
    }

    /// Shortens the 10 seconds for which a [`Listing`] waits until the node has proven that its batches are whole.
    pub const fn limit_proof_wait(&mut self, limit: Option<Duration>) {
        self.max_proof_wait = limit;
    }

    /// How long the values can be used without another read.
    pub fn until_read(&self, now: u64) -> Duration {
        let Some(read_at) = self.read_at else { return Duration::ZERO };
        let (intervals, step) = match self.older_reads.checked_sub(1) {
            None if self.is_read_unproven => (REREADS_WHILE_AHEAD, self.rereads),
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

    /// As [`Self::apply`], for [`FollowEvent::Settled`](crate::FollowEvent::Settled).
    pub fn apply_settled(&mut self, changes: &[FullChange], is_whole: bool, now: u64) -> bool {
        self.is_stream_unproven = !is_whole;
        changes.iter().filter(|change| self.change(change, now)).count() > 0
    }

    /// Merges the values of the whole selection, which `client` has just read.
    pub fn merge(&mut self, read: BTreeMap<String, Stored>, client: &Client, now: u64) {
        self.merge_from(read, Node::of(client), now);
    }

    /// Merges a listing that `client` has just completed.
    pub fn merge_listing(&mut self, listing: Listing, client: &Client, now: u64) {
        let entries = listing.changes.into_iter().map(|(key, full)| (key, Entry::after(full)));
        self.merge_entries(entries, Vec::new(), Node::of(client), now);
        self.is_read_unproven = !listing.is_whole;
    }

    /// As [`Self::merge`], and keeps the times of expiry.
    fn merge_items(&mut self, items: Vec<TreeItem>, client: &Client, now: u64) {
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

    fn change(&mut self, full: &FullChange, now: u64) -> bool {
        let FullChange { change, order, value } = full;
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
        let entry = self.entries.entry(change.key.clone()).or_default();
        let is_known = match entry.rank().zip(order.as_deref()) {
            Some((known, order)) => known >= (order, !is_put),
            // Timestamps are too coarse to order all writes. Of two with the same one, a watch returns the winner last.
            None => entry.timestamp > change.timestamp || (is_put && entry.uuid == change.uuid),
        };
        if is_known {
            return false;
        }
        if is_put && value.is_none() {
            // The read must replace the entry even if both were written in the same millisecond.
            entry.timestamp = entry.timestamp.min(change.timestamp.saturating_sub(1));
            self.read_at = None;
            return true;
        }
        let (source, trusted_until) = (Source::Stream, now + STREAM_TRUST);
        *entry = Entry { source, trusted_until, ..Entry::after(full.clone()) };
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

    fn merge_from(&mut self, mut read: BTreeMap<String, Stored>, node: Node, now: u64) {
        // The stream would have announced a new key. So these were deleted.
        let was_deleted = |key: &String, _: &mut Stored| {
            node == Node::Behind && self.last_read.has_key(key) && !self.entries.contains_key(key)
        };
        let deleted = read.extract_if(.., was_deleted).map(|(key, _)| key).collect();
        let entries = read.into_iter().map(|(key, stored)| (key, Entry::of(stored)));
        self.merge_entries(entries, deleted, node, now);
        self.is_read_unproven = false;
    }

    /// `newer` has the keys that were left out of `read` because the node has an older state of them.
    fn merge_entries(
        &mut self,
        read: impl Iterator<Item = (String, Entry)>,
        mut newer: Vec<String>,
        node: Node,
        now: u64,
    ) {
        let mut known = std::mem::take(&mut self.entries);
        for (key, read) in read {
            let entry = match known.remove(&key) {
                Some(entry) if entry.is_version(&read) => entry.confirmed(read, node),
                Some(entry) if !entry.precedes(&read) && entry.stays(node, now) => {
                    newer.extend(
                        (entry.value.is_some() || read.value.is_some()).then(|| key.clone()),
                    );
                    entry.kept(node, now)
                }
                _ if node == Node::Behind => Entry { source: Source::OtherNode, ..read },
                _ => read,
            };
            self.entries.insert(key, entry);
        }
        for (key, entry) in known {
            if entry.value.is_some() && entry.stays(node, now) {
                newer.push(key.clone());
                self.entries.insert(key, entry.kept(node, now));
            } else if now < entry.trusted_until || node != Node::Current {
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

impl Listing {
    /// Sends no request yet. A content that is not whole anyway does not wait for a proof.
    pub fn new(content: &Content) -> Self {
        let patience = Duration::from_millis(if content.is_whole() { PROOF_WAIT } else { 0 });
        Self::of(
            content.selection.clone(),
            content.max_proof_wait.map_or(patience, |limit| patience.min(limit)),
        )
    }
}

impl Follow {
    /// Reads the selection of `content` with a [`Listing`], and merges it. `now` returns the time in Unix milliseconds.
    ///
    /// # Errors
    /// There is no connection, or it has ended with this error.
    pub async fn read_into(
        &mut self,
        content: &mut Content,
        now: fn() -> u64,
    ) -> Result<(), ClientError> {
        match self.read_selection(Listing::new(content)).await? {
            (Read::Listed(listing), client) => content.merge_listing(*listing, &client, now()),
            (Read::Items(items), client) => content.merge_items(items, &client, now()),
        }
        Ok(())
    }
}

impl Node {
    fn of(client: &Client) -> Self {
        match (client.is_behind(), client.cut_off()) {
            (true, _) => Self::Behind,
            (false, Some(_)) => Self::CutOff,
            (false, None) => Self::Current,
        }
    }
}

impl Entry {
    fn of(Stored { uuid, timestamp, value }: Stored) -> Self {
        Self { uuid, timestamp, value: Some(value), ..Self::default() }
    }

    fn after(FullChange { change, order, value }: FullChange) -> Self {
        let Change { op, uuid, timestamp, expires, .. } = change;
        let value = value.filter(|_| op == ChangeOp::Put);
        Self { uuid, timestamp, order, value, expires, ..Self::default() }
    }

    /// An expiry has the order of its write, and follows it.
    fn rank(&self) -> Option<(&str, bool)> {
        Some((self.order.as_deref()?, self.value.is_none()))
    }

    fn precedes(&self, other: &Self) -> bool {
        let ranks = self.rank().zip(other.rank());
        ranks.map_or(self.timestamp < other.timestamp, |(own, other)| own < other)
    }

    fn is_version(&self, other: &Self) -> bool {
        self.uuid == other.uuid && self.value.is_some() == other.value.is_some()
    }

    /// Whether the state takes precedence over a read that has no newer one.
    fn stays(&self, node: Node, now: u64) -> bool {
        node != Node::Current || self.source == Source::OtherNode || now < self.trusted_until
    }

    /// After a read that had the same version.
    fn confirmed(mut self, read: Self, node: Node) -> Self {
        self.order = read.order.or(self.order);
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
