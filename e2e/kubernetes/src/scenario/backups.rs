//! `KvsBackup` and `KvsBackupSchedule`: each backup is created once, even if the operator is killed.

pub(super) mod on_disk;
mod without_s3;

use std::collections::BTreeSet;
use std::time::Duration;

use kube::ResourceExt as _;
use kube::api::{Api, ListParams};
use kvs_operator_core::crd::{BackupPhase, KvsBackup, KvsBackupStatus};
use serde_json::{Value, json};

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::manual::{Terminal, blocks};
use crate::testbed::{Cluster, Testbed};
use crate::wait::until;

const ONE: &str = include_str!("../../../../examples/kubernetes/backup.yaml");
const NIGHTLY: &str = include_str!("../../../../examples/kubernetes/backup-schedule.yaml");
/// Timeout of a backup.
const MADE: Duration = Duration::from_mins(1);
/// Time for two backups of a schedule that runs every minute, and for the deletion of the first.
const TWICE: Duration = Duration::from_secs(200);
/// Number of backups while operators are killed.
const KILLS: usize = 5;

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "db");
    kubernetes::apply(&testbed.client, namespace, ONE).await?;
    let waits = until("it waits for its cluster", MADE, async || {
        let status = status(&cluster, "before-the-upgrade").await?;
        Ok(status.message.filter(|message| message.contains("there is no KvsCluster db")))
    });
    waits.await?;
    cluster.make(json!({})).await?;
    cluster.wait_until_settled(3, Duration::from_secs(90)).await?;
    let (first, took) = over(&cluster, "before-the-upgrade").await?;
    expect(first.phase == BackupPhase::Succeeded && first.size > Some(0), || format!("{first:?}"))?;
    cluster_shows_backups(&cluster, first.backup.as_deref().unwrap_or_default()).await?;
    let kills = killed(&cluster).await?;
    let made = on_disks(&cluster).await?;
    let known = backups(&cluster).await?;
    let reported: BTreeSet<String> =
        known.iter().filter_map(|one| one.status.as_ref()?.backup.clone()).collect();
    expect(made == reported, || {
        format!("the nodes have {made:?}, but KvsBackups report {reported:?}")
    })?;
    as_in_manual(&cluster).await?;
    let minutes = scheduled(&cluster).await?;
    let without_s3 = without_s3::run(&cluster, &first.backup.unwrap_or_default()).await?;
    Ok(format!(
        "one in {took:.1?}; {KILLS} created as the operator was stopped, the first time {}: {kills}; {} backups, each with one \
         KvsBackup; every minute: two made and the first KvsBackup deleted within {minutes:.0?}; {without_s3}",
        cluster.testbed.describe_kill(),
        made.len(),
    ))
}

/// No `KvsBackup` reports the target of the second cluster.
async fn cluster_shows_backups(cluster: &Cluster, last: &str) -> Result<(), Failure> {
    let failing = Cluster::new(&cluster.testbed, &cluster.namespace, "failing");
    failing.make(json!({ "replicas": 1, "config": { "backup_target": "/read-only" } })).await?;
    cluster.wait_for_condition("BackedUp", "False", &format!("{last}, on the disk"), MADE).await?;
    failing.wait_for_condition("BackedUp", "False", "BackupFailed: failing-0: ", MADE).await?;
    failing.wait_for_condition("Degraded", "True", "`backup_target`", MADE).await?;
    let script = "kubectl get kvs --no-headers | awk '{ print $1, $7, $8 ~ /^[0-9]/ }'";
    let rows = Terminal::open(cluster).await?.shell(script).await?;
    expect(rows == "db Settled 1\nfailing Degraded 0\n", || format!("kubectl shows {rows}"))?;
    failing.delete().await
}

fn all(cluster: &Cluster) -> Api<KvsBackup> {
    cluster.of()
}

async fn backups(cluster: &Cluster) -> Result<Vec<KvsBackup>, Failure> {
    Ok(all(cluster).list(&ListParams::default()).await?.items)
}

async fn status(cluster: &Cluster, name: &str) -> Result<KvsBackupStatus, Failure> {
    Ok(all(cluster).get(name).await?.status.unwrap_or_default())
}

/// Waits until a backup is finished.
pub(super) async fn over(
    cluster: &Cluster,
    name: &str,
) -> Result<(KvsBackupStatus, Duration), Failure> {
    until(&format!("{name} is over"), MADE, async || {
        let status = status(cluster, name).await?;
        Ok(status.phase.is_over().then_some(status))
    })
    .await
}

/// Creates backups while the operator is killed; returns their results.
async fn killed(cluster: &Cluster) -> Result<String, Failure> {
    let mut failed = 0;
    for number in 0..KILLS {
        let name = format!("killed-{number}");
        let object = json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsBackup",
            "metadata": { "name": name }, "spec": { "cluster": cluster.name },
        });
        kubernetes::apply_object(&cluster.testbed.client, &cluster.namespace, &object).await?;
        let testbed = &cluster.testbed;
        // The lease of a killed operator must expire: once is enough.
        let ended = if number == 0 {
            testbed.kill_leader().await
        } else {
            testbed.stop_leader(Some(0)).await
        };
        ended?;
        let (status, _) = over(cluster, &name).await?;
        failed += usize::from(status.phase == BackupPhase::Failed);
    }
    Ok(format!("{} made, {failed} reported as failed", KILLS - failed))
}

/// Names of all backups on the nodes.
async fn on_disks(cluster: &Cluster) -> Result<BTreeSet<String>, Failure> {
    let mut names = BTreeSet::new();
    for pod in cluster.pods().await? {
        for name in cluster.backups_of(&pod.name_any()).await? {
            names.insert(name);
        }
    }
    Ok(names)
}

/// Creates a backup with the plugin, and the schedule of the example.
async fn as_in_manual(cluster: &Cluster) -> Result<(), Failure> {
    let before = on_disks(cluster).await?;
    let terminal = Terminal::open(cluster).await?;
    let printed = terminal.run(&blocks::BACK_UP.read()?).await?;
    let after = on_disks(cluster).await?;
    let is_reported = after.difference(&before).any(|name| printed.contains(name));
    expect(is_reported && printed.contains("0 3 * * *"), || {
        format!("the nodes have {after:?}, and the commands printed {printed}")
    })
}

/// Runs a schedule every minute that keeps one backup; returns the time until the first is deleted.
async fn scheduled(cluster: &Cluster) -> Result<Duration, Failure> {
    let mut objects = kubernetes::objects(NIGHTLY)?;
    let schedule: &mut Value =
        objects.first_mut().ok_or_else(|| Failure::new("the example has no object"))?;
    schedule["spec"]["schedule"] = json!("* * * * *");
    schedule["spec"]["keep"] = json!(1);
    kubernetes::apply_object(&cluster.testbed.client, &cluster.namespace, schedule).await?;
    let mut seen = BTreeSet::new();
    let ((), took) = until("the first of two is deleted", TWICE, async || {
        let now: Vec<KvsBackup> = backups(cluster).await?;
        let own = now.iter().filter(|one| one.name_any().starts_with("nightly-"));
        let running = own
            .clone()
            .filter(|one| !one.status.as_ref().is_some_and(|status| status.phase.is_over()));
        expect(running.count() <= 1, || "two backups run at the same time".into())?;
        let own: BTreeSet<String> = own.map(kube::ResourceExt::name_any).collect();
        let gone = seen.difference(&own).count();
        seen.extend(own);
        Ok((seen.len() >= 2 && gone == 1).then_some(()))
    })
    .await?;
    Ok(took)
}
