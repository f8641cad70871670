//! The hub adds, widens, narrows and removes pushed prefixes, among all other faults.

use std::collections::BTreeMap;

use kvs_edge::is_within;
use kvs_edge::message::Content;
use kvs_edge::status::Direction;

use crate::world::{Edge, Simulation};

const FOLDERS: [&str; 3] = ["logs", "logs/door", "logs/till"];
const GRANTS: [&[&str]; 4] = [&[], &["logs"], &["logs/door"], &["logs/door", "logs/till"]];
const EDGE: usize = 2;

/// The values that clients wrote where the edge neither pushed nor was assigned to.
type LocalKeys = BTreeMap<String, Content>;

pub(crate) fn trial(seed: u64) {
    let (mut simulation, mut local) = (Simulation::new(seed), LocalKeys::new());
    simulation.world().edges.push(Edge::new(1, "shops/3"));
    simulation.start(EDGE, 0);
    for _ in 0..3 {
        for _ in 0..400 {
            crate::act(&mut simulation, 5);
            act(&mut simulation, &mut local);
            simulation.advance(200);
        }
        check_and_delete(&simulation, &mut local);
        simulation.repair();
    }
}

fn act(simulation: &mut Simulation, local: &mut LocalKeys) {
    let mut world = simulation.world();
    match world.below(200) {
        choice @ 0..40 => {
            let key = format!("{}/{}", FOLDERS[world.below(FOLDERS.len())], world.below(4));
            let (time, edge) = (world.tick(), &mut world.edges[EDGE]);
            let content = Content { data: time.to_string().into(), ..Content::default() };
            let is_pushed = edge
                .saved
                .0
                .status
                .in_direction(Direction::Push)
                .any(|at| is_within(&key, &at.prefix));
            let is_assigned = |prefixes: &[String]| prefixes.iter().any(|at| is_within(&key, at));
            // Once the edge has heard of a change, writes to the prefixes in transition may go either way.
            if is_pushed && edge.heard.iter().all(|heard| is_assigned(heard)) {
                let content = (choice < 30).then_some(content);
                if edge.store.write(0, &key, content.clone(), time) {
                    world.ledger.insert(key, content);
                }
            } else if choice < 2 && !is_pushed && !edge.heard.iter().any(|heard| is_assigned(heard))
            {
                let key = format!("{key}-local");
                edge.store.write(0, &key, Some(content.clone()), time);
                local.insert(key, content);
            }
        }
        40..43 => world.edges[EDGE].also_pushed = GRANTS[world.below(GRANTS.len())],
        choice @ 43..46 => world.edges[EDGE].is_offline = choice == 43,
        46 => {
            drop(world);
            simulation.start(EDGE, 0);
        }
        _ => {}
    }
}

/// Follows the advice to delete the local keys that hold up a prefix.
fn check_and_delete(simulation: &Simulation, local: &mut LocalKeys) {
    let mut world = simulation.world();
    for (key, content) in std::mem::take(local) {
        assert!(
            world.hub.nodes.iter().all(|node| node.entry(&key).content.is_none()),
            "{key} is never uploaded"
        );
        let (time, store) = (world.tick(), &mut world.edges[EDGE].store);
        assert_eq!(store.nodes[0].entry(&key).content, Some(content), "{key} is never touched");
        store.write(0, &key, None, time);
    }
}
