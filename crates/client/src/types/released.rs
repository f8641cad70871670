//! Types that have gained fields or variants since their release, as they were released. Callers may build and match them
//! exhaustively, so they never change. [`full`] has their present forms.

#![expect(missing_docs, reason = "the present forms describe each field")]

use std::collections::BTreeMap;
use std::net::SocketAddr;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::backup::{BackupFailure, BackupProgress};
use super::batch::BatchItem;
use super::cluster::{Convergence, Repair, display_name};
use super::conflict::join_value;
use super::deployment::{DeploymentChange, DeploymentState, EdgeDelivery, NodeDelivery};
#[cfg(doc)]
use super::full;
use super::{RevisionOp, Superseded, Value, value::some};

/// The fields of [`full::BatchRequest`] that all releases have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BatchRequest {
    pub items: Vec<BatchItem>,
}

/// The fields of [`full::ParsedFile`] that all releases have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ParsedFile {
    pub format: String,
    pub items: Vec<BatchItem>,
    pub invalid: Vec<String>,
    pub left_out: BTreeMap<String, u64>,
}

/// The fields of [`full::Health`] that all releases have.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Health {
    pub status: String,
    pub mode: String,
    pub version: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_id: Option<Uuid>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub convergence: Option<Convergence>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filled: Option<f64>,
}

/// The fields of [`full::ClusterStatus`] that all releases have.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterStatus {
    pub cluster: Uuid,
    pub node: Uuid,
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub departure: Option<String>,
    pub life: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filled: Option<f64>,
    #[serde(default)]
    pub format: u8,
    #[serde(default)]
    pub newest_format: u8,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records: Option<u64>,
    pub now: u64,
    pub held: u64,
    pub held_age: u64,
    pub horizon: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub horizon_held_by: Option<Uuid>,
    pub dead_waiting: u64,
    pub clock_ahead: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub twin: Option<String>,
    pub peers: Vec<PeerStatus>,
}

impl ClusterStatus {
    /// See [`full::ClusterStatus::called`].
    pub fn called(&self, id: Uuid) -> String {
        let peers = self.peers.iter().map(|peer| (peer.id, peer.name.as_ref()));
        display_name(id, peers.chain([(self.node, Some(&self.name))]))
    }
}

/// The fields of [`full::PeerStatus`] that all releases have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PeerStatus {
    pub id: Uuid,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standing: Option<String>,
    pub reachable: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub life: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest_format: Option<u8>,
    pub stream: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
    pub versions_behind: u64,
    #[serde(default)]
    pub bytes_behind: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_age: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compared: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_repair: Option<Repair>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreed: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreed_age: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_offset: Option<i64>,
}

/// A [`full::DutyRequest`] with an order that all releases know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DutyRequest {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Uuid>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order: Option<DutyOrder>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seeds: Vec<SocketAddr>,
}

/// The variants of [`full::DutyOrder`] that all releases know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DutyOrder {
    Drain,
    Serve,
    Compare,
    Found,
    Leave,
    Forget(Uuid),
}

/// The fields of [`full::Duties`] that all releases have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Duties {
    pub node: Uuid,
    pub version: String,
    pub draining: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub departure: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    #[serde(default)]
    pub rescue: bool,
}

/// The fields of [`full::Revision`] that all releases have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Revision {
    pub uuid: Uuid,
    pub timestamp: u64,
    pub origin: Uuid,
    pub current: bool,
    pub superseded: Option<Superseded>,
    pub op: RevisionOp,
    pub size: Option<u64>,
    pub content_type: Option<String>,
}

/// The fields of [`full::Conflict`] that all releases have.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Conflict {
    pub key: String,
    pub reason: Superseded,
    pub lost: ConflictVersion,
    pub winner: ConflictVersion,
}

/// The fields of [`full::ConflictVersion`] that all releases have.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ConflictVersion {
    pub uuid: Uuid,
    pub timestamp: u64,
    pub origin: Uuid,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub op: Option<RevisionOp>,
    #[serde(default, deserialize_with = "some", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<serde_json::Value>))]
    pub data: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_base64: Option<String>,
}

impl ConflictVersion {
    /// See [`full::ConflictVersion::value`].
    pub fn value(&self) -> Option<Value> {
        join_value(self.data.as_deref(), self.content_type.as_deref(), self.data_base64.as_deref())
    }

    /// See [`full::ConflictVersion::with_value`].
    #[must_use]
    pub fn with_value(self, value: Value) -> Self {
        match value {
            Value::Json(json) => Self { data: Some(json), ..self },
            Value::Bytes { content_type, data } => {
                let data_base64 = Some(STANDARD.encode(data));
                Self { content_type: Some(content_type), data_base64, ..self }
            }
        }
    }
}

/// The fields of [`full::DeploymentRequest`] that all releases with deployments have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct DeploymentRequest {
    pub id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<String>,
    #[serde(default)]
    pub message: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<String>,
    #[serde(default)]
    pub checking: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub items: Vec<BatchItem>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<String>,
}

/// The fields of [`full::Deployment`] that all releases with deployments have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Deployment {
    pub id: String,
    pub prefix: String,
    pub timestamp: u64,
    pub node: Uuid,
    pub author: Option<Uuid>,
    pub author_name: Option<String>,
    pub message: String,
    pub commit: Option<String>,
    pub rollout: Option<String>,
    pub state: DeploymentState,
    pub current: bool,
    pub previous: Option<String>,
    pub undoes: Option<String>,
    pub restores: Option<String>,
    pub hash: String,
    pub created: u64,
    pub changed: u64,
    pub deleted: u64,
}

/// The fields of [`full::DeploymentDetails`] that all releases with deployments have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeploymentDetails {
    pub deployment: Deployment,
    pub changes: Vec<DeploymentChange>,
}

/// The fields of [`full::Delivery`] that all releases with deployments have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Delivery {
    pub deployment: Option<Deployment>,
    pub current: Option<String>,
    pub drifted: Option<bool>,
    pub nodes: Vec<NodeDelivery>,
    pub edges: Vec<EdgeDelivery>,
    pub now: u64,
}

/// The fields of [`full::Backup`] that all releases have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Backup {
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Uuid>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<Uuid>,
    pub size: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub damaged: Option<String>,
}

/// The fields of [`full::Backups`] that all releases have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Backups {
    pub target: String,
    pub backups: Vec<Backup>,
}

/// The fields of [`full::BackupStatus`] that all releases have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupStatus {
    pub target: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<BackupProgress>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success: Option<Backup>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_duration: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failure: Option<BackupFailure>,
    pub made: u64,
    pub failed: u64,
}

/// The fields of [`full::Token`] that all releases have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Token {
    pub id: Uuid,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    pub user_id: Uuid,
    pub scopes: Vec<String>,
    pub kid: String,
    pub issued: u64,
    pub expires: u64,
}

/// The fields of [`full::CreatedToken`] that all releases have.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreatedToken {
    pub token: String,
    #[serde(flatten)]
    pub about: Token,
}

impl std::fmt::Debug for CreatedToken {
    /// Omits the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CreatedToken").field("about", &self.about).finish_non_exhaustive()
    }
}
