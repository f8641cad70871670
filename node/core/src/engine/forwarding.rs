//! How writes reach other sites within milliseconds, and cross each link once.
//!
//! A gateway forwards what it receives:
//!
//! | writes of | to |
//! | --- | --- |
//! | its own site | all of its links |
//! | another site, if they came over its own link | its local peers |
//! | a directly linked site | each of its links whose far site has no link to that one |
//!
//! So a write crosses at most two links, and cannot loop. The gateway's own log could not replace this: it is compacted, so
//! it proves no interval of the origin, and every session would wait for a sync.
//!
//! Forwarded writes are not sent again. Instead, a report names the last write of each origin once a second, and a node that
//! lacks one syncs with the sender. After a partition, only the gateways compare their stores over the link.

use std::time::Duration;

use super::status::LogStream;
use super::{Effect, Engine, Host, Now, Peer};
use crate::id::{NodeId, NodeTag};
use crate::site::SiteName;
use crate::wire::{
    Forwarded, ForwardedWrites, Frame, GatewayReport, Heartbeat, Presence, VersionBatch,
};

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// One way on which the writes of a node arrive here.
#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    pub(super) origin: NodeId,
    sender: NodeId,
    /// Between the origin and this node.
    pub(super) links_crossed: u8,
    is_over_own_link: bool,
}

impl Arrival {
    pub(super) fn through(
        (sender, peer): (NodeId, &Peer),
        origin: NodeId,
        links_crossed: u8,
    ) -> Self {
        let is_over_own_link = peer.link.is_some();
        let links_crossed = links_crossed.saturating_add(is_over_own_link.into());
        Self { origin, sender, links_crossed, is_over_own_link }
    }
}

impl Engine {
    /// The nodes whose heartbeats arrive, directly or forwarded.
    pub(super) fn arrivals(&self, now: Now) -> impl Iterator<Item = Arrival> {
        self.peers.iter().flat_map(move |(id, peer)| {
            let is_linked = peer.link.is_some() && peer.gateway_report(now.uptime).is_some();
            let own = (is_linked || peer.is_log_arriving(now.uptime))
                .then(|| Arrival::through((*id, peer), *id, 0));
            let beats = peer.gateway_report(now.uptime).into_iter().flat_map(|all| &all.heartbeats);
            let through = move |beat: &Heartbeat| {
                Arrival::through((*id, peer), beat.origin, beat.links_crossed)
            };
            beats.map(through).chain(own)
        })
    }

    /// The table in the first lines of this file.
    pub(super) fn forwards(&self, arrival: Arrival, to: &Peer, now: Now) -> bool {
        let Some(link) = &to.link else { return arrival.is_over_own_link };
        let is_needed = |site: &SiteName| {
            let report = to.gateway_report(now.uptime);
            *site != link.site && !report.is_some_and(|far| far.linked_sites.contains(site))
        };
        match arrival.links_crossed {
            0 => true,
            1 => self.members.site_of(arrival.origin).is_some_and(is_needed),
            _ => false,
        }
    }

    /// Passes on a frame that was applied.
    pub(super) fn forward_frame(&mut self, origin: NodeId, frame: &Frame, now: Now) {
        if self.site().is_none() {
            return;
        }
        let Frame { interval, bytes_behind, wall, .. } = *frame;
        let seen = &self.coverage.seen;
        let has_all = interval.is_some_and(|part| seen.covers(NodeTag::of(origin), part.last()));
        if has_all
            && bytes_behind == 0
            && let Some(peer) = self.peers.get(&origin)
            && let Some(sent_at) = peer.uptime_at(wall, now, self.config.max_clock_drift)
        {
            self.sites.current_at.insert(origin, sent_at);
        }
        if !frame.versions.is_empty() {
            let versions = frame.versions.clone();
            let writes = ForwardedWrites { origin, links_crossed: 0, interval, versions };
            self.forward_writes(origin, &writes, now);
        }
    }

    fn forward_writes(&mut self, from: NodeId, writes: &ForwardedWrites, now: Now) {
        let Some(sender) = self.peers.get(&from) else { return };
        let arrival = Arrival::through((from, sender), writes.origin, writes.links_crossed);
        for (id, peer) in &self.peers {
            if peer.takes_forwarded() && self.forwards(arrival, peer, now) {
                let versions = &writes.versions;
                let versions =
                    if peer.link.is_some() { versions.compressed() } else { versions.clone() };
                let links_crossed = arrival.links_crossed;
                let message =
                    Forwarded::Writes(ForwardedWrites { links_crossed, versions, ..*writes });
                self.effects.push(Effect::Forward { peer: *id, message });
            }
        }
    }

    /// Passes on what a sync has brought over a link. The nodes of a site then stay alike during a long repair, so clients
    /// can change between them.
    pub(super) fn forward_repaired(&mut self, versions: &VersionBatch) {
        self.sites.repaired_at = self.last_step_at;
        for (id, peer) in &self.peers {
            if peer.takes_forwarded() && peer.link.is_none() {
                let message = Forwarded::Repaired(versions.clone());
                self.effects.push(Effect::Forward { peer: *id, message });
            }
        }
    }

    pub(super) fn handle_forwarded<H: Host>(
        &mut self,
        from: NodeId,
        message: Forwarded,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let is_followed = self.peers.get(&from).is_some_and(|peer| peer.stream == LogStream::Open);
        if !is_followed || !self.has_data() {
            return Ok(());
        }
        match message {
            Forwarded::Report(report) => self.handle_gateway_report(from, report, now),
            Forwarded::Presence(Presence { processes, claims }) => {
                self.peers.entry(from).or_default().forwarded_processes = processes;
                self.note_claims(&claims, now);
            }
            Forwarded::Health(list) => {
                self.peers.entry(from).or_default().last_health = Some((list, now.uptime));
            }
            Forwarded::Repaired(versions) => {
                self.sites.repaired_at = now.uptime;
                self.apply_streamed(from, &versions, None, None, now, host)?;
            }
            Forwarded::Writes(writes) => {
                let interval = writes.interval.map(|interval| (writes.origin, interval));
                if self.apply_streamed(from, &writes.versions, None, interval, now, host)? {
                    self.forward_writes(from, &writes, now);
                }
            }
        }
        Ok(())
    }

    fn handle_gateway_report(&mut self, from: NodeId, report: GatewayReport, now: Now) {
        let Some(peer) = self.peers.get_mut(&from) else { return };
        for beat in report.heartbeats.iter().filter(|beat| beat.origin != self.config.node) {
            if !self.coverage.seen.covers(NodeTag::of(beat.origin), beat.last_write) {
                peer.wants_seen = true;
            } else if let Some(at) =
                peer.uptime_at(beat.current_at, now, self.config.max_clock_drift)
            {
                let known = self.sites.current_at.entry(beat.origin).or_default();
                *known = at.max(*known);
            }
        }
        if peer.gateway_report(now.uptime).is_none_or(|last| last.links != report.links) {
            self.sites.next_check_at = now.uptime;
        }
        peer.last_report = Some((report, now.uptime));
    }

    pub(super) fn send_reports(&mut self, now: Now) {
        if now.uptime < self.sites.next_report_at {
            return;
        }
        self.sites.next_report_at = now.uptime + REPORT_INTERVAL;
        let arrivals: Vec<Arrival> = self.arrivals(now).collect();
        self.send_presence(&arrivals, now);
        self.send_health(now);
        let receivers = self.peers.iter().filter(|(_, peer)| peer.takes_forwarded());
        let reports = receivers.map(|(id, peer)| (*id, self.report_for(peer, &arrivals, now)));
        for (id, report) in reports.collect::<Vec<_>>() {
            let Some(peer) = self.peers.get_mut(&id) else { continue };
            let has_content = peer.link.is_some() || report != GatewayReport::default();
            if std::mem::replace(&mut peer.was_sent_report, has_content) || has_content {
                self.effects.push(Effect::Forward { peer: id, message: Forwarded::Report(report) });
            }
        }
    }

    fn send_presence(&mut self, arrivals: &[Arrival], now: Now) {
        let claims = self.claims_to_spread(now);
        let process_of = |arrival: &Arrival| {
            self.peers.get(&arrival.sender)?.processes(now).find(|one| one.node == arrival.origin)
        };
        let mut effects = Vec::new();
        for (id, peer) in self.peers.iter().filter(|(_, peer)| peer.takes_forwarded()) {
            let forwarded = arrivals.iter().filter(|arrival| self.forwards(**arrival, peer, now));
            let processes = forwarded.filter_map(process_of).collect();
            let presence = Presence { processes, claims: claims.clone() };
            if presence != Presence::default() {
                effects.push(Effect::Forward { peer: *id, message: Forwarded::Presence(presence) });
            }
        }
        self.effects.extend(effects);
    }

    fn report_for(&self, peer: &Peer, arrivals: &[Arrival], now: Now) -> GatewayReport {
        let heartbeat = |&Arrival { origin, links_crossed, .. }: &Arrival| Heartbeat {
            origin,
            links_crossed,
            last_write: self.coverage.seen.last_of(origin).unwrap_or_default(),
            current_at: self.streamed_lag(origin, now).map_or_default(|lag| now.wall.before(lag)),
        };
        let forwarded = arrivals.iter().filter(|arrival| self.forwards(**arrival, peer, now));
        let heartbeats = forwarded.map(heartbeat).collect();
        let Some(link) = &peer.link else {
            let links = self.sites.reported.clone();
            let refused_by = self.sites.refused_by.keys().cloned().collect();
            return GatewayReport { heartbeats, links, refused_by, ..GatewayReport::default() };
        };
        let linked = self.coverage.links.iter().map(|other| other.site.clone());
        let linked_sites = linked.filter(|site| *site != link.site).collect();
        GatewayReport { heartbeats, linked_sites, ..GatewayReport::default() }
    }
}
