//! The database of one node: its store and writer, what is kept in memory of them, and background tasks. Everything
//! that reads or writes data goes through it.

pub mod admin;
mod attempts;
pub mod deployments;
mod disk_monitor;
pub mod edges;
mod endings;
mod lifecycle;
mod open;
mod pools;
mod read;
mod readers;
pub mod roll_calls;
pub mod schemas;
mod short_lists;
mod tasks;
mod usage;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use kvs_config::Settings;
use kvs_core::audit::Subject;
use kvs_core::engine::{Cause, StartOver};
use kvs_core::quota::Usage;
use kvs_core::timekeeper::Now;
use kvs_core::{Timestamp, UnixMillis};
use kvs_storage::clock::NodeClock;
use kvs_storage::digest::Digest;
use kvs_storage::local::{self, Identity, LogEpochs};
use kvs_storage::quotas::Quotas;
use kvs_storage::records::access_changes::AccessChanges;
use kvs_storage::records::{KeyLists, MetaKeys};
use kvs_storage::store::{Flush, Store};
use kvs_storage::writer::{AtomicResult, RecentWrites, SubmitError, Write, WriteResult, Writer};
use kvs_system::time::Clock as _;
use tokio::sync::watch;

use self::attempts::RecordLocks;
use self::deployments::Deployments;
use self::edges::Edges;
use self::endings::KnownEndings;
use self::readers::Readers;
use self::roll_calls::RollCalls;
use self::schemas::Schemas;
use crate::audit::Audit;
use crate::auth::Authenticator;
use crate::database::admin::{AdminState, Departure};

pub use self::attempts::{Attempts, Contended};
pub use self::disk_monitor::DiskState;
pub use self::lifecycle::Lifecycle;
pub use self::open::{Opened, StartDatabaseError};
pub use self::pools::Pools;
pub use self::pools::WAITING_UPLOADS;
pub use self::read::ReadError;
pub(crate) use self::tasks::purge_without_cluster;

/// See the module.
#[derive(Debug)]
pub struct Database {
    store: Arc<dyn Store>,
    row_readers: Readers,
    /// Apart from those of rows, so that long lists do not delay the reads of single keys.
    list_readers: Readers,
    pools: Pools,
    quotas: Arc<Quotas>,
    largest_prefix: watch::Sender<Option<(String, Usage)>>,
    writer: Writer,
    locks: RecordLocks,
    digest: Arc<Digest>,
    identity: Identity,
    log_epochs: LogEpochs,
    settings: Settings,
    clock: Arc<NodeClock>,
    /// Tombstones up to this timestamp, as bits of a [`Timestamp`], may have been purged.
    purge_horizon: AtomicU64,
    authenticator: Arc<Authenticator>,
    /// Which keys may have metadata.
    metadata: Arc<MetaKeys>,
    key_lists: KeyLists,
    schemas: Arc<Schemas>,
    edges: Arc<Edges>,
    endings: Arc<KnownEndings>,
    deployments: Arc<Deployments>,
    roll_calls: Arc<RollCalls>,
    access_changes: Arc<AccessChanges>,
    admin: AdminState,
    /// When this process opened the store, by both clocks.
    started: UnixMillis,
    started_at: Instant,
    tail: Arc<RecentWrites>,
    audit: Arc<Audit>,
    disk: watch::Sender<DiskState>,
    lifecycle: Lifecycle,
}

/// `node_id`, or else the host name.
pub fn node_name(settings: &Settings) -> String {
    let machine = || rustix::system::uname().nodename().to_string_lossy().into_owned();
    settings.node_id.clone().unwrap_or_else(machine)
}

impl Database {
    /// See [`Now::time`].
    pub fn now(&self) -> UnixMillis {
        self.clock.now()
    }

    /// See [`Now::safe`].
    pub fn safe_time(&self) -> UnixMillis {
        self.clock.read().safe
    }

    /// All readings of the clock at once.
    pub fn times(&self) -> Now {
        Now { uptime: self.uptime(), ..self.clock.read() }
    }

    /// When this process opened the store.
    pub const fn started(&self) -> UnixMillis {
        self.started
    }

    /// Time since the start. Changes of the system clock do not affect it.
    pub fn uptime(&self) -> Duration {
        self.started_at.elapsed()
    }

    pub const fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The node's identity as it was at the start.
    pub const fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The display name: `node_id`, or the name of the machine.
    pub fn name(&self) -> String {
        node_name(&self.settings)
    }

    /// What administrators asked of the running node.
    pub const fn admin(&self) -> &AdminState {
        &self.admin
    }

    /// Whether clients' writes are refused, by the configuration, by an administrator or because the node leaves.
    pub fn is_read_only(&self) -> bool {
        self.settings.read_only || self.admin.is_read_only() || self.admin.departure().is_some()
    }

    /// Refuses clients' writes, or accepts them again, which also ends a drain. The next starts do the same.
    ///
    /// # Errors
    ///
    /// Nothing changed.
    pub async fn set_read_only(self: &Arc<Self>, read_only: bool) -> Result<(), SubmitError> {
        let database = self.clone();
        let row = local::read_only_row(read_only);
        let saving = kvs_system::task::spawn_blocking(move || {
            database.writer.merge_blocking(Vec::new(), vec![row], Flush::Synced).map(drop)
        });
        saving.await.unwrap_or(Err(SubmitError::Stopping))?;
        self.admin.set_read_only(read_only);
        if !read_only {
            self.admin.set_draining(false);
        }
        Ok(())
    }

    /// Refuses clients' writes. What the node has must reach other members before it leaves.
    pub fn start_leaving(&self) {
        self.admin.depart(Departure::Leaving);
        self.writer.close_to_clients();
    }

    /// Restarts the node, which then keeps its store and empties it.
    pub(crate) fn start_over(&self, start_over: &StartOver) {
        let reason = match start_over.cause {
            Cause::Stale => "this node missed deletes whose tombstones were purged",
            Cause::Forgotten => "this node is no longer a member",
            Cause::NewIdentity | Cause::Rejoin => "this node was asked to join again",
            Cause::Unused => {
                "this node has met another store, and no client has written to its own"
            }
        };
        tracing::warn!("{reason}, so it starts over as an empty node");
        match local::start_over::schedule(self.store(), start_over) {
            Ok(()) => self.lifecycle.request_restart(),
            Err(error) => {
                self.lifecycle.fail(format!("{reason}, but it cannot start over: {error}"));
            }
        }
    }

    pub(crate) fn cancel_leaving(&self) {
        self.writer.open_to_clients();
        self.admin.cancel_departure();
    }

    /// The node is no longer a member of its cluster.
    pub(crate) fn finish_leaving(&self) {
        self.start_leaving();
        self.admin.depart(Departure::Left);
        self.lifecycle.ending_streams().cancel();
    }

    /// Whether less space is free than `disk_reserve`, so that new data is refused.
    pub fn is_disk_full(&self) -> bool {
        self.store.disk_space().is_ok_and(|space| !space.allows_writes())
    }

    /// Must be called before tombstones up to `horizon` are purged, so that no reader of changes misses one unnoticed.
    pub(crate) fn advance_purge_horizon(&self, horizon: Timestamp) {
        self.purge_horizon.fetch_max(horizon.bits(), Ordering::AcqRel);
        self.clock.with_keeper(|keeper, _| keeper.note_purge_horizon(horizon));
    }

    /// The purge horizon stays `tombstone_retention` behind this.
    pub(crate) fn purge_limit(&self) -> Timestamp {
        let retention = self.settings.tombstone_retention.into();
        self.clock
            .with_keeper(|keeper, _| keeper.purge_limit(retention))
            .min(self.edges.purge_limit())
    }

    /// Applies the node's own writes, see [`Writer::submit_for`].
    pub async fn write(&self, writes: Vec<Write>) -> Result<Vec<WriteResult>, SubmitError> {
        self.write_for(Subject::Node, writes).await
    }

    /// Applies writes that the tamper-evident log attributes to `author`, see [`Writer::submit_for`].
    pub async fn write_for(
        &self,
        author: Subject,
        writes: Vec<Write>,
    ) -> Result<Vec<WriteResult>, SubmitError> {
        self.attempts().write(author, writes).await
    }

    /// As [`Self::write_for`], but applies all of the writes or none.
    pub async fn write_atomic(
        &self,
        author: Subject,
        writes: Vec<Write>,
    ) -> Result<AtomicResult, SubmitError> {
        self.attempts().write_atomic(author, writes).await
    }

    /// Begins a write that is repeated if its records change after they were read.
    pub const fn attempts(&self) -> Attempts<'_> {
        Attempts::new(&self.writer, &self.locks)
    }

    pub const fn lifecycle(&self) -> &Lifecycle {
        &self.lifecycle
    }

    /// Whether clients should use other nodes: this one is about to stop, or an administrator drains it.
    pub fn is_draining(&self) -> bool {
        self.lifecycle.draining().is_cancelled() || self.admin.is_draining()
    }

    /// Waits until clients should use other nodes.
    pub async fn until_draining(&self) {
        tokio::select! {
            () = self.lifecycle.draining().cancelled() => {}
            () = self.admin.until_draining() => {}
        }
    }

    pub fn authenticator(&self) -> &Authenticator {
        &self.authenticator
    }

    pub fn edges(&self) -> &Edges {
        &self.edges
    }

    pub(crate) fn endings(&self) -> &KnownEndings {
        &self.endings
    }

    pub fn deployments(&self) -> &Deployments {
        &self.deployments
    }

    pub const fn roll_calls(&self) -> &Arc<RollCalls> {
        &self.roll_calls
    }

    pub fn access_changes(&self) -> &AccessChanges {
        &self.access_changes
    }

    pub const fn pools(&self) -> &Pools {
        &self.pools
    }

    pub fn quotas(&self) -> &Quotas {
        &self.quotas
    }

    pub fn schemas(&self) -> &Schemas {
        &self.schemas
    }

    /// The tamper-evident log.
    pub const fn audit(&self) -> &Arc<Audit> {
        &self.audit
    }

    pub fn digest(&self) -> &Digest {
        &self.digest
    }

    pub(crate) fn shared_digest(&self) -> Arc<Digest> {
        self.digest.clone()
    }

    pub fn store(&self) -> &dyn Store {
        &*self.store
    }

    pub(crate) fn shared_store(&self) -> Arc<dyn Store> {
        self.store.clone()
    }

    pub fn recent_writes(&self) -> &RecentWrites {
        &self.tail
    }

    pub fn clock(&self) -> Arc<NodeClock> {
        self.clock.clone()
    }

    pub const fn writer(&self) -> &Writer {
        &self.writer
    }
}
