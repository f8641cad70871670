//! Sites and links in the status of a node.

use kvs_client::{ClusterStatus, LinkStatus, PeerStatus, Phase, SiteStatus};
use kvs_operator_core::crd::{Link, OtherSite};
use kvs_operator_core::observed::ObservedSites;
use kvs_operator_core::text::truncate;

use super::problem::MAX_LENGTH;

pub(super) fn of_node(status: &ClusterStatus) -> ObservedSites {
    let other = |site: &SiteStatus| OtherSite {
        name: site.name.clone(),
        members: i32::try_from(site.members).unwrap_or(i32::MAX),
        connected: site.is_connected(),
    };
    let link = |link: &LinkStatus| Link {
        site: link.site.clone(),
        address: link.address.clone(),
        up: link.up,
        gateway: link.up.then(|| status.called(link.gateway)),
        error: link.error.as_ref().map(|error| truncate(error, MAX_LENGTH)),
    };
    ObservedSites {
        others: status.sites.iter().filter(|site| !site.is_local()).map(other).collect(),
        links: status.links.iter().map(link).collect(),
    }
}

/// During its initial sync, a node may learn of a member before it learns that member's site.
pub(super) fn is_remote(status: &ClusterStatus, peer: &PeerStatus) -> bool {
    peer.remote
        || (status.phase() == Phase::Bootstrapping
            && status.site.is_some()
            && peer.site != status.site)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_member_without_a_site_is_local_only_for_a_node_that_has_all_data() {
        let remote = |life: &str, own: Option<&str>, other: Option<&str>| {
            let peer = json!({
                "id": Uuid::max(), "site": other, "reachable": false, "stream": "off", "versions_behind": 0,
            });
            let status = json!({
                "cluster": Uuid::nil(), "node": Uuid::nil(), "name": "db-0", "site": own, "life": life, "now": 1,
                "held": 0, "held_age": 0, "horizon": 0, "dead_waiting": 0, "clock_ahead": 0, "peers": [peer],
            });
            let status: ClusterStatus = serde_json::from_value(status).unwrap();
            is_remote(&status, &status.peers[0])
        };
        assert!(remote("filling", Some("fra"), None));
        assert!(!remote("filling", Some("fra"), Some("fra")));
        assert!(!remote("filling", None, None));
        assert!(!remote("serving", Some("fra"), None));
    }
}
