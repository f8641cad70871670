//! Reads rows that are not in memory, on a limited number of threads.
//!
//! Reading on the thread of a request would save processor time, but a slow disk would then block all requests. Without a
//! limit, each connection that misses the cache would get a thread, and the allocators keep some MiB for each thread.

use std::sync::Arc;
use std::thread::available_parallelism;

use tokio::sync::Semaphore;
use tokio::task::JoinError;

/// Enough to keep a core busy while the disk takes a millisecond for each read.
const READS_PER_CORE: usize = 8;

#[derive(Debug)]
pub(super) struct RowReaders(Arc<Semaphore>);

impl RowReaders {
    pub(super) fn new() -> Self {
        let cores = available_parallelism().map_or(1, usize::from);
        Self(Arc::new(Semaphore::new(READS_PER_CORE * cores)))
    }

    pub(super) async fn run<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let permit = self.0.clone().acquire_owned().await;
        // The thread holds it, since a read goes on after its request was cancelled.
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            read()
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_read_keeps_its_turn_after_its_request_was_cancelled() {
        let readers = RowReaders(Arc::new(Semaphore::new(1)));
        let (disk, waiting) = std::sync::mpsc::channel::<()>();
        assert!(readers.run(move || waiting.recv()).now_or_never().is_none());
        assert_eq!(readers.0.available_permits(), 0);
        drop(disk);
        assert_eq!(readers.run(|| 7).await.unwrap(), 7);
    }
}
