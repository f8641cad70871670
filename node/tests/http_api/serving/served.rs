//! A node in a temporary directory with an HTTP server on a free port.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use kvs_client::{Client, PutOptions, Value};
use kvs_config::Settings;
use kvs_core::Format;
use kvs_node::http::server::Server;
use kvs_node::node::Node;
use kvs_node::node::running::Running;
use kvs_system::time::ManualClock;
use reqwest::{Method, StatusCode};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::wait::{self, DEADLINE};

/// The start time of the clocks.
pub(crate) const NOW: u64 = 1_700_000_000_000;

/// A node with an HTTP server.
pub(crate) struct Served {
    pub(crate) node: Arc<Node>,
    pub(crate) client: Client,
    pub(crate) address: SocketAddr,
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) shutdown: CancellationToken,
    running: Running,
    serving: JoinHandle<()>,
    _dir: Option<tempfile::TempDir>,
}

/// A response with its body.
#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: StatusCode,
    pub(crate) content_type: String,
    pub(crate) text: String,
}

impl Response {
    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }

    /// Returns the last part of the problem type.
    pub(crate) fn problem(&self) -> String {
        assert_eq!(self.content_type, "application/problem+json", "{self:?}");
        let kind = self.json()["type"].as_str().unwrap_or_default().to_owned();
        kind.trim_start_matches("urn:kvs:problem:").to_owned()
    }
}

pub(crate) async fn serve() -> Served {
    serve_with(|_settings| {}).await
}

pub(crate) async fn serve_with(adjust: impl FnOnce(&mut Settings)) -> Served {
    let dir = tempfile::tempdir().unwrap();
    let mut settings = settings(dir.path());
    adjust(&mut settings);
    let server = Server::bind(&settings).unwrap();
    Served { _dir: Some(dir), ..serve_on(server, settings).await }
}

/// Starts a node with this server and these settings.
pub(crate) async fn serve_on(server: Server, settings: Settings) -> Served {
    let clock = Arc::new(ManualClock::at(NOW));
    let (scheme, address) = (server.scheme(), server.local_addr());
    let running = Running::start_at(settings, clock.clone(), address, Format::NEWEST).unwrap();
    let node = running.node.clone();
    let shutdown = CancellationToken::new();
    let serving = TaskTracker::new().spawn(server.serve(node.clone(), shutdown.clone()));
    let client = Client::new(&format!("{scheme}://{address}"), None).unwrap();
    Served { node, client, address, clock, shutdown, running, serving, _dir: None }
}

pub(crate) fn settings(dir: &Path) -> Settings {
    let data_dir = dir.to_owned();
    Settings {
        clustering_enabled: false,
        auth_enabled: false,
        data_dir,
        port: 0,
        digest_leaves: 65_536,
        ..Settings::default()
    }
}

impl Served {
    pub(crate) async fn put(&self, key: &str, json: &str) {
        let value: Box<serde_json::value::RawValue> = serde_json::from_str(json).unwrap();
        self.client.put(key, Value::Json(value)).await.unwrap();
    }

    pub(crate) async fn put_for(&self, key: &str, ttl: &str) {
        let options = PutOptions { ttl: Some(ttl.to_owned()), ..PutOptions::default() };
        self.client.put_with(key, Value::json(&1).unwrap(), &options).await.unwrap();
    }

    pub(crate) async fn get(&self, path: &str) -> Response {
        self.get_as(path, "application/json").await
    }

    pub(crate) async fn get_as(&self, path: &str, accept: &str) -> Response {
        let request = reqwest::Client::new().request(Method::GET, self.url(path));
        let response = request.header("accept", accept).send().await.unwrap();
        let content_type = response.headers().get("content-type");
        let content_type = content_type.map_or("", |kind| kind.to_str().unwrap()).to_owned();
        let status = response.status();
        Response { status, content_type, text: response.text().await.unwrap() }
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Asserts that a request is refused with this status, and returns the problem type.
    pub(crate) async fn refused(&self, path: &str, status: u16) -> String {
        let answered = self.get(path).await;
        assert_eq!(answered.status.as_u16(), status, "{path}: {answered:?}");
        answered.problem()
    }

    /// Waits until the metrics have this line.
    pub(crate) async fn wait_for_metric(&self, line: &str) {
        let has_line = async || self.get("/metrics").await.text.lines().any(|known| known == line);
        wait::until(line, has_line).await;
    }

    /// Drains the server and stops the node.
    pub(crate) async fn stop(self) {
        let Self { node, shutdown, running, serving, _dir, .. } = self;
        drop(node);
        shutdown.cancel();
        tokio::time::timeout(DEADLINE, serving).await.unwrap().unwrap();
        tokio::time::timeout(DEADLINE, running.stop()).await.unwrap().unwrap();
    }
}
