//! The status of a `KvsConfigMap`.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kvs_types::UnixMillis;

use super::{Copied, EXPOSED, object_name};
use crate::crd::{ConfigSource, DeploymentStatus, KvsConfigMap, KvsConfigMapStatus};
use crate::ready::ReadyCondition;
use crate::status::time;
use crate::unchanged::is_same_text;

/// The reasons that waiting does not end. Flux and Helm take the condition `Stalled` for a failure.
const REFUSALS: [&str; 9] = [
    "Refused",
    "Held",
    "KeysTaken",
    "KeyMissing",
    "InvalidName",
    "InvalidPrefix",
    "NamesCollide",
    "TooLarge",
    "NodesTooOld",
];

/// The further ones of `source: cluster`.
const OBJECT_REFUSALS: [&str; 4] = ["ObjectTaken", "TypeMismatch", "StoreReplaced", EXPOSED];

/// How the keys have become equal to their object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deployed {
    pub deployment: Option<DeploymentStatus>,
    /// Why they have just been written one by one.
    pub not_atomic: Option<String>,
}

impl Deployed {
    /// The note of the event for a change.
    pub fn describe(&self, map: &KvsConfigMap) -> String {
        let how = match (&self.not_atomic, &self.deployment) {
            (Some(reason), _) => format!(" key by key, since {reason}"),
            (None, Some(deployment)) => format!(" as {}", deployment.id),
            (None, None) => String::new(),
        };
        let (kind, name, prefix) = (map.spec.kind.name(), object_name(map), &map.spec.prefix);
        format!("deployed {kind} {name} to {prefix}{how}")
    }
}

/// Equals the previous status if nothing changed. `synced` is `None` if object and keys may differ.
pub fn status(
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

/// Whether the condition is a refusal that the status does not have yet, and so deserves an event.
pub fn is_new_refusal(map: &KvsConfigMap, ready: &ReadyCondition) -> bool {
    let is_known =
        |was: &Condition| was.reason == ready.reason && is_same_text(&was.message, &ready.message);
    (REFUSALS.contains(&ready.reason) || OBJECT_REFUSALS.contains(&ready.reason))
        && !ready_condition(map).is_some_and(is_known)
}

/// The time until the next check, which is shorter than `usual` while a recent deployment is unconfirmed. It doubles each time,
/// since an edge can be offline for weeks.
pub fn next_check(status: &KvsConfigMapStatus, usual: Duration, now: UnixMillis) -> Duration {
    let is_awaited = status.deployment.as_ref().is_some_and(|it| !it.awaited.is_empty());
    let Some(changed) = status.last_change.as_ref().filter(|_| is_awaited) else { return usual };
    let age = now.0.saturating_sub(changed.0.as_millisecond().unsigned_abs());
    usual.min(Duration::from_millis(age.max(1_000)))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recent_deployment_is_checked_sooner_until_it_is_confirmed() {
        for (awaited, age, expected) in [(1, 0, 1), (1, 8, 8), (1, 3_600, 60), (0, 0, 60)] {
            let awaited = vec!["edge".to_owned(); awaited];
            let status = KvsConfigMapStatus {
                last_change: Some(time(UnixMillis(5_000))),
                deployment: Some(DeploymentStatus { awaited, ..DeploymentStatus::default() }),
                ..KvsConfigMapStatus::default()
            };
            let next = next_check(&status, Duration::from_mins(1), UnixMillis(5_000 + age * 1_000));
            assert_eq!(next.as_secs(), expected);
        }
    }
}
