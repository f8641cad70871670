//! Disk sizes that cannot be provisioned, and are reduced again.

use super::*;
use crate::observed::RestoreState;

const GIB: u64 = 1 << 30;
/// A typing error.
const TOO_LARGE: u64 = 10_000 * GIB;

/// A cluster whose disks cannot grow.
fn stuck(replicas: u32) -> ObservedState {
    let mut observed = settled(replicas);
    observed.set.as_mut().unwrap().size = TOO_LARGE;
    observed.claims.values_mut().for_each(|claim| claim.requested = TOO_LARGE);
    observed
}

fn lower(ordinal: Ordinal, size: u64) -> Step {
    Step::ReduceClaimRequest { ordinal, uid: "claim".into(), size }
}

#[test]
fn failed_growth_is_reduced_to_the_minimum() {
    let mut observed = stuck(2);
    // Kubernetes only accepts more than the current size.
    let least = GIB + (1 << 20);
    assert_eq!(plan(&desired(2), &observed).step, Some(lower(0, least)));
    let between = DesiredState { size: 5 * GIB, ..desired(2) };
    assert_eq!(plan(&between, &observed).step, Some(lower(0, 5 * GIB)));
    // One has grown meanwhile.
    observed.claims.get_mut(&0).unwrap().capacity = Some(TOO_LARGE);
    assert_eq!(plan(&desired(2), &observed).step, Some(lower(1, least)));
    observed.claims.get_mut(&1).unwrap().requested = least;
    let again = Step::OrphanStatefulSet { uid: "set".into(), resource_version: "1".into() };
    assert_eq!(plan(&desired(2), &observed).step, Some(again));
    observed.set.as_mut().unwrap().size = GIB;
    assert_eq!(plan(&desired(2), &observed).kind, None);
    // Storage drivers round up.
    observed.claims.get_mut(&1).unwrap().capacity = Some(2 * GIB);
    assert_eq!(plan(&desired(2), &observed).kind, None);
}

#[test]
fn growth_requested_by_users_is_kept() {
    let mut observed = settled(2);
    let claim = observed.claims.get_mut(&1).unwrap();
    claim.requested = 3 * GIB;
    assert_eq!(plan(&desired(2), &observed).kind, None);
    // The operator requested it before it recreated the StatefulSet.
    observed.claims.get_mut(&1).unwrap().operator_requested = Some(3 * GIB);
    assert_eq!(plan(&desired(2), &observed).step, Some(lower(1, GIB + (1 << 20))));
}

/// A new cluster whose disks cannot be provisioned.
fn without_disks(size: u64) -> ObservedState {
    let mut observed = settled(2);
    observed.members.clear();
    observed.set.as_mut().unwrap().size = size;
    for pod in observed.pods.values_mut() {
        let problem = Some("Unschedulable".to_owned());
        *pod = ObservedPod { ready: Readiness::Never, scheduled: false, problem, ..pod.clone() };
    }
    for claim in observed.claims.values_mut() {
        let (capacity, node) = (None, None);
        *claim = ObservedClaim { requested: size, unbound: true, capacity, node, ..claim.clone() };
    }
    observed
}

fn recreate_claim(ordinal: Ordinal, pod: Option<&str>) -> Step {
    let pod = pod.map(Into::into);
    Step::RecreateClaim { ordinal, uid: "claim".into(), resource_version: "1".into(), pod }
}

#[test]
fn pending_claims_are_recreated_with_a_new_size() {
    let mut observed = without_disks(TOO_LARGE);
    assert!(matches!(plan(&desired(2), &observed).step, Some(Step::OrphanStatefulSet { .. })));
    observed.set.as_mut().unwrap().size = GIB;
    assert_eq!(plan(&desired(2), &observed).step, Some(recreate_claim(0, Some("pod"))));
    observed.claims.insert(0, ObservedClaim { requested: GIB, ..observed.claims[&0].clone() });
    assert_eq!(plan(&desired(2), &observed).step, Some(recreate_claim(1, Some("pod"))));
    // A volume was found or chosen.
    observed.claims.get_mut(&1).unwrap().unbound = false;
    assert_ne!(plan(&desired(2), &observed).step, Some(recreate_claim(1, Some("pod"))));
}

/// The pod that the rollout recreated has no disk, so the rollout never ends.
#[test]
fn pending_claims_are_recreated_during_a_rollout() {
    let (mut observed, starved) = (rolling(2), without_disks(TOO_LARGE));
    let set = observed.set.as_mut().unwrap();
    (set.partition, set.size) = (Some(1), TOO_LARGE);
    observed.members.remove(&1);
    observed.claims.insert(1, starved.claims[&1].clone());
    observed.pods.insert(1, ObservedPod { revision: "s".into(), ..starved.pods[&1].clone() });
    assert!(matches!(plan(&desired(2), &observed).step, Some(Step::OrphanStatefulSet { .. })));
    observed.claims.get_mut(&1).unwrap().unbound = false;
    assert_eq!(plan(&desired(2), &observed).step, None);
}

#[test]
fn pending_claims_are_recreated_with_a_new_class() {
    let mut observed = without_disks(GIB);
    let other =
        DesiredState { class: Some("there".into()), claim_template: "of it".into(), ..desired(2) };
    assert!(matches!(plan(&other, &observed).step, Some(Step::OrphanStatefulSet { .. })));
    observed.set.as_mut().unwrap().claim_template = "of it".into();
    observed.claims.get_mut(&0).unwrap().class = Some("there".into());
    assert_eq!(plan(&other, &observed).step, Some(recreate_claim(1, Some("pod"))));
}

#[test]
fn pending_restore_claim_is_recreated() {
    let desired = DesiredState { backup: Some("kvs-1".into()), ..desired(2) };
    let mut observed =
        ObservedState { cluster_file: ClusterFileState::Present, ..ObservedState::default() };
    let begun = Some(RestoreState::Begun);
    let claim = ObservedClaim { restore: begun, ..without_disks(TOO_LARGE).claims[&0].clone() };
    observed.claims.insert(0, claim);
    assert_eq!(plan(&desired, &observed).step, Some(recreate_claim(0, None)));
    observed.claims.get_mut(&0).unwrap().requested = GIB;
    assert!(matches!(plan(&desired, &observed).step, Some(Step::StartRestore { .. })));
}
