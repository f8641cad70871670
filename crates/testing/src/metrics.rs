//! Describes metrics for the manual, from responses of `/metrics`.

use std::collections::{BTreeMap, BTreeSet};

use crate::manual;

/// A metric with all its series.
#[derive(Debug, Default)]
pub struct Metric {
    pub help: String,
    kind: String,
    /// The values of each label.
    labels: BTreeMap<String, BTreeSet<String>>,
}

/// Parses one or more responses into metrics, by the names that queries use.
///
/// A metric without any series is omitted, since its labels are unknown.
pub fn parse(responses: &str) -> BTreeMap<String, Metric> {
    let mut metrics = BTreeMap::<String, Metric>::new();
    for family in responses.split("# HELP ").skip(1) {
        let mut lines = family.lines();
        let (name, help) = lines.next().unwrap().split_once(' ').unwrap();
        let (_, kind) = lines.next().unwrap().rsplit_once(' ').unwrap();
        let suffix = match kind {
            "counter" => "_total",
            "info" => "_info",
            _ => "",
        };
        for series in lines.filter(|line| line.starts_with(name)) {
            let metric = metrics.entry(format!("{name}{suffix}")).or_default();
            help.trim_end_matches('.').clone_into(&mut metric.help);
            kind.clone_into(&mut metric.kind);
            let pairs = series.split(['{', ',', '}']).filter_map(|pair| pair.split_once('='));
            for (label, value) in pairs.filter(|(label, _)| *label != "le") {
                let values = metric.labels.entry(label.to_owned()).or_default();
                values.insert(value.trim_matches('"').to_owned());
            }
        }
    }
    metrics
}

/// Formats a table of metrics. It lists the values of the labels in `fixed`, all of which the responses must have.
pub fn table(metrics: impl IntoIterator<Item = (String, Metric)>, fixed: &[&str]) -> String {
    let rows = metrics.into_iter().map(|(name, Metric { help, kind, labels })| {
        let labels = labels.iter().map(|(label, values)| {
            if fixed.contains(&label.as_str()) {
                format!("`{label}` ({})", manual::code(values))
            } else {
                format!("`{label}`")
            }
        });
        let labels = labels.collect::<Vec<_>>().join(", ");
        [format!("`{name}`"), kind, labels, manual::prose(&help)]
    });
    manual::table(["Metric", "Type", "Labels", "Description"], rows)
}
