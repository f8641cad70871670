//! What the status page and the metrics show of replication.

use std::time::Duration;

use super::{DiskFault, Engine, Now, Peer, Phase, SiteReplication, Stall, Twin, Waiting};
use crate::clock::Timestamp;
use crate::id::NodeId;
use crate::members::{MemberListId, MemberRecords, MemberState};
use crate::site::SiteName;
use crate::watermarks::SavedWatermarks;
use crate::wire::{LinkReport, Refusal};

/// Whether the log of a peer is followed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum LogStream {
    #[default]
    Off,
    Open,
    /// Its content could not be applied. It is requested again.
    Suspended(Refusal),
}

#[derive(Clone, Debug)]
pub struct ReplicationStatus {
    pub phase: Phase,
    /// In [`Phase::Uninitialized`].
    pub waiting: Option<Waiting>,
    /// In [`Phase::Bootstrapping`]: the share of the data received, from 0 to 1.
    pub bootstrap_share: Option<f64>,
    /// In [`Phase::Bootstrapping`].
    pub stall: Option<Stall>,
    /// Whether this node has data and other members, but reaches none of them.
    pub is_cut_off: bool,
    /// Every member there ever was.
    pub members: MemberRecords,
    /// This node has every version written up to here. While it is idle, the saved watermark is older.
    pub replicated_up_to: Timestamp,
    /// Every member has every version written up to here: older tombstones are purged.
    pub purge_horizon: Timestamp,
    /// All other members have what this node had up to here.
    pub shared_up_to: Timestamp,
    /// The member that keeps the horizon from rising.
    pub purge_blocker: Option<NodeId>,
    pub member_list: MemberListId,
    pub watermarks: SavedWatermarks,
    /// While this node leaves: the members that it has yet to sync with.
    pub leaving: Option<Vec<NodeId>>,
    /// The nodes of this site that were met, and all members at other sites.
    pub peers: Vec<PeerReplication>,
    pub site: Option<SiteName>,
    pub sites: Vec<SiteReplication>,
    /// The links of all nodes of this site.
    pub links: Vec<LinkReport>,
    /// Set while links lead to another process with this node's id.
    pub twin: Option<Twin>,
    /// The other nodes of which links lead to two processes.
    pub other_twins: Vec<NodeId>,
    /// How far this node's clock is ahead of its peers' clocks, in milliseconds.
    pub clock_ahead: i64,
}

#[derive(Clone, Debug)]
pub struct PeerReplication {
    pub node: NodeId,
    pub name: Option<String>,
    pub state: Option<MemberState>,
    pub is_remote: bool,
    pub reachable: bool,
    pub phase: Option<Phase>,
    pub newest_format: Option<u8>,
    /// Why the two nodes do not replicate.
    pub refusal: Option<Refusal>,
    pub disk_fault: Option<DiskFault>,
    /// For a member at another site: the codes of the problems of its machine.
    pub problems: Vec<String>,
    /// Whether it can be reached, and has a store that was founded apart from this one.
    pub is_founded_apart: bool,
    /// The last error of requests to it or of its log, unless they have succeeded since.
    pub failure: Option<String>,
    /// Open only while frames arrive: otherwise nothing is known of the end of its log.
    pub stream: LogStream,
    /// For how long its log has sent no frame, if that is unusually long.
    pub log_silence: Option<Duration>,
    /// Positions of its log that have not arrived: an upper bound for versions.
    pub positions_behind: u64,
    /// Of versions that have not arrived: a lower bound, as of the last piece of the log.
    pub bytes_behind: u64,
    /// Both nodes have every version written up to here that either had.
    pub synced_up_to: Option<Timestamp>,
    /// Age of `synced_up_to`; for a remote member, of the proof that this node has what it had.
    pub sync_age: Option<Duration>,
    /// How far its clock is ahead of this node's, in milliseconds.
    pub clock_offset: Option<i64>,
}

impl PeerReplication {
    /// [`Self::positions_behind`], unless it is zero only because the log does not arrive.
    pub fn known_lag(&self) -> Option<u64> {
        Some(self.positions_behind).filter(|lag| *lag > 0 || self.stream == LogStream::Open)
    }
}

impl ReplicationStatus {
    /// What is still known after the node has not replicated for `age`.
    #[must_use]
    pub fn outdated(mut self, age: Duration) -> Self {
        for peer in &mut self.peers {
            peer.stream = LogStream::Off;
            peer.sync_age = peer.sync_age.map(|known| known + age);
        }
        for site in &mut self.sites {
            (site.lag, site.reachable_lag) = (None, None);
        }
        self.links.clear();
        self
    }
}

impl Engine {
    pub fn status(&self, now: Now) -> ReplicationStatus {
        let local = self.peers.iter().filter(|(id, _)| !self.is_remote(**id));
        let local = local.map(|(id, peer)| self.peer_status(*id, peer, now));
        let remote = self.members.iter().filter(|member| self.is_remote(member.node));
        let remote = remote.map(|member| self.remote_status(member.node, now));
        let links = self.link_status(now);
        ReplicationStatus {
            phase: self.phase(),
            waiting: self.waiting(),
            bootstrap_share: self.bootstrap_share(),
            stall: self.stall(),
            is_cut_off: self.has_data() && self.cut_off().is_some(),
            members: self.members.clone(),
            replicated_up_to: self.recently_replicated(),
            purge_horizon: self.tracker.purge_horizon(),
            shared_up_to: self.tracker.saved().shared_up_to(),
            purge_blocker: self.tracker.purge_blocker(&self.members, |id| self.recent(id).received),
            member_list: self.tracker.member_list(),
            watermarks: self.tracker.saved().clone(),
            leaving: self.leaving.is_some().then(|| self.pending_handovers()),
            peers: local.chain(remote).collect(),
            site: self.site().cloned(),
            sites: self.site_status(&links, now),
            links,
            twin: self.twin(),
            other_twins: self.other_twins(now),
            clock_ahead: self.clock_ahead(now),
        }
    }

    /// A far gateway is shown like the other members of its site. What fails with it belongs to the link.
    fn remote_status(&self, id: NodeId, now: Now) -> PeerReplication {
        let is_arriving = self.arrivals(now).any(|arrival| arrival.origin == id);
        let recent = self.recent(id);
        let health = self.health_of(id, now);
        let measured = self.peers.get(&id).filter(|gateway| gateway.reachable);
        let measured = measured.and_then(|gateway| gateway.clock_offset(now));
        PeerReplication {
            is_remote: true,
            disk_fault: health.as_ref().and_then(|health| health.disk_fault),
            reachable: self.is_reachable(id, now),
            newest_format: self.members.node(id).map(|record| record.newest_format),
            stream: if is_arriving { LogStream::Open } else { LogStream::Off },
            synced_up_to: recent.exchanged,
            sync_age: recent.received.map(|timestamp| now.age_of(timestamp)),
            clock_offset: measured.or_else(|| health.as_ref()?.clock_offset),
            problems: health.map_or_default(|health| health.problems),
            ..self.peer_status(id, &Peer::default(), now)
        }
    }

    fn peer_status(&self, id: NodeId, peer: &Peer, now: Now) -> PeerReplication {
        let member = self.members.get(id);
        let hello = peer.hello.as_ref().or(peer.of_other_store.as_ref());
        let position = self.log_positions.get(&id).map_or(0, |applied| applied.position);
        let synced_up_to = self.recent(id).synced;
        PeerReplication {
            node: id,
            name: hello
                .map(|hello| hello.name.clone())
                .or(member.map(|member| member.name.clone())),
            state: member.map(|member| member.state),
            is_remote: false,
            reachable: peer.reachable,
            phase: hello.map(|hello| hello.phase),
            newest_format: hello.map(|hello| hello.newest_format),
            refusal: peer.refusal.clone(),
            disk_fault: peer.disk_fault(),
            problems: Vec::new(),
            is_founded_apart: peer.reachable && peer.of_other_store.is_some(),
            failure: peer.failures.error().cloned(),
            stream: match &peer.stream {
                LogStream::Open if !peer.is_log_arriving(now.uptime) => LogStream::Off,
                stream => stream.clone(),
            },
            log_silence: peer.log_silence(now.uptime),
            positions_behind: peer.log_end.saturating_sub(position),
            bytes_behind: peer.bytes_behind,
            synced_up_to,
            sync_age: synced_up_to.map(|timestamp| now.age_of(timestamp)),
            clock_offset: peer.clock_offset(now),
        }
    }
}
