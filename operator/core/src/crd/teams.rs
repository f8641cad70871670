//! The groups and quotas of a `KvsCluster`.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::Quantity;
use super::kubernetes::rules;

/// A group of users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Group {
    /// Name of the group, as in `spec.groups` of a `KvsUser`.
    #[schemars(length(min = 1, max = 512), extend("x-kubernetes-validations" = rules(&[(
        "self != 'admin' && !self.startsWith('kvs-operator:')",
        "the group admin is built in, and names that begin with kvs-operator: are reserved; choose another name",
    )])))]
    pub name: String,

    // The rule for the scopes of a `KvsUser` would exceed the API server's cost limit in a nested list.
    /// Permissions of its members, such as `write:shop`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 256)), extend("x-kubernetes-list-type" = "set"))]
    pub scopes: Vec<String>,
}

/// Limits for the keys at and below a prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules(&[(
    "has(self.maxBytes) || has(self.maxKeys)",
    "a quota needs maxBytes, maxKeys or both",
)])))]
pub struct Quota {
    /// The prefix, such as `shop`, or `/` for all keys.
    #[schemars(length(min = 1, max = 512), extend("x-kubernetes-validations" = rules(&[(
        "self.matches('^(/|[^/*]+(/[^/*]+)*)$')",
        "write a prefix such as shop/carts, without * and without a slash at either end, or / for all keys",
    )])))]
    pub prefix: String,

    /// Maximum stored size including history, such as `1Gi`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "size")]
    pub max_bytes: Option<Quantity>,

    /// Maximum number of keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub max_keys: Option<i64>,
}

/// A quantity without the units below one: `500m` would be half a byte, and stop all writes.
fn size(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "x-kubernetes-int-or-string": true,
        "minimum": 0,
        "maxLength": 32,
        "pattern": "^[0-9]+([.][0-9]+)?([KMGTPE]i|[kMGTPE]|[eE][+]?[0-9]{1,2})?$",
    })
}

/// An entry of `spec.groups` or `spec.quotas`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Declared {
    /// `Group` or `Quota`.
    pub kind: DeclaredKind,
    /// Name of the group, or prefix of the quota.
    pub name: String,
}

#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum DeclaredKind {
    Group,
    Quota,
}
