//! Checks that all values of `kvs-operator` and `kvs-edge` have a comment and are in the schema.

use super::{check, json, read, yaml};

/// A value with the comment above it.
struct Told {
    path: String,
    default: String,
    text: String,
}

/// Parses values and comments from `values.yaml`, which has two levels.
fn told(text: &str) -> Vec<Told> {
    let (mut found, mut comment, mut group) = (Vec::new(), Vec::new(), String::new());
    for line in text.lines() {
        let indented = line.starts_with("  ");
        let line = line.trim();
        if let Some(words) = line.strip_prefix('#') {
            comment.push(words.trim().to_owned());
            continue;
        }
        let Some((name, value)) = line.split_once(':') else { continue };
        let path = if indented { format!("{group}.{name}") } else { name.to_owned() };
        let (default, text) = (value.trim().to_owned(), comment.join(" "));
        comment.clear();
        if !indented {
            group.clone_from(&path);
        }
        if !(default.is_empty() && text.is_empty()) {
            found.push(Told { path, default, text });
        }
    }
    found
}

const HEAD: &str = "# kvs-operator

The operator of Kalzu KVS, a replicated key-value store. It creates clusters from `KvsCluster` objects and changes them
safely. First [build the images](../../docs/operate/install-kubernetes.md#with-images-of-your-own), and push them to a registry
or load them into the machines. Then install the chart:

```sh
helm install kvs-operator charts/kvs-operator --namespace kvs-system --create-namespace
```

If the images are in a registry, set `image.repository` and `nodeImage` as well.

- **Definitions** (`crds.install`) are part of the release. They stay when it is uninstalled, as do clusters and disks.
- **If you installed `install.yaml`**, one command
  [moves the operator to Helm](../../docs/operate/install-kubernetes.md#move-from-installyaml-to-helm). If only the definitions
  exist, from `crds/` or another release, leave them alone with `--set crds.install=false`.
- **With `watchNamespaces`** the operator has rights in these namespaces only, and to its lease in its own. With
  `userRoles: false` as well, installing it requires no rights in the whole cluster except for the definitions, which
  someone else can apply: `kubectl apply --server-side -f crds/`.
- **After you uninstall**, clusters keep running and their KvsUsers can stay, but the tokens of those users are no longer
  renewed. To delete a KvsUser or its namespace without an operator,
  [remove its finalizer](../../docs/operate/install-kubernetes.md#delete-a-kvsuser-without-the-operator).
";

const EDGE_HEAD: &str = "# kvs-edge

A small edge of Kalzu KVS on every machine of a Kubernetes cluster. Pods read their configuration from their own machine,
even while the hub is unreachable. The chart does not need the operator.
[Edges on Kubernetes](../../docs/operate/edges-kubernetes.md#run-an-edge-on-every-machine) shows how to install it.
";

const TABLE_HEAD: &str = "
## Values

Generated from values.yaml by `make manifests`.

| value | default | meaning |
| --- | --- | --- |
";

#[test]
fn generated_readmes_list_every_value() {
    check_readme("kvs-operator", HEAD);
    check_readme("kvs-edge", EDGE_HEAD);
}

fn check_readme(chart: &str, head: &str) {
    let rows = told(&read(&format!("{chart}/values.yaml"))).into_iter().map(
        |Told { path, default, text }| {
            let default = if default.is_empty() { String::new() } else { format!("`{default}`") };
            format!("| `{path}` | {default} | {text} |\n")
        },
    );
    check(
        &format!("{chart}/README.md"),
        &format!("{head}{TABLE_HEAD}{}", rows.collect::<String>()),
    );
}

#[test]
fn every_value_is_described_and_in_the_schema() {
    check_values("kvs-operator");
    check_values("kvs-edge");
}

fn check_values(chart: &str) {
    let (values, schema) =
        (yaml(&format!("{chart}/values.yaml")), json(&format!("{chart}/values.schema.json")));
    let told = told(&read(&format!("{chart}/values.yaml")));
    for (name, value) in values.as_object().unwrap() {
        let known = &schema["properties"][name];
        assert!(known.is_object(), "{name} is not in the schema");
        let fields = value.as_object().filter(|_| known["properties"].is_object());
        for field in fields.into_iter().flat_map(serde_json::Map::keys) {
            assert!(known["properties"][field].is_object(), "{name}.{field} is not in the schema");
        }
        let prefix = format!("{name}.");
        let is_told = |one: &Told| {
            (one.path == *name || one.path.starts_with(&prefix)) && !one.text.is_empty()
        };
        assert!(told.iter().any(is_told), "{name} has no comment");
    }
    let is_own = |name: &&String| !matches!(name.as_str(), "global" | "enabled");
    let of_schema = schema["properties"].as_object().unwrap().keys().filter(is_own);
    let missing: Vec<&String> =
        of_schema.filter(|name| values.get(name.as_str()).is_none()).collect();
    assert!(missing.is_empty(), "not in values.yaml: {missing:?}");
}
