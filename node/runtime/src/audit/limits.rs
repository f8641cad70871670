//! Limits the entries that clients can cause. Otherwise anyone could fill the disk with failures.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::{IpAddr, Ipv6Addr};

use kvs_core::audit::{Event, Subject};
use kvs_core::{TokenId, UnixMillis, UserId};
use kvs_storage::audit_log::AuditEvent;

const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;

/// Addresses that are counted separately in a second. All further ones share one entry: an attacker can have any number
/// of them (one IPv6 /48 has 65,536 networks), and could cause half a gigabyte a day.
const MAX_ADDRESSES: usize = 32;
/// Entries for denied requests of one caller in a minute. People who try what they may do cause fewer. A program that
/// never stops causes about 15 MB a day.
const MAX_DENIALS_OF_CALLER: u32 = 60;
/// Entries for denied requests of all callers in a second, however many accounts someone has.
const MAX_DENIALS: u32 = 32;

/// Failed logins by address, since they were last recorded.
#[derive(Debug, Default)]
pub(super) struct LoginFailures(BTreeMap<[u8; 16], u32>);

impl LoginFailures {
    pub(super) fn add(&mut self, address: IpAddr) {
        let own = match address {
            IpAddr::V4(address) => address.to_ipv6_mapped().octets(),
            IpAddr::V6(address) => address.octets(),
        };
        let is_full = self.0.len() >= MAX_ADDRESSES && !self.0.contains_key(&own);
        let address = if is_full { Ipv6Addr::UNSPECIFIED.octets() } else { own };
        let count = self.0.entry(address).or_default();
        *count = count.saturating_add(1);
    }

    /// Returns an event for each address, and starts to count anew.
    pub(super) fn take(&mut self) -> Vec<AuditEvent> {
        let event = |(address, count)| {
            AuditEvent::refused(Event::LoginFailures(count), Subject::Address(address), None)
        };
        std::mem::take(&mut self.0).into_iter().map(event).collect()
    }
}

/// Decides which denied requests get an entry of their own.
#[derive(Debug, Default)]
pub(super) struct DenialLimit {
    minute: u64,
    by_caller: HashMap<Subject, u32>,
    second: u64,
    total: u32,
}

impl DenialLimit {
    pub(super) fn allows(&mut self, caller: Subject, now: UnixMillis) -> bool {
        if now.0 / SECOND != self.second {
            self.second = now.0 / SECOND;
            self.total = 0;
        }
        if now.0 / MINUTE != self.minute {
            self.minute = now.0 / MINUTE;
            self.by_caller.clear();
        }
        let count = self.by_caller.entry(caller).or_default();
        if *count >= MAX_DENIALS_OF_CALLER || self.total >= MAX_DENIALS {
            return false;
        }
        *count += 1;
        self.total += 1;
        true
    }
}

/// The tokens that were used in one minute. Tokens of external issuers have no id of their own, so their users are part
/// of the key.
#[derive(Debug, Default)]
pub(super) struct TokenUses {
    minute: u64,
    tokens: HashSet<(TokenId, UserId)>,
}

impl TokenUses {
    /// Whether this is the first use by this user in the current minute.
    pub(super) fn is_first(&mut self, token: TokenId, user: UserId, now: UnixMillis) -> bool {
        if now.0 / MINUTE != self.minute {
            self.minute = now.0 / MINUTE;
            self.tokens.clear();
        }
        self.tokens.insert((token, user))
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::audit::Outcome;
    use uuid::Uuid;

    use super::*;

    fn counts(failures: &mut LoginFailures) -> Vec<u32> {
        let count = |event: AuditEvent| match event.event {
            Event::LoginFailures(count) => count,
            other => panic!("{other:?}"),
        };
        failures.take().into_iter().map(count).collect()
    }

    #[test]
    fn failures_of_one_address_are_one_entry() {
        let mut failures = LoginFailures::default();
        for address in ["10.0.0.1", "::ffff:10.0.0.1", "10.0.0.2"] {
            failures.add(address.parse().unwrap());
        }
        let events = failures.take();
        let mapped = "::ffff:10.0.0.1".parse::<Ipv6Addr>().unwrap().octets();
        assert_eq!(events.len(), 2);
        assert_eq!(events[0].subject, Subject::Address(mapped));
        assert_eq!(events[0].event, Event::LoginFailures(2));
        assert_eq!(events[0].outcome, Outcome::Refused);
        assert!(failures.take().is_empty());
    }

    #[test]
    fn addresses_above_the_limit_share_one_entry() {
        let mut failures = LoginFailures::default();
        let address = |at: u32| IpAddr::V4(at.to_be_bytes().into());
        for at in 1..=u32::try_from(MAX_ADDRESSES).unwrap() {
            failures.add(address(at));
        }
        assert_eq!(counts(&mut failures).len(), MAX_ADDRESSES);
        for at in 1..=u32::try_from(MAX_ADDRESSES).unwrap() + 5 {
            failures.add(address(at));
        }
        failures.add(address(1));
        let counts = counts(&mut failures);
        assert_eq!(counts.len(), MAX_ADDRESSES + 1);
        assert_eq!(counts.iter().sum::<u32>(), u32::try_from(MAX_ADDRESSES).unwrap() + 6);
        assert_eq!(counts[0], 5, "the others");
    }

    fn user(number: u32) -> Subject {
        Subject::User(UserId::new(Uuid::from_u128(number.into())))
    }

    #[test]
    fn denials_of_one_caller_are_limited_by_the_minute() {
        let mut denials = DenialLimit::default();
        for minute in [1, 2, 9] {
            for count in 0..=MAX_DENIALS_OF_CALLER {
                for caller in [Subject::Socket, Subject::Node] {
                    // Few in each second, and all in the same minute.
                    let at = UnixMillis((minute * 60 + u64::from(count / 2)) * SECOND);
                    let allowed = denials.allows(caller, at);
                    assert_eq!(allowed, count < MAX_DENIALS_OF_CALLER, "{minute} {count}");
                }
            }
        }
    }

    #[test]
    fn denials_of_all_callers_are_limited_by_the_second() {
        let mut denials = DenialLimit::default();
        for second in [1, 2, 70] {
            let at = UnixMillis(second * SECOND + 999);
            for number in 0..=MAX_DENIALS {
                assert_eq!(denials.allows(user(number), at), number < MAX_DENIALS, "{number}");
            }
        }
    }

    #[test]
    fn each_token_is_recorded_once_a_minute() {
        let mut uses = TokenUses::default();
        let [a, b] = [1, 2].map(|number| TokenId::new(Uuid::from_u128(number)));
        let [ann, ben] = [1, 2].map(|number| UserId::new(Uuid::from_u128(number)));
        assert!(uses.is_first(b, ann, UnixMillis(0)) && uses.is_first(b, ben, UnixMillis(0)));
        let mut is_first = |token, at| uses.is_first(token, ann, UnixMillis(at));
        assert!(is_first(a, MINUTE) && is_first(b, MINUTE));
        assert!(!is_first(a, 2 * MINUTE - 1) && !is_first(b, MINUTE));
        assert!(is_first(a, 2 * MINUTE) && !is_first(a, 2 * MINUTE));
        assert!(is_first(a, 9 * MINUTE) && is_first(b, 9 * MINUTE));
    }
}
