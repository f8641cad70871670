//! The schema of `spec.config`, from the node's own table of settings.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::kubernetes::rules;

/// Settings that the operator manages.
const MANAGED: &[&str] = &[
    "node_id",
    "bind_address",
    "port",
    "data_dir",
    "clustering_enabled",
    "advertise_address",
    "seed_nodes",
    "cluster_file",
    "edge_file",
    "peer_port",
    "site",
    "links",
    "link_port",
    "fenced",
    "tls",
    "allow_plain_http",
    // A node's certificate contains its id, which does not exist before its first start.
    "peer_tls",
];

/// Field with the validation rules of a schema.
const RULES: &str = "x-kubernetes-validations";
/// Longest size or duration: a 64-bit number, a unit, and leading zeros. The API server needs a bound to
/// estimate the cost of a rule.
const QUANTITY_LENGTH: u8 = 32;

/// Settings of the nodes, with the names of the node's configuration file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeConfig(pub Map<String, Value>);

impl NodeConfig {
    /// Whether nodes accept the tokens of ServiceAccounts.
    pub fn accepts_service_accounts(&self) -> bool {
        self.0.get("kubernetes").is_some_and(|kubernetes| !kubernetes["audience"].is_null())
    }

    /// Whether nodes require and issue tokens.
    pub fn has_auth(&self) -> bool {
        self.0.get("auth_enabled") != Some(&Value::Bool(false))
    }

    /// Whether the cluster never starts with an empty store.
    pub fn is_join_only(&self) -> bool {
        self.0.get("join_only") == Some(&Value::Bool(true))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the operator manages this setting.
    pub fn is_managed(name: &str) -> bool {
        MANAGED.contains(&name)
    }
}

impl JsonSchema for NodeConfig {
    fn schema_name() -> Cow<'static, str> {
        "NodeConfig".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let of_file = kvs_config::schema();
        let mut properties = of_file["properties"].as_object().cloned().unwrap_or_default();
        properties.retain(|name, _| !NodeConfig::is_managed(name));
        properties.values_mut().for_each(simplify);
        let text = "Settings of the nodes, with the names of the node's configuration file.";
        schemars::json_schema!({ "type": "object", "description": text, "properties": properties })
    }
}

/// Keeps what a CRD schema may have. Defaults stay the node's, since they may differ between releases.
fn simplify(property: &mut Value) {
    let Value::Object(fields) = property else { return };
    add_unit_rule(fields);
    fields.retain(|name, _| {
        ["type", "description", "maxLength", RULES, "enum", "items", "properties", "oneOf"]
            .contains(&name.as_str())
    });
    keep_one_type(fields);
    enum_values(fields);
    if let Some(Value::Object(properties)) = fields.get_mut("properties") {
        properties.values_mut().for_each(simplify);
    }
    if let Some(items) = fields.get_mut("items") {
        simplify(items);
    }
}

/// Replaces the pattern of a quantity by a rule with a helpful message.
fn add_unit_rule(fields: &mut Map<String, Value>) {
    let text = |name: &str| fields.get(name).and_then(Value::as_str);
    let (Some(pattern), Some(title)) = (text("pattern"), text("title")) else { return };
    let units = pattern.split_once('(').and_then(|(_, units)| units.split_once(')'));
    let units = units.map_or_default(|(units, _)| units.replace('|', ", "));
    let message = format!("write {title}: a whole number and its unit, one of {units}");
    let rule = rules(&[(&format!("self.matches('{pattern}')"), &message)]);
    fields.insert("maxLength".into(), json!(QUANTITY_LENGTH));
    fields.insert(RULES.into(), rule);
}

/// `null`, for a setting without a value, is written by omitting the setting.
fn keep_one_type(fields: &mut Map<String, Value>) {
    let Some(Value::Array(types)) = fields.get("type") else { return };
    let first = types.iter().find(|one| *one != "null").cloned();
    fields.insert("type".into(), first.unwrap_or_else(|| json!("string")));
}

/// Turns constants that have descriptions of their own into an enum.
fn enum_values(fields: &mut Map<String, Value>) {
    let Some(Value::Array(each)) = fields.remove("oneOf") else { return };
    let words: Vec<Value> = each.iter().filter_map(|one| one.get("const").cloned()).collect();
    fields.insert("type".into(), json!("string"));
    fields.insert("enum".into(), words.into());
}
