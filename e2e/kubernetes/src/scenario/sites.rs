//! One store over two sites, `fra` and `iad`. Both of their KvsClusters are named `db`.

pub(super) mod first;
pub(super) mod lifecycle;
pub(super) mod partition;
mod resources;

use std::time::Duration;

use kube::ResourceExt as _;
use serde_json::Value;
use tokio::time::Instant;

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Cluster, Testbed};
use crate::wait::until;

const WITHIN: Duration = Duration::from_mins(3);

/// Runs a scenario with `fra` in this namespace and `iad` in another. The scenario creates both clusters.
pub(super) async fn with_second_namespace(
    testbed: &Testbed,
    namespace: &str,
    scenario: impl AsyncFnOnce(&Cluster, &Cluster) -> Outcome,
) -> Outcome {
    let second = format!("{namespace}-iad");
    kubernetes::create_namespace(&testbed.client, &second).await?;
    let [fra, iad] = [namespace, &second].map(|namespace| Cluster::new(testbed, namespace, "db"));
    let done = Box::pin(scenario(&fra, &iad)).await;
    if done.is_err() {
        testbed.save_evidence(&second).await;
    }
    kubernetes::delete_namespace(&testbed.client, &second).await;
    done
}

/// Applies an invitation; returns the time until the new site is settled and linked.
pub(super) async fn invite(fra: &Cluster, iad: &Cluster) -> Result<Duration, Failure> {
    let began = Instant::now();
    apply(iad, &fra.plugin(&["invite", "db", "iad"]).await?).await?;
    iad.wait_until_settled(fra.get().await?.spec.replicas, WITHIN).await?;
    wait_for_links([fra, iad], "True", "").await?;
    Ok(began.elapsed())
}

async fn apply(site: &Cluster, manifest: &str) -> Result<(), Failure> {
    let file = site.testbed.folder("sites")?.join("manifest.yaml");
    std::fs::write(&file, manifest)?;
    kubectl(site, &["apply", "-f", &file.to_string_lossy()]).await.map(drop)
}

async fn kubectl(site: &Cluster, arguments: &[&str]) -> Result<String, Failure> {
    site.testbed.kubectl(&[&["-n", &site.namespace], arguments].concat()).await
}

pub(super) async fn wait_for_links(
    sites: [&Cluster; 2],
    status: &str,
    reason: &str,
) -> Result<(), Failure> {
    for site in sites {
        site.wait_for_condition("Linked", status, reason, WITHIN).await?;
    }
    Ok(())
}

/// Waits until a key has this value on every node of a site.
async fn wait_for_value(site: &Cluster, key: &str, value: &str) -> Result<(), Failure> {
    for pod in site.pods().await? {
        until(&format!("{key} is {value}"), WITHIN, async || {
            let found = site.kvs_in(&pod.name_any(), &["get", key]).await?;
            expect(found.trim() == value, || format!("it is {found}")).map(Some)
        })
        .await?;
    }
    Ok(())
}

/// The other members in the response of `GET /cluster`.
fn other_members(status: &Value) -> impl Iterator<Item = &Value> {
    status["peers"].as_array().into_iter().flatten().filter(|peer| peer["standing"] == "joined")
}
