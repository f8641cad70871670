//! Whether a site can leave without losing data or separating other sites, and in which order its members do.

use kvs_client::{ClusterStatus, PeerStatus, Phase, SiteStatus};
use kvs_core::NodeId;
use thiserror::Error;

/// No member has begun to leave, except with [`Self::LastMember`].
#[derive(Debug, PartialEq, Eq, Error)]
pub enum LeaveSiteError {
    #[error("this node has no `site`; a single node leaves with `kvs cluster remove`")]
    NoSite,
    #[error("this node does not serve, or is leaving by itself; use another node of the site")]
    NotServing,
    #[error("it is the only site, so its data would be lost")]
    OnlySite,
    #[error("all other members have left or are leaving, so one of its nodes stays with the data")]
    LastMember,
    #[error(
        "its member {0} is unreachable, and may have writes that are nowhere else; start it, or remove it \
         with `kvs cluster remove`"
    )]
    MemberDown(String),
    #[error("none of its links works, so it cannot hand its data over: {0}")]
    NoLink(String),
    #[error(
        "the sites {0} and {1} have no connection without it; add a link between them, or remove a lost \
         site with `kvs cluster remove --site`"
    )]
    Separates(String, String),
}

pub(super) fn order_of_leaving(status: &ClusterStatus) -> Result<Vec<NodeId>, LeaveSiteError> {
    if status.site.is_none() {
        return Err(LeaveSiteError::NoSite);
    }
    if status.departure.is_some() || status.phase() != Phase::Serving {
        return Err(LeaveSiteError::NotServing);
    }
    let others: Vec<&SiteStatus> = status.sites.iter().filter(|site| !site.is_local()).collect();
    if others.is_empty() {
        return Err(LeaveSiteError::OnlySite);
    }
    let is_local = |peer: &&PeerStatus| !peer.remote && peer.is_joined();
    let local = status.peers.iter().filter(is_local);
    if let Some(down) = local.clone().find(|peer| !peer.reachable) {
        return Err(LeaveSiteError::MemberDown(status.called(down.id)));
    }
    if let Some(reason) = status.why_unlinked() {
        return Err(LeaveSiteError::NoLink(reason));
    }
    check_connected(&others)?;
    let mut order: Vec<_> = local.map(|peer| peer.id).chain([status.node]).collect();
    order.sort_by_key(|member| status.links.iter().any(|link| link.up && link.gateway == *member));
    Ok(order.into_iter().map(NodeId::new).collect())
}

/// Any two of these sites must be linked directly, or through a third one.
fn check_connected(sites: &[&SiteStatus]) -> Result<(), LeaveSiteError> {
    let are_adjacent = |one: &SiteStatus, other: &SiteStatus| {
        one.name == other.name
            || one.linked_to.contains(&other.name)
            || other.linked_to.contains(&one.name)
    };
    for one in sites {
        for other in sites {
            if !sites.iter().any(|via| are_adjacent(one, via) && are_adjacent(via, other)) {
                return Err(LeaveSiteError::Separates(one.name.clone(), other.name.clone()));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each site is its name, followed by those that it is linked to.
    fn check(sites: &[&str]) -> Result<(), LeaveSiteError> {
        let site = |names: &&str| SiteStatus {
            name: names[..1].to_owned(),
            connection: "direct".to_owned(),
            members: 1,
            reachable: 1,
            lag: None,
            reachable_lag: None,
            linked_to: names.chars().skip(1).map(String::from).collect(),
        };
        let sites: Vec<SiteStatus> = sites.iter().map(site).collect();
        check_connected(&sites.iter().collect::<Vec<_>>())
    }

    #[test]
    fn the_remaining_sites_must_be_at_most_two_links_apart() {
        let separates =
            |one: &str, other: &str| Err(LeaveSiteError::Separates(one.into(), other.into()));
        assert_eq!(check(&["ax"]), Ok(()));
        assert_eq!(check(&["axb", "bx"]), Ok(()));
        assert_eq!(check(&["ab", "bc", "c"]), Ok(()));
        assert_eq!(check(&["ax", "bx"]), separates("a", "b"));
        assert_eq!(check(&["ab", "bc", "cd", "d"]), separates("a", "d"));
    }
}
