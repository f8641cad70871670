//! Reconciles against an in-memory API server. An operator that is killed after any write is followed by one
//! that reaches the same state, and then writes nothing more.

mod edges;
mod openshift;
mod refused;
mod server;

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_operator::context::Context;
use kvs_operator::lease_guard::LeaseGuard;
use kvs_operator::metrics::Metrics;
use kvs_operator::reconcile::reconcile;
use kvs_operator_core::build;
use kvs_operator_core::crd::KvsCluster;
use serde_json::{Value, json};

use self::server::Server;

const CLUSTER: &str = "/apis/kvs.kalzu.dev/v1alpha1/namespaces/apps/kvsclusters/db";
const CLAIM: &str = "/api/v1/namespaces/apps/persistentvolumeclaims/data-db-1";
/// Maximum number of reconciliations.
const MAX_RECONCILES: usize = 40;

/// An API server with a new `KvsCluster`.
fn server(spec: &Value) -> Server {
    let server = Server::default();
    ask_for(&server, spec);
    server
}

fn ask_for(server: &Server, spec: &Value) {
    let cluster = json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster",
        "metadata": { "name": "db", "namespace": "apps", "uid": "u", "resourceVersion": "0", "generation": 1 },
        "spec": spec,
    });
    server.state().objects.insert(CLUSTER.to_owned(), cluster);
}

/// A new operator.
fn test_context(server: &Server) -> Arc<Context> {
    let environment = build::Environment {
        image: "kvs:1".into(),
        namespace: "kvs-system".into(),
        monitors: false,
        openshift: false,
    };
    let (guard, metrics) = (LeaseGuard::default(), Arc::new(Metrics::default()));
    Arc::new(Context::new(server.client(), guard, environment, "operator".into(), metrics))
}

async fn reconcile_once(server: &Server, ctx: &Arc<Context>) {
    let cluster = server.state().objects[CLUSTER].clone();
    let cluster: KvsCluster = serde_json::from_value(cluster).unwrap();
    // A killed operator fails; the next one continues.
    let _ = reconcile(Arc::new(cluster), ctx.clone()).await;
}

/// Reconciles until nothing is written any more; returns the number of writes.
async fn settle(server: &Server) -> usize {
    let (ctx, before) = (test_context(server), server.state().writes);
    ctx.api_support.detect_openshift(&ctx.client).await;
    for _ in 0..MAX_RECONCILES {
        let writes = server.state().writes;
        reconcile_once(server, &ctx).await;
        if server.state().writes == writes {
            reconcile_once(server, &ctx).await;
            assert_eq!(server.state().writes, writes, "it was quiet for one look alone");
            return writes - before;
        }
    }
    panic!("it still writes after {MAX_RECONCILES} looks");
}

/// All objects without versions, timestamps and the secret itself, for comparison.
fn objects(server: &Server) -> BTreeMap<String, Value> {
    let mut objects = server.state().objects.clone();
    for object in objects.values_mut() {
        for field in ["resourceVersion", "generation"] {
            object["metadata"][field].take();
        }
        object["status"].take();
        if object["metadata"]["name"] == "db-identity" {
            object["data"].take();
        }
        // The CA follows from the secret, and the annotations from the CA and the time.
        if object["metadata"]["name"] == "db-connection" {
            assert!(object["data"]["ca.crt"].take().is_string());
            object["metadata"]["annotations"].take();
        }
    }
    objects
}

/// Kills the operator after each possible write; another one changes the cluster from one spec to the next.
async fn comes_to_the_same_end(from: Option<&Value>, to: &Value) {
    let begin = async || match from {
        Some(from) => {
            let server = server(from);
            settle(&server).await;
            ask_for(&server, to);
            server
        }
        None => server(to),
    };
    let whole = begin().await;
    let writes = settle(&whole).await;
    assert!(writes > 2, "{writes} writes are too few to be killed between");
    for killed_after in 0..writes {
        let server = begin().await;
        server.state().left = Some(killed_after);
        let doomed = test_context(&server);
        for _ in 0..MAX_RECONCILES {
            reconcile_once(&server, &doomed).await;
        }
        assert_eq!(server.state().left, Some(0));
        server.state().left = None;
        settle(&server).await;
        assert_eq!(objects(&server), objects(&whole), "killed after {killed_after} writes");
    }
}

fn small(more: &Value) -> Value {
    let mut spec = json!({ "storage": { "size": "1Gi" } });
    for (name, value) in more.as_object().unwrap() {
        spec[name] = value.clone();
    }
    spec
}

#[tokio::test]
async fn cluster_is_created_despite_crashes_after_any_write() {
    comes_to_the_same_end(None, &small(&json!({}))).await;
    let amounts = json!({ "limits": { "cpu": 2, "memory": 4_294_967_296_u64 } });
    comes_to_the_same_end(None, &small(&json!({ "replicas": 1, "resources": amounts }))).await;
}

#[tokio::test]
async fn cluster_is_changed_despite_crashes_after_any_write() {
    let changed = json!({
        "replicas": 5, "networkPolicy": false, "image": "kvs:2",
        "service": { "type": "NodePort", "perPod": true }, "config": { "log_level": "debug" },
    });
    let (old, new) = (small(&json!({})), small(&changed));
    comes_to_the_same_end(Some(&old), &new).await;
    comes_to_the_same_end(Some(&new), &old).await;
}

/// Checks that nothing but the cluster file is created if a foreign object has this kind and name.
async fn stays_theirs(kind: &str, name: &str) {
    let path = format!("/api/v1/namespaces/apps/{}s/{name}", kind.to_lowercase());
    let server = server(&small(&json!({})));
    let theirs = json!({
        "apiVersion": "v1", "kind": kind, "metadata": { "name": name, "namespace": "apps" },
        "spec": { "selector": { "app": "postgres" } },
    });
    server.state().objects.insert(path.clone(), theirs.clone());
    settle(&server).await;
    let state = server.state();
    assert_eq!(state.objects[&path], theirs);
    let made: Vec<&String> =
        state.objects.keys().filter(|path| !path.contains("/secrets/")).collect();
    assert_eq!(made, [&path, CLUSTER], "nothing is made but the cluster file");
    let conditions = state.objects[CLUSTER]["status"]["conditions"].to_string();
    let named = format!("{kind} {name} exists and does not belong to this cluster");
    assert!(conditions.contains(&named), "{conditions}");
}

#[tokio::test]
async fn foreign_objects_are_not_changed() {
    stays_theirs("Service", "db").await;
    stays_theirs("ConfigMap", "db-live").await;
}

#[tokio::test]
async fn no_pod_is_created_for_a_foreign_claim() {
    let server = server(&small(&json!({})));
    let theirs = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": { "name": "data-db-1", "namespace": "apps", "labels": { "app": "postgres" } },
    });
    server.state().objects.insert(CLAIM.to_owned(), theirs.clone());
    settle(&server).await;
    let state = server.state();
    assert_eq!(state.objects[CLAIM], theirs);
    assert!(!state.objects.keys().any(|path| path.contains("/statefulsets/")));
    let conditions = state.objects[CLUSTER]["status"]["conditions"].to_string();
    assert!(conditions.contains("PersistentVolumeClaim data-db-1"), "{conditions}");
}

/// A copy of an object, as `kubectl get -o yaml`, an editor and `kubectl apply` create it.
fn copy(server: &Server, path: &str, with_owner: bool) -> (String, Value) {
    let mut copy = server.state().objects[path].clone();
    let path = format!("{path}-copy");
    let metadata = copy["metadata"].as_object_mut().unwrap();
    metadata.insert("name".into(), json!(path.rsplit('/').next()));
    metadata.insert("uid".into(), json!("copied"));
    metadata.insert("managedFields".into(), json!([{ "manager": "kubectl-client-side-apply" }]));
    if !with_owner {
        metadata.remove("ownerReferences");
    }
    server.state().objects.insert(path.clone(), copy.clone());
    (path, copy)
}

#[tokio::test]
async fn copied_objects_are_not_deleted() {
    for path in [
        "/api/v1/namespaces/apps/services/db",
        "/api/v1/namespaces/apps/configmaps/db-live",
        "/api/v1/namespaces/apps/serviceaccounts/db",
        "/apis/policy/v1/namespaces/apps/poddisruptionbudgets/db",
    ] {
        for with_owner in [false, true] {
            let server = server(&small(&json!({})));
            settle(&server).await;
            let (path, copied) = copy(&server, path, with_owner);
            ask_for(&server, &small(&json!({ "config": { "revisions": 7 } })));
            assert!(settle(&server).await > 0, "the change is carried out beside the copy");
            assert_eq!(server.state().objects.get(&path), Some(&copied), "{path}");
        }
    }
}

const IDENTITY: &str = "/api/v1/namespaces/apps/secrets/db-identity";

/// A claim as the `StatefulSet` controller creates it.
fn claim(server: &Server, ordinal: u32) -> String {
    let (name, state) = (format!("data-db-{ordinal}"), &mut *server.state());
    let set = &state.objects["/apis/apps/v1/namespaces/apps/statefulsets/db"];
    let mut claim = set["spec"]["volumeClaimTemplates"][0].clone();
    claim["metadata"]["name"] = json!(name);
    claim["metadata"]["namespace"] = json!("apps");
    claim["metadata"]["uid"] = json!(format!("uid-of-{name}"));
    claim["status"] = json!({ "phase": "Bound", "capacity": { "storage": "1Gi" } });
    let path = format!("/api/v1/namespaces/apps/persistentvolumeclaims/{name}");
    state.objects.insert(path.clone(), claim);
    path
}

#[tokio::test]
async fn inherited_metadata_is_added_and_removed_everywhere() {
    let server = server(&small(&json!({})));
    settle(&server).await;
    let disk = claim(&server, 0);
    let labels = json!({ "inheritedMetadata": { "labels": { "team": "data" } } });
    for (spec, team) in [(small(&labels), json!("data")), (small(&json!({})), Value::Null)] {
        ask_for(&server, &spec);
        settle(&server).await;
        let state = server.state();
        let made = state.objects.iter().filter(|(path, _)| *path != CLUSTER);
        for (path, object) in made {
            assert_eq!(object["metadata"]["labels"]["team"], team, "{path}");
        }
        assert!(state.objects.contains_key(&disk) && state.objects.contains_key(IDENTITY));
    }
}

/// Deployment tools label their objects, and delete objects with their label that are in no repository.
#[tokio::test]
async fn tracking_metadata_is_not_inherited() {
    let server = server(&small(&json!({})));
    let tracked = json!({
        "labels": { "app.kubernetes.io/instance": "shop", "argocd.argoproj.io/instance": "shop" },
        "annotations": { "argocd.argoproj.io/tracking-id": "shop:kvs.kalzu.dev/KvsCluster:apps/db" },
    });
    for (field, value) in tracked.as_object().unwrap() {
        server.state().objects.get_mut(CLUSTER).unwrap()["metadata"][field] = value.clone();
    }
    settle(&server).await;
    let disk = claim(&server, 0);
    settle(&server).await;
    let state = server.state();
    for (path, object) in state.objects.iter().filter(|(path, _)| *path != CLUSTER) {
        assert!(!object["metadata"].to_string().contains("shop"), "{path}");
    }
    for path in [disk.as_str(), IDENTITY] {
        let annotations = &state.objects[path]["metadata"]["annotations"];
        assert_eq!(annotations["argocd.argoproj.io/sync-options"], "Prune=false,Delete=false");
    }
}

#[tokio::test]
async fn changes_by_other_tools_are_kept() {
    let server = server(&small(&json!({})));
    settle(&server).await;
    let disk = claim(&server, 0);
    settle(&server).await;
    let theirs = json!({
        "labels": { "velero.io/exclude": "true" },
        "annotations": { "eks.amazonaws.com/role-arn": "arn" },
        "finalizers": ["example.org/theirs"],
    });
    let paths = [
        "/api/v1/namespaces/apps/serviceaccounts/db",
        "/api/v1/namespaces/apps/services/db",
        disk.as_str(),
        IDENTITY,
    ];
    for path in paths {
        let mut state = server.state();
        let metadata = &mut state.objects.get_mut(path).unwrap()["metadata"];
        for (field, value) in theirs.as_object().unwrap() {
            match value.as_object() {
                Some(all) => {
                    all.iter().for_each(|(name, value)| metadata[field][name] = value.clone());
                }
                None => metadata[field] = value.clone(),
            }
        }
    }
    assert_eq!(settle(&server).await, 0);
    let changed = json!({ "service": { "annotations": { "a": "b" } }, "inheritedMetadata": { "labels": { "a": "b" } } });
    ask_for(&server, &small(&changed));
    settle(&server).await;
    let state = server.state();
    for path in paths {
        let metadata = &state.objects[path]["metadata"];
        assert_eq!(metadata["labels"]["a"], "b", "{path}");
        assert_eq!(metadata["labels"]["velero.io/exclude"], "true", "{path}");
        assert_eq!(metadata["annotations"]["eks.amazonaws.com/role-arn"], "arn", "{path}");
        assert_eq!(metadata["finalizers"], theirs["finalizers"], "{path}");
    }
}
