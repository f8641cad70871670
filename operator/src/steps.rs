//! Carries out the steps of a plan, each on exactly the object or node that the plan saw.

mod cluster_file;
mod evict;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{Api, DeleteParams, Patch, PatchParams, Preconditions};
use kube::{Client, Error};
use kvs_client::DutyOrder;
use kvs_operator_core::build::ResourceBuilder;
use kvs_operator_core::names::{
    DECOMMISSIONED, NODE, Names, REFUSED, RESCUE, RESTORE, RESTORED_BY, SIZE,
};
use kvs_operator_core::observed::{Ordinal, RestoreState};
use kvs_operator_core::plan::{BlockedReason, KeyringChange, Step};
use serde_json::{Value, json};
use thiserror::Error;
use uuid::Uuid;

pub use self::cluster_file::set_owner as set_identity_secret_owner;

use crate::api_error::describe;
use crate::nodes::{ApiError, NodeError};
use crate::objects::{self, ignore_not_found};
use crate::observe::Snapshot;

/// A step failed, or its result is unknown. The next reconciliation finds out.
#[derive(Debug, Error)]
pub enum StepError {
    /// No disruption is allowed now, in Kubernetes' words.
    #[error("{0}")]
    Budget(String),
    /// These budgets also select the pod.
    #[error("{}", .1.join(" and "))]
    Budgets(Ordinal, Vec<String>),
    #[error("{}", describe(.0))]
    Kubernetes(#[from] Error),
    #[error(transparent)]
    Node(#[from] NodeError),
    /// An object with a required name belongs to something else.
    #[error(
        "{kind} {name} exists and does not belong to this cluster: nothing is changed; give the KvsCluster another \
         name, or delete that {kind} if it is not needed"
    )]
    NameTaken { kind: String, name: String },
    /// The node refused the request.
    #[error(transparent)]
    NodeApi(#[from] ApiError),
    #[error("the cluster file cannot be changed: {0}")]
    ClusterFile(String),
    #[error("node {0} has no address")]
    NoAddress(Ordinal),
}

impl StepError {
    /// The reason to report for the blocked step.
    pub fn blocked_reason(&self) -> BlockedReason {
        match self {
            Self::Budget(why) => BlockedReason::DisruptionBudget(why.clone()),
            Self::Budgets(ordinal, names) => {
                BlockedReason::ConflictingBudgets(*ordinal, names.clone())
            }
            other => BlockedReason::StepFailed(other.to_string()),
        }
    }
}

pub async fn execute(
    client: &Client,
    builder: &ResourceBuilder<'_>,
    snapshot: &Snapshot,
    step: &Step,
) -> Result<(), StepError> {
    let namespace = builder.names.namespace.as_str();
    let names = &builder.names;
    match step {
        Step::CreateClusterFile => cluster_file::create(client, builder).await?,
        Step::ChangeKeyring { uid, resource_version, change } => {
            if let KeyringChange::Finish { .. } = change {
                cluster_file::rotate_token_key(snapshot).await?;
            }
            let observed = (uid.as_str(), resource_version.as_str());
            cluster_file::change_keyring(client, builder, observed, change).await?;
        }
        Step::AnnotateClaim { ordinal, uid, node, decommissioned, rescue } => {
            let node = node.map(|node| node.to_string());
            let mark = decommissioned.then(|| node.clone().unwrap_or_default());
            let rescue = rescue.then_some("true");
            let notes = json!({ NODE: node, DECOMMISSIONED: mark, RESCUE: rescue });
            annotate_claim(client, builder, *ordinal, uid, &notes).await?;
        }
        Step::SetClaimOwners { claims: all, set, delete_with_set } => {
            let owner = if *delete_with_set {
                owner_reference(names, set)
            } else {
                json!({ "$patch": "delete", "uid": set })
            };
            for (ordinal, uid) in all {
                let patch = Patch::Strategic(json!({
                    "metadata": { "uid": uid, "ownerReferences": [owner] },
                }));
                claim_api(client, namespace)
                    .patch(&names.claim(*ordinal), &PatchParams::default(), &patch)
                    .await?;
            }
        }
        Step::RejectRequests { ordinal, uid, requests } => {
            let requests = requests.iter().map(String::as_str).collect::<Vec<_>>().join(",");
            let requests = Some(requests).filter(|all| !all.is_empty());
            annotate_claim(client, builder, *ordinal, uid, &json!({ REFUSED: requests })).await?;
        }
        Step::CreateFirstClaim { size } => {
            objects::create(client, &builder.first_claim(*size)).await?;
        }
        Step::StartRestore { claim } => {
            if let Some(pod) = builder.restore_pod(claim) {
                objects::create(client, &pod).await?;
            }
        }
        Step::SetRestoreState { uid, restore } => {
            let mark = restore.map(RestoreState::name);
            let mut notes = json!({ RESTORE: mark });
            if *restore == Some(RestoreState::Done) {
                notes[RESTORED_BY] = json!(builder.cluster.metadata.uid);
            }
            annotate_claim(client, builder, 0, uid, &notes).await?;
        }
        Step::DeleteRestorePod { uid, resource_version } => {
            let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
            let params = with_preconditions(uid, Some(resource_version));
            ignore_not_found(pods.delete(&names.restore_pod(), &params).await.map(drop))?;
        }
        Step::ExpandClaim { ordinal, uid, size }
        | Step::ReduceClaimRequest { ordinal, uid, size } => {
            let storage = size.to_string();
            let patch = Patch::Merge(json!({
                "metadata": { "uid": uid, "annotations": { SIZE: storage } },
                "spec": { "resources": { "requests": { "storage": storage } } },
            }));
            claim_api(client, namespace)
                .patch(&names.claim(*ordinal), &PatchParams::default(), &patch)
                .await?;
        }
        Step::RecreateClaim { ordinal, uid, resource_version, pod } => {
            let claim = with_preconditions(uid, Some(resource_version));
            ignore_not_found(
                claim_api(client, namespace).delete(&names.claim(*ordinal), &claim).await.map(drop),
            )?;
            // Without its claim the pod is never scheduled.
            if let Some(uid) = pod {
                let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
                ignore_not_found(
                    pods.delete(&names.pod(*ordinal), &with_preconditions(uid, None))
                        .await
                        .map(drop),
                )?;
            }
        }
        Step::DeleteClaim { ordinal, uid, resource_version } => {
            let params = with_preconditions(uid, Some(resource_version));
            ignore_not_found(
                claim_api(client, namespace)
                    .delete(&names.claim(*ordinal), &params)
                    .await
                    .map(drop),
            )?;
        }
        Step::OrphanStatefulSet { uid, resource_version } => {
            let sets: Api<StatefulSet> = Api::namespaced(client.clone(), namespace);
            let orphan =
                DeleteParams::orphan().preconditions(preconditions(uid, Some(resource_version)));
            ignore_not_found(sets.delete(&names.cluster, &orphan).await.map(drop))?;
        }
        Step::EvictPod { ordinal, uid } => evict::evict(client, names, *ordinal, uid).await?,
        Step::DeletePod { ordinal, uid, resource_version } => {
            let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
            let params = with_preconditions(uid, Some(resource_version));
            ignore_not_found(pods.delete(&names.pod(*ordinal), &params).await.map(drop))?;
        }
        Step::DrainNode { ordinal, node } => {
            send_order(snapshot, *ordinal, *node, DutyOrder::Drain).await?;
        }
        Step::UndrainNode { ordinal, node } => {
            send_order(snapshot, *ordinal, *node, DutyOrder::Serve).await?;
        }
        Step::InitializeCluster { ordinal, node } => {
            send_order(snapshot, *ordinal, *node, DutyOrder::Found).await?;
        }
        Step::RemoveNode { ordinal, node } => {
            send_order(snapshot, *ordinal, *node, DutyOrder::Leave).await?;
        }
        Step::RejoinNode { ordinal, node } => {
            send_order(snapshot, *ordinal, *node, DutyOrder::Join).await?;
        }
        Step::ForgetNode { ordinal, node } => {
            let by =
                snapshot.observed.members.get(ordinal).ok_or(StepError::NoAddress(*ordinal))?.node;
            send_order(snapshot, *ordinal, by, DutyOrder::Forget(*node)).await?;
        }
    }
    Ok(())
}

/// The reference by which the controller of the `StatefulSet` recognizes its claims.
fn owner_reference(names: &Names, set: &str) -> Value {
    let (version, kind, name) = ("apps/v1", "StatefulSet", &names.cluster);
    json!({ "apiVersion": version, "kind": kind, "name": name, "uid": set, "controller": true })
}

fn claim_api(client: &Client, namespace: &str) -> Api<PersistentVolumeClaim> {
    Api::namespaced(client.clone(), namespace)
}

fn preconditions(uid: &str, version: Option<&str>) -> Preconditions {
    Preconditions { uid: Some(uid.to_owned()), resource_version: version.map(str::to_owned) }
}

fn with_preconditions(uid: &str, version: Option<&str>) -> DeleteParams {
    DeleteParams::default().preconditions(preconditions(uid, version))
}

/// Patches annotations of a claim; the uid makes the patch fail for another claim with this name.
async fn annotate_claim(
    client: &Client,
    builder: &ResourceBuilder<'_>,
    ordinal: Ordinal,
    uid: &str,
    notes: &Value,
) -> Result<(), Error> {
    let patch = Patch::Merge(json!({ "metadata": { "uid": uid, "annotations": notes } }));
    let claims = claim_api(client, &builder.names.namespace);
    claims.patch(&builder.names.claim(ordinal), &PatchParams::default(), &patch).await.map(drop)
}

async fn send_order(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    node: Uuid,
    order: DutyOrder,
) -> Result<(), StepError> {
    let nodes = snapshot.nodes.as_ref().ok_or(StepError::NoAddress(ordinal))?;
    let address = snapshot.addresses.get(&ordinal).ok_or(StepError::NoAddress(ordinal))?;
    Ok(nodes.order(*address, node, order).await?)
}
