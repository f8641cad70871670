//! The command line.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

use crate::{
    load::{MAX_CONNECTIONS, default_threads},
    results::{bench, repository},
    workload::{MIN_OBJECT_SIZE, MOST_KEYS},
};

mod only;

pub use only::Only;

/// Benchmarks KVS and other stores on this machine
#[derive(Debug, Parser)]
#[command(version, about)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Installs etcd, Redis and NATS for comparison
    Peers,
    /// Runs scenarios and writes the report
    Run(RunArgs),
    /// Puts ten seconds of load on KVS and the bare handler, as a smoke test
    Smoke(Programs),
    /// Regenerates the report from the results of earlier runs
    Report(Paths),
    /// Puts load on a running server on this machine
    Load(LoadArgs),
    /// Serves the same response for every key (started by the benchmark)
    Bare(BareArgs),
}

/// Options of `run`.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// Scenario to run, or a group such as `cluster`, which means all `cluster-*` (repeatable;
    /// default: all but `overwrites`)
    #[arg(long, value_name = "SCENARIO")]
    pub only: Vec<Only>,
    /// Fails if a bar of these scenarios is missed
    #[arg(long)]
    pub bars: bool,
    #[command(flatten)]
    pub effort: Effort,
    #[command(flatten)]
    pub programs: Programs,
    #[command(flatten)]
    pub paths: Paths,
}

/// Number and duration of measurements.
#[derive(Debug, Clone, Copy, Args)]
pub struct Effort {
    /// Number of rounds; results are their medians
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=50))]
    pub rounds: u64,
    /// Seconds per server and round, after a warm-up of a quarter of that
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..=60))]
    pub seconds: u64,
    /// Minutes for each build in the scenario `overwrites`
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=1_440))]
    pub minutes: u64,
    /// Threads of the load generator
    #[arg(long, default_value_t = default_threads(), value_parser = threads)]
    pub threads: usize,
    /// Number of keys in full stores of cluster scenarios; their bars apply only to the default
    #[arg(long, value_parser = clap::value_parser!(u64).range(1_000..=MOST_KEYS))]
    pub keys: Option<u64>,
}

/// Paths of programs and data.
#[derive(Debug, Args)]
pub struct Programs {
    /// Path of `kvs` (default: that of `make build`, else the last release build)
    #[arg(long)]
    pub kvs: Option<PathBuf>,
    /// Path of another build of `kvs`, for the scenarios that compare two (default: ~/.cache/kvs/peers/kvs)
    #[arg(long)]
    pub baseline: Option<PathBuf>,
    /// Folder of the other servers (default: ~/.cache/kvs/peers)
    #[arg(long, env = "KVS_PEERS")]
    pub peers: Option<PathBuf>,
    /// Folder on disk for the servers' data (default: ~/.cache/kvs/bench)
    #[arg(long)]
    pub disk: Option<PathBuf>,
    /// In-memory folder for the servers' data
    #[arg(long, default_value = "/dev/shm")]
    pub tmpfs: PathBuf,
}

/// Paths of results and report.
#[derive(Debug, Args)]
pub struct Paths {
    /// Folder for benchmarks.md and its plots
    #[arg(long, default_value_os_t = repository().join("docs/contributing"))]
    pub out: PathBuf,
    /// File of the results; a partial run replaces only its own
    #[arg(long, default_value_os_t = bench().join("results/latest.json"))]
    pub results: PathBuf,
}

/// Options of `load`.
#[derive(Debug, Args)]
pub struct LoadArgs {
    /// Server: http:// for KVS, etcd://, etcd+http:// (its JSON gateway), redis:// or nats://
    #[arg(long)]
    pub url: String,
    /// Number of connections, each with one request at a time
    #[arg(long, default_value_t = 64, value_parser = connections)]
    pub connections: usize,
    /// Number of keys
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..=MOST_KEYS))]
    pub keys: u64,
    /// Size of values in bytes
    #[arg(long, default_value_t = 256, value_parser = value_size)]
    pub value_size: usize,
    /// Percentage of reads
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(0..=100))]
    pub reads: u8,
    /// Chooses keys by Zipf's law with this exponent, such as 0.99, instead of uniformly
    #[arg(long, value_name = "EXPONENT")]
    pub zipf: Option<f64>,
    /// Puts per request
    #[arg(long, default_value_t = 1, value_parser = batch)]
    pub batch: usize,
    /// Requests per second in an open loop (default: a closed loop, as fast as possible)
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    pub rate: Option<u32>,
    /// Duration in seconds
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub seconds: u64,
    /// Writes every key once before
    #[arg(long)]
    pub fill: bool,
    /// Seed for keys and values
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Threads of the load generator
    #[arg(long, default_value_t = default_threads(), value_parser = threads)]
    pub threads: usize,
}

/// Options of `bare`.
#[derive(Debug, Args)]
pub struct BareArgs {
    /// Port on loopback
    #[arg(long)]
    pub port: u16,
    /// File with the response
    #[arg(long)]
    pub answer: PathBuf,
}

fn connections(text: &str) -> Result<usize, String> {
    within(text, 1, MAX_CONNECTIONS)
}

fn threads(text: &str) -> Result<usize, String> {
    within(text, 1, 64)
}

fn batch(text: &str) -> Result<usize, String> {
    within(text, 1, 1_000)
}

fn value_size(text: &str) -> Result<usize, String> {
    within(text, MIN_OBJECT_SIZE, 1 << 20)
}

fn within(text: &str, least: usize, most: usize) -> Result<usize, String> {
    match text.parse() {
        Ok(number) if (least..=most).contains(&number) => Ok(number),
        _ => Err(format!("{text} is not a number from {least} to {most}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(arguments: &str) -> Result<Cli, clap::Error> {
        let all = format!("kvs-bench load --url http://127.0.0.1:1 {arguments}");
        Cli::try_parse_from(all.split_whitespace())
    }

    #[test]
    fn the_command_line_is_consistent() {
        <Cli as clap::CommandFactory>::command().debug_assert();
    }

    #[test]
    fn limits_hold_exactly() {
        for accepted in ["--connections 256", "--value-size 8", "--batch 1000", "--reads 100"] {
            assert!(load(accepted).is_ok(), "{accepted}");
        }
        for refused in ["--connections 257", "--value-size 7", "--batch 1001", "--reads 101"] {
            assert!(load(refused).is_err(), "{refused}");
        }
    }

    #[test]
    fn the_error_for_a_number_contains_its_range() {
        let expected = Err("x is not a number from 1 to 256".to_owned());
        assert_eq!(connections("x"), expected);
    }
}
