//! What the engine is configured with, what it takes and returns, and what it needs of the store.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;

use super::{BootstrapProgress, DiskFault, LinkEvent, Rejoining, Stall, StartOver, Waiting};
use crate::clock::{Timestamp, UnixMillis};
use crate::digest::TreePosition;
use crate::format::Format;
use crate::id::NodeId;
use crate::key::RecordId;
use crate::members::{Handover, Member, MemberRecords, MemberState, NodeRecord};
use crate::reconciliation::{RepairCounts, Replica};
use crate::seen::{Interval, LogInterval, Seen};
use crate::session::Session;
use crate::site::SiteName;
use crate::version::Version;
use crate::watermarks::{SavedWatermarks, Watermarks};
use crate::wire::{
    Admission, EncodedVersion, Forwarded, Frame, LinkReport, LogPosition, PeerRequest,
    PeerResponse, Phase, Refusal,
};

#[derive(Clone, Debug)]
pub struct Config {
    /// The cluster that the node belongs to or is to join.
    pub cluster: Uuid,
    pub node: NodeId,
    /// Drawn at every start.
    pub boot_id: u64,
    pub name: String,
    pub first_started: UnixMillis,
    /// Whether addresses of other nodes are configured: an empty node then founds no cluster alone.
    pub has_seeds: bool,
    /// How long an empty node without seeds waits for members that look for it. One with seeds waits until all answer.
    /// Nothing for a node that founds a cluster at once, since there can be none for it to join.
    pub founding_delay: Option<Duration>,
    /// Whether the cluster is known to exist: empty nodes that reach only each other then wait for
    /// it instead of founding one.
    pub join_only: bool,
    /// Between two syncs, unless there are many members: see [`ROUND_INTERVALS`](super::ROUND_INTERVALS).
    pub sync_interval: Duration,
    /// The same while the last sync found differences.
    pub catchup_interval: Duration,
    /// How far correct clocks may differ.
    pub max_clock_drift: Duration,
    /// How long tombstones are kept after all members have them.
    pub tombstone_retention: Duration,
    /// An empty node that joins copies older versions of records up to this age, and current ones whatever their age.
    pub bootstrap_revision_age: Duration,
    /// Limit for that copying, in bytes per second.
    pub bootstrap_rate: Option<u64>,
    pub newest_format: Format,
    pub site: Option<SiteName>,
    /// Addresses of other sites. The cluster may exist there, so a node with any founds none by itself.
    pub links: Vec<String>,
}

/// What the last run of the node persisted.
#[derive(Clone, Debug, Default)]
pub struct PersistedState {
    /// Whether the store belongs to the cluster.
    pub initialized: bool,
    /// Up to where the log of each peer was applied.
    pub log_positions: BTreeMap<NodeId, LogPosition>,
    /// The last writes of each peer that arrived without a gap. `seen` may have been saved before them.
    pub log_intervals: BTreeMap<NodeId, LogInterval>,
    pub watermarks: SavedWatermarks,
    /// If the node had not yet copied all data of its cluster.
    pub bootstrap: Option<BootstrapProgress>,
    /// With what the node itself accepted in earlier runs.
    pub seen: Seen,
    pub rejoining: Rejoining,
}

/// Versions of consecutive records, and the key of the next record if there is one.
pub type ScannedPage = (Vec<EncodedVersion>, Option<Vec<u8>>);

/// Matches a response to its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

#[derive(Debug)]
pub enum Input {
    Tick,
    Reachable(NodeId),
    Unreachable(NodeId),
    /// The site with which a peer introduces itself. Precedes [`Input::Reachable`].
    SiteOf(NodeId, Option<SiteName>),
    /// The peer is at the address of a seed.
    Seed(NodeId),
    /// The seeds that do not answer at present. The nodes at all others were reported as reachable.
    SilentSeeds(Vec<String>),
    /// After a restart: the last address of every member and all seeds were tried once.
    Searched {
        /// The other nodes that answered. They may not have been reported as reachable yet.
        found: Vec<NodeId>,
    },
    /// A request was answered or could not be sent. The error is a description for people.
    Response {
        request_id: RequestId,
        response: Result<PeerResponse, String>,
    },
    /// The next frame of a followed log arrived.
    Frame {
        peer: NodeId,
        frame: Box<Frame>,
    },
    /// A message of a gateway arrived in the stream of its log.
    Forwarded {
        peer: NodeId,
        message: Forwarded,
    },
    Link(LinkEvent),
    /// A fault of this node's disk has begun, changed or ended.
    Disk(Option<DiskFault>),
    /// The fingerprints of the secrets that this node uses, for its [`NodeRecord`].
    Secrets(Vec<String>),
    /// The codes of the problems of this node's machine, for other sites.
    Problems(Vec<String>),
    /// A frame of this peer's log has been arriving for a while. Repeated until the frame is complete.
    SlowFrame(NodeId),
    /// The stream of a followed log ended: the peer refused it, or the connection failed.
    LogStreamEnded {
        peer: NodeId,
        reason: Result<Refusal, String>,
    },
    /// A peer sent a request that needs the engine, see [`needs_engine`](super::needs_engine).
    Request {
        peer: NodeId,
        request: PeerRequest,
    },
    /// The watermarks of a peer came with a request that was served without the engine.
    PeerWatermarks {
        peer: NodeId,
        watermarks: Watermarks,
    },
    /// A peer sent a further step of its sync, which was served without the engine.
    PeerSyncs {
        peer: NodeId,
    },
    /// A client was shown writes that may need a checkpoint. [`Engine::checkpoint_with`](super::Engine::checkpoint_with)
    /// returns it after this step.
    Checkpoint {
        writes: Session,
        earlier: Timestamp,
    },
    /// A request waits for these writes.
    SessionWaits(Session),
    /// Start a sync with every peer now.
    SyncAll,
    /// Create a cluster if no reachable peer has data. Only the Kubernetes operator, which knows all nodes, sends this.
    CreateCluster,
    /// Sets [`Config::join_only`](super::Config::join_only).
    JoinOnly(bool),
    /// Remove a member that does not come back. Answered by [`Effect::ForgetResult`].
    Forget(NodeId),
    /// Remove all members of a site that does not come back. Answered by [`Effect::ForgetResult`].
    ForgetSite(SiteName),
    /// Make all members write in the newest format that all of them read. Answered by [`Effect::UpgradeResult`].
    UpgradeFormat,
    /// Leave the cluster for good. The driver refuses writes of clients from here on;
    /// [`Effect::Left`] follows once other members have everything that this node had, or [`Effect::LeaveRefused`].
    Leave,
    /// After leaving, or beside a store that was founded apart: start over, and join as a new node.
    Rejoin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForgetError {
    #[error("a node cannot forget itself; ask another member, or let this one leave")]
    Itself,
    /// The node never was a member.
    #[error("no member with this id is known")]
    Unknown,
    #[error("a site cannot forget itself; ask a member of another site, or let this site leave")]
    OwnSite,
    #[error("no site with this name is known")]
    UnknownSite,
    #[error(
        "the site can be reached, and may have writes that are nowhere else; let it leave instead"
    )]
    ReachableSite,
    #[error("this node is not a member of a cluster")]
    NotAMember,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UpgradeError {
    #[error("{0} cannot be reached, so it is unknown whether it reads the next format")]
    Unreachable(String),
    #[error("{name} reads formats up to {newest}; upgrade it to a newer release first")]
    Older {
        name: String,
        /// The newest format that the member reads.
        newest: u8,
    },
    #[error("this node is not a member of a cluster")]
    NotAMember,
}

#[derive(Debug)]
pub enum Effect {
    /// Send a request to a peer, and pass the response on as [`Input::Response`].
    SendRequest {
        request_id: RequestId,
        peer: NodeId,
        request: PeerRequest,
    },
    /// Stream the log of a peer from this position on.
    Follow {
        peer: NodeId,
        position: LogPosition,
    },
    Unfollow {
        peer: NodeId,
    },
    /// Add a message to the stream in which a peer follows this node's log. It is dropped if there is none, or if too much
    /// waits already.
    Forward {
        peer: NodeId,
        message: Forwarded,
    },
    /// Open a link to this address, and report [`LinkEvent::Opened`] or [`LinkEvent::DialFailed`].
    Dial(String),
    CloseLink(NodeId),
    /// The response to the [`Input::Request`] of this step.
    Respond(PeerResponse),
    /// Save this decision, and restart the node.
    StartOver(StartOver),
    /// The response to the [`Input::Forget`] of this step. If it succeeded, the record is on disk.
    ForgetResult(Result<(), ForgetError>),
    /// The response to the [`Input::UpgradeFormat`] of this step: the format in force, which is the
    /// present one if there is no later one.
    UpgradeResult(Result<Format, UpgradeError>),
    /// A member left or was forgotten: stop looking for it.
    MemberDeparted {
        node: NodeId,
        state: MemberState,
    },
    /// This node has left the cluster, and a member that has its data knows. It goes on running, but serves no
    /// data any more.
    Left,
    /// This node stays a member, since no other does. It accepts writes of clients again.
    LeaveRefused,
    Report(Report),
}

/// Which of two nodes refused the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RefusedBy {
    ThisNode,
    Peer,
}

/// Something for the log and the metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    Refused {
        peer: NodeId,
        refusal: Refusal,
        by: RefusedBy,
    },
    Phase(Phase),
    Waiting(Waiting),
    /// This node completed a sync, which repaired the differences in `counts`.
    Synced {
        peer: NodeId,
        /// By this node's time.
        started_at: UnixMillis,
        counts: RepairCounts,
    },
    /// Progress of the phase [`Phase::Bootstrapping`], once for each tenth.
    BootstrapProgress {
        percent: u32,
        /// Received so far.
        versions: u64,
    },
    Stalled(Stall),
    /// A link of this node has begun to work, or has a new error.
    Link(LinkReport),
    /// The node has begun to serve, although it reaches no other member.
    CutOff,
    /// Requests to a reachable peer, or its log, have failed for a while.
    Failing {
        peer: NodeId,
        error: String,
    },
    /// The operation is tried again.
    StoreFailed(String),
    ProtocolError {
        peer: NodeId,
        error: String,
    },
}

/// The store and the clock that the engine works on. An error is a failure of the store.
pub trait Host: Replica {
    /// The last timestamp given out.
    fn clock(&self) -> Timestamp;

    /// Moves the clock to at least `to` and returns it. All writes with an earlier timestamp are
    /// committed by then, and later writes get a greater one.
    fn advance_clock(&mut self, to: Timestamp) -> Result<Timestamp, Self::Error>;

    /// Whether the digest tree covers the whole store.
    fn is_digest_ready(&self) -> bool;

    /// The current version of a record.
    fn encoded_version(&self, record: &[u8]) -> Result<Option<Bytes>, Self::Error>;

    /// Records from a position of the digest tree on, with their revisions since an instant: about
    /// `bytes` bytes, and the position to go on from.
    fn read_page(
        &self,
        from: TreePosition,
        revisions_since: UnixMillis,
        bytes: usize,
    ) -> Result<(Vec<EncodedVersion>, Option<TreePosition>), Self::Error>;

    /// Like [`Self::read_page`], in the order of the records' keys.
    fn scan_page(
        &self,
        from: &[u8],
        revisions_since: UnixMillis,
        bytes: usize,
    ) -> Result<ScannedPage, Self::Error>;

    /// Whether the store has nothing that a client wrote. In doubt, it has.
    fn is_unused(&self) -> bool;

    /// Every member there ever was.
    fn members(&self) -> Result<MemberRecords, Self::Error>;

    /// The end of this node's log.
    fn log_end(&self) -> LogPosition;

    /// What this node has accepted from its clients since its start.
    fn accepted(&self) -> Option<Interval>;

    /// The secret of the digest tree.
    fn digest_key(&self) -> [u8; 32];

    /// Merges versions and writes local state in one batch. If it fails, nothing was written, or
    /// the store must be reopened.
    fn apply(
        &mut self,
        versions: Vec<(RecordId, Version)>,
        updates: &[LocalStateUpdate<'_>],
    ) -> Result<(), Self::Error>;

    /// Syncs everything applied so far to disk, with these updates.
    fn persist(&mut self, updates: &[LocalStateUpdate<'_>]) -> Result<(), Self::Error>;

    /// The purge horizon stays `tombstone_retention` behind this: the clock may be ahead, or an edge has yet to push
    /// later tombstones to its hub.
    fn purge_limit(&self) -> Timestamp {
        Timestamp::MAX
    }

    /// Whether a record that is not purged was deleted or has expired in this time, without its end. In doubt, there is one.
    fn has_absences(&self, _from: Timestamp, _until: Timestamp) -> bool {
        true
    }

    /// Purges tombstones and expired values up to the horizon.
    fn purge(&mut self, purge_horizon: Timestamp) -> Result<(), Self::Error>;

    /// Writes these records in one batch as writes of this node, and syncs them to disk.
    fn write_members(
        &mut self,
        members: &[Member],
        nodes: &[NodeRecord],
    ) -> Result<(), Self::Error>;

    /// Writes the record that this node has left, in the same way.
    fn write_departure(&mut self, member: &Member, handover: Handover) -> Result<(), Self::Error>;

    /// Writes `seen` as the [receipt](Member::receipt) of each member, in the same way.
    fn write_receipts(&mut self, members: &[Member], seen: &Seen) -> Result<(), Self::Error>;

    /// The format that versions are written in.
    fn format(&self) -> Format;

    /// Writes the record that has all members write in `format`, and syncs it to disk.
    fn raise_format(&mut self, format: Format) -> Result<(), Self::Error>;

    /// Makes the store part of the cluster: as its first member, or as one that `admission` took
    /// in. An empty store then writes in `format`, but in none before [`Format::OLDEST_WRITTEN`]; a store with data
    /// keeps its own.
    fn initialize(
        &mut self,
        admission: Option<&Admission>,
        format: Format,
        updates: &[LocalStateUpdate<'_>],
    ) -> Result<(), Self::Error>;
}

/// Local state to persist: it is not replicated.
#[derive(Clone, Copy, Debug)]
pub enum LocalStateUpdate<'a> {
    /// Up to where the log of a peer was applied.
    LogPosition(NodeId, LogPosition),
    /// The last writes of a peer that have arrived without a gap.
    LogInterval(NodeId, LogInterval),
    Watermarks(&'a SavedWatermarks),
    /// Progress of the phase [`Phase::Bootstrapping`]; nothing once it is complete.
    Bootstrap(Option<&'a BootstrapProgress>),
    Seen(&'a Seen),
}
