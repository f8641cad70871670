//! Tokens of Kubernetes ServiceAccounts, verified with the keys of the API server or by TokenReview.

use std::fs;
use std::time::Duration;

use kvs_config::{Kubernetes, Settings};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::access::harness::SecuredNode;
use crate::access::issuer::{MockServer, Signer};
use crate::harness::{Response, START};
use crate::wait;

const NOW: u64 = START / 1_000;
const ISSUER: &str = "https://kubernetes.default.svc.cluster.local";
const CART: &str = "system:serviceaccount:shop:cart";
const KEYS: &str = "/openid/v1/jwks";
const REVIEWS: &str = "/apis/authentication.k8s.io/v1/tokenreviews";

/// A node in a pod, and the API server.
struct Pod {
    node: SecuredNode,
    server: MockServer,
    key: Signer,
    _files: TempDir,
}

impl Pod {
    async fn start(token_review: bool) -> Self {
        let (server, key, files) =
            (MockServer::start().await, Signer::rsa("k"), tempfile::tempdir().unwrap());
        server.respond_with(KEYS, &json!({ "keys": [key.jwk()] }));
        let token_file = files.path().join("token");
        fs::write(&token_file, "the pod's own\n").unwrap();
        let api_server = server.url.clone();
        let believe = |settings: &mut Settings| {
            settings.kubernetes = Kubernetes {
                audience: Some("kvs".to_owned()),
                api_server,
                token_file,
                token_review,
                ..Kubernetes::default()
            };
        };
        let node = SecuredNode::with(believe).await;
        node.user(CART, &["write:shop"]).await;
        Self { node, server, key, _files: files }
    }

    fn token(&self, more: &Value) -> String {
        let mut claims = json!({
            "iss": ISSUER, "aud": ["kvs"], "sub": CART, "iat": NOW, "nbf": NOW, "exp": NOW + 3_600,
            "kubernetes.io": { "namespace": "shop" },
        });
        claims.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        self.key.token(&claims)
    }

    async fn put(&self, token: &str, key: &str) -> Response {
        self.node.call(token, &format!("PUT /kv/{key}"), "1").await
    }

    /// Sets the result of token reviews.
    fn set_review(&self, authenticated: bool, audiences: &[&str]) {
        let user = json!({ "username": CART, "uid": "1", "groups": ["system:serviceaccounts"] });
        let status =
            json!({ "authenticated": authenticated, "user": user, "audiences": audiences });
        self.server.respond_with(REVIEWS, &json!({ "kind": "TokenReview", "status": status }));
    }
}

#[tokio::test]
async fn a_pod_can_only_write_below_its_prefix() {
    let pod = Pod::start(false).await;
    let token = pod.token(&json!({}));
    pod.put(&token, "shop/x").await.expect(201);
    pod.put(&token, "home/x").await.assert_kind(403, "scope-missing");
    let requests = pod.server.requests();
    assert_eq!(requests.len(), 1, "{requests:?}");
    assert_eq!(requests[0].path, KEYS);
    assert_eq!(requests[0].authorization, "Bearer the pod's own");
    pod.node.stop().await;
}

#[tokio::test]
async fn a_node_finds_out_why_it_cannot_verify_tokens() {
    for (token_review, path, advice) in [(false, KEYS, "403"), (true, REVIEWS, "auth-delegator")] {
        let pod = Pod::start(token_review).await;
        let node = &pod.node.running.node;
        let settings = node.database().settings().kubernetes.clone();
        let check = async |issuer: &str| {
            fs::write(&settings.token_file, pod.token(&json!({ "iss": issuer }))).unwrap();
            let checked = node.identities().check_service_accounts(&settings).await;
            checked.map_err(|error| error.to_string())
        };
        // The node's own token is for another audience.
        pod.set_review(false, &[]);
        assert_eq!(check(ISSUER).await, Ok(()));
        let other = check("https://issuer.example").await.unwrap_err();
        assert!(other.contains("https://issuer.example: set kubernetes.issuer"), "{other}");
        pod.server.fails(path, 403);
        let refused = check(ISSUER).await.unwrap_err();
        assert!(refused.contains(advice), "{refused}");
        pod.node.stop().await;
    }
}

#[tokio::test]
async fn groups_of_service_accounts_map_to_groups() {
    let pod = Pod::start(false).await;
    for (group, scope) in
        [("system:serviceaccounts", "read"), ("system:serviceaccounts:shop", "delete:shop")]
    {
        let group = json!({ "name": group, "scopes": [scope] }).to_string();
        pod.node.as_root("POST /api/groups", group).await.expect(201);
    }
    let line = format!("GET /api/explain?key=home/x&action=read&user={CART}");
    assert_eq!(pod.node.as_root(&line, "").await.expect(200).json()["allowed"], true);
    let whoami = pod.node.call(&pod.token(&json!({})), "GET /api/whoami", "").await.expect(200);
    let scopes = whoami.json()["scopes"].clone();
    assert_eq!(scopes.as_array().unwrap().len(), 3, "{scopes}");
    pod.node.stop().await;
}

#[tokio::test]
async fn tokens_with_other_claims_are_refused() {
    let pod = Pod::start(false).await;
    for (more, kind) in [
        (json!({ "aud": ["https://kubernetes.default.svc"] }), "token-audience"),
        (json!({ "iss": "https://kubernetes.default.svc" }), "token-issuer"),
        (json!({ "exp": NOW }), "token-expired"),
        (json!({ "sub": "system:serviceaccount:shop:other" }), "identity-unmapped"),
        (json!({ "sub": "root" }), "token-malformed"),
        (json!({ "sub": "system:node:a" }), "token-malformed"),
    ] {
        let answer = pod.put(&pod.token(&more), "shop/x").await;
        assert_eq!((answer.status.as_u16(), answer.kind().as_str()), (401, kind), "{more}");
    }
    pod.node.stop().await;
}

#[tokio::test]
async fn a_token_is_reviewed_once_per_minute() {
    let pod = Pod::start(true).await;
    pod.set_review(true, &["kvs"]);
    let token = pod.token(&json!({}));
    for _ in 0..3 {
        pod.put(&token, "shop/x").await;
    }
    assert_eq!(pod.server.request_count(REVIEWS), 1);
    let request = &pod.server.requests()[0];
    assert_eq!(request.authorization, "Bearer the pod's own");
    let question: Value = serde_json::from_str(&request.body).unwrap();
    assert_eq!(question["spec"], json!({ "token": token, "audiences": ["kvs"] }));

    pod.set_review(false, &[]);
    pod.node.advance(Duration::from_millis(59_999));
    pod.put(&token, "shop/x").await.expect(200);
    pod.node.advance(Duration::from_millis(1));
    pod.put(&token, "shop/x").await.assert_kind(401, "token-disowned");
    pod.node.stop().await;
}

#[tokio::test]
async fn a_token_is_refused_unless_the_review_confirms_it() {
    let pod = Pod::start(true).await;
    let token = pod.token(&json!({}));
    pod.set_review(true, &[]);
    pod.put(&token, "shop/x").await.assert_kind(401, "token-audience");
    pod.set_review(true, &["https://kubernetes.default.svc"]);
    pod.put(&token, "shop/x").await.assert_kind(401, "token-audience");
    pod.set_review(false, &["kvs"]);
    pod.put(&token, "shop/x").await.assert_kind(401, "token-disowned");
    pod.server.fails(REVIEWS, 403);
    pod.put(&token, "shop/x").await.assert_kind(503, "issuer-unreachable");
    // Tokens of other issuers are not reviewed.
    let reviews = pod.server.request_count(REVIEWS);
    pod.put(&pod.token(&json!({ "iss": "https://other" })), "x")
        .await
        .assert_kind(401, "token-issuer");
    assert_eq!(pod.server.request_count(REVIEWS), reviews);
    pod.set_review(true, &["kvs"]);
    pod.put(&pod.token(&json!({ "exp": NOW })), "x").await.assert_kind(401, "token-expired");
    pod.put(&token, "shop/x").await.expect(201);
    pod.node.stop().await;
}

#[tokio::test]
async fn at_most_eight_reviews_run_at_a_time() {
    let pod = Pod::start(true).await;
    pod.set_review(true, &["kvs"]);
    let tokens: Vec<String> = (0..20).map(|jti| pod.token(&json!({ "jti": jti }))).collect();
    let pause = pod.server.pause().await;
    let puts = futures_util::future::join_all(tokens.iter().map(|token| pod.put(token, "shop/x")));
    let watching = async {
        wait::until("eight reviews run", async || pod.server.request_count(REVIEWS) >= 8).await;
        // Gives the waiting requests a chance to run.
        for _ in 0..10_000 {
            tokio::task::yield_now().await;
        }
        assert_eq!(pod.server.request_count(REVIEWS), 8);
        drop(pause);
    };
    let (answers, ()) = tokio::join!(puts, watching);
    assert_eq!(pod.server.request_count(REVIEWS), 20);
    assert!(answers.iter().all(|answer| answer.status.is_success()), "{answers:?}");
    pod.node.stop().await;
}

#[tokio::test]
async fn redirects_of_a_review_are_not_followed() {
    let (pod, inside) = (Pod::start(true).await, MockServer::start().await);
    pod.server.redirects(REVIEWS, &format!("{}{REVIEWS}", inside.url));
    let answer = pod.put(&pod.token(&json!({})), "shop/x").await;
    answer.assert_kind(503, "issuer-unreachable");
    assert!(inside.requests().is_empty(), "{:?}", inside.requests());
    assert_eq!(pod.node.login_failures().await, 1);
    pod.node.stop().await;
}
