//! The custom resources: `KvsCluster` here, the others below.

mod backup;
mod config;
mod config_map;
mod definition;
mod hub;
mod kubernetes;
mod pods;
mod schedule;
mod service;
mod site;
mod state;
mod storage;
mod teams;
mod user;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, EnvVar, LocalObjectReference, Toleration, TopologySpreadConstraint,
};
use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::kubernetes::{ANNOTATION_NAMES, LABEL_NAMES, OBJECT_NAME, immutable, rules};
use self::pods::RESERVED;

pub use self::backup::{BackupPhase, KvsBackup, KvsBackupSpec, KvsBackupStatus};
pub use self::config::NodeConfig;
pub use self::config_map::{
    ApplyOptions, ConfigItem, ConfigSource, DeploymentStatus, KvsConfigMap, KvsConfigMapSpec,
    KvsConfigMapStatus, ObjectKind,
};
pub use self::definition::{definition, definitions, missing_fields, text, texts};
pub use self::hub::Hub;
pub use self::pods::{
    CheckOverride, InheritedMetadata, PullPolicy, Quantity, Resources, Rollout, SafetyCheck,
};
pub use self::schedule::{KvsBackupSchedule, KvsBackupScheduleSpec, KvsBackupScheduleStatus};
pub use self::service::{Service, ServiceType, Tls, TlsMode};
pub use self::site::{Link, LinkService, OtherSite, Site};
pub use self::state::{
    KvsClusterStatus, LastBackup, MemberState, MemberStatus, MemberWithoutPod, Operation,
    PlannedStep,
};
pub use self::storage::{Bootstrap, FromBackup, Retain, Storage};
pub use self::teams::{Declared, DeclaredKind, Group, Quota};
pub use self::user::{KvsUser, KvsUserSpec, KvsUserStatus, ServiceAccountName, UserToken};

/// API group of all custom resources.
pub const GROUP: &str = "kvs.kalzu.dev";
/// Annotation that promotes a canary. Its value is the hash in `status.template`.
pub const PROMOTE: &str = "kvs.kalzu.dev/promote";
/// Annotation that replaces a lost disk: `ORDINAL/UID-OF-THE-CLAIM/WHEN`.
pub const REPLACE: &str = "kvs.kalzu.dev/replace";
/// Annotation that accepts the loss of all data. Its value is the id of an empty node in `status.members`, so it
/// has no effect on a later loss.
pub const START_EMPTY: &str = "kvs.kalzu.dev/start-empty";
/// Annotation that adopts the pod template of a newer operator. Its value is that template's hash.
pub const ADOPT: &str = "kvs.kalzu.dev/adopt";
/// Annotation that lets a copy of a site or an edge take the place of the original. Its value is the uid of the new
/// namespace, so it has no effect on a later copy.
pub const MOVED_TO: &str = "kvs.kalzu.dev/moved-to";

/// The size of the largest cluster that is tested: `scripts/rounds members 50`.
pub const MAX_SUPPORTED_REPLICAS: u32 = 50;

/// A cluster of KVS nodes: a replicated key-value store.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "kvs.kalzu.dev",
    version = "v1alpha1",
    kind = "KvsCluster",
    plural = "kvsclusters",
    singular = "kvscluster",
    shortname = "kvs",
    category = "all",
    namespaced,
    status = "KvsClusterStatus",
    derive = "PartialEq",
    doc = "A cluster of KVS nodes: a replicated key-value store that every node serves on its own.",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn = r#"{"name":"Ready","type":"integer","jsonPath":".status.readyReplicas"}"#,
    printcolumn = r#"{"name":"Converged","type":"string","jsonPath":".status.conditions[?(@.type==\"Converged\")].status"}"#,
    printcolumn = r#"{"name":"Replicas","type":"integer","jsonPath":".spec.replicas"}"#,
    printcolumn = r#"{"name":"Version","type":"string","jsonPath":".status.version"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#,
    printcolumn = r#"{"name":"State","type":"string","jsonPath":".status.state"}"#,
    printcolumn = r#"{"name":"Backup","type":"date","jsonPath":".status.lastBackup.time"}"#,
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
        &immutable("identitySecret"),
        "spec.identitySecret cannot change: it identifies the cluster. To rotate, change the content of \
         the Secret; for another identity, create another KvsCluster",
    ),
    (
        &immutable("bootstrap"),
        "spec.bootstrap cannot change: it only applies to a new cluster. To restore another backup, \
         create another KvsCluster",
    ),
    (
        "!has(self.bootstrap) || has(self.identitySecret)",
        "spec.bootstrap.fromBackup needs spec.identitySecret: a Secret with the cluster file of the \
         cluster that the backup is of, under the key cluster.kvs",
    ),
    (
        "!has(self.identitySecret) || self.rotation == 0",
        "spec.rotation only applies to the Secret that the operator creates: omit it with spec.identitySecret, and \
         rotate the secret in that with `kvs cluster rotate`",
    ),
    (
        "(has(self.site) && self.site.join) == (has(oldSelf.site) && oldSelf.site.join)",
        "spec.site.join cannot change: only a new KvsCluster can join the store of other sites",
    ),
    (
        "!has(self.site) || !self.site.join || has(self.identitySecret) && !has(self.bootstrap)",
        "spec.site.join needs spec.identitySecret with the cluster file of the other sites, and excludes \
         spec.bootstrap: `kubectl kvs invite` prints such a manifest",
    ),
    (
        "!has(self.site) || self.rotation <= oldSelf.rotation",
        "spec.rotation would lock the other sites out: rotate the secret at all sites with `kvs cluster rotate`",
    ),
    (
        "!has(self.hub) || !has(self.site)",
        "spec.hub and spec.site exclude each other: a hub can span sites, but an edge is a store in one place",
    ),
    (
        "!has(self.fenced) || self.fenced.all(ordinal, ordinal < self.replicas)",
        "spec.fenced must contain ordinals from 0 to spec.replicas - 1",
    ),
    (
        "!has(self.rollout.canary) || self.rollout.canary <= self.replicas",
        "spec.rollout.canary must not exceed spec.replicas",
    ),
])))]
pub struct KvsClusterSpec {
    /// Number of nodes. Each node stores all data: more nodes serve more reads and survive more failures, but
    /// add no capacity. When scaling down, nodes leave one by one, the highest first, each once the others
    /// have all its data. Up to 50 nodes are supported, and a cluster cannot be scaled up beyond that.
    #[serde(default = "three")]
    // Earlier releases accepted 100. The rule with `oldSelf` applies only to updates, so their manifests stay valid.
    #[schemars(range(min = 1, max = 100), extend("x-kubernetes-validations" = rules(&[(
        "self != 0",
        "spec.replicas cannot be 0: to stop all pods and keep their disks, set spec.mode to Hibernated",
    ), (
        &format!("self <= {MAX_SUPPORTED_REPLICAS} || self <= oldSelf"),
        &format!("spec.replicas cannot grow beyond {MAX_SUPPORTED_REPLICAS}: larger clusters are not tested"),
    )])))]
    pub replicas: i32,

    /// Image of the node (default: the operator's own). After an upgrade of the operator, pods get the new
    /// default with `kubectl kvs adopt` or with the next change that restarts them. Set it to pin a version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512), extend("x-kubernetes-validations" = rules(&[(
        "!self.matches('\\\\s')",
        "spec.image has a space or line break in it; write name:tag or name@digest",
    )])))]
    pub image: Option<String>,

    /// When to pull the image (default: Kubernetes decides by the tag).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_pull_policy: Option<PullPolicy>,

    /// Secrets for pulling the image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub image_pull_secrets: Vec<LocalObjectReference>,

    /// `Running`: the operator keeps the cluster as the spec describes it. `Paused`: the cluster runs on, and
    /// the operator updates its status but changes nothing. `Hibernated`: no pods run; disks and identity
    /// stay, and all members remain members.
    #[serde(default)]
    pub mode: Mode,

    /// Ids of nodes that are lost for good, as in `status.members` or `status.membersWithoutPod`. Removes them
    /// from the cluster, which otherwise waits for them. Data that only they had is lost.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 64),
        inner(length(max = 36)),
        extend("x-kubernetes-list-type" = "set", "x-kubernetes-validations" = rules(&[(
            &format!("self.all(id, id.matches('{UUID}'))"),
            "spec.forget must contain ids of nodes, such as 0190b6f2-4c1e-7000-8000-000000000001, not names of pods: \
             `kubectl kvs members` lists them",
        )]))
    )]
    pub forget: Vec<String>,

    /// Ordinals of nodes to fence: their pods run, but open neither disk nor port. Nodes are stopped
    /// one at a time, each once all others are in sync. A node removed from the list starts within two
    /// minutes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 16),
        inner(range(min = 0, max = 99)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub fenced: Vec<i32>,

    /// Disks of the nodes.
    pub storage: Storage,

    /// Settings of the nodes, with the names of the node's configuration file. Names, addresses, ports and
    /// paths are managed by the operator and cannot be set.
    #[serde(default, skip_serializing_if = "NodeConfig::is_empty")]
    // Server-side apply of `{}` over earlier settings yields null, which the API server refuses unless there is a default.
    #[schemars(extend("default" = {}))]
    pub config: NodeConfig,

    /// Name of a Secret with the cluster file under the key `cluster.kvs`, as `kvs cluster new` creates it
    /// (default: the operator creates one).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        OBJECT_NAME,
        "spec.identitySecret must be a Secret's name: lower-case letters, digits, hyphens and dots",
    )])))]
    pub identity_secret: Option<String>,

    /// Raise this number to rotate the cluster's secret and the key that signs tokens. This takes some
    /// minutes and no restart; existing tokens stay valid. Lowering the number, or raising it to an earlier
    /// value, has no effect.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub rotation: i32,

    // The settings `bootstrap_*` are about something else: how a new node copies the data of its cluster.
    /// Backup that a new cluster starts from (default: none).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<Bootstrap>,

    /// Makes this cluster one site of a store that spans several Kubernetes clusters or regions. Adding it
    /// restarts the pods one by one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<Site>,

    /// Makes this cluster an edge: a store of its own that mirrors some prefixes of a hub. Adding or removing
    /// it restarts the pods one by one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hub: Option<Hub>,

    /// Groups of users. An existing group of the same name is taken over. A group that is removed from this list loses
    /// its scopes and members. Other groups are not changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub groups: Vec<Group>,

    /// Quotas of prefixes. An existing quota of the same prefix is taken over. A quota that is removed from this list is
    /// deleted. Other quotas are not changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["prefix"]))]
    pub quotas: Vec<Quota>,

    /// In a store with several sites: the site that writes `groups` and `quotas` (default: the site without
    /// `spec.site.join`). The others only compare theirs with the store. Give all sites the same value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32), extend("x-kubernetes-validations" = rules(&[site::SITE_NAME])))]
    pub owner_site: Option<String>,

    /// TLS for clients.
    #[serde(default)]
    pub tls: Tls,

    /// Name of a `ConfigMap` with CA certificates under the key `ca.crt`. Nodes trust them instead of the
    /// public CAs for S3 and OIDC issuers. The CA of Kubernetes is in `kube-root-ca.crt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        OBJECT_NAME,
        "spec.caConfigMap must be a ConfigMap's name: lower-case letters, digits, hyphens and dots",
    )])))]
    pub ca_config_map: Option<String>,

    /// CPU and memory of each pod. A node can take about 550 MiB. With a memory limit below about 900 MiB, it makes its
    /// caches and buffers smaller, unless `config` sets them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,

    /// Labels that machines must have to run pods.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "x-kubernetes-validations" = rules(&[LABEL_NAMES])))]
    pub node_selector: BTreeMap<String, String>,

    /// Taints that pods tolerate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub tolerations: Vec<Toleration>,

    /// Affinity rules for pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,

    /// Topology spread constraints (default: over machines and zones where possible). An empty list leaves it
    /// to the scheduler. A constraint without `labelSelector` applies to the pods of this cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16), extend("x-kubernetes-validations" = rules(&[(
        "self.all(one, self.exists_one(other, other.topologyKey == one.topologyKey && \
         other.whenUnsatisfiable == one.whenUnsatisfiable))",
        "spec.topologySpread has two constraints of the same topologyKey and whenUnsatisfiable; make one of them",
    )])))]
    pub topology_spread: Option<Vec<TopologySpreadConstraint>>,

    /// Priority class of the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        OBJECT_NAME,
        "spec.priorityClassName must be a PriorityClass's name: lower-case letters, digits, hyphens and dots",
    )])))]
    pub priority_class_name: Option<String>,

    /// Labels and annotations for every object of the cluster, including disks and pods, as some admission
    /// policies require them. Changing them restarts the pods.
    #[serde(default, skip_serializing_if = "InheritedMetadata::is_empty")]
    pub inherited_metadata: InheritedMetadata,

    /// Additional labels of the pods.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "x-kubernetes-validations" = rules(&[LABEL_NAMES, RESERVED])))]
    pub pod_labels: BTreeMap<String, String>,

    /// Additional annotations of the pods.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "x-kubernetes-validations" = rules(&[ANNOTATION_NAMES, RESERVED, NODE_ANNOTATIONS])))]
    pub pod_annotations: BTreeMap<String, String>,

    /// Additional environment variables of the node's container. `SSL_CERT_FILE` has no effect together with
    /// `caConfigMap`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), extend("x-kubernetes-validations" = rules(&[
        (
            "self.all(v, !v.name.startsWith('KVS__'))",
            "spec.env cannot set KVS__ variables; write settings below spec.config, by their own names",
        ),
        (
            "self.all(one, self.exists_one(other, other.name == one.name))",
            "spec.env has a variable twice; leave one of them out",
        ),
    ])))]
    pub env: Vec<EnvVar>,

    /// Service for clients.
    #[serde(default)]
    pub service: Service,

    /// How changes are rolled out.
    #[serde(default)]
    pub rollout: Rollout,

    /// Creates a NetworkPolicy that allows `allowedClients` to reach the client port, and only nodes and the
    /// operator to reach the peer port.
    #[serde(default = "yes")]
    pub network_policy: bool,

    /// Peers that may reach the client port, as in a NetworkPolicy (default: all). Include Prometheus.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub allowed_clients: Vec<NetworkPolicyPeer>,

    /// Creates a ServiceMonitor, if its CRD is installed. It sends no token, so `metrics_public` must stay
    /// on.
    #[serde(default)]
    pub monitoring: bool,

    /// Additional labels of the ServiceMonitor, such as `release`, which Prometheus may select by.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "x-kubernetes-validations" = rules(&[LABEL_NAMES, RESERVED])))]
    pub monitoring_labels: BTreeMap<String, String>,
}

const UUID: &str = "^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$";

/// Annotations that configure a machine are validated against the pod.
const NODE_ANNOTATIONS: (&str, &str) = (
    "self.all(k, k != 'kubernetes.io/config.mirror' && \
     (!k.startsWith('container.apparmor.security.beta.kubernetes.io/') || k.endsWith('/kvs')))",
    "kubernetes.io/config.mirror is for pods that a machine makes itself, and AppArmor's annotation must name the \
     container kvs",
);

/// Operating mode of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum Mode {
    /// The operator keeps the cluster as the spec describes it.
    #[default]
    Running,
    /// The cluster runs on, and the operator updates its status but changes nothing.
    Paused,
    /// No pods run. Disks and identity stay, and all members remain members.
    Hibernated,
}

const fn three() -> i32 {
    3
}

const fn yes() -> bool {
    true
}
