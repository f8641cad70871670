//! `KvsBackup`: one backup of a cluster.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, Time};
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kubernetes::rules;

/// One backup of a `KvsCluster`, made once by one of its nodes, to the `backup_target` of the cluster's
/// `config`.
#[derive(CustomResource, Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "kvs.kalzu.dev",
    version = "v1alpha1",
    kind = "KvsBackup",
    plural = "kvsbackups",
    singular = "kvsbackup",
    category = "all",
    namespaced,
    status = "KvsBackupStatus",
    derive = "PartialEq",
    doc = "One backup of a KvsCluster. Deleting a KvsBackup leaves the backup where it is.",
    printcolumn = r#"{"name":"Cluster","type":"string","jsonPath":".spec.cluster"}"#,
    printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"Backup","type":"string","jsonPath":".status.backup"}"#,
    printcolumn = r#"{"name":"Bytes","type":"integer","jsonPath":".status.size"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#,
    printcolumn = r#"{"name":"Encrypted","type":"boolean","jsonPath":".status.encrypted"}"#,
    printcolumn = r#"{"name":"Message","type":"string","jsonPath":".status.message","priority":1}"#,
    crates(
        kube_core = "::kube_core",
        k8s_openapi = "::k8s_openapi",
        schemars = "::schemars",
        serde = "::serde",
        serde_json = "::serde_json"
    )
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules(&[(
    "self == oldSelf",
    "spec cannot change: a KvsBackup is a single backup, which may exist already. For another one, create \
     another KvsBackup",
)])))]
pub struct KvsBackupSpec {
    /// Name of the `KvsCluster` in this namespace.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,
}

/// Progress and result of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KvsBackupStatus {
    /// Current phase.
    #[serde(default)]
    pub phase: BackupPhase,

    /// What the backup waits for, or why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// Name of the backup, for `kvs backup restore`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,

    /// Location: `s3://BUCKET/PREFIX`, or a folder in the pod of the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,

    /// Pod whose node makes the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,

    /// Id of that node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,

    /// When the node was asked, by its own clock. A backup that it started since is this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked: Option<MicroTime>,

    /// Time of the snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<Time>,

    /// When the backup succeeded or failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished: Option<Time>,

    /// Size in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<i64>,

    /// Whether it is encrypted for the `backup_recipients` of the cluster's `config`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted: Option<bool>,
}

/// Phase of a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum BackupPhase {
    /// No node was asked yet.
    #[default]
    Pending,
    /// A node was asked, and its answer is not known yet.
    Starting,
    /// The node is making the backup.
    Running,
    /// The backup can be restored.
    Succeeded,
    /// There is no backup.
    Failed,
}

impl BackupPhase {
    /// Whether the phase is final.
    pub const fn is_over(self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed)
    }
}
