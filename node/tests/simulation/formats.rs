//! A cluster of release 0.5 that still writes format 2 or 3 is upgraded member by member.

use std::time::Duration;

use kvs_core::fields::{Edited, Field};
use kvs_core::{Body, Command, Format, Key, Meta, Mode, RecordId, UserId, VersionId};
use kvs_storage::writer::Write;
use rand::RngExt as _;
use uuid::Uuid;

use crate::node;
use crate::seeds::each_seed;
use crate::trials::{TOMBSTONE_RETENTION, check};
use crate::world::World;

const NODES: usize = 3;
const OWNER: UserId = UserId::from_bytes([9; 16]);

/// The metadata whose mode only this machine changes.
fn metadata_of(at: usize) -> RecordId {
    RecordId::meta(Key::client(&format!("modes/{at}")).unwrap())
}

impl World {
    /// Restarts all machines with release 0.5, as a cluster that has always written this format.
    pub(crate) fn return_to_format(&mut self, format: Format) -> Result<(), String> {
        for at in 0..self.machines.len() {
            self.stop(at);
            node::set_format(&self.machines[at].disk, format);
            self.machines[at].keeps_format = true;
        }
        self.heal(Duration::from_secs(20))
    }

    /// Installs release 0.5 or this one, and waits until a node that is cut off serves.
    fn install(&mut self, at: usize, keeps_format: bool) {
        self.crash(at);
        self.machines[at].keeps_format = keeps_format;
        self.start_within(at, Duration::ZERO);
        self.run_with_clients(Duration::from_secs(8), false);
    }

    /// Each machine gives its metadata a new mode. Returns that metadata.
    fn change_modes(&mut self) -> [Body; NODES] {
        std::array::from_fn(|at| {
            let mode = Mode::from_bits(self.rng.random::<u8>().into()).ok();
            let body = Body::Meta(Meta { owner: Some(OWNER), mode, ..Meta::default() });
            let uuid = VersionId::new(Uuid::from_u128(self.rng.random()));
            let command = Command::put(body.clone(), uuid).editing(Edited::of(vec![Field::Mode]));
            self.write_all(at, vec![Write { record: metadata_of(at), command }]);
            body
        })
    }

    fn formats(&self) -> Vec<Format> {
        self.members().map(|(_, node)| node.format()).collect()
    }
}

fn cluster_in_old_format(seed: u64) -> Result<(World, Format), String> {
    let mut world = World::new(seed, NODES, TOMBSTONE_RETENTION);
    let format = if seed.is_multiple_of(2) { Format::Two } else { Format::Three };
    world.heal(Duration::from_secs(20))?;
    world.return_to_format(format)?;
    world.change_modes();
    world.run_with_clients(Duration::from_secs(3), false);
    world.expect(world.formats() == [format; NODES], "release 0.5 keeps the format")?;
    Ok((world, format))
}

fn check_format_4(world: &mut World) -> Result<String, String> {
    check(world, Duration::from_mins(2))?;
    world.run(Duration::from_secs(10));
    world.expect(world.formats() == [Format::Four; NODES], "all members write format 4")?;
    Ok(format!("{} writes", world.ledger.len()))
}

#[test]
fn a_cluster_that_is_upgraded_while_partitioned_converges_in_format_4_with_every_key_and_mode() {
    each_seed("partitioned-upgrade", 12, |seed| {
        let (mut world, format) = cluster_in_old_format(seed)?;
        // The first machine is upgraded while it is cut off, and the others may stay with release 0.5.
        world.network.island = [0].into();
        world.install(0, false);
        world.expect(world.formats() == [Format::Four, format, format], "the formats differ")?;
        let mut modes = world.change_modes();
        for at in 1..world.rng.random_range(1..=NODES) {
            world.network.island = [world.rng.random_range(0..NODES)].into();
            world.install(at, false);
            modes = world.change_modes();
        }
        let summary = check_format_4(&mut world)?;
        for at in 0..NODES {
            let found: [Body; NODES] = std::array::from_fn(|of| world.body(at, &metadata_of(of)));
            world.expect(found == modes, &format!("{at} has {modes:?}, and not {found:?}"))?;
        }
        Ok(summary)
    });
}

/// Some members return to release 0.5.
#[test]
fn a_cluster_is_upgraded_during_faults() {
    each_seed("updated", 30, |seed| {
        let (mut world, _) = cluster_in_old_format(seed)?;
        for _ in 0..3 {
            world.run_with_clients(Duration::from_secs(4), true);
            let (at, returns) = (world.rng.random_range(0..NODES), world.rng.random_bool(0.3));
            world.install(at, returns);
        }
        world.install(0, false);
        check_format_4(&mut world)
    });
}

#[test]
fn a_new_node_writes_format_4_in_an_old_cluster_and_its_members_follow() {
    each_seed("joins-old-format", 4, |seed| {
        let (mut world, _) = cluster_in_old_format(seed)?;
        world.lose_disk(0);
        world.install(0, false);
        check_format_4(&mut world)
    });
}
