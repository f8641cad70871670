//! How a site that restarts gets what it has missed before any of its nodes serves.
//!
//! Its nodes are all equally far behind until a link has brought the **backlog**. A starting gateway that has yet to sync
//! over a link announces a backlog of [`REACH`] in its hellos. A starting node that hears a number waits, and announces
//! one less. It believes a lower number only after a sync with that peer, so the numbers fall to zero as the data spreads,
//! even where nodes wait for each other in a circle.
//!
//! A site to which no link works is waited for up to [`LINK_WAIT`].

use std::time::Duration;

use super::readiness::has_synced;
use super::{Engine, Now, PEER_WAIT, Peer, Phase, SiteLink};

/// The longest way from a gateway: to another gateway of its site, over that one's link, and to the nodes there.
const REACH: u8 = 3;
/// Time for a load balancer to notice the started nodes, and for the other site to dial again.
const LINK_WAIT: Duration = Duration::from_secs(8);

impl Peer {
    pub(super) fn announced_backlog(&self) -> u8 {
        self.hello.as_ref().map_or(0, |hello| hello.header.backlog)
    }

    /// Whether it is a serving node of this site, and this node has all its data.
    fn has_brought_site_data(&self) -> bool {
        let serves = self.hello.as_ref().is_some_and(|hello| hello.phase == Phase::Serving);
        let is_current = self.link.is_none() && self.backlog == 0 && self.disk_fault().is_none();
        serves && is_current && has_synced(self)
    }
}

impl Engine {
    pub(super) fn awaits_other_sites(&self, now: Now) -> bool {
        if !self.members.has_several_sites() || self.peers.values().any(Peer::has_brought_site_data)
        {
            return false;
        }
        self.nearest_backlog(now) > 0 || self.expects_link(now) || self.are_links_changing(now)
    }

    /// The number for this node's hellos.
    pub(super) fn own_backlog(&self, now: Now) -> u8 {
        if self.phase() != Phase::Syncing || self.disk_fault.is_some() {
            return 0;
        }
        let has_link = self.is_gateway() || !self.coverage.links.is_empty();
        // Linked sites may depend on this one for the writes of a third.
        let is_incomplete = has_link && self.expects_link(now);
        if is_incomplete { REACH } else { self.nearest_backlog(now).saturating_sub(1) }
    }

    /// Announces a new number at once, and syncs with the peers whose number has fallen.
    pub(super) fn track_backlog(&mut self, now: Now) {
        let own = self.own_backlog(now);
        let has_changed = std::mem::replace(&mut self.sites.announced_backlog, own) != own;
        let lacks_hello = self.are_links_changing(now);
        for peer in self.peers.values_mut().filter(|peer| peer.can_replicate()) {
            peer.wants_seen |= peer.backlog > peer.announced_backlog();
            // Hellos can be lost or overtake each other, so they are repeated while this node waits for one.
            peer.needs_hello |= has_changed || lacks_hello || peer.announced_backlog() > 0;
            if has_changed {
                peer.next_hello_at = now.uptime;
            }
        }
    }

    /// The greatest number of any peer. An own link without a sync exceeds them all.
    fn nearest_backlog(&self, now: Now) -> u8 {
        let is_awaited = |peer: &&Peer| {
            let is_new =
                peer.link.as_ref().is_some_and(|link| now.uptime < link.opened_at + LINK_WAIT);
            let is_source = peer.reachable && !peer.is_known_empty() && !peer.is_stopped_by_disk();
            is_source && (is_new || !self.is_given_up(peer, now))
        };
        let backlog = |peer: &Peer| match &peer.link {
            Some(link) if link.refusal.is_some() => 0,
            Some(_) if !has_synced(peer) => REACH + 1,
            _ => peer.backlog,
        };
        self.peers.values().filter(is_awaited).map(backlog).max().unwrap_or(0)
    }

    /// Whether a site is unreachable, but its link may be about to open: after the start, or after a link has broken.
    /// Links that keep breaking count only while they bring data.
    fn expects_link(&self, now: Now) -> bool {
        let useful_until = self.sites.repaired_at.max(self.phase_since) + PEER_WAIT;
        let since = self.sites.link_lost_at.min(useful_until).max(self.phase_since);
        let remote = self.other_members().filter(|id| self.is_remote(*id));
        let mut sites = remote.filter_map(|id| self.members.site_of(id));
        now.uptime < since + LINK_WAIT && sites.any(|site| !self.is_site_reachable(site, now))
    }

    /// A gateway's report of a link can overtake its hello with the backlog, and the end of a link is noted only at the
    /// next check.
    fn are_links_changing(&self, now: Now) -> bool {
        let links = self.site_links(now);
        let working = || links.iter().filter(|link| link.far_end().is_some());
        let has_ended = |known: &SiteLink| {
            working().all(|link| {
                link.gateway != known.gateway || link.site.as_ref() != Some(&known.site)
            })
        };
        let mut hellos = working().filter_map(|link| self.peers.get(&link.gateway)?.hello.as_ref());
        self.coverage.links.iter().any(has_ended)
            || hellos.any(|hello| hello.phase == Phase::Syncing && !hello.header.is_gateway)
    }
}
