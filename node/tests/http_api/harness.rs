//! The node of a test, and requests that go directly to its router.
//!
//! [`Builder`] starts every node. `access::harness` adds accounts and credentials to it, and `serving::served` a server.

mod builder;
mod response;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::FutureExt as _;
use http::Request;
use http_body_util::BodyExt as _;
use kvs_api::http::{App, router};
use kvs_config::Settings;
use kvs_runtime::{cluster::replication::EngineHandle, node::running::Running};
use kvs_system::time::ManualClock;
use tempfile::TempDir;
use tokio::sync::OnceCell;
use tokio::task::unconstrained;
use tokio::time::timeout;
use tower::ServiceExt as _;

pub(crate) use self::builder::Builder;
pub(crate) use self::response::Response;
use crate::wait::DEADLINE;

/// The start time of the tests, 2023-11-14T22:13:20Z in Unix milliseconds.
pub(crate) const START: u64 = 1_700_000_000_000;

/// A running node. Its first request waits until it is ready.
pub(crate) struct TestNode {
    engine: EngineGuard,
    app: App,
    ready: OnceCell<()>,
    pub(crate) running: Running,
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) dir: TempDir,
}

/// Ends the thread of replication when a test drops its node. That thread would keep the store open.
struct EngineGuard(Option<EngineHandle>);

impl Drop for EngineGuard {
    fn drop(&mut self) {
        if let Some(engine) = &self.0 {
            unconstrained(engine.stop()).now_or_never();
        }
    }
}

impl TestNode {
    /// Starts a node without authentication.
    pub(crate) fn start() -> Self {
        Self::with(|_settings| {})
    }

    /// Does the same with changed settings.
    pub(crate) fn with(change: impl FnOnce(&mut Settings)) -> Self {
        Builder::new().without_authentication().with(change).start()
    }

    /// Waits until the node has founded or joined its cluster, and has its first accounts.
    pub(crate) async fn until_ready(&self) {
        let node = &self.running.node;
        let starting = async {
            node.wait_until_synced().await;
            if node.database().settings().auth_enabled {
                node.database().authenticator().ready().await;
            }
        };
        let wait = async || timeout(DEADLINE, starting).await.expect("the node is not ready");
        self.ready.get_or_init(wait).await;
    }

    /// Returns the first token of root; empty if the node has no file with it.
    pub(crate) fn root_token(&self) -> String {
        let file = self.dir.path().join("root-token");
        std::fs::read_to_string(file).unwrap_or_default().trim().to_owned()
    }

    pub(crate) fn advance(&self, by: Duration) {
        self.clock.advance(by);
    }

    /// Returns a client with this IP address.
    pub(crate) fn client_at(&self, address: &str) -> Connection<'_> {
        Connection { node: self, app: self.app.clone().for_connection(address.parse().unwrap()) }
    }

    pub(crate) fn admin_socket(&self) -> Connection<'_> {
        Connection { node: self, app: self.app.clone().for_admin_socket() }
    }

    /// Sends `"METHOD /path"` with these headers and this body.
    pub(crate) async fn call(
        &self,
        line: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Response {
        Connection { node: self, app: self.app.clone() }.call(line, headers, body).await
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

    /// Stops the node. The result starts it again, with its data, settings and clock.
    pub(crate) async fn stop(self) -> Builder {
        let Self { mut engine, app, running, clock, dir, .. } = self;
        let settings = app.settings().clone();
        drop((engine.0.take(), app));
        timeout(DEADLINE, running.stop()).await.unwrap().unwrap();
        Builder { settings, dir, clock }
    }
}

/// One way to reach a node: from an IP address, or through the admin socket.
pub(crate) struct Connection<'a> {
    node: &'a TestNode,
    app: App,
}

impl Connection<'_> {
    /// Sends `"METHOD /path"` with these headers and this body.
    pub(crate) async fn call(
        &self,
        line: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Response {
        let (parts, body) = self.open(line, headers, body).await.into_parts();
        let is_stream =
            parts.headers.get("content-type").is_some_and(|kind| kind == "text/event-stream");
        // The body of a stream does not end.
        let body = if is_stream { Bytes::new() } else { body.collect().await.unwrap().to_bytes() };
        Response { status: parts.status, headers: parts.headers, body }
    }

    /// As [`Self::call`], for a client that has yet to read the body.
    pub(crate) async fn open(
        &self,
        line: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> http::Response<Body> {
        self.node.until_ready().await;
        router(self.app.clone()).oneshot(request(line, headers, body)).await.unwrap()
    }

    pub(crate) async fn get(&self, path: &str) -> Response {
        self.call(&format!("GET {path}"), &[], "").await
    }
}

fn request(line: &str, headers: &[(&str, &str)], body: impl Into<Body>) -> Request<Body> {
    let (method, path) = line.split_once(' ').unwrap();
    let request = Request::builder().method(method).uri(path);
    let request =
        headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    request.body(body.into()).unwrap()
}
