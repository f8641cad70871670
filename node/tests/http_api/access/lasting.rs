//! Tokens that last until they are revoked, and all that a revocation ends.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use kvs_core::TokenId;
use kvs_core::token::{Claims, UnixSeconds};
use serde_json::{Value, json};
use tokio::sync::oneshot;
use uuid::Uuid;

use crate::access::harness::SecuredNode;
use crate::harness::{Response, START};

const LASTING: &str = r#"{"user":"till","ttl":"never"}"#;

fn token_of(created: Response) -> String {
    created.expect(201).json()["token"].as_str().unwrap().to_owned()
}

/// The kind and the user of each.
fn descendants(revoked: &Value) -> Vec<String> {
    let describe = |one: &Value| format!("{} {}", one["kind"], one["user"]).replace('"', "");
    revoked["descendants"].as_array().unwrap().iter().map(describe).collect()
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
    assert_eq!(descendants(&result), ["token bob"]);
    let new = node.token("ann", None).await;
    let node = node.restarted().await;
    for token in [&stolen, &successor, &unlisted, &for_bob] {
        node.call(token, "GET /api/whoami", "").await.assert_kind(401, "token-revoked");
    }
    for token in [&new, &bob] {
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

#[tokio::test]
async fn a_revocation_lists_and_ends_a_long_line_of_tokens_but_none_before_it() {
    let node = SecuredNode::start().await;
    node.user("till", &["read"]).await;
    let mut line = vec![node.user("ann", &["*"]).await];
    for at in 0..20 {
        line.push(token_of(node.call(&line[at], "POST /api/tokens", "{}").await));
    }
    let lasting = token_of(node.call(&line[20], "POST /api/tokens", LASTING).await);
    let revoke = format!("DELETE /api/tokens/{}", node.id_of(&line[6]).await);
    let preview = node.as_root(&format!("{revoke}?dry_run"), "").await.expect(200).json();
    assert_eq!(descendants(&preview), [&["token ann"; 14][..], &["token till"]].concat());
    node.call(&lasting, "GET /api/whoami", "").await.expect(200);

    node.as_root(&revoke, "").await.expect(204);
    for token in line[6..].iter().chain([&lasting]) {
        node.call(token, "GET /api/whoami", "").await.assert_kind(401, "token-revoked");
    }
    node.call(&line[5], "GET /api/whoami", "").await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn an_application_outlasts_the_person_who_has_set_it_up_unless_their_token_is_revoked() {
    let node = SecuredNode::start().await;
    node.user("till", &["read"]).await;
    let ann = node.user("ann", &["*"]).await;
    let revoke = format!("DELETE /api/tokens/{}", node.id_of(&ann).await);
    let lasting = token_of(node.call(&ann, "POST /api/tokens", LASTING).await);
    node.as_root(&format!("{revoke}?keep_descendants"), "").await.expect(204);
    node.call(&ann, "GET /api/whoami", "").await.assert_kind(401, "token-revoked");
    node.as_root("DELETE /api/users/ann", "").await.expect(204);
    let helpdesk = node.user("helpdesk", &["admin:tokens:revoke"]).await;
    node.call(&helpdesk, &revoke, "").await.assert_kind(403, "scope-not-held");

    node.advance(Duration::from_hours(2));
    let node = node.restarted().await;
    node.call(&lasting, "GET /api/whoami", "").await.expect(200);
    node.as_root(&revoke, "").await.expect(204);
    node.call(&lasting, "GET /api/whoami", "").await.assert_kind(401, "token-revoked");
    node.stop().await;
}

#[tokio::test]
async fn what_a_deleted_user_has_created_is_revoked_by_name_and_that_of_a_namesake_by_id() {
    let node = SecuredNode::start().await;
    node.user("till", &["read"]).await;
    let lead = node.user("lead", &["read", "admin:tokens:*"]).await;
    let mut created = Vec::new();
    for scopes in [&["*"][..], &["read", "admin:tokens:create", "admin:resources:update"]] {
        let ann = node.user("ann", scopes).await;
        let token = token_of(node.call(&ann, "POST /api/tokens", r#"{"user":"till"}"#).await);
        created.push((SecuredNode::claims(&ann).sub, token));
        node.as_root("DELETE /api/users/ann", "").await.expect(204);
        node.advance(Duration::from_secs(1));
    }
    let [(first, of_first), (_, of_second)] = &created[..] else { unreachable!() };
    let node = node.restarted().await;
    let by_id = format!("DELETE /api/users/{first}/tokens");
    node.call(&lead, &by_id, "").await.assert_kind(403, "scope-not-held");

    let result = node.as_root("DELETE /api/users/ann/tokens", "").await.expect(200).json();
    assert_eq!(descendants(&result), ["token till"]);
    assert_eq!(result["namesakes"], json!([first]));
    node.call(of_second, "GET /api/whoami", "").await.assert_kind(401, "token-revoked");
    node.call(of_first, "GET /api/whoami", "").await.expect(200);
    node.as_root(&by_id, "").await.expect(200);
    node.call(of_first, "GET /api/whoami", "").await.assert_kind(401, "token-revoked");
    let again = node.as_root("DELETE /api/users/ann/tokens", "").await.expect(200).json();
    assert_eq!(again["namesakes"], Value::Null);
    node.stop().await;
}

/// Returns the token that a device gets for this login.
async fn log_in(node: &SecuredNode, login: &Value) -> Option<String> {
    let response = node.call("", "POST /api/mirror/login", login.to_string()).await;
    assert!([200, 409].contains(&response.status.as_u16()), "{response:?}");
    response.json()["token"].as_str().map(str::to_owned)
}

/// Returns the login of a device with a new invitation.
async fn invite(node: &SecuredNode, token: &str, name: &str) -> Value {
    let invited = node.call(token, &format!("PUT /api/edges/{name}"), r#"{"pull":["a"]}"#).await;
    json!({ "name": name, "secret": invited.expect(200).json()["issued"]["secret"] })
}

/// Returns the logins of three devices with a new enrolment file.
async fn enrolment(node: &SecuredNode, token: &str) -> [Value; 3] {
    let new = json!({ "names": "shop-*", "grant": { "pull": ["a"] }, "uses": 9, "ttl": "1h" });
    let file = node.call(token, "PUT /api/enrolments/shops", new.to_string()).await;
    let secret = file.expect(200).json()["secret"].clone();
    ["shop-1", "shop-2", "shop-3"]
        .map(|name| json!({ "name": name, "secret": name, "enrolment": secret }))
}

#[tokio::test]
async fn a_revocation_ends_the_invitations_enrolments_and_edges_that_come_from_its_token() {
    let node = SecuredNode::start().await;
    let stolen = node.user("ann", &["*"]).await;
    let (invited, unrelated) =
        (invite(&node, &stolen, "kiosk").await, invite(&node, &node.root, "depot").await);
    let [enrolled, late, _] = enrolment(&node, &stolen).await;
    let token = log_in(&node, &enrolled).await.unwrap();
    let revoke = format!("DELETE /api/tokens/{}", node.id_of(&stolen).await);
    let preview = node.as_root(&format!("{revoke}?dry_run"), "").await.expect(200).json();
    assert_eq!(descendants(&preview), ["invitation kiosk", "edge shop-1", "enrolment shops"]);

    node.as_root(&revoke, "").await.expect(204);
    node.call(&token, "GET /api/whoami", "").await.assert_kind(401, "token-revoked");
    for login in [&invited, &enrolled, &late] {
        assert_eq!(log_in(&node, login).await, None, "{login}");
    }
    let edges = node.as_root("GET /api/edges", "").await.expect(200).json();
    let states: Vec<_> = edges["items"].as_array().unwrap().iter().map(|it| &it["state"]).collect();
    assert_eq!(states, ["invited", "revoked", "revoked"], "{edges}");
    assert!(log_in(&node, &unrelated).await.is_some());
    node.as_root("POST /api/keys", r#"{"revoke_old":true}"#).await.expect(201);
    assert_eq!(log_in(&node, &unrelated).await, None, "no edge has reported to use it");
    node.stop().await;
}

#[tokio::test]
async fn the_secret_of_an_enrolled_edge_ends_with_its_tokens_but_not_with_its_enrolment() {
    let node = SecuredNode::start().await;
    let [first, second, late] = enrolment(&node, &node.root).await;
    let token = log_in(&node, &first).await.unwrap();
    assert!(log_in(&node, &second).await.is_some());
    node.as_root("DELETE /api/users/shops/tokens", "").await.expect(200);
    assert_eq!(log_in(&node, &late).await, None);

    let by_id = format!("DELETE /api/tokens/{}", node.id_of(&token).await);
    for (login, revoke) in [(first, &*by_id), (second, "DELETE /api/users/shop-2/tokens")] {
        assert!(log_in(&node, &login).await.is_some());
        assert!(node.as_root(revoke, "").await.status.is_success());
        assert_eq!(log_in(&node, &login).await, None, "{revoke}");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_revocation_names_the_users_of_tokens_without_ancestors_that_it_may_have_missed() {
    let node = SecuredNode::start().await;
    let stolen = node.user("ann", &["*"]).await;
    node.by_socket("POST /api/tokens", r#"{"user":"ann"}"#).await.expect(201);
    let preview = format!("DELETE /api/tokens/{}?dry_run", node.id_of(&stolen).await);
    let named = async || node.as_root(&preview, "").await.expect(200).json()["issued_for"].clone();
    assert_eq!(named().await, json!([]));

    // Its use gives this token a record like those of release 0.5.
    let (jti, claims) = (TokenId::new(Uuid::new_v4()), SecuredNode::claims(&stolen));
    let exp = UnixSeconds(claims.iat.0 + 30 * 24 * 60 * 60);
    let successor = node.sign(&Claims { jti, exp, via: Vec::new(), ..claims });
    node.call(&successor, "GET /api/whoami", "").await.expect(200);
    crate::wait::until("ann is named", async || named().await == json!(["ann"])).await;
    node.stop().await;
}
