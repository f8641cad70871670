//! What the tests of the engine share: a host without data, and messages.

mod bootstrap;
mod formats;
mod founding;
mod members;
mod old_peers;
mod peers;
mod reachability;
mod resting;
mod sites;
mod stores;

use std::convert::Infallible;

use bytes::Bytes;
use uuid::Uuid;

use super::peer::SyncPriority;
use super::*;
use crate::clock::{Timestamp, UnixMillis};
use crate::digest::{Summary, TreePosition};
use crate::key::RecordId;
use crate::members::{Handover, Member, NodeRecord};
use crate::reconciliation::{IndexRow, Reconciler, Replica};
use crate::seen::{Interval, Seen};
use crate::version::Version;
use crate::watermarks::Watermarks;
use crate::wire::{Admission, EncodedVersion, Hello, HorizonId, PROTOCOL, Refusal, VersionBatch};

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
    /// The dates of the tombstones, if a test knows them.
    absences: Option<Vec<Timestamp>>,
    is_unused: bool,
    /// The last one that was written.
    receipt: Seen,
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

    fn has_absences(&self, from: Timestamp, until: Timestamp) -> bool {
        self.absences.as_ref().is_none_or(|all| all.iter().any(|at| (from..until).contains(at)))
    }

    fn purge(&mut self, purge_horizon: Timestamp) -> Result<(), Infallible> {
        self.purged = purge_horizon;
        if let Some(absences) = &mut self.absences {
            absences.retain(|at| *at >= purge_horizon);
        }
        Ok(())
    }

    fn write_members(
        &mut self,
        members: &[Member],
        nodes: &[NodeRecord],
    ) -> Result<(), Infallible> {
        for member in members {
            self.members.insert(member.clone());
        }
        for record in nodes {
            self.members.insert_node(record.clone());
        }
        Ok(())
    }

    fn write_departure(&mut self, member: &Member, _: Handover) -> Result<(), Infallible> {
        self.write_members(std::slice::from_ref(member), &[])
    }

    fn write_receipts(&mut self, _: &[Member], seen: &Seen) -> Result<(), Infallible> {
        self.receipt = seen.clone();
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
    Now::exactly(UnixMillis(NOON + seconds * 1_000), Duration::from_secs(seconds))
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
        site: None,
        links: Vec::new(),
    };
    let resumed = PersistedState { initialized: born, ..PersistedState::default() };
    let mut engine = Engine::new(config, resumed, at(0), host).unwrap();
    engine.note_silent_seeds(Vec::new());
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
        let now = Now::exactly(at(0).wall.after(uptime), uptime);
        engine.step(Input::Tick, now, 0, host);
    }
}

/// Steps the engine as if the records of members in its host had just arrived.
fn change_members(engine: &mut Engine, host: &mut Empty, seconds: u64) -> Vec<Effect> {
    engine.reload_members(at(seconds), host).unwrap();
    engine.step(Input::Tick, at(seconds), 0, host)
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
        header: PROTOCOL.into(),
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
