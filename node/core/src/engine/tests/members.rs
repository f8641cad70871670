//! Admitting and removing members, and purging without them.

use super::*;

#[test]
fn a_single_node_purges_for_as_long_as_it_runs_and_after_a_restart() {
    let (mut first, mut host) = founder();
    for seconds in [30, 60, 3_600] {
        assert!(purges(&mut first, &mut host, seconds), "{seconds} s: {:?}", host.purged);
    }
    host.purged = Timestamp::MIN;
    let mut restarted = engine(&host, false, true);
    restarted.step(Input::Tick, at(0), 0, &mut host);
    assert!(purges(&mut restarted, &mut host, 60), "{:?}", host.purged);
}

#[test]
fn the_last_member_purges_once_the_others_have_left_or_were_forgotten() {
    for state in [MemberState::Left, MemberState::Forgotten] {
        let mut host = Empty::default();
        for id in [1, 2, 3] {
            host.members.insert(joined(id));
        }
        let mut engine = engine(&host, true, true);
        engine.step(Input::Tick, at(0), 0, &mut host);
        run_until(&mut engine, &mut host, 60);
        assert_eq!(host.purged, Timestamp::MIN, "the others may hold what was deleted here");
        for id in [2, 3] {
            host.members.insert(Member { state, ..joined(id) });
        }
        change_members(&mut engine, &mut host, 61);
        assert!(purges(&mut engine, &mut host, 120), "{state:?}: {:?}", host.purged);
    }
}

#[test]
fn a_node_forgets_neither_itself_nor_an_unknown_node() {
    let (mut engine, mut host) = founder();
    let mut forget = |id| {
        let effects = engine.step(Input::Forget(node(id)), at(1), 0, &mut host);
        effects.into_iter().find_map(|effect| match effect {
            Effect::ForgetResult(done) => Some(done),
            _ => None,
        })
    };
    assert_eq!(forget(1), Some(Err(ForgetError::Itself)));
    assert_eq!(forget(9), Some(Err(ForgetError::Unknown)));
}

#[test]
fn a_forgotten_member_is_reported_once() {
    let (mut engine, mut host) = founder();
    let request = PeerRequest::Join(hello(2, Phase::Uninitialized, at(1).wall));
    engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
    assert!(engine.members.is_joined(node(2)));
    let effects = engine.step(Input::Forget(node(2)), at(2), 0, &mut host);
    assert!(effects.iter().any(|effect| matches!(
        effect,
        Effect::MemberDeparted { node: gone, state: MemberState::Forgotten } if *gone == node(2)
    )));
    assert!(!engine.members.is_joined(node(2)));
    let effects = change_members(&mut engine, &mut host, 3);
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::MemberDeparted { .. })));
}

#[test]
fn a_node_is_admitted_whatever_its_clock_shows() {
    let (mut engine, mut host) = founder();
    let an_hour_ago = UnixMillis(at(1).wall.0 - 3_600_000);
    let request = PeerRequest::Join(hello(2, Phase::Uninitialized, an_hour_ago));
    engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
    assert!(engine.members.is_joined(node(2)));
}

#[test]
fn the_last_member_may_leave() {
    let (mut engine, mut host) = founder();
    let effects = engine.step(Input::Leave, at(1), 0, &mut host);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Left)));
    assert!(engine.members.has_departed(node(1)));
    assert!(!engine.peer_check(&host).has_data);
}

#[test]
fn a_serving_node_restores_its_missing_record() {
    let (mut engine, mut host) = founder();
    host.members = MemberRecords::default();
    change_members(&mut engine, &mut host, 1);
    assert!(host.members.is_joined(node(1)), "{:?}", host.members);
    let gone =
        Member { state: MemberState::Forgotten, ..host.members.get(node(1)).unwrap().clone() };
    host.members.insert(gone);
    change_members(&mut engine, &mut host, 2);
    assert!(host.members.has_departed(node(1)), "a forgotten node does not return by itself");
}

#[test]
fn the_last_member_waits_for_no_write_of_a_forgotten_one() {
    let mut host = Empty { members: (1..=3).map(joined).collect(), ..Empty::default() };
    let mut engine = engine(&host, true, true);
    // The clock of the lost member was ahead.
    let (lost, written) = (crate::id::NodeTag::of(node(2)), Timestamp::at(at(10).wall));
    engine.step(Input::Forget(node(2)), at(1), 0, &mut host);
    assert!(!engine.coverage().covers(lost, written), "the third member may have it");
    engine.step(Input::Forget(node(3)), at(1), 0, &mut host);
    assert!(engine.coverage().covers(lost, written));
    assert!(!engine.coverage().proves(lost, written), "the client must learn of the loss");
}

#[test]
fn a_new_only_member_covers_earlier_sessions_at_once() {
    let (engine, _) = founder();
    let written = Timestamp::at(at(0).wall.before(Duration::from_secs(5)));
    assert!(engine.coverage().covers(crate::id::NodeTag::of(node(7)), written));
}

#[test]
fn a_node_that_has_left_does_not_keep_asking_members_that_refuse_its_notice() {
    let left = Member { state: MemberState::Left, ..joined(1) };
    let mut host =
        Empty { members: (2..=4).map(joined).chain([left]).collect(), ..Empty::default() };
    let mut engine = engine(&host, true, true);
    for (id, phase) in [(2, Phase::Serving), (3, Phase::Serving), (4, Phase::Uninitialized)] {
        let peer = engine.peers.entry(node(id)).or_default();
        (peer.reachable, peer.hello) = (true, Some(*hello(id, phase, at(0).wall)));
    }
    let mut asked = Vec::new();
    for second in 1..60 {
        for effect in engine.step(Input::Tick, at(second), 0, &mut host) {
            let Effect::SendRequest { peer, request_id, request: PeerRequest::Push(..) } = effect
            else {
                continue;
            };
            let response = if peer == node(2) {
                PeerResponse::Pushed(Watermarks::default())
            } else {
                PeerResponse::Refused(Refusal::NotReady)
            };
            engine.step(
                Input::Response { request_id, response: Ok(response) },
                at(second),
                0,
                &mut host,
            );
            asked.push(peer);
        }
    }
    assert_eq!(asked, [2, 3, 3].map(node));
}
