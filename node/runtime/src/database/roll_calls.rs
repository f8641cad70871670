//! The roll calls of the last minute, the clients that they ask, and what this node has counted. All of it is in memory.
//!
//! No instance is registered anywhere. A call asks the clients that wait for changes at that moment, each behind the writes
//! that the call names, and counts the answers that any client sends here.

mod listener;
mod tally;

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_client::{Instance, InstanceState};
use kvs_core::rate_limit::{RateLimit, RateLimitExceeded};
use kvs_core::rules;
use kvs_storage::clock::NodeClock;
use kvs_storage::records::Present;
use kvs_storage::records::roll_calls::Call;
use kvs_storage::writer::{CommitObserver, Outcome};
use kvs_system::time::Clock as _;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

pub use self::listener::{Client, Listener};
use self::listener::{Inbox, Marker};
pub use self::tally::Tally;
use self::tally::{LISTED, concerns};

pub(crate) const LIFETIME: Duration = Duration::from_mins(1);
/// For how long a node asks its clients, also new ones.
const ASKING_TIME: Duration = Duration::from_secs(10);
/// Within [`ASKING_TIME`]. A limit for the whole lifetime would stop a user who checks six stages at once.
const CALLS_PER_USER: u32 = 32;
const RETURN_TIME: Duration = Duration::from_secs(2);
/// This outlasts the longest pause that Kubernetes makes before it restarts a container.
const FAILED_START_LIFETIME: Duration = Duration::from_mins(10);
/// The pause before a tally is saved. It doubles up to the second one, so that quick answers give a quick result.
const SAVE_PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(1)];

#[derive(Debug)]
pub struct RollCalls {
    state: Mutex<State>,
    /// Is notified of each new call.
    arrivals: watch::Sender<()>,
    clock: Arc<NodeClock>,
}

#[derive(Debug, Default)]
struct State {
    calls: HashMap<String, Counting>,
    listeners: HashMap<u64, Arc<Inbox>>,
    last_listener: u64,
    /// The listeners whose requests have ended, with the time until which they may return.
    leavers: VecDeque<(Instant, u64)>,
    /// The last of those for each [`Client::identity`].
    last_leavers: HashMap<[String; 2], u64>,
    /// By user, the oldest first.
    failed_starts: BTreeMap<String, VecDeque<(Instant, Instance)>>,
    /// For each user, the uptime in nanoseconds at which it may start the most calls again.
    full_at: HashMap<String, u64>,
}

#[derive(Debug)]
struct Counting {
    call: Arc<Call>,
    arrived: Instant,
    /// `None` until this node has the writes of the call.
    marker: Option<Marker>,
    tally: Tally,
    /// The edges that have answered.
    edges: HashSet<String>,
    is_saved: bool,
    next_save: Instant,
    save_pause: Duration,
}

/// What one request has answered.
#[derive(Debug)]
pub struct Answer {
    /// The user under which its client was asked.
    pub asked: String,
    /// The name of the edge, if one has answered.
    pub edge: Option<String>,
    /// Each with the user under which it counts.
    pub instances: Vec<(String, Instance)>,
}

impl RollCalls {
    pub(super) fn new(clock: Arc<NodeClock>) -> Self {
        Self { state: Mutex::default(), arrivals: watch::Sender::default(), clock }
    }

    /// The calls that a user may start on one node.
    pub fn limit() -> RateLimit {
        RateLimit::new(CALLS_PER_USER, ASKING_TIME)
    }

    /// Counts a new call against [`Self::limit`].
    pub fn admit(&self, user: &str, uptime: Duration) -> Result<(), RateLimitExceeded> {
        let (now, all) = (uptime.as_nanos().try_into().unwrap_or(0), &mut self.lock().full_at);
        all.retain(|_, full_at| *full_at > now);
        let full_at = all.entry(user.to_owned()).or_default();
        Self::limit().acquire(*full_at, now, 1).map(|(next, _)| *full_at = next)
    }

    pub fn listen(self: &Arc<Self>, client: Client) -> Listener {
        let inbox = Arc::new(Inbox::new(client));
        let id = self.lock().add_listener(inbox.clone());
        Listener { roll_calls: self.clone(), id, inbox }
    }

    /// Counts an answer. Behind a load balancer, that can be here before its call, and then waits for it.
    pub async fn count(&self, id: &str, Answer { asked, edge, instances }: Answer) {
        let mut arrivals = self.arrivals();
        let arrival = async {
            while !self.lock().calls.contains_key(id) && arrivals.changed().await.is_ok() {}
        };
        let _may_be_unknown = timeout(ASKING_TIME, arrival).await;
        let mut state = self.lock();
        let Some(counting) = state.calls.get_mut(id) else { return };
        // Nobody reads the result any more, and each answer would cause another write.
        if counting
            .marker
            .as_ref()
            .is_some_and(|marker| marker.until + ASKING_TIME < Instant::now())
        {
            return;
        }
        // An edge may be stolen, and must not outvote the others.
        if edge.is_none_or(|edge| counting.edges.insert(edge)) {
            counting.await_answers(&asked, -1);
            for (user, instance) in instances {
                counting.tally.count(&counting.call, &user, instance);
            }
        }
    }

    pub fn note_failed_start(&self, user: String, instance: Instance) {
        let mut state = self.lock();
        state.forget_old_failures();
        let failures = state.failed_starts.entry(user).or_default();
        failures.retain(|(_, it)| (&it.name, &it.prefixes) != (&instance.name, &instance.prefixes));
        failures.push_back((Instant::now(), instance));
        failures.drain(..failures.len().saturating_sub(LISTED));
    }

    /// A call, with the tally of this node if it has begun to ask.
    pub(crate) fn find(&self, id: &str) -> Option<(Arc<Call>, Option<Tally>)> {
        let state = self.lock();
        let Counting { call, marker, tally, .. } = state.calls.get(id)?;
        Some((call.clone(), marker.as_ref().map(|_| tally.clone())))
    }

    pub(crate) fn add(&self, call: Call) {
        self.lock().calls.entry(call.id.clone()).or_insert_with(|| Counting::new(call));
        self.arrivals.send_replace(());
    }

    pub(crate) fn arrivals(&self) -> watch::Receiver<()> {
        self.arrivals.subscribe()
    }

    /// Begins to ask for the calls whose writes are here. Without `present`, the node lacks data of its cluster.
    pub(crate) fn begin_asking(&self, present: Option<&Present>, uptime: Duration) {
        let (mut state, now) = (self.lock(), Instant::now());
        state.forget_old_failures();
        state.forget_leavers(now);
        let State { calls, listeners, failed_starts, .. } = &mut *state;
        calls.retain(|_, counting| now < counting.arrived + LIFETIME);
        for counting in calls.values_mut().filter(|counting| counting.marker.is_none()) {
            let call = counting.call.clone();
            let Some(position) = present.and_then(|it| call.marker_position(it)) else { continue };
            for (user, failures) in failed_starts.iter() {
                for (failed_at, instance) in failures {
                    let age = Some(millis(now - *failed_at));
                    counting.tally.count(&call, user, Instance { age, ..instance.clone() });
                }
            }
            counting.marker = Some(Marker { call, position, until: now + ASKING_TIME });
            (counting.tally.uptime, counting.next_save) = (millis(uptime), now + SAVE_PAUSES[0]);
            for inbox in listeners.values() {
                counting.ask(inbox);
            }
        }
    }

    /// The tallies that are due to be saved. `None` if there are no calls.
    pub(crate) fn take_unsaved(&self) -> Option<Vec<(Arc<Call>, Tally)>> {
        let (mut state, now) = (self.lock(), Instant::now());
        let is_due =
            |it: &&mut Counting| it.marker.is_some() && !it.is_saved && it.next_save <= now;
        let due = state.calls.values_mut().filter(is_due).map(|counting| {
            (counting.is_saved, counting.next_save) = (true, now + counting.save_pause);
            counting.save_pause = SAVE_PAUSES[1].min(counting.save_pause * 2);
            (counting.call.clone(), counting.tally.clone())
        });
        let due = due.collect();
        (!state.calls.is_empty()).then_some(due)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CommitObserver for RollCalls {
    fn committed(&self, outcome: &Outcome) {
        let calls = outcome.system.iter().filter(|(key, _)| Call::is_record(key));
        let open = calls.filter(|(_, version)| version.absence(self.clock.now()).is_none());
        open.filter_map(|(_, version)| rules::parse(version)).for_each(|call| self.add(call));
    }
}

impl State {
    fn add_listener(&mut self, inbox: Arc<Inbox>) -> u64 {
        // An unknown client counts only at the start of a call, since each of its polls would look like another one.
        if inbox.client.answers {
            self.calls.values_mut().for_each(|counting| counting.ask(&inbox));
            if let Some(earlier) = self.last_leavers.remove(&inbox.client.identity()) {
                self.remove_listener(earlier);
            }
        }
        self.last_listener += 1;
        self.listeners.insert(self.last_listener, inbox);
        self.last_listener
    }

    /// An edge leaves after each poll, and a subscriber for each reload. So a call still waits for such a client, until it
    /// returns or [`RETURN_TIME`] is over.
    fn leave(&mut self, id: u64, now: Instant) {
        self.forget_leavers(now);
        match self.listeners.get(&id).filter(|inbox| inbox.client.answers) {
            Some(inbox) => {
                self.last_leavers.insert(inbox.client.identity(), id);
                self.leavers.push_back((now + RETURN_TIME, id));
            }
            None => self.remove_listener(id),
        }
    }

    fn forget_leavers(&mut self, now: Instant) {
        while let Some((_, id)) = self.leavers.pop_front_if(|(end, _)| *end <= now) {
            self.remove_listener(id);
        }
    }

    /// Nobody waits for the answer to a marker that was never sent.
    fn remove_listener(&mut self, id: u64) {
        let Some(inbox) = self.listeners.remove(&id) else { return };
        let identity = inbox.client.identity();
        if self.last_leavers.get(&identity) == Some(&id) {
            self.last_leavers.remove(&identity);
        }
        for marker in inbox.markers().iter() {
            if let Some(counting) = self.calls.get_mut(&marker.call.id) {
                counting.await_answers(&inbox.client.user, -1);
            }
        }
    }

    fn forget_old_failures(&mut self) {
        self.failed_starts.retain(|_, failures| {
            failures.retain(|(failed_at, _)| failed_at.elapsed() < FAILED_START_LIFETIME);
            !failures.is_empty()
        });
    }
}

impl Counting {
    fn new(call: Call) -> Self {
        Self {
            call: Arc::new(call),
            arrived: Instant::now(),
            marker: None,
            tally: Tally::default(),
            edges: HashSet::new(),
            is_saved: false,
            next_save: Instant::now(),
            save_pause: SAVE_PAUSES[0],
        }
    }

    fn ask(&mut self, inbox: &Inbox) {
        let Client { user, name, prefixes, answers, heard } = &inbox.client;
        let Some(marker) = self.marker.as_ref().filter(|it| Instant::now() < it.until) else {
            return;
        };
        if heard.contains(&self.call.id) || !prefixes.iter().any(|it| concerns(&self.call, it)) {
            return;
        }
        if *answers {
            inbox.add(marker.clone());
            self.await_answers(user, 1);
        } else {
            let (name, prefixes, state) = (name.clone(), prefixes.clone(), InstanceState::Unknown);
            self.tally.count(
                &self.call,
                user,
                Instance { name, prefixes, state, ..Instance::default() },
            );
        }
    }

    fn await_answers(&mut self, user: &str, count: i64) {
        self.tally.await_answers(user, count);
        self.is_saved = false;
    }
}

fn millis(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use kvs_storage::records::roll_calls::MarkerPosition;

    use super::*;

    fn edge() -> Arc<Inbox> {
        let (user, prefixes) = ("edge:*".to_owned(), vec!["shop".to_owned()]);
        Arc::new(Inbox::new(Client { user, prefixes, answers: true, ..Client::default() }))
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_waits_briefly_for_an_edge_that_is_between_two_polls() {
        let (mut state, now) = (State::default(), Instant::now());
        let mut counting =
            Counting::new(Call { prefixes: vec!["shop".to_owned()], ..Call::default() });
        let (call, position) = (counting.call.clone(), MarkerPosition { sequence: 0 });
        counting.marker = Some(Marker { call, position, until: now + ASKING_TIME });
        state.calls.insert(String::new(), counting);
        let awaited = |state: &State| {
            Tally::sum([state.calls[""].tally.clone()]).get("edge:*").map_or(0, |all| all.silent)
        };
        for _ in 0..2 {
            let id = state.add_listener(edge());
            assert_eq!(awaited(&state), 1);
            state.leave(id, now);
            assert_eq!(awaited(&state), 1);
        }
        state.forget_leavers(now + RETURN_TIME);
        assert_eq!((awaited(&state), state.listeners.len(), state.last_leavers.len()), (0, 0, 0));
    }
}
