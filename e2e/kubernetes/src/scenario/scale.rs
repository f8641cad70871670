//! Many clusters with one operator.

pub(super) mod config_maps;

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use kvs_operator_core::crd::{KvsCluster, Mode};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::Outcome;
use crate::audit::{self, Audit, Request};
use crate::failure::{Failure, expect};
use crate::testbed::{Cluster, OPERATOR_NAMESPACE, Testbed};
use crate::wait::until;

const HIBERNATED: usize = 200;
const RUNNING: usize = 10;
/// Time until all clusters are settled.
const DEADLINE: Duration = Duration::from_secs(90);
/// Memory of the operator, in bytes.
const MAX_MEMORY: u64 = 64 << 20;

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let began = Instant::now();
    for number in 0..HIBERNATED {
        let cluster = Cluster::new(testbed, namespace, &format!("asleep-{number}"));
        cluster.make(json!({ "mode": "Hibernated" })).await?;
    }
    for number in 0..RUNNING {
        Cluster::new(testbed, namespace, &format!("awake-{number}"))
            .make(json!({ "replicas": 1 }))
            .await?;
    }
    let made = began.elapsed();
    until_all_settled(&Api::namespaced(testbed.client.clone(), namespace)).await?;
    let settled = began.elapsed();
    let memory = memory(testbed).await?;
    let writes = writes_of_a_restart(testbed).await?;
    expect(settled <= DEADLINE && memory <= MAX_MEMORY, || {
        format!(
            "settled after {settled:.0?} with {} MiB; the limits are {DEADLINE:?} and {} MiB",
            memory >> 20,
            MAX_MEMORY >> 20
        )
    })?;
    Ok(format!(
        "made in {made:.0?}, settled {settled:.0?} after the first was made; {} MiB; writes of a restart: {writes}",
        memory >> 20,
    ))
}

/// Lists all clusters only once those of the previous list have settled. A list has a megabyte, so asking for one again and again
/// would take the processors from the operator's requests.
async fn until_all_settled(clusters: &Api<KvsCluster>) -> Result<(), Failure> {
    let mut pending: Vec<String> = Vec::new();
    let are_settled = async || {
        while let Some(name) = pending.last() {
            expect(is_settled(&clusters.get(name).await?), || format!("{name} is not"))?;
            pending.pop();
        }
        let all = clusters.list(&ListParams::default()).await?;
        pending = all.iter().filter(|one| !is_settled(one)).map(ResourceExt::name_any).collect();
        Ok(pending.is_empty().then_some(()))
    };
    until("all are settled", Duration::from_mins(5), are_settled).await.map(drop)
}

fn is_settled(cluster: &KvsCluster) -> bool {
    let Some(status) = &cluster.status else { return false };
    let mut conditions = status.conditions.iter();
    let settled = conditions.any(|one| one.type_ == "Progressing" && one.status == "False");
    let pods = i32::from(cluster.spec.mode == Mode::Running);
    settled
        && status.ready_replicas == pods
        && status.observed_generation == cluster.metadata.generation
}

/// Resident memory of the leader.
async fn memory(testbed: &Testbed) -> Result<u64, Failure> {
    metric(testbed, "resident_memory_bytes").await
}

/// A metric of the leader, by its name without the prefix, and with its labels.
pub(super) async fn metric(testbed: &Testbed, series: &str) -> Result<u64, Failure> {
    let (leader, _) = testbed.leader(Duration::from_secs(30)).await?;
    let (text, start) =
        (metrics(&testbed.client, &leader).await?, format!("kvs_operator_{series} "));
    let line = text.lines().find_map(|line| line.strip_prefix(&start));
    let missing = || Failure::new(format!("the operator has no metric {series}"));
    line.and_then(|number| number.trim().parse().ok()).ok_or_else(missing)
}

async fn metrics(client: &Client, pod: &str) -> Result<String, Failure> {
    let uri = format!("/api/v1/namespaces/{OPERATOR_NAMESPACE}/pods/{pod}:8081/proxy/metrics");
    Ok(client.request_text(http::Request::get(uri).body(Vec::new())?).await?)
}

async fn writes_of_a_restart(testbed: &Testbed) -> Result<String, Failure> {
    if !testbed.has_audit() {
        return Ok("not counted".into());
    }
    stop_operators(testbed).await?;
    let from = testbed.audit()?;
    testbed.scale_operator(2).await?;
    testbed.leader(Duration::from_mins(1)).await?;
    sleep(Duration::from_secs(30)).await;
    expect_no_write(&from, |_| true)?;
    Ok("0".into())
}

async fn stop_operators(testbed: &Testbed) -> Result<(), Failure> {
    testbed.scale_operator(0).await?;
    let pods: Api<Pod> = Api::namespaced(testbed.client.clone(), OPERATOR_NAMESPACE);
    until("no operator is left", Duration::from_secs(30), async || {
        Ok(pods.list(&ListParams::default()).await?.items.is_empty().then_some(()))
    })
    .await
    .map(drop)
}

/// Fails if the operator has made a write that counts, except to its lease.
fn expect_no_write(from: &Audit, counts: impl Fn(&Request) -> bool) -> Result<(), Failure> {
    let mut writes = from.of_operator()?;
    writes.retain(|one| one.writes() && !one.is_lease() && counts(one));
    expect(writes.is_empty(), || format!("a restart wrote:\n{}", audit::lines(&writes)))
}
