//! Generates the nodes' part of `docs/reference/metrics.md`, from nodes that together have every metric.

use std::collections::BTreeMap;
use std::fs;

use kvs_testing::manual;
use kvs_testing::metrics::{self, Metric};

use super::edges::Hub;
use crate::support::{TwoSites, wait};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/api/src/http/routes/node/metrics");
/// The parts of the page, with the prefixes of their metrics after `kvs_`. The first match counts.
const PARTS: [(&str, &str); 8] = [
    ("requests", "request denials plain_http rate_limit response streams blocking"),
    ("storage", "commit collected write digest store quota disk"),
    ("replication", "held horizon superseded conflicts comparison repaired bootstrap"),
    ("cluster", "peer gossip life members clock kept twin"),
    ("sites", "site link"),
    ("edges", "edge"),
    ("backups", "backup"),
    ("audit", "audit"),
];
/// Labels for which a node always reports all values.
const FIXED: [&str; 8] = ["direction", "life", "mode", "of", "part", "reason", "result", "state"];

#[tokio::test(flavor = "multi_thread")]
async fn generated_reference_of_the_metrics_is_committed() {
    let mut parts = BTreeMap::<_, Vec<_>>::new();
    for (name, metric) in all_metrics().await {
        let matches = |prefix: &str| name.starts_with(&format!("kvs_{prefix}"));
        let part = PARTS.iter().find(|(_, prefixes)| prefixes.split(' ').any(matches));
        parts.entry(part.map_or("node", |(part, _)| *part)).or_default().push((name, metric));
    }
    for (part, of_part) in parts {
        manual::check("docs/reference/metrics.md", part, &metrics::table(of_part, &FIXED));
    }
}

/// Scrapes two sites and an edge, until each help text in the sources has appeared.
async fn all_metrics() -> BTreeMap<String, Metric> {
    let hub = Hub::start("").await;
    // A store has no purge horizon until it has run for this long.
    let (_home, edge) = hub.shop("tombstone_retention: 1s\n").await;
    let sites = TwoSites::<3, 1>::new("");
    let ([first, second, third], [remote]) = sites.start().await;
    first.client().create_backup().await.unwrap();
    // Without a problem, `kvs_problems` has no series.
    third.stop().await;
    first.wait_for_problem("peer-unreachable").await;

    let (expected, mut responses) = (help_texts(), String::new());
    assert!(expected.len() > 70, "{SOURCES} has only {expected:?}");
    wait::until("every metric has a series", async || {
        for node in [&first, &second, &remote, &edge] {
            responses += &node.metrics().await;
        }
        let found = metrics::parse(&responses);
        let is_missing = |help: &&String| !found.values().any(|metric| metric.help == **help);
        let missing: Vec<_> = expected.iter().filter(is_missing).collect();
        if missing.is_empty() { Ok(found) } else { Err(format!("{missing:?}")) }
    })
    .await
}

/// The string literals that have several words and do not begin in lower case.
fn help_texts() -> Vec<String> {
    let is_help = |text: &&str| text.contains(' ') && !text.starts_with(char::is_lowercase);
    let mut texts = Vec::new();
    for file in fs::read_dir(SOURCES).unwrap() {
        let source = fs::read_to_string(file.unwrap().path()).unwrap();
        texts.extend(source.split('"').skip(1).step_by(2).filter(is_help).map(str::to_owned));
    }
    texts
}
