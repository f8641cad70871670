//! Runs the operator: health endpoint, leader election, controllers.

mod health;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::select_all;
use http::{HeaderValue, Method, Request, header};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::client::{Body, ClientBuilder};
use kube::core::{DeserializeGuard, PartialObjectMeta};
use kube::runtime::controller::{Action, Controller};
use kube::runtime::events::EventType;
use kube::runtime::reflector::{self, ObjectRef, Store};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, Config, Resource, ResourceExt as _};
use kvs_operator_core::build;
use kvs_operator_core::crd::KvsCluster;
use kvs_operator_core::names::MANAGER;
use thiserror::Error;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::service_fn;

use crate::context::Context;
use crate::inventory::KINDS;
use crate::lease::{LEASE_DURATION, LeaderElection, RENEW_DEADLINE};
use crate::lease_guard::LeaseGuard;
use crate::metrics::Metrics;
use crate::reconcile::{error_policy, reconcile};
use crate::settings::Settings;
use crate::turns::Reconciled;
use crate::{backups, config_maps, schedules, triggers, users};

/// The objects in one response when a watch begins. They are all in memory at once.
const PAGE: u32 = 100;

/// The operator cannot start.
#[derive(Debug, Error)]
pub enum StartError {
    #[error("cannot find the API server: {0}")]
    Config(#[from] kube::Error),
    #[error("cannot listen on {0}: {1}")]
    Listen(std::net::SocketAddr, std::io::Error),
}

pub async fn run(settings: Settings, stop: CancellationToken) -> Result<(), StartError> {
    let tasks = TaskTracker::new();
    let metrics = Arc::new(Metrics::default());
    let listener = health::listen(settings.listen, async |at| TcpListener::bind(at).await).await;
    let listener = listener.map_err(|error| StartError::Listen(settings.listen, error))?;
    let serving = axum::serve(listener, health::routes(metrics.clone()));
    let ending = stop.clone();
    tasks.spawn(async move {
        let ended = serving.with_graceful_shutdown(ending.cancelled_owned()).await;
        if let Err(error) = ended {
            tracing::error!(%error, "health is no longer served");
        }
    });
    let guard = LeaseGuard::default();
    let config = Config::infer().await.map_err(kube::Error::InferConfig)?;
    let (client, unguarded) = clients(config, &guard)?;
    let environment = build::Environment {
        image: settings.node_image.clone(),
        namespace: settings.namespace.clone(),
        monitors: false,
        openshift: false,
    };
    let ctx =
        Arc::new(Context::new(client, guard.clone(), environment, settings.name.clone(), metrics));
    let mut election =
        LeaderElection::new(unguarded, &settings.namespace, MANAGER, &settings.name, guard);
    while election.acquire(&stop).await.is_some() {
        run_as_leader(&settings, &ctx, &mut election, &stop).await;
        if stop.is_cancelled() {
            break;
        }
    }
    tasks.close();
    tasks.wait().await;
    Ok(())
}

/// Runs the controllers while this operator holds the lease. Work in progress is aborted when it is lost.
async fn run_as_leader(
    settings: &Settings,
    ctx: &Arc<Context>,
    election: &mut LeaderElection,
    stop: &CancellationToken,
) {
    tracing::info!("this operator is the leader");
    ctx.metrics.set_leader(true);
    tokio::select! {
        () = election.hold(stop) => {}
        () = ctx.api_support.poll(&ctx.client, &ctx.metrics) => {}
        () = run_controllers(settings, ctx) => tracing::error!("the controllers ended"),
    }
    // The new leader reports this metric.
    ctx.metrics.set_missing_fields(0);
    // Released last, so that the next leader finds nothing in progress.
    if stop.is_cancelled() {
        election.release().await;
    }
    ctx.metrics.set_leader(false);
}

async fn run_controllers(settings: &Settings, ctx: &Arc<Context>) {
    // Statuses and supporting objects depend on these from the first reconciliation on.
    ctx.api_support.detect_openshift(&ctx.client).await;
    ctx.api_support.detect(&ctx.client, &ctx.metrics).await;
    let namespaces = settings.namespaces();
    let controllers = namespaces.iter().flat_map(|namespace| {
        [
            controller(namespace, ctx).boxed(),
            backups::controller(namespace, ctx).boxed(),
            schedules::controller(namespace, ctx).boxed(),
            users::controller(namespace, ctx).boxed(),
            config_maps::controller(namespace, ctx).boxed(),
        ]
    });
    let mut all = select_all(controllers);
    while let Some(result) = all.next().await {
        if let Err(error) = result {
            tracing::debug!(%error, "a watch or a step failed");
        }
    }
}

pub(crate) type ReconcileResult = Result<(), String>;

fn controller(
    namespace: &str,
    ctx: &Arc<Context>,
) -> impl futures_util::Stream<Item = ReconcileResult> + Send + use<> {
    let client = &ctx.client;
    let controller = controller_of::<KvsCluster>(ctx, namespace);
    ctx.metrics.report_clusters(controller.store());
    let reconcile = in_turn(controller.store(), reconcile);
    let lost = triggers::missing_identities(controller.store(), ctx.clone());
    let supporting =
        KINDS.map(|kind| triggers::supporting_objects(ctx, namespace, kind, ours()).boxed());
    // Pods are mapped by label: their owner is the `StatefulSet`.
    controller
        .owns(api::<StatefulSet>(client, namespace), ours())
        .owns(api::<PartialObjectMeta<ConfigMap>>(client, namespace), ours())
        .reconcile_on(select_all(supporting))
        .reconcile_on(lost)
        .watches(api::<Pod>(client, namespace), ours(), |pod: Pod| cluster_of(&pod))
        .run(reconcile, for_readable(error_policy), ctx.clone())
        .map(|result| result.map(drop).map_err(|error| error.to_string()))
}

/// An object that may fail to deserialize, such as one of a later release. Without this type, one such object
/// would stop the whole watch.
pub(crate) type MaybeReadable<K> = DeserializeGuard<K>;

/// A controller that is triggered by the objects of its kind.
pub(crate) fn controller_of<K: Reconciled>(
    ctx: &Context,
    namespace: &str,
) -> Controller<MaybeReadable<K>> {
    let (store, writer) = reflector::store();
    // The managed fields of an object take more memory than all the rest, and nothing here reads them.
    let changes = watcher(api::<MaybeReadable<K>>(&ctx.client, namespace), everything())
        .modify(|object| object.meta_mut().managed_fields = None)
        .reflect(writer);
    Controller::for_stream(changes.applied_objects(), store)
}

pub(crate) fn everything() -> watcher::Config {
    watcher::Config::default().page_size(PAGE)
}

/// The objects that the operator has made.
pub(crate) fn ours() -> watcher::Config {
    everything().labels("app.kubernetes.io/managed-by=kvs-operator")
}

/// Reconciles a valid object as it is once its [turn](crate::turns) has come, and records a warning for others.
pub(crate) fn in_turn<K, E, F>(
    all: Store<MaybeReadable<K>>,
    reconcile: impl Fn(Arc<K>, Arc<Context>) -> F + Clone + Send + Sync + 'static,
) -> impl Fn(Arc<MaybeReadable<K>>, Arc<Context>) -> BoxFuture<'static, Result<Action, E>>
where
    K: Reconciled,
    F: Future<Output = Result<Action, E>> + Send + 'static,
    E: 'static,
{
    move |of, ctx| {
        let (all, reconcile) = (all.clone(), reconcile.clone());
        // Each future below is in a box, so that it takes no memory during the wait.
        Box::pin(async move {
            let _turn = match &of.0 {
                Ok(read) => ctx.turns.of_object(read).await,
                Err(why) => {
                    if let Cow::Borrowed(kind) = K::kind(&()) {
                        ctx.metrics.count_error(kind, "unreadable");
                    }
                    let note =
                        format!("this operator cannot read the object and ignores it: {why}");
                    Box::pin(ctx.record_event(&*of, EventType::Warning, "Unreadable", note)).await;
                    return Ok(Action::await_change());
                }
            };
            let newest = all.get(&ObjectRef::from_obj(&*of));
            let newest = newest.and_then(|of| of.0.as_ref().ok().cloned().map(Arc::new));
            match newest {
                Some(object) => Box::pin(reconcile(object, ctx)).await,
                None => Ok(Action::await_change()),
            }
        })
    }
}

/// Applies the error policy to valid objects.
pub(crate) fn for_readable<K, E>(
    error_policy: impl Fn(&K, &E, &Context) -> Action,
) -> impl Fn(Arc<MaybeReadable<K>>, &E, Arc<Context>) -> Action {
    move |of, error, ctx| match &of.0 {
        Ok(read) => error_policy(read, error, &ctx),
        Err(_unreadable) => Action::await_change(),
    }
}

/// Objects of a kind in a namespace, or in all if it is empty.
pub(crate) fn api<K>(client: &Client, namespace: &str) -> Api<K>
where
    K: kube::Resource<DynamicType = (), Scope = kube::core::NamespaceResourceScope>,
{
    if namespace.is_empty() {
        Api::all(client.clone())
    } else {
        Api::namespaced(client.clone(), namespace)
    }
}

fn cluster_of(pod: &Pod) -> Option<ObjectRef<MaybeReadable<KvsCluster>>> {
    let name = pod.labels().get("app.kubernetes.io/instance")?;
    Some(ObjectRef::new(name).within(&pod.namespace()?))
}

/// Watches receive a bookmark once a minute.
const READ_TIMEOUT: Duration = Duration::from_mins(5);

/// Returns a client that only writes while the lease is valid, and one for the lease itself.
///
/// A request that is sent again by itself would bypass the lease check and act on outdated state. `kube` does so for
/// minutes after 429, 503 and 504, unless that is turned off. `hyper` does it when an idle connection turns out to be
/// closed, so each write gets a connection of its own. An eviction that was refused is decided again by the next
/// reconciliation.
fn clients(mut config: Config, guard: &LeaseGuard) -> Result<(Client, Client), kube::Error> {
    (config.read_timeout, config.reset_reader_on_write) = (Some(READ_TIMEOUT), true);
    config.default_retry = false;
    let unguarded = Client::try_from(config.clone())?;
    let namespace = config.default_namespace.clone();
    config.headers.push((header::CONNECTION, HeaderValue::from_static("close")));
    // A write that passed the check must be sent before another operator can acquire the lease.
    config.connect_timeout = Some(LEASE_DURATION.saturating_sub(RENEW_DEADLINE));
    let writer = ClientBuilder::try_from(config)?.with_layer(guard).build();
    let reader = unguarded.clone();
    let send = move |request: Request<Body>| {
        let client = if request.method() == Method::GET { &reader } else { &writer }.clone();
        async move { client.send(request).await }
    };
    Ok((Client::new(service_fn(send), namespace), unguarded))
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::convert::Infallible;
    use std::net::SocketAddr;
    use std::sync::Mutex;

    use axum::extract::ConnectInfo;
    use futures_util::FutureExt as _;
    use http::StatusCode;
    use kube::api::{EvictParams, ObjectList};
    use rustls::crypto::aws_lc_rs;
    use serde_json::{Value, json};
    use tokio::task::JoinSet;
    use tokio::time::Instant;

    use super::*;
    use crate::context::tests::test_context;

    fn clusters() -> Value {
        let of = |name: &str, more: Value| {
            json!({
                "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster", "metadata": { "name": name },
                "spec": { "storage": { "size": "1Gi" }, "rollout": more },
            })
        };
        // The API server accepts any year of four digits.
        let never =
            json!({ "override": { "gate": "Agreement", "expires": "9999-12-31T23:59:59Z" } });
        json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsClusterList", "metadata": {},
            "items": [of("odd", never), of("db", json!({}))],
        })
    }

    #[tokio::test]
    async fn unreadable_object_does_not_block_others() {
        assert!(serde_json::from_value::<ObjectList<KvsCluster>>(clusters()).is_err());
        let read: ObjectList<MaybeReadable<KvsCluster>> =
            serde_json::from_value(clusters()).unwrap();
        let no_server = async |_: Request<Body>| Err("there is no API server".into());
        let ctx = Arc::new(test_context(no_server));
        let (all, mut writer) = reflector::store();
        let reconcile = in_turn(all, |of: Arc<KvsCluster>, _ctx| async move {
            assert_eq!(of.name_any(), "db");
            Ok::<_, Infallible>(Action::requeue(std::time::Duration::from_secs(7)))
        });
        let mut actions = Vec::new();
        for of in read.items {
            writer.apply_watcher_event(&watcher::Event::Apply(of.clone()));
            actions.push(reconcile(Arc::new(of), ctx.clone()).await.unwrap());
        }
        let again = Action::requeue(std::time::Duration::from_secs(7));
        assert_eq!(actions, [Action::await_change(), again]);
        assert!(ctx.metrics.text().contains("unreadable"));
    }

    #[tokio::test]
    async fn an_object_is_reconciled_as_it_is_after_the_wait() {
        let ctx = Arc::new(test_context(async |_| Err("there is no API server".into())));
        let version = |generation: i64| {
            let mut cluster = clusters()["items"][1].take();
            cluster["metadata"]["generation"] = generation.into();
            serde_json::from_value::<MaybeReadable<KvsCluster>>(cluster).unwrap()
        };
        let (all, mut writer) = reflector::store();
        let reconcile = in_turn(all, |of: Arc<KvsCluster>, _ctx| async move {
            Err::<Action, _>(of.metadata.generation)
        });
        for (change, expected) in [
            (watcher::Event::Apply(version(2)), Err(Some(2))),
            (watcher::Event::Delete(version(2)), Ok(Action::await_change())),
        ] {
            writer.apply_watcher_event(&watcher::Event::Apply(version(1)));
            let others = ctx.turns.take("KvsCluster", 1).await;
            let mut waiting = reconcile(Arc::new(version(1)), ctx.clone());
            assert!((&mut waiting).now_or_never().is_none());
            writer.apply_watcher_event(&change);
            drop(others);
            assert_eq!(waiting.await, expected);
        }
    }

    /// The client's address for each request that a server received.
    type Connections = Arc<Mutex<Vec<SocketAddr>>>;

    /// Starts an API server that refuses the first request with 429 and accepts all others. It ends with the
    /// tasks.
    async fn server(tasks: &mut JoinSet<()>, connections: Connections) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let answer = move |ConnectInfo(client): ConnectInfo<SocketAddr>| async move {
            let mut connections = connections.lock().unwrap();
            connections.push(client);
            let code = match connections.len() {
                1 => StatusCode::TOO_MANY_REQUESTS,
                _ => StatusCode::CREATED,
            };
            let status = if code == StatusCode::CREATED { "Success" } else { "Failure" };
            (code, json!({ "kind": "Status", "status": status, "code": code.as_u16() }).to_string())
        };
        let routes = axum::Router::new().fallback(answer);
        let routes = routes.into_make_service_with_connect_info::<SocketAddr>();
        tasks.spawn(async move { axum::serve(listener, routes).await.unwrap() });
        format!("http://{address}")
    }

    #[tokio::test]
    async fn rejected_requests_are_not_retried_by_the_client() {
        // Fails only if another test has installed the same provider.
        let _ = aws_lc_rs::default_provider().install_default();
        let connections = Connections::default();
        let mut tasks = JoinSet::new();
        let config = Config::new(server(&mut tasks, connections.clone()).await.parse().unwrap());
        let guard = LeaseGuard::default();
        guard.renew(Instant::now());
        let (guarded, unguarded) = clients(config, &guard).unwrap();
        for client in [guarded, unguarded] {
            connections.lock().unwrap().clear();
            let pods: Api<Pod> = Api::namespaced(client, "a");
            let refused = pods.evict("db-2", &EvictParams::default()).await.unwrap_err();
            assert!(matches!(refused, kube::Error::Api(status) if status.code == 429));
            assert_eq!(connections.lock().unwrap().len(), 1);
        }
    }

    /// `hyper` sends a request again only if it was meant for a connection that had others before.
    #[tokio::test]
    async fn each_write_has_a_connection_of_its_own() {
        let _ = aws_lc_rs::default_provider().install_default();
        let connections = Connections::default();
        let mut tasks = JoinSet::new();
        let config = Config::new(server(&mut tasks, connections.clone()).await.parse().unwrap());
        let guard = LeaseGuard::default();
        let (client, _) = clients(config, &guard).unwrap();
        let pods: Api<Pod> = Api::namespaced(client, "a");
        let evict = || async { pods.evict("db-2", &EvictParams::default()).await.is_ok() };
        assert!(!evict().await);
        assert_eq!(connections.lock().unwrap().len(), 0, "sent without a lease");

        guard.renew(Instant::now());
        let _refused = evict().await;
        assert!(evict().await && evict().await);
        let distinct: HashSet<SocketAddr> = connections.lock().unwrap().iter().copied().collect();
        assert_eq!(distinct.len(), 3);
        for _ in 0..2 {
            // The server answers reads with a Status.
            drop(pods.get_metadata("db-2").await);
        }
        let connections = connections.lock().unwrap();
        assert_eq!(connections[3], connections[4], "reads share a connection");
    }
}
