//! Generates `install.yaml` from the CRDs and the chart `kvs-operator`.
//!
//! Rendering the chart takes Helm, which `make test` must not need. So the manifest records a checksum of the chart's
//! files and of what was rendered from them, and Helm runs only when that checksum is wrong.

use std::process::{Command, Stdio};

use kvs_operator_core::crd;

use super::{check, is_update, path, read};

const MANIFEST: &str = "../install.yaml";
const SCRIPT: &str = "../scripts/render-operator";
const HEAD: &str =
    "# Installs the operator for all namespaces. Made by `make manifests`; do not edit.\n";
/// Precedes the checksum, which the rendered objects follow.
const MARK: &str = "---\n# The rest is rendered from charts/kvs-operator. Checksum: ";

pub(super) fn check_manifest() {
    let committed = read(MANIFEST);
    let recorded = committed.split_once(MARK).and_then(|(_, rest)| rest.split_once('\n'));
    let objects = match recorded {
        Some((sum, objects)) if sum == checksum(objects) => objects.to_owned(),
        _ if is_update() => render(),
        _ => panic!("install.yaml is not what charts/kvs-operator renders: `make manifests`"),
    };
    let (definitions, sum) = (crd::text().unwrap(), checksum(&objects));
    check(MANIFEST, &format!("{HEAD}{definitions}{MARK}{sum}\n{objects}"));
    // Releases and tests replace these texts by the names of their images.
    let version = env!("CARGO_PKG_VERSION");
    for image in [format!("image: kvs-operator:{version}\n"), format!("value: kvs:{version}\n")] {
        assert!(objects.contains(&image), "{image}");
    }
}

fn checksum(objects: &str) -> String {
    let mut hasher = blake3::Hasher::new();
    for file in sources() {
        hasher.update(read(&file).as_bytes());
    }
    hasher.update(objects.as_bytes());
    hasher.finalize().to_hex()[..16].to_owned()
}

/// The files on which the rendered objects depend.
fn sources() -> Vec<String> {
    let templates = std::fs::read_dir(path("kvs-operator/templates")).unwrap();
    let mut files: Vec<String> = templates
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| !name.starts_with('.') && name != "crds.yaml" && name != "NOTES.txt")
        .map(|name| format!("kvs-operator/templates/{name}"))
        .collect();
    files.sort();
    let others = ["Chart.yaml", "values.yaml", "files/permissions.yaml"];
    files.extend(others.map(|name| format!("kvs-operator/{name}")));
    files.push(SCRIPT.to_owned());
    files
}

fn render() -> String {
    let output = Command::new(path(SCRIPT)).stderr(Stdio::inherit()).output().unwrap();
    assert!(output.status.success(), "scripts/render-operator failed, see above");
    String::from_utf8(output.stdout).unwrap()
}
