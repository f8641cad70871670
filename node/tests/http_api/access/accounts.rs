//! Routes for users, groups and memberships.

use serde_json::json;

use crate::access::harness::SecuredNode;
use crate::harness::TestNode;

#[tokio::test]
async fn users_are_created_read_changed_listed_and_deleted() {
    let node = SecuredNode::start().await;
    let made = node.as_root("POST /api/users", r#"{"name":"bob","scopes":["write","read"]}"#).await;
    assert_eq!(made.expect(201).json()["scopes"], json!(["read", "write"]));
    let again = node.as_root("POST /api/users", r#"{"name":"bob"}"#).await;
    again.assert_kind(409, "account-exists");
    for (body, status) in [
        (r#"{"name":""}"#, 422),
        (r#"{"name":"a  b"}"#, 422),
        (r#"{"name":".."}"#, 422),
        (r#"{"name":"c","scopes":["fly"]}"#, 422),
        (r#"{"name":"c","scopes":["read:_system"]}"#, 422),
        (r#"{"name":"c","colour":"red"}"#, 422),
        ("[]", 422),
        ("{", 400),
    ] {
        node.as_root("POST /api/users", body).await.expect(status);
    }
    let listed = node.as_root("GET /api/users?limit=1", "").await.expect(200).json();
    assert_eq!(listed["items"][0]["name"], "bob");
    let next = format!("GET /api/users?limit=1&after={}", listed["next"].as_str().unwrap());
    let rest = node.as_root(&next, "").await.expect(200).json();
    assert_eq!((rest["items"][0]["name"].as_str(), rest["next"].as_str()), (Some("root"), None));
    node.as_root("PATCH /api/users/bob", r#"{"scopes":[]}"#).await.expect(200);
    let read = node.as_root("GET /api/users/bob", "").await.expect(200).json();
    assert_eq!(read["scopes"], json!([]));
    node.as_root("DELETE /api/users/bob", "").await.expect(204);
    for line in ["GET /api/users/bob", "DELETE /api/users/bob", "PATCH /api/users/bob"] {
        node.as_root(line, "{}").await.assert_kind(404, "account-unknown");
    }
    node.stop().await;
}

#[tokio::test]
async fn members_have_the_scopes_of_their_group() {
    let node = SecuredNode::start().await;
    let alice = node.user("alice", &[]).await;
    node.as_root("POST /api/groups", r#"{"name":"family","scopes":["read"]}"#).await.expect(201);
    node.as_root("PUT /kv/a", "1").await.expect(201);
    // The token was created before she had any scopes, and permits nothing.
    node.as_root("PUT /api/groups/family/members/alice", "").await.expect(204);
    node.call(&alice, "GET /kv/a", "").await.assert_kind(403, "scope-missing");
    let alice = node.token("alice", None).await;
    node.call(&alice, "GET /kv/a", "").await.expect(200);
    let members = node.as_root("GET /api/groups/family/members", "").await.expect(200).json();
    assert_eq!(members["items"][0]["name"], "alice");
    node.as_root("DELETE /api/groups/family/members/alice", "").await.expect(204);
    node.call(&alice, "GET /kv/a", "").await.assert_kind(403, "scope-missing");
    let left = node.as_root("DELETE /api/groups/family/members/alice", "").await;
    left.assert_kind(404, "account-unknown");
    node.as_root("PUT /api/groups/family/members/alice", "").await.expect(204);
    node.as_root("PATCH /api/groups/family", r#"{"scopes":["write"]}"#).await.expect(200);
    node.call(&alice, "GET /kv/a", "").await.assert_kind(403, "scope-missing");
    node.as_root("PATCH /api/groups/family", r#"{"scopes":["read"]}"#).await.expect(200);
    node.call(&alice, "GET /kv/a", "").await.expect(200);
    node.as_root("DELETE /api/groups/family", "").await.expect(204);
    node.call(&alice, "GET /kv/a", "").await.assert_kind(403, "scope-missing");
    node.as_root("POST /api/groups", r#"{"name":"family","scopes":["read"]}"#).await.expect(201);
    node.call(&alice, "GET /kv/a", "").await.assert_kind(403, "scope-missing");
    node.stop().await;
}

#[tokio::test]
async fn system_records_are_not_accessible_as_keys() {
    let node = SecuredNode::start().await;
    node.user("alice", &["read"]).await;
    node.as_root("PUT /kv/a", "1").await.expect(201);
    for line in ["GET /kv/_ls", "GET /kv/_tree", "GET /kv/_changes"] {
        let text = node.as_root(line, "").await.expect(200).text();
        assert!(!text.contains("_system") && !text.contains("alice"), "{line}: {text}");
    }
    for path in
        ["_system", "_system/users/alice", "_system/users/alice/_history", "%5Fsystem/users"]
    {
        for method in ["GET", "PUT", "DELETE"] {
            let answer = node.as_root(&format!("{method} /kv/{path}"), "1").await;
            assert!([403, 405].contains(&answer.status.as_u16()), "{method} {path}: {answer:?}");
        }
    }
    node.as_root("GET /kv/_system/_ls", "").await.assert_kind(403, "system-key");
    let items = json!({ "items": [{ "op": "get", "key": "_system/users/root" }] }).to_string();
    let batch = node.as_root("POST /kv/_batch", items).await.expect(200).json();
    assert_eq!(batch["items"][0]["status"], 403);
    node.stop().await;
}

#[tokio::test]
async fn without_authentication_there_are_no_account_routes() {
    let node = TestNode::start();
    for path in ["/api/users", "/api/groups/x", "/api/tokens", "/api/whoami", "/api/explain"] {
        assert_eq!(node.get(path).await.status, 404, "{path}");
    }
    node.stop().await;
}

#[tokio::test]
async fn explain_returns_the_deciding_record_and_bit() {
    let node = SecuredNode::start().await;
    let alice = node.user("alice", &["read", "write"]).await;
    node.as_root("PUT /kv/home/x", "1").await.expect(201);
    node.set("home", json!({ "mode": "cdwr--wr---r" })).await;
    let ask = async |token: &str, rest: &str| {
        node.call(token, &format!("GET /api/explain?{rest}"), "").await.expect(200).json()
    };
    let read = ask(&alice, "key=home/x&action=read").await;
    assert_eq!((read["allowed"].as_bool(), read["rule"].as_str()), (Some(true), Some("bit")));
    let write = ask(&alice, "key=home/x&action=write").await;
    assert_eq!(write["reason"], "mode cdwr--wr---r of home does not let others write");
    let delete = ask(&alice, "key=home/x&action=delete").await;
    assert_eq!(
        (delete["rule"].as_str(), delete["missing_scope"].as_str()),
        (Some("scope"), Some("delete"))
    );
    let of_alice = ask(&node.root, "key=home/x&action=write&user=alice").await;
    assert_eq!(
        (of_alice["user"].as_str(), of_alice["allowed"].as_bool()),
        (Some("alice"), Some(false))
    );
    let other = node.call(&alice, "GET /api/explain?key=a&action=read&user=root", "").await;
    other.assert_kind(403, "scope-missing");
    node.call(&alice, "GET /api/explain?key=a&action=fly", "")
        .await
        .assert_kind(400, "query-malformed");
    node.stop().await;
}
