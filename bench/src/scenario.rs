//! Scenarios, and their common parts.

use std::{
    fmt, io,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::{
    bare::RecordedResponse,
    cluster::ClusterError,
    console::note,
    load::{self, Load, LoadError, PREFIX, key_name},
    machine::{self, Machine},
    number::{float, grouped},
    results::{About, Origin, Section},
    schedule::{Pace, Window},
    server::{Fleet, Product, Programs},
    target::{Endpoint, KvsSession, Protocol, TargetError},
    workload::{KeyChoice, ValuePool, Workload},
};

pub(crate) mod attack;
pub(crate) mod cluster;
mod comparison;
mod curve;
pub(crate) mod growth;
mod rounds;

use rounds::{Case, interleave, measure};

/// Size of values in bytes, in all scenarios.
pub const VALUE_SIZE: usize = 256;

/// Seed for keys and values of all scenarios.
const SEED: u64 = 20_240_229;

/// A benchmark scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Scenario {
    /// Durable puts on disk, all servers.
    PutDisk,
    /// Durable puts in memory, where only the processor matters.
    PutTmpfs,
    /// Reads, all servers and the bare handler.
    Get,
    /// Batches of 100 durable puts.
    Batch,
    /// Reads, puts and batches beside another build of KVS.
    Baseline,
    /// Throughput and latency by number of connections.
    Connections,
    /// Throughput and latency by number of keys.
    Keys,
    /// Latency at 1 and at 5 million keys, and memory.
    Growth,
    /// Cost of authentication, modes, rate limits and the tamper-evident log.
    Guarded,
    /// Throughput and latency of a client while another one sends invalid tokens.
    Attack,
    /// Replication delay between three nodes.
    ClusterVisible,
    /// Write throughput of three replicating nodes, compared to a single node.
    ClusterThroughput,
    /// Cost of reading one's own writes on another node, and of writes on several disks.
    ClusterClients,
    /// Bytes and time to repair differences between nodes.
    ClusterRepair,
    /// Initial sync of an empty node from one under writes.
    ClusterBootstrap,
    /// Import, initial sync and restore beside another build of KVS.
    Bulk,
    /// Bytes written and latency during long overwrites, beside another build. Runs only if it is named.
    Overwrites,
}

impl From<TargetError> for ScenarioError {
    fn from(error: TargetError) -> Self {
        Self::Cluster(error.into())
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.to_possible_value().map(|value| value.get_name().to_owned());
        formatter.write_str(&name.unwrap_or_default())
    }
}

/// Settings of a run.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Number of rounds; results are their medians.
    pub rounds: usize,
    /// Duration per server and round.
    pub length: Duration,
    /// Duration of the overwrites of each build.
    pub minutes: u64,
    /// Threads of the load generator.
    pub threads: usize,
    /// Number of keys in full stores of cluster scenarios, unless it is the one that bars apply to.
    pub keys: Option<u64>,
    pub programs: Programs,
    /// Folder on disk.
    pub disk: PathBuf,
    /// In-memory folder.
    pub tmpfs: PathBuf,
    /// Command that repeats the measurement.
    pub command: String,
}

/// Error of a scenario.
#[derive(Debug, thiserror::Error)]
pub enum ScenarioError {
    /// A load run failed.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// The speed of the disk could not be measured.
    #[error("the speed of the disk could not be measured")]
    Disk(#[from] io::Error),
    /// KVS did not return the response that the bare handler repeats.
    #[error("KVS did not return the response that the bare handler repeats")]
    Sample(#[source] TargetError),
    /// KVS could not be started.
    #[error("{0}")]
    NoKvs(String),
    /// A cluster could not be measured.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// Requests failed that must succeed.
    #[error("{errors} requests failed, the first: {first}")]
    Failed {
        /// Number of failed requests.
        errors: u64,
        /// Description of the first failure.
        first: String,
    },
}

/// Runs a scenario.
pub async fn run(scenario: Scenario, settings: &Settings) -> Result<Section, ScenarioError> {
    note(&format!("{scenario}:"));
    let before = machine::ProcessorTime::now();
    let section = dispatch(scenario, settings).await?;
    let steal = before.and_then(|before| machine::ProcessorTime::now()?.steal_since(before));
    Ok(Section { steal, ..section })
}

async fn dispatch(scenario: Scenario, settings: &Settings) -> Result<Section, ScenarioError> {
    match scenario {
        Scenario::PutDisk => comparison::put_on_disk(settings).await,
        Scenario::PutTmpfs => comparison::put_in_memory(settings).await,
        Scenario::Get => comparison::get(settings).await,
        Scenario::Batch => comparison::batch(settings).await,
        Scenario::Baseline => comparison::baseline(settings).await,
        Scenario::Connections => curve::over_connections(settings).await,
        Scenario::Keys => curve::over_keys(settings).await,
        Scenario::Growth => growth::measure_growth(settings).await,
        Scenario::Guarded => comparison::guarded(settings).await,
        Scenario::Attack => attack::measure_attack(settings).await,
        Scenario::ClusterVisible => cluster::measure_visibility(settings).await,
        Scenario::ClusterThroughput => cluster::measure_throughput(settings).await,
        Scenario::ClusterClients => cluster::measure_clients(settings).await,
        Scenario::ClusterRepair => cluster::measure_repair(settings).await,
        Scenario::ClusterBootstrap => cluster::measure_bootstrap(settings).await,
        Scenario::Bulk => cluster::measure_bulk(settings).await,
        Scenario::Overwrites => cluster::measure_overwrites(settings).await,
    }
}

impl Settings {
    fn window(&self) -> Window {
        Window { warmup: self.length / 4, length: self.length }
    }

    /// A load in a closed loop.
    fn load(&self, target: Endpoint, workload: Workload, connections: usize) -> Load {
        let (pace, window, threads) = (Pace::Closed, self.window(), self.threads);
        Load { target, others: Vec::new(), workload, connections, pace, window, threads }
    }

    /// Results of a scenario, still without measurements.
    fn section(&self, asked: String, place: &Path, fleet: &Fleet) -> Section {
        Section {
            servers: fleet.products().map(|product| self.about(product)).collect(),
            skipped: fleet.skipped().to_vec(),
            ..self.bare_section(asked, place)
        }
    }

    /// The same, without servers.
    fn bare_section(&self, asked: String, place: &Path) -> Section {
        Section {
            origin: Origin::now(&self.command),
            machine: Machine::here(),
            filesystem: machine::filesystem(place),
            rounds: self.rounds,
            seconds: self.length.as_secs_f64(),
            threads: self.threads,
            asked,
            servers: Vec::new(),
            skipped: Vec::new(),
            measurements: Vec::new(),
            syncs: Vec::new(),
            memory: Vec::new(),
            readings: Vec::new(),
            keys: self.keys,
            load_average: machine::load_average(),
            steal: None,
        }
    }

    fn about(&self, product: Product) -> About {
        let version = self.programs.version(product).or_else(|| library_version(product));
        About {
            name: product.name().to_owned(),
            version: version.unwrap_or_else(|| "unknown".to_owned()),
            settings: product.settings().to_owned(),
        }
    }
}

/// Error for a scenario that requires KVS.
fn kvs_not_started(fleet: &Fleet) -> ScenarioError {
    let reason = fleet.skipped().first().map(|skipped| skipped.reason.clone());
    ScenarioError::NoKvs(reason.unwrap_or_default())
}

fn library_version(product: Product) -> Option<String> {
    (product == Product::Bare).then(|| format!("axum {}", locked_version("axum")))
}

/// Version of a library in this program.
pub fn locked_version(library: &str) -> String {
    let lock = include_str!("../Cargo.lock");
    let after = lock.split_once(&format!("name = \"{library}\"\nversion = \""));
    let version = after.and_then(|(_, rest)| rest.split_once('"'));
    version.map_or("unknown", |(version, _)| version).to_owned()
}

fn workload(keys: u64, reads: u8, batch: usize) -> Workload {
    let choice = KeyChoice::Uniform;
    let prefix = PREFIX.to_owned();
    Workload { prefix, keys, value_size: VALUE_SIZE, reads, choice, batch, seed: SEED }
}

/// Writes all keys of the workload to these servers, one after the other.
async fn fill_all(endpoints: &[Endpoint], workload: &Workload) -> Result<(), ScenarioError> {
    for &endpoint in endpoints {
        if endpoint.protocol != Protocol::EtcdGateway {
            note(&format!(
                "  {} keys into {}",
                grouped(float(workload.keys)),
                endpoint.protocol.name()
            ));
            load::fill(endpoint, workload, 0..workload.keys).await?;
        }
    }
    Ok(())
}

/// Response of KVS to a read, or a sample of one if KVS could not be started.
async fn sample(fleet: &Fleet, workload: &Workload) -> Result<RecordedResponse, ScenarioError> {
    let Some(endpoint) = fleet.endpoint(Protocol::Kvs) else {
        return Ok(RecordedResponse::sample(&a_value(workload)));
    };
    let mut session = KvsSession::connect(endpoint.address).await.map_err(ScenarioError::Sample)?;
    let response = session.read(&key_name(0)).await.map_err(ScenarioError::Sample)?;
    Ok(RecordedResponse::of(&response))
}

fn a_value(workload: &Workload) -> String {
    use rand::{SeedableRng, rngs::SmallRng};
    let mut rng = SmallRng::seed_from_u64(workload.seed);
    let value = ValuePool::new(workload.value_size, workload.seed).draw(&mut rng);
    String::from_utf8_lossy(&value).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_libraries_of_the_clients_have_versions() {
        assert!(locked_version("axum").starts_with("0.8"));
        assert_eq!(locked_version("no-such-library"), "unknown");
    }

    #[test]
    fn scenarios_are_named_alike_on_the_command_line_and_in_results() {
        for scenario in Scenario::value_variants() {
            let json = serde_json::to_string(scenario).expect("it is a string");
            assert_eq!(json, format!("\"{scenario}\""));
        }
    }
}
