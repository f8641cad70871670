//! Which node of a site opens a link, and when a link is closed.
//!
//! There is no election. A node dials an address if no local peer reports a link to it, after a delay that grows with the
//! rank of its id. A second link costs only bytes, and is closed as soon as the node that dialled it learns of the first.

use std::time::Duration;

use super::peer::Path;
use super::{DiskFault, Effect, Engine, Now, Phase, RETRY, Report};
use crate::id::NodeId;
use crate::site::SiteName;
use crate::wire::{Hello, LinkReport, LinkState, Presence};

/// Time for the node before this one to open a link and report it.
const RANK_DELAY: Duration = Duration::from_secs(1);
/// Nodes of a higher rank wait no longer, since only some nodes may be able to dial.
const LAST_RANK: u32 = 5;
/// Time to learn of the links of local peers.
const START_DELAY: Duration = Duration::from_millis(1_500);
/// A link that is refused stays open this long, so that the other side learns the reason too.
const REFUSAL_TIME: Duration = Duration::from_secs(1);
/// The pause after a refusal. Meanwhile other nodes try, since the cause may be this node's disk or clock.
const REFUSAL_PAUSE: Duration = Duration::from_secs(5);
/// A refusal that is not repeated within this time has ended.
const REFUSAL_MEMORY: Duration = Duration::from_secs(20);
/// How long a node that reaches less than half of its site keeps a link that the other site has dialled. The next attempt may
/// reach the greater part.
const MINORITY_TIME: Duration = Duration::from_mins(1);

const IS_COPY: &str = "this node is a copy of a node that was linked before it";
const EXCLUDED: &str = "the two ends are connected to different processes of one node; that passes \
                        within seconds after a restart, and otherwise one end runs on copied disks";

#[derive(Debug)]
pub enum LinkEvent {
    /// Precedes all requests of the peer. It replaces an earlier link with that peer.
    Opened {
        peer: NodeId,
        site: SiteName,
        /// Nothing if the peer dialled.
        address: Option<String>,
    },
    Closed {
        peer: NodeId,
        error: String,
    },
    DialFailed {
        address: String,
        error: String,
    },
    /// A link was closed before its first request: see [`Presence::excludes`].
    Excluded {
        /// Nothing if the peer dialled.
        address: Option<String>,
        far: Presence,
    },
    /// Sets [`Config::links`](super::Config::links).
    Addresses(Vec<String>),
}

/// How the nodes of this site reach a site to which a link works.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteLink {
    pub site: SiteName,
    /// A node of this site, perhaps this one.
    pub gateway: NodeId,
    pub remote_gateway: NodeId,
}

/// An open link of this node.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) site: SiteName,
    /// Nothing if the peer dialled.
    address: Option<String>,
    pub(super) opened_at: Duration,
    /// A handshake has succeeded on it.
    pub(super) is_accepted: bool,
    /// Why and when one of the gateways refused the other.
    pub(super) refusal: Option<(LinkState, Duration)>,
}

/// An address that this node may dial.
#[derive(Debug, Default)]
pub(super) struct Address {
    /// The site that last answered there.
    site: Option<SiteName>,
    error: Option<LinkState>,
    is_dialled: bool,
    /// Set while this site has no link to it.
    dial_at: Option<Duration>,
    /// Added to the next delay.
    pause: Duration,
}

/// Only the nodes of a site with the greatest of these are gateways.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fitness {
    Empty,
    /// It cannot give a new node its data, which that node must then copy over a link of its own.
    Damaged,
    Bootstrapping,
    Full,
    Leaving,
    Syncing,
    Serving,
}

impl Fitness {
    fn of(phase: Phase, is_leaving: bool, fault: Option<DiskFault>) -> Self {
        match phase {
            Phase::Uninitialized => Self::Empty,
            Phase::Bootstrapping => Self::Bootstrapping,
            _ if fault == Some(DiskFault::Damaged) => Self::Damaged,
            _ if fault.is_some() => Self::Full,
            _ if is_leaving => Self::Leaving,
            Phase::Syncing => Self::Syncing,
            Phase::Serving => Self::Serving,
        }
    }
}

impl Engine {
    /// Why this node neither dials nor accepts links.
    pub fn link_refusal(&self) -> Option<&'static str> {
        if self.config.site.is_none() {
            return Some("the node has no site");
        }
        if self.stopped || self.has_finished_leaving() && !self.rejoining.is_asked {
            return Some("the node is no longer a member");
        }
        if self.is_withdrawn() {
            return self.disk_fault.map(DiskFault::reason);
        }
        let own = Fitness::of(self.announced_phase(), self.leaving.is_some(), self.disk_fault);
        // One empty node copies the data, and the others get it from that one.
        let copies_first = |hello: &Hello| {
            !self.has_data()
                && hello.header.is_gateway
                && (hello.node < self.config.node || !self.is_gateway())
        };
        let is_better = |hello: &Hello| {
            let theirs = Fitness::of(hello.phase, hello.header.is_leaving, hello.header.disk_fault);
            // A member that was down when its site gave up its stores has no link that could work.
            let is_given_up = !self.has_data() && self.rejoining.avoided.contains(&hello.node);
            !is_given_up && (theirs > own || theirs == own && copies_first(hello))
        };
        let reason = "the node does not serve, and leaves the link to another node of its site";
        self.local_hellos()
            .any(is_better)
            .then(|| self.disk_fault.map_or(reason, DiskFault::reason))
    }

    pub(super) fn is_gateway(&self) -> bool {
        self.peers.values().any(|peer| peer.link.is_some())
    }

    pub(super) fn link_with(&self, id: NodeId) -> Option<&Link> {
        self.peers.get(&id)?.link.as_ref()
    }

    pub(super) fn handle_link_event(&mut self, event: LinkEvent, now: Now) {
        self.sites.next_check_at = now.uptime;
        match event {
            LinkEvent::Opened { peer, site, address } => self.add_link(peer, site, address, now),
            LinkEvent::Closed { peer, error } => self.remove_link(peer, Some(error), now),
            LinkEvent::DialFailed { address, error } => self.note_failed_dial(&address, error),
            LinkEvent::Excluded { address, far } => {
                self.note_exclusion(&far, now);
                if let Some(address) = address {
                    let error = if self.twins.is_copy() { IS_COPY } else { EXCLUDED };
                    self.note_failed_dial(&address, error.to_owned());
                }
            }
            LinkEvent::Addresses(addresses) => {
                self.sites.addresses.retain(|address, _| addresses.contains(address));
                self.config.links = addresses;
            }
        }
    }

    fn note_failed_dial(&mut self, address: &str, error: String) {
        if let Some(state) = self.sites.addresses.get_mut(address) {
            (state.is_dialled, state.error, state.pause) =
                (false, Some(LinkState::Down(error)), RETRY);
        }
    }

    fn add_link(&mut self, id: NodeId, site: SiteName, address: Option<String>, now: Now) {
        self.remove_link(id, None, now);
        if let Some(state) = address.as_ref().and_then(|at| self.sites.addresses.get_mut(at)) {
            (state.is_dialled, state.site) = (false, Some(site.clone()));
        }
        let link = Link { site, address, opened_at: now.uptime, is_accepted: false, refusal: None };
        // Several addresses may lead to one site. The link that works is not interrupted.
        let is_to_site =
            |other: &LinkReport| other.far_end().is_some_and(|(site, _)| *site == link.site);
        let is_second = link.address.is_some() && self.site_links(now).iter().any(is_to_site);
        let is_unwanted = is_second || self.is_withdrawn();
        self.note_other_site(&link.site, now);
        let peer = self.peers.entry(id).or_default();
        if peer.path == Path::Direct && peer.reachable {
            self.effects.push(Effect::CloseLink(id));
            let error = "the two gateways also reach each other directly; `seed_nodes` must name \
                         only nodes of the own site";
            return self.note_link_error(link, LinkState::Down(error.to_owned()), REFUSAL_PAUSE);
        }
        peer.path = Path::Link;
        if is_unwanted {
            return self.effects.push(Effect::CloseLink(id));
        }
        (peer.link, peer.refusal) = (Some(link), None);
        if self.config.has_seeds {
            // Another empty node of this site may have opened a link at the same time.
            self.stage.request_not_before(now.uptime + START_DELAY);
        }
        self.reachable(id, now);
        self.send_new_hellos();
    }

    pub(super) fn close_link(&mut self, id: NodeId, now: Now) {
        if self.link_with(id).is_some() {
            self.effects.push(Effect::CloseLink(id));
            self.remove_link(id, None, now);
        }
    }

    fn remove_link(&mut self, id: NodeId, error: Option<String>, now: Now) {
        let Some(mut link) = self.peers.get_mut(&id).and_then(|peer| peer.link.take()) else {
            return;
        };
        match (link.refusal.take(), error) {
            (Some((refusal, _)), _) => self.note_link_error(link, refusal, REFUSAL_PAUSE),
            (None, Some(error)) => {
                self.note_link_error(link, LinkState::Down(error), Duration::ZERO);
            }
            (None, None) => {}
        }
        self.unreachable(id, now);
        self.send_new_hellos();
    }

    fn note_link_error(&mut self, link: Link, error: LinkState, pause: Duration) {
        match link.address {
            None => drop(self.sites.errors.insert(link.site, (error, self.last_step_at))),
            Some(address) => {
                if let Some(state) = self.sites.addresses.get_mut(&address) {
                    (state.error, state.pause) = (Some(error), pause);
                }
            }
        }
    }

    pub(super) fn maintain_links(&mut self, now: Now, random: u64) {
        let all = self.site_links(now);
        self.note_linked_sites(&all, now);
        let is_unfit = self.link_refusal().is_some();
        let links = self.peers.iter().filter_map(|(id, peer)| Some((*id, peer.link.as_ref()?)));
        let unwanted =
            links.filter(|(id, link)| is_unfit || self.is_unwanted(*id, link, &all, now));
        for id in unwanted.map(|(id, _)| id).collect::<Vec<_>>() {
            self.close_link(id, now);
        }
        let mut working = self.site_links(now);
        working.retain(|link| link.far_end().is_some());
        self.dial(&working, now, random);
        self.drop_old_errors(&working, now);
        self.publish_links(&working, now);
    }

    fn is_unwanted(&self, id: NodeId, link: &Link, all: &[LinkReport], now: Now) -> bool {
        if let Some((_, at)) = link.refusal {
            return now.uptime >= at + REFUSAL_TIME;
        }
        if self.leads_to_twin(id, now) {
            return true;
        }
        let Some(address) = &link.address else {
            let is_minority =
                2 * (1 + self.local_hellos().count()) < 1 + self.local_members().count();
            let is_busy = !self.has_data() || self.syncs.contains_key(&id);
            return is_minority && !is_busy && now.uptime >= link.opened_at + MINORITY_TIME;
        };
        // Both sites may dial, so both order links alike: by the node that dialled, then by the one that accepted.
        let precedes = |other: &LinkReport| {
            other.far_end().is_some_and(|(site, far)| {
                let ends = if other.address.is_some() {
                    (other.gateway, far)
                } else {
                    (far, other.gateway)
                };
                *site == link.site && ends < (self.config.node, id)
            })
        };
        !self.config.links.contains(address) || all.iter().any(precedes)
    }

    fn dial(&mut self, working: &[LinkReport], now: Now, random: u64) {
        let is_unfit = self.link_refusal().is_some();
        let earlier = self.local_hellos().filter(|hello| hello.node < self.config.node).count();
        let rank = u32::try_from(earlier).unwrap_or(LAST_RANK).min(LAST_RANK);
        // Two nodes that dial each other at the same moment may each close the other's link.
        let jitter = Duration::from_millis(random % 500);
        let from = (now.uptime + RETRY / 2).max(self.phase_since + START_DELAY);
        for address in &self.config.links {
            let state = self.sites.addresses.entry(address.clone()).or_default();
            let is_at = |at: &Option<String>| at.as_ref() == Some(address);
            let link = working.iter().find(|link| is_at(&link.address) || link.site == state.site);
            if let Some(link) = link {
                (state.site, state.pause) = (link.site.clone(), Duration::ZERO);
            }
            state.error.take_if(|_| link.is_some() || is_unfit);
            let mut open = self.peers.values().filter_map(|peer| peer.link.as_ref());
            let is_opening = state.is_dialled || open.any(|link| is_at(&link.address));
            let due = state.dial_at.unwrap_or(from + RANK_DELAY * rank + jitter + state.pause);
            state.dial_at = (link.is_none() && !is_opening && !is_unfit).then_some(due);
            if state.dial_at.take_if(|at| *at <= now.uptime).is_some() {
                state.is_dialled = true;
                self.effects.push(Effect::Dial(address.clone()));
            }
        }
    }

    /// A site that has stopped dialling is an error only while it has members of which nothing arrives.
    fn drop_old_errors(&mut self, working: &[LinkReport], now: Now) {
        let is_down = |site: &SiteName| working.iter().all(|link| link.site.as_ref() != Some(site));
        let mut errors = std::mem::take(&mut self.sites.errors);
        errors.retain(|site, (_, at)| {
            let has_members = self.members.at_site(site).next().is_some();
            let is_missed = has_members && !self.is_site_reachable(site, now);
            is_down(site) && (is_missed || now.uptime < *at + REFUSAL_MEMORY)
        });
        self.sites.errors = errors;
        self.sites.refused_by.retain(|site, at| is_down(site) && now.uptime < *at + REFUSAL_MEMORY);
    }

    /// Passes changes on to requests that wait for other sites, to local peers, and to the log.
    fn publish_links(&mut self, working: &[LinkReport], now: Now) {
        let route = |link: &LinkReport| {
            let (site, remote_gateway) = link.far_end()?;
            Some(SiteLink { site: site.clone(), gateway: link.gateway, remote_gateway })
        };
        let mut routes: Vec<SiteLink> = working.iter().filter_map(route).collect();
        routes.sort_by(|one, other| one.site.cmp(&other.site));
        routes.dedup_by(|one, other| one.site == other.site);
        if routes.len() < self.coverage.links.len() {
            self.sites.link_lost_at = now.uptime;
        }
        let own = self.own_links(now);
        if own != self.sites.reported || *self.coverage.links != routes {
            let before = std::mem::replace(&mut self.sites.reported, own.clone());
            let is_known = |link: &LinkReport| {
                let stays_up =
                    |old: &LinkReport| link.far_end().is_some() && old.far_end() == link.far_end();
                before.contains(link) || before.iter().any(stays_up)
            };
            let changed = own.into_iter().filter(|link| !is_known(link));
            self.effects.extend(changed.map(Report::Link).map(Effect::Report));
            self.coverage.links = routes.into();
            self.sites.next_report_at = now.uptime;
        }
    }

    /// The links of this node, followed by those that local peers report.
    pub(super) fn site_links(&self, now: Now) -> Vec<LinkReport> {
        let mut links = self.own_links(now);
        let reports = self.peers.values().filter_map(|peer| peer.gateway_report(now.uptime));
        links.extend(reports.flat_map(|report| &report.links).cloned());
        links
    }

    fn own_links(&self, now: Now) -> Vec<LinkReport> {
        let report = |site: Option<&SiteName>, address: Option<&String>, state| LinkReport {
            gateway: self.config.node,
            site: site.cloned(),
            address: address.cloned(),
            state,
        };
        let up = self.peers.iter().filter_map(|(id, peer)| {
            let link =
                peer.link.as_ref().filter(|link| link.is_accepted && link.refusal.is_none())?;
            let linked = peer.gateway_report(now.uptime).map(|far| far.linked_sites.clone());
            let linked_sites = linked.unwrap_or_default();
            let state = LinkState::Up { remote_gateway: *id, linked_sites };
            Some(report(Some(&link.site), link.address.as_ref(), state))
        });
        let dialled = self.sites.addresses.iter().filter_map(|(address, state)| {
            Some(report(state.site.as_ref(), Some(address), state.error.clone()?))
        });
        let accepted = self.sites.errors.iter();
        let accepted = accepted.map(|(site, (error, _))| report(Some(site), None, error.clone()));
        up.chain(dialled).chain(accepted).collect()
    }
}
