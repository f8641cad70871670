//! All kinds of writes on one of three nodes arrive on the others.

use std::collections::BTreeMap;

use kvs_client::{
    Absence, BatchItem, Field, ListOptions, MetadataPatch, ModeSetting, PageOptions, PutOptions,
    Value,
};
use rand::RngExt as _;

use crate::support::{Process, Seed, Site, all_connected, all_converged, json, wait};

/// The default limit of the size of a value.
const MAX_VALUE: usize = 1 << 20;

async fn three(site: &Site) -> [Process; 3] {
    let nodes = site.cluster("").map(|home| home.start());
    all_connected(&nodes.each_ref()).await;
    nodes
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_form_one_cluster_in_any_order_of_start() {
    let orders = [[0, 1, 2], [2, 1, 0], [1, 0, 2]];
    for (order, late) in orders.into_iter().zip([false, false, true]) {
        let site = Site::new();
        let homes = if late { site.pair_and_newcomer("") } else { site.cluster("") };
        let mut nodes: BTreeMap<usize, Process> = BTreeMap::new();
        for (index, number) in order.into_iter().enumerate() {
            if late && index == 2 {
                let early: Vec<&Process> = nodes.values().collect();
                all_connected(&early).await;
                early[0].put("early", "1").await;
            }
            nodes.insert(number, homes[number].start());
        }
        let nodes: Vec<&Process> = nodes.values().collect();
        all_connected(&nodes).await;
        if late {
            for node in &nodes {
                node.wait_for_value("early", "1").await;
            }
        }
        all_converged(&nodes).await;
        let mut clusters = Vec::new();
        for node in &nodes {
            clusters.push(node.status().await.unwrap().cluster);
        }
        clusters.dedup();
        assert_eq!(clusters.len(), 1, "one cluster");
        nodes[0].wait_for_members(3).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_and_deletes_are_replicated_from_every_node() {
    let site = Site::new();
    let nodes = three(&site).await;
    for (index, node) in nodes.iter().enumerate() {
        let key = format!("from/{index}");
        node.put(&key, r#"{"is": "new"}"#).await;
        for other in &nodes {
            other.wait_for_value(&key, r#"{"is": "new"}"#).await;
        }
        nodes[(index + 1) % 3].put(&key, "2").await;
        for other in &nodes {
            other.wait_for_value(&key, "2").await;
        }
        nodes[(index + 2) % 3].delete(&key).await;
        for other in &nodes {
            other.wait_for_absence(&key).await;
        }
    }
    all_converged(&nodes.each_ref()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ttls_metadata_revisions_and_batches_are_replicated() {
    let site = Site::new();
    let nodes = three(&site).await;
    let [first, second, third] = nodes.each_ref().map(Process::client);

    let with_ttl = |ttl: &str| PutOptions { ttl: Some(ttl.into()), ..PutOptions::default() };
    first.put_with("long", json("1"), &with_ttl("1h")).await.unwrap();
    nodes[1].wait_for_value("long", "1").await;
    let expires = second.metadata("long").await.unwrap().expires;
    assert_eq!(expires, first.metadata("long").await.unwrap().expires);
    assert!(expires.is_some());
    // It may expire before it arrives: then each node still reports that it existed.
    first.put_with("short", json("1"), &with_ttl("1s")).await.unwrap();
    for node in &nodes {
        let expired = async || {
            let absence = node.client().get("short").await.err()?.absence()?;
            (absence == Absence::Expired).then_some(())
        };
        wait::until(&format!("{} reports an expired key", node.address()), expired).await;
    }

    let patch = MetadataPatch {
        mode: Some(ModeSetting::Text("cdwr--------".into())),
        ttl: Field::Set("1h".into()),
        ..MetadataPatch::default()
    };
    second.patch_metadata("governed", &patch).await.unwrap();
    let governed = async || {
        let found = third.metadata("governed/by").await.ok()?;
        (found.governed_by.as_deref() == Some("governed")).then_some(found)
    };
    let found = wait::until("metadata is replicated", governed).await;
    assert_eq!((found.mode.text.as_str(), found.ttl.as_deref()), ("cdwr--------", Some("1h")));

    let items = vec![
        BatchItem::put("batch/a", json("1")),
        BatchItem::put("batch/b", json("2")),
        BatchItem::delete("governed/none"),
    ];
    third.batch(items).await.unwrap();
    nodes[0].wait_for_value("batch/b", "2").await;
    let listed = async || {
        let listed = first.ls("batch", &ListOptions::default()).await.ok()?;
        (listed.items.len() == 2).then_some(())
    };
    wait::until("the batch is listed", listed).await;

    // Each version comes in the stream of another node, so a later one could overtake it.
    for (writer, text) in nodes.iter().zip(["1", "2", "3"]) {
        writer.put("often", text).await;
        for node in &nodes {
            node.wait_for_value("often", text).await;
        }
    }
    for node in &nodes {
        let history = node.client().history("often", &PageOptions::default()).await.unwrap();
        assert_eq!(history.items.len(), 3);
        let mut origins: Vec<_> = history.items.iter().map(|revision| revision.origin).collect();
        origins.sort_unstable();
        origins.dedup();
        assert_eq!(origins.len(), 3, "each version has the node that accepted it");
    }
    all_converged(&nodes.each_ref()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn values_of_any_bytes_and_size_are_replicated() {
    let site = Site::new();
    let nodes = three(&site).await;
    // The first does not compress, the second does.
    let noise: Vec<u8> = Seed::choose().part(0).random_iter().take(MAX_VALUE).collect();
    let values = [noise, vec![0; MAX_VALUE], (0..=255).collect(), Vec::new()];
    for (index, value) in values.iter().enumerate() {
        let from = nodes[index % 3].client();
        let key = format!("bytes/{index}");
        let sent = Value::bytes("application/x-noise", value.clone());
        from.put(&key, sent).await.unwrap();
    }
    let text = format!("\"{}\"", "x".repeat(MAX_VALUE - 2));
    nodes[0].put("text", &text).await;
    for node in &nodes {
        node.wait_for_value("text", &text).await;
        for (index, value) in values.iter().enumerate() {
            let key = format!("bytes/{index}");
            let there = async || node.get(&key).await.map(|_| ());
            wait::until(&format!("{key} is on {}", node.address()), there).await;
            let raw = node.client().get_raw(&key).await.unwrap();
            assert_eq!(raw.content_type, "application/x-noise");
            assert!(raw.data == *value, "{key} differs");
        }
    }
    all_converged(&nodes.each_ref()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_and_killed_nodes_are_detected() {
    let site = Site::new();
    let [first, second, third] = three(&site).await;
    second.stop().await;
    let alive = |count: usize| {
        let first = &first;
        async move || {
            let members = first.client().members().await.ok()?.members;
            (members.iter().filter(|member| member.state == "alive").count() == count).then_some(())
        }
    };
    wait::until("the stopped node is down", alive(2)).await;
    third.kill();
    wait::until("the killed node is down", alive(1)).await;
    first.put("after", "1").await;
}
