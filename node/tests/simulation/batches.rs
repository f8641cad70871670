//! Watchers that show their content only when it is whole, while clients write atomic batches.
//!
//! The law: no content that is marked whole has half of a batch. If it has one write of a batch, it has all others or later
//! writes to their keys, unless those are on no disk any more. And once the faults end, every watcher is whole again.
//!
//! The law of roll calls: no watcher gets a marker before the writes that its call names, with the same exception.

use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use kvs_core::engine::Phase;
use kvs_core::{
    Body, Command, Condition, ContentType, Head, Key, NodeId, RecordId, Timestamp, Value,
    VersionId, codec,
};
use kvs_storage::{
    records::roll_calls::{Call, MarkerPosition},
    store::{Column, Read as _},
    writer::Write,
};
use rand::RngExt as _;
use uuid::Uuid;

use crate::disk::Disk;
use crate::ledger;
use crate::seeds::each_seed;
use crate::sites::{HEALING_TIME, SECOND};
use crate::trials::TOMBSTONE_RETENTION;
use crate::watchers::{Watcher, log_of};
use crate::world::World;

/// The keys of single writes, and as many more. So batches are overwritten in part, and some of their keys are new.
const KEYS: u32 = 48;
/// Three such values fill a frame of a log.
const SMALL: usize = 700;
/// Four such values fill a message of a repair.
const LARGE: usize = 300_000;
const LONG_RETENTION: Duration = Duration::from_hours(1);
const MILLISECOND: Duration = Duration::from_millis(1);

type Batch = Rc<[(Key, Head)]>;

/// A roll call that follows a batch, as one node asks it.
struct Marker {
    batch: Batch,
    /// The node and its start.
    log: (NodeId, u64),
    position: MarkerPosition,
}

struct Trial {
    world: World,
    /// The batch of each write.
    batches: HashMap<VersionId, Batch>,
    /// Each with the machine that it uses.
    watchers: Vec<(Watcher, usize)>,
    /// The newest batch, which the next roll call names.
    last_batch: Option<Batch>,
    /// By the numbers of the watchers that have yet to get them.
    markers: HashMap<usize, Marker>,
    delivered_markers: u32,
    whole: u32,
    /// How often a watcher had half of a batch at the end of a log. Without the proof, it would have shown that.
    halves: u32,
    /// The latest purge horizon of any node so far. A watcher may have read from one that is down now.
    horizon: Timestamp,
}

impl Trial {
    /// Half of the watchers have streams.
    fn new(world: World) -> Self {
        let watcher = |number| (Watcher::with_late_reads(number % 2 == 0), 0);
        let watchers = (0..4).map(watcher).collect();
        Self {
            world,
            batches: HashMap::new(),
            watchers,
            last_batch: None,
            markers: HashMap::new(),
            delivered_markers: 0,
            whole: 0,
            halves: 0,
            horizon: Timestamp::MIN,
        }
    }

    fn of_cluster(seed: u64, count: usize, retention: Duration) -> Result<Self, String> {
        let mut world = World::new(seed, count, retention);
        for at in 0..count {
            world.start_within(at, SECOND / 2);
        }
        world.heal(20 * SECOND)?;
        Ok(Self::new(world))
    }

    fn command(&mut self, size: usize) -> Command {
        let uuid = VersionId::new(Uuid::from_u128(self.world.rng.random()));
        let body = Body::Value(Value::plain(ContentType::JSON, vec![b'1'; size].into()));
        match self.world.rng.random_range(0..10) {
            0 | 1 if size == SMALL => Command::Delete { condition: Condition::Always, uuid },
            2 if size == SMALL => self.world.random_put(),
            _ => Command::put(body, uuid),
        }
    }

    fn write_batch(&mut self, at: usize, keys: impl Iterator<Item = u32>, size: usize) {
        let keys: Vec<Key> = keys.map(|key| Key::client(&format!("k/{key}")).unwrap()).collect();
        let write =
            |key: &Key| Write { record: RecordId::value(key.clone()), command: self.command(size) };
        let writes = keys.iter().map(write).collect();
        let batch: Batch = self.world.write_atomic(at, writes).into();
        self.batches.extend(batch.iter().map(|(_, head)| (head.uuid, batch.clone())));
        self.last_batch = Some(batch);
    }

    fn write_randomly(&mut self) {
        let world = &mut self.world;
        let at = world.rng.random_range(0..world.machines.len());
        if world.rng.random_bool(0.6) {
            world.write_randomly();
        } else if world.phase(at) == Some(Phase::Serving) && !world.refuses_writes(at) {
            let (first, count) = (world.rng.random_range(0..KEYS), world.rng.random_range(2..9));
            let size = if world.rng.random_bool(0.03) { LARGE } else { SMALL };
            self.write_batch(at, (first..first + count).map(|key| key % KEYS), size);
        }
    }

    /// A write that the watcher lacks, although it has another one of the same batch.
    fn missing_write(&self, watcher: &Watcher) -> Option<(Key, Head)> {
        self.missing_of(
            watcher,
            watcher.last_writes().filter_map(|head| self.batches.get(&head.uuid)),
        )
    }

    fn missing_of<'a>(
        &self,
        watcher: &Watcher,
        batches: impl Iterator<Item = &'a Batch>,
    ) -> Option<(Key, Head)> {
        let (world, horizon) = (&self.world, self.horizon);
        let is_missing = |(key, head): &&(Key, Head)| {
            if watcher.last_write(key).is_some_and(|known| known.rank() >= head.rank()) {
                return false;
            }
            let row = RecordId::value(key.clone()).encode();
            let has =
                |disk: &Disk| ledger::head(disk, &row).is_some_and(|it| it.rank() >= head.rank());
            world.machines.iter().any(|machine| has(&machine.disk))
                && !world.ledger.may_be_gone(&row, head, horizon)
        };
        batches.flat_map(|batch| batch.iter()).find(is_missing).cloned()
    }

    /// Lets each watcher read up to so many pages, and checks the law. Returns whether all are whole.
    fn watch(&mut self, pages: u32) -> Result<bool, String> {
        for (_, node) in self.world.members() {
            self.horizon = self.horizon.max(node.peer_check().watermarks.purge_horizon);
        }
        let mut watchers = std::mem::take(&mut self.watchers);
        for (number, (watcher, at)) in watchers.iter_mut().enumerate() {
            self.ask(number, *at);
            for _ in 0..pages {
                let is_at_end = self.world.watch(watcher, *at);
                self.check_marker(number, watcher)
                    .map_err(|error| format!("watcher {number} on {at} {error}"))?;
                if is_at_end || watcher.is_whole {
                    self.check(watcher)
                        .map_err(|error| format!("watcher {number} on {at} {error}"))?;
                    break;
                }
            }
        }
        self.watchers = watchers;
        Ok(self.watchers.iter().all(|(watcher, _)| watcher.is_whole))
    }

    /// Lets the node of a watcher hold a roll call for the newest batch, if it has that.
    fn ask(&mut self, number: usize, at: usize) {
        let now = self.world.clock(at).time;
        let node = self.world.machines[at]
            .node
            .as_ref()
            .filter(|_| self.world.phase(at) == Some(Phase::Serving));
        let (Some(present), Some(batch)) =
            (node.map(|node| node.present(now)), self.last_batch.clone())
        else {
            return;
        };
        if self.markers.get(&number).is_none_or(|marker| marker.log != log_of(&present)) {
            let last = batch.iter().map(|(_, head)| (head.origin.node, head.timestamp)).max();
            let call = Call { writes: last.into_iter().collect(), ..Call::default() };
            let marker = call.marker_position(&present).map(|position| Marker {
                batch,
                log: log_of(&present),
                position,
            });
            self.markers.remove(&number);
            self.markers.extend(marker.map(|marker| (number, marker)));
        }
    }

    fn check_marker(&mut self, number: usize, watcher: &Watcher) -> Result<(), String> {
        let Some(marker) = self.markers.get(&number).filter(|it| watcher.has_reached(it.position))
        else {
            return Ok(());
        };
        if let Some((key, head)) = self.missing_of(watcher, [&marker.batch].into_iter()) {
            let error =
                format!("gets a marker at {:?}, but lacks {head:?} of {key}", self.world.now);
            return Err(self.world.with_log(&error));
        }
        self.markers.remove(&number);
        self.delivered_markers += 1;
        Ok(())
    }

    fn check(&mut self, watcher: &Watcher) -> Result<(), String> {
        match self.missing_write(watcher) {
            Some((key, head)) if watcher.is_whole => {
                let (now, known) = (self.world.now, watcher.last_write(&key));
                let error = format!("is whole at {now:?}, but lacks {head:?} of {key}: {known:?}");
                return Err(self.world.with_log(&error));
            }
            Some(_) => self.halves += 1,
            None => self.whole += u32::from(watcher.is_whole),
        }
        Ok(())
    }

    /// Watchers read often enough to get between the messages of a repair. The last two change nodes.
    fn run(&mut self, time: Duration, faults: bool) -> Result<(), String> {
        let end = self.world.now + time;
        while self.world.now < end {
            let world = &mut self.world;
            let pause = MILLISECOND * world.rng.random_range(1..30);
            world.run(pause);
            for (number, (_, at)) in self.watchers.iter_mut().enumerate() {
                if !world.is_up(*at) || number >= 2 && world.rng.random_bool(0.1) {
                    *at = world.rng.random_range(0..world.machines.len());
                }
            }
            if faults && world.rng.random_bool(0.01) {
                world.inject_fault();
            }
            if world.rng.random_bool(0.2) {
                self.write_randomly();
            }
            let pages = self.world.rng.random_range(1..8);
            self.watch(pages)?;
        }
        Ok(())
    }

    fn run_until_whole(&mut self, step: Duration, limit: Duration) -> Result<(), String> {
        let end = self.world.now + limit;
        while !self.watch(1_000)? {
            self.world.expect(self.world.now < end, "all watchers become whole")?;
            self.world.run(step);
        }
        Ok(())
    }

    /// Ends all faults. The watchers and a new one have to become whole.
    fn finish(mut self) -> Result<String, String> {
        self.world.heal(HEALING_TIME)?;
        self.world.forget_lost_members();
        self.watchers.push((Watcher::default(), 0));
        self.run_until_whole(SECOND / 2, 2 * Duration::from_mins(1))?;
        let Self { whole, halves, delivered_markers, .. } = self;
        Ok(format!("{whole} whole states, {halves} halves held back, {delivered_markers} markers"))
    }

    fn use_node(&mut self, node: usize) {
        self.watchers.iter_mut().for_each(|(_, at)| *at = node);
    }
}

impl World {
    /// Returns the versions that the node has acknowledged.
    fn write_atomic(&mut self, at: usize, writes: Vec<Write>) -> Vec<(Key, Head)> {
        let (now, disk) = (self.clock(at), self.machines[at].disk.clone());
        let stored = |record: &RecordId| ledger::head(&*disk, &record.encode());
        let before: Vec<_> =
            writes.iter().map(|it| (it.record.clone(), stored(&it.record))).collect();
        self.machines[at].node.as_mut().unwrap().write_atomic(writes, now);
        self.send_to_followers(at);
        let mut written = Vec::new();
        for (record, before) in before {
            if let Some(head) = stored(&record).filter(|head| Some(head) != before.as_ref()) {
                self.ledger.record(&record, &*disk);
                written.push((record.key, head));
            }
        }
        written
    }

    /// Gives a node one version of another, as a repair does that breaks off.
    fn repair_one(&mut self, record: RecordId, from: usize, to: usize) {
        let row = self.machines[from].disk.get(Column::Data, &record.encode()).unwrap().unwrap();
        let version = codec::decode_row_version(&row.into()).unwrap();
        let (write, now) = (Write { record, command: Command::Merge(version) }, self.clock(to));
        self.machines[to].node.as_mut().unwrap().write(write, now).unwrap();
    }
}

/// With a short one, tombstones and intervals are purged. With a long one, only intervals can prove anything.
const fn retention(seed: u64) -> Duration {
    if seed & 8 == 0 { TOMBSTONE_RETENTION } else { LONG_RETENTION }
}

#[test]
fn no_whole_state_has_half_of_a_batch() {
    each_seed("batches", 60, |seed| {
        let count = 2 + usize::try_from(seed % 3).unwrap();
        let mut trial = Trial::of_cluster(seed, count, retention(seed))?;
        trial.run(20 * SECOND, true)?;
        trial.world.expect(trial.delivered_markers > 0, "watchers get markers")?;
        trial.finish()
    });
}

#[test]
fn no_whole_state_has_half_of_a_batch_at_any_site() {
    each_seed("batches-sites", 20, |seed| {
        let mut trial = Trial::new(World::with_any_sites(seed, retention(seed))?);
        for _ in 0..3 {
            trial.world.change_cuts();
            trial.run(6 * SECOND, true)?;
        }
        trial.finish()
    });
}

#[test]
fn no_whole_state_has_half_of_a_batch_after_lost_or_restored_disks() {
    each_seed("batches-disks", 30, |seed| {
        let mut trial = Trial::of_cluster(seed, 3, retention(seed))?;
        for _ in 0..3 {
            let [at, away] = [(); 2].map(|()| trial.world.rng.random_range(0..3));
            let image = trial.world.machines[at].disk.image();
            trial.world.network.island = [away].into();
            trial.run(2 * SECOND, false)?;
            if trial.world.rng.random_bool(0.7) {
                trial.world.restore_disk(at, &image);
            } else {
                trial.world.lose_disk(at);
            }
            trial.world.network.island.clear();
            trial.world.start_within(at, SECOND);
            trial.run(3 * SECOND, true)?;
            trial.world.forget_lost_members();
            trial.run(SECOND, false)?;
            trial.world.heal(HEALING_TIME)?;
        }
        trial.finish()
    });
}

#[test]
fn the_end_of_a_log_has_half_of_a_batch_during_a_repair() {
    each_seed("batches-repair", 10, |seed| {
        let mut trial = Trial::of_cluster(seed, 2, LONG_RETENTION)?;
        trial.use_node(1);
        trial.world.network.island = [1].into();
        trial.write_batch(0, 0..12, LARGE);
        // Then the batch is no longer in memory, from where it would be sent in one frame.
        trial.world.crash(0);
        trial.world.start_within(0, MILLISECOND);
        trial.world.run(5 * SECOND);
        trial.world.network.island.clear();
        let end = trial.world.now + Duration::from_mins(1);
        while !trial.world.has_converged() {
            trial.world.expect(trial.world.now < end, "the nodes converge")?;
            trial.world.run(MILLISECOND / 5);
            trial.watch(20)?;
        }
        trial.world.expect(trial.halves > 0, "a watcher gets half of the batch")?;
        trial.finish()
    });
}

#[test]
fn a_scan_that_has_passed_a_repaired_key_is_not_whole_on_a_node_without_that_repair() {
    each_seed("batches-scan", 10, |seed| {
        let mut trial = Trial::of_cluster(seed, 3, LONG_RETENTION)?;
        trial.write_batch(0, 0..KEYS, SMALL + 1);
        trial.world.run(5 * SECOND);
        trial.world.network.cuts = [(0, 1), (0, 2), (1, 2)].into();
        trial.write_batch(2, 0..1, SMALL + 1);
        let [repaired, next] = ["k/0", "k/1"].map(|key| Key::client(key).unwrap());
        trial.world.repair_one(RecordId::value(repaired), 2, 0);
        while trial.watchers.iter().any(|(watcher, _)| watcher.last_write(&next).is_none()) {
            trial.watch(1)?;
        }
        trial.use_node(1);
        trial.watch(1_000)?;
        trial.world.expect(trial.halves > 0, "a watcher lacks the repaired key")?;
        trial.finish()
    });
}

#[test]
fn watchers_never_wait_for_streamed_writes_even_while_a_member_is_away() {
    each_seed("batches-busy", 10, |seed| {
        let mut trial = Trial::of_cluster(seed, 4, LONG_RETENTION)?;
        trial.run(2 * SECOND, false)?;
        trial.world.crash(3);
        trial.world.run(10 * SECOND);
        trial.use_node(0);
        trial.watchers.push((Watcher::default(), 0));
        for _ in 0..300 {
            let at = trial.world.rng.random_range(0..3);
            trial.write_batch(at, 0..2, SMALL);
            trial.world.run(MILLISECOND);
            trial.run_until_whole(Duration::ZERO, Duration::ZERO)?;
        }
        trial.finish()
    });
}
