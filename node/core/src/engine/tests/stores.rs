//! Founding a cluster, meeting another store, and staying out after leaving.

use super::*;
use crate::wire::HelloHeader;

/// The hello of a node that is the only member of its cluster if it has data.
fn hello_of(id: u8, phase: Phase, now: Now) -> Hello {
    let members: MemberRecords = phase.has_data().then(|| joined(id)).into_iter().collect();
    Hello { membership: members.summary(), ..*hello(id, phase, now.wall) }
}

fn greet(engine: &mut Engine, host: &mut Empty, hello: Hello, now: Now) -> Vec<Effect> {
    let peer = hello.node;
    engine.step(Input::Reachable(peer), now, 0, host);
    let request = PeerRequest::Hello(Box::new(hello));
    engine.step(Input::Request { peer, request }, now, 0, host)
}

fn start_over(effects: Vec<Effect>) -> Option<StartOver> {
    effects.into_iter().find_map(|effect| match effect {
        Effect::StartOver(start_over) => Some(start_over),
        _ => None,
    })
}

/// The second at which a node that is greeted each second founds a cluster.
fn founds_at(engine: &mut Engine, host: &mut Empty, header: HelloHeader) -> Option<u64> {
    (0..200).find(|second| {
        let now = at(*second);
        let request = PeerRequest::Hello(Box::new(Hello {
            header,
            ..hello_of(2, Phase::Uninitialized, now)
        }));
        engine.step(Input::Request { peer: node(2), request }, now, 0, host);
        engine.phase() == Phase::Serving
    })
}

#[test]
fn empty_nodes_name_a_silent_seed_and_found_no_cluster_until_it_answers() {
    let mut host = Empty::default();
    let mut engine = engine(&host, true, false);
    engine.step(Input::SilentSeeds(vec!["db1:8080".to_owned()]), at(0), 0, &mut host);
    let waiting = engine.status(at(0)).waiting.unwrap().to_string();
    assert!(waiting.ends_with("no answer from db1:8080"), "{waiting}");
    assert_eq!(founds_at(&mut engine, &mut host, PROTOCOL.into()), None);
    assert!(engine.own_hello(at(200), &host).header.cluster_may_exist);
    engine.step(Input::SilentSeeds(Vec::new()), at(200), 0, &mut host);
    let request = PeerRequest::Hello(hello(2, Phase::Uninitialized, at(201).wall));
    engine.step(Input::Request { peer: node(2), request }, at(201), 0, &mut host);
    assert_eq!(engine.phase(), Phase::Serving);
}

#[test]
fn no_cluster_is_founded_beside_a_node_for_which_one_may_exist() {
    let mut host = Empty::default();
    let header = HelloHeader { cluster_may_exist: true, ..PROTOCOL.into() };
    assert_eq!(founds_at(&mut engine(&host, true, false), &mut host, header), None);
}

#[test]
fn a_node_that_has_met_a_member_founds_no_cluster_once_that_is_gone() {
    let mut host = Empty::default();
    let mut engine = engine(&host, true, false);
    greet(&mut engine, &mut host, hello_of(3, Phase::Syncing, at(0)), at(0));
    engine.step(Input::Unreachable(node(3)), at(0), 0, &mut host);
    assert_eq!(founds_at(&mut engine, &mut host, PROTOCOL.into()), None);
}

#[test]
fn only_a_store_without_writes_of_clients_gives_way_to_another() {
    for (is_unused, cause) in [(false, None), (true, Some(Cause::Unused))] {
        let (mut engine, mut host) = founder();
        host.is_unused = is_unused;
        let larger: MemberRecords = [joined(2), joined(3)].into_iter().collect();
        let hello = Hello { membership: larger.summary(), ..hello_of(2, Phase::Serving, at(1)) };
        let effects = greet(&mut engine, &mut host, hello, at(1));
        assert_eq!(start_over(effects).map(|start_over| start_over.cause), cause);
        assert!(engine.status(at(1)).peers[0].is_founded_apart);
    }
}

#[test]
fn a_member_does_not_start_over_for_an_old_image_from_before_it_joined() {
    let mut host =
        Empty { members: [joined(1), joined(2)].into_iter().collect(), ..Empty::default() };
    let mut engine = engine(&host, true, true);
    let now = Timestamp::at(at(0).wall);
    let watermarks =
        Watermarks { replicated_up_to: now, purge_horizon: now, ..Watermarks::default() };
    let image = Hello { watermarks, ..hello_of(2, Phase::Serving, at(1)) };
    assert_eq!(start_over(greet(&mut engine, &mut host, image, at(1))), None);
    assert!(engine.status(at(1)).peers[0].is_founded_apart);
}

#[test]
fn a_member_of_the_own_half_does_not_prove_that_the_other_half_has_a_write() {
    let mut host =
        Empty { members: [joined(1), joined(2)].into_iter().collect(), ..Empty::default() };
    let mut engine = engine(&host, true, true);
    let [split, now] = [10, 99].map(|second| Timestamp::at(at(second).wall));
    engine.tracker.record_sync(&host.members, node(2), now);
    engine.tracker.adopt_purge_horizon(now);
    // Node 3 joined the other half after the split, and has never reached the nodes 1 and 2.
    let listed: MemberRecords = [joined(1), joined(2), joined(3)].into_iter().collect();
    let watermarks = Watermarks { replicated_up_to: split, ..Watermarks::default() };
    let hello =
        Hello { membership: listed.summary(), watermarks, ..hello_of(3, Phase::Serving, at(99)) };
    assert_eq!(start_over(greet(&mut engine, &mut host, hello, at(99))), None);
    let decision = start_over(engine.step(Input::Rejoin, at(99), 0, &mut host)).unwrap();
    assert_eq!(decision.replicated_up_to, split);
}

#[test]
fn a_delayed_hello_from_before_a_peer_joined_parts_the_two_only_until_the_next() {
    let (mut engine, mut host) = founder();
    let apart = Hello {
        membership: [joined(2)].into_iter().collect::<MemberRecords>().summary(),
        ..hello_of(2, Phase::Serving, at(1))
    };
    let request = PeerRequest::Join(hello(2, Phase::Uninitialized, at(1).wall));
    engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
    let present = Hello { node: node(2), ..engine.own_hello(at(1), &host) };
    for (hello, is_apart) in [(apart, true), (present, false)] {
        assert_eq!(start_over(greet(&mut engine, &mut host, hello, at(1))), None);
        assert_eq!(engine.status(at(1)).peers[0].is_founded_apart, is_apart);
    }
}

#[test]
fn a_node_that_left_keeps_its_store_until_it_is_asked_to_join_and_a_member_serves() {
    let left = Member { state: MemberState::Left, ..joined(1) };
    let own: MemberRecords = [left, joined(2)].into_iter().collect();
    let other: MemberRecords = [joined(2)].into_iter().collect();
    for (cluster, receiver, replicated_up_to) in
        [(&own, 2, Timestamp::MAX), (&own, 3, Timestamp::MIN), (&other, 2, Timestamp::MIN)]
    {
        let mut host = Empty { members: own.clone(), ..Empty::default() };
        let mut engine = engine(&host, true, true);
        engine.tracker.handed_over_to().insert(node(receiver));
        let hello = |phase| Hello { membership: cluster.summary(), ..hello_of(2, phase, at(99)) };
        assert_eq!(start_over(greet(&mut engine, &mut host, hello(Phase::Serving), at(99))), None);
        assert_eq!(start_over(greet(&mut engine, &mut host, hello(Phase::Syncing), at(99))), None);
        assert_eq!(start_over(engine.step(Input::Rejoin, at(99), 0, &mut host)), None);
        assert_eq!(engine.phase(), Phase::Syncing);
        let effects = greet(&mut engine, &mut host, hello(Phase::Serving), at(99));
        assert_eq!(start_over(effects), Some(StartOver::new(Cause::Rejoin, replicated_up_to)));
    }
}

#[test]
fn a_node_that_left_keeps_its_store_if_the_member_that_took_it_is_an_older_image() {
    let members = |state| -> MemberRecords {
        [Member { state, ..joined(1) }, joined(2)].into_iter().collect()
    };
    let mut host = Empty { members: members(MemberState::Left), ..Empty::default() };
    let mut engine = engine(&host, true, true);
    engine.tracker.handed_over_to().insert(node(2));
    // It learns of the leave only from this node.
    for state in [MemberState::Joined, MemberState::Left] {
        let hello =
            Hello { membership: members(state).summary(), ..hello_of(2, Phase::Serving, at(9)) };
        greet(&mut engine, &mut host, hello, at(9));
    }
    let effects = engine.step(Input::Rejoin, at(9), 0, &mut host);
    assert_eq!(start_over(effects), Some(StartOver::new(Cause::Rejoin, Timestamp::MIN)));
}

#[test]
fn an_empty_node_that_meets_two_stores_joins_that_of_its_seed() {
    for random in 0..4 {
        let mut host = Empty::default();
        let mut engine = engine(&host, true, false);
        engine.step(Input::Seed(node(3)), at(0), 0, &mut host);
        engine.step(Input::Reachable(node(3)), at(0), 0, &mut host);
        // The other store answers first.
        let mut asked = Vec::new();
        for id in [2, 3] {
            let now = at(2 * u64::from(id));
            let membership = [joined(id)].into_iter().collect::<MemberRecords>().summary();
            let request = PeerRequest::Hello(Box::new(Hello {
                membership,
                ..hello_of(id, Phase::Serving, now)
            }));
            for effect in
                engine.step(Input::Request { peer: node(id), request }, now, random, &mut host)
            {
                if let Effect::SendRequest { peer, request: PeerRequest::Join(_), .. } = effect {
                    asked.push(peer);
                }
            }
        }
        assert_eq!(asked, [node(3)]);
    }
}

#[test]
fn a_returning_member_is_not_alone_while_it_lacks_the_record_of_a_peer() {
    let mut host =
        Empty { members: [joined(1), joined(2)].into_iter().collect(), ..Empty::default() };
    let mut engine = engine(&host, true, true);
    // Node 3 has replaced node 2 meanwhile, and only the record of that leave has arrived.
    let left = Member { state: MemberState::Left, ..joined(2) };
    let current: MemberRecords = [joined(1), left.clone(), joined(3)].into_iter().collect();
    let hello = Hello { membership: current.summary(), ..hello_of(3, Phase::Serving, at(1)) };
    greet(&mut engine, &mut host, hello, at(1));
    host.members.insert(left);
    change_members(&mut engine, &mut host, 1);
    run_until(&mut engine, &mut host, 20);
    assert_eq!((engine.phase(), host.purged), (Phase::Syncing, Timestamp::MIN));
}
