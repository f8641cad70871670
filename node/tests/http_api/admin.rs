//! Administration: modes, drain and leave.

use crate::harness::TestNode;

const HERE: &[(&str, &str)] = &[("content-type", "application/json")];

#[tokio::test]
async fn read_only_mode_can_be_switched() {
    let node = TestNode::start();
    let response =
        node.call("POST /cluster/mode", HERE, r#"{"mode":"read_only"}"#).await.expect(200);
    assert_eq!(response.json()["mode"], "read_only");
    node.put("/kv/a", "1").await.assert_problem(403, "read-only", "read-only mode");
    node.get("/readyz").await.expect(200);
    node.call("POST /cluster/mode", HERE, r#"{"mode":"normal"}"#).await.expect(200);
    node.put("/kv/a", "1").await.expect(201);
    let wrong = node.call("POST /cluster/mode", HERE, r#"{"mode":"other"}"#).await;
    wrong.assert_problem(422, "content-wrong", "mode");
}

#[tokio::test]
async fn read_only_in_the_configuration_takes_precedence() {
    let node = TestNode::with(|settings| settings.read_only = true);
    let response = node.call("POST /cluster/mode", HERE, r#"{"mode":"normal"}"#).await;
    response.assert_problem(409, "read-only-configured", "read_only: true");
}

#[tokio::test]
async fn a_draining_node_is_not_ready_but_answers() {
    let node = TestNode::start();
    let drained = node.call("POST /cluster/drain", &[], "").await.expect(200);
    assert_eq!(drained.json()["flushed"], false, "there are no peers");
    node.get("/readyz").await.assert_problem(503, "not-ready", "draining");
    assert_eq!(node.get("/health").await.expect(200).json()["status"], "draining");
    node.put("/kv/a", "1").await.expect(201);
    node.call("POST /cluster/mode", HERE, r#"{"mode":"normal"}"#).await.expect(200);
    node.get("/readyz").await.expect(200);
}

#[tokio::test]
async fn without_authentication_cluster_changes_are_local() {
    let node = TestNode::start();
    let elsewhere = node.client_at("10.0.0.7");
    for route in ["sync", "mode", "drain", "leave", "forget"] {
        let line = format!("POST /cluster/{route}");
        elsewhere.call(&line, HERE, "{}").await.assert_problem(
            403,
            "not-here",
            "only from the machine",
        );
        let page = [("origin", "http://evil.example"), ("host", "127.0.0.1:8080")];
        node.call(&line, &page, "{}").await.assert_problem(403, "foreign-page", "another origin");
    }
    elsewhere.get("/health").await.expect(200);
    let own = [("origin", "http://127.0.0.1:8080"), ("host", "127.0.0.1:8080")];
    node.call("POST /cluster/drain", &own, "").await.expect(200);
}

#[tokio::test]
async fn requests_with_an_unknown_host_name_are_refused() {
    let node = TestNode::start();
    for name in ["evil.example:8080", "localhost.evil.example", "127.0.0.1.evil.example:8080"] {
        let origin = format!("http://{name}");
        let page = [("host", name), ("origin", origin.as_str())];
        for line in ["PUT /kv/a", "POST /cluster/drain"] {
            node.call(line, &page, "1").await.assert_problem(403, "foreign-page", "another origin");
        }
        node.call("GET /api/backups", &page[..1], "").await.assert_problem(
            403,
            "foreign-page",
            "another",
        );
        // Other clients than browsers send no origin, and can use any host name.
        node.call("PUT /kv/b", &page[..1], "1").await;
        node.get("/kv/b").await.expect(200);
    }
    for name in ["127.0.0.1:8080", "localhost:8080", "LOCALHOST", "[::1]:8080", "[::1]"] {
        let origin = format!("http://{name}");
        let page = [("host", name), ("origin", origin.as_str())];
        node.call("GET /api/backups", &page, "").await.expect(200);
        node.call("PUT /kv/b", &page, "1").await.expect(200);
    }
}

#[tokio::test]
async fn a_remote_proxy_cannot_forward_local_requests() {
    let node = TestNode::with(|settings| settings.trusted_proxies = vec!["10.0.0.0/8".into()]);
    let proxy = node.client_at("10.0.0.7");
    for from in ["127.0.0.1", "::1", "127.0.0.1, 10.0.0.8"] {
        let drained = proxy.call("POST /cluster/drain", &[("x-forwarded-for", from)], "").await;
        drained.assert_problem(403, "not-here", "only from the machine");
    }
}

#[tokio::test]
async fn without_authentication_pages_of_other_origins_cannot_write() {
    let own = [("origin", "http://127.0.0.1:8080"), ("host", "127.0.0.1:8080")];
    let secure = [("origin", "https://127.0.0.1:8080"), ("host", "127.0.0.1:8080")];
    let page = [("origin", "http://evil.example"), ("host", "127.0.0.1:8080")];
    let sandboxed = [("origin", "null"), ("host", "127.0.0.1:8080")];
    let batch = r#"{"items":[{"op":"put","key":"a","value":1}]}"#;
    let node = TestNode::start();
    for line in ["PUT /kv/a", "DELETE /kv/a", "POST /kv/_batch"] {
        for headers in [&page, &sandboxed] {
            let refused = node.call(line, headers, batch).await;
            refused.assert_problem(403, "foreign-page", "cors_allowed_origins");
        }
    }
    assert_eq!(node.call("GET /kv/a", &page, "").await.status, 404);
    for headers in [&own, &secure] {
        node.call("PUT /kv/a", headers, "1").await;
        node.get("/kv/a").await.expect(200);
        node.delete("/kv/a").await.expect(204);
    }

    for (allowed, may) in [("http://evil.example", 201), ("*", 201), ("http://evil.exampl", 403)] {
        let node = TestNode::with(|settings| settings.cors_allowed_origins = vec![allowed.into()]);
        node.call("PUT /kv/a", &page, "1").await.expect(may);
    }
}

#[tokio::test]
async fn without_clustering_a_node_cannot_leave() {
    let node = TestNode::with(|settings| settings.clustering_enabled = false);
    let left = node.call("POST /cluster/leave", &[], "").await;
    left.assert_problem(404, "switched-off", "clustering_enabled");
    let forgotten = node.call("POST /cluster/forget", HERE, r#"{"node":"node2"}"#).await;
    forgotten.assert_problem(404, "switched-off", "clustering_enabled");
}
