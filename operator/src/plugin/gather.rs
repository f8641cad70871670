//! Collects what is needed for a support request in one archive. Secrets are never read, and values of
//! environment variables are redacted.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, LogParams};
use kube::{Api, ResourceExt as _};
use kvs_operator_core::names::CONTAINER;
use serde_json::Value;

use super::dry_run::LAST_APPLIED;
use super::{Connection, PluginError};
use crate::objects;

/// Kinds of the cluster's objects.
const KINDS: &[(&str, &str)] = &[
    ("apps/v1", "StatefulSet"),
    ("v1", "Pod"),
    ("v1", "PersistentVolumeClaim"),
    ("v1", "Service"),
    ("v1", "ConfigMap"),
    ("policy/v1", "PodDisruptionBudget"),
    ("networking.k8s.io/v1", "NetworkPolicy"),
];
/// Kinds of which all objects in the namespace are included, if the API server knows them.
const BESIDE: &[&str] = &["KvsBackup", "KvsBackupSchedule", "KvsUser", "KvsConfigMap"];
const LINES: i64 = 20_000;

pub(super) async fn gather(
    connection: &Connection,
    name: &str,
    output: &Path,
    operator: &str,
    out: &mut impl Write,
) -> Result<(), PluginError> {
    let failed = |source| PluginError::File { path: output.to_owned(), source };
    let mut archive = tar::Builder::new(File::create(output).map_err(failed)?);
    let mut add = |path: &str, text: &str| append(&mut archive, path, text).map_err(failed);
    let cluster = connection.clusters().get(name).await?;
    let mut cluster = serde_json::to_value(&cluster).unwrap_or_default();
    redact(&mut cluster);
    add("KvsCluster.json", &text(&[cluster]))?;
    // Includes the restore pod, which is not a node.
    let ours = format!("app.kubernetes.io/name=kvs,app.kubernetes.io/instance={name}");
    for (version, kind) in KINDS {
        add(
            &format!("{kind}.json"),
            &text(&list(connection, &connection.namespace, version, kind, &ours).await?),
        )?;
    }
    add(
        "Event.json",
        &text(&list(connection, &connection.namespace, "events.k8s.io/v1", "Event", "").await?),
    )?;
    for kind in BESIDE {
        let found =
            list(connection, &connection.namespace, "kvs.kalzu.dev/v1alpha1", kind, "").await;
        add(&format!("{kind}.json"), &text(&found.unwrap_or_default()))?;
    }
    for (namespace, label, container) in [
        (connection.namespace.as_str(), ours.as_str(), CONTAINER),
        (operator, "app.kubernetes.io/name=kvs-operator", "operator"),
    ] {
        match logs(connection, namespace, label, container).await {
            Ok(logs) => logs.iter().try_for_each(|(path, text)| add(path, text))?,
            // Without permission to read logs, the rest is still useful.
            Err(error) => add(&format!("{namespace}.no-logs"), &format!("{error}\n"))?,
        }
    }
    archive.finish().map_err(failed)?;
    Ok(writeln!(out, "{}: objects and logs of {name}, without Secrets", output.display())?)
}

fn append(archive: &mut tar::Builder<File>, path: &str, text: &str) -> std::io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_size(text.len() as u64);
    header.set_mode(0o644);
    archive.append_data(&mut header, format!("kvs-gather/{path}"), text.as_bytes())
}

async fn list(
    connection: &Connection,
    namespace: &str,
    version: &str,
    kind: &str,
    label: &str,
) -> Result<Vec<Value>, PluginError> {
    let api = objects::api(&connection.client, namespace, version, kind);
    let found = api.list(&ListParams::default().labels(label)).await?.items;
    let mut found: Vec<Value> =
        found.iter().filter_map(|one| serde_json::to_value(one).ok()).collect();
    found.iter_mut().for_each(redact);
    Ok(found)
}

/// Key of the pod template in a `ConfigMap`, as JSON text.
const POD: &str = "pod.json";

/// Removes values of environment variables, which may be secret, and metadata without use.
fn redact(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.remove("managedFields");
            fields.remove(LAST_APPLIED);
            if let Some(pod) = fields.get_mut(POD) {
                let text = pod.as_str().unwrap_or_default();
                let mut read: Value = serde_json::from_str(text).unwrap_or_default();
                redact(&mut read);
                *pod = read;
            }
            if let Some(Value::Array(variables)) = fields.get_mut("env") {
                for variable in variables.iter_mut().filter(|one| one.get("value").is_some()) {
                    variable["value"] = "(left out)".into();
                }
            }
            fields.values_mut().for_each(redact);
        }
        Value::Array(items) => items.iter_mut().for_each(redact),
        _ => {}
    }
}

fn text(objects: &[Value]) -> String {
    serde_json::to_string_pretty(objects).unwrap_or_default() + "\n"
}

async fn logs(
    connection: &Connection,
    namespace: &str,
    label: &str,
    container: &str,
) -> Result<Vec<(String, String)>, PluginError> {
    let pods: Api<Pod> = Api::namespaced(connection.client.clone(), namespace);
    let mut found = Vec::new();
    for pod in pods.list(&ListParams::default().labels(label)).await?.items {
        for (previous, of) in [(false, "log"), (true, "previous.log")] {
            let (container, tail_lines) = (Some(container.to_owned()), Some(LINES));
            let wanted = LogParams { container, previous, tail_lines, ..LogParams::default() };
            // Containers that never ran have no log.
            if let Ok(text) = pods.logs(&pod.name_any(), &wanted).await {
                found.push((format!("{}.{of}", pod.name_any()), text));
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_in_embedded_json_are_redacted() {
        let spec = json!({ "env": [{ "name": "A", "value": "hunter2" }] });
        let mut all = json!([
            { "metadata": { "annotations": { LAST_APPLIED: spec.to_string(), "note": "b" } }, "spec": spec },
            { "data": { POD: json!({ "spec": { "containers": [spec] } }).to_string() } },
        ]);
        redact(&mut all);
        assert!(!all.to_string().contains("hunter2"), "{all}");
        assert_eq!(all[0]["metadata"]["annotations"], json!({ "note": "b" }));
        assert_eq!(all[1]["data"][POD]["spec"]["containers"][0]["env"][0]["name"], "A");
    }

    #[test]
    fn values_of_variables_are_redacted() {
        let mut pod = json!({ "spec": { "containers": [{ "env": [
            { "name": "A", "value": "secret" }, { "name": "B", "valueFrom": {} },
        ] }] } });
        redact(&mut pod);
        let env = &pod["spec"]["containers"][0]["env"];
        assert_eq!(
            *env,
            json!([{ "name": "A", "value": "(left out)" }, { "name": "B", "valueFrom": {} }])
        );
    }
}
