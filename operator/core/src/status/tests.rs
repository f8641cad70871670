mod failures;
mod links;
mod ready;

use serde_json::json;

use super::*;

use crate::connection::ClientPort;
use crate::observed::{
    ClusterFileState, Departure, Membership, NodePhase, ObservedClaim, ObservedMember,
    ObservedPeer, ObservedPod, ObservedSites,
};
use crate::plan::{BlockedReason, BlockedStep, OperationKind};

fn cluster() -> KvsCluster {
    serde_json::from_value(json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1",
        "kind": "KvsCluster",
        "metadata": { "name": "db", "namespace": "apps", "generation": 3 },
        "spec": { "storage": { "size": "1Gi" } },
    }))
    .unwrap()
}

fn input<'a>(
    cluster: &'a KvsCluster,
    observed: &'a ObservedState,
    plan: &'a Plan,
) -> StatusInput<'a> {
    let (newer, problem, missing_fields) = (None, None, None);
    StatusInput { cluster, observed, plan, template_hash: "t", newer, problem, missing_fields }
}

fn status_at(cluster: &KvsCluster, plan: &Plan, now: u64) -> KvsClusterStatus {
    let (now, cluster_file) = (UnixMillis(now), ClusterFileState::Present);
    let observed = ObservedState { now, cluster_file, ..ObservedState::default() };
    status(&input(cluster, &observed, plan))
}

fn condition(status: &KvsClusterStatus, kind: &str) -> (String, String) {
    let found = status.conditions.iter().find(|one| one.type_ == kind).unwrap();
    (found.status.clone(), found.reason.clone())
}

#[test]
fn status_is_stable() {
    let mut cluster = cluster();
    let first = status_at(&cluster, &Plan::default(), 1_000);
    cluster.status = Some(first.clone());
    assert_eq!(status_at(&cluster, &Plan::default(), 900_000), first);
    assert_eq!(first.endpoint.as_deref(), Some("https://db.apps.svc:8080"));
}

#[test]
fn overdue_steps_degrade_except_canaries_and_restores() {
    let all = [
        (BlockedReason::PodTerminating(1), "True"),
        (BlockedReason::CanaryNotPromoted("t".into()), "False"),
        (BlockedReason::Restoring, "False"),
    ];
    for (reason, late) in all {
        let wait =
            BlockedStep { kind: OperationKind::Rollout, step: "restart pod 1".into(), reason };
        let plan =
            Plan { kind: Some(OperationKind::Rollout), blocked: vec![wait], ..Plan::default() };
        let mut cluster = cluster();
        cluster.status = Some(status_at(&cluster, &plan, 0));
        let in_time = status_at(&cluster, &plan, 10 * 60_000);
        assert_eq!(condition(&in_time, "Degraded").0, "False");
        assert_eq!(condition(&status_at(&cluster, &plan, 10 * 60_000 + 1), "Degraded").0, late);
        assert_eq!(condition(&in_time, "Progressing"), ("True".into(), "Rollout".into()));
    }
}

#[test]
fn required_user_action_degrades_at_once() {
    let wait = BlockedStep {
        kind: OperationKind::Start,
        step: "start".into(),
        reason: BlockedReason::ClusterFileLost,
    };
    let plan = Plan { kind: Some(OperationKind::Start), blocked: vec![wait], ..Plan::default() };
    let status = status_at(&cluster(), &plan, 0);
    assert_eq!(condition(&status, "Degraded"), ("True".into(), "IdentityLost".into()));
    assert!(status.message.unwrap().contains("restore the Secret"));
}

#[test]
fn fenced_node_does_not_hide_other_problems() {
    let wait = |reason| BlockedStep {
        kind: OperationKind::Fence,
        step: "have every pod serve".into(),
        reason,
    };
    let fenced = Plan {
        kind: Some(OperationKind::Fence),
        blocked: vec![wait(BlockedReason::Fenced(1))],
        ..Plan::default()
    };
    let status = status_at(&cluster(), &fenced, 0);
    assert_eq!(condition(&status, "Degraded"), ("True".into(), "Fenced".into()));
    let refused = BlockedReason::InvalidConfig("revisions: 300".into());
    let both = Plan { blocked: vec![wait(BlockedReason::Fenced(1)), wait(refused)], ..fenced };
    let status = status_at(&cluster(), &both, 0);
    assert_eq!(condition(&status, "Degraded"), ("True".into(), "ConfigurationRefused".into()));
}

/// A node that synced with these ordinals a second ago.
fn node(ordinal: u32, departure: Option<Departure>, with: &[u32]) -> ObservedMember {
    let id = |ordinal: u32| Uuid::from_u128(u128::from(ordinal) + 1);
    let now = UnixMillis(100_000);
    let synced_until = Some(UnixMillis(99_000));
    let (name, membership, reachable) = (None, Membership::Joined, true);
    let peer = ObservedPeer {
        name,
        membership,
        reachable,
        synced_until,
        founded_apart: false,
        remote: false,
    };
    ObservedMember {
        node: id(ordinal),
        version: None,
        phase: NodePhase::Serving,
        draining: false,
        departure,
        now,
        peers: with.iter().map(|other| (id(*other), peer.clone())).collect(),
        secrets: Vec::new(),
        rescue: false,
        uptime: None,
        sites: ObservedSites::default(),
    }
}

/// A cluster with this number of pods, and these nodes.
fn of(replicas: u32, members: impl IntoIterator<Item = ObservedMember>) -> ObservedState {
    let mut observed = ObservedState { now: UnixMillis(100_000), ..ObservedState::default() };
    observed.members = (0..).zip(members).collect();
    observed.set = Some(crate::observed::ObservedStatefulSet {
        uid: "set".into(),
        resource_version: "1".into(),
        replicas,
        partition: Some(replicas),
        template_hash: "t".into(),
        size: 1,
        claim_template: String::new(),
        current: "r".into(),
        update: "r".into(),
        generation_observed: true,
        deleting: false,
    });
    observed
}

fn status_of(observed: &ObservedState) -> KvsClusterStatus {
    status(&input(&cluster(), observed, &Plan::default()))
}

#[test]
fn departed_node_does_not_count_as_out_of_sync() {
    let observed =
        of(2, [node(0, None, &[1]), node(1, None, &[0]), node(2, Some(Departure::Left), &[])]);
    assert_eq!(condition(&status_of(&observed), "Converged").0, "True");
}

#[test]
fn only_a_cluster_with_nodes_is_out_of_sync() {
    let (first, second) = (node(0, None, &[1]), node(1, None, &[0]));
    assert!(!is_out_of_sync(&status_of(&of(2, [first.clone(), second]))));
    assert!(is_out_of_sync(&status_of(&of(2, [first, node(1, None, &[])]))));
    assert!(!is_out_of_sync(&status_of(&ObservedState::default())));
}

#[test]
fn serving_node_behind_is_out_of_sync() {
    let out_of_sync = |observed: &ObservedState| {
        super::out_of_sync(&status_of(observed), observed).collect::<Vec<_>>()
    };
    let (met, alone) = (node(0, None, &[1]), node(1, None, &[0]));
    assert!(out_of_sync(&of(2, [met.clone(), alone.clone()])).is_empty());
    let third = node(2, None, &[0]);
    let observed = of(3, [met.clone(), alone.clone(), third.clone()]);
    assert_eq!(condition(&status_of(&observed), "Converged").0, "False");
    assert_eq!(out_of_sync(&observed), [0, 1, 2]);
    // A node in its initial sync is not asked to sync.
    let filling = ObservedMember { phase: NodePhase::Bootstrapping, ..third.clone() };
    assert_eq!(out_of_sync(&of(3, [met.clone(), alone.clone(), filling])), [0, 1]);
    let leaving = ObservedMember { departure: Some(Departure::Leaving), ..third };
    assert_eq!(out_of_sync(&of(3, [met, alone, leaving])), [0, 1]);
}

fn starting_pod() -> ObservedPod {
    ObservedPod {
        uid: "pod".into(),
        resource_version: "1".into(),
        revision: "r".into(),
        terminating: false,
        ready: crate::observed::Readiness::Never,
        problem: None,
        scheduled: true,
        supports_live_config: true,
        client_port: ClientPort::default(),
    }
}

fn pending_claim() -> ObservedClaim {
    ObservedClaim {
        uid: "claim".into(),
        resource_version: "1".into(),
        requested: 1,
        unbound: true,
        ..ObservedClaim::default()
    }
}

#[test]
fn pending_disk_is_reported() {
    let mut observed =
        ObservedState { cluster_file: ClusterFileState::Present, ..ObservedState::default() };
    let problem = Some("Unschedulable: none fits".into());
    observed.pods.insert(0, ObservedPod { problem, scheduled: false, ..starting_pod() });
    let problem = Some("storage class fast has made none".into());
    observed.claims.insert(0, ObservedClaim { problem, ..pending_claim() });
    let status = status_of(&observed);
    assert_eq!(condition(&status, "Degraded"), ("True".into(), "PodFails".into()));
    assert_eq!(condition(&status, "StorageReady"), ("False".into(), "ClaimPending".into()));
    let message = status.message.unwrap();
    assert!(message.contains("class fast") && message.contains("none fits"), "{message}");
    // A claim without a pod may stay pending.
    observed.pods.clear();
    assert_eq!(condition(&status_of(&observed), "StorageReady").0, "True");
}

#[test]
fn duplicate_node_is_reported() {
    let (first, second) = (node(0, None, &[1]), node(1, None, &[0]));
    let status = status_of(&of(3, [first, second.clone(), second]));
    assert_eq!(condition(&status, "Degraded"), ("True".into(), "DiskCopied".into()));
    assert!(status.message.unwrap().contains("disks 1 and 2"));
}

#[test]
fn outdated_crds_degrade() {
    let (cluster, observed, plan) = (cluster(), ObservedState::default(), Plan::default());
    let fields = Some("KvsCluster.spec.fenced");
    let input = StatusInput { missing_fields: fields, ..input(&cluster, &observed, &plan) };
    let status = status(&input);
    assert_eq!(condition(&status, "Degraded"), ("True".into(), "CrdsOlder".into()));
    let message = status.message.unwrap();
    assert!(message.contains("drops KvsCluster.spec.fenced"), "{message}");
}

/// A plan in which a pod is rejected for this reason.
fn refused(why: &str) -> Plan {
    let reason = BlockedReason::PodRefused(1, why.into());
    let wait = BlockedStep { kind: OperationKind::Start, step: "have all pods".into(), reason };
    Plan { kind: Some(OperationKind::Start), blocked: vec![wait], ..Plan::default() }
}

#[test]
fn rejected_pod_degrades_despite_changing_details() {
    let quota =
        |used: u32| refused(&format!("exceeded quota: two, requested: pods=1, used: pods={used}"));
    let mut cluster = cluster();
    let first = status_at(&cluster, &quota(2), 0);
    // It is reported at once, but may resolve in a moment.
    assert_eq!(condition(&first, "Degraded").0, "False");
    assert!(first.message.clone().unwrap().contains("exceeded quota: two"));
    cluster.status = Some(first);
    let second = status_at(&cluster, &quota(3), 30_000);
    assert_eq!(condition(&second, "Degraded").0, "False");
    cluster.status = Some(second);
    let third = status_at(&cluster, &quota(3), 31_000);
    assert_eq!(condition(&third, "Degraded"), ("True".into(), "PodRefused".into()));
}

#[test]
fn rejection_reason_outlives_its_event() {
    let status = status_at(&cluster(), &refused("exceeded quota: two"), 0);
    assert_eq!(previous_refusal(&status, 1).as_deref(), Some("exceeded quota: two"));
    assert_eq!(previous_refusal(&status, 2), None);
}

#[test]
fn write_error_does_not_hide_other_problems() {
    let wait = |reason| BlockedStep {
        kind: OperationKind::Fence,
        step: "have every pod serve".into(),
        reason,
    };
    let waits = vec![wait(BlockedReason::InvalidConfig("revisions: 300".into()))];
    let (cluster, plan) = (cluster(), Plan { blocked: waits, ..Plan::default() });
    let observed =
        ObservedState { cluster_file: ClusterFileState::Present, ..ObservedState::default() };
    let problem = Some("Service db: a policy denied the request");
    let status = status(&StatusInput { problem, ..input(&cluster, &observed, &plan) });
    assert_eq!(condition(&status, "Degraded"), ("True".into(), "StepFailed".into()));
    let message = status.message.unwrap();
    assert!(message.contains("Service db: a policy") && message.contains("revisions: 300"));
}
