//! Tokens: their lifetime, revocation and signing keys.

use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use kvs_api::http::server::Server;
use kvs_client::{Client, Watch, WatchEvent};
use kvs_core::token::UnixSeconds;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::access::harness::SecuredNode;
use crate::wait::DEADLINE;

#[tokio::test]
async fn admin_routes_require_a_token() {
    let node = SecuredNode::start().await;
    for line in ["GET /api/users", "GET /api/groups", "GET /api/tokens", "POST /api/users"] {
        let refused = node.call("", line, "{}").await;
        refused.assert_kind(401, "credentials-missing");
        assert_eq!(refused.headers["www-authenticate"], "Bearer realm=\"kvs\"");
    }
    let users = node.as_root("GET /api/users", "").await.expect(200).json();
    assert_eq!(users["items"][0]["name"], "root");
    assert_eq!(users["items"][0]["groups"], json!(["admin"]));
    node.as_root("POST /api/users", r#"{"name":"alice"}"#).await.expect(201);
    node.stop().await;
}

#[tokio::test]
async fn anonymous_access_follows_the_settings_and_never_includes_deletes() {
    for (read, write) in [(false, false), (true, false), (false, true), (true, true)] {
        let node = SecuredNode::with(|settings| {
            settings.allow_anonymous_read = read;
            settings.allow_anonymous_write = write;
        })
        .await;
        node.as_root("PUT /kv/a", "1").await.expect(201);
        node.set("a", json!({ "mode": "cdwrcdwrcdwr" })).await;
        let status = |allowed, good| if allowed { good } else { 401 };
        node.call("", "GET /kv/a", "").await.expect(status(read, 200));
        node.call("", "GET /kv/_ls", "").await.expect(status(read, 200));
        node.call("", "GET /kv/_changes", "").await.expect(status(read, 200));
        node.call("", "PUT /kv/b", "2").await.expect(status(write, 201));
        node.call("", "PUT /kv/a", "2").await.expect(status(write, 200));
        node.call("", "PATCH /kv/a", "2").await.expect(status(read && write, 200));
        node.call("", "DELETE /kv/a", "").await.assert_kind(401, "credentials-missing");
        node.call("", "PUT /kv/a?ttl=1s", "3").await.expect(401);
        let items = json!({ "items": [
            { "op": "get", "key": "a" }, { "op": "put", "key": "c", "value": 1 },
            { "op": "delete", "key": "a" },
        ]});
        let batch = node.call("", "POST /kv/_batch", items.to_string()).await;
        if read || write {
            let items = batch.expect(200).json()["items"].clone();
            assert_eq!(items[0]["status"], if read { 200 } else { 404 });
            assert_eq!(items[1]["status"], status(write, 201));
            assert_eq!(items[2]["status"], 401);
        } else {
            batch.assert_kind(401, "credentials-missing");
        }
        node.as_root("DELETE /kv/a", "").await.expect(204);
        node.stop().await;
    }
}

#[tokio::test]
async fn the_first_token_is_private_and_valid_for_a_day() {
    let node = SecuredNode::start().await;
    let file = std::fs::metadata(node.dir.path().join("root-token")).unwrap();
    assert_eq!(file.permissions().mode() & 0o777, 0o600);
    let whoami = node.as_root("GET /api/whoami", "").await.expect(200).json();
    assert_eq!((whoami["user"].as_str(), whoami["scopes"].clone()), (Some("root"), json!(["*"])));
    node.advance(Duration::from_hours(24) - Duration::from_millis(1));
    node.as_root("GET /api/whoami", "").await.expect(200);
    node.advance(Duration::from_millis(1));
    node.as_root("GET /api/whoami", "").await.assert_kind(401, "token-expired");
    let made = node.by_socket("POST /api/tokens", r#"{"user":"root"}"#).await.expect(201);
    let token = made.json()["token"].as_str().unwrap().to_owned();
    node.call(&token, "GET /api/users", "").await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn a_revoked_token_is_refused_at_once() {
    let node = SecuredNode::start().await;
    let alice = node.user("alice", &["read", "write"]).await;
    node.call(&alice, "PUT /kv/a", "1").await.expect(201);
    let id = node.id_of(&alice).await;
    node.as_root(&format!("DELETE /api/tokens/{id}"), "").await.expect(204);
    node.call(&alice, "GET /kv/a", "").await.assert_kind(401, "token-revoked");
    node.as_root(&format!("GET /api/tokens/{id}"), "").await.assert_kind(404, "account-unknown");
    let other = node.token("alice", None).await;
    node.call(&other, "GET /kv/a", "").await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn a_token_permits_only_what_its_user_currently_may() {
    let node = SecuredNode::start().await;
    let alice = node.user("alice", &["read", "write"]).await;
    node.call(&alice, "PUT /kv/a", "1").await.expect(201);
    node.as_root("PATCH /api/users/alice", r#"{"scopes":["read"]}"#).await.expect(200);
    node.call(&alice, "PUT /kv/a", "2").await.assert_kind(403, "scope-missing");
    node.call(&alice, "GET /kv/a", "").await.expect(200);
    node.as_root("PATCH /api/users/alice", r#"{"disabled":true}"#).await.expect(200);
    node.call(&alice, "GET /kv/a", "").await.assert_kind(401, "token-user");
    node.as_root("PATCH /api/users/alice", r#"{"disabled":false}"#).await.expect(200);
    node.call(&alice, "GET /kv/a", "").await.expect(200);
    node.as_root("DELETE /api/users/alice", "").await.expect(204);
    node.call(&alice, "GET /kv/a", "").await.assert_kind(401, "token-user");
    let again = node.user("alice", &["read"]).await;
    node.call(&alice, "GET /kv/a", "").await.assert_kind(401, "token-user");
    node.call(&again, "GET /kv/a", "").await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn the_lifetime_of_a_token_is_chosen_and_limited() {
    let node = SecuredNode::start().await;
    node.user("alice", &["read"]).await;
    let make = async |ttl: &str| {
        let body = json!({ "user": "alice", "ttl": ttl }).to_string();
        node.as_root("POST /api/tokens", body).await
    };
    let made = make("90s").await.expect(201).json();
    assert_eq!(made["expires"].as_u64().unwrap() - made["issued"].as_u64().unwrap(), 90_000);
    make("30d").await.expect(201);
    make("2592001s").await.assert_kind(422, "content-wrong");
    make("999ms").await.assert_kind(422, "content-wrong");
    let token = made["token"].as_str().unwrap();
    node.advance(Duration::from_millis(89_999));
    node.call(token, "GET /api/whoami", "").await.expect(200);
    node.advance(Duration::from_millis(1));
    node.call(token, "GET /api/whoami", "").await.assert_kind(401, "token-expired");
    node.stop().await;
}

#[tokio::test]
async fn tokens_of_an_old_signing_key_are_valid_until_it_is_revoked() {
    let node = SecuredNode::start().await;
    let before = node.user("alice", &["read"]).await;
    let rotated = node.as_root("POST /api/keys", "{}").await.expect(201).json();
    let after = node.token("alice", None).await;
    let listed = node.as_root("GET /api/tokens?user=alice", "").await.expect(200).json();
    let kids: Vec<_> =
        listed["items"].as_array().unwrap().iter().map(|item| &item["kid"]).collect();
    assert!(kids.contains(&&rotated["kid"]), "{listed}");
    for token in [&before, &after] {
        node.call(token, "GET /api/whoami", "").await.expect(200);
    }
    let rotated = node.as_root("POST /api/keys", r#"{"revoke_old":true}"#).await.expect(201);
    assert_eq!(rotated.json()["revoked"].as_array().unwrap().len(), 2);
    for token in [&before, &after, &node.root] {
        node.call(token, "GET /api/whoami", "").await.assert_kind(401, "token-revoked");
    }
    let made = node.by_socket("POST /api/tokens", r#"{"user":"root"}"#).await.expect(201);
    let token = made.json()["token"].as_str().unwrap().to_owned();
    node.call(&token, "GET /api/whoami", "").await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn accounts_and_revocations_survive_a_restart() {
    let node = SecuredNode::start().await;
    let alice = node.user("alice", &["read"]).await;
    let revoked = node.token("alice", None).await;
    let id = node.id_of(&revoked).await;
    node.as_root(&format!("DELETE /api/tokens/{id}"), "").await.expect(204);
    let root = node.root.clone();
    std::fs::remove_file(node.dir.path().join("root-token")).unwrap();
    let node = node.restarted().await;
    for token in [&alice, &root] {
        node.call(token, "GET /api/whoami", "").await.expect(200);
    }
    node.call(&revoked, "GET /api/whoami", "").await.assert_kind(401, "token-revoked");
    assert!(!node.dir.path().join("root-token").exists(), "there is no second token");
    node.stop().await;
}

#[tokio::test]
async fn a_token_issued_in_the_future_is_refused_beyond_the_clock_tolerance() {
    let node = SecuredNode::start().await;
    let claims = SecuredNode::claims(&node.root);
    node.call(&node.sign(&claims), "GET /api/whoami", "").await.expect(200);
    let future = kvs_core::token::Claims { iat: UnixSeconds(claims.iat.0 + 61), ..claims.clone() };
    node.call(&node.sign(&future), "GET /api/whoami", "")
        .await
        .assert_kind(401, "token-not-yet-valid");
    let drifted = kvs_core::token::Claims { iat: UnixSeconds(claims.iat.0 + 60), ..claims };
    node.call(&node.sign(&drifted), "GET /api/whoami", "").await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn a_stream_has_only_readable_changes_and_ends_with_the_token() {
    let node = SecuredNode::with(|settings| settings.port = 0).await;
    let ann = node.user("ann", &["read"]).await;
    let id = node.id_of(&ann).await;
    node.set("secret", json!({ "mode": "cdwr--------" })).await;
    let server = Server::bind(node.running.node.database().settings()).unwrap();
    let url = format!("http://{}", server.local_addr());
    let shutdown = CancellationToken::new();
    let serving = node
        .running
        .node
        .database()
        .lifecycle()
        .spawn(server.serve(node.running.node.clone(), shutdown.clone()));
    let client = Client::new(&url, Some(&ann)).unwrap();
    let mut events = client.watch("", None).await.unwrap();
    node.as_root("PUT /kv/secret/x", "1").await.expect(201);
    node.as_root("PUT /kv/open", "1").await.expect(201);
    let seen = tokio::time::timeout(DEADLINE, next_key(&mut events)).await.unwrap();
    assert_eq!(seen.as_deref(), Some("open"));
    node.as_root(&format!("DELETE /api/tokens/{id}"), "").await.expect(204);
    let end = tokio::time::timeout(DEADLINE, next_key(&mut events)).await.unwrap();
    assert_eq!(end, None, "the stream ends when its token does");
    drop(events);
    drop(client);
    shutdown.cancel();
    serving.await.unwrap();
    node.stop().await;
}

/// Returns the key of the next change, or `None` at the end of the stream.
async fn next_key(events: &mut Watch) -> Option<String> {
    match events.next().await? {
        Ok(WatchEvent::Change(change)) => Some(change.key),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn only_tokens_that_can_read_the_cluster_see_the_problems() {
    let node = SecuredNode::start().await;
    let (user, monitor) =
        (node.user("ann", &["read"]).await, node.user("bob", &["admin:cluster:read"]).await);
    node.running.node.database().set_read_only(true).await.unwrap();
    for (token, code) in [("", None), (&*user, None), (&*monitor, Some("read-only"))] {
        let health = node.call(token, "GET /health", "").await.expect(200).json();
        let mildest = health["problems"].as_array().and_then(|all| all.last());
        assert_eq!(mildest.and_then(|problem| problem["code"].as_str()), code);
    }
    node.stop().await;
}
