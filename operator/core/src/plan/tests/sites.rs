use super::*;
use crate::crd::OtherSite;
use crate::notice::{Notice, notices};
use crate::observed::{ObservedKeyring, Rotation};

const REMOTE: Uuid = Uuid::max();

fn site() -> DesiredState {
    DesiredState { is_site: true, ..desired(3) }
}

/// Three nodes that do not reach the only member of another site.
fn partitioned() -> ObservedState {
    let mut observed = settled(3);
    for member in observed.members.values_mut() {
        let peer = ObservedPeer::new("db-1".into(), Membership::Joined);
        member.peers.insert(REMOTE, ObservedPeer { remote: true, reachable: false, ..peer });
        member.sites.others = vec![OtherSite { name: "iad".into(), members: 1, connected: false }];
    }
    observed
}

#[test]
fn a_member_of_another_site_is_neither_missed_nor_forgotten() {
    assert_eq!(notices(&site(), &partitioned()), []);
    let forget = DesiredState { forget: [REMOTE].into(), ..site() };
    assert_eq!(plan(&forget, &partitioned()).kind, None);
    assert_eq!(notices(&forget, &partitioned()), [Notice::RemoteMember(REMOTE)]);
}

#[test]
fn a_site_that_joins_or_has_seen_another_never_starts_empty() {
    let mut empty = ObservedState { store: plan(&site(), &partitioned()).store, ..settled(3) };
    empty.members.values_mut().for_each(|member| member.phase = NodePhase::Uninitialized);
    empty.claims.values_mut().for_each(|claim| claim.node = None);
    let mut desired = DesiredState { start_empty: Some(node(0)), ..site() };
    let lost = plan(&desired, &empty);
    assert_eq!(
        (blocked(&lost), lost.step, lost.store),
        (vec!["AwaitingLink"], None, StoreState::Shared)
    );
    (desired.names.joined_site, empty.store) = (Some("iad".into()), StoreState::New);
    let new = plan(&desired, &empty);
    assert_eq!(
        (blocked(&new), new.step, new.store),
        (vec!["AwaitingLink"], None, StoreState::Unknown)
    );
}

#[test]
fn the_first_site_is_advised_to_set_join_only_and_then_needs_the_old_cluster_file() {
    let shared = ObservedState { store: StoreState::Shared, ..partitioned() };
    assert_eq!(notices(&site(), &shared), [Notice::MayStartEmpty]);
    let restored = DesiredState { backup: Some("kvs-1".into()), ..site() };
    assert_eq!(notices(&restored, &shared), [Notice::MayStartEmpty]);
    let (join_only, mut joined) = (DesiredState { join_only: true, ..site() }, site());
    joined.names.joined_site = Some("iad".into());
    assert_eq!([notices(&join_only, &shared), notices(&joined, &shared)], [[], []]);
    let anew = plan(&join_only, &ObservedState::default());
    assert_eq!((blocked(&anew), anew.step), (vec!["IdentityLost"], None));
}

#[test]
fn no_step_interferes_with_a_site_that_leaves() {
    let mut observed = partitioned();
    for ordinal in [2, 0, 1] {
        observed.pods.get_mut(&ordinal).unwrap().ready = Readiness::Lost(UnixMillis(NOW));
        for departure in [Departure::Leaving, Departure::Left] {
            observed.members.get_mut(&ordinal).unwrap().departure = Some(departure);
            assert_eq!(plan(&site(), &observed).step, None, "{ordinal} {departure:?}");
        }
        let reason = if ordinal == 1 { "SiteLeft" } else { "NodeLeft" };
        assert_eq!(blocked(&plan(&site(), &observed)), [reason]);
    }
}

#[test]
fn a_site_begins_no_rotation_and_continues_one_only_while_it_is_alone() {
    let reasons = |mut observed: ObservedState, note: &str| {
        let secrets = vec!["old".to_owned(), "new".to_owned()];
        observed.members.values_mut().for_each(|member| member.secrets.clone_from(&secrets));
        let (uid, resource_version, rotation) =
            (String::new(), String::new(), Rotation::read(note));
        observed.keyring = Some(ObservedKeyring { uid, resource_version, secrets, rotation });
        let plan = plan(&DesiredState { rotation: 1, ..site() }, &observed);
        (plan.step.is_some(), blocked(&plan))
    };
    assert_eq!(reasons(settled(3), "0"), (false, vec!["RotationRefused"]));
    assert_eq!(reasons(settled(3), "1/new"), (true, vec![]));
    assert_eq!(reasons(partitioned(), "1/new"), (false, vec!["RotationRefused"]));
}
