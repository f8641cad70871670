//! Runs trials with the seeds of this commit, and with those in `seeds.txt`, which once failed.

use kvs_testing::seed;
use kvs_testing::simulation::Simulation;

/// A trial fails by a panic. `count` is its number of seeds without `KVS_ROUNDS`.
pub(crate) fn each_seed(name: &str, count: u64, trial: fn(u64)) {
    let simulation = Simulation { kind: "edges", failed: include_str!("seeds.txt") };
    simulation.run(name, seed::rounds(count), |seed| {
        trial(seed);
        Ok("passed".into())
    });
}
