use std::net::Ipv6Addr;
use std::time::Duration;

use kvs_system::time::ManualClock;
use uuid::Uuid;

use super::*;

/// Limits per minute, with a clock that the test advances.
fn limited(rate_limit: u32, failed_login_limit: u32) -> (RateLimiter, Arc<ManualClock>) {
    let rate_limit_window = kvs_config::Duration::minutes(1);
    let limits =
        Settings { rate_limit, failed_login_limit, rate_limit_window, ..Settings::default() };
    let clock = Arc::new(ManualClock::at(1_000_000));
    (RateLimiter::new(&limits, clock.clone()), clock)
}

fn address(last: u16) -> RateLimitKey {
    RateLimitKey::Address(Ipv6Addr::new(0x2001, 0xdb8, 0, last, 0, 0, 0, 0).into())
}

fn user(number: u128) -> RateLimitKey {
    RateLimitKey::User(UserId::new(Uuid::from_u128(number)))
}

#[test]
fn a_caller_gets_the_limit_at_once_and_the_rest_as_it_comes_back() {
    let (limiter, clock) = limited(60, 1);
    for left in (0..60).rev() {
        let standing = limiter.take(user(1), RequestKind::Read, 1).unwrap().unwrap();
        assert_eq!((standing.limit, standing.remaining), (60, left));
    }
    let refused = limiter.take(user(1), RequestKind::Read, 1).unwrap_err();
    assert_eq!(refused.retry_in, Duration::from_secs(1));
    clock.advance(Duration::from_millis(999));
    assert!(limiter.take(user(1), RequestKind::Read, 1).is_err());
    clock.advance(Duration::from_millis(1));
    assert!(limiter.take(user(1), RequestKind::Read, 1).is_ok());
    assert!(limiter.take(user(1), RequestKind::Read, 1).is_err());
    clock.advance(Duration::from_mins(1));
    assert!(limiter.take(user(1), RequestKind::Read, 60).is_ok());
}

#[test]
fn callers_and_kinds_are_counted_apart() {
    let (limiter, _clock) = limited(1, 2);
    for key in [user(1), user(2), address(1), address(2), address(3)] {
        for kind in [RequestKind::Read, RequestKind::Write] {
            assert!(limiter.take(key, kind, 1).is_ok(), "{key:?} {kind:?}");
            assert!(limiter.take(key, kind, 1).is_err(), "{key:?} {kind:?}");
        }
        assert_eq!(
            limiter.take(key, RequestKind::InvalidCredentials, 2).unwrap().unwrap().remaining,
            0
        );
        assert!(limiter.take(key, RequestKind::InvalidCredentials, 1).is_err());
    }
}

#[test]
fn a_check_takes_nothing() {
    let (limiter, _clock) = limited(2, 1);
    for _ in 0..9 {
        limiter.check(user(1), RequestKind::Write, 2).unwrap();
    }
    limiter.take(user(1), RequestKind::Write, 2).unwrap();
    limiter.check(user(1), RequestKind::Write, 1).unwrap_err();
}

#[test]
fn new_limits_hold_at_once_and_what_was_taken_stays_taken() {
    let (limiter, clock) = limited(10, 1);
    limiter.take(user(1), RequestKind::Read, 10).unwrap();
    let rate_limit_window = kvs_config::Duration::minutes(1);
    limiter.update(&Settings { rate_limit: 20, rate_limit_window, ..Settings::default() });
    // The caller used a full window of the old limit, which counts as a full window of the new one.
    limiter.take(user(1), RequestKind::Read, 1).unwrap_err();
    clock.advance(Duration::from_secs(3));
    assert_eq!(limiter.take(user(1), RequestKind::Read, 1).unwrap().unwrap().remaining, 0);
    assert_eq!(limiter.take(user(2), RequestKind::Read, 1).unwrap().unwrap().remaining, 19);
}

#[test]
fn the_table_is_bounded_and_keeps_callers_with_many_requests() {
    let (limiter, _clock) = limited(1_000_000, 1);
    for number in 0..4 * ROWS as u128 {
        limiter.take(user(number), RequestKind::Read, 1).unwrap();
        limiter.take(address(7), RequestKind::Read, 1).unwrap();
    }
    assert!(limiter.rows() <= ROWS, "{}", limiter.rows());
    let standing = limiter.take(address(7), RequestKind::Read, 1).unwrap().unwrap();
    assert_eq!(standing.remaining, 1_000_000 - 4 * 65_536 - 1);
}

#[test]
fn nothing_is_counted_while_rate_limiting_is_off() {
    let settings = Settings { rate_limiting_enabled: false, rate_limit: 1, ..Settings::default() };
    let limiter = RateLimiter::new(&settings, Arc::new(ManualClock::at(0)));
    for _ in 0..9 {
        assert_eq!(limiter.take(user(1), RequestKind::Read, 9), Ok(None));
        assert_eq!(limiter.check(user(1), RequestKind::InvalidCredentials, 9), Ok(()));
    }
    assert_eq!(limiter.rows(), 0);
}
