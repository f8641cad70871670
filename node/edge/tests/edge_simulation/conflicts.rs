//! Disks go back or are replaced while writes are pending, among all other faults. Either version may then win, but none vanishes.

use kvs_edge::is_within;
use kvs_edge::message::Content;

use crate::store::{Node, Store};
use crate::world::{DAY, Edge, PUSHED, Simulation, World};

pub(crate) fn trial(seed: u64) {
    let mut simulation = Simulation::new(seed);
    let keys = 2 + simulation.world().below(20);
    // The deletes that an edge still had when the hub was restored. They are owed as long as it keeps its disk.
    let mut owed: Vec<(String, u64)> = Vec::new();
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
        check(&mut world, &owed);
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
        owed.retain(|(key, _)| choice == 0 || !is_within(key, PUSHED[at]));
        let _lost_with_the_disk = (take_missing(&mut world), take_undone(&mut world, &owed));
        if choice == 0 {
            owed.clone_from(&world.deletes);
        }
        drop(world);
        simulation.boot(at);
    }
    run(&mut simulation, keys);
    simulation.world().ledger.clear();
    simulation.repair();
    check(&mut simulation.world(), &[]);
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
    let _lost_with_the_disk = (take_missing(&mut world), take_undone(&mut world, &[]));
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
    check(&mut simulation.world(), &[]);
}

fn run(simulation: &mut Simulation, keys: usize) {
    let steps = simulation.world().below(300);
    for _ in 0..steps {
        crate::act(simulation, keys);
        simulation.advance(200);
    }
}

fn check(world: &mut World, owed: &[(String, u64)]) {
    assert_eq!(take_missing(world), [], "these writes were discarded silently");
    assert_eq!(take_undone(world, owed), [], "these deletes were undone silently");
}

/// As [`take_missing`], for deletes.
///
/// A restored hub has a deleted key until the edge has compared, and the edge needs no tombstone to delete it again. So an
/// `owed` delete stays tracked while only the hub has its key.
fn take_undone(world: &mut World, owed: &[(String, u64)]) -> Vec<(String, u64)> {
    let mut hub = world.hub.clone();
    hub.converge(world.now);
    let stores = || world.edges.iter().map(|edge| &edge.store).chain([&hub]);
    world.deletes.retain(|(key, time)| {
        let mut listed = stores().flat_map(|store| &store.lost_deletes);
        key.starts_with("shops/") && !listed.any(|(lost, at)| lost == key && at >= time)
    });
    let has = |node: &Node, key: &str| node.entry(key).content.is_some();
    let is_only_at_hub = |key: &str| {
        let mut nodes = world.edges.iter().flat_map(|edge| &edge.store.nodes);
        has(&hub.nodes[0], key) && !nodes.any(|node| has(node, key))
    };
    let is_open = |it: &(String, u64)| {
        stores().any(|store| store.has_tombstone(it)) || owed.contains(it) && is_only_at_hub(&it.0)
    };
    let ended = world.deletes.extract_if(.., |it| !is_open(it));
    ended.filter(|(key, _)| has(&hub.nodes[0], key)).collect()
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

#[test]
fn a_delete_that_is_owed_to_a_restored_hub_counts_as_undone_once_the_edge_has_the_key() {
    let (simulation, key) = (Simulation::new(0), "shops/1/stock");
    let world = &mut *simulation.world();
    let (value, deleted, now) = (Some(Content::default()), world.tick(), world.tick());
    let owed = [(key.to_owned(), deleted)];
    world.deletes = owed.to_vec();
    world.hub.write(0, key, value.clone(), now);
    assert_eq!(take_undone(world, &owed), []);
    world.edges[0].store.write(0, key, value, now);
    assert_eq!(take_undone(world, &owed), owed);
}
