//! Decides how many pods the `StatefulSet` is to have, and how a cluster is initialized: by several empty nodes
//! together, or by a single one on request. `build/stateful_set.rs` renders the object from what is decided here.
//!
//! Empty nodes that reach only each other initialize a new cluster, and would outvote the nodes with data that
//! come back later. So as soon as any node or claim shows that a cluster exists, the live `ConfigMap` makes
//! empty nodes only join.

use super::step::{DesiredStatefulSet, OperationKind, Step};
use super::{BlockedReason, ClusterView, StageResult, disks, leave, restore, rollout};
use crate::crd::Mode;
use crate::observed::{
    NodePhase, ObservedClaim, ObservedMember, ObservedPod, ObservedStatefulSet, Ordinal, Readiness,
};

/// The desired `StatefulSet`, and the operation that a change of it belongs to.
pub(super) fn desired(
    view: &ClusterView<'_>,
) -> Result<(DesiredStatefulSet, OperationKind), BlockedReason> {
    let set = view.observed.set.as_ref();
    if set.is_some_and(|set| set.deleting) {
        return Err(BlockedReason::StatefulSetPending);
    }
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
        let missing = view.pods..view.desired.replicas.max(population);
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
    let going = claims.find(|(_, claim)| claim.deleting);
    going.map(|(ordinal, _)| (*ordinal, BlockedReason::DiskTerminating(*ordinal)))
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

/// Several empty nodes initialize a cluster together. A single node waits for others unless the
/// operator initializes it.
pub(super) fn initialize(view: &ClusterView<'_>) -> StageResult {
    let one = view.pods == 1 && view.desired.replicas == 1 && view.known_members.is_empty();
    let others =
        view.observed.claims.keys().any(|ordinal| *ordinal > 0 && view.claim_has_member(*ordinal));
    match view.observed.members.get(&0) {
        Some(member) if one && !others && member.phase == NodePhase::Uninitialized => {
            StageResult::Step(
                OperationKind::Start,
                Step::InitializeCluster { ordinal: 0, node: member.node },
            )
        }
        _ => StageResult::Done,
    }
}

/// Whether a cluster exists. If that cannot be determined any more, the previous answer stays.
pub(super) fn cluster_exists(view: &ClusterView<'_>) -> bool {
    view.observed.members.values().any(ObservedMember::is_member)
        || view.observed.claims.keys().any(|ordinal| view.claim_has_member(*ordinal))
        || view.observed.cluster_exists
            && !(0..required_pods(view)).all(|ordinal| view.has_no_data(ordinal))
}

/// A node that may have data and does not answer; adding nodes could initialize a second cluster. That cannot
/// happen where all pods read the live `ConfigMap`.
fn unreachable_node(view: &ClusterView<'_>) -> Option<Ordinal> {
    let informed =
        cluster_exists(view) && view.observed.pods.values().all(|pod| pod.supports_live_config);
    (0..required_pods(view)).find(|ordinal| !informed && may_know(view, *ordinal))
}

/// A node that may have initialized the cluster unnoticed; after hibernation, others could not be told. A pod
/// that was never ready has initialized none.
fn possible_founder(view: &ClusterView<'_>) -> Option<Ordinal> {
    let fails = |pod: &ObservedPod| pod.ready == Readiness::Never && pod.problem.is_some();
    let never_was = |ordinal| view.observed.pods.get(&ordinal).is_some_and(fails);
    let silent = |ordinal: &Ordinal| may_know(view, *ordinal) && !never_was(*ordinal);
    (0..view.pods).find(silent).filter(|_| !cluster_exists(view))
}

fn may_know(view: &ClusterView<'_>, ordinal: Ordinal) -> bool {
    !view.has_no_data(ordinal) && !view.observed.members.contains_key(&ordinal)
}
