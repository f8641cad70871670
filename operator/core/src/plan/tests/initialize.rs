//! A cluster is initialized only once.

use super::*;

/// Three new nodes, of which only this one may have data.
fn begun(ordinal: Ordinal) -> ObservedState {
    let mut observed = settled(3);
    observed.store = StoreState::New;
    observed.members.values_mut().for_each(|member| member.phase = NodePhase::Uninitialized);
    observed.claims.values_mut().for_each(|claim| claim.node = None);
    observed.members.remove(&ordinal);
    observed
}

#[test]
fn store_is_unknown_until_every_node_has_answered() {
    let mut observed = begun(2);
    assert_eq!(plan(&desired(3), &observed).store, StoreState::New);
    observed.store = StoreState::Unknown;
    let waits = plan(&desired(3), &observed);
    assert_eq!((waits.store, blocked(&waits)), (StoreState::Unknown, vec!["DiskUnexamined"]));
    // The claim waits for its snapshot, or lacks the labels by which it would be found.
    observed.claims.get_mut(&2).unwrap().capacity = None;
    assert_eq!(plan(&desired(3), &observed).store, StoreState::Unknown);
    observed.claims.remove(&2);
    assert_eq!(plan(&desired(3), &observed).store, StoreState::Unknown);
    observed.members.insert(2, ObservedMember { phase: NodePhase::Uninitialized, ..member(2, 3) });
    let starts = plan(&desired(3), &observed);
    let initialize = Step::InitializeCluster { ordinal: 0, node: node(0) };
    assert_eq!((starts.store, starts.step), (StoreState::New, Some(initialize)));
}

#[test]
fn loss_is_accepted_only_for_an_empty_node_and_while_no_disk_may_have_data() {
    let accepted = |by: Ordinal| DesiredState { start_empty: Some(node(by)), ..desired(3) };
    let mut observed = ObservedState { store: StoreState::Initialized, ..begun(2) };
    assert_eq!(plan(&accepted(0), &observed).store, StoreState::Initialized);
    observed.members.insert(2, ObservedMember { phase: NodePhase::Uninitialized, ..member(2, 3) });
    for desired in [desired(3), accepted(7)] {
        let lost = plan(&desired, &observed);
        assert_eq!((lost.store, blocked(&lost)), (StoreState::Initialized, vec!["DataLost"]));
    }
    let starts = plan(&accepted(1), &observed);
    let initialize = Step::InitializeCluster { ordinal: 1, node: node(1) };
    assert_eq!((starts.store, starts.step), (StoreState::New, Some(initialize)));
}

#[test]
fn possible_founder_blocks_hibernation() {
    let asleep = DesiredState { mode: Mode::Hibernated, ..desired(3) };
    let mut observed = begun(1);
    for (desired, pods) in [(&desired(5), 3), (&asleep, 3)] {
        let wait = plan(desired, &observed);
        assert_eq!((wait.set.clone().unwrap().replicas, blocked(&wait)), (pods, vec!["NoAnswer"]));
    }
    // A node that was never ready has initialized none.
    let crashes = Some("CrashLoopBackOff".to_owned());
    observed.pods.insert(1, ObservedPod { ready: Readiness::Never, problem: crashes, ..pod() });
    assert_eq!(plan(&asleep, &observed).set.unwrap().replicas, 0);
}

#[test]
fn nodes_only_join_beside_disks_that_were_there_before() {
    let mut observed = begun(1);
    (observed.set, observed.members) = (None, [].into());
    observed.pods.clear();
    let starts = plan(&desired(5), &observed);
    assert_eq!((starts.set.unwrap().replicas, starts.store), (5, StoreState::Unknown));
}

#[test]
fn informed_pods_are_created_at_once() {
    let mut away = settled(1);
    away.members.clear();
    away.pods.get_mut(&0).unwrap().ready = Readiness::Lost(UnixMillis(NOW));
    let grows = plan(&desired(3), &away);
    assert_eq!((grows.set.unwrap().replicas, grows.store), (3, StoreState::Initialized));
    // Pods with an older template do not read the live `ConfigMap`.
    away.pods.get_mut(&0).unwrap().supports_live_config = false;
    let waiting = plan(&desired(3), &away);
    assert_eq!(waiting.set.clone().unwrap().replicas, 1);
    assert_eq!(blocked(&waiting), ["NoAnswer"]);
}
