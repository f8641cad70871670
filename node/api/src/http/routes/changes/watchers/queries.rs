//! Wakes blocking queries when something changes that they read.

use std::sync::Arc;

use kvs_core::Key;
use kvs_core::consul::PrefixMap;
use kvs_runtime::node::Node;
use kvs_storage::records::{Operation, SharedChange};
use tokio::sync::watch;

use super::{Watchers, row_of, rows_below};

#[derive(Default)]
pub(super) struct Queries {
    /// By what the rows begin with that a query reads.
    groups: PrefixMap<Group>,
    /// The number of the last change of all.
    last_change: u64,
}

/// The queries that read the same rows.
struct Group {
    /// The number of their last change.
    change: watch::Sender<u64>,
    count: usize,
}

impl Queries {
    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Whether the value or the metadata of a key can change an answer. `row` is that of its value.
    pub(super) fn depend_on(&self, key: &Key, row: &[u8]) -> bool {
        !self.is_empty()
            && (self.groups.of(row).next().is_some()
                || self.groups.below(&rows_below(key)).next().is_some())
    }

    /// Wakes the queries that read what was committed. They wait for expiries by themselves.
    pub(super) fn wake<'a>(&mut self, changes: impl Iterator<Item = &'a SharedChange>) {
        if self.is_empty() {
            return;
        }
        self.last_change += 1;
        for SharedChange { change, .. } in changes.filter(|shared| shared.is_commit) {
            if change.operation != Operation::Conflict {
                self.groups.of(&row_of(&change.key)).for_each(|group| self.note(group));
            }
            if change.operation == Operation::Metadata {
                // Others may be allowed to read what is below.
                self.groups.below(&rows_below(&change.key)).for_each(|group| self.note(group));
            }
        }
    }

    pub(super) fn wake_all(&mut self) {
        self.last_change += 1;
        self.groups.values().for_each(|group| self.note(group));
    }

    /// Wakes a group, once for all that was read together.
    fn note(&self, group: &Group) {
        let last = self.last_change;
        group.change.send_if_modified(|number| std::mem::replace(number, last) != last);
    }
}

impl Watchers {
    /// Watches the values whose rows begin with `rows`.
    pub(crate) fn watch_rows(self: &Arc<Self>, node: &Arc<Node>, rows: Vec<u8>) -> RowWatch {
        let mut state = self.lock_with_reader(node);
        let Queries { groups, last_change } = &mut state.queries;
        let group = groups.get_or_insert_with(rows.clone(), || {
            // The rows may have changed while nobody watched them.
            *last_change += 1;
            Group { change: watch::Sender::new(*last_change), count: 0 }
        });
        group.count += 1;
        let change = group.change.subscribe();
        drop(state);
        RowWatch { watchers: self.clone(), rows, change }
    }
}

/// The changes of some rows.
pub(crate) struct RowWatch {
    watchers: Arc<Watchers>,
    rows: Vec<u8>,
    change: watch::Receiver<u64>,
}

impl RowWatch {
    /// Waits until everything is announced that was committed before. Otherwise a client could miss its own write.
    pub(crate) async fn catch_up(&self, node: &Node) {
        let last = *node.database().writer().committed().borrow();
        self.watchers.until_announced(node, last).await;
    }

    /// A number that is the same for all who watch these rows, until they change. That ends the next [`Self::changed`].
    pub(crate) fn last_change(&mut self) -> u64 {
        *self.change.borrow_and_update()
    }

    pub(crate) async fn changed(&mut self) {
        if self.change.changed().await.is_err() {
            // Its sender exists as long as this.
            std::future::pending::<()>().await;
        }
    }
}

impl Drop for RowWatch {
    fn drop(&mut self) {
        let mut state = self.watchers.lock();
        let Some(group) = state.queries.groups.get_mut(&self.rows) else { return };
        group.count -= 1;
        if group.count == 0 {
            state.queries.groups.remove(&self.rows);
        }
    }
}
