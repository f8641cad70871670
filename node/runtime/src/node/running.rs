//! Starts and stops a node.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use kvs_config::Settings;
use kvs_core::members::MemberState;
use kvs_core::timekeeper::OtherClocks;
use kvs_storage::local;
use kvs_storage::store::{DiskSpace, OpenError, RocksOptions, RocksStore, Store, StoreError};
use kvs_storage::writer::WriterThread;
use kvs_system::data_dir::DataLock;
use kvs_system::open_files::OpenFiles;
use kvs_system::time::Clock;
use thiserror::Error;

use crate::auth::identities::Identities;
use crate::auth::rate_limiter::RateLimiter;
use crate::backup::image::{self, ImageError};
use crate::backup::start_over::{self, StartOverError};
use crate::backup::storage::BackupStorageError;
use crate::backup::{self, Backups};
use crate::cluster::replication::stored_members;
use crate::cluster::{self, ClusterError, ClusterSlot};
use crate::database::{Opened, StartDatabaseError, purge_without_cluster};
use crate::node::loaded::LoadedFiles;
use crate::node::plain_http::PlainHttp;
use crate::node::{DenialCounts, Node};
use crate::node::{accounts, edge, file_checks, misdated, problems, receipts};

/// How long a node that stops waits for each of its parts, in addition to `drain_timeout` for its
/// clients.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a node that stops waits until another one has its last writes.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

/// A node did not start. Nothing was changed.
#[derive(Debug, Error)]
pub enum StartError {
    #[error(transparent)]
    Open(#[from] OpenError),
    /// Only for a new node: one with data can still be read on a full disk.
    #[error(
        "the disk of {data_dir} is too small for a new node: {} MiB are free, and `disk_reserve` keeps \
         {} MiB free; use a larger disk or set a smaller `disk_reserve`",
        .room.free >> 20, .room.reserve >> 20, data_dir = .data_dir.display()
    )]
    NoRoom { data_dir: PathBuf, room: DiskSpace },
    /// Only for a new node, which has nothing to serve, and whose pulled prefixes would look empty.
    #[error(
        "{0}; store the output of `kvs edge invite` in that file or its Secret, or remove the setting `edge_file`"
    )]
    Invitation(String),
    #[error("cannot start a thread")]
    Thread(#[source] io::Error),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error(transparent)]
    Backups(#[from] BackupStorageError),
    #[error(transparent)]
    StartOver(#[from] StartOverError),
    #[error(transparent)]
    Image(#[from] ImageError),
}

/// A node that was started, and must be stopped by [`Running::stop`].
#[derive(Debug)]
pub struct Running {
    pub node: Arc<Node>,
    writer: WriterThread,
    _lock: DataLock,
}

impl Running {
    /// Call within a Tokio runtime.
    pub fn start(settings: Settings, clock: Arc<dyn Clock>) -> Result<Self, StartError> {
        let client = SocketAddr::new(settings.bind_address, settings.port);
        Self::start_at(settings, clock, client)
    }

    /// `client` is the address for clients.
    pub fn start_at(
        settings: Settings,
        clock: Arc<dyn Clock>,
        client: SocketAddr,
    ) -> Result<Self, StartError> {
        OpenFiles::raise();
        let lock = DataLock::take(&settings.data_dir).map_err(OpenError::from)?;
        let store = Arc::new(open_store(&settings)?);
        image::resume(&store, &settings, clock.now())?;
        start_over::before_start(&store, &settings, clock.now())?;
        image::before_start(&store, &settings, clock.now())?;
        let backups = Backups::new(&settings, Some(store.clone()))?;
        let running = Self::start_on(store.clone(), backups, lock, settings, clock, client)?;
        file_checks::start(&running.node, store);
        Ok(running)
    }

    /// Starts with a store that is open, and whose directory is locked.
    pub(crate) fn start_on(
        store: Arc<dyn Store>,
        backups: Backups,
        lock: DataLock,
        settings: Settings,
        clock: Arc<dyn Clock>,
        client: SocketAddr,
    ) -> Result<Self, StartError> {
        let data_dir = settings.data_dir.clone();
        let opened = Opened::new(store, &settings, clock.now())?;
        let plan = cluster::plan(&settings, opened.store(), opened.identity())?;
        let failed = |error: StoreError| OpenError::Failed {
            path: data_dir.clone(),
            reason: error.to_string(),
        };
        let me = opened.identity().node;
        let members = stored_members(opened.store()).map_err(failed)?;
        let has_other_members = members.joined().any(|member| member.node != me);
        let is_only_node = plan.is_none() && !has_other_members;
        let (database, thread) = opened.start(settings, clock).map_err(|error| match error {
            StartDatabaseError::Store(error) => failed(error).into(),
            StartDatabaseError::Thread(error) => StartError::Thread(error),
        })?;
        // Before the first request, and also if clustering is switched off.
        if members.get(me).is_some_and(|member| member.state == MemberState::Left) {
            database.finish_leaving();
        }
        if plan.is_none() {
            database
                .clock()
                .note_other_clocks(&OtherClocks { has_other_members, ..OtherClocks::default() });
        }
        let clock: Arc<dyn Clock> = database.clock();
        let slot = Arc::new(ClusterSlot::default());
        let node = Arc::new(Node {
            identities: Identities::new(database.settings(), &clock),
            rate_limiter: RateLimiter::new(database.settings(), clock),
            backups: Arc::new(backups),
            file_faults: file_checks::FileFaults::default(),
            is_clustered: plan.is_some(),
            cluster: slot.clone(),
            database: database.clone(),
            denials: DenialCounts::default(),
            loaded: LoadedFiles::default(),
            plain_http: PlainHttp::default(),
            probes: problems::Probes::default(),
        });
        let auth = database.settings().auth_enabled;
        node.update_plain_http(database.settings());
        let needs_ca = !database.settings().bind_address.is_loopback();
        if (auth || needs_ca) && plan.is_none() {
            let file = cluster::standalone_cluster_file(database.settings())?;
            database.authenticator().set_cluster_file(&file);
        }
        if auth || plan.is_some() {
            database.lifecycle().spawn_until_stop(accounts::maintain(node.clone()));
        }
        let scheduled = node.clone();
        // The newest backup in a shared target must not be one of old data.
        let may_begin = move || scheduled.is_synced() && !scheduled.database().admin().has_left();
        let schedule = node.backups().clone().run_schedule(database.clone(), may_begin);
        database.lifecycle().spawn(schedule);
        if let Some(plan) = plan {
            cluster::start(&database, &slot, plan, client)?;
        } else if is_only_node {
            // With other members, clustering is only switched off: they still have to receive deletes.
            database.lifecycle().spawn_until_stop(purge_without_cluster(database.clone()));
        }
        database.lifecycle().spawn_until_stop(receipts::maintain(node.clone()));
        database.lifecycle().spawn_until_stop(super::roll_calls::maintain(node.clone()));
        database.lifecycle().spawn_until_stop(misdated::share(node.clone()));
        edge::runner::start(&node);
        edge::clients::start(&node);
        database.lifecycle().spawn_until_stop(edge::members::announce(node.clone()));
        database.lifecycle().spawn_until_stop(problems::log_changes(node.clone()));
        Ok(Self { node, writer: thread, _lock: lock })
    }

    /// Waits until another node has the last writes, ends all tasks, commits accepted writes and closes the store.
    /// The server for clients must have ended. After an error, the next start is one after a crash: no acknowledged
    /// write is lost.
    pub async fn stop(self) -> Result<(), StoreError> {
        if let Some(cluster) = self.node.cluster.get() {
            // A node that has left handed everything over before.
            let is_handed_over = self.node.database().admin().has_left()
                || cluster.hand_over(self.node.database(), HAND_OVER_TIMEOUT).await.is_some();
            if !is_handed_over && !cluster.engine.latest().coverage.others_with_data.is_empty() {
                tracing::info!(
                    "no other member has confirmed the last writes of this node: keep its disk until it runs again"
                );
            }
            cluster.announce_stop().await;
        }
        self.node.database().lifecycle().ending_tasks().cancel();
        self.node.database().lifecycle().tasks().close();
        with_timeout("tasks", self.node.database().lifecycle().tasks().wait()).await;
        if let Some(cluster) = self.node.cluster.get() {
            with_timeout("replication", cluster.stop()).await;
        }
        let Self { node, writer, _lock } = self;
        let stopped = kvs_system::task::spawn_blocking(move || node.database().close(writer));
        stopped.await.unwrap_or_else(|error| Err(StoreError::Failed(error.to_string())))
    }
}

/// Gives up after [`STOP_TIMEOUT`]: a part that hangs must not keep the store from being closed. Once it
/// is closed, that part cannot write any more.
async fn with_timeout(part: &'static str, stopping: impl Future<Output = ()>) {
    if tokio::time::timeout(STOP_TIMEOUT, stopping).await.is_err() {
        tracing::error!(part, "not stopped within {STOP_TIMEOUT:?}: stopping without it");
    }
}

/// Changes no file until the store and its secrets are known to be complete.
fn open_store(settings: &Settings) -> Result<RocksStore, StartError> {
    let data_dir = &settings.data_dir;
    backup::check_restore_finished(data_dir)?;
    if !RocksStore::is_in(data_dir) {
        check_room(settings)?;
        let invitation = settings.edge_file.as_deref().map(edge::load_invitation);
        invitation.transpose().map_err(StartError::Invitation)?;
    }
    let store = RocksStore::open_if(data_dir, &rocks_options(settings), |store| {
        // The rows of a later release may look damaged.
        if let Err(newer @ OpenError::Newer { .. }) = local::check_format(store, data_dir) {
            return Err(newer.into());
        }
        if let Some(reason) = store.damage()
            && Opened::check_readable(store).and(stored_members(store)).is_err()
        {
            return Err(OpenError::Damaged { path: RocksStore::directory(data_dir), reason }.into());
        }
        // An invitation takes the place of the cluster file.
        if !data_dir.join(start_over::INVITATION).exists() {
            cluster::check_own_file(settings, store)?;
        }
        Ok::<_, StartError>(())
    })?;
    backup::forget_restore(data_dir)?;
    Ok(store)
}

/// Refuses to create a store on a disk that is too small for any value.
fn check_room(settings: &Settings) -> Result<(), StartError> {
    let data_dir = &settings.data_dir;
    let reserve = settings.disk_reserve.as_len() as u64;
    match DiskSpace::of(data_dir, reserve) {
        Ok(room) if !room.allows_writes() => {
            Err(StartError::NoRoom { data_dir: data_dir.clone(), room })
        }
        // If the free space is unknown, the first write finds out.
        Ok(_) | Err(_) => Ok(()),
    }
}

pub(crate) fn rocks_options(settings: &Settings) -> RocksOptions {
    RocksOptions {
        block_cache: settings.block_cache.as_len(),
        write_buffer: settings.write_buffer.as_len(),
        disk_reserve: settings.disk_reserve.as_len() as u64,
    }
}

#[cfg(any(test, feature = "testing"))]
mod testing;
#[cfg(test)]
mod tests;
