//! Single syncs: limits, corrupt trees, collisions, responses that do not match, and the cost of
//! a repair.

use std::collections::BTreeMap;

use super::store::{COLLIDING, Row, Store, Transcript, mix, rank, reconcile, spoiled};
use super::{AGREED, CLOCK};
use crate::digest::TreePosition;
use crate::reconciliation::message::{Explored, Extra};
use crate::reconciliation::{
    DigestResponse, FetchList, MAX_LISTED, MAX_SEARCHED, NextStep, Reconciler, resolve, respond,
};
use crate::{Rank, Timestamp};

fn plain(records: std::ops::Range<u64>) -> impl Iterator<Item = Row> {
    records.map(|record| Row::new(record, rank(1, record.into())))
}

fn agree(mine: &mut Store, theirs: &mut Store) -> Transcript {
    let transcript = reconcile(CLOCK, mine, theirs);
    assert_eq!(transcript.end, NextStep::InSync(AGREED));
    assert_eq!(mine.rows, theirs.rows);
    transcript
}

#[test]
fn long_lists_are_split_into_several_messages() {
    for (mine, theirs) in [(0..20_000, 9_000..28_000), (0..4_095, 20_000..28_190)] {
        let mut mine = Store::new(0, plain(mine));
        let mut theirs = Store::new(1, plain(theirs));
        let transcript = agree(&mut mine, &mut theirs);
        assert!(transcript.named <= MAX_LISTED + MAX_SEARCHED, "{}", transcript.named);
        assert!(transcript.requests < 25, "{}", transcript.requests);
    }
}

#[test]
fn less_than_half_of_4096_records_is_lopsided() {
    let end = |mine, theirs| {
        let (mut mine, mut theirs) =
            (Store::new(1, plain(0..mine)), Store::new(1, plain(0..theirs)));
        reconcile(CLOCK, &mut mine, &mut theirs).end
    };
    assert_eq!(end(0, 4_095), NextStep::InSync(AGREED));
    assert_eq!(end(0, 4_096), NextStep::Lopsided { mine: 0, theirs: 4_096 });
    assert_eq!(end(4_097, 2_048), NextStep::Lopsided { mine: 4_097, theirs: 2_048 });
    assert_eq!(end(4_096, 2_048), NextStep::InSync(AGREED));
}

#[test]
fn a_corrupt_tree_on_either_node_is_reported() {
    for wrong in [0, 1] {
        let mut stores = [0, 1].map(|_| Store::new(2, plain(0..1_000)));
        let strayed = Row::new(5, rank(9, 9)).leaf();
        stores[wrong].tree.add(strayed);
        let [mine, theirs] = &mut stores;
        let transcript = agree(mine, theirs);
        assert_eq!(transcript.suspects[1 - wrong], []);
        let [node] = transcript.suspects[wrong][..] else { panic!("{:?}", transcript.suspects) };
        let (start, end) = node.range();
        assert_eq!(node.level(), 2);
        assert!(start <= strayed.position && end.is_none_or(|end| strayed.position < end));
        assert_eq!((transcript.sent, transcript.requests), (vec![], 4));
    }
}

/// Two versions of one record whose item hashes begin with the same 3 bytes.
fn namesakes(record: u64) -> [Rank; 2] {
    let mut seen = BTreeMap::new();
    for uuid in 0.. {
        let rank = rank(1, uuid);
        if let Some(other) = seen.insert(Row::new(record, rank).leaf().hash.0[0] >> 40, rank) {
            return [other, rank];
        }
    }
    unreachable!("2^24 names are used up")
}

#[test]
fn items_with_equal_short_hashes_are_distinguished() {
    let mut mine = Store::new(1, plain(0..100));
    let mut theirs = mine.clone();
    let [ours, other] = namesakes(7);
    mine.write(7, ours);
    theirs.write(7, other);
    let transcript = agree(&mut mine, &mut theirs);
    assert_eq!((transcript.counts.differing, transcript.requests), (1, 4));
    assert_eq!(transcript.suspects, [[], []]);
}

#[test]
fn two_records_at_one_position_all_arrive() {
    let mut mine = Store::new(1, plain(0..50));
    let mut theirs = mine.clone();
    mine.write(COLLIDING | 7, rank(3, 1));
    mine.write(7, rank(4, 1));
    theirs.write(7, rank(2, 2));
    assert_eq!(agree(&mut mine, &mut theirs).counts.differing, 1);
    let ranks = |record| (mine.find(record), theirs.find(record));
    assert_eq!(ranks(7), (Some(rank(4, 1)), Some(rank(4, 1))));
    assert_eq!(ranks(COLLIDING | 7), (Some(rank(3, 1)), Some(rank(3, 1))));
}

#[test]
fn a_record_that_no_longer_exists_is_omitted() {
    let mut fetch = FetchList::default();
    fetch.push(TreePosition(u64::MAX));
    let rows: Vec<_> = plain(0..2).collect();
    for row in &rows {
        fetch.push(row.leaf().position);
    }
    let found = resolve(&fetch, &Store::new(0, rows)).unwrap();
    assert_eq!(found, [0u64, 1].map(|record| record.to_be_bytes().to_vec()));
}

#[test]
fn a_request_below_the_leaves_is_refused() {
    let deep = Store::new(2, plain(0..500));
    let (mut reconciler, _) = Reconciler::start(CLOCK, &deep);
    let other = respond(
        &Reconciler::start(CLOCK, &Store::new(2, plain(1..500))).1,
        &Store::new(2, plain(1..500)),
    );
    let round = reconciler.advance(other.unwrap().response, &deep).unwrap();
    let NextStep::Send(request) = round.next else { panic!("{round:?}") };
    let error = respond(&request, &Store::new(0, [])).unwrap_err();
    let message = "asked to compare the children of level 0 in a tree of depth 0";
    assert_eq!(error.to_string(), message);
}

#[test]
fn a_response_to_another_request_ends_the_reconciliation() {
    let (mine, theirs) = (Store::new(1, plain(0..50)), Store::new(1, plain(0..51)));
    let explored = |change: fn(&mut Explored)| {
        let spoil = |mut response| {
            if let DigestResponse::Explored(explored) = &mut response {
                change(explored);
            }
            response
        };
        spoiled(&mine, &theirs, spoil).to_string()
    };
    let unfit = |why| format!("the response does not match the request: {why}");
    assert_eq!(
        explored(|explored| explored.differing.push(1)),
        unfit("it has another number of parts")
    );
    let nowhere = |explored: &mut Explored| {
        for list in &mut explored.lists {
            list.cut = Some(0);
        }
    };
    assert_eq!(explored(nowhere), unfit("it makes no progress"));
    let beyond = |explored: &mut Explored| {
        for list in &mut explored.lists {
            list.cut = Some(u64::MAX);
        }
    };
    assert_eq!(explored(beyond), unfit("it exceeds the range"));
    let elsewhere = |explored: &mut Explored| {
        for list in &mut explored.lists {
            list.extra.push(Extra::new(TreePosition(0), Timestamp::MAX));
        }
    };
    assert_eq!(explored(elsewhere), unfit("it has records of another range"));
    let kind = spoiled(&mine, &theirs, |_| DigestResponse::Explored(Explored::default()));
    assert_eq!(kind.to_string(), unfit("it is of another kind"));
    let busy = spoiled(&mine, &theirs, |_| DigestResponse::Rebuilding);
    assert_eq!(busy.to_string(), "the peer is rebuilding its digest tree");
}

const KEYS: u64 = 1_000_000;

/// Repairs `differences` among a million keys. Each is newer on the peer: the most expensive kind,
/// since it is listed in both directions.
fn repair(equal: &Store, differences: u64) -> Transcript {
    let (mut mine, mut theirs) = (equal.clone(), equal.clone());
    for number in 0..differences {
        let record = number * (KEYS / differences);
        theirs.write(record, rank(2, mix(record).into()));
    }
    let transcript = reconcile(CLOCK, &mut mine, &mut theirs);
    assert_eq!(
        (&transcript.end, transcript.counts.differing),
        (&NextStep::InSync(AGREED), differences)
    );
    assert_eq!(mine.tree, theirs.tree);
    transcript
}

#[test]
fn the_bytes_of_a_repair_are_proportional_to_the_differences() {
    let rows = (0..KEYS).map(|record| Row::new(record, rank(1, record.into())));
    let equal = Store::new(5, rows);
    // The limits of 200 B, 1.5 kB, 70 kB and 14 MB leave room for what the node adds to a message.
    for (differences, limit) in [(0, 80), (1, 1_000), (100, 45_000), (100_000, 11_500_000)] {
        let transcript = repair(&equal, differences);
        let Transcript { bytes, named, .. } = transcript;
        assert!(bytes <= limit, "{differences} differences took {bytes} bytes");
        assert!(named <= 8_192);
    }
}
