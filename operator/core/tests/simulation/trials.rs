//! Random changes, crashes and stale caches. Afterwards the cluster must settle in the requested state.

use std::collections::BTreeSet;

use kvs_operator_core::crd::{Mode, Retain, Tls};
use kvs_operator_core::desired::DesiredState;
use kvs_operator_core::names::Names;
use kvs_operator_core::plan::{Plan, plan};
use rand::RngExt as _;

use crate::controller::{collect, kubelet, route, sync, terminate};
use crate::operator::{Pending, SILENT, arrive, look};
use crate::restore::{self, IN_BACKUP};
use crate::seeds::each_seed;
use crate::world::{BROKEN, LARGEST, World};
use crate::{losses, user_actions};

/// Simulated time between two actions: about three per second.
const TICK: u64 = 300;

/// Number of actions in a row without a write, after which no step may be left, not even a blocked one.
const QUIET: u32 = 600;

pub(crate) fn desired() -> DesiredState {
    DesiredState {
        names: Names::new("db", "apps"),
        is_site: false,
        join_only: false,
        replicas: 3,
        mode: Mode::Running,
        forget: BTreeSet::new(),
        fenced: BTreeSet::new(),
        size: 1 << 30,
        class: None,
        claim_template: String::new(),
        retain: Retain::Retain,
        canary: None,
        tls: Tls::default(),
        check_override: None,
        replace: None,
        start_empty: None,
        rotation: 0,
        backup: None,
        template_hash: "t0".into(),
        pins_image: false,
    }
}

/// Performs one action outside the operator.
fn happen(world: &mut World) {
    world.now += world.rng.random_range(1..TICK * 2);
    world.remember();
    world.fill_over_link();
    let pods: Vec<u32> = world.pods.keys().copied().collect();
    match world.rng.random_range(0..10) {
        0 | 1 => sync(world),
        2 => {
            collect(world);
            route(world);
            restore::get_on(world);
        }
        3 | 4 => {
            if let Some(ordinal) = world.pick(&pods) {
                kubelet(world, ordinal);
            }
        }
        5 => {
            if let Some(ordinal) = world.pick(&pods) {
                world.think(ordinal);
            }
        }
        6..=8 => {
            let running = world.running().len();
            if running > 1 {
                let left = world.rng.random_range(0..running);
                let right = (left + world.rng.random_range(1..running)) % running;
                world.meet(left, right);
            }
        }
        _ => world.write(),
    }
}

/// Causes a failure: a process crashes, or a pod is deleted without regard to the budget.
fn inject_fault(world: &mut World) {
    // Pods whose disks would be lost with them are left alone.
    let stays = |at: &u32| world.claims.get(at).is_none_or(|claim| !claim.deleting);
    let pods: Vec<u32> = world.pods.keys().copied().filter(stays).collect();
    let Some(ordinal) = world.pick(&pods) else { return };
    if world.chance(20) {
        strand(world, ordinal);
        return;
    }
    if world.chance(70) { world.crash(ordinal) } else { terminate(world, ordinal) }
}

/// Removes a machine with its pod, or brings all machines back.
fn strand(world: &mut World, ordinal: u32) {
    if !world.stranded.is_empty() {
        world.say("machines: all are back".to_owned());
        world.stranded.clear();
        return;
    }
    world.say(format!("machines: that of {ordinal} goes"));
    world.stranded.insert(ordinal);
    terminate(world, ordinal);
}

/// Performs actions of users on single nodes.
fn handle(world: &mut World) {
    match world.rng.random_range(0..5) {
        0 | 1 => {
            let one = world.rng.random_range(0..world.desired.replicas);
            let other = world.rng.random_range(0..world.desired.replicas);
            world.say(format!("people: hold {one} and {other} down"));
            world.desired.fenced = [one, other].into();
        }
        2 => world.desired.fenced.clear(),
        3 => user_actions::break_a_disk(world),
        _ => user_actions::replace(world),
    }
}

/// Changes the spec.
fn change(world: &mut World) {
    let number = world.rng.random_range(0..1000);
    let mut desired = world.desired.clone();
    match world.rng.random_range(0..12) {
        0..=3 => desired.replicas = world.rng.random_range(1..=5),
        4 | 5 => desired.template_hash = format!("t{number}"),
        6 => desired.template_hash = format!("{BROKEN}{number}"),
        7 => desired.size += 1 << 30,
        8 => desired.mode = Mode::Hibernated,
        9 => {
            let all = [Retain::Retain, Retain::DeleteOnScaleDown, Retain::Delete];
            desired.retain = all[world.rng.random_range(0..all.len())];
        }
        10 => desired.canary = Some(1),
        _ => desired.mode = Mode::Running,
    }
    world.say(format!(
        "people: {} {:?} {} {:?}",
        desired.replicas, desired.mode, desired.template_hash, desired.canary
    ));
    // The API server rejects others.
    let replicas = desired.replicas;
    desired.fenced.retain(|ordinal| *ordinal < replicas);
    world.desired = desired;
}

/// Reconciles once, with other actions in between, and possibly killed. Returns whether it wrote.
fn operate(world: &mut World, chaos: bool, killed: u32) -> bool {
    let (desired, silent) = (world.desired.clone(), if chaos { SILENT } else { 0 });
    let Some(mut pending) = look(world, &desired, silent) else { return false };
    if world.chance(killed) {
        world.say("operator: killed".to_owned());
        return true;
    }
    meanwhile(world, &mut pending, chaos);
    arrive(world, pending, killed / 4);
    true
}

/// Between observing and writing, other actions continue, which may be failures.
fn meanwhile(world: &mut World, pending: &mut Pending, chaos: bool) {
    let ready = |world: &World| -> Vec<u32> {
        world.pods.keys().copied().filter(|ordinal| world.is_ready(*ordinal)).collect()
    };
    let before = ready(world);
    for _ in 0..world.rng.random_range(0..3) {
        happen(world);
        if chaos && world.chance(5) {
            inject_fault(world);
        }
    }
    if ready(world) != before {
        pending.mark_disturbed();
    }
}

/// Actions of users beside changes of the spec.
#[derive(Clone, Copy, Debug, PartialEq)]
enum UserActions {
    /// Nothing.
    Off,
    /// Fencing nodes, and replacing lost disks.
    OnNodes,
    /// Rotating secrets.
    OnSecrets,
    /// Deleting claims.
    OnClaims,
    /// Losing all disks, and following the advice in the status.
    OnLosses,
}

/// `troubles`: processes crash, pods are deleted, and machines disappear.
fn live(world: &mut World, ticks: u32, chaos: bool, actions: UserActions) {
    for _ in 0..ticks {
        happen(world);
        if world.chance(40) {
            operate(world, chaos, 20);
        }
        if chaos && world.chance(2) {
            inject_fault(world);
        }
        if world.chance(2) {
            change(world);
        }
        if actions == UserActions::OnNodes && world.chance(2) {
            handle(world);
        }
        if actions == UserActions::OnSecrets && world.chance(2) {
            // It may also be lowered, by applying an older manifest.
            world.desired.rotation = world.rng.random_range(0..100);
            world.say(format!("people: rotation {}", world.desired.rotation));
        }
        if actions == UserActions::OnClaims && world.chance(2) {
            user_actions::delete_a_claim(world);
        }
        if actions == UserActions::OnClaims && world.chance(2) {
            user_actions::clear_up(world);
        }
        if actions == UserActions::OnLosses && world.rng.random_ratio(1, 300) {
            losses::lose_all(world);
        }
        if actions == UserActions::OnLosses && world.chance(2) {
            losses::follow_advice(world);
            user_actions::clear_up(world);
        }
    }
}

/// Lets everything happen that can without a failure or a user.
pub(crate) fn pass_time(world: &mut World) {
    let mut quiet = 0;
    for _ in 0..20 * QUIET {
        happen(world);
        quiet = if operate(world, false, 0) { 0 } else { quiet + 1 };
        if quiet > QUIET {
            return;
        }
    }
    world.violation("the operator keeps writing".to_owned());
}

/// Ends all failures, and requests a running cluster.
pub(crate) fn calm(world: &mut World) -> Result<(), String> {
    world.desired.mode = Mode::Running;
    world.desired.canary = None;
    world.desired.template_hash = "good".into();
    world.desired.fenced.clear();
    world.stranded.clear();
    user_actions::replace(world);
    if world.desired.size > LARGEST {
        // Disks cannot shrink.
        let largest = world.claims.values().filter_map(|claim| claim.capacity).max();
        world.desired.size = largest.unwrap_or(1 << 30);
    }
    if !world.deleted.is_empty() {
        // Other nodes must have the data of removed ones.
        world.desired.replicas = world.desired.replicas.max(3);
    }
    world.say("people: calm".to_owned());
    let mut quiet = 0;
    for _ in 0..60_000 {
        happen(world);
        user_actions::clear_up(world);
        let wrote = operate(world, false, 0);
        quiet = if wrote { 0 } else { quiet + 1 };
        if quiet > QUIET {
            if !losses::follow_advice(world) && outlook(world).kind.is_none() {
                return settled(world);
            }
            quiet = 0;
        }
    }
    Err(format!("it does not come to rest: {:?}", outlook(world)))
}

/// The plan for the actual state.
fn outlook(world: &mut World) -> Plan {
    let mut observed = world.objects();
    observed.members = world.members(0);
    plan(&world.desired, &observed)
}

/// Checks the final state.
fn settled(world: &mut World) -> Result<(), String> {
    let wrong = |what: String| Err(what);
    if world.pods.len() != world.desired.replicas as usize {
        return wrong(format!("there are pods {:?}", world.pods.keys()));
    }
    if let Some(ordinal) = world.pods.keys().find(|ordinal| !world.is_ready(**ordinal)) {
        return wrong(format!("pod {ordinal} does not serve"));
    }
    if let Some(pod) = world.pods.values().find(|pod| pod.revision != "good") {
        return wrong(format!("a pod still has {}", pod.revision));
    }
    let keyring = world.keyring.as_ref().unwrap();
    if keyring.secrets.len() != 1 || keyring.rotation.number < world.desired.rotation {
        return wrong(format!("the secrets are {keyring:?}"));
    }
    let running = world.running();
    let nodes: Vec<_> = running.iter().map(|(_, claim)| world.disks[claim].node).collect();
    for (ordinal, claim) in &running {
        let disk = &world.disks[claim];
        let joined = disk.members.keys().filter(|node| disk.counts(**node));
        if !joined.clone().all(|node| nodes.contains(node)) || joined.count() != nodes.len() {
            return wrong(format!("{ordinal} counts {:?}", disk.members));
        }
        if !disk.kept.is_empty() {
            return wrong(format!("{ordinal} has a kept store that is not reported"));
        }
        let all = (1..=world.written).filter(|write| !world.lost.contains(write));
        // The last writes may not be replicated yet.
        let missing: Vec<u32> = all.filter(|write| !disk.data.contains(write)).collect();
        if missing.iter().any(|write| !held_somewhere(world, *write)) {
            return wrong(format!("writes {missing:?} are lost, {ordinal} lacks them"));
        }
        let (claim, size) = (&world.claims[ordinal], world.desired.size);
        if claim.capacity < Some(size) || claim.requested > size + (1 << 20) {
            return wrong(format!("disk {ordinal} is not of {size} bytes: {claim:?}"));
        }
    }
    let unused = world.claims.keys().filter(|ordinal| **ordinal >= world.desired.replicas);
    if world.desired.retain.deletes_on_scale_down() && unused.count() > 0 {
        return wrong("disks of nodes that left are still there".into());
    }
    let goes = world.desired.retain == Retain::Delete;
    if let Some((ordinal, _)) = world.claims.iter().find(|(_, claim)| claim.delete_with_set != goes)
    {
        return wrong(format!("disk {ordinal} goes with the cluster: {}", !goes));
    }
    Ok(())
}

fn held_somewhere(world: &World, write: u32) -> bool {
    world.running().iter().any(|(_, claim)| world.disks[claim].data.contains(&write))
}

fn trial(seed: u64, chaos: bool, actions: UserActions) -> Result<String, String> {
    come_to_rest(World::new(seed, desired()), chaos, actions)
}

/// The same for a cluster that starts from a backup.
fn trial_of_backup(seed: u64) -> Result<String, String> {
    let desired = DesiredState { backup: Some("kvs-1".into()), ..desired() };
    let mut world = World::new(seed, desired);
    world.written = IN_BACKUP;
    come_to_rest(world, true, UserActions::Off)
}

fn come_to_rest(mut world: World, chaos: bool, actions: UserActions) -> Result<String, String> {
    live(&mut world, 3_000, chaos, actions);
    let rested = if world.violations.is_empty() { calm(&mut world) } else { Ok(()) };
    outcome(&world, rested)
}

/// The first violation or else this result, with the end of the log.
pub(crate) fn outcome(world: &World, result: Result<(), String>) -> Result<String, String> {
    let Some(why) = world.violations.first().cloned().or(result.err()) else {
        return Ok(format!("{} writes", world.written));
    };
    let shown = if std::env::var_os("KVS_SEED").is_some() { usize::MAX } else { 150 };
    let from = world.log.len().saturating_sub(shown);
    Err(format!("{why}\n{}", world.log[from..].join("\n")))
}

#[test]
fn random_changes_lose_no_data_and_settle() {
    each_seed("changes", 60, |seed| trial(seed, false, UserActions::Off));
}

#[test]
fn crashes_and_deleted_pods_lose_no_data() {
    each_seed("troubles", 60, |seed| trial(seed, true, UserActions::Off));
}

#[test]
fn backup_is_restored_once_and_completely() {
    each_seed("backups", 60, trial_of_backup);
}

#[test]
fn fencing_and_lost_disks_lose_no_data() {
    each_seed("hands", 60, |seed| trial(seed, true, UserActions::OnNodes));
}

#[test]
fn rotation_keeps_all_nodes_connected() {
    each_seed("rotations", 60, |seed| trial(seed, true, UserActions::OnSecrets));
}

#[test]
fn deleted_claims_lose_no_data() {
    each_seed("deletions", 60, |seed| trial(seed, true, UserActions::OnClaims));
}

#[test]
fn lost_stores_are_reported_and_replaced_only_on_request() {
    each_seed("losses", 60, |seed| trial(seed, true, UserActions::OnLosses));
}

#[test]
fn a_partitioned_site_is_updated_scaled_and_repaired_without_touching_the_other() {
    each_seed("sites", 60, |seed| {
        let mut world = World::new(seed, desired());
        world.become_site(seed.is_multiple_of(2));
        come_to_rest(world, true, UserActions::OnNodes)
    });
}
