//! The commands of docs/operate/edges-kubernetes.md.

use serde_json::json;

use super::WITHIN;
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::manual::{Terminal, blocks};
use crate::scenario::Outcome;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

/// The page's namespace of the readers. The `KvsCluster` that becomes an edge is there too, and has the same name.
const SHOP: &str = "shop";
/// The namespace that the page creates for the chart.
const CHART: &str = "kvs-edge";

pub(in crate::scenario) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (hub, shop) = (Cluster::new(testbed, namespace, "db"), Cluster::new(testbed, SHOP, SHOP));
    testbed.kubectl(&["delete", "namespace", CHART, "--ignore-not-found"]).await?;
    kubernetes::create_namespace(&testbed.client, SHOP).await?;
    let done = Box::pin(both_kinds(&hub, &shop)).await;
    for namespace in [SHOP, CHART] {
        if done.is_err() {
            testbed.save_evidence(namespace).await;
        }
        kubernetes::delete_namespace(&testbed.client, namespace).await;
    }
    done
}

async fn both_kinds(hub: &Cluster, shop: &Cluster) -> Outcome {
    shop.make(json!({ "replicas": 1 })).await?;
    start_hub(hub).await?;
    shop.wait_until_settled(1, WITHIN).await?;
    let reader = Agent::start(&shop.testbed, SHOP).await?;
    on_every_machine(hub, &reader).await?;
    cluster_as_edge(hub, shop, &reader).await?;
    let list = blocks::CLUSTER_AS_EDGE.quoted("kubectl exec db-0 -- kvs edge list")?;
    let terminal = Terminal::open(hub).await?;
    until("the hub lists both kinds of edges", WITHIN, async || {
        let list = terminal.run(&list).await?;
        expect(list.contains("shop-17") && list.contains("kvs-edge:config"), || list).map(Some)
    })
    .await?;
    Ok("a pod read from the chart's edge without a token, and could not write; a KvsCluster pulled and pushed"
        .to_owned())
}

async fn start_hub(hub: &Cluster) -> Result<(), Failure> {
    let accounts = json!({ "audience": "kvs", "issuer": hub.testbed.issuer().await? });
    let config = json!({ "auth_enabled": true, "kubernetes": accounts });
    hub.make(json!({ "replicas": 1, "config": config })).await?;
    hub.wait_until_settled(1, WITHIN).await.map(drop)
}

async fn on_every_machine(hub: &Cluster, reader: &Agent) -> Result<(), Failure> {
    hub.kvs(&["put", "config/theme", "1"]).await?;
    let terminal = Terminal::open(hub).await?;
    // The folder is new in each run, and `e2e/cluster` deletes it when it stops.
    let folder = format!("/var/lib/kubelet/kvs-edge-{:x}", rand::random::<u64>());
    let values = format!("image={},hostPath={folder}", hub.testbed.image("kvs"));
    terminal.shell(&format!(r#"helm() {{ command helm "$@" --set {values}; }}"#)).await?;
    let commands = blocks::EDGE_ON_EVERY_MACHINE.read()?;
    terminal
        .run(&commands.replace("db.default.svc", &format!("db.{}.svc", hub.namespace))?)
        .await?;
    let key = "http://config.kvs-edge.svc:8080/kv/config/theme";
    wait_for_one(reader, key).await?;
    let written = reader.ask("PUT", key, Some("2"), None).await?;
    expect((400..500).contains(&written.status), || format!("a reader's write got {written:?}"))
}

async fn cluster_as_edge(hub: &Cluster, shop: &Cluster, reader: &Agent) -> Result<(), Failure> {
    hub.kvs(&["put", "catalog/tea", "1"]).await?;
    let terminal = Terminal::with_contexts(&[("shop", shop), ("hub", hub)]).await?;
    let commands =
        blocks::CLUSTER_AS_EDGE.read()?.replace("https://kvs.example.org", &hub.url())?;
    terminal.run(&commands).await?;
    shop.wait_until_settled(1, WITHIN).await?;
    wait_for_one(reader, &format!("{}/kv/catalog/tea", shop.url())).await?;
    shop.kvs(&["put", "shops/17/sold", "7"]).await?;
    until("the hub has the write of the edge", WITHIN, async || {
        Ok((hub.kvs(&["get", "shops/17/sold"]).await?.trim() == "7").then_some(()))
    })
    .await?;
    terminal
        .run(&blocks::CLUSTER_AS_EDGE.quoted("kubectl exec shop-0 -- kvs edge status")?)
        .await?;
    shop.wait_for_condition("Degraded", "False", "", WITHIN).await.map(drop)
}

/// Waits until the key at this URL has the value 1.
async fn wait_for_one(reader: &Agent, url: &str) -> Result<(), Failure> {
    until(&format!("{url} has the hub's value"), WITHIN, async || {
        let answer = reader.ask("GET", &format!("{url}?raw"), None, None).await?;
        expect(answer.body.trim() == "1", || format!("{answer:?}")).map(Some)
    })
    .await
    .map(drop)
}
