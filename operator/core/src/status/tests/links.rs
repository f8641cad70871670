use super::*;
use crate::crd::{Link, OtherSite, Site};

fn site() -> KvsCluster {
    let mut cluster = cluster();
    cluster.spec.site = Some(Site { name: "fra".into(), ..Site::default() });
    cluster
}

/// The status with a failed link to `iad`, and that site if it has members.
fn with(connected: Option<bool>, address: Option<&str>) -> KvsClusterStatus {
    let mut member = node(0, None, &[]);
    let other = |connected| OtherSite { name: "iad".into(), members: 3, connected };
    member.sites.others.extend(connected.map(other));
    let (address, error) = (address.map(str::to_owned), Some("timed out".into()));
    member.sites.links.push(Link { site: Some("iad".into()), address, error, ..Link::default() });
    let observed = ObservedState { members: [(0, member)].into(), ..ObservedState::default() };
    status(&StatusInput { template_hash: "", ..input(&site(), &observed, &Plan::default()) })
}

#[test]
fn a_partition_changes_only_the_condition_linked() {
    let (linked, cut) = (with(Some(true), None), with(Some(false), None));
    assert_eq!(condition(&linked, "Linked").0, "True");
    let changed = cut.conditions.iter().filter(|one| !linked.conditions.contains(one));
    assert_eq!(changed.map(|one| &one.type_).collect::<Vec<_>>(), ["Linked"]);
    assert_eq!(
        cut.message.unwrap(),
        "site iad is not connected; the link with iad is down: timed out"
    );
}

#[test]
fn a_site_without_members_counts_only_while_it_is_dialled() {
    assert!(!is_unlinked(&with(None, None)));
    assert!(is_unlinked(&with(None, Some("iad:9081"))));
}

#[test]
fn other_sites_stay_listed_while_no_node_answers() {
    let cluster = KvsCluster { status: Some(with(Some(true), None)), ..site() };
    let status = status_at(&cluster, &Plan::default(), 0);
    assert_eq!((status.other_sites.len(), is_unlinked(&status)), (1, true));
}
