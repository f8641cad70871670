//! Keeps all large responses of a node within one budget of memory, until their clients have received them. Large bodies of
//! requests [reserve](Room::reserve) a part of the same budget.
//!
//! The size of a response is known only once it is built. So it takes its room while it grows. If there is none, it is
//! discarded, and built again after a wait, during which it holds nothing. Shorter pages would need no wait, but a script
//! that reads only the first one would then miss keys whenever the node is busy.
//!
//! On a shared node, a response that outgrows a modest size takes a seat in the same way, until it is built. So the large lists
//! of a user leave processors to the others, and its short reads do not wait for them.

use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::poll_immediate;
use kvs_core::audit::Subject;
use kvs_runtime::database::Database;
use kvs_storage::pool::{Lease, Pool};
use tokio::time::{self, timeout};

use super::Error;

/// Responses up to this size need no room, and never wait. The buffer of their socket takes them at once.
pub(crate) const SMALL_RESPONSE: usize = 64 << 10;
/// Building a response takes so many times its size, since its buffer is copied when it grows.
const WORKING_COPIES: usize = 2;
/// A response that did not fit first waits for this size, and only then for its limit. So a modest one need not queue behind
/// the large ones of its user, and little of those is built in vain.
const MODEST_RESPONSE: usize = 256 << 10;
/// Clients give up after 30 seconds, and should still have time for another node. It limits all waits of a response together.
const LONGEST_WAIT: Duration = Duration::from_secs(20);
/// A response that has waited so long for a seat goes on without one.
const LONGEST_WAIT_FOR_SEAT: Duration = Duration::from_secs(8);
/// A response that is not built in this time probably waits for the disk, and leaves its seat to the next.
const SEAT_TIME: Duration = Duration::from_millis(250);

/// The memory of one response, or of the body of one request. Clones are the same room.
#[derive(Clone, Debug)]
pub(crate) struct Room {
    space: Arc<Mutex<Space>>,
    pool: Pool,
    /// `None` if the response needs no seat.
    seats: Option<Pool>,
    user: Subject,
    /// The response hardly exceeds this. With 0, it takes all of its room at once.
    expected: usize,
    is_patient: bool,
    /// See [`Pool::take_since`].
    since: Option<Instant>,
}

#[derive(Debug)]
struct Space {
    lease: Lease,
    used: usize,
    /// Only during an attempt of [`Room::fill`]. It is empty while the response is modest.
    seat: Option<Lease>,
    lack: Option<Lack>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lack {
    Memory,
    Seat,
}

impl Space {
    const fn new(lease: Lease) -> Self {
        Self { lease, used: 0, seat: None, lack: None }
    }

    fn grow(&mut self) -> Option<Lack> {
        if !self.lease.try_grow_to(working_size(self.used)) {
            return Some(Lack::Memory);
        }
        let seat = self.seat.as_mut().filter(|_| self.used > MODEST_RESPONSE)?;
        (!seat.try_grow_to(1)).then_some(Lack::Seat)
    }
}

impl Room {
    pub(crate) fn new(database: &Database, user: Subject, expected: usize) -> Self {
        let pools = database.pools();
        let needs_seat = expected > MODEST_RESPONSE && database.writer().sharing().is_shared();
        let seats = needs_seat.then(|| pools.response_seats.clone());
        Self::in_pools(pools.responses.clone(), seats, user, expected)
    }

    fn in_pools(pool: Pool, seats: Option<Pool>, user: Subject, expected: usize) -> Self {
        let space = Arc::new(Mutex::new(Space::new(pool.empty_lease(user))));
        Self { space, pool, seats, user, expected, is_patient: false, since: None }
    }

    /// For a request that can no longer be refused, because it has written something or begun its response.
    pub(crate) fn patient(self) -> Self {
        Self { is_patient: true, ..self }
    }

    /// For a part of a response that began at this time.
    pub(crate) fn since(self, since: Option<Instant>) -> Self {
        Self { since, ..self }
    }

    /// Calls `build` until its result has found room. It must stop soon after [`Self::take`] fails, with any result.
    pub(crate) async fn fill<T, E: From<Error>, F>(
        &self,
        mut build: impl FnMut(Self) -> F,
    ) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        self.lock().seat = self.empty_seat();
        let (mut reached, mut deadline) = (0, None);
        loop {
            if let Some(built) = self.accept(self.attempt(pin!(build(self.clone()))).await) {
                return built;
            }
            reached = self.lock().used.max(reached);
            let until = *deadline.get_or_insert_with(|| time::Instant::now() + LONGEST_WAIT);
            // Boxed: it would otherwise enlarge the future of every read.
            Box::pin(self.prepare_next_attempt(reached, until)).await?;
        }
    }

    async fn attempt<F: Future>(&self, mut building: Pin<&mut F>) -> F::Output {
        // A list from the cache is built at once, and needs no timer.
        if let Some(built) = poll_immediate(building.as_mut()).await {
            return built;
        }
        if self.seats.is_some() {
            if let Ok(built) = Box::pin(timeout(SEAT_TIME, building.as_mut())).await {
                return built;
            }
            self.lock().seat = None;
        }
        building.await
    }

    /// `reached` is the largest size of the attempts so far. The seat comes last, so that its holder waits for no memory.
    async fn prepare_next_attempt(
        &self,
        reached: usize,
        until: time::Instant,
    ) -> Result<(), Error> {
        let left = || until.saturating_duration_since(time::Instant::now());
        let is_large = reached > MODEST_RESPONSE;
        if self.lock().lack == Some(Lack::Memory) {
            self.lock().used = reached;
            self.reserve_within(self.next_size(), left()).await?;
        } else {
            *self.lock() = Space::new(self.pool.empty_lease(self.user));
        }
        let seat = match &self.seats {
            Some(seats) if is_large => {
                seats.take_within(self.user, 1, left().min(LONGEST_WAIT_FOR_SEAT)).await
            }
            _ => self.empty_seat(),
        };
        self.lock().seat = seat;
        Ok(())
    }

    fn empty_seat(&self) -> Option<Lease> {
        self.seats.as_ref().map(|seats| seats.empty_lease(self.user))
    }

    /// Takes room for more bytes, without waiting.
    pub(crate) fn take(&self, bytes: usize) -> bool {
        let mut space = self.lock();
        space.used += bytes;
        if space.lack.is_none() {
            space.lack = space.grow();
        }
        space.lack.is_none()
    }

    /// As [`Self::take`], with the size of the whole response so far.
    pub(crate) fn cover(&self, total: usize) -> bool {
        let used = self.lock().used;
        self.take(total.saturating_sub(used))
    }

    /// Drops what was built if it has lacked room.
    pub(crate) fn accept<T>(&self, built: T) -> Option<T> {
        let mut space = self.lock();
        let built = space.lack.is_none().then_some(built);
        let needed = if built.is_some() { working_size(space.used) } else { 0 };
        space.seat = None;
        space.lease.shrink_to(needed);
        built
    }

    /// Waits for more room than the last attempt has needed.
    pub(crate) async fn wait(&self) -> Result<(), Error> {
        self.reserve_within(self.next_size(), LONGEST_WAIT).await
    }

    fn next_size(&self) -> usize {
        let used = self.lock().used;
        let expected = if used <= MODEST_RESPONSE {
            MODEST_RESPONSE.min(self.expected)
        } else {
            self.expected
        };
        expected.max(used + used / 4)
    }

    /// Waits for the room for so many bytes. The request must hold no other room meanwhile.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<(), Error> {
        self.reserve_within(bytes, LONGEST_WAIT).await
    }

    async fn reserve_within(&self, bytes: usize, left: Duration) -> Result<(), Error> {
        let wanted = working_size(bytes);
        let left = if self.is_patient { LONGEST_WAIT } else { left };
        loop {
            // Boxed: it would otherwise enlarge the future of every read.
            let taking =
                Box::pin(timeout(left, self.pool.take_since(self.user, wanted, self.since)));
            if let Ok(lease) = taking.await {
                *self.lock() = Space::new(lease);
                return Ok(());
            }
            self.pool.note_refusal();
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

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt as _, poll};

    use super::*;

    const USER: Subject = Subject::Anonymous;
    const LARGE: usize = 4 * MODEST_RESPONSE;

    /// Returns the seats that were taken while the response was built.
    async fn build(memory: &Pool, seats: &Pool, bytes: usize) -> usize {
        let room = Room::in_pools(memory.clone(), Some(seats.clone()), USER, 2 * LARGE);
        let building = room.fill(|room| {
            room.take(bytes);
            std::future::ready(Ok::<_, Error>(seats.held_by(USER)))
        });
        building.await.unwrap()
    }

    fn pools() -> (Pool, Pool) {
        (Pool::new(8 * LARGE, 8 * LARGE), Pool::new(8, 1))
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_large_response_waits_for_a_seat_and_holds_no_memory_meanwhile() {
        let (memory, seats) = pools();
        let slow = seats.try_take(USER, 1);
        let mut large = pin!(build(&memory, &seats, LARGE));
        assert!(poll!(&mut large).is_pending());
        assert_eq!((seats.waiting(), memory.used()), (1, 0));
        assert!(build(&memory, &seats, MODEST_RESPONSE).now_or_never().is_some());
        drop(slow);
        assert_eq!(large.now_or_never(), Some(1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_holds_no_seat_while_it_waits_for_memory_or_its_client() {
        let (memory, seats) = pools();
        let all = memory.try_take(Subject::Node, usize::MAX);
        let mut large = pin!(build(&memory, &seats, LARGE));
        assert!(poll!(&mut large).is_pending());
        assert_eq!((memory.waiting(), seats.used()), (1, 0));
        drop(all);
        assert_eq!(large.await, 1);

        let room = Room::in_pools(memory.clone(), Some(seats.clone()), USER, LARGE);
        room.fill(|room| std::future::ready(Ok::<_, Error>(room.take(LARGE)))).await.unwrap();
        assert_eq!((memory.used(), seats.used()), (2 * LARGE, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn all_waits_of_a_response_have_one_deadline() {
        for (memory_returns, is_built) in [(15, true), (25, false)] {
            let (memory, seats) = pools();
            let _kept = seats.try_take(USER, 1);
            let room = Room::in_pools(memory.clone(), Some(seats), USER, LARGE);
            let start = time::Instant::now();
            let mut large =
                pin!(room.fill(|room| std::future::ready(Ok::<_, Error>(room.take(LARGE)))));
            assert!(poll!(&mut large).is_pending());
            let all = memory.try_take(Subject::Node, usize::MAX);
            let early = timeout(Duration::from_secs(memory_returns), &mut large).await;
            drop(all);
            let built = if let Ok(built) = early { built } else { large.await };
            assert_eq!((built.is_ok(), start.elapsed()), (is_built, LONGEST_WAIT));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_response_delays_the_next_only_for_a_while() {
        let (memory, seats) = pools();
        let room = Room::in_pools(memory.clone(), Some(seats.clone()), USER, LARGE);
        let slow = room.fill(|room| {
            room.take(LARGE);
            std::future::pending::<Result<(), Error>>()
        });
        let start = tokio::time::Instant::now();
        tokio::select! {
            biased;
            _never = slow => {}
            held = build(&memory, &seats, LARGE) => assert_eq!(held, 1),
        }
        assert_eq!(start.elapsed(), SEAT_TIME);

        let _kept = seats.try_take(USER, 1);
        build(&memory, &seats, LARGE).await;
        assert_eq!(start.elapsed(), SEAT_TIME + LONGEST_WAIT_FOR_SEAT);
    }
}
