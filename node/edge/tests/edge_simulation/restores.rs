//! The hub is restored from a backup, and its edges have the last copies of later writes.

use std::collections::BTreeMap;

use kvs_edge::is_within;

use crate::seeds::each_seed;
use crate::world::{PULLED, Simulation};

const KEYS: usize = 12;

/// Writes or deletes some keys, at nodes that have each other's writes.
fn change_some(simulation: &Simulation) {
    let world = &mut *simulation.world();
    for _ in 0..KEYS {
        let (key, has_value) = (format!("{PULLED}/{}", world.below(KEYS)), world.below(3) > 0);
        world.change(&key, has_value);
        world.hub.converge(world.now);
    }
}

#[test]
fn an_edge_lists_exactly_the_writes_that_its_restored_hub_has_lost() {
    each_seed("restores", 5, trial);
}

/// The first edge follows the hub until its loss. The second one is offline from before the backup.
fn trial(seed: u64) {
    let mut simulation = Simulation::new(seed);
    change_some(&simulation);
    simulation.repair();
    simulation.world().edges[1].is_offline = true;
    change_some(&simulation);
    let backup = simulation.world().hub.nodes[0].clone();
    simulation.settle();
    change_some(&simulation);
    simulation.settle();

    let lost: BTreeMap<_, _> = {
        let world = &mut *simulation.world();
        let (now, copies) = (world.tick(), world.edges[0].store.nodes[0].versions.clone());
        world.hub.restore(&backup, now);
        world.ledger.retain(|key, _| !is_within(key, PULLED));
        world.loss = 0.2;
        let copies = copies.into_iter().map(|(key, version)| (key, version.content));
        copies
            .filter(|(key, own)| is_within(key, PULLED) && *own != backup.entry(key).content)
            .collect()
    };
    for _ in 0..5 {
        for _ in 0..8 {
            simulation.advance(200);
        }
        simulation.restart_alone(0, 0);
    }
    simulation.repair();
    change_some(&simulation);
    simulation.repair();
    let world = simulation.world();
    assert_eq!(world.edges[0].given_up, lost);
    assert_eq!(world.edges[1].given_up, BTreeMap::new());
}
