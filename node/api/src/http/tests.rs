//! Behaviour that takes a faulty store.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use http::Request;
use http_body_util::BodyExt as _;
use kvs_runtime::node::running::Running;
use kvs_storage::store::FaultyStore;
use tempfile::TempDir;
use tower::ServiceExt as _;

use super::*;

const DEADLINE: std::time::Duration = std::time::Duration::from_secs(30);

struct TestNode {
    store: Arc<FaultyStore>,
    running: Running,
    router: Router,
    _dir: TempDir,
}

impl TestNode {
    fn new() -> Self {
        let (dir, store) = (tempfile::tempdir().unwrap(), Arc::new(FaultyStore::default()));
        let running = Running::for_test(dir.path(), store.clone());
        let router = router(App::new(running.node.clone()));
        Self { store, running, router, _dir: dir }
    }

    /// Sends `"METHOD /path"` with this body. Returns the status and, on failure, the type of the problem.
    async fn call(&self, line: &str, body: &'static str) -> (u16, String) {
        let (method, path) = line.split_once(' ').unwrap();
        let request = Request::builder().method(method).uri(path).body(Body::from(body)).unwrap();
        let response = self.router.clone().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let body: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        let kind = body["type"].as_str().unwrap_or_default();
        (parts.status.as_u16(), kind.trim_start_matches("urn:kvs:problem:").to_owned())
    }
}

#[tokio::test]
async fn a_node_whose_writer_has_ended_lives_but_is_not_ready() {
    let node = TestNode::new();
    assert_eq!(node.call("GET /readyz", "").await.0, 200);
    node.store.panic_at_the_next_write();
    assert_eq!(node.call("PUT /kv/a", "1").await.0, 503);
    node.running.node.database().writer().ended().await;
    assert_eq!(node.call("GET /readyz", "").await, (503, "not-ready".to_owned()));
    assert_eq!(node.call("GET /livez", "").await.0, 200);
    let stopped = node.running.stop().await.unwrap_err().to_string();
    assert!(stopped.contains("writer thread panicked"), "{stopped}");
}

#[tokio::test]
async fn a_node_whose_store_failed_is_not_ready_and_starts_over() {
    let node = TestNode::new();
    node.store.fail();
    assert_eq!(node.call("GET /readyz", "").await, (503, "not-ready".to_owned()));
    assert_eq!(node.call("GET /livez", "").await.0, 200);
    let starting_over = node.running.node.database().lifecycle().until_restart_requested();
    tokio::time::timeout(DEADLINE, starting_over).await.expect("the failure is not noticed");
    node.running.stop().await.unwrap();
}

#[tokio::test]
async fn a_patch_gives_up_after_repeated_conflicts() {
    for (path, first, patch) in
        [("/kv/a", "{}", "{\"n\":1}"), ("/kv/a/_metadata", "{\"ttl\":\"1h\"}", "{\"ttl\":\"2h\"}")]
    {
        let node = TestNode::new();
        let (put, patched) = (format!("PUT {path}"), format!("PATCH {path}"));
        assert!(node.call(&put, first).await.0 < 300, "{path}");
        node.store.leave_readers_behind();
        assert_eq!(node.call(&patched, patch).await.0, 200, "{path}");
        // Each try now reads the version that the first patch replaced.
        assert_eq!(node.call(&patched, patch).await, (409, "contended".to_owned()), "{path}");
        node.running.stop().await.unwrap();
    }
}

#[tokio::test]
async fn other_machines_get_only_probes_without_tls_and_only_without_a_token() {
    let node = TestNode::new();
    let app = App::new(node.running.node.clone()).in_plain_http_from([10, 0, 0, 1].into());
    for (header, wanted) in
        [("accept", &["livez", "readyz", "health", "ca", "metrics"][..]), ("authorization", &[])]
    {
        let mut served = Vec::new();
        for route in ROUTES {
            let path = route.path.replace(['{', '}'], "");
            let request = Request::builder().method(route.method.clone()).uri(path);
            let request = request.header(header, "*/*").body(Body::empty()).unwrap();
            let response = router(app.clone()).oneshot(request).await.unwrap();
            let body = response.into_body().collect().await.unwrap().to_bytes();
            if !String::from_utf8_lossy(&body).contains("only with TLS") {
                served.push(route.operation);
            }
        }
        assert_eq!(served, wanted, "with {header}");
    }
    node.running.stop().await.unwrap();
}

#[tokio::test]
async fn admin_routes_answer_on_this_machine_only() {
    let node = TestNode::new();
    let admin = || ROUTES.iter().filter(|route| matches!(route.access, Access::Admin(_)));
    assert!(admin().count() >= 9);
    for (from, local) in [("127.0.0.1", true), ("::1", true), ("10.0.0.1", false), ("::", false)] {
        let app = App::new(node.running.node.clone()).for_connection(from.parse().unwrap());
        for route in admin().filter(|route| route.method != http::Method::POST) {
            let path = route.path.replace("{name}", "x");
            let request = Request::builder().method(route.method.clone()).uri(path);
            let request = request.body(Body::empty()).unwrap();
            let status = router(app.clone()).oneshot(request).await.unwrap().status();
            assert_eq!(status != 403, local, "{from} {}", route.operation);
        }
    }
    node.running.stop().await.unwrap();
}
