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
    /// The entries from these gaps that the edge has listed as conflicts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listed: Vec<u64>,
}

/// A time in which an earlier disk of the edge may have pushed without a receipt, by the hub's timestamps.
///
/// The node of the hub that answers may lag behind the one that took those pushes, and the next receipt then replaces
/// theirs. But they are all dated between the edge's last contact before a start and its first one after it. So the hub
/// keeps a value or a delete from such a gap until the edge has listed it as a conflict. A gap ends once the hub has all
/// writes of that time, and the edge has followed them, which normally takes a minute.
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
    /// Whether the `pushed` entry would replace a value or a delete that the edge may never have seen.
    pub fn guards(&self, current: &Entry, pushed: &Entry) -> bool {
        self.gaps.iter().any(|gap| gap.contains(current))
            && current.content != pushed.content
            && !self.listed.contains(&Self::id_of(current))
    }

    /// How [`Self::listed`] names an entry: a value by its hash, and a delete by its time.
    pub(crate) fn id_of(entry: &Entry) -> u64 {
        entry.hash().unwrap_or(entry.written.unwrap_or_default().0)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::Content;

    #[test]
    fn a_delete_from_a_gap_is_guarded_against_older_and_later_values_until_it_is_listed() {
        let mut ticket = Ticket {
            id: PushId { node: NodeId::from_bytes([1; 16]), run: RunId(1), number: 1 },
            after: 0,
            reported: UnixMillis(9),
            runs: Vec::new(),
            gaps: vec![Gap { from: UnixMillis(1), until: UnixMillis(9) }],
            listed: Vec::new(),
        };
        let delete = Entry { written: Some(UnixMillis(5)), ..Entry::default() };
        let [older, later] = [4, 6].map(|time| Entry {
            content: Some(Content::default()),
            written: Some(UnixMillis(time)),
            ..Entry::default()
        });
        assert!(ticket.guards(&delete, &older) && ticket.guards(&delete, &later));
        ticket.listed.push(Ticket::id_of(&delete));
        assert!(!ticket.guards(&delete, &older));
    }
}
