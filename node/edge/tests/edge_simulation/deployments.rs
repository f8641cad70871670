//! The edge never has half of a deployment without a warning, and confirms only what it has.

use std::ops::Range;

use bytes::Bytes;

use crate::world::{DAY, Edge, PULLED, PUSHED, Simulation, World};

const MIB: usize = 1 << 20;

/// The second edge pulls two parts of the deployed prefix.
fn start(seed: u64, omits_settlements: bool) -> Simulation {
    let mut simulation = Simulation::new(seed);
    let pulled = &["catalog/a", "catalog/b"];
    simulation.world().omits_settlements = omits_settlements;
    simulation.world().edges[1] = Edge { invited: pulled, pulled, ..Edge::new(1, PUSHED[1]) };
    simulation.restart_alone(1, 0);
    simulation
}

fn key(number: usize) -> String {
    format!("{PULLED}/{}/{number}", ["a", "b", "c"][number % 3])
}

pub(crate) fn trial(seed: u64) {
    assert_eq!(count_halves(seed, false), 0, "half of a deployment, and no warning");
}

/// If the hub marks no answer, the edge writes each as it comes.
#[test]
fn the_same_check_finds_halves_if_nothing_is_held_back() {
    assert!((0..5).filter(|seed| count_halves(*seed, true) > 0).count() >= 4);
}

fn count_halves(seed: u64, omits_settlements: bool) -> usize {
    let mut simulation = start(seed, omits_settlements);
    let keys = 4 + simulation.world().below(40);
    let data = Bytes::from(vec![0; if seed % 8 == 7 { MIB } else { 1 }]);
    for _ in 0..2 {
        for _ in 0..800 {
            act(&mut simulation, keys, &data);
            simulation.advance(200);
        }
        let last = simulation.world().deploy(0, Vec::new());
        simulation.repair();
        let confirmed = &simulation.world().deployments.confirmed;
        assert!(
            omits_settlements || confirmed.values().eq(&[last; 2]),
            "{confirmed:?} lack {last}"
        );
    }
    simulation.world().deployments.silent_halves
}

fn act(simulation: &mut Simulation, keys: usize, data: &Bytes) {
    let mut world = simulation.world();
    let (edge, from, to) = (world.below(2), world.hub_node(), world.hub_node());
    match world.below(400) {
        0..25 => {
            let (first, count) = (world.below(keys), world.below(keys.min(12) + 1));
            let mut change = |at| (key(at % keys), (world.below(4) > 0).then(|| data.clone()));
            let changes = (first..first + count).map(&mut change).collect();
            world.deploy(from, changes);
        }
        25..60 => world.hub.replicate(from, to),
        60..90 => {
            let share = world.below(3);
            world.hub.repair_partly(from, to, |at| at % 3 == share);
        }
        choice @ 90..95 => world.edges[edge].is_offline = choice == 90,
        95..98 => world.loss = [0.0, 0.02, 0.2][world.below(3)],
        choice @ 98..103 => world.is_busy = choice == 98,
        choice @ 103..110 => world.forbidden = (choice == 103).then_some(PULLED),
        choice @ 110..117 => world.unwritable = (choice == 110).then(|| key(0)),
        117..119 => {
            // The first outlasts a cursor, and the second brings the daily comparison.
            world.now += [180_000, 2 * DAY][world.below(2)];
            world.purge();
        }
        119..121 => {
            drop(world);
            simulation.start(edge, 0);
        }
        _ => {}
    }
}

fn deploy(world: &mut World, keys: Range<usize>, bytes: usize) -> u64 {
    let data = Bytes::from(vec![0; bytes]);
    world.deploy(0, keys.map(|at| (key(at), Some(data.clone()))).collect())
}

/// A hub of one node with small answers, whose edges have a first deployment.
fn deployed(keys: usize) -> Simulation {
    let mut simulation = start(0, false);
    simulation.world().hub.nodes.truncate(1);
    simulation.world().page = 2;
    deploy(&mut simulation.world(), 0..keys, 1);
    simulation.repair();
    simulation
}

fn run(simulation: &mut Simulation, steps: usize, millis: u64) {
    (0..steps).for_each(|_| simulation.advance(millis));
}

fn has(simulation: &Simulation, number: usize) -> bool {
    let world = simulation.world();
    world.edges[0].store.nodes[0].entry(&key(number)).content == world.ledger[&key(number)]
}

fn has_warned(simulation: &Simulation, words: &str) -> bool {
    let events = &simulation.world().edges[0].saved.0.status.events;
    events.iter().any(|event| event.text.contains(words))
}

#[test]
fn a_slow_link_that_keeps_breaking_brings_a_whole_deployment_without_a_warning() {
    let mut simulation = deployed(60);
    simulation.world().edges[0].is_offline = true;
    let id = deploy(&mut simulation.world(), 0..60, 1);
    // Each connection is too short for all values, and each break makes the comparison start over.
    for _ in 0..12 {
        simulation.world().edges[0].is_offline = true;
        run(&mut simulation, 50, 4_000);
        simulation.world().edges[0].is_offline = false;
        run(&mut simulation, 130, 200);
    }
    run(&mut simulation, 200, 200);
    assert!(!has_warned(&simulation, "deployment"));
    let deployments = &simulation.world().deployments;
    assert_eq!((deployments.silent_halves, deployments.confirmed[&0]), (0, id));
}

#[test]
fn a_broken_repair_holds_changes_back_for_ten_seconds_and_then_warns() {
    let mut simulation = deployed(6);
    let mut world = simulation.world();
    let second = world.hub.nodes[0].clone();
    world.hub.nodes.push(second);
    let id = world.deploy(1, (0..6).map(|at| (key(at), Some(Bytes::new()))).collect());
    world.hub.repair_partly(1, 0, |at| at % 2 == 1);
    let origin = world.hub.nodes.remove(1);
    drop(world);
    run(&mut simulation, 95, 100);
    assert!(!(0..6).any(|at| has(&simulation, at)));
    run(&mut simulation, 50, 100);
    assert_eq!((0..6).filter(|at| has(&simulation, *at)).count(), 3);
    assert!(has_warned(&simulation, "could not prove"));
    let mut world = simulation.world();
    assert!(world.edges[0].saved.0.status.error.as_ref().unwrap().contains("part of a deployment"));
    assert_ne!(world.deployments.confirmed[&0], id);
    world.hub.nodes.push(origin);
    drop(world);
    simulation.repair();
    let deployments = &simulation.world().deployments;
    assert_eq!((deployments.silent_halves, deployments.confirmed[&0]), (0, id));
    assert!(deployments.warned_halves > 0);
}

#[test]
fn the_end_of_a_warning_is_saved_while_another_problem_is_shown() {
    let mut simulation = deployed(6);
    let mut world = simulation.world();
    world.forbidden = Some(PUSHED[0]);
    world.change(&format!("{}/stock", PUSHED[0]), true);
    let second = world.hub.nodes[0].clone();
    world.hub.nodes.push(second);
    world.deploy(1, vec![(key(0), Some(Bytes::new()))]);
    world.hub.repair_partly(1, 0, |_| true);
    let origin = world.hub.nodes.remove(1);
    drop(world);
    run(&mut simulation, 1_000, 100);
    let mut world = simulation.world();
    assert!(world.edges[0].saved.0.is_partial);
    world.hub.nodes.push(origin);
    world.hub.replicate(1, 0);
    drop(world);
    run(&mut simulation, 30, 100);
    assert!(!simulation.world().edges[0].saved.0.is_partial);
}

#[test]
fn an_edge_holds_eight_mebibytes_and_no_more() {
    for (bytes, is_too_much) in [(MIB - 200, false), (MIB, true)] {
        let mut simulation = deployed(8);
        deploy(&mut simulation.world(), 0..8, bytes);
        simulation.repair();
        assert_eq!(has_warned(&simulation, "8 MiB"), is_too_much);
    }
}

#[test]
fn a_key_that_changes_all_the_time_delays_no_deployment() {
    let mut simulation = deployed(20);
    deploy(&mut simulation.world(), 1..20, 1);
    for _ in 0..100 {
        deploy(&mut simulation.world(), 0..1, 1);
        simulation.advance(20);
    }
    assert!(has(&simulation, 1) && !has_warned(&simulation, "deployment"));
}

#[test]
fn keys_that_change_faster_than_the_link_carries_them_starve_no_other() {
    let mut simulation = deployed(8);
    deploy(&mut simulation.world(), 7..8, 1);
    for _ in 0..200 {
        deploy(&mut simulation.world(), 0..7, 1);
        simulation.advance(100);
    }
    assert!(has(&simulation, 7) && has_warned(&simulation, "faster than the link"));
}

#[test]
fn a_key_that_the_edge_cannot_write_blocks_no_other_and_nothing_is_confirmed() {
    let mut simulation = deployed(6);
    simulation.world().unwritable = Some(key(0));
    let id = deploy(&mut simulation.world(), 0..6, 1);
    simulation.settle();
    assert!((1..6).all(|at| has(&simulation, at)) && has_warned(&simulation, "refused"));
    assert!(simulation.world().deployments.confirmed.values().all(|last| *last < id));
    simulation.repair();
    assert_eq!(simulation.world().deployments.confirmed[&0], id);
}
