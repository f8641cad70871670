//! How a `KvsConfigMap` appears in a roll call. It vouches for its object, and not for the pods that use it.

use kube::ResourceExt as _;
use kvs_client::{Acceptance, Instance, RefusalReason};
use kvs_operator_core::config_map::EXPOSED;
use kvs_operator_core::crd::{ConfigSource, KvsConfigMap};
use kvs_types::UnixMillis;

use super::SyncError;
use crate::api_error::{is_permanent, is_too_large};

const TOO_LARGE: &str = "TooLarge";

/// What an attempt to write the object shows about the values. A failure that may pass by itself is no refusal.
pub(super) fn acceptance(failure: Option<&SyncError>) -> Acceptance {
    let reason = match failure {
        None => return Acceptance::Accepted,
        Some(SyncError::NotReady(ready)) => match ready.reason {
            "InvalidName" | "KeyMissing" | "NamesCollide" | TOO_LARGE => RefusalReason::Invalid,
            "ObjectTaken" | "TypeMismatch" | "StoreReplaced" | "Refused" | EXPOSED => {
                RefusalReason::Target
            }
            _ => return Acceptance::Pending,
        },
        Some(SyncError::Kubernetes(error)) if is_too_large(error) => RefusalReason::Invalid,
        Some(SyncError::Kubernetes(error)) if is_permanent(error) => RefusalReason::Target,
        Some(_) => return Acceptance::Pending,
    };
    Acceptance::Refused(reason, None)
}

/// `None` unless the keys are its source. It has no `acceptance` while its keys are not followed, because it is new or they
/// are too large. `own` describes the operator's subscriber.
pub(super) fn describe(
    map: &KvsConfigMap,
    acceptance: Option<Acceptance>,
    own: &dyn Fn(Acceptance) -> Instance,
    now: UnixMillis,
) -> Option<Instance> {
    let mut conditions = map.status.iter().flat_map(|status| &status.conditions);
    let too_large = conditions.any(|condition| condition.reason == TOO_LARGE);
    let refusal = too_large.then_some(Acceptance::Refused(RefusalReason::Invalid, None));
    // The object outlives the operator, whose restart must not undo a rollout.
    let created = map.creation_timestamp().map_or(0, |time| time.0.as_millisecond());
    (map.spec.source == ConfigSource::Cluster).then(|| Instance {
        name: format!("{}/{}", map.namespace().unwrap_or_default(), map.name_any()),
        prefixes: vec![map.spec.prefix.clone()],
        uptime: now.0.saturating_sub(created.unsigned_abs()),
        user: Some(map.name_any()),
        ..own(acceptance.or(refusal).unwrap_or_default())
    })
}

#[cfg(test)]
mod tests {
    use kvs_client::{CONFIG_MAPS_USER, InstanceState};
    use kvs_operator_core::config_map::USER;
    use kvs_operator_core::ready::ReadyCondition;
    use serde_json::json;

    use super::*;

    #[test]
    fn nodes_know_the_user_of_the_operator() {
        assert_eq!(USER, CONFIG_MAPS_USER);
    }

    #[test]
    fn only_a_failure_that_lasts_is_a_refusal() {
        let refused = |reason| Acceptance::Refused(reason, None);
        let not_ready = |reason| SyncError::from(ReadyCondition::not_ready(reason, ""));
        let api = |code| {
            SyncError::from(kube::Error::Api(
                kube::core::Status::failure("", "").with_code(code).boxed(),
            ))
        };
        for (failure, expected) in [
            (not_ready("KeyMissing"), refused(RefusalReason::Invalid)),
            (not_ready("ObjectTaken"), refused(RefusalReason::Target)),
            (not_ready(EXPOSED), refused(RefusalReason::Target)),
            (not_ready("BatchUnproven"), Acceptance::Pending),
            (api(422), refused(RefusalReason::Target)),
            (api(409), Acceptance::Pending),
            (api(503), Acceptance::Pending),
        ] {
            assert_eq!(acceptance(Some(&failure)), expected, "{failure}");
        }
    }

    #[test]
    fn a_config_map_is_as_old_as_its_resource_and_refuses_keys_that_are_too_large() {
        let time = "1970-01-01T00:00:10Z";
        let condition = json!({ "type": "Ready", "status": "False", "reason": TOO_LARGE, "message": "", "lastTransitionTime": time });
        let mut map: KvsConfigMap = serde_json::from_value(json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsConfigMap",
            "metadata": { "name": "web", "namespace": "a", "creationTimestamp": time },
            "spec": { "cluster": "db", "prefix": "shop" }, "status": { "conditions": [condition] },
        }))
        .unwrap();
        let own = |acceptance| {
            let is_refused = matches!(acceptance, Acceptance::Refused(..));
            let state = if is_refused { InstanceState::Refusing } else { InstanceState::Running };
            Instance { state, ..Instance::default() }
        };
        let found = describe(&map, None, &own, UnixMillis(50_000)).unwrap();
        assert_eq!(
            (found.state, found.uptime, found.user.as_deref()),
            (InstanceState::Refusing, 40_000, Some("web"))
        );
        let found = describe(&map, Some(Acceptance::Accepted), &own, UnixMillis(0)).unwrap();
        assert_eq!(found.state, InstanceState::Running);
        map.spec.source = ConfigSource::Files;
        assert_eq!(describe(&map, None, &own, UnixMillis(0)), None);
    }
}
