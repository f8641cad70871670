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

/// As if two clusters were founded apart, and one of them remained.
#[test]
fn a_member_whose_format_is_behind_is_raised_even_to_the_latest_one() {
    let (mut engine, mut host) = founder();
    host.raised = Some(Format::Two);
    for (format, written) in [(2, 0), (1, 1)] {
        let request = PeerRequest::Join(hello(2, Phase::Uninitialized, at(1).wall));
        engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
        let summary = engine.members.summary();
        let watermarks = engine.tracker.watermarks(Timestamp::MIN);
        let hello = Hello {
            membership: summary,
            format,
            watermarks,
            ..*hello(2, Phase::Serving, at(1).wall)
        };
        let request = PeerRequest::Hello(Box::new(hello));
        engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
        engine.step(Input::UpgradeFormat, at(2), 0, &mut host);
        assert_eq!(host.raises, written, "the other one is in format {format}");
    }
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
