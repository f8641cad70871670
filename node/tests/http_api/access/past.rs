//! The past, rollbacks and rules give nobody more than requests for single keys would.

use std::time::Duration;

use kvs_core::{
    Command, Key, Lineage, NodeId, Origin, RecordId, UserId, Version, VersionId, codec,
};
use kvs_storage::{
    store::{Column, Flush},
    writer::Write,
};
use serde_json::json;
use uuid::Uuid;

use crate::access::harness::SecuredNode;
use crate::harness::START;
use crate::rollback::actions;

const ALL: [&str; 3] = ["read", "write", "delete"];
const MINUTE: Duration = Duration::from_mins(1);
const BEFORE: u64 = START + 30_000;

#[tokio::test]
async fn the_permissions_of_today_apply_to_each_key() {
    let node = SecuredNode::start().await;
    let (alice, bob) = (node.user("alice", &ALL).await, node.user("bob", &ALL).await);
    for value in ["1", "2"] {
        for (token, key) in [(&alice, "hers"), (&bob, "his"), (&bob, "secret")] {
            node.call(token, &format!("PUT /kv/a/{key}"), value).await;
        }
        node.advance(MINUTE);
    }
    node.set("a/secret", json!({ "mode": "cdwr--------" })).await;
    node.call(&alice, &format!("GET /kv/a/secret?at={BEFORE}"), "").await.expect(404);
    for path in ["_ls?at", "_tree?at", "_export?at", "_recent?until", "_rollback?metadata&to"] {
        let answer =
            node.call(&alice, &format!("GET /kv/a/{path}={BEFORE}"), "").await.expect(200).text();
        assert!(!answer.contains("secret"), "{answer}");
    }
    let done = node.call(&alice, &format!("POST /kv/a/_rollback?to={BEFORE}"), "").await;
    assert_eq!(actions(&done.json()), ["change a/hers", "refused a/his"]);
    assert_eq!(
        node.as_root("GET /kv/a/_export", "").await.json(),
        json!({ "hers": 1, "his": 2, "secret": 2 })
    );
    node.call(&alice, "GET /kv/a/_rollback?backup=any", "").await.assert_kind(403, "scope-missing");
    node.stop().await;
}

#[tokio::test]
async fn a_deleted_key_returns_to_its_owner_and_each_version_names_its_author() {
    let node = SecuredNode::start().await;
    let alice = node.user("alice", &ALL).await;
    node.call(&alice, "PUT /kv/a", "1").await.expect(201);
    node.advance(MINUTE);
    node.by_socket("DELETE /kv/a", "").await.expect(204);
    node.as_root(&format!("POST /kv/_rollback?to={BEFORE}"), "").await.expect(200);
    node.call(&alice, "PUT /kv/a", "2").await.expect(200);
    let recent = node.as_root("GET /kv/_recent", "").await.json();
    let authors: Vec<_> = recent["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| item["author_name"].as_str())
        .collect();
    assert_eq!(authors, [Some("alice"), Some("root"), None, Some("alice")]);
    node.stop().await;
}

#[tokio::test]
async fn users_who_read_a_key_see_the_names_of_its_authors_and_anonymous_readers_do_not() {
    let node = SecuredNode::with(|settings| settings.allow_anonymous_read = true).await;
    let (alice, bob) = (node.user("alice", &ALL).await, node.user("bob", &["read:a"]).await);
    node.set("a", json!({ "mode": "cdwr---rc--r" })).await;
    node.call(&alice, "PUT /kv/a/x", "1").await.expect(201);
    let id = node.user_id("alice").await;
    for route in ["GET /kv/a/x/_history", "GET /kv/a/_recent"] {
        for (token, name) in [(bob.as_str(), Some("alice")), ("", None)] {
            let listed = node.call(token, route, "").await.expect(200).json();
            assert_eq!(listed["items"][0]["author"], id, "{route}");
            assert_eq!(listed["items"][0]["author_name"].as_str(), name, "{route}");
        }
    }
    node.stop().await;
}

#[tokio::test]
async fn a_conflict_names_both_authors() {
    let node = SecuredNode::start().await;
    let (alice, _) = (node.user("alice", &ALL).await, node.user("bob", &ALL).await);
    node.call(&alice, "PUT /kv/a", "1").await.expect(201);
    let (database, key) = (node.running.node.database().clone(), Key::client("a").unwrap());
    let record = RecordId::value(key);
    let row = database.store().get(Column::Data, &record.encode()).unwrap().unwrap();
    let hers = codec::decode_row_version(&row.into()).unwrap();
    let bob = UserId::new(node.user_id("bob").await.parse().unwrap());
    let his = Version {
        timestamp: hers.timestamp.next(),
        origin: Origin { node: NodeId::new(Uuid::new_v4()), ..hers.origin },
        uuid: VersionId::new(Uuid::new_v4()),
        lineage: Some(Lineage { previous: None, author: Some(bob) }),
        ..hers
    };
    let writes = vec![Write { record, command: Command::Merge(his) }];
    let merge = move || database.writer().merge_blocking(writes, Vec::new(), Flush::Later);
    kvs_system::task::spawn_blocking(merge).await.unwrap().unwrap();
    let listed = node.call(&alice, "GET /kv/_conflicts", "").await.json();
    let names = ["lost", "winner"].map(|side| listed["items"][0][side]["author_name"].as_str());
    assert_eq!(names, [Some("alice"), Some("bob")]);
    node.stop().await;
}

#[tokio::test]
async fn the_next_owner_of_a_private_key_does_not_see_its_past() {
    let node = SecuredNode::start().await;
    let (alice, bob) = (node.user("alice", &ALL).await, node.user("bob", &ALL).await);
    node.set("a", json!({ "mode": "cdwr----c---" })).await;
    node.call(&alice, "PUT /kv/a/x", "1").await.expect(201);
    node.advance(MINUTE);
    node.call(&alice, "DELETE /kv/a/x", "").await.expect(204);
    node.call(&bob, "PUT /kv/a/x", "2").await.expect(201);
    node.call(&bob, &format!("GET /kv/a/x?at={BEFORE}"), "").await.expect(409);
    let done = node.call(&bob, &format!("POST /kv/a/_rollback?to={BEFORE}"), "").await;
    assert_eq!(actions(&done.json()), ["unknown a/x"]);
    node.as_root(&format!("POST /kv/a/_rollback?to={BEFORE}"), "").await.expect(200);
    node.call(&bob, "GET /kv/a/x", "").await.expect(404);
    assert_eq!(node.call(&alice, "GET /kv/a/x?raw", "").await.text(), "1");
    node.stop().await;
}

#[tokio::test]
async fn rules_are_set_and_listed_only_within_the_scopes_and_outlast_a_restart() {
    let node = SecuredNode::start().await;
    let team = node.user("team", &["read:a", "admin:resources:update:a"]).await;
    for (path, status) in [("a/*/", 200), ("a*/", 403), ("*/x/", 403), ("", 403)] {
        node.call(&team, &format!("PUT /kv/{path}_schema"), "false").await.expect(status);
    }
    node.call(&team, "PUT /kv/_retention", r#"{"period":"1d"}"#).await.expect(403);
    node.as_root("PUT /kv/ab/_schema", "false").await.expect(200);
    let node = node.restarted().await;
    let listed = node.call(&team, "GET /kv/_schemas", "").await.json();
    assert_eq!(
        (&listed["items"][0]["pattern"], &listed["items"][1]),
        (&json!("a/*"), &json!(null))
    );
    node.by_socket("PUT /kv/a/x", "1").await.assert_kind(422, "schema-violated");
    node.stop().await;
}
