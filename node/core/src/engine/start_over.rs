//! When a node gives up its store, and becomes a member again as an empty node.
//!
//! The engine only decides that, and stops. At its next start, when no client writes any more, the node keeps the store
//! as a backup and then empties it: `node/storage/src/local/start_over.rs`.
//!
//! Law, tested by the simulation: a store that clients have written to never gives way to one that was founded apart,
//! unless a person asks for it.

use serde::{Deserialize, Serialize};

use super::{Effect, Engine, Phase};
use crate::clock::Timestamp;
use crate::id::NodeId;
use crate::wire::Hello;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartOver {
    pub cause: Cause,
    /// Only versions written later may be missing elsewhere; [`Timestamp::MAX`] if the whole store is proven to be on
    /// other nodes.
    pub replicated_up_to: Timestamp,
    pub rejoining: Rejoining,
    /// The names of the members with which the same store went on. They have later writes.
    #[serde(default)]
    pub continued_by: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The node missed deletes whose tombstones were purged. Only in this case it keeps its id.
    Stale,
    /// An administrator removed the node from its cluster.
    Forgotten,
    /// An administrator asked for a new identity.
    NewIdentity,
    /// An administrator asked the node to join again, or to join another store.
    Rejoin,
    /// No client has written to the store, and it has met another one.
    Unused,
}

/// What an empty node remembers of the time before it started over.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejoining {
    /// A cluster with writes of clients exists, so this node founds none.
    pub knows_cluster: bool,
    /// The other members of the store that it was asked to give up. It neither joins through them nor copies from them.
    pub avoided: Vec<NodeId>,
    /// For a node that has left and still has its store: a person has asked it to join again.
    #[serde(default)]
    pub is_asked: bool,
}

impl StartOver {
    /// For a node that joins a cluster which is known to exist.
    pub const fn new(cause: Cause, replicated_up_to: Timestamp) -> Self {
        let rejoining = Rejoining { knows_cluster: true, avoided: Vec::new(), is_asked: false };
        Self { cause, replicated_up_to, rejoining, continued_by: Vec::new() }
    }
}

impl Engine {
    /// Stops the engine. A node that leaves does not start over: it is to stay out.
    pub(super) fn start_over(&mut self, start_over: StartOver) {
        if !self.stopped && self.leaving.is_none() {
            self.stop_for(start_over);
        }
    }

    fn stop_for(&mut self, start_over: StartOver) {
        self.stopped = true;
        self.effects.push(Effect::StartOver(start_over));
    }

    /// Starts over if the records of the members say that this node was removed.
    pub(super) fn start_over_if_removed(&mut self) {
        if self.phase() != Phase::Uninitialized && self.members.has_departed(self.config.node) {
            let replicated_up_to = if self.has_data() {
                let others = self.members.joined().map(|member| member.node);
                self.tracker.saved().replicated_to(&self.members, self.config.node, others)
            } else {
                Timestamp::MAX
            };
            self.start_over(StartOver::new(Cause::Forgotten, replicated_up_to));
        }
    }

    /// Up to where the cluster of the sender of `hello` has what this node has. Its list alone does not prove that: it may
    /// name a member that is on this node's side of a split. The sender's own watermark has then stood still since.
    pub(super) fn replicated_to(&self, hello: &Hello) -> Timestamp {
        let (saved, listed) = (self.tracker.saved(), hello.membership.ids());
        let by_members = saved.replicated_to(&self.members, self.config.node, listed);
        by_members.min(hello.watermarks.replicated_up_to)
    }

    /// Starts over if this node's store, which no client has written to, is the one of two that has to.
    pub(super) fn give_way_to(&mut self, hello: &Hello) {
        let is_lesser = self.members.summary().ranks_below(&hello.membership);
        if !hello.header.is_unused || is_lesser {
            let knows_cluster = !hello.header.is_unused;
            let rejoining = Rejoining { knows_cluster, ..Rejoining::default() };
            self.start_over(StartOver {
                rejoining,
                ..StartOver::new(Cause::Unused, Timestamp::MIN)
            });
        }
    }

    /// Gives up the store for one that was founded apart. A node that has left waits for any member instead.
    pub(super) fn rejoin(&mut self) {
        if self.has_left() {
            self.rejoining.is_asked = true;
            return;
        }
        let mut others = self.peers.values().filter(|peer| peer.reachable);
        let Some(hello) = others.find_map(|peer| peer.of_other_store.as_ref()) else { return };
        let mut start_over = StartOver::new(Cause::Rejoin, self.replicated_to(hello));
        let own = self.members.joined().map(|member| member.node);
        let is_only_here = |node: &NodeId| !hello.membership.lists(*node);
        start_over.rejoining.avoided = own.filter(is_only_here).collect();
        let serving = self.peers_in(|hello| hello.phase.has_data());
        let others = self.members.joined().filter(|member| serving.contains(&member.node));
        start_over.continued_by = others.map(|member| member.name.clone()).collect();
        self.start_over(start_over);
    }

    /// Starts over once a member serves. Until then, this disk may be the last copy of the data.
    pub(super) fn rejoin_after_leaving(&mut self) {
        if !self.rejoining.is_asked || self.stopped {
            return;
        }
        let serves = |hello: &Hello| hello.phase == Phase::Serving;
        if self.peers_in(serves).is_empty() {
            return;
        }
        // Other members may lack what this node handed over, if those that took it have lost their disks since.
        let has_all = |hello: &Hello| {
            self.tracker.saved().handed_over_to.contains(&hello.node)
                && hello.membership.departed.contains(&self.config.node)
        };
        let is_elsewhere =
            !self.peers_in(|hello| hello.phase.has_data() && has_all(hello)).is_empty();
        let replicated_up_to = if is_elsewhere { Timestamp::MAX } else { Timestamp::MIN };
        self.stop_for(StartOver::new(Cause::Rejoin, replicated_up_to));
    }
}
