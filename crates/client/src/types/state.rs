//! The states of nodes, and the methods that read them from responses.

use super::cluster::{ClusterStatus, Member, PeerStatus};
use super::names::names;
use super::operator::Duties;
use super::site::SiteStatus;

names! {
    /// How far a node has come since it started.
    Phase {
        /// It has neither joined nor founded a cluster.
        Uninitialized = "unborn",
        /// It copies all data in its initial sync.
        Bootstrapping = "filling",
        /// It has data, and fetches the writes that it has missed.
        Syncing = "catching-up",
        Serving = "serving",
    }
}

names! {
    /// The state of a node that is or was a member.
    Membership {
        Joined = "joined",
        Left = "left",
        /// Another member has removed it.
        Forgotten = "forgotten",
    }
}

names! {
    /// The progress of a node that leaves its cluster.
    Departure {
        /// Other nodes do not have all of its data yet.
        Leaving = "leaving",
        Left = "left",
    }
}

names! {
    /// Whether a node of the same site answers.
    Liveness {
        Alive = "alive",
        Suspect = "suspect",
        Down = "down",
        Left = "left",
    }
}

names! {
    /// What a node does with requests of clients.
    HealthMode {
        Normal = "normal",
        /// It has not synced with its cluster since it started.
        Syncing = "syncing",
        ReadOnly = "read_only",
    }
}

names! {
    /// The state of the replication stream from another node.
    StreamState {
        Off = "off",
        Open = "open",
        /// Its writes are not accepted.
        Suspended = "held",
    }
}

names! {
    /// How the writes of a site reach a node.
    SiteConnection {
        /// It is the site of that node.
        Local = "local",
        Direct = "direct",
        /// They pass through one other site.
        Relayed = "relayed",
        None = "none",
    }
}

impl ClusterStatus {
    /// The field `life`.
    pub fn phase(&self) -> Phase {
        Phase::from_name(&self.life)
    }

    /// The field `departure`.
    pub fn departure(&self) -> Option<Departure> {
        self.departure.as_deref().map(Departure::from_name)
    }

    /// Whether this node has left its cluster.
    pub fn has_left(&self) -> bool {
        self.departure() == Some(Departure::Left)
    }

    /// The other nodes that are members now, at all sites.
    pub fn other_members(&self) -> impl Iterator<Item = &PeerStatus> {
        self.peers.iter().filter(|peer| peer.is_joined())
    }
}

impl PeerStatus {
    /// While the log of a peer does not arrive, a count of zero missing versions means nothing.
    pub fn is_lag_known(&self) -> bool {
        self.stream() == StreamState::Open || self.versions_behind > 0
    }

    /// The field `life`.
    pub fn phase(&self) -> Option<Phase> {
        self.life.as_deref().map(Phase::from_name)
    }

    /// The field `standing`.
    pub fn membership(&self) -> Option<Membership> {
        self.standing.as_deref().map(Membership::from_name)
    }

    /// Whether the node is a member now: it has neither left nor been forgotten.
    pub fn is_joined(&self) -> bool {
        self.membership() == Some(Membership::Joined)
    }

    /// The field `stream`.
    pub fn stream(&self) -> StreamState {
        StreamState::from_name(&self.stream)
    }
}

impl Duties {
    /// The field `departure`.
    pub fn departure(&self) -> Option<Departure> {
        self.departure.as_deref().map(Departure::from_name)
    }
}

impl Member {
    /// The field `state`.
    pub fn liveness(&self) -> Liveness {
        Liveness::from_name(&self.state)
    }
}

impl SiteStatus {
    /// The field `connection`.
    pub fn connection(&self) -> SiteConnection {
        SiteConnection::from_name(&self.connection)
    }
}
