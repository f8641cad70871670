//! Restores a cluster that was lost with all its disks from an encrypted backup.

use std::time::Duration;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret, ServiceAccount};
use kube::ResourceExt as _;
use kube::api::{DeleteParams, Patch, PatchParams};
use kvs_testing::age;
use serde_json::{Value, json};

use super::{Outcome, backups, injected, lost};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Agent, Bucket, Cluster, Testbed};
use crate::wait::until;

const BACKED_UP: &str = include_str!("../../../../examples/kubernetes/backup-s3.yaml");
const EXAMPLE: &str = include_str!("../../../../examples/kubernetes/from-backup.yaml");
const WITHIN: Duration = Duration::from_mins(2);
/// Time until a missing backup is reported.
const NAMED: Duration = Duration::from_mins(1);
/// A backup that does not exist.
const ABSENT: &str = "kvs-000000000000-20260101T000000000Z";
/// A key that is written after the backup.
const LATER: &str = "e2e/later";

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let image = testbed.s3().ok_or_else(|| Failure::new("no S3 server is available"))?;
    let bucket = Bucket::start(testbed, namespace, image).await?;
    let (old, agent) =
        (Cluster::new(testbed, namespace, "db"), Agent::start(testbed, namespace).await?);
    let mut encrypting = bucket.spec();
    encrypting["config"]["backup_recipients"] = json!([age::RECIPIENT]);
    old.create_from(BACKED_UP, encrypting).await?;
    old.wait_until_settled(3, WITHIN).await?;
    agent.load("db", 300, 0).await?;
    tokio::time::sleep(Duration::from_secs(5)).await;
    let report = agent.stop_without_failures().await?;
    let (name, size) = back_up(&old).await?;
    put_later(&agent, &old).await?;
    lose(&old).await?;
    let named = absent_is_named(testbed, namespace, &bucket).await?;
    without_secret(&Cluster::new(testbed, namespace, "keyless"), spec(&bucket, &name)?).await?;
    // A sidecar of the restore pod never ends by itself.
    let meshed =
        if injected::join_mesh(testbed, namespace).await? { "in a service mesh " } else { "" };
    let new = Cluster::new(testbed, namespace, "restored");
    let spec = spec(&bucket, &name)?;
    make_with_wrong_key(&new, spec.clone()).await?;
    set_key(&new, age::PRIVATE_KEY).await?;
    testbed.kill_leader().await?;
    let restored = new.wait_until_settled(3, WITHIN).await?;
    let found = agent.find(&new.addresses().await?, Duration::from_secs(30)).await?;
    expect_no_later(&agent, &new).await?;
    let status = new.get().await?.status.unwrap_or_default();
    let skipped = status.conditions.iter().find(|one| one.type_ == "RestoreSkipped");
    expect(skipped.is_none(), || format!("after the restore: {skipped:?}"))?;
    let again = made_again(&new, &agent, spec).await?;
    Ok(format!(
        "{} writes in an encrypted backup of {size} bytes in S3; all disks deleted; restored without secretName; \
         a wrong key corrected; with the operator {} meanwhile, \
         {meshed}three nodes converged {restored:.0?} later, {} keys on every node and nothing later; a missing \
         backup reported after {named:.0?}; recreated on its disks, with later writes, in \
         {again:.0?}",
        report.written,
        testbed.describe_kill(),
        found.keys,
    ))
}

/// Creates a backup; returns its name and size.
pub(super) async fn back_up(cluster: &Cluster) -> Result<(String, i64), Failure> {
    let object = json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsBackup",
        "metadata": { "name": "last" }, "spec": { "cluster": cluster.name },
    });
    kubernetes::apply_object(&cluster.testbed.client, &cluster.namespace, &object).await?;
    let (status, _) = backups::over(cluster, "last").await?;
    let name = status.backup.clone().ok_or_else(|| Failure::new(format!("{status:?}")))?;
    expect(status.encrypted == Some(true), || format!("{status:?}"))?;
    Ok((name, status.size.unwrap_or_default()))
}

/// Restores without `secretName`. There is no STS here, so `spec.env` stands in for what a role adds to a pod.
async fn without_secret(cluster: &Cluster, mut spec: Value) -> Result<(), Failure> {
    let of_secret = |name: &str, key: &str| json!({ "name": name, "valueFrom": { "secretKeyRef": { "name": "backup-key", "key": key } } });
    spec["bootstrap"]["fromBackup"]["secretName"] = Value::Null;
    spec["replicas"] = json!(1);
    spec["inheritedMetadata"] = json!({ "annotations": { "example.org/role": "backups" } });
    spec["env"] = json!([
        of_secret("AWS_ACCESS_KEY_ID", "id"),
        of_secret("AWS_SECRET_ACCESS_KEY", "secret"),
        { "name": "KVS_BACKUP_KEY", "value": age::PRIVATE_KEY },
    ]);
    cluster.make(spec).await?;
    cluster.wait_until_settled(1, WITHIN).await?;
    let account = cluster.of::<ServiceAccount>().get(&cluster.name).await?;
    expect(account.annotations().contains_key("example.org/role"), || format!("{account:?}"))?;
    lose(cluster).await
}

/// A wrong key is reported without its text, and no empty cluster is created.
async fn make_with_wrong_key(cluster: &Cluster, spec: Value) -> Result<(), Failure> {
    set_key(cluster, age::WRONG_KEY).await?;
    cluster.make(spec).await?;
    let (message, _) =
        cluster.wait_for_condition("Degraded", "True", "RestoreFails", NAMED).await?;
    expect(message.contains("for other keys") && !message.contains(age::WRONG_KEY), || {
        message.clone()
    })?;
    expect(cluster.pods().await?.is_empty(), || "there are pods without the backup".into())
}

async fn set_key(cluster: &Cluster, key: &str) -> Result<(), Failure> {
    let patch = Patch::Merge(json!({ "stringData": { "age-key": key } }));
    cluster.of::<Secret>().patch("backup-key", &PatchParams::default(), &patch).await?;
    Ok(())
}

async fn put_later(agent: &Agent, cluster: &Cluster) -> Result<(), Failure> {
    let url = format!("{}/kv/{LATER}", cluster.url());
    let put = agent.ask("PUT", &url, Some("1"), None).await?;
    expect((200..300).contains(&put.status), || format!("{put:?}"))
}

async fn expect_no_later(agent: &Agent, cluster: &Cluster) -> Result<(), Failure> {
    let url = format!("{}/kv/{LATER}", cluster.url());
    let got = agent.ask("GET", &url, None, None).await?;
    expect(got.status == 404, || format!("what was written after the backup: {got:?}"))
}

/// Deletes the cluster and all its disks, but not its cluster file.
pub(super) async fn lose(cluster: &Cluster) -> Result<(), Failure> {
    cluster.delete().await?;
    for claim in cluster.claims().await? {
        let claims = cluster.of::<PersistentVolumeClaim>();
        claims.delete(&claim.name_any(), &DeleteParams::default()).await?;
    }
    until("all of it is gone", WITHIN, async || {
        let left = cluster.claims().await?.len() + cluster.pods().await?.len();
        Ok((left == 0).then_some(()))
    })
    .await?;
    Ok(())
}

/// Spec of the example for this backup, with the test's bucket.
fn spec(bucket: &Bucket, name: &str) -> Result<Value, Failure> {
    let mut objects = kubernetes::objects(EXAMPLE)?;
    let example = objects.first_mut().ok_or_else(|| Failure::new("the example has no object"))?;
    let mut spec = example["spec"].take();
    let backup = &mut spec["bootstrap"]["fromBackup"];
    (backup["name"], backup["endpoint"]) = (json!(name), json!(bucket.endpoint));
    backup["region"] = json!("us-east-1");
    spec["storage"]["size"] = json!("1Gi");
    spec["caConfigMap"] = json!(bucket.authority);
    Ok(spec)
}

/// A missing backup is reported, and no empty cluster is created.
async fn absent_is_named(
    testbed: &Testbed,
    namespace: &str,
    bucket: &Bucket,
) -> Result<Duration, Failure> {
    let wrong = Cluster::new(testbed, namespace, "wrong");
    wrong.make(spec(bucket, ABSENT)?).await?;
    let (message, took) =
        wrong.wait_for_condition("Degraded", "True", "RestoreFails", NAMED).await?;
    expect(message.contains(ABSENT), || format!("the message names no backup: {message}"))?;
    expect(wrong.pods().await?.is_empty(), || "there are pods without the backup".into())?;
    lose(&wrong).await?;
    let pod = wrong.of::<Pod>();
    until("the restore pod is gone", WITHIN, async || {
        Ok(pod.get_opt("wrong-restore").await?.is_none().then_some(()))
    })
    .await?;
    Ok(took)
}

/// Recreating the cluster does not restore the backup again over later writes, and reports that.
async fn made_again(cluster: &Cluster, agent: &Agent, spec: Value) -> Result<Duration, Failure> {
    agent.load("restored", 100, 0).await?;
    tokio::time::sleep(Duration::from_secs(3)).await;
    agent.stop_without_failures().await?;
    cluster.delete().await?;
    until("its pods are gone", WITHIN, async || Ok(cluster.pods().await?.is_empty().then_some(())))
        .await?;
    cluster.make(spec).await?;
    let took = cluster.wait_until_settled(3, WITHIN).await?;
    agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    cluster.wait_for_condition("RestoreSkipped", "True", "is not restored", NAMED).await?;
    lost::has_warning(cluster, "RestoreSkipped").await?;
    Ok(took)
}
