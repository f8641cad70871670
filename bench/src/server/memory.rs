//! The memory that the settings of a node allow it.

use anyhow::{Context, Result};
use kvs_load::number::float;
use serde::Deserialize;
use serde_json::Value;

use super::Server;

/// The settings whose values are amounts of memory.
const SETTINGS: [&str; 3] = ["block_cache", "write_buffer", "queue_size"];

/// What `Settings::memory` of the node adds for the program, and for each leaf of the digest tree.
const PROGRAM_BYTES: u64 = 24 << 20;
const LEAF_BYTES: u64 = 22;

/// An entry in the output of `kvs config --json`.
#[derive(Deserialize)]
struct Setting {
    name: String,
    value: Value,
}

impl Server {
    /// The sum of the node's [`SETTINGS`] in bytes, as its own program reports them.
    pub async fn configured_memory(&self) -> Result<f64> {
        sum_of_settings(&self.settings().await?).map(float)
    }

    /// The same with the program and the digest tree, like `Settings::memory` of the node.
    pub async fn memory_when_full(&self) -> Result<f64> {
        let json = self.settings().await?;
        let settings: Vec<Setting> = serde_json::from_str(&json)?;
        let leaves = settings.iter().find(|setting| setting.name == "digest_leaves");
        let leaves = leaves.and_then(|setting| setting.value.as_u64());
        let leaves = leaves.context("the node reports no number for digest_leaves")?;
        Ok(float(sum_of_settings(&json)? + PROGRAM_BYTES + leaves * LEAF_BYTES))
    }

    async fn settings(&self) -> Result<String> {
        self.command(&["config", "--json", self.config_file()?]).await
    }
}

fn sum_of_settings(json: &str) -> Result<u64> {
    let settings: Vec<Setting> = serde_json::from_str(json)?;
    let size_of = |name| {
        let setting = settings.iter().find(|setting| setting.name == name);
        let size = setting.and_then(|setting| parse_size(setting.value.as_str()?));
        size.with_context(|| format!("the node reports no size for {name}"))
    };
    SETTINGS.into_iter().map(size_of).sum()
}

/// Parses a size such as `64MiB`.
fn parse_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let power = ["B", "KiB", "MiB", "GiB", "TiB"].iter().position(|known| *known == unit)?;
    number.parse::<u64>().ok()?.checked_mul(1 << (10 * power))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn sum_with_queue(queue_size: &str) -> Result<u64> {
        let settings = json!([
            {"name": "port", "value": 8080},
            {"name": "block_cache", "value": "1GiB"},
            {"name": "disk_reserve", "value": "256MiB"},
            {"name": "write_buffer", "value": "128MiB"},
            {"name": "queue_size", "value": queue_size},
        ]);
        sum_of_settings(&settings.to_string())
    }

    #[test]
    fn only_the_settings_for_memory_are_added() {
        assert_eq!(sum_with_queue("1048577B").ok(), Some((1_153 << 20) + 1));
    }

    #[test]
    fn a_setting_that_is_no_size_is_an_error() {
        for invalid in ["64", "64MB", "MiB"] {
            let error = sum_with_queue(invalid).expect_err("it is no size");
            assert_eq!(error.to_string(), "the node reports no size for queue_size");
        }
    }
}
