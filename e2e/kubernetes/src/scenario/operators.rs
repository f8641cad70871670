//! Two operators: a leader, and one that takes over.

use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, DeleteParams, Patch, PatchParams};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Outcome;
use crate::audit::{self, Audit};
use crate::failure::{Failure, expect};
use crate::testbed::{Agent, Cluster, OPERATOR, OPERATOR_NAMESPACE, Testbed};
use crate::wait::until;

/// Time until another operator acts after the leader was killed.
const DEADLINE_AFTER_KILL: Duration = Duration::from_secs(20);
/// Time until another operator acts after the leader shut down.
const DEADLINE_AFTER_STOP: Duration = Duration::from_secs(3);
/// After a kill, the lease must expire first.
const LEASED: Duration = Duration::from_secs(10);

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "db");
    cluster.make(json!({ "replicas": 1 })).await?;
    cluster.wait_until_settled(1, Duration::from_secs(90)).await?;
    let killed = testbed.kill_leader().await? + acts(&cluster).await?;
    expect(killed >= LEASED || !testbed.has_machines(), || {
        format!(
            "another one led after {killed:.1?}: the first one released its lease, and was not killed"
        )
    })?;
    testbed.scale_operator(2).await?;
    let stopped = testbed.stop_leader(None).await? + acts(&cluster).await?;
    testbed.scale_operator(2).await?;
    expect(killed <= DEADLINE_AFTER_KILL && stopped <= DEADLINE_AFTER_STOP, || {
        format!(
            "killed: {killed:.1?}, stopped: {stopped:.1?}; the deadlines are \
             {DEADLINE_AFTER_KILL:?} and {DEADLINE_AFTER_STOP:?}"
        )
    })?;
    cluster.change_spec(json!({ "replicas": 2 })).await?;
    let grown = cluster.wait_until_settled(2, Duration::from_secs(90)).await?;
    Ok(format!(
        "{}: the other one restored a deleted object after {killed:.1?}; stopped: after {stopped:.1?}; \
         1→2 by the third leader in {grown:.0?}",
        testbed.describe_kill(),
    ))
}

/// Time until a deleted object is recreated.
async fn acts(cluster: &Cluster) -> Result<Duration, Failure> {
    let services = cluster.of::<Service>();
    services.delete(&cluster.name, &DeleteParams::default()).await?;
    let ((), took) = until("its Service is recreated", Duration::from_mins(1), async || {
        Ok(services.get_opt(&cluster.name).await?.map(drop))
    })
    .await?;
    Ok(took)
}

/// Longer than a lease is valid.
const FROZEN: Duration = Duration::from_mins(1);
/// Time to watch its requests afterwards.
const AFTERWARDS: Duration = Duration::from_secs(20);

pub(super) async fn frozen(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) =
        (Cluster::new(testbed, namespace, "db"), Agent::start(testbed, namespace).await?);
    // Otherwise its liveness probe would restart it.
    set_liveness_probe(testbed, Value::Null).await?;
    let done = freeze(testbed, &cluster, &agent).await;
    let probe = json!({ "httpGet": { "path": "/livez", "port": "health" } });
    set_liveness_probe(testbed, probe).await?;
    done
}

async fn freeze(testbed: &Testbed, cluster: &Cluster, agent: &Agent) -> Outcome {
    cluster.make(json!({})).await?;
    cluster.wait_until_settled(3, Duration::from_secs(90)).await?;
    agent.load("db", 100, 100).await?;
    cluster.change_spec(json!({ "config": { "revisions": 5 } })).await?;
    cluster.wait_for_condition("Progressing", "True", "Rollout", Duration::from_mins(1)).await?;
    let (leader, _) = testbed.leader(Duration::from_secs(30)).await?;
    testbed.signal("STOP", &leader).await?;
    sleep(FROZEN).await;
    let from = testbed.audit()?;
    testbed.signal("CONT", &leader).await?;
    let settled = cluster.wait_until_settled(3, Duration::from_mins(3)).await?;
    sleep(AFTERWARDS).await;
    let stale = stale(&from, &leader)?;
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    Ok(format!(
        "{leader} frozen for {FROZEN:?} during a rollout, which another one completed {settled:.0?} \
         later; none of its {stale} requests since then wrote anything; {} writes, none failed, {} keys \
         on every node",
        report.written, found.keys,
    ))
}

/// Requests of a pod; fails if one changed anything.
fn stale(from: &Audit, pod: &str) -> Result<usize, Failure> {
    let requests = from.of_operator()?;
    let of_pod: Vec<_> = requests.into_iter().filter(|request| request.is_of_pod(pod)).collect();
    let wrote = |request: &&audit::Request| request.writes() && request.succeeded();
    let written: Vec<_> = of_pod.iter().filter(wrote).cloned().collect();
    expect(written.is_empty(), || format!("it wrote:\n{}", audit::lines(&written)))?;
    Ok(of_pod.len())
}

/// Restarts the operators with this liveness probe; `null` removes it.
async fn set_liveness_probe(testbed: &Testbed, probe: Value) -> Result<(), Failure> {
    let all: Api<Deployment> = Api::namespaced(testbed.client.clone(), OPERATOR_NAMESPACE);
    let containers = json!([{ "name": "operator", "livenessProbe": probe }]);
    let patch = json!({ "spec": { "template": { "spec": { "containers": containers } } } });
    all.patch(OPERATOR, &PatchParams::default(), &Patch::Strategic(patch)).await?;
    testbed.scale_operator(0).await?;
    testbed.scale_operator(2).await?;
    testbed.leader(Duration::from_mins(1)).await.map(drop)
}
