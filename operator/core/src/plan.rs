//! The one next step of a cluster, from desired and observed state.
//!
//! [`plan`] is a pure function. The operator may be killed between any two writes, so the next plan reads all
//! it needs from objects, claims and nodes, and nothing from an earlier plan.
//!
//! One node at a time may be out of service. Every step that takes one out first passes
//! [`check_disruption`](ClusterView::check_disruption): all other nodes serve, and each has synced with all
//! others since they became ready. Nodes of other sites never count, so every step works during a partition.

mod blocked;
mod disks;
mod disruption;
mod failures;
mod leave;
mod releases;
mod replicas;
mod restore;
mod rollout;
mod rotation;
mod step;
mod store;

#[cfg(test)]
mod tests;

pub use self::blocked::BlockedReason;
pub use self::failures::failures;
pub use self::releases::too_old;
pub use self::step::{BlockedStep, DesiredStatefulSet, KeyringChange, OperationKind, Plan, Step};

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::crd::Mode;
use crate::desired::DesiredState;
use crate::observed::{
    ClusterFileState, ObservedClaim, ObservedMember, ObservedPod, ObservedState, Ordinal,
};

pub fn plan(desired: &DesiredState, observed: &ObservedState) -> Plan {
    plan_skipping(desired, observed, &RejectedSteps::default())
}

/// The next step other than those that the API server or a node rejected.
pub fn plan_skipping(
    desired: &DesiredState,
    observed: &ObservedState,
    rejected: &RejectedSteps,
) -> Plan {
    next(desired, observed, rejected).without(rejected)
}

fn next(desired: &DesiredState, observed: &ObservedState, rejected: &RejectedSteps) -> Plan {
    if desired.mode == Mode::Paused {
        return Plan::default();
    }
    let has_disks = !observed.claims.is_empty();
    match &observed.cluster_file {
        ClusterFileState::Present => {}
        ClusterFileState::Absent if has_disks => {
            return Plan::blocked(
                OperationKind::Start,
                "start the cluster",
                BlockedReason::ClusterFileLost,
            );
        }
        // With a new one, other sites would refuse this one, and no backup could be restored.
        ClusterFileState::Absent if desired.join_only => {
            let reason = BlockedReason::ClusterFileRequired(desired.names.identity_secret());
            return Plan::blocked(OperationKind::Start, "start the cluster", reason);
        }
        ClusterFileState::Absent => {
            return Plan::step(OperationKind::Start, Step::CreateClusterFile);
        }
        ClusterFileState::Unusable(why) => {
            return Plan::blocked(
                OperationKind::Start,
                "start the cluster",
                BlockedReason::ClusterFileUnusable(why.clone()),
            );
        }
    }
    ClusterView::new(desired, observed, rejected).plan()
}

struct ClusterView<'a> {
    desired: &'a DesiredState,
    observed: &'a ObservedState,
    /// Nodes that any node counts as members, with their pod names.
    known_members: BTreeMap<Uuid, Option<&'a str>>,
    /// Current number of pods.
    pods: u32,
    /// Steps that were already rejected.
    rejected: &'a RejectedSteps,
    /// Set while a node has a release that is no longer supported.
    too_old: Option<BlockedReason>,
}

/// Result of a stage.
enum StageResult {
    /// Nothing to do.
    Done,
    /// Do this now.
    Step(OperationKind, Step),
    /// Something is to be done, but blocked. Later stages continue if they disrupt nothing.
    Blocked(OperationKind, String, BlockedReason),
}

/// In order of priority: steps in progress come before new ones.
const STAGES: &[fn(&ClusterView<'_>) -> StageResult] = &[
    disks::annotate_claims,
    disks::set_claim_owners,
    restore::finish,
    store::await_data,
    leave::report_departures,
    leave::cancel_leave,
    leave::undrain,
    leave::record_rejected_requests,
    leave::forget_requested,
    replicas::blocked,
    disruption::fence_next,
    leave::scale_down,
    disks::replace_disk,
    rollout::restart_next,
    rotation::rotate,
    disks::delete_unused,
    disks::resize_disks,
    // These orders are repeated until they take effect, and must not keep a repair from being carried out.
    store::initialize,
    leave::rejoin,
    replicas::rejected_pod,
];

/// A change is finished once every pod is ready.
fn await_ready(view: &ClusterView<'_>) -> StageResult {
    match (0..view.pods).find_map(|ordinal| view.check_ready(ordinal).err()) {
        Some(reason) => {
            StageResult::Blocked(OperationKind::Start, "get all pods ready".into(), reason)
        }
        None => StageResult::Done,
    }
}

impl<'a> ClusterView<'a> {
    fn new(
        desired: &'a DesiredState,
        observed: &'a ObservedState,
        rejected: &'a RejectedSteps,
    ) -> Self {
        // Deleting a `StatefulSet` may leave its pods behind, and a new one adopts them.
        let orphans = || observed.pods.last_key_value().map_or(0, |(last, _)| last + 1);
        let pods = observed.set.as_ref().map_or_else(orphans, |set| set.replicas);
        let (known_members, too_old) = (observed.known_members(), too_old(observed));
        Self { desired, observed, known_members, pods, rejected, too_old }
    }

    fn plan(&self) -> Plan {
        let mut plan = self.next_step();
        if let Some(reason) = self.too_old.clone() {
            plan.block(OperationKind::Rollout, "upgrade the nodes".to_owned(), reason);
        }
        Plan { fenced: disruption::fenced_nodes(self, &plan), store: store::state(self), ..plan }
    }

    fn next_step(&self) -> Plan {
        if let Some(plan) = restore::restore_first_disk(self) {
            return plan;
        }
        let (wanted, kind) = match replicas::desired(self) {
            Ok(found) => found,
            Err(reason) => {
                return Plan::blocked(OperationKind::Start, "apply the StatefulSet", reason);
            }
        };
        let mut plan = Plan::default();
        match &self.rejected.pods {
            Some(why) if !self.is_up_to_date(&wanted) => {
                plan.block(
                    kind,
                    format!("update the StatefulSet to {wanted}"),
                    BlockedReason::StepFailed(why.clone()),
                );
            }
            Some(_) => {}
            None if !self.is_up_to_date(&wanted) => {
                return Plan { set: Some(wanted), kind: Some(kind), ..plan };
            }
            None => plan.set = Some(wanted),
        }
        for stage in STAGES {
            match stage(self) {
                StageResult::Done => {}
                StageResult::Step(kind, step) => match self.blocks(kind, &step) {
                    Some(reason) => plan.block(kind, step.to_string(), reason),
                    None => return Plan { step: Some(step), kind: Some(kind), ..plan },
                },
                StageResult::Blocked(kind, step, reason) => plan.block(kind, step, reason),
            }
        }
        if plan.blocked.is_empty()
            && let StageResult::Blocked(kind, step, reason) = await_ready(self)
        {
            plan.kind = Some(kind);
            plan.blocked.push(BlockedStep { kind, step, reason });
        }
        plan
    }

    fn blocks(&self, kind: OperationKind, step: &Step) -> Option<BlockedReason> {
        releases::blocks(self, kind, step).or_else(|| self.rejected.blocks(step))
    }

    fn is_up_to_date(&self, wanted: &DesiredStatefulSet) -> bool {
        self.observed.set.as_ref().is_some_and(|set| {
            set.replicas == wanted.replicas
                && set.partition == wanted.partition
                && set.template_hash == wanted.template_hash
                && set.size == wanted.size
        })
    }

    /// The node whose data is at an ordinal, from the node itself or its claim.
    fn node_at(&self, ordinal: Ordinal) -> Option<Uuid> {
        let member = self.observed.members.get(&ordinal).map(|member| member.node);
        member.or_else(|| self.observed.claims.get(&ordinal).and_then(|claim| claim.node))
    }

    /// The member at an ordinal, as any node knows it.
    fn known_member_at(&self, ordinal: Ordinal) -> Option<Uuid> {
        let name = self.desired.names.node(ordinal);
        let node = self.node_at(ordinal).filter(|node| self.known_members.contains_key(node));
        let named = || self.known_members.iter().find(|(_, known)| **known == Some(name.as_str()));
        node.or_else(|| named().map(|(node, _)| *node))
    }

    /// Whether a member is at an ordinal, by its own account or by its claim.
    fn has_member(&self, ordinal: Ordinal) -> bool {
        let own = self.observed.members.get(&ordinal);
        own.is_some_and(ObservedMember::is_member) || self.claim_has_member(ordinal)
    }

    /// Whether the claim of an ordinal has a member's data.
    fn claim_has_member(&self, ordinal: Ordinal) -> bool {
        let noted = |claim: &ObservedClaim| claim.node.is_some() && !claim.decommissioned;
        self.observed.claims.get(&ordinal).is_some_and(noted)
    }

    /// The members that serve clients, in pods that are not about to end.
    fn ready_members(&self) -> impl Iterator<Item = &ObservedMember> {
        let ready = self.observed.members.iter().filter(|(at, _)| self.observed.is_ready(**at));
        ready.map(|(_, member)| member).filter(|member| member.is_serving())
    }

    /// Whether no machine fits a pod.
    fn is_unschedulable(&self, ordinal: Ordinal) -> bool {
        let stays_out = |pod: &ObservedPod| !pod.scheduled && pod.problem.is_some();
        self.observed.pods.get(&ordinal).is_some_and(stays_out)
    }

    /// Whether a member at an ordinal is known from any source.
    fn is_known_member(&self, ordinal: Ordinal) -> bool {
        self.has_member(ordinal) || self.known_member_at(ordinal).is_some()
    }

    /// Whether an ordinal certainly has no data: its node reports so, or there is no disk. A pending
    /// claim may be waiting for a snapshot or a chosen volume.
    fn has_no_data(&self, ordinal: Ordinal) -> bool {
        let claim = self.observed.claims.get(&ordinal);
        !self.has_member(ordinal)
            && (self.observed.members.contains_key(&ordinal)
                || claim.is_none_or(|claim| claim.unbound))
    }

    /// Whether an ordinal has the data of a member that no reachable node ever knew. The nodes that it joined
    /// are gone, so its data may exist nowhere else.
    fn is_unknown_to_members(&self, ordinal: Ordinal) -> bool {
        let claim = self.observed.claims.get(&ordinal).filter(|_| self.claim_has_member(ordinal));
        claim.and_then(|claim| claim.node).is_some_and(|node| !self.observed.is_of_this_store(node))
    }

    /// Whether all these nodes confirm that neither the node of an ordinal nor one with its name is a member.
    fn is_removed_for_all(
        &self,
        ordinal: Ordinal,
        others: &(impl Iterator<Item = Ordinal> + Clone),
    ) -> bool {
        let name = self.desired.names.node(ordinal);
        let claim = self.observed.claims.get(&ordinal).and_then(|claim| claim.node);
        // A node that was never seen has no id; only its name can be checked.
        let nodes = [self.node_at(ordinal).unwrap_or_default(), claim.unwrap_or_default()];
        nodes.iter().all(|node| self.observed.is_removed_for(*node, others.clone()))
            && others.clone().all(|other| {
                self.observed
                    .members
                    .get(&other)
                    .is_some_and(|member| !member.counts_pod_as_member(&name))
            })
    }
}

/// Steps that were rejected since the state was observed. The plan continues without them, and without steps
/// that depend on them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RejectedSteps {
    /// Why pods cannot change: the `StatefulSet`, or an object that pods need, cannot be written.
    pub pods: Option<String>,
    /// Each with the reason.
    pub steps: Vec<(Step, BlockedReason)>,
}

impl RejectedSteps {
    /// The reason why a rejected step blocks this one. Restarting a pod requires a `StatefulSet` that can be
    /// written, and irreversible steps require accurate annotations of claims.
    fn blocks(&self, step: &Step) -> Option<BlockedReason> {
        let itself = self.steps.iter().find(|(rejected, _)| rejected == step);
        let ends_pods = step.is_disruptive() || matches!(step, Step::OrphanStatefulSet { .. });
        let pods = || self.pods.clone().filter(|_| ends_pods).map(BlockedReason::StepFailed);
        let note =
            || self.steps.iter().find(|(rejected, _)| step.is_irreversible() && rejected.is_note());
        itself
            .map(|(_, why)| why.clone())
            .or_else(pods)
            .or_else(|| note().map(|(_, why)| why.clone()))
    }
}
