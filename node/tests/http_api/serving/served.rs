//! A server on a free port for the node of a test, and requests through it.

use std::net::SocketAddr;
use std::sync::Arc;

use kvs_api::http::server::{Server, Tls};
use kvs_client::{Client, PutOptions, Value};
use kvs_config::Settings;
use kvs_runtime::node::Node;
use kvs_system::time::ManualClock;
use kvs_testing::loopback;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(crate) use crate::harness::START as NOW;
use crate::harness::{Builder, Response, TestNode};
use crate::wait::{self, DEADLINE};

/// A node with an HTTP server.
pub(crate) struct Served {
    pub(crate) node: Arc<Node>,
    pub(crate) client: Client,
    pub(crate) address: SocketAddr,
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) tls: Tls,
    pub(crate) shutdown: CancellationToken,
    serving: JoinHandle<()>,
    started: TestNode,
}

/// Starts a node without authentication.
pub(crate) async fn serve() -> Served {
    serve_with(|_settings| {}).await
}

/// Does the same with changed settings. Waits until the node is ready, unless that depends on seeds.
pub(crate) async fn serve_with(change: impl FnOnce(&mut Settings)) -> Served {
    let builder = Builder::new().without_authentication().with(|settings| settings.port = 0);
    let builder = builder.with(change);
    let tls = Tls::load(&builder.settings.tls).unwrap();
    let server = Server::bind(&builder.settings).unwrap().with_tls(tls.clone());
    let address = server.local_addr();
    let scheme = if builder.settings.tls.cert_file.is_some() { "https" } else { "http" };
    let started = builder.start_at(address);
    let (node, clock) = (started.running.node.clone(), started.clock.clone());
    let shutdown = CancellationToken::new();
    let serving = TaskTracker::new().spawn(server.serve(node.clone(), shutdown.clone()));
    if node.database().settings().seed_nodes.is_empty() {
        started.until_ready().await;
    }
    let client = Client::new(&format!("{scheme}://{address}"), None).unwrap();
    Served { node, client, address, clock, tls, shutdown, serving, started }
}

/// Gives a node ports that no other test gets, for a test that still uses them after the node has closed them.
pub(crate) fn use_own_address(settings: &mut Settings) {
    let address = loopback::address();
    (settings.bind_address, settings.port) = (address.ip(), address.port());
    settings.peer_port = None;
}

impl Served {
    pub(crate) fn root_token(&self) -> String {
        self.started.root_token()
    }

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
        let request = reqwest::Client::new().get(self.url(path));
        let response = request.header("accept", accept).send().await.unwrap();
        let (status, headers) = (response.status(), response.headers().clone());
        Response { status, headers, body: response.bytes().await.unwrap() }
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
        let has_line =
            async || self.get("/metrics").await.text().lines().any(|known| known == line);
        wait::until(line, has_line).await;
    }

    /// Drains the server and stops the node.
    pub(crate) async fn stop(self) {
        let Self { node, shutdown, serving, started, .. } = self;
        drop(node);
        shutdown.cancel();
        tokio::time::timeout(DEADLINE, serving).await.unwrap().unwrap();
        started.stop().await;
    }
}
