//! A second Kubernetes cluster on this machine, with IPv6 only and its own cluster domain.

use std::path::Path;
use std::time::Duration;

use serde_json::json;

use super::Outcome;
use super::versions::client;
use crate::failure::expect;
use crate::kubernetes;
use crate::testbed::{Agent, Cluster, Testbed};

const WITHIN: Duration = Duration::from_mins(2);

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let kubeconfig = testbed.second(&["up", "1"]).await?;
    let done = on(testbed, namespace, Path::new(kubeconfig.trim())).await;
    testbed.second(&["down"]).await?;
    done
}

async fn on(testbed: &Testbed, namespace: &str, kubeconfig: &Path) -> Outcome {
    let archives = testbed.archives()?;
    testbed
        .second(&[&["load"], &archives.iter().map(String::as_str).collect::<Vec<_>>()[..]].concat())
        .await?;
    let testbed = testbed.elsewhere(client(kubeconfig).await?);
    testbed.apply_operator().await?;
    let (leader, _) = testbed.leader(WITHIN).await?;
    kubernetes::create_namespace(&testbed.client, namespace).await?;
    let (cluster, agent) =
        (Cluster::new(&testbed, namespace, "db"), Agent::start(&testbed, namespace).await?);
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
