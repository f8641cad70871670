//! Handshakes and syncs.

use super::*;

#[test]
fn a_peer_that_was_refused_for_a_delayed_hello_is_greeted_again() {
    let (mut engine, mut host) = founder();
    assert!(purges(&mut engine, &mut host, 60));
    let request = PeerRequest::Join(hello(2, Phase::Uninitialized, at(60).wall));
    engine.step(Input::Request { peer: node(2), request }, at(60), 0, &mut host);
    let present = Box::new(Hello { node: node(2), ..engine.own_hello(at(60), &host) });
    let delayed = Box::new(Hello { watermarks: Watermarks::default(), ..*present.clone() });
    for hello in [present, delayed] {
        let request = PeerRequest::Hello(hello);
        engine.step(Input::Request { peer: node(2), request }, at(60), 0, &mut host);
    }
    assert_eq!(engine.peers[&node(2)].refusal, Some(Refusal::RefusedNodeIsStale));
    let effects = engine.step(Input::Reachable(node(2)), at(65), 0, &mut host);
    assert!(matches!(effects[..], [Effect::SendRequest { request: PeerRequest::Hello(_), .. }]));
}

#[test]
fn a_response_without_a_request_changes_nothing() {
    let (mut engine, mut host) = founder();
    let response = Ok(PeerResponse::Refused(Refusal::NoLongerMember));
    let effects =
        engine.step(Input::Response { request_id: RequestId(77), response }, at(1), 0, &mut host);
    assert!(effects.is_empty(), "{effects:?}");
}

#[test]
fn a_refusal_is_reported_once() {
    let (mut engine, mut host) = founder();
    engine.step(Input::Reachable(node(2)), at(1), 0, &mut host);
    let mut reports = 0;
    for second in 2..60 {
        let request_id = engine.peers.get(&node(2)).and_then(|peer| peer.hello_request);
        let input = request_id.map_or(Input::Tick, |request_id| {
            let refusal = Refusal::OtherCluster(Uuid::from_u128(9));
            Input::Response { request_id, response: Ok(PeerResponse::Refused(refusal)) }
        });
        let effects = engine.step(input, at(second), 0, &mut host);
        reports += effects.iter().filter(|one| matches!(one, Effect::Report(_))).count();
    }
    assert_eq!(reports, 1);
}

#[test]
fn a_node_that_starts_to_serve_says_hello_again() {
    let mut host = Empty::default();
    for id in [1, 2] {
        let (name, first_started) = (id.to_string(), UnixMillis(1));
        let state = MemberState::Joined;
        host.members.insert(Member { node: node(id), name, first_started, admission: 7, state });
    }
    let mut engine = engine(&host, true, true);
    let hellos = |effects: &[Effect]| {
        let hello_sent = |effect: &Effect| match effect {
            Effect::SendRequest { request_id, request: PeerRequest::Hello(hello), .. } => {
                Some((*request_id, hello.phase))
            }
            _ => None,
        };
        effects.iter().filter_map(hello_sent).collect::<Vec<_>>()
    };
    let effects = engine.step(Input::Reachable(node(2)), at(1), 0, &mut host);
    let [(request_id, Phase::Syncing)] = hellos(&effects)[..] else { panic!("{effects:?}") };
    let response = Ok(PeerResponse::Hello(hello(2, Phase::Bootstrapping, at(1).wall)));
    let effects = engine.step(Input::Response { request_id, response }, at(1), 0, &mut host);
    assert_eq!(hellos(&effects), []);
    let effects = engine.step(Input::Tick, at(32), 0, &mut host);
    assert_eq!(engine.phase(), Phase::Serving);
    assert!(matches!(hellos(&effects)[..], [(_, Phase::Serving)]), "{effects:?}");
}

/// Both would find every difference, and send it.
#[test]
fn a_node_starts_no_sync_with_a_peer_that_is_in_one_with_it() {
    let push = || PeerRequest::Push(Watermarks::default(), None, VersionBatch::pack(&[]));
    let compares = || Input::PeerSyncs { peer: node(0) };
    let pushes = || Input::Request { peer: node(0), request: push() };
    for goes_on in [&compares as &dyn Fn() -> Input, &pushes] {
        let (mut engine, mut host) = met_by_lesser();
        let begin = PeerRequest::Begin(Watermarks::default());
        let begins = |effects: Vec<Effect>| {
            let begin = |effect: &Effect| {
                matches!(effect, Effect::SendRequest { request: PeerRequest::Begin(_), .. })
            };
            effects.iter().any(begin)
        };
        let asked = Input::Request { peer: node(0), request: begin };
        assert!(!begins(engine.step(asked, at(1), 0, &mut host)));
        for second in 2..=8 {
            assert!(!begins(engine.step(goes_on(), at(second), 0, &mut host)), "{second} s");
        }
        assert!(begins(engine.step(Input::Tick, at(10), 0, &mut host)), "it went quiet");
    }
}

#[test]
fn the_peer_that_synced_the_longest_time_ago_is_next() {
    let (mut engine, host) = met_by(&[0, 2]);
    for (id, seconds) in [(0, 20), (2, 10)] {
        engine.tracker.record_sync(&host.members, node(id), Timestamp::at(at(seconds).wall));
    }
    for peer in engine.peers.values_mut() {
        (peer.sync_priority, peer.next_sync_at) = (SyncPriority::Periodic, Duration::ZERO);
        peer.wants_seen = false;
    }
    for random in 0..4 {
        engine.next_sync_at = Duration::ZERO;
        assert_eq!(engine.choose_sync_peer(at(30), random), Some(node(2)));
    }
}

/// A member that has just met a peer with a lesser id, which starts the first sync.
fn met_by_lesser() -> (Engine, Empty) {
    met_by(&[0])
}

/// The member 1, which has just met these others.
fn met_by(others: &[u8]) -> (Engine, Empty) {
    let mut host = Empty::default();
    for id in others.iter().copied().chain([1]) {
        let (name, first_started) = (id.to_string(), UnixMillis(1));
        let state = MemberState::Joined;
        host.members.insert(Member { node: node(id), name, first_started, admission: 7, state });
    }
    let mut engine = engine(&host, true, true);
    for id in others.iter().copied() {
        engine.step(Input::Reachable(node(id)), at(1), 0, &mut host);
        let request = PeerRequest::Hello(Box::new(Hello {
            membership: engine.members.summary(),
            ..*hello(id, Phase::Serving, at(1).wall)
        }));
        engine.step(Input::Request { peer: node(id), request }, at(1), 0, &mut host);
    }
    (engine, host)
}

/// The peer must find out by itself that the two cannot sync.
#[test]
fn a_refused_node_leaves_its_peer_time_to_start_a_sync() {
    let (mut engine, mut host) = met_by_lesser();
    let started = |effects: Vec<Effect>| {
        let begin = |effect: &Effect| match effect {
            Effect::SendRequest { request_id, request: PeerRequest::Begin(_), .. } => {
                Some(*request_id)
            }
            _ => None,
        };
        effects.iter().find_map(begin)
    };
    let request_id =
        (2..=20).find_map(|second| started(engine.step(Input::Tick, at(second), 0, &mut host)));
    let refusal = Refusal::ClockAhead { ahead_millis: 2, limit_millis: 1 };
    let response = Ok(PeerResponse::Refused(refusal));
    let answered = Input::Response { request_id: request_id.unwrap(), response };
    assert_eq!(started(engine.step(answered, at(21), 0, &mut host)), None);
    // The request was sent at 20 s at the latest, so the peer starts no sync before 22 s.
    for second in [22, 23] {
        assert_eq!(started(engine.step(Input::Tick, at(second), 0, &mut host)), None, "{second} s");
    }
    assert!(started(engine.step(Input::Tick, at(24), 0, &mut host)).is_some());
}

#[test]
fn a_sync_ends_with_the_run_and_the_horizon_that_it_began_with() {
    let (engine, host) = founder();
    let check = engine.peer_check(&host);
    let ask = |run, purge_horizon| {
        let (_, request) = Reconciler::start(Timestamp::MIN, &host);
        let request = PeerRequest::Compare(run, HorizonId::of(purge_horizon), request);
        serve(request, &check, &host).unwrap().response
    };
    let purge_horizon = check.watermarks.purge_horizon;
    assert!(matches!(ask(RunId::of(7), purge_horizon), PeerResponse::Compared(_)));
    assert_eq!(ask(RunId::of(8), purge_horizon), PeerResponse::Refused(Refusal::Restarted));
    let later = Timestamp::at(purge_horizon.millis().after(Duration::from_secs(1)));
    assert_eq!(ask(RunId::of(7), later), PeerResponse::Refused(Refusal::HorizonChanged));
}
