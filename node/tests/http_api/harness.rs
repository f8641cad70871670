//! A node in a temporary directory, and requests to it.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::BodyExt as _;
use kvs_config::Settings;
use kvs_node::http::{App, router};
use kvs_node::node::running::Running;
use kvs_system::time::ManualClock;
use serde_json::Value;
use tempfile::TempDir;
use tower::ServiceExt as _;

/// The start time of the tests, 2023-11-14T22:13:20Z in Unix milliseconds.
pub(crate) const START: u64 = 1_700_000_000_000;

/// A node with a manual clock, without authentication and clustering.
pub(crate) struct TestNode {
    router: Router,
    clock: Arc<ManualClock>,
    running: Running,
    _dir: TempDir,
}

/// A response with its body.
#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl TestNode {
    pub(crate) fn start() -> Self {
        Self::with(|_settings| {})
    }

    /// Starts a node with changed settings.
    pub(crate) fn with(change: impl FnOnce(&mut Settings)) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = dir.path().to_owned();
        let mut settings = Settings {
            data_dir,
            digest_leaves: 65_536,
            clustering_enabled: false,
            auth_enabled: false,
            tamper_logging_enabled: false,
            ..Settings::default()
        };
        change(&mut settings);
        let clock = Arc::new(ManualClock::at(START));
        let running = Running::start(settings, clock.clone()).unwrap();
        let router = router(App::new(running.node.clone()));
        Self { router, clock, running, _dir: dir }
    }

    pub(crate) fn advance(&self, by: Duration) {
        self.clock.advance(by);
    }

    /// Returns a client with this IP address.
    pub(crate) fn client_at(&self, address: &str) -> RemoteClient {
        let app = App::new(self.running.node.clone()).for_connection(address.parse().unwrap());
        RemoteClient { router: router(app) }
    }

    pub(crate) async fn send(&self, request: Request<Body>) -> Response {
        send(&self.router, request).await
    }

    /// Sends `"METHOD /path"` with these headers and this body.
    pub(crate) async fn call(
        &self,
        line: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Response {
        self.send(request(line, headers, body)).await
    }

    pub(crate) async fn get(&self, path: &str) -> Response {
        self.call(&format!("GET {path}"), &[], "").await
    }

    pub(crate) async fn put(&self, path: &str, body: impl Into<Body>) -> Response {
        self.call(&format!("PUT {path}"), &[], body).await
    }

    pub(crate) async fn delete(&self, path: &str) -> Response {
        self.call(&format!("DELETE {path}"), &[], "").await
    }
}

/// A client with an IP address of its own.
pub(crate) struct RemoteClient {
    router: Router,
}

impl RemoteClient {
    pub(crate) async fn call(
        &self,
        line: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Response {
        send(&self.router, request(line, headers, body)).await
    }

    pub(crate) async fn get(&self, path: &str) -> Response {
        self.call(&format!("GET {path}"), &[], "").await
    }
}

pub(crate) fn request(
    line: &str,
    headers: &[(&str, &str)],
    body: impl Into<Body>,
) -> Request<Body> {
    let (method, path) = line.split_once(' ').unwrap();
    let request = Request::builder().method(method).uri(path);
    let request =
        headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    request.body(body.into()).unwrap()
}

pub(crate) async fn send(router: &Router, request: Request<Body>) -> Response {
    let response = router.clone().oneshot(request).await.unwrap();
    let (parts, body) = response.into_parts();
    let is_stream =
        parts.headers.get("content-type").is_some_and(|kind| kind == "text/event-stream");
    // The body of a stream does not end.
    let body = if is_stream { Bytes::new() } else { body.collect().await.unwrap().to_bytes() };
    Response { status: parts.status, headers: parts.headers, body }
}

impl Response {
    /// Asserts the status.
    #[track_caller]
    pub(crate) fn expect(self, status: u16) -> Self {
        assert_eq!(self.status.as_u16(), status, "{}", self.text());
        self
    }

    /// Asserts that it is a problem with this status, type and detail.
    #[track_caller]
    pub(crate) fn assert_problem(&self, status: u16, kind: &str, detail: &str) {
        assert_eq!(self.status.as_u16(), status, "{}", self.text());
        assert_eq!(self.header("content-type"), "application/problem+json");
        let problem = self.json();
        assert_eq!(problem["type"], format!("urn:kvs:problem:{kind}"), "{problem}");
        assert_eq!(problem["status"], status);
        let found = problem["detail"].as_str().unwrap();
        assert!(found.contains(detail), "{found:?} lacks {detail:?}");
    }

    /// Asserts that it is a problem with this status and type.
    #[track_caller]
    pub(crate) fn assert_kind(&self, status: u16, kind: &str) {
        assert_eq!((self.status.as_u16(), self.kind().as_str()), (status, kind), "{}", self.text());
    }

    /// Returns the last part of the problem type; empty if it is not a problem.
    pub(crate) fn kind(&self) -> String {
        let json: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let kind = json["type"].as_str().unwrap_or_default();
        kind.trim_start_matches("urn:kvs:problem:").to_owned()
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }

    /// Returns a header; empty if it is absent.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    /// Returns the version in the body.
    #[track_caller]
    pub(crate) fn uuid(&self) -> String {
        self.json()["uuid"].as_str().unwrap().to_owned()
    }
}
