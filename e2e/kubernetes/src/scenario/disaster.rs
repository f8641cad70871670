//! Disasters: lost pods, disks, machines and objects.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt as _;
use kube::api::DeleteParams;
use serde_json::json;
use tokio::time::Instant;

use super::{Outcome, drain};
use crate::failure::{Failure, expect};
use crate::kubernetes::{self, Scheme};
use crate::load::Report;
use crate::manual::{Terminal, blocks};
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

/// Duration of the network partition.
const CUT: Duration = Duration::from_mins(2);
const RECOVERY_DEADLINE: Duration = Duration::from_secs(30);
/// Longer than the deadline, so that a failure reports the actual time.
const TIMEOUT: Duration = Duration::from_mins(2);

/// Creates a cluster and starts writing.
async fn writing(testbed: &Testbed, namespace: &str) -> Result<(Cluster, Agent), Failure> {
    let (cluster, agent) =
        Cluster::start_with_agent(testbed, namespace, Duration::from_secs(90)).await?;
    agent.load("db", 300, 0).await?;
    tokio::time::sleep(Duration::from_secs(5)).await;
    Ok((cluster, agent))
}

/// Creates a cluster with data.
async fn written(testbed: &Testbed, namespace: &str) -> Result<(Cluster, Agent, Report), Failure> {
    let (cluster, agent) = writing(testbed, namespace).await?;
    let report = agent.stop_without_failures().await?;
    Ok((cluster, agent, report))
}

/// Like [`recovers`], but under writes, all acknowledged ones of which must be there; returns a summary.
async fn recovers_from_load(
    cluster: &Cluster,
    agent: &Agent,
    began: Instant,
) -> Result<String, Failure> {
    cluster.wait_until_settled(3, TIMEOUT).await?;
    cluster.wait_until_synced(began, agent, None, TIMEOUT).await?;
    let (took, report) = (began.elapsed(), agent.end().await?);
    let found = agent.find(&cluster.addresses().await?, RECOVERY_DEADLINE).await?;
    expect(took <= RECOVERY_DEADLINE, || {
        format!("converged after {took:.1?}, not within {RECOVERY_DEADLINE:?}")
    })?;
    Ok(format!(
        "converged after {took:.1?}; {} acknowledged writes before, meanwhile and after, {} failed ones; {} \
         keys on every node",
        report.written, report.failed, found.keys
    ))
}

/// Waits until the cluster has recovered, by syncs since `began`; returns the time since then.
async fn recovers(
    cluster: &Cluster,
    agent: &Agent,
    began: Instant,
) -> Result<(Duration, u64), Failure> {
    cluster.wait_until_settled(3, TIMEOUT).await?;
    cluster.wait_until_synced(began, agent, None, TIMEOUT).await?;
    let took = began.elapsed();
    let found = agent.find(&cluster.addresses().await?, RECOVERY_DEADLINE).await?;
    expect(took <= RECOVERY_DEADLINE, || {
        format!("converged after {took:.1?}, not within {RECOVERY_DEADLINE:?}")
    })?;
    Ok((took, found.keys))
}

pub(super) async fn all_pods(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) = writing(testbed, namespace).await?;
    let before = cluster.pods().await?;
    for pod in &before {
        let now = DeleteParams { grace_period_seconds: Some(0), ..DeleteParams::default() };
        cluster.of::<Pod>().delete(&pod.name_any(), &now).await?;
    }
    let began = Instant::now();
    others_than(&cluster, &before).await?;
    recovers_from_load(&cluster, &agent, began).await
}

async fn others_than(cluster: &Cluster, before: &[Pod]) -> Result<(), Failure> {
    until("there are other pods", TIMEOUT, async || {
        let now = cluster.pods().await?;
        let same = |pod: &Pod| before.iter().any(|old| old.metadata.uid == pod.metadata.uid);
        Ok((!now.is_empty() && !now.iter().any(same)).then_some(()))
    })
    .await?;
    Ok(())
}

/// Deletes a claim with its pod: the next node is a new one.
pub(super) async fn disk(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent, report) = written(testbed, namespace).await?;
    let lost = cluster.pods().await?.pop().ok_or_else(|| Failure::new("there is no pod"))?;
    let (pod, claim) = (lost.name_any(), format!("data-{}", lost.name_any()));
    let claims = cluster.of::<PersistentVolumeClaim>();
    let old = claims.get(&claim).await?;
    claims.delete(&claim, &DeleteParams::default()).await?;
    let began = Instant::now();
    cluster.delete_pod(&lost).await?;
    until("there is another disk", TIMEOUT, async || {
        let new = claims.get_opt(&claim).await?;
        Ok(new.filter(|new| new.uid() != old.uid()))
    })
    .await?;
    let forgotten = node_of(&old);
    // The old node stays a member until it is forgotten.
    if let Some(node) = &forgotten {
        cluster.wait_for_condition("MemberWithoutPod", "True", node, TIMEOUT).await?;
        until("the plugin lists the member without a pod", TIMEOUT, async || {
            let members = cluster.plugin(&["members", "db"]).await?;
            let is_listed =
                members.lines().any(|line| line.contains("NoPod") && line.contains(node));
            expect(is_listed, || members).map(Some)
        })
        .await?;
        let forget =
            blocks::FORGET.read()?.replace("0190b6f2-4c1e-4c7e-9d0a-0a8a3c1f2b11", node)?;
        cluster.change(forget.yaml()?).await?;
    }
    let (took, _) = recovers(&cluster, &agent, began).await?;
    let RecoveryTimes { fixed, moved } = machine_gone(&cluster, &agent).await?;
    let (wiped, keys) = wiped(&cluster, &agent).await?;
    Ok(format!(
        "{pod} with an empty disk converged after {took:.1?}, its old node {} forgotten; with another \
         machine lost for good, both others restarted with a fix by rollout.override in {fixed:.0?}, then \
         `kubectl kvs replace` in {moved:.0?}; the same disk, but wiped: {wiped}; {} writes before, {keys} keys on \
         every node",
        forgotten.as_deref().unwrap_or("unknown"),
        report.written,
    ))
}

/// Recovery times after the loss of a machine.
struct RecoveryTimes {
    /// Until the others have an urgent change.
    fixed: Duration,
    /// Until the lost node is replaced.
    moved: Duration,
}

/// Loses a machine with its disk: an urgent change is rolled out to the others, then the member is replaced.
async fn machine_gone(cluster: &Cluster, agent: &Agent) -> Result<RecoveryTimes, Failure> {
    let pod = cluster.of::<Pod>().get("db-1").await?;
    let machine = machine_of(&pod);
    drain::cordon(&cluster.testbed, &machine).await?;
    let without = async {
        cluster.delete_pod(&pod).await?;
        drain::waits(cluster, &pod).await?;
        Ok(RecoveryTimes { fixed: fixed(cluster).await?, moved: replaced(cluster).await? })
    };
    let without: Result<RecoveryTimes, Failure> = without.await;
    drain::uncordon(&cluster.testbed, &machine).await?;
    let without = without?;
    agent.find(&cluster.addresses().await?, RECOVERY_DEADLINE).await?;
    Ok(without)
}

/// While a pod is down, the others are only restarted with `rollout.override`.
async fn fixed(cluster: &Cluster) -> Result<Duration, Failure> {
    let serving = async || {
        let mut pods = cluster.pods().await?;
        pods.retain(kubernetes::is_ready);
        Ok::<BTreeSet<_>, Failure>(pods.into_iter().filter_map(|pod| pod.metadata.uid).collect())
    };
    let before = serving().await?;
    cluster.change_spec(json!({ "config": { "revisions": 5 } })).await?;
    cluster
        .wait_for_condition("Progressing", "True", "restart pod 2: pod 1 is not ready", TIMEOUT)
        .await?;
    let expiring =
        |time: &str| blocks::OVERRIDE.read()?.replace("2026-01-31T12:00:00Z", time)?.yaml();
    cluster.change(expiring("2020-01-01T00:00:00Z")?).await?;
    cluster.wait_for_condition("OverrideExpired", "True", "2020-01-01", TIMEOUT).await?;
    expect(serving().await? == before, || "a pod was restarted while a machine was lost".into())?;
    cluster.change(expiring("2100-01-01T00:00:00Z")?).await?;
    let ((), took) = until("both others serve with the fix", TIMEOUT, async || {
        let now = serving().await?;
        Ok((now.len() == before.len() && now.is_disjoint(&before)).then_some(()))
    })
    .await?;
    cluster.change_spec(json!({ "rollout": { "override": null } })).await?;
    Ok(took)
}

async fn replaced(cluster: &Cluster) -> Result<Duration, Failure> {
    let claims = cluster.of::<PersistentVolumeClaim>();
    let old = claims.get("data-db-1").await?;
    let began = Instant::now();
    Terminal::open(cluster).await?.run(&blocks::REPLACE.read()?.replace("db 2", "db 1")?).await?;
    cluster.wait_until_settled(3, TIMEOUT).await?;
    let new = claims.get("data-db-1").await?;
    expect(new.uid() != old.uid(), || "the pod is back on its old disk".into())?;
    Ok(began.elapsed())
}

/// Erases a disk, as after a repair: the node becomes a new one with its old claim.
async fn wiped(cluster: &Cluster, agent: &Agent) -> Result<(String, u64), Failure> {
    let (testbed, pod) = (&cluster.testbed, cluster.of::<Pod>().get("db-0").await?);
    if !testbed.has_machines() {
        let keys = agent.find(&cluster.addresses().await?, RECOVERY_DEADLINE).await?.keys;
        return Ok(("not run, disks cannot be reached here".into(), keys));
    }
    let claims = cluster.of::<PersistentVolumeClaim>();
    let claim = claims.get("data-db-0").await?;
    let old =
        node_of(&claim).ok_or_else(|| Failure::new("data-db-0 has no annotation with its node"))?;
    let volume = claim.spec.and_then(|spec| spec.volume_name).unwrap_or_default();
    let machine = machine_of(&pod);
    drain::cordon(testbed, &machine).await?;
    let done = async {
        cluster.delete_pod(&pod).await?;
        drain::waits(cluster, &pod).await?;
        testbed.wipe(&volume).await
    };
    let done = done.await;
    drain::uncordon(testbed, &machine).await?;
    done?;
    let began = Instant::now();
    cluster.change_spec(json!({ "forget": [old] })).await?;
    let (took, keys) = recovers(cluster, agent, began).await?;
    let new = node_of(&claims.get("data-db-0").await?);
    expect(new.as_ref().is_some_and(|new| *new != old), || {
        format!("the claim belongs to {new:?}")
    })?;
    Ok((format!("converged after {took:.1?}"), keys))
}

fn node_of(claim: &PersistentVolumeClaim) -> Option<String> {
    claim.annotations().get("kvs.kalzu.dev/node").cloned()
}

/// Cuts a machine and its pod off from the others. Both sides continue writing.
pub(super) async fn network_partition(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent, _) = written(testbed, namespace).await?;
    let pods = cluster.pods().await?;
    let outside = machine_of(&cluster.of::<Pod>().get("agent").await?);
    let pod = pods.iter().find(|pod| machine_of(pod) != outside);
    let pod = pod.ok_or_else(|| Failure::new("all pods are on one machine"))?;
    let (machine, there) = (machine_of(pod), Scheme::Tls.addresses(std::slice::from_ref(pod)));
    let within = Agent::on_machine(testbed, namespace, "within", &machine).await?;
    agent.load("db", 100, 0).await?;
    within.load_at(there.concat(), 100, 0).await?;
    let number = machine.trim_start_matches("node-").to_owned();
    // Traffic between pods of one machine passes its firewall, too.
    let cut = "add table inet cut; \
               add chain inet cut in { type filter hook prerouting priority -300; }; \
               add rule inet cut in iifname eth0 drop; \
               add chain inet cut out { type filter hook postrouting priority -300; }; \
               add rule inet cut out oifname eth0 drop";
    testbed.on_machine(&number, &["nft", cut]).await?;
    tokio::time::sleep(CUT).await;
    testbed.on_machine(&number, &["nft", "delete table inet cut"]).await?;
    let began = Instant::now();
    cluster.wait_until_settled(3, TIMEOUT).await?;
    cluster.wait_until_synced(began, &agent, None, TIMEOUT).await?;
    let took = began.elapsed();
    let (outside, inside) = (agent.end().await?, within.end().await?);
    expect(inside.failed == 0 && inside.written > 1_000, || {
        format!("the node that was cut off did not continue: {inside:?}")
    })?;
    let at = cluster.addresses().await?;
    let keys = agent.find(&at, RECOVERY_DEADLINE).await?.keys
        + within.find(&at, RECOVERY_DEADLINE).await?.keys;
    expect(took <= RECOVERY_DEADLINE, || {
        format!("converged after {took:.1?}, not within {RECOVERY_DEADLINE:?}")
    })?;
    Ok(format!(
        "converged {took:.1?} after the machine's return; writes that were acknowledged meanwhile: {} \
         outside, {} by the node that was cut off; {keys} keys on every node",
        outside.written, inside.written,
    ))
}

fn machine_of(pod: &Pod) -> String {
    pod.spec.as_ref().and_then(|spec| spec.node_name.clone()).unwrap_or_default()
}

pub(super) async fn recreate_cluster(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) = writing(testbed, namespace).await?;
    cluster.delete().await?;
    until("its pods are gone", TIMEOUT, async || {
        Ok(kubernetes::pods(&testbed.client, namespace, "db").await?.is_empty().then_some(()))
    })
    .await?;
    expect(cluster.claims().await?.len() == 3, || {
        "disks were deleted with their KvsCluster".into()
    })?;
    let began = Instant::now();
    cluster.make(json!({})).await?;
    recovers_from_load(&cluster, &agent, began).await
}
