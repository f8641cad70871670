//! A plan and its steps.

use std::collections::BTreeSet;
use std::fmt;

use uuid::Uuid;

use super::{BlockedReason, RejectedSteps};
use crate::observed::{Ordinal, RestoreState, StoreState};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// `None`: leave it as it is.
    pub set: Option<DesiredStatefulSet>,
    /// Carried out once the `StatefulSet` is up to date.
    pub step: Option<Step>,
    /// The operation in progress; `None` if the cluster is settled.
    pub kind: Option<OperationKind>,
    pub blocked: Vec<BlockedStep>,
    /// Nodes to fence in the live `ConfigMap`, which is written before the step.
    pub fenced: BTreeSet<Ordinal>,
    /// To record in the live `ConfigMap`, which is written before nodes are added.
    pub store: StoreState,
}

/// The desired `StatefulSet`, as far as it can change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredStatefulSet {
    pub replicas: u32,
    /// Pods from this ordinal on get the new revision. `None`: update strategy `OnDelete`.
    pub partition: Option<u32>,
    pub template_hash: String,
    pub size: u64,
    /// Uid and version of the `StatefulSet` that this was derived from; `None` if there was none.
    pub from: Option<(String, String)>,
}

/// A step that applies only to the observed state: uids and versions guarantee that the object has not
/// changed since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// In a Secret. Fails if there is one already.
    CreateClusterFile,
    /// Takes the next step of a rotation.
    ChangeKeyring {
        uid: String,
        resource_version: String,
        change: KeyringChange,
    },
    /// Records the node of a claim in annotations.
    AnnotateClaim {
        ordinal: Ordinal,
        uid: String,
        node: Option<Uuid>,
        /// Whether the node has left.
        decommissioned: bool,
        /// Whether there is a kept store or a rescue file.
        rescue: bool,
    },
    /// Sets or removes the `StatefulSet` as owner of claims.
    SetClaimOwners {
        claims: Vec<(Ordinal, String)>,
        set: String,
        delete_with_set: bool,
    },
    /// Records requests to forget or replace a member that was serving.
    RejectRequests {
        ordinal: Ordinal,
        uid: String,
        /// The complete new list.
        requests: BTreeSet<String>,
    },
    /// Creates the first claim for a restore. Fails if it exists.
    CreateFirstClaim {
        size: u64,
    },
    /// Creates the pod that restores the backup. Fails if it exists.
    StartRestore {
        claim: String,
    },
    /// Records the progress of the restore on the first claim.
    SetRestoreState {
        uid: String,
        /// `None` once its node has served.
        restore: Option<RestoreState>,
    },
    DeleteRestorePod {
        uid: String,
        resource_version: String,
    },
    ExpandClaim {
        ordinal: Ordinal,
        uid: String,
        size: u64,
    },
    /// Requests less, where the disk has not grown.
    ReduceClaimRequest {
        ordinal: Ordinal,
        uid: String,
        size: u64,
    },
    /// Deletes a claim without a volume, and its pod. Both are recreated.
    RecreateClaim {
        ordinal: Ordinal,
        uid: String,
        /// Changes if a volume is bound meanwhile.
        resource_version: String,
        /// Uid of the pod. The controller only creates a missing claim when something happens to the pod.
        pod: Option<String>,
    },
    /// Deletes a claim with its disk.
    DeleteClaim {
        ordinal: Ordinal,
        uid: String,
        /// Changes if a pod starts to use it.
        resource_version: String,
    },
    /// Deletes the `StatefulSet` but not its pods. It is recreated at once with a new claim template.
    OrphanStatefulSet {
        uid: String,
        resource_version: String,
    },
    /// Evicts a pod, which respects disruption budgets.
    EvictPod {
        ordinal: Ordinal,
        uid: String,
    },
    /// Deletes a pod without asking budgets: it is not ready, or the `Readiness` check is skipped.
    DeletePod {
        ordinal: Ordinal,
        uid: String,
        resource_version: String,
    },
    /// Stops a node from receiving client requests.
    DrainNode {
        ordinal: Ordinal,
        node: Uuid,
    },
    UndrainNode {
        ordinal: Ordinal,
        node: Uuid,
    },
    /// Initializes an empty store on this node, which the others join.
    InitializeCluster {
        ordinal: Ordinal,
        node: Uuid,
    },
    /// Makes a node leave for good.
    RemoveNode {
        ordinal: Ordinal,
        node: Uuid,
    },
    /// Makes a node that has left start over and join again.
    RejoinNode {
        ordinal: Ordinal,
        node: Uuid,
    },
    /// Removes a lost node from the cluster.
    ForgetNode {
        /// The node that carries it out.
        ordinal: Ordinal,
        /// The node to remove.
        node: Uuid,
    },
}

/// A step of a rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyringChange {
    /// Adds a secret that nodes accept but do not use yet.
    AddSecret {
        /// Number of the rotation.
        rotation: u32,
    },
    /// Makes nodes use it.
    PromoteSecret { secret: String },
    /// Makes nodes accept only the new secret.
    DropOldSecrets,
    /// Creates a new key that signs tokens, and finishes the rotation.
    Finish {
        /// Number of the rotation.
        rotation: u32,
    },
}

impl Step {
    /// Whether it takes a node out of service.
    pub const fn is_disruptive(&self) -> bool {
        matches!(self, Self::EvictPod { .. } | Self::DeletePod { .. } | Self::DrainNode { .. })
    }

    /// Whether it cannot be undone.
    pub const fn is_irreversible(&self) -> bool {
        matches!(self, Self::DeleteClaim { .. } | Self::RemoveNode { .. } | Self::ForgetNode { .. })
    }

    /// Whether later steps depend on what it records.
    pub(super) const fn is_note(&self) -> bool {
        matches!(self, Self::AnnotateClaim { .. } | Self::RejectRequests { .. })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OperationKind {
    /// Initializes or restarts the cluster.
    Start,
    ScaleUp,
    ScaleDown,
    Rollout,
    /// Resizes disks.
    Growth,
    Hibernate,
    /// Fences nodes.
    Fence,
    Forget,
    /// Replaces a lost disk.
    Replace,
    Rotation,
    /// Deletes what is no longer needed.
    Cleanup,
    /// Records state in annotations.
    Notes,
}

impl OperationKind {
    /// As status and metrics spell it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Start => "Start",
            Self::ScaleUp => "ScaleUp",
            Self::ScaleDown => "ScaleDown",
            Self::Rollout => "Rollout",
            Self::Growth => "Growth",
            Self::Hibernate => "Hibernate",
            Self::Fence => "Fence",
            Self::Forget => "Forget",
            Self::Replace => "Replace",
            Self::Rotation => "Rotation",
            Self::Cleanup => "Cleanup",
            Self::Notes => "Notes",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockedStep {
    pub kind: OperationKind,
    pub step: String,
    pub reason: BlockedReason,
}

impl Plan {
    pub(super) fn step(kind: OperationKind, step: Step) -> Self {
        Self { step: Some(step), kind: Some(kind), ..Self::default() }
    }

    /// Moves a rejected step to the blocked ones.
    pub(super) fn without(mut self, rejected: &RejectedSteps) -> Self {
        let rejection =
            self.step.as_ref().and_then(|step| Some((step.to_string(), rejected.blocks(step)?)));
        if let Some((step, reason)) = rejection {
            self.step = None;
            self.block(self.kind.unwrap_or(OperationKind::Start), step, reason);
        }
        self
    }

    /// Adds a blocked step.
    pub(super) fn block(&mut self, kind: OperationKind, step: String, reason: BlockedReason) {
        self.kind = self.kind.or(Some(kind));
        self.blocked.push(BlockedStep { kind, step, reason });
    }

    pub(super) fn blocked(
        kind: OperationKind,
        step: impl Into<String>,
        reason: BlockedReason,
    ) -> Self {
        let wait = BlockedStep { kind, step: step.into(), reason };
        Self { kind: Some(kind), blocked: vec![wait], ..Self::default() }
    }
}

impl fmt::Display for DesiredStatefulSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.partition {
            Some(from) if from < self.replicas => {
                write!(f, "{} pods, with the new template from pod {from} on", self.replicas)
            }
            Some(_) => write!(f, "{} pods", self.replicas),
            None => {
                write!(f, "{} pods, with the new template once they are deleted", self.replicas)
            }
        }
    }
}

impl fmt::Display for KeyringChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AddSecret { .. } => "add a new secret to the cluster file",
            Self::PromoteSecret { .. } => "make nodes use the new secret",
            Self::DropOldSecrets => "drop the old secret",
            Self::Finish { .. } => "sign tokens with a new key",
        })
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CreateClusterFile => f.write_str("create the cluster file"),
            Self::ChangeKeyring { change, .. } => change.fmt(f),
            Self::AnnotateClaim { ordinal, .. } => write!(f, "record the node of disk {ordinal}"),
            Self::SetClaimOwners { delete_with_set: true, .. } => {
                f.write_str("let disks be deleted with the cluster")
            }
            Self::SetClaimOwners { delete_with_set: false, .. } => {
                f.write_str("let disks outlive the cluster")
            }
            Self::RejectRequests { ordinal, requests, .. } if requests.is_empty() => {
                write!(f, "clear the rejected requests of member {ordinal}")
            }
            Self::RejectRequests { ordinal, .. } => {
                write!(
                    f,
                    "keep member {ordinal} and its disk: it is ready, and only a lost one is removed"
                )
            }
            Self::CreateFirstClaim { .. } => f.write_str("create disk 0 for the backup"),
            Self::StartRestore { .. } => f.write_str("restore the backup"),
            Self::SetRestoreState { restore, .. } => {
                let state = restore.map_or("finished", RestoreState::name);
                write!(f, "record that the restore is {state}")
            }
            Self::DeleteRestorePod { .. } => f.write_str("delete the restore pod"),
            Self::ExpandClaim { ordinal, .. } => write!(f, "expand disk {ordinal}"),
            Self::ReduceClaimRequest { ordinal, .. } => {
                write!(f, "lower the requested size of disk {ordinal}")
            }
            Self::RecreateClaim { ordinal, .. } => {
                write!(f, "recreate the claim of disk {ordinal}, which was never provisioned")
            }
            Self::DeleteClaim { ordinal, .. } => write!(f, "delete disk {ordinal}"),
            Self::OrphanStatefulSet { .. } => f.write_str("recreate the StatefulSet"),
            Self::EvictPod { ordinal, .. } => write!(f, "restart pod {ordinal}"),
            Self::DeletePod { ordinal, .. } => write!(f, "delete pod {ordinal}"),
            Self::DrainNode { ordinal, .. } => write!(f, "drain node {ordinal}"),
            Self::UndrainNode { ordinal, .. } => write!(f, "resume node {ordinal}"),
            Self::InitializeCluster { ordinal, .. } => {
                write!(f, "initialize the cluster on node {ordinal}")
            }
            Self::RemoveNode { ordinal, .. } => write!(f, "make node {ordinal} leave"),
            Self::RejoinNode { ordinal, .. } => write!(f, "make node {ordinal} join again"),
            Self::ForgetNode { node, .. } => write!(f, "forget node {node}"),
        }
    }
}
