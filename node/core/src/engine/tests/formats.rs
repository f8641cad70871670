//! Raising the format of a cluster.

use super::*;

#[test]
fn the_cluster_writes_in_the_next_format_once_every_member_reads_it() {
    let (mut engine, mut host) = founder();
    let upgrade = |engine: &mut Engine, host: &mut Empty| {
        let effects = engine.step(Input::UpgradeFormat, at(3), 0, host);
        effects.into_iter().find_map(|effect| match effect {
            Effect::UpgradeResult(done) => Some(done),
            _ => None,
        })
    };
    let join = |engine: &mut Engine, host: &mut Empty, newest_format| {
        let hello = Hello { newest_format, ..*hello(2, Phase::Uninitialized, at(1).wall) };
        let request = PeerRequest::Join(Box::new(hello));
        engine.step(Input::Request { peer: node(2), request }, at(1), 0, host);
    };
    join(&mut engine, &mut host, 1);
    let older = UpgradeError::Older { name: "2".into(), newest: 1 };
    assert_eq!(upgrade(&mut engine, &mut host), Some(Err(older)));
    assert_eq!(host.raised, None);
    engine.step(Input::Unreachable(node(2)), at(2), 0, &mut host);
    assert_eq!(upgrade(&mut engine, &mut host), Some(Err(UpgradeError::Unreachable("2".into()))));
    join(&mut engine, &mut host, 2);
    assert_eq!(upgrade(&mut engine, &mut host), Some(Ok(Format::Two)));
    assert_eq!(host.raised, Some(Format::Two));
    assert_eq!(upgrade(&mut engine, &mut host), Some(Ok(Format::Two)), "there is no later one");
}

#[test]
fn one_upgrade_raises_the_format_to_the_newest_that_every_member_reads() {
    for newest in [Format::Two, Format::Three, Format::Four] {
        let (mut engine, mut host) = founder();
        engine.config.newest_format = Format::Four;
        let hello = *hello(2, Phase::Uninitialized, at(1).wall);
        let request =
            PeerRequest::Join(Box::new(Hello { newest_format: newest.number(), ..hello }));
        engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
        engine.step(Input::UpgradeFormat, at(3), 0, &mut host);
        assert_eq!(host.raised, Some(newest));
    }
}

/// Node 2 greets the engine as a member that writes this format.
fn greet_in_format(engine: &mut Engine, host: &mut Empty, format: u8) {
    let membership = engine.members.summary();
    let watermarks = engine.tracker.watermarks(Timestamp::MIN);
    let hello = Hello { watermarks, membership, format, ..*hello(2, Phase::Serving, at(1).wall) };
    let request = PeerRequest::Hello(Box::new(hello));
    engine.step(Input::Request { peer: node(2), request }, at(1), 0, host);
}

/// A founder that writes format 2, and has admitted node 2.
fn member_in_format_2() -> (Engine, Empty) {
    let (mut engine, mut host) = founder();
    host.raised = Some(Format::Two);
    let request = PeerRequest::Join(hello(2, Phase::Uninitialized, at(1).wall));
    engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
    (engine, host)
}

#[test]
fn the_format_is_recorded_unasked_for_a_member_that_is_behind_and_only_once() {
    let (mut engine, mut host) = member_in_format_2();
    for (format, written) in [(2, 0), (1, 1), (1, 1)] {
        greet_in_format(&mut engine, &mut host, format);
        assert_eq!(host.raises, written, "the other one is in format {format}");
    }
}

#[test]
fn a_node_with_a_full_disk_records_the_format_once_it_has_space() {
    let (mut engine, mut host) = member_in_format_2();
    engine.step(Input::Disk(Some(DiskFault::Full)), at(1), 0, &mut host);
    greet_in_format(&mut engine, &mut host, 1);
    assert_eq!(host.raises, 0);
    engine.step(Input::Disk(None), at(2), 0, &mut host);
    greet_in_format(&mut engine, &mut host, 1);
    assert_eq!(host.raises, 1);
}

#[test]
fn a_node_that_cannot_read_the_format_of_the_cluster_is_not_admitted() {
    let (mut engine, mut host) = founder();
    host.raised = Some(Format::Two);
    let hello = Hello { newest_format: 1, ..*hello(2, Phase::Uninitialized, at(1).wall) };
    let request = PeerRequest::Join(Box::new(hello));
    let effects = engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
    let refused = |effect: &Effect| {
        let expected = Refusal::Format { format: 2, newest: 1 };
        matches!(effect, Effect::Respond(PeerResponse::Refused(refusal)) if *refusal == expected)
    };
    assert!(effects.iter().any(refused), "{effects:?}");
    assert!(!engine.members.is_joined(node(2)));
}
