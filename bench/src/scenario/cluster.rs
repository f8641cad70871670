//! Scenarios whose nodes can form clusters: replication, throughput, repair, and filling or overwriting a store.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use super::{ScenarioError, Section, Settings};
use crate::{
    cluster::{ClusterError, Node, wait_until_equal},
    console::note,
    results::{Reading, Unit},
    server::Product,
};

mod bootstrap;
mod bulk;
mod clients;
mod overwrites;
mod repair;
mod throughput;
mod visible;

pub(super) use bootstrap::measure_bootstrap;
pub(super) use bulk::measure_bulk;
pub(super) use clients::measure_clients;
pub(super) use overwrites::measure_overwrites;
pub(super) use repair::measure_repair;
pub(super) use throughput::measure_throughput;
pub(super) use visible::measure_visibility;

/// Number of keys in full stores, which the bars require.
pub(crate) const KEYS: u64 = 1_000_000;

/// Names of the readings that bars check.
pub(crate) mod figure {
    /// Replication delay of writes to one node, p50.
    pub(crate) const VISIBLE_ONE_P50: &str = "written to one node: readable on all, p50";
    /// Replication delay of writes to one node, p99.
    pub(crate) const VISIBLE_ONE_P99: &str = "written to one node: readable on all, p99";
    /// Replication delay of writes to all nodes, p50.
    pub(crate) const VISIBLE_ALL_P50: &str = "written to all nodes: readable on all, p50";
    /// Replication delay of writes to all nodes, p99.
    pub(crate) const VISIBLE_ALL_P99: &str = "written to all nodes: readable on all, p99";
    /// Throughput of three nodes, divided by that of a single node.
    pub(crate) const RATIO: &str = "three nodes ÷ a single node";
    /// Throughput of three nodes, divided by that of three of the baseline.
    pub(crate) const BASELINE_RATIO: &str = "three nodes ÷ three of the baseline";
    /// Latency of reads on another node with a session, p99.
    pub(crate) const SESSION_P99: &str = "read of one's own write on another node, p99";
    /// Throughput of writes on two disks, divided by that of plain ones.
    pub(crate) const ACKS_RATIO: &str = "`acks=2` ÷ plain puts";
    /// Bytes of a sync without differences.
    pub(crate) const BYTES_EQUAL: &str = "a comparison of equal stores: bytes";
    /// Bytes to repair one key.
    pub(crate) const BYTES_1: &str = "1 key differs: bytes";
    /// Bytes to repair 100 keys.
    pub(crate) const BYTES_100: &str = "100 keys differ: bytes";
    /// Bytes to repair 100,000 keys.
    pub(crate) const BYTES_100_000: &str = "100,000 keys differ: bytes";
    /// Time to repair 100,000 keys.
    pub(crate) const REPAIRED: &str = "100,000 keys of 256 B differ: until equal";
    /// Time until an empty node is ready.
    pub(crate) const SERVING: &str = "an empty node: until it serves";
    /// Time of an import with the baseline, divided by that of this build.
    pub(crate) const IMPORT_RATIO: &str = "import: speed beside the baseline";
    /// The same for an initial sync.
    pub(crate) const SYNC_RATIO: &str = "initial sync: speed beside the baseline";
    /// The same for a restore.
    pub(crate) const RESTORE_RATIO: &str = "restore: speed beside the baseline";
    /// Bytes that overwrites write to the disk, divided by those of the baseline.
    pub(crate) const WRITTEN_RATIO: &str = "bytes written beside the baseline";
    /// The greatest p99 of any round of overwrites.
    pub(crate) const WORST_P99: &str = "p99 of GET or PUT in the worst round";
}

/// Timeout of steps that are not measured.
const TIMEOUT: Duration = Duration::from_mins(10);

/// Name and program of a build of KVS.
type Build = (&'static str, PathBuf);

/// Collects readings round by round.
#[derive(Default)]
struct Collector(Vec<Reading>);

impl Collector {
    /// Adds the value of a round.
    fn add(&mut self, name: impl Into<String>, unit: Unit, value: f64) {
        let name = name.into();
        note(&format!("  {name}: {}", unit.in_words(value)));
        match self.0.iter_mut().find(|reading| reading.name == name) {
            Some(reading) => reading.rounds.push(value),
            None => self.0.push(Reading { name, unit, rounds: vec![value] }),
        }
    }

    fn finish(self) -> Vec<Reading> {
        self.0
    }
}

impl Settings {
    /// Number of keys in a full store.
    fn keys(&self) -> u64 {
        self.keys.unwrap_or(KEYS)
    }

    /// Results of a scenario with KVS alone, still without readings.
    fn cluster_section(&self, asked: String) -> Section {
        let servers = vec![self.about(Product::Kvs)];
        Section { servers, ..self.bare_section(asked, &self.disk) }
    }

    /// Names and programs of this build and the baseline, and their results, still without readings.
    fn two_builds(&self, asked: String) -> Result<([Build; 2], Section), ScenarioError> {
        let products = [Product::Kvs, Product::KvsBaseline];
        for product in products {
            self.programs
                .check(product)
                .map_err(|error| ScenarioError::NoKvs(error.to_string()))?;
        }
        fs::create_dir_all(&self.disk)?;
        let servers = products.map(|product| self.about(product)).into();
        let builds = products.map(|product| (product.name(), self.programs.path(product)));
        Ok((builds, Section { servers, ..self.bare_section(asked, &self.disk) }))
    }

    fn node(&self, seed: Option<&Node>) -> Result<Node, ClusterError> {
        Node::start(&self.programs.kvs, &self.disk, seed)
    }

    /// Starts three empty nodes, and waits until they follow each other.
    async fn three_nodes(&self) -> Result<[Node; 3], ClusterError> {
        self.three_nodes_of(&self.programs.kvs).await
    }

    async fn three_nodes_of(&self, program: &Path) -> Result<[Node; 3], ClusterError> {
        let start = |seed: Option<&Node>| Node::start(program, &self.disk, seed);
        let mut first = start(None)?;
        first.wait_until_ready(TIMEOUT).await?;
        let mut others = [start(Some(&first))?, start(Some(&first))?];
        for other in &mut others {
            other.wait_until_ready(TIMEOUT).await?;
        }
        let [second, third] = others;
        let nodes = [first, second, third];
        wait_until_equal(&nodes.each_ref(), TIMEOUT).await?;
        Ok(nodes)
    }
}

async fn stop_all(nodes: impl IntoIterator<Item = Node>) {
    for mut node in nodes {
        node.stop().await;
    }
}
