use kvs_core::engine::Coverage;
use kvs_core::members::Handover;
use kvs_core::seen::Interval;
use proptest::prelude::*;

use super::*;
use crate::records::BadCursor;

const NODE: NodeId = NodeId::from_bytes([1; 16]);
const OTHER: NodeId = NodeId::from_bytes([2; 16]);

const fn at(bits: u64) -> Timestamp {
    Timestamp::from_bits(bits)
}

/// A member that has everything up to 5, and the write of [`NODE`] at `last`.
fn member(node: NodeId, last: u64) -> Present {
    let mut seen = Seen::default();
    seen.add(NODE, Interval::of(at(last)));
    seen.raise_complete_up_to(at(5));
    let log_epoch = NodeTag::of(node).0[0].into();
    let known = [NODE, OTHER].into();
    Present {
        node,
        coverage: Some(Coverage { seen: seen.into(), known, ..Coverage::default() }),
        accepted: None,
        position: LocalPosition { log_epoch, sequence: 2, expired: at(30) },
        purge_horizon: Timestamp::MIN,
    }
}

fn changed(mut present: Present, change: impl FnOnce(&mut Coverage)) -> Present {
    change(present.coverage.as_mut().unwrap());
    present
}

/// A reader that has everything of [`NODE`], whose last write is at 9.
fn reader() -> ChangesCursor {
    ChangesCursor::end(&member(NODE, 9))
}

#[test]
fn cursors_of_the_first_release_are_positions_on_their_own_node() {
    let position = reader().position;
    assert_eq!(ChangesCursor::from_text(&position.to_text()), Ok(position.into()));
    let moved = reader().resume(None, &member(OTHER, 8)).unwrap();
    for cursor in [reader(), moved] {
        assert_eq!(ChangesCursor::from_text(&cursor.to_text()), Ok(cursor.clone()));
        assert_eq!(LocalPosition::from_text(&cursor.to_text()), Err(BadCursor));
    }
}

#[test]
fn cursors_of_formats_2_and_3_go_on_where_they_did() {
    let (present, parts) = (member(NODE, 9), reader().parts());
    assert_eq!(parts.len(), 6);
    for (count, changes_nodes) in [(3, false), (4, true)] {
        let old: Vec<&[u8]> = parts[..count].iter().map(Vec::as_slice).collect();
        let cursor = ChangesCursor::from_parts(&old).unwrap();
        assert!(cursor.clone().resume(Some(present.position), &present).is_some());
        assert_eq!(cursor.resume(None, &member(OTHER, 9)).is_some(), changes_nodes);
    }
}

#[test]
fn a_reader_changes_nodes_only_within_its_cluster_and_before_a_purge() {
    let resumes = |present: Present| reader().resume(None, &present).is_some();
    let other = || member(OTHER, 8);
    assert!(resumes(Present { purge_horizon: at(5), ..other() }));
    assert!(!resumes(Present { purge_horizon: at(6), ..other() }));
    assert!(!resumes(changed(other(), |cluster| cluster.known = [OTHER].into())));
    assert!(!resumes(changed(other(), |cluster| cluster.forgotten = [NODE].into())));
    assert!(!resumes(member(NODE, 8)), "its own node has lost the position");
}

#[test]
fn a_reader_that_passed_expiries_on_a_node_without_a_value_gets_that_value_again() {
    let third = member(NodeId::from_bytes([3; 16]), 9);
    let skips = |cursor: ChangesCursor| {
        cursor.resume(None, &third).unwrap().seen().unwrap().covers(NodeTag::of(NODE), at(9))
    };
    let scanning = reader().resume(None, &member(OTHER, 8)).unwrap();
    assert!(!skips(scanning.still_scanning(&scanning)));
    assert!(skips(scanning));
}

#[test]
fn a_departure_proves_the_writes_since_the_handover_unless_earlier_ones_are_missing() {
    let proven = |departure, last_write| {
        let handover = Handover { up_to: at(3), last_write: Some(at(last_write)) };
        member(OTHER, 1).proven_by_record(NodeTag::of(NODE), at(departure), Some(handover))
    };
    assert_eq!(proven(5, 1), Some(Interval { after: at(3), up_to: at(5) }));
    assert_eq!(proven(5, 2), None, "the member that took the last write has lost it");
    assert_eq!(proven(6, 1), None, "earlier writes may still be on their way");
    let of_earlier_release = member(OTHER, 1).proven_by_record(NodeTag::of(NODE), at(5), None);
    assert_eq!(of_earlier_release, Some(Interval::of(at(5))));
}

#[test]
fn a_reader_that_is_ahead_goes_on_until_its_writes_have_arrived_or_are_lost() {
    let behind = || member(OTHER, 8);
    let moved = reader().resume(None, &behind()).unwrap();
    // Whether the reader may go on, and whether its node has all its writes.
    let check = |present: Present| {
        let mut received = (*moved.received).clone();
        (received.confirm(&present), received.is_confirmed())
    };
    let complete = || {
        changed(behind(), |cluster| Arc::make_mut(&mut cluster.seen).raise_complete_up_to(at(9)))
    };
    assert_eq!(check(behind()), (true, false));
    assert_eq!(check(member(OTHER, 9)), (true, true));
    assert_eq!(check(complete()), (false, false));
    assert_eq!(check(changed(complete(), |cluster| cluster.awaits_seen = true)), (true, false));
    assert!(!check(changed(behind(), |cluster| cluster.forgotten = [NODE].into())).0);
    assert!(!check(changed(behind(), |cluster| cluster.replaced = [NODE].into())).0);
}

#[test]
fn a_node_lacks_the_writes_of_a_reader_from_the_last_one_that_it_has_of_their_origin() {
    let time = |millis| Timestamp::at(UnixMillis(millis)).bits();
    // A later write is of another start, and so does not show that the earlier ones have arrived.
    for (last, expected) in [(7, Some([7, 9])), (9, None), (11, Some([0, 9]))] {
        let present = member(OTHER, time(last));
        let mut moved = ChangesCursor::end(&member(NODE, time(9))).resume(None, &present).unwrap();
        assert!(Arc::make_mut(&mut moved.received).confirm(&present));
        moved.catch_up(&present);
        assert_eq!(moved.lacking(), expected.map(|span| span.map(UnixMillis)), "{last}");
    }
}

#[test]
fn a_reader_that_leaves_in_the_middle_takes_along_what_it_was_sent() {
    let mut reader = ChangesCursor::beginning(&member(NODE, 8));
    let resumed = |reader: &ChangesCursor| {
        let present = Present { purge_horizon: at(5), ..member(OTHER, 7) };
        reader.clone().resume(None, &present).unwrap().seen().unwrap()
    };
    assert_eq!(resumed(&reader), Seen::default());
    reader.scan.as_mut().unwrap().next = at(4);
    assert_eq!(resumed(&reader).complete_up_to(), at(3));
    reader.scan.as_mut().unwrap().next = Timestamp::MAX;
    assert_eq!(Some(resumed(&reader)), member(NODE, 8).seen());
}

proptest! {
    #[test]
    fn a_cursor_with_any_further_parts_is_refused_or_reads_back(
        further in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..30), 0..6),
    ) {
        let start = reader().parts();
        let parts: Vec<&[u8]> = start[..4].iter().chain(&further).map(Vec::as_slice).collect();
        if let Some(cursor) = ChangesCursor::from_parts(&parts) {
            prop_assert_eq!(ChangesCursor::from_text(&cursor.to_text()), Ok(cursor));
        }
    }
}
