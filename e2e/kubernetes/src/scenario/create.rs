//! Creates a cluster from the smallest manifest, which is that of the README.

use std::time::Duration;

use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::ResourceExt;
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::json;
use tokio::time::Instant;

use super::{Outcome, one_secret};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Agent, Cluster, Delivery, OPERATOR, OPERATOR_NAMESPACE, Testbed};
use crate::wait::until;

const SMALLEST: &str = include_str!("../../../../examples/kubernetes/smallest.yaml");
const DEADLINE_WITH_OPERATOR: Duration = Duration::from_secs(20);
/// The operator is stopped once the objects exist.
const DEADLINE_WITHOUT_OPERATOR: Duration = Duration::from_secs(45);

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let agent = Agent::start(testbed, namespace).await?;
    let with = with_operator(testbed, namespace, &agent).await?;
    requires_tls(&Cluster::new(testbed, namespace, "db"), &agent).await?;
    let without = without_operator(testbed, namespace, &agent).await?;
    expect(with <= DEADLINE_WITH_OPERATOR && without <= DEADLINE_WITHOUT_OPERATOR, || {
        format!(
            "{with:.1?} with an operator, {without:.1?} without; the deadlines are \
             {DEADLINE_WITH_OPERATOR:?} and {DEADLINE_WITHOUT_OPERATOR:?}"
        )
    })?;
    Ok(format!(
        "{with:.1?} with an operator, {without:.1?} without one; a pod read over TLS with only its KvsUser's Secret, \
         and plain HTTP was refused"
    ))
}

async fn with_operator(
    testbed: &Testbed,
    namespace: &str,
    agent: &Agent,
) -> Result<Duration, Failure> {
    let cluster = Cluster::new(testbed, namespace, "db");
    let began = Instant::now();
    kubernetes::apply(&testbed.client, namespace, SMALLEST).await?;
    cluster.wait_until_settled(3, Duration::from_secs(90)).await?;
    is_one_store(&cluster, agent, began).await?;
    Ok(began.elapsed())
}

/// The pod can only have used TLS, since every node refuses plain HTTP.
async fn requires_tls(cluster: &Cluster, agent: &Agent) -> Result<(), Failure> {
    one_secret::put(cluster, "dark").await?;
    one_secret::create_user(cluster).await?;
    one_secret::read_once(cluster, "cart", Delivery::Mount(one_secret::SECRET), "dark").await?;
    cluster.expect_tls_required(agent, &cluster.root_token().await?).await
}

/// Stops the operator once the objects exist: pods find each other without it.
async fn without_operator(
    testbed: &Testbed,
    namespace: &str,
    agent: &Agent,
) -> Result<Duration, Failure> {
    let cluster = Cluster::new(testbed, namespace, "alone");
    let began = Instant::now();
    kubernetes::apply(&testbed.client, namespace, &SMALLEST.replace("name: db", "name: alone"))
        .await?;
    until("the StatefulSet and the CA exist", Duration::from_secs(20), async || {
        let connection = cluster.of::<ConfigMap>().get_opt("alone-connection").await?;
        Ok(cluster.of::<StatefulSet>().get_opt("alone").await?.zip(connection))
    })
    .await?;
    let done = alone(testbed, &cluster, agent, began).await;
    let took = began.elapsed();
    testbed.scale_operator(2).await?;
    done?;
    Ok(took)
}

async fn alone(
    testbed: &Testbed,
    cluster: &Cluster,
    agent: &Agent,
    began: Instant,
) -> Result<(), Failure> {
    stop_operators(testbed, cluster).await?;
    until("three pods are ready", Duration::from_secs(90), async || {
        Ok((ready(cluster).await? == 3).then_some(()))
    })
    .await?;
    is_one_store(cluster, agent, began).await
}

async fn ready(cluster: &Cluster) -> Result<usize, Failure> {
    Ok(cluster.pods().await?.iter().filter(|pod| kubernetes::is_ready(pod)).count())
}

/// Removes the operators before a node is ready: scales them to 0 and kills them if possible, since their
/// pods end later than nodes start.
async fn stop_operators(testbed: &Testbed, cluster: &Cluster) -> Result<(), Failure> {
    let pods: Api<Pod> = Api::namespaced(testbed.client.clone(), OPERATOR_NAMESPACE);
    let ours = ListParams::default().labels(&format!("app.kubernetes.io/name={OPERATOR}"));
    let all: Api<Deployment> = Api::namespaced(testbed.client.clone(), OPERATOR_NAMESPACE);
    let none = Patch::Merge(json!({ "spec": { "replicas": 0 } }));
    all.patch(OPERATOR, &PatchParams::default(), &none).await?;
    let gone = async || {
        let left = pods.list(&ours).await?.items;
        // An operator that is killed earlier would be restarted.
        let ending = left.iter().all(|pod| pod.metadata.deletion_timestamp.is_some());
        if !(testbed.has_machines() && ending) {
            return Ok(left.is_empty().then_some(()));
        }
        for pod in &left {
            // It may have ended already.
            let _ = testbed.signal("KILL", &pod.name_any()).await;
        }
        Ok(Some(()))
    };
    until("no operator runs", Duration::from_secs(20), gone).await?;
    let early = ready(cluster).await?;
    expect(early == 0, || format!("{early} pods were ready before the operators were gone"))
}

/// Writes a key on one node and reads it from all. Each node must be in sync with the two others.
async fn is_one_store(cluster: &Cluster, agent: &Agent, since: Instant) -> Result<(), Failure> {
    let token = cluster.root_token().await?;
    let at = cluster.addresses().await?;
    let (first, url) = (at.first().cloned().unwrap_or_default(), "/kv/e2e/hello");
    let written =
        agent.ask("PUT", &format!("{first}{url}"), Some("\"world\""), Some(&token)).await?;
    expect(written.status < 300 && written.status > 0, || format!("{written:?}"))?;
    until("every node has the key", Duration::from_secs(10), async || {
        for node in &at {
            let read = agent.ask("GET", &format!("{node}{url}"), None, Some(&token)).await?;
            expect(read.body.contains("\"data\":\"world\""), || format!("{node}: {read:?}"))?;
        }
        Ok(Some(()))
    })
    .await?;
    cluster.wait_until_synced(since, agent, Some(&token), Duration::from_secs(30)).await
}
