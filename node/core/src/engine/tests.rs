mod stores;

use std::convert::Infallible;

use bytes::Bytes;
use uuid::Uuid;

use super::peer::SyncPriority;
use super::*;
use crate::clock::{Timestamp, UnixMillis};
use crate::digest::{Summary, TreePosition};
use crate::format::Format;
use crate::key::RecordId;
use crate::members::Member;
use crate::reconciliation::{IndexRow, Reconciler, Replica};
use crate::seen::Interval;
use crate::version::Version;
use crate::watermarks::Watermarks;
use crate::wire::{Admission, EncodedVersion, Hello, HorizonId, Refusal, VersionBatch};

const NOON: u64 = 1_700_000_000_000;

/// A store with nothing but members and a clock.
#[derive(Debug, Default)]
struct Empty {
    members: MemberRecords,
    clock: Timestamp,
    raised: Option<Format>,
    /// How often the record of the format was written.
    raises: usize,
    /// Up to where tombstones and expired values were purged.
    purged: Timestamp,
    is_unused: bool,
}

impl Replica for Empty {
    type Error = Infallible;

    fn depth(&self) -> u32 {
        2
    }

    fn summary(&self, _level: u32, _index: u64) -> Summary {
        Summary::default()
    }

    fn list(
        &self,
        _start: TreePosition,
        _end: Option<TreePosition>,
        _limit: usize,
    ) -> Result<Vec<IndexRow>, Infallible> {
        Ok(Vec::new())
    }
}

impl Host for Empty {
    fn clock(&self) -> Timestamp {
        self.clock
    }

    fn advance_clock(&mut self, to: Timestamp) -> Result<Timestamp, Infallible> {
        self.clock = self.clock.max(to);
        Ok(self.clock)
    }

    fn is_digest_ready(&self) -> bool {
        true
    }

    fn encoded_version(&self, _record: &[u8]) -> Result<Option<Bytes>, Infallible> {
        Ok(None)
    }

    fn read_page(
        &self,
        _from: TreePosition,
        _revisions_since: UnixMillis,
        _bytes: usize,
    ) -> Result<(Vec<EncodedVersion>, Option<TreePosition>), Infallible> {
        Ok((Vec::new(), None))
    }

    fn scan_page(&self, _: &[u8], _: UnixMillis, _: usize) -> Result<ScannedPage, Infallible> {
        Ok((Vec::new(), None))
    }

    fn is_unused(&self) -> bool {
        self.is_unused
    }

    fn members(&self) -> Result<MemberRecords, Infallible> {
        Ok(self.members.clone())
    }

    fn log_end(&self) -> LogPosition {
        LogPosition::default()
    }

    fn accepted(&self) -> Option<Interval> {
        None
    }

    fn digest_key(&self) -> [u8; 32] {
        [0; 32]
    }

    fn apply(
        &mut self,
        _versions: Vec<(RecordId, Version)>,
        _notes: &[LocalStateUpdate<'_>],
    ) -> Result<(), Infallible> {
        Ok(())
    }

    fn persist(&mut self, _notes: &[LocalStateUpdate<'_>]) -> Result<(), Infallible> {
        Ok(())
    }

    fn purge(&mut self, purge_horizon: Timestamp) -> Result<(), Infallible> {
        self.purged = purge_horizon;
        Ok(())
    }

    fn write_member(&mut self, member: &Member) -> Result<(), Infallible> {
        self.members.insert(member.clone());
        Ok(())
    }

    fn format(&self) -> Format {
        self.raised.unwrap_or(Format::One)
    }

    fn raise_format(&mut self, format: Format) -> Result<(), Infallible> {
        self.raised = Some(format);
        self.raises += 1;
        Ok(())
    }

    fn initialize(
        &mut self,
        _admission: Option<&Admission>,
        _format: Format,
        _notes: &[LocalStateUpdate<'_>],
    ) -> Result<(), Infallible> {
        Ok(())
    }
}

fn node(id: u8) -> NodeId {
    NodeId::from_bytes([id; 16])
}

fn at(seconds: u64) -> Now {
    Now { wall: UnixMillis(NOON + seconds * 1_000), uptime: Duration::from_secs(seconds) }
}

fn engine(host: &Empty, has_seeds: bool, born: bool) -> Engine {
    let config = Config {
        cluster: Uuid::from_u128(1),
        node: node(1),
        boot_id: 7,
        name: "one".into(),
        first_started: UnixMillis(1),
        has_seeds,
        founding_delay: has_seeds.then_some(Duration::from_mins(1)),
        join_only: false,
        sync_interval: Duration::from_secs(10),
        catchup_interval: Duration::from_secs(1),
        max_clock_drift: Duration::from_mins(1),
        tombstone_retention: Duration::ZERO,
        bootstrap_revision_age: Duration::ZERO,
        bootstrap_rate: None,
        newest_format: Format::Two,
    };
    let resumed = PersistedState { initialized: born, ..PersistedState::default() };
    let mut engine = Engine::new(config, resumed, at(0), host).unwrap();
    engine.silent_seeds = Some(Vec::new());
    engine
}

/// The only member of a cluster.
fn founder() -> (Engine, Empty) {
    let mut host = Empty::default();
    let mut engine = engine(&host, false, false);
    engine.step(Input::Tick, at(0), 0, &mut host);
    assert_eq!(engine.phase(), Phase::Serving);
    engine.step(Input::Tick, at(0), 0, &mut host);
    (engine, host)
}

/// Steps the engine whenever it asks to be woken, like its driver.
fn run_until(engine: &mut Engine, host: &mut Empty, seconds: u64) {
    while engine.wake_at() <= at(seconds).uptime {
        let uptime = engine.wake_at();
        let now = Now { wall: at(0).wall.after(uptime), uptime };
        engine.step(Input::Tick, now, 0, host);
    }
}

/// Whether purging keeps up with the clock, within one interval between syncs.
fn purges(engine: &mut Engine, host: &mut Empty, seconds: u64) -> bool {
    run_until(engine, host, seconds);
    host.purged.millis() >= at(seconds - 15).wall
}

fn joined(id: u8) -> Member {
    let (name, first_started) = (id.to_string(), UnixMillis(1));
    Member { node: node(id), name, first_started, admission: 7, state: MemberState::Joined }
}

fn hello(id: u8, phase: Phase, wall: UnixMillis) -> Box<Hello> {
    Box::new(Hello {
        oldest_protocol: 1,
        header: 1.into(),
        cluster: Uuid::from_u128(1),
        node: node(id),
        name: id.to_string(),
        first_started: UnixMillis(2),
        boot_id: u64::from(id),
        phase,
        wall,
        watermarks: Watermarks::default(),
        membership: crate::members::MembershipSummary::default(),
        format: 1,
        newest_format: 2,
    })
}

#[test]
fn a_node_with_seeds_waits_for_them_and_is_never_woken_for_what_is_past() {
    let mut host = Empty::default();
    let mut engine = engine(&host, true, false);
    for second in 0..100 {
        engine.step(Input::Tick, at(second), 0, &mut host);
        assert!(engine.wake_at() > at(second).uptime);
    }
    assert_eq!(engine.phase(), Phase::Uninitialized);
}

#[test]
fn a_node_with_seeds_founds_a_cluster_only_on_request() {
    let mut host = Empty::default();
    let mut single = engine(&host, true, false);
    single.step(Input::CreateCluster, at(1), 0, &mut host);
    assert_eq!(single.phase(), Phase::Serving);
    let mut host = Empty::default();
    let mut met = engine(&host, true, false);
    met.step(Input::Reachable(node(2)), at(0), 0, &mut host);
    met.step(Input::CreateCluster, at(1), 0, &mut host);
    assert_eq!(met.phase(), Phase::Uninitialized);
}

#[test]
fn an_empty_node_that_is_to_join_founds_no_cluster_with_others() {
    let mut host = Empty::default();
    let mut engine = engine(&host, true, false);
    engine.step(Input::JoinOnly(true), at(0), 0, &mut host);
    let request = PeerRequest::Hello(hello(2, Phase::Uninitialized, at(5).wall));
    engine.step(Input::Request { peer: node(2), request }, at(5), 0, &mut host);
    assert_eq!(engine.phase(), Phase::Uninitialized);
    engine.step(Input::JoinOnly(false), at(6), 0, &mut host);
    let request = PeerRequest::Hello(hello(2, Phase::Uninitialized, at(7).wall));
    engine.step(Input::Request { peer: node(2), request }, at(7), 0, &mut host);
    assert_eq!(engine.phase(), Phase::Serving);
}

#[test]
fn a_node_whose_clock_has_jumped_founds_no_cluster() {
    let mut host = Empty::default();
    let mut engine = engine(&host, true, false);
    engine.step(Input::Tick, at(0), 0, &mut host);
    let jumped = |second| Now { wall: UnixMillis(NOON + 3_600_000), ..at(second) };
    let request = PeerRequest::Hello(hello(2, Phase::Uninitialized, at(5).wall));
    engine.step(Input::Request { peer: node(2), request }, jumped(5), 0, &mut host);
    assert_eq!(engine.phase(), Phase::Uninitialized);
    let request = PeerRequest::Hello(hello(2, Phase::Uninitialized, at(6).wall));
    engine.step(Input::Request { peer: node(2), request }, at(6), 0, &mut host);
    assert_eq!(engine.phase(), Phase::Serving, "its clock is right again");
}

#[test]
fn a_single_node_purges_for_as_long_as_it_runs_and_after_a_restart() {
    let (mut first, mut host) = founder();
    for seconds in [30, 60, 3_600] {
        assert!(purges(&mut first, &mut host, seconds), "{seconds} s: {:?}", host.purged);
    }
    host.purged = Timestamp::MIN;
    let mut restarted = engine(&host, false, true);
    restarted.step(Input::Tick, at(0), 0, &mut host);
    assert!(purges(&mut restarted, &mut host, 60), "{:?}", host.purged);
}

#[test]
fn the_last_member_purges_once_the_others_have_left_or_were_forgotten() {
    for state in [MemberState::Left, MemberState::Forgotten] {
        let mut host = Empty::default();
        for id in [1, 2, 3] {
            host.members.insert(joined(id));
        }
        let mut engine = engine(&host, true, true);
        engine.step(Input::Tick, at(0), 0, &mut host);
        run_until(&mut engine, &mut host, 60);
        assert_eq!(host.purged, Timestamp::MIN, "the others may hold what was deleted here");
        for id in [2, 3] {
            host.members.insert(Member { state, ..joined(id) });
        }
        engine.step(Input::MembersChanged, at(61), 0, &mut host);
        assert!(purges(&mut engine, &mut host, 120), "{state:?}: {:?}", host.purged);
    }
}

#[test]
fn a_node_forgets_neither_itself_nor_an_unknown_node() {
    let (mut engine, mut host) = founder();
    let mut forget = |id| {
        let effects = engine.step(Input::Forget(node(id)), at(1), 0, &mut host);
        effects.into_iter().find_map(|effect| match effect {
            Effect::ForgetResult(done) => Some(done),
            _ => None,
        })
    };
    assert_eq!(forget(1), Some(Err(ForgetError::Itself)));
    assert_eq!(forget(9), Some(Err(ForgetError::Unknown)));
}

#[test]
fn a_peer_that_was_refused_for_a_delayed_hello_is_greeted_again() {
    let (mut engine, mut host) = founder();
    assert!(purges(&mut engine, &mut host, 60));
    let request = PeerRequest::Join(hello(2, Phase::Uninitialized, at(60).wall));
    engine.step(Input::Request { peer: node(2), request }, at(60), 0, &mut host);
    let present = Box::new(Hello { node: node(2), ..engine.own_hello(at(60), &host) });
    let delayed = Box::new(Hello { watermarks: Watermarks::default(), ..*present.clone() });
    for hello in [present, delayed] {
        let request = PeerRequest::Hello(hello);
        engine.step(Input::Request { peer: node(2), request }, at(60), 0, &mut host);
    }
    assert_eq!(engine.peers[&node(2)].refusal, Some(Refusal::RefusedNodeIsStale));
    let effects = engine.step(Input::Reachable(node(2)), at(65), 0, &mut host);
    assert!(matches!(effects[..], [Effect::SendRequest { request: PeerRequest::Hello(_), .. }]));
}

#[test]
fn a_forgotten_member_is_reported_once() {
    let (mut engine, mut host) = founder();
    let request = PeerRequest::Join(hello(2, Phase::Uninitialized, at(1).wall));
    engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
    assert!(engine.members.is_joined(node(2)));
    let effects = engine.step(Input::Forget(node(2)), at(2), 0, &mut host);
    assert!(effects.iter().any(|effect| matches!(
        effect,
        Effect::MemberDeparted { node: gone, state: MemberState::Forgotten } if *gone == node(2)
    )));
    assert!(!engine.members.is_joined(node(2)));
    let effects = engine.step(Input::MembersChanged, at(3), 0, &mut host);
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::MemberDeparted { .. })));
}

#[test]
fn a_node_whose_clock_is_ahead_admits_no_node() {
    let (mut engine, mut host) = founder();
    let an_hour_ago = UnixMillis(at(1).wall.0 - 3_600_000);
    let request = PeerRequest::Join(hello(2, Phase::Uninitialized, an_hour_ago));
    engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
    assert!(!engine.members.is_joined(node(2)));
}

#[test]
fn the_last_member_may_leave() {
    let (mut engine, mut host) = founder();
    let effects = engine.step(Input::Leave, at(1), 0, &mut host);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Left)));
    assert!(engine.members.has_departed(node(1)));
    assert!(!engine.peer_check(&host).has_data);
}

#[test]
fn a_response_without_a_request_changes_nothing() {
    let (mut engine, mut host) = founder();
    let response = Ok(PeerResponse::Refused(Refusal::NoLongerMember));
    let effects =
        engine.step(Input::Response { request_id: RequestId(77), response }, at(1), 0, &mut host);
    assert!(effects.is_empty(), "{effects:?}");
}

#[test]
fn a_refusal_is_reported_once() {
    let (mut engine, mut host) = founder();
    engine.step(Input::Reachable(node(2)), at(1), 0, &mut host);
    let mut reports = 0;
    for second in 2..60 {
        let request_id = engine.peers.get(&node(2)).and_then(|peer| peer.hello_request);
        let input = request_id.map_or(Input::Tick, |request_id| {
            let refusal = Refusal::OtherCluster(Uuid::from_u128(9));
            Input::Response { request_id, response: Ok(PeerResponse::Refused(refusal)) }
        });
        let effects = engine.step(input, at(second), 0, &mut host);
        reports += effects.iter().filter(|one| matches!(one, Effect::Report(_))).count();
    }
    assert_eq!(reports, 1);
}

#[test]
fn a_node_that_starts_to_serve_says_hello_again() {
    let mut host = Empty::default();
    for id in [1, 2] {
        let (name, first_started) = (id.to_string(), UnixMillis(1));
        let state = MemberState::Joined;
        host.members.insert(Member { node: node(id), name, first_started, admission: 7, state });
    }
    let mut engine = engine(&host, true, true);
    let hellos = |effects: &[Effect]| {
        let hello_sent = |effect: &Effect| match effect {
            Effect::SendRequest { request_id, request: PeerRequest::Hello(hello), .. } => {
                Some((*request_id, hello.phase))
            }
            _ => None,
        };
        effects.iter().filter_map(hello_sent).collect::<Vec<_>>()
    };
    let effects = engine.step(Input::Reachable(node(2)), at(1), 0, &mut host);
    let [(request_id, Phase::Syncing)] = hellos(&effects)[..] else { panic!("{effects:?}") };
    let response = Ok(PeerResponse::Hello(hello(2, Phase::Bootstrapping, at(1).wall)));
    let effects = engine.step(Input::Response { request_id, response }, at(1), 0, &mut host);
    assert_eq!(hellos(&effects), []);
    let effects = engine.step(Input::Tick, at(32), 0, &mut host);
    assert_eq!(engine.phase(), Phase::Serving);
    assert!(matches!(hellos(&effects)[..], [(_, Phase::Serving)]), "{effects:?}");
}

/// Both would find every difference, and send it.
#[test]
fn a_node_starts_no_session_with_a_peer_that_is_in_one_with_it() {
    let push = || PeerRequest::Push(Watermarks::default(), None, VersionBatch::pack(&[]));
    let compares = || Input::PeerSyncs { peer: node(0) };
    let pushes = || Input::Request { peer: node(0), request: push() };
    for goes_on in [&compares as &dyn Fn() -> Input, &pushes] {
        let (mut engine, mut host) = met_by_lesser();
        let begin = PeerRequest::Begin(Watermarks::default());
        let begins = |effects: Vec<Effect>| {
            let begin = |effect: &Effect| {
                matches!(effect, Effect::SendRequest { request: PeerRequest::Begin(_), .. })
            };
            effects.iter().any(begin)
        };
        let asked = Input::Request { peer: node(0), request: begin };
        assert!(!begins(engine.step(asked, at(1), 0, &mut host)));
        for second in 2..=8 {
            assert!(!begins(engine.step(goes_on(), at(second), 0, &mut host)), "{second} s");
        }
        assert!(begins(engine.step(Input::Tick, at(10), 0, &mut host)), "it went quiet");
    }
}

#[test]
fn the_peer_that_synced_the_longest_time_ago_is_next() {
    let (mut engine, host) = met_by(&[0, 2]);
    for (id, seconds) in [(0, 20), (2, 10)] {
        engine.tracker.record_sync(&host.members, node(id), Timestamp::at(at(seconds).wall));
    }
    for peer in engine.peers.values_mut() {
        (peer.sync_priority, peer.next_sync_at) = (SyncPriority::Periodic, Duration::ZERO);
    }
    for random in 0..4 {
        engine.next_sync_at = Duration::ZERO;
        assert_eq!(engine.choose_sync_peer(at(30), random), Some(node(2)));
    }
}

/// A member that has just met a peer with a lesser id, which starts the first session.
fn met_by_lesser() -> (Engine, Empty) {
    met_by(&[0])
}

/// The member 1, which has just met these others.
fn met_by(others: &[u8]) -> (Engine, Empty) {
    let mut host = Empty::default();
    for id in others.iter().copied().chain([1]) {
        let (name, first_started) = (id.to_string(), UnixMillis(1));
        let state = MemberState::Joined;
        host.members.insert(Member { node: node(id), name, first_started, admission: 7, state });
    }
    let mut engine = engine(&host, true, true);
    for id in others.iter().copied() {
        engine.step(Input::Reachable(node(id)), at(1), 0, &mut host);
        let request = PeerRequest::Hello(Box::new(Hello {
            membership: engine.members.summary(),
            ..*hello(id, Phase::Serving, at(1).wall)
        }));
        engine.step(Input::Request { peer: node(id), request }, at(1), 0, &mut host);
    }
    (engine, host)
}

/// The peer must find out by itself that the two cannot sync.
#[test]
fn a_refused_node_leaves_its_peer_time_to_start_a_session() {
    let (mut engine, mut host) = met_by_lesser();
    let started = |effects: Vec<Effect>| {
        let begin = |effect: &Effect| match effect {
            Effect::SendRequest { request_id, request: PeerRequest::Begin(_), .. } => {
                Some(*request_id)
            }
            _ => None,
        };
        effects.iter().find_map(begin)
    };
    let request_id =
        (2..=20).find_map(|second| started(engine.step(Input::Tick, at(second), 0, &mut host)));
    let refusal = Refusal::ClockAhead { ahead_millis: 2, limit_millis: 1 };
    let response = Ok(PeerResponse::Refused(refusal));
    let answered = Input::Response { request_id: request_id.unwrap(), response };
    assert_eq!(started(engine.step(answered, at(21), 0, &mut host)), None);
    // The request was sent at 20 s at the latest, so the peer starts no session before 22 s.
    for second in [22, 23] {
        assert_eq!(started(engine.step(Input::Tick, at(second), 0, &mut host)), None, "{second} s");
    }
    assert!(started(engine.step(Input::Tick, at(24), 0, &mut host)).is_some());
}

#[test]
fn a_session_ends_with_the_run_and_the_horizon_that_it_began_with() {
    let (engine, mut host) = founder();
    let check = engine.peer_check(&host);
    let wall = at(1).wall;
    let mut ask = |run, purge_horizon| {
        let (_, request) = Reconciler::start(Timestamp::MIN, &host);
        let request = PeerRequest::Compare(run, HorizonId::of(purge_horizon), request);
        serve(request, &check, wall, &mut host).unwrap().response
    };
    let purge_horizon = check.watermarks.purge_horizon;
    assert!(matches!(ask(RunId::of(7), purge_horizon), PeerResponse::Compared(_)));
    assert_eq!(ask(RunId::of(8), purge_horizon), PeerResponse::Refused(Refusal::Restarted));
    let later = Timestamp::at(purge_horizon.millis().after(Duration::from_secs(1)));
    assert_eq!(ask(RunId::of(7), later), PeerResponse::Refused(Refusal::HorizonChanged));
}

#[test]
fn the_cluster_writes_in_the_next_format_once_every_member_reads_it() {
    let (mut engine, mut host) = founder();
    let upgrade = |engine: &mut Engine, host: &mut Empty| {
        let effects = engine.step(Input::UpgradeFormat, at(3), 0, host);
        effects.into_iter().find_map(|effect| match effect {
            Effect::UpgradeResult(done) => Some(done),
            _ => None,
        })
    };
    let join = |engine: &mut Engine, host: &mut Empty, newest_format| {
        let hello = Hello { newest_format, ..*hello(2, Phase::Uninitialized, at(1).wall) };
        let request = PeerRequest::Join(Box::new(hello));
        engine.step(Input::Request { peer: node(2), request }, at(1), 0, host);
    };
    join(&mut engine, &mut host, 1);
    let older = UpgradeError::Older { name: "2".into(), newest: 1 };
    assert_eq!(upgrade(&mut engine, &mut host), Some(Err(older)));
    assert_eq!(host.raised, None);
    engine.step(Input::Unreachable(node(2)), at(2), 0, &mut host);
    assert_eq!(upgrade(&mut engine, &mut host), Some(Err(UpgradeError::Unreachable("2".into()))));
    join(&mut engine, &mut host, 2);
    assert_eq!(upgrade(&mut engine, &mut host), Some(Ok(Format::Two)));
    assert_eq!(host.raised, Some(Format::Two));
    assert_eq!(upgrade(&mut engine, &mut host), Some(Ok(Format::Two)), "there is no later one");
}

#[test]
fn one_upgrade_raises_the_format_to_the_newest_that_every_member_reads() {
    for newest in [Format::Two, Format::Three, Format::Four] {
        let (mut engine, mut host) = founder();
        engine.config.newest_format = Format::Four;
        let hello = *hello(2, Phase::Uninitialized, at(1).wall);
        let request =
            PeerRequest::Join(Box::new(Hello { newest_format: newest.number(), ..hello }));
        engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
        engine.step(Input::UpgradeFormat, at(3), 0, &mut host);
        assert_eq!(host.raised, Some(newest));
    }
}

#[test]
fn a_serving_node_restores_its_missing_record() {
    let (mut engine, mut host) = founder();
    host.members = MemberRecords::default();
    engine.step(Input::MembersChanged, at(1), 0, &mut host);
    assert!(host.members.is_joined(node(1)), "{:?}", host.members);
    let gone =
        Member { state: MemberState::Forgotten, ..host.members.get(node(1)).unwrap().clone() };
    host.members.insert(gone);
    engine.step(Input::MembersChanged, at(2), 0, &mut host);
    assert!(host.members.has_departed(node(1)), "a forgotten node does not return by itself");
}

/// As if two clusters were founded apart, and one of them remained.
#[test]
fn a_member_whose_format_is_behind_is_raised_even_to_the_latest_one() {
    let (mut engine, mut host) = founder();
    host.raised = Some(Format::Two);
    for (format, written) in [(2, 0), (1, 1)] {
        let request = PeerRequest::Join(hello(2, Phase::Uninitialized, at(1).wall));
        engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
        let summary = engine.members.summary();
        let hello = Hello { membership: summary, format, ..*hello(2, Phase::Serving, at(1).wall) };
        let request = PeerRequest::Hello(Box::new(hello));
        engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
        engine.step(Input::UpgradeFormat, at(2), 0, &mut host);
        assert_eq!(host.raises, written, "the other one is in format {format}");
    }
}

#[test]
fn a_node_that_cannot_read_the_format_of_the_cluster_is_not_admitted() {
    let (mut engine, mut host) = founder();
    host.raised = Some(Format::Two);
    let hello = Hello { newest_format: 1, ..*hello(2, Phase::Uninitialized, at(1).wall) };
    let request = PeerRequest::Join(Box::new(hello));
    let effects = engine.step(Input::Request { peer: node(2), request }, at(1), 0, &mut host);
    let refused = |effect: &Effect| {
        let expected = Refusal::Format { format: 2, newest: 1 };
        matches!(effect, Effect::Respond(PeerResponse::Refused(refusal)) if *refusal == expected)
    };
    assert!(effects.iter().any(refused), "{effects:?}");
    assert!(!engine.members.is_joined(node(2)));
}
