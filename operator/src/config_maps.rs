//! Controller of `KvsConfigMap`: keeps a `ConfigMap` or Secret equal to keys of a cluster, or the keys equal to
//! the object.

mod access;
mod connections;
mod copies;
mod deployment;
mod entries;
mod files;
mod instances;
mod pods;
mod reversals;
mod tls;
mod values;
pub mod worker;

use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::core::{PartialObjectMeta, TypeMeta};
use kube::runtime::controller::Action;
use kube::runtime::events::EventType;
use kube::{Error, ResourceExt as _};
use kvs_client::{ClientError, ErrorCode};
use kvs_operator_core::config_map::{self, Copied, Deployed, ObjectStep, Store, Values};
use kvs_operator_core::crd::{ConfigSource, KvsConfigMap, ObjectKind};
use kvs_operator_core::names::MANAGER;
use kvs_operator_core::ready::ReadyCondition;
use serde_json::{Value, json};
use thiserror::Error;

use self::connections::{Connections, Source};
use self::copies::Current;
use self::files::Applier;
use self::values::Keys;
use crate::api_error::{describe, error_chain, is_permanent, is_reportable, is_too_large};
use crate::context::{self, Context};
use crate::lease_guard::LeaseExpired;
use crate::objects;
use crate::run::{ReconcileResult, api, controller_of, for_readable, in_turn, ours};

/// Without a change. Changes are reported by watches.
const REQUEUE_SETTLED: Duration = Duration::from_mins(10);
/// After a failure that passes by itself.
const REQUEUE_WAITING: Duration = Duration::from_secs(5);
/// After a permanent error of the API server, such as a policy.
const REQUEUE_REFUSED: Duration = Duration::from_mins(1);

/// The reason after a failure that needs no person, unlike `Refused`.
const RETRYING: &str = "Retrying";

/// Runs the controller for a namespace, or for all.
pub fn controller(
    namespace: &str,
    ctx: &Arc<Context>,
) -> impl Stream<Item = ReconcileResult> + Send + use<> {
    let controller = controller_of::<KvsConfigMap>(ctx, namespace);
    let (connections, changed) = Connections::new(controller.store());
    let applier = Arc::new(Applier::default());
    let reconcile = move |map, ctx| reconcile(map, ctx, connections.clone(), applier.clone());
    let reconcile = in_turn(controller.store(), reconcile);
    controller
        .owns(api::<PartialObjectMeta<ConfigMap>>(&ctx.client, namespace), ours())
        .reconcile_on(changed)
        .run(reconcile, for_readable(error_policy), ctx.clone())
        .map(|result| result.map(drop).map_err(|error| error.to_string()))
}

fn error_policy(map: &KvsConfigMap, error: &Error, ctx: &Context) -> Action {
    if !objects::is_conflict(error) {
        ctx.metrics.count_error("KvsConfigMap", "api");
        tracing::warn!(config_map = map.name_any(), %error, "a step failed");
    }
    Action::requeue(REQUEUE_WAITING)
}

async fn reconcile(
    map: Arc<KvsConfigMap>,
    ctx: Arc<Context>,
    connections: Arc<Connections>,
    applier: Arc<Applier>,
) -> Result<Action, Error> {
    if map.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    let reconciler =
        ConfigMapReconciler { map: &map, ctx: &ctx, connections: &connections, applier: &applier };
    ctx.timed("KvsConfigMap", Box::pin(reconciler.run())).await
}

/// Object and keys are equal.
struct Synced {
    ready: ReadyCondition,
    copied: Copied,
    deployed: Deployed,
}

/// Why object and keys may differ.
#[derive(Debug, Error)]
enum SyncError {
    #[error(transparent)]
    Kubernetes(#[from] Error),
    #[error(transparent)]
    Node(#[from] ClientError),
    #[error(transparent)]
    LeaseExpired(#[from] LeaseExpired),
    #[error("{}", .0.message)]
    NotReady(ReadyCondition),
    /// Nothing is known yet. The connection triggers the `KvsConfigMap` once it has them.
    #[error("the keys are being loaded")]
    Loading,
}

impl From<ReadyCondition> for SyncError {
    fn from(ready: ReadyCondition) -> Self {
        Self::NotReady(ready)
    }
}

struct ConfigMapReconciler<'a> {
    map: &'a KvsConfigMap,
    ctx: &'a Context,
    connections: &'a Connections,
    applier: &'a Applier,
}

impl ConfigMapReconciler<'_> {
    async fn run(&self) -> Result<Action, Error> {
        let (ready, synced, again) = match self.sync().await {
            Ok(Synced { ready, copied, deployed }) => {
                (ready, Some((copied, deployed)), self.requeue_settled())
            }
            Err(SyncError::NotReady(ready)) => (ready, None, self.requeue_unready()),
            Err(SyncError::Node(error)) => {
                self.connections.report(self.map, &error).await;
                (unavailable(&self.map.spec.cluster, &error), None, self.requeue_unready())
            }
            Err(SyncError::Kubernetes(error)) if is_reportable(&error) => {
                let again =
                    if is_permanent(&error) { REQUEUE_REFUSED } else { self.requeue_unready() };
                (refused(self.map, &error), None, again)
            }
            Err(SyncError::Kubernetes(error)) => return Err(error),
            Err(SyncError::LeaseExpired(_) | SyncError::Loading) => {
                return Ok(Action::requeue(REQUEUE_WAITING));
            }
        };
        let status = config_map::status(self.map, &ready, synced, context::now());
        let again = config_map::next_check(&status, again, context::now());
        objects::update_status(self.ctx, self.map, self.map.status.as_ref(), status).await?;
        if config_map::is_new_refusal(self.map, &ready) {
            self.ctx.record_event(self.map, EventType::Warning, ready.reason, ready.message).await;
        }
        Ok(Action::requeue(again))
    }

    fn requeue_settled(&self) -> Duration {
        if config_map::is_polled(self.map) {
            config_map::poll_interval(self.connections.count(config_map::is_polled))
        } else {
            REQUEUE_SETTLED
        }
    }

    fn requeue_unready(&self) -> Duration {
        config_map::retry_interval(self.connections.count(config_map::is_unready))
    }

    async fn sync(&self) -> Result<Synced, SyncError> {
        config_map::check_prefix(self.map)?;
        let live = self.released_object().await?;
        let source = self.connections.source(self.ctx, self.map).await?;
        if self.map.spec.source != ConfigSource::Cluster {
            return self.update_keys(&source, live).await;
        }
        let (keys, current) = source.current(self.map).await?;
        let copied = self.copy(source, keys, &current, live).await;
        current.acceptance.send_replace(instances::acceptance(copied.as_ref().err()));
        copied
    }

    /// Makes the object equal to the keys.
    async fn copy(
        &self,
        source: Source,
        mut keys: Keys,
        current: &Current,
        live: Option<Value>,
    ) -> Result<Synced, SyncError> {
        let mut deleted = None;
        if let Some(live) = &live {
            keys.add_awaited(&source.client(), self.map, live).await?;
            deleted = keys.remove_deleted(&source.client(), self.map, live).await?;
        }
        let hidden = source.hidden(self.map, &keys).await?;
        config_map::check_exposure(self.map, &keys.values, &hidden, live.as_ref())?;
        // The object keeps its cursor as long as only that knows of a delete.
        let cursor = current.cursor.clone().filter(|_| deleted.is_none());
        let store = Store { timestamps: keys.timestamps, cursor, ..source.store };
        let copied = self.update_object(&keys.values, &store, live).await?;
        let mut ready = copied.ready(self.map);
        // An edge is made to work offline, so this is no reason to be unready.
        if current.is_stale {
            let separator = if ready.message.is_empty() { "" } else { "; " };
            let note = "the cluster is an edge that is not in sync with its hub";
            ready.message.extend([separator, note]);
        }
        match current.newer_than_node.as_ref().or(deleted.as_ref()) {
            Some(key) => Err(newer_than_node(self.map, key).into()),
            None if !current.is_whole => Err(batch_unproven(self.map).into()),
            None => Ok(Synced { ready, copied, deployed: Deployed::default() }),
        }
    }

    /// The live object, after it was made to outlive the `KvsConfigMap` where that is required.
    async fn released_object(&self) -> Result<Option<Value>, Error> {
        let live = self.object().await?;
        let written = live.as_ref().filter(|_| self.map.spec.source == ConfigSource::Cluster);
        let Some(patch) = written.and_then(|live| config_map::release(self.map, live)) else {
            return Ok(live);
        };
        self.patch(&patch).await?;
        self.object().await
    }

    async fn update_object(
        &self,
        values: &Values,
        store: &Store,
        live: Option<Value>,
    ) -> Result<Copied, SyncError> {
        let data = config_map::data(self.map, values)?;
        let step = config_map::next(self.map, &data, store, live.as_ref())?;
        let changed = step != ObjectStep::Keep;
        match step {
            ObjectStep::Create(object) => objects::create(&self.ctx.client, &object).await?,
            ObjectStep::Patch(patch) => {
                if patch["metadata"].get("ownerReferences").is_some() {
                    objects::check_may_adopt(&self.ctx.client, self.map).await?;
                }
                self.patch(&patch).await?;
            }
            ObjectStep::Keep => {}
        }
        if changed {
            self.ctx.metrics.count_step("ConfigMap");
        }
        if let Some(live) = &live {
            config_map::check_type(self.map, live)?;
        }
        Ok(Copied { keys: data.len(), changed })
    }

    async fn update_keys(&self, source: &Source, live: Option<Value>) -> Result<Synced, SyncError> {
        let object = live.ok_or_else(|| {
            let (kind, name) = (self.map.spec.kind.name(), config_map::object_name(self.map));
            let text =
                format!("there is no {kind} {name} in this namespace; the keys stay as they are");
            ReadyCondition::not_ready("ObjectAbsent", text)
        })?;
        let other_writer = self.connections.other_writer(source, self.map);
        let synced = if self.map.spec.source == ConfigSource::Files {
            let is_folder = |map: &KvsConfigMap| map.spec.source == ConfigSource::Files;
            let kept = config_map::plan_interval(self.connections.count(is_folder));
            Box::pin(self.applier.sync(self.ctx, (self.map, &object), source, other_writer, kept))
                .await?
        } else {
            Box::pin(entries::sync(self.ctx, self.map, source, &object, other_writer)).await?
        };
        if synced.copied.changed {
            self.ctx.metrics.count_step("ConfigMap");
            let note = synced.deployed.describe(self.map);
            self.ctx.record_event(self.map, EventType::Normal, "Deployed", note).await;
        }
        Ok(synced)
    }

    /// The live object. A `ConfigMap` is read by a list, the operator's right for them.
    async fn object(&self) -> Result<Option<Value>, Error> {
        let (kind, name) = (self.map.spec.kind, config_map::object_name(self.map));
        let namespace = self.map.namespace().unwrap_or_default();
        let client = &self.ctx.client;
        if kind == ObjectKind::ConfigMap {
            let which = json!({
                "apiVersion": "v1", "kind": kind.name(),
                "metadata": { "name": name, "namespace": namespace },
            });
            return objects::find_by_name(client, &which).await;
        }
        let found = objects::api(client, &namespace, "v1", kind.name()).get_opt(name).await?;
        let Some(mut found) = found else { return Ok(None) };
        found.types = Some(TypeMeta { api_version: "v1".to_owned(), kind: kind.name().to_owned() });
        serde_json::to_value(found).map(Some).map_err(Error::SerdeError)
    }

    async fn patch(&self, patch: &Value) -> Result<(), Error> {
        let (kind, name) = (self.map.spec.kind.name(), config_map::object_name(self.map));
        let namespace = self.map.namespace().unwrap_or_default();
        let api = objects::api(&self.ctx.client, &namespace, "v1", kind);
        let params =
            PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        tracing::info!(kind, name, "updating an object");
        api.patch(name, &params, &Patch::Merge(patch)).await.map(drop)
    }
}

/// Condition while the object keeps states of keys that its node lacks.
fn newer_than_node(map: &KvsConfigMap, key: &str) -> ReadyCondition {
    let (kind, name) = (map.spec.kind.name(), config_map::object_name(map));
    let text = format!(
        "{kind} {name} keeps writes that the node of {} lacks, such as that of {key}, and follows all later ones; this \
         ends when the member that has them returns or is removed",
        map.spec.cluster
    );
    ReadyCondition::not_ready("StoreOlder", text)
}

/// Condition while the object may have only some writes of an atomic batch.
fn batch_unproven(map: &KvsConfigMap) -> ReadyCondition {
    let (kind, name) = (map.spec.kind.name(), config_map::object_name(map));
    let text = format!(
        "{kind} {name} may have only a part of a batch, since the node of {} cannot prove that it has all its writes; this \
         ends when the members have compared their data, or the member that wrote it is removed",
        map.spec.cluster
    );
    ReadyCondition::not_ready("BatchUnproven", text)
}

/// Condition after a failed request to the API server.
fn refused(map: &KvsConfigMap, error: &Error) -> ReadyCondition {
    if is_too_large(error) {
        config_map::refused_as_too_large(map, &describe(error))
    } else if is_permanent(error) || map.spec.source == ConfigSource::Cluster {
        ReadyCondition::not_ready("Refused", describe(error))
    } else {
        ReadyCondition::not_ready(RETRYING, describe(error))
    }
}

/// Condition after a failed request to a node.
fn unavailable(cluster: &str, error: &ClientError) -> ReadyCondition {
    use ErrorCode::{Contended, DeploymentOvertaken, ScopeMissing, TooManyRequests};
    match error.problem() {
        // A node may not yet have the token or the scopes that another one has given to the operator.
        Some(problem)
            if problem.status == 401
                || matches!(
                    problem.code(),
                    ScopeMissing | Contended | DeploymentOvertaken | TooManyRequests
                ) =>
        {
            ReadyCondition::not_ready(RETRYING, format!("{cluster}: {error}"))
        }
        Some(problem) if problem.status < 500 => {
            ReadyCondition::not_ready("Refused", format!("{cluster}: {error}"))
        }
        _ => {
            let text = format!("{cluster}: {}", error_chain(error));
            ReadyCondition::not_ready("ClusterUnreachable", text)
        }
    }
}

#[cfg(test)]
mod tests {
    use http::{Method, Request, StatusCode};
    use kube::client::Body;
    use kube::runtime::reflector;
    use kvs_client::{Client, Subscriber, SubscriberEvent};
    use tokio::sync::mpsc::unbounded_channel;
    use uuid::Uuid;
    use wiremock::matchers::{any, path, query_param};
    use wiremock::{Mock, MockServer, ResponseTemplate};

    use super::connections::tests::connect;
    use super::copies::tests::follow;
    use super::*;
    use crate::context::tests::{answer, lasting_writes, test_context};

    /// A node without keys, which refuses each deployment under another request ID.
    async fn refusing_node() -> MockServer {
        let node = MockServer::start().await;
        let ok = |body: &Value| ResponseTemplate::new(200).set_body_json(body);
        Mock::given(path("/kv/a/_delivery"))
            .respond_with(ok(&json!({ "nodes": [], "edges": [], "now": 1 })))
            .mount(&node)
            .await;
        let keys = ok(&json!({ "items": [], "total": 0 }));
        Mock::given(path("/kv/a/_tree")).respond_with(keys).mount(&node).await;
        let refuse = |_: &wiremock::Request| {
            let id = format!("{:016x}", rand::random::<u64>());
            let problem =
                json!({ "type": "", "title": "No", "detail": "", "status": 403, "request_id": id });
            ResponseTemplate::new(403).set_body_raw(problem.to_string(), "application/problem+json")
        };
        Mock::given(path("/kv/a/_deployments")).respond_with(refuse).mount(&node).await;
        node
    }

    #[tokio::test]
    async fn a_lasting_error_of_a_node_or_of_the_api_server_is_written_once() {
        let node = refusing_node().await;
        let object = json!({ "metadata": { "name": "web" }, "data": { "b": "1" } });
        for (source, found) in [("configMap", Some(object)), ("files", None), ("cluster", None)] {
            let spec = json!({ "cluster": "db", "prefix": "a", "source": source });
            let reconcile = async |map: Arc<KvsConfigMap>, ctx| {
                let (connections, _changed) = Connections::new(reflector::store().0);
                connect(&connections, &map, Client::new(&node.uri(), None).unwrap()).await;
                reconcile(map, ctx, connections, Arc::default()).await.unwrap();
            };
            assert_eq!(
                lasting_writes(spec, found, reconcile).await,
                ["status", "Refused"],
                "{source}"
            );
        }
    }

    #[test]
    fn every_limit_on_the_size_of_an_object_is_reported() {
        let spec = serde_json::from_value(json!({ "cluster": "db", "prefix": "a" })).unwrap();
        let map = KvsConfigMap::new("web", spec);
        for (code, message, reason) in [
            (500, "etcdserver: request is too large", "TooLarge"),
            (
                500,
                "rpc error: trying to send message larger than max (2200000 vs. 2097152)",
                "TooLarge",
            ),
            (413, "Request entity too large: limit is 3145728", "TooLarge"),
            (422, "metadata.annotations: Too long: may not be more than 262144 bytes", "TooLarge"),
            (500, "etcdserver: mvcc: database space exceeded", "Refused"),
        ] {
            let error =
                Error::Api(kube::core::Status::failure(message, "").with_code(code).boxed());
            assert!(is_reportable(&error), "{message}");
            let ready = refused(&map, &error);
            assert!(ready.reason == reason && ready.message.contains(message), "{ready:?}");
        }
    }

    #[tokio::test]
    async fn secrets_are_read_by_name_and_never_listed() {
        let list = json!({
            "apiVersion": "v1", "kind": "ConfigMapList", "metadata": {},
            "items": [{ "metadata": { "name": "web" }, "data": { "a": "1" } }],
        });
        let secret = json!({ "metadata": { "name": "web" }, "data": { "a": "MQ==" } });
        for (kind, expected, found) in [
            ("ConfigMap", "/api/v1/namespaces/shop/configmaps", list),
            ("Secret", "/api/v1/namespaces/shop/secrets/web", secret),
        ] {
            let ctx = test_context(move |request: Request<Body>| {
                assert_eq!(request.uri().path(), expected);
                std::future::ready(Ok(answer(StatusCode::OK, &found)))
            });
            let map = json!({
                "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsConfigMap",
                "metadata": { "name": "web", "namespace": "shop" },
                "spec": { "cluster": "db", "prefix": "a", "kind": kind },
            });
            let map: KvsConfigMap = serde_json::from_value(map).unwrap();
            let (connections, _changed) = Connections::new(reflector::store().0);
            let reconciler = ConfigMapReconciler {
                map: &map,
                ctx: &ctx,
                connections: &connections,
                applier: &Applier::default(),
            };
            let object = reconciler.object().await.unwrap().unwrap();
            let data = config_map::data_of(map.spec.kind, &object);
            assert_eq!(data, [("a".to_owned(), b"1".to_vec())].into());
        }
    }

    /// A node that has the keys `shop/kept` and `shop/gone`, and no change after the cursor `saved`.
    async fn node(is_behind: bool) -> MockServer {
        let put = |name| {
            let data = json!({
                "op": "put", "key": format!("shop/{name}"), "uuid": Uuid::nil(), "timestamp": 1,
                "origin": Uuid::nil(), "expires": null, "cursor": "own", "order": "1", "data": "1",
            });
            format!("event: put\ndata: {data}\n\n")
        };
        let end = "event: caught-up\nid: own\ndata: {\"whole\":true}\n\n";
        let stream = ResponseTemplate::new(200)
            .set_body_raw(put("kept") + &put("gone") + end, "text/event-stream")
            .append_header("preference-applied", "settle=10, store=any");
        let page = json!({ "items": [], "total": 0, "cursor": "own", "behind": is_behind });
        let node = MockServer::builder().start().await;
        Mock::given(query_param("after", "start")).respond_with(stream).mount(&node).await;
        let page = ResponseTemplate::new(200).set_body_json(page);
        Mock::given(any()).respond_with(page).mount(&node).await;
        node
    }

    /// Lets an operator that has just started compare an object with a node. Returns the reason of its condition, and its
    /// patch of the object.
    async fn sync_after_restart(object: Value, node: &MockServer) -> (&'static str, Value) {
        let (sender, mut patches) = unbounded_channel();
        let ctx = test_context(move |request: Request<Body>| {
            let (sender, object) = (sender.clone(), object.clone());
            async move {
                if request.method() == Method::GET {
                    let list = json!({ "metadata": {}, "items": [object] });
                    return Ok(answer(StatusCode::OK, &list));
                }
                sender.send(request.into_body().collect_bytes().await?)?;
                Ok(answer(StatusCode::OK, &object))
            }
        });
        let spec = serde_json::from_value(json!({ "cluster": "db", "prefix": "shop" })).unwrap();
        let mut map = KvsConfigMap::new("web", spec);
        map.metadata.uid = Some("u".to_owned());
        let client = Client::new(&node.uri(), None).unwrap();
        let (connections, _changed) = Connections::new(reflector::store().0);
        let copies = connect(&connections, &map, client.clone()).await.copies;
        let (mut subscriber, mut follow) = (Subscriber::default(), follow(&client));
        copies.read(&client, &map).await.unwrap();
        copies.reload(&mut subscriber);
        while !matches!(subscriber.next(&mut follow).await, SubscriberEvent::Loaded) {}
        copies.publish(&subscriber, |_name| true);

        let applier = &Applier::default();
        let reconciler =
            ConfigMapReconciler { map: &map, ctx: &ctx, connections: &connections, applier };
        match Box::pin(reconciler.sync()).await {
            Ok(Synced { ready, .. }) | Err(SyncError::NotReady(ready)) => {
                (ready.reason, serde_json::from_slice(&patches.try_recv().unwrap()).unwrap())
            }
            Err(error) => panic!("{error}"),
        }
    }

    #[tokio::test]
    async fn a_deleted_key_does_not_return_from_a_node_that_is_behind_the_object() {
        const CURSOR: &str = "kvs.kalzu.dev/cursor";
        let object = json!({
            "metadata": {
                "name": "web", "annotations": { CURSOR: "saved" },
                "ownerReferences": [{ "apiVersion": "", "kind": "KvsConfigMap", "name": "web", "uid": "u" }],
            },
            "data": { "kept": "1" },
        });
        let (reason, patch) = sync_after_restart(object.clone(), &node(true).await).await;
        let cursor = &patch["metadata"]["annotations"][CURSOR];
        assert_eq!((reason, &patch["data"], cursor), ("StoreOlder", &Value::Null, &Value::Null));

        // At a node that lacks nothing, the key must be new.
        let (reason, patch) = sync_after_restart(object, &node(false).await).await;
        let cursor = &patch["metadata"]["annotations"][CURSOR];
        assert_eq!(
            (reason, &patch["data"], cursor),
            ("InSync", &json!({ "gone": "1" }), &json!("own"))
        );
    }
}
