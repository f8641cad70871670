//! Copies of a site's disks that start in a network of their own, with links to the original cluster.
//!
//! One law holds in every trial: without such a copy, no node reports a twin ([`World::check_for_false_twin`]).

use std::ops::Range;
use std::time::Duration;

use kvs_core::engine::Twin;
use rand::RngExt as _;

use crate::links::Shape;
use crate::seeds::each_seed;
use crate::sites::SECOND;
use crate::trials::TOMBSTONE_RETENTION;
use crate::world::{Machine, World};

impl World {
    pub(crate) fn check_for_false_twin(&self, at: usize) {
        let has_copies = self.machines.iter().any(|machine| machine.copied_site.is_some());
        assert!(has_copies || self.twin(at).is_none(), "{}", self.with_log("a false twin"));
    }

    fn twin(&self, at: usize) -> Option<Twin> {
        self.machines[at].node.as_ref()?.engine.twin()
    }

    /// Starts copies of machines of one site. They are cut off until the network is repaired.
    fn copy_machines(&mut self, originals: Range<usize>) -> Range<usize> {
        let site = self.site_count();
        let copies = self.machines.len()..self.machines.len() + originals.len();
        for at in originals {
            let original = &self.machines[at];
            self.machines.push(Machine {
                site: Some(site),
                copied_site: original.site,
                links: original.links.clone(),
                seeds: copies.clone().collect(),
                ..Machine::new(original.disk.image())
            });
        }
        self.cut_site_off(site);
        copies.clone().for_each(|at| self.start_within(at, SECOND));
        copies
    }

    fn restart_site(&mut self, site: usize) {
        for at in self.machines_at(site) {
            self.crash(at);
            self.start_within(at, SECOND);
        }
    }

    fn expect_twins(&self, machines: Range<usize>, twin: Option<Twin>) -> Result<(), String> {
        let found: Vec<_> = machines.map(|at| self.twin(at)).collect();
        self.expect(found.iter().all(|one| *one == twin), &format!("{found:?} are all {twin:?}"))
    }

    /// The writes of these machines reach each other, and none of them has the row.
    fn expect_replication_without(&mut self, all: Range<usize>, row: &[u8]) -> Result<(), String> {
        self.expect(all.clone().all(|at| !self.refuses_writes(at)), "the originals take writes")?;
        let rows: Vec<_> = all.clone().map(|at| self.write_new_value(at)).collect();
        self.run(10 * SECOND);
        let has_all = |at| rows.iter().all(|row| self.has(at, row));
        self.expect(all.clone().all(has_all), "the originals replicate")?;
        self.expect(all.into_iter().all(|at| !self.has(at, row)), "the copy's write stays out")
    }
}

#[test]
fn a_copy_of_a_site_is_kept_out_and_reported_while_the_original_goes_on() {
    each_seed("twins", 20, |seed| {
        for (sizes, shape, copied) in [
            (&[1, 1][..], Shape::Star, 1..2),
            (&[3, 1], Shape::Star, 3..4),
            (&[2, 2], Shape::Star, 2..4),
            (&[2, 3], Shape::Star, 4..5),
            (&[2, 2], Shape::Mutual, 0..2),
            (&[1, 2, 2], Shape::Mesh, 3..5),
        ] {
            let mut world = World::with_sites(seed, sizes, shape, TOMBSTONE_RETENTION)?;
            let (originals, sites) = (0..world.machines.len(), sizes.len());
            let site = world.machines[copied.start].site.unwrap();
            if matches!(shape, Shape::Mutual) {
                world.run(10 * SECOND);
            }
            let copies = world.copy_machines(copied.clone());
            world.run(15 * SECOND);
            let row = world.write_new_value(copies.start);
            if world.rng.random() {
                // The copy has now run for longer than the original.
                world.restart_site(site);
                world.run(20 * SECOND);
            }
            world.network.site_cuts.clear();
            world.run(20 * SECOND);
            world.expect_twins(copies.clone(), Some(Twin::Copy))?;
            world.expect_twins(copied.clone(), Some(Twin::Original))?;
            for at in originals.clone().filter(|at| !copied.contains(at)) {
                let reported = world.status(at).unwrap().other_twins.len();
                world.expect(reported == copied.len(), "the other nodes report the twins")?;
            }
            world.expect_replication_without(originals.clone(), &row)?;

            for site in 0..sites {
                world.restart_site(site);
                world.run(25 * SECOND);
            }
            world.expect_replication_without(originals.clone(), &row)?;

            copies.for_each(|at| world.crash(at));
            world.run(20 * SECOND);
            world.expect_twins(originals, None)?;
            world.expect(world.status(0).unwrap().other_twins.is_empty(), "the reports end")?;
        }
        Ok(String::new())
    });
}

#[test]
fn a_copy_of_the_site_that_is_dialled_is_kept_out() {
    each_seed("twins-dialled", 10, |seed| {
        let mut world = World::with_sites(seed, &[2, 2], Shape::Star, TOMBSTONE_RETENTION)?;
        let copies = world.copy_machines(0..2);
        world.run(15 * SECOND);
        let row = world.write_new_value(copies.start);
        world.network.site_cuts.clear();
        world.set_links(1, 0..3);
        world.run(20 * SECOND);
        world.expect_twins(copies, Some(Twin::Copy))?;
        world.expect_twins(0..2, Some(Twin::Original))?;
        world.expect_replication_without(0..4, &row).map(|()| String::new())
    });
}

#[test]
fn a_copy_that_gets_in_during_a_partition_refuses_writes_once_the_original_is_back() {
    each_seed("twins-partition", 10, |seed| {
        // A copy that has missed purged tombstones would be refused for that.
        let mut world = World::with_sites(seed, &[2, 2], Shape::Star, Duration::from_hours(24))?;
        let copies = world.copy_machines(2..4);
        world.run(5 * SECOND);
        world.network.site_cuts = [(0, 1)].into();
        world.run(20 * SECOND);
        world.network.site_cuts.clear();
        world.run(20 * SECOND);
        world.expect_twins(copies.clone(), Some(Twin::Second))?;
        world.expect_twins(2..4, Some(Twin::Original))?;
        copies.for_each(|at| world.crash(at));
        world.run(20 * SECOND);
        world.expect_replication_without(0..4, b"none").map(|()| String::new())
    });
}

#[test]
fn twins_that_dial_at_the_same_moment_do_not_both_keep_a_link() {
    each_seed("twins-race", 20, |seed| {
        let mut world = World::with_sites(seed, &[3, 1], Shape::Star, TOMBSTONE_RETENTION)?;
        world.links.delay = SECOND / 4;
        let copies = world.copy_machines(3..4);
        world.cut_site_off(1);
        world.run(15 * SECOND);
        world.network.site_cuts.clear();
        world.run(40 * SECOND);
        world.expect(world.open_links().len() == 1, "one link remains")?;
        world.expect(world.refuses_writes(copies.start), "the copy refuses writes")?;
        world.expect_twins(3..4, Some(Twin::Original)).map(|()| String::new())
    });
}

#[test]
fn a_site_that_returns_before_its_link_is_found_dead_is_no_twin_and_catches_up() {
    each_seed("twins-return", 10, |seed| {
        for sizes in [[1, 1], [2, 1], [2, 2]] {
            let mut world = World::with_sites(seed, &sizes, Shape::Mutual, TOMBSTONE_RETENTION)?;
            for site in [0, 1, 1, 0] {
                world.run(10 * SECOND);
                world.restart_site(site);
                let row = world.write_new_value(world.machines_at(1 - site).start);
                world.run_until("all serve", SECOND / 10, World::are_all_serving)?;
                let has_all = world.machines_at(site).all(|at| world.has(at, &row));
                world.expect(has_all, "the site has caught up")?;
            }
        }
        Ok(String::new())
    });
}
