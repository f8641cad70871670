//! `docs/reference/configuration.md`: its tables are generated from the settings.

use std::fmt::Write as _;

use crate::field::{self, Field};
use crate::reload::reloadable;
use crate::settings::{FIELDS, GROUPS};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/configuration.md");
/// The heading above the generated part.
const BEGIN: &str = "\n## Settings\n";
/// Headings, each with the setting that it stands above.
const TOPICS: [(&str, &str); 9] = [
    ("node_id", "Node"),
    ("durability", "Data"),
    ("digest_leaves", "Memory and disk"),
    ("drain_delay", "Connections"),
    ("auth_enabled", "Access"),
    ("tamper_logging_enabled", "Audit log"),
    ("rate_limiting_enabled", "Rate limits"),
    ("clustering_enabled", "Cluster"),
    ("backup_schedule", "Backups"),
];
const HEAD: &str = "\n| setting | default | allowed | |\n| --- | --- | --- | --- |\n";

fn tables() -> String {
    let mut text = "\nGenerated from the settings: `KVS_UPDATE=1 scripts/cargo test -p kvs-config generated`.\n".to_owned();
    for field in FIELDS.iter().filter(|field| field.parts().0.is_none()) {
        if let Some((_, topic)) = TOPICS.iter().find(|(first, _)| *first == field.path) {
            write!(text, "\n### {topic}\n{HEAD}").unwrap();
        }
        text += &row(field);
    }
    for group in GROUPS {
        write!(text, "\n### `{}`\n\n{}\n{HEAD}", group.name, joined(group.doc)).unwrap();
        text.extend(field::of_group(group.name).map(row));
    }
    text
}

fn row(field: &Field) -> String {
    let default = match field.default().to_yaml() {
        default if default.is_empty() => String::new(),
        default => format!("`{default}`"),
    };
    let allowed = (field.allowed)().unwrap_or_default();
    let live = if reloadable(field.path) { "*Live.* " } else { "" };
    let text = joined(field.doc).replace('|', "\\|");
    format!("| `{}` | {default} | {allowed} | {live}{text} |\n", field.path)
}

fn joined(doc: &[&str]) -> String {
    doc.iter().map(|line| line.trim()).collect::<Vec<_>>().join(" ")
}

#[test]
fn generated_tables_of_the_manual_are_committed() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let (introduction, committed) = page.split_once(BEGIN).unwrap();
    let current = tables();
    if std::env::var_os("KVS_UPDATE").is_some() {
        std::fs::write(PAGE, format!("{introduction}{BEGIN}{current}")).unwrap();
        return;
    }
    assert!(
        committed == current,
        "docs/reference/configuration.md does not have the settings as they are; run this test with KVS_UPDATE=1"
    );
}

#[test]
fn every_topic_begins_with_a_setting() {
    for (first, topic) in TOPICS {
        assert!(field::find(first).is_some(), "{topic}: {first}");
    }
}
