//! The roll calls of the last minute, the clients that they ask, and what this node has counted. All of it is in memory.
//!
//! No instance is registered anywhere. A call asks the clients that wait for changes at that moment, each behind the writes
//! that the call names, and counts the answers that any client sends here.

mod listener;
mod slots;
mod tally;

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_client::{Instance, InstanceState};
use kvs_core::rate_limit::{RateLimit, RateLimitExceeded};
use kvs_core::{NodeId, RecordId, rules};
use kvs_storage::clock::NodeClock;
use kvs_storage::records::Present;
use kvs_storage::records::roll_calls::Call;
use kvs_storage::writer::{CommitObserver, Outcome};
use kvs_system::time::Clock as _;
use serde::Serialize;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

pub use self::listener::{Client, Listener};
use self::listener::{Inbox, Marker};
use self::slots::Occupant;
pub use self::tally::Tally;
use self::tally::{LISTED, concerns, row_bytes};

pub(crate) const LIFETIME: Duration = Duration::from_mins(1);
/// For how long a node asks its clients, also new ones.
const ASKING_TIME: Duration = Duration::from_secs(10);
/// Within [`ASKING_TIME`]. A limit for the whole lifetime would stop a user who checks six stages at once.
const CALLS_PER_USER: u32 = 32;
const RETURN_TIME: Duration = Duration::from_secs(2);
/// This outlasts the longest pause that Kubernetes makes before it restarts a container.
const FAILED_START_LIFETIME: Duration = Duration::from_mins(10);
/// The failed starts of one user in memory. Each can have a hundred prefixes.
const MAX_FAILED_START_BYTES: usize = 1 << 20;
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
    /// The records that this node has written for calls that are over, and has yet to empty.
    ended: Vec<RecordId>,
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
    /// Set if this node has started the call.
    occupant: Option<Occupant>,
    /// Whether a node has saved its tally under the call's id. It runs release 0.5, and looks for all others there.
    is_saved_by_id: bool,
    /// The records that this node has written for the call.
    records: HashSet<RecordId>,
    /// `None` until this node has the writes of the call.
    marker: Option<Marker>,
    tally: Tally,
    /// The edges that have answered.
    edges: HashSet<String>,
    is_saved: bool,
    next_save: Instant,
    save_pause: Duration,
}

/// The new content of a record.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum Content {
    /// This is `null`, which no release takes for a call or a tally.
    Empty,
    Call(Call),
    Tally(Tally),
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
        let bytes = |all: &VecDeque<(Instant, Instance)>| -> usize {
            all.iter().map(|(_, it)| row_bytes(it)).sum()
        };
        while failures.len() > LISTED || bytes(failures) > MAX_FAILED_START_BYTES {
            failures.pop_front();
        }
    }

    /// A call, with the tally of this node if it has begun to ask.
    pub(crate) fn find(&self, id: &str) -> Option<(Arc<Call>, Option<Tally>)> {
        let state = self.lock();
        let Counting { call, marker, tally, .. } = state.calls.get(id)?;
        Some((call.clone(), marker.as_ref().map(|_| tally.clone())))
    }

    /// Starts a call of a user on the node `me`, and gives it a slot.
    pub(crate) fn start(&self, me: NodeId, user: &str, call: Call) {
        self.lock().start(me, user, call);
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
        state.end_calls(|counting| counting.arrived + LIFETIME <= now);
        let State { calls, listeners, failed_starts, .. } = &mut *state;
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

    /// The records that the node `me` is due to write. `None` if there are no calls, and nothing is left of earlier ones.
    pub(crate) fn take_unsaved(&self, me: NodeId) -> Option<HashMap<RecordId, Content>> {
        self.lock().take_unsaved(me)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CommitObserver for RollCalls {
    fn committed(&self, outcome: &Outcome) {
        for (key, version) in &outcome.system {
            if let Some(place) = Call::place_of_tally(key) {
                self.lock().note_tally(place);
            } else if Call::is_record(key)
                && version.absence(self.clock.now()).is_none()
                && let Some(call) = rules::parse(version)
            {
                self.lock().receive(call);
                self.arrivals.send_replace(());
            }
        }
    }
}

impl State {
    fn start(&mut self, me: NodeId, user: &str, call: Call) {
        let own = self.calls.values().filter_map(|it| Some((it.occupant.as_ref()?, it.arrived)));
        let slot = slots::choose(&own.collect::<Vec<_>>(), user, Instant::now());
        let call = Call { slot: Some(format!("{me}-{slot}")), ..call };
        self.add(call, Some(Occupant { user: user.to_owned(), slot }));
    }

    /// Takes up a call from its record, unless that is a record of this node.
    fn receive(&mut self, call: Call) {
        let has_slot = |it: &Counting| it.occupant.is_some() && it.call.slot == call.slot;
        if !self.calls.contains_key(&call.id) && !self.calls.values().any(has_slot) {
            self.add(call, None);
        }
    }

    fn add(&mut self, call: Call, occupant: Option<Occupant>) {
        self.end_calls(|counting| counting.call.place() == call.place());
        self.calls.insert(call.id.clone(), Counting { occupant, ..Counting::new(call) });
    }

    fn end_calls(&mut self, is_over: impl Fn(&Counting) -> bool) {
        let over = self.calls.extract_if(|_, counting| is_over(counting));
        self.ended.extend(over.flat_map(|(_, counting)| counting.records));
    }

    fn note_tally(&mut self, place: &str) {
        if let Some(counting) = self.calls.get_mut(place).filter(|it| !it.is_saved_by_id) {
            (counting.is_saved_by_id, counting.is_saved) = (true, false);
        }
    }

    fn take_unsaved(&mut self, me: NodeId) -> Option<HashMap<RecordId, Content>> {
        let mut due: HashMap<_, _> = self.ended.drain(..).map(|it| (it, Content::Empty)).collect();
        for counting in self.calls.values_mut() {
            due.extend(counting.unsaved_call());
            due.extend(counting.unsaved_tally(me));
        }
        (!due.is_empty() || !self.calls.is_empty()).then_some(due)
    }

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
            tally: Tally::of(&call),
            arrived: Instant::now(),
            occupant: None,
            is_saved_by_id: call.slot.is_none(),
            records: HashSet::new(),
            call: Arc::new(call),
            marker: None,
            edges: HashSet::new(),
            is_saved: false,
            next_save: Instant::now(),
            save_pause: SAVE_PAUSES[0],
        }
    }

    /// The record of a call that this node has started comes before all others.
    fn unsaved_call(&mut self) -> Option<(RecordId, Content)> {
        if self.occupant.is_none() || !self.records.is_empty() {
            return None;
        }
        let record = self.call.record().ok()?;
        self.records.insert(record.clone());
        Some((record, Content::Call(Call::clone(&self.call))))
    }

    fn unsaved_tally(&mut self, me: NodeId) -> Option<(RecordId, Content)> {
        let now = Instant::now();
        if self.marker.is_none() || self.is_saved || now < self.next_save {
            return None;
        }
        (self.is_saved, self.next_save) = (true, now + self.save_pause);
        self.save_pause = SAVE_PAUSES[1].min(self.save_pause * 2);
        let place = if self.is_saved_by_id { self.call.id.as_str() } else { self.call.place() };
        let record = Call::tally_record(place, me).ok()?;
        self.records.insert(record.clone());
        Some((record, Content::Tally(self.tally.clone())))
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

    const ME: NodeId = NodeId::from_bytes([1; 16]);

    /// Starts a call that asks at once, and returns what is due to be written a little later.
    async fn start(state: &mut State, user: &str, id: &str) -> HashMap<RecordId, Content> {
        state.start(ME, user, Call { id: id.to_owned(), ..Call::default() });
        let counting = state.calls.get_mut(id).unwrap();
        let (call, position) = (counting.call.clone(), MarkerPosition { sequence: 0 });
        counting.marker = Some(Marker { call, position, until: Instant::now() + ASKING_TIME });
        tokio::time::advance(ASKING_TIME / CALLS_PER_USER).await;
        state.take_unsaved(ME).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn endless_calls_take_turns_in_a_few_records_which_end_up_empty() {
        let (mut state, mut stored) = (State::default(), HashMap::new());
        stored.extend(start(&mut state, "deployer", "first").await);
        for number in 0..10 * slots::SLOTS_PER_USER {
            stored.extend(start(&mut state, "reader", &number.to_string()).await);
        }
        assert_eq!(stored.len(), 2 * (1 + slots::SLOTS_PER_USER));
        assert!(state.calls.contains_key("first"), "another user's call was replaced");
        assert!(stored.values().all(|content| !matches!(content, Content::Empty)));
        state.end_calls(|_| true);
        stored.extend(state.take_unsaved(ME).unwrap());
        assert!(stored.values().all(|content| serde_json::to_vec(content).unwrap() == b"null"));
        assert!(state.take_unsaved(ME).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_that_still_asks_keeps_its_slot() {
        let mut state = State::default();
        for number in 0..=slots::SLOTS_PER_USER {
            state.start(ME, "hub", Call { id: number.to_string(), ..Call::default() });
        }
        assert_eq!(state.calls.len(), slots::SLOTS_PER_USER + 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_of_the_last_release_finds_the_tally_where_it_has_saved_its_own() {
        let (mut state, by_id) = (State::default(), Call::tally_record("c-1", ME).unwrap());
        assert!(!start(&mut state, "ann", "c-1").await.contains_key(&by_id));
        let of_peer = Call::tally_record("c-1", NodeId::from_bytes([2; 16])).unwrap();
        state.note_tally(Call::place_of_tally(&of_peer.key).unwrap());
        tokio::time::advance(SAVE_PAUSES[1]).await;
        assert!(state.take_unsaved(ME).unwrap().keys().eq([&by_id]));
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
