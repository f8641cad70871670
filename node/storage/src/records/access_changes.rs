//! When metadata or accounts last changed, so that a subscriber learns of a change that happened while it was disconnected.
//!
//! This does not tell which keys a change concerns. A subscriber reconnects rarely, and a needless reload does no harm.

use std::sync::{Mutex, MutexGuard, PoisonError};

use kvs_core::id::NodeTag;
use kvs_core::record_kind::RecordKind;
use kvs_core::{Head, Kind, Prefix};

use super::ChangesCursor;
use super::roll_calls::Writes;
use crate::store::{Column, Read, StoreError, rows};
use crate::writer::{CommitObserver, Outcome};

const ACCOUNT_FOLDERS: [&str; 3] = ["_system/users", "_system/groups", "_system/memberships"];

/// The last such write of each node.
#[derive(Debug, Default)]
pub struct AccessChanges(Mutex<Writes>);

impl AccessChanges {
    pub fn load(store: &dyn Read) -> Result<Self, StoreError> {
        let (changes, accounts) = (Self::default(), ACCOUNT_FOLDERS.map(rows::system_range));
        for range in accounts.into_iter().chain([Ok(Prefix::Root.range(Kind::Meta))]) {
            let (start, end) = range?;
            let mut cursor = store.scan(Column::Data, &start, &end);
            while let Some((row_key, value)) = cursor.next()? {
                // Damage is reported to the requests that depend on the row.
                if let Ok(head) = super::head_of(row_key, value) {
                    changes.note(&head);
                }
            }
        }
        Ok(changes)
    }

    /// Whether there may be a change that the node of this cursor did not have yet.
    pub fn are_after(&self, cursor: &ChangesCursor) -> bool {
        let seen = cursor.seen();
        self.last().iter().any(|(node, timestamp)| match &seen {
            Some(seen) => !seen.covers(NodeTag::of(*node), *timestamp),
            // Without a cluster, one clock has dated both. A cursor lies at the end of its millisecond.
            None => timestamp.millis().0 + 1 >= cursor.position.expired.millis().0,
        })
    }

    fn note(&self, head: &Head) {
        let mut last = self.last();
        for (node, timestamp) in head.writes() {
            last.entry(node).and_modify(|last| *last = timestamp.max(*last)).or_insert(timestamp);
        }
    }

    fn last(&self) -> MutexGuard<'_, Writes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CommitObserver for AccessChanges {
    fn committed(&self, outcome: &Outcome) {
        let system = outcome.system.iter();
        let accounts = system.filter(|(key, _)| RecordKind::of_key(key) == RecordKind::Account);
        accounts.chain(&outcome.metadata).for_each(|(_, version)| self.note(&version.head()));
    }
}
