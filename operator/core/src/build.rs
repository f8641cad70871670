//! Renders the Kubernetes objects of a cluster.
//!
//! Objects are JSON for server-side apply: a field that is absent is left to Kubernetes or to other field
//! managers. A test parses each one as the type of the oldest supported release, which catches misspelt and
//! newer fields.

mod active_template;
mod claim;
mod config;
mod edge;
mod network;
mod pod;
mod restore;
mod security_context;
mod site;
mod stateful_set;

#[cfg(test)]
mod tests;

use serde_json::{Map, Value, json};

use crate::crd::KvsCluster;
use crate::names::Names;

pub use self::active_template::{ActiveTemplate, Template};
pub use self::claim::{Metadata, claim, claim_template_hash};
pub use self::config::{Config, InvalidConfig, LiveConfig};
pub use self::network::keep_other_operators;
pub use self::security_context::has_fixed_user;
pub use self::stateful_set::stateful_set;

/// Annotation with the hash of what was applied, so that fields that are no longer wanted are noticed.
pub const APPLIED: &str = "kvs.kalzu.dev/applied";

/// What objects depend on beside the spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Environment {
    /// Default image of nodes.
    pub image: String,
    /// The operator's namespace.
    pub namespace: String,
    /// Whether the API server has the kind `ServiceMonitor`.
    pub monitors: bool,
    /// Whether this is `OpenShift`, which assigns the user and the groups of pods.
    pub openshift: bool,
}

/// Renders the objects of one cluster.
#[derive(Clone, Debug)]
pub struct ResourceBuilder<'a> {
    pub cluster: &'a KvsCluster,
    pub names: Names,
    pub environment: &'a Environment,
}

impl<'a> ResourceBuilder<'a> {
    pub fn new(cluster: &'a KvsCluster, environment: &'a Environment) -> Self {
        Self { cluster, names: Names::of(cluster), environment }
    }

    /// All objects but the Secret with the cluster file, configuration, template and `StatefulSet`. `pods` is the current size of the
    /// `StatefulSet`.
    pub fn supporting_objects(&self, pods: u32) -> Vec<Value> {
        let mut objects = vec![
            self.object(
                "v1",
                "ServiceAccount",
                &self.names.cluster,
                json!({
                    "automountServiceAccountToken": false,
                }),
            ),
            network::peers(self),
            network::clients(self),
            network::budget(self),
        ];
        objects.extend(self.link_service());
        if self.cluster.spec.network_policy {
            objects.push(network::policy(self));
        }
        if self.cluster.spec.service.per_pod {
            objects.extend((0..pods).map(|ordinal| network::per_pod(self, ordinal)));
        }
        if self.cluster.spec.monitoring && self.environment.monitors {
            objects.push(network::monitor(self));
        }
        objects
    }

    /// An object with common metadata and these fields.
    fn object(&self, version: &str, kind: &str, name: &str, fields: Value) -> Value {
        let mut object = json!({
            "apiVersion": version,
            "kind": kind,
            "metadata": {
                "name": name,
                "namespace": self.names.namespace,
                "ownerReferences": [self.owner()],
            },
        });
        merge(&mut object, json!({ "metadata": self.inherited_metadata() }));
        merge(&mut object, fields);
        object
    }

    /// The owner reference by which Kubernetes deletes an object with its `KvsCluster`.
    pub fn owner(&self) -> Value {
        json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1",
            "kind": "KvsCluster",
            "name": self.names.cluster,
            "uid": self.cluster.metadata.uid.clone().unwrap_or_default(),
            "controller": true,
            "blockOwnerDeletion": true,
        })
    }
}

/// Adds the annotation with the object's hash.
pub fn with_hash(mut object: Value) -> Value {
    let hash = hash(&object);
    merge(&mut object, json!({ "metadata": { "annotations": { APPLIED: hash } } }));
    object
}

/// A short hash that does not depend on the order of members.
pub fn hash(value: &Value) -> String {
    let digest = blake3::hash(sorted(value).to_string().as_bytes());
    digest.to_hex().chars().take(10).collect()
}

fn sorted(value: &Value) -> Value {
    match value {
        Value::Object(map) => {
            let mut pairs: Vec<_> = map.iter().collect();
            pairs.sort_by_key(|(name, _)| *name);
            pairs.into_iter().map(|(name, value)| (name.clone(), sorted(value))).collect()
        }
        Value::Array(items) => items.iter().map(sorted).collect(),
        other => other.clone(),
    }
}

/// Drops items that repeat the merge keys of an earlier one, which Kubernetes refuses.
fn dedup_by(items: impl IntoIterator<Item = Value>, keys: &[&str]) -> Vec<Value> {
    let mut all: Vec<Value> = Vec::new();
    for item in items {
        if !all.iter().any(|one| keys.iter().all(|key| one[key] == item[key])) {
            all.push(item);
        }
    }
    all
}

/// Merges objects recursively; any other value replaces the old one.
fn merge(into: &mut Value, from: Value) {
    match (into, from) {
        (Value::Object(into), Value::Object(from)) => {
            for (name, value) in from {
                merge(into.entry(name).or_insert_with(|| Value::Object(Map::new())), value);
            }
        }
        (into, from) => *into = from,
    }
}

/// Converts a Kubernetes type.
fn to_json(value: &impl serde::Serialize) -> Value {
    // Plain structs always serialize.
    serde_json::to_value(value).unwrap_or_default()
}
