//! What the failure detector is configured with, what it takes and returns, and what it knows of
//! nodes.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::swim::SwimIdentity;
use crate::{NodeId, SiteName, UnixMillis};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// Time between two probes, and the unit of all other times. A shorter one finds failures
    /// sooner and sends more: an idle node sends two datagrams of about 140 bytes in this time.
    pub gossip_interval: Duration,
    /// The number of seed nodes.
    pub seeds: usize,
}

/// The largest sealed datagram, in bytes. It fits the minimum MTU of IPv6 (1,280 bytes), so none is
/// fragmented.
pub const MAX_DATAGRAM: usize = 1_232;

#[derive(Clone, Debug)]
pub enum Input {
    /// The time returned by [`next_wake`](super::FailureDetector::next_wake) has come.
    Wake,
    /// A datagram arrived and was opened.
    Datagram { from: SocketAddr, payload: Bytes },
    /// A seed was resolved, or that failed.
    Resolved {
        seed: usize,
        /// Gossip addresses, which are also the peer addresses.
        addresses: Result<Vec<SocketAddr>, String>,
    },
    /// Peer addresses of other nodes, beside the seeds.
    KnownAddresses(Vec<SocketAddr>),
    /// A pull succeeded.
    Pulled {
        from: SocketAddr,
        /// The node that answered, and those it can reach.
        nodes: Vec<NodeInfo>,
    },
    PullFailed {
        from: SocketAddr,
        /// For people, without the address.
        error: String,
    },
    /// A probe over TCP has ended.
    Probed { node: NodeId, answers: bool },
    /// A peer connected to this node and introduced itself.
    Introduced(NodeInfo),
    /// Other nodes reach this one at another address from now on, with the same ports.
    Moved(IpAddr),
    /// The number of members by the durable records, with this node.
    ExpectMembers(usize),
    /// Stop looking for an unreachable node: it left for good or was forgotten.
    Forget(NodeId),
    /// This node leaves: later inputs are ignored.
    Leave,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Seal and send a datagram.
    Send {
        to: SocketAddr,
        payload: Bytes,
    },
    /// Resolve a seed. Always answered by [`Input::Resolved`].
    Resolve {
        seed: usize,
    },
    /// Pull the list of nodes from a peer. Always answered by [`Input::Pulled`] or
    /// [`Input::PullFailed`].
    Pull {
        from: SocketAddr,
    },
    /// Find out whether a node answers over TCP. Always answered by [`Input::Probed`].
    Probe {
        node: NodeId,
    },
    /// Count a datagram that was opened but cannot be decoded: its sender speaks another protocol.
    Malformed {
        from: SocketAddr,
    },
    Notify(Event),
}

/// Changes that the rest of the node reacts to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A node can be reached, and its information is complete.
    Up(Arc<NodeInfo>),
    /// A reachable node was restarted, perhaps at another address.
    Changed(Arc<NodeInfo>),
    /// A reachable node answers over TCP, but does not answer datagrams.
    TcpOnly(Arc<NodeInfo>),
    /// A node cannot be reached any more, or left.
    Down(Arc<NodeInfo>),
    /// Another process runs with this node's id. Both processes get this event.
    DuplicateFound(DuplicateNode),
}

/// A random number drawn at every start. It distinguishes processes with the same node id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct BootId(pub u64);

impl fmt::Display for BootId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for BootId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "BootId({self})")
    }
}

/// Rises when a node starts and when it refutes that it is down. Of two claims to one node id, the
/// one with the higher incarnation wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Incarnation(u64);

impl Incarnation {
    /// The low bits are left for refutations between two starts.
    const PER_START: u32 = 16;

    /// The first incarnation of the `start`-th start of a node, higher than any before. `start`
    /// must be on disk before the first datagram is sent.
    #[must_use]
    pub const fn of_start(start: u64) -> Self {
        Self(start.saturating_mul(1 << Self::PER_START))
    }

    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    pub(super) const fn number(self) -> u64 {
        self.0
    }

    pub(super) const fn of_number(number: u64) -> Self {
        Self(number)
    }
}

impl fmt::Debug for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let within = self.0 & ((1 << Self::PER_START) - 1);
        write!(f, "Incarnation({}.{within})", self.0 >> Self::PER_START)
    }
}

/// A node's description of itself, passed on by others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    pub node: NodeId,
    pub name: String,
    pub boot: BootId,
    pub incarnation: Incarnation,
    /// Where the node receives datagrams.
    pub gossip: SocketAddr,
    /// Where it accepts connections of peers.
    pub peer: SocketAddr,
    /// Where it accepts connections of clients.
    pub client: SocketAddr,
    #[serde(rename = "joined")]
    pub first_started: UnixMillis,
    /// The failure domain, named by the administrator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The setting of this name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<SiteName>,
    /// The version of the protocol between peers.
    pub protocol: u32,
    /// The version of the program.
    pub release: String,
}

impl NodeInfo {
    pub(super) const fn identity(&self) -> SwimIdentity {
        SwimIdentity {
            node: self.node,
            incarnation: self.incarnation,
            boot: self.boot,
            gossip: self.gossip,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Liveness {
    Alive,
    /// A probe failed. The node has a few seconds to refute that it is down.
    Suspect,
    /// The node left, or did not refute in time and does not answer over TCP.
    Down,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    pub info: Arc<NodeInfo>,
    pub liveness: Liveness,
    /// See [`Event::TcpOnly`].
    pub is_tcp_only: bool,
    /// When the node last sent a datagram, answered a probe or came up, since the start of this one.
    pub last_seen: Duration,
}

/// Another process that runs with this node's id, most likely from a copy of its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DuplicateNode {
    pub boot: BootId,
    /// Where it receives datagrams.
    pub gossip: SocketAddr,
}

impl fmt::Display for DuplicateNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the process with peer address {}", self.gossip)
    }
}
