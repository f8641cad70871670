//! The Secret with the cluster file is lost: nothing starts, and no other one is created.

use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::ResourceExt;
use kube::api::DeleteParams;
use serde_json::json;
use tokio::time::sleep;

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::manual::{Terminal, blocks};
use crate::testbed::{Agent, Cluster, Testbed};

const NAME: &str = "db-identity";
/// The hibernated cluster.
const ASLEEP: &str = "asleep-identity";
/// Time until the loss is reported.
const REPORTED: Duration = Duration::from_mins(1);
/// Time in which nothing may happen.
const STILL: Duration = Duration::from_secs(20);
const WITHIN: Duration = Duration::from_mins(2);

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) =
        (Cluster::new(testbed, namespace, "db"), Agent::start(testbed, namespace).await?);
    let asleep = Cluster::new(testbed, namespace, "asleep");
    cluster.make(json!({})).await?;
    asleep.make(json!({ "replicas": 1 })).await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    asleep.wait_until_settled(1, WITHIN).await?;
    asleep.change_spec(json!({ "mode": "Hibernated" })).await?;
    asleep.wait_until_settled(0, WITHIN).await?;
    agent.load("db", 100, 0).await?;
    sleep(Duration::from_secs(3)).await;
    let report = agent.stop_without_failures().await?;
    let terminal = Terminal::open(&cluster).await?;
    terminal.run(&blocks::SAVE_IDENTITY.read()?).await?;
    let mode = terminal.path("cluster.kvs").metadata()?.permissions().mode() & 0o777;
    expect(mode == 0o600, || format!("the copy of the cluster file has the mode {mode:o}"))?;
    cluster.of::<Secret>().delete(NAME, &DeleteParams::default()).await?;
    cluster.of::<Secret>().delete(ASLEEP, &DeleteParams::default()).await?;
    let ((message, reported), (_, late)) = tokio::try_join!(reported(&cluster), reported(&asleep))?;
    for pod in cluster.pods().await? {
        cluster.delete_pod(&pod).await?;
    }
    sleep(STILL).await;
    nothing_starts(&cluster).await?;
    let restore = "kubectl create secret generic db-identity --from-file=cluster.kvs";
    terminal.run(&blocks::SAVE_IDENTITY.quoted(restore)?).await?;
    let back = cluster.wait_until_settled(3, WITHIN).await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    Ok(format!(
        "reported after {reported:.0?}, {late:.0?} for a hibernated cluster: “{message}”; all pods deleted, none started \
         without it; converged {back:.0?} after it was restored, {} writes before, {} keys on every node",
        report.written, found.keys,
    ))
}

/// Waits until the loss is reported; returns message and time.
async fn reported(cluster: &Cluster) -> Result<(String, Duration), Failure> {
    cluster.wait_for_condition("StorageReady", "False", "IdentityLost", REPORTED).await
}

async fn nothing_starts(cluster: &Cluster) -> Result<(), Failure> {
    let secret = cluster.of::<Secret>().get_opt(NAME).await?;
    expect(secret.is_none(), || "another cluster file was created".into())?;
    let pods: Vec<Pod> = cluster.pods().await?;
    let up: Vec<String> =
        pods.iter().filter(|pod| kubernetes::is_ready(pod)).map(ResourceExt::name_any).collect();
    expect(up.is_empty(), || format!("{up:?} serve without their cluster file"))
}
