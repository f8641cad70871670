//! The newest change that a watch has returned for each key. After a change of nodes, older ones may follow.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};

use crate::{Change, ChangeOp};

/// A watch remembers at least this many of the keys that changed last, and at most twice as many. Each takes about 120 bytes.
const REMEMBERED: usize = 50_000;

/// The `order` of a version, and whether the change is its expiry, which follows its write.
type Rank = (Box<str>, bool);

/// How a change compares with those that were returned for its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Novelty {
    New,
    /// It is new since the last reset, but a newer one was returned before that.
    Older,
    /// It or a newer one was returned since the last reset.
    Known,
}

#[derive(Default)]
pub(super) struct Shown {
    hasher: RandomState,
    since_reset: Ranks,
    before_reset: Ranks,
}

impl Shown {
    /// Remembers a change.
    pub(super) fn insert(&mut self, change: &Change, order: &str) -> Novelty {
        // Metadata has versions of its own.
        let record = self.hasher.hash_one((&change.key, change.op == ChangeOp::Metadata));
        let rank: Rank = (order.into(), change.op == ChangeOp::Expire);
        let is_older = self.before_reset.get(record).is_some_and(|known| rank < *known);
        match (self.since_reset.raise(record, rank), is_older) {
            (true, false) => Novelty::New,
            (true, true) => Novelty::Older,
            (false, _) => Novelty::Known,
        }
    }

    /// The reader starts anew, and needs all that follows.
    pub(super) fn reset(&mut self) {
        let Ranks { recent, earlier } = std::mem::take(&mut self.since_reset);
        for (record, rank) in earlier.into_iter().chain(recent) {
            self.before_reset.raise(record, rank);
        }
    }
}

/// Ranks by the hash of their record, since keys can be long.
#[derive(Default)]
struct Ranks {
    recent: HashMap<u64, Rank>,
    earlier: HashMap<u64, Rank>,
}

impl Ranks {
    fn get(&self, record: u64) -> Option<&Rank> {
        self.recent.get(&record).or_else(|| self.earlier.get(&record))
    }

    /// Returns whether the rank is greater than the known one.
    fn raise(&mut self, record: u64, rank: Rank) -> bool {
        if self.get(record).is_some_and(|known| rank <= *known) {
            return false;
        }
        if self.recent.len() >= REMEMBERED {
            self.earlier = std::mem::take(&mut self.recent);
        }
        self.recent.insert(record, rank);
        true
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::Novelty::{Known, New, Older};
    use super::*;

    fn insert(shown: &mut Shown, op: ChangeOp, key: &str, order: &str) -> Novelty {
        let (key, id, cursor) = (key.to_owned(), Uuid::nil(), String::new());
        let change = Change {
            op,
            key,
            uuid: id,
            timestamp: 0,
            origin: id,
            expires: None,
            cursor,
            order: None,
            value: None,
        };
        shown.insert(&change, order)
    }

    #[test]
    fn a_value_is_not_written_again_after_its_expiry() {
        let mut shown = Shown::default();
        let ops = [ChangeOp::Put, ChangeOp::Put, ChangeOp::Expire, ChangeOp::Put];
        assert_eq!(ops.map(|op| insert(&mut shown, op, "a", "1")), [New, Known, New, Known]);
    }

    #[test]
    fn changes_are_known_to_be_older_after_any_number_of_resets() {
        let mut shown = Shown::default();
        insert(&mut shown, ChangeOp::Put, "a", "3");
        shown.reset();
        assert_eq!(insert(&mut shown, ChangeOp::Put, "a", "1"), Older);
        shown.reset();
        let found = ["2", "1", "3"].map(|order| insert(&mut shown, ChangeOp::Put, "a", order));
        assert_eq!(found, [Older, Known, New]);
    }

    #[test]
    fn only_the_keys_that_changed_first_are_forgotten() {
        let mut shown = Shown::default();
        for key in 0..=2 * REMEMBERED {
            assert_eq!(insert(&mut shown, ChangeOp::Put, &key.to_string(), "2"), New);
        }
        assert_eq!(insert(&mut shown, ChangeOp::Put, &REMEMBERED.to_string(), "1"), Known);
        assert_eq!(insert(&mut shown, ChangeOp::Put, "0", "1"), New);
    }
}
