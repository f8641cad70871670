//! Accounts on the node of a test, and requests to it with several kinds of credentials.

use std::ops::Deref;

use aws_lc_rs::signature::Ed25519KeyPair;
use axum::body::Body;
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use kvs_client::ClusterFile;
use kvs_config::Settings;
use kvs_core::audit::{Entry, Event};
use kvs_core::token::Claims;
use kvs_runtime::cluster::own_file_path;
use kvs_storage::{audit_log::LogReader, store::Flush};
use serde_json::{Value, json};

use crate::harness::{Builder, Response, TestNode};

/// A node with authentication. Requests come from another machine.
pub(crate) struct SecuredNode {
    node: TestNode,
    pub(crate) root: String,
}

impl Deref for SecuredNode {
    type Target = TestNode;

    fn deref(&self) -> &TestNode {
        &self.node
    }
}

impl SecuredNode {
    pub(crate) async fn start() -> Self {
        Self::with(|_settings| {}).await
    }

    pub(crate) async fn with(change: impl FnOnce(&mut Settings)) -> Self {
        Self::of(Builder::new().with(change)).await
    }

    async fn of(builder: Builder) -> Self {
        let node = builder.start();
        node.until_ready().await;
        Self { root: node.root_token(), node }
    }

    /// Sends `"METHOD /path"` with these headers and this body.
    pub(crate) async fn send(
        &self,
        line: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Response {
        self.client_at("10.0.0.7").call(line, headers, body).await
    }

    /// Sends a request to the admin socket.
    pub(crate) async fn by_socket(&self, line: &str, body: impl Into<Body>) -> Response {
        self.admin_socket().call(line, &[], body).await
    }

    /// Sends a request with a token, or without credentials if it is empty.
    pub(crate) async fn call(&self, token: &str, line: &str, body: impl Into<Body>) -> Response {
        let header = format!("Bearer {token}");
        let headers = [("authorization", header.as_str())];
        self.send(line, if token.is_empty() { &[] } else { &headers }, body).await
    }

    /// Sends a request from another address, with a token and `X-Forwarded-For` unless they are empty.
    pub(crate) async fn call_from(
        &self,
        address: &str,
        forwarded: &str,
        token: &str,
        line: &str,
    ) -> Response {
        let bearer = format!("Bearer {token}");
        let headers = [("authorization", bearer.as_str()), ("x-forwarded-for", forwarded)];
        let wanted = |header: &&(&str, &str)| !matches!(header.1, "" | "Bearer ");
        let headers: Vec<_> = headers.iter().filter(wanted).copied().collect();
        self.client_at(address).call(line, &headers, "").await
    }

    pub(crate) async fn as_root(&self, line: &str, body: impl Into<Body>) -> Response {
        self.call(&self.root, line, body).await
    }

    /// Creates a user with these scopes, and returns a token with all of them.
    pub(crate) async fn user(&self, name: &str, scopes: &[&str]) -> String {
        let body = json!({ "name": name, "scopes": scopes }).to_string();
        self.as_root("POST /api/users", body).await.expect(201);
        self.token(name, None).await
    }

    /// Creates a token for a user.
    pub(crate) async fn token(&self, user: &str, scopes: Option<&[&str]>) -> String {
        let body = json!({ "user": user, "scopes": scopes });
        let made = self.as_root("POST /api/tokens", body.to_string()).await.expect(201);
        made.json()["token"].as_str().unwrap().to_owned()
    }

    /// Returns all entries of the audit log.
    pub(crate) async fn entries(&self) -> Vec<Entry> {
        let node = self.running.node.clone();
        let read = move || {
            // Writes the counted login failures.
            node.database().audit().maintain().unwrap();
            // Waits until the writer has processed its queue.
            node.database().writer().merge_blocking(Vec::new(), Vec::new(), Flush::Later).unwrap();
            let snapshot = node.database().store().snapshot();
            let log = LogReader::open(&*snapshot, &node.database().settings().data_dir).unwrap();
            (0..log.sizes().size).map(|at| log.entry(at).unwrap().unwrap()).collect()
        };
        kvs_system::task::spawn_blocking(read).await.unwrap()
    }

    /// Returns the number of login failures in the audit log.
    pub(crate) async fn login_failures(&self) -> u32 {
        let count = |entry: &Entry| match entry.event {
            Event::LoginFailures(count) => count,
            _ => 0,
        };
        self.entries().await.iter().map(count).sum()
    }

    /// Waits until a request of a Consul client is held.
    pub(crate) async fn until_held(&self) {
        let line = "kvs_blocking_queries 1";
        let has_line = async || self.as_root("GET /metrics", "").await.text().contains(line);
        crate::wait::until(line, has_line).await;
    }

    /// The cause of the node's problem with this code.
    pub(crate) async fn problem(&self, code: &str) -> Option<String> {
        let problems = self.running.node.problems().await.to_api();
        problems.into_iter().find(|problem| problem.code == code).map(|problem| problem.cause)
    }

    /// Returns the ID of a token.
    pub(crate) async fn id_of(&self, token: &str) -> String {
        let whoami = self.call(token, "GET /api/whoami", "").await.expect(200);
        whoami.json()["token"].as_str().unwrap().to_owned()
    }

    pub(crate) async fn user_id(&self, name: &str) -> String {
        let user = self.as_root(&format!("GET /api/users/{name}"), "").await.expect(200);
        user.json()["id"].as_str().unwrap().to_owned()
    }

    /// Sets a mode, an owner or a group as root.
    pub(crate) async fn set(&self, key: &str, metadata: Value) {
        let line = format!("PATCH /kv/{key}/_metadata");
        self.as_root(&line, metadata.to_string()).await.expect(200);
    }

    /// Returns the cluster file with the first signing key.
    pub(crate) fn secrets(&self) -> ClusterFile {
        let settings = self.running.node.database().settings();
        ClusterFile::load(&own_file_path(settings, settings.clustering_enabled)).unwrap()
    }

    /// Returns the claims of a token.
    pub(crate) fn claims(token: &str) -> Claims {
        use base64::Engine as _;
        let payload = token.split('.').nth(1).unwrap();
        let json = base64::engine::general_purpose::URL_SAFE_NO_PAD.decode(payload).unwrap();
        serde_json::from_slice(&json).unwrap()
    }

    /// Signs a token with the key of this node.
    pub(crate) fn sign(&self, claims: &Claims) -> String {
        let secrets = self.secrets();
        let key = secrets.signing_key();
        sign_with(key.seed(), key.id(), claims)
    }

    pub(crate) async fn restarted(self) -> Self {
        Self::of(self.node.stop().await).await
    }

    pub(crate) async fn stop(self) {
        self.node.stop().await;
    }
}

/// Signs a token with another key.
pub(crate) fn sign_with(seed: &[u8; 32], kid: &str, claims: &Claims) -> String {
    let pair = Ed25519KeyPair::from_seed_unchecked(seed).unwrap();
    let key = EncodingKey::from_ed_der(pair.to_pkcs8v1().unwrap().as_ref());
    let header = Header { kid: Some(kid.to_owned()), ..Header::new(Algorithm::EdDSA) };
    encode(&header, claims, &key).unwrap()
}
