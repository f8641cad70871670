//! The order of the newest change of each key of a copy. After a change of nodes or in a reload, older ones may follow.

use std::collections::HashMap;

use super::Items;
use crate::{Change, ChangeOp};

/// A copy remembers at least this many of the keys that lost their value last, and about twice as many at most.
pub(super) const REMEMBERED_DELETES: usize = 50_000;

/// The `order` of a version, and whether the change is its expiry, which follows its write. The timestamp
/// is for comparisons with reads, which have no order.
type Rank = (String, bool, u64);

#[derive(Debug, Default)]
pub(super) struct Orders(HashMap<String, Rank>);

impl Orders {
    /// Returns whether the change is newer than all earlier ones of its key.
    pub(super) fn raise(&mut self, name: &str, order: String, change: &Change) -> bool {
        let rank = (order, change.op == ChangeOp::Expire, change.timestamp);
        let is_new = self.0.get(name).is_none_or(|known| rank > *known);
        if is_new {
            self.0.insert(name.to_owned(), rank);
        }
        is_new
    }

    pub(super) fn timestamp(&self, name: &str) -> Option<u64> {
        self.0.get(name).map(|(.., timestamp)| *timestamp)
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.0.retain(|name, _| is_kept(name));
    }

    pub(super) fn forget(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// Forgets the oldest deletes if there are too many. The order of a key with a value stays.
    pub(super) fn prune(&mut self, items: &Items) {
        if self.0.len() <= items.len() + 2 * REMEMBERED_DELETES {
            return;
        }
        let mut deletes: Vec<_> = self.0.extract_if(|name, _| !items.contains_key(name)).collect();
        deletes.sort_unstable_by(|(_, a), (_, b)| b.cmp(a));
        self.0.extend(deletes.into_iter().take(REMEMBERED_DELETES));
    }
}
