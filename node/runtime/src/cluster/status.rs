//! The status of the cluster as the API shows it, with the field names of its first release.

mod sites;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kvs_client::{self as api, ClusterStatus, Convergence, Membership, PeerStatus, StreamState};
use kvs_core::engine::{LogStream, PeerReplication, Phase, ROUND_INTERVALS, ReplicationStatus};
use kvs_core::members::{Member, MemberState};
use kvs_core::timekeeper::Now;
use kvs_core::{Format, NodeId, Timestamp};
use kvs_network::failure_detector::{KnownNode, TCP_ONLY};
use kvs_storage::local::kept;
use kvs_storage::store::{Column, Store, StoreError, rows};

use super::Cluster;
use crate::cluster::replication::ReplicationMetrics;
use crate::database::{Database, ReadError};

/// The most tombstones and expired values that are counted, so that a request stays fast.
const MAX_COUNTED: u64 = 10_000;
/// For the changes in flight that a sync leaves out, and for its duration.
const GRACE: Duration = Duration::from_secs(4);
/// The proof of a member at another site passes through several nodes, which takes up to this many times as long.
const RELAY_FACTOR: u32 = 3;

impl Cluster {
    /// The body of `GET /cluster`. Nothing if the node is stopping.
    pub async fn status(
        &self,
        database: &Arc<Database>,
    ) -> Result<Option<ClusterStatus>, ReadError> {
        let counting = {
            let database = database.clone();
            kvs_system::task::spawn_blocking(move || {
                let unpurged =
                    count_unpurged(database.store(), Timestamp::at(database.times().timestamp));
                (unpurged, kept::list(&database.settings().data_dir))
            })
        };
        let (dead_waiting, kept_stores) = counting.await?;
        let dead_waiting = dead_waiting?;
        let status = self.engine.status().await;
        let status = status.map(|status| self.describe(database, &status));
        Ok(status.map(|status| ClusterStatus { dead_waiting, kept_stores, ..status }))
    }

    /// The status without what is read from the disk.
    pub(crate) fn describe(
        &self,
        database: &Database,
        status: &ReplicationStatus,
    ) -> ClusterStatus {
        let me = database.identity().node;
        let now = database.times();
        let view = self.failure_detector.view();
        let is_due_to_disk = |peer: &PeerReplication| {
            peer.reachable && database.disk().fault.or(peer.disk_fault).is_some()
        };
        let met = status.peers.iter().map(|peer| PeerStatus {
            note: format_note(peer, database)
                .or_else(|| self.note(peer, &view.nodes).filter(|_| !is_due_to_disk(peer))),
            ..met_peer(peer, &self.replication, now)
        });
        let met_ids: BTreeSet<NodeId> = status.peers.iter().map(|peer| peer.node).collect();
        let is_unmet = |member: &&Member| member.node != me && !met_ids.contains(&member.node);
        let unmet = status.members.iter().filter(is_unmet).map(|member| PeerStatus {
            note: self.connections.failed_probe(member.node),
            ..unmet_member(member)
        });
        // During its initial sync, the watermark of a node is that of the data which it has yet to copy.
        let held = if status.phase.has_data() { status.replicated_up_to } else { Timestamp::MIN };
        let stall = status.stall.as_ref().map(ToString::to_string);
        let root = database.digest().root();
        let duplicate = view.duplicate;
        ClusterStatus {
            cluster: self.id,
            node: me.uuid(),
            name: database.name(),
            departure: database.admin().departure().map(|departure| departure.name().to_owned()),
            life: phase_name(status.phase).to_owned(),
            filled: status.bootstrap_share,
            format: database.writer().format().number(),
            newest_format: Format::NEWEST.number(),
            root: root.map(|root| root.to_string()),
            records: root.map(|root| root.count.into()),
            now: now.time.0,
            held: held.millis().0,
            held_age: millis(now.age_of(held)),
            horizon: status.purge_horizon.millis().0,
            horizon_held_by: status.purge_blocker.map(NodeId::uuid),
            clock_ahead: status.clock_ahead,
            twin: duplicate.map(|duplicate| duplicate.to_string()).or_else(|| {
                status.twin.map(|_| "a process that has connected over a link".to_owned())
            }),
            waiting: self.waits_to_join(status).or(stall),
            cut_off: status.is_cut_off,
            audit_fills_disk: database.audit().metrics().is_some_and(|log| log.archives.fills_disk),
            site: status.site.as_ref().map(ToString::to_string),
            sites: status.sites.iter().map(sites::site).collect(),
            links: status.links.iter().map(sites::link).collect(),
            secrets: if status.site.is_some() { self.secrets(database) } else { Vec::new() },
            peers: met.chain(unmet).map(|peer| sites::with_record(peer, &status.members)).collect(),
            ..ClusterStatus::default()
        }
    }

    /// The worst thing that is wrong with the network between this node and a peer.
    fn note(&self, peer: &PeerReplication, known: &[KnownNode]) -> Option<String> {
        if peer.is_remote || peer.state.is_some_and(|state| state != MemberState::Joined) {
            return None;
        }
        if !peer.reachable {
            return self.connections.failed_probe(peer.node);
        }
        let silence = peer.log_silence.map(|silence| {
            format!(
                "no complete message has arrived for {} s: a large write is crossing a slow link, \
                 or the network drops packets",
                silence.as_secs()
            )
        });
        let tcp_only = known.iter().find(|node| node.info.node == peer.node && node.is_tcp_only);
        let tcp_only = tcp_only.map(|node| format!("{} {TCP_ONLY}", node.info.peer));
        peer.failure.clone().or(silence).or(tcp_only)
    }
}

/// A member may return to an earlier release just while another site raises the format.
fn format_note(peer: &PeerReplication, database: &Database) -> Option<String> {
    let format = database.writer().format().number();
    (peer.state == Some(MemberState::Joined) && peer.newest_format? < format).then(|| {
        format!("its release cannot read format {format}, so it gets no writes; upgrade it")
    })
}

/// Tombstones and expired values that are not purged yet.
fn count_unpurged(store: &dyn Store, now: Timestamp) -> Result<u64, StoreError> {
    let mut ended = store.scan(Column::ByAbsenceTime, &[], &rows::timed(now, &[]));
    let mut count = 0;
    while count < MAX_COUNTED && ended.next()?.is_some() {
        count += 1;
    }
    Ok(count)
}

/// Whether this node has synced with every other member lately.
pub fn convergence(database: &Database, status: &ReplicationStatus) -> Convergence {
    let limit = Duration::from(database.settings().sync_interval) * ROUND_INTERVALS + GRACE;
    let me = database.identity().node;
    let disk = database.disk();
    // With a fault of either disk, writes are missed long before the last proof is old.
    let is_in_sync = |id: NodeId| {
        let peer = status.peers.iter().find(|peer| peer.node == id);
        peer.is_some_and(|peer| {
            disk.fault.or(peer.disk_fault).is_none() && has_recent_proof(peer, limit)
        })
    };
    let mut others = status.members.joined().filter(|member| member.node != me);
    let is_split = status.peers.iter().any(|peer| peer.is_founded_apart);
    // Digests describe what was written, so they also match if it can no longer be read.
    let has_broken_store = disk.withdrawal().is_some() || database.store().damage().is_some();
    if status.phase == Phase::Serving
        && !is_split
        && !has_broken_store
        && others.all(|member| is_in_sync(member.node))
    {
        Convergence::Converged
    } else {
        Convergence::Converging
    }
}

/// Whether this node has synced with a member of its site within `limit`, or has a proof as recent as can be expected from
/// another site.
pub fn has_recent_proof(peer: &PeerReplication, limit: Duration) -> bool {
    let is_within = |limit| peer.sync_age.is_some_and(|age| age <= limit);
    if peer.is_remote {
        peer.reachable && is_within(limit * RELAY_FACTOR)
    } else {
        is_within(limit)
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

fn met_peer(peer: &PeerReplication, metrics: &ReplicationMetrics, now: Now) -> PeerStatus {
    let activity = metrics.peer(peer.node);
    let (stream, suspended) = match &peer.stream {
        LogStream::Off => (StreamState::Off, None),
        LogStream::Open => (StreamState::Open, None),
        LogStream::Suspended(refusal) => (StreamState::Suspended, Some(refusal.to_string())),
    };
    PeerStatus {
        id: peer.node.uuid(),
        name: peer.name.clone(),
        standing: peer.state.map(|state| member_state_name(state).to_owned()),
        reachable: peer.reachable,
        life: peer.phase.map(|phase| phase_name(phase).to_owned()),
        newest_format: peer.newest_format,
        stream: stream.name().to_owned(),
        refusal: peer.refusal.as_ref().map(ToString::to_string).or(suspended),
        versions_behind: peer.positions_behind,
        bytes_behind: peer.bytes_behind,
        complete_age: activity.log_complete_at.map(|at| millis(now.uptime.saturating_sub(at))),
        // Callers compare these three with `now`, also after the clock was set back.
        compared: activity.last_sync.filter(|at| *at <= now.time).map(|at| at.0),
        last_repair: activity.last_repair.filter(|repair| repair.at <= now.time.0),
        agreed: peer.synced_up_to.map(|timestamp| now.time_of(timestamp).0),
        agreed_age: peer.sync_age.map(millis),
        clock_offset: peer.clock_offset,
        founded_apart: peer.is_founded_apart,
        remote: peer.is_remote,
        ..PeerStatus::default()
    }
}

/// A member that this node has not met since it started.
fn unmet_member(member: &Member) -> PeerStatus {
    PeerStatus {
        id: member.node.uuid(),
        name: Some(member.name.clone()),
        standing: Some(member_state_name(member.state).to_owned()),
        stream: StreamState::Off.name().to_owned(),
        ..PeerStatus::default()
    }
}

pub const fn phase_name(phase: Phase) -> &'static str {
    match phase {
        Phase::Uninitialized => api::Phase::Uninitialized.name(),
        Phase::Bootstrapping => api::Phase::Bootstrapping.name(),
        Phase::Syncing => api::Phase::Syncing.name(),
        Phase::Serving => api::Phase::Serving.name(),
    }
}

const fn member_state_name(state: MemberState) -> &'static str {
    match state {
        MemberState::Joined => Membership::Joined.name(),
        MemberState::Left => Membership::Left.name(),
        MemberState::Forgotten => Membership::Forgotten.name(),
    }
}
