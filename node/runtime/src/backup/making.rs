//! One backup of a running node, from its request to its result.

use std::sync::Arc;
use std::time::Duration;

use kvs_client::{Backup, BackupFailure};
use kvs_core::UnixMillis;
use kvs_core::causes::with_causes;
use kvs_storage::store::RocksStore;
use kvs_system::task::spawn_blocking;
use kvs_system::time::monotonic;
use tokio_util::sync::CancellationToken;

use super::create::{self, CreateError, CreateOptions, Made};
use super::daily::{self, Ledger};
use super::{BackupName, Backups, BeginError, Found, Progress};
use crate::database::Database;

/// A backup that is being made.
pub(super) struct Run {
    pub(super) name: BackupName,
    pub(super) progress: Progress,
    at: UnixMillis,
    /// Whether it is one of the default schedule, which nobody has asked for.
    is_daily: bool,
    stop: CancellationToken,
}

impl Run {
    fn failure(&self, database: &Database, reason: String) -> BackupFailure {
        BackupFailure { name: self.name.to_string(), at: database.now().0, reason }
    }
}

impl Backups {
    /// Starts a backup in the background. The node must have all data of its cluster.
    pub fn begin(self: &Arc<Self>, database: &Arc<Database>) -> Result<BackupName, BeginError> {
        self.start(database, false)
    }

    /// A daily backup gives way to any other, since a caller cannot foresee it.
    pub(super) fn start(
        self: &Arc<Self>,
        database: &Arc<Database>,
        is_daily: bool,
    ) -> Result<BackupName, BeginError> {
        if database.lifecycle().is_restart_requested() {
            return Err(BeginError::NotCaughtUp);
        }
        let store = self.store.clone().ok_or(BeginError::NotOnDisk)?;
        let (at, stop) = (database.now(), database.lifecycle().ending_tasks().child_token());
        let name = BackupName::new(database.identity().node, at);
        let progress = Progress::default();
        let run = Arc::new(Run { name: name.clone(), progress, at, is_daily, stop });
        let mut state = self.lock();
        match &state.running {
            Some(other) if other.is_daily && !is_daily => other.stop.cancel(),
            Some(other) => return Err(BeginError::Busy(other.name.clone())),
            None => {}
        }
        state.running = Some(run.clone());
        state.timetable.began(at);
        drop(state);
        database.lifecycle().spawn(self.clone().make(database.clone(), store, run));
        Ok(name)
    }

    async fn make(self: Arc<Self>, database: Arc<Database>, store: Arc<RocksStore>, run: Arc<Run>) {
        let _turn = self.turn.lock().await;
        let began = monotonic();
        let making = spawn_blocking({
            let (backups, database, run) = (self.clone(), database.clone(), run.clone());
            move || backups.write(&database, &store, &run)
        });
        let made = making.await.unwrap_or_else(|error| Err(error.into()));
        let (name, took) = (run.name.clone(), began.elapsed());
        match made {
            Ok(Made { manifest, encrypted }) => {
                let (bytes, is_encrypted) =
                    (encrypted.as_ref().unwrap_or(&manifest.archive).size, encrypted.is_some());
                tracing::info!(backup = %name, bytes, encrypted = is_encrypted, ?took, "a backup was made");
                self.record_anew(&database).await;
                let made = Found { name, size: bytes, is_encrypted, manifest: Ok(manifest) };
                self.done(&run, made.view(), took);
            }
            Err(_) if run.is_daily && run.stop.is_cancelled() => {}
            Err(error @ CreateError::NoRoom(_)) => {
                tracing::warn!(backup = %name, reason = %error, "a daily backup was skipped");
                self.skipped(&run, run.failure(&database, error.to_string()));
            }
            Err(error) => {
                let reason = with_causes(&error);
                tracing::error!(backup = %name, reason, "a backup was not made");
                self.failed(&run, &database, reason);
            }
        }
    }

    /// Makes a backup, then deletes old ones. Blocks.
    fn write(
        &self,
        database: &Database,
        store: &RocksStore,
        run: &Run,
    ) -> Result<Made, CreateError> {
        let plan = self.plan.borrow().clone();
        plan.remove_interrupted(database);
        let mut ledger = Ledger::read(store)?;
        let earlier = if run.is_daily { ledger.present(&*plan.storage) } else { Vec::new() };
        let share = || daily::share(&plan.settings, daily::total_size(&earlier));
        let room = if run.is_daily { share() } else { u64::MAX };
        // It precedes the snapshot, so that a write in between counts as a change. The backup itself reports damage.
        let content =
            (run.is_daily || self.is_daily()).then(|| daily::content(store, run.at, &run.stop));
        let made = create::create(&CreateOptions {
            store,
            data_dir: &database.settings().data_dir,
            storage: &*plan.storage,
            name: &run.name,
            node_name: &database.name(),
            recipients: &plan.settings.backup_recipients,
            at: run.at,
            room,
            stop: &run.stop,
            progress: &run.progress,
        })?;
        if let Some(content) = content
            && let Err(error) =
                ledger.save(store, (&run.name, run.is_daily), content.unwrap_or_default())
        {
            tracing::warn!(%error, "cannot note a backup, so the next daily one may be needless");
        }
        let surplus = daily::surplus(&earlier, made.manifest.archive.size, room);
        plan.delete_old(database, &run.name, &made, (&ledger.daily(), &surplus))?;
        Ok(made)
    }

    fn done(&self, run: &Arc<Run>, backup: Backup, took: Duration) {
        let mut state = self.lock();
        state.made += 1;
        (state.target_fault, state.skipped) = (None, None);
        state.timetable.end_retries();
        state.last_success = Some(backup);
        state.last_duration = Some(took);
        state.running.take_if(|running| Arc::ptr_eq(running, run));
    }

    /// Nothing is broken, and another attempt would only read the whole store again, so the next one is due in a day.
    fn skipped(&self, run: &Arc<Run>, why: BackupFailure) {
        let mut state = self.lock();
        state.skipped = Some(why);
        state.timetable.end_retries();
        state.running.take_if(|running| Arc::ptr_eq(running, run));
    }

    fn failed(&self, run: &Arc<Run>, database: &Database, reason: String) {
        let mut state = self.lock();
        state.failed += 1;
        state.timetable.failed(database.uptime());
        (state.last_failure, state.skipped) = (Some(run.failure(database, reason)), None);
        state.running.take_if(|running| Arc::ptr_eq(running, run));
    }
}
