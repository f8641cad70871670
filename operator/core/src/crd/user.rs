//! `KvsUser`: a user account of a cluster.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kubernetes::{
    ANNOTATION_NAMES, LABEL_NAMES, LABEL_VALUE, immutable, merge_by_type, rules,
};
use super::pods::RESERVED;
use super::site::SITE_NAME;

/// A user of a `KvsCluster`, with a token in a Secret or authenticated by a pod's ServiceAccount.
#[derive(CustomResource, Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "kvs.kalzu.dev",
    version = "v1alpha1",
    kind = "KvsUser",
    plural = "kvsusers",
    singular = "kvsuser",
    category = "all",
    namespaced,
    status = "KvsUserStatus",
    derive = "PartialEq",
    doc = "A user of a KvsCluster. Deleting a KvsUser ends the access that it gave. The user stays, and owns its keys again when the KvsUser returns.",
    printcolumn = r#"{"name":"Cluster","type":"string","jsonPath":".spec.cluster"}"#,
    printcolumn = r#"{"name":"User","type":"string","jsonPath":".status.user"}"#,
    printcolumn = r#"{"name":"Ready","type":"string","jsonPath":".status.conditions[?(@.type==\"Ready\")].status"}"#,
    printcolumn = r#"{"name":"Secret","type":"string","jsonPath":".spec.token.secretName"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#,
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
        "self.cluster == oldSelf.cluster",
        "spec.cluster cannot change, since the user exists there. Create another KvsUser",
    ),
    (
        &immutable("userName"),
        "spec.userName cannot change: keys belong to the user and not to the name. Create another KvsUser",
    ),
    (
        &immutable("serviceAccount"),
        "spec.serviceAccount cannot change: keys belong to the user and not to the name. Create another \
         KvsUser",
    ),
    (
        "!has(oldSelf.token) || (has(self.token) && self.token.secretName == oldSelf.token.secretName)",
        "spec.token.secretName cannot change: programs that read the Secret would keep an old token. \
         Create another KvsUser",
    ),
    (
        "!has(self.userName) || !has(self.serviceAccount)",
        "spec.userName and spec.serviceAccount exclude each other: a ServiceAccount has its name already",
    ),
    (
        "!has(self.token) || !has(self.serviceAccount)",
        "spec.token has no effect with spec.serviceAccount: its pods use the token that Kubernetes gives \
         them. Omit one of them",
    ),
])))]
pub struct KvsUserSpec {
    /// Name of the `KvsCluster` in this namespace.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,

    /// Name of the user in the cluster (default: the name of the `KvsUser`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512), extend("x-kubernetes-validations" = rules(&[
        (
            USER_NAME,
            "spec.userName must be visible ASCII characters and single spaces between them; after a colon \
             also others",
        ),
        ("self != 'root'", ROOT),
    ])))]
    pub user_name: Option<String>,

    /// ServiceAccount whose pods are this user. They authenticate with the token that Kubernetes issues them,
    /// which requires `kubernetes` in the `config` of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account: Option<ServiceAccountName>,

    /// Permissions of the user: `read`, `write` or `delete`, for all keys or below one, such as
    /// `write:shop/carts`; or scopes of administrators.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 64),
        inner(length(min = 1, max = 256)),
        extend("x-kubernetes-list-type" = "set", "x-kubernetes-validations" = rules(&[(SCOPE, SCOPES)]))
    )]
    pub scopes: Vec<String>,

    /// Groups of the user, such as those in `spec.groups` of the cluster. Removes the user from all other groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 64),
        inner(length(min = 1, max = 512)),
        extend("x-kubernetes-list-type" = "set", "x-kubernetes-validations" = rules(&[(
            GROUP_NAMES,
            "spec.groups are names of groups: visible ASCII characters and single spaces between them; \
             after a colon also others",
        )]))
    )]
    pub groups: Vec<String>,

    /// Keeps a valid token in a Secret, and renews it before it expires (default: no token).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<UserToken>,

    /// Takes over an existing user with this name. Scopes and groups are replaced. The user keeps them when
    /// the `KvsUser` is deleted, unless a `KvsUser` has created it.
    #[serde(default)]
    pub adopt: bool,

    /// In a store with several sites: the site that creates and changes the user (default: the site
    /// without `spec.site.join`). The others only issue their own tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32), extend("x-kubernetes-validations" = rules(&[SITE_NAME])))]
    pub owner_site: Option<String>,
}

/// CEL: names as OIDC issuers write them and nodes accept them.
const USER_NAME: &str = r"self.matches('^[!-~]+( [!-~]+)*(:\\S+( \\S+)*)?$')";
/// CEL: the same for each group.
const GROUP_NAMES: &str = r"self.all(g, g.matches('^[!-~]+( [!-~]+)*(:\\S+( \\S+)*)?$'))";

/// The cluster's own first user is never taken over.
const ROOT: &str = "root is the cluster's own first user; choose another name, and give it the scope * \
     if it is to do everything";

/// The name of a `KvsUser` is the default name of its user.
pub(super) const NAME: [(&str, &str); 2] = [
    (
        "size(self.metadata.name) <= 63",
        "metadata.name has more than 63 characters; choose a shorter one, and write a longer user's name \
         into spec.userName",
    ),
    (
        "self.metadata.name != 'root' || has(self.spec.userName) || has(self.spec.serviceAccount)",
        ROOT,
    ),
];

const SCOPE: &str = "self.all(s, s.matches('^([*]|(read|write|delete)(:.+)?|admin:([*]|\
     (users|groups):([*]|create|read|update|delete)|tokens:([*]|create|read|revoke)|\
     resources:([*]|(read|update)(:.+)?)|cluster:([*]|read|update)|\
     backups:([*]|create|read|delete|download)|audit:([*]|read)))$'))";
const SCOPES: &str = "spec.scopes are read, write or delete, each alone or with a key, as \
     write:home/room; admin:users:…, admin:groups:…, admin:tokens:…, admin:resources:…, \
     admin:cluster:…, admin:backups:…, admin:audit:read; or * for a whole last part";

/// Reference to a ServiceAccount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceAccountName {
    /// Name of the ServiceAccount.
    #[schemars(length(min = 1, max = 105))]
    pub name: String,

    /// Namespace of the ServiceAccount (default: that of the `KvsUser`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
}

/// A token in a Secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UserToken {
    /// Name of the Secret, which must not exist yet. It gets the keys `token`, `url` with the address of the
    /// cluster, and `ca.crt` with the cluster's CA. For `envFrom`, it has the same as `KVS_SECRET_TOKEN`,
    /// `KVS_SECRET_URL` and `KVS_SECRET_CA`.
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        "self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')",
        "spec.token.secretName must be a Secret's name: lower-case letters, digits, hyphens and dots",
    )])))]
    pub secret_name: String,

    /// Lifetime of a token. It is renewed when a third is left, so programs must read the Secret again before
    /// the token expires.
    #[serde(default = "day")]
    #[schemars(length(min = 2, max = 5), extend("x-kubernetes-validations" = rules(&[(
        "self.matches('^([1-9][0-9]{1,3}m|[1-9][0-9]{0,3}h|[1-9][0-9]{0,2}d)$')",
        "spec.token.ttl must be 10m or more, in minutes, hours or days, as 90m, 24h or 7d",
    )])))]
    pub ttl: String,

    /// Labels of the Secret.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend(
        "maxProperties" = 64,
        "additionalProperties" = { "type": "string", "pattern": LABEL_VALUE },
        "x-kubernetes-validations" = rules(&[LABEL_NAMES, RESERVED])
    ))]
    pub labels: BTreeMap<String, String>,

    /// Annotations of the Secret, for example for a tool that copies it to other namespaces.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "x-kubernetes-validations" = rules(&[ANNOTATION_NAMES, RESERVED])))]
    pub annotations: BTreeMap<String, String>,
}

fn day() -> String {
    "24h".to_owned()
}

/// State of a user.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KvsUserStatus {
    /// `Ready`: whether the user in the cluster matches the spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = merge_by_type)]
    pub conditions: Vec<Condition>,

    /// Generation of the spec that the status refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Why the user is not ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// Name of the user in the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,

    /// When the token in the Secret expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_ends: Option<Time>,
}
