//! A node with all its parts: database, cluster, backups, external identities and rate limits. The HTTP
//! API uses it; [`Running`](crate::node::running::Running) starts and stops it.

pub mod accounts;
mod changes;
pub mod edge;
pub mod expiry;
mod file_checks;
pub mod loaded;
mod misdated;
pub mod plain_http;
pub mod problems;
mod receipts;
mod roll_calls;
pub mod running;
pub mod sessions;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

pub use kvs_client::HealthMode;
use kvs_core::engine::{DiskFault, LastContact, Phase, ReplicationStatus};
use kvs_network::peer::PeerHandler;
use thiserror::Error;

use crate::auth::identities::Identities;
use crate::auth::rate_limiter::RateLimiter;
use crate::backup::{BackupName, Backups, BeginError};
use crate::cluster::{Cluster, ClusterSlot};
use crate::database::Database;

/// Interval for checking whether an empty node has received the cluster file.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Writes of clients are refused, because other nodes would not accept them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Unwritable {
    #[error(
        "another process runs with this node's id: stop the copy, and run `kvs cluster rejoin CONFIG` for it"
    )]
    DuplicateNode,
}

/// The requests that were denied since the node started, by what their callers lacked.
#[derive(Debug, Default)]
pub struct DenialCounts {
    pub credentials: AtomicU64,
    pub permission: AtomicU64,
}

#[derive(Debug)]
pub struct Node {
    pub(crate) database: Arc<Database>,
    pub(crate) cluster: Arc<ClusterSlot>,
    /// Whether the node is or will be part of a cluster; otherwise it is standalone.
    pub(crate) is_clustered: bool,
    pub(crate) backups: Arc<Backups>,
    file_faults: file_checks::FileFaults,
    pub(crate) identities: Identities,
    pub(crate) rate_limiter: RateLimiter,
    pub denials: DenialCounts,
    pub loaded: loaded::LoadedFiles,
    pub plain_http: plain_http::PlainHttp,
    probes: problems::Probes,
}

impl Node {
    pub const fn database(&self) -> &Arc<Database> {
        &self.database
    }

    pub const fn identities(&self) -> &Identities {
        &self.identities
    }

    pub const fn rate_limiter(&self) -> &RateLimiter {
        &self.rate_limiter
    }

    pub const fn backups(&self) -> &Arc<Backups> {
        &self.backups
    }

    /// Nothing for a standalone node, and while an empty node waits for the cluster file.
    pub fn cluster(&self) -> Option<&Cluster> {
        self.cluster.get()
    }

    /// Handles the operator's requests on the peer port with `api`.
    pub fn set_operator_api(&self, api: Arc<dyn PeerHandler>) {
        // A second server of the same node would handle them alike.
        let _already_set = self.cluster.operator_api.set(api);
    }

    /// Starts a backup in the background.
    pub fn begin_backup(&self) -> Result<BackupName, BeginError> {
        // The disk of a node that has left may be the last copy of a lost cluster.
        if !self.is_synced() && !self.database.admin().has_left() {
            return Err(BeginError::NotCaughtUp);
        }
        self.backups.begin(&self.database)
    }

    /// As `GET /health` has it: also whether the node lacks data.
    pub fn health_mode(&self) -> HealthMode {
        if !self.is_synced() {
            return HealthMode::Syncing;
        }
        if self.database.is_read_only() { HealthMode::ReadOnly } else { HealthMode::Normal }
    }

    /// Nothing for a standalone node.
    pub fn phase(&self) -> Option<Phase> {
        let waiting = self.is_clustered.then_some(Phase::Uninitialized);
        self.cluster.get().map(|cluster| cluster.engine.latest().phase).or(waiting)
    }

    /// Whether the node has synced with its cluster since it started. A standalone node always has.
    pub fn is_synced(&self) -> bool {
        self.phase().is_none_or(|phase| phase == Phase::Serving)
    }

    /// What the node waits for before it serves; `None` if it does. The `status` of replication adds details.
    pub fn waits_for(&self, status: Option<&ReplicationStatus>) -> Option<String> {
        if self.database.admin().has_left() {
            Some("`kvs cluster rejoin`, since it has left its cluster".to_owned())
        } else if self.is_synced() {
            None
        } else if self.database.is_disk_full() {
            Some("free disk space, which is below `disk_reserve`".to_owned())
        } else {
            Some(self.cluster.waits_for(self.database.settings(), status))
        }
    }

    /// Whether the node lacks data of its cluster that is older than its start.
    pub fn is_empty(&self) -> bool {
        self.phase().is_some_and(|phase| !phase.has_data())
    }

    /// The fault of the disk because of which clients and edges should use other nodes. A full or damaged one counts only
    /// if there is a better node, since many requests still work.
    pub fn disabling_fault(&self) -> Option<DiskFault> {
        let has_substitute = |cluster: &Cluster| cluster.engine.latest().coverage.has_substitute;
        let fault = self.database.disk().fault?;
        (fault.withdraws() || self.cluster().is_some_and(has_substitute)).then_some(fault)
    }

    /// For how long no writes of other members have arrived, if the node reaches none or cannot store them. Its data may
    /// be that old.
    pub fn cut_off_for(&self) -> Option<Duration> {
        let (disk, latest) = (self.database.disk(), self.cluster.get()?.engine.latest());
        let misses_writes = disk.fault.is_some() && !latest.coverage.others_with_data.is_empty();
        let last_contact =
            latest.cut_off.or(misses_writes.then_some(LastContact::At(disk.since)))?;
        Some(last_contact.age(self.database.times()))
    }

    /// Up to where this node has the writes of all other members. `None` if there are no others.
    pub fn complete_up_to(&self) -> Option<kvs_core::Timestamp> {
        let coverage = self.present().coverage?;
        (!coverage.is_only_member).then(|| coverage.seen.complete_up_to())
    }

    pub async fn wait_until_synced(&self) {
        let mut ticks = kvs_system::time::ticks(CHECK_INTERVAL);
        while self.cluster.get().is_none() && self.is_clustered {
            ticks.tick().await;
        }
        if let Some(cluster) = self.cluster.get() {
            // Fails if the node stops.
            let mut snapshot = cluster.engine.snapshot();
            let _ = snapshot.wait_for(|snapshot| snapshot.phase == Phase::Serving).await;
        }
    }

    /// Whether this node can authenticate callers. Before it has synced it may miss revocations, so
    /// then only with `serve_while_syncing`.
    pub fn can_authenticate(&self) -> bool {
        // This includes the moment between the end of the sync and the authenticator's being ready, in which such a node
        // would otherwise refuse callers that it has already served.
        let serves_while_syncing = self.database.settings().serve_while_syncing
            && self.phase().is_some_and(Phase::has_data)
            && !self.database.authenticator().has_revocations_due();
        self.database.authenticator().is_ready() && self.is_synced() || serves_while_syncing
    }

    /// Checks whether other nodes would accept what clients write here.
    pub fn check_writable(&self) -> Result<(), Unwritable> {
        let has_duplicate = self.cluster().is_some_and(Cluster::has_duplicate);
        if has_duplicate { Err(Unwritable::DuplicateNode) } else { Ok(()) }
    }
}
