//! How nodes find each other: through seeds at first, later by looking for those that were lost.

use std::net::SocketAddr;

use rand::RngExt as _;
use rand::seq::IteratorRandom as _;

use super::id_conflict::IdConflict;
use super::interface::{Effect, NodeInfo};
use super::swim::Broadcast;
use super::swim::SwimIdentity;
use super::{FailureDetector, Timer};

/// Concurrent pulls. More are tried again later.
const PULLS: usize = 8;

/// Unreachable nodes that are contacted in one search.
const SEARCHED: usize = 2;

/// Addresses asked after one resolution: a name may have a hundred.
pub(super) const ASKED: usize = 3;

impl FailureDetector {
    pub(super) fn restart_seeds(&mut self) {
        self.seeds.begin_again(self.now);
        for seed in 0..self.seeds.len() {
            self.resolve(seed);
        }
    }

    pub(super) fn resolve(&mut self, seed: usize) {
        if self.seeds.take_due(seed, self.now) {
            self.effects.push(Effect::Resolve { seed });
        }
    }

    pub(super) fn resolved(&mut self, seed: usize, addresses: Result<Vec<SocketAddr>, String>) {
        self.seeds.set_addresses(seed, addresses.clone());
        let all = self.seeds.is_eager(seed) || !self.has_contact || self.is_short();
        let asked = addresses
            .into_iter()
            .flatten()
            .filter(|address| *address != self.me.gossip && (all || !self.roster.is_at(*address)));
        for address in asked.sample(&mut self.rng, ASKED) {
            self.pull(address);
        }
        if let Some(due) = self.seeds.resolved(seed, self.now, &mut self.rng) {
            self.timers.set(due, Timer::Seed(seed));
        }
    }

    /// Pulls from addresses where no node is known.
    pub(super) fn pull_known_addresses(&mut self, addresses: Vec<SocketAddr>) {
        let unknown = addresses
            .into_iter()
            .filter(|address| *address != self.me.gossip && !self.roster.is_at(*address));
        for address in unknown.sample(&mut self.rng, ASKED) {
            self.pull(address);
        }
    }

    pub(super) fn pull(&mut self, from: SocketAddr) {
        if self.pulling.len() < PULLS && self.pulling.insert(from) {
            self.effects.push(Effect::Pull { from });
        }
    }

    pub(super) fn ask(&mut self, other: SwimIdentity) {
        if self.now >= self.ask_next {
            self.ask_next = self.now + self.config.gossip_interval;
            self.pull(other.gossip);
        }
    }

    /// Backs off while pulls fail: a node whose datagrams arrive may still refuse connections.
    pub(super) fn pull_failed(&mut self, from: SocketAddr, error: String) {
        self.pulling.remove(&from);
        self.seeds.note_pull(from, Err(error));
        self.details_wait = (self.details_wait * 2).min(self.config.search_interval());
    }

    pub(super) fn pulled(&mut self, from: SocketAddr, nodes: Vec<NodeInfo>) {
        self.pulling.remove(&from);
        if let Some(answering) = nodes.first() {
            self.check_advertised_address(from, answering.identity());
        }
        self.details_wait = self.config.details_wait();
        let (mine, others): (Vec<_>, Vec<_>) =
            nodes.into_iter().partition(|info| info.node == self.me.node);
        // For a node that knows no other, this is not news: every other node knows it.
        let is_news = self.roster.active().next().is_some();
        let claims: Vec<_> = others.iter().map(NodeInfo::identity).collect();
        // The address may be a load balancer for many nodes.
        let asked = claims.iter().find(|claim| claim.gossip == from).or(claims.first()).copied();
        for info in others {
            self.roster.update_info(info, self.now);
        }
        self.apply(claims.into_iter(), if is_news { Broadcast::Yes } else { Broadcast::No });
        for info in mine {
            self.handle_claim(info.identity());
        }
        if let Some(asked) = asked.filter(|_| !self.has_contact) {
            self.announce(asked);
        }
    }

    /// Records the answer of a seed. Replication uses the address that the seed advertises, so that is tried too.
    fn check_advertised_address(&mut self, from: SocketAddr, answering: SwimIdentity) {
        self.seeds.note_pull(from, Ok(answering));
        let is_seed = |address: SocketAddr| self.seeds.addresses().any(|seed| seed == address);
        // An address of a seed is pulled anyway, and two seeds that advertise each other would cause pulls without end.
        if answering.node != self.me.node && is_seed(from) && !is_seed(answering.gossip) {
            self.pull(answering.gossip);
        }
    }

    pub(super) fn handle_introduction(&mut self, info: NodeInfo) {
        if info.node != self.me.node {
            let claim = info.identity();
            self.roster.update_info(info, self.now);
            return self.apply([claim].into_iter(), Broadcast::Yes);
        }
        // This process connects to itself if it is among its seeds, and may have moved meanwhile.
        if info.boot != self.me.boot && Some(info.boot) != self.former_boot {
            let silence = self.config.duplicate_silence();
            let duplicate = IdConflict::record_introduction(
                &mut self.id_conflict,
                info.identity(),
                self.now,
                silence,
            );
            self.notify_duplicate(duplicate);
        }
    }

    pub(super) fn plan_details(&mut self) {
        if !self.details_due && self.roster.without_info().next().is_some() {
            self.details_due = true;
            let wait = self.details_wait.mul_f64(self.rng.random_range(0.5..1.5));
            self.timers.set(self.now + wait, Timer::Details);
        }
    }

    /// Two pulls are enough: if many nodes lack information, one response most likely has it for
    /// all.
    pub(super) fn pull_details(&mut self) {
        self.details_due = false;
        let lacking = self.roster.without_info().map(|identity| identity.gossip);
        for address in lacking.sample(&mut self.rng, 2) {
            self.pull(address);
        }
    }

    /// Contacts unreachable nodes. If members are missing altogether, asks another node for them.
    pub(super) fn search(&mut self) {
        let wait = self.config.search_interval().mul_f64(self.rng.random_range(0.9..1.1));
        self.timers.set(self.now + wait, Timer::Search);
        // A node that this one has replaced may have had the same address.
        let is_other = |id: &SwimIdentity| id.node != self.me.node && id.gossip != self.me.gossip;
        let down = self
            .swim
            .iter_membership_state()
            .filter(|member| member.state() == foca::State::Down && is_other(member.id()));
        let down = down.map(|member| *member.id()).sample(&mut self.rng, SEARCHED);
        for identity in down {
            self.announce(identity);
        }
        self.probe(|_, entry| entry.active.is_none());
        let other = self.roster.active().choose(&mut self.rng).copied();
        if let Some(other) = other.filter(|_| self.is_short()) {
            self.announce(other);
            self.pull(other.gossip);
        }
    }

    fn is_short(&self) -> bool {
        self.roster.active().count() + 1 < self.expected
    }
}
