//! Fences a node and releases it, and changes live settings: only the fenced pod restarts. A second fenced
//! node keeps serving, even if it restarts, and an invalid setting does not prevent the release.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::LogParams;
use serde_json::json;

use super::{Outcome, rotation};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Cluster, Testbed};
use crate::wait::until;

const WITHIN: Duration = Duration::from_mins(2);
/// The node to fence.
const HELD: &str = "db-1";
/// Its log line when fenced.
const LOG_LINE: &str = "this node is fenced: it starts once its name is removed";
/// The second node in `spec.fenced`.
const NAMED: &str = "db-2";
/// The node that is not fenced.
const FREE: &str = "db-0";

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) = Cluster::start_with_agent(testbed, namespace, WITHIN).await?;
    agent.load("db", 200, 200).await?;
    let settings = reload(&cluster).await?;
    let before = uid(&cluster, FREE).await?;
    cluster.change_spec(json!({ "fenced": [1, 2] })).await?;
    let (_, held) = cluster.wait_for_condition("Degraded", "True", "Fenced", WITHIN).await?;
    until("the node is fenced", WITHIN, async || {
        Ok(log(&cluster).await?.contains(LOG_LINE).then_some(()))
    })
    .await?;
    start_anew(&cluster, NAMED).await?;
    expect(!is_ready(&cluster, HELD).await?, || "the fenced node serves".into())?;
    let wrong = json!({ "log_level": "debug", "revisions": 300 });
    cluster.change_spec(json!({ "fenced": [], "config": wrong })).await?;
    cluster.wait_for_condition("Degraded", "True", "ConfigurationRefused", WITHIN).await?;
    rotation::update_volumes(&cluster).await?;
    let ((), freed) = until("the node is released", WITHIN, async || {
        Ok(is_ready(&cluster, HELD).await?.then_some(()))
    })
    .await?;
    cluster.change_spec(json!({ "config": { "log_level": "debug", "revisions": null } })).await?;
    let back = cluster.wait_until_settled(3, WITHIN).await?;
    expect(uid(&cluster, FREE).await? == before, || "another pod was restarted".into())?;
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    Ok(format!(
        "a live setting used by all nodes after {settings:.1?}, no pod restarted; a node fenced after {held:.0?}, \
         another one in spec.fenced restarted and served, released after {freed:.0?} despite an invalid setting, \
         converged {back:.0?} after that; {} writes and {} reads, none failed; {} keys on every node",
        report.written, report.read, found.keys,
    ))
}

/// Changes a live setting; returns the time until all nodes use it. No pod may restart.
async fn reload(cluster: &Cluster) -> Result<Duration, Failure> {
    const TAKEN: &str = "reloaded the configuration";
    let (before, seen) =
        (rotation::uids(cluster).await?, rotation::count_in_logs(cluster, TAKEN).await?);
    cluster.change_spec(json!({ "config": { "log_level": "debug" } })).await?;
    let map = cluster.of::<k8s_openapi::api::core::v1::ConfigMap>();
    let ((), took) = until("the operator updates the ConfigMap", WITHIN, async || {
        let data = map.get("db-live").await?.data.unwrap_or_default();
        Ok(data.values().any(|text| text.contains("debug")).then_some(()))
    })
    .await?;
    rotation::wait_for_log(cluster, TAKEN, &seen).await?;
    expect(rotation::uids(cluster).await? == before, || "pods were restarted".into())?;
    Ok(took)
}

async fn pod(cluster: &Cluster, name: &str) -> Result<Option<Pod>, Failure> {
    Ok(cluster.of::<Pod>().get_opt(name).await?)
}

async fn uid(cluster: &Cluster, name: &str) -> Result<Option<String>, Failure> {
    Ok(pod(cluster, name).await?.and_then(|pod| pod.metadata.uid))
}

/// Deletes a pod and waits until its successor is ready.
async fn start_anew(cluster: &Cluster, name: &str) -> Result<(), Failure> {
    let Some(old) = pod(cluster, name).await? else {
        return Err(Failure::new(format!("{name} does not exist")));
    };
    cluster.delete_pod(&old).await?;
    let ((), _) = until("the pod serves although it is in spec.fenced", WITHIN, async || {
        let new = uid(cluster, name).await? != old.metadata.uid;
        Ok((new && is_ready(cluster, name).await?).then_some(()))
    })
    .await?;
    Ok(())
}

async fn log(cluster: &Cluster) -> Result<String, Failure> {
    Ok(cluster.of::<Pod>().logs(HELD, &LogParams::default()).await.unwrap_or_default())
}

async fn is_ready(cluster: &Cluster, name: &str) -> Result<bool, Failure> {
    Ok(pod(cluster, name).await?.is_some_and(|pod| kubernetes::is_ready(&pod)))
}
