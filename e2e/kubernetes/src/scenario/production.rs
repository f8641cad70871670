//! The production example on three machines, with all commands of `kubectl kvs`.

use std::fs;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Secret, Service};
use kube::ResourceExt as _;
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, Patch, PatchParams};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Outcome;
use super::rolling::{never_two_down, replaced};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

const EXAMPLE: &str = include_str!("../../../../examples/kubernetes/production.yaml");
const NODES: usize = 5;
/// Reads and writes per second.
const LOAD: u32 = 100;
const WITHIN: Duration = Duration::from_mins(3);
/// Value of an environment variable, which may be secret.
const VARIABLE: &str = "value-that-must-not-leak";
/// Shorter lines of Secrets may occur anywhere.
const LONG: usize = 40;
/// Time until a `ServiceMonitor` is restored.
const BACK: Duration = Duration::from_secs(5);

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "orders");
    cluster
        .create_from(
            EXAMPLE,
            json!({
                // The test cluster has no class `fast`, and only two cores.
                "storage": { "storageClassName": null },
                "resources": { "requests": { "cpu": "50m", "memory": "64Mi" } },
                // For checking each node by its own name.
                "service": { "perPod": true },
                "monitoring": true,
                "env": [{ "name": "NOTE", "value": VARIABLE }],
            }),
        )
        .await?;
    let agent = Agent::start(testbed, namespace).await?;
    let made = cluster.wait_until_settled(5, WITHIN).await?;
    let (token, url) = (cluster.root_token().await?, cluster.url());
    agent.load_as(&token, &url, LOAD).await?;
    let (changed, monitored) = tokio::try_join!(canary(&cluster), monitored(&cluster))?;
    not_monitored(&cluster).await?;
    let report = agent.stop_without_failures().await?;
    let nodes: Vec<String> = (0..NODES)
        .map(|ordinal| format!("https://orders-{ordinal}.{namespace}.svc:8080"))
        .collect();
    let found = agent.find_as(&token, &nodes, Duration::from_secs(30)).await?;
    looked_at(&cluster).await?;
    let kept = gathered(&cluster).await?;
    Ok(format!(
        "{NODES} nodes with TLS in {made:.0?}; a change waited after one pod, was promoted and completed in \
         {changed:.0?}; its ServiceMonitor restored within {monitored:.0?} after an edit and a deletion, and deleted once \
         disabled; {} writes and {} reads, none failed; {} keys on every node; kubectl kvs plan, status, \
         promote, members, logs, backup, gather: {kept} lines of Secrets, none in the archive",
        report.written, report.read, found.keys,
    ))
}

/// Makes a change with a canary, which waits for `kubectl kvs promote`.
async fn canary(cluster: &Cluster) -> Result<Duration, Failure> {
    let (before, began) = (cluster.uids().await?, Instant::now());
    planned(cluster).await?;
    cluster.change_spec(json!({ "config": { "revisions": 20 } })).await?;
    let waiting = until("the change waits after one pod", WITHIN, async || {
        let output = cluster.plugin(&["status", "orders"]).await?;
        let waits = output.contains("kubectl kvs promote") && new(cluster, &before).await? > 0;
        expect(waits, || output)?;
        Ok(Some(()))
    });
    never_two_down(cluster, NODES, waiting).await?;
    let new = new(cluster, &before).await?;
    expect(new == 1, || format!("{new} pods got the change before it was promoted"))?;
    cluster.plugin(&["promote", "orders"]).await?;
    never_two_down(cluster, NODES, replaced(cluster, &before)).await?;
    Ok(began.elapsed())
}

fn monitors(cluster: &Cluster) -> Api<DynamicObject> {
    let Cluster { testbed, namespace, .. } = cluster;
    kubernetes::api(&testbed.client, namespace, "monitoring.coreos.com/v1", "ServiceMonitor")
}

/// The `ServiceMonitor` selects existing ports, and is restored after edits and deletion. Returns the longest
/// time.
async fn monitored(cluster: &Cluster) -> Result<Duration, Failure> {
    let (monitors, name) = (monitors(cluster), cluster.name.as_str());
    let (made, _) =
        until("there is a ServiceMonitor", WITHIN, async || Ok(monitors.get_opt(name).await?))
            .await?;
    let wanted = made.data["spec"].clone();
    let endpoints = json!([{
        "port": "client", "path": "/metrics", "scheme": "https",
        "tlsConfig": { "insecureSkipVerify": true },
    }]);
    expect(wanted["endpoints"] == endpoints, || format!("the ServiceMonitor: {wanted}"))?;
    let labels = wanted["selector"]["matchLabels"].as_object().into_iter().flatten();
    let labels: Vec<String> =
        labels.map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or("?"))).collect();
    let meant = ListParams::default().labels(&labels.join(","));
    let services = cluster.of::<Service>().list(&meant).await?.items;
    // With two, each node would be scraped twice.
    expect(!labels.is_empty() && services.len() == 1 && services.iter().all(has_client), || {
        format!("the ServiceMonitor selects {} Services, not one with the port", services.len())
    })?;

    let is_back = async |other: Option<String>| {
        let ((), took) = until("the ServiceMonitor is as it was", BACK, async || {
            let now = monitors.get_opt(name).await?.filter(|now| now.uid() != other);
            Ok(now.filter(|now| now.data["spec"] == wanted).map(drop))
        })
        .await?;
        Ok::<Duration, Failure>(took)
    };
    let edit = Patch::Merge(json!({ "spec": { "endpoints": [] } }));
    let edited = monitors.patch(name, &PatchParams::default(), &edit).await?;
    expect(edited.data["spec"] != wanted, || "the ServiceMonitor was not edited".into())?;
    let mended = is_back(None).await?;
    monitors.delete(name, &DeleteParams::default()).await?;
    Ok(mended.max(is_back(made.uid()).await?))
}

fn has_client(service: &Service) -> bool {
    let ports = service.spec.iter().filter_map(|spec| spec.ports.as_ref()).flatten();
    ports.into_iter().any(|port| port.name.as_deref() == Some("client"))
}

/// The `ServiceMonitor` is deleted once it is disabled.
async fn not_monitored(cluster: &Cluster) -> Result<(), Failure> {
    cluster.change_spec(json!({ "monitoring": false })).await?;
    until("the ServiceMonitor is gone", BACK, async || {
        Ok(monitors(cluster).get_opt(&cluster.name).await?.is_none().then_some(()))
    })
    .await
    .map(drop)
}

/// Number of pods that are not among these.
async fn new(cluster: &Cluster, before: &[String]) -> Result<usize, Failure> {
    Ok(cluster.uids().await?.iter().filter(|uid| !before.contains(uid)).count())
}

/// `kubectl kvs plan` shows the steps before the change is applied.
async fn planned(cluster: &Cluster) -> Result<(), Failure> {
    let live = cluster.get().await?;
    let mut asked = json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster",
        "metadata": { "name": cluster.name, "namespace": cluster.namespace },
        "spec": serde_json::to_value(&live.spec)?,
    });
    asked["spec"]["config"]["revisions"] = json!(20);
    let file = cluster.testbed.folder("plan")?.join("orders.yaml");
    fs::write(&file, serde_saphyr::to_string(&asked)?)?;
    let output = cluster.plugin(&["plan", "-f", &file.display().to_string()]).await?;
    expect(output.contains("restart"), || format!("plan: {output}"))?;
    let still = cluster.get().await?;
    expect(still.metadata.generation == live.metadata.generation, || "a plan was applied".into())
}

/// Checks the output of `members`, `logs` and `backup`.
async fn looked_at(cluster: &Cluster) -> Result<(), Failure> {
    let members = cluster.plugin(&["members", "orders"]).await?;
    // With metrics, fetched through the API server.
    let free = members.lines().filter(|line| line.contains("iB")).count();
    expect(members.lines().count() == NODES + 1 && free == NODES, || {
        format!("members: {members}")
    })?;
    let logs = cluster.plugin(&["logs", "orders", "--tail", "3"]).await?;
    for pod in cluster.pods().await? {
        let name = pod.name_any();
        let output = logs.lines().any(|line| line.starts_with(&name));
        expect(output, || format!("no log of {name}"))?;
    }
    let backup = cluster.plugin(&["backup", "orders"]).await?;
    expect(backup.contains("bytes"), || format!("backup: {backup}"))
}

/// Checks that the archive of `gather` contains nothing of any Secret; returns the number of lines searched
/// for.
async fn gathered(cluster: &Cluster) -> Result<usize, Failure> {
    let file = cluster.testbed.folder("gather")?.join("orders.tar");
    cluster.plugin(&["gather", "orders", "-o", &file.display().to_string()]).await?;
    let archive = String::from_utf8_lossy(&fs::read(&file)?).into_owned();
    expect(archive.contains("kvs-gather/orders-4.log"), || "a log is missing".into())?;
    expect(!archive.contains(VARIABLE), || "the archive has the value of a variable".into())?;
    let mut looked = 0;
    for secret in cluster.of::<Secret>().list(&ListParams::default()).await?.items {
        for line in lines(&secret)? {
            let found = archive.contains(&line);
            expect(!found, || format!("the archive has data of Secret {}", secret.name_any()))?;
            looked += 1;
        }
    }
    expect(looked > 0, || "the Secrets have no lines to search for".into())?;
    Ok(looked)
}

/// Recognizable parts of a Secret: long lines, and the encoded value.
fn lines(secret: &Secret) -> Result<Vec<String>, Failure> {
    let mut found = Vec::new();
    let coded = serde_json::to_value(&secret.data)?;
    found.extend(coded.as_object().into_iter().flatten().filter_map(|(_, value)| text(value)));
    for bytes in secret.data.iter().flatten().map(|(_, bytes)| bytes) {
        let plain = String::from_utf8_lossy(&bytes.0).into_owned();
        found.extend(plain.lines().map(str::to_owned));
    }
    found.retain(|line| line.len() >= LONG && !line.starts_with('#'));
    Ok(found)
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}
