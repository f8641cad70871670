//! What a node reports about its seeds.

use std::net::SocketAddr;

use super::claims::{NOW, address, info, node, pulls};
use crate::failure_detector::{FailureDetector, Input, SeedFailure, SeedState};

/// A node whose only seed has these addresses.
fn with_seed(addresses: &[SocketAddr]) -> FailureDetector {
    let mut node = node(1);
    node.step(Input::Resolved { seed: 0, addresses: Ok(addresses.to_vec()) }, NOW);
    node
}

fn refuse(node: &mut FailureDetector, from: SocketAddr) {
    node.step(Input::PullFailed { from, error: "refused".into() }, NOW);
}

/// Returns the further pulls that the answer causes.
fn answer(node: &mut FailureDetector, from: SocketAddr, number: u8) -> Vec<SocketAddr> {
    pulls(&node.step(Input::Pulled { from, nodes: vec![info(number)] }, NOW))
}

fn refused(address: SocketAddr) -> SeedFailure {
    SeedFailure::NoAnswer { address, error: "refused".into() }
}

#[test]
fn a_seed_has_its_last_error_until_it_answers() {
    let mut node = node(1);
    assert_eq!(node.seeds(), [SeedState::Untried]);
    node.step(Input::Resolved { seed: 0, addresses: Err("unknown".into()) }, NOW);
    assert_eq!(node.seeds(), [SeedState::Fails(vec![SeedFailure::Unresolved("unknown".into())])]);
    node.step(Input::Resolved { seed: 0, addresses: Ok(vec![address(2)]) }, NOW);
    refuse(&mut node, address(2));
    assert_eq!(node.seeds(), [SeedState::Fails(vec![refused(address(2))])]);
    assert_eq!(answer(&mut node, address(2), 2), []);
    assert_eq!(node.seeds(), [SeedState::Answers]);
}

#[test]
fn a_seed_no_longer_answers_once_its_node_is_down() {
    let mut node = with_seed(&[address(2)]);
    answer(&mut node, address(2), 2);
    node.roster.set_down(info(2).identity());
    assert_eq!(node.seeds(), [SeedState::Untried]);
}

#[test]
fn all_addresses_of_one_family_must_answer() {
    let ipv6: SocketAddr = "[fd00::2]:9080".parse().unwrap();
    let mut node = with_seed(&[ipv6, address(1), address(2), address(3)]);
    refuse(&mut node, ipv6);
    refuse(&mut node, address(3));
    answer(&mut node, address(2), 2);
    assert_eq!(node.seeds(), [SeedState::Fails(vec![refused(address(3)), refused(ipv6)])]);
    answer(&mut node, address(3), 3);
    assert_eq!(node.seeds(), [SeedState::Answers]);
}

#[test]
fn a_seed_fails_if_it_is_not_at_the_address_that_it_advertises() {
    let (published, advertised) = (address(9), address(2));
    let wrong = |error: &str| {
        let failure = SeedFailure::WrongAddress { address: advertised, error: error.into() };
        [SeedState::Fails(vec![failure])]
    };
    let mut node = with_seed(&[published]);
    assert_eq!(answer(&mut node, published, 2), [advertised]);
    refuse(&mut node, advertised);
    assert_eq!(node.seeds(), wrong("refused"));
    assert_eq!(answer(&mut node, advertised, 3), []);
    assert_eq!(node.seeds(), wrong("another node answers there"));
    answer(&mut node, advertised, 2);
    assert_eq!(node.seeds(), [SeedState::Answers]);
    assert_eq!(node.seed_addresses(), [advertised, published]);
}

#[test]
fn a_node_recognizes_itself_at_any_address() {
    assert_eq!(with_seed(&[address(1)]).seeds(), [SeedState::ThisNode]);
    let mut node = with_seed(&[address(9)]);
    assert_eq!(answer(&mut node, address(9), 1), []);
    assert_eq!(node.seeds(), [SeedState::ThisNode]);
}
