//! Writes that depend on what was read before, such as a patch, and are repeated if the record has changed meanwhile.
//!
//! Repeating alone is not enough: on a busy record, the next attempt loses again. So a request that has lost once locks
//! the record, and other writes of this node wait for their turn. Only writes that were queued already, and those of other
//! nodes, can then come in between. Requests that meet no other take no lock.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_core::RecordId;
use kvs_core::audit::Subject;
use kvs_storage::writer::{AtomicResult, SubmitError, Write, WriteResult, Writer};
use tokio::sync::{Mutex as FairMutex, OwnedMutexGuard};

/// Replication never waits for a lock, so a request can lose against other nodes for any length of time.
const MAX_ATTEMPTS: usize = 100;

/// Other nodes have changed a record during every attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contended;

/// The attempts of one request to write some records. Drop it before waiting for anything else, since it may hold locks.
#[derive(Debug)]
pub struct Attempts<'a> {
    writer: &'a Writer,
    locks: &'a RecordLocks,
    held: Vec<RecordLock<'a>>,
    failed: usize,
}

impl<'a> Attempts<'a> {
    pub(super) const fn new(writer: &'a Writer, locks: &'a RecordLocks) -> Self {
        Self { writer, locks, held: Vec::new(), failed: 0 }
    }

    /// Applies writes that the tamper-evident log attributes to `author`, see [`Writer::submit_for`].
    pub async fn write(
        &self,
        author: Subject,
        writes: Vec<Write>,
    ) -> Result<Vec<WriteResult>, SubmitError> {
        self.wait_for_turn(&writes).await;
        self.writer.submit_for(author, writes).await
    }

    /// Applies all of the writes or none, see [`Writer::submit_atomic`].
    pub async fn write_atomic(
        &self,
        author: Subject,
        writes: Vec<Write>,
    ) -> Result<AtomicResult, SubmitError> {
        self.wait_for_turn(&writes).await;
        self.writer.submit_atomic(author, writes).await
    }

    async fn wait_for_turn(&self, writes: &[Write]) {
        // A request that holds locks waits for no others, which could be a deadlock.
        if self.held.is_empty() {
            for mutex in self.locks.of(writes) {
                drop(mutex.lock().await);
            }
        }
    }

    /// Prepares another attempt, which must read the records again. The first call locks them.
    pub async fn retry(&mut self, mut records: Vec<RecordId>) -> Result<(), Contended> {
        self.failed += 1;
        if self.failed >= MAX_ATTEMPTS {
            return Err(Contended);
        }
        if self.held.is_empty() {
            // All requests lock in the same order.
            records.sort_by_cached_key(RecordId::encode);
            records.dedup();
            for record in records {
                self.held.push(self.locks.lock(record).await);
            }
        }
        Ok(())
    }
}

/// The records that requests have locked or want to lock.
#[derive(Debug, Default)]
pub(super) struct RecordLocks(Mutex<HashMap<RecordId, Queue>>);

#[derive(Debug, Default)]
struct Queue {
    mutex: Arc<FairMutex<()>>,
    /// The number of [`RecordLock`]s. The last one removes the queue.
    requests: usize,
}

/// A place in the queue of a record, and then its lock.
#[derive(Debug)]
struct RecordLock<'a> {
    locks: &'a RecordLocks,
    record: RecordId,
    guard: Option<OwnedMutexGuard<()>>,
}

impl RecordLocks {
    async fn lock(&self, record: RecordId) -> RecordLock<'_> {
        let mutex = self.join_queue(&record);
        // Created before waiting, so that a cancelled request leaves the queue.
        let mut lock = RecordLock { locks: self, record, guard: None };
        lock.guard = Some(mutex.lock_owned().await);
        lock
    }

    fn join_queue(&self, record: &RecordId) -> Arc<FairMutex<()>> {
        let mut queues = self.queues();
        let queue = queues.entry(record.clone()).or_default();
        queue.requests += 1;
        queue.mutex.clone()
    }

    /// The mutexes of those records of `writes` that are locked.
    fn of(&self, writes: &[Write]) -> Vec<Arc<FairMutex<()>>> {
        let queues = self.queues();
        let found = writes.iter().filter_map(|write| queues.get(&write.record));
        found.map(|queue| queue.mutex.clone()).collect()
    }

    /// A poisoned lock is fine: the table is consistent after each statement.
    fn queues(&self) -> MutexGuard<'_, HashMap<RecordId, Queue>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for RecordLock<'_> {
    fn drop(&mut self) {
        drop(self.guard.take());
        let mut queues = self.locks.queues();
        if let Some(queue) = queues.get_mut(&self.record) {
            queue.requests -= 1;
            if queue.requests == 0 {
                queues.remove(&self.record);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use kvs_core::Key;

    use super::*;

    fn record(key: &str) -> RecordId {
        RecordId::value(Key::client(key).unwrap())
    }

    #[tokio::test]
    async fn a_lock_is_for_one_record_and_cancelled_requests_leave_nothing_behind() {
        let locks = RecordLocks::default();
        let held = locks.lock(record("a")).await;
        assert!(locks.lock(record("a")).now_or_never().is_none());
        assert!(locks.lock(record("b")).now_or_never().is_some());
        assert_eq!(locks.queues().len(), 1);
        drop(held);
        assert!(locks.queues().is_empty());
    }
}
