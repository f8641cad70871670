//! Other releases of Kubernetes: API server and controller manager, without machines. They accept the
//! operator's objects, and reject invalid manifests with the same messages.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{Api, DeleteParams};
use serde_json::json;

use super::{Outcome, examples, invalid_manifests};
use crate::failure::{Failure, expect};
use crate::testbed::{Cluster, OPERATOR_NAMESPACE, Testbed};
use crate::wait::until;
use crate::{kubernetes, machine};

const WITHIN: Duration = Duration::from_mins(1);

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let script = testbed
        .versions()
        .ok_or_else(|| Failure::new("API servers of other releases cannot be started here"))?;
    let mut results = vec![format!("{}: everything above", testbed.version().await?)];
    for release in machine::run(script, &["list"]).await?.lines() {
        let judged = judge(testbed, namespace, script, release).await;
        machine::run(script, &["down", release]).await?;
        let judged = judged.map_err(|failure| Failure::new(format!("{release}: {failure}")))?;
        results.push(format!("{release}: {judged}"));
    }
    Ok(results.join("; "))
}

async fn judge(testbed: &Testbed, namespace: &str, script: &Path, release: &str) -> Outcome {
    let kubeconfig = machine::run(script, &["up", release]).await?;
    let kubeconfig = Path::new(kubeconfig.trim());
    let testbed = testbed.elsewhere(kubeconfig).await?;
    let version = testbed.version().await?;
    expect(version == release, || format!("its version is {version}"))?;
    testbed.apply_operator().await?;
    kubernetes::create_namespace(&testbed.client, namespace).await?;
    let refused = invalid_manifests::run(&testbed, namespace).await?;
    let examples = examples::run(&testbed, namespace).await?;
    let _operator = Operator::start(&testbed, kubeconfig)?;
    let made = grown(&testbed, namespace).await?;
    Ok(format!("{refused}; {examples}; {made}"))
}

/// Creates, changes and deletes a cluster, and one from a backup, as far as possible without machines.
async fn grown(testbed: &Testbed, namespace: &str) -> Result<String, Failure> {
    let cluster = Cluster::new(testbed, namespace, "db");
    let more = json!({ "service": { "perPod": true }, "topologySpread": [] });
    cluster.make(more).await?;
    pods(&cluster, 3).await?;
    let sets: Api<StatefulSet> = cluster.of();
    let before = sets.get("db").await?.metadata.generation;
    cluster.change_spec(json!({ "config": { "revisions": 5 }, "networkPolicy": false })).await?;
    until("the change is applied", WITHIN, async || {
        undisturbed(&cluster).await?;
        Ok((sets.get("db").await?.metadata.generation > before).then_some(()))
    })
    .await?;
    restored(testbed, namespace).await?;
    cluster.delete().await?;
    until("its objects are deleted", WITHIN, async || {
        let left = cluster.pods().await?.len() + usize::from(sets.get_opt("db").await?.is_some());
        Ok((left == 0).then_some(()))
    })
    .await?;
    let claims: Api<PersistentVolumeClaim> = cluster.of();
    let kept = claims.get_opt("data-db-0").await?.is_some();
    expect(kept, || "the disks were deleted with the cluster".into())?;
    Ok("a cluster created, changed and deleted by the operator".into())
}

async fn pods(cluster: &Cluster, count: usize) -> Result<(), Failure> {
    until(&format!("there are {count} pods"), WITHIN, async || {
        undisturbed(cluster).await?;
        Ok((cluster.pods().await?.len() == count).then_some(()))
    })
    .await?;
    Ok(())
}

/// Checks that the API server accepted every step so far.
async fn undisturbed(cluster: &Cluster) -> Result<(), Failure> {
    let all = cluster.get().await?.status.unwrap_or_default().conditions;
    let failed = all.into_iter().find(|one| one.reason == "StepFailed");
    failed.map_or(Ok(()), |one| Err(Failure::new(one.message)))
}

/// Checks that restore pod and claim are accepted.
async fn restored(testbed: &Testbed, namespace: &str) -> Result<(), Failure> {
    let cluster = Cluster::new(testbed, namespace, "restored");
    let backup = json!({
        "target": "s3://backups/db", "name": "kvs-000000000000-20260101T000000000Z",
        "secretName": "backup-key",
    });
    let identity = "db-identity";
    cluster
        .make(json!({ "identitySecret": identity, "bootstrap": { "fromBackup": backup } }))
        .await?;
    let pod = cluster.of::<Pod>();
    until("the restore pod exists", WITHIN, async || {
        undisturbed(&cluster).await?;
        Ok(pod.get_opt("restored-restore").await?)
    })
    .await?;
    cluster.delete().await?;
    let claims = cluster.of::<PersistentVolumeClaim>();
    claims.delete("data-restored-0", &DeleteParams::default()).await?;
    Ok(())
}

/// An operator process on this machine, which is killed on drop.
struct Operator(Child);

impl Operator {
    fn start(testbed: &Testbed, kubeconfig: &Path) -> Result<Self, Failure> {
        let log = std::fs::File::create(testbed.folder("versions")?.join("operator.log"))?;
        let started = Command::new("kvs-operator")
            .env("KUBECONFIG", kubeconfig)
            .args(["--namespace", OPERATOR_NAMESPACE, "--listen", "127.0.0.1:0"])
            .args(["--node-image", &testbed.image("kvs")])
            .stdin(Stdio::null())
            .stderr(log)
            .spawn()?;
        Ok(Self(started))
    }
}

impl Drop for Operator {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
