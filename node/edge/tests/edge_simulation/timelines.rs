//! Timelines that break simpler mirrors. Those about permissions and expiry are in `node/tests/cluster/edges`.

use kvs_edge::message::{Content, Push, Request};
use kvs_types::Timestamp;

use crate::world::{DAY, Edge, PULLED, PUSHED, Simulation};

const PRICE: &str = "catalog/price";
const STOCK: &str = "shops/1/stock";

/// Plays a timeline in several worlds in which both keys are mirrored, and checks the laws after it.
fn play(timeline: impl Fn(&mut Simulation)) {
    for seed in 0..5 {
        let mut simulation = Simulation::new(seed);
        simulation.world().change(PRICE, true);
        simulation.world().change(STOCK, true);
        simulation.repair();
        timeline(&mut simulation);
        simulation.repair();
    }
}

fn pass_days(simulation: &mut Simulation, days: u64) {
    simulation.advance(days * DAY);
    simulation.settle();
    simulation.world().purge();
}

/// Fails one request of the first edge. It then resumes without a comparison.
fn interrupt(simulation: &mut Simulation) {
    simulation.world().edges[0].is_offline = true;
    simulation.world().change(PRICE, true);
    while simulation.world().edges[0].saved.0.status.error.is_none() {
        simulation.advance(100);
    }
    simulation.world().edges[0].is_offline = false;
}

#[test]
fn a_profile_that_changed_before_an_interruption_or_a_start_is_in_the_first_report() {
    play(|simulation| {
        interrupt(simulation);
        simulation.world().edges[0].revision += 1;
        simulation.settle();
        assert_eq!(simulation.world().missed_profiles, 0, "after an interruption");
        simulation.world().edges[0].revision += 1;
        simulation.start(0, 0);
        simulation.settle();
        assert_eq!(simulation.world().missed_profiles, 0, "after a start");
    });
}

#[test]
fn an_edge_does_not_wait_for_changes_while_the_hub_lacks_its_profile() {
    play(|simulation| {
        interrupt(simulation);
        simulation.world().profiles.remove(&0);
        simulation.settle();
        let world = simulation.world();
        assert!(world.missed_profiles == 1 && world.profiles.contains_key(&0));
    });
}

#[test]
fn a_write_and_a_delete_arrive_after_weeks_offline() {
    play(|simulation| {
        simulation.world().edges[0].is_offline = true;
        simulation.world().change("shops/1/new", true);
        simulation.world().change(STOCK, false);
        pass_days(simulation, 20);
        simulation.repair();
        pass_days(simulation, 2);
        assert_eq!(
            simulation.world().edges[0].store.nodes[0].entry(STOCK).written,
            None,
            "it is purged in the end"
        );
    });
}

#[test]
fn a_delete_that_the_hub_has_purged_reaches_the_edge() {
    play(|simulation| {
        simulation.world().edges[0].is_offline = true;
        simulation.world().change(PRICE, false);
        pass_days(simulation, 3);
        assert_eq!(simulation.world().hub.nodes[0].entry(PRICE).written, None);
    });
}

#[test]
fn an_empty_replacement_gets_the_state_back_instead_of_deleting_it() {
    play(|simulation| {
        simulation.world().edges[0] = Edge::new(1, PUSHED[0]);
        simulation.restart_alone(0, 0);
    });
}

#[test]
fn a_push_that_arrives_after_a_later_one_is_corrected() {
    play(|simulation| {
        simulation.world().change(STOCK, true);
        let first = simulation.world().edges[0].store.nodes[0].entry(STOCK);
        simulation.world().change(STOCK, true);
        simulation.repair();
        simulation
            .world()
            .late
            .push((0, Request::Write(Push { entries: vec![first], ticket: None })));
    });
}

#[test]
fn a_write_that_lands_while_changes_are_read_is_soon_saved_as_pushed() {
    play(|simulation| {
        let mut world = simulation.world();
        world.outdated_timestamp = Some(world.edges[0].store.last_stamp);
        world.change(STOCK, true);
        let written = world.edges[0].store.last_stamp;
        drop(world);
        (0..100).for_each(|_| simulation.advance(10));
        let world = simulation.world();
        assert_eq!(world.outdated_timestamp, None);
        assert!(world.edges[0].saved.0.pushed_up_to.millis().0 >= written);
    });
}

#[test]
fn nodes_of_the_hub_that_lag_never_set_a_value_back() {
    play(|simulation| {
        for round in 0..200 {
            if round % 5 == 0 {
                simulation.world().change(PRICE, true);
            }
            if round % 40 == 0 {
                simulation.restart_alone(0, 0);
            }
            simulation.advance(10);
        }
    });
}

#[test]
fn a_prefix_without_its_scope_is_kept_and_stops_no_other() {
    play(|simulation| {
        simulation.world().forbidden = Some(PULLED);
        simulation.world().change(STOCK, true);
        pass_days(simulation, 2);
        let world = simulation.world();
        assert_eq!(
            world.edges[0].saved.0.status.error.as_deref(),
            Some("catalog: a scope is missing")
        );
        assert_eq!(world.edges[0].store.nodes[0].entry(PRICE).content, world.ledger[PRICE]);
        assert_eq!(world.hub.nodes[0].entry(STOCK).content, world.ledger[STOCK]);
    });
}

#[test]
fn a_backup_with_writes_that_were_never_pushed_wins_against_the_hub() {
    play(|simulation| {
        let mut world = simulation.world();
        world.change(STOCK, true);
        let (backup, now) = (world.edges[0].store.nodes[0].clone(), world.tick());
        world.edges[0].store.restore(&backup, now);
        drop(world);
        simulation.restart_alone(0, 0);
    });
}

#[test]
fn a_second_writer_that_leaves_no_receipt_is_reported_and_neither_value_is_lost() {
    play(|simulation| {
        simulation.world().hub.nodes.truncate(1);
        let other = Some(Content::default());
        for _ in 0..4 {
            let now = simulation.world().tick();
            simulation.world().hub.write(0, STOCK, other.clone(), now);
            (0..100).for_each(|_| simulation.advance(100));
        }
        let world = simulation.world();
        let (paused, is_about_it) =
            (&world.edges[0].saved.0, |text: &str| text.contains("a second writer"));
        assert!(paused.status.error.as_deref().is_some_and(is_about_it));
        assert!(paused.status.events.iter().any(|event| is_about_it(&event.text)));
        assert_eq!(paused.pushed_up_to, Timestamp::MIN, "all its keys count as pending");
        assert_eq!(world.hub.nodes[0].entry(STOCK).content, other);
        assert_eq!(world.edges[0].store.nodes[0].entry(STOCK).content, world.ledger[STOCK]);
    });
}

#[test]
fn changes_arrive_while_the_hub_is_too_busy_to_compare() {
    play(|simulation| {
        simulation.world().is_busy = true;
        simulation.restart_alone(0, 0);
        simulation.settle();
        simulation.world().change(PRICE, true);
        simulation.settle();
        let world = simulation.world();
        assert_eq!(world.edges[0].store.nodes[0].entry(PRICE).content, world.ledger[PRICE]);
    });
}

#[test]
fn a_delete_from_before_the_edge_joined_deletes_nothing_at_the_hub() {
    play(|simulation| {
        let mut world = simulation.world();
        let (time, mut edge) = (world.tick(), Edge::new(1, PUSHED[0]));
        edge.store = world.edges[0].store.clone();
        edge.store.write(0, PRICE, None, time);
        edge.store.write(0, STOCK, None, time);
        world.edges[0] = Edge { joined: world.tick(), ..edge };
        drop(world);
        simulation.restart_alone(0, 0);
    });
}

#[test]
fn a_node_that_takes_over_does_not_undo_the_pushes_of_one_that_is_away() {
    play(|simulation| {
        let mut world = simulation.world();
        let (time, other) = (world.tick(), world.edges[0].store.nodes[0].clone());
        world.change(STOCK, false);
        world.edges[0].store.nodes.push(other);
        drop(world);
        for node in [0, 1] {
            simulation.restart_alone(0, node);
            (0..200).for_each(|_| simulation.advance(100));
            simulation.world().hub.converge(time);
            assert_eq!(simulation.world().hub.nodes[0].entry(STOCK).content, None);
        }
    });
}

#[test]
fn a_clone_is_reported_and_neither_copy_loses_its_value_or_stops_the_other() {
    play(|simulation| {
        let (clone, other) = (simulation.world().edges[0].clone(), Some(Content::default()));
        simulation.world().edges.push(clone);
        simulation.boot(2);
        let time = simulation.world().tick();
        simulation.world().edges[2].store.write(0, STOCK, other.clone(), time);
        simulation.settle();
        simulation.world().change("shops/1/new", true);
        simulation.settle();
        simulation.mirrors.remove(&(2, 0));
        let mut world = simulation.world();
        assert_eq!(world.edges.pop().unwrap().store.nodes[0].entry(STOCK).content, other);
        assert_eq!(world.edges[0].store.nodes[0].entry(STOCK).content, world.ledger[STOCK]);
        assert_eq!(world.hub.nodes[0].entry(STOCK).content, other);
        assert_eq!(world.hub.nodes[0].entry("shops/1/new").content, world.ledger["shops/1/new"]);
        assert!(
            world.edges[0].saved.0.status.error.as_ref().unwrap().contains("write the key again")
        );
        world.change(STOCK, true);
    });
}

#[test]
fn a_push_that_timed_out_does_not_revive_a_key_whose_tombstone_is_purged() {
    play(|simulation| {
        simulation.world().loss = 1.0;
        simulation.world().change("shops/1/order", true);
        simulation.settle();
        assert_eq!(simulation.world().late.len(), 1);
        simulation.world().change("shops/1/order", false);
        simulation.world().loss = 0.0;
        pass_days(simulation, 2);
        assert_eq!(simulation.world().edges[0].store.nodes[0].entry("shops/1/order").written, None);
    });
}

#[test]
fn a_restored_hub_does_not_revive_a_key_whose_tombstone_is_purged() {
    play(|simulation| {
        let backup = simulation.world().hub.nodes[0].clone();
        simulation.world().change(STOCK, false);
        pass_days(simulation, 2);
        let mut world = simulation.world();
        assert_eq!(world.edges[0].store.nodes[0].entry(STOCK).written, None);
        let now = world.tick();
        world.hub.restore(&backup, now);
    });
}

#[test]
fn a_spare_whose_invitation_is_too_old_to_know_of_a_key_does_not_reset_it() {
    play(|simulation| {
        simulation.world().edges[0] = Edge::new(1, PUSHED[0]);
        simulation.boot(0);
        let mut world = simulation.world();
        let time = world.tick();
        world.edges[0].store.write(0, STOCK, Some(Content::default()), time);
        world.change("shops/1/new", true);
    });
}

#[test]
fn a_node_that_reaches_the_hub_second_undoes_no_write_since_the_first_did() {
    for (is_filled, has_value) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut simulation = Simulation::new(0);
        if is_filled {
            simulation.world().change(STOCK, true);
            simulation.repair();
        }
        simulation.world().edges[0] = Edge::new(2, PUSHED[0]);
        simulation.boot(0);
        let cut_off = simulation.mirrors.remove(&(0, 0)).unwrap();
        simulation.start(0, 1);
        simulation.settle();
        simulation.world().change(STOCK, true);
        simulation.settle();
        simulation.mirrors.remove(&(0, 1));
        simulation.world().change(STOCK, has_value);
        simulation.mirrors.insert((0, 0), cut_off);
        simulation.repair();
    }
}

#[test]
fn a_spare_or_a_snapshot_that_reaches_a_lagging_node_undoes_nothing_after_the_partition() {
    for (is_spare, restarts, has_value) in
        [(true, false, true), (false, false, true), (true, true, true), (true, true, false)]
    {
        play(|simulation| {
            let snapshot = simulation.world().edges[0].clone();
            simulation.world().hub.nodes.truncate(1);
            let lagging = simulation.world().hub.nodes[0].clone();
            // The second edge would wait for its session.
            simulation.world().edges[1].is_offline = true;
            simulation.world().change(STOCK, has_value);
            simulation.settle();
            let ahead = std::mem::replace(&mut simulation.world().hub.nodes[0], lagging);
            simulation.world().edges[0] =
                if is_spare { Edge { is_spare, ..Edge::new(1, PUSHED[0]) } } else { snapshot };
            simulation.world().lacks_hub_node = true;
            simulation.boot(0);
            simulation.world().change("shops/1/new", true);
            simulation.settle();
            if restarts {
                simulation.boot(0);
                simulation.settle();
            }
            // The write arrives with its old timestamp, and its receipt has lost against the later one.
            let mut world = simulation.world();
            let (time, mut version) = (world.tick(), ahead.versions[STOCK].clone());
            (version.time, world.hub.nodes[0].seen[0]) = (time, time);
            world.hub.nodes[0].versions.insert(STOCK.to_owned(), version);
        });
    }
}

#[test]
fn a_write_after_a_snapshot_lists_the_delete_that_it_undoes_although_no_receipt_shows_that() {
    play(|simulation| {
        let mut world = simulation.world();
        let (time, node) = (world.tick(), world.hub.nodes[0].clone());
        world.hub.nodes = vec![node; 2];
        world.hub.write(0, STOCK, None, time);
        world.hub.converge(time);
        world.change(STOCK, true);
        drop(world);
        simulation.boot(0);
        simulation.repair();
        assert_ne!(simulation.world().edges[0].store.lost_deletes, []);
    });
}

#[test]
fn a_write_that_overtakes_a_returning_delete_lists_it() {
    play(|simulation| {
        let mut world = simulation.world();
        let (time, reads) = (world.tick(), world.reads);
        world.hub.nodes.truncate(1);
        world.edges[1].is_offline = true;
        world.hub.write(0, STOCK, None, time);
        drop(world);
        simulation.boot(0);
        assert!((0..1_000).any(|_| {
            simulation.advance(10);
            simulation.world().reads > reads
        }));
        simulation.world().change(STOCK, true);
        simulation.repair();
        assert_ne!(simulation.world().edges[0].store.lost_deletes, []);
    });
}

#[test]
fn a_full_edge_fetches_no_value_again_and_still_gets_deletes() {
    play(|simulation| {
        simulation.world().is_edge_full = true;
        simulation.world().change("catalog/large", true);
        let reads = simulation.world().reads;
        simulation.settle();
        assert_eq!(simulation.world().reads, reads);
        simulation.world().change(PRICE, false);
        simulation.settle();
        assert_eq!(simulation.world().edges[0].store.nodes[0].entry(PRICE).content, None);
        simulation.world().is_edge_full = false;
    });
}

#[test]
fn pulled_keys_are_stale_during_a_short_outage_and_fresh_as_soon_as_the_hub_answers() {
    play(|simulation| {
        let becomes = |simulation: &mut Simulation, is_stale: bool, seconds| {
            simulation.world().edges[0].is_offline = is_stale;
            (0..10 * seconds).any(|_| {
                simulation.advance(100);
                simulation.world().edges[0].saved.0.status.stale.contains_key("catalog") == is_stale
            })
        };
        simulation.world().hub.nodes.truncate(1);
        simulation.world().edges[1].is_offline = true;
        // Without reports in the hub's log, nothing ends a wait early.
        simulation.world().drops_reports = true;
        assert!(becomes(simulation, true, 70));
        assert!(becomes(simulation, false, 10));
    });
}
