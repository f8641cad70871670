//! Checks before a node is taken out of service, and fenced nodes (`spec.fenced`).
//!
//! A node checks the live `ConfigMap` when it starts, which is written before the step. So a node is fenced
//! by naming it there and restarting it, with the same checks as any restart. It is not named before: a
//! node that restarts by itself while another one is down is needed.

use std::collections::BTreeSet;
use std::time::Duration;

use super::leave::evict_pod;
use super::step::{OperationKind, Plan, Step};
use super::{BlockedReason, ClusterView, StageResult, disks};
use crate::crd::{Mode, SafetyCheck};
use crate::observed::{Departure, ObservedMember, ObservedPod, Ordinal, Readiness};

/// How recent a sync has to be if nothing shows when a node started.
const RECENT_SYNC: Duration = Duration::from_secs(10);

impl ClusterView<'_> {
    /// Checks that a node may be out of service: all other nodes are ready, and have synced with each other
    /// and with this one since they became ready. A node that has left is not waited for; it stays without
    /// serving while a higher one leaves first. Nor is a pod that is to be removed and never joined.
    pub(super) fn check_disruption(&self, except: Ordinal) -> Result<(), BlockedReason> {
        let waits =
            |ordinal: Ordinal| ordinal < self.desired.replicas || self.is_known_member(ordinal);
        let counts = |at: &Ordinal| *at != except && !self.has_left(*at) && waits(*at);
        let others: Vec<Ordinal> = (0..self.pods).filter(counts).collect();
        if self.desired.skips_check(SafetyCheck::Readiness, self.observed.now) {
            return Ok(());
        }
        for ordinal in &others {
            self.check_ready(*ordinal)?;
            self.check_not_leaving(*ordinal)?;
        }
        if self.desired.skips_check(SafetyCheck::Sync, self.observed.now) {
            return Ok(());
        }
        // If every disk is full, no sync can succeed. A restart keeps the disk, and may be the cure.
        let stays = except < self.desired.replicas;
        if stays && others.iter().chain([&except]).all(|at| self.observed.has_disk_fault(*at)) {
            return Ok(());
        }
        // Its data must be available while it is down, and if its disk is lost.
        // A node that does not serve is exempt: the restart may repair it.
        let all: Vec<Ordinal> = others
            .iter()
            .copied()
            .chain(self.is_serving_member(except).then_some(except))
            .collect();
        others.iter().try_for_each(|ordinal| self.check_synced(*ordinal, &all))
    }

    fn is_serving_member(&self, ordinal: Ordinal) -> bool {
        let member = self.observed.members.get(&ordinal);
        self.observed.is_ready(ordinal) && member.is_some_and(ObservedMember::is_serving)
    }

    pub(super) fn has_left(&self, ordinal: Ordinal) -> bool {
        let member = self.observed.members.get(&ordinal);
        member.is_some_and(|member| member.departure == Some(Departure::Left))
    }

    pub(super) fn check_ready(&self, ordinal: Ordinal) -> Result<&ObservedPod, BlockedReason> {
        let pod = self.observed.pods.get(&ordinal).ok_or_else(|| self.missing_pod(ordinal))?;
        match pod.ready {
            _ if pod.terminating => Err(BlockedReason::PodTerminating(ordinal)),
            Readiness::Since(_) => Ok(pod),
            _ if self.is_fenced(ordinal) => Err(BlockedReason::Fenced(ordinal)),
            _ => {
                let why = self.observed.why_not_ready(ordinal);
                Err(BlockedReason::PodNotReady(ordinal, why.cloned()))
            }
        }
    }

    /// The reason for a missing pod.
    pub(super) fn missing_pod(&self, ordinal: Ordinal) -> BlockedReason {
        let refused = |why: &String| BlockedReason::PodRefused(ordinal, why.clone());
        self.observed
            .event_reasons
            .get(&ordinal)
            .map_or(BlockedReason::PodMissing(ordinal), refused)
    }

    /// Kubernetes notices last that a node is draining.
    fn check_not_leaving(&self, ordinal: Ordinal) -> Result<(), BlockedReason> {
        match self.observed.members.get(&ordinal) {
            Some(member) if member.departure.is_some() => {
                Err(BlockedReason::MemberLeaving(ordinal))
            }
            Some(member) if member.draining => Err(BlockedReason::MemberDraining(ordinal)),
            _ => Ok(()),
        }
    }

    fn check_synced(&self, ordinal: Ordinal, others: &[Ordinal]) -> Result<(), BlockedReason> {
        let member = self.reachable_member(ordinal)?;
        if !member.is_serving() {
            return Err(BlockedReason::MemberSyncing(ordinal));
        }
        for other in others.iter().filter(|other| **other != ordinal) {
            let with = self.reachable_member(*other)?;
            let max_age =
                self.in_service_for(ordinal, member).min(self.in_service_for(*other, with));
            let synced_until = member.peers.get(&with.node).and_then(|peer| peer.synced_until);
            if synced_until.is_none_or(|synced_until| member.now.since(synced_until) >= max_age) {
                return Err(BlockedReason::NotSynced(ordinal, *other));
            }
        }
        Ok(())
    }

    pub(super) fn reachable_member(
        &self,
        ordinal: Ordinal,
    ) -> Result<&ObservedMember, BlockedReason> {
        self.observed.members.get(&ordinal).ok_or(BlockedReason::MemberUnreachable(ordinal))
    }

    /// For how long a ready node has been in service. Unlike times, durations of different machines can be compared.
    ///
    /// The kubelet shares the node's clock, but that may have been set or outvoted since, so the uptime is the limit.
    fn in_service_for(&self, ordinal: Ordinal, member: &ObservedMember) -> Duration {
        let ready_for = match self.observed.pods.get(&ordinal).map(|pod| pod.ready) {
            Some(Readiness::Since(since)) if since <= member.now => Some(member.now.since(since)),
            _ => None,
        };
        ready_for.into_iter().chain(member.uptime).min().unwrap_or(RECENT_SYNC)
    }
}

/// Fences the next node. While one is fenced, the next one waits.
pub(super) fn fence_next(view: &ClusterView<'_>) -> StageResult {
    if view.desired.mode != Mode::Running {
        return StageResult::Done;
    }
    let fenced = || view.desired.fenced.range(..view.pods).copied();
    match fenced().find(|ordinal| !view.is_fenced(*ordinal) || is_running(view, *ordinal)) {
        Some(ordinal) => fence_node(view, ordinal),
        None => fenced().next().map_or(StageResult::Done, |ordinal| {
            StageResult::Blocked(
                OperationKind::Fence,
                "get all pods ready".into(),
                BlockedReason::Fenced(ordinal),
            )
        }),
    }
}

/// Nodes to name in the live `ConfigMap`: those fenced or terminating for it, and the one that this plan
/// restarts. A node that serves although it is named, since its restart failed, is removed until its next
/// turn.
pub(super) fn fenced_nodes(view: &ClusterView<'_>, plan: &Plan) -> BTreeSet<Ordinal> {
    let goes = |ordinal| view.observed.pods.get(&ordinal).is_some_and(|pod| pod.terminating);
    let stays = |ordinal| view.is_fenced(ordinal) && (goes(ordinal) || !is_running(view, ordinal));
    let next = match (plan.kind, &plan.step) {
        (Some(OperationKind::Fence), Some(Step::EvictPod { ordinal, .. })) => Some(*ordinal),
        _ => None,
    };
    let fenced = view.desired.fenced.iter().copied();
    fenced.filter(|ordinal| stays(*ordinal) || next == Some(*ordinal)).collect()
}

/// Whether a node is running: a fenced one does not answer.
fn is_running(view: &ClusterView<'_>, ordinal: Ordinal) -> bool {
    view.observed.is_ready(ordinal) || view.observed.members.contains_key(&ordinal)
}

fn fence_node(view: &ClusterView<'_>, ordinal: Ordinal) -> StageResult {
    let wait = |reason| {
        StageResult::Blocked(OperationKind::Fence, format!("fence node {ordinal}"), reason)
    };
    let Some(pod) = view.observed.pods.get(&ordinal) else {
        return wait(view.missing_pod(ordinal));
    };
    if pod.terminating {
        return wait(BlockedReason::PodTerminating(ordinal));
    }
    if !pod.supports_live_config {
        return wait(BlockedReason::OldTemplate(ordinal));
    }
    if disks::is_deleted_in_use(view, ordinal) {
        return wait(BlockedReason::DiskDeleted(ordinal));
    }
    match view.check_disruption(ordinal) {
        Ok(()) => StageResult::Step(OperationKind::Fence, evict_pod(ordinal, pod)),
        Err(reason) => wait(reason),
    }
}

impl ClusterView<'_> {
    /// Whether a node is fenced, and still should be.
    pub(super) fn is_fenced(&self, ordinal: Ordinal) -> bool {
        self.desired.fenced.contains(&ordinal) && self.observed.fenced.contains(&ordinal)
    }
}
