//! Many `KvsConfigMap`s with one operator, which has its default limit of memory.

use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::{Api, DeleteParams, ListParams};
use kvs_operator_core::crd::KvsConfigMap;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{expect_no_write, memory, metric, stop_operators};
use crate::audit::Request;
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::scenario::Outcome;
use crate::scenario::config_map::make;
use crate::testbed::{Cluster, OPERATOR_NAMESPACE, Testbed};
use crate::wait::until;

const COUNT: usize = 1_000;
/// Time until all have been reconciled.
const DEADLINE: Duration = Duration::from_mins(15);
/// Time from the start of the operator until a user has a new token.
const RENEWED: Duration = Duration::from_secs(30);
/// The time between two samples of the operator's memory.
const SAMPLING: Duration = Duration::from_secs(1);
/// The name of the `KvsUser`, and of its Secret.
const USER: &str = "cart";

pub(in crate::scenario) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "db");
    cluster.make(json!({ "replicas": 1, "config": { "auth_enabled": true } })).await?;
    cluster.wait_until_settled(1, Duration::from_secs(90)).await?;
    let outcome = start_twice(&cluster).await;
    // Later scenarios need an operator, also if this one has been killed.
    stop_operators(testbed).await?;
    let all = ListParams::default();
    cluster.of::<KvsConfigMap>().delete_collection(&DeleteParams::default(), &all).await?;
    testbed.scale_operator(2).await?;
    outcome
}

async fn start_twice(cluster: &Cluster) -> Outcome {
    let Cluster { testbed, namespace, .. } = cluster;
    stop_operators(testbed).await?;
    let creations = stream::iter(0..COUNT).map(|number| create(cluster, number));
    creations.buffer_unordered(8).try_collect::<()>().await?;
    let user = kubernetes::resource("KvsUser", USER, &json!({ "token": { "secretName": USER } }));
    kubernetes::apply_object(&testbed.client, namespace, &user).await?;

    let mut unready: Vec<String> = (0..COUNT).map(name).collect();
    let are_ready = async || {
        while let Some(name) = unready.last() {
            let status = cluster.of::<KvsConfigMap>().get(name).await?.status.unwrap_or_default();
            let is_settled = |reason: &str| ["InSync", "Confirmed"].contains(&reason);
            if status.keys.is_none() || !status.conditions.iter().all(|it| is_settled(&it.reason)) {
                return Ok(false);
            }
            unready.pop();
        }
        Ok(true)
    };
    let first = start(cluster, are_ready).await?;

    stop_operators(testbed).await?;
    cluster.of::<Secret>().delete(USER, &DeleteParams::default()).await?;
    let from = testbed.audit()?;
    // Those with `source: cluster` take two reconciliations.
    let are_checked = async || {
        let reconciled = metric(testbed, r#"looks_total{kind="KvsConfigMap"}"#).await;
        Ok(reconciled.is_ok_and(|count| count > (COUNT + COUNT / 5) as u64))
    };
    let second = start(cluster, are_checked).await?;
    let is_about_maps = |request: &Request| {
        request.object_ref.as_ref().is_some_and(|object| object.resource.ends_with("configmaps"))
    };
    expect_no_write(&from, is_about_maps)?;
    Ok(format!("{COUNT} new ones: {first}; after a restart, which wrote none of them: {second}"))
}

fn name(number: usize) -> String {
    format!("team-{number}")
}

/// Of ten, eight deploy files, one deploys entries, and one copies the keys of that one.
async fn create(cluster: &Cluster, number: usize) -> Result<(), Failure> {
    let own = name(number);
    let source = match number % 10 {
        9 => return make(cluster, &own, json!({ "prefix": name(number - 1) })).await,
        8 => "configMap",
        _ => "files",
    };
    let flags =
        (0..100).map(|flag| format!("flag-{flag:03}: false\n")).collect::<Vec<_>>().concat();
    let object = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": own },
        "data": { "kvs-apply.yaml": "merge: true", "flags.yaml": flags },
    });
    kubernetes::apply_object(&cluster.testbed.client, &cluster.namespace, &object).await?;
    make(cluster, &own, json!({ "prefix": own, "source": source })).await
}

/// Starts the operator, and observes it until it is done. Fails if it is killed, or if the user has to wait.
async fn start(
    cluster: &Cluster,
    mut is_done: impl AsyncFnMut() -> Result<bool, Failure>,
) -> Outcome {
    let testbed = &cluster.testbed;
    testbed.scale_operator(1).await?;
    let began = Instant::now();
    let has_token = async || Ok(cluster.of::<Secret>().get_opt(USER).await?);
    let renewed = until("the user has a token", RENEWED, has_token).await;
    expect_no_restart(testbed).await?;
    let (renewed, mut peak) = (renewed?.1, 0);
    while !is_done().await? {
        expect_no_restart(testbed).await?;
        expect(began.elapsed() < DEADLINE, || format!("not done within {DEADLINE:?}"))?;
        peak = peak.max(memory(testbed).await.unwrap_or_default());
        sleep(SAMPLING).await;
    }
    expect_no_restart(testbed).await?;
    let (took, peak) = (began.elapsed(), peak >> 20);
    Ok(format!("done in {took:.0?} with at most {peak} MiB, and a token after {renewed:.1?}"))
}

async fn expect_no_restart(testbed: &Testbed) -> Result<(), Failure> {
    let pods: Api<Pod> = Api::namespaced(testbed.client.clone(), OPERATOR_NAMESPACE);
    kubernetes::expect_no_restart(pods.list(&ListParams::default()).await?.items)
}
