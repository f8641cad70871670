//! Peers of a release before 0.5.

use super::*;

const ADVICE: &str = "bring the cluster to 0.5 first, one release at a time";

/// The hello of a node of release 0.4.
fn old_hello(phase: Phase) -> Box<Hello> {
    Box::new(Hello { header: 6.into(), ..*hello(2, phase, at(1).wall) })
}

fn sent_hello(effects: &[Effect]) -> Option<RequestId> {
    effects.iter().find_map(|effect| match effect {
        Effect::SendRequest { request_id, request: PeerRequest::Hello(_), .. } => Some(*request_id),
        _ => None,
    })
}

/// Earlier releases print the text of this refusal, and only their own words for all others.
fn responds_with_advice(effects: &[Effect]) -> bool {
    effects.iter().any(|effect| {
        matches!(effect, Effect::Respond(PeerResponse::Refused(Refusal::Unreadable(text)))
            if text.contains(ADVICE))
    })
}

fn logs_and_shows_advice(engine: &Engine, effects: &[Effect]) -> bool {
    let advises = |refusal: &Refusal| refusal.to_string().contains(ADVICE);
    let logs = |effect: &Effect| matches!(effect, Effect::Report(Report::Refused { refusal, .. }) if advises(refusal));
    effects.iter().any(logs) && engine.status(at(1)).peers[0].refusal.as_ref().is_some_and(advises)
}

#[test]
fn an_old_node_is_refused_with_the_upgrade_step_and_no_store_gives_way_to_it() {
    let (mut engine, mut host) = founder();
    host.is_unused = true;
    let membership = MemberRecords::from_iter([joined(2), joined(3)]).summary();
    let request = PeerRequest::Hello(Box::new(Hello { membership, ..*old_hello(Phase::Serving) }));
    let effects = engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
    assert!(responds_with_advice(&effects), "{effects:?}");
    assert!(logs_and_shows_advice(&engine, &effects), "{effects:?}");
    assert!(!engine.stopped);
}

#[test]
fn an_old_node_is_not_admitted() {
    let (mut engine, mut host) = founder();
    let request = PeerRequest::Join(old_hello(Phase::Uninitialized));
    let effects = engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
    assert!(responds_with_advice(&effects), "{effects:?}");
    assert_eq!(host.members.get(node(2)), None);
}

#[test]
fn an_empty_node_that_an_old_one_refuses_leaves_it_time_to_greet_and_joins_after_its_upgrade() {
    let mut host = Empty::default();
    let mut engine = engine(&host, true, false);
    let request_id = sent_hello(&engine.step(Input::Reachable(node(2)), at(1), 0, &mut host));
    let response = Ok(PeerResponse::Refused(Refusal::Protocol { oldest: 1, newest: 6 }));
    let refused = Input::Response { request_id: request_id.unwrap(), response };
    let effects = engine.step(refused, at(1), 0, &mut host);
    assert!(logs_and_shows_advice(&engine, &effects), "{effects:?}");
    assert_eq!(sent_hello(&engine.step(Input::Tick, at(4), 0, &mut host)), None);

    let request_id = sent_hello(&engine.step(Input::Tick, at(600), 0, &mut host)).unwrap();
    assert_eq!(engine.phase(), Phase::Uninitialized);
    let response = Ok(PeerResponse::Hello(hello(2, Phase::Serving, at(601).wall)));
    let effects = engine.step(Input::Response { request_id, response }, at(601), 0, &mut host);
    let joins = |effect: &Effect| {
        matches!(effect, Effect::SendRequest { request: PeerRequest::Join(_), .. })
    };
    assert!(effects.iter().any(joins), "{effects:?}");
}

#[test]
fn the_link_of_an_old_gateway_names_the_upgrade_step_at_both_ends() {
    let (mut engine, mut host) = founder();
    engine.config.site = Some("fra".parse().unwrap());
    for (second, is_greeted) in [(1, true), (10, false)] {
        let opened =
            LinkEvent::Opened { peer: node(2), site: "iad".parse().unwrap(), address: None };
        let effects = engine.step(Input::Link(opened), at(second), 0, &mut host);
        assert_eq!(sent_hello(&effects).is_some(), is_greeted);
        let request = PeerRequest::Hello(old_hello(Phase::Serving));
        let effects =
            engine.step(Input::Request { peer: node(2), request }, at(second), 0, &mut host);
        assert!(responds_with_advice(&effects), "{effects:?}");
        run_until(&mut engine, &mut host, second + 3);
        let link = &engine.status(at(second + 3)).links[0].state;
        assert!(link.error().unwrap().contains(ADVICE) && !link.allows_rejoin(), "{link:?}");
    }
}
