//! Sites that restart: with a working link they catch up before they serve, and without one they serve what they have.

use std::ops::Range;

use kvs_core::RecordId;
use kvs_core::account::AccountPath;
use kvs_core::engine::{DiskFault, Phase};
use rand::RngExt as _;

use crate::links::Shape;
use crate::seeds::each_seed;
use crate::sites::SECOND;
use crate::trials::TOMBSTONE_RETENTION;
use crate::world::World;

/// Restarts machines that miss a write of `writer`, and returns its row. A sync over a link then takes many seconds.
fn restart_behind(world: &mut World, machines: Range<usize>, writer: usize) -> Vec<u8> {
    world.run(10 * SECOND);
    machines.clone().for_each(|at| world.crash(at));
    let row = world.write_new_value(writer);
    world.run(10 * SECOND);
    world.links.delay = SECOND / 2;
    machines.for_each(|at| world.start_within(at, SECOND));
    row
}

fn none_serves_without(world: &mut World, row: &[u8]) -> Result<String, String> {
    let is_early = |world: &World| {
        (0..world.machines.len())
            .any(|at| world.phase(at) == Some(Phase::Serving) && !world.has(at, row))
    };
    world
        .run_until("all serve", SECOND / 100, |world| is_early(world) || world.are_all_serving())?;
    world.expect(!is_early(world), "a node that serves has the write").map(|()| String::new())
}

#[test]
fn no_node_serves_before_a_slow_link_has_brought_what_its_site_missed() {
    each_seed("restarts-backlog", 10, |seed| {
        for (sizes, shape, restarted, writer) in [
            (&[1, 3][..], Shape::Star, 1..4, 0),
            (&[3, 1], Shape::Star, 0..3, 3),
            (&[2, 1, 2], Shape::Mesh, 0..3, 4),
            // The write has to pass through a site that restarts as well.
            (&[2, 2, 1], Shape::Star, 0..4, 4),
        ] {
            let mut world = World::with_sites(seed, sizes, shape, TOMBSTONE_RETENTION)?;
            let row = restart_behind(&mut world, restarted, writer);
            none_serves_without(&mut world, &row)?;
        }
        Ok(String::new())
    });
}

/// A sync that the other node begins leaves out what was written in the last moments.
#[test]
fn no_node_serves_without_a_write_that_just_precedes_its_start() {
    each_seed("restarts-recent", 30, |seed| {
        for (sizes, restarted, writer) in
            [([1, 1], 0..1, 1), ([1, 1], 1..2, 0), ([1, 2], 1..3, 0), ([2, 1], 0..1, 2)]
        {
            let mut world = World::with_sites(seed, &sizes, Shape::Star, TOMBSTONE_RETENTION)?;
            world.run(10 * SECOND);
            restarted.clone().for_each(|at| world.crash(at));
            world.run(10 * SECOND);
            let row = world.write_new_value(writer);
            world.run(SECOND / 4);
            // The link may still be down, if each attempt to open it has gone to the stopped gateway.
            world.run_until("the running nodes have the write", SECOND / 100, |world| {
                (0..world.machines.len()).all(|at| restarted.contains(&at) || world.has(at, &row))
            })?;
            restarted.for_each(|at| world.start_within(at, SECOND / 10));
            none_serves_without(&mut world, &row)?;
        }
        Ok(String::new())
    });
}

#[test]
fn a_revocation_arrives_first_although_either_site_has_no_space_for_values() {
    each_seed("restarts-full", 10, |seed| {
        for full in [0, 1] {
            let mut world = World::with_sites(seed, &[1, 1], Shape::Star, TOMBSTONE_RETENTION)?;
            world.run(10 * SECOND);
            world.crash(0);
            world.write_new_value(1);
            world.crash(1);
            world.start_within(0, SECOND);
            world.run(15 * SECOND);
            world.write_new_value(0);
            let key = AccountPath::Revocation(world.revoke_token(0)).key().unwrap();
            world.set_disk_fault(full, Some(DiskFault::Full));
            world.links.delay = SECOND / 2;
            world.start_within(1, SECOND);
            none_serves_without(&mut world, &RecordId::value(key).encode())?;
        }
        Ok(String::new())
    });
}

#[test]
fn a_site_that_starts_with_clocks_ten_days_ahead_catches_up() {
    each_seed("restarts-ahead", 10, |seed| {
        let mut world = World::with_sites(seed, &[1, 2], Shape::Star, TOMBSTONE_RETENTION)?;
        let row = restart_behind(&mut world, 1..3, 0);
        (1..3).for_each(|at| world.set_clock_skew(at, 10 * 24 * 3_600_000));
        none_serves_without(&mut world, &row)
    });
}

#[test]
fn a_site_goes_on_waiting_if_its_gateway_restarts_while_it_catches_up() {
    each_seed("restarts-gateway", 10, |seed| {
        let mut world = World::with_sites(seed, &[1, 3], Shape::Star, TOMBSTONE_RETENTION)?;
        let row = restart_behind(&mut world, 1..4, 0);
        world.run(7 * SECOND);
        let (_, gateway) = world.open_links().pop_first().unwrap();
        world.crash(gateway);
        world.start_within(gateway, 3 * SECOND);
        none_serves_without(&mut world, &row)
    });
}

#[test]
fn sites_that_all_restart_do_not_wait_for_each_other_or_for_a_dead_link() {
    each_seed("restarts-all", 10, |seed| {
        let mut world = World::with_any_sites(seed, TOMBSTONE_RETENTION)?;
        let (last, is_cut) = (world.site_count() - 1, world.rng.random::<bool>());
        if is_cut {
            world.cut_site_off(last);
        }
        for at in 0..world.machines.len() {
            world.crash(at);
            world.start_within(at, SECOND);
        }
        world.run(10 * SECOND);
        let serves = world.machines_at(last).all(|at| world.phase(at) == Some(Phase::Serving));
        world.expect(serves || !is_cut, "a site without a link serves")?;
        world.run(20 * SECOND);
        world.expect(world.are_all_serving(), "all serve").map(|()| String::new())
    });
}
