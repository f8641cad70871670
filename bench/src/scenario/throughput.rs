//! Write throughput of three nodes on one machine, compared to that of a single node.

use std::slice;

use anyhow::Result;

use super::{
    FEW_KEYS,
    rounds::{Case, compare},
};
use crate::{
    cli::Options,
    cluster::three_nodes,
    load::workload,
    number::count,
    results::Section,
    server::{Product, Server},
};

/// A multiple of three, so that all nodes get the same number.
pub(super) const CONNECTIONS: usize = 66;

pub(super) async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    let keys = options.keys.unwrap_or(FEW_KEYS);
    let method = format!(
        "Clients write to {} keys, with a third of the connections to each node. Every node stores \
         every write, and all nodes share the cores and the disk of one machine. By default, a \
         write is acknowledged once two nodes have it on disk, and with `acks=1` once one has.",
        count(keys)
    );
    let mut section = Section::new("Three nodes: writes", method);
    let single = Server::start(Product::Kvs, options).await?;
    let mut clusters = Vec::new();
    for &build in builds {
        clusters.push(three_nodes(Server::start(build, options).await?, options).await?);
    }
    let case = |name: &str, servers| {
        Case::new(name, servers, options.load(servers, workload(keys, 0), CONNECTIONS))
    };
    let mut cases = vec![
        case("1 node", slice::from_ref(&single)),
        case("3 nodes", &clusters[0]),
        case("3 nodes, `acks=1`", &clusters[0]).with_suffix("?acks=1"),
    ];
    if let Some(baseline) = clusters.get(1) {
        cases.push(case("3 nodes of the baseline", baseline));
        cases.push(case("3 nodes of the baseline, `acks=1`", baseline).with_suffix("?acks=1"));
    }
    let title = format!("Durable PUT, {CONNECTIONS} connections");
    compare(options, &mut section, title, &cases).await?;
    Ok(section)
}
