use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use http::{Method, Request, StatusCode};
use k8s_openapi::api::core::v1::Service;
use kube::client::Body;
use kube::runtime::watcher::Event;
use kvs_operator_core::connection::Connection;
use kvs_operator_core::crd::KvsCluster;
use kvs_operator_core::observed::ObservedState;

use super::*;
use crate::context::Context;
use crate::context::tests::{answer, test_context};
use crate::inventory::KINDS;

/// The garbage collector removes the owners while a reconciliation is under way. Restoring them would delete the objects.
#[tokio::test]
async fn objects_that_a_deletion_has_orphaned_are_not_adopted_again() {
    let alive = json!([{ "metadata": { "name": "db", "uid": "1" } }]);
    let deleting =
        json!([{ "metadata": { "uid": "1", "deletionTimestamp": "2026-01-01T00:00:00Z" } }]);
    let recreated = json!([{ "metadata": { "name": "db", "uid": "2" } }]);
    for orphan in ["Service", "StatefulSet", "Secret"] {
        assert!(writes(orphan, alive.clone()).await, "{orphan}");
        for clusters in [&deleting, &recreated, &json!([])] {
            assert!(!writes(orphan, clusters.clone()).await, "{orphan}: {clusters}");
        }
    }
}

/// Whether anything is written while an object of this kind has no owner, and the API server has these clusters.
async fn writes(orphan: &'static str, clusters: Value) -> bool {
    let labels = json!({ "app.kubernetes.io/instance": "db", MANAGED_BY: MANAGER });
    let object = json!({ "metadata": { "name": "db", "labels": labels } });
    let services = if orphan == "Service" { json!([object]) } else { json!([]) };
    let has_written = Arc::new(AtomicBool::new(false));
    let noted = Arc::clone(&has_written);
    let ctx = test_context(move |request: Request<Body>| {
        noted.fetch_or(request.method() != Method::GET, Ordering::Relaxed);
        let items = match request.uri().path().rsplit('/').next() {
            Some("kvsclusters") => clusters.clone(),
            Some("services") => services.clone(),
            _ => json!([]),
        };
        std::future::ready(Ok(answer(StatusCode::OK, &json!({ "metadata": {}, "items": items }))))
    });
    let cluster = cluster(if orphan == "Secret" { "Delete" } else { "Retain" });
    let snapshot = Snapshot {
        set: (orphan == "StatefulSet").then(|| serde_json::from_value(object.clone()).unwrap()),
        identity_secret: (orphan == "Secret")
            .then(|| serde_json::from_value(object["metadata"].clone()).unwrap()),
        ..new_cluster()
    };
    let result = apply(&ctx, &cluster, &snapshot).await;
    assert!(result.as_ref().err().is_none_or(is_transient), "{result:?}");
    has_written.load(Ordering::Relaxed)
}

#[tokio::test]
async fn only_objects_that_have_changed_are_read_again() {
    let (sender, requests) = mpsc::channel();
    let ctx = test_context(move |request: Request<Body>| {
        sender.send(format!("{} {}", request.method(), request.uri().path())).unwrap();
        let body = json!({ "metadata": { "resourceVersion": "1" }, "items": [] });
        std::future::ready(Ok(answer(StatusCode::OK, &body)))
    });
    let requests_for_services = async || {
        apply(&ctx, &cluster("Retain"), &new_cluster()).await.unwrap();
        requests.try_iter().filter(|request| request.contains("/services")).collect::<Vec<_>>()
    };
    let watch = |name: &str, version: &str| {
        let metadata = json!({ "name": name, "namespace": "a", "resourceVersion": version });
        let service: Service = serde_json::from_value(json!({ "metadata": metadata })).unwrap();
        ctx.inventory.record("", KINDS[0], &Event::Apply(service));
    };
    assert_eq!(requests_for_services().await.len(), 4);
    watch("db", "1");
    watch("db-peers", "1");
    assert_eq!(requests_for_services().await, [""; 0]);
    watch("db", "2");
    assert_eq!(
        requests_for_services().await,
        ["GET /api/v1/namespaces/a/services", "PATCH /api/v1/namespaces/a/services/db"]
    );
}

fn cluster(retain: &str) -> KvsCluster {
    serde_json::from_value(json!({
        "metadata": { "name": "db", "namespace": "a", "uid": "1" },
        "spec": { "storage": { "size": "1Gi", "retain": retain } },
    }))
    .unwrap()
}

/// What is observed of a cluster that has only its cluster file.
fn new_cluster() -> Snapshot {
    Snapshot {
        observed: ObservedState {
            cluster_file: ClusterFileState::Present,
            ..ObservedState::default()
        },
        addresses: BTreeMap::new(),
        nodes: None,
        set: None,
        pods: Vec::new(),
        config_maps: ConfigMaps(Vec::new()),
        identity_secret: None,
        claims: Vec::new(),
        invitation_problem: None,
        backup_claim_problem: None,
        certificates: BTreeMap::new(),
        connection: Connection::default(),
    }
}

async fn apply(
    ctx: &Context,
    cluster: &KvsCluster,
    snapshot: &Snapshot,
) -> Result<ApplyOutcome, StepError> {
    let environment = ctx.environment();
    let reconciler = Reconciler::new(cluster, ctx, &environment);
    let (active, _) = reconciler.active_template(snapshot);
    reconciler.apply_supporting_objects(snapshot, active.as_ref(), &Plan::default()).await
}
