//! Stores that were founded apart, and nodes that give up their store.
//!
//! Two laws hold in every trial:
//!
//! - A store with writes of clients never gives way to one that was founded apart ([`World::decide_start_over`]).
//! - A write that any node acknowledged, in whatever phase, ends up in the cluster or in a store that was kept. The
//!   ledger excuses a write only when the node's own code keeps the store that has it ([`World::carry_out_start_over`]).

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use kvs_core::engine::{Cause, Input, Phase, StartOver};
use kvs_core::wire::{PeerRequest, PeerResponse};
use kvs_core::{NodeId, Timestamp};
use kvs_storage::{
    local::{self, cluster, start_over},
    store::{Batch, Column, Flush, Read as _, Store as _, StoreError},
};
use rand::RngExt as _;

use crate::disk::Disk;
use crate::links::Shape;
use crate::node;
use crate::seeds::each_seed;
use crate::trials::{TOMBSTONE_RETENTION, check};
use crate::world::{Event, World};

/// A row of `local` that only the simulation has: the number of the founding that a store goes back to.
const FOUNDING: &[u8] = b"simulated founding";

/// What the simulation knows about stores, and nodes cannot.
#[derive(Default)]
pub(crate) struct Stores {
    foundings: u64,
    /// The founding of the store of each process that ever had one, by its boot id.
    of_process: BTreeMap<u64, u64>,
    of_admission: BTreeMap<u64, u64>,
    /// Whether a member was forgotten or a disk was set back, after which one store may have become two.
    pub(crate) may_have_split: bool,
    pub(crate) violations: Vec<String>,
}

/// What a step of the engine was about, as far as stores are concerned.
#[derive(Clone, Copy)]
pub(crate) enum Occasion {
    /// The hello of the process with this boot id.
    Hello(u64),
    Admission(u64),
    Other,
}

impl Occasion {
    pub(crate) fn of(input: &Input) -> Self {
        match input {
            Input::Request { request: PeerRequest::Hello(hello), .. }
            | Input::Response { response: Ok(PeerResponse::Hello(hello)), .. } => {
                Self::Hello(hello.boot_id)
            }
            Input::Response { response: Ok(PeerResponse::Admitted(admission)), .. } => {
                Self::Admission(admission.member.admission)
            }
            _ => Self::Other,
        }
    }
}

fn founding(disk: &Disk) -> Option<u64> {
    let row = disk.get(Column::Local, FOUNDING).unwrap()?;
    Some(u64::from_be_bytes(row.try_into().unwrap()))
}

/// Follows which founding each store goes back to.
impl World {
    pub(crate) fn note_store(
        &mut self,
        at: usize,
        occasion: Occasion,
        response: Option<&PeerResponse>,
    ) {
        let machine = &self.machines[at];
        let Some(node) =
            machine.node.as_ref().filter(|node| node.engine.phase() != Phase::Uninitialized)
        else {
            return;
        };
        let stores = &mut self.stores;
        let number = *stores.of_process.entry(node.boot).or_insert_with(|| {
            founding(&machine.disk).unwrap_or_else(|| {
                stores.foundings += 1;
                let number = match occasion {
                    Occasion::Admission(admission) => stores.of_admission[&admission],
                    _ => stores.foundings,
                };
                let mut batch = Batch::default();
                batch.put(Column::Local, FOUNDING, &number.to_be_bytes());
                machine.disk.write(&batch, Flush::Synced).unwrap();
                number
            })
        });
        if let Some(PeerResponse::Admitted(admission)) = response {
            stores.of_admission.insert(admission.member.admission, number);
        }
    }

    pub(crate) fn have_one_store(&self, at: usize, other: usize) -> bool {
        founding(&self.machines[at].disk) == founding(&self.machines[other].disk)
    }

    /// Saves the decision, and restarts the node. Until it has stopped, clients may still write to it.
    pub(crate) fn decide_start_over(
        &mut self,
        at: usize,
        decision: &StartOver,
        occasion: Occasion,
    ) {
        self.note(at, format_args!("starts over: {:?}", decision.cause));
        let disk = self.machines[at].disk.clone();
        if let Occasion::Hello(boot) = occasion
            && decision.cause != Cause::Rejoin
            && self.stores.of_process.get(&boot).copied() != founding(&disk)
            && self.ledger.has_write_in(&*disk)
        {
            let violation =
                format!("{at} gave up writes of clients for a store that was founded apart");
            self.stores.violations.push(violation);
        }
        let mut remote = (0..self.machines.len()).filter(|other| !self.is_same_site(at, *other));
        if matches!(occasion, Occasion::Hello(boot) if remote.any(|other| self.runs(other, boot)))
            && decision.cause != Cause::Rejoin
            && (decision.cause, self.phase(at)) != (Cause::Unused, Some(Phase::Bootstrapping))
        {
            self.stores.violations.push(format!("a hello over a link made {at} start over"));
        }
        start_over::schedule(&*disk, decision).unwrap();
        let boot = self.machines[at].node.as_ref().unwrap().boot;
        self.schedule(Duration::from_millis(30), Event::Restart { machine: at, boot });
    }

    /// Runs the code with which a real node begins.
    pub(crate) fn carry_out_start_over(&mut self, at: usize) {
        let disk = self.machines[at].disk.clone();
        let (before, purge_horizon) =
            (disk.image(), cluster::read(&*disk).unwrap().watermarks.purge_horizon);
        let keep = |decision: &StartOver| {
            self.ledger.keep(&*disk, decision.replicated_up_to, purge_horizon);
            Ok::<(), StoreError>(())
        };
        start_over::carry_out(&*disk, keep).unwrap();
        local::reset_if_scheduled(&*disk, Path::new("memory")).unwrap();
        if local::identity(&*disk).unwrap().is_none() {
            if !self.ledger.has_write_in(&before) {
                // All that clients wrote here was deleted and purged.
                self.ledger.keep(&before, Timestamp::MIN, purge_horizon);
            }
            node::format(&disk, NodeId::from_bytes(self.rng.random()), self.wall(at));
        }
    }
}

/// What a person does whom the status alerts.
impl World {
    /// Asks a node of the smaller of two stores to give way. Nodes of one store must not take each other for two.
    pub(crate) fn end_split(&mut self) {
        let all = 0..self.machines.len();
        let apart: Vec<Vec<usize>> = all.clone().map(|at| self.founded_apart_from(at)).collect();
        let Some(at) = all.filter(|at| !apart[*at].is_empty()).max_by_key(|at| apart[*at].len())
        else {
            return;
        };
        if !self.stores.may_have_split
            && apart[at].iter().any(|other| self.have_one_store(at, *other))
        {
            self.stores.violations.push(format!("{at} refuses a node of its own store"));
        }
        self.note(at, "is asked to give way");
        self.step(at, Input::Rejoin);
    }

    /// The running machines that a node reports to have another store.
    pub(crate) fn founded_apart_from(&self, at: usize) -> Vec<usize> {
        let Some(node) = &self.machines[at].node else { return Vec::new() };
        let peers = node.engine.status(self.clock(at)).peers;
        let apart = peers.iter().filter(|peer| peer.is_founded_apart).map(|peer| peer.node);
        let apart: BTreeSet<NodeId> = apart.collect();
        let has_data = |other: &usize| self.phase(*other).is_some_and(Phase::has_data);
        let is_apart = |other: &usize| self.id(*other).is_some_and(|id| apart.contains(&id));
        (0..self.machines.len()).filter(has_data).filter(is_apart).collect()
    }

    /// Founds a cluster if all nodes wait for one that is lost. First resets those that had begun to copy it.
    pub(crate) fn replace_lost_cluster(&mut self) {
        let in_use: Vec<usize> =
            (0..self.machines.len()).filter(|at| !self.machines[*at].is_retired).collect();
        let has_no_data = |at: &usize| self.phase(*at).is_some_and(|phase| !phase.has_data());
        if in_use.iter().all(has_no_data) {
            for at in in_use.iter().copied() {
                if self.phase(at) == Some(Phase::Bootstrapping) {
                    self.lose_disk(at);
                    self.start_within(at, Duration::ZERO);
                }
            }
        }
        let is_empty = |at: &usize| self.phase(*at) == Some(Phase::Uninitialized);
        if in_use.iter().all(is_empty) && self.stores.foundings > 0 {
            // A node ignores the request while it exchanges hellos, which it does at a fixed interval.
            let delay = Duration::from_millis(self.rng.random_range(0..500));
            self.run(delay);
            self.step(in_use[0], Input::CreateCluster);
        }
    }

    /// Gives a machine no seeds, or any of the others.
    fn choose_seeds(&mut self, at: usize) {
        let others = (0..self.machines.len()).filter(|other| *other != at);
        let share = [0.0, 0.4, 1.0][self.rng.random_range(0..3)];
        self.machines[at].seeds = others.filter(|_| self.rng.random_bool(share)).collect();
        self.note(at, format!("has the seeds {:?}", self.machines[at].seeds));
    }
}

#[test]
fn no_write_is_lost_whatever_seeds_nodes_have_and_in_whatever_order_they_start() {
    each_seed("stores", 60, |seed| {
        let count = 3 + usize::try_from(seed % 3).unwrap();
        let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
        world.serves_while_syncing = true;
        for at in 0..count {
            world.choose_seeds(at);
            world.start_within(at, Duration::from_secs(25));
        }
        // Two groups, such as production and staging, which a wrong seed connects later.
        world.network.island = (0..count).filter(|_| world.rng.random_bool(0.4)).collect();
        for _ in 0..8 {
            let time = Duration::from_secs(world.rng.random_range(1..8));
            if world.rng.random_bool(0.3) {
                world.run(time);
            } else {
                world.run_with_clients(time, false);
            }
            let at = world.rng.random_range(0..count);
            match world.rng.random_range(0..6) {
                0 => world.network.island.clear(),
                1 => drop(world.lose_disk(at)),
                2 => world.crash(at),
                3 if world.can_leave(at) => world.leave(at),
                4 if world.has_left(at) => drop(world.step(at, Input::Rejoin)),
                _ => world.choose_seeds(at),
            }
            world.start_within(at, Duration::from_secs(15));
        }
        for at in 0..count {
            // A restart ends a leave that no member could take over.
            world.crash(at);
            world.machines[at].seeds = (0..count).collect();
        }
        check(&mut world, Duration::from_mins(3))?;
        Ok(format!("{} writes, {} foundings", world.ledger.len(), world.stores.foundings))
    });
}

#[test]
fn new_nodes_wait_for_the_only_member_even_if_only_one_has_it_as_a_seed() {
    each_seed("growth", 10, |seed| {
        let mut world = World::new(seed, 3, TOMBSTONE_RETENTION);
        world.machines[0].seeds.clear();
        world.start_within(0, Duration::ZERO);
        world.run_with_clients(Duration::from_secs(10), false);
        world.crash(0);
        world.machines[2].seeds = vec![1];
        for at in 1..3 {
            world.start_within(at, Duration::from_secs(5));
        }
        world.run_with_clients(Duration::from_secs(90), false);
        check(&mut world, Duration::from_secs(30))?;
        let stores: BTreeSet<u64> = world.stores.of_process.values().copied().collect();
        if stores.len() == 1 { Ok(String::new()) } else { Err(world.log.join("\n")) }
    });
}

#[test]
fn nodes_that_leave_at_the_same_time_do_not_hand_over_to_each_other() {
    each_seed("two-leave", 10, |seed| {
        let mut world = World::new(seed, 3, TOMBSTONE_RETENTION);
        for at in 0..3 {
            world.start_within(at, Duration::from_secs(1));
        }
        world.run_with_clients(Duration::from_secs(10), false);
        world.crash(2);
        world.run_with_clients(Duration::from_secs(5), false);
        world.leave(0);
        world.leave(1);
        world.run(Duration::from_secs(20));
        world.start_within(2, Duration::ZERO);
        world.run(Duration::from_secs(20));
        if !(world.has_left(0) && world.has_left(1)) {
            return Err(format!("they have not left\n{}", world.log.join("\n")));
        }
        check(&mut world, Duration::from_mins(1)).map(|()| String::new())
    });
}

#[test]
fn one_of_the_last_two_members_stays_with_all_data_if_both_leave() {
    each_seed("last-two-leave", 20, |seed| {
        for sizes in [&[2][..], &[1, 1]] {
            let mut world = World::with_sites(seed, sizes, Shape::Star, TOMBSTONE_RETENTION)?;
            world.run_with_clients(Duration::from_secs(5), false);
            let first = world.rng.random_range(0..2);
            world.leave(first);
            // The second begins before, during or after the handover of the first.
            let pause = [0, 1, 10, 100, 1_000][world.rng.random_range(0..5)];
            let pause = Duration::from_millis(pause) * world.rng.random_range(1..4);
            world.run_with_clients(pause, false);
            world.leave(1 - first);
            world.run(Duration::from_secs(10));
            let has_left = [0, 1].map(|at| world.machines[at].is_retired);
            world.expect(has_left[0] != has_left[1], "exactly one has left")?;
            world.expect(!world.refuses_writes(usize::from(has_left[0])), "the other serves")?;
            check(&mut world, Duration::from_secs(30))?;
        }
        Ok(String::new())
    });
}
