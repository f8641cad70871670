//! How a hub refuses outdated pushes, and how an edge learns of pushes that it does not remember.
//!
//! An edge numbers its pushes, and saves each number before it sends the push. The hub keeps the last one as a receipt. A
//! receipt that the edge has not saved proves that its disk went back, or that it has a clone. No clock is involved.

use kvs_types::{NodeId, Timestamp, UnixMillis};
use serde::{Deserialize, Serialize};

use crate::message::Entry;

/// How many runs both sides remember.
pub(crate) const MAX_RUNS: usize = 32;

/// Random for each start of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunId(pub u32);

/// A node from its start to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    pub id: RunId,
    /// The latest timestamp in its store at the start.
    pub after: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushId {
    pub node: NodeId,
    pub run: RunId,
    /// Greater than that of all earlier pushes under the edge's name.
    pub number: u64,
}

/// What an edge sends with a push.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    pub id: PushId,
    /// The number of the last push that the edge knows of.
    pub after: u64,
    /// The hub's timestamp of the edge's last report.
    pub reported: UnixMillis,
    /// The runs that have begun since the last push.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<RunId>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<Gap>,
    /// The hashes of values from these gaps that the edge has listed as conflicts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listed: Vec<u64>,
}

/// A time in which another disk of the edge may have pushed, by the hub's timestamps: see `mirror/gaps.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    pub from: UnixMillis,
    pub until: UnixMillis,
}

impl Gap {
    pub(crate) fn contains(self, hub: &Entry) -> bool {
        Some(self.from) < hub.written && hub.written < Some(self.until)
    }
}

impl Ticket {
    /// Whether the `pushed` entry would replace a value that the edge may never have seen.
    pub fn guards(&self, current: &Entry, pushed: &Entry) -> bool {
        self.gaps.iter().any(|gap| gap.contains(current))
            && current.content != pushed.content
            && current.hash().is_some_and(|hash| !self.listed.contains(&hash))
    }
}

/// What a hub keeps of the pushes of an edge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    pub last: Option<PushId>,
    pub runs: Vec<RunId>,
}

impl Receipt {
    pub fn number(&self) -> u64 {
        self.last.map_or(0, |last| last.number)
    }

    /// The receipt for a push, or `None` if it is outdated. An edge reports after each timeout, so a push from before
    /// the last report is one that it has given up, or one of another device.
    pub fn next(&self, ticket: &Ticket, last_report: UnixMillis) -> Option<Self> {
        if ticket.reported < last_report || ticket.after < self.number() {
            return None;
        }
        let mut runs = self.runs.clone();
        append(&mut runs, ticket.runs.iter().filter(|run| !self.runs.contains(run)).copied());
        Some(Self { last: Some(ticket.id), runs })
    }
}

pub(crate) fn append<T>(list: &mut Vec<T>, items: impl IntoIterator<Item = T>) {
    list.extend(items);
    list.drain(..list.len().saturating_sub(MAX_RUNS));
}
