//! OIDC issuers.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use kvs_config::OidcIssuer;
use kvs_core::audit::Subject;
use serde_json::{Value, json};

use crate::access::harness::SecuredNode;
use crate::access::issuer::{DESCRIPTION, KEYS, MockServer, Signer};
use crate::access::token_use::insist;
use crate::harness::{Response, START};

const NOW: u64 = START / 1_000;

/// Starts a node that accepts these issuers, with a user of theirs.
async fn start_with(oidc: Vec<OidcIssuer>) -> SecuredNode {
    let node = SecuredNode::with(|settings| settings.oidc = oidc).await;
    node.user("corp:ann", &["read"]).await;
    node
}

/// Returns valid claims of an issuer.
fn claims(issuer: &MockServer) -> Value {
    json!({ "iss": issuer.url, "aud": "kvs", "sub": "ann", "iat": NOW, "exp": NOW + 36_000 })
}

fn with(mut claims: Value, more: &Value) -> Value {
    claims.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    claims
}

async fn whoami(node: &SecuredNode, token: &str) -> Response {
    node.call(token, "GET /api/whoami", "").await
}

#[tokio::test]
async fn of_the_entries_for_one_issuer_only_the_first_with_an_audience_of_the_token_counts() {
    let (issuer, key) = (MockServer::start().await, Signer::ed("one"));
    issuer.publish_keys(&[&key]);
    let (audience, prefix) = ("kvs-plan".to_owned(), "plan:".to_owned());
    let user_claim = Some("project_path".to_owned());
    let plan = OidcIssuer { audience, prefix, user_claim, ..issuer.settings() };
    let node = start_with(vec![issuer.settings(), plan]).await;
    node.user("plan:shop", &["read:shop"]).await;
    let token = |key: &Signer, aud: Value, sub: &str| {
        key.token(&with(
            claims(&issuer),
            &json!({ "aud": aud, "sub": sub, "project_path": "shop" }),
        ))
    };
    for (aud, user, scope) in [
        (json!("kvs"), "corp:ann", "read"),
        (json!("kvs-plan"), "plan:shop", "read:shop"),
        (json!(["other", "kvs-plan"]), "plan:shop", "read:shop"),
        (json!(["kvs-plan", "kvs"]), "corp:ann", "read"),
    ] {
        let found = whoami(&node, &token(&key, aud, "ann")).await.expect(200).json();
        assert_eq!((&found["user"], &found["scopes"]), (&json!(user), &json!([scope])));
    }
    let both = token(&key, json!(["kvs-plan", "kvs"]), "ben");
    whoami(&node, &both).await.assert_kind(401, "identity-unmapped");
    whoami(&node, &token(&key, json!("other"), "ann")).await.expect(401);
    whoami(&node, &token(&Signer::ed("one"), json!("kvs-plan"), "ann")).await.expect(401);
}

#[tokio::test]
async fn a_token_of_an_issuer_maps_to_user_and_groups() {
    let (issuer, key) = (MockServer::start().await, Signer::rsa("one"));
    issuer.publish_keys(&[&key]);
    let node = start_with(vec![issuer.settings()]).await;
    let group = json!({ "name": "corp:writers", "scopes": ["write"] });
    node.as_root("POST /api/groups", group.to_string()).await.expect(201);

    let plain = key.token(&claims(&issuer));
    let response = whoami(&node, &plain).await.expect(200).json();
    assert_eq!((&response["user"], &response["scopes"]), (&json!("corp:ann"), &json!(["read"])));
    assert_eq!(
        (&response["token"], &response["expires"]),
        (&Value::Null, &json!((NOW + 36_000) * 1_000))
    );
    node.call(&plain, "PUT /kv/x", "1").await.assert_kind(403, "scope-missing");

    let groups = json!({ "groups": ["writers", "nobody's"] });
    let writing = key.token(&with(claims(&issuer), &groups));
    let response = whoami(&node, &writing).await.expect(200).json();
    assert_eq!(response["groups"], json!(["corp:writers"]));
    node.call(&writing, "PUT /kv/x", "1").await.expect(201);
    // A change of the group applies at once.
    let nothing = json!({ "scopes": [] }).to_string();
    node.as_root("PATCH /api/groups/corp:writers", nothing).await.expect(200);
    node.call(&writing, "PUT /kv/x", "1").await.assert_kind(403, "scope-missing");

    for (sub, kind) in [
        ("ben", "identity-unmapped"),
        ("root", "identity-unmapped"),
        ("a b", "identity-unmapped"),
        ("", "token-malformed"),
    ] {
        let token = key.token(&with(claims(&issuer), &json!({ "sub": sub })));
        whoami(&node, &token).await.assert_kind(401, kind);
    }
    let disabled = json!({ "disabled": true }).to_string();
    node.as_root("PATCH /api/users/corp:ann", disabled).await.expect(200);
    whoami(&node, &plain).await.assert_kind(401, "identity-unmapped");
    assert_eq!(
        (issuer.request_count(DESCRIPTION), issuer.request_count(KEYS)),
        (1, 1),
        "the keys are cached"
    );
    node.stop().await;
}

#[tokio::test]
async fn a_repeated_expired_token_is_a_problem_only_with_the_signature_of_its_issuer() {
    let (issuer, key) = (MockServer::start().await, Signer::ec("one"));
    issuer.publish_keys(&[&key]);
    let node = start_with(vec![issuer.settings()]).await;
    let expired = with(claims(&issuer), &json!({ "iat": NOW - 600, "exp": NOW }));
    for signer in [&Signer::ec("one"), &key] {
        insist(&node, &signer.token(&expired), Duration::from_secs(3)).await;
    }
    let cause = node.problem("credential-expired").await.unwrap();
    assert!(cause.contains("\"corp:ann\"") && cause.contains(&issuer.url), "{cause}");
    node.advance(Duration::from_secs(20));
    assert_eq!(node.problem("credential-expired").await, None);
    node.stop().await;
}

#[tokio::test]
async fn the_groups_of_an_issuer_give_no_token_that_could_never_permit_anything() {
    let (issuer, key) = (MockServer::start().await, Signer::ec("one"));
    issuer.publish_keys(&[&key]);
    let node = start_with(vec![issuer.settings()]).await;
    node.user("corp:ben", &[]).await;
    let group = json!({ "name": "corp:staff", "scopes": ["read", "admin:tokens:create"] });
    node.as_root("POST /api/groups", group.to_string()).await.expect(201);
    let ben = key.token(&with(claims(&issuer), &json!({ "sub": "ben", "groups": ["staff"] })));
    node.call(&ben, "POST /api/tokens", "{}").await.assert_kind(422, "content-wrong");

    let named = node.call(&ben, "POST /api/tokens", r#"{"scopes":["read"]}"#).await;
    let named = named.expect(201).json();
    assert_eq!(named["effective_scopes"], json!([]));
    node.as_root("PUT /api/groups/corp:staff/members/corp:ben", "").await.expect(204);
    node.call(named["token"].as_str().unwrap(), "GET /kv/x", "").await.expect(404);
    node.call(&ben, "POST /api/tokens", "{}").await.expect(201);
    node.stop().await;
}

#[tokio::test]
async fn claims_signature_and_algorithm_of_a_token_are_checked() {
    let issuer = MockServer::start().await;
    let (rsa, ec, ed) = (Signer::rsa("rsa"), Signer::ec("ec"), Signer::ed("ed"));
    issuer.publish_keys(&[&rsa, &ec, &ed]);
    let node = start_with(vec![issuer.settings()]).await;
    for key in [&rsa, &ec, &ed] {
        whoami(&node, &key.token(&claims(&issuer))).await.expect(200);
    }
    let many = with(claims(&issuer), &json!({ "aud": ["other", "kvs"] }));
    whoami(&node, &rsa.token(&many)).await.expect(200);

    for (more, kind) in [
        (json!({ "aud": "other" }), "token-audience"),
        (json!({ "aud": ["kvs2"] }), "token-audience"),
        (json!({ "iss": format!("{}/", issuer.url) }), "token-issuer"),
        (json!({ "iss": "kvs" }), "token-key"),
        (json!({ "exp": NOW }), "token-expired"),
        (json!({ "nbf": NOW + 61 }), "token-not-yet-valid"),
        (json!({ "exp": "never" }), "token-malformed"),
    ] {
        let token = rsa.token(&with(claims(&issuer), &more));
        let answer = whoami(&node, &token).await;
        assert_eq!((answer.status.as_u16(), answer.kind().as_str()), (401, kind), "{more}");
    }
    let unsigned = |header: Value| {
        let parts = [header, claims(&issuer)].map(|part| BASE64.encode(part.to_string()));
        format!("{}.{}.", parts[0], parts[1])
    };
    let hs256 = {
        let header = json!({ "alg": "HS256", "kid": "rsa" });
        let signed = unsigned(header).trim_end_matches('.').to_owned();
        let secret = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, &rsa.public());
        let tag = aws_lc_rs::hmac::sign(&secret, signed.as_bytes());
        format!("{signed}.{}", BASE64.encode(tag.as_ref()))
    };
    for (what, token, kind) in [
        ("unsigned", unsigned(json!({ "alg": "none", "kid": "rsa" })), "token-algorithm"),
        ("HS256 with the public key", hs256, "token-algorithm"),
        ("no signature", unsigned(json!({ "alg": "RS256", "kid": "rsa" })), "token-signature"),
        ("another's key", Signer::rsa("rsa").token(&claims(&issuer)), "token-signature"),
        (
            "another algorithm",
            ec.token_with(&json!({ "alg": "ES256", "kid": "rsa" }), &claims(&issuer)),
            "token-algorithm",
        ),
        ("no key named", rsa.token_with(&json!({ "alg": "RS256" }), &claims(&issuer)), "token-key"),
        ("an unknown key", Signer::ed("other").token(&claims(&issuer)), "token-key"),
    ] {
        let answer = whoami(&node, &token).await;
        assert_eq!((answer.status.as_u16(), answer.kind().as_str()), (401, kind), "{what}");
    }
    node.stop().await;
}

#[tokio::test]
async fn new_keys_are_fetched_and_removed_ones_refused() {
    let (issuer, old, new) = (MockServer::start().await, Signer::ed("old"), Signer::ed("new"));
    issuer.publish_keys(&[&old]);
    let node = start_with(vec![issuer.settings()]).await;
    let (by_old, by_new) = (old.token(&claims(&issuer)), new.token(&claims(&issuer)));
    whoami(&node, &by_old).await.expect(200);
    issuer.publish_keys(&[&new]);
    // Unknown key IDs do not cause more requests.
    for _ in 0..3 {
        whoami(&node, &by_new).await.assert_kind(401, "token-key");
    }
    assert_eq!(issuer.request_count(KEYS), 1);
    node.advance(Duration::from_secs(30));
    whoami(&node, &by_new).await.expect(200);
    assert_eq!(issuer.request_count(KEYS), 2);
    whoami(&node, &by_old).await.expect(200);
    node.advance(Duration::from_secs(570));
    whoami(&node, &by_old).await.assert_kind(401, "token-key");
    whoami(&node, &by_new).await.expect(200);
    // Known keys are fetched again after a while, so that removed ones are noticed.
    node.advance(Duration::from_mins(10));
    issuer.publish_keys(&[]);
    whoami(&node, &by_new).await.assert_kind(401, "token-key");
    node.stop().await;
}

#[tokio::test]
async fn an_unreachable_issuer_returns_503_until_its_keys_are_cached() {
    let (issuer, key) = (MockServer::start().await, Signer::ed("one"));
    let node = start_with(vec![issuer.settings()]).await;
    let (token, another) =
        (key.token(&claims(&issuer)), key.token(&with(claims(&issuer), &json!({ "jti": "2" }))));
    let answer = whoami(&node, &token).await;
    answer.assert_kind(503, "issuer-unreachable");
    assert_eq!(answer.header("retry-after"), "1");
    issuer.publish_keys(&[&key]);
    whoami(&node, &token).await.assert_kind(503, "issuer-unreachable");
    node.advance(Duration::from_secs(5));
    whoami(&node, &token).await.expect(200);
    let problems = async || node.by_socket("GET /health", "").await.json()["problems"].to_string();
    assert!(!problems().await.contains("issuer-unreachable"));

    // Cached keys are valid for a day.
    issuer.fails(DESCRIPTION, 500);
    node.advance(Duration::from_hours(9));
    whoami(&node, &another).await.expect(200);
    assert!(problems().await.contains("issuer-unreachable"));
    whoami(&node, &token).await.expect(200);
    let long = with(claims(&issuer), &json!({ "exp": NOW + 1_000_000 }));
    node.advance(Duration::from_hours(15) - Duration::from_secs(1));
    whoami(&node, &key.token(&long)).await.expect(200);
    node.advance(Duration::from_secs(6));
    whoami(&node, &key.token(&long)).await.expect(200);
    node.advance(Duration::from_mins(10));
    whoami(&node, &key.token(&long)).await.assert_kind(503, "issuer-unreachable");
    node.stop().await;
}

/// Asserts that a token of a misbehaving issuer is refused, and that the node sends no request to another server.
async fn assert_refused(what: &str, misbehave: impl FnOnce(&MockServer, &MockServer)) {
    let (issuer, inside, key) =
        (MockServer::start().await, MockServer::start().await, Signer::ed("one"));
    issuer.publish_keys(&[&key]);
    inside.publish_keys(&[&key]);
    misbehave(&issuer, &inside);
    let node = start_with(vec![issuer.settings()]).await;
    let answer = whoami(&node, &key.token(&claims(&issuer))).await;
    assert_eq!(
        (answer.status.as_u16(), answer.kind().as_str()),
        (503, "issuer-unreachable"),
        "{what}"
    );
    assert!(inside.requests().is_empty(), "{what}: {:?}", inside.requests());
    assert_eq!(node.login_failures().await, 1, "{what}");
    node.stop().await;
}

#[tokio::test]
async fn an_issuer_cannot_redirect_requests_of_the_node() {
    assert_refused("its description redirects inwards", |issuer, inside| {
        issuer.redirects(DESCRIPTION, &format!("{}{DESCRIPTION}", inside.url));
    })
    .await;
    assert_refused("its keys redirect inwards", |issuer, inside| {
        issuer.redirects(KEYS, &format!("{}{KEYS}", inside.url));
    })
    .await;
    assert_refused("its keys are response to be elsewhere", |issuer, inside| {
        let keys = format!("{}{KEYS}", inside.url);
        issuer.respond_with(DESCRIPTION, &json!({ "issuer": issuer.url, "jwks_uri": keys }));
    })
    .await;
    assert_refused(
        "its keys are response to be at another name of the same machine",
        |issuer, _inside| {
            let keys = format!("{}{KEYS}", issuer.url.replace("127.0.0.1", "localhost"));
            issuer.respond_with(DESCRIPTION, &json!({ "issuer": issuer.url, "jwks_uri": keys }));
        },
    )
    .await;
    assert_refused("its keys are response to be a file", |issuer, _inside| {
        issuer.respond_with(
            DESCRIPTION,
            &json!({ "issuer": issuer.url, "jwks_uri": "file:///etc/passwd" }),
        );
    })
    .await;
    assert_refused("it describes another issuer", |issuer, inside| {
        let keys = format!("{}{KEYS}", issuer.url);
        issuer.respond_with(DESCRIPTION, &json!({ "issuer": inside.url, "jwks_uri": keys }));
    })
    .await;
    assert_refused("its keys are no keys", |issuer, _inside| issuer.respond_with(KEYS, &"<html>"))
        .await;
}

#[tokio::test]
async fn urls_in_a_token_are_ignored() {
    let (issuer, inside) = (MockServer::start().await, MockServer::start().await);
    let (key, own) = (Signer::ed("one"), Signer::ed("own"));
    issuer.publish_keys(&[&key]);
    inside.publish_keys(&[&own]);
    let node = start_with(vec![issuer.settings()]).await;
    let elsewhere = format!("{}{KEYS}", inside.url);
    for (what, header, response, kind) in [
        (
            "jku",
            json!({ "alg": "EdDSA", "kid": "own", "jku": elsewhere }),
            claims(&issuer),
            "token-key",
        ),
        (
            "x5u",
            json!({ "alg": "EdDSA", "kid": "own", "x5u": elsewhere }),
            claims(&issuer),
            "token-key",
        ),
        (
            "jwk",
            json!({ "alg": "EdDSA", "kid": "own", "jwk": own.jwk() }),
            claims(&issuer),
            "token-key",
        ),
        (
            "jwk with a known kid",
            json!({ "alg": "EdDSA", "kid": "one", "jwk": own.jwk() }),
            claims(&issuer),
            "token-signature",
        ),
        ("kid", json!({ "alg": "EdDSA", "kid": elsewhere }), claims(&issuer), "token-key"),
        ("iss", json!({ "alg": "EdDSA", "kid": "own" }), claims(&inside), "token-issuer"),
        (
            "crit",
            json!({ "alg": "EdDSA", "kid": "one", "crit": ["x"] }),
            claims(&issuer),
            "token-malformed",
        ),
    ] {
        let answer = whoami(&node, &own.token_with(&header, &response)).await;
        assert_eq!((answer.status.as_u16(), answer.kind().as_str()), (401, kind), "{what}");
    }
    assert!(inside.requests().is_empty(), "{:?}", inside.requests());
    node.stop().await;
}

#[tokio::test]
async fn keys_are_fetched_from_a_configured_url() {
    let (issuer, elsewhere, key) =
        (MockServer::start().await, MockServer::start().await, Signer::ed("one"));
    elsewhere.publish_keys(&[&key]);
    let jwks_uri = Some(format!("{}{KEYS}", elsewhere.url));
    let node = start_with(vec![OidcIssuer { jwks_uri, ..issuer.settings() }]).await;
    whoami(&node, &key.token(&claims(&issuer))).await.expect(200);
    assert!(issuer.requests().is_empty());
    node.stop().await;
}

#[tokio::test]
async fn responses_of_issuers_are_limited_to_a_mebibyte() {
    let key = Signer::ed("one");
    for (over, status) in [(0, 200), (1, 503)] {
        let issuer = MockServer::start().await;
        issuer.publish_keys(&[&key]);
        let keys = json!({ "keys": [key.jwk()] }).to_string();
        issuer.respond_with(KEYS, &format!("{keys}{}", " ".repeat((1 << 20) + over - keys.len())));
        let node = start_with(vec![issuer.settings()]).await;
        whoami(&node, &key.token(&claims(&issuer))).await.expect(status);
        node.stop().await;
    }
}

#[tokio::test]
async fn an_issuer_cannot_authenticate_users_of_another() {
    let (one, two, key) = (MockServer::start().await, MockServer::start().await, Signer::ed("one"));
    let other = Signer::ed("one");
    one.publish_keys(&[&key]);
    two.publish_keys(&[&other]);
    let second = OidcIssuer { prefix: "two:".to_owned(), ..two.settings() };
    let node = start_with(vec![one.settings(), second]).await;
    whoami(&node, &key.token(&claims(&one))).await.expect(200);
    // Both keys have the same ID.
    whoami(&node, &other.token(&claims(&one))).await.assert_kind(401, "token-signature");
    whoami(&node, &other.token(&claims(&two))).await.assert_kind(401, "identity-unmapped");
    node.user("two:ann", &["read"]).await;
    let response = whoami(&node, &other.token(&claims(&two))).await.expect(200).json();
    assert_eq!(response["user"], "two:ann");
    node.stop().await;
}

#[tokio::test]
async fn users_and_groups_keep_the_names_of_their_issuer() {
    let (issuer, key) = (MockServer::start().await, Signer::ed("one"));
    issuer.publish_keys(&[&key]);
    let node = SecuredNode::with(|settings| settings.oidc = vec![issuer.settings()]).await;
    let group = json!({ "name": "corp:/staff", "scopes": ["read"] }).to_string();
    let group = node.as_root("POST /api/groups", group).await.expect(201).json();
    node.as_root("PUT /kv/home/x", "1").await.expect(201);
    node.set("home/x", json!({ "mode": "cdwr---r----", "group": group["id"] })).await;
    for (sub, path) in [
        ("auth0|123456", "corp:auth0%7C123456"),
        (
            "repo:octo-org/octo-repo:environment:prod",
            "corp:repo:octo-org%2Focto-repo:environment:prod",
        ),
        ("a%2Fb", "corp:a%252Fb"),
        ("Jörg Süß", "corp:J%C3%B6rg%20S%C3%BC%C3%9F"),
    ] {
        let name = format!("corp:{sub}");
        let token = key.token(&with(claims(&issuer), &json!({ "sub": sub, "groups": ["/staff"] })));
        whoami(&node, &token).await.assert_kind(401, "identity-unmapped");
        let user = json!({ "name": name }).to_string();
        let user = node.as_root("POST /api/users", user).await.expect(201).json();
        let route = |method: &str| format!("{method} /api/users/{path}");
        let read = node.as_root(&route("GET"), "").await.expect(200).json();
        assert_eq!((&read["name"], &read["id"]), (&json!(name), &user["id"]));

        let response = whoami(&node, &token).await.expect(200).json();
        assert_eq!(
            (&response["user"], &response["groups"]),
            (&json!(name), &json!(["corp:/staff"]))
        );
        node.call(&token, "GET /kv/home/x", "").await.expect(200);
        let before = node.entries().await.len();
        node.call(&token, "PUT /kv/home/x", "2").await.assert_kind(403, "scope-missing");
        let id = user["id"].as_str().unwrap().parse().unwrap();
        assert_eq!(node.entries().await[before].subject, Subject::User(id));

        let member = format!("/api/groups/corp:%2Fstaff/members/{path}");
        node.as_root(&format!("PUT {member}"), "").await.expect(204);
        let members = node.as_root("GET /api/groups/corp:%2Fstaff/members", "").await.json();
        assert_eq!(members["items"][0]["name"], json!(name), "{members}");
        node.as_root(&format!("DELETE {member}"), "").await.expect(204);
        node.as_root(&route("DELETE"), "").await.expect(204);
        whoami(&node, &token).await.assert_kind(401, "identity-unmapped");
    }
    node.stop().await;
}

#[tokio::test]
async fn an_issuer_without_a_prefix_cannot_use_the_prefix_of_another() {
    let (any, corp, key) =
        (MockServer::start().await, MockServer::start().await, Signer::ed("one"));
    any.publish_keys(&[&key]);
    corp.publish_keys(&[&key]);
    let first = OidcIssuer { prefix: String::new(), ..any.settings() };
    let node = start_with(vec![first, corp.settings()]).await;
    let token =
        |issuer: &MockServer, sub: &str| key.token(&with(claims(issuer), &json!({ "sub": sub })));
    whoami(&node, &token(&corp, "ann")).await.expect(200);
    whoami(&node, &token(&any, "corp:ann")).await.assert_kind(401, "identity-unmapped");
    whoami(&node, &token(&any, "root")).await.expect(200);
    node.stop().await;
}
