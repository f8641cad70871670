//! Keeps all large responses of a node within one budget of memory, until their clients have received them. Large bodies of
//! requests [reserve](Room::reserve) a part of the same budget.
//!
//! The size of a response is known only once it is built. So it takes its room while it grows. If there is none, it is
//! discarded, and built again after a wait, during which it holds nothing. Shorter pages would need no wait, but a script
//! that reads only the first one would then miss keys whenever the node is busy.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use kvs_core::audit::Subject;
use kvs_runtime::database::Database;
use kvs_storage::pool::{Lease, Pool};

use super::Error;

/// Responses up to this size need no room, and never wait. The buffer of their socket takes them at once.
pub(crate) const SMALL_RESPONSE: usize = 64 << 10;
/// Building a response takes so many times its size, since its buffer is copied when it grows.
const WORKING_COPIES: usize = 2;
/// A response that did not fit first waits for this size, and only then for its limit. So a modest one need not queue behind
/// the large ones of its user, and little of those is built in vain.
const MODEST_RESPONSE: usize = 256 << 10;
/// Clients give up after 30 seconds, and should still have time for another node.
const LONGEST_WAIT: Duration = Duration::from_secs(20);

/// The memory of one response, or of the body of one request. Clones are the same room.
#[derive(Clone, Debug)]
pub(crate) struct Room {
    space: Arc<Mutex<Space>>,
    pool: Pool,
    user: Subject,
    /// The response hardly exceeds this. With 0, it takes all of its room at once.
    expected: usize,
    is_patient: bool,
}

#[derive(Debug)]
struct Space {
    lease: Lease,
    used: usize,
    is_short: bool,
}

impl Room {
    pub(crate) fn new(database: &Database, user: Subject, expected: usize) -> Self {
        let pool = database.pools().responses.clone();
        let space = Space { lease: pool.empty_lease(user), used: 0, is_short: false };
        Self { space: Arc::new(Mutex::new(space)), pool, user, expected, is_patient: false }
    }

    /// For a request that can no longer be refused, because it has written something or begun its response.
    pub(crate) fn patient(self) -> Self {
        Self { is_patient: true, ..self }
    }

    /// Calls `build` until its result has found room. It must stop soon after [`Self::take`] fails, with any result.
    pub(crate) async fn fill<T, E: From<Error>, F>(
        &self,
        mut build: impl FnMut(Self) -> F,
    ) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        loop {
            if let Some(built) = self.accept(build(self.clone()).await) {
                return built;
            }
            self.wait().await?;
        }
    }

    /// Takes room for more bytes, without waiting.
    pub(crate) fn take(&self, bytes: usize) -> bool {
        let mut space = self.lock();
        space.used += bytes;
        let needed = working_size(space.used);
        space.is_short = space.is_short || !space.lease.try_grow_to(needed);
        !space.is_short
    }

    /// As [`Self::take`], with the size of the whole response so far.
    pub(crate) fn cover(&self, total: usize) -> bool {
        let used = self.lock().used;
        self.take(total.saturating_sub(used))
    }

    /// Drops what was built if it has lacked room.
    pub(crate) fn accept<T>(&self, built: T) -> Option<T> {
        let mut space = self.lock();
        let needed = if space.is_short { 0 } else { working_size(space.used) };
        let built = (!space.is_short).then_some(built);
        space.lease.shrink_to(needed);
        built
    }

    /// Waits for more room than the last attempt has needed.
    pub(crate) async fn wait(&self) -> Result<(), Error> {
        let used = self.lock().used;
        let expected = if used <= MODEST_RESPONSE {
            MODEST_RESPONSE.min(self.expected)
        } else {
            self.expected
        };
        self.reserve(expected.max(used + used / 4)).await
    }

    /// Waits for the room for so many bytes. The request must hold no other room meanwhile.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<(), Error> {
        let wanted = working_size(bytes);
        loop {
            // Boxed: it would otherwise enlarge the future of every read.
            if let Some(lease) =
                Box::pin(self.pool.take_within(self.user, wanted, LONGEST_WAIT)).await
            {
                *self.lock() = Space { lease, used: 0, is_short: false };
                return Ok(());
            }
            if !self.is_patient {
                return Err(Error::ResponsesFull);
            }
        }
    }

    /// Gives up what was reserved beyond the room for so many bytes.
    pub(crate) fn fit(&self, bytes: usize) {
        self.lock().lease.shrink_to(working_size(bytes));
    }

    /// Fails if the room should be given up for requests that wait.
    pub(crate) fn check_not_in_the_way(&self) -> Result<(), Error> {
        if !self.lock().lease.is_in_the_way() {
            return Ok(());
        }
        self.pool.note_refusal();
        Err(Error::ResponsesFull)
    }

    /// Keeps room for a body until the connection has sent it.
    pub(crate) fn hold(self, body: impl Into<Bytes>) -> Bytes {
        let body = body.into();
        if body.len() <= SMALL_RESPONSE { body } else { attach(self.shrunk_to(body.len()), body) }
    }

    /// The room of a response that is finished, and has this size.
    pub(crate) fn shrunk_to(self, bytes: usize) -> Self {
        self.lock().lease.shrink_to(bytes);
        self
    }

    fn lock(&self) -> MutexGuard<'_, Space> {
        self.space.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Makes a room last as long as some bytes.
pub(crate) fn attach(room: impl Into<Arc<Room>>, bytes: Bytes) -> Bytes {
    Bytes::from_owner(Held { bytes, _room: room.into() })
}

struct Held {
    bytes: Bytes,
    _room: Arc<Room>,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// It grows in steps, so that a list does not lock the pool for each item.
const fn working_size(bytes: usize) -> usize {
    if bytes <= SMALL_RESPONSE {
        0
    } else {
        (bytes * WORKING_COPIES).next_multiple_of(SMALL_RESPONSE)
    }
}
