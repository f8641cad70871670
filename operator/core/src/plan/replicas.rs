//! Decides how many pods the `StatefulSet` is to have. `build/stateful_set.rs` renders the object from what is
//! decided here.

use super::step::{DesiredStatefulSet, OperationKind};
use super::{
    BlockedReason, ClusterView, StageResult, disks, leave, releases, restore, rollout, store,
};
use crate::crd::Mode;
use crate::observed::{
    ObservedClaim, ObservedPod, ObservedStatefulSet, Ordinal, Readiness, StoreState,
};

/// The desired `StatefulSet`, and the operation that a change of it belongs to.
pub(super) fn desired(
    view: &ClusterView<'_>,
) -> Result<(DesiredStatefulSet, OperationKind), BlockedReason> {
    let set = view.observed.set.as_ref();
    if set.is_some_and(|set| set.deleting) {
        return Err(BlockedReason::StatefulSetPending);
    }
    releases::check_template(view)?;
    let replicas = replicas(view);
    let wanted = DesiredStatefulSet {
        replicas,
        partition: rollout::partition(view, replicas),
        template_hash: view.desired.template_hash.clone(),
        size: set.map_or(view.desired.size, |set| set.size),
        from: set.map(|set| (set.uid.clone(), set.resource_version.clone())),
    };
    let kind = match set {
        None => OperationKind::Start,
        Some(_) if view.desired.mode == Mode::Hibernated => OperationKind::Hibernate,
        Some(set) if wanted.replicas > set.replicas => OperationKind::ScaleUp,
        Some(set) if wanted.replicas < set.replicas => OperationKind::ScaleDown,
        Some(_) => OperationKind::Rollout,
    };
    Ok((wanted, kind))
}

fn replicas(view: &ClusterView<'_>) -> u32 {
    // A new number of replicas waits until the current removal is finished.
    if leave::is_in_progress(view) {
        return view.pods;
    }
    if view.desired.mode == Mode::Hibernated {
        return if blocks_hibernation(view).is_some() { view.pods } else { 0 };
    }
    if restore::is_pending(view) {
        return view.pods.max(1);
    }
    let population = required_pods(view);
    if view.desired.replicas >= population || view.pods < population {
        let wanted = view.desired.replicas.max(population);
        let missing = view.pods..if view.too_old.is_some() { population } else { wanted };
        return blocked_pod(view)
            .map_or(missing.end, |(ordinal, _)| ordinal.clamp(missing.start, missing.end));
    }
    if leave::may_remove_last(view, population - 1) { population - 1 } else { population }
}

/// The first new pod that cannot be created yet, and why. A pod with a disk that is being deleted never
/// starts. And before the controller has processed a scale-down, scaling up again would keep the old pods,
/// whatever their revision.
fn blocked_pod(view: &ClusterView<'_>) -> Option<(Ordinal, BlockedReason)> {
    if view.observed.set.as_ref().is_some_and(|set| !set.generation_observed) {
        return Some((view.pods, BlockedReason::StatefulSetPending));
    }
    if let Some(silent) = unreachable_node(view) {
        return Some((required_pods(view), BlockedReason::MemberUnreachable(silent)));
    }
    let mut claims = view.observed.claims.range(view.pods..);
    claims.find_map(|(ordinal, claim)| Some((*ordinal, check_disk(view, *ordinal, claim).err()?)))
}

/// Checks that a new pod may use its disk. A node that has left can only join a member that serves.
fn check_disk(
    view: &ClusterView<'_>,
    ordinal: Ordinal,
    claim: &ObservedClaim,
) -> Result<(), BlockedReason> {
    if claim.deleting {
        return Err(BlockedReason::DiskTerminating(ordinal));
    }
    // A member above it needs its pod in any case.
    let is_optional = ordinal >= required_pods(view).max(1);
    let has_left = claim.node.is_some() && claim.decommissioned;
    if has_left && is_optional && view.ready_members().next().is_none() {
        return Err(BlockedReason::NoMemberServes(ordinal));
    }
    Ok(())
}

/// Why hibernation has to wait. Without pods, Kubernetes considers a rollout finished, and all pods would
/// come back with the template of the canaries.
fn blocks_hibernation(view: &ClusterView<'_>) -> Option<BlockedReason> {
    let doomed = (0..view.pods).find(|ordinal| disks::is_deleted_in_use(view, *ordinal));
    let changes = |set: &ObservedStatefulSet| {
        !set.generation_observed
            || set.template_hash != view.desired.template_hash
            || set.current != set.update
    };
    let tried = view.desired.canary.is_some() && view.pods > 0;
    let tried = tried && view.observed.set.as_ref().is_some_and(changes);
    let canary =
        || tried.then(|| BlockedReason::CanaryNotPromoted(view.desired.template_hash.clone()));
    let unseen = || possible_founder(view).map(BlockedReason::MemberUnreachable);
    doomed.map(BlockedReason::DiskDeleted).or_else(canary).or_else(unseen)
}

/// Whether creating or stopping pods is blocked.
pub(super) fn blocked(view: &ClusterView<'_>) -> StageResult {
    if let Some(reason) = blocks_hibernation(view).filter(|_| view.desired.mode == Mode::Hibernated)
    {
        return StageResult::Blocked(OperationKind::Hibernate, "stop all pods".to_owned(), reason);
    }
    let missing = view.pods..view.desired.replicas.max(required_pods(view));
    match blocked_pod(view) {
        Some((ordinal, reason))
            if view.desired.mode == Mode::Running && missing.contains(&ordinal) =>
        {
            StageResult::Blocked(OperationKind::ScaleUp, format!("create pod {ordinal}"), reason)
        }
        _ => StageResult::Done,
    }
}

pub(super) fn rejected_pod(view: &ClusterView<'_>) -> StageResult {
    let absent = |at: &Ordinal| !view.observed.pods.contains_key(at);
    let refused = |at| {
        Some(view.missing_pod(at)).filter(|reason| matches!(reason, BlockedReason::PodRefused(..)))
    };
    match (0..view.pods).filter(absent).find_map(refused) {
        Some(reason) => {
            StageResult::Blocked(OperationKind::Start, "create all pods".to_owned(), reason)
        }
        None => StageResult::Done,
    }
}

/// Number of pods that are needed to run all members: existing pods, and members with a disk.
pub(super) fn required_pods(view: &ClusterView<'_>) -> u32 {
    let observed = view.observed;
    // Where some claims have a node recorded, a claim without one never had a member.
    let noted = observed.claims.keys().any(|ordinal| view.claim_has_member(*ordinal));
    let counts = |(ordinal, claim): &(&Ordinal, &ObservedClaim)| {
        let may_count = !claim.decommissioned && (claim.node.is_some() || !noted);
        may_count || view.known_member_at(**ordinal).is_some()
    };
    let disks = observed.claims.iter().filter(counts);
    let disks = disks.map(|(ordinal, _)| ordinal + 1).max().unwrap_or_default();
    disks.max(view.pods)
}

/// A node that may have data and does not answer; adding nodes could initialize a second cluster. That cannot
/// happen where all pods read the live `ConfigMap`.
fn unreachable_node(view: &ClusterView<'_>) -> Option<Ordinal> {
    let informed = store::state(view) != StoreState::New
        && view.observed.pods.values().all(|pod| pod.supports_live_config);
    (0..required_pods(view)).find(|ordinal| !informed && may_know(view, *ordinal))
}

/// A node that may have initialized the cluster unnoticed; after hibernation, others could not be told. A pod
/// that was never ready has initialized none.
fn possible_founder(view: &ClusterView<'_>) -> Option<Ordinal> {
    let fails = |pod: &ObservedPod| pod.ready == Readiness::Never && pod.problem.is_some();
    let never_was = |ordinal| view.observed.pods.get(&ordinal).is_some_and(fails);
    let silent = |ordinal: &Ordinal| may_know(view, *ordinal) && !never_was(*ordinal);
    (0..view.pods).find(silent).filter(|_| store::state(view) == StoreState::New)
}

fn may_know(view: &ClusterView<'_>, ordinal: Ordinal) -> bool {
    !view.has_no_data(ordinal) && !view.observed.members.contains_key(&ordinal)
}
