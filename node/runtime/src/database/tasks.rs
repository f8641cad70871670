//! Background tasks that run as long as the node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kvs_core::timekeeper::{SavedTime, longest_rest};
use kvs_core::{Prefix, Timestamp};
use kvs_storage::local;
use kvs_storage::store::StoreError;
use kvs_storage::writer::{Pruning, ScrubPosition, Scrubbed, SubmitError};
use kvs_system::log_throttle::LogThrottle;
use kvs_system::time::monotonic;

use super::Database;

/// The shortest and the longest pause between scrubs, each of 16 leaves and 64 rows.
const SCRUB_PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
/// A pause is this many times as long as the scrub before it, which takes milliseconds in a large store. A million keys
/// take some hours.
const SCRUB_PAUSE_FACTOR: u32 = 200;
/// Interval between attempts to free space.
const RECLAIM_EVERY: Duration = Duration::from_secs(5);
const PURGE_EVERY: Duration = Duration::from_secs(10);
/// The pause after a pass over all retained versions is this many times as long as the pass.
const PRUNE_PAUSE_FACTOR: u32 = 100;
/// A pass can also be long because the process was frozen or its disk hung.
const MAX_PRUNE_PAUSE: Duration = Duration::from_hours(6);

/// Keeps compactions within the free space, and frees the space of deleted data if that is much or the disk is full. Removes
/// erased values from the files while there is room for that.
pub(crate) async fn reclaim_space(database: Arc<Database>) {
    let mut ticks = kvs_system::time::ticks(RECLAIM_EVERY);
    while database.lifecycle().ending_tasks().run_until_cancelled(ticks.tick()).await.is_some() {
        let reclaiming = database.clone();
        let reclaim = move || {
            let stopped = || reclaiming.lifecycle().ending_tasks().is_cancelled();
            let tuned = reclaiming.store.tune_compactions();
            if !reclaiming.is_disk_full() {
                reclaiming.store.compact_erased(&stopped)?;
            }
            if !reclaiming.is_disk_full() && !reclaiming.store.has_shrunk() {
                return tuned;
            }
            reclaiming.store.reclaim(&stopped)
        };
        if let Ok(Err(error)) = kvs_system::task::spawn_blocking(reclaim).await {
            static FAILURES: LogThrottle<()> = LogThrottle::new();
            if let Some(withheld) = FAILURES.admit(()) {
                tracing::warn!(%error, withheld, "cannot compact the store");
            }
        }
    }
}

/// Checks and repairs the digest index, which nodes compare, all the time.
pub(crate) async fn scrub(database: Arc<Database>) {
    let mut at = ScrubPosition::default();
    let mut pause = Duration::ZERO;
    while database.lifecycle().pause(pause).await.is_some() {
        let began = monotonic();
        let scrubbed = scrub_part(&database, &at).await;
        pause = ((monotonic() - began) * SCRUB_PAUSE_FACTOR).clamp(SCRUB_PAUSE.0, SCRUB_PAUSE.1);
        match scrubbed {
            Ok((found, next)) => {
                if found != Scrubbed::default() {
                    let Scrubbed { rows, leaves } = found;
                    tracing::error!(rows, leaves, "the digest index was wrong, and was repaired");
                }
                at = next;
            }
            Err(SubmitError::Stopping) => return,
            Err(error) => {
                static FAILURES: LogThrottle<()> = LogThrottle::new();
                if let Some(withheld) = FAILURES.admit(()) {
                    tracing::error!(%error, withheld, "cannot check the digest index");
                }
            }
        }
    }
}

/// Writes wait only for a part that may need a repair: reading one from a cold disk can take a tenth of a second.
async fn scrub_part(
    database: &Arc<Database>,
    at: &ScrubPosition,
) -> Result<(Scrubbed, ScrubPosition), SubmitError> {
    let (store, digest, part) = (database.store.clone(), database.digest.clone(), at.clone());
    match kvs_system::task::spawn_blocking(move || part.check(&*store, &digest)).await {
        Ok(Ok(Some(next))) => Ok((Scrubbed::default(), next)),
        Ok(Err(error)) => Err(error.into()),
        Ok(Ok(None)) | Err(_) => database.writer.scrub(at.clone()).await,
    }
}

/// Saves the running time, so that a crash does not delay deletion by much, and what has happened to the clock.
pub(crate) async fn save_time(database: Arc<Database>) {
    let mut saved: Option<SavedTime> = None;
    while database.lifecycle().pause(PURGE_EVERY).await.is_some() {
        let (last, saving) = (saved.clone(), database.clone());
        match kvs_system::task::spawn_blocking(move || save_time_if_due(&saving, last)).await {
            Ok(Ok(on_disk)) => saved = Some(on_disk),
            Ok(Err(error)) => tracing::debug!(%error, "cannot save the running time"),
            Err(_stopped) => {}
        }
    }
}

/// Returns what is saved now. A device without a clock battery goes on from it, so it must be past every key that has expired.
fn save_time_if_due(database: &Database, last: Option<SavedTime>) -> Result<SavedTime, StoreError> {
    let rest = longest_rest(database.settings.tombstone_retention.into());
    let present = database.clock.to_saved();
    let is_current = |last: &SavedTime| {
        let (from, until) = (Timestamp::at(last.date()), Timestamp::at(present.date()));
        !last.is_outdated_by(&present, rest) && !local::has_absences(&*database.store, from, until)
    };
    if let Some(last) = last.filter(is_current) {
        return Ok(last);
    }
    database.save_time()?;
    Ok(present)
}

/// Deletes versions whose retention period has ended.
pub(crate) async fn prune(database: Arc<Database>) {
    let mut last = LastPass { next: monotonic(), periods: Vec::new() };
    loop {
        tokio::time::sleep(PURGE_EVERY).await;
        if let Err(error) = prune_if_due(&database, &mut last).await {
            static FAILURES: LogThrottle<()> = LogThrottle::new();
            if let Some(withheld) = FAILURES.admit(()) {
                tracing::warn!(%error, withheld, "cannot delete versions whose retention has ended");
            }
        }
    }
}

struct LastPass {
    next: Instant,
    periods: Vec<(Prefix, Duration)>,
}

/// Whoever changes a period may be waiting for the space.
async fn prune_if_due(database: &Database, last: &mut LastPass) -> Result<(), SubmitError> {
    let (store, began) = (database.store.clone(), monotonic());
    let reading = kvs_system::task::spawn_blocking(move || local::retentions(&*store));
    let retentions = reading.await.map_err(|_stopped| SubmitError::Stopping)??;
    let periods: Vec<_> =
        retentions.iter().map(|(prefix, retention)| (prefix, retention.period)).collect();
    if began < last.next && periods == last.periods && !database.is_disk_full() {
        return Ok(());
    }
    let pruned = prune_all(database, periods.clone()).await;
    *last = LastPass {
        next: monotonic() + (began.elapsed() * PRUNE_PAUSE_FACTOR).min(MAX_PRUNE_PAUSE),
        periods,
    };
    pruned
}

async fn prune_all(
    database: &Database,
    periods: Vec<(Prefix, Duration)>,
) -> Result<(), SubmitError> {
    for (prefix, period) in periods {
        let mut next = Some(Pruning::new(prefix, period.is_zero()));
        while let Some(at) = next {
            next = database.writer.prune(at).await?;
        }
    }
    Ok(())
}

/// Purges tombstones of a node without a cluster once they are older than `tombstone_retention`. No other node could
/// bring the deleted keys back.
pub(crate) async fn purge_without_cluster(database: Arc<Database>) {
    let mut ticks = kvs_system::time::ticks(PURGE_EVERY);
    let mut purged_up_to = Timestamp::MIN;
    loop {
        ticks.tick().await;
        match purge_alone(&database, &mut purged_up_to).await {
            Ok(0) => {}
            Ok(count) => tracing::debug!(count, "purged deleted and expired records"),
            Err(error) => {
                static FAILURES: LogThrottle<()> = LogThrottle::new();
                if let Some(withheld) = FAILURES.admit(()) {
                    tracing::warn!(%error, withheld, "cannot purge deleted and expired records");
                }
            }
        }
    }
}

/// `purged_up_to` is the horizon of the last pass in this run that came to its end.
async fn purge_alone(
    database: &Database,
    purged_up_to: &mut Timestamp,
) -> Result<u64, SubmitError> {
    let retention = database.settings.tombstone_retention.into();
    let now = Timestamp::at(database.times().timestamp);
    let horizon = Timestamp::at(database.purge_limit().min(now).millis().before(retention));
    let (store, last) = (database.store.clone(), *purged_up_to);
    let clock = database.writer.last_timestamp();
    let is_due = move || {
        horizon.millis().since(last.millis()) >= longest_rest(retention)
            || local::has_absences(&*store, last, horizon)
            // A step of the time that has ended a lifetime outlasts a power cut only if the clock takes it.
            || local::has_absences(&*store, clock, now)
    };
    if !kvs_system::task::spawn_blocking(is_due).await.unwrap_or(true) {
        return Ok(0);
    }
    // First, so that no later write is dated before the horizon.
    database.writer.advance_clock(now).await?;
    database.advance_purge_horizon(horizon);
    let count = database.writer.purge(horizon).await?;
    *purged_up_to = horizon;
    Ok(count)
}
