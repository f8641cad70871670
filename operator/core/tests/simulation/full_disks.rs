//! Nodes with full disks. They cannot sync, and are not ready while a node with space serves.

use std::collections::BTreeMap;

use kvs_operator_core::observed::{Effect, NodeProblem, Ordinal};
use uuid::Uuid;

use crate::scenarios::{Checked, check, serves};
use crate::seeds::each_seed;
use crate::trials::{calm, desired, outcome, pass_time};
use crate::world::{BROKEN, World};

/// The template that [`calm`] rolls out. It makes room, as a lower `disk_reserve` does.
const CURE: &str = "good";

impl World {
    pub(crate) fn is_full(&self, ordinal: Ordinal) -> bool {
        self.full.contains(&ordinal)
            && self.pods.get(&ordinal).is_some_and(|pod| pod.runs.is_some() && pod.revision != CURE)
    }

    pub(crate) fn is_node_full(&self, node: Uuid) -> bool {
        self.full
            .iter()
            .any(|at| self.is_full(*at) && self.disks[&self.claims[at].uid].node == node)
    }

    pub(crate) fn has_substitute(&self, ordinal: Ordinal) -> bool {
        self.is_full(ordinal)
            && self.pods.iter().any(|(at, pod)| pod.caught_up && !self.is_full(*at))
    }

    pub(crate) fn disk_problems(&self) -> BTreeMap<Ordinal, NodeProblem> {
        let problem = |at| NodeProblem {
            effect: if self.has_substitute(at) {
                Effect::NotServing
            } else {
                Effect::RefusesWrites
            },
            text: "its disk is full".into(),
            degrades: true,
            disk_fault: true,
        };
        self.full.iter().filter(|at| self.is_full(**at)).map(|at| (*at, problem(*at))).collect()
    }
}

/// Runs a scenario for each choice of full disks among three. Afterwards, the cure must reach every pod.
fn run(name: &str, scenario: fn(&mut World) -> Checked) {
    each_seed(name, 2, |seed| {
        (1..8).try_fold(String::new(), |_, choice| {
            let mut world = World::new(seed, desired());
            pass_time(&mut world);
            world.full = (0..3).filter(|at| choice & (1 << at) != 0).collect();
            world.say(format!("disks {:?} are full", world.full));
            pass_time(&mut world);
            let result = scenario(&mut world).and_then(|()| calm(&mut world));
            outcome(&world, result)
        })
    });
}

#[test]
fn a_change_that_cures_full_disks_is_rolled_out() {
    run("cure", |world| serves(world, 3 - world.full.len() % 3));
}

#[test]
fn a_change_that_cures_nothing_restarts_no_healthy_pod() {
    run("no-cure", |world| {
        // Nodes that are all full stay ready, so none is treated differently.
        world.full.remove(&1);
        world.full.insert(0);
        pass_time(world);
        world.desired.template_hash = "other".into();
        pass_time(world);
        let mut pods = world.pods.iter();
        let only_full = pods.all(|(at, pod)| (pod.revision == "other") == world.full.contains(at));
        check(only_full, "exactly the full pods are updated")
    });
}

#[test]
fn a_broken_change_stops_at_the_first_full_pod() {
    run("broken-cure", |world| {
        world.desired.template_hash = BROKEN.into();
        pass_time(world);
        check(world.running().len() == 2, "two nodes still run")
    });
}

#[test]
fn secrets_are_rotated_while_disks_are_full() {
    run("full-rotation", |world| {
        world.desired.rotation = 1;
        pass_time(world);
        check(
            world.keyring.as_ref().unwrap().rotation.to_string() == "1",
            "the rotation is finished",
        )
    });
}
