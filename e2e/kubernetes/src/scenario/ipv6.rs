//! A second Kubernetes cluster on this machine, with IPv6 only and its own cluster domain.

use std::time::Duration;

use serde_json::json;

use super::Outcome;
use crate::failure::expect;
use crate::testbed::{Agent, Cluster, Testbed};

const WITHIN: Duration = Duration::from_mins(2);

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    testbed.with_second("FAMILY=6", namespace, async |second| on(second, namespace).await).await
}

async fn on(testbed: &Testbed, namespace: &str) -> Outcome {
    let (leader, _) = testbed.leader(WITHIN).await?;
    let (cluster, agent) =
        (Cluster::new(testbed, namespace, "db"), Agent::start(testbed, namespace).await?);
    cluster.make(json!({})).await?;
    let made = cluster.wait_until_settled(3, WITHIN).await?;
    let addresses = cluster.addresses().await?;
    expect(addresses.iter().all(|at| at.contains('[')), || format!("nodes are at {addresses:?}"))?;
    agent.load("db", 100, 100).await?;
    cluster.change_spec(json!({ "replicas": 2 })).await?;
    let fewer = cluster.wait_until_settled(2, WITHIN).await?;
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    cluster.wait_for_condition("Degraded", "False", "", WITHIN).await?;
    let (now, _) = testbed.leader(WITHIN).await?;
    expect(now == leader, || format!("the leader changed from {leader} to {now}"))?;
    Ok(format!(
        "one machine, pods and services with IPv6 only, domain k8s.internal: 3 nodes in {made:.0?}, 2 in {fewer:.0?}; {} \
         writes and {} reads, none failed; {} keys on every node",
        report.written, report.read, found.keys,
    ))
}
