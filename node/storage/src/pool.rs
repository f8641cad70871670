//! Divides something that all users of a node share, such as memory, streams or threads.
//!
//! A user may hold only a share of what the others leave, so a newcomer finds room however much the others want. Of the
//! requests that wait, the one goes first whose user then holds the least, and users with equal claims take turns. Of
//! the equal requests of one user, the oldest goes first.

mod sharing;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use foldhash::HashMap;
use kvs_core::audit::Subject;
use kvs_system::time::monotonic;
use tokio::sync::oneshot;

pub use self::sharing::Sharing;

/// For how long a refusal is reported.
const REPORTED_FOR: Duration = Duration::from_mins(1);
/// Finding the largest holder passes all of them, so a flood of refusals does it only so often.
const NOTE_INTERVAL: Duration = Duration::from_secs(1);

/// Clones are the same pool.
#[derive(Clone, Debug)]
pub struct Pool(Arc<Mutex<State>>);

/// A part of a pool, until it is dropped.
#[derive(Debug)]
pub struct Lease {
    pool: Pool,
    user: Subject,
    amount: usize,
}

/// Who held the most when a request was last refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortage {
    pub user: Subject,
    pub held: usize,
    pub capacity: usize,
}

/// An amount, and a serial number that orders equal ones.
type Rank = (usize, u64);
/// An amount, the start of the work that needs it, and a serial number.
type Request = (usize, Instant, u64);

#[derive(Debug, Default)]
struct State {
    capacity: usize,
    /// What a user may hold while the others hold nothing.
    share: usize,
    used: usize,
    users: HashMap<Subject, Holder>,
    /// The users who wait, by what they would hold with their smallest request.
    queue: BTreeMap<Rank, Subject>,
    serial: u64,
    shortage: Option<(Instant, Shortage)>,
}

#[derive(Debug, Default)]
struct Holder {
    held: usize,
    requests: BTreeMap<Request, oneshot::Sender<()>>,
    /// Its key in [`State::queue`].
    place: Option<Rank>,
}

impl Pool {
    /// A request for more than `share` counts as that much, so that it can be granted at all.
    pub fn new(capacity: usize, share: usize) -> Self {
        let capacity = capacity.max(1);
        Self(Arc::new(Mutex::new(State {
            capacity,
            share: share.clamp(1, capacity),
            ..State::default()
        })))
    }

    /// For requests that are refused instead of queued.
    pub fn try_take(&self, user: Subject, amount: usize) -> Option<Lease> {
        let mut lease = self.empty_lease(user);
        if lease.try_grow_to(amount) {
            return Some(lease);
        }
        self.note_refusal();
        None
    }

    /// Waits for the user's turn. The caller must hold no other lease of this pool meanwhile.
    pub async fn take(&self, user: Subject, amount: usize) -> Lease {
        self.take_since(user, amount, None).await
    }

    /// As [`Self::take`]. A step of work that began earlier goes before the requests that its user has made since.
    pub async fn take_since(&self, user: Subject, amount: usize, since: Option<Instant>) -> Lease {
        let mut lease = self.empty_lease(user);
        if lease.try_grow_to(amount) {
            return lease;
        }
        let (sender, granted) = oneshot::channel();
        let rank = self.lock().enqueue(user, amount, since.unwrap_or_else(monotonic), sender);
        let waiting = Waiting { lease: &mut lease, rank };
        // The sender stays in the pool until it is used.
        let _ = granted.await;
        drop(waiting);
        lease
    }

    /// As [`Self::take`], but refuses the request after this time.
    pub async fn take_within(&self, user: Subject, amount: usize, time: Duration) -> Option<Lease> {
        let taken = tokio::time::timeout(time, self.take(user, amount)).await;
        taken.inspect_err(|_elapsed| self.note_refusal()).ok()
    }

    pub fn empty_lease(&self, user: Subject) -> Lease {
        Lease { pool: self.clone(), user, amount: 0 }
    }

    pub fn capacity(&self) -> usize {
        self.lock().capacity
    }

    pub fn used(&self) -> usize {
        self.lock().used
    }

    /// The number of requests that wait.
    pub fn waiting(&self) -> usize {
        self.lock().users.values().map(|holder| holder.requests.len()).sum()
    }

    pub fn held_by(&self, user: Subject) -> usize {
        self.lock().held_by(user)
    }

    /// `None` unless a request was refused lately.
    pub fn shortage(&self) -> Option<Shortage> {
        let (at, shortage) = self.lock().shortage?;
        (at.elapsed() < REPORTED_FOR).then_some(shortage)
    }

    pub fn note_refusal(&self) {
        let mut state = self.lock();
        if state.shortage.is_none_or(|(at, _)| at.elapsed() >= NOTE_INTERVAL)
            && let Some((&user, holder)) = state.users.iter().max_by_key(|(_, holder)| holder.held)
        {
            state.shortage =
                Some((monotonic(), Shortage { user, held: holder.held, capacity: state.capacity }));
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Lease {
    /// Fails if there is no room, or if a request waits that comes first.
    pub fn try_grow_to(&mut self, amount: usize) -> bool {
        if amount <= self.amount {
            return true;
        }
        let mut state = self.pool.lock();
        let more = amount.min(state.share).saturating_sub(self.amount);
        if more > 0 {
            if !state.has_room(self.user, more, self.amount) || state.must_queue(self.user, more) {
                return false;
            }
            state.change(self.user, |holder| holder.held += more);
            self.amount += more;
        }
        true
    }

    /// Whether its user holds the most, and keeps a request waiting: one of another user, or a much smaller one.
    pub fn is_in_the_way(&self) -> bool {
        let state = self.pool.lock();
        let held = state.held_by(self.user);
        let is_kept_waiting = |(&(total, _), &user): (&Rank, &Subject)| {
            user != self.user || total - held <= self.amount / 2
        };
        state.queue.iter().any(is_kept_waiting)
            && state.users.values().all(|holder| holder.held <= held)
    }

    pub fn shrink_to(&mut self, amount: usize) {
        let less = self.amount.saturating_sub(amount);
        if less > 0 {
            self.amount = amount;
            let mut state = self.pool.lock();
            state.change(self.user, |holder| holder.held -= less);
            state.grant();
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

/// Ends a wait, also one that is cancelled: the request leaves the queue, or its grant goes to the lease.
struct Waiting<'a> {
    lease: &'a mut Lease,
    rank: Request,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut state = self.lease.pool.lock();
        match state.change(self.lease.user, |holder| holder.requests.remove(&self.rank)) {
            Some(_withdrawn) => state.grant(),
            None => self.lease.amount = self.rank.0,
        }
    }
}

impl State {
    fn held_by(&self, user: Subject) -> usize {
        self.users.get(&user).map_or(0, |holder| holder.held)
    }

    /// Whether a lease of the size `present` can grow. The only lease of a user may take all that is free.
    fn has_room(&self, user: Subject, more: usize, present: usize) -> bool {
        let (held, free) = (self.held_by(user), self.capacity - self.used);
        let is_exempt = held == present || matches!(user, Subject::Socket | Subject::Node);
        let [wanted, left, share, capacity] =
            [held + more, held + free, self.share, self.capacity].map(|it| it as u128);
        more <= free && (is_exempt || wanted <= (left * share).div_ceil(capacity))
    }

    fn must_queue(&self, user: Subject, more: usize) -> bool {
        self.queue.first_key_value().is_some_and(|((first, _), _)| {
            *first <= self.held_by(user) + more
                || self.users.get(&user).is_some_and(|holder| holder.place.is_some())
        })
    }

    fn enqueue(
        &mut self,
        user: Subject,
        amount: usize,
        since: Instant,
        sender: oneshot::Sender<()>,
    ) -> Request {
        self.serial += 1;
        let rank = (amount.min(self.share), since, self.serial);
        self.change(user, |holder| holder.requests.insert(rank, sender));
        self.grant();
        rank
    }

    /// Stops at the first request without room. Otherwise a user with many small ones would keep it waiting for ever.
    fn grant(&mut self) {
        while let Some((&(total, _), &user)) = self.queue.first_key_value()
            && self.has_room(user, total - self.held_by(user), 0)
        {
            let granted = self.change(user, |holder| {
                holder.held = total;
                holder.requests.pop_first()
            });
            if let Some((_, sender)) = granted {
                // If the request was cancelled, its `Waiting` returns the amount.
                let _ = sender.send(());
            }
        }
    }

    /// Changes a user, and keeps the total and the queue in step.
    fn change<T>(&mut self, user: Subject, change: impl FnOnce(&mut Holder) -> T) -> T {
        let holder = self.users.entry(user).or_default();
        self.used -= holder.held;
        let result = change(holder);
        self.used += holder.held;
        let total = holder.requests.first_key_value().map(|((amount, ..), _)| holder.held + amount);
        if total != holder.place.map(|(total, _)| total) {
            if let Some(place) = holder.place {
                self.queue.remove(&place);
            }
            self.serial += 1;
            holder.place = total.map(|total| (total, self.serial));
            self.queue.extend(holder.place.map(|place| (place, user)));
        }
        if holder.held == 0 && total.is_none() {
            self.users.remove(&user);
        }
        result
    }
}

#[cfg(test)]
mod tests;
