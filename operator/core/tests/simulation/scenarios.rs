//! Particular ways to lose data, each in several random orders of events.

use kvs_operator_core::crd::{KvsClusterStatus, Mode, Retain};
use kvs_operator_core::forecast::forecast;
use kvs_operator_core::status::warnings;

use crate::controller::terminate;
use crate::losses::{self, degraded, follow_advice, reported};
use crate::seeds::each_seed;
use crate::trials::{calm, desired, outcome, pass_time};
use crate::world::World;

pub(crate) type Checked = Result<(), String>;

/// Runs a scenario on a cluster of three with data. Afterwards, the cluster must settle if a user follows the advice
/// in its status.
fn run(name: &str, scenario: fn(&mut World) -> Checked) {
    each_seed(name, 2, |seed| {
        let mut world = World::new(seed, desired());
        pass_time(&mut world);
        let result = serves(&world, 3).and_then(|()| scenario(&mut world));
        let result = result.and_then(|()| calm(&mut world));
        outcome(&world, result)
    });
}

pub(crate) fn check(holds: bool, what: &str) -> Checked {
    if holds { Ok(()) } else { Err(format!("it is not so that {what}")) }
}

pub(crate) fn serves(world: &World, pods: usize) -> Checked {
    let ready = world.pods.values().filter(|pod| pod.is_ready()).count();
    check(ready == pods, &format!("{pods} pods are ready, but {ready}"))
}

fn scale(world: &mut World, replicas: u32) {
    world.desired.replicas = replicas;
    pass_time(world);
}

/// Checks that a reason is in the status, is the subject of an event, and is in the plan with these words.
fn reports(world: &mut World, reason: &str, words: &str) -> Checked {
    let status = reported(world);
    let events = warnings(&KvsClusterStatus::default(), &status);
    let events = events.iter().filter(|one| one.reason == reason && one.message.contains(words));
    check(events.count() == 1, &format!("{reason} has one event: {:?}", status.conditions))?;
    check(warnings(&status, &status).is_empty(), "events are not repeated")?;
    let mut observed = world.objects();
    observed.members = world.members(0);
    let plan = forecast(&world.desired, &observed);
    let mut lines = plan.blocked_at.iter().chain(&plan.notices);
    check(lines.any(|line| line.contains(words)), &format!("the plan says {words}: {plan:?}"))
}

fn is_degraded(world: &mut World, reason: &str, words: &str) -> Checked {
    reports(world, reason, words)?;
    check(degraded(&reported(world)) == Some(reason), &format!("{reason} degrades the cluster"))
}

/// Checks that the cluster stays down, and says why.
fn stays_lost(world: &mut World) -> Checked {
    losses::give_up_writes(world);
    pass_time(world);
    serves(world, 0)?;
    is_degraded(world, "DataLost", "kubectl kvs start-empty")
}

#[test]
fn nodes_that_left_do_not_start_while_no_member_serves() {
    run("retired", |world| {
        scale(world, 1);
        world.stranded.insert(0);
        terminate(world, 0);
        scale(world, 3);
        check(world.pods.len() == 1, "only the member has a pod")?;
        let waits = reported(world).plan.into_iter().filter_map(|step| step.waits_for);
        check(waits.collect::<String>().contains("node 1 has left"), "the status says why")
    });
}

#[test]
fn nodes_that_are_too_old_stay_until_another_image_has_upgraded_them() {
    run("too-old", |world| {
        world.old_revision = Some(world.desired.template_hash.clone());
        world.desired.retain = Retain::DeleteOnScaleDown;
        world.desired.template_hash = "next".into();
        scale(world, 1);
        serves(world, 3)?;
        check(world.pods.values().all(|pod| pod.revision != "next"), "no pod was restarted")?;
        is_degraded(world, "NodesTooOld", "set spec.image")?;
        world.desired.pins_image = true;
        pass_time(world);
        serves(world, 1)?;
        check(degraded(&reported(world)).is_none(), "the cluster is healthy")
    });
}

#[test]
fn a_paused_cluster_reports_the_loss_of_its_data() {
    run("paused", |world| {
        world.desired.mode = Mode::Paused;
        losses::wipe(world, 0);
        losses::wipe(world, 1);
        losses::delete(world, 2);
        losses::give_up_writes(world);
        pass_time(world);
        check(degraded(&reported(world)) == Some("DataLost"), "the loss is reported")?;
        world.desired.mode = Mode::Running;
        stays_lost(world)
    });
}

#[test]
fn retired_disks_do_not_replace_a_newer_store() {
    run("newer", |world| {
        scale(world, 1);
        losses::delete(world, 0);
        stays_lost(world)?;
        // The advice to restore a backup would delete them.
        is_degraded(world, "DataLost", "older data is on disk 1 and disk 2")?;
        follow_advice(world);
        pass_time(world);
        scale(world, 3);
        serves(world, 3)?;
        is_degraded(world, "StoreKept", "db-1, db-2")
    });
}

#[test]
fn the_last_copy_of_a_lost_store_is_not_deleted() {
    run("copy", |world| {
        scale(world, 1);
        losses::wipe(world, 0);
        world.desired.retain = Retain::DeleteOnScaleDown;
        stays_lost(world)?;
        follow_advice(world);
        pass_time(world);
        is_degraded(world, "ForeignDisk", "never had")
    });
}

#[test]
fn each_loss_of_all_disks_needs_a_decision() {
    run("decisions", |world| {
        for lose in [losses::wipe, losses::delete] {
            for ordinal in 0..3 {
                lose(world, ordinal);
            }
            stays_lost(world)?;
            follow_advice(world);
            pass_time(world);
            serves(world, 3)?;
        }
        Ok(())
    });
}

#[test]
fn a_hibernated_cluster_reports_the_loss_of_its_disks() {
    run("hibernated", |world| {
        world.desired.mode = Mode::Hibernated;
        pass_time(world);
        for ordinal in 0..3 {
            losses::delete(world, ordinal);
        }
        stays_lost(world)
    });
}

#[test]
fn a_new_kvs_cluster_on_emptied_disks_needs_a_decision() {
    run("emptied", |world| {
        losses::create_again(world);
        for ordinal in 0..3 {
            losses::wipe(world, ordinal);
        }
        stays_lost(world)
    });
}

#[test]
fn empty_nodes_wait_for_a_disk_from_a_snapshot() {
    run("snapshot", |world| {
        losses::delete(world, 0);
        losses::delete(world, 1);
        losses::rebuild_from_snapshot(world, 2);
        losses::give_up_writes(world);
        losses::create_again(world);
        // Nor is its pod removed, and its disk taken for an empty one.
        for replicas in [3, 1] {
            scale(world, replicas);
            serves(world, 0)?;
            let waits = reported(world).plan.into_iter().filter_map(|step| step.waits_for);
            check(
                waits.collect::<String>().contains("disk 2 may have data"),
                "the status says why",
            )?;
        }
        Ok(())
    });
}

#[test]
fn a_lost_cluster_with_join_only_does_not_start_empty_when_it_is_applied_again() {
    run("join-only", |world| {
        world.desired.join_only = true;
        pass_time(world);
        serves(world, 3)?;
        for ordinal in 0..3 {
            losses::delete(world, ordinal);
        }
        losses::give_up_writes(world);
        losses::create_again(world);
        pass_time(world);
        serves(world, 0)?;
        is_degraded(world, "JoinOnly", "to start a new store, remove the setting")?;
        (world.desired.join_only, world.is_lost) = (false, false);
        pass_time(world);
        serves(world, 3)
    });
}

#[test]
fn the_loss_of_all_disks_can_be_accepted_despite_join_only() {
    run("join-only-lost", |world| {
        world.desired.join_only = true;
        for ordinal in 0..3 {
            losses::delete(world, ordinal);
        }
        stays_lost(world)?;
        follow_advice(world);
        pass_time(world);
        serves(world, 3)
    });
}

#[test]
fn a_skipped_restore_is_reported() {
    run("skipped", |world| {
        world.desired.backup = Some("kvs-1".into());
        losses::create_again(world);
        pass_time(world);
        serves(world, 3)?;
        reports(world, "RestoreSkipped", "backup kvs-1 is not restored")
    });
}

#[test]
fn empty_disks_do_not_take_the_place_of_a_backup() {
    run("unrestored", |world| {
        for ordinal in 0..3 {
            losses::wipe(world, ordinal);
        }
        stays_lost(world)?;
        world.desired.backup = Some("kvs-1".into());
        losses::create_again(world);
        stays_lost(world)?;
        reports(world, "RestoreSkipped", "delete the KvsCluster and its claims")
    });
}

#[test]
fn stores_that_were_founded_apart_are_reported() {
    run("apart", |world| {
        // A disk of another cluster with the same cluster file takes the place of this one.
        losses::wipe(world, 2);
        losses::give_up_writes(world);
        let mut other = world.new_disk(2);
        other.found();
        world.written += 1;
        other.data.insert(world.written);
        world.disks.insert(world.claims[&2].uid.clone(), other);
        scale(world, 2);
        serves(world, 3)?;
        is_degraded(world, "FoundedApart", "the store on db-0, db-1 and the store on db-2")?;
        check(world.pods[&2].leaving_since.is_none(), "the other store is not scaled away")?;
        world.desired.replicas = 3;
        Ok(())
    });
}
