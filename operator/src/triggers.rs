//! Additional triggers for reconciling a cluster.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DynamicObject, PartialObjectMeta};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, ResourceExt as _};
use kvs_operator_core::build::ResourceBuilder;
use kvs_operator_core::crd::{KvsCluster, Mode};

use crate::context::Context;
use crate::inventory::Kind;
use crate::objects;
use crate::run::MaybeReadable;

/// Interval for checking hibernated clusters. A lost identity is reported within a minute.
const INTERVAL: Duration = Duration::from_secs(45);

pub(crate) type Trigger = ObjectRef<MaybeReadable<KvsCluster>>;
type Metadata = PartialObjectMeta<DynamicObject>;

/// Clusters whose supporting objects of a kind have changed. The watch also updates the inventory.
///
/// The kind `ServiceMonitor` may be installed later or never, so these watches retry by themselves; an error in one of the
/// controller's own watches would block them all.
pub(crate) fn supporting_objects(
    ctx: &Context,
    namespace: &str,
    kind: Kind,
    ours: watcher::Config,
) -> impl Stream<Item = Trigger> + Send + use<> {
    let api = objects::api_as::<Metadata>(&ctx.client, namespace, kind.0, kind.1);
    let (inventory, namespace) = (ctx.inventory.clone(), namespace.to_owned());
    let events = watcher(api, ours).default_backoff();
    let recorded = events.inspect_ok(move |event| inventory.record(&namespace, kind, event));
    recorded.touched_objects().filter_map(async |object| owner(&object.ok()?))
}

fn owner(object: &Metadata) -> Option<Trigger> {
    let (namespace, owners) = (object.namespace(), object.owner_references());
    owners.iter().find_map(|owner| ObjectRef::from_owner_ref(namespace.as_deref(), owner, ()))
}

/// Hibernated clusters whose Secret with the cluster file is missing. The operator has no permission to watch
/// Secrets, and reconciles hibernated clusters too rarely to report the loss in time.
pub(crate) fn missing_identities(
    clusters: Store<MaybeReadable<KvsCluster>>,
    ctx: Arc<Context>,
) -> impl Stream<Item = Trigger> + Send {
    let rounds = stream::repeat(()).then(|()| tokio::time::sleep(INTERVAL));
    let asleep = rounds.flat_map(move |()| stream::iter(clusters.state_filter(is_hibernated)));
    asleep.filter_map(move |of| {
        let ctx = ctx.clone();
        async move { is_identity_secret_missing(&of, &ctx).await.then(|| ObjectRef::from_obj(&*of)) }
    })
}

fn is_hibernated(of: &MaybeReadable<KvsCluster>) -> bool {
    of.0.as_ref().is_ok_and(|cluster| cluster.spec.mode == Mode::Hibernated)
}

/// Errors count as not missing.
async fn is_identity_secret_missing(of: &MaybeReadable<KvsCluster>, ctx: &Context) -> bool {
    let Ok(cluster) = &of.0 else { return false };
    let name = ResourceBuilder::new(cluster, &ctx.environment()).identity_secret_name();
    let namespace = cluster.namespace().unwrap_or_default();
    let secrets: Api<Secret> = Api::namespaced(ctx.client.clone(), &namespace);
    matches!(secrets.get_metadata_opt(&name).await, Ok(None))
}

#[cfg(test)]
mod tests {
    use http::{Request, StatusCode};
    use kube::client::Body;
    use serde_json::{Value, json};

    use super::*;
    use crate::context::tests::{answer, test_context};
    use crate::inventory::KINDS;

    fn cluster(name: &str, mode: &str) -> Value {
        json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster",
            "metadata": { "name": name, "namespace": "a" },
            "spec": { "storage": { "size": "1Gi" }, "mode": mode },
        })
    }

    fn not_found() -> (StatusCode, Value) {
        let status =
            json!({ "kind": "Status", "status": "Failure", "code": 404, "reason": "NotFound" });
        (StatusCode::NOT_FOUND, status)
    }

    #[tokio::test(start_paused = true)]
    async fn hibernated_cluster_without_identity_is_reconciled() {
        let ctx = test_context(async |request: Request<Body>| {
            let path = request.uri().path().to_owned();
            let (status, found) = match path.strip_prefix("/api/v1/namespaces/a/secrets/") {
                Some("kept-identity") => {
                    (StatusCode::OK, json!({ "metadata": { "name": "kept" } }))
                }
                Some("lost-identity") => not_found(),
                Some("mute-identity") => (StatusCode::INTERNAL_SERVER_ERROR, Value::Null),
                _ => panic!("{path} is asked for"),
            };
            Ok(answer(status, &found))
        });
        let (clusters, mut writer) = kube::runtime::reflector::store();
        let all = [
            ("kept", "Hibernated"),
            ("mute", "Hibernated"),
            ("lost", "Hibernated"),
            ("awake", "Running"),
        ];
        for (name, mode) in all {
            let read = serde_json::from_value(cluster(name, mode)).unwrap();
            writer.apply_watcher_event(&watcher::Event::Apply(read));
        }
        let began = tokio::time::Instant::now();
        let triggered: Vec<Trigger> =
            missing_identities(clusters, Arc::new(ctx)).take(2).collect().await;
        assert_eq!(
            triggered,
            [ObjectRef::new("lost").within("a"), ObjectRef::new("lost").within("a")]
        );
        assert!(began.elapsed() < 2 * Duration::from_mins(1), "{:?}", began.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn kind_installed_later_is_watched() {
        let asked = std::sync::atomic::AtomicU32::new(0);
        let asked = Arc::new(asked);
        let ctx = test_context(move |request: Request<Body>| {
            let before = asked.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            async move {
                assert_eq!(request.uri().path(), "/apis/monitoring.coreos.com/v1/servicemonitors");
                let owners = json!([{
                    "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster", "name": "db", "uid": "u",
                }]);
                let metadata = json!({ "name": "db", "namespace": "a", "ownerReferences": owners });
                let list = json!({
                    "apiVersion": "monitoring.coreos.com/v1", "kind": "ServiceMonitorList",
                    "metadata": { "resourceVersion": "1" }, "items": [{ "metadata": metadata }],
                });
                let (status, found) = if before < 5 { not_found() } else { (StatusCode::OK, list) };
                Ok(answer(status, &found))
            }
        });
        let watched = supporting_objects(&ctx, "", KINDS[4], watcher::Config::default());
        let triggered = std::pin::pin!(watched).next().await;
        assert_eq!(triggered, Some(ObjectRef::new("db").within("a")));
    }
}
