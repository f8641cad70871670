//! A mock HTTP server for identity providers, and keys that sign tokens.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair as _, RSA_PKCS1_SHA256,
    RsaKeyPair,
};
use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use http_body_util::BodyExt as _;
use kvs_config::OidcIssuer;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

/// The path of the discovery document.
pub(crate) const DESCRIPTION: &str = "/.well-known/openid-configuration";
/// The path of the keys.
pub(crate) const KEYS: &str = "/keys";

/// A received request.
#[derive(Clone, Debug)]
pub(crate) struct ReceivedRequest {
    /// With its query.
    pub(crate) path: String,
    pub(crate) authorization: String,
    pub(crate) origin: String,
    pub(crate) body: String,
}

/// Computes the status and body of a response.
type Handler = Box<dyn Fn(&ReceivedRequest) -> (u16, Value) + Send>;

/// The response for a path.
#[derive(Clone)]
struct MockResponse {
    status: u16,
    location: Option<String>,
    body: String,
}

/// A server on localhost with a response for each path.
pub(crate) struct MockServer {
    pub(crate) url: String,
    shared: Arc<Shared>,
    _end: DropGuard,
}

#[derive(Default)]
struct Shared {
    responses: Mutex<HashMap<String, MockResponse>>,
    handlers: Mutex<HashMap<String, Handler>>,
    requests: Mutex<Vec<ReceivedRequest>>,
    /// Locked while responses are paused.
    paused: tokio::sync::Mutex<()>,
}

impl MockServer {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let shared = Arc::new(Shared::default());
        let end = CancellationToken::new();
        let router = Router::new().fallback(answer).with_state(shared.clone());
        let ended = end.clone().cancelled_owned();
        let serving = axum::serve(listener, router).with_graceful_shutdown(ended);
        TaskTracker::new().spawn(serving.into_future());
        Self { url, shared, _end: end.drop_guard() }
    }

    /// Sets the body for a path.
    pub(crate) fn respond_with(&self, path: &str, body: &impl ToString) {
        self.put(path, MockResponse { status: 200, location: None, body: body.to_string() });
    }

    /// Answers the requests for a path with a function.
    pub(crate) fn handle(
        &self,
        path: &str,
        handler: impl Fn(&ReceivedRequest) -> (u16, Value) + Send + 'static,
    ) {
        self.shared.handlers.lock().unwrap().insert(path.to_owned(), Box::new(handler));
    }

    pub(crate) fn fails(&self, path: &str, status: u16) {
        self.put(path, MockResponse { status, location: None, body: String::new() });
    }

    pub(crate) fn redirects(&self, path: &str, to: &str) {
        let location = Some(to.to_owned());
        self.put(path, MockResponse { status: 307, location, body: String::new() });
    }

    fn put(&self, path: &str, response: MockResponse) {
        self.shared.responses.lock().unwrap().insert(path.to_owned(), response);
    }

    /// Returns all received requests.
    pub(crate) fn requests(&self) -> Vec<ReceivedRequest> {
        self.shared.requests.lock().unwrap().clone()
    }

    pub(crate) fn request_count(&self, path: &str) -> usize {
        self.requests().iter().filter(|request| request.path == path).count()
    }

    /// Pauses responses until the guard is dropped.
    pub(crate) async fn pause(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.shared.paused.lock().await
    }

    /// Sets the discovery document and the keys.
    pub(crate) fn publish_keys(&self, keys: &[&Signer]) {
        let keys: Vec<Value> = keys.iter().map(|key| key.jwk()).collect();
        self.respond_with(KEYS, &json!({ "keys": keys }));
        let jwks_uri = format!("{}{KEYS}", self.url);
        self.respond_with(DESCRIPTION, &json!({ "issuer": self.url, "jwks_uri": jwks_uri }));
    }

    /// Returns settings for this issuer.
    pub(crate) fn settings(&self) -> OidcIssuer {
        OidcIssuer {
            issuer: self.url.clone(),
            audience: "kvs".to_owned(),
            prefix: "corp:".to_owned(),
            user_claim: None,
            groups_claim: Some("groups".to_owned()),
            jwks_uri: None,
            ca_file: None,
            client_id: None,
            client_secret_file: None,
            client_secret_env: None,
            scopes: None,
        }
    }
}

async fn answer(State(shared): State<Arc<Shared>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let header = |name| parts.headers.get(name).map_or("", |value| value.to_str().unwrap());
    let request = ReceivedRequest {
        path: parts.uri.path_and_query().unwrap().to_string(),
        authorization: header("authorization").to_owned(),
        origin: header("origin").to_owned(),
        body: String::from_utf8_lossy(&body).into_owned(),
    };
    shared.requests.lock().unwrap().push(request.clone());
    drop(shared.paused.lock().await);
    let handled = shared.handlers.lock().unwrap().get(&request.path).map(|handler| {
        let (status, body) = handler(&request);
        MockResponse { status, location: None, body: body.to_string() }
    });
    let response = handled.or_else(|| shared.responses.lock().unwrap().get(&request.path).cloned());
    let nothing = |status| MockResponse { status, location: None, body: String::new() };
    // The status that API servers of Kubernetes return for a review.
    let accepted = parts.headers.get("accept").map_or("*/*", |value| value.to_str().unwrap());
    let keys = ["application/jwk-set+json", "*/*"].iter().any(|kind| accepted.contains(kind));
    let response =
        if parts.uri.path().ends_with("/jwks") && !keys { Some(nothing(406)) } else { response };
    let MockResponse { status, location, body } = response.unwrap_or_else(|| nothing(404));
    let response = Response::builder().status(status);
    let response = location.iter().fold(response, |response, to| response.header("location", to));
    response.body(Body::from(body)).unwrap()
}

/// A key that signs tokens.
pub(crate) struct Signer {
    kid: String,
    key: Key,
}

enum Key {
    Rsa(RsaKeyPair),
    Ec(EcdsaKeyPair),
    Ed(Ed25519KeyPair),
}

impl Signer {
    pub(crate) fn rsa(kid: &str) -> Self {
        Self { kid: kid.to_owned(), key: Key::Rsa(RsaKeyPair::generate(KeySize::Rsa2048).unwrap()) }
    }

    pub(crate) fn ec(kid: &str) -> Self {
        let pair = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        Self { kid: kid.to_owned(), key: Key::Ec(pair) }
    }

    pub(crate) fn ed(kid: &str) -> Self {
        Self { kid: kid.to_owned(), key: Key::Ed(Ed25519KeyPair::generate().unwrap()) }
    }

    /// Returns the public key as a JWK.
    pub(crate) fn jwk(&self) -> Value {
        match &self.key {
            Key::Rsa(_) => {
                json!({ "kty": "RSA", "use": "sig", "kid": self.kid, "n": BASE64.encode(self.public()), "e": "AQAB" })
            }
            Key::Ec(pair) => {
                let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
                let (x, y) = (BASE64.encode(x), BASE64.encode(y));
                json!({ "kty": "EC", "crv": "P-256", "kid": self.kid, "alg": "ES256", "x": x, "y": y })
            }
            Key::Ed(_) => {
                json!({ "kty": "OKP", "crv": "Ed25519", "kid": self.kid, "x": BASE64.encode(self.public()) })
            }
        }
    }

    /// Returns the bytes of the public key; for RSA, the modulus from its DER.
    pub(crate) fn public(&self) -> Vec<u8> {
        match &self.key {
            Key::Rsa(pair) => pair.public_key().as_ref()[9..9 + 256].to_vec(),
            Key::Ec(pair) => pair.public_key().as_ref().to_vec(),
            Key::Ed(pair) => pair.public_key().as_ref().to_vec(),
        }
    }

    fn algorithm(&self) -> &'static str {
        match self.key {
            Key::Rsa(_) => "RS256",
            Key::Ec(_) => "ES256",
            Key::Ed(_) => "EdDSA",
        }
    }

    /// Signs a token with these claims.
    pub(crate) fn token(&self, claims: &Value) -> String {
        self.token_with(&json!({ "alg": self.algorithm(), "kid": self.kid }), claims)
    }

    /// Signs a token with another header.
    pub(crate) fn token_with(&self, header: &Value, claims: &Value) -> String {
        let signed =
            format!("{}.{}", BASE64.encode(header.to_string()), BASE64.encode(claims.to_string()));
        format!("{signed}.{}", BASE64.encode(self.sign(signed.as_bytes())))
    }

    fn sign(&self, message: &[u8]) -> Vec<u8> {
        let random = SystemRandom::new();
        match &self.key {
            Key::Rsa(pair) => {
                let mut signature = vec![0; 256];
                pair.sign(&RSA_PKCS1_SHA256, &random, message, &mut signature).unwrap();
                signature
            }
            Key::Ec(pair) => pair.sign(&random, message).unwrap().as_ref().to_vec(),
            Key::Ed(pair) => pair.sign(message).as_ref().to_vec(),
        }
    }
}
