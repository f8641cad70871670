//! Generates the alerts of `docs/reference/metrics.md`.

use kvs_testing::manual::{self, blocks, prose};
use serde_json::Value;

use super::alerts;

#[test]
fn generated_reference_of_the_alerts_is_committed() {
    manual::check("docs/reference/metrics.md", "alerts", &blocks(alerts().iter().map(section)));
}

fn section(rule: &Value) -> String {
    let text = |field: &Value| prose(&with_placeholders(field.as_str().unwrap()));
    let annotations = &rule["annotations"];
    let fires = match rule["for"].as_str() {
        Some(duration) => format!("once this expression has matched for {duration}"),
        None => "as soon as this expression matches".to_owned(),
    };
    blocks([
        format!("### {}", text(&rule["alert"])),
        format!("{}\n{}", text(&annotations["summary"]), text(&annotations["description"])),
        format!("Fires with the severity {} {fires}:", text(&rule["labels"]["severity"])),
        format!("```promql\n{}\n```", rule["expr"].as_str().unwrap()),
    ])
}

/// Replaces each template by the name of its first variable: `{{ $labels.pod }}` becomes `POD`.
fn with_placeholders(text: &str) -> String {
    let Some((before, rest)) = text.split_once("{{") else { return text.to_owned() };
    let (template, after) = rest.split_once("}}").unwrap();
    let variable = template.split(' ').find_map(|word| word.strip_prefix('$')).unwrap();
    let name = variable.trim_start_matches("labels.").to_uppercase();
    format!("{before}`{name}`{}", with_placeholders(after))
}
