//! Deletes objects of the operator, or the KvsCluster without its objects, and restarts the StatefulSet by
//! hand. Pods keep running as long as Kubernetes keeps them.

use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Secret, Service, ServiceAccount};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{DeleteParams, Patch, PatchParams, PropagationPolicy};
use kube::{Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::Outcome;
use super::injected::without_warning;
use crate::failure::{Failure, expect};
use crate::testbed::{Cluster, Testbed};
use crate::wait::until;

const WITHIN: Duration = Duration::from_mins(2);
/// Annotation that `kubectl rollout restart` sets.
const RESTARTED: &str = "kubectl.kubernetes.io/restartedAt";

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) = Cluster::start_with_agent(testbed, namespace, WITHIN).await?;
    agent.load("db", 100, 100).await?;
    let pods = cluster.uids().await?;

    let sets = cluster.of::<StatefulSet>();
    let before = sets.get("db").await?.uid();
    sets.delete("db", &DeleteParams::orphan()).await?;
    until("there is another StatefulSet", WITHIN, async || {
        let now = sets.get_opt("db").await?.and_then(|set| set.uid());
        Ok(now.filter(|now| Some(now) != before.as_ref()))
    })
    .await?;
    cluster.wait_until_settled(3, WITHIN).await?;

    orphaned(&cluster).await?;
    cluster.make(json!({})).await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    adopted(&cluster).await?;
    expect(cluster.uids().await? == pods, || "pods were restarted".into())?;

    let restart =
        json!({ "spec": { "template": { "metadata": { "annotations": { RESTARTED: "now" } } } } });
    sets.patch("db", &PatchParams::default(), &Patch::Merge(restart)).await?;
    let restarted = restarted(&cluster, &pods).await?;
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    without_warning(&cluster).await?;
    gone_in_the_foreground(&cluster).await?;
    Ok(format!(
        "the StatefulSet deleted, and the KvsCluster deleted and recreated, both without their pods: none restarted; \
         `kubectl rollout restart` in {restarted:.0?}; {} writes and {} reads, none failed; {} keys on every node; a \
         deletion in the foreground kept only disks and identity",
        report.written, report.read, found.keys,
    ))
}

/// Deletes only the KvsCluster, and waits until it is gone and no object has it as its owner.
async fn orphaned(cluster: &Cluster) -> Result<(), Failure> {
    cluster.delete_with(&DeleteParams::orphan()).await?;
    gone(cluster).await?;
    until("the StatefulSet has no owner", WITHIN, async || {
        let set = cluster.of::<StatefulSet>().get("db").await?;
        Ok(set.owner_references().is_empty().then_some(()))
    })
    .await?;
    Ok(())
}

/// Until then, an apply would change the deleted object instead of creating another one.
async fn gone(cluster: &Cluster) -> Result<(), Failure> {
    until("the KvsCluster is gone", WITHIN, async || {
        Ok(matches!(cluster.get().await, Err(kube::Error::Api(status)) if status.code == 404)
            .then_some(()))
    })
    .await?;
    Ok(())
}

/// Waits until the new KvsCluster owns the existing objects.
async fn adopted(cluster: &Cluster) -> Result<(), Failure> {
    owned::<StatefulSet>(cluster).await?;
    owned::<Service>(cluster).await?;
    owned::<ServiceAccount>(cluster).await?;
    owned::<PodDisruptionBudget>(cluster).await
}

async fn owned<K>(cluster: &Cluster) -> Result<(), Failure>
where
    K: Resource<DynamicType = (), Scope = kube::core::NamespaceResourceScope>
        + Clone
        + DeserializeOwned
        + std::fmt::Debug,
{
    let owner = cluster.get().await?.uid().unwrap_or_default();
    until(&format!("its {} is adopted", K::kind(&())), WITHIN, async || {
        let object = cluster.of::<K>().get("db").await?;
        Ok(object.owner_references().iter().any(|one| one.uid == owner).then_some(()))
    })
    .await?;
    Ok(())
}

/// Waits until every pod is replaced and the cluster is settled.
async fn restarted(cluster: &Cluster, before: &[String]) -> Result<Duration, Failure> {
    let ((), took) = until("every pod is restarted", WITHIN, async || {
        let now = cluster.uids().await?;
        Ok((now.len() == before.len() && now.iter().all(|uid| !before.contains(uid))).then_some(()))
    })
    .await?;
    Ok(took + cluster.wait_until_settled(3, WITHIN).await?)
}

/// Deletes in the foreground like Argo CD: owned objects first.
async fn gone_in_the_foreground(cluster: &Cluster) -> Result<(), Failure> {
    let foreground = DeleteParams {
        propagation_policy: Some(PropagationPolicy::Foreground),
        ..DeleteParams::default()
    };
    cluster.delete_with(&foreground).await?;
    gone(cluster).await?;
    let (pods, set) =
        (cluster.pods().await?.len(), cluster.of::<StatefulSet>().get_opt("db").await?);
    expect(pods == 0 && set.is_none(), || {
        format!("the KvsCluster is gone before {pods} pods and its StatefulSet")
    })?;
    let (disks, identity) =
        (cluster.claims().await?.len(), cluster.of::<Secret>().get_opt("db-identity").await?);
    expect(disks == 3 && identity.is_some(), || {
        format!("{disks} disks are left, or the identity is gone")
    })
}
