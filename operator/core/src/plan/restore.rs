//! Starting a cluster from a backup.
//!
//! The backup is restored onto the first disk before there is a `StatefulSet`, and the claim records the
//! progress until its node has served. Other nodes start only after that, since empty nodes would initialize
//! a cluster of their own. A claim without this record is never restored to.

use super::step::{OperationKind, Plan, Step};
use super::{BlockedReason, ClusterView, StageResult, disks};
use crate::observed::{NodePhase, ObservedClaim, ObservedRestorePod, Outcome, RestoreState};

/// The next step before there are pods; `None` if there is no backup to restore.
pub(super) fn restore_first_disk(view: &ClusterView<'_>) -> Option<Plan> {
    let (observed, backup) = (view.observed, view.desired.backup.as_deref()?);
    if observed.set.is_some() || observed.pods.values().any(|pod| !pod.terminating) {
        return None;
    }
    let wait =
        |reason| Plan::blocked(OperationKind::Start, format!("restore backup {backup}"), reason);
    // Pods of a deleted cluster may be terminating, and their disks with them.
    if let Some(last) = observed.pods.keys().next() {
        return Some(wait(BlockedReason::PodTerminating(*last)));
    }
    let Some((first, _)) = observed.claims.first_key_value() else {
        if view.desired.join_only && view.desired.is_site {
            // The backup may be far older than the store, so a site copies the data of another one instead.
            return None;
        }
        return Some(Plan::step(
            OperationKind::Start,
            Step::CreateFirstClaim { size: view.desired.size },
        ));
    };
    let begun = observed.claims.get(&0).filter(|claim| claim.restore == Some(RestoreState::Begun));
    match begun.map(|claim| restore_disk(view, claim)) {
        Some(Ok(step)) => Some(Plan::step(OperationKind::Start, step)),
        Some(Err(reason)) => Some(wait(reason)),
        None => observed
            .claims
            .values()
            .all(|claim| claim.deleting)
            .then(|| wait(BlockedReason::DiskTerminating(*first))),
    }
}

fn restore_disk(view: &ClusterView<'_>, claim: &ObservedClaim) -> Result<Step, BlockedReason> {
    if let Some(renewed) = disks::recreate_claim(view, 0, claim) {
        return Ok(renewed);
    }
    let Some(pod) = &view.observed.restore_pod else {
        let make = Step::StartRestore { claim: claim.uid.clone() };
        return if claim.deleting { Err(BlockedReason::DiskTerminating(0)) } else { Ok(make) };
    };
    match pod.outcome {
        // The claim waits for its pod.
        _ if claim.deleting && !pod.terminating => Ok(delete_restore_pod(pod)),
        _ if pod.terminating => Err(BlockedReason::Restoring),
        _ if pod.claim != claim.uid => Ok(delete_restore_pod(pod)),
        Some(Outcome::Succeeded) => Ok(set_state(claim, Some(RestoreState::Done))),
        Some(Outcome::Failed) => Ok(delete_restore_pod(pod)),
        None => Err(failure(claim, pod)),
    }
}

fn failure(claim: &ObservedClaim, pod: &ObservedRestorePod) -> BlockedReason {
    let disk = claim.problem.as_ref().map(|why| format!("its disk: {why}"));
    let all: Vec<&str> = disk.iter().chain(&pod.problem).map(String::as_str).collect();
    if all.is_empty() {
        BlockedReason::Restoring
    } else {
        BlockedReason::RestoreFailing(all.join("; "))
    }
}

fn delete_restore_pod(pod: &ObservedRestorePod) -> Step {
    Step::DeleteRestorePod { uid: pod.uid.clone(), resource_version: pod.resource_version.clone() }
}

fn set_state(claim: &ObservedClaim, restore: Option<RestoreState>) -> Step {
    Step::SetRestoreState { uid: claim.uid.clone(), restore }
}

/// Whether other nodes must wait until the first one has served. An unfinished restore that is no longer
/// wanted does not count.
pub(super) fn is_pending(view: &ClusterView<'_>) -> bool {
    let waits = |restore| restore == RestoreState::Done || view.desired.backup.is_some();
    view.observed.claims.get(&0).is_some_and(|claim| claim.restore.is_some_and(waits))
}

/// Once the first node serves, removes the record and the pod of the restore.
pub(super) fn finish(view: &ClusterView<'_>) -> StageResult {
    let pod = view.observed.restore_pod.as_ref().filter(|pod| !pod.terminating);
    if let Some(pod) = pod {
        return StageResult::Step(OperationKind::Start, delete_restore_pod(pod));
    }
    let serves =
        view.observed.members.get(&0).is_some_and(|member| member.phase == NodePhase::Serving);
    let over = serves || !is_pending(view);
    match view.observed.claims.get(&0).filter(|claim| over && claim.restore.is_some()) {
        Some(claim) => StageResult::Step(OperationKind::Start, set_state(claim, None)),
        None => StageResult::Done,
    }
}
