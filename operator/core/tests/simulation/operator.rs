//! The operator: observes, plans, observes again without a cache, and writes once. It may be killed in
//! between.

use std::collections::BTreeSet;

use kvs_operator_core::crd::Mode;
use kvs_operator_core::desired::DesiredState;
use kvs_operator_core::observed::{ObservedKeyring, ObservedState, Ordinal, Rotation, StoreState};
use kvs_operator_core::plan::{
    BlockedReason, DesiredStatefulSet, KeyringChange, Plan, RejectedSteps, Step, plan,
    plan_skipping,
};

use crate::controller::{sync, terminate};
use crate::world::{Claim, Pod, Set, World};
use crate::{restore, sites};

/// The planned write, and whether other pods were ready when it was planned.
pub(crate) struct Pending {
    /// Nodes to fence, which is written first.
    fenced: BTreeSet<Ordinal>,
    /// Written first, too.
    store: StoreState,
    write: Option<Write>,
    /// Whether a failure may have happened since the observation.
    disturbed: bool,
}

enum Write {
    Set(DesiredStatefulSet),
    Step(Step),
}

/// Percentage of nodes that do not answer.
pub(crate) const SILENT: u32 = 5;
/// Percentage of writes that are rejected during failures.
const REFUSED: u32 = 10;

/// Plans from the cache; if there is a step, plans again from the current state and returns the write.
pub(crate) fn look(world: &mut World, desired: &DesiredState, silent: u32) -> Option<Pending> {
    if desired.mode == Mode::Paused {
        return None;
    }
    let mut cached = world.stale();
    cached.members = world.members(silent);
    pending(plan(desired, &cached), &cached)?;
    let mut observed = world.objects();
    observed.members = world.members(silent);
    let rejected = reject_writes(world, desired, &observed, if silent > 0 { REFUSED } else { 0 });
    pending(plan_skipping(desired, &observed, &rejected), &observed)
}

/// Rejects random steps, as a policy would; the plan continues with the others.
fn reject_writes(
    world: &mut World,
    desired: &DesiredState,
    observed: &ObservedState,
    chance: u32,
) -> RejectedSteps {
    let mut rejected = RejectedSteps::default();
    while world.chance(chance) {
        let why = || "a policy denied the request".to_owned();
        match write_of(&plan_skipping(desired, observed, &rejected), observed) {
            Some(Write::Set(_)) => rejected.pods = Some(why()),
            Some(Write::Step(step)) => {
                rejected.steps.push((step, BlockedReason::StepFailed(why())));
            }
            None => break,
        }
        world.say("policy: refuses a write".to_owned());
    }
    rejected
}

fn pending(plan: Plan, observed: &ObservedState) -> Option<Pending> {
    let write = write_of(&plan, observed);
    let told = (&plan.fenced, plan.store) == (&observed.fenced, observed.store);
    let Plan { fenced, store, .. } = plan;
    (write.is_some() || !told).then_some(Pending { fenced, store, write, disturbed: false })
}

fn write_of(plan: &Plan, observed: &ObservedState) -> Option<Write> {
    let wanted = plan.set.clone();
    if let Some(wanted) = wanted.filter(|wanted| !is_up_to_date(wanted, observed)) {
        return Some(Write::Set(wanted));
    }
    plan.step.clone().map(Write::Step)
}

fn is_up_to_date(wanted: &DesiredStatefulSet, observed: &ObservedState) -> bool {
    observed.set.as_ref().is_some_and(|set| {
        (set.replicas, set.partition, set.size) == (wanted.replicas, wanted.partition, wanted.size)
            && set.template_hash == wanted.template_hash
    })
}

impl Pending {
    /// Something changed before the write.
    pub(crate) fn mark_disturbed(&mut self) {
        self.disturbed = true;
    }
}

/// Performs the writes. The operator may be killed between them.
pub(crate) fn arrive(world: &mut World, pending: Pending, killed: u32) {
    if world.fenced != pending.fenced {
        world.say(format!("operator: held are {:?}", pending.fenced));
        world.fenced = pending.fenced;
    }
    if world.store != pending.store {
        world.say(format!("operator: the store is {:?}", pending.store));
        world.store = pending.store;
    }
    if world.fenced.len() > 1 {
        world.violation(format!("{:?} are held down at once", world.fenced));
    }
    if world.chance(killed) {
        world.say("operator: killed between two writes".to_owned());
        return;
    }
    match pending.write {
        Some(Write::Set(wanted)) => set(world, wanted),
        Some(Write::Step(step)) => {
            world.say(format!("operator: {step:?}"));
            carry_out(world, &step, pending.disturbed);
        }
        None => {}
    }
}

fn set(world: &mut World, wanted: DesiredStatefulSet) {
    let now = world.set.as_ref().map(|set| (set.uid.clone(), set.version.to_string()));
    if now != wanted.from {
        world.say("operator: conflict".to_owned());
        return;
    }
    world.say(format!("operator: {wanted:?}"));
    let version = world.fresh_version();
    let uid = match &world.set {
        Some(set) => set.uid.clone(),
        None => world.fresh("set"),
    };
    let DesiredStatefulSet { replicas, partition, template_hash, size, .. } = wanted;
    let was = world.set.take().unwrap_or_default();
    world.set = Some(Set {
        uid,
        version,
        replicas,
        partition,
        template_hash,
        size,
        generation_observed: false,
        ..was
    });
}

fn carry_out(world: &mut World, step: &Step, disturbed: bool) {
    let version = world.fresh_version();
    match step {
        Step::CreateClusterFile => {
            let number = world.desired.rotation;
            let (uid, secrets) = (world.fresh("secret"), vec![world.fresh("ring")]);
            let rotation = Rotation { number, secret: None };
            let resource_version = version.to_string();
            world.keyring = Some(ObservedKeyring { uid, resource_version, secrets, rotation });
        }
        Step::ChangeKeyring { uid, resource_version, change } => {
            let new = world.fresh("ring");
            let keyring = world.keyring.as_mut().unwrap();
            if (&keyring.uid, &keyring.resource_version) == (uid, resource_version) {
                change_keyring(keyring, change, new);
                keyring.resource_version = version.to_string();
            }
        }
        Step::RejectRequests { ordinal, uid, requests } => {
            if let Some(claim) = world.claims.get_mut(ordinal).filter(|one| one.uid == *uid) {
                (claim.rejected_requests, claim.version) = (requests.clone(), version);
            }
        }
        Step::AnnotateClaim { ordinal, uid, node, decommissioned, rescue } => {
            if let Some(claim) = world.claims.get_mut(ordinal).filter(|one| one.uid == *uid) {
                (claim.node, claim.decommissioned) = (*node, *decommissioned);
                (claim.rescue, claim.version) = (*rescue, version);
            }
        }
        Step::SetClaimOwners { claims, set, delete_with_set } => {
            let there = world.set.as_ref().is_some_and(|one| one.uid == *set);
            for (ordinal, uid) in claims {
                if let Some(claim) = world.claims.get_mut(ordinal).filter(|one| one.uid == *uid) {
                    (claim.delete_with_set, claim.version) = (*delete_with_set && there, version);
                }
            }
        }
        Step::CreateFirstClaim { size } => restore::make_claim(world, *size),
        Step::StartRestore { claim } => restore::begin(world, claim),
        Step::SetRestoreState { uid, restore } => {
            if let Some(claim) = world.claims.get_mut(&0).filter(|one| one.uid == *uid) {
                (claim.restore, claim.version) = (*restore, version);
            }
        }
        Step::DeleteRestorePod { uid, resource_version } => {
            world
                .restore_pod
                .take_if(|pod| (&pod.uid, &pod.version.to_string()) == (uid, resource_version));
        }
        Step::ExpandClaim { ordinal, uid, size } => {
            if let Some(claim) = world.claims.get_mut(ordinal).filter(|one| one.uid == *uid) {
                claim.request(*size);
                (claim.operator_requested, claim.version) = (Some(*size), version);
            }
        }
        Step::ReduceClaimRequest { ordinal, uid, size } => {
            let Some(claim) = world.claims.get_mut(ordinal).filter(|one| one.uid == *uid) else {
                return;
            };
            if claim.capacity >= Some(*size) {
                world.violation(format!(
                    "disk {ordinal} is to shrink to {size}, which Kubernetes refuses"
                ));
                return;
            }
            claim.request(*size);
            (claim.operator_requested, claim.version) = (Some(*size), version);
        }
        Step::RecreateClaim { ordinal, uid, resource_version, pod } => {
            let is =
                |claim: &Claim| (&claim.uid, &claim.version.to_string()) == (uid, resource_version);
            if world.claims.get(ordinal).is_some_and(is) {
                let claim = world.claims.remove(ordinal).unwrap();
                if world.disks.contains_key(&claim.uid) {
                    world.violation(format!("disk {ordinal} is thrown away"));
                }
                let is = |there: &Pod| Some(&there.uid) == pod.as_ref();
                if world.pods.get(ordinal).is_some_and(is) {
                    world.pods.remove(ordinal);
                }
            }
        }
        Step::OrphanStatefulSet { uid, resource_version } => {
            let is = |set: &Set| (&set.uid, &set.version.to_string()) == (uid, resource_version);
            if world.set.take_if(|set| is(set)).is_some() {
                world.claims.values_mut().for_each(|claim| claim.delete_with_set = false);
            }
        }
        Step::DeleteClaim { ordinal, uid, resource_version } => {
            let is = |claim: &Claim| claim.version.to_string() == *resource_version;
            if world.claims.get(ordinal).is_some_and(is) {
                delete_claim(world, *ordinal, uid);
            }
        }
        Step::EvictPod { ordinal, uid } => evict(world, *ordinal, uid, disturbed),
        Step::DeletePod { ordinal, uid, resource_version } => {
            let same = world
                .pods
                .get(ordinal)
                .is_some_and(|pod| pod.uid == *uid && pod.version.to_string() == *resource_version);
            if same {
                if world.is_ready(*ordinal) {
                    world.violation(format!("pod {ordinal} serves and is deleted"));
                }
                delete_pod(world, *ordinal);
            }
        }
        Step::DrainNode { ordinal, node } => {
            if runs(world, *ordinal, *node) {
                disrupt(world, *ordinal, disturbed);
                world.pods.get_mut(ordinal).unwrap().draining = true;
            }
        }
        Step::UndrainNode { ordinal, node } => {
            if runs(world, *ordinal, *node) {
                world.pods.get_mut(ordinal).unwrap().draining = false;
                // Kubernetes did not notice it.
                if world.is_ready(*ordinal) {
                    world.disrupted.remove(ordinal);
                }
            }
        }
        Step::InitializeCluster { ordinal, node } => {
            if runs(world, *ordinal, *node) {
                world.found(*ordinal);
            }
        }
        Step::RemoveNode { ordinal, node } => {
            if runs(world, *ordinal, *node) {
                let now = world.now;
                if world.in_endpoints.contains(&world.pods[ordinal].uid) && !disturbed {
                    world
                        .violation(format!("{ordinal} refuses writes while clients are led to it"));
                }
                let pod = world.pods.get_mut(ordinal).unwrap();
                pod.leaving_since = pod.leaving_since.or(Some(now));
            }
        }
        Step::RejoinNode { ordinal, node } => {
            if runs(world, *ordinal, *node) {
                world.pods.get_mut(ordinal).unwrap().asked_to_join = true;
            }
        }
        Step::ForgetNode { ordinal, node } => forget(world, *ordinal, *node),
    }
}

fn change_keyring(keyring: &mut ObservedKeyring, change: &KeyringChange, new: String) {
    match change {
        KeyringChange::AddSecret { rotation } => {
            keyring.secrets.push(new.clone());
            keyring.rotation = Rotation { number: *rotation, secret: Some(new) };
        }
        KeyringChange::PromoteSecret { secret } => {
            let at = keyring.secrets.iter().position(|one| one == secret).unwrap();
            keyring.secrets[..=at].rotate_right(1);
        }
        KeyringChange::DropOldSecrets => keyring.secrets.truncate(1),
        KeyringChange::Finish { rotation } => {
            keyring.rotation = Rotation { number: *rotation, secret: None };
        }
    }
}

/// A pod without a machine is deleted at once and recreated before the next observation.
fn delete_pod(world: &mut World, ordinal: Ordinal) {
    terminate(world, ordinal);
    let renewed = world.claims.get(&ordinal).is_some_and(|claim| claim.deleting);
    if world.scheduled.contains(&world.pods[&ordinal].uid) || renewed {
        return;
    }
    let revision = world.pods.remove(&ordinal).unwrap().revision;
    sync(world);
    if world.pods.get(&ordinal).is_some_and(|pod| pod.revision == revision) {
        world.violation(format!("pod {ordinal} was deleted, and is what it was"));
    }
}

fn runs(world: &World, ordinal: u32, node: uuid::Uuid) -> bool {
    let claim = world.pods.get(&ordinal).and_then(|pod| pod.runs.clone());
    claim.is_some_and(|claim| world.disks[&claim].node == node)
}

/// The Eviction API with a budget of one: pods that are not ready can always be evicted.
fn evict(world: &mut World, ordinal: u32, uid: &str, disturbed: bool) {
    let Some(pod) = world.pods.get(&ordinal).filter(|pod| pod.uid == uid && !pod.terminating)
    else {
        return;
    };
    let serves = pod.is_ready();
    if serves && !world.unready_beside(ordinal).is_empty() {
        world.say("operator: 429".to_owned());
        return;
    }
    if serves {
        disrupt(world, ordinal, disturbed);
    }
    terminate(world, ordinal);
}

/// Records that the operator takes a serving node out of service.
fn disrupt(world: &mut World, ordinal: u32, disturbed: bool) {
    let others = world.missed_beside(ordinal);
    if !disturbed && !others.is_empty() {
        world.violation(format!("{ordinal} is disrupted while {others:?} do not serve"));
    }
    let replicas = world.set.as_ref().map_or(0, |set| set.replicas);
    let mut disrupted = std::mem::take(&mut world.disrupted);
    disrupted.retain(|other| *other < replicas && *other != ordinal && world.is_missed(*other));
    world.disrupted = disrupted;
    if let Some(other) = world.disrupted.first().filter(|_| !disturbed) {
        let other = *other;
        world.violation(format!("{ordinal} is disrupted while {other} is"));
    }
    world.disrupted.insert(ordinal);
}

fn delete_claim(world: &mut World, ordinal: u32, uid: &str) {
    if world.claims.get(&ordinal).is_none_or(|claim| claim.uid != uid) {
        return;
    }
    let alone = world.alone(ordinal, |_other| true).count();
    if alone > 0 {
        world.violation(format!("disk {ordinal} is deleted with {alone} writes nobody else has"));
    }
    if world.unreadable.as_deref() != Some(uid) && world.is_last_copy(uid) {
        world.violation(format!("disk {ordinal} is deleted with the last copy of another store"));
    }
    world.claims.get_mut(&ordinal).unwrap().deleting = true;
}

fn forget(world: &mut World, ordinal: u32, node: uuid::Uuid) {
    use kvs_operator_core::observed::Membership;
    if sites::is_remote(node) {
        world.violation("a member of another site is forgotten".to_owned());
    }
    let Some(claim) = world.pods.get(&ordinal).and_then(|pod| pod.runs.clone()) else { return };
    let disk = world.disks.get_mut(&claim).unwrap();
    if let Some((_, membership)) = disk.members.get_mut(&node) {
        *membership = Membership::Forgotten;
    }
}
