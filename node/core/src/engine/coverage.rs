//! What this node has seen ([`Seen`]): it learns that from the logs of peers, and from what peers have
//! seen once a sync has brought everything that they have.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::{Engine, Host, LocalStateUpdate, Peer, SiteLink};
use crate::clock::{Timestamp, UnixMillis};
use crate::id::{NodeId, NodeTag};
use crate::members::{Member, MemberState};
use crate::seen::{LogInterval, Seen, checkpoint_tag};
use crate::session::Session;

/// What requests are checked against that must not be answered with old data.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    /// Without what this node accepts since its start: its log has that.
    pub seen: Arc<Seen>,
    /// The last checkpoint since this node's start; [`Timestamp::MIN`] if there is none.
    pub checkpoint: Timestamp,
    /// The engine ignores [`Input::SessionWaits`](super::Input::SessionWaits) before this uptime.
    pub next_search_at: Duration,
    /// Members that were given up. Their last writes may be lost.
    pub forgotten: Arc<[NodeId]>,
    /// When the oldest of them first started. From then on, it may have admitted nodes that no other member has heard of.
    pub forgotten_since: Option<UnixMillis>,
    /// The other members, without this node and without those that are known to have no data yet.
    pub others_with_data: Arc<[NodeId]>,
    /// Those of them that are at this node's site.
    pub site_members: Arc<[NodeId]>,
    /// The members at this site that can be asked to confirm writes.
    pub confirming: Arc<[NodeId]>,
    /// The peers whose disks are full or damaged.
    pub impaired: Arc<[NodeId]>,
    /// Whether this node's disk has a fault, and another node of its site serves without one.
    pub has_substitute: bool,
    /// One for each site to which this one has a working link.
    pub links: Arc<[SiteLink]>,
    /// Every member there ever was.
    pub known: Arc<[NodeId]>,
    /// Members that cannot be reached, and whose name a new member has taken since. Their disks are probably lost.
    pub replaced: Arc<[NodeId]>,
    /// Whether a sync is due that adds to `seen`. Until then, a write can be here although no interval has it.
    pub awaits_seen: bool,
    /// Whether no other node can have writes that this one lacks.
    pub is_only_member: bool,
}

impl Engine {
    pub fn coverage(&self) -> Coverage {
        self.coverage.clone()
    }

    /// Adds what a frame of a followed log completes. After a gap, that waits for a sync: a log that is read from
    /// disk lacks the versions that other nodes have replaced.
    pub(super) fn note_interval(&mut self, id: NodeId, interval: LogInterval) {
        self.log_intervals.insert(id, interval);
        let is_complete = self.coverage.add_log_interval(id, interval);
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.wants_seen |= !is_complete;
        }
    }

    /// Adds what has arrived of each log, unless there is a gap before it.
    pub(super) fn add_log_intervals(&mut self) {
        for (id, interval) in &self.log_intervals {
            self.coverage.add_log_interval(*id, *interval);
        }
    }

    /// Takes over what a peer had seen when a sync began that has fetched everything. It is all or nothing: a version
    /// that is left to the streams may have replaced the very one that another node's interval promises.
    pub(super) fn note_seen(&mut self, from: NodeId, seen: &Seen) {
        Arc::make_mut(&mut self.coverage.seen).merge(seen);
        self.add_log_intervals();
        if let Some(peer) = self.peers.get_mut(&from) {
            (peer.wants_seen, peer.wants_proofs) = (false, false);
        }
    }

    /// What this node has seen, with what it has accepted itself.
    pub(super) fn own_seen<H: Host>(&self, host: &H) -> Seen {
        let mut seen = (*self.coverage.seen).clone();
        if let Some(interval) = host.accepted() {
            seen.add(self.config.node, interval);
        }
        seen
    }

    /// See [`Member::receipt`]. Until a new node has started a sync, only its watermark tells what it has copied.
    pub(super) fn receipt<H: Host>(&self, host: &H) -> Seen {
        let mut seen = self.own_seen(host);
        seen.raise_complete_up_to(self.tracker.replicated_up_to());
        seen
    }

    /// Everything up to the watermark is here, and what is before the purge horizon is everywhere.
    pub(super) fn raise_seen(&mut self) {
        let replicated_up_to = self.tracker.replicated_up_to();
        let horizon = self.tracker.purge_horizon();
        if self.coverage.seen.complete_up_to() < replicated_up_to {
            let seen = Arc::make_mut(&mut self.coverage.seen);
            seen.forget_before(horizon);
            seen.raise_complete_up_to(replicated_up_to);
        }
    }

    /// Saves the watermarks and what this node has seen by now, unless the last sync has saved the same.
    pub(super) fn save_sync<H: Host>(&mut self, host: &mut H) -> Result<(), H::Error> {
        self.raise_seen();
        let (watermarks, seen) = (self.tracker.saved(), &self.coverage.seen);
        if self.rest.saved.as_ref().is_none_or(|saved| (&saved.0, &saved.1) != (watermarks, seen)) {
            host.persist(&[
                LocalStateUpdate::Watermarks(watermarks),
                LocalStateUpdate::Seen(seen),
            ])?;
            self.rest.saved = Some((watermarks.clone(), seen.clone()));
        }
        Ok(())
    }

    /// A member cannot be reached: its last write may be with one of the others only.
    pub(super) fn compare_with_others(&mut self, gone: NodeId) {
        for (_, peer) in self.peers.iter_mut().filter(|(id, _)| **id != gone) {
            peer.wants_seen = true;
        }
    }

    /// Updates what depends on members and peers. It runs in every step, so it must not search one list for each entry of
    /// another.
    pub(super) fn note_peers(&mut self) {
        self.coverage.has_substitute = self.has_substitute();
        let me = self.config.node;
        let remote: BTreeSet<NodeId> =
            self.other_members().filter(|id| self.is_remote(*id)).collect();
        let is_local = |node: &NodeId| !remote.contains(node);
        let peers = &self.peers;
        let coverage = &mut self.coverage;
        let is_forgotten = |member: &&Member| member.state == MemberState::Forgotten;
        let forgotten = self.members.iter().filter(is_forgotten);
        coverage.forgotten_since = forgotten.clone().map(|member| member.first_started).min();
        replace(&mut coverage.forgotten, forgotten.map(|member| member.node));
        replace(&mut coverage.known, self.members.iter().map(|member| member.node));
        // It does not rise while a member is away.
        let since = self.tracker.replicated_up_to().millis();
        let members = &self.members;
        let newest = LazyCell::new(|| {
            newest_by_name(members.joined().filter(|member| is_local(&member.node)))
        });
        let is_replaced = |old: &&Member| {
            let is_later = |started: &UnixMillis| *started > old.first_started.max(since);
            old.state == MemberState::Joined
                && old.node != me
                && is_local(&old.node)
                && !peers.get(&old.node).is_some_and(|peer| peer.reachable)
                && (*newest).get(old.name.as_str()).is_some_and(is_later)
        };
        let replaced = self.members.iter().filter(is_replaced).map(|member| member.node);
        replace(&mut coverage.replaced, replaced);
        let is_impaired = |peer: &Peer| peer.disk_fault().is_some_and(|fault| !fault.withdraws());
        replace(&mut coverage.impaired, ids(peers, is_impaired));
        let is_source = |peer: &&Peer| {
            peer.can_replicate() && peer.has_data() && !peer.is_leaving() && !is_impaired(peer)
        };
        coverage.awaits_seen = peers.values().filter(is_source).any(Peer::is_seen_due);
        let others = self.members.joined().map(|member| member.node).filter(|node| *node != me);
        let has_data = |node: &NodeId| !peers.get(node).is_some_and(Peer::is_known_empty);
        replace(&mut coverage.others_with_data, others.filter(has_data));
        replace(
            &mut coverage.site_members,
            coverage.others_with_data.iter().copied().filter(is_local),
        );
        let confirms = |peer: &Peer| peer.can_replicate() && peer.has_data();
        let confirming = ids(peers, confirms).filter(|node| members.is_joined(*node));
        replace(&mut coverage.confirming, confirming.filter(is_local));
    }
}

/// When the newest member with each name first started.
fn newest_by_name<'a>(members: impl Iterator<Item = &'a Member>) -> BTreeMap<&'a str, UnixMillis> {
    let mut newest = BTreeMap::new();
    for member in members {
        let started = newest.entry(member.name.as_str()).or_insert(member.first_started);
        *started = member.first_started.max(*started);
    }
    newest
}

fn ids<'a>(
    peers: &'a BTreeMap<NodeId, Peer>,
    condition: impl Fn(&Peer) -> bool + Clone + 'a,
) -> impl Iterator<Item = NodeId> + Clone + 'a {
    peers.iter().filter(move |(_, peer)| condition(peer)).map(|(id, _)| *id)
}

/// Replaces a list that is shared only if it changed.
fn replace(list: &mut Arc<[NodeId]>, new: impl Iterator<Item = NodeId> + Clone) {
    if !list.iter().copied().eq(new.clone()) {
        *list = new.collect();
    }
}

impl Coverage {
    /// Adds what has arrived of a peer's log, if the write before it is here. Returns whether it is.
    pub fn add_log_interval(&mut self, id: NodeId, interval: LogInterval) -> bool {
        let is_complete = self.seen.covers(NodeTag::of(id), interval.previous);
        if let Some(writes) = interval.writes.filter(|_| is_complete) {
            Arc::make_mut(&mut self.seen).add(id, writes);
        }
        is_complete
    }

    /// Whether everything that `node` accepted up to `timestamp` and a client was shown is here. What the only member
    /// lacks of a forgotten one will never arrive, so it counts as covered.
    pub fn covers(&self, node: NodeTag, timestamp: Timestamp) -> bool {
        self.seen.covers(node, timestamp) || self.is_only_member && has_tag(&self.forgotten, node)
    }

    /// As [`Self::covers`], but without writes and checkpoints that may be lost with a member that was given up.
    pub fn proves(&self, node: NodeTag, timestamp: Timestamp) -> bool {
        if self.is_given_up(node, timestamp) {
            self.seen.has_interval_with(node, timestamp)
        } else {
            self.covers(node, timestamp)
        }
    }

    /// Whether nobody waits for a write or checkpoint of this node. An unknown node was given up with the member that admitted
    /// it, unless its write is older than that member: a restored store has such writes.
    fn is_given_up(&self, node: NodeTag, timestamp: Timestamp) -> bool {
        let is_among = |nodes| has_tag(nodes, node) || has_tag(nodes, checkpoint_tag(node));
        is_among(&self.forgotten)
            || self.forgotten_since.is_some_and(|since| since <= timestamp.millis())
                && !is_among(&self.known)
    }

    /// The id of a node that was given up. If it is unknown, zeros follow its tag.
    pub fn given_up_id(&self, tag: NodeTag) -> NodeId {
        let known = self.forgotten.iter().copied().find(|node| NodeTag::of(*node) == tag);
        known.unwrap_or_else(|| {
            NodeId::from_bytes(std::array::from_fn(|at| tag.0.get(at).copied().unwrap_or(0)))
        })
    }

    pub fn proves_all(&self, writes: &Session) -> bool {
        writes.entries().all(|(node, timestamp)| self.proves(node, timestamp))
    }
}

fn has_tag(nodes: &[NodeId], tag: NodeTag) -> bool {
    nodes.iter().any(|node| NodeTag::of(*node) == tag)
}
