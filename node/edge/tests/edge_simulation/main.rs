//! The mirror under random faults. `KVS_SEED` repeats a seed, and `KVS_ROUNDS` sets the number of seeds per test.

mod conflicts;
mod copies;
mod deployments;
mod host;
mod hub;
mod ledger;
mod prefixes;
mod restores;
mod seeds;
mod store;
mod timelines;
mod uploads;
mod world;

use kvs_edge::is_within;

use crate::seeds::each_seed;
use crate::store::Node;
use crate::world::{DAY, Edge, PULLED, PUSHED, Simulation};

#[test]
fn edges_and_their_hub_end_with_the_last_writes_of_each_owner() {
    each_seed("faults", 30, trial);
}

#[test]
fn edges_follow_changed_prefixes_and_keep_the_keys_of_their_clients() {
    each_seed("prefixes", 10, prefixes::trial);
}

#[test]
fn assigned_pushes_upload_no_local_key_and_strand_no_write() {
    each_seed("uploads", 10, uploads::trial);
}

#[test]
fn snapshots_and_clones_undo_nothing_at_the_hub() {
    each_seed("copies", 10, copies::trial);
}

#[test]
fn every_write_survives_or_is_overwritten_knowingly_or_listed_as_a_conflict() {
    each_seed("conflicts", 15, conflicts::trial);
}

#[test]
fn nodes_of_an_edge_that_join_apart_discard_nothing_silently() {
    each_seed("first-contact", 15, conflicts::first_contact_trial);
}

#[test]
fn no_edge_has_half_of_a_deployment_without_a_warning() {
    each_seed("deployments", 15, deployments::trial);
}

fn trial(seed: u64) {
    let mut simulation = Simulation::new(seed);
    let keys = 2 + simulation.world().below(40);
    let mut backups = None;
    for _ in 0..3 {
        for _ in 0..600 {
            act(&mut simulation, keys);
            simulation.advance(200);
        }
        simulation.repair();
        if let Some(backups) = &backups {
            lose_a_store(&mut simulation, backups);
        }
        let world = simulation.world();
        backups.get_or_insert_with(|| (world.hub.nodes[0].clone(), world.edges[1].clone()));
    }
    simulation.repair();
}

fn act(simulation: &mut Simulation, keys: usize) {
    let mut world = simulation.world();
    let edge = world.below(2);
    let [node, other] = [(); 2].map(|()| world.below(6) % world.edges[edge].store.nodes.len());
    let prefix = [PULLED, PUSHED[0], PUSHED[1]][world.below(3)];
    match world.below(400) {
        choice @ 0..100 => {
            let key = format!("{prefix}/{}", world.below(keys));
            world.change(&key, choice < 65);
        }
        100..130 => {
            let (from, to) = (world.hub_node(), world.hub_node());
            world.hub.replicate(from, to);
        }
        130..160 => world.edges[edge].store.replicate(node, other),
        160..166 => world.deliver_late(),
        choice @ 166..170 => world.edges[edge].is_offline = choice == 166,
        170..173 => world.loss = [0.0, 0.02, 0.2][world.below(3)],
        choice @ 173..176 => world.forbidden = (choice == 173).then_some(prefix),
        176..180 => world.purge(),
        180 => {
            // No request is under way for days, and no node of a store lags for so long.
            world.deliver_late();
            world.purge();
            world.now += DAY * (1 + world.below(30) as u64);
            world.purge();
        }
        181..183 => {
            drop(world);
            simulation.start(edge, node);
        }
        183 => {
            drop(world);
            simulation.restart_alone(edge, node);
        }
        choice @ 184..187 => world.is_busy = choice == 184,
        choice @ 187..190 => {
            let (edges, error) =
                (world.edges.len(), [-60, 0, 60][choice - 187] * DAY.cast_signed());
            let edge = world.below(edges);
            world.edges[edge].clock_error = error;
            world.edges[edge].store.clock_error = error;
        }
        _ => {}
    }
}

/// Replaces an edge by an empty one, or restores an edge or the hub.
fn lose_a_store(simulation: &mut Simulation, (hub, edge): &(Node, Edge)) {
    let mut world = simulation.world();
    let now = world.tick();
    match world.below(5) {
        0 => {
            world.edges[1] = Edge { is_spare: true, ..Edge::new(edge.store.nodes.len(), PUSHED[1]) }
        }
        1 => {
            let mut restored = edge.clone();
            restored.store.restore(&edge.store.nodes[0], now);
            if world.hub.restored_at > 0 {
                // Without a tombstone, the edge cannot tell a deleted key from one that the hub has lost.
                world.ledger.retain(|key, content| content.is_some() || !is_within(key, PUSHED[1]));
            }
            drop(world);
            return copies::go_back(simulation, 1, &restored);
        }
        2 => {
            world.hub.restore(hub, now);
            return world.ledger.retain(|key, _| !is_within(key, PULLED));
        }
        _ => return,
    }
    drop(world);
    simulation.restart_alone(1, 0);
}
