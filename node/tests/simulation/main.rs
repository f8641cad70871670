//! A simulated cluster: the replication engine, the writer's code and the store's rows as in a real node,
//! with virtual time and every fault from a seed. No threads, no sockets.
//!
//! `KVS_SEED=7 scripts/rounds simulation 1 TEST` repeats a test with one seed. `KVS_ROUNDS` is the number of
//! seeds of the longest trials; others run in proportion.

/// As in a node's program, and twice as fast as the system's: simulations allocate many small objects.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

mod acks;
mod away;
mod batches;
mod clocks;
mod conflicts;
mod determinism;
mod disk;
mod disk_faults;
mod faults;
mod fields;
mod formats;
mod idle;
mod ledger;
mod links;
mod many_members;
mod network;
mod node;
mod partitions;
mod revocations;
mod seeds;
mod sessions;
mod site_restarts;
mod sites;
mod stale_nodes;
mod stores;
mod tombstones;
mod trials;
mod twins;
mod watchers;
mod world;
