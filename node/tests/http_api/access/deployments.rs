//! Who may deploy, and who sees deployments.

use serde_json::json;

use crate::access::harness::SecuredNode;
use crate::deployments::items;

const PIPELINE: [&str; 3] = ["read:shop", "write:shop", "delete:shop"];

#[tokio::test]
async fn a_pipeline_needs_rights_only_for_its_own_prefix() {
    let node = SecuredNode::start().await;
    let ci = node.user("ci", &PIPELINE).await;
    node.as_root("POST /kv/other/_deployments", r#"{"id":"secret"}"#).await.expect(201);
    let body = json!({ "id": "d-1", "checking": true, "items": items(&json!({ "a": 1 })) });
    let written = node.call(&ci, "POST /kv/shop/_deployments", body.to_string()).await.expect(201);
    assert_eq!(written.json()["author_name"], "ci");
    node.call(&ci, "PATCH /kv/shop/_deployment", r#"{"state":"applied"}"#).await.expect(200);
    node.call(&ci, "GET /kv/shop/_delivery", "").await.expect(200);
    let undo = r#"{"id":"d-2","previous":"d-1","undo":"d-1"}"#;
    node.call(&ci, "POST /kv/shop/_deployments", undo).await.expect(201);
    let list = node.call(&ci, "GET /kv/_deployments", "").await.expect(200).text();
    assert!(list.contains("d-2") && !list.contains("secret"), "{list}");
    node.call(&ci, "POST /kv/else/_deployments", r#"{"id":"d"}"#)
        .await
        .assert_kind(403, "scope-missing");
    node.stop().await;
}

#[tokio::test]
async fn a_caller_from_whom_modes_hide_a_key_neither_deploys_nor_sees_its_change() {
    let node = SecuredNode::start().await;
    let ci = node.user("ci", &PIPELINE).await;
    let body = json!({ "id": "d-1", "items": items(&json!({ "open": 1, "closed": "hunter2" })) });
    node.as_root("POST /kv/shop/_deployments", body.to_string()).await.expect(201);
    node.set("shop/closed", json!({ "mode": "cdwr--------" })).await;
    let details = node.call(&ci, "GET /kv/shop/_deployment", "").await.expect(200).text();
    assert!(details.contains("shop/open") && !details.contains("closed"), "{details}");
    for query in ["", "?dry_run"] {
        let body = json!({ "id": "d-2", "previous": "d-1", "items": items(&json!({ "new": 1 })) });
        let line = format!("POST /kv/shop/_deployments{query}");
        node.call(&ci, &line, body.to_string()).await.assert_kind(403, "mode-denies");
    }
    node.set("shop", json!({ "mode": "cdwr--------" })).await;
    node.call(&ci, "GET /kv/shop/_deployment", "").await.assert_kind(404, "deployment-absent");
    for line in ["GET /kv/_deployments", "GET /kv/shop/_delivery"] {
        assert!(!node.call(&ci, line, "").await.expect(200).text().contains("d-1"));
    }
    node.stop().await;
}

#[tokio::test]
async fn modes_that_forbid_writes_also_protect_the_records() {
    let node = SecuredNode::start().await;
    let ci = node.user("ci", &PIPELINE).await;
    node.as_root("POST /kv/shop/_deployments", r#"{"id":"d-1"}"#).await.expect(201);
    node.set("shop", json!({ "owner": node.user_id("root").await, "mode": "cdwr---r---r" })).await;
    let calls = [
        ("POST /kv/shop/_deployments", r#"{"id":"d-2","previous":"d-1"}"#),
        ("PATCH /kv/shop/_deployment", r#"{"state":"failed"}"#),
        ("DELETE /kv/shop/_deployment", ""),
    ];
    for (line, body) in calls {
        node.call(&ci, line, body).await.assert_kind(403, "mode-denies");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_denied_item_refuses_its_atomic_batch_and_is_in_the_audit_log() {
    let node = SecuredNode::start().await;
    let ci = node.user("ci", &PIPELINE).await;
    let denials = async || {
        let entries = node.entries().await;
        entries
            .iter()
            .filter(|entry| matches!(entry.event, kvs_core::audit::Event::Denial(_)))
            .count()
    };
    let before = denials().await;
    let put = |key| json!({ "op": "put", "key": key, "value": 1 });
    let body = json!({ "atomic": true, "items": [put("shop/a"), put("other/a")] });
    node.call(&ci, "POST /kv/_batch", body.to_string()).await.assert_kind(403, "scope-missing");
    node.as_root("GET /kv/shop/a", "").await.expect(404);
    assert_eq!(denials().await, before + 1);
    node.stop().await;
}

#[tokio::test]
async fn a_caller_without_credentials_does_not_learn_the_names_of_authors() {
    let node = SecuredNode::with(|settings| settings.allow_anonymous_read = true).await;
    node.as_root("POST /kv/shop/_deployments", r#"{"id":"d-1"}"#).await.expect(201);
    let listed = node.call("", "GET /kv/shop/_deployments", "").await.expect(200).json();
    assert_eq!(
        (&listed["items"][0]["id"], &listed["items"][0]["author_name"]),
        (&json!("d-1"), &json!(null))
    );
    node.stop().await;
}

#[tokio::test]
async fn drift_names_no_key_that_modes_hide() {
    let node = SecuredNode::start().await;
    let reader = node.user("reader", &["read:shop"]).await;
    let body =
        json!({ "id": "d-1", "items": items(&json!({ "open": 1, "closed/a": 1, "closed/b": 1 })) });
    node.as_root("POST /kv/shop/_deployments", body.to_string()).await.expect(201);
    node.set("shop/closed", json!({ "mode": "cdwr--------" })).await;
    let changes = items(&json!({ "open": 2, "closed/a": 2, "closed/b": null, "closed/c": 2 }));
    node.as_root("POST /kv/_batch", json!({ "atomic": true, "items": changes }).to_string())
        .await
        .expect(200);
    let delivery = node.call(&reader, "GET /kv/shop/_delivery?verify", "").await.json();
    assert_eq!(delivery["drifted_keys"], json!(["shop/open"]));
    node.stop().await;
}

#[tokio::test]
async fn the_schemas_of_a_deployment_need_their_scope_and_are_written_only_with_its_values() {
    const DEPLOY: &str = "POST /kv/shop/_deployments";
    let node = SecuredNode::start().await;
    let ci = node.user("ci", &PIPELINE).await;
    let body = |kind: &str, pattern: &str, value: u8| {
        json!({ "id": "d-1", "kind": kind, "schemas": { pattern: { "const": 1 } }, "items": items(&json!({ "a": value })) }).to_string()
    };
    node.call(&ci, DEPLOY, body("apply", "shop/a", 1)).await.assert_kind(403, "scope-missing");
    for refused in
        [body("apply", "shop*", 1), body("apply", "shop/a", 2), body("commit", "shop/a", 1)]
    {
        node.as_root(DEPLOY, refused).await.expect(422);
    }
    assert_eq!(node.as_root("GET /kv/_schemas", "").await.json()["items"], json!([]));
    node.as_root(DEPLOY, body("apply", "shop/a", 1)).await.expect(201);
    node.as_root("PUT /kv/shop/a", "2").await.expect(422);
    node.stop().await;
}
