//! The status of a `KvsConfigMap`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kvs_types::UnixMillis;

use super::Copied;
use crate::crd::{ConfigSource, DeploymentStatus, KvsConfigMap, KvsConfigMapStatus};
use crate::ready::ReadyCondition;
use crate::status::time;

/// The reasons that waiting does not end. Flux and Helm take the condition `Stalled` for a failure.
const REFUSALS: [&str; 8] = [
    "Refused",
    "Held",
    "KeysTaken",
    "KeyMissing",
    "InvalidName",
    "InvalidPrefix",
    "NamesCollide",
    "TooLarge",
];

/// How the keys have become equal to their object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deployed {
    pub deployment: Option<DeploymentStatus>,
    /// Why they have just been written one by one.
    pub not_atomic: Option<String>,
}

/// Equals the previous status if nothing changed.
pub fn status(
    map: &KvsConfigMap,
    ready: &ReadyCondition,
    copied: Option<Copied>,
    now: UnixMillis,
) -> KvsConfigMapStatus {
    deployed_status(map, ready, copied.map(|copied| (copied, Deployed::default())), now)
}

/// The same with a deployment. `synced` is `None` if object and keys may differ.
pub fn deployed_status(
    map: &KvsConfigMap,
    ready: &ReadyCondition,
    synced: Option<(Copied, Deployed)>,
    now: UnixMillis,
) -> KvsConfigMapStatus {
    let (mut status, mut ready) = (map.status.clone().unwrap_or_default(), ready.clone());
    // Its counts are not read while object and keys differ, and only complete ones stay true.
    status.deployment.take_if(|last| !last.awaited.is_empty());
    let mut delivered = ReadyCondition::not_ready(ready.reason, "");
    if let Some((Copied { keys, changed }, Deployed { deployment, not_atomic })) = synced {
        if changed || status.last_change.is_none() {
            (status.last_change, status.not_atomic) = (Some(time(now)), not_atomic);
        }
        if let Some(reason) = status.not_atomic.as_ref().filter(|_| ready.message.is_empty()) {
            ready.message = format!("the last change was not atomic: {reason}");
        }
        delivered = delivery(deployment.as_ref());
        (status.keys, status.deployment) =
            (Some(i32::try_from(keys).unwrap_or(i32::MAX)), deployment);
    }
    let (generation, before) = (map.metadata.generation, std::mem::take(&mut status.conditions));
    status.conditions.push(ready.condition(&before, generation, now));
    if map.spec.source != ConfigSource::Cluster {
        // `Ready` does not wait for this, since one edge that is offline would fail every release.
        status.conditions.push(delivered.condition_of_type("Delivered", &before, generation, now));
        if REFUSALS.contains(&ready.reason) {
            let stalled = ReadyCondition { ready: true, ..ready.clone() };
            status.conditions.push(stalled.condition_of_type("Stalled", &before, generation, now));
        }
    }
    KvsConfigMapStatus {
        observed_generation: generation,
        message: ready.status_message(),
        ..status
    }
}

pub fn is_unready(map: &KvsConfigMap) -> bool {
    ready_condition(map).is_some_and(|ready| ready.status == "False")
}

fn ready_condition(map: &KvsConfigMap) -> Option<&Condition> {
    map.status.as_ref()?.conditions.iter().find(|it| it.type_ == "Ready")
}

fn delivery(deployment: Option<&DeploymentStatus>) -> ReadyCondition {
    match deployment {
        None => ReadyCondition::not_ready(
            "NoDeployment",
            "no deployment has written these keys, so nothing confirms them",
        ),
        Some(deployment) if deployment.awaited.is_empty() => ReadyCondition::ready("Confirmed"),
        Some(DeploymentStatus { id, awaited, .. }) => ReadyCondition::not_ready(
            "Unconfirmed",
            format!("{id} is not confirmed by {}", awaited.join(", ")),
        ),
    }
}
