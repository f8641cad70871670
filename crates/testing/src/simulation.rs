//! Runs the trials of a simulation with the seeds of this commit, and with those that once failed.

use std::panic::{self, AssertUnwindSafe};
use std::thread;

use crate::seed::{self, Seed};

/// The share of the longest trials, which run one seed per round. Others run in proportion, and at least one.
const FULL_SHARE: u64 = 60;
/// The number of rounds without `KVS_ROUNDS`. `make test-slow` runs more, and long runs belong to `scripts/rounds`.
const ROUNDS: u64 = 2;

#[derive(Clone, Copy, Debug)]
pub struct Simulation {
    /// Its name for `scripts/rounds`.
    pub kind: &'static str,
    /// The seeds that once failed. Each line has the name of a trial and a seed.
    pub failed: &'static str,
}

impl Simulation {
    /// Runs a trial with several seeds, `share` of them for every 60 rounds. Fails with the list of those that failed
    /// and the first error.
    pub fn each_seed(self, name: &str, share: u64, trial: impl Fn(u64) -> Result<String, String>) {
        self.run(name, (seed::rounds(ROUNDS) * share).div_ceil(FULL_SHARE), trial);
    }

    /// The same with `count` seeds.
    pub fn run(self, name: &str, count: u64, trial: impl Fn(u64) -> Result<String, String>) {
        let seeds = self.seeds(name, count);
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
        let command = self.command(**seed);
        panic!("{name} failed with seeds {all:?}; `{command}` repeats the first: {error}");
    }

    /// `KVS_SEED`, or all seeds that ever failed in this trial and `count` others.
    fn seeds(self, trial: &str, count: u64) -> Vec<u64> {
        if let Some(Seed(given)) = Seed::given() {
            return vec![given];
        }
        let of_trial = |line: &str| line.strip_prefix(trial)?.strip_prefix(' ')?.parse().ok();
        let Seed(first) = Seed::first();
        println!("{trial}: seeds from {first}");
        self.failed.lines().filter_map(of_trial).chain(first..first + count).collect()
    }

    /// The command that runs this test with one seed.
    fn command(self, seed: u64) -> String {
        // Each test runs in a thread of its name.
        let test = thread::current().name().unwrap_or_default().to_owned();
        format!("KVS_SEED={seed} scripts/rounds {} 1 {test}", self.kind)
    }
}
