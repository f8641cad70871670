//! Single servers under the same load, side by side.

use std::{ops::Range, slice};

use anyhow::Result;
use kvs_load::workload::Workload;

use super::{
    CONNECTIONS, FEW_KEYS, MANY_KEYS,
    rounds::{Case, compare},
};
use crate::{
    bare,
    cli::Options,
    disk,
    load::{self, workload},
    number::{count, grouped},
    results::Section,
    server::{Product, Server},
    target::Protocol,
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
         version of Consul is limited to 64 keys.",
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
        for workload in [workload(keys, 100), workload(keys, 0)] {
            let title = format!("{}, {} keys", title(&workload, CONNECTIONS), count(keys));
            bench.compare_as(title, workload, CONNECTIONS).await?;
        }
        (filled, keys) = (keys, keys * 10);
    }
    Ok(bench.section)
}

/// Servers that run side by side, of which only one at a time is under load.
struct Bench<'a> {
    options: &'a Options,
    servers: Vec<Server>,
    section: Section,
}

impl<'a> Bench<'a> {
    async fn start(options: &'a Options, products: &[Product], section: Section) -> Result<Self> {
        Ok(Self { options, servers: Server::start_each(products, options).await?, section })
    }

    async fn fill(&self, keys: Range<u64>) -> Result<()> {
        for server in &self.servers {
            load::fill(server.endpoint(), keys.clone()).await?;
            server.wait_until_idle().await?;
        }
        Ok(())
    }

    async fn compare(&mut self, workload: Workload, connections: usize) -> Result<()> {
        self.compare_as(title(&workload, connections), workload, connections).await
    }

    async fn compare_as(
        &mut self,
        title: String,
        workload: Workload,
        connections: usize,
    ) -> Result<()> {
        let has_consul = self.servers.iter().any(|server| server.product == Product::Consul);
        let mut cases = Vec::new();
        for server in &self.servers {
            let (name, servers) = (server.product.name(), slice::from_ref(server));
            let load = self.options.load(servers, workload.clone(), connections);
            cases.push(Case::new(name, servers, load.clone()));
            if has_consul && server.product.protocol() == Protocol::Kvs {
                let case = Case::new(format!("{name}, Consul API"), servers, load);
                cases.push(case.through_consul_api());
            }
        }
        compare(self.options, &mut self.section, title, &cases).await
    }
}

fn batches(keys: u64) -> Workload {
    Workload { batch: BATCH, ..workload(keys, 0) }
}

fn title(workload: &Workload, connections: usize) -> String {
    let requests = match (workload.reads, workload.batch) {
        (0, 1) => "Durable PUT".to_owned(),
        (0, batch) => format!("Batches of {batch}"),
        _ => "GET".to_owned(),
    };
    format!("{requests}, {connections} connection{}", if connections == 1 { "" } else { "s" })
}
