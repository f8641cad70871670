//! Copies a namespace with its disks and its Secret, as backup tools restore it under another name: labels,
//! annotations and specs, but neither owners nor status.

use std::time::Duration;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;
use kube::api::{Api, DynamicObject, ListParams, Patch, PatchParams};
use serde_json::{Value, json};

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::kubernetes::{self, api};
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

const WITHIN: Duration = Duration::from_mins(2);
/// Kinds that are copied before pods exist.
const FIRST: &[(&str, &str)] = &[
    ("v1", "Secret"),
    ("v1", "ConfigMap"),
    ("v1", "ServiceAccount"),
    ("v1", "Service"),
    ("policy/v1", "PodDisruptionBudget"),
    ("networking.k8s.io/v1", "NetworkPolicy"),
];
/// Kinds that create pods; the KvsCluster comes last.
const LAST: &[(&str, &str)] =
    &[("apps/v1", "StatefulSet"), ("kvs.kalzu.dev/v1alpha1", "KvsCluster")];
/// Annotation that tells the storage driver where to create a disk.
const MACHINE: &str = "volume.kubernetes.io/selected-node";

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let there = format!("{namespace}-2");
    let done = copied(testbed, namespace, &there).await;
    kubernetes::delete_namespace(&testbed.client, &there).await;
    done
}

async fn copied(testbed: &Testbed, namespace: &str, there: &str) -> Outcome {
    let (cluster, agent) = Cluster::start_with_agent(testbed, namespace, WITHIN).await?;
    agent.load("db", 100, 100).await?;
    until(
        "something is written",
        WITHIN,
        async || Ok((agent.written().await? > 100).then_some(())),
    )
    .await?;
    // Copying files is only consistent without writes.
    agent.stop_without_failures().await?;

    copy_data(&cluster, there).await?;
    agent.load("db", 100, 100).await?;
    let copy = start_copy(&cluster, there).await?;
    let up = copy.wait_until_settled(3, WITHIN).await?;
    let other = Agent::start(testbed, there).await?;
    for (agent, cluster, key) in [(&other, &copy, "copy"), (&agent, &cluster, "original")] {
        let url = format!("{}/kv/only-in/{key}", cluster.url());
        let response = agent.ask("PUT", &url, Some("1"), None).await?;
        expect(response.status == 201, || format!("the {key} rejects writes: {}", response.body))?;
    }
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    for (agent, cluster, key) in [(&other, &copy, "original"), (&agent, &cluster, "copy")] {
        for node in cluster.addresses().await? {
            let response =
                agent.ask("GET", &format!("{node}/kv/only-in/{key}"), None, None).await?;
            expect(response.status == 404, || {
                format!("a key of the {key} is in the other cluster: {}", response.body)
            })?;
        }
    }
    Ok(format!(
        "copied with disks and Secret, and settled within {up:.0?}: neither cluster has later writes of the other one; {} \
         writes and {} reads of the original, none failed; {} keys on every node",
        report.written, report.read, found.keys,
    ))
}

/// Creates the namespace of a copy, with everything that starts no pod.
pub(super) async fn copy_data(cluster: &Cluster, to: &str) -> Result<(), Failure> {
    kubernetes::create_namespace(&cluster.testbed.client, to).await?;
    copy(&cluster.testbed, &cluster.namespace, to, FIRST).await?;
    disks(&cluster.testbed, cluster, to).await
}

pub(super) async fn start_copy(cluster: &Cluster, to: &str) -> Result<Cluster, Failure> {
    copy(&cluster.testbed, &cluster.namespace, to, LAST).await?;
    Ok(Cluster::new(&cluster.testbed, to, &cluster.name))
}

/// Copies the cluster's objects of these kinds.
async fn copy(
    testbed: &Testbed,
    from: &str,
    to: &str,
    kinds: &[(&str, &str)],
) -> Result<(), Failure> {
    for (version, kind) in kinds {
        for object in ours(testbed, from, version, kind).await? {
            let mut object = object;
            if object["kind"] == "Service" && object["spec"]["clusterIP"] != "None" {
                without(&mut object["spec"], "clusterIP");
                without(&mut object["spec"], "clusterIPs");
            }
            kubernetes::apply_object(&testbed.client, to, &object).await?;
        }
    }
    Ok(())
}

/// The cluster's objects of a kind, as a manifest.
async fn ours(
    testbed: &Testbed,
    namespace: &str,
    version: &str,
    kind: &str,
) -> Result<Vec<Value>, Failure> {
    let all =
        api(&testbed.client, namespace, version, kind).list(&ListParams::default()).await?.items;
    let is_ours = |one: &DynamicObject| one.name_any() == "db" || one.name_any().starts_with("db-");
    let written = |one: DynamicObject| {
        let mut object = one.data.clone();
        object["apiVersion"] = json!(version);
        object["kind"] = json!(kind);
        object["metadata"] = json!({ "name": one.name_any(), "labels": one.labels(), "annotations": one.annotations() });
        without(&mut object, "status");
        object
    };
    Ok(all.into_iter().filter(is_ours).map(written).collect())
}

fn without(object: &mut Value, field: &str) {
    if let Some(fields) = object.as_object_mut() {
        fields.remove(field);
    }
}

/// Copies claims and the data on their disks.
async fn disks(testbed: &Testbed, cluster: &Cluster, to: &str) -> Result<(), Failure> {
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(testbed.client.clone(), to);
    for claim in cluster.claims().await? {
        let name = claim.name_any();
        let node = claim.annotations().get(MACHINE).cloned().unwrap_or_default();
        let notes = claim.annotations().iter().filter(|(note, _)| note.starts_with("kvs."));
        let notes: serde_json::Map<_, _> =
            notes.map(|(note, text)| (note.clone(), json!(text))).collect();
        let spec = claim.spec.clone().unwrap_or_default();
        let object = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": { "name": name, "labels": claim.labels(), "annotations": notes },
            "spec": { "accessModes": spec.access_modes, "resources": spec.resources, "storageClassName": spec.storage_class_name },
        });
        kubernetes::apply_object(&testbed.client, to, &object).await?;
        let place = json!({ "metadata": { "annotations": { MACHINE: node } } });
        claims.patch(&name, &PatchParams::default(), &Patch::Merge(place)).await?;
        let (volume, _) = until("there is a disk for the copy", WITHIN, async || {
            Ok(claims.get(&name).await?.spec.and_then(|spec| spec.volume_name))
        })
        .await?;
        testbed.copy_disk(spec.volume_name.as_deref().unwrap_or_default(), &volume).await?;
    }
    Ok(())
}
