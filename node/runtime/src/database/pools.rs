//! All [pools](kvs_storage::pool) that the users of a node share, with their sizes.

use std::thread::available_parallelism;

use kvs_config::Settings;
use kvs_storage::pool::Pool;
use kvs_system::open_files::OpenFiles;

use super::readers::THREADS_PER_CORE;

/// The memory for responses holds so many of the largest, unless the node's limit is low.
const LARGEST_RESPONSES: usize = 6;
/// Responses take at most the node's limit divided by this.
const LIMIT_PER_RESPONSES: u64 = 8;
/// The capacity of [`Pools::waiting_uploads`].
pub const WAITING_UPLOADS: u16 = 64;

#[derive(Debug)]
pub struct Pools {
    /// In bytes.
    pub write_queue: Pool,
    /// In bytes. Large bodies of requests count too.
    pub responses: Pool,
    /// Requests that wait for memory with the beginning of their bodies: those over HTTP/2, and those without a length.
    pub waiting_uploads: Pool,
    /// On a shared node, the large bodies that are being read and processed.
    pub upload_seats: Pool,
    /// On a shared node, the large responses that are being built. One user gets half of the processors.
    pub response_seats: Pool,
    /// Streams of changes and long polls.
    pub streams: Pool,
    pub blocking_queries: Pool,
    /// Turns for the watchers that read by themselves. Thousands do when they connect together, and other requests of their
    /// user need threads too.
    pub watcher_reads: Pool,
    /// Streams that send all keys take one of these turns first, so that the other watchers wait for only a few of them.
    pub loads: Pool,
    /// When all edges return at once, the clients of the hub keep half of its processors.
    pub comparisons: Pool,
    /// Long checks of schemas get half of the processors too.
    pub(super) schema_checks: Pool,
    /// Lists and other work that would block the thread of its request. It may wait for the disk, so a user gets several
    /// threads for each processor.
    pub(super) long_work: Pool,
    /// Several for each thread, so that no thread waits for the next turn to be handed over.
    pub(super) row_reads: Pool,
}

impl Pools {
    pub(super) fn new(settings: &Settings) -> Self {
        // Without authentication, all clients are one user, who need not leave room for anybody.
        let shared = |capacity, share| {
            Pool::new(capacity, if settings.auth_enabled { share } else { capacity })
        };
        let most = |capacity: usize| shared(capacity, capacity - capacity / 4);
        let connections = |capacity: usize| {
            let possible = capacity.min(OpenFiles::current().clients());
            shared(capacity, possible - possible / 10)
        };
        let cores = available_parallelism().map_or(1, usize::from);
        let (half, threads) = (cores.div_ceil(2), cores * THREADS_PER_CORE);
        Self {
            write_queue: most(settings.queue_size.as_len()),
            responses: most(response_bytes(settings, kvs_system::memory::limit())),
            waiting_uploads: most(WAITING_UPLOADS.into()),
            upload_seats: shared(threads, cores),
            response_seats: shared(threads, half),
            streams: connections(settings.limits.streams_total),
            blocking_queries: connections(settings.limits.blocking_queries),
            watcher_reads: shared(8, 4),
            loads: shared(8, 4),
            comparisons: shared(half, half),
            schema_checks: shared(half, half),
            long_work: shared(threads, threads / 2),
            row_reads: shared(16 * threads, 4 * threads),
        }
    }
}

fn response_bytes(settings: &Settings, memory_limit: Option<u64>) -> usize {
    let largest = settings.limits.answer_size.max(Settings::default().limits.answer_size);
    let allowed = memory_limit.and_then(|limit| usize::try_from(limit / LIMIT_PER_RESPONSES).ok());
    largest.as_len().saturating_mul(LARGEST_RESPONSES).min(allowed.unwrap_or(usize::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_for_responses_follows_a_low_limit() {
        let mebibytes = |limit| response_bytes(&Settings::default(), limit) >> 20;
        assert_eq!([None, Some(8 << 30), Some(256 << 20)].map(mebibytes), [96, 96, 32]);
    }
}
