//! Recent versions, rollbacks and retention periods.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::RevisionOp;

/// A version in the list of `_recent`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecentVersion {
    /// The key that was written.
    pub key: String,
    /// Whether this is a version of the key's metadata, and not of its value.
    pub metadata: bool,
    /// The id of the version.
    pub uuid: Uuid,
    /// When it was written.
    pub timestamp: u64,
    /// Whether it is a write or a delete.
    pub op: RevisionOp,
    /// The node that accepted it.
    pub origin: Uuid,
    /// The user who wrote it; `null` for writes without a token, and before data format 4.
    pub author: Option<Uuid>,
    /// The name of that user; `null` if the user was deleted, and for callers without credentials.
    pub author_name: Option<String>,
}

/// A page of a rollback, or of its preview.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RollbackPage {
    /// The keys that differ from the target.
    pub items: Vec<RollbackItem>,
    /// Keys that were written after this time are left alone. Send it with all further requests. A rollback to this time
    /// undoes the rollback.
    pub until: u64,
    /// Why keys may be missing from `items`.
    pub warning: Option<String>,
    /// What else a person should know before confirming.
    pub notes: Vec<String>,
    /// The work is incomplete until this is `null`: repeat the request with it as `after`.
    pub next: Option<String>,
}

/// What a rollback does with a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RollbackItem {
    /// The key that differs.
    pub key: String,
    /// Whether this is about the key's metadata, and not its value.
    pub metadata: bool,
    /// What is done, or why nothing is.
    pub action: RollbackAction,
    /// Details for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// Only `change`, `restore` and `delete` write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum RollbackAction {
    /// The key gets its earlier value.
    Change,
    /// The same for a key that is absent.
    Restore,
    /// The key did not exist then, or its value of that time has expired since.
    Delete,
    /// The key stays absent, since its value of that time has expired.
    Expired,
    /// The node cannot tell what the key had then.
    Unknown,
    /// The key was written after the rollback began.
    Changed,
    /// The caller may not make the change, or a schema forbids it.
    Refused,
}

/// A prefix that keeps every version for a period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Retention {
    /// Empty for the root.
    pub prefix: String,
    /// For how long a version is kept after it was replaced, such as `7d`.
    pub period: String,
    /// From when on this node can name every key that the prefix had.
    pub complete_from: u64,
}

/// The body of `PUT /kv/{prefix}/_retention`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RetentionRequest {
    /// For how long a version is kept after it was replaced, such as `7d`.
    pub period: String,
}

/// What an erasure of a key's earlier values has done, or would do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Erased {
    /// The number of values in the history of the node that answers. Other nodes may have more.
    pub versions: u64,
    /// The number of conflicts whose losing values are erased.
    pub conflicts: u64,
    /// The version of the current value, which stays. `null` if the key has no value.
    pub kept: Option<Uuid>,
    /// Where copies of the values may remain, for people.
    pub out_of_reach: Vec<String>,
}
