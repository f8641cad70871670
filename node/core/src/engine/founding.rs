//! What an empty node does first: it joins a cluster, or founds one.
//!
//! Joining loses nothing, whereas a cluster that is founded by mistake answers "never written" for keys that exist, and
//! takes writes that a person has to merge later. So a node founds one only if all of this holds:
//!
//! - `join_only` is off, there are no `links`, and neither this node nor a reachable one knows that the cluster exists.
//! - Every reachable node is empty.
//! - Every seed is reachable, however long that takes: a silent one may have the data. The same goes for the seeds of
//!   the other empty nodes, since these would join the new cluster.
//! - A node without seeds has waited [`Config::founding_delay`] for members that look for it.
//! - A node with seeds is not alone.
//! - Of the nodes that may found a cluster, it has the least id.

use std::fmt;
use std::sync::Arc;

use super::{
    Config, Effect, Engine, FOUND_AFTER, Host, LocalStateUpdate, Now, PEER_WAIT, Peer, Phase,
    RETRY, Report, Stage,
};
use crate::format::Format;
use crate::id::NodeId;
use crate::members::{Member, MemberState};
use crate::wire::{Hello, LinkState, PeerRequest};

#[derive(Debug, Default)]
pub(super) struct Founding {
    /// The seeds that have not answered; nothing until the failure detector has reported that.
    silent_seeds: Option<Vec<String>>,
    reported: Option<Waiting>,
}

/// What an empty node waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiting {
    pub reason: WaitReason,
    /// The seeds and links that do not answer, as they are configured, each with its last error.
    pub silent_seeds: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WaitReason {
    /// [`Config::join_only`] is set.
    JoinOnly,
    /// [`Config::links`] has addresses.
    Links,
    /// This node has been in the cluster, or has met a member.
    ClusterExists,
    /// A seed does not answer.
    Seeds,
    /// The empty node with this name has one of the last two reasons.
    OtherNodeWaits(String),
    /// It may still found a cluster.
    OtherNodes,
}

impl Waiting {
    /// How a person ends the wait, if the reason tells that.
    pub const fn next_step(&self) -> Option<&'static str> {
        match self.reason {
            WaitReason::Seeds => Some(
                "start the seeds that do not answer; only if they have no data or will never return, \
                 remove them from `seed_nodes` and restart this node",
            ),
            WaitReason::OtherNodeWaits(_) => Some("run `kvs cluster status` on that node"),
            WaitReason::JoinOnly
            | WaitReason::Links
            | WaitReason::ClusterExists
            | WaitReason::OtherNodes => None,
        }
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let member = "a member to join through";
        match &self.reason {
            WaitReason::JoinOnly => write!(f, "{member}, since `join_only` is set"),
            WaitReason::Links => write!(f, "{member}, since `links` is set"),
            WaitReason::ClusterExists => write!(f, "{member}, since its cluster is known to exist"),
            WaitReason::Seeds => f.write_str("all its seeds, since any of them may have the data"),
            WaitReason::OtherNodeWaits(name) => {
                write!(f, "the empty node {name}, which waits for a seed or a member itself")
            }
            WaitReason::OtherNodes => {
                f.write_str("other nodes, to join their cluster or to found one")
            }
        }?;
        match self.silent_seeds.as_slice() {
            [] => Ok(()),
            seeds => write!(f, "; no answer from {}", seeds.join(", ")),
        }
    }
}

impl Engine {
    pub(super) fn note_silent_seeds(&mut self, seeds: Vec<String>) {
        let has_waited = self.waits_for_seeds();
        if let Stage::Founding(founding, _) = &mut self.stage {
            founding.silent_seeds = Some(seeds);
        }
        if has_waited != self.waits_for_seeds() {
            self.send_new_hellos();
        }
    }

    /// Whether a silent seed keeps this node and its neighbours from founding a cluster. A site with links leaves the
    /// founding to another site, whose own seeds decide.
    pub(super) fn waits_for_seeds(&self) -> bool {
        let Stage::Founding(founding, _) = &self.stage else { return false };
        self.config.has_seeds
            && self.config.links.is_empty()
            && founding.silent_seeds.as_ref().is_none_or(|seeds| !seeds.is_empty())
    }

    /// Asks a member to admit this node, or founds the cluster.
    pub(super) fn join_or_found<H: Host>(
        &mut self,
        now: Now,
        random: u64,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let Some(delay) = self.config.founding_delay else { return self.found(now, host) };
        if !self.stage.requests().is_some_and(|requests| requests.is_due(now)) {
            return Ok(());
        }
        self.stage.request_next_at(now.uptime + RETRY);
        if let Some(peer) = self.choose_admitting_member(now, random) {
            let hello = self.own_hello(now, host);
            let request_id = self.send_request(peer, PeerRequest::Join(Box::new(hello)));
            self.stage.set_unanswered(Some((peer, request_id)));
            return Ok(());
        }
        let delay = if self.config.has_seeds { FOUND_AFTER } else { delay };
        if self.time_in_phase(now) >= delay && self.is_founder() {
            return self.found(now, host);
        }
        self.report_waiting(now);
        // An empty peer may have been admitted by now.
        self.repeat_hellos(now);
        Ok(())
    }

    /// A member that serves. If there are several stores, one with writes of clients, since the others give way to it;
    /// and among those that of a seed, since a person has named it.
    fn choose_admitting_member(&self, now: Now, random: u64) -> Option<NodeId> {
        let seeds = || self.peers.values().filter(|peer| peer.is_seed && peer.reachable);
        if self.time_in_phase(now) < PEER_WAIT
            && seeds().any(|seed| seed.hello.is_none() && seed.refusal.is_none())
        {
            return None;
        }
        let is_wanted = |hello: &Hello| !self.rejoining.avoided.contains(&hello.node);
        let is_used = |hello: &Hello| is_wanted(hello) && !hello.header.is_unused;
        let named: Vec<NodeId> = seeds()
            .filter_map(|seed| seed.hello.as_ref())
            .filter(|hello| {
                hello.phase.has_data() && is_used(hello) && hello.membership.lists(hello.node)
            })
            .map(|hello| hello.node)
            .collect();
        let admits = |hello: &Hello| {
            hello.phase == Phase::Serving
                && is_wanted(hello)
                && (named.is_empty() || named.iter().any(|seed| hello.membership.lists(*seed)))
        };
        self.choose_source(|hello| admits(hello) && is_used(hello), random)
            .or_else(|| self.choose_source(admits, random))
    }

    fn is_founder(&self) -> bool {
        let has_company = !self.config.has_seeds || self.local_hellos().next().is_some();
        let candidates = self.peers_in(|hello| !hello.header.joins_only);
        self.wait_reason() == WaitReason::OtherNodes
            && self.are_all_peers_empty()
            && has_company
            && candidates.iter().all(|other| self.config.node < *other)
    }

    /// A peer that has not answered yet may have data.
    fn are_all_peers_empty(&self) -> bool {
        let is_empty = |peer: &Peer| {
            peer.hello.as_ref().is_some_and(|hello| hello.phase == Phase::Uninitialized)
        };
        self.peers.values().all(|peer| !peer.reachable || is_empty(peer))
    }

    fn wait_reason(&self) -> WaitReason {
        let met = self.peers.values().filter(|peer| peer.can_replicate());
        let mut hellos = met.filter_map(|peer| peer.hello.as_ref());
        if !self.config.links.is_empty() {
            WaitReason::Links
        } else if self.config.join_only {
            WaitReason::JoinOnly
        } else if self.rejoining.knows_cluster {
            WaitReason::ClusterExists
        } else if self.waits_for_seeds() {
            WaitReason::Seeds
        } else if let Some(hello) = hellos.find(|hello| hello.header.cluster_may_exist) {
            WaitReason::OtherNodeWaits(hello.name.clone())
        } else {
            WaitReason::OtherNodes
        }
    }

    /// Nothing once the node is a member.
    pub(super) fn waiting(&self) -> Option<Waiting> {
        let Stage::Founding(founding, _) = &self.stage else { return None };
        let mut silent_seeds = founding.silent_seeds.clone().unwrap_or_default();
        silent_seeds.extend(self.sites.reported.iter().filter_map(|link| match &link.state {
            LinkState::Down(error) | LinkState::Refused { error, .. } => {
                Some(format!("{} ({error})", link.address.as_ref()?))
            }
            LinkState::Up { .. } => None,
        }));
        Some(Waiting { reason: self.wait_reason(), silent_seeds })
    }

    /// Reports each change, but not in the first second, in which most nodes find their cluster.
    fn report_waiting(&mut self, now: Now) {
        let waiting = self.waiting();
        if self.time_in_phase(now) > FOUND_AFTER
            && let Stage::Founding(founding, _) = &mut self.stage
            && waiting != founding.reported
        {
            self.effects.extend(waiting.clone().map(Report::Waiting).map(Effect::Report));
            founding.reported = waiting;
        }
    }

    /// Founds the cluster because the operator, which knows all nodes, asks for it.
    pub(super) fn found_on_request<H: Host>(
        &mut self,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let is_possible = self.phase() == Phase::Uninitialized
            && self.stage.unanswered().is_none()
            && self.are_all_peers_empty();
        if is_possible { self.found(now, host) } else { Ok(()) }
    }

    /// Becomes the first member.
    fn found<H: Host>(&mut self, now: Now, host: &mut H) -> Result<(), H::Error> {
        host.initialize(None, self.newest_common_format(), &[])?;
        // What this node has is all there is.
        Arc::make_mut(&mut self.coverage.seen).raise_complete_up_to(host.clock());
        host.write_members(&[self.own_member()], &[])?;
        self.reload_members(now, host)?;
        self.enter_stage(Stage::CatchingUp, now);
        self.restart_all_handshakes(now);
        if self.is_synced(now) {
            self.enter_stage(Stage::Serving, now);
        }
        Ok(())
    }

    /// Writes this node's member record if there is none: the only copy was on the member that
    /// admitted this node, and that member lost its store. Without the record, other members would
    /// purge tombstones that this node lacks.
    pub(super) fn restore_own_record<H: Host>(
        &mut self,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let known = self.members.get(self.config.node).is_some();
        if known || self.phase() != Phase::Serving || !self.has_compared_clock {
            return Ok(());
        }
        host.write_members(&[self.own_member()], &[])?;
        self.reload_members(now, host)?;
        host.persist(&[LocalStateUpdate::Watermarks(self.tracker.saved())])
    }

    /// This node's record if no other member admitted it.
    fn own_member(&self) -> Member {
        let Config { node, first_started, boot_id: boot, .. } = self.config;
        let name = self.config.name.clone();
        let state = MemberState::Joined;
        Member { node, name, first_started, admission: boot, state }
    }

    /// The newest format that this node and all peers it has met can read.
    fn newest_common_format(&self) -> Format {
        let hellos = self.peers.values().filter_map(|peer| peer.hello.as_ref());
        let newest = hellos.filter_map(|hello| Format::of(hello.newest_format));
        newest.chain([self.config.newest_format]).min().unwrap_or(self.config.newest_format)
    }
}
