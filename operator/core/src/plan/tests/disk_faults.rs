use super::*;
use crate::crd::SafetyCheck;
use crate::observed::{Effect, NodeProblem};

fn fill(observed: &mut ObservedState, ordinal: Ordinal, ready: Readiness) {
    let (effect, text) = (Effect::NotServing, "its disk is full".to_owned());
    observed
        .node_problems
        .insert(ordinal, NodeProblem { effect, text, degrades: true, disk_fault: true });
    observed.pods.get_mut(&ordinal).unwrap().ready = ready;
}

#[test]
fn full_nodes_that_cannot_sync_restart_but_do_not_leave() {
    let mut observed = rolling(3);
    for ordinal in 0..3 {
        fill(&mut observed, ordinal, Readiness::Since(UnixMillis(NOW - 1_000)));
        observed.members.get_mut(&ordinal).unwrap().uptime = Some(Duration::from_secs(2));
    }
    assert_eq!(
        plan(&desired(3), &observed).step,
        Some(Step::EvictPod { ordinal: 2, uid: "pod".into() })
    );
    assert_eq!(plan(&desired(2), &observed).step, None);
    // The others are about to leave their clients to the only node with space.
    observed.node_problems.remove(&2);
    assert_eq!(blocked(&plan(&desired(3), &observed)), ["NotAgreed"]);
}

#[test]
fn only_the_override_continues_past_a_pod_that_the_change_did_not_cure() {
    let mut observed = rolling(3);
    observed.set.as_mut().unwrap().partition = Some(2);
    observed.pods.get_mut(&2).unwrap().revision = "s".into();
    fill(&mut observed, 2, Readiness::Never);
    assert_eq!(blocked(&plan(&desired(3), &observed)), ["PodNotReady"]);
    let check_override = Some((SafetyCheck::Readiness, UnixMillis(NOW + 1)));
    let step = plan(&DesiredState { check_override, ..desired(3) }, &observed).step;
    assert!(matches!(step, Some(Step::DeletePod { ordinal: 1, .. })), "{step:?}");
}

#[test]
fn a_full_pod_goes_first_unless_canaries_do_or_its_claim_was_deleted() {
    let mut observed = rolling(3);
    fill(&mut observed, 0, Readiness::Lost(UnixMillis(NOW)));
    let partition = |canary, observed: &ObservedState| {
        plan(&DesiredState { canary, ..desired(3) }, observed).set.unwrap().partition
    };
    assert_eq!([partition(None, &observed), partition(Some(1), &observed)], [None, Some(3)]);
    observed.claims.get_mut(&0).unwrap().deleting = true;
    assert_eq!(partition(None, &observed), Some(3));
}
