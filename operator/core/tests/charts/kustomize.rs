//! Renames the objects of the example `gitops`, as an overlay does.

use std::fs;
use std::path::Path;
use std::process::Command;

use kvs_operator_core::crd;
use serde_json::{Value, json};

use super::{path, run, yaml};

const EXAMPLE: &str = "../examples/kubernetes/gitops";
/// A field whose name ends like this may name an object.
const ENDINGS: [&str; 5] = ["name", "cluster", "secret", "configmap", "claim"];
/// These name something else, or an object that the operator creates.
const OTHER_NAMES: [(&str, &str); 11] = [
    ("KvsCluster", "spec/bootstrap/fromBackup/name"),
    ("KvsCluster", "spec/config/oidc[]/groups_claim"),
    ("KvsCluster", "spec/config/oidc[]/user_claim"),
    ("KvsCluster", "spec/config/store_name"),
    ("KvsCluster", "spec/env[]/name"),
    ("KvsCluster", "spec/env[]/valueFrom/resourceFieldRef/containerName"),
    ("KvsCluster", "spec/groups[]/name"),
    ("KvsCluster", "spec/site/name"),
    ("KvsConfigMap", "spec/items[]/name"),
    ("KvsUser", "spec/token/secretName"),
    ("KvsUser", "spec/userName"),
];

/// A field that names an object.
struct Reference {
    kind: String,
    /// Lists have `[]` after their names.
    path: String,
}

impl Reference {
    fn all() -> Vec<Self> {
        let definitions: Vec<Value> = serde_saphyr::from_multiple(&crd::text().unwrap()).unwrap();
        let of_kind = |definition: &Value| {
            let kind = definition["spec"]["names"]["kind"].as_str().unwrap();
            let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
            let mut paths = text_fields("spec", &schema["properties"]["spec"]);
            paths.retain(|path| ENDINGS.iter().any(|end| path.to_lowercase().ends_with(end)));
            paths.retain(|path| !OTHER_NAMES.contains(&(kind, path)));
            paths.into_iter().map(|path| Self { kind: kind.to_owned(), path }).collect::<Vec<_>>()
        };
        definitions.iter().flat_map(of_kind).collect()
    }

    /// The kinds that `names.yaml` looks the name up among.
    fn targets(&self) -> Vec<Value> {
        let field = json!({"kind": self.kind, "path": self.path.replace("[]", "")});
        let names = yaml(&format!("{EXAMPLE}/names.yaml"));
        let all = names["nameReference"].as_array().unwrap().iter();
        all.filter(|it| it["fieldSpecs"].as_array().unwrap().contains(&field))
            .map(|it| it["kind"].clone())
            .collect()
    }

    /// A resource that has only this field, and the object that it names. Both have this name.
    fn objects(&self, target: &Value, name: &str) -> [Value; 2] {
        let mut referrer = self.path.rsplit('/').fold(json!(name), |inner, field| {
            field.strip_suffix("[]").map_or(json!({field: inner}), |list| json!({list: [inner]}))
        });
        referrer["kind"] = json!(self.kind);
        [referrer, json!({"kind": target})].map(|mut object| {
            object["apiVersion"] = json!(api_version(object["kind"].as_str().unwrap()));
            object["metadata"] = json!({"name": name});
            object
        })
    }
}

fn text_fields(path: &str, schema: &Value) -> Vec<String> {
    match (schema["properties"].as_object(), schema["type"].as_str()) {
        (Some(fields), _) => fields
            .iter()
            .flat_map(|(name, it)| text_fields(&format!("{path}/{name}"), it))
            .collect(),
        (_, Some("array")) => text_fields(&format!("{path}[]"), &schema["items"]),
        (_, Some("string")) => vec![path.to_owned()],
        _ => Vec::new(),
    }
}

fn api_version(kind: &str) -> &'static str {
    match kind {
        "PriorityClass" => "scheduling.k8s.io/v1",
        "StorageClass" => "storage.k8s.io/v1",
        _ if kind.starts_with("Kvs") => "kvs.kalzu.dev/v1alpha1",
        _ => "v1",
    }
}

/// The objects of the example and these others, with the prefix `staging-`.
fn renamed(others: &[Value]) -> Vec<Value> {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("overlay");
    fs::create_dir_all(&folder).unwrap();
    run(Command::new("cp").arg("-R").arg(path(EXAMPLE)).arg(&folder)).unwrap();
    let overlay = "{namePrefix: staging-, resources: [gitops, others.json]}";
    fs::write(folder.join("kustomization.yaml"), overlay).unwrap();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": others});
    fs::write(folder.join("others.json"), list.to_string()).unwrap();
    let output = run(Command::new("kubectl").arg("kustomize").arg(&folder));
    fs::remove_dir_all(&folder).unwrap();
    serde_saphyr::from_multiple(&output.unwrap()).unwrap()
}

#[test]
fn kustomize_knows_each_field_that_names_an_object() {
    for reference in Reference::all() {
        let Reference { kind, path } = &reference;
        assert!(!reference.targets().is_empty(), "names.yaml lacks {path} of {kind}");
    }
}

#[test]
#[ignore = "needs kubectl"]
fn every_reference_follows_a_name_prefix() {
    let (references, mut others) = (Reference::all(), Vec::new());
    for reference in &references {
        for target in reference.targets() {
            others.extend(reference.objects(&target, &format!("object-{}", others.len())));
        }
    }
    let objects = renamed(&others);
    for Reference { kind, path } in &references {
        let pointer = format!("/{}", path.replace("[]", "/0"));
        let of_kind = objects.iter().filter(|object| object["kind"] == *kind);
        let names: Vec<_> = of_kind.filter_map(|object| object.pointer(&pointer)).collect();
        let exists = |name: &&Value| objects.iter().any(|it| it["metadata"]["name"] == **name);
        assert!(!names.is_empty() && names.iter().all(exists), "{path} of {kind}: {names:?}");
    }
}
