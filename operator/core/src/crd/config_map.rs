//! `KvsConfigMap`: a `ConfigMap` or Secret with the keys below a prefix.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kubernetes::{
    ANNOTATION_NAMES, LABEL_NAMES, LABEL_VALUE, OBJECT_NAME, immutable, merge_by_type, rules,
};
use super::pods::RESERVED;
use super::site::SITE_NAME;

/// Keeps a `ConfigMap` or Secret equal to the keys below a prefix of a `KvsCluster`, or the other way round.
#[derive(CustomResource, Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "kvs.kalzu.dev",
    version = "v1alpha1",
    kind = "KvsConfigMap",
    plural = "kvsconfigmaps",
    singular = "kvsconfigmap",
    category = "all",
    namespaced,
    status = "KvsConfigMapStatus",
    derive = "PartialEq",
    doc = "Keeps a ConfigMap or Secret equal to the keys below a prefix of a KvsCluster, or the other way round.",
    printcolumn = r#"{"name":"Cluster","type":"string","jsonPath":".spec.cluster"}"#,
    printcolumn = r#"{"name":"Prefix","type":"string","jsonPath":".spec.prefix"}"#,
    printcolumn = r#"{"name":"Kind","type":"string","jsonPath":".spec.kind"}"#,
    printcolumn = r#"{"name":"Keys","type":"integer","jsonPath":".status.keys"}"#,
    printcolumn = r#"{"name":"Ready","type":"string","jsonPath":".status.conditions[?(@.type==\"Ready\")].status"}"#,
    printcolumn = r#"{"name":"Changed","type":"date","jsonPath":".status.lastChange"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#,
    printcolumn = r#"{"name":"Deployment","type":"string","jsonPath":".status.deployment.id","priority":1}"#,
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
#[schemars(extend("x-kubernetes-validations" = rules(&[
    (
        "self.kind == oldSelf.kind && (self.source == oldSelf.source || oldSelf.source == 'configMap' && self.source == 'files')",
        "spec.kind and spec.source cannot change, except from configMap to files. Create another KvsConfigMap",
    ),
    (
        &format!("self.source != 'cluster' || ({})", immutable("name")),
        "spec.name cannot change: programs would keep reading the old object. Create another KvsConfigMap",
    ),
    (
        "self.source == 'cluster' || self.cluster == oldSelf.cluster && self.prefix == oldSelf.prefix",
        "spec.cluster and spec.prefix cannot change with source: configMap or files, since the keys written so far \
         would stay. Create another KvsConfigMap",
    ),
    (
        "self.source == 'cluster' || !has(self.labels) && !has(self.annotations) && !has(self.secretType)",
        "spec.labels, spec.annotations and spec.secretType have no effect with source: configMap or files, which \
         only reads the object. Omit them",
    ),
    (
        "!has(self.apply) || self.source == 'files'",
        "spec.apply is for source: files",
    ),
    (
        "!has(self.secretType) || self.kind == 'Secret'",
        "spec.secretType is for kind: Secret",
    ),
    (
        &immutable("secretType"),
        "spec.secretType cannot change: Kubernetes keeps the type of a Secret. Create another KvsConfigMap",
    ),
])))]
pub struct KvsConfigMapSpec {
    /// Name of the `KvsCluster` in this namespace.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,

    /// Prefix of the keys, such as `shop/config`. A value of the prefix itself is not included.
    #[schemars(length(min = 1, max = 1024), extend("x-kubernetes-validations" = rules(&[(
        KEY,
        "spec.prefix must be a key, such as shop/config: segments between single slashes, which do not \
         begin with an underscore",
    )])))]
    pub prefix: String,

    /// `cluster`: the object has what the keys have. `configMap`: the keys have what the object has, also if
    /// its kind is Secret. `files`: the same, but its entries are files for `kvs apply`, with a `kvs-apply.yaml`.
    #[serde(default)]
    pub source: ConfigSource,

    /// Options for `source: files`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub apply: Option<ApplyOptions>,

    /// Kind of the object: `ConfigMap` or `Secret`. Secret and private keys are copied only into a Secret.
    #[serde(default)]
    pub kind: ObjectKind,

    /// Name of the object (default: the name of the `KvsConfigMap`). With `source: cluster` it must not exist
    /// yet. With the other sources, the name can change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        OBJECT_NAME,
        "spec.name must be the name of a ConfigMap or Secret: lower-case letters, digits, hyphens and dots",
    )])))]
    pub name: Option<String>,

    /// The keys to include, with their names in the object (default: all keys; `a/b` has the name `a.b`). With
    /// `source: files`, `key` is the path of a file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 256),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub items: Vec<ConfigItem>,

    /// Labels of the object. Those that you remove here stay on it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend(
        "maxProperties" = 64,
        "additionalProperties" = { "type": "string", "pattern": LABEL_VALUE },
        "x-kubernetes-validations" = rules(&[LABEL_NAMES, RESERVED])
    ))]
    pub labels: BTreeMap<String, String>,

    /// Annotations of the object. Those that you remove here stay on it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "x-kubernetes-validations" = rules(&[ANNOTATION_NAMES, RESERVED])))]
    pub annotations: BTreeMap<String, String>,

    /// Type of the Secret, such as `kubernetes.io/tls` (default: `Opaque`, or the type that an adopted Secret has).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret_type: Option<String>,

    /// Takes over what exists already: with `source: cluster` the object, otherwise the keys
    /// below the prefix. Its content is replaced. The object then stays when the `KvsConfigMap` is deleted.
    #[serde(default)]
    pub adopt: bool,

    /// In a store with several sites: the site that writes the keys with `source: configMap` or `files` (default: the site
    /// without `spec.site.join`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32), extend("x-kubernetes-validations" = rules(&[SITE_NAME])))]
    pub owner_site: Option<String>,
}

/// CEL: a key as nodes accept it from clients.
const KEY: &str = "self.matches('^[^/_][^/]*(/[^/_][^/]*){0,63}$') && \
     !self.matches('(^|/)[.][.]?(/|$)') && !self.matches('\\\\p{Cc}')";

/// The options of `kvs apply` that a `KvsConfigMap` has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApplyOptions {
    /// Name of a stage in `kvs-apply.yaml`, which must have `spec.prefix` (default: the only stage with that prefix).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 100))]
    pub stage: Option<String>,

    /// Accepts that more than half of the keys are deleted.
    #[serde(default)]
    pub allow_mass_delete: bool,

    /// Accepts modes by which more users can read existing keys and their history.
    #[serde(default)]
    pub allow_wider_access: bool,
}

/// A key and its name in the object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfigItem {
    /// The key below the prefix, such as `database/url`.
    #[schemars(length(min = 1, max = 1024), regex(pattern = "^[^/_][^/]*(/[^/_][^/]*)*$"))]
    pub key: String,

    /// Its name in the object, such as `DATABASE_URL`.
    #[schemars(length(min = 1, max = 253), regex(pattern = "^[-._a-zA-Z0-9]+$"))]
    pub name: String,
}

/// What the other side is kept equal to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ConfigSource {
    /// The keys of the cluster.
    #[default]
    Cluster,
    /// The `ConfigMap` or Secret.
    ConfigMap,
    // This is no option of `configMap`, since an earlier operator would ignore that, and replace all keys with plain text.
    /// The `ConfigMap` or Secret, as a folder for `kvs apply`.
    Files,
}

/// Kind of an object with configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum ObjectKind {
    #[default]
    ConfigMap,
    Secret,
}

impl ObjectKind {
    pub const fn name(self) -> &'static str {
        match self {
            Self::ConfigMap => "ConfigMap",
            Self::Secret => "Secret",
        }
    }
}

/// State of a `KvsConfigMap`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KvsConfigMapStatus {
    /// `Ready`: whether object and keys are equal, and there is at least one key. If the object is the source, `Stalled`
    /// says that it was refused, and `Delivered` whether all nodes and edges have confirmed it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = merge_by_type)]
    pub conditions: Vec<Condition>,

    /// Generation of the spec that the status refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Why object and keys may differ.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// Number of keys that were last copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<i32>,

    /// When the operator last changed the object, or the keys if the object is their source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_change: Option<Time>,

    /// The deployment that last made the keys equal to the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<DeploymentStatus>,

    /// Why the last change was written key by key, if it could not be a deployment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_atomic: Option<String>,
}

/// A deployment, and who has confirmed it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeploymentStatus {
    /// Its id in `kvs deployment list`.
    pub id: String,

    /// How many nodes have confirmed it, such as `2/3`.
    pub nodes: String,

    /// The same for the nodes of each site.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sites: BTreeMap<String, String>,

    /// The same for the edges that pull keys of the prefix.
    pub edges: String,

    /// The first ten nodes and edges that have not confirmed it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub awaited: Vec<String>,
}
