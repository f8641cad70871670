//! How an empty node copies the data of its cluster.

use super::*;

/// Node 1, which has asked node 2 to admit it.
fn joining() -> (Engine, Empty) {
    let mut host = Empty::default();
    let mut engine = engine(&host, true, false);
    engine.step(Input::Reachable(node(2)), at(0), 0, &mut host);
    greet(&mut engine, &mut host, Phase::Serving);
    (engine, host)
}

fn greet(engine: &mut Engine, host: &mut Empty, phase: Phase) {
    let mut hello = hello(2, phase, at(1).wall);
    hello.membership = MemberRecords::from_iter([joined(2)]).summary();
    let request = PeerRequest::Hello(hello);
    engine.step(Input::Request { peer: node(2), request }, at(1), 0, host);
}

/// Answers after [`RETRY`], so that the next request is due at once.
fn answer(engine: &mut Engine, host: &mut Empty, response: PeerResponse) {
    let (_, request_id) = engine.stage.unanswered().unwrap();
    engine.step(Input::Response { request_id, response: Ok(response) }, at(3), 0, host);
}

fn admitted() -> PeerResponse {
    PeerResponse::Admitted(Box::new(Admission {
        member: joined(1),
        digest_key: [0; 32],
        log_positions: BTreeMap::new(),
        members: vec![joined(1), joined(2)],
        watermarks: Watermarks::default(),
        replicated_when_forgotten: BTreeMap::new(),
        format: 1,
    }))
}

#[test]
fn a_page_counts_as_progress_only_once_it_is_written() {
    let (mut engine, mut host) = joining();
    answer(&mut engine, &mut host, admitted());
    let half = Some(TreePosition(1 << 63));
    let page = PeerResponse::FetchedAll(Watermarks::default(), VersionBatch::pack(&[]), half);
    answer(&mut engine, &mut host, page);
    assert_eq!(engine.bootstrap_share(), Some(0.0));
    engine.step(Input::Tick, at(3), 0, &mut host);
    assert_eq!(engine.bootstrap_share(), Some(0.5));
}

#[test]
fn a_delayed_hello_does_not_make_a_node_take_its_cluster_for_empty() {
    let (mut engine, mut host) = joining();
    greet(&mut engine, &mut host, Phase::Uninitialized);
    answer(&mut engine, &mut host, admitted());
    assert_eq!(engine.phase(), Phase::Bootstrapping);
}

#[test]
fn a_receipt_that_is_written_before_the_first_sync_covers_what_was_copied() {
    let (mut engine, mut host) = joining();
    let copied = Timestamp::at(at(1).wall);
    let watermarks = Watermarks { replicated_up_to: copied, ..Watermarks::default() };
    let PeerResponse::Admitted(mut admission) = admitted() else { unreachable!() };
    admission.members.push(joined(3));
    admission.watermarks = watermarks;
    host.members = admission.members.iter().cloned().collect();
    answer(&mut engine, &mut host, PeerResponse::Admitted(admission));
    let last_page = PeerResponse::FetchedAll(watermarks, VersionBatch::pack(&[]), None);
    answer(&mut engine, &mut host, last_page);
    assert_eq!(engine.phase(), Phase::Syncing);
    engine.step(Input::Forget(node(3)), at(3), 0, &mut host);
    assert_eq!(host.receipt.complete_up_to(), copied);
}
