//! Full disks: writes are rejected, reads continue, and a lower reserve or larger disks solve it.

use std::fmt::Write as _;
use std::time::Duration;

use rand::RngExt as _;
use rand::distr::Alphanumeric;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Outcome, expansion, rolling};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

/// Storage class whose disks have exactly the requested size.
const CLASS: &str = "small";
/// Minimum size, and the free space that a node keeps.
const BEFORE: &str = "512Mi";
const RESERVE: &str = "416MiB";
const LOWER_RESERVE: &str = "320MiB";
const AFTER: &str = "1Gi";
const WITHIN: Duration = Duration::from_mins(2);
/// Characters of values, which compress by a quarter at most.
const VALUE: usize = 512 << 10;
/// Upper limit of writes until the disks are full.
const MOST: usize = 1_000;
/// One in this many keys is checked.
const LOOKED_AT: usize = 8;
/// Insufficient Storage (RFC 4918, 11.5).
const FULL: u16 = 507;

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) =
        (Cluster::new(testbed, namespace, "db"), Agent::start(testbed, namespace).await?);
    let storage = json!({ "size": BEFORE, "storageClassName": CLASS });
    cluster.make(json!({ "storage": storage, "config": { "disk_reserve": RESERVE } })).await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    let mut store = Store { agent, url: cluster.url(), values: Vec::new() };
    fill_all(&cluster, &mut store).await?;
    // Once the first pod has space, the other two are not ready. The change must reach them nevertheless.
    let pods = cluster.uids().await?;
    cluster.change_spec(json!({ "config": { "disk_reserve": LOWER_RESERVE } })).await?;
    rolling::replaced(&cluster, &pods).await?;
    store.is_on_every_node(&cluster).await?;

    let (pods, replicated) = (cluster.uids().await?, store.values.len());
    let error = fill_all(&cluster, &mut store).await?;
    // A full node lacks what the others have accepted since.
    store.has_first(replicated, &store.url).await?;
    cluster.change_spec(json!({ "storage": { "size": AFTER } })).await?;
    expansion::asks_for(&cluster, AFTER).await?;
    for volume in expansion::volumes(&cluster).await? {
        testbed.enlarge(&volume, AFTER).await?;
    }
    expansion::grown(testbed, &cluster, AFTER).await?;
    let (written, again) = until("writes are accepted again", WITHIN, async || {
        Ok(store.attempt("after").await?.is_ok().then_some(store.values.len()))
    })
    .await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    expect(cluster.uids().await? == pods, || "pods were restarted".into())?;
    store.is_on_every_node(&cluster).await?;
    Ok(format!(
        "a lower reserve rolled out to full nodes; \
         {BEFORE} full after {written} values of {} KiB: “{error}”; reads continued; with {AFTER}, writes accepted after \
         {again:.0?}, no pod restarted, all of it on every node",
        VALUE >> 10,
    ))
}

/// Fills every disk, and returns the error of a write. No node is better off then, so all must be ready for reads.
async fn fill_all(cluster: &Cluster, store: &mut Store) -> Result<String, Failure> {
    let error = store.fill(&store.url.clone()).await?;
    // Compactions may free some space again.
    until("the full disks are reported, and all pods are ready", WITHIN, async || {
        for address in cluster.addresses().await? {
            store.fill(&address).await?;
        }
        cluster.wait_for_condition("Degraded", "True", "disk is full", Duration::ZERO).await?;
        let ready = cluster.pods().await?.into_iter().filter(kubernetes::is_ready).count();
        expect(ready == 3, || format!("{ready} pods are ready")).map(Some)
    })
    .await?;
    Ok(error)
}

/// Acknowledged writes.
struct Store {
    agent: Agent,
    url: String,
    values: Vec<(String, String)>,
}

impl Store {
    /// Writes until the node rejects it; returns its error.
    async fn fill(&mut self, address: &str) -> Result<String, Failure> {
        for _ in 0..MOST {
            if let Err(error) = self.put(address, &format!("full/{}", self.values.len())).await? {
                return Ok(error);
            }
        }
        Err(Failure::new(format!("{MOST} values do not fill {BEFORE}")))
    }

    /// Writes a value without recording it; returns the error if the disk is full.
    async fn attempt(&self, key: &str) -> Result<Result<(), String>, Failure> {
        self.write(&self.url, key, "1").await
    }

    async fn put(&mut self, address: &str, key: &str) -> Result<Result<(), String>, Failure> {
        let letters = rand::rng().sample_iter(Alphanumeric).take(VALUE);
        let text: String = letters.map(char::from).collect();
        let done = self.write(address, key, &format!("\"{text}\"")).await?;
        if done.is_ok() {
            self.values.push((key.to_owned(), text));
        }
        Ok(done)
    }

    async fn write(
        &self,
        address: &str,
        key: &str,
        value: &str,
    ) -> Result<Result<(), String>, Failure> {
        let url = format!("{address}/kv/{key}");
        let answer = self.agent.ask("PUT", &url, Some(value), None).await?;
        match answer.status {
            200..300 => Ok(Ok(())),
            FULL => {
                let problem: Value = serde_json::from_str(&answer.body)?;
                Ok(Err(problem["detail"].as_str().unwrap_or_default().to_owned()))
            }
            _ => Err(Failure::new(format!("PUT {url}: {answer:?}"))),
        }
    }

    async fn is_on_every_node(&self, cluster: &Cluster) -> Result<(), Failure> {
        cluster.wait_until_synced(Instant::now(), &self.agent, None, WITHIN).await?;
        for address in cluster.addresses().await? {
            self.has_first(self.values.len(), &address).await?;
        }
        Ok(())
    }

    /// Checks some of the first `count` acknowledged writes.
    async fn has_first(&self, count: usize, address: &str) -> Result<(), Failure> {
        let mut wrong = String::new();
        for (key, text) in self.values.iter().take(count).step_by(LOOKED_AT) {
            let found = self.agent.ask("GET", &format!("{address}/kv/{key}"), None, None).await?;
            let value: Option<Value> = serde_json::from_str(&found.body).ok();
            if value.as_ref().and_then(|value| value["data"].as_str()) != Some(text) {
                // Writing to a String cannot fail.
                let _ = write!(wrong, "{key}: {} ", found.status);
            }
        }
        expect(wrong.is_empty(), || format!("{address}: {wrong}"))
    }
}
