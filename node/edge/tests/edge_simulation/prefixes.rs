//! Edges whose invitations and hubs widen, narrow, drop and bring back pulled prefixes, among all other faults.

use std::collections::BTreeMap;

use kvs_edge::is_within;
use kvs_edge::message::Content;
use kvs_edge::status::CopyState;

use crate::world::{Edge, Simulation};

const FOLDERS: [&str; 5] = ["catalog", "catalog/eu", "catalog/eu/fr", "catalog/us", "flags"];
const GRANTS: [&[&str]; 6] = [
    &["catalog/eu", "flags"],
    &["catalog"],
    &["catalog/eu/fr"],
    &["catalog/eu", "catalog/us"],
    &["catalog", "flags"],
    &["flags"],
];
/// The index of the edge under test, beside the two of every simulation.
const EDGE: usize = 2;

/// What clients have written at the edge.
type OwnKeys = BTreeMap<String, Content>;

/// The edge is shared for even seeds.
fn start(seed: u64) -> Simulation {
    let mut simulation = Simulation::new(seed);
    let edge = Edge { is_shared: seed.is_multiple_of(2), ..Edge::new(1, "shops/3") };
    simulation.world().edges.push(edge);
    invite(&mut simulation, GRANTS[0]);
    simulation
}

fn invite(simulation: &mut Simulation, pulled: &'static [&'static str]) {
    simulation.world().edges[EDGE].pulled = pulled;
    simulation.world().edges[EDGE].invited = pulled;
    simulation.start(EDGE, 0);
}

pub(crate) fn trial(seed: u64) {
    let (mut simulation, mut own) = (start(seed), OwnKeys::new());
    for _ in 0..3 {
        for _ in 0..400 {
            let before = served(&simulation);
            crate::act(&mut simulation, 5);
            act(&mut simulation, &mut own);
            simulation.advance(200);
            let (after, pulled) = (served(&simulation), in_force(&simulation));
            for folder in
                before.into_iter().filter(|folder| pulled.iter().any(|at| is_within(folder, at)))
            {
                assert!(after.contains(&folder), "{folder} is served as long as it is pulled");
            }
        }
        check_end(&mut simulation, &mut own);
    }
}

fn act(simulation: &mut Simulation, own: &mut OwnKeys) {
    let mut world = simulation.world();
    let key = format!("{}/{}", FOLDERS[world.below(FOLDERS.len())], world.below(6));
    match world.below(200) {
        choice @ 0..60 => world.change(&key, choice < 45),
        60..63 => world.edges[EDGE].pulled = GRANTS[world.below(GRANTS.len())],
        63..66 => {
            let pulled = GRANTS[world.below(GRANTS.len())];
            drop(world);
            invite(simulation, pulled);
        }
        choice @ 66..69 => world.edges[EDGE].is_offline = choice == 66,
        69 => {
            drop(world);
            write_own(simulation, &key, own);
        }
        _ => {}
    }
}

/// A client writes at the edge, which refuses that where it pulls.
fn write_own(simulation: &Simulation, key: &str, own: &mut OwnKeys) {
    let mut world = simulation.world();
    let (time, edge) = (world.tick(), &mut world.edges[EDGE]);
    let mut prefixes = edge.saved.0.status.prefixes.iter();
    if !prefixes.any(|at| at.state != CopyState::Occupied && is_within(key, &at.prefix)) {
        let content = Content { data: format!("own {time}").into(), ..Content::default() };
        edge.store.write(0, key, Some(content.clone()), time);
        own.insert(key.to_owned(), content);
    }
}

fn in_force(simulation: &Simulation) -> Vec<String> {
    let edge = &simulation.world().edges[EDGE];
    edge.saved.0.grant(&crate::host::invitation(edge)).pull.clone()
}

/// The folders of which the edge has a complete copy.
fn served(simulation: &Simulation) -> Vec<&'static str> {
    let world = simulation.world();
    let prefixes = world.edges[EDGE].saved.0.status.prefixes.iter();
    let copied: Vec<&str> =
        prefixes.filter(|at| at.state == CopyState::Copied).map(|at| at.prefix.as_str()).collect();
    FOLDERS.into_iter().filter(|folder| is_within_any(folder, &copied)).collect()
}

fn is_within_any(key: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| is_within(key, prefix))
}

/// Follows the advice to delete the own keys in pulled prefixes, ends all faults, and checks what the edge has.
fn check_end(simulation: &mut Simulation, own: &mut OwnKeys) {
    let pulled = simulation.world().edges[EDGE].pulled;
    for (key, content) in own.clone() {
        let mut world = simulation.world();
        let (time, store) = (world.tick(), &mut world.edges[EDGE].store);
        assert_eq!(store.nodes[0].entry(&key).content, Some(content), "{key} is never touched");
        if is_within_any(&key, pulled) {
            store.write(0, &key, None, time);
            own.remove(&key);
        }
    }
    simulation.repair();
    let world = simulation.world();
    let edge = &world.edges[EDGE];
    let mut others: OwnKeys =
        FOLDERS.iter().flat_map(|folder| edge.store.nodes[0].values(folder)).collect();
    others.retain(|key, _| !is_within_any(key, pulled));
    others.retain(|key, _| edge.is_shared || own.contains_key(key));
    assert_eq!(
        others, *own,
        "own keys stay, and a shared edge has no others that it does not pull"
    );
}

#[test]
fn a_copied_prefix_is_updated_while_an_own_key_keeps_a_wider_one_from_being_pulled() {
    for seed in 0..2 {
        let (mut simulation, mut own) = (start(seed), OwnKeys::new());
        simulation.world().change("catalog/eu/tea", true);
        simulation.world().change("flags/new", true);
        simulation.repair();
        write_own(&simulation, "catalog/own", &mut own);
        invite(&mut simulation, &["catalog"]);
        simulation.settle();
        simulation.world().change("catalog/eu/tea", true);
        simulation.settle();
        {
            let world = simulation.world();
            let edge = &world.edges[EDGE];
            let content = |key| edge.store.nodes[0].entry(key).content;
            assert_eq!(content("catalog/eu/tea"), world.ledger["catalog/eu/tea"]);
            assert_eq!(content("flags/new").is_none(), edge.is_shared);
            assert!(edge.saved.0.status.error.as_ref().unwrap().contains("move or delete"));
        }
        check_end(&mut simulation, &mut own);
    }
}
