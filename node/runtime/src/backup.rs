//! Backups of a running node, one at a time, on demand and by schedule.
//!
//! A backup `NAME` consists of two files: `NAME.tar.zst` with the files of the store, and `NAME.manifest.json` with
//! their hashes. Each appears complete or not at all, and an archive is usable without its manifest. With `backup_recipients`, the first
//! file is [encrypted](encryption), and is named `NAME.tar.zst.age`.
//!
//! A backup copies files instead of exporting values. This takes one pass, keeps the history, and is restored as fast
//! as the disk writes.
//!
//! Reading order: [`Manifest`], [`storage`] (where backups are), [`archive`] (files to bytes and back), [`create`],
//! [`catalog`] (lists, reads and deletes backups), [`restore`](mod@restore) (also verifies them), [`timetable`].

mod access;
mod archive;
mod catalog;
mod create;
mod encryption;
pub mod image;
mod loose;
mod manifest;
mod name;
mod plan;
mod restore;
pub mod start_over;
pub mod storage;
mod target_check;
#[cfg(test)]
mod tests;
mod timetable;
mod unpacked;

use std::fmt;
use std::io::Read;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_client::{Backup, BackupFailure, BackupProgress, BackupStatus};
use kvs_config::{Schedule, Settings};
use kvs_core::UnixMillis;
use kvs_core::causes::with_causes;
use kvs_storage::records::Source;
use kvs_storage::store::RocksStore;
use thiserror::Error;
use tokio::sync::watch;

pub use access::Findings;
pub use archive::{DamageError, Progress, check_checksum};
pub use catalog::{CatalogError, Found, find, unpack};
pub use create::{CreateError, create_in};
pub use encryption::{Decrypted, KeyError, is_encrypted};
use kvs_system::time::monotonic;
pub use loose::{LooseArchive, LooseError};
pub use manifest::{Manifest, ManifestError};
pub use name::BackupName;
use plan::Plan;
pub use restore::{
    RestoreError, RestoreOptions, Restored, check_restore_finished, forget_restore, private_folder,
    restore, verify,
};
use storage::{BackupStorage, BackupStorageError, Stored};

use crate::database::Database;

/// Interval between checks of the schedule.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// The backups of a node.
pub struct Backups {
    /// `None` if the store is in memory.
    store: Option<Arc<RocksStore>>,
    first_storage: Arc<dyn BackupStorage>,
    plan: watch::Sender<Plan>,
    state: Mutex<State>,
    unpacked: unpacked::Unpacked,
}

#[derive(Default)]
struct State {
    timetable: timetable::Timetable,
    running: Option<(BackupName, Arc<Progress>)>,
    last_success: Option<Backup>,
    last_duration: Option<Duration>,
    last_failure: Option<BackupFailure>,
    /// Why the target cannot be written, until a later check or a backup succeeds.
    target_fault: Option<BackupFailure>,
    made: u64,
    failed: u64,
}

/// Why no backup was started.
#[derive(Debug, Error)]
pub enum BeginError {
    #[error("backup {0} is being made, and a node makes only one at a time")]
    Busy(BackupName),
    #[error("this node has not caught up with its cluster yet; another one may make a backup")]
    NotCaughtUp,
    #[error("the store is not on disk")]
    NotOnDisk,
}

impl Backups {
    /// Must be called within a Tokio runtime.
    pub fn new(
        settings: &Settings,
        store: Option<Arc<RocksStore>>,
    ) -> Result<Self, BackupStorageError> {
        let plan = Plan::new(settings)?;
        let mut state = State::default();
        state.timetable.schedule = schedule_of(settings);
        unpacked::remove_all(&settings.data_dir);
        Ok(Self {
            store,
            first_storage: plan.storage.clone(),
            plan: watch::Sender::new(plan),
            state: Mutex::new(state),
            unpacked: unpacked::Unpacked::default(),
        })
    }

    /// The storage of the settings that the node has started with.
    pub fn storage(&self) -> &Arc<dyn BackupStorage> {
        &self.first_storage
    }

    fn present_storage(&self) -> Arc<dyn BackupStorage> {
        self.plan.borrow().storage.clone()
    }

    /// Applies all settings of backups, or none. A running backup keeps the earlier ones.
    pub fn reconfigure(&self, new: &Settings) -> Result<(), BackupStorageError> {
        let changed = self.plan.borrow().changed_to(new)?;
        if let Some(plan) = changed {
            self.plan.send_replace(plan);
        }
        // The schedule is last, so that its first backup has the new target and recipients.
        self.reschedule(new);
        Ok(())
    }

    /// Applies a changed schedule.
    pub fn reschedule(&self, settings: &Settings) {
        self.lock().timetable.schedule = schedule_of(settings);
    }

    /// Running, scheduled and past backups.
    pub fn status(&self) -> BackupStatus {
        let (target, state) = (self.present_storage().to_string(), self.lock());
        let running = state.running.as_ref().map(|(name, progress)| {
            let (done, total) = progress.get();
            BackupProgress { name: name.to_string(), done, total }
        });
        let millis = |took: Duration| u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        BackupStatus {
            target,
            schedule: state.timetable.schedule.as_ref().map(ToString::to_string),
            next: state.timetable.next(),
            running,
            last_success: state.last_success.clone(),
            last_duration: state.last_duration.map(millis),
            last_failure: state.last_failure.clone().or_else(|| state.target_fault.clone()),
            made: state.made,
            failed: state.failed,
        }
    }

    /// Whether the last backup failed.
    pub fn is_failing(&self) -> bool {
        self.lock().timetable.is_failing()
    }

    /// Whether a scheduled backup has long been unable to begin.
    pub fn is_overdue(&self, uptime: Duration) -> bool {
        self.lock().timetable.is_overdue(uptime)
    }

    /// Lists the backups, except for one that is being made. Blocks.
    pub fn find(&self) -> Result<Vec<Found>, BackupStorageError> {
        let mut found = catalog::find(&*self.present_storage())?;
        found.retain(|found| found.manifest.is_ok() || !self.is_making(&found.name));
        Ok(found)
    }

    /// As [`Self::find`], but also without those that any node with this storage is pruning. That is never the newest.
    pub fn find_at(&self, now: UnixMillis) -> Result<Vec<Found>, BackupStorageError> {
        let retention = self.plan.borrow().settings.backup_retention.into();
        let mut found = self.find()?.into_iter();
        let newest = found.next().into_iter();
        Ok(newest.chain(found.filter(|older| !older.is_being_pruned(retention, now))).collect())
    }

    /// The archive of a backup with its name and size, if it exists. Blocks.
    pub fn open_archive(
        &self,
        name: &BackupName,
    ) -> Result<Option<(impl Read + Send + use<>, Stored)>, BackupStorageError> {
        let storage = self.present_storage();
        let files = storage.list()?.into_iter();
        let found = files
            .filter(|it| BackupName::of_archive(&it.file).as_ref() == Some(name))
            .min_by_key(|it| it.file.len());
        let Some(stored) = found else { return Ok(None) };
        let manifest = catalog::read_manifest(&*storage, name).ok();
        let is_encrypted = stored.file != name.archive();
        let complete =
            manifest.and_then(|it| catalog::complete_size(&*storage, name, is_encrypted, &it));
        if complete.is_some_and(|size| size != stored.size) {
            let what = format!("serve {name}, whose size does not match its manifest, from");
            return Err(BackupStorageError::failed(&storage, what, "the backup is damaged"));
        }
        Ok(Some((storage.open(&stored.file)?, stored)))
    }

    /// Deletes a backup, and returns whether it existed. Blocks.
    pub fn delete(&self, name: &BackupName) -> Result<bool, BackupStorageError> {
        let deleted = catalog::delete(&*self.present_storage(), name)?;
        let mut state = self.lock();
        if state.last_success.as_ref().is_some_and(|last| last.name == name.as_str()) {
            state.last_success = None;
        }
        Ok(deleted)
    }

    /// The records of a backup, or why they cannot be read. Returns nothing while it is still being unpacked.
    pub async fn open(
        &self,
        database: &Arc<Database>,
        name: BackupName,
    ) -> Option<Result<Source, String>> {
        self.unpacked.open(database, &self.present_storage(), name).await
    }

    /// Whether this backup is being made.
    pub fn is_making(&self, name: &BackupName) -> bool {
        self.lock().running.as_ref().is_some_and(|(running, _)| running == name)
    }

    /// Starts a backup in the background. The node must have all data of its cluster.
    pub fn begin(self: &Arc<Self>, database: &Arc<Database>) -> Result<BackupName, BeginError> {
        if database.lifecycle().is_restart_requested() {
            return Err(BeginError::NotCaughtUp);
        }
        let store = self.store.clone().ok_or(BeginError::NotOnDisk)?;
        let at = database.now();
        let name = BackupName::new(database.identity().node, at);
        let progress = Arc::new(Progress::default());
        let mut state = self.lock();
        if let Some((running, _)) = &state.running {
            return Err(BeginError::Busy(running.clone()));
        }
        state.running = Some((name.clone(), progress.clone()));
        state.timetable.began(at);
        drop(state);
        let making = self.clone().make(database.clone(), store, name.clone(), at, progress);
        database.lifecycle().spawn(making);
        Ok(name)
    }

    /// Makes a backup, then deletes old ones.
    async fn make(
        self: Arc<Self>,
        database: Arc<Database>,
        store: Arc<RocksStore>,
        name: BackupName,
        at: UnixMillis,
        progress: Arc<Progress>,
    ) {
        let began = monotonic();
        let making = kvs_system::task::spawn_blocking({
            let (plan, database, name) =
                (self.plan.borrow().clone(), database.clone(), name.clone());
            move || {
                let options = create::CreateOptions {
                    store: &store,
                    data_dir: &database.settings().data_dir,
                    storage: &*plan.storage,
                    name: &name,
                    node_name: &database.name(),
                    recipients: &plan.settings.backup_recipients,
                    at,
                    stop: database.lifecycle().ending_tasks(),
                    progress: &progress,
                };
                plan.remove_interrupted(&database);
                let made = create::create(&options)?;
                plan.delete_old(&database, &name, &made)?;
                Ok::<_, CreateError>(made)
            }
        });
        match making.await {
            Ok(Ok(create::Made { manifest, encrypted })) => {
                let took = began.elapsed();
                let (bytes, is_encrypted) =
                    (encrypted.as_ref().unwrap_or(&manifest.archive).size, encrypted.is_some());
                tracing::info!(backup = %name, bytes, encrypted = is_encrypted, ?took, "a backup was made");
                let made = Found { name, size: bytes, is_encrypted, manifest: Ok(manifest) };
                self.done(made.view(), took);
            }
            Ok(Err(error)) => {
                let reason = with_causes(&error);
                tracing::error!(backup = %name, reason, "a backup was not made");
                self.failed(&name, &database, reason);
            }
            Err(error) => self.failed(&name, &database, error.to_string()),
        }
    }

    /// Runs the schedule until the node stops. `begin` calls [`Self::begin`] if the node may make a backup now.
    pub async fn run_schedule(self: Arc<Self>, database: Arc<Database>, begin: impl Fn() + Send) {
        database.lifecycle().spawn_until_stop(self.clone().check_target(database.clone()));
        let mut ticks = kvs_system::time::ticks(CHECK_EVERY);
        let last = self.find_last(&database).await.unwrap_or(database.identity().first_started);
        self.lock().timetable.resume(last, database.now());
        while database.lifecycle().ending_tasks().run_until_cancelled(ticks.tick()).await.is_some()
        {
            let (now, uptime) = (database.now(), database.uptime());
            let is_due = self.lock().timetable.advance(now, uptime);
            if is_due {
                begin();
            }
        }
    }

    /// The time of this node's last backup, which also becomes part of the status. Backups dated in the future are ignored.
    async fn find_last(self: &Arc<Self>, database: &Database) -> Option<UnixMillis> {
        let backups = self.clone();
        let finding = kvs_system::task::spawn_blocking(move || backups.find());
        let found =
            match database.lifecycle().ending_tasks().run_until_cancelled(finding).await?.ok()? {
                Ok(found) => found,
                Err(error) => {
                    let reason = with_causes(&error);
                    tracing::warn!(reason, "the time of the last backup cannot be read");
                    return None;
                }
            };
        let node = database.identity().node;
        let own = found
            .iter()
            .filter(|found| found.name.is_of(node) && found.name.time() <= Some(database.now()));
        let last = own.filter(|found| found.manifest.is_ok()).map(Found::view).next()?;
        let created = last.created.map(UnixMillis);
        self.lock().last_success.get_or_insert(last);
        created
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code that holds the lock can panic half-way.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn done(&self, manifest: Backup, took: Duration) {
        let mut state = self.lock();
        state.made += 1;
        state.target_fault = None;
        state.timetable.succeeded();
        state.last_success = Some(manifest);
        state.last_duration = Some(took);
        state.running = None;
    }

    fn failed(&self, name: &BackupName, database: &Database, reason: String) {
        let mut state = self.lock();
        state.failed += 1;
        state.timetable.failed(database.uptime());
        state.last_failure =
            Some(BackupFailure { name: name.to_string(), at: database.now().0, reason });
        state.running = None;
    }
}

impl fmt::Debug for Backups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Backups({})", self.present_storage())
    }
}

/// An invalid schedule was refused with the configuration.
fn schedule_of(settings: &Settings) -> Option<Schedule> {
    Schedule::with_zone(settings.backup_schedule.as_deref()?).ok()
}
