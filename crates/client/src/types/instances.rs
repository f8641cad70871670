//! Roll calls, in which running subscribers report whether they have accepted the present values.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The user under which a roll call lists the edges that cannot answer, or have not answered.
pub const ANY_EDGE: &str = "edge:*";
/// The user of the operator, which answers for `KvsConfigMap`s.
#[doc(hidden)]
pub const CONFIG_MAPS_USER: &str = "kvs-operator:config-maps";

/// The body of `POST /kv/{prefix}/_roll-calls`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RollCallRequest {
    /// For up to 100 users, the milliseconds of uptime from which their instances count as old. The default is 0.
    #[serde(default)]
    pub min_uptime: BTreeMap<String, u64>,
}

/// The result of a roll call, as far as the answering node has heard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RollCall {
    /// With this id, the result can be read again for a minute, or until its user has started 64 later calls on that node.
    pub id: String,
    /// The subscribers of keys at, above and below this prefix are asked.
    pub prefix: String,
    /// The deployment that was current at the start, if exactly one concerns the prefix.
    pub deployment: Option<String>,
    /// Whether all reachable nodes have responded, and all instances that they asked have answered.
    pub complete: bool,
    /// All members of the cluster, or the lone node.
    pub nodes: Vec<RollCallNode>,
    /// The instances by their users. Those at edges are under `edge:USER`, and a `KvsConfigMap` is under `configmap:NAME`.
    pub users: BTreeMap<String, UserInstances>,
}

/// The part of one node in a roll call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RollCallNode {
    /// The name of the node.
    pub name: String,
    /// Whether the answering node reaches it now, directly or over a link.
    pub reachable: bool,
    /// The milliseconds for which it had been running when it asked its instances; `null` if it has not responded.
    pub uptime: Option<u64>,
}

/// The instances of one user. The counts are exact, even if the list is not complete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct UserInstances {
    /// The number of instances that have accepted the present values.
    pub running: u64,
    /// The number of instances that are still working on a change, or are not up to date.
    pub busy: u64,
    /// The number of instances that refuse the present values and keep earlier ones.
    pub refusing: u64,
    /// The recent failed starts, at most 100 on each node.
    pub failed: u64,
    /// The streams and blocking queries of clients that cannot answer.
    pub unknown: u64,
    /// The number of instances that were asked and have not answered.
    pub silent: u64,
    /// The number of running instances whose uptime reaches `min_uptime`.
    pub old_running: u64,
    /// The number of busy instances whose uptime reaches `min_uptime`.
    pub old_busy: u64,
    /// Up to 100 of the user's instances, in the order of their states.
    pub instances: Vec<Instance>,
}

/// One running subscriber. Apart from names and paths it has no text, since errors can quote secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Instance {
    /// `KVS_INSTANCE` or the host name, cut to 253 bytes. It is empty for an unknown client.
    pub name: String,
    /// The keys and prefixes that it follows. A roll call lists up to three of those that it concerns.
    pub prefixes: Vec<String>,
    /// The milliseconds since its start.
    #[serde(default)]
    pub uptime: u64,
    /// The milliseconds since its values were last known to be current, or since its start has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age: Option<u64>,
    /// What it has done with the present values.
    pub state: InstanceState,
    /// Why it refuses them, or has failed to start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<RefusalReason>,
    /// The key and field that are invalid. A roll call shows it only to callers who may read that key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Only in the answers of edges and the operator: the local user, or the `KvsConfigMap`, for which they answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
}

/// What an instance has done with the present values. Lists begin with the first of these.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum InstanceState {
    /// The instance refuses the present values and keeps earlier ones.
    Refusing,
    /// The instance has failed to start within the last ten minutes.
    Failed,
    /// The instance is still working on a change, or is not up to date.
    Busy,
    /// The instance has accepted the present values, and is alive.
    Running,
    /// The client cannot answer a roll call.
    #[default]
    #[serde(other)]
    Unknown,
}

/// Why an instance refuses values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum RefusalReason {
    /// The values do not fit the instance's type, or cannot be converted to variables or an object.
    Invalid,
    /// The instance's callback has failed, or the application has refused the values.
    Callback,
    /// A template of `kvs render` has failed.
    Template,
    /// The `--check` of `kvs render` has failed.
    Check,
    /// The `--exec` of `kvs render` has failed.
    Reload,
    /// The instance's file or Kubernetes object cannot be written.
    Target,
    /// The program of `kvs env` has failed soon after its start.
    Program,
    /// A reason of a later release.
    #[serde(other)]
    Other,
}

/// The body of `POST /api/instances`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RollCallAnswer {
    /// The id of the roll call. Without it, this reports a failed start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<String>,
    /// The subscriber itself. Only edges and the operator answer for another number of instances.
    pub instances: Vec<Instance>,
}

/// What the check of a deployment expects of the instances of one user, by a roll call before its write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct InstanceNeed {
    /// How many must run the deployment.
    pub count: u64,
    /// How many were refusing already.
    pub refusing: u64,
    /// The names that were only refusing or failing to start, as far as the roll call has listed them.
    pub excused: BTreeSet<String>,
}
