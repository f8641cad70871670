//! How many files and sockets this process may have open, and who may use how many of them.
//!
//! Where the limit is low, clients are refused first: RocksDB fails if it cannot open a file.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Below this limit a node logs a warning: a few hundred clients and some 8 GB of data reach it.
const FEW: u64 = 1_024;
/// What the node needs beside tables and clients: logs, sockets of peers, the runtime.
const OTHERS: u64 = 64;
/// RocksDB's own bounds of `max_open_files`; the upper one is for 64 TB of tables.
const TABLES: std::ops::RangeInclusive<u64> = 20..=1 << 20;

/// For how long a shortage is reported.
const REPORTED_FOR: Duration = Duration::from_mins(5);

static LAST_SHORTAGE: Mutex<Option<Instant>> = Mutex::new(None);

/// The number of file descriptors that this process may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenFiles {
    limit: u64,
}

impl OpenFiles {
    /// The soft limit that is in force.
    pub fn current() -> Self {
        Self { limit: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) }
    }

    /// Raises the soft limit to the hard one and logs the result. Service managers set a low soft limit
    /// for programs that use `select`, which this one does not.
    pub fn raise() -> Self {
        let maximum = getrlimit(Resource::Nofile).maximum;
        if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
            tracing::warn!(%error, "the limit of open files cannot be raised");
        }
        let files = Self::current();
        let (limit, tables) = (files.limit, files.tables());
        if limit < FEW {
            tracing::warn!(limit, tables, "few open files are allowed: raise `ulimit -Hn`");
        } else {
            tracing::info!(limit, tables, "open files that are allowed, and those of the store");
        }
        files
    }

    /// Tables that a store keeps open. RocksDB closes the least recently used ones beyond that. While a
    /// backup is made there are two stores.
    pub fn tables(self) -> i32 {
        let tables = (self.limit / 8).clamp(*TABLES.start(), *TABLES.end());
        i32::try_from(tables).unwrap_or(i32::MAX)
    }

    /// Whether a client's connection with this descriptor leaves enough for two stores and the rest. The
    /// system gives out the lowest number that is free, so at least as many are in use.
    pub fn admits_client(self, descriptor: i32) -> bool {
        usize::try_from(descriptor).is_ok_and(|descriptor| descriptor < self.clients())
    }

    /// Notes that a connection was not accepted for lack of descriptors.
    pub fn note_shortage() {
        *LAST_SHORTAGE.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(crate::time::monotonic());
    }

    /// Whether that has happened lately.
    pub fn were_short() -> bool {
        LAST_SHORTAGE
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .is_some_and(|at| at.elapsed() < REPORTED_FOR)
    }

    /// The most connections of clients.
    pub fn clients(self) -> usize {
        self.limit.saturating_sub(self.limit / 4 + OTHERS).try_into().unwrap_or(usize::MAX)
    }

    pub const fn limit(self) -> u64 {
        self.limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_leave_room_for_two_stores() {
        for limit in [256, 1_024, 65_536] {
            let files = OpenFiles { limit };
            let refused = (0..=i32::MAX).find(|at| !files.admits_client(*at));
            let clients = refused.map_or(limit, |at| u64::try_from(at).unwrap());
            let tables = u64::try_from(files.tables()).unwrap();
            assert!(clients + 2 * tables + OTHERS <= limit, "{limit}: {clients} and {tables}");
        }
    }
}
