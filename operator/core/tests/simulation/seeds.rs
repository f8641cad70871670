//! Runs trials with the seeds of this commit, and with those in `seeds.txt`, which once failed.

use kvs_testing::simulation::Simulation;

pub(crate) fn each_seed(name: &str, share: u64, trial: impl Fn(u64) -> Result<String, String>) {
    Simulation { kind: "operator", failed: include_str!("seeds.txt") }
        .each_seed(name, share, trial);
}
