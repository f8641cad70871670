//! Disks that are full or refuse writes while their nodes keep running. For peers, a hung disk is like a failing one.
//! Damage is only announced here; `faults/damage.rs` has reads that fail.

use kvs_core::engine::{DiskFault, Input, Phase};
use kvs_core::{Command, Condition, RecordId, VersionId};
use rand::RngExt as _;
use uuid::Uuid;

use crate::ledger;
use crate::links::{Shape, pair};
use crate::seeds::each_seed;
use crate::sites::{HEALING_TIME, SECOND, check_proofs};
use crate::trials::{TOMBSTONE_RETENTION, check};
use crate::world::World;

impl World {
    pub(crate) fn set_disk_fault(&mut self, at: usize, fault: Option<DiskFault>) {
        self.note(at, format_args!("disk: {fault:?}"));
        self.machines[at].disk.set_fault(fault);
        self.step(at, Input::Disk(fault));
    }

    fn break_disk(&mut self, at: usize) -> DiskFault {
        let fault =
            [DiskFault::Damaged, DiskFault::Full, DiskFault::Failing][self.rng.random_range(0..3)];
        self.set_disk_fault(at, Some(fault));
        fault
    }

    fn heal_disks_and_check(mut self) -> Result<String, String> {
        (0..self.machines.len()).for_each(|at| self.set_disk_fault(at, None));
        check(&mut self, HEALING_TIME).map(|()| String::new())
    }

    /// Starts a node, which must not wait for those with a faulty disk.
    fn start_promptly(&mut self, at: usize) -> Result<(), String> {
        self.start_within(at, SECOND);
        self.run(20 * SECOND);
        self.expect(self.phase(at) == Some(Phase::Serving), "the started node serves")
    }
}

#[test]
fn healthy_nodes_replicate_restart_and_join_beside_a_gateway_with_a_faulty_disk() {
    each_seed("disks-gateway", 20, |seed| {
        let mut world = World::with_sites(seed, &[3, 3], Shape::Star, TOMBSTONE_RETENTION)?;
        world.run(10 * SECOND);
        let (listening, dialling) = world.open_links().pop_first().unwrap();
        let sick = if world.rng.random() { listening } else { dialling };
        let neighbour = sick / 3 * 3 + (sick + 1) % 3;
        let fault = world.break_disk(sick);
        let row = world.write_new_value(neighbour);
        world.run_until("all healthy nodes have the write", SECOND, |world| {
            (0..6).all(|at| at == sick || world.has(at, &row))
        })?;
        let peers = world.status(neighbour).unwrap().peers;
        let named: Vec<_> =
            peers.iter().filter_map(|peer| Some((peer.node, peer.disk_fault?))).collect();
        world.expect(named == [(world.id(sick).unwrap(), fault)], "the status names the node")?;
        world.crash(neighbour);
        world.start_promptly(neighbour)?;
        world.lose_disk(neighbour);
        world.start_promptly(neighbour)?;
        world.expect(world.has(neighbour, &row), "a new node has all data")?;
        world.set_disk_fault(sick, None);
        world.run_until("the node serves again", SECOND / 100, World::are_all_serving)?;
        world
            .expect(fault == DiskFault::Full || world.has(sick, &row), "it has caught up first")?;
        world.heal_disks_and_check()
    });
}

#[test]
fn a_full_node_takes_the_deletes_behind_a_value_and_serves_if_all_are_full() {
    each_seed("disks-all-full", 5, |seed| {
        let mut world = World::new(seed, 2, TOMBSTONE_RETENTION);
        check(&mut world, HEALING_TIME)?;
        let row = world.write_new_value(0);
        world.run(SECOND);
        world.set_disk_fault(1, Some(DiskFault::Full));
        world.write_new_value(0);
        world.set_disk_fault(0, Some(DiskFault::Full));
        world.crash(1);
        world.start_promptly(1)?;
        let uuid = VersionId::new(Uuid::from_u128(world.rng.random()));
        let delete = Command::Delete { condition: Condition::Always, uuid };
        world.write(0, &RecordId::decode(&row).unwrap(), delete);
        world.run(SECOND);
        let head = ledger::head(&*world.machines[1].disk, &row);
        world
            .expect(head.is_some_and(|head| head.absent_from().is_some()), "the delete arrives")?;
        world.heal_disks_and_check()
    });
}

#[test]
fn no_fault_of_a_disk_loses_a_write_or_makes_a_proof_false() {
    each_seed("disks-trouble", 20, |seed| {
        let mut world = World::with_any_sites(seed, TOMBSTONE_RETENTION)?;
        let mut rows = Vec::new();
        for _ in 0..30 {
            let at = world.rng.random_range(0..world.machines.len());
            if world.rng.random_bool(0.3) {
                world.break_disk(at);
            } else {
                world.set_disk_fault(at, None);
                if world.phase(at) == Some(Phase::Serving) && !world.refuses_writes(at) {
                    rows.push(world.write_new_value(at));
                }
            }
            world.run_with_clients(SECOND, seed % 2 == 0);
            check_proofs(&world, &rows)?;
        }
        world.heal_disks_and_check()
    });
}

#[test]
fn the_lag_of_a_site_includes_the_members_of_which_nothing_arrives() {
    each_seed("disks-lag", 3, |seed| {
        let mut world = World::with_sites(seed, &[2, 1], Shape::Star, TOMBSTONE_RETENTION)?;
        world.network.cuts = [pair(0, 1)].into();
        world.run(20 * SECOND);
        let lag = world.status(2).unwrap().sites[0].lag;
        world.expect(lag >= Some(19 * SECOND), &format!("{lag:?} is 20 s")).map(|()| String::new())
    });
}
