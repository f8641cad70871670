//! Limits on open streams, which include long polls, for each caller, for each user and in total.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_core::audit::Subject;
use kvs_storage::pool::{Lease, Pool};

use crate::http::Problem;
use crate::operations::ClientAddress;

/// Counts the open streams of a node.
#[derive(Debug)]
pub struct Streams {
    pool: Pool,
    open: Arc<Mutex<Open>>,
    per_caller: usize,
}

/// Callers without open streams have no entry.
type Open = HashMap<StreamCaller, usize>;

/// A user at an address. Neither is enough alone: programs on one machine share the address, and the replicas of a
/// service share the user.
type StreamCaller = (Subject, ClientAddress);

/// Permission for one stream, until it is dropped.
#[derive(Debug)]
pub struct StreamPermit {
    open: Arc<Mutex<Open>>,
    caller: StreamCaller,
    _place: Lease,
}

impl StreamPermit {
    pub(super) const fn user(&self) -> Subject {
        self.caller.0
    }
}

impl Streams {
    pub fn new(per_caller: usize, pool: Pool) -> Self {
        Self { pool, open: Arc::default(), per_caller }
    }

    /// The number of open streams.
    pub fn open(&self) -> usize {
        self.pool.used()
    }

    /// Permits a stream.
    ///
    /// # Errors
    ///
    /// The caller or the node has too many.
    pub fn acquire(&self, caller: StreamCaller) -> Result<StreamPermit, Problem> {
        let full = |whose, limit, setting| Err(Problem::TooManyStreams { whose, limit, setting });
        let mut open = lock(&self.open);
        // All programs on the admin socket look alike, and they belong to the owner of the node.
        let is_limited = caller.0 != Subject::Socket;
        if is_limited && open.get(&caller).is_some_and(|count| *count >= self.per_caller) {
            self.pool.note_refusal();
            return full("this caller", self.per_caller, "limits.streams_per_caller");
        }
        let Some(place) = self.pool.try_take(caller.0, 1) else {
            let (whose, limit) = exhausted(&self.pool, caller.0);
            return full(whose, limit, "limits.streams_total");
        };
        *open.entry(caller).or_default() += 1;
        Ok(StreamPermit { open: self.open.clone(), caller, _place: place })
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        let mut open = lock(&self.open);
        if let Some(count) = open.get_mut(&self.caller) {
            *count -= 1;
            if *count == 0 {
                open.remove(&self.caller);
            }
        }
    }
}

/// After a refusal, who has reached which number: the node its capacity, or the user its share.
pub(crate) fn exhausted(pool: &Pool, user: Subject) -> (&'static str, usize) {
    if pool.used() < pool.capacity() {
        ("this user", pool.held_by(user))
    } else {
        ("this node", pool.capacity())
    }
}

/// A poisoned lock is fine: the counts are consistent after each statement.
fn lock(open: &Mutex<Open>) -> MutexGuard<'_, Open> {
    open.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use super::*;

    fn client(last: u8) -> StreamCaller {
        (Subject::Anonymous, IpAddr::from(Ipv4Addr::new(10, 0, 0, last)).into())
    }

    #[test]
    fn only_the_total_limits_the_admin_socket() {
        let streams = Streams::new(1, Pool::new(2, 2));
        let acquire = || streams.acquire((Subject::Socket, ClientAddress::default()));
        let _held = [acquire().unwrap(), acquire().unwrap()];
        assert!(acquire().is_err());
    }

    #[test]
    fn a_client_can_open_its_limit_of_streams_and_not_one_more() {
        let streams = Streams::new(2, Pool::new(9, 9));
        let held = [streams.acquire(client(1)).unwrap(), streams.acquire(client(1)).unwrap()];
        let refused = streams.acquire(client(1)).unwrap_err().to_string();
        assert!(refused.starts_with("this caller has 2 streams open"), "{refused}");
        assert!(refused.contains("limits.streams_per_caller"), "{refused}");
        assert!(streams.acquire(client(2)).is_ok());
        drop(held);
        assert!(streams.acquire(client(1)).is_ok());
    }

    #[test]
    fn all_clients_together_can_open_the_total_and_not_one_more() {
        let streams = Streams::new(2, Pool::new(3, 3));
        let held: Vec<_> = (1..=3).map(|last| streams.acquire(client(last)).unwrap()).collect();
        assert_eq!(streams.open(), 3);
        let refused = streams.acquire(client(4)).unwrap_err().to_string();
        assert!(refused.starts_with("this node has 3 streams open"), "{refused}");
        drop(held);
        assert_eq!(streams.open(), 0);
        assert!(lock(&streams.open).is_empty());
    }
}
