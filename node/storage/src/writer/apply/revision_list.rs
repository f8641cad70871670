//! Which older versions a record keeps, decided by the list in its row alone, so that a write reads none of them.
//!
//! Writes that repeat a value must not push the values before it out of the history. So a run of equal values counts once.
//! Its last version stays, and so does its first, which shows until when the value before the run has lasted.
//!
//! A version whose value the next one repeated is listed twice. That needs no new format: to earlier releases, it is a
//! list like any other.

use std::time::Duration;

use kvs_core::codec::{self, RevisionId};
use kvs_core::{Timestamp, UnixMillis};

/// Of the latest versions, at most this many stay although they are within a run. The list has limited room.
const MAX_RECENT_REPEATS: usize = 32;

/// Which older versions of a value are kept in its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevisionLimits {
    /// So many of the latest versions are kept, and so many different values. 0 disables the history.
    pub count: usize,
    /// Those that were replaced longer ago are hidden, and deleted by the next write to their key.
    pub max_age: Option<Duration>,
}

/// A version in the list.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) id: RevisionId,
    /// Whether the next version has the same value.
    pub(super) is_repeated: bool,
}

impl Entry {
    fn at(list: &[RevisionId], at: usize) -> Option<Self> {
        let id = *list.get(at)?;
        Some(Self { id, is_repeated: list.get(at + 1) == Some(&id) })
    }

    fn slots(self) -> usize {
        1 + usize::from(self.is_repeated)
    }

    pub(super) fn insert_into(self, list: &mut Vec<RevisionId>) {
        let at = newer(list, self.id).len();
        for _ in 0..self.slots() {
            list.insert(at, self.id);
        }
    }
}

/// The part of a list that is later than `id`.
pub(super) fn newer(list: &[RevisionId], id: RevisionId) -> &[RevisionId] {
    let end = list.partition_point(|kept| (kept.timestamp, kept.uuid) > (id.timestamp, id.uuid));
    list.split_at(end).0
}

/// Whether all of these versions have the value of the one after them.
pub(super) fn is_one_run(list: &[RevisionId]) -> bool {
    list.chunk_by(PartialEq::eq).all(|entry| entry.len() > 1)
}

impl RevisionLimits {
    /// Removes the versions beyond the limits from the list of a version with the timestamp `current`.
    pub(super) fn trim(
        &self,
        list: &mut Vec<RevisionId>,
        current: Timestamp,
        now: UnixMillis,
        mut removed: impl FnMut(RevisionId),
    ) {
        let oldest = self.max_age.map_or(Timestamp::MIN, |age| Timestamp::at(now.before(age)));
        let (mut at, mut versions, mut values, mut replaced_at) = (0, 0, 0, current);
        while let Some(entry) = Entry::at(list, at) {
            let end = at + entry.slots();
            let is_within_run =
                entry.is_repeated && Entry::at(list, end).is_some_and(|older| older.is_repeated);
            let is_wanted = values < self.count
                && (!is_within_run || versions < self.count.min(MAX_RECENT_REPEATS));
            if is_wanted && replaced_at >= oldest && end <= codec::MAX_REVISIONS {
                at = end;
            } else {
                list.drain(at..end);
                removed(entry.id);
            }
            versions += 1;
            values += usize::from(!entry.is_repeated);
            replaced_at = entry.id.timestamp;
        }
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::VersionId;
    use proptest::prelude::*;

    use super::*;

    /// The positions of the older versions that are kept after writes of these values.
    fn kept(count: usize, values: &[u8]) -> Vec<u64> {
        let (limits, mut list) = (RevisionLimits { count, max_age: None }, Vec::new());
        for (at, pair) in (0..).zip(values.windows(2)) {
            let (timestamp, uuid) = (Timestamp::from_bits(at), VersionId::from_bytes([0; 16]));
            Entry { id: RevisionId { timestamp, uuid }, is_repeated: pair[0] == pair[1] }
                .insert_into(&mut list);
            limits.trim(&mut list, timestamp.next(), UnixMillis(0), drop);
            assert!(list.len() <= codec::MAX_REVISIONS);
        }
        list.dedup();
        list.iter().map(|id| id.timestamp.bits()).collect()
    }

    #[test]
    fn a_long_run_keeps_the_value_before_it_with_any_limit() {
        let values = [&[0][..], &[1; 400]].concat();
        assert_eq!(kept(3, &values), [399, 398, 397, 1, 0]);
        for count in [1, 255] {
            assert!(kept(count, &values).ends_with(&[1, 0]), "{count}");
        }
        assert!(kept(0, &values).is_empty());
    }

    proptest! {
        #[test]
        fn the_latest_versions_and_the_ends_of_the_latest_runs_are_kept(
            values in prop::collection::vec(0..2_u8, 2..60),
            count in 1..5_usize,
        ) {
            let kept = kept(count, &values);
            let pairs = || (0..).zip(values.windows(2)).collect::<Vec<(u64, _)>>().into_iter().rev();
            for (at, _) in pairs().take(count) {
                prop_assert!(kept.contains(&at));
            }
            let current = values.len() as u64 - 1;
            for (at, _) in pairs().filter(|(_, pair)| pair[0] != pair[1]).take(count) {
                prop_assert!(kept.contains(&at) && (at + 1 == current || kept.contains(&(at + 1))));
            }
            prop_assert!(kept.len() <= 3 * count);
        }
    }
}
