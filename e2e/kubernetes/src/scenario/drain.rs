//! Drains every machine in turn, like `kubectl drain`.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, EvictParams, ListParams, Patch, PatchParams};
use kube::{Error, ResourceExt as _};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

/// Counted from the moment when a machine is back.
const RECOVERY_DEADLINE: Duration = Duration::from_secs(30);
const WITHIN: Duration = Duration::from_mins(2);

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) = Cluster::start_with_agent(testbed, namespace, WITHIN).await?;
    agent.load("db", 200, 200).await?;
    let (mut machines, mut others, mut slowest) = (0, 0, Duration::ZERO);
    for pod in cluster.pods().await? {
        let machine = pod.spec.as_ref().and_then(|spec| spec.node_name.clone()).unwrap_or_default();
        cordon(testbed, &machine).await?;
        let drained = drained(&cluster, &pod, &machine).await;
        uncordon(testbed, &machine).await?;
        others += drained?;
        let began = Instant::now();
        cluster.wait_until_settled(3, WITHIN).await?;
        cluster.wait_until_synced(began, &agent, None, WITHIN).await?;
        slowest = slowest.max(began.elapsed());
        machines += 1;
    }
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, RECOVERY_DEADLINE).await?;
    expect(slowest <= RECOVERY_DEADLINE, || {
        format!("converged {slowest:.1?} after a machine was back")
    })?;
    expect(others > 0, || "the machines had no other pods".into())?;
    Ok(format!(
        "{machines} machines, with {others} other pods; converged at most {slowest:.1?} after one was back; {} \
         writes and {} reads, none failed; {} keys on every node",
        report.written, report.read, found.keys,
    ))
}

/// If disks move with their pods, an evicted pod starts on another machine at once.
pub(super) async fn movable_disks(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) =
        (Cluster::new(testbed, namespace, "db"), Agent::start(testbed, namespace).await?);
    cluster.make(json!({ "storage": { "storageClassName": "floating" } })).await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    agent.load("db", 200, 200).await?;
    let (mut moved, mut slowest) = (0, Duration::ZERO);
    for name in ["db-0", "db-1", "db-2"] {
        let pod = cluster.of::<Pod>().get(name).await?;
        let machine = machine_of(&pod).unwrap_or_default();
        cordon(testbed, &machine).await?;
        let came_up = elsewhere(&cluster, &agent, &pod, &machine).await;
        uncordon(testbed, &machine).await?;
        slowest = slowest.max(came_up?);
        moved += 1;
    }
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, RECOVERY_DEADLINE).await?;
    expect(slowest <= RECOVERY_DEADLINE, || {
        format!("converged {slowest:.1?} after a pod was evicted")
    })?;
    Ok(format!(
        "{moved} pods moved, each converged with the others at most {slowest:.1?} after its eviction; {} \
         writes and {} reads, none failed; {} keys on every node",
        report.written, report.read, found.keys,
    ))
}

pub(super) fn machine_of(pod: &Pod) -> Option<String> {
    pod.spec.as_ref()?.node_name.clone()
}

/// Evicts the pod, which starts on another machine while its own is cordoned.
async fn elsewhere(
    cluster: &Cluster,
    agent: &Agent,
    pod: &Pod,
    machine: &str,
) -> Result<Duration, Failure> {
    let began = evicted(&cluster.of(), pod).await?;
    until("the pod is on another machine", WITHIN, async || {
        let now = cluster.of::<Pod>().get_opt(&pod.name_any()).await?;
        let other = now.filter(|now| now.uid() != pod.uid()).and_then(|now| machine_of(&now));
        Ok(other.filter(|other| other != machine))
    })
    .await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    cluster.wait_until_synced(began, agent, None, WITHIN).await?;
    Ok(began.elapsed())
}

pub(super) async fn cordon(testbed: &Testbed, machine: &str) -> Result<(), Failure> {
    patch_machine(testbed, machine, json!({ "unschedulable": true })).await
}

pub(super) async fn uncordon(testbed: &Testbed, machine: &str) -> Result<(), Failure> {
    patch_machine(testbed, machine, json!({ "unschedulable": false })).await
}

async fn patch_machine(testbed: &Testbed, machine: &str, spec: Value) -> Result<(), Failure> {
    let nodes: Api<Node> = Api::all(testbed.client.clone());
    let patch = Patch::Merge(json!({ "spec": spec }));
    nodes.patch(machine, &PatchParams::default(), &patch).await?;
    Ok(())
}

/// Evicts all pods of a machine, the cluster's last, which then waits; returns the number of the others.
async fn drained(cluster: &Cluster, pod: &Pod, machine: &str) -> Result<usize, Failure> {
    let mut others = evictable(cluster, machine).await?;
    others.retain(|other| other.uid() != pod.uid() && other.metadata.deletion_timestamp.is_none());
    for other in &others {
        let namespace = other.namespace().unwrap_or_default();
        evicted(&Api::namespaced(cluster.testbed.client.clone(), &namespace), other).await?;
    }
    emptied(cluster, pod, machine).await?;
    until("the machine is empty", WITHIN, async || {
        let left = evictable(cluster, machine).await?;
        let left: Vec<String> = left.iter().map(Pod::name_any).collect();
        expect(left.is_empty(), || format!("it still has {}", left.join(", ")))?;
        Ok(Some(()))
    })
    .await?;
    // The operator may have been among them, and must be back first.
    cluster.testbed.leader(WITHIN).await?;
    Ok(others.len())
}

/// Pods that `kubectl drain --ignore-daemonsets` evicts. It leaves pods without a controller; the agent is
/// one of them, and continues its load.
async fn evictable(cluster: &Cluster, machine: &str) -> Result<Vec<Pod>, Failure> {
    let there = ListParams::default().fields(&format!("spec.nodeName={machine}"));
    let mut pods = Api::<Pod>::all(cluster.testbed.client.clone()).list(&there).await?.items;
    pods.retain(|pod| {
        let mut owners = pod.owner_references().iter();
        let cared_for = owners.find(|owner| owner.controller == Some(true));
        // Static pods keep running, whatever happens to their mirror pods.
        let is_mirror = pod.annotations().contains_key("kubernetes.io/config.mirror");
        cared_for.is_some_and(|by| by.kind != "DaemonSet") && !is_mirror
    });
    Ok(pods)
}

/// Evicts the cluster's pod of a machine, which cannot start elsewhere: its disk stays there.
pub(super) async fn emptied(cluster: &Cluster, pod: &Pod, machine: &str) -> Result<(), Failure> {
    evicted(&cluster.of(), pod).await?;
    waits(cluster, pod).await?;
    let up = cluster.pods().await?.iter().filter(|pod| kubernetes::is_ready(pod)).count();
    expect(up == 2, || format!("{up} pods serve while {machine} is drained"))
}

/// Waits until the pod is recreated and unschedulable.
pub(super) async fn waits(cluster: &Cluster, pod: &Pod) -> Result<(), Failure> {
    until("the pod waits for its machine", WITHIN, async || {
        let now = cluster.of::<Pod>().get_opt(&pod.name_any()).await?;
        let other = now.filter(|now| now.uid() != pod.uid());
        Ok(other.filter(|now| machine_of(now).is_none()).map(drop))
    })
    .await
    .map(drop)
}

/// Evicts the pod as soon as its budget allows it; returns when.
async fn evicted(pods: &Api<Pod>, pod: &Pod) -> Result<Instant, Failure> {
    let name = pod.name_any();
    until("the disruption budget permits the eviction", WITHIN, async || {
        match pods.evict(&name, &EvictParams::default()).await {
            Ok(_) => Ok(Some(Instant::now())),
            // It is gone already.
            Err(Error::Api(status)) if status.code == 404 => Ok(Some(Instant::now())),
            Err(Error::Api(status)) if status.code == 429 => Ok(None),
            Err(error) => Err(error.into()),
        }
    })
    .await
    .map(|(when, _)| when)
}
