//! Pod options: image, resources, metadata, and how changes are rolled out.

use std::borrow::Cow;
use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::kubernetes::{ANNOTATION_NAMES, LABEL_NAMES, rules};

/// When to pull the image: `Always`, `IfNotPresent` or `Never` (default: Kubernetes decides by the tag).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PullPolicy {
    /// At every start.
    Always,
    /// Only if it is not on the machine yet.
    IfNotPresent,
    /// The image must be on the machine already.
    Never,
}

impl PullPolicy {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Always => "Always",
            Self::IfNotPresent => "IfNotPresent",
            Self::Never => "Never",
        }
    }
}

/// CPU and memory of each pod.
///
/// At most eight of each: API server 1.33 ignores `maxLength` of a quantity, and rejects the rule as too
/// expensive for more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-validations" = rules(&[
    (
        "!has(self.requests) || !has(self.limits) || ['cpu', 'memory', 'ephemeral-storage'].all(name, \
         !(name in self.requests) || !(name in self.limits) || !isQuantity(string(self.requests[name])) || \
         !isQuantity(string(self.limits[name])) || \
         quantity(string(self.requests[name])).compareTo(quantity(string(self.limits[name]))) <= 0)",
        "spec.resources.requests has more of something than spec.resources.limits; raise the limit, or request less",
    ),
    (
        "!has(self.requests) || self.requests.all(name, name in ['cpu', 'memory', 'ephemeral-storage'] || \
         has(self.limits) && name in self.limits && string(self.requests[name]) == string(self.limits[name]))",
        "what spec.resources.requests has beside cpu, memory and ephemeral-storage must be the same in \
         spec.resources.limits",
    ),
])))]
pub struct Resources {
    /// Resources that a machine must have available, such as `cpu: 500m` and `memory: 1Gi`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 8, "x-kubernetes-validations" = rules(&[NAMES])))]
    pub requests: BTreeMap<String, Quantity>,

    /// Resources that the pod may use at most.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 8, "x-kubernetes-validations" = rules(&[NAMES, USABLE_LIMITS])))]
    pub limits: BTreeMap<String, Quantity>,
}

/// Names of container resources.
const NAMES: (&str, &str) = (
    "self.all(name, name in ['cpu', 'memory', 'ephemeral-storage'] || name.startsWith('hugepages-') || \
     name.matches('^[a-z0-9][-a-z0-9.]*/[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))",
    "write cpu, memory, ephemeral-storage, hugepages-SIZE, or the name of a device with its domain",
);

/// Kubernetes accepts limits with which no container can run. It treats 0 as no limit.
const USABLE_LIMITS: (&str, &str) = (
    "['memory', 'ephemeral-storage'].all(name, !(name in self) || !isQuantity(string(self[name])) || \
     quantity(string(self[name])).compareTo(quantity('0')) <= 0 || \
     quantity(string(self[name])).compareTo(quantity('1Mi')) >= 0)",
    "a pod cannot run with less than 1Mi of memory or ephemeral-storage; write a size such as 512Mi, since 512 \
     means bytes and 512m means thousandths of a byte",
);

/// A resource quantity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Quantity {
    /// Kubernetes' own integer type ends at 2 GiB.
    Number(i64),
    Text(String),
}

impl JsonSchema for Quantity {
    fn schema_name() -> Cow<'static, str> {
        "Quantity".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "x-kubernetes-int-or-string": true,
            "maxLength": 32,
            "x-kubernetes-validations": rules(&[
                (
                    "isQuantity(string(self))",
                    "it is not a quantity; write a number and a unit, such as 500m or 1Gi",
                ),
                ("!string(self).startsWith('-')", "it is negative; leave the sign out"),
            ]),
        })
    }
}

/// Labels and annotations for every object of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InheritedMetadata {
    /// Labels, such as an admission policy requires them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "x-kubernetes-validations" = rules(&[LABEL_NAMES, RESERVED, TRACKED])))]
    pub labels: BTreeMap<String, String>,

    /// Annotations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "x-kubernetes-validations" = rules(&[ANNOTATION_NAMES, RESERVED, TRACKED])))]
    pub annotations: BTreeMap<String, String>,
}

impl InheritedMetadata {
    pub fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.annotations.is_empty()
    }
}

/// Keys that the operator sets.
pub(super) const RESERVED: (&str, &str) = (
    "self.all(k, !k.startsWith('kvs.kalzu.dev/') && \
     !k.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))",
    "kvs.kalzu.dev/… and the name, instance, component and managed-by of app.kubernetes.io/ are the operator's \
     own; choose others",
);

/// Keys by which deployment tools track their objects.
const TRACKED: (&str, &str) = (
    "self.all(k, !k.matches('^(argocd[.]argoproj[.]io/(instance|tracking-id)|(kustomize|helm)[.]toolkit[.]fluxcd[.]io/\
     (name|namespace)|meta[.]helm[.]sh/.*|kubectl[.]kubernetes[.]io/last-applied-configuration)$'))",
    "deployment tools track their objects by this name, and may delete every object that has it; leave it out",
);

/// Changes restart one pod at a time, the highest ordinal first, each once the previous one has synced with
/// all others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rollout {
    /// Number of pods that get a change first; the others wait for `kubectl kvs promote` (default: no
    /// canary).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub canary: Option<i32>,

    /// Minutes that a step may take before the condition `Degraded` becomes true. The step continues.
    #[serde(default = "ten")]
    #[schemars(range(min = 1, max = 1440))]
    pub timeout_minutes: i32,

    /// Skips a safety check for a limited time.
    #[serde(default, rename = "override", skip_serializing_if = "Option::is_none")]
    pub check_override: Option<CheckOverride>,
}

impl Default for Rollout {
    fn default() -> Self {
        Self { canary: None, timeout_minutes: ten(), check_override: None }
    }
}

/// Skips a safety check for a limited time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CheckOverride {
    /// Check to skip. `Agreement`: all nodes have synced with each other, so that a restarted node's data is
    /// available elsewhere. `Readiness`: also that all other nodes are ready; a restart may then leave no
    /// node that serves.
    pub gate: SafetyCheck,

    /// Expiry, such as `2026-01-31T12:00:00Z`. Required, so that an override cannot be forgotten.
    #[schemars(extend("x-kubernetes-validations" = rules(&[(
        "self < timestamp('9999-01-01T00:00:00Z')",
        "spec.rollout.override.expires must be before the year 9999",
    )])))]
    pub expires: Time,
}

/// A check before a node is taken out of service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum SafetyCheck {
    /// All nodes have synced with each other.
    #[serde(rename = "Agreement")]
    Sync,
    /// All other nodes are ready.
    Readiness,
}

const fn ten() -> i32 {
    10
}
