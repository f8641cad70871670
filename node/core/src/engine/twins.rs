//! Twins across links: two processes with one node id that do not reach each other, as when copies of a site's disks start
//! in a recovery drill. Within a site, the failure detector finds them (`failure_detector/id_conflict.rs`).
//!
//! 1. Gateways pass on which process each heartbeat comes from, so every node knows the processes that it is connected to.
//! 2. Both ends of a new link compare these lists, and close it if one [excludes](Presence::excludes) the other. The
//!    process that was connected first therefore stays. After a restart, that lasts until the old link is found dead.
//! 3. The two ends keep each other's [`Claim`]s, which spread to all connected nodes. A process that hears a claim to its
//!    id answers with its own, and names the other process in it.
//! 4. A process has a twin once a claim to its id names it. No earlier run of the node can have heard of it, so a restart
//!    is never taken for a twin, whatever the clocks show and however late messages arrive.
//!
//! The twin that was linked first is the original. If the other one was kept out, it stays out until it restarts, or its
//! writes would get through whenever the link of the original pauses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::{Engine, Now, Peer};
use crate::id::NodeId;
use crate::wire::{Claim, Presence, Process};

/// How long a claim counts after it was last renewed. A site that is kept out dials more often than this.
const SILENCE: Duration = Duration::from_secs(10);
/// How long it is remembered, so that other nodes cannot bring it back.
const MEMORY: Duration = Duration::from_mins(5);
/// Two twins may open their links at the same moment. Within this time, their gateways have learned of each other.
const PROBATION: Duration = Duration::from_secs(10);

/// What a process is, beside another one with its id that links lead to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Twin {
    /// It goes on as before.
    Original,
    /// The other process was linked first, but has not kept this one out. It refuses writes while both run.
    Second,
    /// It refuses writes and links until it restarts.
    Copy,
}

#[derive(Debug, Default)]
pub(super) struct Twins {
    /// The newest claim of each other process, with the time at which it arrived.
    claims: BTreeMap<Process, (Claim, Duration)>,
    /// As of the last check of the links, like the next field.
    presence: Arc<Presence>,
    twin: Option<Twin>,
    /// When this process first knew a working link of its site.
    first_linked_at: Option<Duration>,
}

impl Twins {
    pub(super) fn is_copy(&self) -> bool {
        self.twin == Some(Twin::Copy)
    }

    fn linked_for(&self, now: Now) -> Option<Duration> {
        self.first_linked_at.map(|at| now.uptime.saturating_sub(at))
    }

    fn current(&self, now: Now) -> impl Iterator<Item = &Claim> + Clone {
        let current = self.claims.values().filter(move |(_, at)| now.uptime < *at + SILENCE);
        current.map(|(claim, _)| claim)
    }
}

impl Twin {
    pub fn refuses_writes(self) -> bool {
        self != Self::Original
    }
}

impl Presence {
    /// Whether a link between the two would connect two processes of one node, or a known copy. If they have a process in
    /// common, they are connected already, and one of them has yet to learn of a restart.
    pub fn excludes(&self, other: &Self) -> bool {
        let has_same_id =
            |one: &Process| other.processes.iter().any(|other| other.node == one.node);
        !self.processes.iter().any(|process| other.processes.contains(process))
            && (self.processes.iter().any(has_same_id) || self.has_copy() || other.has_copy())
    }

    fn has_copy(&self) -> bool {
        self.claims.iter().any(|claim| claim.is_copy && self.processes.contains(&claim.process))
    }
}

impl Peer {
    /// Its own process, and those whose heartbeats it forwards.
    pub(super) fn processes(&self, now: Now) -> impl Iterator<Item = Process> {
        let hello = self.hello.as_ref().filter(|_| self.reachable);
        let own = hello.map(|hello| Process { node: hello.node, boot_id: hello.boot_id });
        let beats = self.gateway_report(now.uptime).into_iter().flat_map(|all| &all.heartbeats);
        let process_of = |node| self.forwarded_processes.iter().find(|one| one.node == node);
        beats.filter_map(move |beat| process_of(beat.origin).copied()).chain(own)
    }
}

impl Engine {
    /// What this node shows to the other end of a new link.
    pub fn presence(&self) -> Arc<Presence> {
        self.twins.presence.clone()
    }

    pub const fn twin(&self) -> Option<Twin> {
        self.twins.twin
    }

    /// The other nodes that run as two processes.
    pub(super) fn other_twins(&self, now: Now) -> Vec<NodeId> {
        let claims = self.twins.current(now);
        let is_named_back = |claim: &&Claim| {
            claims.clone().any(|other| other.names(claim.process) && claim.names(other.process))
        };
        let nodes = claims.clone().filter(is_named_back).map(|claim| claim.process.node);
        let mut nodes: Vec<NodeId> = nodes.filter(|node| *node != self.config.node).collect();
        nodes.dedup();
        nodes
    }

    pub(super) fn note_claims(&mut self, claims: &[Claim], now: Now) {
        let own = self.own_process();
        for claim in claims.iter().filter(|claim| claim.process != own) {
            let known = self.twins.claims.get(&claim.process);
            if known.is_none_or(|(known, _)| known.uptime < claim.uptime) {
                self.twins.claims.insert(claim.process, (claim.clone(), now.uptime));
            }
        }
    }

    /// A link was closed at once, because the presence of its other end excludes that of this node.
    pub(super) fn note_exclusion(&mut self, far: &Presence, now: Now) {
        self.note_claims(&far.claims, now);
        let keeps_out = |rival: &Claim| {
            far.processes.contains(&rival.process) && rival.linked_for >= self.twins.linked_for(now)
        };
        if !far.has_copy() && self.proven_rivals(now).any(keeps_out) {
            self.twins.twin = Some(Twin::Copy);
        }
        if !self.twins.is_copy() {
            // After a restart, the link is about to open.
            self.sites.link_lost_at = now.uptime;
        }
    }

    pub(super) fn check_twins(&mut self, now: Now) {
        self.twins.claims.retain(|_, (_, at)| now.uptime < *at + MEMORY);
        if !self.coverage.links.is_empty() {
            self.twins.first_linked_at.get_or_insert(now.uptime);
        }
        self.twins.twin = self.find_twin(now);
        let claims = self.twins.current(now).cloned().chain([self.own_claim(now)]).collect();
        self.twins.presence = Arc::new(Presence { processes: self.processes(None, now), claims });
    }

    fn find_twin(&self, now: Now) -> Option<Twin> {
        let rivals = self.proven_rivals(now).filter(|rival| !rival.is_copy);
        let first = rivals.map(|rival| rival.linked_for).max();
        let is_second = first.is_some_and(|first| first > self.twins.linked_for(now));
        if self.twins.is_copy() || is_second && self.twins.presence.has_copy() {
            Some(Twin::Copy)
        } else if is_second {
            Some(Twin::Second)
        } else {
            self.proven_rivals(now).next().map(|_| Twin::Original)
        }
    }

    /// Whether a link that has just opened turns out to lead to a twin of a process that is connected in another way.
    pub(super) fn leads_to_twin(&self, id: NodeId, now: Now) -> bool {
        let is_new = |peer: &&Peer| {
            peer.link.as_ref().is_some_and(|link| now.uptime < link.opened_at + PROBATION)
        };
        let presence = |processes| Presence { processes, claims: Vec::new() };
        self.peers.get(&id).filter(is_new).is_some_and(|peer| {
            let far = presence(peer.processes(now).collect());
            far.excludes(&presence(self.processes(Some(id), now)))
        })
    }

    /// The claims that peers are sent. This node adds its own only while it may have a twin, so claims die out.
    pub(super) fn claims_to_spread(&self, now: Now) -> Vec<Claim> {
        let is_in_doubt = self.rivals(now).next().is_some() || self.twins.presence.has_copy();
        self.twins.current(now).cloned().chain(is_in_doubt.then(|| self.own_claim(now))).collect()
    }

    /// This process and those that it is connected to, except through one peer.
    fn processes(&self, except: Option<NodeId>, now: Now) -> Vec<Process> {
        let peers = self.peers.iter().filter(|(id, _)| Some(**id) != except);
        peers.flat_map(|(_, peer)| peer.processes(now)).chain([self.own_process()]).collect()
    }

    const fn own_process(&self) -> Process {
        Process { node: self.config.node, boot_id: self.config.boot_id }
    }

    fn own_claim(&self, now: Now) -> Claim {
        Claim {
            process: self.own_process(),
            uptime: now.uptime,
            linked_for: self.twins.linked_for(now),
            rivals: self.rivals(now).map(|rival| rival.process.boot_id).collect(),
            is_copy: self.twins.is_copy(),
        }
    }

    /// The claims of other processes to this node's id. They may be of an earlier run.
    fn rivals(&self, now: Now) -> impl Iterator<Item = &Claim> {
        self.twins.current(now).filter(|claim| claim.process.node == self.config.node)
    }

    fn proven_rivals(&self, now: Now) -> impl Iterator<Item = &Claim> {
        self.rivals(now).filter(|rival| rival.names(self.own_process()))
    }
}
