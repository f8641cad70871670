//! What a node does and shows while the network is broken.

use super::*;

/// The member 1 of a cluster of three, after a restart.
fn restarted() -> (Engine, Empty) {
    let mut host = Empty { members: (1..=3).map(joined).collect(), ..Empty::default() };
    let mut engine = engine(&host, true, true);
    engine.step(Input::Tick, at(0), 0, &mut host);
    (engine, host)
}

/// The member 2 becomes reachable and answers the hello.
fn meet(engine: &mut Engine, host: &mut Empty, now: Now) {
    engine.step(Input::Reachable(node(2)), now, 0, host);
    let request_id = engine.peers[&node(2)].hello_request.unwrap();
    let (header, membership) = (crate::wire::PROTOCOL.into(), engine.members.summary());
    let hello = Hello { header, membership, ..*hello(2, Phase::Serving, now.wall) };
    let response = Ok(PeerResponse::Hello(Box::new(hello)));
    engine.step(Input::Response { request_id, response }, now, 0, host);
}

/// The member 2 has sent a frame without versions at `wall`, which arrives `now`.
fn heartbeat(engine: &mut Engine, host: &mut Empty, wall: UnixMillis, now: Now) {
    let frame = Box::new(crate::wire::Frame {
        watermarks: Watermarks::default(),
        wall,
        log_epoch: 1,
        position: 0,
        log_end: 0,
        bytes_behind: 0,
        versions: VersionBatch::pack(&[]),
        interval: None,
    });
    engine.step(Input::Frame { peer: node(2), frame }, now, 0, host);
}

/// Lets a request fail, and returns what is reported.
fn fail(engine: &mut Engine, host: &mut Empty, request_id: RequestId, now: Now) -> Vec<Report> {
    let input = Input::Response { request_id, response: Err("timeout".into()) };
    let report = |effect| match effect {
        Effect::Report(report) => Some(report),
        _ => None,
    };
    engine.step(input, now, 0, host).into_iter().filter_map(report).collect()
}

#[test]
fn a_node_serves_within_seconds_once_it_has_tried_every_member_in_vain() {
    for (found, serves_at) in [(Some(vec![]), 5), (Some(vec![node(2)]), 30), (None, 30)] {
        let (mut engine, mut host) = restarted();
        if let Some(found) = found {
            engine.step(Input::Searched { found }, at(1), 0, &mut host);
        }
        run_until(&mut engine, &mut host, serves_at - 1);
        assert_eq!(engine.phase(), Phase::Syncing);
        run_until(&mut engine, &mut host, serves_at);
        assert_eq!(engine.phase(), Phase::Serving);
        assert!(engine.status(at(serves_at)).is_cut_off);
    }
}

#[test]
fn a_member_that_answers_only_datagrams_is_not_waited_for() {
    let (mut engine, mut host) = restarted();
    engine.step(Input::Searched { found: Vec::new() }, at(1), 0, &mut host);
    engine.step(Input::Reachable(node(2)), at(1), 0, &mut host);
    run_until(&mut engine, &mut host, 6);
    assert_eq!(engine.phase(), Phase::Syncing);
    let request_id = engine.peers[&node(2)].hello_request.unwrap();
    let reports = fail(&mut engine, &mut host, request_id, at(6));
    assert_eq!(reports, [Report::Phase(Phase::Serving), Report::CutOff]);
    assert_eq!(engine.status(at(6)).peers[0].failure.as_deref(), Some("timeout"));
}

#[test]
fn a_member_whose_syncs_always_fail_is_reported_once_and_waited_for_only_so_long() {
    let (mut engine, mut host) = restarted();
    engine.step(Input::Searched { found: Vec::new() }, at(1), 0, &mut host);
    meet(&mut engine, &mut host, at(1));
    let mut reports = Vec::new();
    for second in [11, 21, 31] {
        run_until(&mut engine, &mut host, second - 2);
        assert_eq!(engine.phase(), Phase::Syncing);
        let request_id = engine.syncs.values().next().unwrap().request_id;
        reports.extend(fail(&mut engine, &mut host, request_id, at(second)));
    }
    let failing = Report::Failing { peer: node(2), error: "timeout".into() };
    assert_eq!(reports, [failing, Report::Phase(Phase::Serving), Report::CutOff]);
}

#[test]
fn a_sync_that_a_peer_starts_counts_as_contact() {
    let (mut engine, mut host) = restarted();
    let request = PeerRequest::ConfirmSync(Watermarks::default(), RunId::of(7));
    engine.step(Input::Request { peer: node(2), request }, at(50), 0, &mut host);
    assert_eq!(engine.cut_off().unwrap().age(at(52)), Duration::from_secs(2));
}

#[test]
fn a_log_is_shown_as_open_only_while_its_frames_arrive() {
    let (mut engine, mut host) = restarted();
    meet(&mut engine, &mut host, at(1));
    let shown = |engine: &Engine, second| {
        let peer = engine.status(at(second)).peers.remove(0);
        (peer.stream, peer.log_silence.map(|silence| silence.as_secs()))
    };
    assert_eq!(shown(&engine, 1), (LogStream::Off, None));
    heartbeat(&mut engine, &mut host, at(2).wall, at(2));
    assert_eq!(shown(&engine, 3), (LogStream::Open, None));
    assert!(!engine.status(at(3)).is_cut_off);
    assert_eq!(shown(&engine, 9), (LogStream::Off, Some(7)));
}

#[test]
fn a_stalled_initial_sync_is_shown_and_reported() {
    let (mut engine, mut host) = restarted();
    engine.stage = Stage::Bootstrap(Bootstrap::default(), SourceRequests::default());
    let is_stalled = |effect: &Effect| matches!(effect, Effect::Report(Report::Stalled(_)));
    let effects = (1..40).flat_map(|second| engine.step(Input::Tick, at(second), 0, &mut host));
    assert_eq!(effects.filter(is_stalled).count(), 1);
    assert_eq!(engine.status(at(40)).stall, Some(Stall::NoSource));
    meet(&mut engine, &mut host, at(40));
    run_until(&mut engine, &mut host, 41);
    assert_eq!(engine.status(at(41)).stall, None);
    let (_, request_id) = engine.stage.unanswered().unwrap();
    fail(&mut engine, &mut host, request_id, at(50));
    assert_eq!(engine.status(at(50)).stall, Some(Stall::Failing("timeout".into())));
}

#[test]
fn a_frame_that_was_delayed_is_not_taken_for_a_wrong_clock() {
    let (mut engine, mut host) = restarted();
    meet(&mut engine, &mut host, at(1));
    heartbeat(&mut engine, &mut host, at(2).wall, at(2));
    heartbeat(&mut engine, &mut host, at(3).wall, at(43));
    assert!(engine.status(at(43)).clock_ahead < 15_000);
    heartbeat(&mut engine, &mut host, at(44).wall, at(44));
    assert_eq!(engine.status(at(44)).clock_ahead, 0);
    heartbeat(&mut engine, &mut host, at(5).wall, at(45));
    assert_eq!(engine.status(at(45)).clock_ahead, 40_000, "the clock of the peer was set back");
}

#[test]
fn no_sync_begins_in_either_direction_while_a_slow_frame_arrives() {
    let (mut engine, mut host) = restarted();
    meet(&mut engine, &mut host, at(1));
    let is_refused = |engine: &mut Engine, host: &mut Empty, second| {
        let request = PeerRequest::Begin(Watermarks::default());
        let effects = engine.step(Input::Request { peer: node(2), request }, at(second), 0, host);
        let busy = PeerResponse::Refused(Refusal::Busy);
        effects.iter().any(|effect| matches!(effect, Effect::Respond(sent) if *sent == busy))
    };
    for second in 2..100 {
        engine.step(Input::SlowFrame(node(2)), at(second), 0, &mut host);
        assert!(engine.syncs.is_empty() && is_refused(&mut engine, &mut host, second));
    }
    heartbeat(&mut engine, &mut host, at(100).wall, at(100));
    assert!(!engine.syncs.is_empty() && !is_refused(&mut engine, &mut host, 100));

    for second in 101..=701 {
        engine.step(Input::SlowFrame(node(2)), at(second), 0, &mut host);
    }
    assert!(!engine.syncs.is_empty(), "a log that never catches up does not end all syncs");
}
