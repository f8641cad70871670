//! Checks the charts, and generates parts of them and of the manual from the code.

mod alerts;
mod argocd;
mod edge;
mod fields;
mod kustomize;
mod manifest;
mod schema;
mod subcharts;
mod values;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use kvs_operator_core::crd;
use serde_json::Value;

fn path(of: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../charts").join(of)
}

fn read(of: &str) -> String {
    std::fs::read_to_string(path(of)).unwrap_or_else(|error| panic!("{of}: {error}"))
}

fn yaml(of: &str) -> Value {
    serde_saphyr::from_str(&read(of)).unwrap_or_else(|error| panic!("{of}: {error}"))
}

fn json(of: &str) -> Value {
    serde_json::from_str(&read(of)).unwrap_or_else(|error| panic!("{of}: {error}"))
}

/// Returns the output, or that of the error.
fn run(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

/// The objects of the release `shop`.
fn render(chart: &Path, values: &str) -> Result<Vec<Value>, String> {
    let template = ["template", "--kube-version=1.33.0", "-n", "apps", "--set", values, "shop"];
    let text = run(Command::new("helm").args(template).arg(chart))?;
    Ok(serde_saphyr::from_multiple(&text).unwrap())
}

fn is_update() -> bool {
    std::env::var_os("KVS_UPDATE").is_some()
}

/// Compares a file, or writes it if `KVS_UPDATE` is set.
fn check(of: &str, text: &str) {
    if is_update() {
        std::fs::write(path(of), text).unwrap();
    }
    let committed = std::fs::read_to_string(path(of)).unwrap_or_default();
    assert!(committed == text, "charts/{of} is not what the code makes: `make manifests`");
}

/// One test, since Helm must not read the chart while its definitions are written.
#[test]
fn generated_definitions_and_manifest_are_committed() {
    check_definitions();
    manifest::check_manifest();
}

/// The CRD with a switch, which Helm keeps when the release is deleted.
fn check_definitions() {
    let text = crd::text().unwrap();
    assert!(!text.contains("{{"), "what Helm would take for its own");
    let kept = "metadata:\n  annotations:\n    helm.sh/resource-policy: keep\n";
    let text = text.replace("\nmetadata:\n", &format!("\n{kept}"));
    check(
        "kvs-operator/templates/crds.yaml",
        &format!("{{{{- if .Values.crds.install }}}}\n{text}{{{{- end }}}}\n"),
    );
}

#[test]
fn charts_have_the_current_version() {
    for chart in ["kvs-operator", "kvs-cluster", "kvs-edge"] {
        let chart = yaml(&format!("{chart}/Chart.yaml"));
        assert_eq!(chart["version"], env!("CARGO_PKG_VERSION"));
        assert_eq!(chart["appVersion"], env!("CARGO_PKG_VERSION"));
    }
}

#[test]
fn every_panel_and_alert_has_a_query() {
    let dashboard = json("kvs-operator/files/dashboard.json");
    let panels = dashboard["panels"].as_array().unwrap();
    assert!(panels.len() >= 10);
    for panel in panels {
        assert!(panel["targets"][0]["expr"].as_str().is_some_and(|query| query.contains("kvs_")));
    }
    for rule in alerts() {
        for field in ["alert", "expr"] {
            assert!(rule[field].is_string(), "{rule}");
        }
        assert!(
            rule["annotations"]["summary"].is_string() && rule["labels"]["severity"].is_string()
        );
    }
}

fn alerts() -> Vec<Value> {
    let groups = yaml("kvs-operator/files/alerts.yaml")["groups"].as_array().unwrap().clone();
    groups.iter().flat_map(|group| group["rules"].as_array().unwrap().clone()).collect()
}

#[test]
fn every_alert_fires_in_a_test() {
    // promtool checks the expectations; this test checks that each alert has one.
    let tests = yaml("kvs-operator/files/alerts_test.yaml");
    let tests = tests["tests"].as_array().unwrap().iter();
    let ready = tests.flat_map(|test| test["alert_rule_test"].as_array().unwrap());
    let fires = ready.filter(|ready| ready["exp_alerts"].is_array());
    let fires: BTreeSet<_> = fires.map(|ready| ready["alertname"].as_str().unwrap()).collect();
    let alerts = alerts();
    let named: BTreeSet<_> = alerts.iter().map(|rule| rule["alert"].as_str().unwrap()).collect();
    assert!(named.len() > 10);
    assert_eq!(named, fires);
}
