use std::collections::BTreeSet;

use proptest::prelude::*;

use self::store::{Row, Sent, Store, rank, reconcile, reconcile_while};
use super::*;
use crate::{Rank, Timestamp, UnixMillis};

mod cases;
mod store;

/// The clock of all syncs. Versions written later than two seconds before it are in flight.
const CLOCK: Timestamp = Timestamp::from_bits(10_000 << 16);
const AGREED: Timestamp = Timestamp::from_bits(8_000 << 16);

/// What the two nodes have of one record.
type Pair = (Option<Rank>, Option<Rank>);

/// Few timestamps and identities, so that ties are frequent; some timestamps are in flight.
fn version() -> impl Strategy<Value = Rank> {
    let timestamp = prop_oneof![
        6 => 1u64..4,
        1 => Just(AGREED.bits()),
        1 => Just(AGREED.bits() + 1),
        1 => Just(CLOCK.bits()),
    ];
    // The identity determines the node.
    (timestamp, 0u8..4).prop_map(|(timestamp, uuid)| Rank {
        origin_started: UnixMillis((uuid % 3).into()),
        ..rank(timestamp, uuid.into())
    })
}

fn pair() -> impl Strategy<Value = Pair> {
    prop_oneof![
        6 => version().prop_map(|both| (Some(both), Some(both))),
        1 => (version(), version()).prop_map(|(mine, theirs)| (Some(mine), Some(theirs))),
        1 => version().prop_map(|mine| (Some(mine), None)),
        1 => version().prop_map(|theirs| (None, Some(theirs))),
    ]
}

prop_compose! {
    /// Two stores of up to a few hundred records, with trees of any two depths.
    fn stores()(
        pairs in prop_oneof![
            prop::collection::vec(pair(), 0..20),
            prop::collection::vec(pair(), 0..400),
        ],
        depths in (0u32..4, 0u32..4),
    ) -> (Vec<Pair>, Store, Store) {
        let side = |pick: fn(&Pair) -> Option<Rank>| {
            (0..).zip(&pairs).filter_map(move |(record, pair)| Some(Row::new(record, pick(pair)?)))
        };
        let mine = Store::new(depths.0, side(|pair| pair.0));
        let theirs = Store::new(depths.1, side(|pair| pair.1));
        (pairs, mine, theirs)
    }
}

/// What both nodes must have of a record afterwards.
fn expected((mine, theirs): Pair) -> Pair {
    let winner = mine.max(theirs);
    let settled = |rank: Option<Rank>| rank.is_some_and(|rank| rank.timestamp <= AGREED);
    if settled(mine) || settled(theirs) { (winner, winner) } else { (mine, theirs) }
}

/// Whether a version had to be sent: it wins, or has the winner's timestamp.
fn deserved(sent: &Sent, (mine, theirs): Pair) -> bool {
    let (from, to) = if sent.pushed { (mine, theirs) } else { (theirs, mine) };
    from == Some(sent.rank) && from != to && to.is_none_or(|to| sent.rank.timestamp >= to.timestamp)
}

fn differing(pairs: &[Pair]) -> usize {
    pairs.iter().filter(|pair| pair.0 != pair.1 && expected(**pair) != **pair).count()
}

fn in_flight(pairs: &[Pair]) -> usize {
    pairs.iter().filter(|pair| pair.0 != pair.1 && expected(**pair) == **pair).count()
}

prop_compose! {
    /// Writes of a few records after the sync began, each on one node or both.
    fn later_writes()(
        writes in prop::collection::vec((0u64..400, 1u64..1_000, 1u8..4), 0..200),
    ) -> Vec<(u64, Rank, u8)> {
        let late = |after: u64| rank(CLOCK.bits() + after, after.into());
        writes.into_iter().map(|(record, after, sides)| (record, late(after), sides)).collect()
    }
}

proptest! {
    #[test]
    fn both_nodes_keep_what_they_synced_whatever_is_written_meanwhile(
        (pairs, mut mine, mut theirs) in stores(),
        mut writes in later_writes(),
    ) {
        let transcript = reconcile_while(CLOCK, &mut mine, &mut theirs, |mine, theirs| {
            for (record, rank, sides) in writes.split_off(writes.len().saturating_sub(20)) {
                let written = vec![(record, rank)];
                if sides & 1 != 0 {
                    mine.merge_all(written.clone());
                }
                if sides & 2 != 0 {
                    theirs.merge_all(written);
                }
            }
        });
        prop_assert_eq!(transcript.end, NextStep::InSync(AGREED));
        prop_assert_eq!(transcript.suspects, [vec![], vec![]]);
        for (record, pair) in (0..).zip(&pairs) {
            let had = [pair.0, pair.1].into_iter().flatten().filter(|rank| rank.timestamp <= AGREED);
            let agreed = had.max();
            let held = [mine.find(record), theirs.find(record)];
            // A version may only be missing if it was replaced before it could be seen, and then
            // the record is absent.
            let replaced = held.iter().flatten().any(|rank| rank.timestamp > AGREED);
            let known = |held: &Option<Rank>| held.is_none() && replaced || *held >= agreed;
            prop_assert!(held.iter().all(known), "{held:?} after {pair:?}");
        }
    }

    #[test]
    fn both_nodes_end_with_the_winner_of_every_record((pairs, mut mine, mut theirs) in stores()) {
        let transcript = reconcile(CLOCK, &mut mine, &mut theirs);
        prop_assert_eq!(transcript.end, NextStep::InSync(AGREED));
        for (record, pair) in (0..).zip(&pairs) {
            prop_assert_eq!((mine.find(record), theirs.find(record)), expected(*pair));
        }
        prop_assert_eq!(transcript.suspects, [vec![], vec![]]);
    }

    #[test]
    fn everything_is_fetched_unless_a_version_in_flight_may_win((pairs, mut mine, mut theirs) in stores()) {
        let time = |rank: Option<Rank>| rank.map(|rank| rank.timestamp);
        let may_win = |(mine, theirs): Pair| mine != theirs && time(theirs) >= time(mine);
        let transcript = reconcile(CLOCK, &mut mine, &mut theirs);
        prop_assert_eq!(transcript.fetched_everything, !pairs.into_iter().map(expected).any(may_win));
    }

    #[test]
    fn exactly_the_differences_are_found((pairs, mut mine, mut theirs) in stores()) {
        let transcript = reconcile(CLOCK, &mut mine, &mut theirs);
        prop_assert_eq!(transcript.counts.differing, differing(&pairs) as u64);
        prop_assert_eq!(transcript.counts.in_flight, in_flight(&pairs) as u64);
        let pushed = transcript.sent.iter().filter(|sent| sent.pushed).count();
        prop_assert_eq!(transcript.counts.pushed, pushed as u64);
        prop_assert_eq!(transcript.counts.fetched, (transcript.sent.len() - pushed) as u64);
    }

    #[test]
    fn no_version_is_sent_twice_and_no_loser_but_to_an_equal_timestamp(
        (pairs, mut mine, mut theirs) in stores()
    ) {
        let transcript = reconcile(CLOCK, &mut mine, &mut theirs);
        let once: BTreeSet<_> = transcript.sent.iter().map(|sent| (sent.pushed, sent.record)).collect();
        prop_assert_eq!(once.len(), transcript.sent.len());
        for sent in &transcript.sent {
            let pair = pairs[usize::try_from(sent.record).unwrap()];
            prop_assert!(deserved(sent, pair), "{sent:?} of {pair:?}");
        }
    }

    #[test]
    fn a_few_hundred_records_take_a_message_for_each_level(
        (_, mut mine, mut theirs) in stores()
    ) {
        let levels = mine.depth().min(theirs.depth());
        let transcript = reconcile(CLOCK, &mut mine, &mut theirs);
        // One more if two short hashes are equal: the range is listed again with whole hashes.
        prop_assert!(transcript.requests <= 3 + levels as usize, "{}", transcript.requests);
    }

    #[test]
    fn equal_sets_end_after_one_message((_, mut mine, _) in stores(), depth in 0u32..4) {
        let mut theirs = Store::new(depth, mine.rows.clone());
        let transcript = reconcile(CLOCK, &mut mine, &mut theirs);
        prop_assert_eq!((transcript.requests, transcript.end), (1, NextStep::InSync(AGREED)));
        prop_assert_eq!((transcript.counts, transcript.sent), (RepairCounts::default(), vec![]));
    }

    #[test]
    fn a_second_reconciliation_finds_only_what_is_in_flight(
        (pairs, mut mine, mut theirs) in stores()
    ) {
        let _ = reconcile(CLOCK, &mut mine, &mut theirs);
        let again = reconcile(CLOCK, &mut mine, &mut theirs);
        prop_assert_eq!(again.sent, vec![]);
        prop_assert_eq!(again.counts.in_flight, in_flight(&pairs) as u64);
        let later = Timestamp::at(UnixMillis(20_000));
        let _ = reconcile(later, &mut mine, &mut theirs);
        prop_assert_eq!(mine.rows, theirs.rows);
    }
}
