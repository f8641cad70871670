//! What the engine knows of a peer.

use std::collections::HashSet;
use std::mem::Discriminant;
use std::time::Duration;

use super::RefusedBy;
use super::failures::{Exchange, Failures};
use super::links::Link;
use super::peer_clocks::ClockEstimate;
use super::slow_links::SlowLog;
use crate::clock::Timestamp;
use crate::engine::RequestId;
use crate::engine::status::LogStream;
use crate::site::SiteName;
use crate::wire::{GatewayReport, Health, Hello, Process, Refusal};

/// How long a followed log may be silent before it counts as interrupted. Peers send a frame every
/// second at least, and a dead connection takes longer to fail.
const SILENT: Duration = Duration::from_secs(4);

/// Another node. Nothing here outlasts a restart of this one.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a peer")]
pub(super) struct Peer {
    pub(super) reachable: bool,
    pub(super) path: Path,
    /// See [`Input::SiteOf`](super::Input::SiteOf).
    pub(super) site: Option<SiteName>,
    pub(super) link: Option<Link>,
    /// With the time at which it arrived.
    pub(super) last_report: Option<(GatewayReport, Duration)>,
    /// Those that the heartbeats in its reports come from.
    pub(super) forwarded_processes: Vec<Process>,
    /// Whether the last report for this peer had any content.
    pub(super) was_sent_report: bool,
    /// With the time at which it arrived.
    pub(super) last_health: Option<(Vec<Health>, Duration)>,
    /// Whether the last such list for this peer had any content.
    pub(super) was_sent_health: bool,
    pub(super) hello: Option<Hello>,
    /// The boot id in the last of its hellos which showed that it has data.
    pub(super) boot_with_data: Option<u64>,
    pub(super) hello_request: Option<RequestId>,
    /// Its last hello, while it is refused because its store was founded apart.
    pub(super) of_other_store: Option<Hello>,
    /// It ran a release before 0.5 at the last handshake.
    pub(super) is_too_old: bool,
    pub(super) is_seed: bool,
    /// A handshake with it has succeeded.
    pub(super) was_accepted: bool,
    /// This node has changed its phase since the last hello.
    pub(super) needs_hello: bool,
    pub(super) next_hello_at: Duration,
    /// Why the two nodes do not replicate.
    pub(super) refusal: Option<Refusal>,
    /// Reported since the two last synced, and not to be reported again until they do.
    pub(super) reported: HashSet<ReportedIssue>,
    pub(super) failures: Failures,
    pub(super) stream: LogStream,
    /// When its log was last requested.
    pub(super) followed_at: Duration,
    pub(super) last_frame_at: Option<Duration>,
    pub(super) slow_log: Option<SlowLog>,
    /// Values of its stream were skipped for lack of space, so its position must not advance.
    pub(super) has_skipped_values: bool,
    /// The greatest backlog that it has announced since the start of the last full sync with it.
    pub(super) backlog: u8,
    pub(super) next_follow_at: Duration,
    pub(super) sync_state: PeerSyncState,
    pub(super) sync_priority: SyncPriority,
    pub(super) next_sync_at: Duration,
    /// The clock and the uptime with which the last sync began that the peer has started.
    pub(super) its_sync: Option<(Timestamp, Duration)>,
    /// Whether this node is to start a sync, to learn what the peer has seen.
    pub(super) wants_seen: bool,
    /// The same for the proofs of a gateway, although nothing is known to be missing.
    pub(super) wants_proofs: bool,
    /// The last position of its log.
    pub(super) log_end: u64,
    /// Of versions in its log that have not arrived: a lower bound.
    pub(super) bytes_behind: u64,
    pub(super) clock: Option<ClockEstimate>,
}

/// How a peer was last reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Path {
    #[default]
    Unknown,
    Direct,
    Link,
}

/// Whether the two nodes have synced since their last handshake.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum PeerSyncState {
    #[default]
    NotSynced,
    /// Only a sync that the peer began has ended.
    SyncedByPeer,
    Synced,
    /// A sync failed for a reason that will not pass by itself.
    CannotSync,
}

/// How soon the next sync is due.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SyncPriority {
    /// At the regular interval, with any peer.
    #[default]
    Periodic,
    Soon,
    /// At once, and started by this node even if the peer completes a sync first: an administrator
    /// asked.
    Requested,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum ReportedIssue {
    Refusal { kind: Discriminant<Refusal>, by: RefusedBy },
    ProtocolError,
}

impl Peer {
    /// When the engine may have to do something for this peer.
    pub(super) fn wake_times(&self) -> impl Iterator<Item = Duration> {
        let times = [self.next_hello_at, self.next_follow_at, self.next_sync_at];
        times.into_iter().filter(|_| self.reachable)
    }

    pub(super) fn is_hello_due(&self, now: Duration) -> bool {
        let due = self.reachable && self.hello_request.is_none() && self.next_hello_at <= now;
        // A refusal may be due to a hello that was delayed, with watermarks that have risen since.
        due && (self.needs_hello || self.hello.is_none() || self.refusal.is_some())
    }

    /// Whether the handshake succeeded.
    pub(super) fn can_replicate(&self) -> bool {
        self.reachable && self.hello.is_some() && self.refusal.is_none()
    }

    /// Whether this node needs what the peer has seen, and can get it.
    pub(super) fn is_seen_due(&self) -> bool {
        self.wants_seen && self.was_accepted
    }

    /// Whether this node is to start a sync that fetches everything.
    pub(super) fn is_full_sync_due(&self) -> bool {
        self.is_seen_due() || self.wants_proofs
    }

    pub(super) fn takes_forwarded(&self) -> bool {
        self.can_replicate() && self.has_data()
    }

    /// Its last report, while that is recent. On a link, the next one may wait behind a large value, and the transport
    /// closes a link that is silent.
    pub(super) fn gateway_report(&self, now: Duration) -> Option<&GatewayReport> {
        let (report, at) = self.last_report.as_ref()?;
        (self.stream == LogStream::Open && (self.link.is_some() || now < *at + SILENT))
            .then_some(report)
    }

    pub(super) fn is_log_arriving(&self, now: Duration) -> bool {
        self.stream == LogStream::Open && self.last_frame_at.is_some_and(|at| now < at + SILENT)
    }

    /// For how long a followed log has sent no frame, once that is unusual.
    pub(super) fn log_silence(&self, now: Duration) -> Option<Duration> {
        let since = self.last_frame_at.unwrap_or_default().max(self.followed_at);
        let silence = now.saturating_sub(since);
        (self.stream == LogStream::Open && silence >= SILENT).then_some(silence)
    }

    pub(super) fn has_data(&self) -> bool {
        self.hello.as_ref().is_some_and(|hello| hello.phase.has_data())
    }

    /// Whether the peer starts syncs, but refuses those of others.
    pub(super) fn is_leaving(&self) -> bool {
        self.hello.as_ref().is_some_and(|hello| hello.header.is_leaving)
    }

    /// Whether the peer has no data yet, by its hello. Without one, that is unknown.
    pub(super) fn is_known_empty(&self) -> bool {
        self.hello.is_some() && !self.has_data()
    }

    /// Whether the peer can be reached, but no sync with it succeeds.
    pub(super) const fn cannot_sync(&self) -> bool {
        self.hello.is_none() || matches!(self.sync_state, PeerSyncState::CannotSync)
    }

    /// The peer is in a sync with this node: one in the other direction would find, and send,
    /// every difference twice.
    pub(super) fn delay_sync(&mut self, until: Duration) {
        self.next_sync_at = self.next_sync_at.max(until);
    }

    pub(super) fn mark_synced(&mut self) {
        self.sync_state = PeerSyncState::Synced;
        if self.sync_priority == SyncPriority::Soon {
            self.sync_priority = SyncPriority::Periodic;
        }
        self.reported.clear();
        self.failures.clear(Exchange::Transfer);
    }

    /// A sync that the peer began has left out the writes of the last moments. So a starting node goes on waiting for its
    /// own first sync, unless its requests to the peer fail.
    pub(super) fn note_its_sync(&mut self) {
        let is_first =
            matches!(self.sync_state, PeerSyncState::NotSynced | PeerSyncState::SyncedByPeer);
        if is_first && self.is_seen_due() && !self.has_failing_requests() {
            self.sync_state = PeerSyncState::SyncedByPeer;
        } else {
            self.mark_synced();
        }
    }

    pub(super) fn has_failing_requests(&self) -> bool {
        self.failures.has(Exchange::Transfer) || self.failures.has(Exchange::Log)
    }

    /// Forgets what is only valid until the next handshake.
    pub(super) fn reset_handshake(&mut self) {
        self.hello = None;
        self.hello_request = None;
        self.stream = LogStream::Off;
        self.last_frame_at = None;
        self.last_report = None;
        self.last_health = None;
        self.forwarded_processes.clear();
        self.backlog = 0;
        self.sync_state = PeerSyncState::NotSynced;
    }
}
