//! Disks go back or are replaced while writes are pending, among all other faults. Either version may then win, but none vanishes.

use kvs_edge::message::Content;

use crate::store::Store;
use crate::world::{DAY, Edge, PUSHED, Simulation, World};

pub(crate) fn trial(seed: u64) {
    let mut simulation = Simulation::new(seed);
    let keys = 2 + simulation.world().below(20);
    for _ in 0..4 {
        run(&mut simulation, keys);
        let at = simulation.world().below(2);
        let (snapshot, backup) = {
            let world = simulation.world();
            (world.edges[at].clone(), world.hub.nodes[0].clone())
        };
        run(&mut simulation, keys);
        let mut world = simulation.world();
        world.deliver_late();
        let (choice, now) = (world.below(5), world.tick());
        check(&mut world);
        match choice {
            0 => world.hub.restore(&backup, now),
            1 | 2 => world.edges[at] = snapshot,
            _ => {
                world.edges[at] = Edge {
                    is_spare: choice == 3,
                    ..Edge::new(snapshot.store.nodes.len(), snapshot.pushed)
                }
            }
        }
        let _lost_with_the_disk = (take_missing(&mut world), take_undone(&mut world));
        drop(world);
        simulation.boot(at);
    }
    run(&mut simulation, keys);
    simulation.world().ledger.clear();
    simulation.repair();
    check(&mut simulation.world());
}

/// Two nodes of a new device join one after the other, and each runs the mirror without the state of the other.
pub(crate) fn first_contact_trial(seed: u64) {
    let mut simulation = Simulation::new(seed);
    let keys = 2 + simulation.world().below(5);
    run(&mut simulation, keys);
    simulation.mirrors.retain(|(edge, _), _| *edge == 0);
    let mut world = simulation.world();
    world.deliver_late();
    let is_spare = seed.is_multiple_of(2);
    world.edges[1] = Edge { is_spare, invited: &[], pulled: &[], ..Edge::new(2, PUSHED[1]) };
    world.edges[1].store.clock_error = [-60, 0, 60][world.below(3)] * DAY.cast_signed();
    let _lost_with_the_disk = (take_missing(&mut world), take_undone(&mut world));
    drop(world);
    for node in [0, 1] {
        let mut world = simulation.world();
        let (now, edge) = (world.tick(), &mut world.edges[1]);
        edge.store.last_stamp = edge.store.stamp(now);
        (edge.joined, edge.saved) = (edge.store.last_stamp, Default::default());
        drop(world);
        simulation.start(1, node);
        run(&mut simulation, keys);
    }
    simulation.world().ledger.clear();
    simulation.repair();
    check(&mut simulation.world());
}

fn run(simulation: &mut Simulation, keys: usize) {
    let steps = simulation.world().below(300);
    for _ in 0..steps {
        crate::act(simulation, keys);
        simulation.advance(200);
    }
}

fn check(world: &mut World) {
    assert_eq!(take_missing(world), [], "these writes were discarded silently");
    assert_eq!(take_undone(world), [], "these deletes were undone silently");
}

/// As [`take_missing`], for deletes.
fn take_undone(world: &mut World) -> Vec<(String, u64)> {
    let mut hub = world.hub.clone();
    hub.converge(world.now);
    let stores = || world.edges.iter().map(|edge| &edge.store).chain([&hub]);
    world.deletes.retain(|(key, time)| {
        let mut listed = stores().flat_map(|store| &store.lost_deletes);
        key.starts_with("shops/") && !listed.any(|(lost, at)| lost == key && at >= time)
    });
    let ended = world.deletes.extract_if(.., |it| !stores().any(|store| store.has_tombstone(it)));
    ended.filter(|(key, _)| hub.nodes[0].entry(key).content.is_some()).collect()
}

/// Stops tracking the values that are listed as conflicts, and returns those that no store has any more.
fn take_missing(world: &mut World) -> Vec<(String, Content)> {
    // A replaced value does not survive on a node that merely lags.
    let mut hub = world.hub.clone();
    hub.converge(world.now);
    let stores = || world.edges.iter().map(|edge| &edge.store).chain([&hub]);
    let is_pushed = |key: &str| key.starts_with("shops/");
    world.unreplaced.retain(|(key, value)| {
        is_pushed(key) && !stores().any(|store| store.conflicts.contains(value))
    });
    let has = |store: &Store, (key, value): &(String, Content)| {
        store.nodes.iter().any(|node| node.entry(key).content.as_ref() == Some(value))
    };
    world.unreplaced.extract_if(.., |write| !stores().any(|store| has(store, write))).collect()
}

#[test]
fn an_edge_without_a_second_writer_lists_no_conflict() {
    for seed in 0..10 {
        let mut simulation = Simulation::new(seed);
        simulation.world().hub = Store::new(1);
        simulation.repair();
        (0..4).for_each(|_| run(&mut simulation, 5));
        simulation.repair();
        assert_eq!(simulation.world().edges[0].store.conflicts, []);
        assert_eq!(simulation.world().edges[0].store.lost_deletes, []);
    }
}
