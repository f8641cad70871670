//! Where backups go, for whom they are encrypted, and how long they stay. These settings only change together.

use std::sync::Arc;

use kvs_config::Settings;
use kvs_core::causes::with_causes;
use tokio::runtime::Handle;

use super::storage::{self, BackupStorage, BackupStorageError};
use super::{BackupName, CatalogError, CreateError, catalog, create};
use crate::database::Database;

#[derive(Clone)]
pub(super) struct Plan {
    /// The settings that the node started with, updated with the present backup settings.
    pub(super) settings: Arc<Settings>,
    pub(super) storage: Arc<dyn BackupStorage>,
}

impl Plan {
    pub(super) fn new(settings: &Settings) -> Result<Self, BackupStorageError> {
        let storage = storage::of_settings(settings, Handle::current())?;
        Ok(Self { settings: Arc::new(settings.clone()), storage })
    }

    /// The plan for these settings, if it is another one.
    pub(super) fn changed_to(&self, new: &Settings) -> Result<Option<Self>, BackupStorageError> {
        let mut changed = kvs_config::diff(&self.settings, new).reloaded;
        changed.retain(|name| name.starts_with("backup_") && *name != "backup_schedule");
        let mut settings = Settings::clone(&self.settings);
        settings.adopt(new, &changed);
        (!changed.is_empty()).then(|| Self::new(&settings)).transpose()
    }

    /// Removes what an interrupted backup left. If that fails, the next backup tries again. The new one does not depend
    /// on it, and can wait longer for a busy S3.
    pub(super) fn remove_interrupted(&self, database: &Database) {
        if let Err(error) = catalog::remove_interrupted(&*self.storage, database.identity().node) {
            tracing::warn!(reason = with_causes(&error), "an interrupted backup was not removed");
        }
    }

    /// Deletes backups older than `backup_retention`, except for the newest, and the `surplus` of the `daily` ones.
    /// Fails only if the new backup turns out to be damaged.
    pub(super) fn delete_old(
        &self,
        database: &Database,
        new: &BackupName,
        made: &create::Made,
        (daily, surplus): (&[BackupName], &[BackupName]),
    ) -> Result<(), CreateError> {
        let (kept, stop) = ((database.identity().node, new), database.lifecycle().ending_tasks());
        let since = database.safe_time().before(self.settings.backup_retention.into());
        let retention = catalog::Retention { count: catalog::KEPT_BACKUPS, since, daily, surplus };
        match catalog::prune(&*self.storage, kept, made.encrypted.as_ref(), retention, stop) {
            Ok(old) => {
                for name in old {
                    if surplus.contains(&name) {
                        tracing::info!(backup = %name, "a daily backup takes too much of the disk: deleted");
                    } else {
                        tracing::info!(backup = %name, "a backup is older than backup_retention: deleted");
                    }
                }
            }
            Err(CatalogError::BackupStorage(error)) => {
                tracing::warn!(reason = with_causes(&error), "old backups were not deleted");
            }
            Err(_) if stop.is_cancelled() => {}
            Err(error) => return Err(CreateError::ReadBack(error)),
        }
        Ok(())
    }
}
