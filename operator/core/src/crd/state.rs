//! Status of a `KvsCluster`. It informs users; the operator can rebuild all of it, except for unfinished removals in `declared`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kubernetes::merge_by_type;
use super::site::{Link, OtherSite};
use super::teams::Declared;

/// Observed state and current operation. It has no values that change continuously: those are metrics.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KvsClusterStatus {
    /// `Ready`, `Available`, `Progressing`, `Degraded`, `Converged`, `StorageReady`, `Paused`, `UpdateAvailable`,
    /// `Initialized`, `BackedUp`; and while they apply, `FoundedApart`, `StoreKept`, `RestoreSkipped`, `ReplacementSkipped`,
    /// `MemberWithoutPod`, `OverrideExpired`, `MonitoringSkipped`, `UnsupportedSize`, `RemoteMember`, `Linked`,
    /// `PlainHttp`, `TlsUnavailable`, `UsersOrphaned`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = merge_by_type)]
    pub conditions: Vec<Condition>,

    /// Generation of the spec that the status refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Most important condition, as a sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// Number of pods.
    #[serde(default)]
    pub replicas: i32,

    /// Number of ready pods.
    #[serde(default)]
    pub ready_replicas: i32,

    /// Label selector of the pods, for autoscalers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,

    /// Version of the nodes, if all have the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,

    /// URL for clients within the Kubernetes cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,

    /// Size of the largest disk, `0` without disks. `spec.storage.size` can be lowered to this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub capacity: Option<String>,

    /// Hash of the active pod template, for `kvs.kalzu.dev/promote`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<String>,

    /// Nodes by ordinal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend(
        "x-kubernetes-list-type" = "map",
        "x-kubernetes-list-map-keys" = ["ordinal"]
    ))]
    pub members: Vec<MemberStatus>,

    /// Members that no pod runs, such as after the loss of a disk. `spec.forget` removes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub members_without_pod: Vec<MemberWithoutPod>,

    /// The other sites of the store.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub other_sites: Vec<OtherSite>,

    /// The links between this site and others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub links: Vec<Link>,

    /// The groups and quotas that the operator removes once they are no longer in the spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub declared: Vec<Declared>,

    /// Operation in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<Operation>,

    /// Next steps, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub plan: Vec<PlannedStep>,

    /// The conditions in one word: `Settled`, `Progressing`, `Degraded`, `Unlinked`, `Paused`, `Hibernated` or `Down`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,

    /// The newest backup that a node has made, on request or on a schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<LastBackup>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LastBackup {
    /// Name of the backup, for `kvs backup restore`.
    pub name: String,
    /// Time of its snapshot.
    pub time: Time,
}

/// A node as the operator last saw it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Number in the name of its pod.
    pub ordinal: i32,
    /// Id of the node, which is stored on its disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Version of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Whether its data is up to date.
    pub state: MemberState,
    /// Why it does not serve, refuses writes, or is not in sync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// A member that only the other members report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberWithoutPod {
    /// Id of the node.
    pub node: String,
    /// Name of its former pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// Whether a node's data is up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum MemberState {
    /// Synced with all other nodes recently.
    InSync,
    /// Has not synced with all other nodes for a while.
    Behind,
    /// Does not answer.
    Unknown,
}

/// Operation in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Operation {
    /// Such as `Rollout` or `ScaleDown`.
    pub kind: String,
    /// Such as `restart pod 2`.
    pub step: String,
    /// When this step became the next one.
    pub since: Time,
}

/// A step that is not done yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlannedStep {
    /// Description of the step.
    pub step: String,
    /// What the step is blocked by.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<String>,
    /// The same in a form that the operator reads, and that may change in any release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// When it was blocked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
}
