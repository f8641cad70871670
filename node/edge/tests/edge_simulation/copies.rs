//! Edges go back to snapshots of their disks and are cloned, among all other faults.

use kvs_edge::is_within;

use crate::world::{Edge, Simulation};

pub(crate) fn trial(seed: u64) {
    let mut simulation = Simulation::new(seed);
    let (keys, mut snapshots) = (2 + simulation.world().below(20), Vec::new());
    // A snapshot from before the first contact is a spare.
    simulation.repair();
    for _ in 0..4 {
        let edge = simulation.world().below(2);
        let moment = simulation.world().below(300);
        for step in 0..300 {
            if step == moment {
                snapshots.push((edge, simulation.world().edges[edge].clone()));
            }
            crate::act(&mut simulation, keys);
            simulation.advance(200);
        }
        remove_clone(&mut simulation);
        simulation.repair();
        let choice = simulation.world().below(snapshots.len() + 1);
        match snapshots.get(choice) {
            Some((edge, snapshot)) => go_back(&mut simulation, *edge, snapshot),
            None => start_clone(&mut simulation),
        }
    }
    remove_clone(&mut simulation);
    simulation.repair();
}

pub(crate) fn go_back(simulation: &mut Simulation, edge: usize, snapshot: &Edge) {
    let mut world = simulation.world();
    // A value that the snapshot has yet to deliver is kept if the hub has no trace of its key any more.
    let delivered = snapshot.saved.0.delivered_up_to.millis().0;
    let is_pending = |key: &str| {
        let mut versions = snapshot.store.nodes.iter().filter_map(|node| node.versions.get(key));
        is_within(key, snapshot.pushed)
            && versions.any(|at| at.content.is_some() && at.stamp > delivered)
    };
    world.ledger.retain(|key, content| content.is_some() || !is_pending(key));
    world.edges[edge] = snapshot.clone();
    drop(world);
    simulation.boot(edge);
}

/// The clone has no clients, so all that it could push is outdated.
fn start_clone(simulation: &mut Simulation) {
    let clone = simulation.world().edges[0].clone();
    simulation.world().edges.push(clone);
    simulation.boot(2);
}

fn remove_clone(simulation: &mut Simulation) {
    simulation.mirrors.remove(&(2, 0));
    let mut world = simulation.world();
    world.deliver_late();
    world.edges.truncate(2);
}
