//! Writes that two of three servers have on disk, in KVS and in stores with a leader.

use anyhow::Result;

use super::{
    FEW_KEYS,
    rounds::{Case, compare},
    throughput::CONNECTIONS,
};
use crate::{
    cli::Options,
    cluster::three_nodes,
    load::workload,
    number::count,
    results::Section,
    server::{Product, Server},
};

pub(super) async fn measure(options: &Options, products: &[Product]) -> Result<Section> {
    let keys = options.keys.unwrap_or(FEW_KEYS);
    let method = format!(
        "Clients write to {} keys of three servers, which share the cores and the disk of one \
         machine. Each store acknowledges a write once two servers have it on disk, which is the \
         default of all three. etcd and Consul also put all writes into one order, which KVS does \
         not. Each server gets a third of the connections. Followers pass writes on to their \
         leader, so etcd and Consul are also measured with all connections to the leader.",
        count(keys)
    );
    let mut section = Section::new("Three nodes: writes to a majority", method);
    let mut clusters = Vec::new();
    for &product in products {
        clusters.push(if product.is_other_store() {
            Server::start_raft_cluster(product, options).await?
        } else {
            three_nodes(Server::start(product, options).await?, options).await?
        });
    }
    let load = |servers| options.load(servers, workload(keys, 0), CONNECTIONS);
    let mut cases = Vec::new();
    for servers in &clusters {
        let product = servers[0].product;
        let case = Case::new(product.name(), servers, load(&servers[..]));
        if product.is_other_store() {
            let name = format!("{} (leader only)", product.name());
            cases.extend([case, Case::new(name, servers, load(&servers[..1]))]);
        } else {
            cases.push(case);
        }
    }
    let title = format!("Durable PUT to a majority, {CONNECTIONS} connections");
    compare(options, &mut section, title, &cases).await?;
    Ok(section)
}
