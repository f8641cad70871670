//! Reads what is not in memory, on a limited number of threads.
//!
//! Reading on the thread of a request would save processor time, but a slow disk would then block all requests. Without a
//! limit, each connection that misses the cache would get a thread, and the allocator keeps memory for each thread.
//!
//! A semaphore would not limit the threads: under load, the runtime starts a new one for the next read before that of the
//! previous read counts as idle. So a thread stays here for as long as reads keep coming.

use std::collections::VecDeque;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::available_parallelism;
use std::time::Duration;

use kvs_storage::store::StoreError;
use tokio::sync::oneshot;

/// Enough to keep a core busy while the disk takes a millisecond for each read.
pub(super) const THREADS_PER_CORE: usize = 8;
/// How long a thread waits for another read before it returns to the runtime, whose end waits for that.
const LINGER: Duration = Duration::from_millis(100);

pub(super) struct Readers(Arc<Pool>);

struct Pool {
    queue: Mutex<Queue>,
    grown: Condvar,
}

struct Queue {
    waiting: VecDeque<Box<dyn Job>>,
    /// Threads that have no read and will take one.
    idle_threads: usize,
    /// How many more may start.
    spare_threads: usize,
}

impl Readers {
    pub(super) fn new() -> Self {
        Self::with_threads(THREADS_PER_CORE * available_parallelism().map_or(1, usize::from))
    }

    fn with_threads(spare_threads: usize) -> Self {
        let queue = Queue { waiting: VecDeque::new(), idle_threads: 0, spare_threads };
        Self(Arc::new(Pool { queue: Mutex::new(queue), grown: Condvar::new() }))
    }

    /// A read that has begun goes on if its request is cancelled. One that still waits is dropped.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let (reply, result) = oneshot::channel();
        self.add(Box::new((read, reply)));
        result.await.map_err(|_panicked| StoreError::Failed("a read was aborted".into()))?
    }

    fn add(&self, job: Box<dyn Job>) {
        let mut queue = self.0.lock();
        // While the disk hangs, clients give up and try again, and no thread takes their reads.
        if queue.waiting.len() == queue.waiting.capacity() {
            queue.waiting.retain(|job| job.is_wanted());
        }
        queue.waiting.push_back(job);
        if queue.waiting.len() <= queue.idle_threads {
            drop(queue);
            self.0.grown.notify_one();
        } else if queue.spare_threads > 0 {
            queue.spare_threads -= 1;
            queue.idle_threads += 1;
            drop(queue);
            let pool = self.0.clone();
            kvs_system::task::spawn_blocking(move || pool.work());
        }
    }
}

impl Pool {
    fn work(&self) {
        let mut queue = self.lock();
        loop {
            let woken =
                self.grown.wait_timeout_while(queue, LINGER, |queue| queue.waiting.is_empty());
            queue = woken.unwrap_or_else(PoisonError::into_inner).0;
            queue.idle_threads -= 1;
            let Some(job) = queue.waiting.pop_front() else { break };
            drop(queue);
            // After a panic, the request learns of it, and the others still get their turn.
            let _ = catch_unwind(AssertUnwindSafe(|| job.run()));
            queue = self.lock();
            queue.idle_threads += 1;
        }
        queue.spare_threads += 1;
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

trait Job: Send {
    fn is_wanted(&self) -> bool;
    fn run(self: Box<Self>);
}

/// A read, and the request that waits for its result.
impl<T: Send, F: FnOnce() -> T + Send> Job for (F, oneshot::Sender<T>) {
    fn is_wanted(&self) -> bool {
        !self.1.is_closed()
    }

    fn run(self: Box<Self>) {
        if self.is_wanted() {
            let (read, reply) = *self;
            let _ = reply.send(read());
        }
    }
}

impl fmt::Debug for Readers {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Readers").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::mpsc;
    use std::thread;

    use futures_util::FutureExt as _;
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn waiting_reads_start_no_further_threads() {
        let readers = Readers::with_threads(1);
        let (disk, slow) = mpsc::channel::<()>();
        let mut first = Box::pin(readers.run(move || Ok(slow.recv())));
        assert!((&mut first).now_or_never().is_none());
        let mut reads =
            Box::pin(join_all((0..20).map(|_| readers.run(|| Ok(thread::current().id())))));
        assert!((&mut reads).now_or_never().is_none());
        drop(disk);
        let threads: HashSet<_> = reads.await.into_iter().map(Result::unwrap).collect();
        assert_eq!(threads.len(), 1);
    }

    #[tokio::test]
    async fn reads_that_are_cancelled_while_they_wait_neither_run_nor_pile_up() {
        let readers = Readers::with_threads(1);
        let (disk, slow) = mpsc::channel::<()>();
        let mut first = Box::pin(readers.run(move || Ok(slow.recv())));
        assert!((&mut first).now_or_never().is_none());
        let (ran, has_run) = mpsc::channel();
        for ran in vec![ran; 1_000] {
            assert!(readers.run(move || Ok(ran.send(()))).now_or_never().is_none());
        }
        assert!(readers.0.lock().waiting.len() < 10);
        drop(disk);
        assert_eq!(readers.run(|| Ok(7)).await.unwrap(), 7);
        assert_eq!(has_run.try_recv(), Err(mpsc::TryRecvError::Disconnected));
    }

    #[tokio::test]
    async fn a_slow_read_does_not_delay_the_next() {
        let readers = Readers::with_threads(2);
        for _ in 0..100 {
            let (disk, slow) = mpsc::channel();
            let reads =
                (readers.run(move || Ok(slow.recv())), readers.run(move || Ok(disk.send(7))));
            assert_eq!(tokio::join!(reads.0, reads.1).0.unwrap(), Ok(7));
        }
    }

    #[tokio::test]
    async fn a_read_that_panics_fails_and_leaves_its_thread_to_others() {
        let readers = Readers::with_threads(1);
        assert!(readers.run::<()>(|| panic!("as intended")).await.is_err());
        assert_eq!(readers.run(|| Ok(7)).await.unwrap(), 7);
    }
}
