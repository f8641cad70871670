//! The CRDs.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON, ValidationRule,
};
use kube_core::CustomResourceExt as _;
use serde_json::{Map, Value, json};

use super::{
    KvsBackup, KvsBackupSchedule, KvsCluster, KvsConfigMap, KvsUser, kubernetes, site, storage,
    user,
};

/// Names of pods, claims and Services derive from the cluster's name.
const NAME: [(&str, &str); 2] = [
    (
        "size(self.metadata.name) <= 40",
        "metadata.name has more than 40 characters; choose a shorter one, since the names of pods and \
         disks are made from it",
    ),
    (
        "self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
        "metadata.name must begin with a letter and have only lower-case letters, digits and hyphens, \
         since Services are named after it",
    ),
];

/// The schedule's name is the value of a label and the prefix of its `KvsBackup`s.
const SCHEDULE: [(&str, &str); 1] = [(
    "size(self.metadata.name) <= 52",
    "metadata.name has more than 52 characters; choose a shorter one, since the names of KvsBackups are \
     made from it",
)];

pub fn definition() -> CustomResourceDefinition {
    let changes = storage::CHANGES.map(|(field, of)| ValidationRule {
        field_path: Some(format!(".spec.storage.{field}")),
        ..rule(of)
    });
    let rules = NAME.into_iter().chain([site::REMOVAL]).map(rule).chain(changes);
    with_kubernetes_checks(with_rules(with_initial_status(KvsCluster::crd()), rules))
}

/// Adds Kubernetes' own validation of the objects that are rendered from the spec.
fn with_kubernetes_checks(mut definition: CustomResourceDefinition) -> CustomResourceDefinition {
    let schemas = definition.spec.versions.iter_mut().filter_map(|one| one.schema.as_mut());
    for schema in schemas.filter_map(|schema| schema.open_api_v3_schema.as_mut()) {
        let spec = schema.properties.as_mut().and_then(|all| all.get_mut("spec"));
        if let Some(spec) = spec
            && let Ok(mut text) = serde_json::to_value(&*spec)
        {
            kubernetes::add_checks(&mut text);
            // Always parses: it was serialized from the same type.
            *spec = serde_json::from_value(text).unwrap_or_else(|_| spec.clone());
        }
    }
    definition
}

pub fn definitions() -> [CustomResourceDefinition; 5] {
    [
        definition(),
        KvsBackup::crd(),
        with_rules(with_initial_status(KvsBackupSchedule::crd()), SCHEDULE.map(rule)),
        with_rules(with_initial_status(KvsUser::crd()), user::NAME.map(rule)),
        with_initial_status(KvsConfigMap::crd()),
    ]
}

/// Helm and Flux consider an object without a status ready, but wait for one whose generation was not observed.
fn with_initial_status(mut definition: CustomResourceDefinition) -> CustomResourceDefinition {
    let schemas = definition.spec.versions.iter_mut().filter_map(|one| one.schema.as_mut());
    for schema in schemas.filter_map(|schema| schema.open_api_v3_schema.as_mut()) {
        if let Some(status) = schema.properties.as_mut().and_then(|all| all.get_mut("status")) {
            status.default = Some(JSON(json!({ "observedGeneration": 0 })));
        }
    }
    definition
}

/// Adds rules about the whole object, such as its name.
fn with_rules(
    mut definition: CustomResourceDefinition,
    rules: impl IntoIterator<Item = ValidationRule>,
) -> CustomResourceDefinition {
    let rules: Vec<_> = rules.into_iter().collect();
    for version in &mut definition.spec.versions {
        let schema = version.schema.as_mut().and_then(|schema| schema.open_api_v3_schema.as_mut());
        if let Some(schema) = schema {
            schema.x_kubernetes_validations = Some(rules.clone());
        }
    }
    definition
}

fn rule((rule, message): (&str, &str)) -> ValidationRule {
    ValidationRule {
        rule: rule.to_owned(),
        message: Some(message.to_owned()),
        ..ValidationRule::default()
    }
}

/// The definitions as YAML, by name.
pub fn texts() -> Result<Vec<(String, String)>, serde_saphyr::ser::Error> {
    let text = |definition: CustomResourceDefinition| {
        let text = serde_saphyr::to_string(&definition)?;
        let head = "# Made by `make manifests` from the operator's types. Do not edit.\n";
        Ok((definition.metadata.name.unwrap_or_default(), format!("{head}{text}")))
    };
    definitions().into_iter().map(text).collect()
}

/// All definitions in one YAML file.
pub fn text() -> Result<String, serde_saphyr::ser::Error> {
    let texts = texts()?.into_iter().map(|(_, text)| text);
    Ok(texts.collect::<Vec<_>>().join("---\n"))
}

/// Fields of our kinds that the API server does not know, such as `KvsCluster.spec.fenced`. If the CRDs are older
/// than the operator, it drops them silently. `document` is its response to `/openapi/v3/apis/kvs.kalzu.dev/v1alpha1`.
pub fn missing_fields(document: &Value) -> Vec<String> {
    let mut missing = Vec::new();
    for definition in definitions() {
        let kind = definition.spec.names.kind;
        let versions = definition.spec.versions.into_iter();
        let schemas = versions.filter_map(|version| version.schema?.open_api_v3_schema);
        for schema in schemas.filter_map(|schema| serde_json::to_value(schema).ok()) {
            compare(&kind, &schema, served(document, &kind), &mut missing);
        }
    }
    missing
}

/// The schema of a kind in an OpenAPI document.
fn served<'a>(document: &'a Value, kind: &str) -> Option<&'a Value> {
    let name = format!("dev.kalzu.kvs.v1alpha1.{kind}");
    document.pointer("/components/schemas")?.get(name)
}

/// Adds missing fields, but not the fields below them.
fn compare(path: &str, ours: &Value, theirs: Option<&Value>, missing: &mut Vec<String>) {
    let Some(theirs) = theirs else { return missing.push(path.to_owned()) };
    for (name, ours) in fields(ours) {
        compare(
            &format!("{path}.{name}"),
            ours,
            theirs.get("properties").and_then(|of| of.get(name)),
            missing,
        );
    }
    for inner in ["items", "additionalProperties"] {
        if let Some(ours) = ours.get(inner).filter(|ours| ours.is_object()) {
            compare(path, ours, theirs.get(inner), missing);
        }
    }
}

fn fields(schema: &Value) -> impl Iterator<Item = (&String, &Value)> {
    schema.get("properties").and_then(Value::as_object).into_iter().flat_map(Map::iter)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The OpenAPI document of an API server with our CRDs.
    fn document() -> Value {
        let mut schemas = json!({});
        for definition in definitions() {
            let schema = definition.spec.versions[0].schema.clone().unwrap().open_api_v3_schema;
            let name = format!("dev.kalzu.kvs.v1alpha1.{}", definition.spec.names.kind);
            schemas[name] = serde_json::to_value(schema).unwrap();
        }
        json!({ "components": { "schemas": schemas } })
    }

    fn remove(document: &mut Value, pointer: &str, name: &str) {
        let of =
            document.pointer_mut(&format!("/components/schemas/dev.kalzu.kvs.v1alpha1.{pointer}"));
        assert!(of.unwrap().as_object_mut().unwrap().remove(name).is_some());
    }

    #[test]
    fn current_crds_miss_no_fields() {
        let mut served = document();
        assert_eq!(missing_fields(&served), Vec::<String>::new());
        // A newer one has more fields.
        served["components"]["schemas"]["dev.kalzu.kvs.v1alpha1.KvsUser"]["properties"]["more"] =
            json!({});
        assert_eq!(missing_fields(&served), Vec::<String>::new());
    }

    #[test]
    fn missing_fields_of_older_crds_are_listed_once() {
        let mut served = document();
        remove(&mut served, "KvsCluster/properties/spec/properties", "fenced");
        remove(
            &mut served,
            "KvsCluster/properties/spec/properties/bootstrap/properties",
            "fromBackup",
        );
        let of_members = "KvsCluster/properties/status/properties/members/items/properties";
        remove(&mut served, of_members, "node");
        let schemas = served["components"]["schemas"].as_object_mut().unwrap();
        schemas.remove("dev.kalzu.kvs.v1alpha1.KvsBackup");
        let mut missing = missing_fields(&served);
        missing.sort_unstable();
        assert_eq!(
            missing,
            [
                "KvsBackup",
                "KvsCluster.spec.bootstrap.fromBackup",
                "KvsCluster.spec.fenced",
                "KvsCluster.status.members.node",
            ]
        );
        assert_eq!(missing_fields(&json!({})).len(), definitions().len());
    }
}
