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
//! [`catalog`] (lists, reads and deletes backups), [`restore`](mod@restore) (also verifies them), [`timetable`],
//! [`daily`] (the default schedule), [`ended`] (what a restore must not bring back).

mod access;
mod archive;
mod catalog;
mod create;
mod daily;
mod encryption;
mod ended;
pub mod image;
mod loose;
mod making;
mod manifest;
mod name;
mod plan;
mod restore;
mod schedule;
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
use kvs_config::{BackupSchedule, Settings};
use kvs_core::UnixMillis;
use kvs_storage::records::Source;
use kvs_storage::store::RocksStore;
use thiserror::Error;
use tokio::sync::watch;

pub use access::Findings;
pub use archive::{DamageError, Progress, check_checksum};
pub use catalog::{CatalogError, Found, find, unpack};
pub use create::{CreateError, create_in};
pub use encryption::{Decrypted, KeyError, is_encrypted};
pub use ended::replay::Replayed;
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

/// The backups of a node.
pub struct Backups {
    /// `None` if the store is in memory.
    store: Option<Arc<RocksStore>>,
    first_storage: Arc<dyn BackupStorage>,
    plan: watch::Sender<Plan>,
    state: Mutex<State>,
    /// Held while a backup is made, so that a requested one waits until the daily one has given way.
    turn: tokio::sync::Mutex<()>,
    recorder: tokio::sync::Mutex<ended::recorder::Recorder>,
    unpacked: unpacked::Unpacked,
}

#[derive(Default)]
struct State {
    timetable: timetable::Timetable,
    running: Option<Arc<making::Run>>,
    last_success: Option<Backup>,
    last_duration: Option<Duration>,
    last_failure: Option<BackupFailure>,
    /// Why the target cannot be written, until a later check or a backup succeeds.
    target_fault: Option<BackupFailure>,
    /// Why the record of ended access is not current.
    record_fault: Option<BackupFailure>,
    /// Why the last daily backup had no room, until the store has a current backup or another schedule.
    skipped: Option<BackupFailure>,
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
        state.timetable.set_schedule(schedule_of(settings));
        unpacked::remove_all(&settings.data_dir);
        Ok(Self {
            store,
            first_storage: plan.storage.clone(),
            plan: watch::Sender::new(plan),
            state: Mutex::new(state),
            turn: tokio::sync::Mutex::default(),
            recorder: tokio::sync::Mutex::default(),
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
            let mut state = self.lock();
            if state.skipped.is_some() {
                state.timetable.retry_now();
            }
        }
        // The schedule is last, so that its first backup has the new target and recipients.
        self.reschedule(new);
        Ok(())
    }

    /// Applies a changed schedule.
    pub fn reschedule(&self, settings: &Settings) {
        let (schedule, mut state) = (schedule_of(settings), self.lock());
        state.skipped.take_if(|_| schedule != BackupSchedule::Daily);
        state.timetable.set_schedule(schedule);
    }

    /// Running, scheduled and past backups.
    pub fn status(&self) -> BackupStatus {
        let (target, state) = (self.present_storage().to_string(), self.lock());
        let running = state.running.as_ref().map(|run| {
            let (done, total) = run.progress.get();
            BackupProgress { name: run.name.to_string(), done, total }
        });
        let schedule = match state.timetable.schedule() {
            BackupSchedule::Daily => Some("daily".to_owned()),
            BackupSchedule::Never => None,
            BackupSchedule::At(times) => Some(times.to_string()),
        };
        // An earlier failure must not hide why the node has a problem now.
        let fault =
            state.target_fault.as_ref().or(state.record_fault.as_ref()).or(state.skipped.as_ref());
        let failure = state.last_failure.as_ref();
        let last_failure =
            if state.timetable.is_failing() { failure } else { fault.or(failure) }.cloned();
        let millis = |took: Duration| u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        BackupStatus {
            target,
            schedule,
            next: state.timetable.next(),
            running,
            last_success: state.last_success.clone(),
            last_duration: state.last_duration.map(millis),
            last_failure,
            made: state.made,
            failed: state.failed,
        }
    }

    /// Whether the last backup failed.
    pub fn is_failing(&self) -> bool {
        self.lock().timetable.is_failing()
    }

    /// Whether the last daily backup did not fit into its part of the disk.
    pub fn lacks_room(&self) -> bool {
        self.lock().skipped.is_some()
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

    /// As [`Self::find`], but also without those that any node with this storage is pruning. Those are never the newest.
    pub fn find_at(&self, now: UnixMillis) -> Result<Vec<Found>, BackupStorageError> {
        let retention = self.plan.borrow().settings.backup_retention.into();
        let mut found = self.find()?;
        let older = found.split_off(found.len().min(catalog::KEPT_BACKUPS));
        found.extend(older.into_iter().filter(|older| !older.is_being_pruned(retention, now)));
        Ok(found)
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
        self.lock().running.as_ref().is_some_and(|run| run.name == *name)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code that holds the lock can panic half-way.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Backups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Backups({})", self.present_storage())
    }
}

/// An invalid schedule was refused with the configuration.
fn schedule_of(settings: &Settings) -> BackupSchedule {
    match settings.backup_schedule.as_deref() {
        Some(text) => text.parse().unwrap_or_default(),
        // The hub has the data of an edge, whose disk is often small.
        None if settings.edge_file.is_some() => BackupSchedule::Never,
        None => BackupSchedule::Daily,
    }
}
