//! A namespace with a quota and other disruption budgets: the KvsCluster reports what blocks it in
//! Kubernetes' words, and continues once that is solved.

use std::time::Duration;

use k8s_openapi::api::core::v1::ResourceQuota;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::DeleteParams;
use serde_json::{Value, json};

use super::Outcome;
use super::injected::removed;
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Agent, Cluster, Testbed};

const WITHIN: Duration = Duration::from_mins(2);

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let agent = Agent::start(testbed, namespace).await?;
    let cluster = Cluster::new(testbed, namespace, "db");
    // The agent counts, too.
    quota(&cluster, &json!({ "pods": "3" })).await?;
    cluster.make(json!({})).await?;
    let (_, short) = cluster
        .wait_for_condition("Progressing", "True", "exceeded quota: company", WITHIN)
        .await?;
    quota(&cluster, &json!({ "pods": "4" })).await?;
    let made = cluster.wait_until_settled(3, WITHIN).await?;

    // From now on, pods without resource requests are rejected.
    quota(&cluster, &json!({ "pods": "4", "requests.memory": "1Gi" })).await?;
    agent.load("db", 100, 100).await?;
    cluster.change_spec(json!({ "config": { "revisions": 5 } })).await?;
    let (_, silent) = cluster
        .wait_for_condition("Progressing", "True", "must specify requests.memory", WITHIN)
        .await?;
    cluster.change_spec(json!({ "resources": { "requests": { "memory": "64Mi" } } })).await?;
    let mended = cluster.wait_until_settled(3, WITHIN).await?;

    budget(&cluster).await?;
    let pods = cluster.uids().await?;
    cluster.change_spec(json!({ "config": { "revisions": 6 } })).await?;
    let (_, reported) = cluster.wait_for_condition("Degraded", "True", "company", WITHIN).await?;
    expect(cluster.uids().await? == pods, || {
        "pods were restarted despite a disruption budget".into()
    })?;
    cluster.of::<PodDisruptionBudget>().delete("company", &DeleteParams::default()).await?;
    let changed = cluster.wait_until_settled(3, WITHIN).await?;
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    removed(&cluster).await?;
    cluster.of::<ResourceQuota>().delete("company", &DeleteParams::default()).await?;
    Ok(format!(
        "exceeded quota reported after {short:.0?}, settled {made:.0?} after it was raised; missing requests reported \
         after {silent:.0?}, settled {mended:.0?} after they were set; a second disruption budget reported after \
         {reported:.0?}, changed {changed:.0?} after it was deleted; {} writes and {} reads, none failed; {} keys on every node",
        report.written, report.read, found.keys,
    ))
}

pub(super) async fn quota(cluster: &Cluster, hard: &Value) -> Result<(), Failure> {
    let quota = json!({
        "apiVersion": "v1", "kind": "ResourceQuota", "metadata": { "name": "company" }, "spec": { "hard": hard },
    });
    Ok(kubernetes::apply_object(&cluster.testbed.client, &cluster.namespace, &quota).await?)
}

/// A disruption budget that selects all pods of the namespace.
async fn budget(cluster: &Cluster) -> Result<(), Failure> {
    let budget = json!({
        "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": { "name": "company" },
        "spec": { "maxUnavailable": 1, "selector": {} },
    });
    Ok(kubernetes::apply_object(&cluster.testbed.client, &cluster.namespace, &budget).await?)
}
