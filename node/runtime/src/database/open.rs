//! Opens a node's database.

use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, mpsc};
use std::thread;

use kvs_config::Settings;
use kvs_core::token::Lifetimes;
use kvs_core::{Timestamp, UnixMillis, timekeeper};
use kvs_storage::audit_log::Appender;
use kvs_storage::clock::NodeClock;
use kvs_storage::digest::{self, Digest};
use kvs_storage::local::cluster::expects_members;
use kvs_storage::local::{self, Identity, LocalState};
use kvs_storage::quotas::Quotas;
use kvs_storage::records::access_changes::AccessChanges;
use kvs_storage::records::{KeyLists, MetaKeys};
use kvs_storage::store::{Batch, Column, Flush, OpenError, Store, StoreError};
use kvs_storage::writer::{
    self, Applier, Durability, RecentWrites, RevisionLimits, WriterParts, WriterThread,
};
use kvs_system::time::{Clock, monotonic};
use tokio::sync::watch;

use super::deployments::Deployments;
use super::edges::{Edges, describe_change};
use super::roll_calls::RollCalls;
use super::schemas::Schemas;
use super::{Database, Lifecycle, Pools, disk_monitor, tasks, usage};
use crate::audit::Audit;
use crate::auth::{self, Authenticator};
use crate::database::admin::AdminState;

/// A store and the identity of its node, before anything runs on it.
#[derive(Debug)]
pub struct Opened {
    store: Arc<dyn Store>,
    digest: Arc<Digest>,
    state: LocalState,
}

impl Opened {
    /// Reads the state of a store. Resets it first if the last run scheduled that.
    pub fn new(
        store: Arc<dyn Store>,
        settings: &Settings,
        now: UnixMillis,
    ) -> Result<Self, OpenError> {
        let data_dir = &settings.data_dir;
        local::reset_if_scheduled(&*store, data_dir)?;
        let depth = settings.digest_leaves.ilog2() / 4;
        let digest = Arc::new(Digest::open(data_dir, depth, store.sequence()));
        let state = local::open(&*store, data_dir, now)?;
        digest::delete_saved(data_dir);
        Ok(Self { store, digest, state })
    }

    /// Reads the rows that a start needs, and writes nothing.
    pub fn check_readable(store: &dyn Store) -> Result<(), StoreError> {
        let mut own = store.scan(Column::Local, &[], &[0xff]);
        while own.next()?.is_some() {}
        local::last_sequence(store)?;
        store.last(Column::Data)?;
        auth::stored(store, UnixMillis(0))?;
        MetaKeys::load(store)?;
        Schemas::load(store)?;
        Quotas::load(store)?;
        Deployments::load(store)?;
        Edges::load(store).map(drop)
    }

    pub fn store(&self) -> &dyn Store {
        &*self.store
    }

    pub const fn identity(&self) -> &Identity {
        &self.state.identity
    }

    /// Starts the writer and the background tasks. Must be called within a Tokio runtime.
    pub fn start(
        self,
        settings: Settings,
        clock: Arc<dyn Clock>,
    ) -> Result<(Arc<Database>, WriterThread), StartDatabaseError> {
        let Self { store, digest, state } = self;
        let start = clock_start(&state, &settings, &*store)?;
        let last_date = start.saved.as_ref().map(|saved| Timestamp::at(saved.date()));
        let stopped_at = state.clock_floor.max(last_date.unwrap_or_default());
        let clock = Arc::new(NodeClock::new(clock, start));
        let tail = Arc::new(recent_writes(&state, &settings));
        let authenticator = Arc::new(authenticator(&settings, &*store, clock.clone())?);
        let metadata = Arc::new(MetaKeys::load(&*store)?);
        let edges = Arc::new(Edges::resume(&*store, stopped_at, Some(clock.clone()))?);
        let deployments = Arc::new(Deployments::load(&*store)?);
        let roll_calls = Arc::new(RollCalls::new(clock.clone()));
        let access_changes = Arc::new(AccessChanges::load(&*store)?);
        let (pools, quotas) = (Pools::new(&settings), Arc::new(Quotas::load(&*store)?));
        let schemas = Arc::new(Schemas::load(&*store)?);
        let endings = Arc::new(super::KnownEndings::default());
        rebuild(&store, &digest, &state)?;
        let (writer, thread) = writer::start(WriterParts {
            store: store.clone(),
            digest: digest.clone(),
            tail: tail.clone(),
            observers: vec![
                metadata.clone(),
                endings.clone(),
                authenticator.clone(),
                schemas.clone(),
                edges.clone(),
                deployments.clone(),
                roll_calls.clone(),
                access_changes.clone(),
            ],
            applier: applier(&state, &settings, &*store)?.with_quotas(quotas.clone()),
            clock: clock.clone(),
            durability: durability(&settings),
            queue_bytes: pools.write_queue.clone(),
        })?;
        let admin = AdminState::new(local::read_only(&*store)?);
        let audit = Arc::new(Audit::open(&settings, &state.identity, &store, &writer, &clock)?);
        let database = Arc::new(Database {
            store,
            row_readers: super::Readers::new(),
            list_readers: super::Readers::new(),
            pools,
            quotas,
            largest_prefix: watch::Sender::default(),
            writer,
            locks: super::RecordLocks::default(),
            digest,
            identity: state.identity,
            log_epochs: state.log_epochs,
            admin,
            started: clock.now(),
            settings,
            clock,
            started_at: monotonic(),
            tail,
            audit,
            purge_horizon: AtomicU64::new(state.purge_horizon.bits()),
            authenticator,
            metadata,
            key_lists: KeyLists::default(),
            schemas,
            edges,
            endings,
            deployments,
            roll_calls,
            access_changes,
            disk: watch::Sender::default(),
            lifecycle: Lifecycle::new(),
        });
        let lifecycle = database.lifecycle();
        lifecycle.spawn(tasks::save_time(database.clone()));
        lifecycle.spawn_until_stop(tasks::prune(database.clone()));
        lifecycle.spawn(tasks::scrub(database.clone()));
        lifecycle.spawn(usage::maintain(database.clone()));
        lifecycle.spawn(disk_monitor::run(database.clone()));
        lifecycle.spawn(tasks::reclaim_space(database.clone()));
        lifecycle.spawn(database.audit.clone().run(lifecycle.ending_tasks().clone()));
        Ok((database, thread))
    }
}

#[derive(Debug, thiserror::Error)]
pub enum StartDatabaseError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("cannot start a thread")]
    Thread(#[from] io::Error),
}

fn clock_start(
    state: &LocalState,
    settings: &Settings,
    store: &dyn Store,
) -> Result<timekeeper::Start, StoreError> {
    Ok(timekeeper::Start {
        max_clock_drift: settings.max_clock_drift.into(),
        is_edge: settings.edge_file.is_some(),
        last_timestamp: state.clock_floor,
        purge_horizon: state.purge_horizon,
        saved: local::saved_time(store)?,
    })
}

fn recent_writes(state: &LocalState, settings: &Settings) -> RecentWrites {
    let mut recent = RecentWrites::after(state.next_sequence - 1, state.last_accepted);
    if settings.edge_file.is_some() && !expects_members(settings) {
        recent.keep_little();
    }
    recent
}

fn applier(
    state: &LocalState,
    settings: &Settings,
    store: &dyn Store,
) -> Result<Applier, StoreError> {
    let applier = Applier::new(state, revision_limits(settings));
    if !settings.tamper_logging_enabled {
        return Ok(applier);
    }
    Ok(applier.audited(Appender::open(store)?, describe_change))
}

fn revision_limits(settings: &Settings) -> RevisionLimits {
    let count = if settings.revision_history_enabled { settings.revisions } else { 0 };
    let max_age = settings.revision_max_age.map(Into::into);
    RevisionLimits { count: count as usize, max_age }
}

fn durability(settings: &Settings) -> Durability {
    match settings.durability {
        kvs_config::Durability::Sync => Durability::Sync,
        kvs_config::Durability::Async => Durability::Async(settings.flush_interval.into()),
    }
}

/// Loads the accounts. A node without authentication has them too: it may be enabled later, and the keys for tokens
/// must be maintained until then.
fn authenticator(
    settings: &Settings,
    store: &dyn Store,
    clock: Arc<NodeClock>,
) -> Result<Authenticator, StoreError> {
    let lifetimes =
        Lifetimes { default: settings.token_ttl.into(), max: settings.token_max_ttl.into() };
    Authenticator::load(store, lifetimes, settings.max_clock_drift.into(), clock)
}

/// Starts to build a digest tree that was not saved, from a snapshot that is taken before the first write.
fn rebuild(store: &Arc<dyn Store>, digest: &Arc<Digest>, state: &LocalState) -> io::Result<()> {
    if digest.is_ready() {
        return Ok(());
    }
    let (store, digest, key) = (store.clone(), digest.clone(), state.identity.digest_key.clone());
    let (taken, snapshot_taken) = mpsc::channel();
    thread::Builder::new().name("kvs-digest".into()).spawn(move || {
        let snapshot = store.snapshot();
        // Fails if the start was aborted.
        let _ = taken.send(());
        match digest.rebuild(&*snapshot, &key) {
            Ok(()) => tracing::info!("the digest tree is rebuilt"),
            Err(error) => tracing::error!(%error, "the digest tree cannot be rebuilt"),
        }
    })?;
    snapshot_taken.recv().map_err(io::Error::other)
}

impl Database {
    /// Saves what the node has learned about its clock. Blocks.
    pub(super) fn save_time(&self) -> Result<(), StoreError> {
        let (name, value) = self.clock.to_row();
        self.store.write(&Batch::local(&name, &value), Flush::Later)
    }

    /// Closes the store after all tasks have ended. If that fails, the next start recovers it as after a crash.
    pub fn close(&self, writer: WriterThread) -> Result<(), StoreError> {
        let applier = writer
            .stop()
            .map_err(|_panic| StoreError::Failed("the writer thread panicked".into()))?;
        if self.store.has_failed() || self.store.is_out_of_space() {
            tracing::warn!(
                "the store failed or is out of space: the next start recovers it from its log, as after a crash"
            );
            return Ok(());
        }
        self.audit.close()?;
        self.save_time()?;
        local::close(&*self.store, applier.last_sequence() + 1, applier.last_timestamp())?;
        self.store.save_state();
        if let Err(error) = self.digest.save(&self.settings.data_dir, self.store.sequence()) {
            tracing::warn!(%error, "cannot save the digest tree; the next start rebuilds it");
        }
        Ok(())
    }
}
