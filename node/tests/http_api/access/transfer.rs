//! Copies and moves give nobody more than the same requests for single keys would.

use serde_json::{Value, json};

use crate::access::harness::SecuredNode;
use crate::harness::Response;

const ALL: [&str; 3] = ["read", "write", "delete"];
const PRIVATE: &str = "cdwr--------";
const OPEN: &str = "cdwrcdwrcdwr";

async fn transfer(node: &SecuredNode, token: &str, route: &str, from: &str, to: &str) -> Response {
    let request = json!({ "from": from, "to": to, "recursive": true, "replace": true });
    node.call(token, &format!("POST /kv/{route}"), request.to_string()).await
}

async fn keys(node: &SecuredNode) -> Vec<String> {
    let tree = node.as_root("GET /kv/_tree", "").await.json();
    let key = |item: &Value| item["key"].as_str().unwrap().to_owned();
    tree["items"].as_array().unwrap().iter().map(key).collect()
}

async fn metadata(node: &SecuredNode, key: &str) -> Value {
    node.as_root(&format!("GET /kv/{key}/_metadata"), "").await.expect(200).json()
}

#[tokio::test]
async fn scopes_are_needed_for_both_places() {
    let node = SecuredNode::start().await;
    node.by_socket("PUT /kv/a/x", "1").await.expect(201);
    for (name, scopes, route, status) in [
        ("u1", &["read:b", "write", "delete"][..], "_copy", 403),
        ("u2", &["read", "write:a", "delete"][..], "_copy", 403),
        ("u3", &["read", "write", "delete:b"][..], "_move", 403),
        ("u4", &["read:a", "write:b"][..], "_copy", 200),
    ] {
        assert_eq!(keys(&node).await, ["a/x"]);
        let token = node.user(name, scopes).await;
        transfer(&node, &token, route, "a", "b").await.expect(status);
    }
    assert_eq!(keys(&node).await, ["a/x", "b/x"]);
    node.stop().await;
}

#[tokio::test]
async fn a_key_that_the_caller_may_not_delete_or_replace_stops_the_move_before_it_begins() {
    let node = SecuredNode::start().await;
    let (alice, bob) = (node.user("alice", &ALL).await, node.user("bob", &ALL).await);
    for (token, key) in [(&alice, "a/1"), (&bob, "a/2"), (&alice, "b/1"), (&alice, "b/2")] {
        node.call(token, &format!("PUT /kv/{key}"), "1").await.expect(201);
    }
    transfer(&node, &alice, "_move", "a", "c").await.expect(403);
    transfer(&node, &alice, "_move", "b", "a").await.expect(403);
    // Not even if she may delete it: only administrators create keys that belong to others.
    node.set("a/2", json!({ "mode": OPEN })).await;
    transfer(&node, &alice, "_move", "a", "c").await.expect(403);
    assert_eq!(keys(&node).await, ["a/1", "a/2", "b/1", "b/2"]);
    node.stop().await;
}

#[tokio::test]
async fn keys_that_the_caller_cannot_read_stay_and_make_a_move_fail_without_their_names() {
    let node = SecuredNode::start().await;
    let (alice, bob) = (node.user("alice", &ALL).await, node.user("bob", &ALL).await);
    node.call(&alice, "PUT /kv/a/mine", "1").await.expect(201);
    node.call(&bob, "PUT /kv/a/secret", "1").await.expect(201);
    node.set("a/secret", json!({ "mode": PRIVATE })).await;
    transfer(&node, &alice, "_copy", "a/secret", "b").await.assert_kind(404, "key-absent");
    assert_eq!(transfer(&node, &alice, "_copy", "a", "b").await.expect(200).json()["keys"], 1);
    node.as_root("GET /kv/b/secret/_metadata", "").await.expect(404);
    let moved = transfer(&node, &alice, "_move", "a", "c").await;
    moved.assert_kind(409, "incomplete");
    assert!(!moved.text().contains("secret"), "{}", moved.text());
    assert_eq!(keys(&node).await, ["a/secret", "b/mine", "c/mine"]);
    node.stop().await;
}

#[tokio::test]
async fn moved_keys_keep_their_owners_and_copies_belong_to_their_maker() {
    let node = SecuredNode::start().await;
    let (alice, bob) = (node.user("alice", &ALL).await, node.user("bob", &ALL).await);
    let group = node.as_root("POST /api/groups", r#"{"name":"team"}"#).await.json()["id"].clone();
    node.as_root("PUT /api/groups/team/members/alice", "").await.expect(204);
    let shared = json!({ "mode": "cdwr---r----", "group": group });
    node.call(&alice, "PUT /kv/a/_metadata", shared.to_string()).await.expect(200);
    node.call(&alice, "PUT /kv/a/x", "1").await.expect(201);
    node.call(&bob, "PUT /kv/taken", "1").await.expect(201);
    let before = metadata(&node, "a/x").await;
    let assert_same = async |key: &str| {
        let after = metadata(&node, key).await;
        for field in ["owner", "group", "mode"] {
            assert_eq!(after[field], before[field], "{field} of {key}");
        }
        node.call(&bob, &format!("GET /kv/{key}"), "").await.expect(404);
    };
    transfer(&node, &alice, "_copy", "a", "b").await.expect(200);
    assert_same("b/x").await;
    transfer(&node, &node.root, "_move", "a", "c").await.expect(200);
    assert_same("c/x").await;
    node.call(&alice, "PUT /kv/c/new", "1").await.expect(201);
    transfer(&node, &node.root, "_move", "c/x", "taken").await.expect(200);
    assert_same("taken").await;
    transfer(&node, &node.root, "_copy", "b", "d").await.expect(200);
    assert_eq!(metadata(&node, "d/x").await["owner"], node.user_id("root").await);
    node.stop().await;
}
