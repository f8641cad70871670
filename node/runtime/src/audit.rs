//! The tamper-evident log of a running node: records events, signs tree heads, archives old entries and deletes
//! old archives. [`verify`] checks the log of a stopped node.

pub mod acknowledgement;
mod active;
mod limits;
pub mod page;
mod peers;
mod retention;
pub mod verify;

#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kvs_config::Settings;
use kvs_core::audit::{Event, SignedTreeHead, Subject};
use kvs_core::{TokenId, UnixMillis, UserId};
use kvs_storage::audit_log::archive::ArchiveError;
use kvs_storage::audit_log::{AuditEvent, PublicKey, json, layout};
use kvs_storage::clock::NodeClock;
use kvs_storage::local::Identity;
use kvs_storage::store::{Batch, Flush, Store, StoreError};
use kvs_storage::writer::{SubmitError, Writer};
use thiserror::Error;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use self::active::{ActiveLog, lock};
pub use self::peers::PeerLogMetrics;
pub use self::retention::ArchiveUsage;
use kvs_system::log_throttle::LogThrottle;

/// Interval between signed heads while there are new entries. A node could only rewrite unnoticed what it wrote since
/// its peers last asked.
const SIGN_EVERY: Duration = Duration::from_secs(1);

/// Why the log is not signed or archived, or an archive is not deleted.
#[derive(Debug, Error)]
pub enum AuditError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Writer(#[from] SubmitError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
}

/// A node's log. Does nothing if `tamper_logging_enabled` is off.
#[derive(Debug)]
pub struct Audit {
    log: Option<ActiveLog>,
    /// Held from reading what is known of the logs of peers until the results are saved.
    pub(crate) peer_checks: tokio::sync::Mutex<()>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuditMetrics {
    /// Entries covered by the last signed head.
    pub signed: u64,
    /// Entries that were moved to archives, deleted ones included.
    pub archived: u64,
    /// Entries whose archives were deleted.
    pub deleted: u64,
    pub archives: ArchiveUsage,
    /// Events that could not be recorded.
    pub dropped: u64,
    /// Whether the log was tampered with.
    pub tampered: bool,
}

impl Audit {
    /// Opens the log of a store, and creates its key if it is new.
    pub fn open(
        settings: &Settings,
        identity: &Identity,
        store: &Arc<dyn Store>,
        writer: &Writer,
        clock: &Arc<NodeClock>,
    ) -> Result<Self, StoreError> {
        if !settings.tamper_logging_enabled {
            return Ok(Self { log: None, peer_checks: tokio::sync::Mutex::default() });
        }
        let log = ActiveLog::open(settings, identity, store, writer, clock)?;
        let audit = Self { log: Some(log), peer_checks: tokio::sync::Mutex::default() };
        audit.record(AuditEvent::done(Event::Started, Subject::Node));
        Ok(audit)
    }

    /// Whether the log is enabled.
    pub const fn is_on(&self) -> bool {
        self.log.is_some()
    }

    /// Records an event with the next group of writes, without waiting. If the write queue or the disk is full, the
    /// event is dropped, which is logged and counted.
    pub fn record(&self, event: AuditEvent) {
        let Some(log) = &self.log else { return };
        if let Err(error) = log.writer.record(vec![event]) {
            log.count_dropped(1, &error);
        }
    }

    /// Records a request without valid credentials. All from one address within a second are one entry.
    pub fn login_failed(&self, address: IpAddr) {
        if let Some(log) = &self.log {
            lock(&log.login_failures).add(address);
        }
    }

    /// Records a denied request of an authenticated caller. Above the limits of [`DenialLimit`](limits::DenialLimit) it
    /// is counted like a failed login.
    pub fn denied(&self, event: AuditEvent, address: IpAddr, now: UnixMillis) {
        let Some(log) = &self.log else { return };
        if lock(&log.denials).allows(event.subject, now) {
            self.record(event);
        } else {
            self.login_failed(address);
        }
    }

    /// Records the use of a token with an administrator's rights, once a minute.
    pub fn token_used(&self, token: TokenId, user: UserId, now: UnixMillis) {
        if let Some(log) = &self.log
            && lock(&log.token_uses).is_first(token, user, now)
        {
            self.record(AuditEvent::done(Event::TokenUse(token), Subject::User(user)));
        }
    }

    /// Records an event, and waits until it is as durable as a write.
    pub async fn record_durably(&self, event: AuditEvent) -> Result<(), SubmitError> {
        let Some(log) = &self.log else { return Ok(()) };
        let recorded = log.writer.record_durably(vec![event]);
        let response = recorded.inspect_err(|error| log.count_dropped(1, error))?;
        // The writer counts events that fail later.
        response.await.map_err(|_stopped| SubmitError::Stopping)??;
        Ok(())
    }

    /// The last signed head, which is on disk, and its key.
    pub fn head(&self) -> Option<(SignedTreeHead, PublicKey)> {
        let log = self.log.as_ref()?;
        let head = lock(&log.head).clone()?;
        Some((head, *log.key.public()))
    }

    /// `None` if the log is disabled.
    pub fn metrics(&self) -> Option<AuditMetrics> {
        let log = self.log.as_ref()?;
        Some(AuditMetrics {
            signed: lock(&log.head).as_ref().map_or(0, |head| head.head.size),
            archived: log.archived.load(Ordering::Relaxed),
            deleted: log.deleted.load(Ordering::Relaxed),
            archives: *lock(&log.retention.usage),
            dropped: log.dropped.load(Ordering::Relaxed)
                + log.writer.metrics().unrecorded.load(Ordering::Relaxed),
            tampered: log.tampered.load(Ordering::Relaxed),
        })
    }

    /// The cluster that heads are signed for. Nil before the node is a member of one.
    pub fn cluster(&self) -> Uuid {
        self.log.as_ref().map_or_default(|log| *lock(&log.cluster))
    }

    /// Signs heads for this cluster from now on.
    pub fn set_cluster(&self, cluster: Uuid) {
        if let Some(log) = &self.log {
            *lock(&log.cluster) = cluster;
        }
    }

    /// Signs new entries, archives old ones and deletes old archives. Blocks.
    pub fn maintain(&self) -> Result<(), AuditError> {
        let Some(log) = &self.log else { return Ok(()) };
        let _one_at_a_time = lock(&log.maintenance);
        log.record_login_failures();
        let archived = log.sign().and_then(|()| log.archive());
        // Also after an error, which a full disk may have caused.
        let deleted = log.apply_retention(matches!(archived, Ok(true)));
        archived.and(deleted)
    }

    /// Signs new entries without waiting for the next maintenance. Blocks.
    pub(crate) fn sign(&self) -> Result<(), AuditError> {
        let Some(log) = &self.log else { return Ok(()) };
        let _one_at_a_time = lock(&log.maintenance);
        log.sign()
    }

    /// Signs the last entries. The writer must have stopped.
    pub fn close(&self) -> Result<(), StoreError> {
        let Some(log) = &self.log else { return Ok(()) };
        let Some(head) = log.next_head()? else { return Ok(()) };
        log.store.write(&Batch::local(layout::HEAD, &json(&head)), Flush::Synced)
    }

    /// Maintains the log until `shutdown`.
    pub async fn run(self: Arc<Self>, shutdown: CancellationToken) {
        let Some(log) = &self.log else { return };
        let mut ticks = kvs_system::time::ticks(SIGN_EVERY);
        while shutdown.run_until_cancelled(ticks.tick()).await.is_some() {
            let audit = self.clone();
            match kvs_system::task::spawn_blocking(move || audit.maintain()).await {
                Ok(Err(AuditError::Writer(SubmitError::Stopping))) => return,
                Ok(Err(error)) => {
                    static FAILURES: LogThrottle<()> = LogThrottle::new();
                    if let Some(withheld) = FAILURES.admit(()) {
                        tracing::error!(%error, withheld, "the audit log cannot be signed, archived or shortened");
                    }
                }
                // The runtime has logged the panic.
                Ok(Ok(())) | Err(_) => {}
            }
        }
        log.record_login_failures();
    }
}
