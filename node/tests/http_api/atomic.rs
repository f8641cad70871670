//! Batches that are written whole or not at all.

use kvs_config::Size;
use serde_json::{Value, json};

use crate::harness::{Response, TestNode};

async fn atomic(node: &TestNode, query: &str, items: Value) -> Response {
    let body = json!({ "atomic": true, "items": items }).to_string();
    node.call(&format!("POST /kv/_batch{query}"), &[], body).await
}

fn put(key: &str, value: impl Into<Value>) -> Value {
    json!({ "op": "put", "key": key, "value": value.into() })
}

async fn tree(node: &TestNode) -> Value {
    node.get("/kv/_tree").await.json()["items"].clone()
}

#[tokio::test]
async fn all_items_are_written_and_an_absent_key_can_be_deleted() {
    let node = TestNode::start();
    node.put("/kv/old", "1").await;
    let gone = node.put("/kv/gone", "1").await.uuid();
    let items = json!([
        put("new", 1),
        put("old", 2),
        { "op": "delete", "key": "gone", "if_match": format!("\"{gone}\"") },
        { "op": "delete", "key": "never" },
    ]);
    let results = atomic(&node, "", items).await.expect(200).json();
    let statuses: Vec<_> =
        results["items"].as_array().unwrap().iter().map(|item| &item["status"]).collect();
    assert_eq!(statuses, [201, 200, 204, 204]);
    assert_eq!(node.get("/kv/old").await.json()["uuid"], results["items"][1]["uuid"]);
    node.get("/kv/gone").await.expect(404);
}

#[tokio::test]
async fn one_refused_item_refuses_all_and_is_named() {
    let node = TestNode::start();
    node.put("/kv/a", "1").await;
    node.put("/kv/port", "1").await;
    node.put("/kv/port/_schema", r#"{"maximum":9}"#).await.expect(200);
    let before = tree(&node).await;
    let refused = [
        (json!({ "op": "put", "key": "port", "value": 2, "if_none_match": "*" }), 412, "port"),
        (json!({ "op": "delete", "key": "never", "if_match": "*" }), 412, "never"),
        (put("port", 10), 422, "port"),
        (put("a", 3), 422, "a"),
        (put("_system/x", 1), 403, "_system/x"),
        (json!({ "op": "get", "key": "port" }), 422, "port"),
        (json!({ "op": "put", "key": "b" }), 422, "b"),
    ];
    for (item, status, key) in refused {
        let response =
            atomic(&node, "", json!([put("a", 2), item, put("z", 1)])).await.expect(status);
        let detail = response.json()["detail"].to_string();
        assert!(detail.starts_with(&format!("\"item 1 ({key}): ")), "{detail}");
        assert_eq!(tree(&node).await, before);
    }
    // The log has no trace of them either, and goes on.
    atomic(&node, "", json!([put("b", 1)])).await.expect(200);
    let changes = node.get("/kv/_changes").await.json();
    let keys: Vec<_> =
        changes["items"].as_array().unwrap().iter().map(|item| &item["key"]).collect();
    assert_eq!(keys, ["a", "port", "b"]);
}

#[tokio::test]
async fn a_dry_run_is_refused_alike_and_writes_nothing() {
    let node = TestNode::start();
    node.put("/kv/port/_schema", r#"{"maximum":9}"#).await.expect(200);
    atomic(&node, "?dry_run", json!([put("a", 1), put("port", 9)])).await.expect(200);
    let refused = atomic(&node, "?dry_run", json!([put("a", 1), put("port", 10)])).await;
    refused.assert_kind(422, "schema-violated");
    assert_eq!(tree(&node).await, json!([]));
}

#[tokio::test]
async fn it_has_at_most_1000_keys_and_4_mib() {
    let node = TestNode::with(|settings| settings.limits.batch_items = 2_000);
    let keys = |count| (0..count).map(|index| put(&format!("k/{index}"), 1)).collect();
    atomic(&node, "", keys(1_001)).await.assert_kind(413, "too-large");
    atomic(&node, "", keys(1_000)).await.expect(200);
    // With its quotes and its key, each has half a MiB.
    let large = |extra: usize| {
        let text = |index| "x".repeat((1 << 19) - 3 + if index == 0 { extra } else { 0 });
        (0..8).map(|index| put(&index.to_string(), text(index))).collect()
    };
    atomic(&node, "", large(1)).await.assert_kind(413, "too-large");
    atomic(&node, "", large(0)).await.expect(200);
}

#[tokio::test]
async fn it_is_one_commit_however_much_it_replaces_up_to_a_limit() {
    let node = TestNode::with(|settings| {
        settings.limits.value_size = Size::mib(8);
        settings.compression_enabled = false;
    });
    for index in 0..9 {
        let headers = [("content-type", "text/plain")];
        node.call(&format!("PUT /kv/{index}"), &headers, vec![b'x'; 15 << 19]).await.expect(201);
    }
    let delete = |index: u8| json!({ "op": "delete", "key": index.to_string() });
    let failing = json!({ "op": "delete", "key": "never", "if_match": "*" });
    atomic(&node, "", json!([delete(0), delete(1), failing])).await.expect(412);
    atomic(&node, "", (0..9).map(delete).collect()).await.assert_kind(413, "too-large");
    node.call("HEAD /kv/0", &[], "").await.expect(200);
    atomic(&node, "", (0..8).map(delete).collect()).await.expect(200);
    node.call("HEAD /kv/0", &[], "").await.expect(404);
}
