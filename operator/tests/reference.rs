//! Generates `docs/reference/kubectl-kvs.md`, and the operator's part of `docs/reference/metrics.md`.

// The generators of the node's pages.
#[path = "../../crates/testing/src/manual.rs"]
pub mod manual;
#[path = "../../node/src/commands/tests/reference/markdown.rs"]
mod markdown;
#[path = "../../crates/testing/src/metrics.rs"]
pub mod metrics;

use clap::CommandFactory as _;
use kube::runtime::{reflector, watcher};
use kvs_operator::metrics::Metrics;
use kvs_operator::plugin;
use kvs_operator::settings::Settings;

use self::markdown::{Reference, options, rows, subcommands};

#[test]
fn generated_reference_of_the_commands_is_committed() {
    let page = "docs/reference/kubectl-kvs.md";
    let (mut plugin, mut operator) = (plugin::Command::command(), Settings::command());
    plugin.build();
    operator.build();
    let mut reference = Reference::of(&plugin);
    let sections = subcommands(&plugin).map(|command| reference.section(command, "###"));
    let sections = manual::blocks(sections);
    manual::check(page, "common options", &reference.common_options());
    manual::check(page, "commands", &sections);
    manual::check(page, "operator", &options(rows(&operator)));
}

#[test]
fn generated_reference_of_the_metrics_is_committed() {
    let operator = Metrics::default();
    operator.count_step("Rollout");
    operator.count_error("KvsCluster", "api");
    drop(operator.start_reconcile("KvsCluster"));
    let (clusters, mut writer) = reflector::store();
    let cluster = r#"{ "metadata": { "name": "db" }, "spec": { "storage": { "size": "1Gi" } } }"#;
    writer.apply_watcher_event(&watcher::Event::Apply(serde_json::from_str(cluster).unwrap()));
    operator.report_clusters(clusters);
    let found = metrics::parse(&operator.text());
    let registered = include_str!("../src/metrics.rs").matches("registry.register").count();
    assert_eq!(found.len(), registered, "give each metric a series above");
    manual::check("docs/reference/metrics.md", "operator", &metrics::table(found, &[]));
}
