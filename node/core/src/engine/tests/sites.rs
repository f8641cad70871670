//! What a gateway decides by itself. The simulation tests how sites work together.

use super::*;
use crate::site::SiteName;
use crate::wire::{Forwarded, GatewayReport, Health, Heartbeat, LinkState};

fn site(name: &str) -> SiteName {
    name.parse().unwrap()
}

/// The only member of the site `fra`, to which node 9 of `iad` has opened a link.
fn gateway() -> (Engine, Empty) {
    let (mut engine, mut host) = founder();
    engine.config.site = Some(site("fra"));
    let opened = LinkEvent::Opened { peer: node(9), site: site("iad"), address: None };
    engine.step(Input::Link(opened), at(1), 0, &mut host);
    (engine, host)
}

fn join(engine: &mut Engine, host: &mut Empty, id: u8) -> PeerResponse {
    let request = PeerRequest::Join(hello(id, Phase::Uninitialized, at(1).wall));
    let effects = engine.step(Input::Request { peer: node(id), request }, at(1), 0, host);
    let response =
        |effect| if let Effect::Respond(response) = effect { Some(response) } else { None };
    effects.into_iter().find_map(response).unwrap()
}

#[test]
fn a_node_is_at_its_site_from_its_admission_on() {
    let (mut engine, mut host) = gateway();
    for (id, name) in [(9, "iad"), (2, "fra")] {
        join(&mut engine, &mut host, id);
        assert_eq!(host.members.site_of(node(id)), Some(&site(name)));
    }
    assert_eq!(engine.local_members().collect::<Vec<_>>(), [node(2)]);
}

#[test]
fn a_second_site_joins_only_once_all_members_have_a_site() {
    let (mut engine, mut host) = gateway();
    host.members.insert(joined(2));
    change_members(&mut engine, &mut host, 1);
    let refusal = Refusal::MemberWithoutSite("2".into());
    assert_eq!(join(&mut engine, &mut host, 9), PeerResponse::Refused(refusal));
    assert_eq!(host.members.get(node(9)), None);
}

#[test]
fn a_misspelt_site_does_not_shrink_a_majority() {
    let (mut engine, mut host) = gateway();
    let record = NodeRecord { node: node(2), site: site("far"), newest_format: 2, secrets: vec![] };
    host.write_members(&[joined(2)], &[record]).unwrap();
    change_members(&mut engine, &mut host, 1);
    assert!(engine.coverage().site_members.is_empty());
    engine.step(Input::Reachable(node(2)), at(2), 0, &mut host);
    assert_eq!(*engine.coverage().site_members, [node(2)]);
}

#[test]
fn even_an_unused_store_does_not_give_way_over_a_link() {
    let (mut engine, mut host) = gateway();
    host.is_unused = true;
    let membership = MemberRecords::from_iter([joined(9)]).summary();
    let hello = Hello { membership, ..*hello(9, Phase::Serving, at(1).wall) };
    let request = PeerRequest::Hello(Box::new(hello));
    engine.step(Input::Request { peer: node(9), request }, at(1), 0, &mut host);
    run_until(&mut engine, &mut host, 4);
    assert!(!engine.stopped && !engine.is_gateway());
    let links = engine.status(at(4)).links;
    assert!(links[0].state.error().unwrap().contains("founded apart"));
    assert!(links[0].state.allows_rejoin());
}

#[test]
fn an_empty_node_with_links_founds_no_cluster() {
    let mut host = Empty::default();
    let mut engine = engine(&host, true, false);
    engine.config.has_seeds = false;
    (engine.config.site, engine.config.links) = (Some(site("iad")), vec!["fra:9081".into()]);
    engine.step(Input::Tick, at(0), 0, &mut host);
    run_until(&mut engine, &mut host, 600);
    assert_eq!(engine.waiting().unwrap().reason, WaitReason::Links);
}

#[test]
fn a_site_behind_a_busy_link_stays_reachable_until_the_link_fails() {
    let (mut engine, mut host) = gateway();
    let record = NodeRecord { node: node(5), site: site("sin"), newest_format: 2, secrets: vec![] };
    host.write_members(&[joined(5)], &[record]).unwrap();
    change_members(&mut engine, &mut host, 1);
    engine.peers.get_mut(&node(9)).unwrap().stream = LogStream::Open;
    let (last_write, current_at) = (Timestamp::MIN, at(1).wall);
    let heartbeats = vec![Heartbeat { origin: node(5), links_crossed: 1, last_write, current_at }];
    let message = Forwarded::Report(GatewayReport { heartbeats, ..GatewayReport::default() });
    engine.step(Input::Forwarded { peer: node(9), message }, at(1), 0, &mut host);
    assert_eq!(engine.site_to_forget(&site("sin"), at(40)), Err(ForgetError::ReachableSite));
    let closed = LinkEvent::Closed { peer: node(9), error: "silent".into() };
    engine.step(Input::Link(closed), at(40), 0, &mut host);
    assert_eq!(engine.site_to_forget(&site("sin"), at(40)), Ok(vec![node(5)]));
}

#[test]
fn a_member_of_a_site_names_the_setting_that_it_lacks_for_a_link() {
    let (mut engine, mut host) = founder();
    let records = [(engine.config.node, "fra"), (node(5), "sin")].map(|(node, name)| NodeRecord {
        node,
        site: site(name),
        newest_format: 2,
        secrets: vec![],
    });
    host.write_members(&[joined(5)], &records).unwrap();
    change_members(&mut engine, &mut host, 1);
    let links = engine.status(at(1)).links;
    assert!(matches!(&links[0].state, LinkState::Down(error) if error.contains("`site`")));
}

/// A [`gateway`] whose link has heartbeats of node 5 of `iad`, and none of node 6.
fn gateway_with_remote_members(second: u64) -> (Engine, Empty) {
    let (mut engine, mut host) = gateway();
    let record =
        |id| NodeRecord { node: node(id), site: site("iad"), newest_format: 2, secrets: vec![] };
    host.write_members(&[joined(5), joined(6)], &[record(5), record(6)]).unwrap();
    change_members(&mut engine, &mut host, 1);
    let (last_write, current_at) = (Timestamp::MIN, at(second).wall);
    let heartbeats = vec![Heartbeat { origin: node(5), links_crossed: 0, last_write, current_at }];
    let report = GatewayReport { heartbeats, ..GatewayReport::default() };
    let far = engine.peers.get_mut(&node(9)).unwrap();
    (far.stream, far.last_report) = (LogStream::Open, Some((report, at(second).uptime)));
    engine.sites.current_at.insert(node(5), at(second).uptime);
    (engine, host)
}

#[test]
fn an_unreachable_member_does_not_hide_the_lag_of_the_others() {
    let (engine, _) = gateway_with_remote_members(500);
    let sites = engine.status(at(570)).sites;
    let iad = sites.iter().find(|found| found.name == site("iad")).unwrap();
    assert_eq!(iad.reachable_lag, Some(Duration::from_secs(70)));
    assert!(iad.lag > Some(Duration::from_secs(500)));
}

#[test]
fn a_remote_fault_ends_even_if_the_message_of_its_end_is_lost() {
    let (mut engine, mut host) = gateway_with_remote_members(1);
    let (disk_fault, problems) = (Some(DiskFault::Full), vec!["log-stalled".to_owned()]);
    let health =
        Health { node: node(5), links_crossed: 0, disk_fault, clock_offset: None, problems };
    let message = Forwarded::Health(vec![health.clone()]);
    engine.step(Input::Forwarded { peer: node(9), message }, at(1), 0, &mut host);
    assert_eq!(engine.health_of(node(5), at(20)), Some(Health { links_crossed: 1, ..health }));
    assert_eq!(
        [engine.health_of(node(6), at(20)), engine.health_of(node(5), at(21))],
        [None, None]
    );
}
