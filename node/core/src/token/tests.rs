use std::time::Duration;

use proptest::prelude::*;
use uuid::Uuid;

use super::*;
use crate::clock::UnixMillis;
use crate::id::{TokenId, UserId};
use crate::scope::ScopeSet;

const DRIFT: Duration = Duration::from_mins(1);

fn claims() -> Claims {
    Claims {
        iss: "kvs".to_owned(),
        aud: "cluster".to_owned(),
        sub: UserId::new(Uuid::from_u128(1)),
        scopes: ScopeSet::parse(["read:home", "write"]).unwrap(),
        iat: UnixSeconds(1000),
        exp: UnixSeconds(4600),
        jti: TokenId::new(Uuid::from_u128(2)),
        groups: None,
        via: Vec::new(),
    }
}

fn at(millis: u64) -> Expected<'static> {
    Expected { issuer: "kvs", audience: "cluster", now: UnixMillis(millis), drift: DRIFT }
}

#[test]
fn claims_hold_from_their_start_to_the_last_millisecond() {
    let check = |millis| claims().check(&at(millis));
    assert_eq!(check(4_599_999), Ok(()));
    assert_eq!(check(4_600_000), Err(TokenError::Expired(UnixSeconds(4600))));
    assert_eq!(check(1_000_000 - 60_000), Ok(()));
    assert_eq!(check(1_000_000 - 60_001), Err(TokenError::NotYetValid(UnixSeconds(1000))));
}

#[test]
fn another_issuer_or_audience_is_named() {
    let wrong = Claims { iss: "KVS".to_owned(), ..claims() };
    assert_eq!(wrong.check(&at(2_000_000)), Err(TokenError::Issuer("KVS".to_owned())));
    let wrong = Claims { aud: "other".to_owned(), ..claims() };
    let (found, expected) = ("other".to_owned(), "cluster".to_owned());
    assert_eq!(wrong.check(&at(2_000_000)), Err(TokenError::Audience { found, expected }));
}

#[test]
fn lifetimes_hold_to_the_second() {
    let hours = |hours: u64| Duration::from_secs(3600 * hours);
    let lifetimes = Lifetimes { default: hours(1), max: hours(720) };
    assert_eq!(lifetimes.choose(None), Ok(hours(1)));
    assert_eq!(lifetimes.choose(Some(hours(720))), Ok(hours(720)));
    assert_eq!(lifetimes.choose(Some(MIN_LIFETIME)), Ok(MIN_LIFETIME));
    let (requested, max) = (hours(720) + Duration::from_millis(1), hours(720));
    assert_eq!(lifetimes.choose(Some(requested)), Err(TtlError::TooLong { requested, max }));
    let short = Duration::from_millis(999);
    assert_eq!(lifetimes.choose(Some(short)), Err(TtlError::TooShort(short)));
    let inverted = Lifetimes { default: hours(2), max: hours(1) };
    assert_eq!(inverted.choose(None), Ok(hours(1)));
    let (made, ends) = Lifetimes::period(UnixMillis(1_999), hours(1));
    assert_eq!((made, ends), (UnixSeconds(1), UnixSeconds(3601)));
}

proptest! {
    #[test]
    fn a_period_holds_exactly_between_its_ends(start in 0u64..50, length in 0u64..50, now in 0u64..150_000) {
        let period = Period { start: Some(UnixSeconds(start)), end: UnixSeconds(start + length) };
        let within = now < (start + length) * 1000 && now + 10_000 >= start * 1000;
        prop_assert_eq!(period.check(UnixMillis(now), Duration::from_secs(10)).is_ok(), within);
    }
}
