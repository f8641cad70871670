//! A seed reproduces its run.
//!
//! The test prints a hash of all effects for each of `KVS_ROUNDS` seeds from `KVS_SEED` on. A change that is not meant to
//! alter the behaviour of the engine leaves these lines as they are.

use std::hash::Hasher as _;
use std::time::Duration;

use kvs_testing::seed::{self, Seed};

use crate::trials::TOMBSTONE_RETENTION;
use crate::world::World;

/// Odd seeds have several sites. Their hash begins once the sites have joined.
fn hash_of_run(seed: u64) -> u64 {
    let mut world = if seed.is_multiple_of(2) {
        World::new(seed, 3, TOMBSTONE_RETENTION)
    } else {
        World::with_any_sites(seed, TOMBSTONE_RETENTION).unwrap()
    };
    world.effects_hash = Some(std::hash::DefaultHasher::new());
    for at in 0..world.machines.len() {
        world.start_within(at, Duration::from_secs(3));
    }
    world.run_with_clients(Duration::from_secs(15), true);
    world.lose_disk(0);
    world.heal(Duration::from_mins(3)).unwrap();
    world.effects_hash.unwrap().finish()
}

#[test]
#[expect(clippy::print_stdout, reason = "the hashes are compared between two builds")]
fn a_seed_gives_the_same_effects_in_every_run() {
    let Seed(first) = Seed::given().unwrap_or(Seed(0));
    let mut previous = None;
    for seed in first..first + seed::rounds(2) {
        let hash = hash_of_run(seed);
        println!("effects of seed {seed}: {hash:016x}");
        assert_eq!(hash_of_run(seed), hash, "two runs of seed {seed} differ");
        assert_ne!(previous.replace(hash), Some(hash), "two seeds give the same run");
    }
}
