//! The scenarios, and what they have in common.

use std::{fmt, time::Duration};

use anyhow::{Context, Result};
use clap::ValueEnum;
use kvs_load::{
    schedule::{Pace, Window},
    workload::Workload,
};
use tokio::task::JoinSet;

use crate::{
    cli::Options,
    load::Load,
    results::Section,
    server::{Product, Server},
};

mod attack;
mod bench;
mod bootstrap;
mod bulk;
mod comparison;
mod edges;
mod empty;
mod fan_out;
mod growth;
mod idle;
mod idle_binding;
mod idle_streams;
mod large_store;
mod lists;
mod majority;
mod memory_limit;
mod overwrites;
mod repair;
mod roll_call;
mod rollback;
mod rounds;
mod schema;
mod sessions;
mod sites;
mod subscribers;
mod teams;
mod throughput;
mod visible;

/// Number of connections, unless a scenario is about another one.
const CONNECTIONS: usize = 64;

/// Number of keys in a small store, and in a large one.
const FEW_KEYS: u64 = 100_000;
const MANY_KEYS: u64 = 1_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Scenario {
    /// Durable puts, beside other stores
    Put,
    /// Reads, beside other stores
    Get,
    /// Batches of durable puts, beside other stores
    Batch,
    /// Lists of 100 keys, beside etcd and Consul
    List,
    /// Reads, lists and durable puts with 1,000,000 keys, beside etcd and Consul
    LargeStore,
    /// Reads with and without a memory limit of 256 MiB
    MemoryLimit,
    /// Memory of an empty, idle server, beside other stores
    Empty,
    /// Disk writes and memory of idle servers, beside etcd; waits for 33 minutes while other scenarios run
    Idle,
    /// Bytes a day of a binding whose keys do not change
    IdleBinding,
    /// Time and processor time until 1,000 and 10,000 subscribers have loaded 1,000 keys, beside etcd
    Subscribers,
    /// Durable puts beside streams of another prefix, and the memory of a stream
    IdleStreams,
    /// Time until one change has reached all watchers, beside Consul
    FanOut,
    /// Write throughput of three nodes that write to two disks, beside etcd and Consul
    ClusterMajority,
    /// Write throughput of three nodes, by default and with `acks=1`
    ClusterThroughput,
    /// Time until a write is visible on three nodes
    ClusterVisible,
    /// Latency of reading one's own write on another node
    ClusterSessions,
    /// Time and processor time of a roll call of 10,000 instances on three nodes
    RollCall,
    /// Bulk writes between two sites of one node, as a share of their link
    SitesBulk,
    /// Durable puts on a file system in memory, where only the processor matters
    PutTmpfs,
    /// Puts and reads over 1 to 256 connections, beside other stores
    Connections,
    /// Puts and reads with 1,000 to 1,000,000 keys, beside other stores
    Keys,
    /// Reads, puts and batches, beside only the program of `--baseline`
    Baseline,
    /// Cost of authentication, rate limits and the audit log
    Guarded,
    /// Cost of TLS
    Tls,
    /// Reads, beside an HTTP handler that stores nothing
    Bare,
    /// Reads while another client sends invalid tokens
    Attack,
    /// Latency and memory with 1 and with 5 million keys
    Growth,
    /// Bytes and time to repair differences between nodes
    ClusterRepair,
    /// Initial sync of an empty node from one under writes
    ClusterBootstrap,
    /// Delay, bytes, failover and bulk transfers on the link between two sites
    Sites,
    /// A hub with thousands of edges, and the traffic and memory of one edge
    Edges,
    /// Duration of an import, an initial sync and a restore
    Bulk,
    /// Duration of a rollback on three nodes, beside that of the import
    Rollback,
    /// Durable puts with and without a JSON Schema
    Schema,
    /// Failures and latency of a quiet team beside a busy one
    Teams,
    /// Peak memory with slow readers of 15 MB, with and without a memory limit
    TeamsMemory,
    /// Durable puts with and without 100 quotas
    TeamsQuotas,
    /// Duration of `kvs du` with 1,000,000 keys, and the latency of writes meanwhile
    TeamsDu,
    /// Bytes written to disk, and latency, during an hour of overwrites
    Overwrites,
}

impl Scenario {
    /// Together, these must take about 35 minutes on two cores.
    pub const OF_THE_PAGE: [Self; 19] = [
        Self::Put,
        Self::Get,
        Self::Batch,
        Self::List,
        Self::LargeStore,
        Self::MemoryLimit,
        Self::Empty,
        Self::IdleBinding,
        Self::Subscribers,
        Self::IdleStreams,
        Self::FanOut,
        Self::Teams,
        Self::ClusterMajority,
        Self::ClusterThroughput,
        Self::ClusterVisible,
        Self::ClusterSessions,
        Self::RollCall,
        Self::SitesBulk,
        Self::Idle,
    ];

    pub const OF_THE_SMOKE_TEST: [Self; 20] = [
        Self::Guarded,
        Self::Tls,
        Self::Bare,
        Self::List,
        Self::LargeStore,
        Self::MemoryLimit,
        Self::Empty,
        Self::Idle,
        Self::IdleBinding,
        Self::Subscribers,
        Self::IdleStreams,
        Self::FanOut,
        Self::ClusterMajority,
        Self::ClusterVisible,
        Self::RollCall,
        Self::SitesBulk,
        Self::Edges,
        Self::Teams,
        Self::TeamsQuotas,
        Self::TeamsDu,
    ];

    pub async fn run(self, options: &Options, idle: &mut IdleServers) -> Result<Section> {
        let products = &self.products(options);
        match self {
            Self::Put => comparison::put(options, products).await,
            Self::Get | Self::Bare => comparison::get(options, products).await,
            Self::Batch => comparison::batch(options, products).await,
            Self::List => lists::measure(options, products).await,
            Self::LargeStore => large_store::measure(options, products).await,
            Self::MemoryLimit => memory_limit::measure(options, products).await,
            Self::Empty => empty::measure(options, products).await,
            Self::Idle => idle.join_next().await.context("no idle servers were started")??,
            Self::IdleBinding => idle_binding::measure(options, products).await,
            Self::Subscribers => subscribers::measure(options, products).await,
            Self::IdleStreams => idle_streams::measure(options, products).await,
            Self::FanOut => fan_out::measure(options, products).await,
            Self::ClusterMajority => majority::measure(options, products).await,
            Self::ClusterThroughput => throughput::measure(options, products).await,
            Self::ClusterVisible => visible::measure(options, products).await,
            Self::ClusterSessions => sessions::measure(options, products).await,
            Self::RollCall => roll_call::measure(options, products).await,
            Self::SitesBulk => sites::bulk_writes(options, products).await,
            Self::PutTmpfs => {
                let options = Options { disk: options.tmpfs.clone(), ..options.clone() };
                let section = comparison::put(&options, products).await?;
                Ok(Section { title: "Writes to a file system in memory", ..section })
            }
            Self::Connections => comparison::by_connections(options, products).await,
            Self::Keys => comparison::by_keys(options, products).await,
            Self::Baseline | Self::Guarded | Self::Tls => {
                comparison::variants(options, products).await
            }
            Self::Attack => attack::measure(options, products).await,
            Self::Growth => growth::measure(options, products).await,
            Self::ClusterRepair => repair::measure(options, products).await,
            Self::ClusterBootstrap => bootstrap::measure(options, products).await,
            Self::Sites => sites::measure(options, products).await,
            Self::Edges => Box::pin(edges::measure(options)).await,
            Self::Bulk => bulk::measure(options, products).await,
            Self::Rollback => rollback::measure(options).await,
            Self::Schema => schema::measure(options).await,
            Self::Teams => Box::pin(teams::quiet::measure(options, products)).await,
            Self::TeamsMemory => teams::memory::measure(options).await,
            Self::TeamsQuotas => teams::quotas::measure(options).await,
            Self::TeamsDu => teams::du::measure(options).await,
            Self::Overwrites => overwrites::measure(options, products).await,
        }
    }

    /// What it measures: KVS, the baseline if there is one, and others.
    fn products(self, options: &Options) -> Vec<Product> {
        use Product::{
            Bare, Baseline, Consul, Etcd, EtcdGateway, Kvs, Nats, Redis, Tls, Unguarded,
        };
        let others: &[Product] = match self {
            Self::Guarded => &[Unguarded],
            Self::Tls => &[Tls],
            Self::Bare => &[Bare],
            _ if !options.other_stores => &[],
            Self::Put | Self::Get => &[Tls, Etcd, Consul, Redis, Nats],
            Self::Empty => &[Etcd, Consul, Redis, Nats],
            Self::PutTmpfs | Self::Keys => &[Etcd, Redis, Nats],
            Self::Connections => &[Etcd, EtcdGateway, Redis, Nats],
            Self::Batch => &[Etcd, Redis],
            Self::Idle | Self::Subscribers => &[Etcd],
            Self::FanOut => &[Consul],
            Self::List | Self::LargeStore | Self::ClusterMajority => &[Etcd, Consul],
            _ => &[],
        };
        let has_baseline = options.baseline.is_some() || self == Self::Baseline;
        [if has_baseline { &[Kvs, Baseline][..] } else { &[Kvs] }, others].concat()
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| formatter.write_str(value.get_name()))
    }
}

/// The servers of these scenarios with their versions. Fails if one of them is not installed.
pub fn servers(scenarios: &[Scenario], options: &Options) -> Result<Vec<(Product, String)>> {
    let mut servers = Vec::new();
    for product in scenarios.iter().flat_map(|scenario| scenario.products(options)) {
        if servers.iter().all(|(known, _)| *known != product) {
            servers.push((product, product.version(options)?));
        }
    }
    Ok(servers)
}

/// The tasks that observe the servers of [`Scenario::Idle`].
pub type IdleServers = JoinSet<Result<Section>>;

/// Call this before the first scenario, so that the others run during the long wait.
pub async fn start_idle_servers(scenarios: &[Scenario], options: &Options) -> Result<IdleServers> {
    let mut tasks = JoinSet::new();
    for scenario in scenarios.iter().filter(|scenario| **scenario == Scenario::Idle) {
        let stores = idle::start(options, &scenario.products(options)).await;
        let stores = stores.with_context(|| format!("the scenario {scenario} failed"))?;
        tasks.spawn(idle::measure(options.clone(), stores));
    }
    Ok(tasks)
}

impl Options {
    fn window(&self) -> Window {
        let length = Duration::from_secs(self.seconds);
        Window { warmup: length / 4, length }
    }

    /// A load that is as fast as the servers allow. Its connections are spread over all of them.
    fn load(&self, servers: &[Server], workload: Workload, connections: usize) -> Load {
        let (target, others) = (servers[0].endpoint(), crate::cluster::endpoints(&servers[1..]));
        let (pace, window, threads) = (Pace::Closed, self.window(), self.threads);
        Load { target, others, workload, connections, pace, window, threads }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli;

    fn options(arguments: &str) -> Options {
        cli::parse(arguments).expect("they are valid").options
    }

    #[test]
    fn the_baseline_is_measured_only_if_it_is_given() {
        for scenario in Scenario::OF_THE_PAGE {
            assert!(!scenario.products(&options("")).contains(&Product::Baseline));
            assert!(scenario.products(&options("--baseline old")).contains(&Product::Baseline));
        }
    }

    #[test]
    fn two_builds_can_be_compared_without_any_other_server() {
        let options = options("get --baseline old --only-kvs");
        for scenario in Scenario::OF_THE_PAGE {
            assert_eq!(scenario.products(&options), [Product::Kvs, Product::Baseline]);
        }
    }

    #[test]
    fn the_smoke_test_needs_no_other_store() {
        let options = Options { other_stores: false, ..options("") };
        for scenario in Scenario::OF_THE_SMOKE_TEST {
            assert!(!scenario.products(&options).into_iter().any(Product::is_other_store));
        }
    }

    #[test]
    fn a_run_does_not_start_without_all_of_its_servers() {
        let options = options("--kvs /bin/echo --peers /nowhere");
        let error = |scenario| servers(&[scenario], &options).expect_err("one is missing");
        assert!(error(Scenario::Get).to_string().starts_with("there is no /nowhere/etcd"));
        assert_eq!(error(Scenario::Baseline).to_string(), "this scenario requires --baseline");
    }
}
