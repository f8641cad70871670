//! Adds entries to the batch of the change that they describe.

use kvs_core::audit::{Entry, Event, Frontier, Hash, KeyHash, Outcome, Subject, row};
use kvs_core::{RecordId, UnixMillis};

use super::layout::{self, ResumePoint, TILE_LEVEL};
use crate::store::{Batch, Column, Read, StoreError};

/// An event that is not a committed write, such as a denied request or an administrator's action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditEvent {
    pub event: Event,
    pub subject: Subject,
    /// The record that it is about. The log only has a hash of it.
    pub record: Option<RecordId>,
    pub outcome: Outcome,
}

impl AuditEvent {
    /// A successful action that is not about a record.
    pub const fn done(event: Event, subject: Subject) -> Self {
        Self { event, subject, record: None, outcome: Outcome::Done }
    }

    pub const fn refused(event: Event, subject: Subject, record: Option<RecordId>) -> Self {
        Self { event, subject, record, outcome: Outcome::Refused }
    }
}

/// An entry without its place in the log.
#[derive(Clone, Copy, Debug)]
pub struct EntryContent {
    pub event: Event,
    pub subject: Subject,
    pub key: Option<KeyHash>,
    pub outcome: Outcome,
}

/// The end of the log. The writer changes a clone of it, which replaces the original once the batch is written.
#[derive(Clone, Debug, Default)]
pub struct Appender {
    end: ResumePoint,
}

impl Appender {
    /// Continues the log of a store.
    pub fn open(store: &dyn Read) -> Result<Self, StoreError> {
        Ok(Self { end: ResumePoint::read(store, layout::END)? })
    }

    /// The number of entries in the log.
    pub const fn size(&self) -> u64 {
        self.end.size()
    }

    /// Adds an entry to the batch. [`Self::finish`] must follow after the last one.
    pub fn append(&mut self, batch: &mut Batch, time: UnixMillis, content: EntryContent) {
        let EntryContent { event, subject, key, outcome } = content;
        let sequence = self.size();
        let previous = self.end.previous;
        let entry = Entry { sequence, time, previous, event, subject, key, outcome };
        let row = row(&entry.encode());
        batch.put(Column::Audit, &layout::entry(sequence), &row);
        self.end.previous = leaf_of(&row);
        for node in self.end.frontier.append(self.end.previous) {
            if node.level >= TILE_LEVEL {
                batch.put(Column::Audit, &layout::node(node.level, node.index), &node.hash);
            }
        }
    }

    /// Adds the new end of the log to the batch.
    pub fn finish(&self, batch: &mut Batch) {
        batch.put(Column::Local, layout::END, &self.end.to_bytes());
    }
}

/// The leaf hash at the start of a row. Zeros if the row is too short.
pub fn leaf_of(row: &[u8]) -> Hash {
    row.first_chunk().copied().unwrap_or_default()
}

/// The root of the tree with these leaves.
pub(super) fn root_of(leaves: impl IntoIterator<Item = Hash>) -> Hash {
    let mut frontier = Frontier::default();
    for leaf in leaves {
        frontier.append(leaf);
    }
    frontier.root()
}
