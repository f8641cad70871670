//! How long it takes to undo a wrong import and a recursive delete.

use anyhow::{Result, ensure};
use serde_json::Value;
use tokio::time::Instant;

use super::bulk::write_records;
use crate::{
    cli::Options,
    cluster::{Writers, endpoints, three_nodes, wait_until_equal},
    load::{PREFIX, SEED},
    number::count,
    results::{Section, Unit},
    server::{Product, Server},
};

const KEYS: u64 = 100_000;
const OTHER_WRITES: f64 = 500.0;

pub(super) async fn measure(options: &Options) -> Result<Section> {
    let keys = options.keys.unwrap_or(KEYS);
    let method = format!(
        "`kvs import` loads {} keys into three nodes. They are then overwritten and rolled back, and deleted and \
         rolled back. Other clients write {OTHER_WRITES} values a second while a command runs. Each time ends when all \
         nodes have the same data, and that of a rollback includes its preview.",
        count(keys)
    );
    let mut section = Section::new("Rollbacks", method);
    let folder = tempfile::tempdir_in(options.disk.canonicalize()?)?;
    let [right, wrong] =
        ["right", "wrong"].map(|name| format!("{}/{name}.ndjson", folder.path().display()));
    write_records(right.as_ref(), keys, SEED)?;
    write_records(wrong.as_ref(), keys, SEED + 1)?;
    for _ in 0..options.rounds {
        let nodes = three_nodes(Server::start(Product::Kvs, options).await?, options).await?;
        let (import, _) = under_load(&nodes, &["import", &right]).await?;
        section.add(Product::Kvs, "Import", Unit::Seconds, import);
        for (name, mistake, undone) in [
            ("Rollback of overwrites, relative to the import", &["import", &wrong][..], "changed"),
            (
                "Rollback of deletes, relative to the import",
                &["rm", "-r", PREFIX, "--yes"],
                "restored",
            ),
        ] {
            let latest =
                nodes[0].command(&["history", "-r", PREFIX, "--limit", "1", "--json"]).await?;
            let time = latest.parse::<Value>()?["timestamp"].to_string();
            nodes[0].command(mistake).await?;
            wait_until_equal(&nodes).await?;
            let (seconds, summary) =
                under_load(&nodes, &["rollback", PREFIX, "--to", &time, "--yes", "--json"]).await?;
            ensure!(summary.parse::<Value>()?[undone] == keys, "the rollback reports {summary}");
            section.add(Product::Kvs, name, Unit::Times, seconds / import);
        }
    }
    Ok(section)
}

/// Returns the seconds until all nodes have the writes of a command, and its output.
async fn under_load(nodes: &[Server], command: &[&str]) -> Result<(f64, String)> {
    let writers =
        Writers::start(&endpoints(nodes), OTHER_WRITES, |number| format!("other/{number}"), drop)
            .await?;
    let start = Instant::now();
    let output = nodes[0].command_as_user(command).await?;
    writers.stop().await?;
    wait_until_equal(nodes).await?;
    Ok((start.elapsed().as_secs_f64(), output))
}
