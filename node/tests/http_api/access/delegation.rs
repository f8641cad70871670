//! Whoever manages the accounts of one team gains nothing of another.

use serde_json::json;

use super::harness::SecuredNode;

#[tokio::test]
async fn an_enrolment_is_changed_only_with_the_scopes_of_its_devices() {
    let node = SecuredNode::start().await;
    let enrolment = json!({ "names": "*", "grant": { "pull": ["shop"] }, "uses": 1, "ttl": "1h" });
    node.as_root("PUT /api/enrolments/tills", enrolment.to_string()).await.expect(200);
    node.as_root("POST /api/groups", r#"{"name":"any"}"#).await.expect(201);
    let other = node.user("other", &["read:blog", "admin:users:*", "admin:groups:*"]).await;
    let own = node.user("own", &["read:shop", "admin:users:*", "admin:groups:*"]).await;
    for (line, body) in [
        ("PATCH /api/users/tills", r#"{"disabled":false}"#),
        ("PUT /api/groups/any/members/tills", ""),
        ("DELETE /api/users/tills", ""),
    ] {
        node.call(&other, line, body).await.assert_kind(403, "scope-not-held");
        assert!(node.call(&own, line, body).await.status.is_success(), "{line}");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_group_that_modes_name_is_joined_only_with_the_consent_of_someone_who_has_its_access() {
    let node = SecuredNode::start().await;
    let group = node.as_root("POST /api/groups", r#"{"name":"vault"}"#).await.json();
    node.set("shop/secrets", json!({ "mode": "cdwr---r----", "group": group["id"] })).await;
    let other =
        node.user("other", &["read", "admin:groups:*", "admin:resources:update:blog"]).await;
    let own = node.user("own", &["read", "admin:groups:*", "admin:resources:read:shop"]).await;
    let member = node.user("member", &["read", "admin:groups:*"]).await;
    node.call(&own, "PUT /api/groups/vault/members/member", "").await.expect(204);
    for line in [
        "PUT /api/groups/vault/members/other",
        "DELETE /api/groups/vault/members/member",
        "DELETE /api/groups/vault",
    ] {
        node.call(&other, line, "").await.assert_problem(
            403,
            "scope-not-held",
            "modes give this group access",
        );
    }
    node.call(&other, "PATCH /api/groups/vault", r#"{"scopes":["read"]}"#).await.expect(403);
    node.user("colleague", &["read"]).await;
    node.call(&member, "PUT /api/groups/vault/members/colleague", "").await.expect(204);
    node.stop().await;
}
