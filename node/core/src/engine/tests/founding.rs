//! When an empty node founds a cluster.

use super::*;

#[test]
fn a_node_with_seeds_waits_for_them_and_is_never_woken_for_what_is_past() {
    let mut host = Empty::default();
    let mut engine = engine(&host, true, false);
    for second in 0..100 {
        engine.step(Input::Tick, at(second), 0, &mut host);
        assert!(engine.wake_at() > at(second).uptime);
    }
    assert_eq!(engine.phase(), Phase::Uninitialized);
}

#[test]
fn a_node_with_seeds_founds_a_cluster_only_on_request() {
    let mut host = Empty::default();
    let mut single = engine(&host, true, false);
    single.step(Input::CreateCluster, at(1), 0, &mut host);
    assert_eq!(single.phase(), Phase::Serving);
    let mut host = Empty::default();
    let mut met = engine(&host, true, false);
    met.step(Input::Reachable(node(2)), at(0), 0, &mut host);
    met.step(Input::CreateCluster, at(1), 0, &mut host);
    assert_eq!(met.phase(), Phase::Uninitialized);
}

#[test]
fn an_empty_node_that_is_to_join_founds_no_cluster_with_others() {
    let mut host = Empty::default();
    let mut engine = engine(&host, true, false);
    engine.step(Input::JoinOnly(true), at(0), 0, &mut host);
    let request = PeerRequest::Hello(hello(2, Phase::Uninitialized, at(5).wall));
    engine.step(Input::Request { peer: node(2), request }, at(5), 0, &mut host);
    assert_eq!(engine.phase(), Phase::Uninitialized);
    engine.step(Input::JoinOnly(false), at(6), 0, &mut host);
    let request = PeerRequest::Hello(hello(2, Phase::Uninitialized, at(7).wall));
    engine.step(Input::Request { peer: node(2), request }, at(7), 0, &mut host);
    assert_eq!(engine.phase(), Phase::Serving);
}

#[test]
fn a_slow_start_does_not_shorten_the_wait_for_members() {
    let mut host = Empty::default();
    let founding_delay = Some(Duration::from_secs(6));
    let config = Config { founding_delay, ..engine(&host, false, false).config };
    let mut late = Engine::new(config, PersistedState::default(), at(20), &host).unwrap();
    late.step(Input::Tick, at(20), 0, &mut host);
    run_until(&mut late, &mut host, 25);
    assert_eq!(late.phase(), Phase::Uninitialized);
    run_until(&mut late, &mut host, 26);
    assert_eq!(late.phase(), Phase::Serving);
}
