use super::*;
use crate::crd::TlsMode;

/// A rollout that is stuck at its first pod, while a lower pod was recreated.
fn stuck(problem: Option<&str>) -> ObservedState {
    let mut observed = rolling(3);
    let set = observed.set.as_mut().unwrap();
    set.partition = Some(2);
    let (update, problem) = (set.update.clone(), problem.map(str::to_owned));
    let ready = Readiness::Never;
    let broken = Some("ErrImagePull".to_owned());
    observed.pods.insert(2, ObservedPod { revision: update, ready, problem: broken, ..pod() });
    observed.pods.insert(0, ObservedPod { ready, problem, ..pod() });
    observed
}

#[test]
fn first_backup_schedule_waits_until_all_pods_have_its_target() {
    use crate::build::LiveConfig;
    let wanted = serde_json::Map::from_iter([("backup_schedule".into(), "0 3 * * *".into())]);
    let applies = |live: &LiveConfig, observed: &ObservedState, hash: &str| {
        live.next_settings(wanted.clone(), observed, hash) == wanted
    };
    let (none, hash) = (LiveConfig::default(), desired(3).template_hash);
    assert!(applies(&none, &settled(3), &hash));
    assert!(applies(&none, &ObservedState { set: None, ..settled(0) }, &hash));
    assert!(!applies(&none, &settled(3), "not in the StatefulSet yet"));
    assert!(!applies(&none, &rolling(3), &hash));
    assert!(applies(&LiveConfig { settings: wanted.clone(), ..none }, &rolling(3), &hash));
}

#[test]
fn starting_pod_is_not_replaced_during_a_stuck_rollout() {
    let starts = plan(&desired(3), &stuck(None));
    assert_eq!((starts.set.unwrap().partition, starts.step), (Some(2), None));
    let crashes = plan(&desired(3), &stuck(Some("CrashLoopBackOff")));
    assert_eq!(crashes.set.unwrap().partition, None);
}

#[test]
fn unscheduled_pod_does_not_get_a_failing_template() {
    let mut observed = stuck(Some("Unschedulable"));
    observed.pods.get_mut(&0).unwrap().scheduled = false;
    let waits = plan(&desired(3), &observed);
    assert_eq!((waits.set.unwrap().partition, waits.step), (Some(2), None));
    // Nor when it is its turn.
    observed.pods.insert(1, observed.pods[&0].clone());
    observed.pods.insert(0, pod());
    let waits = plan(&desired(3), &observed);
    assert_eq!((waits.set.unwrap().partition, waits.step), (Some(2), None));
}

#[test]
fn unscheduled_pod_gets_a_working_template() {
    let mut observed = stuck(Some("Unschedulable"));
    observed.pods.insert(2, ObservedPod { revision: "s".into(), ..pod() });
    let away = ObservedPod { scheduled: false, ..observed.pods[&0].clone() };
    observed.pods.insert(1, away);
    observed.pods.insert(0, pod());
    let lowers = plan(&desired(3), &observed);
    assert_eq!((lowers.set.unwrap().partition, lowers.step), (Some(1), None));
}

#[test]
fn partition_is_raised_above_a_returning_pod() {
    let mut observed = stuck(None);
    observed.set.as_mut().unwrap().partition = Some(1);
    observed.pods.insert(1, ObservedPod { ready: Readiness::Never, ..pod() });
    observed.pods.insert(0, pod());
    assert_eq!(plan(&desired(3), &observed).set.unwrap().partition, Some(2));
}

#[test]
fn rollout_evicts_the_highest_pod_once_nodes_are_in_sync() {
    let observed = rolling(3);
    let evict_pod = Step::EvictPod { ordinal: 2, uid: "pod".into() };
    assert_eq!(plan(&desired(3), &observed).step, Some(evict_pod));
    let mut apart = observed.clone();
    let of_one = &mut apart.members.get_mut(&0).unwrap().peers;
    of_one.get_mut(&node(1)).unwrap().synced_until = Some(UnixMillis(NOW - 10_000));
    let wait = plan(&desired(3), &apart);
    assert_eq!((wait.step.clone(), blocked(&wait)), (None, vec!["NotAgreed"]));
    let without = Some((crate::crd::SafetyCheck::Sync, UnixMillis(NOW + 1)));
    assert!(plan(&DesiredState { check_override: without, ..desired(3) }, &apart).step.is_some());
    let expired = Some((crate::crd::SafetyCheck::Sync, UnixMillis(NOW)));
    assert!(plan(&DesiredState { check_override: expired, ..desired(3) }, &apart).step.is_none());
}

#[test]
fn a_pod_keeps_what_clients_use_until_they_have_the_new_connection() {
    let own = || Tls::default();
    let plain = || Tls { allow_plain_http: Some(true), ..own() };
    let given = || Tls { mode: TlsMode::Secret, secret_name: Some("web".into()), ..own() };
    for (old, tls, waits) in
        [(own(), plain(), false), (plain(), own(), true), (own(), given(), true)]
    {
        let (desired, mut observed) = (DesiredState { tls, ..desired(3) }, rolling(3));
        observed.pods.values_mut().for_each(|pod| pod.client_port = ClientPort::of(&old));
        assert_eq!(blocked(&plan(&desired, &observed)) == ["ClientsUpdating"], waits);
        observed.connection_since = UnixMillis(NOW - 180_000);
        assert!(matches!(plan(&desired, &observed).step, Some(Step::EvictPod { ordinal: 2, .. })));
    }
    let unissued = ObservedState { missing_certificate: Some("web".into()), ..rolling(3) };
    let desired = DesiredState { tls: given(), ..desired(3) };
    assert_eq!(blocked(&plan(&desired, &unissued)), ["CertificateMissing"]);
}

/// A rollout in progress, and the machine of the last pod is gone.
fn lost_machine() -> ObservedState {
    let mut observed = rolling(3);
    observed.members.remove(&2);
    let ready = Readiness::Lost(UnixMillis(NOW - 90_000));
    observed.pods.insert(2, ObservedPod { ready, terminating: true, ..pod() });
    observed.set.as_mut().unwrap().partition = Some(2);
    observed
}

#[test]
fn readiness_override_continues_past_a_lost_machine() {
    let mut observed = lost_machine();
    assert_eq!(blocked(&plan(&desired(3), &observed)), ["PodNotReady"]);
    let check_override = Some((crate::crd::SafetyCheck::Readiness, UnixMillis(NOW + 1)));
    let overridden = DesiredState { check_override, ..desired(3) };
    let restart =
        |ordinal| Step::DeletePod { ordinal, uid: "pod".into(), resource_version: "1".into() };
    let first = plan(&overridden, &observed);
    assert_eq!((first.set.unwrap().partition, first.step), (Some(2), Some(restart(1))));
    observed.pods.get_mut(&1).unwrap().terminating = true;
    assert_eq!(plan(&overridden, &observed).set.unwrap().partition, Some(1));
    // The next one waits for it nevertheless.
    observed.set.as_mut().unwrap().partition = Some(1);
    let starts = ObservedPod { revision: "s".into(), ready: Readiness::Never, ..pod() };
    observed.pods.insert(1, starts);
    let next = plan(&overridden, &observed);
    assert_eq!((next.set.clone().unwrap().partition, next.step.clone()), (Some(1), None));
    observed.pods.get_mut(&1).unwrap().ready = Readiness::Since(UnixMillis(NOW));
    assert_eq!(plan(&overridden, &observed).step, Some(restart(0)));
}

#[test]
fn restarted_node_must_be_in_sync_too() {
    for replicas in [2, 3] {
        let mut apart = rolling(replicas);
        let of_first = &mut apart.members.get_mut(&0).unwrap().peers;
        of_first.get_mut(&node(replicas - 1)).unwrap().synced_until =
            Some(UnixMillis(NOW - 10_000));
        let wait = plan(&desired(replicas), &apart);
        assert_eq!((wait.step.clone(), blocked(&wait)), (None, vec!["NotAgreed"]), "{replicas}");
        // An unreachable node cannot be asked, and a restart may fix it.
        apart.members.remove(&(replicas - 1));
        assert!(plan(&desired(replicas), &apart).step.is_some(), "{replicas}");
    }
}

#[test]
fn partition_is_lowered_only_below_a_terminating_pod() {
    let mut observed = rolling(3);
    assert_eq!(plan(&desired(3), &observed).set.unwrap().partition, Some(3));
    observed.pods.get_mut(&2).unwrap().terminating = true;
    assert_eq!(plan(&desired(3), &observed).set.unwrap().partition, Some(2));
    let canary = DesiredState { canary: Some(1), ..desired(3) };
    observed.set.as_mut().unwrap().partition = Some(2);
    observed.pods.insert(2, ObservedPod { revision: "s".into(), ..pod() });
    assert_eq!(blocked(&plan(&canary, &observed)), ["Canary"]);
}

#[test]
fn hibernation_waits_for_canaries() {
    let mut observed = rolling(3);
    let asleep = DesiredState { mode: Mode::Hibernated, canary: Some(1), ..desired(3) };
    let waiting = plan(&asleep, &observed);
    assert_eq!(waiting.set.as_ref().unwrap().replicas, 3);
    assert_eq!(blocked(&waiting), ["Canary"]);
    let promoted = DesiredState { canary: None, ..asleep.clone() };
    assert_eq!(plan(&promoted, &observed).set.unwrap().replicas, 0);
    observed = settled(3);
    assert_eq!(plan(&asleep, &observed).set.unwrap().replicas, 0);
}

#[test]
fn refused_pod_gets_the_template_that_may_be_accepted() {
    let mut observed = rolling(3);
    observed.set.as_mut().unwrap().partition = Some(2);
    observed.pods.clear();
    observed.members.clear();
    assert_eq!(plan(&desired(3), &observed).set.unwrap().partition, Some(2));
    observed.event_reasons.insert(0, "failed quota: must specify limits.cpu".into());
    let mut wanted = desired(3);
    for canary in [None, Some(1)] {
        wanted.canary = canary;
        assert_eq!(plan(&wanted, &observed).set.unwrap().partition, None, "{canary:?}");
    }
}

#[test]
fn pods_below_a_refused_one_keep_their_revision() {
    let mut observed = rolling(3);
    observed.pods.remove(&2);
    observed.event_reasons.insert(2, "exceeded quota".into());
    assert_eq!(plan(&desired(3), &observed).set.unwrap().partition, Some(2));
}
