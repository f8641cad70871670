//! Erasing the history of a key: who may do it, and that no route returns the value afterwards.

use std::time::Duration;

use kvs_core::Right;
use kvs_core::audit::Event;
use serde_json::json;

use crate::access::harness::SecuredNode;
use crate::harness::START;

const SECRET: &str = "\"hunter2\"";
const SECOND: Duration = Duration::from_secs(1);
const ERASE: &str = "DELETE /kv/a/x/_history";

/// Asserts that no route returns the secret, which had this version at [`START`].
async fn assert_erased(node: &SecuredNode, version: &str) {
    let restore = json!({ "uuid": version }).to_string();
    node.as_root("POST /kv/a/x/_restore", restore).await.assert_kind(404, "revision-absent");
    node.as_root(&format!("GET /kv/a/x?revision={version}"), "").await.expect(404);
    for read in ["a/x", "a/_tree", "a/_export"] {
        let answer = node.as_root(&format!("GET /kv/{read}?at={START}"), "").await;
        answer.assert_kind(409, "past-unknown");
    }
    let rollback = node.as_root(&format!("POST /kv/a/_rollback?to={START}"), "").await.json();
    assert_eq!(crate::rollback::actions(&rollback), ["unknown a/x"]);
    for list in ["a/x/_history", "_recent", "_conflicts", "_changes?after=start&values"] {
        let text = node.as_root(&format!("GET /kv/{list}"), "").await.expect(200).text();
        assert!(!text.contains(version) && !text.contains(SECRET), "{list}: {text}");
    }
}

#[tokio::test]
async fn a_replaced_value_is_erased_also_within_a_retention_period_and_later_ones_are_kept() {
    let node = SecuredNode::start().await;
    node.as_root("PUT /kv/a/_retention", r#"{"period":"7d"}"#).await.expect(204);
    let secret = node.as_root("PUT /kv/a/x", SECRET).await.uuid();
    node.as_root("PUT /kv/a/x/below", "1").await.expect(201);
    node.as_root("PUT /kv/a/x/below", "2").await.expect(200);
    node.advance(SECOND);
    let mut current = String::new();
    for number in 0..10 {
        current = node.as_root("PUT /kv/a/x", number.to_string()).await.uuid();
    }
    let preview = node.as_root(&format!("{ERASE}?dry_run"), "").await.expect(200).json();
    assert_eq!((&preview["versions"], &preview["kept"]), (&json!(10), &json!(current)));
    node.as_root(&format!("GET /kv/a/x?revision={secret}"), "").await.expect(200);
    let erased = node.as_root(&format!("{ERASE}?keep={current}"), "").await.expect(200).json();
    assert_eq!(erased, preview);
    assert_erased(&node, &secret).await;
    let node = node.restarted().await;
    node.as_root("PUT /kv/a/x", "10").await.expect(200);
    for key in ["a/x", "a/x/below"] {
        let history = node.as_root(&format!("GET /kv/{key}/_history"), "").await.json();
        assert_eq!(history["items"].as_array().unwrap().len(), 2, "{history}");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_deleted_or_expired_value_is_erased() {
    for is_deleted in [true, false] {
        let node = SecuredNode::start().await;
        let secret = node.as_root("PUT /kv/a/x?ttl=2s", SECRET).await.uuid();
        node.advance(SECOND);
        if is_deleted {
            node.as_root("DELETE /kv/a/x", "").await.expect(204);
        }
        node.advance(SECOND * 100);
        let erased = node.as_root(ERASE, "").await.expect(200).json();
        assert_eq!((&erased["versions"], &erased["kept"]), (&json!(1), &json!(null)));
        assert_erased(&node, &secret).await;
        node.stop().await;
    }
}

#[tokio::test]
async fn nothing_is_erased_unless_the_caller_names_the_value_that_stays() {
    let node = SecuredNode::start().await;
    node.as_root(ERASE, "").await.assert_kind(404, "key-absent");
    let good = node.as_root("PUT /kv/a/x", "1").await.uuid();
    node.as_root("PUT /kv/a/x", SECRET).await.expect(200);
    node.as_root(ERASE, "").await.assert_problem(422, "content-wrong", "replace or delete it");
    node.as_root(&format!("{ERASE}?keep={good}"), "").await.assert_kind(412, "condition-failed");
    node.as_root(&format!("GET /kv/a/x?revision={good}"), "").await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn only_an_administrator_of_the_key_erases_and_the_audit_log_names_both() {
    let node = SecuredNode::start().await;
    let writer = node.user("writer", &["read", "write", "delete"]).await;
    let admin = node.user("admin", &["read:a", "delete:a", "admin:resources:update:a"]).await;
    node.call(&writer, "PUT /kv/a/x", SECRET).await.expect(201);
    node.call(&writer, "DELETE /kv/a/x", "").await.expect(204);
    node.call(&writer, ERASE, "").await.assert_kind(403, "scope-missing");
    node.set("a", json!({ "mode": "cdwr--------" })).await;
    node.call(&admin, ERASE, "").await.assert_kind(404, "key-absent");
    node.set("a", json!({ "mode": "cdwr---r---r" })).await;
    node.call(&admin, ERASE, "").await.expect(200);
    let entries = node.entries().await;
    let erasure = entries.iter().find(|entry| entry.event == Event::Admin(Right::UpdateResources));
    let delete = entries.iter().find(|entry| matches!(entry.event, Event::Delete(_)));
    assert_eq!(erasure.unwrap().key, delete.unwrap().key);
    let subject = format!("{:?}", erasure.unwrap().subject);
    assert!(subject.contains(&node.user_id("admin").await), "{subject}");
    node.stop().await;
}
