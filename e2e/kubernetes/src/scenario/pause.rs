//! While a cluster is paused, the operator only updates its status.

use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use kube::api::DeleteParams;
use kvs_operator_core::crd::KvsClusterStatus;
use serde_json::json;

use super::{Outcome, rotation};
use crate::failure::{Failure, expect};
use crate::testbed::{Cluster, Testbed};
use crate::wait::until;

const WITHIN: Duration = Duration::from_mins(2);
/// The object to delete.
const CHILD: &str = "db-peers";

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) = Cluster::start_with_agent(testbed, namespace, WITHIN).await?;
    agent.load("db", 200, 200).await?;
    cluster.change_spec(json!({ "mode": "Paused" })).await?;
    cluster.wait_for_condition("Paused", "True", "spec.mode", WITHIN).await?;
    let (pods, services) = (rotation::uids(&cluster).await?, cluster.of::<Service>());
    services.delete(CHILD, &DeleteParams::default()).await?;
    cluster.change_spec(json!({ "replicas": 4, "config": { "revisions": 5 } })).await?;
    looked(&cluster).await?;
    testbed.stop_leader(None).await?;
    cluster.change_spec(json!({ "config": { "revisions": 6 } })).await?;
    let reported = looked(&cluster).await?;
    let same = rotation::uids(&cluster).await? == pods;
    expect(same && services.get_opt(CHILD).await?.is_none(), || {
        format!("pods are {}the same, or {CHILD} is back", if same { "" } else { "not " })
    })?;
    expect((reported.replicas, reported.ready_replicas) == (3, 3), || {
        format!("the status reports {} of {} pods", reported.ready_replicas, reported.replicas)
    })?;
    cluster.change_spec(json!({ "mode": "Running" })).await?;
    let done = cluster.wait_until_settled(4, WITHIN).await?;
    let back = services.get_opt(CHILD).await?.is_some();
    expect(back, || format!("{CHILD} is not back"))?;
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    Ok(format!(
        "paused: two operators changed nothing, and both updated the status; all changes applied \
         within {done:.0?} after the pause; {} writes and {} reads, none failed; {} keys on every node",
        report.written, report.read, found.keys,
    ))
}

/// Waits until the operator has processed the latest generation; returns the status.
async fn looked(cluster: &Cluster) -> Result<KvsClusterStatus, Failure> {
    let (status, _) =
        until("the operator has processed the latest generation", WITHIN, async || {
            let now = cluster.get().await?;
            let status = now.status.unwrap_or_default();
            Ok((status.observed_generation == now.metadata.generation).then_some(status))
        })
        .await?;
    Ok(status)
}
