//! Problems with other sites, and with the links to them.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use kvs_client::{ClusterStatus, LinkStatus, SiteStatus};
use kvs_core::engine::Twin;
use kvs_core::wire::LinkState;
use kvs_system::format::duration;

use super::{Code, Facts, Problem};
use crate::cluster::Cluster;

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let seeds = facts.node.cluster().map_or_default(Cluster::seeds_at_other_sites);
    // A copy has no link to repair.
    let is_copy = facts.replication.as_ref().is_some_and(|status| status.twin == Some(Twin::Copy));
    let mut links = facts.replication.iter().flat_map(|status| &status.links);
    let has_refusal = links.any(|link| matches!(link.state, LinkState::Refused { .. }));
    let served = facts.served_cluster().filter(|_| !is_copy);
    let served = served.into_iter().flat_map(|status| of_cluster(status, has_refusal));
    seeds.into_iter().map(wrong_seed).chain(served).collect()
}

fn wrong_seed(address: SocketAddr) -> Problem {
    Problem::new(
        Code::SeedAtOtherSite,
        format!("the seed with peer address {address} is at another site, so it is ignored"),
        "remove it from `seed_nodes`, which must name only nodes of the own site, or correct `site`; then restart this node",
    )
}

fn of_cluster(status: &ClusterStatus, has_refusal: bool) -> Vec<Problem> {
    let sites = status.sites.iter().filter_map(|site| of_site(site, has_refusal));
    sites.chain(of_links(&status.links)).chain(different_secrets(status)).collect()
}

fn of_site(site: &SiteStatus, has_refusal: bool) -> Option<Problem> {
    let name = &site.name;
    let problem = if site.is_connected() {
        let lag = duration(site.unusual_lag()? / 1_000);
        Problem::new(
            Code::SiteLagging,
            format!(
                "the writes of the site {name} arrive late: those of the last {lag} may be missing here"
            ),
            "unless it is catching up after a partition, check its nodes, and the bandwidth and MTU of the link",
        )
    } else {
        let cause = format!("the site {name} is not connected");
        Problem::new(Code::SiteUnreachable, cause, how_to_connect(name, has_refusal))
    };
    Some(problem.about_site(name))
}

fn how_to_connect(site: &str, has_refusal: bool) -> String {
    // A site that refuses this one is not lost, and this one may be the one that has to give way.
    if has_refusal {
        return "follow the errors of the links in `kvs site list`".to_owned();
    }
    format!(
        "repair a link to it, directly or through one other site; only if it is lost for good, run \
         `kvs cluster remove --site {site}`"
    )
}

/// Each node of the site reports its own attempts, so an address can occur several times.
fn of_links(links: &[LinkStatus]) -> impl Iterator<Item = Problem> {
    let is_replaced = |link: &LinkStatus| {
        links.iter().any(|by| by.up && (by.site == link.site || by.address == link.address))
    };
    let down = links.iter().filter(|link| !is_replaced(link)).filter_map(|link| {
        let address = link.address.as_ref()?;
        let problem = Problem::new(
            Code::LinkDown,
            format!("the link to {address} is down: {}", link.error.as_ref()?),
            "unless this error has advice, check that the address leads to the `link_port` of a running site with the same cluster file; if that site is gone, remove it from `links`",
        );
        Some((address, problem.about_site(link.site.as_ref().unwrap_or(address))))
    });
    down.collect::<BTreeMap<_, _>>().into_values()
}

/// Only members with a site report their secrets.
fn different_secrets(status: &ClusterStatus) -> Option<Problem> {
    let mut members = status.other_members();
    let own = &status.secrets;
    members.any(|peer| peer.secrets != *own && peer.secrets.len() + own.len() > 1).then(|| {
        Problem::new(
            Code::SecretsDiffer,
            "the members have different secrets",
            "take the next step of a rotation only once all have the same",
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};
    use uuid::Uuid;

    use super::*;

    #[test]
    fn secrets_differ_only_halfway_through_a_step_of_a_rotation() {
        let differ = |own: &[&str], other: &[&str]| {
            let peers = json!([{
                "id": Uuid::max(), "standing": "joined", "reachable": true, "stream": "open",
                "versions_behind": 0, "secrets": other,
            }]);
            let (peers, secrets) = (from_value(peers).unwrap(), from_value(json!(own)).unwrap());
            different_secrets(&ClusterStatus { peers, secrets, ..ClusterStatus::default() })
                .is_some()
        };
        assert!(differ(&["a", "b"], &["a"]));
        assert!(!differ(&["a", "b"], &["a", "b"]) && !differ(&["a"], &[]));
    }

    #[test]
    fn an_address_is_reported_once_unless_another_link_replaces_it() {
        let link = |address: &str, error: Option<&str>| {
            let (up, gateway) = (error.is_none(), Uuid::nil());
            let link = json!({ "site": "iad", "address": address, "up": up, "gateway": gateway, "error": error });
            from_value::<LinkStatus>(link).unwrap()
        };
        assert_eq!(of_links(&[link("a", Some("refused")), link("a", Some("late"))]).count(), 1);
        assert_eq!(of_links(&[link("a", Some("refused")), link("b", None)]).count(), 0);
    }
}
