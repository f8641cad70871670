//! What the status page and the metrics show of sites and links.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Engine, Now};
use crate::id::NodeId;
use crate::site::SiteName;
use crate::wire::{LinkReport, LinkState};

#[derive(Clone, Debug)]
pub struct SiteReplication {
    pub name: SiteName,
    pub connection: SiteConnection,
    pub members: usize,
    pub reachable: usize,
    /// For another site: this node has all writes of its members that are older. A member whose heartbeats do not
    /// arrive may still accept writes, so it counts too.
    pub lag: Option<Duration>,
    /// The same for the members that are reachable, unless none is. This shows how well the link keeps up.
    pub reachable_lag: Option<Duration>,
    /// The sites to which it is known to have a working link.
    pub linked_to: Vec<SiteName>,
}

/// How the writes of a site reach this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SiteConnection {
    Local,
    Direct,
    /// Through one other site.
    Relayed,
    None,
}

impl Engine {
    /// A member at another site is reachable while its heartbeats arrive.
    pub(super) fn is_reachable(&self, id: NodeId, now: Now) -> bool {
        let peer = self.peers.get(&id);
        if !self.is_remote(id) {
            return id == self.config.node || peer.is_some_and(|peer| peer.reachable);
        }
        self.coverage.links.iter().any(|link| link.remote_gateway == id)
            || self.arrivals(now).any(|arrival| arrival.origin == id)
    }

    pub(super) fn is_site_reachable(&self, site: &SiteName, now: Now) -> bool {
        self.members.at_site(site).any(|member| self.is_reachable(member.node, now))
    }

    /// Every link of this site that works, and one error for each that does not.
    pub(super) fn link_status(&self, now: Now) -> Vec<LinkReport> {
        let (mut shown, mut down): (Vec<_>, Vec<_>) =
            self.site_links(now).into_iter().partition(|link| link.far_end().is_some());
        down.sort_by_key(|link| (link.address.is_none(), link.site.is_none()));
        for link in down {
            let is_same = |other: &LinkReport| {
                link.site.is_some() && other.site == link.site
                    || link.address.is_some() && other.address == link.address
            };
            if !shown.iter().any(is_same) {
                shown.push(link);
            }
        }
        if shown.is_empty() && self.config.site.is_none() && self.members.has_several_sites() {
            let state =
                LinkState::Down("this node accepts no link without the setting `site`".into());
            shown.push(LinkReport { gateway: self.config.node, site: None, address: None, state });
        }
        shown.sort_by_key(|link| (link.site.clone(), link.address.clone()));
        shown
    }

    pub(super) fn site_status(&self, links: &[LinkReport], now: Now) -> Vec<SiteReplication> {
        let Some(own) = self.site() else { return Vec::new() };
        let names = self.members.joined().filter_map(|member| self.members.site_of(member.node));
        let pairs = linked_pairs(own, links);
        let describe = |name: &SiteName| {
            let members: Vec<NodeId> =
                self.members.at_site(name).map(|member| member.node).collect();
            let reachable = || members.iter().filter(|id| self.is_reachable(**id, now));
            let connection = if name == own || members.iter().all(|id| !self.is_remote(*id)) {
                SiteConnection::Local
            } else if pairs.contains(&(own, name)) {
                SiteConnection::Direct
            } else if reachable().next().is_some() {
                SiteConnection::Relayed
            } else {
                SiteConnection::None
            };
            let lag = members.iter().filter_map(|id| self.lag_behind(*id, now)).max();
            let lag = lag.filter(|_| connection != SiteConnection::Local);
            let of_reachable = reachable().filter_map(|id| self.lag_behind(*id, now)).max();
            let linked = pairs.iter().filter(|(one, _)| *one == name);
            SiteReplication {
                name: name.clone(),
                connection,
                members: members.len(),
                reachable: reachable().count(),
                lag,
                reachable_lag: lag.map(|lag| of_reachable.unwrap_or(lag)),
                linked_to: linked.map(|(_, other)| (*other).clone()).collect(),
            }
        };
        names.collect::<BTreeSet<_>>().into_iter().map(describe).collect()
    }

    fn lag_behind(&self, id: NodeId, now: Now) -> Option<Duration> {
        let proven = self.recent(id).received.unwrap_or(self.recently_replicated());
        // A first start in the future was dated by a wrong clock, and says nothing.
        let started = Some(self.members.get(id)?.first_started).filter(|at| *at <= now.time);
        let bounds = [
            Some(now.age_of(proven)),
            self.streamed_lag(id, now),
            started.map(|at| now.time.since(at)),
        ];
        bounds.into_iter().flatten().min()
    }

    /// This node has all writes of another one that are older, by its heartbeats.
    pub(super) fn streamed_lag(&self, id: NodeId, now: Now) -> Option<Duration> {
        self.sites.current_at.get(&id).map(|at| now.uptime.saturating_sub(*at))
    }
}

/// The sites at the ends of each working link, in both orders.
fn linked_pairs<'a>(
    own: &'a SiteName,
    links: &'a [LinkReport],
) -> BTreeSet<(&'a SiteName, &'a SiteName)> {
    let mut pairs = BTreeSet::new();
    for link in links {
        if let (Some(site), LinkState::Up { linked_sites, .. }) = (&link.site, &link.state) {
            let others = linked_sites.iter().chain([own]);
            pairs.extend(others.flat_map(|other| [(site, other), (other, site)]));
        }
    }
    pairs
}
