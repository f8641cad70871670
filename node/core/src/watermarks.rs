//! Watermarks: up to where versions are replicated, and from where tombstones can be purged.
//!
//! - `synced_up_to[peer]`: both nodes have every version written up to here that either of them
//!   had.
//! - `replicated_up_to`: the least of those over the other members. This node has every version up
//!   to here.
//! - `purge_horizon`: the least `replicated_up_to` over all members, less the retention. Every
//!   member has every version up to here, so tombstones up to here can be purged.
//!
//! A node never syncs with most members of other sites. It takes over the [`Proofs`] of a peer instead, after a sync that has
//! brought everything that the peer had. Such a proof holds in one direction only: it does not show that the remote member
//! has this node's writes.
//!
//! Laws, each tested: neither `replicated_up_to` nor `purge_horizon` ever falls; watermarks
//! published under another list of members do not count; a node is stale exactly if it may have
//! missed a delete whose tombstone may have been purged.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::{Timestamp, UnixMillis};
use crate::id::NodeId;
use crate::members::{MemberListId, MemberRecords, MemberState};
use crate::reconciliation::IN_FLIGHT;
use crate::wire::Admission;

/// Up to where two nodes are in sync after a sync that started at `clock`. Later versions may
/// still have been in flight.
#[must_use]
pub fn sync_point(clock: Timestamp) -> Timestamp {
    Timestamp::at(clock.millis().before(IN_FLIGHT))
}

/// An id that no node has. Lists of proofs keep notes about `node` under it, which earlier releases ignore.
pub(crate) fn note_id(node: NodeId) -> NodeId {
    NodeId::from_bytes(node.as_bytes().map(|byte| !byte))
}

/// The state of its sender that every message between nodes carries: 32 bytes. With it, a node that
/// became stale is refused at its next message, before it can bring deleted keys back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "[u8; 32]", from = "[u8; 32]")]
pub struct Watermarks {
    pub clock: Timestamp,
    pub replicated_up_to: Timestamp,
    pub purge_horizon: Timestamp,
    /// The list of members that `replicated_up_to` covers; zero if it is not valid for the present
    /// one, or must not be used for purging.
    pub member_list: MemberListId,
}

impl From<Watermarks> for [u8; 32] {
    fn from(watermarks: Watermarks) -> Self {
        let mut bytes = [0; 32];
        let parts = [
            watermarks.clock.bits(),
            watermarks.replicated_up_to.bits(),
            watermarks.purge_horizon.bits(),
            watermarks.member_list.0,
        ];
        for (chunk, part) in bytes.as_chunks_mut().0.iter_mut().zip(parts) {
            *chunk = part.to_le_bytes();
        }
        bytes
    }
}

impl From<[u8; 32]> for Watermarks {
    fn from(bytes: [u8; 32]) -> Self {
        let part = |at: usize| {
            let part = bytes[8 * at..][..8].try_into().unwrap_or_default();
            u64::from_le_bytes(part)
        };
        let [clock, replicated_up_to, purge_horizon] =
            [0, 1, 2].map(|at| Timestamp::from_bits(part(at)));
        Self { clock, replicated_up_to, purge_horizon, member_list: MemberListId(part(3)) }
    }
}

/// What a node has proof of, directly or relayed, under one list of members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proofs {
    pub member_list: MemberListId,
    pub members: BTreeMap<NodeId, Proof>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// The node with this proof has every version up to here that the member had.
    pub received_up_to: Option<Timestamp>,
    /// The `replicated_up_to` of the member.
    pub published: Option<Timestamp>,
}

/// What is persisted: no restart takes back what was published.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedWatermarks {
    /// The list of members that `synced_up_to` belongs to.
    #[serde(rename = "list")]
    pub member_list: MemberListId,
    #[serde(rename = "agreed")]
    pub synced_up_to: BTreeMap<NodeId, Timestamp>,
    #[serde(rename = "held")]
    pub replicated_up_to: Timestamp,
    /// The list of members that `replicated_up_to` was published under.
    #[serde(rename = "published")]
    pub published_list: Option<MemberListId>,
    #[serde(rename = "horizon")]
    pub purge_horizon: Timestamp,
    /// [`Self::shared_up_to`] when members were forgotten. If such members live on as another half of
    /// the cluster, that half may lack everything written later.
    #[serde(rename = "parted", default)]
    pub replicated_when_forgotten: BTreeMap<NodeId, Timestamp>,
    /// For a node that has left: the members that had all of its data then.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub handed_over_to: BTreeSet<NodeId>,
    /// The proofs that were taken over from peers. They belong to `member_list`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub relayed: BTreeMap<NodeId, Proof>,
    /// Once the cluster has had several sites: the least `replicated_up_to` over all members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicated_everywhere: Option<Timestamp>,
}

impl SavedWatermarks {
    /// Up to where all other members have what this store has.
    pub fn shared_up_to(&self) -> Timestamp {
        self.replicated_everywhere.unwrap_or(self.replicated_up_to)
    }

    /// The same for a store that is given up without knowing for which cluster. That may be a site that it has forgotten.
    /// A node that `has_site` may have forgotten the other site before it had copied the records that name sites.
    pub fn shared_with_forgotten(&self, has_site: bool) -> Timestamp {
        let had_sites = has_site || self.replicated_everywhere.is_some();
        let forgotten = self.replicated_when_forgotten.values().filter(|_| had_sites);
        forgotten.copied().fold(self.shared_up_to(), Timestamp::min)
    }

    /// Up to where a cluster with the members `others` has what the store of node `me` has, whose own members are `known`.
    /// That is [`Self::shared_up_to`], unless the store forgot some of them, or never was in one cluster with any.
    pub fn replicated_to(
        &self,
        known: &MemberRecords,
        me: NodeId,
        others: impl Iterator<Item = NodeId>,
    ) -> Timestamp {
        let up_to = |node| {
            let when_forgotten = self.replicated_when_forgotten.get(&node).copied();
            when_forgotten.unwrap_or(Timestamp::MAX).min(self.shared_up_to())
        };
        let common = others.filter(|node| *node != me && known.get(*node).is_some());
        common.map(up_to).min().unwrap_or(Timestamp::MIN)
    }
}

/// Computes the watermarks of one node.
#[derive(Clone, Debug)]
pub struct WatermarkTracker {
    me: NodeId,
    saved: SavedWatermarks,
    /// The last watermarks received from each peer.
    peers: BTreeMap<NodeId, Watermarks>,
    /// How old a tombstone is at least when it is purged.
    tombstone_retention: Duration,
    /// See [`Self::limit_purging`].
    latest_horizon: UnixMillis,
    /// Up to where every member had everything when the horizon last rose.
    proof_of_horizon: Timestamp,
}

impl WatermarkTracker {
    /// Continues from saved watermarks. The purge horizon stays `tombstone_retention` behind, so
    /// that deletes can be reported for that long.
    #[must_use]
    pub const fn new(me: NodeId, saved: SavedWatermarks, tombstone_retention: Duration) -> Self {
        let latest_horizon = UnixMillis(u64::MAX);
        Self {
            me,
            saved,
            peers: BTreeMap::new(),
            tombstone_retention,
            latest_horizon,
            proof_of_horizon: Timestamp::MIN,
        }
    }

    /// Publishes no watermark with which another member could purge beyond this time. That member's clock may have been
    /// ahead for days, and values that it purges would be gone here too. Earlier releases obey this as well.
    pub const fn limit_purging(&mut self, latest_horizon: UnixMillis) {
        self.latest_horizon = latest_horizon;
    }

    pub const fn member_list(&self) -> MemberListId {
        self.saved.member_list
    }

    /// Must be on disk before a peer learns of it.
    pub const fn saved(&self) -> &SavedWatermarks {
        &self.saved
    }

    pub const fn replicated_up_to(&self) -> Timestamp {
        self.saved.replicated_up_to
    }

    pub const fn purge_horizon(&self) -> Timestamp {
        self.saved.purge_horizon
    }

    /// Under the present list of members.
    pub fn synced_up_to(&self, peer: NodeId) -> Option<Timestamp> {
        self.saved.synced_up_to.get(&peer).copied()
    }

    /// This node has every version up to here that a member had, by a sync with it or by a relayed proof.
    pub fn received_up_to(&self, member: NodeId) -> Option<Timestamp> {
        self.synced_up_to(member).max(self.relayed(member).received_up_to)
    }

    /// What [`Self::synced_up_to`] is for a peer, for a member at another site.
    pub fn exchanged_up_to(&self, member: NodeId) -> Option<Timestamp> {
        self.synced_up_to(member).max(self.received_up_to(member).min(self.published(member)))
    }

    fn relayed(&self, member: NodeId) -> Proof {
        self.saved.relayed.get(&member).copied().unwrap_or_default()
    }

    /// The time of the last sync before a clean stop, which may have proven nothing new.
    pub(crate) fn last_sync(&self) -> Option<Timestamp> {
        self.relayed(note_id(self.me)).received_up_to
    }

    pub(crate) fn note_last_sync(&mut self, timestamp: Timestamp) {
        self.saved.relayed.entry(note_id(self.me)).or_default().received_up_to = Some(timestamp);
    }

    /// The proofs for a peer, without those about the two nodes themselves.
    pub fn proofs(&self, members: &MemberRecords, peer: NodeId) -> Proofs {
        let proof = |node| Proof {
            received_up_to: self.received_up_to(node),
            published: self.published(node),
        };
        let others = members.joined().map(|member| member.node);
        let others = others.filter(|node| ![self.me, peer].contains(node));
        let members = others.map(|node| (node, proof(node))).collect();
        Proofs { member_list: self.saved.member_list, members }
    }

    /// Takes over the proofs of a peer, once everything that it had with them is on disk here.
    pub fn adopt_proofs(&mut self, proofs: &Proofs) {
        if proofs.member_list != self.saved.member_list {
            return;
        }
        for (member, proof) in &proofs.members {
            let known = self.saved.relayed.entry(*member).or_default();
            known.received_up_to = known.received_up_to.max(proof.received_up_to);
            known.published = known.published.max(proof.published);
        }
    }

    /// What this node's next message carries.
    pub fn watermarks(&self, clock: Timestamp) -> Watermarks {
        let horizon = self.saved.replicated_up_to.millis().before(self.tombstone_retention);
        let published = self.saved.published_list.filter(|_| horizon <= self.latest_horizon);
        Watermarks {
            clock,
            replicated_up_to: self.saved.replicated_up_to,
            purge_horizon: self.saved.purge_horizon,
            member_list: published.unwrap_or_default(),
        }
    }

    /// A changed list of members invalidates what was synced before. Otherwise the purge horizon could
    /// pass a member that some node does not know yet.
    pub fn set_members(&mut self, members: &MemberRecords) {
        if members.has_several_sites() {
            self.saved.replicated_everywhere.get_or_insert(self.saved.purge_horizon);
        }
        self.note_forgotten(members);
        let list = members.list_id();
        if list != self.saved.member_list {
            self.saved.member_list = list;
            self.saved.synced_up_to.clear();
            self.saved.relayed.clear();
            self.saved.published_list = None;
        }
    }

    fn note_forgotten(&mut self, members: &MemberRecords) {
        let shared_up_to = self.saved.shared_up_to();
        let forgotten = &mut self.saved.replicated_when_forgotten;
        for member in members.iter() {
            match member.state {
                MemberState::Joined => drop(forgotten.remove(&member.node)),
                MemberState::Forgotten => {
                    forgotten.entry(member.node).or_insert(shared_up_to);
                }
                MemberState::Left => {}
            }
        }
    }

    /// For a node that copies the data of a peer and has published nothing yet: it has no more than
    /// the peer.
    pub fn lower_replicated(&mut self, replicated_up_to: Timestamp) {
        if self.saved.published_list.is_none() {
            self.saved.replicated_up_to = self.saved.replicated_up_to.min(replicated_up_to);
        }
    }

    /// Records that this node and `peer` are in sync up to `timestamp`, both on disk.
    pub fn record_sync(&mut self, members: &MemberRecords, peer: NodeId, timestamp: Timestamp) {
        if members.list_id() != self.saved.member_list || !members.is_joined(peer) {
            return;
        }
        let synced = self.saved.synced_up_to.entry(peer).or_default();
        *synced = timestamp.max(*synced);
        self.advance_replicated(members, Timestamp::MAX);
    }

    /// Raises `replicated_up_to` as far as all other members are in sync. The only member follows
    /// its own clock.
    pub fn advance_replicated(&mut self, members: &MemberRecords, clock: Timestamp) {
        if !members.is_joined(self.me) || members.list_id() != self.saved.member_list {
            return;
        }
        let others = members.joined().map(|member| member.node).filter(|node| *node != self.me);
        let synced: Option<Vec<Timestamp>> =
            others.map(|other| self.received_up_to(other)).collect();
        let Some(synced) = synced else { return };
        let least = synced.into_iter().min().unwrap_or_else(|| sync_point(clock));
        if least < Timestamp::MAX {
            self.saved.replicated_up_to = self.saved.replicated_up_to.max(least);
            self.saved.published_list = Some(self.saved.member_list);
        }
    }

    pub const fn handed_over_to(&mut self) -> &mut BTreeSet<NodeId> {
        &mut self.saved.handed_over_to
    }

    pub fn record_peer(&mut self, peer: NodeId, watermarks: Watermarks) {
        self.peers.insert(peer, watermarks);
    }

    /// Raises the horizon as far as every member has everything, to a multiple of `step` unless that is zero.
    /// `limit` counts like a member that has everything up to there. Returns whether the horizon rose.
    pub fn advance_purge_horizon(
        &mut self,
        members: &MemberRecords,
        step: Duration,
        limit: Timestamp,
    ) -> bool {
        let Some(everywhere) = self.replicated_everywhere(members) else { return false };
        if let Some(saved) = &mut self.saved.replicated_everywhere {
            *saved = everywhere.max(*saved);
        }
        // A limit can rise all the time, and each rise of the horizon restarts the running comparisons. If it did not wait
        // for a new proof, a slow sync would never end.
        if limit < everywhere && everywhere <= self.proof_of_horizon {
            return false;
        }
        let latest = everywhere.min(limit).millis().before(self.tombstone_retention).0;
        let step = u64::try_from(step.as_millis()).unwrap_or(u64::MAX).max(1);
        let rose = self.adopt_purge_horizon(Timestamp::at(UnixMillis(latest - latest % step)));
        if rose {
            self.proof_of_horizon = everywhere;
        }
        rose
    }

    /// Takes over a peer's horizon, which is valid for the whole cluster; returns whether it rose.
    pub fn adopt_purge_horizon(&mut self, purge_horizon: Timestamp) -> bool {
        let rises = purge_horizon > self.saved.purge_horizon;
        self.saved.purge_horizon = self.saved.purge_horizon.max(purge_horizon);
        rises
    }

    /// The least `replicated_up_to` over all members, once all have published it for this list.
    fn replicated_everywhere(&self, members: &MemberRecords) -> Option<Timestamp> {
        let published = members.joined().map(|member| self.published(member.node));
        published.collect::<Option<Vec<Timestamp>>>()?.into_iter().min()
    }

    /// The `replicated_up_to` that a member has published for the present list.
    pub(crate) fn published(&self, node: NodeId) -> Option<Timestamp> {
        if node == self.me {
            return self.saved.published_list.map(|_| self.saved.replicated_up_to);
        }
        let watermarks = self
            .peers
            .get(&node)
            .filter(|watermarks| watermarks.member_list == self.saved.member_list);
        watermarks.map(|watermarks| watermarks.replicated_up_to).max(self.relayed(node).published)
    }

    /// The member that keeps the horizon from rising: the one with the least `replicated_up_to`, or
    /// one that has published none.
    pub(crate) fn purge_blocker(
        &self,
        members: &MemberRecords,
        received_up_to: impl Fn(NodeId) -> Option<Timestamp>,
    ) -> Option<NodeId> {
        // Members that wait for a missing one have published no more than it has.
        let progress =
            |node: &NodeId| (self.published(*node), *node == self.me, received_up_to(*node));
        members.joined().map(|member| member.node).min_by_key(progress)
    }

    /// For an empty node that was admitted: it starts with the watermarks of the member that it
    /// copies.
    pub fn start_from_admission(&mut self, members: &MemberRecords, admission: &Admission) {
        self.peers.clear();
        let Watermarks { replicated_up_to, purge_horizon, .. } = admission.watermarks;
        let forgotten = admission.replicated_when_forgotten.clone();
        self.saved = SavedWatermarks {
            member_list: members.list_id(),
            replicated_up_to,
            purge_horizon,
            replicated_when_forgotten: forgotten,
            ..SavedWatermarks::default()
        };
        self.note_forgotten(members);
    }
}

/// Which of two nodes missed deletes whose tombstones the other one may have purged. Stale data
/// must not be merged: deleted keys would come back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Staleness {
    Neither,
    ThisNode,
    Peer,
    /// Two halves of a cluster that forgot each other.
    Both,
}

impl Staleness {
    pub fn between(mine: &Watermarks, theirs: &Watermarks) -> Self {
        match (
            mine.replicated_up_to < theirs.purge_horizon,
            theirs.replicated_up_to < mine.purge_horizon,
        ) {
            (false, false) => Self::Neither,
            (true, false) => Self::ThisNode,
            (false, true) => Self::Peer,
            (true, true) => Self::Both,
        }
    }
}

#[cfg(test)]
mod tests;
