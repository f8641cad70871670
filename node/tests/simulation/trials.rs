//! Whole clusters: they form, survive faults, and neither lose a write nor bring a delete
//! back.

use std::time::Duration;

use kvs_core::engine::Phase;
use rand::RngExt as _;

use crate::seeds::each_seed;
use crate::world::World;

pub(crate) const TOMBSTONE_RETENTION: Duration = Duration::from_secs(3);

/// Ends all faults. Fails if the nodes do not converge, or have lost a write or brought a delete back.
pub(crate) fn check(world: &mut World, limit: Duration) -> Result<(), String> {
    world.heal(limit).map_err(|error| world.with_log(&error))?;
    let lost = world.lost_writes();
    if lost.is_empty() { Ok(()) } else { Err(world.with_log(&lost.join("\n"))) }
}

#[test]
fn nodes_that_start_together_form_one_cluster_and_converge() {
    each_seed("together", 20, |seed| {
        let mut world = World::new(seed, 3, TOMBSTONE_RETENTION);
        for at in 0..3 {
            world.start_within(at, Duration::from_secs(5));
        }
        world.run_with_clients(Duration::from_secs(20), false);
        check(&mut world, Duration::from_secs(30))?;
        if world.ledger.len() < 20 {
            return Err(format!("only {} writes\n{}", world.ledger.len(), world.log.join("\n")));
        }
        Ok(format!("{} writes, {:?}", world.ledger.len(), world.bytes))
    });
}

#[test]
fn no_fault_loses_a_write_or_brings_a_delete_back() {
    each_seed("trouble", 60, |seed| {
        let count = 3 + usize::try_from(seed % 3).unwrap();
        let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
        for at in 0..count {
            world.start_within(at, Duration::from_secs(3));
        }
        world.run_with_clients(Duration::from_mins(1), true);
        check(&mut world, Duration::from_mins(2))?;
        Ok(format!("{} writes, {:?}", world.ledger.len(), world.bytes))
    });
}

#[test]
fn three_nodes_form_one_cluster_whatever_order_they_start_in() {
    each_seed("start-order", 50, |seed| {
        let mut world = World::new(seed, 3, TOMBSTONE_RETENTION);
        for at in 0..3 {
            let late = if world.rng.random_bool(0.2) { 20 } else { 2 };
            world.start_within(at, Duration::from_secs(late));
        }
        if world.rng.random_bool(0.5) {
            let at = world.rng.random_range(0..3);
            let pause = Duration::from_millis(world.rng.random_range(0..8_000));
            world.run_with_clients(pause, false);
            world.lose_disk(at);
            world.start_within(at, Duration::from_secs(3));
        }
        for _ in 0..10 {
            world.run_with_clients(Duration::from_secs(3), false);
            world.forget_lost_members();
        }
        check(&mut world, Duration::from_mins(1))?;
        let lists = world.member_lists();
        let is_one = lists.len() == 3 && lists.windows(2).all(|pair| pair[0] == pair[1]);
        if is_one { Ok(String::new()) } else { Err(format!("{lists:?}\n{}", world.log.join("\n"))) }
    });
}

#[test]
fn a_node_whose_seed_nodes_do_not_answer_founds_no_cluster() {
    each_seed("alone", 3, |seed| {
        let mut world = World::new(seed, 3, TOMBSTONE_RETENTION);
        world.start_within(0, Duration::from_secs(1));
        world.run(Duration::from_hours(1));
        match world.phase(0) {
            Some(Phase::Uninitialized) => Ok(String::new()),
            phase => Err(format!("{phase:?}")),
        }
    });
}
