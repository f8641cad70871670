//! A node of the simulation: the engine, the writer's code and the store's rows as in a real node, in
//! one thread.

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::audit::Subject;
use kvs_core::digest::DigestKey;
use kvs_core::engine::{Config, Effect, Engine, Input, Now, PeerCheck, ServedRequest, serve};
use kvs_core::id::NodeTag;
use kvs_core::seen::Interval;
use kvs_core::session::Holdings;
use kvs_core::timekeeper::{self, Reading, SavedTime, Timekeeper};
use kvs_core::wire::{EncodedVersion, LogPosition, PeerRequest};
use kvs_core::{Command, Format, NodeId, Timestamp, UnixMillis, VersionId};
use kvs_runtime::cluster::replication::{Commit, NodeHost, log_stream::read_log};
use kvs_storage::{
    digest::{self, Digest},
    local::{self, Identity, InitialState, LogEpochs, cluster},
    records::{ChangesCursor, LocalPosition, Present},
    store::{Batch, Column, Flush, OwnedRow, Read as _, Store, rows},
    writer::{
        Applier, LogPart, Outcome, RecentWrites, RevisionLimits, SubmitError, Write, WriteResult,
    },
};
use uuid::Uuid;

use crate::disk::Disk;
use crate::ledger;
use crate::world::Machine;

const CLUSTER: Uuid = Uuid::from_u128(0xc1);
const DEPTH: u32 = 2;
const MAX_CLOCK_DRIFT: Duration = Duration::from_mins(1);
pub(crate) const SYNC_INTERVAL: Duration = Duration::from_secs(2);
/// How long a node without seeds waits for members that look for it.
const SEARCH_TIME: Duration = Duration::from_secs(2);

/// The writer of a node, without its thread.
#[derive(Clone, Debug)]
pub(crate) struct Inline {
    store: Arc<Disk>,
    pub(crate) digest: Arc<Digest>,
    tail: Arc<RecentWrites>,
    applier: Rc<RefCell<Applier>>,
    keeper: Rc<RefCell<Timekeeper>>,
    /// The machine's clocks during the present step.
    reading: Rc<Cell<Reading>>,
    tombstone_retention: Duration,
    /// Version ids count up from a number that the seed determines.
    last_version_id: u128,
}

impl Inline {
    fn now(&self) -> Now {
        self.keeper.borrow_mut().read(self.reading.get())
    }

    fn note_timestamp(&self, has_written: bool) {
        self.keeper.borrow_mut().note_timestamp(
            self.last_timestamp(),
            has_written,
            self.reading.get(),
        );
    }

    fn publish(&self, mut outcome: Outcome) -> Vec<WriteResult> {
        self.note_timestamp(!outcome.accepted.is_empty());
        self.digest.update(&outcome.removed, &outcome.added);
        self.tail.extend(&mut outcome, self.last_sequence());
        outcome.results
    }

    pub(crate) fn write(&self, mut writes: Vec<Write>) -> Vec<WriteResult> {
        if self.format() != Format::Four {
            writes = writes.into_iter().map(|write| in_old_format(&self.store, write)).collect();
        }
        let mut applier = self.applier.borrow_mut();
        let outcome = applier.apply(&*self.store, writes, &[], self.now(), Flush::Synced).unwrap();
        drop(applier);
        self.publish(outcome)
    }
}

impl Commit for Inline {
    fn merge_blocking(
        &mut self,
        versions: Vec<Write>,
        rows: Vec<OwnedRow>,
        flush: Flush,
    ) -> Result<Vec<WriteResult>, SubmitError> {
        let (store, space) = (&*self.store, self.store.disk_space()?);
        let versions = &mut versions.into_iter().map(|version| (version, Subject::Node)).peekable();
        let mut results = Vec::new();
        loop {
            let mut applier = self.applier.borrow_mut();
            let part =
                applier.apply_part(store, space, versions, (&rows, &[]), self.now(), flush)?;
            drop(applier);
            results.extend(self.publish(part));
            if versions.peek().is_none() {
                return Ok(results);
            }
        }
    }

    fn raise_clock(&mut self, to: Timestamp) -> Result<Timestamp, SubmitError> {
        let raised = self.applier.borrow_mut().raise_clock(&*self.store, to, self.now().time)?;
        self.note_timestamp(false);
        Ok(raised)
    }

    fn purge_limit(&self) -> Timestamp {
        self.keeper.borrow().purge_limit(self.tombstone_retention)
    }

    fn sync(&mut self) -> Result<(), SubmitError> {
        Ok(self.store.sync()?)
    }

    fn purge(&mut self, horizon: Timestamp) -> Result<(), SubmitError> {
        self.keeper.borrow_mut().note_purge_horizon(horizon);
        let mut from = Vec::new();
        loop {
            let step = self.applier.borrow_mut().purge(&*self.store, horizon, &from, 7)?;
            self.publish(step.outcome);
            let Some(next) = step.next else { return Ok(()) };
            from = next;
        }
    }

    fn adopt(&mut self, state: InitialState) -> Result<(), SubmitError> {
        self.applier.borrow_mut().adopt(&state);
        self.note_timestamp(false);
        Ok(())
    }

    fn last_timestamp(&self) -> Timestamp {
        self.applier.borrow().last_timestamp()
    }

    fn last_sequence(&self) -> u64 {
        self.applier.borrow().last_sequence()
    }

    fn accepted(&self) -> Option<Interval> {
        self.tail.interval()
    }

    fn format(&self) -> Format {
        self.applier.borrow().format()
    }

    fn new_version_id(&mut self) -> VersionId {
        self.last_version_id += 1;
        VersionId::new(Uuid::from_u128(self.last_version_id))
    }
}

pub(crate) struct Running {
    pub(crate) id: NodeId,
    pub(crate) boot: u64,
    pub(crate) started: Duration,
    pub(crate) host: NodeHost<Inline>,
    pub(crate) engine: Engine,
    log_epochs: LogEpochs,
    /// The uptime at which the timekeeper was last checked.
    checked_at: Duration,
    saved_time: Option<SavedTime>,
    /// When the scheduler steps the engine next.
    pub(crate) wakes: Duration,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Start {
    /// Drawn at every start.
    pub(crate) boot: u64,
    /// In virtual time.
    pub(crate) at: Duration,
    pub(crate) wall: UnixMillis,
    pub(crate) tombstone_retention: Duration,
}

/// Writes the identity of a new node to an empty disk.
pub(crate) fn format(disk: &Disk, id: NodeId, first_started: UnixMillis) {
    let digest_key = DigestKey::new([7; 32]);
    let identity = Identity { node: id, first_started, digest_key, cluster: None };
    let (name, value) = cluster::identity_row(&identity);
    let mut batch = Batch::default();
    batch.put(Column::Local, &name, &value);
    disk.write(&batch, Flush::Synced).unwrap();
}

/// The id of the node whose data is on a disk.
pub(crate) fn identity(disk: &Disk) -> NodeId {
    let row = disk.get(Column::Local, rows::local::IDENTITY).unwrap().unwrap();
    let row: serde_json::Value = serde_json::from_slice(&row).unwrap();
    NodeId::new(row["node"].as_str().unwrap().parse().unwrap())
}

/// Sets the format that a disk's versions are written in.
pub(crate) fn set_format(disk: &Disk, format: Format) {
    let (name, value) = local::format_row(format);
    disk.write(&Batch::local(&name, &value), Flush::Synced).unwrap();
}

/// A write as release 0.5 makes it before format 4: it lists neither fields nor a lineage.
fn in_old_format(disk: &Disk, Write { record, command }: Write) -> Write {
    let command = if let Command::Edit(_, whole) = command { whole } else { Box::new(command) };
    let current = ledger::head(disk, &record.encode()).map(|head| head.uuid);
    Write { record, command: Command::Return(current, command) }
}

/// Replaces the random name that the log has got at this start.
fn rename_log_epoch(disk: &Disk, log_epochs: &mut LogEpochs, name: u64) {
    log_epochs.current = name;
    let mut batch = Batch::default();
    batch.put(Column::Local, rows::local::LOG_EPOCHS, &serde_json::to_vec(log_epochs).unwrap());
    disk.write(&batch, Flush::Synced).unwrap();
}

impl Running {
    /// Starts a node with the data on the disk.
    pub(crate) fn start(machine: &Machine, start: Start) -> Self {
        let (disk, has_seeds) = (&machine.disk, !machine.seeds.is_empty());
        let Start { boot, at, wall, tombstone_retention } = start;
        let kept = machine.keeps_format.then(|| local::backup::inspect(&**disk).unwrap().format);
        let mut state = local::open(&**disk, Path::new("memory"), wall).unwrap();
        if let Some(format) = kept {
            state.format = format;
            set_format(disk, format);
        }
        rename_log_epoch(disk, &mut state.log_epochs, boot);
        let resumed = cluster::read(&**disk).unwrap();
        let digest = Arc::new(Digest::empty(DEPTH));
        digest.rebuild(&**disk, &state.identity.digest_key).unwrap();
        let history = RevisionLimits { count: 2, max_age: None };
        let tail = Arc::new(RecentWrites::after(state.next_sequence - 1, state.last_accepted));
        let clock_start = timekeeper::Start {
            max_clock_drift: MAX_CLOCK_DRIFT,
            is_edge: false,
            last_timestamp: state.clock_floor,
            purge_horizon: state.purge_horizon,
            saved: local::saved_time(&**disk).unwrap(),
        };
        let applier = Rc::new(RefCell::new(Applier::new(&state, history)));
        let commit = Inline {
            store: disk.clone(),
            digest: digest.clone(),
            tail,
            applier,
            keeper: Rc::new(RefCell::new(Timekeeper::new(clock_start, wall))),
            reading: Rc::new(Cell::new(Reading { wall, uptime: Duration::ZERO })),
            tombstone_retention,
            last_version_id: u128::from(boot) << 64,
        };
        let id = state.identity.node;
        let config = Config {
            cluster: CLUSTER,
            node: id,
            boot_id: boot,
            name: id.to_string(),
            first_started: state.identity.first_started,
            has_seeds,
            founding_delay: Some(SEARCH_TIME),
            join_only: machine.join_only,
            sync_interval: SYNC_INTERVAL,
            catchup_interval: Duration::from_millis(300),
            max_clock_drift: MAX_CLOCK_DRIFT,
            tombstone_retention,
            bootstrap_revision_age: Duration::from_hours(1),
            bootstrap_rate: None,
            newest_format: Format::NEWEST,
            site: machine.site_name(),
            links: machine.links.clone(),
        };
        let host = NodeHost {
            store: disk.clone(),
            digest,
            commit,
            identity: state.identity,
            cluster: CLUSTER,
            founding_key: DigestKey::new([8; 32]),
            log_epoch: state.log_epochs.current,
        };
        let engine = Engine::new(config, resumed, host.commit.now(), &host).unwrap();
        let log_epochs = state.log_epochs;
        Self {
            id,
            boot,
            started: at,
            host,
            engine,
            log_epochs,
            checked_at: Duration::ZERO,
            saved_time: None,
            wakes: Duration::MAX,
        }
    }

    pub(crate) fn step(&mut self, input: Input, now: Now, random: u64) -> Vec<Effect> {
        let effects = self.engine.step(input, now, random, &mut self.host);
        let mut keeper = self.host.commit.keeper.borrow_mut();
        keeper.note_other_clocks(&self.engine.other_clocks(now.uptime), now.uptime);
        drop(keeper);
        if now.uptime >= self.checked_at + SYNC_INTERVAL {
            self.save_time(timekeeper::longest_rest(self.host.commit.tombstone_retention));
            self.checked_at = now.uptime;
        }
        effects
    }

    fn save_time(&mut self, rest: Duration) {
        let present = self.host.commit.keeper.borrow().to_saved();
        if self.saved_time.as_ref().is_none_or(|saved| saved.is_outdated_by(&present, rest)) {
            let ((name, value), mut batch) = (local::time_row(&present), Batch::default());
            batch.put(Column::Local, &name, &value);
            self.host.store.write(&batch, Flush::Later).unwrap();
            self.saved_time = Some(present);
        }
    }

    /// Saves what a clean stop does.
    pub(crate) fn close(&mut self) {
        let _fails_with_its_disk = self.engine.save_last_sync(&mut self.host);
        self.save_time(Duration::ZERO);
    }

    /// The node uses this reading of the machine's clocks until the next one.
    pub(crate) fn read_clock(&self, reading: Reading) -> Now {
        self.host.commit.reading.set(reading);
        self.host.commit.now()
    }

    /// Serves a request without the engine.
    pub(crate) fn serve(&self, request: PeerRequest) -> ServedRequest {
        serve(request, &self.peer_check(), &self.host).unwrap()
    }

    pub(crate) fn format(&self) -> Format {
        self.host.commit.format()
    }

    pub(crate) fn peer_check(&self) -> PeerCheck {
        self.engine.peer_check(&self.host)
    }

    /// The position that a follower continues from.
    pub(crate) fn resume(&self, position: LogPosition) -> u64 {
        if position == LogPosition::END {
            return self.log_end();
        }
        let known = self.log_epochs.resume(position.log_epoch, position.position).unwrap_or(0);
        known.min(self.log_end())
    }

    pub(crate) const fn log_epoch(&self) -> u64 {
        self.log_epochs.current
    }

    pub(crate) fn read_log(&self, position: u64) -> LogPart<EncodedVersion> {
        let commit = &self.host.commit;
        read_log(&commit.tail, &*commit.store, self.id, position, 2_000).unwrap()
    }

    pub(crate) fn write(&mut self, write: Write, now: Now) -> WriteResult {
        self.host.commit.reading.set(Reading { wall: now.wall, uptime: now.uptime });
        self.host.commit.write(vec![write]).remove(0)
    }

    pub(crate) fn write_all(&mut self, writes: Vec<Write>, now: Now) {
        self.host.commit.reading.set(Reading { wall: now.wall, uptime: now.uptime });
        drop(self.host.commit.write(writes));
    }

    /// Writes all or nothing.
    pub(crate) fn write_atomic(&mut self, writes: Vec<Write>, now: Now) {
        let commit = &self.host.commit;
        commit.reading.set(Reading { wall: now.wall, uptime: now.uptime });
        let (store, writes) = (&*commit.store, (writes, Subject::Node));
        let (space, now) = (store.disk_space().unwrap(), commit.now());
        let applied =
            commit.applier.borrow_mut().apply_atomic(store, space, writes, now, Flush::Synced);
        if let Ok(outcome) = applied.unwrap() {
            commit.publish(outcome);
        }
    }

    /// What sessions are checked against.
    pub(crate) fn holdings(&self) -> Holdings {
        Holdings {
            node: NodeTag::of(self.id),
            phase: self.engine.phase(),
            accepted: self.host.commit.accepted(),
            purge_horizon: self.peer_check().watermarks.purge_horizon,
            coverage: self.engine.coverage().into(),
        }
    }

    /// What this node has, for readers of changes.
    pub(crate) fn present(&self, now: UnixMillis) -> Present {
        let (log_epoch, sequence) = (self.log_epoch(), self.log_end());
        let expired = Timestamp::at(UnixMillis(now.0 + 1));
        Present {
            node: self.id,
            coverage: Some(self.engine.coverage()),
            accepted: self.host.commit.accepted(),
            position: LocalPosition { log_epoch, sequence, expired },
            purge_horizon: self.peer_check().watermarks.purge_horizon,
        }
    }

    /// Where a reader of changes goes on, as a real node decides it.
    pub(crate) fn resume_reader(
        &self,
        reader: ChangesCursor,
        present: &Present,
    ) -> Option<ChangesCursor> {
        let position = reader.position;
        let is_own = self.log_epochs.contains(position.log_epoch, position.sequence);
        let own = is_own.then_some(LocalPosition { log_epoch: self.log_epoch(), ..position });
        reader.resume(own, present)
    }

    pub(crate) fn log_end(&self) -> u64 {
        self.host.commit.last_sequence()
    }

    pub(crate) fn origin(&self) -> kvs_core::Origin {
        self.host.identity.origin()
    }

    /// The root of the digest tree, after checking it against the rows.
    pub(crate) fn checked_root(&self) -> kvs_core::digest::Summary {
        let commit = &self.host.commit;
        let derived = digest::derive(&*commit.store, &self.host.identity.digest_key).unwrap();
        assert_eq!(commit.digest.root(), Some(derived), "the digest tree does not match the rows");
        derived
    }
}
