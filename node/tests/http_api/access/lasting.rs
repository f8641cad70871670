//! Tokens that last until they are revoked, and the revocation of all tokens of a user.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use kvs_core::TokenId;
use kvs_core::token::{Claims, UnixSeconds};
use serde_json::json;
use tokio::sync::oneshot;
use uuid::Uuid;

use crate::access::harness::SecuredNode;
use crate::harness::{Response, START};

const LASTING: &str = r#"{"user":"till","ttl":"never"}"#;

fn token_of(created: Response) -> String {
    created.expect(201).json()["token"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_lasting_token_follows_its_user_for_decades_but_never_creates_tokens() {
    let node = SecuredNode::start().await;
    node.user("till", &["read:catalog"]).await;
    let created = node.as_root("POST /api/tokens", LASTING).await.expect(201).json();
    let token = created["token"].as_str().unwrap();
    assert_eq!(created["issued"], START);
    assert_eq!(SecuredNode::claims(token).iat, UnixSeconds(0), "no clock is behind its start");
    node.call(token, "PUT /kv/a", "1").await.assert_kind(403, "scope-missing");
    node.as_root("PATCH /api/users/till", r#"{"scopes":["*"]}"#).await.expect(200);
    node.call(token, "PUT /kv/a", "1").await.expect(201);
    node.call(token, "POST /api/tokens", "{}").await.assert_kind(403, "scope-missing");
    node.advance(Duration::from_hours(50 * 365 * 24));
    node.call(token, "GET /kv/a", "").await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn a_lasting_token_can_name_only_scopes_for_keys_and_for_monitoring() {
    let node = SecuredNode::start().await;
    for (status, scopes) in [
        (201, &["read:a", "admin:resources:*", "admin:cluster:read"][..]),
        (422, &["*", "admin:*", "admin:tokens:create", "admin:users:update", "admin:cluster:*"]),
    ] {
        for scope in scopes {
            let body = json!({ "user": "root", "ttl": "never", "scopes": ["write", scope] });
            node.by_socket("POST /api/tokens", body.to_string()).await.expect(status);
        }
    }
    node.stop().await;
}

#[tokio::test]
async fn a_lasting_token_needs_the_socket_or_all_scopes_and_no_chosen_limit() {
    for (max, by_root) in [("30d", 201), ("7d", 422), ("365d", 422), ("36500d", 201)] {
        let max = max.parse().unwrap();
        let node = SecuredNode::with(|settings| settings.token_max_ttl = max).await;
        let till = node.user("till", &["read", "write", "delete", "admin:*"]).await;
        node.call(&till, "POST /api/tokens", LASTING).await.assert_kind(403, "scope-not-held");
        node.as_root("POST /api/tokens", LASTING).await.expect(by_root);
        node.by_socket("POST /api/tokens", LASTING).await.expect(201);
        node.stop().await;
    }
}

#[tokio::test]
async fn revoking_a_users_tokens_ends_successors_and_tokens_without_a_record() {
    let node = SecuredNode::start().await;
    let stolen = node.user("ann", &["read", "admin:tokens:*", "admin:resources:update"]).await;
    let bob = node.user("bob", &["read"]).await;
    let successor = token_of(node.call(&stolen, "POST /api/tokens", "{}").await);
    let for_bob = token_of(node.call(&stolen, "POST /api/tokens", r#"{"user":"bob"}"#).await);
    let jti = TokenId::new(Uuid::new_v4());
    let unlisted = node.sign(&Claims { jti, ..SecuredNode::claims(&stolen) });
    node.call(&unlisted, "GET /api/whoami", "").await.expect(200);
    node.call(&stolen, "DELETE /api/users/root/tokens", "").await.expect(403);
    node.as_root("DELETE /api/users/nobody/tokens", "").await.expect(404);

    let result = node.as_root("DELETE /api/users/ann/tokens", "").await.expect(200).json();
    assert_eq!(result["revoked"].as_array().unwrap().len(), 2);
    assert_eq!(result["issued_for"], json!(["bob"]));
    let new = node.token("ann", None).await;
    let node = node.restarted().await;
    for token in [&stolen, &successor, &unlisted] {
        node.call(token, "GET /api/whoami", "").await.assert_kind(401, "token-revoked");
    }
    for token in [&new, &bob, &for_bob] {
        node.call(token, "GET /api/whoami", "").await.expect(200);
    }
    node.call(&new, "DELETE /api/users/ann/tokens", "").await.expect(200);
    node.call(&new, "GET /api/whoami", "").await.assert_kind(401, "token-revoked");
    node.stop().await;
}

#[tokio::test]
async fn a_request_that_began_before_the_revocation_creates_no_successor() {
    let node = SecuredNode::start().await;
    let stolen = node.user("ann", &["admin:tokens:create"]).await;
    let ((begin, has_begun), (finish, may_finish)) = (oneshot::channel(), oneshot::channel());
    let body = Body::from_stream(futures_util::stream::once(async move {
        begin.send(()).unwrap();
        may_finish.await.unwrap();
        Ok::<_, Infallible>("{}")
    }));
    let revoke = async {
        has_begun.await.unwrap();
        node.as_root("DELETE /api/users/ann/tokens", "").await.expect(200);
        finish.send(()).unwrap();
    };
    let (response, ()) = tokio::join!(node.call(&stolen, "POST /api/tokens", body), revoke);
    assert!(response.status.is_client_error(), "{response:?}");
    node.stop().await;
}
