//! After a scale-down, the only member is down or its disk is lost, while the disks of nodes that left still have the
//! old data.

use std::path::Path;
use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Event, PersistentVolumeClaim, Pod, Secret};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kvs_operator_core::crd::MemberState;
use serde_json::json;

use super::{Outcome, config_map, drain};
use crate::failure::{Failure, expect};
use crate::manual::{Terminal, blocks};
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;
use crate::{kubernetes, machine};

const WITHIN: Duration = Duration::from_mins(3);
/// Time in which nodes that have left must not begin to serve.
const ALONE: Duration = Duration::from_secs(40);
/// The `KvsConfigMap` and its Secret.
const COPY: &str = "copy";

/// Scales up while the only member is down.
pub(super) async fn scale_up_without_member(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) = Cluster::start_with_agent(testbed, namespace, WITHIN).await?;
    for key in ["changed", "deleted"] {
        cluster.kvs(&["put", key, "1"]).await?;
    }
    cluster.change_spec(json!({ "replicas": 1 })).await?;
    cluster.wait_until_settled(1, WITHIN).await?;
    cluster.kvs(&["put", "changed", "2"]).await?;
    cluster.kvs(&["delete", "deleted"]).await?;

    let pod = cluster.of::<Pod>().get("db-0").await?;
    let machine = drain::machine_of(&pod).unwrap_or_default();
    drain::cordon(testbed, &machine).await?;
    let without = scale_up_without(&cluster, &agent, &pod).await;
    drain::uncordon(testbed, &machine).await?;
    without?;
    let took = cluster.wait_until_settled(3, WITHIN).await?;
    cluster.wait_for_condition("Degraded", "False", "", WITHIN).await?;
    all_nodes_have(&cluster, &agent, "changed", "2").await?;
    for node in cluster.addresses().await? {
        let read = agent.ask("GET", &format!("{node}/kv/deleted"), None, None).await?;
        expect(read.status == 404, || format!("the deleted key is on {node}: {read:?}"))?;
    }
    Ok(format!(
        "no pod was created while the member was down; pods that were started by hand refused reads and writes; \
         settled {took:.0?} after the member's return, with its change and its delete on every node"
    ))
}

/// Checks that the nodes that have left do not serve, even if their pods are started without the operator.
async fn scale_up_without(cluster: &Cluster, agent: &Agent, member: &Pod) -> Result<(), Failure> {
    cluster.delete_pod(member).await?;
    drain::waits(cluster, member).await?;
    cluster.change_spec(json!({ "replicas": 3 })).await?;
    cluster
        .wait_for_condition("Progressing", "True", "create pod 1: node 1 has left", WITHIN)
        .await?;
    let three = Patch::Merge(json!({ "spec": { "replicas": 3 } }));
    cluster.of::<StatefulSet>().patch("db", &PatchParams::default(), &three).await?;
    cluster.wait_for_condition("Progressing", "True", "make node 1 join again", WITHIN).await?;
    // This outlasts the time after which a node serves although it reaches no other one.
    tokio::time::sleep(ALONE).await;
    for node in cluster.addresses().await? {
        for (method, body) in [("GET", None), ("PUT", Some("3"))] {
            let answer = agent.ask(method, &format!("{node}/kv/changed"), body, None).await?;
            expect(answer.status == 503, || format!("{method} on {node}: {answer:?}"))?;
        }
    }
    let serves = cluster.pods().await?.iter().any(kubernetes::is_ready);
    expect(!serves, || "a node that has left is ready".into())
}

/// Loses the only disk.
pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) = Cluster::start_with_agent(testbed, namespace, WITHIN).await?;
    for key in ["app/one", "app/two"] {
        cluster.kvs(&["put", key, "1"]).await?;
    }
    config_map::make(&cluster, COPY, json!({ "prefix": "app", "kind": "Secret" })).await?;
    secret_is_whole(&cluster, "InSync").await?;
    cluster.change_spec(json!({ "replicas": 1 })).await?;
    cluster.wait_until_settled(1, WITHIN).await?;

    let reported = lose_the_disk(&cluster).await?;
    secret_is_whole(&cluster, "ClusterUnreachable").await?;
    Terminal::open(&cluster).await?.run(&blocks::START_EMPTY.read()?).await?;
    cluster.wait_until_settled(1, WITHIN).await?;
    secret_is_whole(&cluster, "NoKeys").await?;
    import(&cluster, r#"{"key":"app/one","data":2}"#).await?;
    secret_is_whole(&cluster, "StoreReplaced").await?;

    cluster.change_spec(json!({ "replicas": 3 })).await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    cluster.wait_for_condition("StoreKept", "True", "db-1, db-2", WITHIN).await?;
    has_warning(&cluster, "StoreKept").await?;
    cluster.kvs_in("db-1", &["cluster", "merge"]).await?;
    for (key, value) in [("app/one", "2"), ("app/two", "1")] {
        all_nodes_have(&cluster, &agent, key, value).await?;
    }
    secret_is_whole(&cluster, "InSync").await?;
    for pod in ["db-1", "db-2"] {
        cluster.kvs_in(pod, &["cluster", "merge"]).await?;
        cluster.kvs_in(pod, &["cluster", "kept", "--delete", "--yes"]).await?;
    }
    cluster.wait_for_condition("Degraded", "False", "", WITHIN).await?;
    Ok(format!(
        "reported after {reported:.0?}; started empty on request; a key imported in a pod; the retired disks joined \
         with kept stores, which were merged without replacing the newer value; the Secret kept both values throughout"
    ))
}

/// Deletes the claim and the pod of the only member; returns the time until that is reported.
async fn lose_the_disk(cluster: &Cluster) -> Result<Duration, Failure> {
    cluster.of::<PersistentVolumeClaim>().delete("data-db-0", &DeleteParams::default()).await?;
    cluster.delete_pod(&cluster.of::<Pod>().get("db-0").await?).await?;
    let (_, took) = cluster.wait_for_condition("Degraded", "True", "DataLost", WITHIN).await?;
    has_warning(cluster, "DataLost").await?;
    until("the empty node answers", WITHIN, async || {
        let members = cluster.get().await?.status.unwrap_or_default().members;
        let answers = members.iter().any(|one| one.state == MemberState::Behind);
        Ok(answers.then_some(()))
    })
    .await?;
    let serves = cluster.pods().await?.iter().any(kubernetes::is_ready);
    expect(!serves, || "an empty node serves".into())?;
    cluster.wait_for_condition("Available", "False", "pod 0: it waits for", WITHIN).await?;
    cluster.change_spec(json!({ "mode": "Paused" })).await?;
    cluster.wait_for_condition("Paused", "True", "", WITHIN).await?;
    cluster.wait_for_condition("Degraded", "True", "DataLost", Duration::ZERO).await?;
    cluster.change_spec(json!({ "mode": "Running" })).await?;
    cluster.wait_for_condition("Paused", "False", "", WITHIN).await?;
    Ok(took)
}

/// Waits for a warning event of the cluster.
pub(super) async fn has_warning(cluster: &Cluster, reason: &str) -> Result<(), Failure> {
    let fields = format!("involvedObject.name={},type=Warning,reason={reason}", cluster.name);
    until(&format!("there is a warning {reason}"), WITHIN, async || {
        let found = cluster.of::<Event>().list(&ListParams::default().fields(&fields)).await?;
        Ok((!found.items.is_empty()).then_some(()))
    })
    .await
    .map(drop)
}

/// Checks that the Secret has both values once its `KvsConfigMap` reports this reason.
async fn secret_is_whole(cluster: &Cluster, reason: &str) -> Result<(), Failure> {
    config_map::reports(cluster, COPY, reason, "").await?;
    let data = cluster.of::<Secret>().get(COPY).await?.data.unwrap_or_default();
    expect(data.keys().eq(["one", "two"]), || format!("with {reason}, it has {:?}", data.keys()))
}

/// Imports a line in a pod, which has neither a shell nor `/tmp`.
async fn import(cluster: &Cluster, line: &str) -> Result<(), Failure> {
    let script = r#"echo "$1" | kubectl -n "$2" exec -i db-0 -- kvs import --local /etc/kvs/config/config.yaml"#;
    machine::run(Path::new("sh"), &["-c", script, "sh", line, &cluster.namespace]).await.map(drop)
}

async fn all_nodes_have(
    cluster: &Cluster,
    agent: &Agent,
    key: &str,
    value: &str,
) -> Result<(), Failure> {
    until(&format!("{key} is {value} on every node"), WITHIN, async || {
        for node in cluster.addresses().await? {
            let read = agent.ask("GET", &format!("{node}/kv/{key}?raw"), None, None).await?;
            expect(read.body == value, || format!("{node}: {read:?}"))?;
        }
        Ok(Some(()))
    })
    .await
    .map(drop)
}
