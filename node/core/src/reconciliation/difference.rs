//! Which node sends what for a record in which the two differ.

use std::collections::BTreeMap;

use super::batch::ListedRange;
use super::message::{Extra, RangeDiff};
use crate::clock::Timestamp;
use crate::digest::TreePosition;
use crate::fields::Field;
use crate::key::RecordId;

/// One position at which the nodes differ.
#[derive(Debug, Default)]
pub(super) struct Difference {
    /// Keys and timestamps that only this node has.
    mine: Vec<(Vec<u8>, Timestamp)>,
    /// Timestamps that only the other node has.
    theirs: Vec<Timestamp>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Transfer {
    /// Nothing is sent: this node's version is the later one, and may be in flight.
    InFlightFromHere,
    /// Nothing is sent: the other node's version may win, and be in flight.
    InFlightToHere,
    /// This node fetches a version that is in flight to other nodes, but may never arrive here.
    FetchInFlight,
    /// These records are pushed, and those of the other node fetched if `fetch`.
    Exchange { push: Vec<Vec<u8>>, fetch: bool },
}

impl Difference {
    /// Decides which versions to send. Those written after `settled_up_to` may be in flight.
    ///
    /// A version in flight is sent all the same if the other node has one up to `settled_up_to`. Between
    /// the two there may have been a third, such as a delete, which was replaced before this node
    /// could see it. The other node must not count as having it.
    ///
    /// `streamed` is whether this node relies on the log streams. If not, a version that may win against
    /// its own is fetched. What the other node lacks is left alone: only that
    /// node knows which logs it receives, and it fetches likewise.
    pub(super) fn transfer(self, settled_up_to: Timestamp, streamed: bool) -> Transfer {
        // Two records at one position cannot be told apart here. Of a record with fields, the earlier version may have
        // the last write of a field, and a version in flight may have writes that are not.
        let sends_all = self.mine.len() > 1
            || self.theirs.len() > 1
            || self.mine.iter().any(|(record, _)| has_fields(record));
        let mine = self.mine.iter().map(|(_, timestamp)| *timestamp).max();
        let theirs = self.theirs.iter().copied().max();
        let settled = |timestamp: Option<Timestamp>| {
            timestamp.is_some_and(|timestamp| timestamp <= settled_up_to)
        };
        if !sends_all && !settled(mine) && !settled(theirs) {
            return match (theirs >= mine, streamed) {
                (false, _) => Transfer::InFlightFromHere,
                (true, true) => Transfer::InFlightToHere,
                (true, false) => Transfer::FetchInFlight,
            };
        }
        let push = if sends_all || mine >= theirs { self.mine } else { Vec::new() };
        let fetch = theirs.is_some() && (sends_all || theirs >= mine);
        Transfer::Exchange { push: push.into_iter().map(|(record, _)| record).collect(), fetch }
    }
}

fn has_fields(record: &[u8]) -> bool {
    RecordId::decode(record).is_ok_and(|record| !Field::of(&record).is_empty())
}

/// The positions at which the nodes differ, as far as the other node has searched.
pub(super) fn differences(
    range: ListedRange,
    diff: &RangeDiff,
) -> BTreeMap<TreePosition, Difference> {
    let mut found = BTreeMap::<_, Difference>::new();
    for (at, row) in range.rows.into_iter().enumerate() {
        if diff.lacks(at, row.position) {
            let mine = (row.record, row.version.timestamp);
            found.entry(row.position).or_default().mine.push(mine);
        }
    }
    for extra in &diff.extra {
        found.entry(extra.position()).or_default().theirs.push(Extra::timestamp(*extra));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transfer(mine: &[u64], theirs: &[u64]) -> Transfer {
        transfer_where(true, mine, theirs)
    }

    fn transfer_where(streamed: bool, mine: &[u64], theirs: &[u64]) -> Transfer {
        let timestamp = |bits: &u64| Timestamp::from_bits(*bits);
        let mine = mine.iter().map(|bits| (vec![7], timestamp(bits))).collect();
        let difference = Difference { mine, theirs: theirs.iter().map(timestamp).collect() };
        difference.transfer(Timestamp::from_bits(10), streamed)
    }

    fn exchange(push: usize, fetch: bool) -> Transfer {
        Transfer::Exchange { push: vec![vec![7]; push], fetch }
    }

    #[test]
    fn the_later_version_is_sent_and_of_equal_timestamps_both() {
        assert_eq!(transfer(&[5], &[]), exchange(1, false));
        assert_eq!(transfer(&[], &[5]), exchange(0, true));
        assert_eq!(transfer(&[6], &[5]), exchange(1, false));
        assert_eq!(transfer(&[5], &[6]), exchange(0, true));
        assert_eq!(transfer(&[5], &[5]), exchange(1, true));
    }

    #[test]
    fn versions_in_flight_are_left_alone_unless_they_may_hide_an_older_one() {
        assert_eq!(transfer(&[10], &[]), exchange(1, false));
        assert_eq!(transfer(&[11], &[]), Transfer::InFlightFromHere);
        assert_eq!(transfer(&[], &[11]), Transfer::InFlightToHere);
        assert_eq!(transfer(&[12], &[11]), Transfer::InFlightFromHere);
        assert_eq!(transfer(&[11], &[11]), Transfer::InFlightToHere);
        assert_eq!(transfer(&[10], &[11]), exchange(0, true));
        assert_eq!(transfer(&[11], &[10]), exchange(1, false));
    }

    #[test]
    fn a_node_that_misses_a_log_also_fetches_newer_versions_in_flight() {
        let transfer = |mine: &[u64], theirs: &[u64]| transfer_where(false, mine, theirs);
        assert_eq!(transfer(&[], &[11]), Transfer::FetchInFlight);
        assert_eq!(transfer(&[11], &[12]), Transfer::FetchInFlight);
        assert_eq!(transfer(&[12], &[11]), Transfer::InFlightFromHere);
        assert_eq!(transfer(&[11], &[11]), Transfer::FetchInFlight);
        assert_eq!(transfer(&[11], &[]), Transfer::InFlightFromHere);
        assert_eq!(transfer(&[10], &[11]), exchange(0, true));
    }

    #[test]
    fn both_versions_of_a_record_with_fields_are_sent_also_in_flight() {
        let record = RecordId::meta(crate::key::Key::client("a").unwrap()).encode();
        for (mine, theirs) in [(5, 6), (6, 5), (11, 12), (12, 11)] {
            let mine = vec![(record.clone(), Timestamp::from_bits(mine))];
            let difference = Difference { mine, theirs: vec![Timestamp::from_bits(theirs)] };
            let both = Transfer::Exchange { push: vec![record.clone()], fetch: true };
            assert_eq!(difference.transfer(Timestamp::from_bits(10), true), both);
        }
    }

    #[test]
    fn two_records_at_one_position_are_all_sent() {
        assert_eq!(transfer(&[5, 3], &[4]), exchange(2, true));
        assert_eq!(transfer(&[5], &[11, 3]), exchange(1, true));
        assert_eq!(transfer(&[5, 3], &[]), exchange(2, false));
    }
}
