//! Finds an unusable `backup_target` at the start and after a change, instead of when the first backup is due.

use std::sync::Arc;
use std::time::Duration;

use kvs_client::BackupFailure;
use kvs_core::causes::with_causes;

use super::{BackupName, Backups, Plan};
use crate::database::Database;

const RETRY_INTERVAL: Duration = Duration::from_secs(30);

impl Backups {
    pub fn has_unusable_target(&self) -> bool {
        self.lock().target_fault.is_some()
    }

    pub(super) async fn check_target(self: Arc<Self>, database: Arc<Database>) {
        let mut plans = self.plan.subscribe();
        loop {
            let plan = plans.borrow_and_update().clone();
            let checking = async {
                if plan.settings.backup_target.is_some() {
                    self.write_until_it_works(&plan, &database).await;
                }
                self.lock().target_fault = None;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = checking => {}
                _sender_is_here = plans.changed() => {}
            }
        }
    }

    /// Writes a small file. A list would not show that a target is read-only.
    async fn write_until_it_works(&self, plan: &Plan, database: &Database) {
        let name = format!("{}check", BackupName::prefix(database.identity().node));
        loop {
            let (storage, file, stop) =
                (plan.storage.clone(), name.clone(), database.lifecycle().ending_tasks().clone());
            let checking = kvs_system::task::spawn_blocking(move || {
                let written = storage.write(&file, &stop, &mut |out| out.write_all(b"\n"));
                // A bucket may forbid deletes to protect its backups.
                written.map(|()| drop(storage.delete(&file)))
            });
            let Ok(Err(error)) = checking.await else { break };
            let fault = BackupFailure {
                name: name.clone(),
                at: database.now().0,
                reason: with_causes(&error),
            };
            self.lock().target_fault = Some(fault);
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}
