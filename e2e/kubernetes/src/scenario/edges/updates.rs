//! Updates of the chart: a bad one stops early, and a good one passes machines that cannot run an edge.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use serde_json::json;

use super::WITHIN;
use super::chart::{self, SOON, edge_pods, kubectl, until_all_answer};
use crate::failure::{Failure, check_steps, expect};
use crate::kubernetes::{Scheme, is_ready};
use crate::scenario::Outcome;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

const PULL: &str = "--hub https://hub:8080 --pull config";
const KEY: &str = "/kv/config/a?raw";
/// Node objects without a kubelet, and their systems.
const ABSENT: [(&str, &str); 2] = [("kvs-e2e-dead", "linux"), ("kvs-e2e-windows", "windows")];
/// Several periods of the readiness probe.
const PROBED: Duration = Duration::from_secs(8);

pub(in crate::scenario) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let agent = Agent::start(testbed, namespace).await?;
    let hub = chart::start_hub(testbed, namespace).await?;
    hub.kvs(&["put", "config/a", "1"]).await?;
    chart::invite(&hub, PULL).await?;
    chart::install(&hub, &[]).await?;
    until_all_answer(&hub, &agent, KEY, (200, "1")).await?;
    let machines = edge_pods(&hub).await?.len();

    let folder = chart::host_path(&hub).await?;
    let new_folder = format!("{folder}-new");
    // Without data, a new pod refuses reads. Without hostPath, the old one serves beside it.
    let with_data = Stop { reached: 1, replaced: 1, status: 200 };
    let without_data = Stop { status: 503, ..with_data };
    let beside_old = Stop { reached: 2, replaced: 0, status: 503 };
    check_steps([
        ("a wrong audience", break_update(&hub, &agent, &folder, with_data).await),
        (
            "the same with a new hostPath",
            break_update(&hub, &agent, &new_folder, without_data).await,
        ),
        ("the same without hostPath", break_update(&hub, &agent, "", beside_old).await),
        ("a dead machine and one with Windows", update_past_absent_machines(&hub, machines).await),
        ("their removal", remove_absent_machines(&hub).await),
        ("new prefixes while the hub is away", replace_prefixes_offline(&hub, &agent).await),
    ])?;
    Ok(format!(
        "bad updates stopped at the first of {machines} edges, and a good one passed two absent machines"
    ))
}

/// How far a bad update gets.
#[derive(Clone, Copy)]
struct Stop {
    /// The most machines that get a new pod.
    reached: usize,
    /// The most machines that lose their old pod.
    replaced: usize,
    /// How a new pod answers a read.
    status: u16,
}

fn machine(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.node_name.as_deref()
}

async fn update_past_absent_machines(hub: &Cluster, machines: usize) -> Result<(), Failure> {
    let file = hub.testbed.folder(&hub.namespace)?.join("node.json");
    for (name, system) in ABSENT {
        let node = json!({
            "apiVersion": "v1", "kind": "Node",
            "metadata": { "name": name, "labels": { "kubernetes.io/os": system } },
            "spec": { "taints": [{ "key": "kvs-e2e/absent", "effect": "NoSchedule" }] },
        });
        std::fs::write(&file, node.to_string())?;
        kubectl(hub, &["apply", "-f", &file.display().to_string()]).await?;
    }
    let has_pod = async || Ok((edge_pods(hub).await?.len() > machines).then_some(()));
    until("the dead machine has a pod", SOON, has_pod).await?;
    // The dead machine counts against the limit.
    chart::upgrade(hub, "podLabels.updated=yes,updateStrategy.rollingUpdate.maxUnavailable=2")
        .await?;
    let are_updated = async || {
        let pods = edge_pods(hub).await?;
        let updated =
            pods.iter().filter(|pod| is_ready(pod) && pod.labels().contains_key("updated"));
        let updated = updated.count();
        expect(updated == machines, || format!("{updated} of {machines} are updated")).map(Some)
    };
    until("all real machines are updated", WITHIN, are_updated).await?;
    let wanted = ["get", "daemonset/config", "-o", "jsonpath={.status.desiredNumberScheduled}"];
    let wanted = kubectl(hub, &wanted).await?;
    expect(wanted == (machines + 1).to_string(), || {
        format!("{wanted} machines are to run an edge, and only {} have Linux", machines + 1)
    })
}

async fn remove_absent_machines(hub: &Cluster) -> Result<(), Failure> {
    for (name, _) in ABSENT {
        kubectl(hub, &["delete", "node", name, "--ignore-not-found"]).await?;
    }
    // No kubelet confirms the end of their pods.
    for pod in edge_pods(hub).await? {
        if machine(&pod).is_none_or(|at| ABSENT.iter().any(|(name, _)| at == *name)) {
            kubectl(hub, &["delete", "pod", &pod.name_any(), "--force", "--ignore-not-found"])
                .await?;
        }
    }
    Ok(())
}

/// Rolls out pods that the hub refuses, and takes that back.
async fn break_update(
    hub: &Cluster,
    agent: &Agent,
    host_path: &str,
    stop: Stop,
) -> Result<(), Failure> {
    chart::wait_for_rollout(hub).await?;
    let machines = edge_pods(hub).await?.len();
    chart::upgrade(hub, &format!("hostPath={host_path},hub.audience=wrong,podLabels.bad=yes"))
        .await?;
    let stopped = check_stopped(hub, agent, machines, stop).await;
    let folder = chart::host_path(hub).await?;
    chart::upgrade(hub, &format!("hostPath={folder},hub.audience=kvs,podLabels.bad=no")).await?;
    stopped.and(chart::wait_for_rollout(hub).await)
}

async fn check_stopped(
    hub: &Cluster,
    agent: &Agent,
    machines: usize,
    stop: Stop,
) -> Result<(), Failure> {
    let is_bad = |pod: &Pod| pod.labels().get("bad").is_some_and(|value| value == "yes");
    let answers = async || {
        let mut pods = edge_pods(hub).await?;
        pods.retain(is_bad);
        let Some(edge) = Scheme::PlainHttp.addresses(&pods).pop() else { return Ok(None) };
        let answer = agent.ask("GET", &format!("{edge}{KEY}"), None, None).await?;
        expect(answer.status == stop.status, || format!("{answer:?}")).map(Some)
    };
    until(&format!("a new pod answers a read with {}", stop.status), SOON, answers).await?;
    let serving = machines.saturating_sub(stop.replaced);
    stays(hub, |pods| {
        let (bad, old): (Vec<Pod>, Vec<Pod>) = pods.into_iter().partition(is_bad);
        expect(!bad.iter().any(is_ready), || "a pod that the hub refuses is ready".into())?;
        expect(bad.len() <= stop.reached, || format!("the update reached {} machines", bad.len()))?;
        let left = old.iter().filter(|pod| is_ready(pod)).count();
        expect(left >= serving, || format!("only {left} edges still serve, and not {serving}"))
    })
    .await
}

/// Checks the pods again and again, for as long as a change of their readiness would take.
async fn stays(
    hub: &Cluster,
    check: impl Fn(Vec<Pod>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let end = tokio::time::Instant::now() + PROBED;
    let look = async || {
        let checked = check(edge_pods(hub).await?);
        Ok((checked.is_err() || tokio::time::Instant::now() >= end).then_some(checked))
    };
    until("the pods can be listed", SOON, look).await?.0
}

async fn replace_prefixes_offline(hub: &Cluster, agent: &Agent) -> Result<(), Failure> {
    // Nothing listens on this port, so the hub is away for the edges. With their present name, they would get the new
    // prefix from the hub and copy it before the Secret arrives.
    let away = "away --shared --hub https://hub:8079 --pull other";
    chart::store_invitation(hub, chart::INVITATION, away).await?;
    until_all_answer(hub, agent, "/kv/other/a", (503, "")).await?;
    stays(hub, |pods| expect(pods.iter().all(is_ready), || "an edge became unready".into())).await
}
