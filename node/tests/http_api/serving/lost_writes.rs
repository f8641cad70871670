//! The checking clients of the other suites notice when a node loses a write that it has acknowledged.

use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use http::Method;
use kvs_api::http::{App, respond};
use kvs_client::Client;
use kvs_testing::sessions::{Report, Sessions, Workload};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::harness::TestNode;
use crate::wait::DEADLINE;

const WORKLOAD: Workload =
    Workload { prefix: "checked", pace: Duration::from_millis(1), writes_per_key: 1 };

/// Runs a client and two watchers against a node that stores the write of `lost` under another key.
async fn run(lost: &'static str, within: Duration) -> Report {
    let node = TestNode::start();
    node.until_ready().await;
    let app = App::new(node.running.node.clone());
    let routes = Router::new().fallback(move |mut request: Request| {
        if request.method() == Method::PUT && request.uri().path().ends_with(lost) {
            *request.uri_mut() = "/kv/elsewhere".parse().unwrap();
        }
        respond(app.clone(), request)
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = Client::new(&format!("http://{}", listener.local_addr().unwrap()), None).unwrap();
    let mut server = JoinSet::new();
    server.spawn(async { axum::serve(listener, routes).await });

    let mut sessions = Sessions::new(WORKLOAD);
    sessions.add_watcher(&client, Some(Duration::from_millis(20))).await.unwrap();
    sessions.add_client(client.clone(), "ann");
    sessions.wait_for_writes(10).await;
    sessions.add_watcher(&client, None).await.unwrap();
    sessions.wait_for_writes(sessions.written() + 10).await;
    sessions.finish(within).await
}

#[tokio::test]
async fn a_node_that_loses_nothing_passes() {
    let report = run("checked/nobody", DEADLINE).await;
    assert_eq!(report.check(), Ok(()));
    assert!(report.read >= 19 && report.events > report.written, "{report:?}");
    assert_eq!((report.failed, report.origins.len()), (0, 1));
}

#[tokio::test]
async fn the_client_and_the_watcher_report_a_lost_write() {
    let report = run("checked/ann/3", Duration::from_millis(500)).await;
    assert_eq!(report.outdated, ["checked/ann/3: None instead of 3"]);
    let missed = report.missed.iter().filter(|change| change.starts_with("checked/ann/3 "));
    assert_eq!(missed.count(), 1, "only the first watcher must get it: {report:?}");
    report.check().unwrap_err();
    Report { outdated: Vec::new(), ..report }.check().unwrap_err();
}
