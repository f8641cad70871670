//! One user cannot take the streams or the memory of a node from the others.

use axum::body::Body;
use bytes::Bytes;
use http::Response;
use http_body_util::BodyExt as _;
use kvs_core::audit::Subject;
use serde_json::json;

use super::harness::SecuredNode;
use crate::wait::until;

const VALUE_BYTES: usize = 100_000;
const EVENTS: &str = "text/event-stream";

async fn open(
    node: &SecuredNode,
    token: &str,
    (line, accept, body): (&str, &str, &str),
) -> Response<Body> {
    let headers = [("authorization", &*format!("Bearer {token}")), ("accept", accept)];
    node.client_at("10.0.0.7").open(line, &headers, body.to_owned()).await
}

/// The first part of a body that has a value, and the rest, which the client has not read.
async fn first_value(response: Response<Body>) -> (Bytes, Body) {
    assert_eq!(response.status(), 200);
    let mut body = response.into_body();
    loop {
        let part = body.frame().await.unwrap().unwrap().into_data().unwrap();
        if part.len() >= VALUE_BYTES {
            return (part, body);
        }
    }
}

#[tokio::test]
async fn a_user_who_leaks_streams_is_named_and_leaves_some_to_others() {
    let node = SecuredNode::with(|settings| settings.limits.streams_total = 20).await;
    let (leaky, other) = (node.user("leaky", &["read"]).await, node.user("other", &["read"]).await);
    let watch = ("GET /kv/_changes", EVENTS, "");
    let mut held = Vec::new();
    for _ in 0..20 {
        held.push(open(&node, &leaky, watch).await);
    }
    assert_eq!(open(&node, &other, watch).await.status(), 200);
    assert!(
        node.problem("share-used-up")
            .await
            .unwrap()
            .ends_with(r#"streams: the user "leaky" held 18 of 20"#)
    );
    node.stop().await;
}

#[tokio::test]
async fn each_large_response_waits_for_room_and_keeps_it_until_it_is_sent() {
    let node = SecuredNode::start().await;
    let items = ["big/a", "big/b"]
        .map(|key| json!({ "op": "put", "key": key, "value": "x".repeat(VALUE_BYTES) }));
    node.as_root("POST /kv/big/_deployments", json!({ "id": "d-1", "items": items }).to_string())
        .await
        .expect(201);
    let greedy = node.user("greedy", &["read"]).await;
    let user = Subject::User(node.user_id("greedy").await.parse().unwrap());
    let pool = node.running.node.database().pools().responses.clone();
    let reads = [
        "GET /kv/big/a",
        "GET /kv/big/_tree",
        "GET /kv/big/_tree?format=nested",
        "GET /kv/big/_export",
        "GET /kv/big/_deployment",
        "GET /kv/big/_changes?values",
        "GET /kv/big/_changes?values&since=0",
        "GET /kv/big/_changes?values&wait=1m",
        "GET /v1/kv/big/a",
        "GET /v1/kv/big?recurse",
        "GET /v1/kv/big?recurse&index=7",
    ];
    let others = [
        ("GET /kv/big/_tree", "application/x-ndjson", ""),
        ("GET /kv/big/_changes?values&after=start", EVENTS, ""),
        (
            "POST /kv/_batch",
            "*/*",
            r#"{"items":[{"op":"get","key":"big/a"},{"op":"get","key":"big/b"}]}"#,
        ),
    ];
    for request in reads.map(|line| (line, "*/*", "")).into_iter().chain(others) {
        let share = pool.try_take(user, usize::MAX).unwrap();
        let meanwhile = async {
            until(request.0, async || pool.waiting() == 1).await;
            node.call(&greedy, "GET /kv/big/_ls", "").await.expect(200);
            let (whole, _) = first_value(open(&node, &node.root, request).await).await;
            drop(share);
            whole.len()
        };
        let (unsent, whole) = tokio::join!(
            async { first_value(open(&node, &greedy, request).await).await },
            meanwhile
        );
        assert_eq!(unsent.0.len() / 1_000, whole / 1_000, "{request:?}");
        assert!(
            (whole - 1_000..whole + 1_000).contains(&pool.used()),
            "{request:?}: {}",
            pool.used()
        );
        drop(unsent);
        assert_eq!(pool.used(), 0, "{request:?}");
    }
    node.stop().await;
}

#[tokio::test]
async fn watchers_are_woken_by_the_revocation_of_a_token_but_not_by_its_creation() {
    let node = SecuredNode::start().await;
    let changes = node.running.node.database().authenticator().changes();
    let id = node.id_of(&node.token("root", None).await).await;
    assert!(!changes.has_changed().unwrap());
    node.as_root(&format!("DELETE /api/tokens/{id}"), "").await.expect(204);
    assert!(changes.has_changed().unwrap());
    node.stop().await;
}
