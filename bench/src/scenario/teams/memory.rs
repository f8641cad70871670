//! The memory of a node whose clients read large responses slowly.

use anyhow::{Context, Result};
use tokio::time::sleep;

use super::{
    BUSY, LISTED, Team, all_rounds,
    crowd::{Crowd, EVENTS, JSON},
};
use crate::{
    cli::Options,
    machine::peak_resident_bytes,
    number::grouped,
    results::{Section, Unit},
    server::{MemoryLimit, Product, Server},
};

/// What a node may use beyond its configured memory.
const ALLOWANCE: f64 = 128.0 * 1_048_576.0;

/// Bytes per second of each reader.
const RATE: f64 = 1e6;

pub async fn measure(options: &Options) -> Result<Section> {
    // By default, this exceeds the 20 s after which a node refuses the requests that still wait.
    let length = all_rounds(options) * 3 / 2;
    let method = format!(
        "{} clients of one team keep reading responses of 15 MB for {length:?}, each at up to 1 MB per \
         second. Each kind of request gets two new nodes at the same time, one of which sees a \
         machine with 256 MiB. The kernel does not enforce that limit. The allowed memory is the \
         configured memory, including the program and the digest tree, plus 128 MiB.",
        grouped(options.readers.into())
    );
    let mut section = Section::new("Memory with slow readers", method);
    let limit = MemoryLimit::new(Product::Kvs, options)?;
    for (kind, values, path, accept) in [
        ("`_tree`", LISTED, format!("/kv/{BUSY}/_tree"), JSON),
        // Base64 makes these values a third longer.
        ("Consul's `?recurse`", LISTED * 3 / 4, format!("/v1/kv/{BUSY}/?recurse"), JSON),
        ("`_export`", LISTED, format!("/kv/{BUSY}/_export?as=json"), "*/*"),
        ("`_changes`", LISTED, format!("/kv/{BUSY}/_changes?after=start&values=true"), EVENTS),
    ] {
        let small = limit.start_node().await?;
        let usual = Server::start(Product::Kvs, options).await?;
        let mut cases = Vec::new();
        for (limit, node) in [("no limit", &usual), ("256 MiB", &small)] {
            let team = Team::create(node, BUSY).await?;
            team.fill_with_large_values(values).await?;
            cases.push((
                format!("{kind}, {limit}"),
                team,
                node.memory_when_full().await? + ALLOWANCE,
            ));
        }
        let crowds = cases.iter().map(|(_, team, _)| {
            Crowd::readers(team.endpoint, options.readers, &path, accept, Some(RATE))
        });
        let crowds: Vec<_> = crowds.collect();
        sleep(length).await;
        for ((name, team, allowed), crowd) in cases.into_iter().zip(crowds) {
            crowd.stop(&name).await?.add_to(&mut section, &name);
            let peak = peak_resident_bytes(team.node.process()).context("the node has exited")?;
            for (what, unit, value) in [
                ("peak memory", Unit::Bytes, peak),
                ("allowed memory", Unit::Bytes, allowed),
                ("peak relative to the allowed memory", Unit::Times, peak / allowed),
            ] {
                section.add(Product::Kvs, format!("{name}: {what}"), unit, value);
            }
        }
    }
    Ok(section)
}
