//! Backups leave the data disk by a download or on a volume, and start a cluster from there.

use std::time::Duration;

use kube::api::DeleteParams;
use kvs_operator_core::crd::KvsBackupSchedule;
use kvs_testing::age;
use serde_json::{Value, json};

use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::manual::Terminal;
use crate::scenario::{Outcome, restore};
use crate::testbed::Cluster;

const VOLUME: &str = include_str!("../../../../../examples/kubernetes/backup-volume.yaml");
const RESTORED: &str = include_str!("../../../../../examples/kubernetes/from-backup-volume.yaml");
const UPLOAD: &str = include_str!("../../../../../examples/kubernetes/backup-upload.yaml");
const WITHIN: Duration = Duration::from_mins(2);

/// Takes a cluster of three nodes with this backup on one of its disks, and deletes it.
pub(super) async fn run(cluster: &Cluster, backup: &str) -> Outcome {
    cluster.of::<KvsBackupSchedule>().delete("nightly", &DeleteParams::default()).await?;
    download(cluster, backup, "tar.zst").await?;
    unusable_claims(cluster).await?;
    restore::lose(cluster).await?;

    let replicas = start_with_volume(cluster).await?;
    // The last node makes the backup.
    cluster.kvs_in(&format!("db-{}", replicas - 1), &["put", "saved", "4711"]).await?;
    let (name, _) = restore::back_up(cluster).await?;
    cluster.wait_for_condition("BackedUp", "True", &name, WITHIN).await?;
    download(cluster, &name, "tar.zst.age").await?;
    // No image here has tar. This leaves the same as `kubectl cp`: an archive without its manifest.
    cluster.kvs(&["backup", "download", &name, &format!("/backups/{name}.tar.zst.age")]).await?;
    restore::lose(cluster).await?;

    let restored = Cluster::new(&cluster.testbed, &cluster.namespace, "restored");
    for target in ["/backups/db", "/backups"] {
        start_from(&restored, target, &name).await?;
    }
    Ok(format!(
        "two downloads; unusable claims restart no pod; an encrypted backup on a volume with {replicas} of 3 nodes, \
         restored with and without its manifest"
    ))
}

/// The file is private, and a second download does not replace it.
async fn download(cluster: &Cluster, name: &str, extension: &str) -> Result<(), Failure> {
    let commands = format!(
        "kubectl kvs download db {name}
         ls -l {name}.{extension}
         kubectl kvs download db {name} 2>&1 || true
         kubectl kvs download db absent 2>&1 || true"
    );
    let printed = Terminal::open(cluster).await?.shell(&commands).await?;
    let expected = ["-rw-------", "exists already", "db-0: it is not in"];
    expect(expected.iter().all(|text| printed.contains(text)), || printed.clone())
}

async fn unusable_claims(cluster: &Cluster) -> Result<(), Failure> {
    let before = cluster.uids().await?;
    cluster.change_spec(json!({ "storage": { "backupClaim": "upload" } })).await?;
    cluster.wait_for_condition("Degraded", "True", "upload does not exist", WITHIN).await?;
    apply(cluster, &claim(UPLOAD)?).await?;
    cluster.wait_for_condition("Degraded", "True", "ReadWriteMany", WITHIN).await?;
    expect(cluster.uids().await? == before, || "a pod restarted for an unusable claim".into())
}

/// Returns the number of nodes. Only `e2e/cluster` is known to have volumes that several machines can mount.
async fn start_with_volume(cluster: &Cluster) -> Result<i32, Failure> {
    let (replicas, class, mode) = if cluster.testbed.has_machines() {
        (3, Some("floating"), "ReadWriteMany")
    } else {
        (1, None, "ReadWriteOnce")
    };
    let mut claim = claim(VOLUME)?;
    claim["spec"]["storageClassName"] = json!(class);
    claim["spec"]["accessModes"] = json!([mode]);
    apply(cluster, &claim).await?;
    let spec = json!({ "replicas": replicas, "config": { "backup_recipients": [age::RECIPIENT] } });
    cluster.create_from(VOLUME, spec).await?;
    cluster.wait_until_settled(replicas, WITHIN).await?;
    Ok(replicas)
}

/// `join_only` must not prevent the restore, since the cluster is no site.
async fn start_from(cluster: &Cluster, target: &str, name: &str) -> Result<(), Failure> {
    let key = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "age" },
        "stringData": { "age-key": age::PRIVATE_KEY },
    });
    apply(cluster, &key).await?;
    let backup = json!({ "target": target, "name": name, "secretName": "age" });
    let spec = json!({ "replicas": 1, "bootstrap": { "fromBackup": backup }, "config": { "join_only": true } });
    cluster.create_from(RESTORED, spec).await?;
    cluster.wait_until_settled(1, WITHIN).await?;
    let value = cluster.kvs(&["get", "saved"]).await?;
    expect(value.trim() == "4711", || format!("restored from {target}: {value}"))?;
    restore::lose(cluster).await
}

fn claim(example: &str) -> Result<Value, Failure> {
    kubernetes::objects(example)?
        .into_iter()
        .next()
        .ok_or_else(|| Failure::new("the example has no claim"))
}

async fn apply(cluster: &Cluster, object: &Value) -> Result<(), Failure> {
    Ok(kubernetes::apply_object(&cluster.testbed.client, &cluster.namespace, object).await?)
}
