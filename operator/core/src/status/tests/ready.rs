//! What Helm, Flux and `kubectl wait` see.

use super::*;
use crate::crd::Mode;
use crate::observed::Readiness;

fn serving() -> ObservedState {
    let pod = ObservedPod { ready: Readiness::Since(UnixMillis(0)), ..starting_pod() };
    let pods = (0..3).map(|at| (at, pod.clone())).collect();
    let nodes = [node(0, None, &[1, 2]), node(1, None, &[0, 2]), node(2, None, &[0, 1])];
    ObservedState { pods, ..of(3, nodes) }
}

fn blocked(kind: OperationKind, reason: BlockedReason) -> Plan {
    let wait = BlockedStep { kind, step: "restart pod 1".into(), reason };
    Plan { kind: Some(kind), blocked: vec![wait], ..Plan::default() }
}

fn at_canary() -> Plan {
    blocked(OperationKind::Rollout, BlockedReason::CanaryNotPromoted("t".into()))
}

fn is_ready(mode: Mode, observed: &ObservedState, plan: &Plan) -> bool {
    let mut cluster = cluster();
    cluster.spec.mode = mode;
    condition(&status(&input(&cluster, observed, plan)), "Ready").0 == "True"
}

#[test]
fn a_cluster_in_sync_is_not_ready_while_a_change_is_pending() {
    let begun = Plan { kind: Some(OperationKind::Rollout), ..Plan::default() };
    let invalid = blocked(OperationKind::Rollout, BlockedReason::InvalidConfig(String::new()));
    assert!(is_ready(Mode::Running, &serving(), &Plan::default()));
    assert!(!is_ready(Mode::Running, &serving(), &begun));
    assert!(!is_ready(Mode::Running, &serving(), &invalid));
}

#[test]
fn a_cluster_without_pods_is_ready_only_if_it_is_stopped() {
    let (empty, settled) = (ObservedState::default(), Plan::default());
    assert!(!is_ready(Mode::Running, &empty, &settled));
    assert!(is_ready(Mode::Paused, &empty, &settled));
    assert!(is_ready(Mode::Hibernated, &empty, &settled));
    assert!(!is_ready(Mode::Hibernated, &serving(), &settled));
}

#[test]
fn canaries_have_to_serve() {
    let mut observed = serving();
    assert!(is_ready(Mode::Running, &observed, &at_canary()));
    observed.pods.insert(2, starting_pod());
    assert!(!is_ready(Mode::Running, &observed, &at_canary()));
}

#[test]
fn a_cluster_with_a_fenced_node_is_ready_unless_that_blocks_a_rollout() {
    let mut observed = serving();
    observed.pods.insert(2, starting_pod());
    observed.fenced.insert(2);
    let fenced = |kind| blocked(kind, BlockedReason::Fenced(2));
    assert!(is_ready(Mode::Running, &observed, &fenced(OperationKind::Fence)));
    assert!(!is_ready(Mode::Running, &observed, &fenced(OperationKind::Rollout)));
}

#[test]
fn plain_http_that_nobody_has_chosen_is_named_and_fails_no_release() {
    for (tls, version, notice) in [
        (json!({ "mode": "Off" }), "0.5.0", Some("PlainHttp")),
        (json!({ "mode": "Off", "allowPlainHttp": true }), "0.5.0", None),
        (json!({}), "0.5.0", Some("TlsUnavailable")),
        (json!({}), "0.6.0", None),
    ] {
        let (mut cluster, mut observed) = (cluster(), serving());
        cluster.spec.tls = serde_json::from_value(tls).unwrap();
        observed.members.values_mut().for_each(|member| member.version = Some(version.into()));
        let status = status(&input(&cluster, &observed, &Plan::default()));
        let found = status.conditions.iter().find(|one| one.type_ == one.reason);
        assert_eq!(found.map(|one| one.type_.as_str()), notice);
        assert_eq!(condition(&status, "Ready").0, "True");
        assert_eq!(condition(&status, "Degraded").0, "False");
    }
}

#[test]
fn the_message_says_why_a_canary_does_not_start() {
    let mut observed = serving();
    observed
        .pods
        .insert(2, ObservedPod { problem: Some("Unschedulable".into()), ..starting_pod() });
    let all = status(&input(&cluster(), &observed, &at_canary())).conditions;
    let ready = all.iter().find(|one| one.type_ == "Ready").unwrap();
    assert_eq!(ready.message, "pod 2: Unschedulable");
}

#[test]
fn a_cluster_is_ready_only_with_its_groups() {
    let (mut cluster, mut access) = (cluster(), AccessReport::default());
    cluster.spec.groups = serde_json::from_value(json!([{ "name": "shop" }])).unwrap();
    let with = |cluster: &KvsCluster, access: &AccessReport, now| {
        let mut status = status(&input(cluster, &serving(), &Plan::default()));
        access.add_to(&mut status, cluster, UnixMillis(now));
        status
    };
    let waiting = with(&cluster, &access, 0);
    assert_eq!(condition(&waiting, "Ready"), ("False".into(), "TeamsPending".into()));
    cluster.status = Some(waiting.clone());
    assert_eq!(with(&cluster, &access, 60_000), waiting);
    access.teams.insert(waiting.declared[0].clone(), Ok(()));
    assert_eq!(condition(&with(&cluster, &access, 0), "Ready").0, "True");
}

#[test]
fn orphaned_users_are_a_warning_until_a_check_finds_none() {
    let mut cluster = cluster();
    for (orphans, message, events) in [
        (Some(vec!["cart".into()]), Some("cart"), 1),
        (None, Some("cart"), 0),
        (Some(Vec::new()), None, 0),
    ] {
        let mut new = status(&input(&cluster, &serving(), &Plan::default()));
        AccessReport { orphans, ..AccessReport::default() }.add_to(
            &mut new,
            &cluster,
            UnixMillis(0),
        );
        let before = cluster.status.replace(new.clone()).unwrap_or_default();
        assert_eq!((new.message.as_deref(), warnings(&before, &new).len()), (message, events));
        assert_eq!(condition(&new, "Ready").0, "True");
    }
}
