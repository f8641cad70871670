use super::*;
use crate::config_map;

/// Gives node 0, which a rollout reaches last, this version.
fn with_release(version: &str, mut observed: ObservedState) -> ObservedState {
    observed.members.get_mut(&0).unwrap().version = Some(version.to_owned());
    observed
}

fn with_template(template_hash: &str, pins_image: bool) -> DesiredState {
    DesiredState { pins_image, template_hash: template_hash.to_owned(), ..desired(3) }
}

#[test]
fn releases_before_0_5_are_too_old() {
    for (version, is_too_old) in
        [("0.1.0", true), ("0.4.9", true), ("0.5.0", false), ("0.10.0", false), ("1.0.0", false)]
    {
        let observed = with_release(version, settled(3));
        let expected = Vec::from_iter(is_too_old.then_some("NodesTooOld"));
        assert_eq!(blocked(&plan(&desired(3), &observed)), expected, "{version}");
        let paused = DesiredState { mode: Mode::Paused, ..desired(3) };
        let failures = failures(&paused, &observed);
        assert_eq!(Vec::from_iter(failures.iter().map(BlockedReason::name)), expected, "{version}");
    }
}

#[test]
fn nothing_is_added_or_removed_while_a_node_is_too_old() {
    let mut retired = settled(3);
    retired.claims.insert(3, ObservedClaim { decommissioned: true, ..claim(3) });
    for member in retired.members.values_mut() {
        member.peers.insert(node(3), ObservedPeer::new("db-3".into(), Membership::Left));
    }
    let mut lost = settled(3);
    for member in lost.members.values_mut() {
        let peer = ObservedPeer::new("db-3".into(), Membership::Joined);
        member.peers.insert(node(3), ObservedPeer { reachable: false, ..peer });
    }
    for (what, desired, observed) in [
        ("scale up", desired(4), settled(3)),
        ("scale down", desired(2), settled(3)),
        ("delete a disk", desired(3), retired),
        ("forget", DesiredState { forget: [node(3)].into(), ..desired(3) }, lost),
        ("fence", DesiredState { fenced: [1].into(), ..desired(3) }, settled(3)),
    ] {
        for (version, is_done) in [("0.5.0", true), ("0.4.0", false)] {
            let plan = plan(&desired, &with_release(version, observed.clone()));
            let acts = plan.step.is_some() || plan.set.unwrap().replicas != 3;
            assert_eq!(acts, is_done, "{what} with {version}");
        }
    }
}

#[test]
fn nodes_that_are_too_old_get_only_the_image_that_the_spec_names() {
    let observed = with_release("0.4.0", settled(3));
    let written = |pins_image| plan(&with_template("u", pins_image), &observed).set;
    assert_eq!(written(false), None);
    assert_eq!(written(true).unwrap().template_hash, "u");
    // The previous operator may have begun the rollout.
    let plan = plan(&desired(3), &with_release("0.4.0", rolling(3)));
    assert_eq!(blocked(&plan), ["NodesTooOld"]);
    assert_eq!(plan.step, Some(Step::EvictPod { ordinal: 2, uid: "pod".into() }));
}

#[test]
fn no_keys_are_copied_while_a_node_is_too_old() {
    let refusal = config_map::check_nodes(&with_release("0.4.0", settled(3))).unwrap_err();
    assert_eq!((refusal.ready, refusal.reason), (false, "NodesTooOld"));
    assert_eq!(config_map::check_nodes(&with_release("0.5.0", settled(3))), Ok(()));
}
