//! Starting from a backup.

use super::*;
use crate::observed::{ObservedRestorePod, Outcome, RestoreState, StoreState};

fn from_backup() -> DesiredState {
    DesiredState { backup: Some("kvs-1".into()), ..desired(3) }
}

fn empty() -> ObservedState {
    ObservedState {
        now: UnixMillis(NOW),
        cluster_file: ClusterFileState::Present,
        ..ObservedState::default()
    }
}

fn first(restore: Option<RestoreState>) -> ObservedClaim {
    ObservedClaim { node: None, restore, ..claim(0) }
}

fn restore_pod(outcome: Option<Outcome>) -> ObservedRestorePod {
    ObservedRestorePod {
        uid: "restorer".into(),
        resource_version: "1".into(),
        claim: "claim".into(),
        terminating: false,
        outcome,
        problem: None,
    }
}

/// The first disk and the restore pod exist.
fn restoring(pod: ObservedRestorePod) -> ObservedState {
    let mut observed = empty();
    observed.claims.insert(0, first(Some(RestoreState::Begun)));
    observed.restore_pod = Some(pod);
    observed
}

fn step(observed: &ObservedState) -> Option<Step> {
    let plan = plan(&from_backup(), observed);
    assert_eq!(plan.set, None);
    plan.step
}

#[test]
fn backup_is_restored_before_any_pod_exists() {
    let mut observed = empty();
    assert_eq!(step(&observed), Some(Step::CreateFirstClaim { size: 1 << 30 }));
    observed.claims.insert(0, first(Some(RestoreState::Begun)));
    assert_eq!(step(&observed), Some(Step::StartRestore { claim: "claim".into() }));
    let runs = plan(&from_backup(), &restoring(restore_pod(None)));
    assert_eq!(
        (runs.set.clone(), runs.step.clone(), blocked(&runs)),
        (None, None, vec!["Restoring"])
    );
    let done = Step::SetRestoreState { uid: "claim".into(), restore: Some(RestoreState::Done) };
    assert_eq!(step(&restoring(restore_pod(Some(Outcome::Succeeded)))), Some(done));
}

#[test]
fn failed_or_outdated_restore_pod_is_deleted() {
    let end =
        || Some(Step::DeleteRestorePod { uid: "restorer".into(), resource_version: "1".into() });
    assert_eq!(step(&restoring(restore_pod(Some(Outcome::Failed)))), end());
    let other =
        ObservedRestorePod { claim: "other".into(), ..restore_pod(Some(Outcome::Succeeded)) };
    assert_eq!(step(&restoring(other.clone())), end());
    assert_eq!(step(&restoring(ObservedRestorePod { terminating: true, ..other })), None);
}

#[test]
fn restore_failure_is_reported() {
    let problem = Some("CrashLoopBackOff: no such backup".to_owned());
    let plan =
        plan(&from_backup(), &restoring(ObservedRestorePod { problem, ..restore_pod(None) }));
    let reason = &plan.blocked[0].reason;
    assert!(
        reason.needs_user_action() && reason.to_string().contains("no such backup"),
        "{reason}"
    );
}

#[test]
fn other_nodes_wait_for_the_restored_one() {
    let mut observed = restoring(restore_pod(Some(Outcome::Succeeded)));
    observed.claims.insert(0, first(Some(RestoreState::Done)));
    assert_eq!(plan(&from_backup(), &observed).set.unwrap().replicas, 1);
    let asleep = DesiredState { mode: Mode::Hibernated, ..from_backup() };
    assert_eq!(plan(&asleep, &observed).set.unwrap().replicas, 0);
    let one = settled(1);
    (observed.set, observed.pods) = (one.set, one.pods);
    observed.claims.get_mut(&0).unwrap().node = Some(node(0));
    assert!(matches!(plan(&from_backup(), &observed).step, Some(Step::DeleteRestorePod { .. })));
    observed.restore_pod = None;
    assert_eq!(plan(&from_backup(), &observed).set.unwrap().replicas, 1);
    observed.members = one.members;
    let serves = plan(&from_backup(), &observed);
    assert_eq!(serves.set.unwrap().replicas, 1);
    assert_eq!(serves.step, Some(Step::SetRestoreState { uid: "claim".into(), restore: None }));
    observed.claims.get_mut(&0).unwrap().restore = None;
    assert_eq!(plan(&from_backup(), &observed).set.unwrap().replicas, 3);
}

#[test]
fn existing_disks_or_pods_prevent_a_restore() {
    let mut observed = empty();
    observed.claims.insert(0, first(None));
    assert!(plan(&from_backup(), &observed).set.is_some());
    observed.claims = [(1, claim(1))].into();
    assert!(plan(&from_backup(), &observed).set.is_some());
    let mut lost = settled(3);
    lost.claims.clear();
    assert_eq!(plan(&from_backup(), &lost).step, None);
}

#[test]
fn restore_waits_for_remains_of_a_deleted_cluster() {
    let mut observed = ObservedState { set: None, ..settled(2) };
    observed.members.clear();
    observed.pods.values_mut().for_each(|pod| pod.terminating = true);
    assert_eq!(blocked(&plan(&from_backup(), &observed)), ["PodNotReady"]);
    observed.pods.clear();
    assert!(plan(&from_backup(), &observed).set.is_some(), "its disks stay");
    observed.claims.values_mut().for_each(|claim| claim.deleting = true);
    assert_eq!(blocked(&plan(&from_backup(), &observed)), ["DiskGoing"]);
}

#[test]
fn deleted_first_claim_ends_its_restore_pod() {
    let mut observed = restoring(restore_pod(None));
    observed.claims.get_mut(&0).unwrap().deleting = true;
    assert!(matches!(step(&observed), Some(Step::DeleteRestorePod { .. })));
    observed.restore_pod = None;
    assert_eq!(blocked(&plan(&from_backup(), &observed)), ["DiskGoing"]);
}

#[test]
fn cancelled_restore_is_ignored() {
    let mut observed = empty();
    observed.claims.insert(0, first(Some(RestoreState::Begun)));
    assert!(plan(&desired(3), &observed).set.is_some());
    let one = settled(3);
    (observed.set, observed.pods) = (one.set, one.pods);
    let forgets = Step::SetRestoreState { uid: "claim".into(), restore: None };
    assert_eq!(plan(&desired(3), &observed).step, Some(forgets));
}

#[test]
fn join_only_does_not_prevent_the_restore_of_a_cluster_that_is_no_site() {
    let join_only = DesiredState { join_only: true, ..from_backup() };
    assert!(matches!(plan(&join_only, &empty()).step, Some(Step::CreateFirstClaim { .. })));
    let restored = restoring(restore_pod(Some(Outcome::Succeeded)));
    assert_eq!(plan(&join_only, &restored).step, step(&restored));
}

#[test]
fn a_site_with_join_only_waits_for_a_link_instead_of_restoring() {
    let site = DesiredState { join_only: true, is_site: true, ..from_backup() };
    let anew = plan(&site, &empty());
    assert_eq!((anew.step, anew.store), (None, StoreState::Unknown));
    assert_eq!(anew.set.unwrap().replicas, 3);
}
