//! Disks of the nodes, and their initial data.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kubernetes::{OBJECT_NAME, rules};

/// Allowed changes, which depend on the size of existing disks in `status.capacity`.
pub(super) const CHANGES: [(&str, (&str, &str)); 2] = [
    (
        "size",
        (
            "self.spec.storage.size == oldSelf.spec.storage.size || !isQuantity(self.spec.storage.size) || \
         !isQuantity(oldSelf.spec.storage.size) || \
         quantity(self.spec.storage.size).compareTo(quantity(oldSelf.spec.storage.size)) >= 0 || \
         has(oldSelf.status) && has(oldSelf.status.capacity) && \
         quantity(self.spec.storage.size).compareTo(quantity(oldSelf.status.capacity)) >= 0",
            "spec.storage.size cannot be less than the largest disk has, status.capacity: Kubernetes cannot shrink a \
             volume",
        ),
    ),
    (
        "storageClassName",
        (
            "has(self.spec.storage.storageClassName) == has(oldSelf.spec.storage.storageClassName) && \
         (!has(self.spec.storage.storageClassName) || \
         self.spec.storage.storageClassName == oldSelf.spec.storage.storageClassName) || \
         has(self.spec.storage.storageClassName) && has(oldSelf.status) && has(oldSelf.status.capacity) && \
         oldSelf.status.capacity == '0'",
            "spec.storage.storageClassName cannot change once there are disks; create a KvsCluster with another name \
             and move the data there",
        ),
    ),
];

/// Disks of the nodes, one each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// Size of each disk, such as `10Gi`. At least 512Mi, of which a node keeps 256 MiB free. It can grow if
    /// the storage class has `allowVolumeExpansion` (`kubectl get sc`), and shrink to the size of the largest
    /// existing disk, `status.capacity`.
    #[schemars(length(min = 1, max = 32), extend("x-kubernetes-validations" = rules(&[
        (
            "isQuantity(self)",
            "spec.storage.size is not a quantity; write a number and a unit, such as 10Gi",
        ),
        (
            "!isQuantity(self) || quantity(self).compareTo(quantity('512Mi')) >= 0",
            "spec.storage.size is less than 512Mi, the least that a node can work with",
        ),
    ])))]
    pub size: String,

    /// Storage class (default: the default class when the disks are created). It cannot change once there are
    /// disks. To move to another class, create a cluster with another name; a cluster with the same name
    /// reuses the existing disks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        OBJECT_NAME,
        "spec.storage.storageClassName must be a StorageClass's name: lower-case letters, digits, hyphens and dots",
    )])))]
    pub storage_class_name: Option<String>,

    /// What happens to disks that are no longer needed. `Retain`: they stay, and a cluster with the same name
    /// reuses them. `DeleteOnScaleDown`: the disk of a node that has left is deleted once all other nodes are
    /// proven to have its data. `Delete`: the same, and all disks and the identity are deleted with the
    /// KvsCluster.
    #[serde(default)]
    pub retain: Retain,

    /// Name of an existing `PersistentVolumeClaim` for backups, which needs `ReadWriteMany` for several nodes.
    /// Nodes mount it at `/backups`, and `config.backup_target` defaults to `/backups/CLUSTER`. Changing it
    /// restarts the pods. The operator never deletes this claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        OBJECT_NAME,
        "spec.storage.backupClaim must be a claim's name: lower-case letters, digits, hyphens and dots",
    )])))]
    pub backup_claim: Option<String>,
}

/// What happens to disks that are no longer needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum Retain {
    /// Disks stay. A cluster with the same name reuses them.
    #[default]
    Retain,
    /// The disk of a node that has left is deleted once all other nodes are proven to have its data.
    DeleteOnScaleDown,
    /// The same, and all disks and the identity are deleted with the KvsCluster.
    Delete,
}

impl Retain {
    pub const fn deletes_on_scale_down(self) -> bool {
        matches!(self, Self::DeleteOnScaleDown | Self::Delete)
    }
}

/// Backup that a new cluster starts from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Bootstrap {
    /// Restores a backup onto the first disk before any node starts; the other nodes sync
    /// from the first one. If the cluster has disks already, they are used instead, and the condition
    /// `RestoreSkipped` reports that. A site with `config.join_only` restores nothing.
    pub from_backup: FromBackup,
}

/// A backup in an S3 bucket, on a volume, or on the disk of a former node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules(&[(
    "has(self.claimName) == self.target.startsWith('/')",
    "spec.bootstrap.fromBackup.claimName is required for a folder as the target, and not allowed for a bucket",
)])))]
pub struct FromBackup {
    /// Location of the backup, as in `status.target` of its `KvsBackup`: a bucket and prefix such as
    /// `s3://backups/db`, or a folder such as `/backups/db`, where `/backups` is the root of `claimName`. On the disk of
    /// a node, the folder is `/data/kvs/backups`.
    #[schemars(length(min = 1, max = 512), extend("x-kubernetes-validations" = rules(&[(
        "self.matches('^s3://[a-z0-9][a-z0-9.-]{1,61}[a-z0-9](/[^/\\\\s]+)*$') || \
         self.matches('^/(backups|data)(/[A-Za-z0-9_][A-Za-z0-9._-]*)*$')",
        "spec.bootstrap.fromBackup.target is not valid; write s3://bucket or s3://bucket/prefix, or a folder below /backups or /data",
    )])))]
    pub target: String,

    /// Name of the `PersistentVolumeClaim` with the backup, if `target` is a folder. It can have any access mode,
    /// and can be a disk of a deleted cluster with another name, such as `data-db-2`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        OBJECT_NAME,
        "spec.bootstrap.fromBackup.claimName must be a claim's name: lower-case letters, digits, hyphens and dots",
    )])))]
    pub claim_name: Option<String>,

    /// Name of the backup, as in `status.backup` of its `KvsBackup` or in `kvs backup list`.
    #[schemars(length(min = 1, max = 64), extend("x-kubernetes-validations" = rules(&[(
        "self.matches('^kvs-[0-9a-f]{12}-[0-9]{8}T[0-9]{9}Z$')",
        "spec.bootstrap.fromBackup.name is not the name of a backup; copy it from status.backup of a \
         KvsBackup, such as kvs-0190b6f24c1e-20261123T030000000Z",
    )])))]
    pub name: String,

    /// URL of the S3 endpoint, such as `https://s3.example.org` (default: Amazon's for the region).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        "self.matches('^https://[A-Za-z0-9._:\\\\[\\\\]-]+/?$')",
        "spec.bootstrap.fromBackup.endpoint must be https://host or https://host:port, without a path",
    )])))]
    pub endpoint: Option<String>,

    /// Region of the bucket (default: us-east-1).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub region: Option<String>,

    /// Name of a Secret with an access key for S3 under `id` and `secret`, and for an encrypted backup with a
    /// private key of age under `age-key`. Without an access key, the role of the cluster's ServiceAccount is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        OBJECT_NAME,
        "spec.bootstrap.fromBackup.secretName must be a Secret's name: lower-case letters, digits, hyphens and dots",
    )])))]
    pub secret_name: Option<String>,
}
