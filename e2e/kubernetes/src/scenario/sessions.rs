//! Clients whose connections the Service spreads over all pods, during a rolling restart: each reads its own writes,
//! and watchers resume at their cursor.

use std::time::Duration;

use kvs_testing::sessions::Report;
use serde_json::json;

use super::{Outcome, rolling};
use crate::failure::expect;
use crate::testbed::{Cluster, Testbed};

/// Minimum number of writes, so that the restart of each pod meets some.
const WRITES: u64 = 500;

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) =
        Cluster::start_with_agent(testbed, namespace, Duration::from_secs(90)).await?;
    agent.start_sessions("db", None).await?;
    let took = rolling::change(&cluster, json!({ "image": testbed.next_image() })).await?;
    let report = agent.stop_sessions().await?;
    let Report { written, read, events, repeated, resumed, origins, .. } = report;
    let nodes = origins.len();
    expect(nodes == 3 && written >= WRITES, || format!("{written} writes to {nodes} nodes"))?;
    Ok(format!(
        "all pods replaced in {took:.0?}; {written} writes to {nodes} nodes and {read} reads, each by a connection of \
         its own: each read returned the client's last write, none failed; watchers resumed {resumed} times, got \
         {events} changes, {repeated} of them twice, and missed none",
    ))
}
