//! Starts the backups that the [timetable](super::timetable) asks for.

use std::sync::Arc;
use std::time::Duration;

use kvs_config::BackupSchedule;
use kvs_core::UnixMillis;
use kvs_core::causes::with_causes;
use kvs_system::task::spawn_blocking;

use super::storage::BackupStorageError;
use super::{Backups, Found, daily};
use crate::database::Database;

/// Interval between checks of the schedule.
const CHECK_EVERY: Duration = Duration::from_millis(250);

impl Backups {
    /// Runs the schedule until the node stops. `may_begin` tells whether the node has the current data of its cluster.
    pub async fn run_schedule(
        self: Arc<Self>,
        database: Arc<Database>,
        may_begin: impl Fn() -> bool + Send,
    ) {
        let lifecycle = database.lifecycle();
        lifecycle.spawn_until_stop(self.clone().check_target(database.clone()));
        lifecycle.spawn(self.clone().record_endings(database.clone()));
        let mut ticks = kvs_system::time::ticks(CHECK_EVERY);
        let last = self.find_last(&database).await;
        let identity = database.identity();
        let lead = if self.is_daily() { daily::stagger(identity.node) } else { Duration::ZERO };
        let last = last.unwrap_or(identity.first_started.before(lead));
        self.lock().timetable.resume(last, database.now());
        while lifecycle.ending_tasks().run_until_cancelled(ticks.tick()).await.is_some() {
            let (now, uptime) = (database.now(), database.uptime());
            let is_due = self.lock().timetable.advance(now, uptime);
            if is_due && may_begin() && self.lock().running.is_none() {
                self.begin_if_needed(&database).await;
            }
        }
    }

    pub(super) fn is_daily(&self) -> bool {
        *self.lock().timetable.schedule() == BackupSchedule::Daily
    }

    async fn begin_if_needed(self: &Arc<Self>, database: &Arc<Database>) {
        let is_daily = self.is_daily();
        // Only a backup that succeeds ends the problem of one that has failed.
        if is_daily
            && !self.is_failing()
            && let Some(covered) = self.covered(database).await
        {
            let mut state = self.lock();
            state.timetable.began(covered);
            state.skipped = None;
        } else if !database.lifecycle().ending_tasks().is_cancelled() {
            let _still_due = self.start(database, is_daily);
        }
    }

    /// See [`daily::covered`]. After an error, the backup is attempted, and reports it.
    async fn covered(self: &Arc<Self>, database: &Arc<Database>) -> Option<UnixMillis> {
        let found = self.find_until_stop(database).await?.unwrap_or_default();
        let database = database.clone();
        spawn_blocking(move || daily::covered(&database, &found)).await.ok()?.ok()?
    }

    /// The time of this node's last backup, which also becomes part of the status. Backups dated in the future are ignored.
    async fn find_last(self: &Arc<Self>, database: &Database) -> Option<UnixMillis> {
        let found = self.find_until_stop(database).await?.inspect_err(|error| {
            let reason = with_causes(error);
            tracing::warn!(reason, "the time of the last backup cannot be read");
        });
        let (found, node) = (found.ok()?, database.identity().node);
        let own = found
            .iter()
            .filter(|found| found.name.is_of(node) && found.name.time() <= Some(database.now()));
        let last = own.filter(|found| found.manifest.is_ok()).map(Found::view).next()?;
        let created = last.created.map(UnixMillis);
        self.lock().last_success.get_or_insert(last);
        created
    }

    async fn find_until_stop(
        self: &Arc<Self>,
        database: &Database,
    ) -> Option<Result<Vec<Found>, BackupStorageError>> {
        let backups = self.clone();
        let finding = spawn_blocking(move || backups.find());
        database.lifecycle().ending_tasks().run_until_cancelled(finding).await?.ok()
    }
}
