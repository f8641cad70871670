//! Disks determine the number of pods, and outlive them.

use super::*;
use crate::desired::DiskReplacement;

#[test]
fn disk_is_deleted_only_if_all_nodes_confirm() {
    let mut observed = settled(2);
    observed.claims.insert(2, ObservedClaim { decommissioned: true, ..claim(2) });
    // Its node has left another store, or it was there before the cluster and never had a pod.
    assert_eq!(blocked(&plan(&desired(2), &observed)), ["ForeignDisk"]);
    let mut unexamined = settled(2);
    unexamined.claims.insert(2, ObservedClaim { node: None, inherited: true, ..claim(2) });
    assert_eq!(blocked(&plan(&desired(2), &unexamined)), ["ForeignDisk"]);
    let left = ObservedPeer::new("db-2".into(), Membership::Left);
    observed.members.get_mut(&0).unwrap().peers.insert(node(2), left);
    let delete = Some(delete(2));
    assert_eq!(plan(&desired(2), &observed).step, delete);
    let retain = DesiredState { retain: Retain::Retain, ..desired(2) };
    assert_eq!(plan(&retain, &observed).step, None);
    let mut silent = observed.clone();
    silent.members.remove(&1);
    assert_eq!(plan(&desired(2), &silent).step, None);
}

#[test]
fn no_pod_is_created_for_a_terminating_disk() {
    let mut observed = settled(2);
    observed.claims.insert(3, ObservedClaim { decommissioned: true, deleting: true, ..claim(3) });
    assert_eq!(plan(&desired(5), &observed).set.unwrap().replicas, 3);
    observed.claims.insert(2, ObservedClaim { deleting: true, ..claim(2) });
    let wait = plan(&desired(5), &observed);
    assert_eq!((wait.set.clone().unwrap().replicas, blocked(&wait)), (2, vec!["DiskGoing"]));
    // Orphaned pods count, even if their disks are being deleted.
    observed.set = None;
    observed.pods.insert(3, pod());
    assert_eq!(plan(&desired(5), &observed).set.unwrap().replicas, 5);
}

/// The only disk was deleted while its pod runs, and the StatefulSet is being recreated.
#[test]
fn orphaned_pods_are_adopted() {
    let mut observed = settled(1);
    observed.set = None;
    observed.claims.get_mut(&0).unwrap().deleting = true;
    let asleep = DesiredState { mode: Mode::Hibernated, ..desired(1) };
    assert_eq!(plan(&asleep, &observed).set.unwrap().replicas, 1);
    observed.claims.get_mut(&0).unwrap().deleting = false;
    assert_eq!(plan(&asleep, &observed).set.unwrap().replicas, 0);
}

/// Pods from this ordinal on were never scheduled.
fn without_room(replicas: u32, from: u32) -> ObservedState {
    let mut observed = settled(replicas);
    for ordinal in from..replicas {
        // A storage class with immediate binding has provisioned the disk.
        let claim = ObservedClaim { node: None, ..claim(ordinal) };
        let problem = Some("Unschedulable".to_owned());
        let pod = ObservedPod { ready: Readiness::Never, scheduled: false, problem, ..pod() };
        observed.claims.insert(ordinal, claim);
        observed.pods.insert(ordinal, pod);
        observed.members.remove(&ordinal);
        for member in observed.members.values_mut() {
            member.peers.remove(&node(ordinal));
        }
    }
    observed
}

#[test]
fn unschedulable_pods_are_removed() {
    let mut observed = without_room(5, 3);
    let check_removal = |observed: &ObservedState, wanted: u32, last: Ordinal| {
        let noted = plan(&desired(wanted), observed).step;
        let is_noted = matches!(noted, Some(Step::AnnotateClaim { ordinal, decommissioned: true, .. }) if ordinal == last);
        assert!(is_noted, "{noted:?}");
    };
    check_removal(&observed, 3, 4);
    // A member above them leaves first, without waiting for them.
    observed = without_room(5, 3);
    let all = settled(5);
    observed.pods.insert(4, pod());
    observed.claims.insert(4, claim(4));
    for at in [0, 1, 2, 4] {
        let mut member = all.members[&at].clone();
        member.peers.remove(&node(3));
        observed.members.insert(at, member);
    }
    assert_eq!(
        plan(&desired(3), &observed).step,
        Some(Step::DrainNode { ordinal: 4, node: node(4) })
    );
    // Without a cluster yet, one pod remains and initializes it.
    observed = ObservedState { store: StoreState::New, ..without_room(3, 1) };
    observed.claims.get_mut(&0).unwrap().node = None;
    observed.members.get_mut(&0).unwrap().phase = NodePhase::Uninitialized;
    check_removal(&observed, 1, 2);
    let mut one = ObservedState { store: StoreState::New, ..settled(1) };
    one.members.get_mut(&0).unwrap().phase = NodePhase::Uninitialized;
    let left = ObservedClaim { node: None, decommissioned: true, ..claim(1) };
    one.claims = [(0, ObservedClaim { node: None, ..claim(0) }), (1, left)].into();
    assert_eq!(
        plan(&desired(1), &one).step,
        Some(Step::InitializeCluster { ordinal: 0, node: node(0) })
    );
}

#[test]
fn unschedulable_pods_do_not_block_resuming() {
    let mut asleep = without_room(5, 3);
    asleep.pods.clear();
    asleep.members.clear();
    let set = asleep.set.as_mut().unwrap();
    (set.replicas, set.partition) = (0, Some(0));
    assert_eq!(plan(&desired(3), &asleep).set.unwrap().replicas, 3);
    // Others above them have data.
    let mut wakes = without_room(5, 1);
    wakes.claims.extend([(3, claim(3)), (4, claim(4))]);
    wakes.pods.retain(|ordinal, _| *ordinal < 2);
    let set = wakes.set.as_mut().unwrap();
    (set.replicas, set.partition) = (2, Some(2));
    assert_eq!(plan(&desired(5), &wakes).set.unwrap().replicas, 5);
}

#[test]
fn claims_without_pods_get_the_right_owner() {
    let mut asleep = settled(2);
    asleep.pods.clear();
    asleep.members.clear();
    let set = asleep.set.as_mut().unwrap();
    (set.replicas, set.partition) = (0, Some(0));
    let sleeps = |retain| DesiredState { mode: Mode::Hibernated, retain, ..desired(2) };
    let claims = vec![(0, "claim".to_owned()), (1, "claim".to_owned())];
    let own = |delete_with_set| Step::SetClaimOwners {
        claims: claims.clone(),
        set: "set".into(),
        delete_with_set,
    };
    assert_eq!(plan(&sleeps(Retain::Retain), &asleep).step, None);
    assert_eq!(plan(&sleeps(Retain::Delete), &asleep).step, Some(own(true)));
    asleep.claims.values_mut().for_each(|claim| claim.delete_with_set = true);
    assert_eq!(plan(&sleeps(Retain::Delete), &asleep).step, None);
    assert_eq!(plan(&sleeps(Retain::Retain), &asleep).step, Some(own(false)));
}

#[test]
fn pod_with_a_deleted_disk_is_not_restarted() {
    let mut observed = rolling(2);
    observed.claims.get_mut(&1).unwrap().deleting = true;
    let rollout = plan(&desired(2), &observed);
    assert_eq!((rollout.step.clone(), blocked(&rollout)), (None, vec!["DiskDeleted"]));
    let hibernated = DesiredState { mode: Mode::Hibernated, ..desired(2) };
    let wait = plan(&hibernated, &observed);
    assert_eq!((wait.set.clone().unwrap().replicas, blocked(&wait)), (2, vec!["DiskDeleted"]));
    // The same if no node answers.
    let mut silent = observed.clone();
    silent.members.clear();
    assert_eq!(plan(&hibernated, &silent).set.unwrap().replicas, 2);
    observed.pods.get_mut(&1).unwrap().terminating = true;
    assert_eq!(plan(&hibernated, &observed).set.unwrap().replicas, 0);
}

#[test]
fn resuming_waits_for_the_stateful_set_controller() {
    let mut observed = rolling(3);
    let set = observed.set.as_mut().unwrap();
    (set.replicas, set.partition, set.generation_observed) = (0, Some(0), false);
    let early = plan(&desired(3), &observed);
    assert_eq!(early.set.clone().unwrap().replicas, 0);
    assert_eq!(blocked(&early), ["StatefulSetUnsettled", "StatefulSetUnsettled"]);
    observed.set.as_mut().unwrap().generation_observed = true;
    assert_eq!(plan(&desired(3), &observed).set.unwrap().replicas, 3);
}

#[test]
fn resuming_starts_all_members_before_scaling_down() {
    let mut observed = settled(3);
    observed.pods.clear();
    observed.members.clear();
    observed.set.as_mut().unwrap().replicas = 0;
    let hibernated = DesiredState { mode: Mode::Hibernated, ..desired(1) };
    assert_eq!(plan(&hibernated, &observed).set.unwrap().replicas, 0);
    assert_eq!(plan(&desired(1), &observed).set.unwrap().replicas, 3);
    observed.claims.get_mut(&2).unwrap().decommissioned = true;
    assert_eq!(plan(&desired(1), &observed).set.unwrap().replicas, 2);
}

#[test]
fn disks_are_expanded_before_the_claim_template() {
    let larger = DesiredState { size: 2 << 30, ..desired(2) };
    let mut observed = settled(2);
    let grow = |ordinal| Step::ExpandClaim { ordinal, uid: "claim".into(), size: 2 << 30 };
    assert_eq!(plan(&larger, &observed).step, Some(grow(0)));
    observed.claims.values_mut().for_each(|claim| claim.requested = 2 << 30);
    assert_eq!(
        plan(&larger, &observed).step,
        Some(Step::OrphanStatefulSet { uid: "set".into(), resource_version: "1".into() })
    );
    observed.set = None;
    let again = plan(&larger, &observed).set.unwrap();
    assert_eq!((again.replicas, again.partition, again.size), (2, Some(2), 2 << 30));
}

#[test]
fn lost_disk_is_replaced_after_forgetting_its_node() {
    let mut observed = settled(3);
    let replace = replace("1");
    observed.members.remove(&1);
    observed.pods.get_mut(&1).unwrap().ready = Readiness::Never;
    for other in [0, 2] {
        let peers = &mut observed.members.get_mut(&other).unwrap().peers;
        peers.get_mut(&node(1)).unwrap().reachable = false;
    }
    assert_eq!(
        plan(&replace, &observed).step,
        Some(Step::ForgetNode { ordinal: 0, node: node(1) })
    );
    for other in [0, 2] {
        let peers = &mut observed.members.get_mut(&other).unwrap().peers;
        peers.get_mut(&node(1)).unwrap().membership = Membership::Forgotten;
    }
    let delete = delete(1);
    assert_eq!(plan(&replace, &observed).step, Some(delete));
    observed.claims.get_mut(&1).unwrap().deleting = true;
    assert!(matches!(plan(&replace, &observed).step, Some(Step::DeletePod { ordinal: 1, .. })));
}

fn replace(request: &str) -> DesiredState {
    let replace =
        Some(DiskReplacement { ordinal: 1, claim: "claim".into(), request: request.into() });
    DesiredState { replace, ..desired(3) }
}

/// Node 1 is down, perhaps for a restart.
fn away(mut observed: ObservedState) -> ObservedState {
    observed.members.remove(&1);
    observed.pods.get_mut(&1).unwrap().ready = Readiness::Lost(UnixMillis(NOW));
    for other in [0, 2] {
        let peers = &mut observed.members.get_mut(&other).unwrap().peers;
        peers.get_mut(&node(1)).unwrap().reachable = false;
    }
    observed
}

fn refuse(requests: &[&str]) -> Step {
    let requests = requests.iter().map(|request| (*request).to_owned()).collect();
    Step::RejectRequests { ordinal: 1, uid: "claim".into(), requests }
}

#[test]
fn rejected_replacement_stays_rejected() {
    let mut observed = settled(3);
    assert_eq!(plan(&replace("1"), &observed).step, Some(refuse(&["1"])));
    observed.claims.get_mut(&1).unwrap().rejected_requests = ["1".to_owned()].into();
    assert_eq!(plan(&replace("1"), &observed).kind, None);
    let gone = away(observed.clone());
    assert_eq!(plan(&replace("1"), &gone).step, None);
    // A new request refers to the current state of the disk.
    let again = plan(&replace("2"), &gone);
    assert_eq!(again.step, Some(refuse(&[])));
    let mut gone = gone;
    gone.claims.get_mut(&1).unwrap().rejected_requests.clear();
    assert_eq!(
        plan(&replace("2"), &gone).step,
        Some(Step::ForgetNode { ordinal: 0, node: node(1) })
    );
}

#[test]
fn rejected_forget_stays_rejected() {
    let forget = DesiredState { forget: [node(1)].into(), ..desired(3) };
    let mut observed = settled(3);
    assert_eq!(plan(&forget, &observed).step, Some(refuse(&["forget"])));
    observed.claims.get_mut(&1).unwrap().rejected_requests = ["forget".to_owned()].into();
    assert_eq!(blocked(&plan(&forget, &observed)), ["MemberLives"]);
    assert_eq!(plan(&forget, &away(observed.clone())).step, None);
    assert_eq!(plan(&desired(3), &observed).step, Some(refuse(&[])), "removed from spec.forget");
    // It does not delay the removal of a lost node.
    let both = DesiredState { forget: [node(0), node(1)].into(), ..desired(3) };
    let mut lost = away(settled(3));
    lost.claims.get_mut(&0).unwrap().rejected_requests = ["forget".to_owned()].into();
    assert!(
        matches!(plan(&both, &lost).step, Some(Step::ForgetNode { node: one, .. }) if one == node(1))
    );
    let lost = away(settled(3));
    assert_eq!(plan(&forget, &lost).step, Some(Step::ForgetNode { ordinal: 0, node: node(1) }));
}

#[test]
fn disk_with_a_rescue_file_is_not_deleted() {
    let mut observed = settled(2);
    observed.claims.insert(2, ObservedClaim { decommissioned: true, rescue: true, ..claim(2) });
    for member in observed.members.values_mut() {
        let (name, membership) = (Some("db-2".to_owned()), Membership::Left);
        let peer = ObservedPeer {
            remote: false,
            name,
            membership,
            reachable: false,
            synced_until: None,
            founded_apart: false,
        };
        member.peers.insert(node(2), peer);
    }
    let kept = plan(&desired(2), &observed);
    assert_eq!((kept.step.clone(), blocked(&kept)), (None, vec!["RescueFile"]));
    observed.claims.get_mut(&2).unwrap().rescue = false;
    assert_eq!(plan(&desired(2), &observed).step, Some(delete(2)));
}

#[test]
fn stateful_set_is_not_recreated_during_a_rollout() {
    let larger = DesiredState { size: 2 << 30, canary: Some(1), ..desired(2) };
    let mut observed = rolling(2);
    observed.set.as_mut().unwrap().partition = Some(1);
    observed.pods.insert(1, ObservedPod { revision: "s".into(), ..pod() });
    observed.claims.values_mut().for_each(|claim| claim.requested = 2 << 30);
    let waiting = plan(&larger, &observed);
    assert_eq!((waiting.step.clone(), blocked(&waiting)), (None, vec!["Canary"]));
}

#[test]
fn failed_growth_does_not_block_other_steps() {
    let larger = DesiredState { size: 2 << 30, ..desired(3) };
    let mut observed = rolling(3);
    assert!(matches!(plan(&larger, &observed).step, Some(Step::EvictPod { ordinal: 2, .. })));
    observed = settled(3);
    observed.claims.get_mut(&0).unwrap().capacity = None;
    let next = plan(&larger, &observed).step;
    assert!(matches!(next, Some(Step::ExpandClaim { ordinal: 1, .. })), "{next:?}");
}

/// All other disks were lost and replaced by those of new nodes.
#[test]
fn last_disk_with_data_is_not_replaced() {
    let mut observed = away(settled(3));
    for other in [0, 2] {
        let member = observed.members.get_mut(&other).unwrap();
        (member.phase, member.peers) = (NodePhase::Uninitialized, [].into());
        observed.claims.get_mut(&other).unwrap().node = None;
        observed.pods.get_mut(&other).unwrap().ready = Readiness::Never;
    }
    let wait = plan(&replace("1"), &observed);
    assert!(blocked(&wait).contains(&"NoWitness"), "{wait:?}");
}
