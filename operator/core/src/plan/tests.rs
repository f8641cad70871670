//! Single decisions of the plan. The simulation in `tests/` covers sequences.

mod clocks;
mod disk_faults;
mod disks;
mod fence;
mod initialize;
mod rejected;
mod releases;
mod restore;
mod rollout;
mod rotation;
mod sites;
mod sizes;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kvs_types::UnixMillis;
use uuid::Uuid;

use super::*;
use crate::connection::ClientPort;
use crate::crd::{Retain, Tls};
use crate::names::Names;
use crate::observed::{
    Departure, Membership, NodePhase, ObservedClaim, ObservedMember, ObservedPeer, ObservedPod,
    ObservedSites, ObservedStatefulSet, Ordinal, Readiness, StoreState,
};

const NOW: u64 = 1_000_000;

fn desired(replicas: u32) -> DesiredState {
    DesiredState {
        names: Names::new("db", "apps"),
        is_site: false,
        join_only: false,
        replicas,
        mode: Mode::Running,
        tls: Tls::default(),
        forget: BTreeSet::new(),
        fenced: BTreeSet::new(),
        size: 1 << 30,
        class: None,
        claim_template: "c".into(),
        retain: Retain::DeleteOnScaleDown,
        canary: None,
        check_override: None,
        replace: None,
        start_empty: None,
        rotation: 0,
        backup: None,
        template_hash: "t".into(),
        pins_image: false,
    }
}

fn node(ordinal: Ordinal) -> Uuid {
    Uuid::from_u128(u128::from(ordinal) + 1)
}

/// A healthy cluster without changes.
fn settled(replicas: u32) -> ObservedState {
    let all = 0..replicas;
    ObservedState {
        now: UnixMillis(NOW),
        cluster_file: ClusterFileState::Present,
        set: Some(ObservedStatefulSet {
            uid: "set".into(),
            resource_version: "1".into(),
            replicas,
            partition: Some(replicas),
            template_hash: "t".into(),
            size: 1 << 30,
            claim_template: "c".into(),
            current: "r".into(),
            update: "r".into(),
            generation_observed: true,
            deleting: false,
        }),
        pods: all.clone().map(|ordinal| (ordinal, pod())).collect(),
        claims: all.clone().map(|ordinal| (ordinal, claim(ordinal))).collect(),
        members: all.map(|ordinal| (ordinal, member(ordinal, replicas))).collect(),
        event_reasons: BTreeMap::new(),
        node_problems: BTreeMap::new(),
        lacks_monitor_kind: false,
        copied_edge: None,
        connection_since: UnixMillis(NOW),
        missing_certificate: None,
        restore_pod: None,
        in_endpoints: BTreeSet::new(),
        fenced: BTreeSet::new(),
        store: StoreState::Initialized,
        keyring: None,
        namespace: None,
    }
}

fn pod() -> ObservedPod {
    ObservedPod {
        uid: "pod".into(),
        resource_version: "1".into(),
        revision: "r".into(),
        terminating: false,
        ready: Readiness::Since(UnixMillis(NOW - 10_000)),
        problem: None,
        scheduled: true,
        supports_live_config: true,
        client_port: ClientPort::default(),
    }
}

fn claim(ordinal: Ordinal) -> ObservedClaim {
    ObservedClaim {
        uid: "claim".into(),
        resource_version: "1".into(),
        requested: 1 << 30,
        node: Some(node(ordinal)),
        capacity: Some(1 << 30),
        ..ObservedClaim::default()
    }
}

fn delete(ordinal: Ordinal) -> Step {
    Step::DeleteClaim { ordinal, uid: "claim".into(), resource_version: "1".into() }
}

fn member(ordinal: Ordinal, replicas: u32) -> ObservedMember {
    let peer = |other: Ordinal| ObservedPeer {
        synced_until: Some(UnixMillis(NOW - 5_000)),
        ..ObservedPeer::new(format!("db-{other}"), Membership::Joined)
    };
    let others = (0..replicas).filter(|other| *other != ordinal);
    ObservedMember {
        node: node(ordinal),
        version: None,
        phase: NodePhase::Serving,
        draining: false,
        departure: None,
        now: UnixMillis(NOW),
        peers: others.map(|other| (node(other), peer(other))).collect(),
        secrets: Vec::new(),
        rescue: false,
        uptime: None,
        sites: ObservedSites::default(),
    }
}

fn rolling(replicas: u32) -> ObservedState {
    let mut observed = settled(replicas);
    observed.set.as_mut().unwrap().update = "s".into();
    observed
}

fn blocked(plan: &Plan) -> Vec<&'static str> {
    plan.blocked.iter().map(|wait| wait.reason.name()).collect()
}

#[test]
fn settled_cluster_needs_no_step() {
    let plan = plan(&desired(3), &settled(3));
    assert_eq!((plan.step, plan.kind, plan.blocked), (None, None, vec![]));
    assert_eq!(plan.set.unwrap().partition, Some(3));
}

#[test]
fn cluster_file_is_created_first_but_never_for_existing_disks() {
    let mut observed = ObservedState::default();
    assert_eq!(plan(&desired(3), &observed).step, Some(Step::CreateClusterFile));
    observed.claims.insert(0, claim(0));
    let lost = plan(&desired(3), &observed);
    assert_eq!(
        (lost.set, lost.step.clone(), blocked(&plan(&desired(3), &observed))),
        (None, None, vec!["IdentityLost"])
    );
}

#[test]
fn single_empty_node_initializes_the_cluster() {
    let mut observed = ObservedState { store: StoreState::New, ..settled(1) };
    observed.members.get_mut(&0).unwrap().phase = NodePhase::Uninitialized;
    observed.claims.get_mut(&0).unwrap().node = None;
    assert_eq!(
        plan(&desired(1), &observed).step,
        Some(Step::InitializeCluster { ordinal: 0, node: node(0) })
    );
    let mut before = observed.clone();
    before.claims.insert(1, claim(1));
    assert_eq!(plan(&desired(1), &before).step, None);
    assert_eq!(plan(&desired(2), &observed).step, None);
}

#[test]
fn paused_cluster_is_not_changed() {
    let paused = DesiredState { mode: Mode::Paused, ..desired(1) };
    assert_eq!(plan(&paused, &rolling(3)), Plan::default());
}

#[test]
fn scale_down_drains_removes_and_records_a_node_first() {
    let desired = desired(2);
    let mut observed = settled(3);
    let leaver = node(2);
    assert_eq!(plan(&desired, &observed).step, Some(Step::DrainNode { ordinal: 2, node: leaver }));
    observed.members.get_mut(&2).unwrap().draining = true;
    assert_eq!(blocked(&plan(&desired, &observed)), ["Draining"]);
    observed.pods.get_mut(&2).unwrap().ready = Readiness::Lost(UnixMillis(NOW - 4_999));
    assert_eq!(blocked(&plan(&desired, &observed)), ["Draining"]);
    observed.pods.get_mut(&2).unwrap().ready = Readiness::Lost(UnixMillis(NOW - 5_000));
    // Regardless of clocks: while clients are routed to it, it must accept their writes.
    observed.in_endpoints.insert(2);
    assert_eq!(blocked(&plan(&desired, &observed)), ["Draining"]);
    observed.in_endpoints.clear();
    assert_eq!(plan(&desired, &observed).step, Some(Step::RemoveNode { ordinal: 2, node: leaver }));
    observed.members.get_mut(&2).unwrap().departure = Some(Departure::Leaving);
    // A new number of replicas waits.
    let five = DesiredState { replicas: 5, ..desired.clone() };
    assert_eq!(plan(&five, &observed).set.unwrap().replicas, 3);
    observed.members.get_mut(&2).unwrap().departure = Some(Departure::Left);
    let noted = plan(&desired, &observed).step.unwrap();
    assert!(
        matches!(noted, Step::AnnotateClaim { ordinal: 2, decommissioned: true, .. }),
        "{noted:?}"
    );
    observed.claims.get_mut(&2).unwrap().decommissioned = true;
    assert_eq!(blocked(&plan(&desired, &observed)), ["NoProof"]);
    for survivor in [0, 1] {
        let peers = &mut observed.members.get_mut(&survivor).unwrap().peers;
        peers.get_mut(&leaver).unwrap().membership = Membership::Left;
    }
    assert_eq!(plan(&desired, &observed).set.unwrap().replicas, 2);
}

#[test]
fn departed_node_does_not_block_a_higher_one() {
    let mut observed = settled(4);
    observed.pods.get_mut(&2).unwrap().ready = Readiness::Lost(UnixMillis(NOW - 10_000));
    observed.claims.get_mut(&2).unwrap().decommissioned = true;
    observed.members.get_mut(&2).unwrap().departure = Some(Departure::Leaving);
    assert_eq!(blocked(&plan(&desired(1), &observed)), ["PodNotReady"]);
    observed.members.get_mut(&2).unwrap().departure = Some(Departure::Left);
    assert_eq!(
        plan(&desired(1), &observed).step,
        Some(Step::DrainNode { ordinal: 3, node: node(3) })
    );
}

#[test]
fn member_unknown_to_all_others_is_kept() {
    let mut observed = settled(3);
    observed.members.remove(&2);
    observed.pods.get_mut(&2).unwrap().ready = Readiness::Lost(UnixMillis(NOW - 60_000));
    for other in [0, 1] {
        observed.members.get_mut(&other).unwrap().peers.remove(&node(2));
    }
    let wait = plan(&desired(2), &observed);
    assert_eq!((wait.step.clone(), blocked(&wait)), (None, vec!["NoProof"]));
}

#[test]
fn leaving_node_stays_if_no_other_is_ready() {
    let mut observed = settled(2);
    observed.members.get_mut(&1).unwrap().departure = Some(Departure::Leaving);
    observed.pods.get_mut(&1).unwrap().ready = Readiness::Lost(UnixMillis(NOW - 10_000));
    assert_eq!(plan(&desired(1), &observed).step, None);
    observed.pods.get_mut(&0).unwrap().ready = Readiness::Lost(UnixMillis(NOW));
    observed.members.remove(&0);
    assert_eq!(
        plan(&desired(1), &observed).step,
        Some(Step::EvictPod { ordinal: 1, uid: "pod".into() })
    );
}

#[test]
fn lost_member_blocks_until_it_is_forgotten() {
    let mut observed = settled(3);
    observed.members.remove(&2);
    observed.pods.get_mut(&2).unwrap().ready = Readiness::Lost(UnixMillis(NOW - 60_000));
    for survivor in [0, 1] {
        let peers = &mut observed.members.get_mut(&survivor).unwrap().peers;
        peers.get_mut(&node(2)).unwrap().reachable = false;
    }
    assert_eq!(blocked(&plan(&desired(2), &observed)), ["MemberDead"]);
    let forget = DesiredState { forget: [node(2)].into(), ..desired(2) };
    assert_eq!(plan(&forget, &observed).step, Some(Step::ForgetNode { ordinal: 0, node: node(2) }));
    let alive = settled(3);
    let kept = plan(&DesiredState { replicas: 3, ..forget }, &alive).step;
    assert!(matches!(kept, Some(Step::RejectRequests { ordinal: 2, .. })), "{kept:?}");
}
