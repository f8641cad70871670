//! Scaling and hibernation under writes.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use kube::ResourceExt as _;
use kube::api::{DeleteParams, ListParams, WatchEvent, WatchParams};
use kvs_operator_core::names::{DECOMMISSIONED, NODE};
use kvs_testing::seed::Seed;
use rand::RngExt as _;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::{Outcome, drain};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::manual::{Terminal, blocks};
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

/// Longer, since operators are killed.
const WITHIN: Duration = Duration::from_mins(8);
/// Claims of nodes that exist only with five replicas.
const LEAVE: [&str; 2] = ["data-db-3", "data-db-4"];
/// Delay of a watch compared to a list.
const WATCH_DELAY: Duration = Duration::from_secs(20);

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) =
        (Cluster::new(testbed, namespace, "db"), Agent::start(testbed, namespace).await?);
    cluster.make(json!({ "storage": { "retain": "DeleteOnScaleDown" } })).await?;
    cluster.wait_until_settled(3, Duration::from_secs(90)).await?;
    agent.load("db", 200, 200).await?;
    Terminal::open(&cluster).await?.run(&blocks::SCALE.read()?).await?;
    let more = cluster.wait_until_settled(5, WITHIN).await?;
    let leaving = async {
        let fewer = to(&cluster, 3).await?;
        Ok((fewer, claims_are(&cluster, 3).await?))
    };
    let ((fewer, claims), _) = proven(&cluster, 3, leaving).await?;
    let changed = change_of_mind(&cluster).await?;
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    Ok(format!(
        "3→5 in {more:.0?}, 5→3 in {fewer:.0?}, only {LEAVE:?} deleted {claims:.0?} later, each marked as \
         decommissioned before; 3→2→3 twice mid-way in {changed:.0?}; {} writes, none failed; {} keys on every node",
        report.written, found.keys,
    ))
}

async fn to(cluster: &Cluster, replicas: i32) -> Result<Duration, Failure> {
    cluster.change_spec(json!({ "replicas": replicas })).await?;
    cluster.wait_until_settled(replicas, WITHIN).await
}

async fn claims_are(cluster: &Cluster, count: usize) -> Result<Duration, Failure> {
    let ((), took) = until("claims of nodes that left are gone", WITHIN, async || {
        let claims = cluster.claims().await?.len();
        expect(claims == count, || format!("there are {claims} claims"))?;
        Ok(Some(()))
    })
    .await?;
    Ok(took)
}

/// Performs a change that ends with this number of claims. Every deleted claim must have been marked as
/// decommissioned before, and only those of [`LEAVE`] may be deleted, each at least once. Returns the number
/// of deletions.
async fn proven<T>(
    cluster: &Cluster,
    count: usize,
    doing: impl Future<Output = Result<T, Failure>>,
) -> Result<(T, usize), Failure> {
    let mut claims = Claims::of(cluster).await?;
    let watching = async {
        loop {
            claims.follow(cluster, None).await?;
        }
    };
    let done = tokio::select! {
        fault = watching => fault,
        done = doing => done,
    }?;
    timeout(WATCH_DELAY, claims.follow(cluster, Some(count))).await??;
    let gone: BTreeSet<&str> = claims.gone.iter().map(String::as_str).collect();
    expect(gone == BTreeSet::from(LEAVE), || format!("the claims that were deleted: {gone:?}"))?;
    Ok((done, claims.gone.len()))
}

/// Claims of a cluster, followed by a watch.
struct Claims {
    version: String,
    /// Existing claims, and whether each is marked as decommissioned.
    there: BTreeMap<String, bool>,
    gone: Vec<String>,
}

impl Claims {
    async fn of(cluster: &Cluster) -> Result<Self, Failure> {
        let ours = ListParams::default().labels(&cluster.label());
        let list = cluster.of::<PersistentVolumeClaim>().list(&ours).await?;
        let there = list.items.iter().map(|claim| (claim.name_any(), has_left(claim))).collect();
        let version = list.metadata.resource_version.unwrap_or_default();
        Ok(Self { version, there, gone: Vec::new() })
    }

    /// Follows changes until there are this many, or until the watch ends.
    async fn follow(&mut self, cluster: &Cluster, count: Option<usize>) -> Result<(), Failure> {
        let ours = WatchParams::default().labels(&cluster.label());
        let api = cluster.of::<PersistentVolumeClaim>();
        let mut events = pin!(api.watch(&ours, &self.version).await?);
        while count != Some(self.there.len()) {
            let Some(event) = events.try_next().await? else { break };
            self.take(event)?;
        }
        Ok(())
    }

    fn take(&mut self, event: WatchEvent<PersistentVolumeClaim>) -> Result<(), Failure> {
        let (claim, is_gone) = match event {
            WatchEvent::Added(claim) | WatchEvent::Modified(claim) => (claim, false),
            WatchEvent::Deleted(claim) => (claim, true),
            WatchEvent::Bookmark(mark) => {
                self.version = mark.metadata.resource_version;
                return Ok(());
            }
            WatchEvent::Error(status) => return Err(Failure::new(status.message)),
        };
        let name = claim.name_any();
        self.version = claim.resource_version().unwrap_or_default();
        if !is_gone && claim.metadata.deletion_timestamp.is_none() {
            self.there.insert(name, has_left(&claim));
            return Ok(());
        }
        // The mark counts as of the deletion, not later.
        let proven = self.there.get(&name).is_some_and(|left| *left);
        expect(proven, || format!("{name} was deleted without being marked as decommissioned"))?;
        if is_gone {
            self.there.remove(&name);
            self.gone.push(name);
        }
        Ok(())
    }
}

/// Whether a claim is marked as decommissioned, for the node whose data it has.
fn has_left(claim: &PersistentVolumeClaim) -> bool {
    let (node, left) = (claim.annotations().get(NODE), claim.annotations().get(DECOMMISSIONED));
    left.is_some_and(|left| !left.is_empty()) && left == node
}

/// Scales to two and back to three: once while the third is drained, and once after it has left.
async fn change_of_mind(cluster: &Cluster) -> Result<Duration, Failure> {
    let began = Instant::now();
    cluster.change_spec(json!({ "replicas": 2 })).await?;
    until("the third is drained", WITHIN, async || {
        let pods = cluster.pods().await?;
        let third = pods.iter().find(|pod| pod.name_any() == "db-2");
        Ok(third.filter(|pod| !kubernetes::is_ready(pod)).map(drop))
    })
    .await?;
    to(cluster, 3).await?;
    cluster.change_spec(json!({ "replicas": 2 })).await?;
    until("the third has left", WITHIN, async || {
        let claims = cluster.claims().await?;
        let third = claims.iter().find(|claim| claim.name_any() == "data-db-2");
        Ok(third.is_none_or(|claim| claim.annotations().contains_key(DECOMMISSIONED)).then_some(()))
    })
    .await?;
    to(cluster, 3).await?;
    Ok(began.elapsed())
}

pub(super) async fn hibernate(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) =
        Cluster::start_with_agent(testbed, namespace, Duration::from_secs(90)).await?;
    agent.load("db", 200, 0).await?;
    sleep(Duration::from_secs(5)).await;
    let report = agent.stop_without_failures().await?;
    cluster.change_spec(json!({ "mode": "Hibernated" })).await?;
    let asleep = sleeps(&cluster).await?;
    cluster.change_spec(json!({ "replicas": 2 })).await?;
    sleeps(&cluster).await?;
    cluster.change_spec(json!({ "mode": "Running" })).await?;
    let awake = cluster.wait_until_settled(2, WITHIN).await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    let left = cluster.of::<PersistentVolumeClaim>().get_opt("data-db-2").await?;
    expect(left.is_some_and(|claim| claim.metadata.deletion_timestamp.is_none()), || {
        "the disk of the removed node was deleted, although it must be retained".into()
    })?;
    let woken = by_one_disk(&cluster, &agent, found.keys).await?;
    Ok(format!(
        "hibernated in {asleep:.0?}; 3→2 meanwhile; resumed and scaled down in {awake:.0?}, with the third disk \
         retained; hibernated again, and resumed from one disk, whose machine returned last, in {woken:.0?}; {} \
         writes before, {} keys on every node",
        report.written, found.keys,
    ))
}

/// Time in which empty nodes must not initialize a cluster.
const ALONE: Duration = Duration::from_secs(5);

/// Resumes a cluster of two with three nodes, of which only one has its disk, whose machine is away at first:
/// the empty nodes must not initialize another cluster.
async fn by_one_disk(cluster: &Cluster, agent: &Agent, keys: u64) -> Result<Duration, Failure> {
    let (claims, pods) = (cluster.of::<PersistentVolumeClaim>(), cluster.of::<Pod>());
    let machine = drain::machine_of(&pods.get("db-1").await?).unwrap_or_default();
    let lost = claims.get("data-db-0").await?.annotations().get(NODE).cloned();
    cluster.change_spec(json!({ "mode": "Hibernated" })).await?;
    cluster.wait_until_settled(0, WITHIN).await?;
    for empty in ["data-db-0", "data-db-2"] {
        claims.delete(empty, &DeleteParams::default()).await?;
    }
    drain::cordon(&cluster.testbed, &machine).await?;
    let began = Instant::now();
    let alone = async {
        cluster.change_spec(json!({ "mode": "Running", "replicas": 3, "forget": [lost] })).await?;
        until("the empty nodes run", WITHIN, async || {
            let now = cluster.pods().await?;
            let phases = now.iter().filter_map(|pod| pod.status.as_ref()?.phase.as_deref());
            Ok((phases.filter(|phase| *phase == "Running").count() == 2).then_some(()))
        })
        .await?;
        sleep(ALONE).await;
        let serve = cluster.pods().await?.iter().any(kubernetes::is_ready);
        expect(!serve, || "empty nodes serve without the one that has the data".into())
    };
    let alone = alone.await;
    drain::uncordon(&cluster.testbed, &machine).await?;
    alone?;
    cluster.wait_until_settled(3, WITHIN).await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    expect(found.keys == keys, || format!("{} keys, not {keys}", found.keys))?;
    Ok(began.elapsed())
}

/// Waits until the cluster is hibernated with all three disks.
async fn sleeps(cluster: &Cluster) -> Result<Duration, Failure> {
    let asleep = cluster.wait_until_settled(0, WITHIN).await?;
    let disks = cluster.claims().await?.len();
    expect(disks == 3, || format!("a hibernated cluster of three has {disks} disks"))?;
    Ok(asleep)
}

/// `storage.retain: Delete`: disks and identity are deleted with the `KvsCluster`.
pub(super) async fn retain_delete(testbed: &Testbed, namespace: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "db");
    cluster.make(json!({ "replicas": 1, "storage": { "retain": "Delete" } })).await?;
    cluster.wait_until_settled(1, Duration::from_secs(90)).await?;
    let secrets = cluster.of::<Secret>();
    let (disks, identity) = (cluster.claims().await?.len(), secrets.get_opt("db-identity").await?);
    expect(disks == 1 && identity.is_some(), || format!("{disks} disks before it is deleted"))?;
    cluster.delete().await?;
    let ((), took) = until("disk and identity are gone", WITHIN, async || {
        let left = cluster.claims().await?.len();
        let identity = secrets.get_opt("db-identity").await?.is_some();
        expect(left == 0 && !identity, || format!("{left} disks left, identity: {identity}"))?;
        Ok(Some(()))
    })
    .await?;
    Ok(format!("disk and identity gone {took:.0?} after the KvsCluster was deleted"))
}

/// Number of kills during scaling.
const KILLS: u32 = 20;
/// Every tenth time the pod is deleted, too: then the lease must expire, which takes longer.
const LEASED: u32 = 10;

/// Scales 3→5→3 while the leader is killed repeatedly and the status is erased.
pub(super) async fn killed(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) =
        (Cluster::new(testbed, namespace, "db"), Agent::start(testbed, namespace).await?);
    cluster.make(json!({ "storage": { "retain": "DeleteOnScaleDown" } })).await?;
    cluster.wait_until_settled(3, Duration::from_secs(90)).await?;
    agent.load("db", 200, 200).await?;
    let (began, killed) = (Instant::now(), Cell::new(false));
    let resizing = async {
        let mut rounds = 0;
        while !killed.get() {
            to(&cluster, 5).await?;
            to(&cluster, 3).await?;
            rounds += 1;
        }
        Ok::<u32, Failure>(rounds)
    };
    let killing = async {
        let mut random = Seed::choose().part(0);
        for kill in 1..=KILLS {
            sleep(Duration::from_millis(random.random_range(500..3_500))).await;
            if kill.is_multiple_of(LEASED) {
                testbed.kill_leader().await?;
            } else {
                // It leads again in its pod, which holds the lease. A second restart of a pod would be
                // delayed by the kubelet, so the next kill is of another pod.
                testbed.crash_leader().await?;
                testbed.stop_leader(Some(0)).await?;
            }
            if kill == KILLS / 2 {
                erase_status(&cluster).await?;
            }
        }
        killed.set(true);
        Ok::<(), Failure>(())
    };
    let both = async {
        let (rounds, ()) = tokio::try_join!(resizing, killing)?;
        claims_are(&cluster, 3).await?;
        Ok(rounds)
    };
    let (rounds, claims) = proven(&cluster, 3, Box::pin(both)).await?;
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    Ok(format!(
        "3→5→3 {rounds} times in {:.0?} with the operator killed by SIGKILL {KILLS} times, {} of these with its \
         pod, and the status erased in a step; {claims} claims deleted, each marked as decommissioned before; {} writes, \
         none failed; {} keys of checksum {:.16} on every node",
        began.elapsed(),
        KILLS / LEASED,
        report.written,
        found.keys,
        found.digest,
    ))
}

/// Erases the status during a step.
async fn erase_status(cluster: &Cluster) -> Result<(), Failure> {
    until("a status is erased in a step", WITHIN, async || {
        let now = cluster.get().await?;
        let conditions = now.status.iter().flat_map(|status| &status.conditions);
        let stepping = conditions.filter(|one| one.type_ == "Progressing" && one.status == "True");
        if stepping.count() == 0 {
            return Ok(None);
        }
        // Unless it has changed since.
        let version = now.resource_version().unwrap_or_default();
        cluster.erase_status(&version).await.map(Some)
    })
    .await?;
    Ok(())
}
