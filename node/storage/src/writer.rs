//! The only thread that writes versions. It commits the writes that wait as one group: one batch, one flush.

mod apply;
mod backlog;
mod pacing;
mod recent;
mod worker;

use std::sync::atomic::{AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, PoisonError, RwLock};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use kvs_core::audit::Subject;
use kvs_core::{Format, Timestamp};
use thiserror::Error;
use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;

pub use apply::{
    Aborted, AcceptedVersion, Applied, Applier, MAX_REPLACED_BYTES, Outcome, Pruning, Purged,
    Receipt, RevisionLimits, ScrubPosition, Scrubbed, Write, WriteError, WriteResult,
};
pub use recent::{LogPart, RecentWrites};

use self::pacing::{Pacer, SYNC_INTERVAL};
use self::worker::{Request, Submission, Worker, WriteReply};
use crate::audit_log::AuditEvent;
use crate::clock::NodeClock;
use crate::digest::Digest;
use crate::local::InitialState;
use crate::pool::{Pool, Sharing};
use crate::store::{Batch, Flush, OwnedRow, Store, StoreError};

/// When a write is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Once it is on disk.
    Sync,
    /// At once. It is on disk within this time.
    Async(Duration),
}

/// Why writes failed as a whole. Except after [`Self::Store`], nothing was written.
#[derive(Clone, Debug, Error)]
pub enum SubmitError {
    #[error("the write queue is full")]
    QueueFull,
    #[error("the node is stopping")]
    Stopping,
    #[error("the node leaves its cluster")]
    Leaving,
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The results of all atomic writes, or why none was applied.
pub type AtomicResult = Result<Vec<WriteResult>, Aborted>;

#[derive(Debug, Default)]
pub struct WriterMetrics {
    /// Committed versions.
    pub versions: AtomicU64,
    /// Commits: each writes a group of versions.
    pub groups: AtomicU64,
    /// Purged records.
    pub purged: AtomicU64,
    /// Versions that lost against another one, in the order of [`Superseded::ALL`](kvs_core::Superseded::ALL).
    pub superseded: [AtomicU64; 3],
    /// Versions of this node that lost against concurrent ones, in the same order.
    pub conflicts: [AtomicU64; 3],
    /// Events that are missing in the tamper-evident log, because the store failed.
    pub unrecorded: AtomicU64,
    /// Approximate size of the writes that wait.
    pub waiting_bytes: AtomicUsize,
    /// The last timestamp that was assigned, as bits of a [`Timestamp`].
    pub last_timestamp: AtomicU64,
    /// Number of the format that versions are written in.
    pub format: AtomicU8,
}

/// A handle to the writer thread.
#[derive(Clone, Debug)]
pub struct Writer {
    queue: Sender<Request>,
    /// The bytes of the clients' writes that may wait.
    queue_bytes: Pool,
    pacer: Arc<Pacer>,
    sharing: Arc<Sharing>,
    /// How clients' writes are flushed.
    flush: Flush,
    metrics: Arc<WriterMetrics>,
    committed: watch::Receiver<u64>,
    /// Cancelled when the thread ends.
    ended: CancellationToken,
    /// Whether clients' writes are refused for good. Locked while one is queued, so that none follows once it is set.
    closed: Arc<RwLock<bool>>,
}

/// The running thread. Dropping it waits until the thread has ended: RocksDB destroys its locks when the process exits,
/// and a thread that still uses the store would abort the process.
#[derive(Debug)]
pub struct WriterThread {
    queue: Sender<Request>,
    handle: Option<JoinHandle<Applier>>,
}

/// State in memory that is derived from records, such as the accounts.
pub trait CommitObserver: std::fmt::Debug + Send + Sync {
    /// Precedes the commits of these writes, which readers see before [`Self::committed`] is called.
    fn begin_group(&self, _writes: &[(Write, Subject)]) {}

    /// Applies a commit. It blocks the writer, which acknowledges the writes afterwards.
    fn committed(&self, outcome: &Outcome);

    /// Follows the last commit of a group, or its failure.
    fn end_group(&self) {}
}

/// What the thread works with.
#[derive(Debug)]
pub struct WriterParts {
    pub store: Arc<dyn Store>,
    pub digest: Arc<Digest>,
    pub tail: Arc<RecentWrites>,
    pub observers: Vec<Arc<dyn CommitObserver>>,
    pub applier: Applier,
    pub clock: Arc<NodeClock>,
    pub durability: Durability,
    /// The bytes of the clients' writes that may wait.
    pub queue_bytes: Pool,
}

/// Starts the thread.
pub fn start(parts: WriterParts) -> std::io::Result<(Writer, WriterThread)> {
    let (queue, requests) = mpsc::channel();
    let pacer = Arc::new(Pacer::new(SYNC_INTERVAL));
    let metrics = Arc::new(WriterMetrics::default());
    let (committed, committed_seen) = watch::channel(parts.applier.last_sequence());
    let writer = Writer {
        queue: queue.clone(),
        queue_bytes: parts.queue_bytes.clone(),
        pacer: pacer.clone(),
        sharing: Arc::default(),
        flush: match parts.durability {
            Durability::Sync => Flush::Synced,
            Durability::Async(_) => Flush::Later,
        },
        metrics: metrics.clone(),
        committed: committed_seen,
        ended: CancellationToken::new(),
        closed: Arc::default(),
    };
    let worker = Worker::new(parts, requests, pacer, writer.sharing.clone(), metrics, committed);
    let ended = writer.ended.clone().drop_guard();
    let run = move || {
        // Dropped last, also after a panic.
        let _ended = ended;
        worker.run()
    };
    let handle = thread::Builder::new().name("kvs-writer".into()).spawn(run)?;
    Ok((writer, WriterThread { queue, handle: Some(handle) }))
}

impl Writer {
    /// Applies a client's writes, each on its own but all in one group, and returns once they are as durable as
    /// configured. They are applied even if the future is dropped after its first poll.
    ///
    /// The tamper-evident log names `author` as the one who made them.
    pub async fn submit_for(
        &self,
        author: Subject,
        writes: Vec<Write>,
    ) -> Result<Vec<WriteResult>, SubmitError> {
        let response = self.enqueue_from_client(author, writes, Request::Write)?;
        Ok(response.await.map_err(|_stopped| SubmitError::Stopping)??)
    }

    /// As [`Self::submit_for`], but applies all of the writes or none, see [`Applier::apply_atomic`].
    pub async fn submit_atomic(
        &self,
        author: Subject,
        writes: Vec<Write>,
    ) -> Result<AtomicResult, SubmitError> {
        let response = self.enqueue_from_client(author, writes, Request::WriteAtomic)?;
        Ok(response.await.map_err(|_stopped| SubmitError::Stopping)??)
    }

    /// Puts the clients' writes so far on disk, which they are already with `durability: sync`. Returns whether they
    /// are there. Callers that wait at the same time share one flush.
    pub async fn make_durable(&self) -> bool {
        if self.flush == Flush::Synced {
            return true;
        }
        let (reply, response) = oneshot::channel();
        self.send(Request::Sync(reply)).is_ok() && response.await.unwrap_or(false)
    }

    /// Puts everything on disk that was written so far, also the versions of other nodes. Blocks.
    pub fn sync_store(&self) -> Result<(), SubmitError> {
        Ok(self.call(Request::SyncStore)??)
    }

    /// Waits until the thread has handled all earlier requests, or has ended.
    pub async fn ping(&self) {
        let (reply, response) = oneshot::channel();
        let _ended = self.send(Request::Ping(reply));
        let _ended = response.await;
    }

    /// Merges versions of other nodes, and with the last of them writes rows of
    /// [`Column::Local`](crate::store::Column::Local). Blocks.
    pub fn merge_blocking(
        &self,
        versions: Vec<Write>,
        local_rows: Vec<OwnedRow>,
        flush: Flush,
    ) -> Result<Vec<WriteResult>, SubmitError> {
        let submission =
            Submission { local_rows, ..Submission::new(Subject::Node, versions, flush) };
        // There is no limit, so that clients that fill the queue do not block replication. It has one thread, which
        // sends one message at a time.
        let response = self.enqueue(submission, Request::Write)?;
        Ok(response.blocking_recv().map_err(|_stopped| SubmitError::Stopping)??)
    }

    /// Advances the clock to `to` at least, and returns it. All writes with earlier timestamps are committed by then.
    /// The next [`Store::sync`] makes it durable. Blocks.
    pub fn raise_clock(&self, to: Timestamp) -> Result<Timestamp, SubmitError> {
        Ok(self.call(|reply| Request::RaiseClock { to, reply })??)
    }

    /// Advances the clock, so that all later writes are dated after `to`.
    pub async fn advance_clock(&self, to: Timestamp) -> Result<(), SubmitError> {
        let (reply, response) = oneshot::channel();
        self.send(Request::RaiseClock { to, reply })?;
        response.await.map_err(|_stopped| SubmitError::Stopping)??;
        Ok(())
    }

    /// The last timestamp that was assigned.
    pub fn last_timestamp(&self) -> Timestamp {
        Timestamp::from_bits(self.metrics.last_timestamp.load(Ordering::Acquire))
    }

    /// Makes the node of an empty store a member of a cluster. Blocks.
    pub fn adopt(&self, state: InitialState) -> Result<(), SubmitError> {
        self.call(|reply| Request::Adopt { state, reply })
    }

    /// Refuses clients' writes from now on. Earlier ones are still applied.
    pub fn close_to_clients(&self) {
        *self.closed.write().unwrap_or_else(PoisonError::into_inner) = true;
    }

    pub fn open_to_clients(&self) {
        *self.closed.write().unwrap_or_else(PoisonError::into_inner) = false;
    }

    /// Adds events to the tamper-evident log with the next group of writes.
    pub fn record(&self, events: Vec<AuditEvent>) -> Result<(), SubmitError> {
        self.enqueue_events(events, Flush::Later).map(drop)
    }

    /// Like [`Self::record`]. The receiver gets a reply once the events are as durable as a write.
    pub fn record_durably(
        &self,
        events: Vec<AuditEvent>,
    ) -> Result<oneshot::Receiver<WriteReply>, SubmitError> {
        self.enqueue_events(events, self.flush)
    }

    fn enqueue_events(
        &self,
        events: Vec<AuditEvent>,
        flush: Flush,
    ) -> Result<oneshot::Receiver<WriteReply>, SubmitError> {
        let submission = Submission { events, ..Submission::new(Subject::Node, Vec::new(), flush) };
        self.enqueue(self.admit(submission)?, Request::Write)
    }

    /// Writes rows that do not belong to versions. Blocks.
    pub fn write_batch(&self, batch: Batch, flush: Flush) -> Result<(), SubmitError> {
        Ok(self.call(|reply| Request::WriteBatch { batch, flush, reply })??)
    }

    fn enqueue_from_client<T>(
        &self,
        author: Subject,
        writes: Vec<Write>,
        request: impl FnOnce(Submission, oneshot::Sender<T>) -> Request,
    ) -> Result<oneshot::Receiver<T>, SubmitError> {
        let closed = self.closed.read().unwrap_or_else(PoisonError::into_inner);
        if *closed {
            return Err(SubmitError::Leaving);
        }
        self.enqueue(self.admit(Submission::new(author, writes, self.flush))?, request)
    }

    fn admit(&self, submission: Submission) -> Result<Submission, SubmitError> {
        let place = self
            .queue_bytes
            .try_take(submission.author, submission.bytes())
            .ok_or(SubmitError::QueueFull)?;
        Ok(Submission { place: Some(place), ..submission })
    }

    fn enqueue<T>(
        &self,
        submission: Submission,

        request: impl FnOnce(Submission, oneshot::Sender<T>) -> Request,
    ) -> Result<oneshot::Receiver<T>, SubmitError> {
        let bytes = submission.bytes();
        self.metrics.waiting_bytes.fetch_add(bytes, Ordering::AcqRel);
        let (reply, response) = oneshot::channel();
        let queued = self.pacer.submit(bytes, || self.send(request(submission, reply)));
        queued.inspect_err(|_stopping| {
            self.metrics.waiting_bytes.fetch_sub(bytes, Ordering::AcqRel);
        })?;
        Ok(response)
    }

    /// Checks and repairs a part of the digest index and tree, and returns where the next part begins.
    pub async fn scrub(&self, at: ScrubPosition) -> Result<(Scrubbed, ScrubPosition), SubmitError> {
        let (reply, response) = oneshot::channel();
        self.send(Request::Scrub { at, reply })?;
        Ok(response.await.map_err(|_stopped| SubmitError::Stopping)??)
    }

    /// Deletes some versions whose retention period has ended, and returns where to continue.
    pub async fn prune(&self, at: Pruning) -> Result<Option<Pruning>, SubmitError> {
        let (reply, response) = oneshot::channel();
        self.send(Request::Prune { at, reply })?;
        Ok(response.await.map_err(|_stopped| SubmitError::Stopping)??)
    }

    /// Like [`Self::purge`], but blocks.
    pub fn purge_blocking(&self, horizon: Timestamp) -> Result<u64, SubmitError> {
        let mut purged = 0;
        let mut from = Vec::new();
        loop {
            let (count, next) = self.call(|reply| Request::Purge { horizon, from, reply })??;
            purged += count;
            let Some(next) = next else { return Ok(purged) };
            from = next;
        }
    }

    /// Purges the records that were deleted or expired before `horizon`, and returns their number. Other writes are
    /// applied meanwhile.
    pub async fn purge(&self, horizon: Timestamp) -> Result<u64, SubmitError> {
        let writer = self.clone();
        let purging = kvs_system::task::spawn_blocking(move || writer.purge_blocking(horizon));
        purging.await.unwrap_or(Err(SubmitError::Stopping))
    }

    /// The sequence of the last commit. The sender is dropped when the thread ends.
    pub fn committed(&self) -> watch::Receiver<u64> {
        self.committed.clone()
    }

    /// Waits until the thread has ended, because it was stopped or panicked.
    pub async fn ended(&self) {
        // Unlike `committed`, this wakes no task at each commit.
        self.ended.cancelled().await;
    }

    pub fn has_ended(&self) -> bool {
        self.committed.has_changed().is_err()
    }

    /// The format that versions are written in.
    pub fn format(&self) -> Format {
        Format::of(self.metrics.format.load(Ordering::Acquire)).unwrap_or(Format::NEWEST)
    }

    pub fn sharing(&self) -> &Sharing {
        &self.sharing
    }

    pub fn metrics(&self) -> &WriterMetrics {
        &self.metrics
    }

    /// Sends a request and waits for the reply.
    fn call<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> Request,
    ) -> Result<T, SubmitError> {
        let (reply, response) = oneshot::channel();
        self.send(request(reply))?;
        response.blocking_recv().map_err(|_stopped| SubmitError::Stopping)
    }

    fn send(&self, request: Request) -> Result<(), SubmitError> {
        self.queue.send(request).map_err(|_stopped| SubmitError::Stopping)
    }
}

impl WriterThread {
    /// Applies the writes that wait, and ends the thread.
    ///
    /// # Errors
    ///
    /// The thread panicked.
    pub fn stop(mut self) -> thread::Result<Applier> {
        self.join().unwrap_or_else(|| Err(Box::new("the thread was joined before")))
    }

    fn join(&mut self) -> Option<thread::Result<Applier>> {
        let handle = self.handle.take()?;
        // Fails if the thread has ended already.
        let _ = self.queue.send(Request::Stop);
        Some(handle.join())
    }
}

impl Drop for WriterThread {
    fn drop(&mut self) {
        // A panic of the thread was logged when it happened.
        let _ = self.join();
    }
}

#[cfg(test)]
mod tests;
