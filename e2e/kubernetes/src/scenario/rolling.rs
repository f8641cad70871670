//! Rolls out changes of image and configuration, under load and during a drain.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{DynamicObject, ListParams};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Outcome, drain};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Cluster, Testbed};

/// Timeout of a rollout of three pods.
const WITHIN: Duration = Duration::from_mins(3);
/// Writes per second, and as many reads.
const LOAD: u32 = 500;
/// The gate runs on slow machines, too.
const LOAD_IN_GATE: u32 = 200;

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) =
        Cluster::start_with_agent(testbed, namespace, Duration::from_secs(90)).await?;
    let load = if testbed.is_gate() { LOAD_IN_GATE } else { LOAD };
    agent.load("db", load, load).await?;
    let image = change(&cluster, json!({ "image": testbed.next_image() })).await?;
    let config = change_in_drain(&cluster, json!({ "config": { "revisions": 5 } })).await?;
    let report = agent.stop_without_failures().await?;
    let steps = restarts(&cluster).await?;
    // The drained pod may come back with the new template already.
    expect(steps >= 5, || format!("events report {steps} restarts, not 5"))?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    Ok(format!(
        "image in {image:.0?}, configuration in {config:.0?} with a machine drained meanwhile; {} writes \
         and {} reads, none failed, the longest {} ms; {} keys on every node; never two down",
        report.written, report.read, report.longest, found.keys,
    ))
}

/// Makes a change, and checks that it restarts all pods one at a time.
pub(super) async fn change(cluster: &Cluster, spec: Value) -> Result<Duration, Failure> {
    let (before, began) = (cluster.uids().await?, Instant::now());
    cluster.change_spec(spec).await?;
    never_two_down(cluster, before.len(), replaced(cluster, &before)).await?;
    Ok(began.elapsed())
}

/// The same, while the machine of the last pod is drained.
async fn change_in_drain(cluster: &Cluster, spec: Value) -> Result<Duration, Failure> {
    let (before, began) = (cluster.uids().await?, Instant::now());
    let last = cluster.of::<Pod>().get("db-0").await?;
    let machine = drain::machine_of(&last).unwrap_or_default();
    cluster.change_spec(spec).await?;
    let draining = async {
        cluster.wait_for_condition("Progressing", "True", "Rollout", WITHIN).await?;
        drain::cordon(&cluster.testbed, &machine).await?;
        drain::emptied(cluster, &last, &machine).await?;
        drain::uncordon(&cluster.testbed, &machine).await
    };
    let both = async { tokio::try_join!(replaced(cluster, &before), draining).map(drop) };
    let done = never_two_down(cluster, 3, Box::pin(both)).await;
    // Other scenarios need the machine.
    drain::uncordon(&cluster.testbed, &machine).await?;
    done?;
    Ok(began.elapsed())
}

/// Fails if two of these pods are not ready at the same time.
pub(super) async fn never_two_down<T>(
    cluster: &Cluster,
    pods: usize,
    doing: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let watching = async {
        loop {
            let all = cluster.pods().await?;
            let up = all.iter().filter(|pod| kubernetes::is_ready(pod)).count();
            expect(up + 1 >= pods, || format!("only {up} of {pods} pods serve"))?;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        fault = watching => fault,
        done = doing => done,
    }
}

/// Waits until every pod is replaced and the cluster is settled.
pub(super) async fn replaced(cluster: &Cluster, before: &[String]) -> Result<(), Failure> {
    crate::wait::until("every pod is replaced", WITHIN, async || {
        let now = cluster.uids().await?;
        let old = now.iter().filter(|uid| before.contains(*uid)).count();
        expect(old == 0 && now.len() == before.len(), || format!("{old} pods are not replaced"))?;
        Ok(Some(()))
    })
    .await?;
    let replicas = i32::try_from(before.len())?;
    cluster.wait_until_settled(replicas, WITHIN).await.map(drop)
}

/// Events about restarts, each with the time up to which all nodes were in sync.
async fn restarts(cluster: &Cluster) -> Result<u64, Failure> {
    let api =
        kubernetes::api(&cluster.testbed.client, &cluster.namespace, "events.k8s.io/v1", "Event");
    let events = api.list(&ListParams::default()).await?.items;
    let is_restart = |event: &DynamicObject| {
        let note = event.data["note"].as_str().unwrap_or_default();
        note.starts_with("restart pod") && note.contains("all serving nodes are in sync up to")
    };
    // Repeated events within some minutes are counted in one.
    let times = |event: &DynamicObject| event.data["series"]["count"].as_u64().unwrap_or(1);
    Ok(events.iter().filter(|event| is_restart(event)).map(times).sum())
}
