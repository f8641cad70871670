//! Nodes that return after they missed deletes, were forgotten, or were copied.

use std::time::Duration;

use kvs_core::engine::{Input, Phase};
use kvs_core::members::MemberState;
use rand::RngExt as _;

use crate::seeds::each_seed;
use crate::trials::{TOMBSTONE_RETENTION, check};
use crate::world::World;

const CONVERGENCE_LIMIT: Duration = Duration::from_mins(2);

/// A cluster with some data.
fn cluster(seed: u64, count: usize) -> World {
    let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
    for at in 0..count {
        world.start_within(at, Duration::from_secs(1));
    }
    world.run_with_clients(Duration::from_secs(15), false);
    world
}

impl World {
    /// Whether two nodes with the same id both know it.
    fn both_know_their_duplicate(&self, at: usize, copy: usize) -> bool {
        let both = [at, copy].map(|at| &self.machines[at]);
        let running = both.iter().all(|machine| machine.node.is_some());
        let same = both[0].disk_id() == both[1].disk_id();
        !(running && same) || both.iter().all(|machine| machine.has_duplicate)
    }
}

#[test]
fn a_forgotten_node_returns_with_another_id_and_brings_no_delete_back() {
    each_seed("given-up", 20, |seed| {
        let mut world = cluster(seed, 3);
        let away = world.rng.random_range(0..3);
        let id = world.machines[away].disk_id();
        world.network.island = [away].into();
        world.run_with_clients(Duration::from_secs(5), false);
        let crashed = world.rng.random_bool(0.5);
        if crashed {
            world.crash(away);
        }
        world.run_with_clients(Duration::from_secs(3), false);
        let other = (away + 1) % 3;
        world.forget(other, id);
        world.run_with_clients(Duration::from_secs(20), false);
        check(&mut world, CONVERGENCE_LIMIT)?;
        world.expect(world.machines[away].disk_id() != id, "it is another node")?;
        world.expect(
            world.member_state(other, id) == Some(MemberState::Forgotten),
            "it is forgotten",
        )?;
        Ok(format!("{} writes", world.ledger.len()))
    });
}

#[test]
fn a_restored_disk_brings_no_delete_back() {
    each_seed("set-back", 20, |seed| {
        let mut world = cluster(seed, 3);
        let at = world.rng.random_range(0..3);
        let image = world.machines[at].disk.image();
        let long = Duration::from_secs(world.rng.random_range(1..30));
        world.run_with_clients(long, false);
        world.restore_disk(at, &image);
        if world.rng.random_bool(0.5) {
            // Clients write there before it meets other nodes.
            world.network.island = [at].into();
            world.start_within(at, Duration::from_millis(1));
            world.run_with_clients(Duration::from_secs(40), false);
        }
        check(&mut world, CONVERGENCE_LIMIT)?;
        Ok(format!("{} writes, set back {long:?}", world.ledger.len()))
    });
}

#[test]
fn a_copied_disk_stops_writes_on_both_nodes_and_brings_no_delete_back() {
    each_seed("copied", 20, |seed| {
        let mut world = cluster(seed, 3);
        let at = world.rng.random_range(0..3);
        let copy = world.copy_disk(at);
        if world.rng.random_bool(0.5) {
            // Neither node can know of the other yet.
            world.network.island = [copy].into();
            world.run_with_clients(Duration::from_secs(40), false);
            world.network.island.clear();
        }
        // A node that starts over meanwhile has to find out again.
        for _ in 0..3 {
            world.run_with_clients(Duration::from_secs(1), false);
            if world.both_know_their_duplicate(at, copy) {
                break;
            }
        }
        world.expect(world.both_know_their_duplicate(at, copy), "both know of their duplicate")?;
        world.run_with_clients(Duration::from_secs(20), false);
        let reset = if world.rng.random_bool(0.5) { at } else { copy };
        world.reset_identity(reset);
        world.run_with_clients(Duration::from_secs(20), false);
        check(&mut world, CONVERGENCE_LIMIT)?;
        Ok(format!("{} writes", world.ledger.len()))
    });
}

#[test]
fn two_halves_that_forgot_each_other_both_remain_until_a_person_decides() {
    each_seed("halves", 20, |seed| {
        let mut world = cluster(seed, 5);
        let ids: Vec<_> = world.machines.iter().map(crate::world::Machine::disk_id).collect();
        let small = [world.rng.random_range(0..2), 2 + world.rng.random_range(0..3)];
        world.network.island = small.into();
        world.run_with_clients(Duration::from_secs(4), false);
        let large: Vec<usize> = (0..5).filter(|at| !small.contains(at)).collect();
        for at in &small {
            world.forget(large[0], ids[*at]);
        }
        for at in &large {
            world.forget(small[0], ids[*at]);
        }
        world.run_with_clients(Duration::from_secs(20), false);
        world.network.island.clear();
        world.run_with_clients(Duration::from_secs(10), false);
        let both_remain = (0..5).all(|at| world.machines[at].disk_id() == ids[at])
            && small.iter().all(|at| world.founded_apart_from(*at) == large);
        world.expect(both_remain, "both halves remain, and report each other")?;
        check(&mut world, CONVERGENCE_LIMIT)?;
        let remained = large.iter().all(|at| world.machines[*at].disk_id() == ids[*at]);
        let gone = small.iter().all(|at| world.machines[*at].disk_id() != ids[*at]);
        world.expect(remained && gone, "only the half that was asked to starts over")?;
        Ok(format!("{} writes", world.ledger.len()))
    });
}

#[test]
fn a_node_that_leaves_hands_over_its_data_and_stays_out_until_it_is_asked_to_join() {
    each_seed("leave", 20, |seed| {
        let mut world = cluster(seed, 3);
        let at = world.rng.random_range(0..3);
        let id = world.machines[at].disk_id();
        world.network.max_delay = Duration::from_millis(100);
        world.run_with_clients(Duration::from_secs(5), false);
        world.leave(at);
        let crashed = world.rng.random_bool(0.3);
        if crashed {
            let pause = Duration::from_millis(world.rng.random_range(0..3_000));
            world.run_with_clients(pause, false);
            world.crash(at);
            world.start_within(at, Duration::from_secs(3));
            world.run_with_clients(Duration::from_secs(5), false);
            world.leave(at);
        }
        world.run_with_clients(Duration::from_secs(20), false);
        world.crash(at);
        world.start_within(at, Duration::from_secs(1));
        world.run_with_clients(Duration::from_secs(40), false);
        world.expect(world.has_left(at), "it left, also after a restart")?;
        check(&mut world, CONVERGENCE_LIMIT)?;
        let other = (at + 1) % 3;
        world
            .expect(world.member_state(other, id) == Some(MemberState::Left), "the others know")?;
        world.step(at, Input::Rejoin);
        world.run(Duration::from_secs(3));
        check(&mut world, CONVERGENCE_LIMIT)?;
        world.expect(world.machines[at].disk_id() != id, "it is another node")?;
        Ok(format!("{} writes", world.ledger.len()))
    });
}

#[test]
fn a_node_that_has_left_also_tells_a_member_that_it_reaches_only_later() {
    each_seed("late notice", 10, |seed| {
        let mut world = cluster(seed, 3);
        let id = world.machines[0].disk_id();
        world.network.island = [2].into();
        world.run(Duration::from_secs(5));
        world.leave(0);
        world.run(Duration::from_secs(20));
        world.expect(world.member_state(1, id) == Some(MemberState::Left), "one member knows")?;
        world.crash(1);
        world.network.island.clear();
        world.run(Duration::from_secs(20));
        world.expect(world.member_state(2, id) == Some(MemberState::Left), "the other knows")?;
        Ok(format!("{} writes", world.ledger.len()))
    });
}

#[test]
fn lost_and_restored_disks_bring_no_delete_back() {
    each_seed("disasters", 40, |seed| {
        let count = 3 + usize::try_from(seed % 3).unwrap();
        disasters(cluster(seed, count))
    });
}

pub(crate) fn disasters(mut world: World) -> Result<String, String> {
    let count = world.machines.len();
    let mut images = Vec::new();
    for _ in 0..6 {
        let time = Duration::from_secs(world.rng.random_range(1..12));
        world.run_with_clients(time, true);
        let at = world.rng.random_range(0..count);
        match world.rng.random_range(0..4) {
            0 => {
                world.lose_disk(at);
                world.start_within(at, Duration::from_secs(3));
            }
            1 => images.push((at, world.machines[at].disk.image())),
            2 => {
                if let Some((at, image)) = images.pop() {
                    world.restore_disk(at, &image);
                    world.start_within(at, Duration::from_secs(3));
                }
            }
            _ => {
                let other = (at + 1) % count;
                let id = world.machines[other].disk_id();
                if world.phase(at) == Some(Phase::Serving) {
                    world.forget(at, id);
                }
            }
        }
        world.forget_lost_members();
    }
    for at in 0..count {
        world.set_clock_skew(at, 0);
    }
    for _ in 0..6 {
        world.reset_empty_cluster();
        world.forget_lost_members();
        world.run_with_clients(Duration::from_secs(5), false);
    }
    check(&mut world, CONVERGENCE_LIMIT)?;
    Ok(format!("{} writes", world.ledger.len()))
}
