//! What a JSON Schema costs.

use std::fs;

use anyhow::Result;

use super::{
    CONNECTIONS, FEW_KEYS,
    rounds::{Case, compare},
};
use crate::{
    cli::Options,
    load::{PREFIX, workload},
    results::Section,
    server::{Product, Server},
};

const SCHEMA: &str = r#"{
    "type": "object",
    "minProperties": 1,
    "additionalProperties": { "type": "string", "maxLength": 1000, "pattern": "^[ -~]+$" }
}"#;

pub(super) async fn measure(options: &Options) -> Result<Section> {
    let method =
        "The schema checks the type of each value, and the length and a pattern of its text.";
    let mut section = Section::new("Writes with a schema", method.to_owned());
    let file = tempfile::NamedTempFile::new()?;
    fs::write(&file, SCHEMA)?;
    let nodes = Server::start_each(&[Product::Kvs; 3], options).await?;
    let kinds =
        [("No schema", None), ("A schema elsewhere", Some("other")), ("A schema", Some(PREFIX))];
    let mut cases = Vec::new();
    for (node, (name, prefix)) in nodes.chunks(1).zip(kinds) {
        if let Some(prefix) = prefix {
            node[0].command(&["schema", "set", prefix, &file.path().to_string_lossy()]).await?;
        }
        let load = options.load(node, workload(options.keys.unwrap_or(FEW_KEYS), 0), CONNECTIONS);
        cases.push(Case::new(name, node, load));
    }
    compare(options, &mut section, format!("Durable PUT, {CONNECTIONS} connections"), &cases)
        .await?;
    Ok(section)
}
