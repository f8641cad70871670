//! A hub with two kinds of edges: the chart `kvs-edge` on every machine, and a `KvsCluster` that pushes.

pub(super) mod changes;
pub(super) mod chart;
pub(super) mod updates;

use std::time::Duration;

use kvs_operator_core::names::HOME;
use serde_json::json;

use self::chart::{EDGES, edge_pods, expect_value};
use super::Outcome;
use crate::failure::{Failure, expect};
use crate::kubernetes::Scheme;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

const WITHIN: Duration = Duration::from_mins(3);
/// A pulled key, through the Service of the chart.
const LOCAL: &str = "http://config:8080/kv/catalog/tea?raw";
/// The same key at the `KvsCluster` that is an edge.
const AT_SHOP: &str = "https://shop:8080/kv/catalog/tea?raw";
const PULL: &str = "--pull catalog --hub https://hub:8080";

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let agent = Agent::start(testbed, namespace).await?;
    let hub = chart::start_hub(testbed, namespace).await?;
    hub.kvs(&["put", "catalog/tea", "1"]).await?;
    let machines = install_chart(&hub).await?;
    let shop = start_shop(&hub).await?;
    read_everywhere(&hub, &agent, machines, "1").await?;
    let status = agent.ask("PUT", "http://config:8080/kv/own", Some("1"), None).await?.status;
    expect(status == 401, || format!("a write without a token got {status}"))?;

    hub.change_spec(json!({ "mode": "Hibernated" })).await?;
    hub.wait_until_settled(0, WITHIN).await?;
    expect_value(&agent, LOCAL, "1").await?;
    shop.kvs(&["put", "sales/tea", "7"]).await?;
    testbed.kubectl(&["-n", namespace, "delete", "pods", "-l", EDGES]).await?;
    let restarted = read_everywhere(&hub, &agent, machines, "1").await?;

    hub.change_spec(json!({ "mode": "Running" })).await?;
    hub.wait_until_settled(1, WITHIN).await?;
    hub.kvs(&["put", "catalog/tea", "2"]).await?;
    let changed = read_everywhere(&hub, &agent, machines, "2").await?;
    until("the hub has the shop's write, and a report of each machine", WITHIN, async || {
        let list = hub.kvs(&["edge", "list"]).await?;
        let mut names = edge_pods(&hub).await?.into_iter().filter_map(|pod| pod.spec?.node_name);
        expect(names.all(|name| list.contains(&name)), || format!("it lists {list}"))?;
        Ok((hub.kvs(&["get", "sales/tea"]).await?.trim() == "7").then_some(()))
    })
    .await?;
    become_copy(&shop).await?;
    until("the copy serves", WITHIN, async || expect_value(&agent, AT_SHOP, "2").await.map(Some))
        .await?;
    Ok(format!(
        "{machines} edges served without the hub, {restarted:.0?} after their pods were deleted; a change reached all \
         {changed:.0?} after the hub's return; a KvsCluster pushed its write from the outage"
    ))
}

/// Returns the number of edges.
async fn install_chart(hub: &Cluster) -> Result<usize, Failure> {
    let Cluster { testbed, namespace, .. } = hub;
    chart::invite(hub, PULL).await?;
    chart::install(hub, &["--set", "monitoring.serviceMonitor=true"]).await?;
    testbed
        .kubectl(&["-n", namespace, "exec", "daemonset/config", "--", "kvs", "edge", "status"])
        .await?;
    let log = testbed.kubectl(&["-n", namespace, "logs", "daemonset/config"]).await?;
    expect(!log.contains("eyJ"), || "the log of an edge contains a token".into())?;
    Ok(edge_pods(hub).await?.len())
}

/// Makes a running cluster an edge, before its Secret exists.
async fn start_shop(hub: &Cluster) -> Result<Cluster, Failure> {
    let shop = Cluster::new(&hub.testbed, &hub.namespace, "shop");
    shop.make(json!({ "replicas": 2 })).await?;
    shop.wait_until_settled(2, WITHIN).await?;
    let pods = shop.uids().await?;
    shop.change_spec(json!({ "hub": { "secretName": "shop-hub" } })).await?;
    shop.wait_for_condition("Degraded", "True", "there is no Secret shop-hub", WITHIN).await?;
    expect(shop.uids().await? == pods, || "a pod was restarted without an invitation".into())?;
    chart::store_invitation(hub, "shop-hub", &format!("shop --push sales {PULL}")).await?;
    shop.wait_for_condition("Degraded", "False", "", WITHIN).await?;
    shop.wait_until_settled(2, WITHIN).await?;
    Ok(shop)
}

/// Marks a disk as one from another namespace.
async fn become_copy(shop: &Cluster) -> Result<(), Failure> {
    let home = format!("{HOME}=elsewhere");
    shop.testbed
        .kubectl(&["-n", &shop.namespace, "annotate", "--overwrite", "pvc", "data-shop-0", &home])
        .await?;
    shop.wait_for_condition("Degraded", "True", "EdgeCopied", WITHIN).await?;
    shop.wait_until_settled(2, WITHIN).await?;
    let pods = serde_json::to_string(&shop.pods().await?)?;
    expect(!pods.contains("shop-hub"), || "a copy still mounts the invitation".into())
}

/// Waits until both Services and the edge of each machine return this value.
async fn read_everywhere(
    hub: &Cluster,
    agent: &Agent,
    machines: usize,
    value: &str,
) -> Result<Duration, Failure> {
    let ((), took) = until(&format!("all edges return {value}"), WITHIN, async || {
        let edges = Scheme::PlainHttp.addresses(&edge_pods(hub).await?);
        for edge in &edges {
            expect_value(agent, &format!("{edge}/kv/catalog/tea?raw"), value).await?;
        }
        expect_value(agent, LOCAL, value).await?;
        expect_value(agent, AT_SHOP, value).await?;
        Ok((edges.len() == machines).then_some(()))
    })
    .await?;
    Ok(took)
}
