//! Inputs to a single node.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;

use crate::failure_detector::{
    BootId, Config, Effect, Event, FailureDetector, Incarnation, Input, Liveness, NodeInfo,
};
use crate::{NodeId, UnixMillis};

pub(super) const NOW: Duration = Duration::from_secs(1);

pub(super) fn address(number: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, number], 9080))
}

pub(super) fn info(number: u8) -> NodeInfo {
    NodeInfo {
        node: NodeId::from_bytes([number; 16]),
        name: format!("node-{number}"),
        boot: BootId(u64::from(number)),
        incarnation: Incarnation::of_start(3),
        gossip: address(number),
        peer: address(number),
        client: SocketAddr::from(([10, 0, 0, number], 8080)),
        first_started: UnixMillis(1),
        zone: Some("a".into()),
        site: None,
        protocol: 1,
        release: "0.1.0".into(),
    }
}

pub(super) fn node(seeds: usize) -> FailureDetector {
    FailureDetector::new(info(1), Config { gossip_interval: NOW, seeds }, 7)
}

pub(super) fn pulls(effects: &[Effect]) -> Vec<SocketAddr> {
    let pulls = effects.iter().filter_map(|effect| match effect {
        Effect::Pull { from } => Some(*from),
        _ => None,
    });
    pulls.collect()
}

fn events(effects: Vec<Effect>) -> Vec<Event> {
    let events = effects.into_iter().filter_map(|effect| match effect {
        Effect::Notify(event) => Some(event),
        _ => None,
    });
    events.collect()
}

#[test]
fn every_seed_node_is_resolved_at_once_and_for_ever() {
    let mut node = node(2);
    let resolved = node.step(Input::Wake, Duration::ZERO);
    assert_eq!(resolved, [Effect::Resolve { seed: 0 }, Effect::Resolve { seed: 1 }]);
    let mut now = Duration::ZERO;
    let mut count = 0;
    while now < Duration::from_hours(1) {
        let nothing = Input::Resolved { seed: 0, addresses: Err("unknown".into()) };
        assert_eq!(node.step(nothing, now), [], "a name that is not there is not an error");
        while node.step(Input::Wake, now) != [Effect::Resolve { seed: 0 }] {
            now = node.next_wake().unwrap();
        }
        count += 1;
    }
    assert!((300..600).contains(&count), "{count} times in an hour");
}

#[test]
fn only_three_of_a_hundred_addresses_are_asked_and_never_its_own() {
    let mut node = node(1);
    node.step(Input::Wake, Duration::ZERO);
    let addresses = Ok((1..=100).map(address).collect());
    let asked = pulls(&node.step(Input::Resolved { seed: 0, addresses }, NOW));
    assert_eq!(asked.len(), 3);
    assert!(!asked.contains(&address(1)));
    node.step(Input::Resolved { seed: 0, addresses: Ok(vec![address(1)]) }, NOW);
    assert_eq!(node.nodes(), []);
}

#[test]
fn only_unknown_addresses_are_pulled() {
    let mut node = node(0);
    node.step(Input::Pulled { from: address(2), nodes: vec![info(2)] }, NOW);
    let hint = Input::KnownAddresses(vec![address(1), address(2), address(3)]);
    assert_eq!(pulls(&node.step(hint, NOW)), [address(3)]);
    let many = Input::KnownAddresses((4..=100).map(address).collect());
    assert_eq!(pulls(&node.step(many, NOW)).len(), 3);
}

#[test]
fn a_pulled_node_is_up_with_complete_information() {
    let mut node = node(0);
    let nodes = vec![info(3), info(2), info(1)];
    let effects = node.step(Input::Pulled { from: address(2), nodes }, NOW);
    let announced =
        |effect: &Effect| matches!(effect, Effect::Send { to, .. } if *to == address(2));
    assert!(effects.iter().any(announced));
    assert_eq!(events(effects), [Event::Up(info(2).into()), Event::Up(info(3).into())]);
    let seen = node.nodes();
    assert_eq!(seen.len(), 2);
    assert_eq!(*seen[0].info, info(2));
    assert_eq!((seen[0].liveness, seen[0].last_seen), (Liveness::Alive, NOW));
    assert_eq!(node.introductions(), [info(1), info(2), info(3)]);
}

#[test]
fn a_newer_process_of_a_node_is_a_change_and_an_older_one_is_ignored() {
    let mut node = node(0);
    node.step(Input::Introduced(info(2)), NOW);
    let again = NodeInfo { boot: BootId(9), incarnation: Incarnation::of_start(4), ..info(2) };
    let step = events(node.step(Input::Introduced(again.clone()), NOW));
    assert_eq!(step, [Event::Changed(again.clone().into())]);
    assert_eq!(events(node.step(Input::Introduced(info(2)), NOW)), []);
    assert_eq!(*node.nodes()[0].info, again);
}

#[test]
fn a_duplicate_that_connects_is_reported_at_once_and_only_once() {
    let mut node = node(0);
    let duplicate = NodeInfo { boot: BootId(9), gossip: address(9), ..info(1) };
    let step = events(node.step(Input::Introduced(duplicate.clone()), NOW));
    assert!(matches!(step[..], [Event::DuplicateFound(seen)] if seen.boot == BootId(9)));
    assert_eq!(events(node.step(Input::Introduced(duplicate), NOW)), []);
    assert_eq!(node.duplicate().map(|duplicate| duplicate.gossip), Some(address(9)));
    assert_eq!(events(node.step(Input::Introduced(info(1)), NOW)), [], "this one itself");
}

#[test]
fn a_duplicate_counts_as_running_as_long_as_its_claims_rise() {
    let interval = Duration::from_millis(100);
    let mut node = FailureDetector::new(info(1), Config { gossip_interval: interval, seeds: 0 }, 7);
    let mut duplicate = NodeInfo { boot: BootId(9), gossip: address(9), ..info(1) };
    node.step(Input::Introduced(duplicate.clone()), NOW);
    for step in 1..=50 {
        duplicate.incarnation = node.me().incarnation.next();
        let nodes = vec![info(2), duplicate.clone()];
        node.step(Input::Pulled { from: address(2), nodes }, NOW + interval * step);
        assert!(node.duplicate().is_some(), "after {step} intervals");
    }
}

#[test]
fn claims_of_an_earlier_process_are_no_duplicate() {
    let mut node = node(0);
    let before = NodeInfo { boot: BootId(9), incarnation: Incarnation::of_start(2), ..info(1) };
    for incarnation in [before.incarnation, before.incarnation.next(), before.incarnation.next()] {
        let nodes = vec![info(2), NodeInfo { incarnation, ..before.clone() }];
        node.step(Input::Pulled { from: address(2), nodes }, NOW * 5);
    }
    assert_eq!(node.duplicate(), None);
    assert_eq!(node.me().incarnation, Incarnation::of_start(3));
}

#[test]
fn a_silent_node_is_suspected_then_down_and_only_then_forgotten() {
    let mut node = node(0);
    node.step(Input::Introduced(info(2)), NOW);
    node.step(Input::Forget(info(2).node), NOW);
    assert_eq!(node.nodes().len(), 1);
    let (mut now, mut suspected) = (NOW, None);
    while node.nodes()[0].liveness != Liveness::Down {
        now = node.next_wake().unwrap();
        node.step(Input::Wake, now);
        suspected = suspected.or((node.nodes()[0].liveness == Liveness::Suspect).then_some(now));
    }
    assert!(suspected.unwrap() < NOW * 4);
    assert!(now < NOW * 8);
    node.step(Input::Forget(info(2).node), now);
    assert_eq!(node.nodes(), []);
}

#[test]
fn a_node_sends_nothing_to_the_node_that_it_has_replaced() {
    let mut node = node(0);
    let replaced = NodeInfo { gossip: address(1), peer: address(1), ..info(9) };
    let nodes = vec![info(2), replaced];
    let mut effects = node.step(Input::Pulled { from: address(2), nodes }, NOW);
    while let Some(now) = node.next_wake().filter(|now| *now < NOW * 20) {
        effects.extend(node.step(Input::Wake, now));
    }
    let is_sent_to = |number| {
        effects
            .iter()
            .any(|effect| matches!(effect, Effect::Send { to, .. } if *to == address(number)))
    };
    assert!(is_sent_to(2) && !is_sent_to(1));
}

#[test]
fn a_node_that_misses_members_keeps_pulling() {
    let asked = |expected| {
        let mut node = node(0);
        node.step(Input::Introduced(info(2)), NOW);
        node.step(Input::ExpectMembers(expected), NOW);
        let mut asked = Vec::new();
        while let Some(now) = node.next_wake().filter(|now| *now < NOW * 5) {
            asked.extend(pulls(&node.step(Input::Wake, now)));
        }
        asked
    };
    assert_eq!(asked(2), []);
    assert_eq!(asked(3), [address(2)]);
}

#[test]
fn nothing_happens_after_leaving() {
    let mut node = node(1);
    node.step(Input::Introduced(info(2)), NOW);
    let step = node.step(Input::Leave, NOW);
    assert!(step.iter().all(|effect| matches!(effect, Effect::Send { .. })));
    assert!(!step.is_empty());
    assert_eq!(node.next_wake(), None);
    assert_eq!(node.step(Input::Introduced(info(3)), NOW * 2), []);
    assert_eq!(node.step(Input::Wake, NOW * 2), []);
}

proptest! {
    #[test]
    fn malformed_datagrams_are_reported_and_change_nothing(bytes in prop::collection::vec(any::<u8>(), 0..80)) {
        let mut node = node(0);
        let input = Input::Datagram { from: address(2), payload: Bytes::from(bytes) };
        let effects = node.step(input, NOW);
        let malformed = Effect::Malformed { from: address(2) };
        prop_assert!(effects.iter().all(|effect| *effect == malformed));
        prop_assert!(node.nodes().is_empty());
    }
}

#[test]
fn an_introduction_is_written_as_it_was_and_read_with_what_a_later_release_adds() {
    let json = concat!(
        r#"{"node":"01010101-0101-0101-0101-010101010101","name":"node-1","boot":1,"#,
        r#""incarnation":196608,"gossip":"10.0.0.1:9080","peer":"10.0.0.1:9080","#,
        r#""client":"10.0.0.1:8080","joined":1,"zone":"a","protocol":1,"release":"0.1.0"}"#,
    );
    assert_eq!(serde_json::to_string(&info(1)).unwrap(), json);
    let later = json.replace('{', r#"{"added":true,"#);
    assert_eq!(serde_json::from_str::<NodeInfo>(&later).unwrap(), info(1));
}
