//! Disks: annotations, resizing, replacement and deletion.

use super::step::{OperationKind, Step};
use super::{BlockedReason, ClusterView, StageResult, leave, rollout};
use crate::crd::{Mode, Retain};
use crate::desired::DiskReplacement;
use crate::observed::{Departure, NodePhase, ObservedClaim, ObservedStatefulSet, Ordinal};

/// Records on each claim which member's data it has, for times when no node answers.
pub(super) fn annotate_claims(view: &ClusterView<'_>) -> StageResult {
    for (ordinal, member) in &view.observed.members {
        let Some(claim) = view.observed.claims.get(ordinal).filter(|claim| !claim.deleting) else {
            continue;
        };
        let decommissioned = match member.departure {
            None => claim.decommissioned && !member.is_member(),
            Some(Departure::Leaving) => claim.decommissioned,
            // The node becomes an empty one when it joins again.
            Some(Departure::Left) => !leave::stays_out(view, *ordinal, member),
        };
        let node = match (member.phase, member.departure) {
            // Its former data is gone.
            (NodePhase::Uninitialized, None) => None,
            (NodePhase::Uninitialized, Some(_)) => claim.node,
            (NodePhase::Bootstrapping | NodePhase::Serving, _) => Some(member.node),
        };
        let noted = (claim.node, claim.decommissioned, claim.rescue);
        if noted != (node, decommissioned, member.rescue) {
            let (uid, rescue) = (claim.uid.clone(), member.rescue);
            let step = Step::AnnotateClaim { ordinal: *ordinal, uid, node, decommissioned, rescue };
            return StageResult::Step(OperationKind::Notes, step);
        }
    }
    StageResult::Done
}

/// Kubernetes only lowers a request to more than the current size, and storage drivers round up.
const MIN_GROWTH: u64 = 1 << 20;

/// Resizes existing disks first, then the claim template. This comes late: a storage class without expansion
/// refuses it forever, and nothing else should wait for that.
pub(super) fn resize_disks(view: &ClusterView<'_>) -> StageResult {
    let mut claims = view.observed.claims.iter().filter(|(_, claim)| !claim.deleting);
    if let Some(step) = claims.find_map(|(ordinal, claim)| change_size(view, *ordinal, claim)) {
        return StageResult::Step(OperationKind::Growth, step);
    }
    match &view.observed.set {
        // A recreated `StatefulSet` loses the old revision, which other pods need until the rollout ends. It
        // is recreated nevertheless if a pod waits for a disk that cannot be provisioned, since the rollout
        // would then never end.
        Some(set)
            if !has_desired_claim_template(view, set)
                && set.generation_observed
                && (!rollout::is_rolling(view, set) || waits_for_impossible_disk(view))
                && !leave::is_in_progress(view) =>
        {
            let (uid, resource_version) = (set.uid.clone(), set.resource_version.clone());
            StageResult::Step(
                OperationKind::Growth,
                Step::OrphanStatefulSet { uid, resource_version },
            )
        }
        _ => StageResult::Done,
    }
}

fn has_desired_claim_template(view: &ClusterView<'_>, set: &ObservedStatefulSet) -> bool {
    (set.size, &set.claim_template) == (view.desired.size, &view.desired.claim_template)
}

fn change_size(view: &ClusterView<'_>, ordinal: Ordinal, claim: &ObservedClaim) -> Option<Step> {
    let (size, uid) = (view.desired.size, claim.uid.clone());
    let Some(capacity) = claim.capacity else {
        // The controller creates the new claim from the current template.
        let set = view.observed.set.as_ref().filter(|set| has_desired_claim_template(view, set));
        return set.and_then(|_| recreate_claim(view, ordinal, claim));
    };
    if claim.requested < size {
        return Some(Step::ExpandClaim { ordinal, uid, size });
    }
    // A larger size that a user requested is left alone.
    let of_set = |set: &ObservedStatefulSet| set.size > size && claim.requested <= set.size;
    let ours = claim.operator_requested == Some(claim.requested)
        || view.observed.set.as_ref().is_some_and(of_set);
    let least = size.max(capacity.saturating_add(MIN_GROWTH));
    (ours && claim.requested > least).then_some(Step::ReduceClaimRequest {
        ordinal,
        uid,
        size: least,
    })
}

/// Whether a pod waits for a disk that may never be provisioned, and is no longer wanted.
fn waits_for_impossible_disk(view: &ClusterView<'_>) -> bool {
    let mut claims = view.observed.claims.iter();
    claims.any(|(ordinal, claim)| {
        view.observed.pods.contains_key(ordinal) && recreate_claim(view, *ordinal, claim).is_some()
    })
}

/// Deletes a pending claim, which cannot be changed, if it requests a size or class that is no longer wanted.
pub(super) fn recreate_claim(
    view: &ClusterView<'_>,
    ordinal: Ordinal,
    claim: &ObservedClaim,
) -> Option<Step> {
    let class = &view.desired.class;
    let other = claim.requested > view.desired.size || (class.is_some() && claim.class != *class);
    if !other || !claim.unbound || claim.node.is_some() || claim.deleting {
        return None;
    }
    let (uid, resource_version) = (claim.uid.clone(), claim.resource_version.clone());
    let pod = view.observed.pods.get(&ordinal).filter(|pod| !pod.scheduled && !pod.terminating);
    Some(Step::RecreateClaim {
        ordinal,
        uid,
        resource_version,
        pod: pod.map(|pod| pod.uid.clone()),
    })
}

/// Sets the `StatefulSet` as owner of claims without a pod, or removes it, according to `storage.retain`. The
/// controller only does this for claims with a pod; without it, a hibernated or scaled-down cluster would
/// lose disks to be retained, or keep disks to be deleted.
pub(super) fn set_claim_owners(view: &ClusterView<'_>) -> StageResult {
    let Some(set) = view.observed.set.as_ref().filter(|set| set.generation_observed) else {
        return StageResult::Done;
    };
    let delete_with_set = view.desired.retain == Retain::Delete;
    let alone = view.observed.claims.range(view.pods..).filter(|(ordinal, claim)| {
        !claim.deleting
            && claim.delete_with_set != delete_with_set
            && !view.observed.pods.contains_key(ordinal)
    });
    // All at once: the `KvsCluster` may be deleted at any moment.
    let claims: Vec<_> = alone.map(|(ordinal, claim)| (*ordinal, claim.uid.clone())).collect();
    if claims.is_empty() {
        return StageResult::Done;
    }
    StageResult::Step(
        OperationKind::Notes,
        Step::SetClaimOwners { claims, set: set.uid.clone(), delete_with_set },
    )
}

/// Replaces the disk of a member, after removing its old node from the cluster.
pub(super) fn replace_disk(view: &ClusterView<'_>) -> StageResult {
    let Some(DiskReplacement { ordinal, claim: uid, request }) = &view.desired.replace else {
        return StageResult::Done;
    };
    let is_it =
        |claim: &&ObservedClaim| claim.uid == *uid && !claim.rejected_requests.contains(request);
    let Some(claim) = view.observed.claims.get(ordinal).filter(is_it) else {
        return StageResult::Done;
    };
    let ordinal = *ordinal;
    let wait = |reason| {
        StageResult::Blocked(
            OperationKind::Replace,
            format!("replace the disk of member {ordinal}"),
            reason,
        )
    };
    if ordinal >= view.pods || view.desired.mode != Mode::Running {
        return StageResult::Done;
    }
    if view.observed.is_ready(ordinal) {
        return wait(BlockedReason::DiskInUse(ordinal));
    }
    if claim.rescue && !claim.deleting {
        return wait(BlockedReason::RescueFile(ordinal));
    }
    if let Some(node) = view.known_member_at(ordinal) {
        return leave::forget_node(view, node, OperationKind::Replace);
    }
    let others = witnesses(view, ordinal);
    if !view.is_removed_for_all(ordinal, &others) {
        let no_data = view.known_members.is_empty() && !view.observed.members.is_empty();
        return wait(if no_data {
            BlockedReason::NoDataElsewhere(ordinal)
        } else {
            BlockedReason::RemovalUnconfirmed(ordinal)
        });
    }
    delete_claim_and_pod(view, ordinal, claim)
}

/// The ordinals that must confirm the removal of a node. A node that has left cannot, and its pod may in turn wait
/// for the new disk.
fn witnesses(view: &ClusterView<'_>, ordinal: Ordinal) -> impl Iterator<Item = Ordinal> + Clone {
    (0..view.pods).filter(move |other| *other != ordinal && !view.has_left(*other))
}

/// Deletes the claim, which waits for its pod, and then the pod. Both are recreated.
fn delete_claim_and_pod(
    view: &ClusterView<'_>,
    ordinal: Ordinal,
    claim: &ObservedClaim,
) -> StageResult {
    if !claim.deleting {
        return StageResult::Step(OperationKind::Replace, delete_claim(ordinal, claim));
    }
    match view.observed.pods.get(&ordinal).filter(|pod| !pod.terminating) {
        Some(pod) => StageResult::Step(
            OperationKind::Replace,
            Step::DeletePod {
                ordinal,
                uid: pod.uid.clone(),
                resource_version: pod.resource_version.clone(),
            },
        ),
        None => StageResult::Done,
    }
}

fn delete_claim(ordinal: Ordinal, claim: &ObservedClaim) -> Step {
    let (uid, resource_version) = (claim.uid.clone(), claim.resource_version.clone());
    Step::DeleteClaim { ordinal, uid, resource_version }
}

/// Whether a claim was deleted while its pod is running. The disk is deleted with the pod, and its data may
/// exist nowhere else.
pub(super) fn is_deleted_in_use(view: &ClusterView<'_>, ordinal: Ordinal) -> bool {
    let is_deleted = |claim: &ObservedClaim| claim.deleting && !claim.decommissioned;
    let others = witnesses(view, ordinal);
    view.observed.claims.get(&ordinal).is_some_and(is_deleted)
        && view.observed.pods.get(&ordinal).is_some_and(|pod| !pod.terminating)
        && (view.is_unknown_to_members(ordinal) || !view.is_removed_for_all(ordinal, &others))
}

/// Deletes disks of nodes that have left or never joined, if `storage.retain` allows it and all other nodes
/// confirm it.
pub(super) fn delete_unused(view: &ClusterView<'_>) -> StageResult {
    let deletes = view.desired.retain.deletes_on_scale_down() && view.desired.mode == Mode::Running;
    if !deletes || view.pods == 0 || view.pods != view.desired.replicas {
        return StageResult::Done;
    }
    let unused = view.observed.claims.iter().filter(|(ordinal, claim)| {
        **ordinal >= view.pods
            && (claim.decommissioned || claim.node.is_none())
            && !claim.deleting
            && !view.observed.pods.contains_key(ordinal)
    });
    let mut found = StageResult::Done;
    for (ordinal, claim) in unused {
        let step = delete_claim(*ordinal, claim);
        let Err(reason) = check_deletion(view, *ordinal, claim) else {
            return StageResult::Step(OperationKind::Cleanup, step);
        };
        found = StageResult::Blocked(OperationKind::Cleanup, step.to_string(), reason);
    }
    found
}

/// Checks that the members have everything that is on an unused disk. A node that left handed its data over to
/// the store of that time, which may have been lost since.
fn check_deletion(
    view: &ClusterView<'_>,
    ordinal: Ordinal,
    claim: &ObservedClaim,
) -> Result<(), BlockedReason> {
    if claim.rescue {
        return Err(BlockedReason::RescueFile(ordinal));
    }
    if !view.is_removed_for_all(ordinal, &(0..view.pods)) {
        return Err(BlockedReason::RemovalUnconfirmed(ordinal));
    }
    if claim.node.map_or(claim.inherited, |node| !view.observed.is_of_this_store(node)) {
        return Err(BlockedReason::ForeignDisk(ordinal));
    }
    Ok(())
}
