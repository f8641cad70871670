//! The loss of all disks, and a user who does what the status then says and nothing else.

use kvs_operator_core::crd::{KvsCluster, KvsClusterStatus};
use kvs_operator_core::observed::{Ordinal, StoreState};
use kvs_operator_core::plan::plan;
use kvs_operator_core::status::{StatusInput, status};
use serde_json::json;

use crate::nodes::Disk;
use crate::world::{Claim, World};

/// Loses the disks of all members, except perhaps one of which there is a snapshot. The disks of nodes that have
/// left stay.
pub(crate) fn lose_all(world: &mut World) {
    // Nothing can remember a store that the operator has not seen yet, and kubelets need time to tell the nodes.
    let is_seen = world.claims.values().any(|claim| claim.node.is_some() && !claim.decommissioned);
    let are_told = world.pods.values().all(|pod| pod.runs.is_none() || pod.joins);
    let has_store = |claim: &Claim| world.disks.get(&claim.uid).is_some_and(Disk::is_member);
    let members = world.claims.iter().filter(|(_, claim)| has_store(claim));
    let members: Vec<Ordinal> = members.map(|(ordinal, _)| *ordinal).collect();
    // The last decision to start empty holds until its node has joined.
    let is_decided = |disk: &Disk| !disk.is_born() && Some(disk.node) == world.desired.start_empty;
    if !is_seen
        || !are_told
        || world.disks.values().any(is_decided)
        || members.is_empty()
        || world.store == StoreState::New
    {
        return;
    }
    // A snapshot is of a node that stays a member.
    let is_settled = world.pods.values().all(|pod| pod.leaving_since.is_none());
    let snapshot = world.pick(&members).filter(|_| is_settled && world.chance(40));
    for ordinal in members.into_iter().filter(|ordinal| Some(*ordinal) != snapshot) {
        if world.chance(50) { wipe(world, ordinal) } else { delete(world, ordinal) }
    }
    if let Some(ordinal) = snapshot {
        rebuild_from_snapshot(world, ordinal);
    }
    give_up_writes(world);
}

/// Empties a disk, as a repair does.
pub(crate) fn wipe(world: &mut World, ordinal: Ordinal) {
    world.say(format!("disk {ordinal} is wiped"));
    world.crash(ordinal);
    world.disks.remove(&world.claims[&ordinal].uid);
}

/// Deletes a claim with its pod.
pub(crate) fn delete(world: &mut World, ordinal: Ordinal) {
    wipe(world, ordinal);
    world.pods.remove(&ordinal);
    world.claims.remove(&ordinal);
}

/// Replaces a claim by one with the same data and without annotations, whose pod gets no machine for now.
pub(crate) fn rebuild_from_snapshot(world: &mut World, ordinal: Ordinal) {
    world.say(format!("disk {ordinal} is rebuilt from a snapshot"));
    let old = world.claims[&ordinal].clone();
    let claim = Claim::new(world.fresh("claim"), world.fresh_version(), old.capacity.unwrap());
    let disk = world.disks.remove(&old.uid).unwrap();
    world.disks.insert(claim.uid.clone(), disk);
    world.claims.insert(ordinal, claim);
    world.pods.remove(&ordinal);
    world.stranded.insert(ordinal);
}

/// Records the writes that no member has any more.
pub(crate) fn give_up_writes(world: &mut World) {
    let members = || world.disks.values().filter(|disk| disk.is_member());
    let is_gone = |write: &u32| !members().any(|disk| disk.data.contains(write));
    let gone: Vec<u32> = (1..=world.written).filter(is_gone).collect();
    world.is_lost = members().next().is_none();
    world.lost.extend(gone);
}

/// Deletes the `KvsCluster` with all that it owns, and creates it again.
pub(crate) fn create_again(world: &mut World) {
    world.say("people: create the KvsCluster again".to_owned());
    (world.set, world.store) = (None, StoreState::Unknown);
    world.pods.clear();
    world.claims.values_mut().for_each(|claim| claim.inherited = true);
}

/// The status for the actual state.
pub(crate) fn reported(world: &mut World) -> KvsClusterStatus {
    let backup = world.desired.backup.as_ref().map(|name| {
        json!({ "fromBackup": { "target": "s3://backups", "name": name, "secretName": "key" } })
    });
    let cluster: KvsCluster = serde_json::from_value(json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster",
        "metadata": { "name": "db", "namespace": "apps" },
        "spec": { "storage": { "size": "1Gi" }, "bootstrap": backup, "mode": world.desired.mode },
    }))
    .unwrap();
    let mut observed = world.objects();
    observed.members = world.members(0);
    status(&StatusInput {
        cluster: &cluster,
        observed: &observed,
        plan: &plan(&world.desired, &observed),
        // Without a template there is no forecast, which would be of another spec.
        template_hash: "",
        newer: None,
        problem: None,
        missing_fields: None,
    })
}

/// The reason of `Degraded`, if it is true.
pub(crate) fn degraded(status: &KvsClusterStatus) -> Option<&str> {
    let found =
        status.conditions.iter().find(|one| one.type_ == "Degraded" && one.status == "True");
    found.map(|one| one.reason.as_str())
}

/// Follows the advice of `Degraded`; returns whether there was any.
pub(crate) fn follow_advice(world: &mut World) -> bool {
    let status = reported(world);
    let Some(reason) = degraded(&status) else { return false };
    world.say(format!("people: see {reason}"));
    match reason {
        "DataLost" => accept_loss(world, &status),
        "FoundedApart" => give_way(world),
        "NodeLeft" => world.pods.values_mut().for_each(|pod| pod.asked_to_join = true),
        "StoreKept" => merge_kept(world),
        "ForeignDisk" | "RescueFile" => delete_unused(world),
        _ => return false,
    }
    true
}

fn accept_loss(world: &mut World, status: &KvsClusterStatus) {
    if !world.is_lost && world.disks.values().any(|disk| disk.is_member() && !disk.data.is_empty())
    {
        world.violation("the data is reported as lost while a member has it".to_owned());
    }
    let node = status.members.first().and_then(|member| member.node.as_ref());
    world.desired.start_empty = node.map(|node| node.parse().unwrap());
    world.is_lost = false;
}

/// `kvs cluster rejoin` on the nodes of all stores but the first.
fn give_way(world: &mut World) {
    let mut members = world.running();
    members.retain(|(_, claim)| world.disks[claim].is_member());
    let stays = world.disks[&members[0].1].store;
    for (ordinal, claim) in members {
        if world.disks[&claim].store != stays {
            world.start_over(ordinal, true);
        }
    }
}

/// `kvs cluster merge` and `kvs cluster kept --delete` on all members.
fn merge_kept(world: &mut World) {
    for (_, claim) in world.running() {
        let disk = world.disks.get_mut(&claim).unwrap();
        if disk.is_member() {
            disk.data.append(&mut disk.kept);
        }
    }
    delete_unused(world);
}

/// Deletes the claims without a pod that have only writes which were given up.
fn delete_unused(world: &mut World) {
    let is_unused = |(ordinal, claim): &(&Ordinal, &Claim)| {
        let has_member = world.disks.get(&claim.uid).is_some_and(Disk::is_member);
        !world.pods.contains_key(ordinal) && !has_member
    };
    let unused: Vec<Ordinal> = world.claims.iter().filter(is_unused).map(|(at, _)| *at).collect();
    for ordinal in unused {
        delete(world, ordinal);
    }
}
