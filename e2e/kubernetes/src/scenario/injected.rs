//! Changes by admission policies: a service mesh adds containers to pods, and a company rewrites images to
//! its own registry.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Event, Pod};
use kube::api::{Api, ListParams, PostParams};
use serde_json::json;
use tokio::time::sleep;

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::requirement::Requirement;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

const MESH: &str = include_str!("../../fixtures/policies/mesh.yaml");
const REGISTRY: &str = include_str!("../../fixtures/policies/registry.yaml");
const WITHIN: Duration = Duration::from_mins(3);
/// Time in which nothing may restart.
const STILL: Duration = Duration::from_secs(10);

pub(super) async fn mesh(testbed: &Testbed, namespace: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "db").over_plain_http();
    let agent = Agent::start(testbed, namespace).await?;
    enforce(testbed, namespace, MESH).await?;
    // A mesh encrypts the traffic itself.
    cluster.make(json!({ "tls": { "mode": "Off", "allowPlainHttp": true } })).await?;
    let made = cluster.wait_until_settled(3, WITHIN).await?;
    commands_reach_the_node(&cluster).await?;
    agent.load_at(cluster.url(), 100, 100).await?;
    cluster.change_spec(json!({ "config": { "revisions": 5 } })).await?;
    let changed = cluster.wait_until_settled(3, WITHIN).await?;
    cluster.change_spec(json!({ "replicas": 2 })).await?;
    cluster.wait_until_settled(2, WITHIN).await?;
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    without_warning(&cluster).await?;
    removed(&cluster).await?;
    Ok(format!(
        "three additional containers in each pod: created in {made:.0?}, changed in {changed:.0?}, 3→2, deleted, without a \
         warning; {} writes and {} reads, none failed; {} keys on every node",
        report.written, report.read, found.keys,
    ))
}

/// The proxy is the first container of each pod.
async fn commands_reach_the_node(cluster: &Cluster) -> Result<(), Failure> {
    let Cluster { testbed, namespace, .. } = cluster;
    let log = testbed.kubectl(&["-n", namespace, "logs", "db-0", "-c", "kvs"]).await?;
    let line = log.lines().last().ok_or_else(|| Failure::new("the node has logged nothing"))?;
    let logs = cluster.plugin(&["logs", "db"]).await?;
    expect(logs.contains(line), || format!("`kubectl kvs logs` prints {logs}"))?;
    let file = testbed.folder("mesh")?.join("db.tar");
    cluster.plugin(&["gather", "db", "-o", &file.to_string_lossy()]).await?;
    let is_gathered = String::from_utf8_lossy(&std::fs::read(file)?).contains(line);
    expect(is_gathered, || "`kubectl kvs gather` leaves out the node's log".into())?;
    testbed.kubectl(&["-n", namespace, "exec", "db-0", "--", "kvs", "--version"]).await.map(drop)
}

pub(super) async fn registry(testbed: &Testbed, namespace: &str) -> Outcome {
    enforce(testbed, namespace, REGISTRY).await?;
    let cluster = Cluster::new(testbed, namespace, "db");
    cluster.make(json!({ "inheritedMetadata": { "labels": { "team": "data" } } })).await?;
    let made = cluster.wait_until_settled(3, WITHIN).await?;
    let pods = cluster.uids().await?;
    sleep(STILL).await;
    cluster.wait_until_settled(3, Duration::ZERO).await?;
    expect(cluster.uids().await? == pods, || "pods were restarted".into())?;
    cluster.change_spec(json!({ "config": { "revisions": 5 } })).await?;
    let changed = cluster.wait_until_settled(3, WITHIN).await?;
    let images = cluster
        .pods()
        .await?
        .into_iter()
        .filter_map(|pod| pod.spec)
        .map(|spec| spec.containers[0].image.clone());
    let images: Vec<_> = images.flatten().collect();
    expect(images.iter().all(|image| *image == testbed.next_image()), || {
        format!("pods have {images:?}")
    })?;
    without_warning(&cluster).await?;
    Ok(format!(
        "images and resource amounts rewritten in pods and in the template of their StatefulSet, and a label on all objects: \
         created in {made:.0?}, no pod restarted, changed in {changed:.0?}, without a warning"
    ))
}

/// Adds a service mesh's containers to pods of a namespace, if policies are supported; returns whether they
/// are.
pub(super) async fn join_mesh(testbed: &Testbed, namespace: &str) -> Result<bool, Failure> {
    let can = Requirement::AdmissionPolicies.missing(testbed).await.is_none();
    if can {
        enforce(testbed, namespace, MESH).await?;
    }
    Ok(can)
}

/// Applies policies to a namespace.
async fn enforce(testbed: &Testbed, namespace: &str, policies: &str) -> Result<(), Failure> {
    let images = [
        ("NODE-IMAGE", testbed.image("kvs")),
        ("AGENT-IMAGE", testbed.image("kvs-e2e")),
        ("NEXT-IMAGE", testbed.next_image()),
    ];
    let named = policies.replace("SPACE", namespace);
    let named = images.iter().fold(named, |text, (name, image)| text.replace(name, image));
    kubernetes::apply(&testbed.client, "", &named).await?;
    let pods: Api<Pod> = Api::namespaced(testbed.client.clone(), namespace);
    let sample: Pod = serde_json::from_value(json!({
        "metadata": { "name": "sample", "labels": { "app.kubernetes.io/name": "sample", "team": "data" } },
        "spec": {
            "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
            "containers": [{ "name": "sample", "image": "sample", "securityContext": {
                "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] },
            } }],
        },
    }))?;
    let dry = PostParams { dry_run: true, ..PostParams::default() };
    until("the policies are in force", Duration::from_secs(30), async || {
        let made = pods.create(&dry, &sample).await?.spec.unwrap_or_default();
        Ok((made.containers[0].image.as_deref() != Some("sample")).then_some(()))
    })
    .await?;
    Ok(())
}

/// Fails if there are warning events for a cluster.
pub(super) async fn without_warning(cluster: &Cluster) -> Result<(), Failure> {
    let warnings =
        format!("involvedObject.kind=KvsCluster,involvedObject.name={},type=Warning", cluster.name);
    let found = cluster.of::<Event>().list(&ListParams::default().fields(&warnings)).await?.items;
    expect(found.is_empty(), || {
        let messages = found.into_iter().filter_map(|event| event.message);
        format!("there are warnings: {}", messages.collect::<Vec<_>>().join("; "))
    })
}

/// Deletes a cluster and waits until its pods are gone.
pub(super) async fn removed(cluster: &Cluster) -> Result<(), Failure> {
    cluster.delete().await?;
    until("its pods are gone", WITHIN, async || {
        let left = cluster.pods().await?;
        let names = || left.iter().map(kube::ResourceExt::name_any).collect::<Vec<_>>().join(", ");
        expect(left.is_empty(), || format!("there still are {}", names()))?;
        Ok(Some(()))
    })
    .await?;
    Ok(())
}
