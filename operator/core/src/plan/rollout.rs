//! Rolls the active pod template out, one pod at a time.
//!
//! Pods from `partition` on get the new revision whenever they are created; those below keep theirs. So a pod
//! is evicted first, which respects disruption budgets, and the partition is lowered below it while it
//! terminates. Lowering the partition restarts no pod.
//!
//! A pod below the partition that was never ready would block everything: it can only be recreated from the
//! revision that does not work. For such pods the update strategy is `OnDelete` for a while.
//!
//! So would a pod that is not ready because of its disk, although the change may be the cure. Such pods go first in
//! the same way, which takes no node out of service. Ready pods still wait for them: a change can also cause the fault.

use std::time::Duration;

use super::leave::evict_pod;
use super::step::{OperationKind, Step};
use super::{BlockedReason, ClusterView, StageResult, disks};
use crate::connection::{ClientPort, DELIVERY};
use crate::crd::{Mode, SafetyCheck};
use crate::observed::{ObservedPod, ObservedStatefulSet, Ordinal, Readiness};

/// Time in which a restarted pod becomes ready again: twice the longest termination.
const RESTART: Duration = Duration::from_mins(1);

/// The partition to set.
pub(super) fn partition(view: &ClusterView<'_>, replicas: u32) -> Option<u32> {
    let Some(set) = &view.observed.set else { return Some(replicas) };
    if set.template_hash != view.desired.template_hash {
        return Some(replicas.max(set.replicas));
    }
    let now = set.partition.map(|now| now.min(replicas));
    if !set.generation_observed {
        return now;
    }
    if !is_rolling(view, set) {
        return Some(replicas);
    }
    if is_stuck(view, set)
        || is_refused(view, set)
        || next_disabled(view, set).is_some()
        || awaits_deleted(view, set)
    {
        return None;
    }
    let raised = now.map(|now| raised_partition(view, set, now));
    if raised != now {
        return raised;
    }
    match now.unwrap_or(replicas).checked_sub(1) {
        Some(next) if may_lower_partition(view, set, next, replicas) => Some(next),
        _ => now.or(Some(replicas)),
    }
}

/// Whether a pod that was never ready can only be recreated from the broken revision, while it is the turn of
/// a pod that was ready, or that cannot be deleted yet.
fn is_stuck(view: &ClusterView<'_>, set: &ObservedStatefulSet) -> bool {
    if view.desired.canary.is_some() || view.desired.mode != Mode::Running {
        return false;
    }
    let dead = |pod: &ObservedPod| is_outdated(set, pod) && never_becomes_ready(view, set, pod);
    let pods = &view.observed.pods;
    let Some(partition) = set.partition else {
        // Until the last of them is recreated.
        return (0..set.replicas).any(|at| pods.get(&at).is_none_or(dead));
    };
    let next =
        partition.min(set.replicas).checked_sub(1).and_then(|next| pods.get_key_value(&next));
    let served = next.is_some_and(|(at, next)| {
        is_outdated(set, next) && (!dead(next) || disks::is_deleted_in_use(view, *at))
    });
    let hopeless = |pod: &ObservedPod| dead(pod) && !pod.terminating && pod.revision == set.current;
    served && pods.range(..partition).any(|(_, pod)| hopeless(pod))
}

/// Whether Kubernetes refuses to create a pod from the old revision, as for a quota. Its controller then creates none of
/// the pods above either. Canaries go first only while there are pods that they protect.
fn is_refused(view: &ClusterView<'_>, set: &ObservedStatefulSet) -> bool {
    let pods = &view.observed.pods;
    let awaits_canary =
        view.desired.canary.is_some() && pods.values().any(|pod| is_outdated(set, pod));
    let is_done = |at| pods.get(&at).is_some_and(|pod| pod.is_ready() && !is_outdated(set, pod));
    // Lowering the partition serves the pod whose turn it is, and keeps a template that is refused too from those below.
    let turn = (0..set.replicas).rfind(|at| !is_done(*at)).unwrap_or(0);
    let mut below = 0..set.partition.unwrap_or(turn).min(turn);
    view.desired.mode == Mode::Running
        && !awaits_canary
        && !new_revision_fails(view, set)
        && below.any(|at| !pods.contains_key(&at) && view.observed.event_reasons.contains_key(&at))
}

/// The outdated pod that goes first because of its disk. The previous one has to run again, so that a broken template
/// stops only one node.
fn next_disabled<'a>(
    view: &ClusterView<'a>,
    set: &ObservedStatefulSet,
) -> Option<(Ordinal, &'a ObservedPod)> {
    let observed = view.observed;
    let runs = |at| observed.is_ready(at) || observed.is_disabled_by_disk(at);
    if !disabled_go_first(view) || !(0..set.replicas).all(runs) {
        return None;
    }
    let mut pods = observed.pods.range(..set.replicas).map(|(at, pod)| (*at, pod));
    pods.rfind(|(at, pod)| {
        is_outdated(set, pod) && !pod.is_ready() && !disks::is_deleted_in_use(view, *at)
    })
}

/// Whether a pod that went first has yet to be recreated. Its node no longer reports the fault.
fn awaits_deleted(view: &ClusterView<'_>, set: &ObservedStatefulSet) -> bool {
    let went_first = |pod: &ObservedPod| {
        pod.terminating && is_outdated(set, pod) && !matches!(pod.ready, Readiness::Since(_))
    };
    set.partition.is_none()
        && disabled_go_first(view)
        && !new_revision_fails(view, set)
        && view.observed.pods.range(..set.replicas).any(|(_, pod)| went_first(pod))
}

/// Canaries are always the highest pods, and with the override no pod blocks another.
fn disabled_go_first(view: &ClusterView<'_>) -> bool {
    view.desired.mode == Mode::Running && view.desired.canary.is_none() && !skips_readiness(view)
}

/// Whether a pod was never ready and is not just starting. One without a machine may get its machine back, so
/// it is not given a revision that fails elsewhere.
fn never_becomes_ready(
    view: &ClusterView<'_>,
    set: &ObservedStatefulSet,
    pod: &ObservedPod,
) -> bool {
    failed_to_start(pod) && (pod.scheduled || !new_revision_fails(view, set))
}

fn failed_to_start(pod: &ObservedPod) -> bool {
    pod.ready == Readiness::Never && pod.problem.is_some()
}

/// Whether the new revision fails for a reason other than a pending disk.
fn new_revision_fails(view: &ClusterView<'_>, set: &ObservedStatefulSet) -> bool {
    let waits = |at: &Ordinal| view.observed.claims.get(at).is_none_or(|claim| claim.deleting);
    let mut pods = view.observed.pods.iter();
    pods.any(|(at, pod)| !is_outdated(set, pod) && failed_to_start(pod) && !waits(at))
}

/// Whether some pods have an older revision.
pub(super) fn is_rolling(view: &ClusterView<'_>, set: &ObservedStatefulSet) -> bool {
    set.current != set.update || view.observed.pods.values().any(|pod| is_outdated(set, pod))
}

fn is_outdated(set: &ObservedStatefulSet, pod: &ObservedPod) -> bool {
    pod.revision != set.update
}

fn may_lower_partition(
    view: &ClusterView<'_>,
    set: &ObservedStatefulSet,
    next: Ordinal,
    replicas: u32,
) -> bool {
    match view.observed.pods.get(&next) {
        Some(pod) if !pod.terminating && !is_outdated(set, pod) => true,
        _ if canary_block(view, next, replicas).is_some()
            || disks::is_deleted_in_use(view, next) =>
        {
            false
        }
        // The controller recreates it once the partition is lowered. If it were deleted first, it would come
        // back with the old revision.
        Some(pod) if !pod.terminating && !pod.scheduled => {
            check_never_ready(view, set, next, pod).is_ok()
        }
        Some(pod) if !pod.terminating => false,
        Some(pod) if pod.ready == Readiness::Never => {
            check_never_ready(view, set, next, pod).is_ok()
        }
        _ => check_above(view, set, next).is_ok(),
    }
}

/// Whether it is the turn of a pod that was never ready. If no pod is ready, or this one never will be, the
/// pods above may depend on it: one that lost its disk needs its confirmation.
fn check_never_ready(
    view: &ClusterView<'_>,
    set: &ObservedStatefulSet,
    next: Ordinal,
    pod: &ObservedPod,
) -> Result<(), BlockedReason> {
    let none_ready = !view.observed.pods.values().any(ObservedPod::is_ready);
    if none_ready || never_becomes_ready(view, set, pod) {
        check_updated(view, set, next)
    } else {
        check_above(view, set, next)
    }
}

/// The partition, raised above pods that may become ready with the old revision although it was lowered below
/// them, such as pods that got their machine back. The controller would restart them without regard to other
/// pods.
fn raised_partition(view: &ClusterView<'_>, set: &ObservedStatefulSet, now: u32) -> u32 {
    let may_serve = |pod: &ObservedPod| pod.scheduled && !pod.terminating && !failed_to_start(pod);
    let mut beyond = view.observed.pods.range(now..).rev();
    let last = beyond.find(|(_, pod)| is_outdated(set, pod) && may_serve(pod));
    last.map_or(now, |(ordinal, _)| ordinal + 1)
}

/// Whether the pods above have the new template.
fn check_updated(
    view: &ClusterView<'_>,
    set: &ObservedStatefulSet,
    next: Ordinal,
) -> Result<(), BlockedReason> {
    let old = |above: &Ordinal| {
        let pod = view.observed.pods.get(above).filter(|pod| !pod.terminating);
        pod.is_none_or(|pod| is_outdated(set, pod))
    };
    let waits = (next + 1..set.replicas).find(old);
    waits.map_or(Ok(()), |above| Err(BlockedReason::PodTerminating(above)))
}

/// Whether the pods above are ready with it. With the `Readiness` check skipped, only those that are starting
/// are waited for.
fn check_above(
    view: &ClusterView<'_>,
    set: &ObservedStatefulSet,
    next: Ordinal,
) -> Result<(), BlockedReason> {
    let all = !skips_readiness(view);
    if all {
        check_updated(view, set, next)?;
    }
    let mut above = (next + 1..set.replicas).filter(|above| all || may_become_ready(view, *above));
    above.try_for_each(|above| view.check_ready(above).map(|_pod| ()))
}

/// Whether `rollout.override` allows restarts while other nodes are down.
fn skips_readiness(view: &ClusterView<'_>) -> bool {
    view.desired.skips_check(SafetyCheck::Readiness, view.observed.now)
}

/// Whether a pod is ready or about to be. One whose machine is gone may never be.
fn may_become_ready(view: &ClusterView<'_>, ordinal: Ordinal) -> bool {
    let Some(pod) = view.observed.pods.get(&ordinal) else { return true };
    match pod.ready {
        Readiness::Since(_) => true,
        _ if view.observed.is_disabled_by_disk(ordinal) => false,
        Readiness::Lost(_) => view.observed.unready_for(ordinal).is_some_and(|time| time < RESTART),
        Readiness::Never => !pod.terminating && pod.problem.is_none(),
    }
}

/// Whether the canaries are out and not promoted yet.
fn canary_block(view: &ClusterView<'_>, next: Ordinal, replicas: u32) -> Option<BlockedReason> {
    let canaries = view.desired.canary?;
    let out = replicas.saturating_sub(next + 1);
    (out >= canaries).then(|| BlockedReason::CanaryNotPromoted(view.desired.template_hash.clone()))
}

pub(super) fn restart_next(view: &ClusterView<'_>) -> StageResult {
    let Some(set) = view.observed.set.as_ref().filter(|_| view.desired.mode == Mode::Running)
    else {
        return StageResult::Done;
    };
    if !set.generation_observed {
        return StageResult::Blocked(
            OperationKind::Rollout,
            "find outdated pods".into(),
            BlockedReason::StatefulSetPending,
        );
    }
    if !is_rolling(view, set) {
        return StageResult::Done;
    }
    if let Some((ordinal, pod)) = next_disabled(view, set) {
        return StageResult::Step(OperationKind::Rollout, delete_pod(ordinal, pod));
    }
    // A pod that cannot be deleted yet may need the confirmation of a pod whose turn it is.
    let given_up = delete_broken(view, set).map(|stage| unless_disk_deleted(view, stage));
    match given_up {
        Some(stage @ StageResult::Step(..)) => stage,
        waiting => match unless_disk_deleted(view, restart_in_order(view, set)) {
            stage @ StageResult::Step(..) => stage,
            stage => waiting.unwrap_or(stage),
        },
    }
}

/// Blocks the restart of a pod whose disk was deleted and would be lost with it.
fn unless_disk_deleted(view: &ClusterView<'_>, stage: StageResult) -> StageResult {
    match stage {
        StageResult::Step(
            kind,
            Step::EvictPod { ordinal, .. } | Step::DeletePod { ordinal, .. },
        ) if disks::is_deleted_in_use(view, ordinal) => StageResult::Blocked(
            kind,
            format!("restart pod {ordinal}"),
            BlockedReason::DiskDeleted(ordinal),
        ),
        stage => stage,
    }
}

/// Deletes a pod of an abandoned revision that was never ready. Another such pod goes first if this one
/// cannot be deleted yet.
fn delete_broken(view: &ClusterView<'_>, set: &ObservedStatefulSet) -> Option<StageResult> {
    let given_up = |(ordinal, pod): &(&Ordinal, &ObservedPod)| {
        is_outdated(set, pod)
            && (pod.revision != set.current || set.partition.is_none_or(|from| **ordinal >= from))
            && never_becomes_ready(view, set, pod)
            && !pod.terminating
            && **ordinal < set.replicas
    };
    let pods = || view.observed.pods.iter().filter(given_up);
    let (ordinal, pod) =
        pods().min_by_key(|(ordinal, _)| disks::is_deleted_in_use(view, **ordinal))?;
    Some(StageResult::Step(OperationKind::Rollout, delete_pod(*ordinal, pod)))
}

fn delete_pod(ordinal: Ordinal, pod: &ObservedPod) -> Step {
    let (uid, resource_version) = (pod.uid.clone(), pod.resource_version.clone());
    Step::DeletePod { ordinal, uid, resource_version }
}

fn restart_in_order(view: &ClusterView<'_>, set: &ObservedStatefulSet) -> StageResult {
    let partition = set.partition.unwrap_or_default();
    let Some(next) = partition.min(set.replicas).checked_sub(1) else {
        return await_ready(view, set);
    };
    let step = format!("restart pod {next}");
    if let Some(reason) = canary_block(view, next, set.replicas) {
        return StageResult::Blocked(OperationKind::Rollout, step, reason);
    }
    match view.observed.pods.get(&next) {
        None => StageResult::Blocked(OperationKind::Rollout, step, view.missing_pod(next)),
        Some(pod) if pod.terminating => {
            StageResult::Blocked(OperationKind::Rollout, step, BlockedReason::PodTerminating(next))
        }
        // It serves no clients, so it is deleted without an eviction.
        Some(pod) if pod.ready == Readiness::Never => match check_never_ready(view, set, next, pod)
        {
            Ok(()) => StageResult::Step(OperationKind::Rollout, delete_pod(next, pod)),
            Err(reason) => StageResult::Blocked(OperationKind::Rollout, step, reason),
        },
        Some(pod) => {
            let checked = view.check_disruption(next).and_then(|()| check_above(view, set, next));
            match checked.and_then(|()| check_clients(view, pod)) {
                // Disruption budgets do not know about `rollout.override`.
                Ok(()) if skips_readiness(view) && !others_ready(view, next) => {
                    StageResult::Step(OperationKind::Rollout, delete_pod(next, pod))
                }
                Ok(()) => StageResult::Step(OperationKind::Rollout, evict_pod(next, pod)),
                Err(reason) => StageResult::Blocked(OperationKind::Rollout, step, reason),
            }
        }
    }
}

/// Whether all clients of a pod can use its successor, or have had time to receive a connection that suits both.
fn check_clients(view: &ClusterView<'_>, pod: &ObservedPod) -> Result<(), BlockedReason> {
    if let Some(secret) = &view.observed.missing_certificate {
        return Err(BlockedReason::CertificateMissing(secret.clone()));
    }
    let is_safe = ClientPort::of(&view.desired.tls).covers(&pod.client_port)
        || view.observed.connection_since.after(DELIVERY) <= view.observed.now;
    if is_safe || skips_readiness(view) { Ok(()) } else { Err(BlockedReason::ClientsUpdating) }
}

fn others_ready(view: &ClusterView<'_>, except: Ordinal) -> bool {
    (0..view.pods).all(|ordinal| ordinal == except || view.observed.is_ready(ordinal))
}

/// All pods have the new template or are about to get it; they only need to become ready.
fn await_ready(view: &ClusterView<'_>, set: &ObservedStatefulSet) -> StageResult {
    let waits = (0..set.replicas).find_map(|ordinal| view.check_ready(ordinal).err());
    let reason = waits.unwrap_or(BlockedReason::StatefulSetPending);
    StageResult::Blocked(OperationKind::Rollout, "finish the rollout".into(), reason)
}
