//! The ledger finds lost writes, and accepts every order in which a node may apply writes.

use std::time::Duration;

use kvs_system::time::monotonic;
use kvs_testing::ledger::{Allowance, Content, KeyState, Ledger};
use kvs_testing::seed::Seed;

const KEY: &str = "a";

fn ledger() -> Ledger {
    Ledger::new(Seed(1))
}

fn write(ledger: &Ledger, content: Content) {
    ledger.acknowledge(&ledger.begin(KEY, content));
}

fn losing(window: Duration) -> Allowance {
    Allowance { end: monotonic(), window }
}

/// The contents that pass the check, among no value and the writes 1 to 4.
fn allowed(ledger: &Ledger) -> Vec<Content> {
    let contents = [None, Some(1), Some(2), Some(3), Some(4)].into_iter();
    contents.filter(|found| ledger.check(KEY, *found).is_ok()).collect()
}

#[test]
fn the_last_acknowledged_write_or_delete_must_not_be_lost() {
    let ledger = ledger();
    assert_eq!(allowed(&ledger), [None]);
    for content in [Some(1), Some(2), None, Some(3)] {
        write(&ledger, content);
        assert_eq!(allowed(&ledger), [content]);
    }
}

#[test]
fn a_write_without_a_response_may_be_applied_at_any_time_and_a_refused_one_never() {
    let ledger = ledger();
    ledger.begin(KEY, Some(1));
    assert_eq!(allowed(&ledger), [None, Some(1)]);
    write(&ledger, Some(2));
    ledger.withdraw(&ledger.begin(KEY, Some(3)));
    assert_eq!(allowed(&ledger), [Some(1), Some(2)]);
}

#[test]
fn either_of_two_concurrent_writes_may_win() {
    let ledger = ledger();
    let tickets = [1, 2].map(|number| ledger.begin(KEY, Some(number)));
    for ticket in &tickets {
        ledger.acknowledge(ticket);
    }
    assert_eq!(allowed(&ledger), [Some(1), Some(2)]);
}

#[test]
fn a_write_in_order_replaces_even_those_without_a_response() {
    let ledger = ledger();
    ledger.begin(KEY, Some(1));
    assert!(!ledger.has_acknowledged(KEY));
    ledger.acknowledge_in_order(&ledger.begin(KEY, Some(2)));
    ledger.begin(KEY, Some(3));
    assert!(ledger.has_acknowledged(KEY));
    assert_eq!(allowed(&ledger), [Some(2), Some(3)]);
}

#[test]
fn a_value_that_was_found_once_must_not_disappear() {
    let ledger = ledger();
    write(&ledger, Some(1));
    ledger.reconcile(KEY, Some(1), losing(Duration::ZERO)).unwrap();
    assert_eq!(allowed(&ledger), [Some(1)]);
    ledger.reconcile(KEY, None, losing(Duration::MAX)).unwrap_err();
}

#[test]
fn writes_within_the_allowance_may_be_lost_and_are_counted() {
    let ledger = ledger();
    (1..=3).for_each(|number| write(&ledger, Some(number)));
    ledger.reconcile(KEY, Some(1), losing(Duration::ZERO)).unwrap_err();
    assert_eq!(ledger.reconcile(KEY, Some(1), losing(Duration::MAX)).unwrap().writes, 2);
}

#[test]
fn in_a_cluster_no_acknowledged_write_may_be_later_than_the_winner() {
    let ledger = ledger();
    ledger.acknowledge_at(&ledger.begin(KEY, Some(1)), 20);
    ledger.acknowledge_at(&ledger.begin(KEY, Some(2)), 10);
    assert_eq!(ledger.check_winner(KEY, KeyState::Value(1, 20)), Ok(()));
    for wrong in
        [KeyState::Value(2, 10), KeyState::Value(3, 30), KeyState::Deleted(30), KeyState::Absent]
    {
        ledger.check_winner(KEY, wrong).unwrap_err();
    }
}

#[test]
fn a_value_with_a_changed_byte_is_not_recognized() {
    let ledger = ledger();
    let (number, text) = ledger.compose();
    assert_eq!(ledger.number(text.as_bytes()), Ok(number));
    ledger.number(text.replace("noise", "noisy").as_bytes()).unwrap_err();
    ledger.number(ledger.text(number + 1).as_bytes()).unwrap_err();
}
