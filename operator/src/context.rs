//! Context that all controllers share.

use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use kube::runtime::controller::Action;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use kube::{Resource, ResourceExt as _};
use kvs_operator_core::build;
use kvs_operator_core::text::truncate;
use kvs_types::UnixMillis;

use crate::api_support::ApiSupport;
use crate::inventory::Inventory;
use crate::lease_guard::LeaseGuard;
use crate::metrics::Metrics;
use crate::turns::Turns;

/// Kubernetes' limits for notes, and for other fields of an event, in bytes.
const NOTE_MAX: usize = 1_024;
const NAME_MAX: usize = 128;

/// Limit for one reconciliation, including nodes that do not answer.
const RECONCILE_TIMEOUT: Duration = Duration::from_mins(1);
const REQUEUE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct Context {
    pub client: Client,
    /// Blocks writes without a valid lease.
    pub guard: LeaseGuard,
    /// Identity in the certificate for nodes.
    pub name: String,
    pub metrics: Arc<Metrics>,
    /// Fields and kinds that the API server supports.
    pub api_support: ApiSupport,
    pub(crate) inventory: Inventory,
    pub(crate) turns: Turns,
    environment: build::Environment,
    recorder: Recorder,
}

impl std::fmt::Debug for Context {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Context").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Context {
    pub fn new(
        client: Client,
        guard: LeaseGuard,
        environment: build::Environment,
        name: String,
        metrics: Arc<Metrics>,
    ) -> Self {
        let instance = Some(truncate(&name, NAME_MAX));
        let reporter = Reporter { controller: "kvs-operator".into(), instance };
        let recorder = Recorder::new(client.clone(), reporter);
        Self {
            client,
            guard,
            environment,
            name,
            metrics,
            api_support: ApiSupport::default(),
            inventory: Inventory::default(),
            turns: Turns::default(),
            recorder,
        }
    }

    /// The environment for rendering objects.
    pub fn environment(&self) -> build::Environment {
        let (monitors, openshift) = (self.api_support.monitors(), self.api_support.is_openshift());
        build::Environment { monitors, openshift, ..self.environment.clone() }
    }

    /// Runs a reconciliation with metrics and a timeout. An API server that disappeared without closing the
    /// connection would block it forever.
    pub async fn timed<E>(
        &self,
        kind: &'static str,
        reconcile: impl Future<Output = Result<Action, E>>,
    ) -> Result<Action, E> {
        let _timer = self.metrics.start_reconcile(kind);
        match tokio::time::timeout(RECONCILE_TIMEOUT, reconcile).await {
            Ok(done) => done,
            Err(_late) => {
                self.metrics.count_error(kind, "late");
                tracing::warn!(
                    kind,
                    "a reconciliation took longer than {RECONCILE_TIMEOUT:?} and is retried"
                );
                Ok(Action::requeue(REQUEUE_TIMEOUT))
            }
        }
    }

    /// Records an event for an object, and logs it.
    pub async fn record_event<K>(&self, object: &K, kind: EventType, reason: &str, note: String)
    where
        K: Resource<DynamicType = ()> + Sync,
    {
        let name = object.name_any();
        tracing::info!(kind = %K::kind(&()), name, reason, note);
        let (action, reason) = (action(&note), reason.to_owned());
        let note = Some(truncate(&note, NOTE_MAX));
        let event = Event { type_: kind, reason, note, action, secondary: None };
        if let Err(error) = self.recorder.publish(&event, &object.object_ref(&())).await {
            tracing::warn!(name, %error, "an event is lost");
        }
    }
}

/// Kubernetes merges events with the same action and shows only the first note, so each note gets an action
/// of its own.
fn action(note: &str) -> String {
    if note.len() <= NAME_MAX {
        return note.to_owned();
    }
    let hash = build::hash(&note.into());
    format!("{} {hash}", truncate(note, NAME_MAX - hash.len() - 1))
}

/// Wall-clock time, for comparison with timestamps of this and other machines.
pub fn now() -> UnixMillis {
    UnixMillis(u64::try_from(wall_clock().as_millisecond()).unwrap_or_default())
}

#[expect(
    clippy::disallowed_methods,
    reason = "the only place in the operator that reads the wall clock"
)]
pub fn wall_clock() -> jiff::Timestamp {
    jiff::Timestamp::now()
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::Mutex;

    use bytes::Bytes;
    use http::{Method, Request, Response, StatusCode};
    use http_body_util::Full;
    use kube::client::Body;
    use serde_json::{Value, json};
    use tower::{BoxError, service_fn};

    use super::*;
    use crate::turns::Reconciled;

    pub(crate) type Answer = Result<Response<Full<Bytes>>, BoxError>;

    #[tokio::test]
    async fn event_fields_fit_kubernetes_limits() {
        let (sender, mut events) = tokio::sync::mpsc::unbounded_channel();
        let ctx = test_context(move |request: Request<Body>| {
            let sender = sender.clone();
            async move {
                let body = request.into_body().collect_bytes().await?;
                let event: Value = serde_json::from_slice(&body)?;
                sender.send(event.clone())?;
                Ok(answer(StatusCode::CREATED, &event))
            }
        });
        let about = kvs_operator_core::crd::KvsBackup::new(
            "b",
            serde_json::from_value(json!({ "cluster": "db" })).unwrap(),
        );
        let long = "ä".repeat(600);
        for end in ["one", "two"] {
            ctx.record_event(&about, EventType::Normal, "R", format!("{long}{end}")).await;
        }
        let (first, second) = (events.recv().await.unwrap(), events.recv().await.unwrap());
        let length = |event: &Value, field: &str| event[field].as_str().unwrap().len();
        for event in [&first, &second] {
            assert!((1_020..=NOTE_MAX).contains(&length(event, "note")), "{event}");
            assert!((110..=NAME_MAX).contains(&length(event, "action")), "{event}");
        }
        assert_ne!(first["action"], second["action"], "they would be counted as one");
    }

    /// Reconciles an object four times, and returns what was written: the reason of each event, and `status`. The API server
    /// refuses each read in other words, except that it lists the `ConfigMap` `found`.
    pub(crate) async fn lasting_writes<K: Reconciled>(
        spec: Value,
        found: Option<Value>,
        reconcile: impl AsyncFn(Arc<K>, Arc<Context>),
    ) -> Vec<String> {
        let object = json!({ "metadata": { "name": "web", "namespace": "a" }, "spec": spec });
        let state = Arc::new(Mutex::new((object, Vec::new())));
        let (server, mut attempt) = (state.clone(), 10);
        let ctx = Arc::new(test_context(move |request: Request<Body>| {
            attempt += 1;
            let (state, found) = (server.clone(), found.clone());
            async move {
                let (head, body) = request.into_parts();
                if head.method == Method::GET {
                    let message =
                        format!("no, at 2027-01-05T09:00:{attempt}Z (request a{attempt})");
                    let refusal = json!({ "status": "Failure", "code": 403, "message": message });
                    return Ok(match found.filter(|_| head.uri.path().ends_with("/configmaps")) {
                        Some(map) => {
                            answer(StatusCode::OK, &json!({ "metadata": {}, "items": [map] }))
                        }
                        None => answer(StatusCode::FORBIDDEN, &refusal),
                    });
                }
                let body: Value = serde_json::from_slice(&body.collect_bytes().await?)?;
                let (object, writes) = &mut *state.lock().unwrap();
                writes.push(body["reason"].as_str().unwrap_or("status").to_owned());
                if !head.uri.path().ends_with("/status") {
                    return Ok(answer(StatusCode::CREATED, &body));
                }
                object["status"] = body["status"].clone();
                Ok(answer(StatusCode::OK, object))
            }
        }));
        ctx.guard.renew(tokio::time::Instant::now());
        for _ in 0..4 {
            let object = serde_json::from_value(state.lock().unwrap().0.clone()).unwrap();
            reconcile(Arc::new(object), ctx.clone()).await;
        }
        state.lock().unwrap().1.clone()
    }

    pub(crate) fn test_context<A>(
        server: impl FnMut(Request<Body>) -> A + Send + 'static,
    ) -> Context
    where
        A: Future<Output = Answer> + Send + 'static,
    {
        let environment = build::Environment {
            image: "kvs".into(),
            namespace: "a".into(),
            monitors: false,
            openshift: false,
        };
        let client = Client::new(service_fn(server), "a");
        Context::new(
            client,
            LeaseGuard::default(),
            environment,
            "o".into(),
            Arc::new(Metrics::default()),
        )
    }

    pub(crate) fn answer(status: StatusCode, body: &Value) -> Response<Full<Bytes>> {
        let mut answer = Response::new(Full::from(body.to_string()));
        *answer.status_mut() = status;
        answer
    }
}
