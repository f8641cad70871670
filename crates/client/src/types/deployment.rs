//! Deployments: changes to a prefix that are written as a whole, recorded, and confirmed by nodes and edges.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::deployment_intent::{
    CheckResult, DeploymentIntent, DeploymentKind, DeploymentWriter, LastStage,
};
use super::instances::InstanceNeed;
use super::reversal::Reversal;
use super::{BatchItem, Problem, Stored};

/// The most keys that an atomic batch or a deployment changes.
pub const MAX_ATOMIC_KEYS: usize = 1_000;
/// The most bytes of keys and values that an atomic batch or a deployment writes.
pub const MAX_ATOMIC_BYTES: usize = 4 << 20;
/// The most bytes of the commit of a deployment, and of the name of its stage.
#[doc(hidden)]
pub const MAX_NAME_BYTES: usize = 100;

/// The body of `POST /kv/{prefix}/_deployments`. It has at most one of `items`, `undo` and `restore`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct DeploymentRequest {
    /// A new id of up to 64 letters, digits and hyphens. A request that repeats it on the same node writes nothing, and
    /// returns the deployment of the first request.
    pub id: String,
    /// The id of the current deployment of the prefix, if it has one. The request is refused if that is no longer so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<String>,
    /// The reason for the change, in up to 1,000 bytes.
    #[serde(default)]
    pub message: String,
    /// The Git commit of the content. For `undo` and `restore`, the default is that of the restored content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// An id that all stages of one rollout share.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<String>,
    /// Whether the deployment starts in the state `checking`.
    #[serde(default)]
    pub checking: bool,
    /// Puts and deletes of keys at and below the prefix, as in an atomic batch.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub items: Vec<BatchItem>,
    /// Reverts the changes of the deployment with this id. Nothing is written if one of its keys has changed since. Its
    /// schemas are reverted too, except those that have changed since or that the caller may not change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<String>,
    /// Makes the whole prefix equal to what it was right after the deployment with this id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<String>,
    /// What the deployment is for. By default, that follows from the other fields. With `apply`, the keys without an item
    /// are meant to keep their values, so a node that may have only a part of an earlier deployment writes them again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<DeploymentKind>,
    /// JSON Schemas by their patterns at and below the prefix. They are written together with the items, and apply to them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = BTreeMap<String, serde_json::Value>))]
    pub schemas: BTreeMap<String, Box<RawValue>>,
    /// The name of its stage, in up to 100 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stage: Option<String>,
    /// The last stage that the rollout is going to change after this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_stage: Option<LastStage>,
    /// What its check expects of the instances of each user, in up to 1 MiB. Nodes before 0.5 refuse this.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub instances: BTreeMap<String, InstanceNeed>,
    /// With `undo` or `restore`: refuses later deployments that bring the bad values back, until one of the kind `apply`
    /// leaves none of them, or the hold is lifted. Nodes before 0.5 refuse this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hold: bool,
    /// The program that makes it. Nodes before 0.5 refuse this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<DeploymentWriter>,
}

/// The record of a deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Deployment {
    /// The id that its request gave it.
    pub id: String,
    /// The prefix that it has changed.
    pub prefix: String,
    /// The timestamp of its last write.
    pub timestamp: u64,
    /// The node that accepted it.
    pub node: Uuid,
    /// The user who made it; `null` without a token.
    pub author: Option<Uuid>,
    /// The name that this user had then.
    pub author_name: Option<String>,
    /// The reason for the change.
    pub message: String,
    /// The Git commit of the content.
    pub commit: Option<String>,
    /// An id that all stages of one rollout share.
    pub rollout: Option<String>,
    /// What has become of it.
    pub state: DeploymentState,
    /// Whether it is the current deployment of its prefix.
    pub current: bool,
    /// The deployment that was current before it.
    pub previous: Option<String>,
    /// The deployment whose changes it has reverted.
    pub undoes: Option<String>,
    /// The deployment whose content it has restored.
    pub restores: Option<String>,
    /// A hash of all keys and values that the prefix had afterwards. It can be compared only within this prefix.
    pub hash: String,
    /// The number of keys that it has created.
    pub created: u64,
    /// The number of keys whose value it has replaced.
    pub changed: u64,
    /// The number of keys that it has deleted.
    pub deleted: u64,
    /// What it was meant to do. Nodes of release 0.3 omit this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub intent: Option<DeploymentIntent>,
    /// Whether it is a rollback or an undo whose hold has not ended.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub held: bool,
}

impl Deployment {
    /// What it was made for.
    pub fn kind(&self) -> DeploymentKind {
        let implied = || {
            DeploymentKind::implied(&self.message, self.undoes.as_deref(), self.restores.as_deref())
        };
        self.intent.as_ref().map_or_else(implied, |intent| intent.kind)
    }

    /// See [`DeploymentIntent::origin`].
    pub fn origin(&self) -> Option<&str> {
        self.intent.as_ref()?.origin.as_deref()
    }

    /// See [`DeploymentIntent::schemas`].
    pub fn schemas(&self) -> &[String] {
        self.intent.as_ref().map_or(&[], |intent| &intent.schemas)
    }

    /// The `NAMESPACE/NAME` of the `KvsConfigMap` that has made it. Only for a record without a writer is the message read.
    pub fn config_map(&self) -> Option<&str> {
        match self.intent.as_ref().and_then(|intent| intent.writer.as_ref()) {
            Some(DeploymentWriter { kind, name }) => {
                name.as_deref().filter(|_| kind == DeploymentWriter::CONFIG_MAP)
            }
            None => Some(self.message.rsplit_once(DeploymentWriter::BY_CONFIG_MAP)?.1),
        }
    }

    /// Whether the values that it leaves have a check that they have not passed.
    pub fn is_unchecked(&self) -> bool {
        self.intent
            .as_ref()
            .map_or(CheckResult::of_state(self.state), |intent| intent.check)
            .is_open()
    }
}

/// What has become of a deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum DeploymentState {
    /// It was written, and has passed its check if it had one.
    Applied,
    /// It was written, and its check has not ended.
    Checking,
    /// Its check has failed, and it was not undone.
    Failed,
    /// A later deployment has reverted its changes.
    Undone,
}

/// The body of `PATCH /kv/{prefix}/_deployment`, which records the result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct DeploymentPatch {
    /// `applied` or `failed`.
    pub state: DeploymentState,
}

/// A deployment with its changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeploymentDetails {
    /// The deployment.
    pub deployment: Deployment,
    /// Its changes to the keys that the caller may read.
    pub changes: Vec<DeploymentChange>,
    /// What its check expects of the instances of each user. Callers who may not start a roll call do not see this.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub instances: BTreeMap<String, InstanceNeed>,
}

/// What a deployment would do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeploymentPreview {
    /// The changes. They have values only for `undo` and `restore`.
    pub changes: Vec<DeploymentChange>,
    /// The changes that permissions, schemas or conditions forbid. One of them refuses the whole deployment.
    pub refusals: Vec<RefusedChange>,
}

/// What a deployment does to a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeploymentChange {
    /// The key.
    pub key: String,
    /// The kind of the change.
    pub action: ChangeAction,
    /// The version or tombstone that was written; `null` in a preview.
    pub uuid: Option<Uuid>,
    /// The value before the change. It is also `null` if this node no longer has it, or it does not fit into the response.
    pub before: Option<Stored>,
    /// The value after the change. It is also `null` for the same reasons.
    pub after: Option<Stored>,
}

/// The kind of a [`DeploymentChange`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum ChangeAction {
    /// The key had no value.
    Create,
    /// The key gets another value.
    Change,
    /// The key is deleted.
    Delete,
}

/// A change that is not allowed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RefusedChange {
    /// The key.
    pub key: String,
    /// The error that a single write would get.
    pub problem: Problem,
}

/// Which nodes and edges have confirmed a deployment, as far as the answering node has heard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Delivery {
    /// The deployment; `null` if the prefix has none.
    pub deployment: Option<Deployment>,
    /// The id of the current deployment of the prefix.
    pub current: Option<String>,
    /// With `verify`: whether the keys on this node differ from what the current deployment was meant to leave.
    pub drifted: Option<bool>,
    /// Up to 1,000 of those keys, as far as their history shows them and the caller may read them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub drifted_keys: Vec<String>,
    /// With `verify`: whether modes hide keys of this deployed prefix from the caller, apart from those with the segment
    /// `secrets`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hides_keys: Option<bool>,
    /// With `verify`: the edges that pull a key which the deployment has written, but may not read it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld: Vec<WithheldKey>,
    /// With `verify`, if too few nodes or sites are up for the acknowledgements of some keys: for the prefix and each key
    /// with metadata below it, why the writes that it governs are refused, or `null` if they are not.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lacking_acks: BTreeMap<String, Option<String>>,
    /// All members of the cluster, or the lone node.
    pub nodes: Vec<NodeDelivery>,
    /// The edges that pull keys of the prefix.
    pub edges: Vec<EdgeDelivery>,
    /// The time of the node, in Unix milliseconds.
    pub now: u64,
    /// What this node accepts. Nodes of release 0.3 omit this, and refuse `kind`, `schemas`, `stage` and `last_stage`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepts: Option<DeploymentLimits>,
    /// With `verify`: the rollbacks and undos that have a hold, and the latest others, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reversals: Vec<Reversal>,
}

impl Delivery {
    /// The `reversals` that have a hold.
    pub fn holds(&self) -> impl Iterator<Item = &Reversal> {
        self.reversals.iter().filter(|reversal| reversal.held)
    }
}

/// A key whose mode keeps it from an edge. The edge confirms the deployment without it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WithheldKey {
    /// The name of the edge.
    pub edge: String,
    /// The first such key that the caller may read.
    pub key: String,
}

/// The settings of a node that can refuse a deployment, for callers who may not request a dry run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeploymentLimits {
    /// The most bytes of a value.
    pub value_size: usize,
    /// The most levels of JSON.
    pub json_depth: usize,
    /// The most items of a request.
    pub batch_items: usize,
    /// The most bytes of a request.
    pub batch_size: usize,
    /// Whether the node keeps history, without which it refuses retention periods and cannot undo a change.
    pub history: bool,
    /// The level of zstd with which it compresses values before quotas count them, or 0 for none. Nodes before 0.5 omit this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compression_level: Option<i32>,
    /// Whether it accepts `hold` and `writer`, as nodes do since 0.5.
    #[serde(default)]
    pub holds: bool,
}

/// What a node has confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeDelivery {
    /// The id of the node.
    pub id: Uuid,
    /// Its name.
    pub name: String,
    /// Its site, if the cluster has sites.
    pub site: Option<String>,
    /// Whether the answering node reaches it now, directly or over a link.
    pub reachable: bool,
    /// Whether it has confirmed the deployment, or one that follows it.
    pub delivered: bool,
    /// The last deployment of the prefix that it has confirmed.
    pub confirmed: Option<String>,
}

/// What an edge has confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EdgeDelivery {
    /// The name of the edge.
    pub name: String,
    /// The machine, if several share the invitation.
    pub machine: Option<String>,
    /// Whether it has confirmed the deployment, or one that follows it.
    pub delivered: bool,
    /// The last deployment of the prefix that it has confirmed.
    pub confirmed: Option<String>,
    /// Why it has not confirmed the deployment, if the hub knows that.
    pub reason: Option<String>,
}
