//! Signing in to the web console and the command line, at mocks that follow the documentation of each issuer.

use std::collections::HashMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use kvs_config::OidcIssuer;
use reqwest::Url;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::access::harness::SecuredNode;
use crate::access::issuer::{DESCRIPTION, KEYS, MockServer, ReceivedRequest, Signer};
use crate::harness::{Response, START};

const SECRET: &str = "s3~cr.et+/=";
const USER_INFO: &str = "/userinfo";
const IN_FORM_OR_HEADER: [&str; 2] = ["client_secret_post", "client_secret_basic"];

/// The status, `error` and `error_description` of a refusal.
type Refusal = (u16, &'static str, Option<&'static str>);

/// An issuer whose token endpoint is on another server.
struct Provider {
    issuer: MockServer,
    tokens: MockServer,
    secret_file: NamedTempFile,
}

impl Provider {
    /// `methods` are the ways to send a secret that it advertises, and `check_client` decides about the client.
    async fn start(
        methods: &[&str],
        check_client: fn(&ReceivedRequest) -> Option<Refusal>,
    ) -> Self {
        Self::with_claims(methods, check_client, json!({ "groups": ["staff", "absent"] })).await
    }

    /// Its ID token has these claims besides the required ones.
    async fn with_claims(
        methods: &[&str],
        check_client: fn(&ReceivedRequest) -> Option<Refusal>,
        mut claims: Value,
    ) -> Self {
        let (issuer, tokens) = (MockServer::start().await, MockServer::start().await);
        let key = Signer::ec("one");
        issuer.publish_keys(&[&key]);
        let description = json!({
            "issuer": issuer.url,
            "jwks_uri": format!("{}{KEYS}", issuer.url),
            "authorization_endpoint": format!("{}/authorize", tokens.url),
            "token_endpoint": format!("{}/token", tokens.url),
            "token_endpoint_auth_methods_supported": methods,
            "userinfo_endpoint": format!("{}{USER_INFO}", tokens.url),
            "scopes_supported": ["openid", "email", "profile", "groups"],
        });
        issuer.respond_with(DESCRIPTION, &description);
        let expires = START / 1_000 + 3_600;
        let required = json!({ "iss": issuer.url, "aud": "kvs", "sub": "ann", "exp": expires });
        claims.as_object_mut().unwrap().extend(required.as_object().unwrap().clone());
        let id_token = key.token(&claims);
        tokens.handle("/token", move |request| {
            let form = form(request);
            let is_right = form["code"] == "right" && form["code_verifier"] == "verifier";
            let wrong_code = (!is_right).then_some((400, "invalid_grant", None));
            match check_client(request).or(wrong_code) {
                None => (200, json!({ "id_token": id_token, "access_token": "opaque" })),
                Some((status, error, None)) => (status, json!({ "error": error })),
                Some((status, error, Some(text))) => {
                    (status, json!({ "error": error, "error_description": text }))
                }
            }
        });
        let secret_file = NamedTempFile::new().unwrap();
        // As an editor on Windows saves it.
        std::fs::write(&secret_file, format!("\u{feff}{SECRET}\r\n")).unwrap();
        Self { issuer, tokens, secret_file }
    }

    fn public_client(&self) -> OidcIssuer {
        OidcIssuer { client_id: Some("console".to_owned()), ..self.issuer.settings() }
    }

    fn client_with_secret(&self) -> OidcIssuer {
        let client_secret_file = Some(self.secret_file.path().to_owned());
        OidcIssuer { client_secret_file, ..self.public_client() }
    }

    async fn sign_in(&self, node: &SecuredNode, code: &str) -> Response {
        self.exchange(node, code, false).await
    }

    /// Returns the token that `kvs login` gets.
    async fn login(&self, node: &SecuredNode) -> String {
        let signed_in = self.exchange(node, "right", true).await.expect(200).json();
        signed_in["token"].as_str().unwrap().to_owned()
    }

    async fn exchange(&self, node: &SecuredNode, code: &str, login: bool) -> Response {
        let body = json!({
            "login": login,
            "issuer": self.issuer.url,
            "code": code,
            "code_verifier": "verifier",
            "redirect_uri": "https://kvs.example:8443/console/",
        });
        node.call("", "POST /api/sign-in", body.to_string()).await
    }

    /// Signs in twice. Returns the number of requests for tokens.
    async fn assert_signs_in(&self, client: OidcIssuer) -> usize {
        let node = start_with(client).await;
        let before = self.tokens.request_count("/token");
        for _ in 0..2 {
            let signed_in = self.sign_in(&node, "right").await.expect(200).json();
            let who = node.call(signed_in["token"].as_str().unwrap(), "GET /api/whoami", "").await;
            assert_eq!(who.expect(200).json()["user"], "corp:ann");
        }
        node.stop().await;
        assert_eq!(self.tokens.request_count(USER_INFO), 0, "the ID token has all claims");
        self.tokens.request_count("/token") - before
    }

    async fn assert_fails(&self, client: OidcIssuer, code: &str, status: u16, cause: &str) {
        let node = start_with(client).await;
        let problem: Value = self.sign_in(&node, code).await.expect(status).json();
        assert!(problem["detail"].as_str().unwrap().contains(cause), "{problem}");
        node.stop().await;
    }
}

async fn start_with(client: OidcIssuer) -> SecuredNode {
    let node = SecuredNode::with(|settings| settings.oidc = vec![client]).await;
    node.user("corp:ann", &["read"]).await;
    node
}

fn form(request: &ReceivedRequest) -> HashMap<String, String> {
    let url = Url::parse(&format!("http://form.example/?{}", request.body)).unwrap();
    url.query_pairs().into_owned().collect()
}

/// <https://developers.google.com/identity/openid-connect/openid-connect#exchangecode>: a web application needs its
/// secret, also with PKCE.
#[tokio::test]
async fn google() {
    let google = Provider::start(&IN_FORM_OR_HEADER, |request| {
        match form(request).get("client_secret").map(String::as_str) {
            Some(SECRET) => None,
            None if request.authorization.is_empty() => {
                Some((400, "invalid_request", Some("client_secret is missing.")))
            }
            _ => Some((401, "invalid_client", Some("Unauthorized"))),
        }
    })
    .await;
    assert_eq!(google.assert_signs_in(google.client_with_secret()).await, 2);
    let missing = "invalid_request: client_secret is missing.";
    google.assert_fails(google.public_client(), "right", 401, missing).await;
    // Its access token is no JWT, which must not hide what is wrong with its ID token.
    let other_audience = OidcIssuer { audience: "other".to_owned(), ..google.client_with_secret() };
    google.assert_fails(other_audience, "right", 401, "the token is for \"kvs\"").await;
    std::fs::write(&google.secret_file, "an old secret").unwrap();
    let wrong = "invalid_client: Unauthorized";
    google.assert_fails(google.client_with_secret(), "right", 401, wrong).await;
}

/// <https://docs.aws.amazon.com/cognito/latest/developerguide/token-endpoint.html>: its errors have no description.
#[tokio::test]
async fn cognito() {
    let cognito = Provider::start(&IN_FORM_OR_HEADER, |request| {
        (form(request)["client_id"] != "console").then_some((400, "invalid_client", None))
    })
    .await;
    assert_eq!(cognito.assert_signs_in(cognito.public_client()).await, 2);
    cognito.assert_fails(cognito.public_client(), "used", 401, "invalid_grant").await;
}

/// <https://learn.microsoft.com/en-us/entra/identity-platform/v2-oauth2-auth-code-flow#redirect-uris-for-single-page-apps-spas>
#[tokio::test]
async fn entra_id_gets_an_origin_only_for_a_single_page_application() {
    let single_page = Provider::start(&IN_FORM_OR_HEADER, |request| {
        let text = "AADSTS9002327: only for cross-origin requests.\r\nTrace ID: 1";
        (request.origin != "https://kvs.example:8443").then_some((
            400,
            "invalid_request",
            Some(text),
        ))
    })
    .await;
    assert_eq!(single_page.assert_signs_in(single_page.public_client()).await, 3);

    let other = Provider::start(&IN_FORM_OR_HEADER, |request| {
        let text = "AADSTS9002326: only for single-page applications.";
        (!request.origin.is_empty()).then_some((400, "invalid_request", Some(text)))
    })
    .await;
    assert_eq!(other.assert_signs_in(other.public_client()).await, 2);
    assert_eq!(other.assert_signs_in(other.client_with_secret()).await, 2);
}

/// <https://support.okta.com/help/s/article/Okta-Groups-or-Attribute-Missing-from-Id-Token>
#[tokio::test]
async fn okta_has_the_verification_and_the_groups_only_at_its_endpoint_for_user_info() {
    let okta = Provider::with_claims(&[], |_| None, json!({ "email": "ann" })).await;
    let describe = |sub: &str| {
        let claims =
            json!({ "sub": sub, "email": "ann", "email_verified": true, "groups": ["staff"] });
        okta.tokens.respond_with(USER_INFO, &claims);
    };
    describe("ann");
    let node =
        start_with(OidcIssuer { user_claim: Some("email".into()), ..okta.public_client() }).await;
    let group = json!({ "name": "corp:staff", "scopes": ["write"] });
    node.as_root("POST /api/groups", group.to_string()).await.expect(201);
    let offer = node.call("", "GET /api/sign-in", "").await.expect(200).json();
    assert_eq!(offer["issuers"][0]["scopes"], "openid profile email groups");
    let hours = async |login: bool| {
        let signed_in = okta.exchange(&node, "right", login).await.expect(200).json();
        assert_eq!(signed_in["notice"], Value::Null);
        let who = node.call(signed_in["token"].as_str().unwrap(), "GET /api/whoami", "").await;
        let who = who.expect(200).json();
        assert_eq!(who["scopes"], json!(["read", "write"]));
        (who["expires"].as_u64().unwrap() - START) / 3_600_000
    };
    assert_eq!((hours(false).await, hours(true).await), (1, 12));
    assert_eq!(okta.tokens.requests().pop().unwrap().authorization, "Bearer opaque");
    node.as_root("POST /cluster/mode", r#"{"mode":"read_only"}"#).await.expect(200);
    assert_eq!((hours(false).await, hours(true).await), (1, 1));

    describe("ben");
    let problem = okta.sign_in(&node, "right").await.expect(503).json();
    assert!(problem["detail"].as_str().unwrap().contains("another user"), "{problem}");
    node.stop().await;
}

#[tokio::test]
async fn a_person_learns_why_they_have_no_groups() {
    for (claims, cause) in [
        (json!({}), "status 404"),
        (json!({ "_claim_names": { "groups": "src1" } }), "too many"),
        (json!({ "groups": ["absent"] }), "corp:ann has no scopes"),
    ] {
        let provider = Provider::with_claims(&[], |_| None, claims).await;
        let node =
            SecuredNode::with(|settings| settings.oidc = vec![provider.public_client()]).await;
        node.as_root("POST /api/users", r#"{"name":"corp:ann"}"#).await.expect(201);
        let signed_in = provider.sign_in(&node, "right").await.expect(200).json();
        assert!(signed_in["notice"].as_str().unwrap().contains(cause), "{cause}");
        node.stop().await;
    }
}

#[tokio::test]
async fn explain_counts_the_groups_of_valid_sign_ins() {
    let provider = Provider::start(&[], |_| None).await;
    let node = start_with(provider.public_client()).await;
    for (name, scope) in [("corp:staff", "write:a"), ("corp:others", "write:b"), ("local", "write")]
    {
        let group = json!({ "name": name, "scopes": [scope] });
        node.as_root("POST /api/groups", group.to_string()).await.expect(201);
    }
    let explain = async |key: &str| {
        let line = format!("GET /api/explain?key={key}&action=create&user=corp:ann");
        let answer = node.as_root(&line, "").await.expect(200).json();
        (answer["allowed"] == true, answer["undecided"] == true)
    };
    let (allowed, undecided, denied) = ((true, false), (false, true), (false, false));
    assert_eq!((explain("a").await, explain("c").await), (undecided, denied));

    // The token of a login has a record, so it counts before its first use.
    let token = provider.login(&node).await;
    assert_eq!((explain("a").await, explain("b").await), (allowed, denied));
    node.call(&token, "DELETE /api/sign-in", "").await.expect(204);
    assert_eq!(explain("a").await, undecided);

    let in_console = provider.sign_in(&node, "right").await.expect(200).json();
    node.call(in_console["token"].as_str().unwrap(), "GET /api/whoami", "").await.expect(200);
    assert_eq!(explain("a").await, allowed);
    node.as_root("PATCH /api/users/corp:ann", r#"{"disabled":true,"scopes":["write"]}"#)
        .await
        .expect(200);
    assert_eq!(explain("a").await, denied);
    node.stop().await;
}

#[tokio::test]
async fn a_secret_is_sent_in_the_way_that_the_client_is_registered_for() {
    fn only_in_header(request: &ReceivedRequest) -> Option<Refusal> {
        let basic = format!("Basic {}", BASE64.encode("console:s3~cr.et%2B%2F%3D"));
        let is_right = request.authorization == basic && !request.body.contains("client_secret");
        (!is_right).then_some((401, "invalid_client", None))
    }
    for (advertised, requests) in [(&[][..], 2), (&IN_FORM_OR_HEADER[..], 3)] {
        let provider = Provider::start(advertised, only_in_header).await;
        assert_eq!(provider.assert_signs_in(provider.client_with_secret()).await, requests);
    }
}

#[tokio::test]
async fn a_secret_can_be_in_the_environment() {
    let provider = Provider::start(&IN_FORM_OR_HEADER, |request| {
        let is_right = form(request).get("client_secret") == Some(&std::env::var("PATH").unwrap());
        (!is_right).then_some((401, "invalid_client", None))
    })
    .await;
    let client = |name: &str| OidcIssuer {
        client_secret_env: Some(name.into()),
        ..provider.public_client()
    };
    assert_eq!(provider.assert_signs_in(client("PATH")).await, 2);
    provider.assert_fails(client("NO_SUCH_SECRET"), "right", 503, "NO_SUCH_SECRET").await;
}

#[tokio::test]
async fn the_token_of_a_login_has_the_present_scopes_of_the_issuers_groups() {
    let provider = Provider::start(&[], |_| None).await;
    let node = start_with(provider.public_client()).await;
    let group = json!({ "name": "corp:staff", "scopes": ["admin:tokens:create"] });
    node.as_root("POST /api/groups", group.to_string()).await.expect(201);
    let token = provider.login(&node).await;
    let whoami = async |token: &str| node.call(token, "GET /api/whoami", "").await;
    let who = whoami(&token).await.expect(200).json();
    assert_eq!(who["groups"], json!(["corp:staff"]));
    assert_eq!(who["expires"], START + 12 * 3_600_000);
    let line = format!("GET /api/tokens/{}", node.id_of(&token).await);
    assert_eq!(node.as_root(&line, "").await.expect(200).json()["effective_scopes"], who["scopes"]);

    let created = node.call(&token, "POST /api/tokens", "{}").await.expect(201).json();
    let created = created["token"].as_str().unwrap();
    assert_eq!(whoami(created).await.expect(200).json()["scopes"], json!(["read"]));
    node.call(created, "DELETE /api/sign-in", "").await.expect(422);

    node.as_root("PATCH /api/groups/corp:staff", r#"{"scopes":["write"]}"#).await.expect(200);
    assert_eq!(whoami(&token).await.expect(200).json()["scopes"], json!(["read", "write"]));
    // A new group of the same name is another one.
    node.as_root("DELETE /api/groups/corp:staff", "").await.expect(204);
    node.as_root("POST /api/groups", group.to_string()).await.expect(201);
    assert_eq!(whoami(&token).await.expect(200).json()["scopes"], json!(["read"]));

    let second = provider.login(&node).await;
    node.call(&token, "DELETE /api/sign-in", "").await.expect(204);
    assert_eq!(whoami(&token).await.expect(401).kind(), "token-revoked");
    whoami(&second).await.expect(200);
    node.as_root("PATCH /api/users/corp:ann", r#"{"disabled":true}"#).await.expect(200);
    whoami(&second).await.expect(401);
    let refused = provider.exchange(&node, "right", true).await.expect(401);
    assert_eq!(refused.kind(), "identity-unmapped");
    node.stop().await;
}

#[tokio::test]
async fn a_login_is_within_token_max_ttl_and_works_on_a_node_that_refuses_writes() {
    let provider = Provider::start(&[], |_| None).await;
    let node = SecuredNode::with(|settings| {
        settings.oidc = vec![provider.public_client()];
        settings.token_max_ttl = kvs_config::Duration::hours(2);
    })
    .await;
    node.user("corp:ann", &["read"]).await;
    let expires = async || {
        let who = node.call(&provider.login(&node).await, "GET /api/whoami", "").await;
        who.expect(200).json()["expires"].as_u64().unwrap() - START
    };
    assert_eq!(expires().await, 2 * 3_600_000);
    node.as_root("POST /cluster/mode", r#"{"mode":"read_only"}"#).await.expect(200);
    assert_eq!(expires().await, 3_600_000);
    node.stop().await;
}
