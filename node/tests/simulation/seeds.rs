//! Runs trials with random seeds. The operator's simulation uses this file too, with its own list of
//! failed seeds.

use std::panic::{self, AssertUnwindSafe};
use std::thread;

use crate::seed::{self, Seed};

/// Seeds that once failed, by the name of their trial.
const FAILED: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/simulation/seeds.txt"));

/// The share of the longest trials, which run one new seed per round. Others run in proportion, and at least one.
const FULL_SHARE: u64 = 60;
/// The number of rounds without `KVS_ROUNDS`. Long runs belong to `scripts/rounds`.
const ROUNDS: u64 = 6;

/// `KVS_SEED`, or all seeds that ever failed in this trial and a few new ones.
fn seeds(trial: &str, share: u64) -> Vec<u64> {
    if let Some(Seed(given)) = Seed::given() {
        return vec![given];
    }
    let of_trial = |line: &str| line.strip_prefix(trial)?.strip_prefix(' ')?.parse().ok();
    let first = u64::from(rand::random::<u32>());
    let new = first..first + (seed::rounds(ROUNDS) * share).div_ceil(FULL_SHARE);
    println!("{trial}: seeds from {first}");
    FAILED.lines().filter_map(of_trial).chain(new).collect()
}

/// Runs a trial with several seeds, `share` of them for every [`FULL_SHARE`] rounds. Fails with the list of those that
/// failed and the first error.
pub(crate) fn each_seed(name: &str, share: u64, trial: impl Fn(u64) -> Result<String, String>) {
    let seeds = seeds(name, share);
    let mut failed = Vec::new();
    for seed in &seeds {
        match panic::catch_unwind(AssertUnwindSafe(|| trial(*seed))) {
            Ok(Ok(summary)) if seeds.len() == 1 => println!("seed {seed}: {summary}"),
            Ok(Ok(_)) => {}
            Ok(Err(error)) => failed.push((seed, error)),
            Err(_) => failed.push((seed, "it panicked".into())),
        }
        if failed.last().is_some_and(|(failed, _)| *failed == seed) {
            println!("{name} {seed} failed");
        }
    }
    let Some((seed, error)) = failed.first() else {
        println!("{name}: {} seeds passed", seeds.len());
        return;
    };
    let all: Vec<_> = failed.iter().map(|(seed, _)| seed).collect();
    panic!("{name} failed with seeds {all:?}; `{}` repeats the first: {error}", repeat(**seed));
}

/// The command that runs this test with one seed.
fn repeat(seed: u64) -> String {
    let kind = if env!("CARGO_PKG_NAME") == "kvs-node" { "simulation" } else { "operator" };
    // Each test runs in a thread of its name.
    let test = thread::current().name().unwrap_or_default().to_owned();
    format!("KVS_SEED={seed} scripts/rounds {kind} 1 {test}")
}
