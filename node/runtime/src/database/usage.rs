//! Counts the prefixes of quotas, and finds what takes the space of a disk that fills up.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::Prefix;
use kvs_core::quota::Usage;
use kvs_storage::caller::Caller;
use kvs_storage::quotas::Quota;
use kvs_system::log_throttle::LogThrottle;
use kvs_system::task::spawn_blocking;
use kvs_system::time::monotonic;

use super::{Database, ReadError};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Scans are repeated only after a pause that is this many times as long as they were.
const PAUSE_FACTOR: u32 = 50;
const LONGEST_PAUSE: Duration = Duration::from_hours(1);

impl Database {
    /// Waits until the use of a quota is known, without the values that have expired.
    pub async fn count_quota(self: &Arc<Self>, quota: Arc<Quota>) -> Result<(), ReadError> {
        let (database, now) = (self.clone(), self.now());
        if quota.is_outdated(now) {
            spawn_blocking(move || {
                database.quotas.count(
                    &quota,
                    &*database.store,
                    now,
                    database.lifecycle.ending_tasks(),
                )
            })
            .await??;
        }
        Ok(())
    }

    /// The top-level prefix that takes the most space. It is known only while the disk is nearly full.
    pub fn largest_prefix(&self) -> Option<(String, Usage)> {
        self.largest_prefix.borrow().clone()
    }

    async fn find_largest_prefix(self: &Arc<Self>) -> Result<(), ReadError> {
        let (database, everyone) = (self.clone(), Caller::local_admin());
        let finding = self.view(&everyone, move |view| {
            if !database.store.disk_space()?.is_nearly_full() {
                return Ok(None);
            }
            Ok(view.usage(&Prefix::Root, 1, database.lifecycle.ending_tasks())?.largest.pop())
        });
        self.largest_prefix.send_replace(finding.await?);
        Ok(())
    }
}

/// A quota that is new, or has arrived from another node, is counted without regard to the pause.
pub(super) async fn maintain(database: Arc<Database>) {
    let (mut next_pass, mut has_failed) = (monotonic(), false);
    loop {
        let (began, mut result) = (monotonic(), Ok(()));
        let is_due = began >= next_pass;
        for quota in database.quotas.all() {
            if is_due || !quota.is_counted() && !has_failed {
                result = result.and(database.count_quota(quota).await);
            }
        }
        if is_due {
            result = result.and(database.find_largest_prefix().await);
            next_pass = monotonic() + (began.elapsed() * PAUSE_FACTOR).min(LONGEST_PAUSE);
        }
        has_failed = result.is_err() || has_failed && !is_due;
        if database.lifecycle.pause(CHECK_INTERVAL).await.is_none() {
            return;
        }
        if let Err(error) = result {
            static FAILURES: LogThrottle<()> = LogThrottle::new();
            if let Some(withheld) = FAILURES.admit(()) {
                tracing::warn!(%error, withheld, "cannot count the space that prefixes take");
            }
        }
    }
}
