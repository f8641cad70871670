//! Clusters of real processes, each with an address of its own: nodes are started, cut off, killed,
//! copied and restored.
//!
//! `KVS_SEED` repeats the random choices of a run, `KVS_ROUNDS` sets the number of rounds.

#![expect(
    clippy::print_stdout,
    reason = "tests print their seed, results and why they are skipped"
)]

mod evidence;
mod ledger;
mod network;
mod process;
#[path = "../faults/seed.rs"]
mod seed;
mod site;
mod wait;

mod accounts;
mod backups;
mod balancer;
mod chaos;
mod clocks;
mod conflicts;
mod consul;
mod fields;
mod formation;
mod operator;
mod outsiders;
mod partitions;
mod releases;
mod replication;
mod restarts;
mod secrecy;
mod sessions;
mod stale_nodes;
mod stores;
mod tampering;
mod walkthrough;
