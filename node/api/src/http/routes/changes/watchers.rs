//! Everybody who waits for changes: streams, long polls, and the blocking queries of Consul's clients.
//!
//! One task reads the log for all of them ([`reader`]), and runs only while there are any. It looks up who watches each
//! changed key, so a commit costs nothing to those who watch other keys. Streams and long polls get the changes in a
//! [`mailbox`]. Blocking queries are only woken, since they return the whole content.

mod mailbox;
mod queries;
mod reader;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

use kvs_core::consul::PrefixMap;
use kvs_core::id::NodeTag;
use kvs_core::{Key, Kind, Prefix, RecordId, Timestamp};
use kvs_runtime::node::Node;
use kvs_runtime::node::edge::stale::StalePrefixes;
use kvs_storage::records::loads::SharedLoads;
use kvs_storage::records::{ChangesCursor, KeyFilter, LocalPosition, Operation, SharedProgress};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use self::mailbox::Mailbox;
pub(crate) use self::mailbox::{Delivery, Event};
use self::queries::Queries;
pub(crate) use self::queries::RowWatch;
use super::Selection;

/// The size of [`State::awaited`]. Beyond it, a new watcher may wait for a write once more.
const MAX_AWAITED: usize = 1_024;

/// The watchers of a node.
pub(crate) struct Watchers {
    state: Mutex<State>,
    /// All commits up to this one were handed over.
    announced: watch::Sender<u64>,
    /// Receivers are notified when one begins or ends.
    outages: watch::Sender<Outages>,
    /// Tells the reader that [`State::unproven`] has grown.
    awaits_proof: Notify,
    /// The reader drops those that are no longer used.
    pub(super) loads: SharedLoads<Selection>,
}

/// Why the node may lack changes.
#[derive(Default)]
pub(crate) struct Outages {
    /// See [`Node::cut_off_for`].
    pub(crate) cut_off: Option<Duration>,
    pub(crate) stale: StalePrefixes,
}

#[derive(Default)]
struct State {
    /// By what the rows of the watched values begin with.
    topics: PrefixMap<Topic>,
    mailboxes: HashMap<u64, Mailbox>,
    /// The watchers that wait for the proof that they have whole batches, by the ids of their mailboxes.
    unproven: HashMap<u64, (ChangesCursor, Waker)>,
    /// When a new watcher first had to wait for the proof of a write.
    awaited: HashMap<(NodeTag, Timestamp), Instant>,
    queries: Queries,
    /// Of topics and mailboxes.
    last_id: u64,
    /// `None` unless the reader runs.
    progress: Option<Arc<SharedProgress>>,
}

struct Topic {
    id: u64,
    mailboxes: BTreeSet<u64>,
}

impl fmt::Debug for Watchers {
    /// Omits keys.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watchers").finish_non_exhaustive()
    }
}

impl Default for Watchers {
    fn default() -> Self {
        Self {
            state: Mutex::default(),
            announced: watch::Sender::new(0),
            outages: watch::Sender::default(),
            awaits_proof: Notify::new(),
            loads: SharedLoads::default(),
        }
    }
}

impl Watchers {
    /// Collects the selected changes. A read of the store that follows has all that are not collected.
    pub(crate) fn subscribe(
        self: &Arc<Self>,
        node: &Arc<Node>,
        selection: Arc<Selection>,
    ) -> Subscription {
        let mut guard = self.lock_with_reader(node);
        let State { topics, mailboxes, last_id, .. } = &mut *guard;
        let mut new_id = || {
            *last_id += 1;
            *last_id
        };
        let id = new_id();
        mailboxes.insert(id, Mailbox::new(selection.values.is_some()));
        for rows in selection.prefixes.iter().flat_map(rows_of) {
            let new = || Topic { id: new_id(), mailboxes: BTreeSet::new() };
            topics.get_or_insert_with(rows, new).mailboxes.insert(id);
        }
        drop(guard);
        Subscription { watchers: self.clone(), id, selection }
    }

    /// They are up to date while there are watchers.
    pub(crate) fn outages(&self) -> watch::Receiver<Outages> {
        self.outages.subscribe()
    }

    /// Waits until the commits up to this one have been handed over, or the node stops.
    pub(crate) async fn until_announced(&self, node: &Node, sequence: u64) {
        let mut announced = self.announced.subscribe();
        let waiting = announced.wait_for(|position| *position >= sequence);
        let _finishing =
            node.database().lifecycle().finishing_requests().run_until_cancelled(waiting).await;
    }

    fn update_outages(&self, node: &Node) {
        let current = Outages { cut_off: node.cut_off_for(), stale: node.stale_prefixes() };
        self.outages.send_if_modified(|known| {
            let before = std::mem::replace(known, current);
            before.cut_off.is_some() != known.cut_off.is_some()
                || !before.stale.has_same_prefixes(&known.stale)
        });
    }

    /// For a new watcher, which must be added before the lock is released.
    fn lock_with_reader(self: &Arc<Self>, node: &Arc<Node>) -> MutexGuard<'_, State> {
        let mut state = self.lock();
        if state.progress.is_none() {
            let progress = Arc::new(SharedProgress::at_end(node.present()));
            self.announced.send_replace(progress.position.sequence);
            self.update_outages(node);
            node.database().lifecycle().spawn(reader::run(
                self.clone(),
                node.clone(),
                progress.clone(),
            ));
            state.progress = Some(progress);
        }
        state
    }

    /// Whether somebody wants the changes of a key with their values.
    fn wants_value(&self, key: &Key) -> bool {
        let (row, state) = (row_of(key), self.lock());
        let mut ids = state.topics.of(&row).flat_map(|topic| &topic.mailboxes);
        ids.any(|id| state.mailboxes.get(id).is_some_and(Mailbox::wants_values))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The keys that somebody watches.
impl KeyFilter for Watchers {
    fn includes(&self, key: &Key) -> bool {
        let (row, state) = (row_of(key), self.lock());
        // Its metadata may govern the keys of a topic below it.
        let has_topic = state.topics.of(&row).next().is_some()
            || state.topics.below(&rows_below(key)).next().is_some();
        has_topic || state.queries.depend_on(key, &row)
    }
}

impl State {
    /// Hands over the changes that follow `from`. A mailbox holds up to `backlog` bytes. Returns the tasks to wake.
    fn deliver(&mut self, events: &[Event], from: LocalPosition, backlog: usize) -> Vec<Waker> {
        self.queries.wake(events.iter().map(|event| &*event.shared));
        let mut wakers = self.note_metadata(events, from);
        let mut by_topic = BTreeMap::<u64, (&Topic, Vec<Event>)>::new();
        for event in events {
            let row = row_of(&event.shared.change.key);
            for topic in self.topics.of(&row) {
                let (_, events) = by_topic.entry(topic.id).or_insert_with(|| (topic, Vec::new()));
                events.push(event.clone());
            }
        }
        for (topic, events) in by_topic.into_values() {
            let bytes = events.iter().map(Event::bytes).sum();
            let events = Arc::<[Event]>::from(events);
            for id in &topic.mailboxes {
                let Some(mailbox) = self.mailboxes.get_mut(id) else { continue };
                wakers.extend(mailbox.add(&events, bytes, from, backlog));
            }
        }
        wakers
    }

    /// Notifies the watchers whose keys new metadata may hide or reveal. Returns the tasks to wake.
    fn note_metadata(&mut self, events: &[Event], from: LocalPosition) -> Vec<Waker> {
        let changes = events.iter().map(|event| &event.shared.change);
        let mut governed = BTreeMap::new();
        for change in changes.filter(|change| change.operation == Operation::Metadata) {
            let (row, below) = (row_of(&change.key), rows_below(&change.key));
            let topics = self.topics.of(&row).chain(self.topics.below(&below));
            governed.extend(topics.map(|topic| (topic.id, topic)));
        }
        let ids = governed.into_values().flat_map(|topic| &topic.mailboxes);
        ids.filter_map(|id| self.mailboxes.get_mut(id)?.note_metadata(from)).collect()
    }

    /// Makes everybody read by themselves: it is unknown what follows `from`. Returns the tasks to wake.
    fn interrupt(&mut self, from: LocalPosition) -> Vec<Waker> {
        self.queries.wake_all();
        self.mailboxes.values_mut().filter_map(|mailbox| mailbox.interrupt(from)).collect()
    }

    /// Returns the tasks that have waited for this progress.
    fn prove(&mut self, progress: &SharedProgress) -> impl Iterator<Item = Waker> {
        let proven = self.unproven.extract_if(|_, (cursor, _)| progress.makes_whole(cursor));
        proven.map(|(_, (_, waker))| waker)
    }

    fn is_empty(&self) -> bool {
        self.mailboxes.is_empty() && self.queries.is_empty()
    }
}

/// The mailbox of a stream or long poll.
pub(crate) struct Subscription {
    watchers: Arc<Watchers>,
    id: u64,
    selection: Arc<Selection>,
}

impl Subscription {
    pub(crate) const fn watchers(&self) -> &Arc<Watchers> {
        &self.watchers
    }

    pub(crate) const fn selection(&self) -> &Arc<Selection> {
        &self.selection
    }

    /// Notes that the proof of a write is awaited. Returns the time since any watcher first did that.
    pub(crate) fn note_awaited(&self, write: (NodeTag, Timestamp)) -> Duration {
        let awaited = &mut self.watchers.lock().awaited;
        if awaited.len() >= MAX_AWAITED {
            awaited.clear();
        }
        awaited.entry(write).or_insert_with(Instant::now).elapsed()
    }

    /// Empties the mailbox.
    pub(crate) fn take(&self) -> Option<Delivery> {
        let mut state = self.watchers.lock();
        state.unproven.remove(&self.id);
        let progress = state.progress.clone()?;
        let mail = state.mailboxes.get_mut(&self.id)?.take();
        drop(state);
        Some(mail.open(progress))
    }

    /// Waits until the mailbox has something.
    pub(crate) async fn delivered(&self) {
        poll_fn(|context| {
            let mut state = self.watchers.lock();
            let mailbox = state.mailboxes.get_mut(&self.id);
            mailbox.map_or(Poll::Pending, |mailbox| mailbox.poll(context))
        })
        .await;
    }

    /// Waits until a watcher at this position is proven to have whole batches.
    pub(crate) async fn proven(&self, cursor: &ChangesCursor) {
        poll_fn(|context| {
            let mut state = self.watchers.lock();
            if state.progress.as_ref().is_some_and(|progress| progress.makes_whole(cursor)) {
                return Poll::Ready(());
            }
            state.unproven.insert(self.id, (cursor.clone(), context.waker().clone()));
            self.watchers.awaits_proof.notify_one();
            Poll::Pending
        })
        .await;
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut state = self.watchers.lock();
        state.mailboxes.remove(&self.id);
        state.unproven.remove(&self.id);
        for rows in self.selection.prefixes.iter().flat_map(rows_of) {
            let Some(topic) = state.topics.get_mut(&rows) else { continue };
            topic.mailboxes.remove(&self.id);
            if topic.mailboxes.is_empty() {
                state.topics.remove(&rows);
            }
        }
    }
}

fn row_of(key: &Key) -> Vec<u8> {
    RecordId::value(key.clone()).encode()
}

fn rows_below(key: &Key) -> Vec<u8> {
    Prefix::Under(key.clone()).range(Kind::Value).0
}

/// What the rows of the values at and below a prefix begin with.
fn rows_of(prefix: &Prefix) -> impl Iterator<Item = Vec<u8>> {
    let own = match prefix {
        Prefix::Root => None,
        Prefix::Under(key) => Some(row_of(key)),
    };
    own.into_iter().chain([prefix.range(Kind::Value).0])
}

#[cfg(test)]
pub(crate) mod tests;
