use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use kvs_core::UserId;
use proptest::prelude::*;

use super::*;

fn user(number: u128) -> Subject {
    Subject::User(UserId::new(uuid::Uuid::from_u128(number)))
}

fn take_all(pool: &Pool, user: Subject) -> Vec<Lease> {
    std::iter::from_fn(|| pool.try_take(user, 1)).collect()
}

fn queued(pool: &Pool, number: u128, amount: usize) -> BoxFuture<'_, Lease> {
    let mut request = pool.take(user(number), amount).boxed();
    assert!((&mut request).now_or_never().is_none());
    request
}

#[test]
fn each_greedy_user_leaves_room_for_the_next_and_the_largest_is_named() {
    let pool = Pool::new(64, 48);
    assert_eq!(pool.shortage(), None);
    let held = [1, 2, 3, 4].map(|number| take_all(&pool, user(number)));
    assert_eq!(held.each_ref().map(Vec::len), [48, 12, 3, 1]);
    assert_eq!(pool.shortage(), Some(Shortage { user: user(1), held: 48, capacity: 64 }));
    drop(held);
    assert_eq!(take_all(&pool, Subject::Socket).len(), 64);
}

#[test]
fn a_request_beyond_the_capacity_is_granted_alone_and_leaves_room() {
    let pool = Pool::new(4, 3);
    let _large = pool.try_take(user(1), 100).unwrap();
    assert!(pool.try_take(user(1), 1).is_none());
    assert!(pool.try_take(user(2), 1).is_some());
}

#[test]
fn users_take_turns_however_many_requests_one_has_queued() {
    let pool = Pool::new(1, 1);
    let first = pool.try_take(user(1), 1);
    let [second, _third, other] = [1, 1, 2].map(|number| queued(&pool, number, 1));
    drop(first);
    assert!(other.now_or_never().is_some());
    assert!(second.now_or_never().is_some());
}

#[test]
fn older_work_goes_before_the_other_requests_of_its_user_but_not_before_other_users() {
    let (pool, since) = (Pool::new(1, 1), monotonic());
    let first = pool.try_take(user(1), 1);
    let [_newer, other] = [1, 2].map(|number| queued(&pool, number, 1));
    let mut older =
        pool.take_since(user(1), 1, since.checked_sub(Duration::from_millis(1))).boxed();
    assert!((&mut older).now_or_never().is_none());
    drop(first);
    assert!(other.now_or_never().is_some());
    assert!(older.now_or_never().is_some());
}

#[test]
fn a_small_request_passes_a_large_one_unless_its_user_holds_more() {
    let pool = Pool::new(10, 10);
    let _held = pool.try_take(user(1), 7);
    let _own = queued(&pool, 1, 5);
    assert!(pool.take(user(1), 1).now_or_never().is_some());
    let _other = queued(&pool, 2, 5);
    assert!(pool.take(user(1), 1).now_or_never().is_none());
    assert!(pool.take(user(3), 1).now_or_never().is_some());
}

#[test]
fn only_the_largest_holder_is_in_the_way_and_not_of_its_own_equal_requests() {
    let pool = Pool::new(10, 10);
    let [large, small] =
        [(1, 8), (2, 2)].map(|(number, amount)| pool.try_take(user(number), amount).unwrap());
    let _equal = queued(&pool, 1, 8);
    assert!(!large.is_in_the_way() && !small.is_in_the_way());
    for (number, amount) in [(1, 4), (3, 10)] {
        let _waiting = queued(&pool, number, amount);
        assert!(large.is_in_the_way() && !small.is_in_the_way());
    }
}

proptest! {
    #[test]
    fn no_order_of_requests_and_cancellations_loses_or_exceeds_anything(
        steps in prop::collection::vec((0..3_u8, 0..3_u128, 1..12_usize), 0..60),
    ) {
        let pool = Pool::new(10, 7);
        let (mut held, mut waiting) = (Vec::new(), Vec::new());
        for (step, number, amount) in steps {
            match step {
                0 if !held.is_empty() => drop(held.remove(amount % held.len())),
                1 if !waiting.is_empty() && amount % 2 == 0 => drop(waiting.remove(amount % waiting.len())),
                _ => {
                    waiting.push(pool.take(user(number), amount).boxed());
                    waiting.retain_mut(|request| request.now_or_never().map(|lease| held.push(lease)).is_none());
                }
            }
            prop_assert!(pool.used() <= 10 && pool.held_by(user(number)) <= 7);
        }
        held.clear();
        for _ in 0..waiting.len() {
            waiting.retain_mut(|request| request.now_or_never().is_none());
        }
        let state = pool.lock();
        prop_assert!(waiting.is_empty() && state.used == 0 && state.users.is_empty() && state.queue.is_empty());
    }
}
