//! What nodes send each other to replicate.
//!
//! Each [`PeerRequest`] has one [`PeerResponse`], or is refused. The requests of a sync, in
//! their order, are `Begin`, `Seen`, `Compare`, `Push`, `Fetch` and `ConfirmSync`; the table in
//! `engine/initiator.rs` shows both sides. Beside them, a stream of [`Frame`]s carries what a node
//! accepts from its clients.
//!
//! The kind of a request is the name of its [route](PeerRoute) and not part of its bytes. Everything
//! is postcard (`encoding.rs`).
//!
//! Laws, each tested: every message decodes to what was encoded; no bytes make decoding panic or
//! allocate more than a bound.

mod encoding;
mod route;
mod sites;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thiserror::Error;
use uuid::Uuid;

pub use encoding::{
    EncodedVersion, MAX_BATCH_BYTES, MAX_RECORD_BYTES, StreamRequest, VersionBatch, VersionError,
    WireError,
};
pub(crate) use encoding::{decode, encode};
pub use route::{Callers, PeerRoute};
pub use sites::{
    Claim, Forwarded, ForwardedWrites, GatewayReport, Health, Heartbeat, LinkReport, LinkState,
    Presence, Process,
};

use crate::clock::{Timestamp, UnixMillis};
use crate::digest::TreePosition;
use crate::engine::DiskFault;
use crate::format::Format;
use crate::id::NodeId;
use crate::members::{Member, MembershipSummary};
use crate::reconciliation::{DigestRequest, DigestResponse, FetchList};
use crate::seen::{LogInterval, Seen};
use crate::site::SiteName;
use crate::watermarks::{Proofs, Watermarks};

/// The newest version of this protocol that this build supports.
pub const PROTOCOL: u16 = 7;
/// The version of release 0.5.
pub const OLDEST_PROTOCOL: u16 = 7;

/// A request of replication to a peer: see [`PeerRoute`].
#[derive(Clone, Debug, PartialEq)]
pub enum PeerRequest {
    Hello(Box<Hello>),
    Begin(Watermarks),
    Compare(RunId, HorizonId, DigestRequest),
    Fetch(Watermarks, RunId, FetchList),
    /// Outside of a sync it needs no run.
    Push(Watermarks, Option<RunId>, VersionBatch),
    /// The clock is the one that the sync began with.
    ConfirmSync(Watermarks, RunId),
    Join(Box<Hello>),
    FetchAll(Watermarks, FetchAllStart),
    Seen(Watermarks),
    Scan(Watermarks, ScanStart),
    /// Takes the place of `Seen` in a cluster with several sites.
    Proofs(Watermarks),
}

impl PeerRequest {
    pub const fn route(&self) -> PeerRoute {
        match self {
            Self::Hello(_) => PeerRoute::Hello,
            Self::Begin(_) => PeerRoute::Begin,
            Self::Compare(..) => PeerRoute::Compare,
            Self::Fetch(..) => PeerRoute::Fetch,
            Self::Push(..) => PeerRoute::Push,
            Self::ConfirmSync(..) => PeerRoute::ConfirmSync,
            Self::Join(_) => PeerRoute::Join,
            Self::FetchAll(..) => PeerRoute::FetchAll,
            Self::Seen(_) => PeerRoute::Seen,
            Self::Scan(..) => PeerRoute::Scan,
            Self::Proofs(_) => PeerRoute::Proofs,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum PeerResponse {
    Hello(Box<Hello>),
    /// The clock is the one that both nodes continue from.
    Begun(Watermarks, RunId),
    Compared(DigestResponse),
    /// With the number of requested positions that are covered.
    Fetched(Watermarks, VersionBatch, u32),
    Pushed(Watermarks),
    SyncConfirmed(Watermarks),
    Admitted(Box<Admission>),
    /// With the position to go on from, if there is more.
    FetchedAll(Watermarks, VersionBatch, Option<TreePosition>),
    /// To any request.
    Refused(Refusal),
    Seen(Box<Seen>),
    /// With what remains, if there is more.
    Scanned(Watermarks, VersionBatch, Option<ScanRest>),
    Proofs(Box<Seen>, Proofs),
}

/// Why a node refuses a request or a peer. Sent by the refusing node; messages call the other one
/// the refused node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Error)]
pub enum Refusal {
    #[error("the refusing node belongs to cluster {0}")]
    OtherCluster(Uuid),
    /// The protocols of the refusing node or, if they end before [`OLDEST_PROTOCOL`], of the node that is too old.
    #[error("{}", describe_protocols(*oldest, *newest))]
    Protocol { oldest: u16, newest: u16 },
    /// The refused node may have missed deletes whose tombstones were purged.
    #[error("the refused node may have missed deletes whose tombstones were purged")]
    RefusedNodeIsStale,
    /// The refused node left or was forgotten.
    #[error("the refused node is no longer a member")]
    NoLongerMember,
    /// The refusing node is stale itself.
    #[error("the refusing node may have missed deletes itself")]
    RefusingNodeIsStale,
    /// The sync began with an earlier run of the refusing node, which may have lost what it
    /// was sent.
    #[error("the refusing node was restarted meanwhile")]
    Restarted,
    /// One of the two nodes has purged more tombstones since the sync began.
    #[error("the two nodes have purged tombstones up to different times")]
    HorizonChanged,
    #[error("the refusing node has no data yet")]
    NotReady,
    /// A timestamp is too far in the future.
    #[error(
        "a timestamp is {ahead_millis} ms ahead of the refusing node's clock; at most {limit_millis} ms are accepted"
    )]
    ClockAhead { ahead_millis: u64, limit_millis: u64 },
    #[error("the refusing node cannot read the message: {0}")]
    Unreadable(String),
    #[error("the store of the refusing node failed; see its log")]
    StoreFailed,
    /// One node has versions in a format that the other one cannot read.
    #[error(
        "versions are written in format {format}, and one of the two nodes reads formats up to {newest}"
    )]
    Format {
        /// The format that is written.
        format: u8,
        /// The newest that can be read.
        newest: u8,
    },
    /// Neither node can tell which keys the other one has deleted. Never sent: each node finds out by itself.
    #[error("the two nodes have different stores, which were founded apart")]
    FoundedApart,
    /// The sync is to begin later, or it would send the same versions again.
    #[error("a slow transfer between the two nodes is in progress")]
    Busy,
    /// Only sent over links, as are the next three.
    #[error("the refusing node was removed from the cluster")]
    RefusingNodeWasForgotten,
    #[error("the member {0} has no site yet; restart it with the setting `site`, or forget it")]
    MemberWithoutSite(String),
    /// Never sent. It stays because variants are numbered by their position.
    #[error("their clocks differ by more than `max_clock_drift`")]
    ClocksDiffer,
    #[error(
        "it is refused by site {0} itself, so it gives no copy of its data; recover it first, or link \
         the empty site to another one"
    )]
    SiteIsRefused(SiteName),
    /// Only sent to a node that has introduced itself with its site.
    #[error("the refusing node is at the site {0}, which is reached only over links")]
    OtherSite(SiteName),
}

fn describe_protocols(oldest: u16, newest: u16) -> String {
    if newest < OLDEST_PROTOCOL {
        return "a release before 0.5 cannot replicate with 0.6 or later, and both nodes keep their data; \
                bring the cluster to 0.5 first, one release at a time"
            .to_owned();
    }
    format!(
        "the refusing node supports protocols {oldest} to {newest}, this build {OLDEST_PROTOCOL} to {PROTOCOL}"
    )
}

impl Refusal {
    /// Whether the other node runs a release before 0.5.
    pub(crate) const fn is_for_old_release(&self) -> bool {
        matches!(self, Self::Protocol { newest, .. } if *newest < OLDEST_PROTOCOL)
    }

    /// The form in which this refusal is sent. An old release would describe it only by the numbers of protocols, but
    /// prints the text of [`Self::Unreadable`] in full.
    pub(crate) fn for_sending(self) -> Self {
        if self.is_for_old_release() { Self::Unreadable(self.to_string()) } else { self }
    }
}

/// Identifies one run of a node's process. Every step of a sync carries the run that the
/// sync began with: a node that restarted since may have lost what it was sent, and a copy of
/// its disk may run elsewhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RunId([u8; 4]);

impl RunId {
    #[must_use]
    pub const fn of(boot: u64) -> Self {
        let [first, second, third, fourth, ..] = boot.to_le_bytes();
        Self([first, second, third, fourth])
    }
}

/// Identifies a purge horizon: two nodes can be compared only if they have purged the same
/// tombstones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HorizonId([u8; 4]);

impl HorizonId {
    /// Two horizons have different ids unless they are more than 49 days apart.
    #[must_use]
    pub const fn of(purge_horizon: Timestamp) -> Self {
        let [_, _, third, fourth, fifth, sixth, ..] = purge_horizon.bits().to_le_bytes();
        Self([third, fourth, fifth, sixth])
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchAllStart {
    pub position: TreePosition,
    /// Older revisions are not sent.
    pub revisions_since: UnixMillis,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanStart {
    /// The least record to send, by its key on disk.
    pub record: Vec<u8>,
    /// Older revisions are not sent.
    pub revisions_since: UnixMillis,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanRest {
    /// The record to go on from.
    pub record: Vec<u8>,
    /// The number of records in the whole store, unless its digest tree is being rebuilt.
    pub total: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// Empty; waits to be admitted to a cluster.
    Uninitialized,
    /// A member that copies the data from another one. The API and the docs call this the initial sync.
    Bootstrapping,
    /// A member that has data, but may lack recent changes: also after each restart.
    Syncing,
    Serving,
}

/// The first message of a node to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    pub oldest_protocol: u16,
    pub header: HelloHeader,
    /// The cluster that the node belongs to or is to join.
    pub cluster: Uuid,
    pub node: NodeId,
    pub name: String,
    pub first_started: UnixMillis,
    /// Drawn at every start.
    pub boot_id: u64,
    pub phase: Phase,
    /// The wall clock.
    pub wall: UnixMillis,
    pub watermarks: Watermarks,
    pub membership: MembershipSummary,
    /// The format that the node writes versions in.
    pub format: u8,
    /// The newest format that it reads.
    pub newest_format: u8,
}

/// The newest protocol of a node, and flags in the bits above it. Nodes refuse a hello with further fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "u16", into = "u16")]
#[expect(clippy::struct_excessive_bools, reason = "each is a bit of a message")]
pub struct HelloHeader {
    /// At most 255.
    pub newest_protocol: u16,
    /// The node has a store to which no client has written.
    pub is_unused: bool,
    /// The node founds no cluster.
    pub joins_only: bool,
    /// The node has no data, but knows that the cluster exists, or has a silent seed that may be a member.
    pub cluster_may_exist: bool,
    /// The node is leaving, so no other can hand its data over to it.
    pub is_leaving: bool,
    /// The node has a link to another site.
    pub is_gateway: bool,
    /// Only a fault with which the node does not withdraw. It then has no backlog, so the two share their bits.
    pub disk_fault: Option<DiskFault>,
    /// How near the starting node is to a link whose writes it lacks, from 0 (it lacks none) to 3. See
    /// `engine/site_backlog.rs`.
    pub backlog: u8,
}

impl From<u16> for HelloHeader {
    fn from(bits: u16) -> Self {
        let [is_unused, joins_only, cluster_may_exist, is_leaving, is_gateway, has_fault] =
            [8, 9, 10, 11, 12, 13].map(|at| (bits >> at) & 1 == 1);
        let (disk_fault, backlog) = match (has_fault, (bits >> 14) as u8) {
            (false, backlog) => (None, backlog),
            (true, 0) => (Some(DiskFault::Full), 0),
            (true, _) => (Some(DiskFault::Damaged), 0),
        };
        Self {
            newest_protocol: bits & 0xff,
            is_unused,
            joins_only,
            cluster_may_exist,
            is_leaving,
            is_gateway,
            disk_fault,
            backlog,
        }
    }
}

impl From<HelloHeader> for u16 {
    fn from(header: HelloHeader) -> Self {
        let HelloHeader {
            newest_protocol,
            is_unused,
            joins_only,
            cluster_may_exist,
            is_leaving,
            is_gateway,
            disk_fault,
            backlog,
        } = header;
        let flags = [
            (is_unused, 8),
            (joins_only, 9),
            (cluster_may_exist, 10),
            (is_leaving, 11),
            (is_gateway, 12),
            (disk_fault.is_some(), 13),
        ];
        let detail = disk_fault.map_or(backlog, |fault| u8::from(fault == DiskFault::Damaged));
        let numbers = newest_protocol | (Self::from(detail) << 14);
        flags.into_iter().fold(numbers, |bits, (is_set, at)| bits | (Self::from(is_set) << at))
    }
}

/// What an empty node receives when a member admits it. It copies that member's data, then follows
/// every log from these positions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    pub member: Member,
    /// The secret of the cluster's digest trees.
    pub digest_key: [u8; 32],
    /// Up to where the admitting member has applied each log, and the end of its own.
    pub log_positions: BTreeMap<NodeId, LogPosition>,
    pub members: Vec<Member>,
    pub watermarks: Watermarks,
    /// See [`SavedWatermarks`](crate::watermarks::SavedWatermarks).
    pub replicated_when_forgotten: BTreeMap<NodeId, Timestamp>,
    /// The format that the cluster writes versions in.
    pub format: u8,
}

impl Phase {
    /// Whether a node in this phase has data to replicate.
    pub const fn has_data(self) -> bool {
        matches!(self, Self::Syncing | Self::Serving)
    }
}

impl Hello {
    /// Why a node of `cluster` and the sender cannot replicate, whatever their data. The node has
    /// versions in formats up to `format` and reads those up to `newest`.
    pub fn incompatibility(
        &self,
        cluster: Uuid,
        format: Format,
        newest: Format,
    ) -> Option<Refusal> {
        if self.cluster != cluster {
            return Some(Refusal::OtherCluster(cluster));
        }
        let (oldest, newest_protocol) = (self.oldest_protocol, self.header.newest_protocol);
        if newest_protocol < OLDEST_PROTOCOL {
            return Some(Refusal::Protocol { oldest, newest: newest_protocol });
        }
        if oldest > PROTOCOL {
            return Some(Refusal::Protocol { oldest: OLDEST_PROTOCOL, newest: PROTOCOL });
        }
        let refused =
            |format, newest| (format > newest).then_some(Refusal::Format { format, newest });
        let theirs = if self.phase == Phase::Uninitialized { 0 } else { self.format };
        refused(format.number(), self.newest_format).or_else(|| refused(theirs, newest.number()))
    }
}

/// Frames are joined up to this many bytes of versions: larger ones gain nothing.
const MAX_JOINED: usize = 32 << 10;

/// A piece of the stream of what a node accepts from its clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Frame {
    /// With its versions, the receiver has everything in this interval that the sender accepted.
    /// Nothing if some were left out, because they were replaced before they were sent.
    pub interval: Option<LogInterval>,
    pub watermarks: Watermarks,
    /// The sender's wall clock.
    pub wall: UnixMillis,
    /// The epoch of the log that the positions belong to.
    pub log_epoch: u64,
    /// The receiver has the log up to here once it has applied this frame.
    pub position: u64,
    /// The last position of the sender's log.
    pub log_end: u64,
    /// Bytes of versions between `position` and `log_end`: a lower bound.
    pub bytes_behind: u64,
    /// In commit order.
    pub versions: VersionBatch,
}

impl Frame {
    /// Appends the next frame of the same log, so that one write applies both. Returns whether it
    /// did: only small frames are joined.
    pub fn append(&mut self, next: &Self) -> bool {
        if self.log_epoch != next.log_epoch || self.position > next.position {
            return false;
        }
        let joined = join_parts((self.interval, &self.versions), (next.interval, &next.versions));
        joined.map(|(interval, versions)| *self = Self { interval, versions, ..*next }).is_some()
    }
}

/// Two consecutive parts of a log as one, if they are small.
fn join_parts(
    (first_interval, first): (Option<LogInterval>, &VersionBatch),
    (next_interval, next): (Option<LogInterval>, &VersionBatch),
) -> Option<(Option<LogInterval>, VersionBatch)> {
    let interval = match (first_interval, next_interval) {
        (Some(first), Some(next)) => Some(first.append(next)?),
        (first, next) => first.or(next),
    };
    let is_small = first.len() + next.len() <= MAX_JOINED;
    Some((interval, is_small.then(|| first.concat(next))??))
}

/// Up to where the log of a peer was applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPosition {
    /// The epoch of the log that the position belongs to. Stored under the name of the first release.
    #[serde(rename = "incarnation")]
    pub log_epoch: u64,
    pub position: u64,
}

impl LogPosition {
    /// Asks for a log from its present end on.
    pub const END: Self = Self { log_epoch: u64::MAX, position: u64::MAX };
}

#[cfg(test)]
mod tests;
