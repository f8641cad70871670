//! Failures that a user must learn of although the plan has no step that they block.

use super::step::Step;
use super::{
    BlockedReason, ClusterView, RejectedSteps, StageResult, disks, replicas, store, too_old,
};
use crate::crd::Mode;
use crate::desired::DesiredState;
use crate::observed::{ClusterFileState, ObservedState};

/// Deleted disks that are still in use and, since a paused cluster has no plan, what keeps its nodes from starting
/// and whether they are too old.
pub fn failures(desired: &DesiredState, observed: &ObservedState) -> Vec<BlockedReason> {
    let mut failures = Vec::new();
    if desired.mode == Mode::Paused {
        failures.extend(while_paused(desired, observed).or_else(|| too_old(observed)));
    }
    let rejected = RejectedSteps::default();
    let view = ClusterView::new(desired, observed, &rejected);
    let with_data = observed.claims.iter().filter(|(_, claim)| claim.node.is_some());
    let deleted = with_data.map(|(at, _)| *at).filter(|at| disks::is_deleted_in_use(&view, *at));
    failures.extend(deleted.map(BlockedReason::DiskDeleted));
    failures
}

fn while_paused(desired: &DesiredState, observed: &ObservedState) -> Option<BlockedReason> {
    match &observed.cluster_file {
        ClusterFileState::Present => {}
        ClusterFileState::Absent if observed.claims.is_empty() => return None,
        ClusterFileState::Absent => return Some(BlockedReason::ClusterFileLost),
        ClusterFileState::Unusable(why) => {
            return Some(BlockedReason::ClusterFileUnusable(why.clone()));
        }
    }
    // A request to start empty is not carried out either.
    let desired = DesiredState { start_empty: None, ..desired.clone() };
    let (observed, rejected) = (annotated(&desired, observed), RejectedSteps::default());
    let view = ClusterView::new(&desired, &observed, &rejected);
    [store::await_data(&view), replicas::rejected_pod(&view)].into_iter().find_map(|stage| {
        match stage {
            StageResult::Blocked(_, _, reason) => Some(reason),
            StageResult::Done | StageResult::Step(..) => None,
        }
    })
}

/// The state with the annotations that the operator would write. An emptied disk still has that of its former node.
fn annotated(desired: &DesiredState, observed: &ObservedState) -> ObservedState {
    let (mut observed, rejected) = (observed.clone(), RejectedSteps::default());
    loop {
        let next = disks::annotate_claims(&ClusterView::new(desired, &observed, &rejected));
        let StageResult::Step(_, Step::AnnotateClaim { ordinal, node, decommissioned, rescue, .. }) =
            next
        else {
            return observed;
        };
        observed.claims.entry(ordinal).and_modify(|claim| {
            (claim.node, claim.decommissioned, claim.rescue) = (node, decommissioned, rescue);
        });
    }
}
