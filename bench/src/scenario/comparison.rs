//! Single servers under the same load, side by side.

use anyhow::Result;
use kvs_load::workload::Workload;

use super::{CONNECTIONS, FEW_KEYS, MANY_KEYS, bench::Bench};
use crate::{
    bare,
    cli::Options,
    disk,
    load::workload,
    number::{count, grouped},
    results::Section,
    server::{Product, Server},
};

/// Puts per batch, and the number of connections that send batches.
const BATCH: usize = 100;
const BATCH_CONNECTIONS: usize = 8;

/// Without batches, NATS takes too long to write more keys durably.
const MOST_KEYS_OF_NATS: u64 = 100_000;

pub(super) async fn put(options: &Options, products: &[Product]) -> Result<Section> {
    let keys = options.keys.unwrap_or(FEW_KEYS);
    let method = format!(
        "Clients write to {} keys of a single server. The disk alone completes {} flushes per \
         second, one after the other. A server can exceed that only if several writes share a flush.",
        count(keys),
        grouped(disk::syncs_per_second(&options.disk, options.window().length)?),
    );
    let mut bench = Bench::start(options, products, Section::new("Writes", method)).await?;
    bench.compare(workload(keys, 0), CONNECTIONS).await?;
    bench.servers.retain(|server| server.product != Product::Tls);
    bench.compare(workload(keys, 0), 1).await?;
    Ok(bench.section)
}

pub(super) async fn get(options: &Options, products: &[Product]) -> Result<Section> {
    let keys = options.keys.unwrap_or(FEW_KEYS);
    let method = format!("Clients read from {} keys of a single server.", count(keys));
    let stores: Vec<_> = products.iter().copied().filter(|one| *one != Product::Bare).collect();
    let mut bench = Bench::start(options, &stores, Section::new("Reads", method)).await?;
    bench.fill(0..keys).await?;
    if products.contains(&Product::Bare) {
        let response = bare::record(bench.servers[0].endpoint()).await?;
        bench.servers.push(Server::start_bare(options, response).await?);
    }
    bench.compare(workload(keys, 100), CONNECTIONS).await?;
    Ok(bench.section)
}

pub(super) async fn batch(options: &Options, products: &[Product]) -> Result<Section> {
    let keys = options.keys.unwrap_or(MANY_KEYS);
    let method = format!(
        "Each request writes {BATCH} of {} keys, with `_batch` in KVS, a transaction in etcd, and \
         `MSET` in Redis. The key-value API of NATS has no such request, and a transaction of this \
         version of Consul is limited to 64 keys. Even a write of only the value, without its \
         history, audit entry and indexes, takes longer in KVS than a write in etcd.",
        count(keys)
    );
    let mut bench = Bench::start(options, products, Section::new("Batches", method)).await?;
    bench.compare(batches(keys), BATCH_CONNECTIONS).await?;
    Ok(bench.section)
}

pub(super) async fn variants(options: &Options, products: &[Product]) -> Result<Section> {
    let (few, many) = (options.keys.unwrap_or(FEW_KEYS), options.keys.unwrap_or(MANY_KEYS));
    let method = format!("Single requests use {} keys, and batches {}.", count(few), count(many));
    let section = Section::new("Variants of KVS", method);
    let mut bench = Bench::start(options, products, section).await?;
    bench.fill(0..few).await?;
    // Reads come first: compactions after writes would slow them down.
    bench.compare(workload(few, 100), CONNECTIONS).await?;
    bench.compare(workload(few, 0), CONNECTIONS).await?;
    bench.compare(batches(many), BATCH_CONNECTIONS).await?;
    Ok(bench.section)
}

pub(super) async fn by_connections(options: &Options, products: &[Product]) -> Result<Section> {
    let keys = options.keys.unwrap_or(FEW_KEYS);
    let method = format!("Clients read and write {} keys of a single server.", count(keys));
    let section = Section::new("By number of connections", method);
    let mut bench = Bench::start(options, products, section).await?;
    bench.fill(0..keys).await?;
    for reads in [100, 0] {
        for connections in [1, 4, 16, 64, 256] {
            bench.compare(workload(keys, reads), connections).await?;
        }
    }
    Ok(bench.section)
}

pub(super) async fn by_keys(options: &Options, products: &[Product]) -> Result<Section> {
    let method = format!(
        "The stores grow tenfold after each pair of tables. NATS is measured up to {} keys, \
         because it has no batches to load more with.",
        count(MOST_KEYS_OF_NATS)
    );
    let section = Section::new("By number of keys", method);
    let mut bench = Bench::start(options, products, section).await?;
    let (mut filled, mut keys) = (0, 1_000);
    while keys <= options.keys.unwrap_or(MANY_KEYS) {
        bench.servers.retain(|one| one.product != Product::Nats || keys <= MOST_KEYS_OF_NATS);
        bench.fill(filled..keys).await?;
        bench.keys_in_titles = Some(keys);
        bench.compare(workload(keys, 100), CONNECTIONS).await?;
        bench.compare(workload(keys, 0), CONNECTIONS).await?;
        (filled, keys) = (keys, keys * 10);
    }
    Ok(bench.section)
}

fn batches(keys: u64) -> Workload {
    Workload { batch: BATCH, ..workload(keys, 0) }
}
