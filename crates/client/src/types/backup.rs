//! Backups of a node.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A backup, with the properties in its manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Backup {
    /// The name.
    pub name: String,
    /// The time of the data, in Unix milliseconds. Missing if the backup is damaged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<u64>,
    /// The id of the node that created the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Uuid>,
    /// The id of its cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<Uuid>,
    /// The size in bytes.
    pub size: u64,
    /// The number of records, with tombstones. Missing if the backup is damaged or has no manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records: Option<u64>,
    /// The root of the digest tree of all records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root: Option<String>,
    /// Why the backup cannot be restored, if it is known to be damaged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub damaged: Option<String>,
    /// Whether it is encrypted with age.
    #[serde(default)]
    pub encrypted: bool,
}

/// The response of `GET /api/backups`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Backups {
    /// The location: a folder, or `s3://bucket/prefix`.
    pub target: String,
    /// All backups there, newest first, also those of other nodes.
    pub backups: Vec<Backup>,
}

/// The response of `POST /api/backups`: a backup has started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupStarted {
    /// The name of the new backup.
    pub name: String,
}

/// The response of `GET /api/backup/status`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupStatus {
    /// The location of backups.
    pub target: String,
    /// The schedule, as `daily`, or as five cron fields in UTC, or after `CRON_TZ=` and their time zone. Missing if backups are
    /// created only on request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// When the next backup starts, in Unix milliseconds. A daily one is skipped if the store has not changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
    /// The backup in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<BackupProgress>,
    /// The last successful backup of this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success: Option<Backup>,
    /// The duration of the last successful backup in milliseconds. Missing if it was before the node started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_duration: Option<u64>,
    /// The last failed backup since the node started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failure: Option<BackupFailure>,
    /// The number of successful backups since the node started.
    pub made: u64,
    /// The number of failed backups since the node started.
    pub failed: u64,
}

/// The progress of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupProgress {
    /// The name of the backup.
    pub name: String,
    /// The bytes that have been read, of those in `total`.
    pub done: u64,
    /// The bytes to read; 0 until that is known.
    pub total: u64,
}

/// A failed backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupFailure {
    /// The name of the backup.
    pub name: String,
    /// When it failed, in Unix milliseconds.
    pub at: u64,
    /// The reason.
    pub reason: String,
}
