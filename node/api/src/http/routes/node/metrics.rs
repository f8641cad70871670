//! `/metrics`, in the OpenMetrics text format. Labels never contain keys or values: they come from the route
//! table and other fixed sets.

mod cluster;
mod edges;
mod encoder;
mod problems;
mod requests;
mod scrape;

use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use kvs_runtime::database::ReadError;
use kvs_runtime::node::problems::Problems;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;

use self::problems::ProblemCounts;
use self::requests::RequestMetrics;
use self::scrape::Scrape;
use crate::http::handler::response::with_type;
use crate::http::openapi::describe::{Description, response_with, text};
use crate::http::{Call, HandlerResult, Problem, ROUTES, Route};
use crate::operations::Error;
use crate::operations::cluster::status_of;

/// After this time, the response has only the problems, which explain the delay. Prometheus waits for 10 seconds.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The media type of the OpenMetrics text format.
const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Counts requests by operation, without locks.
#[derive(Debug)]
pub struct Metrics {
    /// In the order of the route table.
    operations: Box<[RequestMetrics]>,
    /// Requests without a route.
    unrouted: RequestMetrics,
    /// Held while metrics are collected, so that a disk that hangs does not block another thread with each request.
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl Default for Metrics {
    fn default() -> Self {
        let operations = ROUTES.iter().map(|_route| RequestMetrics::default()).collect();
        Self { operations, unrouted: RequestMetrics::default(), turn: Arc::default() }
    }
}

impl Metrics {
    /// Counts a request.
    pub fn record(&self, route: Option<&'static Route>, status: StatusCode, took: Duration) {
        let at = route.and_then(|route| ROUTES.iter().position(|row| std::ptr::eq(row, route)));
        let operation = at.and_then(|at| self.operations.get(at)).unwrap_or(&self.unrouted);
        operation.record(status, took);
    }

    /// The operations that were called, by name.
    fn called(&self) -> impl Iterator<Item = (&'static str, &RequestMetrics)> {
        let routed = ROUTES.iter().map(|route| route.operation).zip(&self.operations);
        let all = routed.chain([("none", &self.unrouted)]);
        all.filter(|(_, operation)| operation.was_called())
    }
}

/// `GET /metrics`.
pub(crate) async fn serve(call: Call) -> HandlerResult {
    call.query.finish()?;
    let problems = call.node.problems().await;
    let all = tokio::time::timeout(TIMEOUT, write_all(call, problems.clone())).await;
    let text = all.unwrap_or_else(|_late| write([Box::new(ProblemCounts(problems))]))?;
    Ok(with_type(CONTENT_TYPE, text))
}

async fn write_all(call: Call, problems: Problems) -> Result<String, Problem> {
    let turn = call.shared.metrics.turn.clone().lock_owned().await;
    let database = call.database().clone();
    // A task of its own, which keeps the turn after its request has given up.
    let collecting = database.lifecycle().spawn(async move {
        let _turn = turn;
        let cluster = status_of(&call.node).await.ok();
        let edge = call.node.edge_status().await;
        let scrape = Scrape { node: call.context.node, shared: call.shared, cluster, edge };
        // On a blocking thread, since the store takes locks to compute its sizes.
        let writing = move || write([Box::new(ProblemCounts(problems)), Box::new(scrape)]);
        kvs_system::task::spawn_blocking(writing).await
    });
    collecting.await.flatten().map_err(ReadError::from)?
}

pub(crate) fn describe(operation: Description) -> Description {
    let metrics = "The metrics. They contain no keys or values.";
    operation
        .summary("Returns metrics in the OpenMetrics text format")
        .answers_with(200, response_with(metrics, &[(CONTENT_TYPE, text().into())]))
        .refuses(&[404])
}

fn write<const N: usize>(collectors: [Box<dyn Collector>; N]) -> Result<String, Problem> {
    let mut registry = Registry::with_prefix("kvs");
    for collector in collectors {
        registry.register_collector(collector);
    }
    let mut text = String::new();
    encode(&mut text, &registry).map_err(|error| Error::Internal(error.to_string()))?;
    Ok(text)
}
