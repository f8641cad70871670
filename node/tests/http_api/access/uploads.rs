//! The bodies of requests share the memory of responses, and both need seats on a shared node.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Body;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use kvs_api::http::{BodyRule, ROUTES};
use kvs_core::audit::Subject;
use kvs_storage::pool::Pool;
use serde_json::json;

use super::harness::SecuredNode;
use crate::wait::until;

const LARGE: usize = 100_000;

fn pool(node: &SecuredNode) -> Pool {
    node.running.node.database().pools().responses.clone()
}

async fn subject(node: &SecuredNode, name: &str) -> Subject {
    Subject::User(node.user_id(name).await.parse().unwrap())
}

/// A body without a length, and whether more than its beginning was read.
fn watched() -> (Body, Arc<AtomicBool>) {
    let was_read = Arc::<AtomicBool>::default();
    let flag = was_read.clone();
    let parts = stream::iter([false, true]).map(move |is_rest| {
        flag.store(is_rest, Ordering::Relaxed);
        Ok::<_, Infallible>(Bytes::from(vec![b' '; LARGE]))
    });
    (Body::from_stream(parts), was_read)
}

#[tokio::test]
async fn every_large_body_waits_for_room_before_it_is_read() {
    let node = SecuredNode::start().await;
    let (pool, root) = (pool(&node), subject(&node, "root").await);
    for route in ROUTES.iter().filter(|route| route.body != BodyRule::Ignored) {
        let line = format!("{} {}", route.method, route.path.replace(['{', '}'], ""));
        let all = [Subject::Node, root].map(|user| pool.try_take(user, pool.capacity() / 2));
        let (body, was_read) = watched();
        let meanwhile = async {
            until(&line, async || pool.waiting() == 1).await;
            assert!(!was_read.load(Ordering::Relaxed), "{line}");
            drop(all);
        };
        let (answer, ()) = tokio::join!(node.as_root(&line, body), meanwhile);
        assert!(was_read.load(Ordering::Relaxed) && answer.status != 503, "{line}: {answer:?}");
        assert_eq!(pool.used(), 0, "{line}");
    }
    node.stop().await;
}

#[tokio::test]
async fn large_requests_wait_for_seats_once_a_second_user_has_come() {
    let node = SecuredNode::start().await;
    let quiet = node.user("quiet", &["read"]).await;
    let pools = node.running.node.database().pools();
    let (uploads, responses) = (pools.upload_seats.clone(), pools.response_seats.clone());
    let all: Vec<_> = [&uploads, &responses]
        .into_iter()
        .flat_map(|pool| std::iter::from_fn(|| pool.try_take(Subject::Node, 1)))
        .collect();
    let value = json!("x".repeat(4 * LARGE)).to_string();
    node.as_root("PUT /kv/a/large", value.clone()).await.expect(201);
    node.as_root("GET /kv/a/_tree", "").await.expect(200);

    node.call(&quiet, "GET /kv/b", "").await.expect(404);
    let (body, was_read) = watched();
    let meanwhile = async {
        until("all wait", async || (uploads.waiting(), responses.waiting()) == (2, 1)).await;
        assert!(!was_read.load(Ordering::Relaxed));
        node.as_root("PUT /kv/small", "1").await.expect(201);
        node.as_root("GET /kv/a/_ls", "").await.expect(200);
        drop(all);
    };
    let (with_length, without, list, ()) = tokio::join!(
        node.as_root("PUT /kv/c", value),
        node.as_root("PUT /kv/d", body),
        node.as_root("GET /kv/a/_tree", ""),
        meanwhile,
    );
    with_length.expect(201);
    without.expect(400);
    list.expect(200);
    until("the refused one has left", async || uploads.used() + responses.used() == 0).await;
    node.stop().await;
}

#[tokio::test]
async fn a_caller_without_any_scope_gets_no_room() {
    let node = SecuredNode::start().await;
    let nobody = node.user("nobody", &[]).await;
    let pool = pool(&node);
    let _all = [(); 2].map(|()| pool.try_take(Subject::Node, pool.capacity() / 2).unwrap());
    for line in ["PUT /kv/a", "POST /kv/_batch", "POST /kv/_copy", "POST /api/mirror"] {
        node.call(&nobody, line, " ".repeat(LARGE)).await.assert_kind(403, "scope-missing");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_slow_upload_gives_way_to_another_user() {
    let node = SecuredNode::with(|settings| settings.limits.batch_size = "64MiB".parse().unwrap());
    let node = node.await;
    let (slow, pool) = (node.user("slow", &["write"]).await, pool(&node));
    let beginning = stream::iter([Ok::<_, Infallible>(Bytes::from(vec![b' '; LARGE]))]);
    let body = Body::from_stream(beginning.chain(stream::pending()));
    let other = async {
        until("the slow upload has its room", async || pool.used() > 0).await;
        let batch = format!(r#"{{"items":[]{}}}"#, " ".repeat(13 << 20));
        node.as_root("POST /kv/_batch", batch).await.expect(200);
    };
    // With this header, the refusal does not wait for the rest of the body.
    let headers = [("authorization", &*format!("Bearer {slow}")), ("expect", "100-continue")];
    let (refused, ()) = tokio::join!(node.send("POST /kv/_batch", &headers, body), other);
    refused.assert_kind(503, "queue-full");
    assert!(node.problem("share-used-up").await.unwrap().contains(r#"the user "slow" held"#));
    node.stop().await;
}

#[tokio::test]
async fn the_response_to_a_batch_does_not_wait_for_the_room_of_its_body() {
    let node = SecuredNode::start().await;
    let items = json!([
        { "op": "put", "key": "a", "value": "x".repeat(LARGE) },
        { "op": "get", "key": "a" },
    ]);
    // Only one of the body and the response fits beside these.
    let pool = pool(&node);
    let _others = [pool.capacity() / 2, pool.capacity() / 2 - 3 * LARGE]
        .map(|amount| pool.try_take(Subject::Node, amount).unwrap());
    let answer = node.as_root("POST /kv/_batch", json!({ "items": items }).to_string());
    let answer = tokio::time::timeout(crate::wait::DEADLINE, answer).await.unwrap();
    assert_eq!(answer.json()["items"][1]["status"], 200);
    node.stop().await;
}

#[tokio::test]
async fn a_body_grows_neither_by_parsing_nor_in_its_refusal() {
    let node = SecuredNode::start().await;
    let many = vec![""; 200_000];
    for (line, body) in [
        ("POST /api/mirror", json!({ "read": many })),
        ("POST /kv/a/_deployments", json!({ "id": "d-1", "schemas": { "a": many } })),
    ] {
        let refused = node.as_root(line, body.to_string()).await;
        refused.assert_problem(422, "content-wrong", "more than 100000 JSON values");
    }
    let long = "x".repeat(LARGE);
    for field in ["key", "ttl", "content_type", "if_match", "if_none_match", "op", &long] {
        let mut item = json!({ "op": "put", "key": "a", "content_type": "a/b", "data_base64": "" });
        item[field] = long.clone().into();
        let answer =
            node.as_root("POST /kv/_batch", json!({ "items": [&item, &item] }).to_string());
        assert!(answer.await.body.len() < 64 << 10, "{field:.20}");
    }
    node.stop().await;
}
