//! What gateways send to their peers, beside the frames of their own logs: see `engine/forwarding.rs`.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{VersionBatch, WireError, decode, encode, join_parts};
use crate::clock::{Timestamp, UnixMillis};
use crate::engine::DiskFault;
use crate::id::NodeId;
use crate::seen::LogInterval;
use crate::site::SiteName;

/// These messages keep their order, but any of them may be lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Forwarded {
    Writes(ForwardedWrites),
    /// Versions that a sync has brought over a link.
    Repaired(VersionBatch),
    Report(GatewayReport),
    /// Precedes a report, with the processes of its heartbeats.
    Presence(Presence),
    /// Replaces the last such list. It is sent once a second while a machine has a fault.
    Health(Vec<Health>),
}

/// What is wrong with the machine of a member: see `engine/health.rs`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    pub node: NodeId,
    /// Between that node and the sender.
    pub links_crossed: u8,
    pub disk_fault: Option<DiskFault>,
    /// How far its clock is ahead of the sender's, in milliseconds, if the two disagree.
    pub clock_offset: Option<i64>,
    /// The codes that the member reports. They are names, so that later releases can add some.
    pub problems: Vec<String>,
}

/// The content of a [`Frame`](super::Frame) of another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardedWrites {
    pub origin: NodeId,
    /// Between the origin and the sender.
    pub links_crossed: u8,
    pub interval: Option<LogInterval>,
    pub versions: VersionBatch,
}

/// Sent once a second; within a site only if it is not empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GatewayReport {
    /// One for each node whose writes the sender forwards to the receiver.
    pub heartbeats: Vec<Heartbeat>,
    /// Within a site: the links that the sender has, or fails to have.
    pub links: Vec<LinkReport>,
    /// Over a link: the further sites to which the sender's site has a working link.
    pub linked_sites: Vec<SiteName>,
    /// Within a site: the sites that have lately refused the sender as stale or removed.
    pub refused_by: Vec<SiteName>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    pub origin: NodeId,
    /// Between the origin and the sender.
    pub links_crossed: u8,
    /// The sender has all writes of the origin up to this one.
    pub last_write: Timestamp,
    /// The origin had no later write at this time of the sender's clock.
    pub current_at: UnixMillis,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkReport {
    /// The node at this end.
    pub gateway: NodeId,
    /// Nothing if the address has never answered.
    pub site: Option<SiteName>,
    /// Nothing if the other site dials.
    pub address: Option<String>,
    pub state: LinkState,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkState {
    Up {
        remote_gateway: NodeId,
        /// The further sites to which the other site has a working link.
        linked_sites: Vec<SiteName>,
    },
    /// With the last error.
    Down(String),
    /// One gateway has refused the other.
    Refused {
        error: String,
        /// Whether that ends if the reporting site gives up its store.
        allows_rejoin: bool,
    },
}

impl LinkState {
    pub fn error(&self) -> Option<&str> {
        match self {
            Self::Up { .. } => None,
            Self::Down(error) | Self::Refused { error, .. } => Some(error),
        }
    }

    pub const fn allows_rejoin(&self) -> bool {
        matches!(self, Self::Refused { allows_rejoin: true, .. })
    }
}

/// What twins are found by: see `engine/twins.rs`. It is also a part of the greeting of a link, as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Presence {
    /// Processes that the sender is connected to.
    pub processes: Vec<Process>,
    pub claims: Vec<Claim>,
}

/// One run of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Process {
    pub node: NodeId,
    pub boot_id: u64,
}

/// What a process that may have a twin says about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    pub process: Process,
    /// Orders the claims of one process.
    pub uptime: Duration,
    /// The time since its site first had a working link in this run, if it has had one.
    pub linked_for: Option<Duration>,
    /// The boot ids of the other processes whose claims to the same id it has heard.
    pub rivals: Vec<u64>,
    pub is_copy: bool,
}

impl Claim {
    pub fn names(&self, rival: Process) -> bool {
        self.process.node == rival.node && self.rivals.contains(&rival.boot_id)
    }
}

impl LinkReport {
    /// The other site and its gateway, if the link works.
    pub const fn far_end(&self) -> Option<(&SiteName, NodeId)> {
        match (&self.site, &self.state) {
            (Some(site), LinkState::Up { remote_gateway, .. }) => Some((site, *remote_gateway)),
            _ => None,
        }
    }
}

impl Forwarded {
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        decode("forwarded message", bytes)
    }

    /// Appends the next writes of the same origin, so that one batch applies both. Returns whether it did.
    pub fn append(&mut self, next: &Self) -> bool {
        let (Self::Writes(first), Self::Writes(next)) = (self, next) else { return false };
        if (first.origin, first.links_crossed) != (next.origin, next.links_crossed) {
            return false;
        }
        let joined = join_parts((first.interval, &first.versions), (next.interval, &next.versions));
        joined.map(|joined| (first.interval, first.versions) = joined).is_some()
    }
}
