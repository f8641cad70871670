//! Reasons that Kubernetes reports in events only, for missing pods, pods that do not start, and pending
//! claims. Events are only read while something is missing.

use std::cmp::Reverse;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt as _};
use kvs_operator_core::build::ResourceBuilder;
use kvs_operator_core::names::Names;
use kvs_operator_core::observed::{ObservedState, Ordinal, Readiness};
use kvs_operator_core::status::previous_refusal;
use kvs_operator_core::text::with_advice;
use kvs_types::UnixMillis;

use super::pod;
use crate::context;

/// How long attaching a disk and pulling the image usually take at most.
const USUAL: Duration = Duration::from_secs(30);

pub(super) async fn find_reasons(
    client: &Client,
    builder: &ResourceBuilder<'_>,
    observed: &mut ObservedState,
    pods: &[Pod],
) {
    refusals(client, builder, observed).await;
    waiting_pod(client, &builder.names, observed, pods).await;
    waiting_disk(client, &builder.names, observed).await;
}

/// Finds out why pods of the `StatefulSet` are not created.
async fn refusals(client: &Client, builder: &ResourceBuilder<'_>, observed: &mut ObservedState) {
    let Some(set) = observed.set.as_ref().filter(|set| !set.deleting) else { return };
    let absent = (0..set.replicas).filter(|at| !observed.pods.contains_key(at));
    let absent: Vec<Ordinal> = absent.collect();
    if absent.is_empty() {
        return;
    }
    let events = events(client, &builder.names, &set.uid).await;
    for ordinal in absent {
        let before = || previous_refusal(builder.cluster.status.as_ref()?, ordinal);
        let why = match last_attempt(&events, &builder.names.pod(ordinal)) {
            Some(attempt) => refusal(attempt),
            None => before(),
        };
        observed.event_reasons.extend(why.map(|why| (ordinal, why)));
    }
}

/// The last event about creating a pod. Events about its claims are worded differently.
fn last_attempt<'a>(events: &'a [Event], pod: &str) -> Option<&'a Event> {
    let beginning = format!("create pod {pod} in statefulset ").to_lowercase();
    let about = |event: &&Event| {
        event.note.as_ref().is_some_and(|note| note.to_lowercase().contains(&beginning))
    };
    // Timestamps have whole seconds. If there are two attempts within one, a missing pod was refused by the
    // last.
    events.iter().filter(about).max_by_key(|event| (time(event), refusal(event).is_some()))
}

fn refusal(attempt: &Event) -> Option<String> {
    let (_, why) = attempt.note.as_ref()?.split_once("failed error: ")?;
    Some(with_advice(why))
}

/// The first pod that is scheduled but whose containers do not start.
async fn waiting_pod(client: &Client, names: &Names, observed: &mut ObservedState, pods: &[Pod]) {
    let since = |pod: &Pod| {
        let made = pod.creation_timestamp()?.0.as_millisecond();
        Some(UnixMillis(u64::try_from(made).unwrap_or_default()))
    };
    let late = |pod: &Pod| since(pod).is_some_and(|made| context::now() >= made.after(USUAL));
    let found = pods.iter().filter(|pod| late(pod) && pod::is_starting(pod)).find_map(|pod| {
        let ordinal = names.ordinal(&pod.name_any())?;
        let one = observed.pods.get(&ordinal)?;
        let waits = one.scheduled && one.ready == Readiness::Never && one.problem.is_none();
        waits.then(|| (ordinal, one.uid.clone()))
    });
    if let Some((ordinal, uid)) = found {
        let events = events(client, names, &uid).await;
        observed.event_reasons.extend(last(&events).map(|why| (ordinal, why)));
    }
}

/// The first pending claim. Without an event, the general hint stays.
async fn waiting_disk(client: &Client, names: &Names, observed: &mut ObservedState) {
    let Some(claim) = observed.claims.values_mut().find(|claim| claim.problem.is_some()) else {
        return;
    };
    let events = events(client, names, &claim.uid).await;
    let warnings: Vec<Event> =
        events.into_iter().filter(|event| event.type_.as_deref() == Some("Warning")).collect();
    claim.problem = last(&warnings).or(claim.problem.take());
}

fn last(events: &[Event]) -> Option<String> {
    let event = events.iter().min_by_key(|event| Reverse(time(event)))?;
    let reason = event.reason.as_deref().unwrap_or_default();
    Some(format!("{reason}: {}", with_advice(event.note.as_deref()?)))
}

/// Time of the last occurrence. Kubernetes' own components still use the deprecated field.
fn time(event: &Event) -> Option<Timestamp> {
    let series = event.series.as_ref().map(|series| series.last_observed_time.0);
    let older = event.deprecated_last_timestamp.as_ref().map(|time| time.0);
    let first = event.event_time.as_ref().map(|time| time.0);
    series.max(older).max(first).max(event.creation_timestamp().map(|time| time.0))
}

/// Events about an object. They only add details, so errors are ignored.
async fn events(client: &Client, names: &Names, uid: &str) -> Vec<Event> {
    let events: Api<Event> = Api::namespaced(client.clone(), &names.namespace);
    let about = ListParams::default().fields(&format!("regarding.uid={uid}"));
    match events.list(&about).await {
        Ok(found) => found.items,
        Err(error) => {
            tracing::debug!(%error, "events cannot be read");
            Vec::new()
        }
    }
}

#[cfg(test)]
mod tests {
    use http::{Request, StatusCode};
    use kube::client::Body;
    use kvs_operator_core::crd::KvsCluster;
    use kvs_operator_core::observed::ObservedStatefulSet;
    use serde_json::{Value, json};

    use super::*;
    use crate::context::tests::{answer, test_context};

    fn event(note: &str, second: u32) -> Event {
        let time = format!("2026-01-01T00:00:{second:02}Z");
        let event: Value = json!({
            "metadata": { "name": "e" }, "reason": "FailedCreate", "note": note, "type": "Warning",
            "deprecatedLastTimestamp": time,
        });
        serde_json::from_value(event).unwrap()
    }

    fn why(events: &[Event], pod: &str) -> Option<String> {
        last_attempt(events, pod).and_then(refusal)
    }

    #[test]
    fn last_attempt_decides_why_a_pod_is_missing() {
        let quota =
            "pods \"db-1\" is forbidden: exceeded quota: two, requested: pods=1, used: pods=2";
        let refused = |second| {
            event(&format!("create Pod db-1 in StatefulSet db failed error: {quota}"), second)
        };
        let made = |second| event("create Pod db-1 in StatefulSet db successful", second);
        let claim = event("create Claim data-db-1 Pod db-1 in StatefulSet db success", 9);
        assert!(why(&[made(1), refused(2), claim.clone()], "db-1").unwrap().starts_with(quota));
        assert!(why(&[made(2), refused(2)], "db-1").is_some());
        assert_eq!(why(&[refused(1), made(2)], "db-1"), None);
        // Other pods are not affected.
        assert!(last_attempt(&[refused(1)], "db-10").is_none());
        assert!(last_attempt(&[claim], "db-1").is_none());
    }

    #[test]
    fn events_of_newer_releases_are_understood() {
        let claim = "failed to create PVC data-db-1: persistentvolumeclaims \"data-db-1\" is forbidden: exceeded \
                     quota: disks, requested: requests.storage=1Gi, used: requests.storage=1Gi";
        let note = format!("Create Pod db-1 in StatefulSet db failed error: {claim}");
        assert!(why(&[event(&note, 1)], "db-1").unwrap().starts_with(claim));
    }

    /// Reasons found for a `StatefulSet` with this many replicas and no pods, with the plan of the previous
    /// status.
    async fn reasons(replicas: u32, events: Value, before: Value) -> Vec<(Ordinal, String)> {
        let ctx = test_context(move |request: Request<Body>| {
            assert!(replicas > 0, "{} is read", request.uri());
            let query = request.uri().query().unwrap_or_default();
            assert!(query.contains("fieldSelector=regarding.uid%3Dset"), "{query}");
            let list = json!({ "kind": "EventList", "metadata": {}, "items": events });
            async move { Ok(answer(StatusCode::OK, &list)) }
        });
        let cluster: KvsCluster = serde_json::from_value(json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster",
            "metadata": { "name": "db", "namespace": "a" },
            "spec": { "storage": { "size": "1Gi" } }, "status": { "plan": before },
        }))
        .unwrap();
        let environment = ctx.environment();
        let set = ObservedStatefulSet {
            uid: "set".into(),
            resource_version: "1".into(),
            replicas,
            partition: None,
            template_hash: "t".into(),
            size: 1,
            claim_template: String::new(),
            current: "r".into(),
            update: "r".into(),
            generation_observed: true,
            deleting: false,
        };
        let mut observed = ObservedState { set: Some(set), ..ObservedState::default() };
        find_reasons(
            &ctx.client,
            &ResourceBuilder::new(&cluster, &environment),
            &mut observed,
            &[],
        )
        .await;
        observed.event_reasons.into_iter().collect()
    }

    #[tokio::test]
    async fn events_are_read_only_while_something_is_missing() {
        assert_eq!(reasons(0, json!([]), json!([])).await, []);
    }

    #[tokio::test]
    async fn previous_reason_stays_without_newer_events() {
        let before =
            json!([{ "step": "have all pods", "cause": r#"{"PodRefused":[1,"no room"]}"# }]);
        let said = reasons(3, json!([]), before.clone()).await;
        assert_eq!(said, [(1, "no room".to_owned())]);
        let note = "create Pod db-1 in StatefulSet db failed error: no right";
        let said = reasons(3, json!([event(note, 1)]), before).await;
        assert_eq!(said, [(1, "no right".to_owned())]);
    }
}
