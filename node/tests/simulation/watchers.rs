//! Clients that follow changes and change nodes all the time.
//!
//! The law: a reader that applies every change, and starts over when it has to, ends with exactly the content of the store,
//! expiries included, wherever it continues.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet, VecDeque};
use std::time::Duration;

use kvs_client::VersionDigest;
use kvs_core::engine::Phase;
use kvs_core::{Head, Key, NodeId, Prefix, RecordId, VersionId};
use kvs_storage::{
    caller::Caller,
    records::{
        Change, Changes, ChangesCursor, Cursor as _, DigestCheck, DigestOutcome, KeyLists,
        MetaKeys, Operation, Present, SharedChange, SharedProgress, View,
        roll_calls::MarkerPosition,
    },
};
use rand::RngExt as _;

use crate::ledger;
use crate::links::Shape;
use crate::seeds::each_seed;
use crate::trials::{TOMBSTONE_RETENTION, check};
use crate::world::World;

/// Longer than clocks differ and values live, and than it takes to find out that a write was lost.
const SETTLING_TIME: Duration = Duration::from_secs(12);
/// A time in which clients write some of the keys. Later writes to the same keys would hide what a watcher has missed.
const SOME_WRITES: Duration = Duration::from_millis(300);

/// No tombstone is purged during a trial.
pub(crate) const LONG_RETENTION: Duration = Duration::from_hours(24);

#[derive(Default)]
pub(crate) struct Watcher {
    position: Option<ChangesCursor>,
    /// Whether it keeps a stream open for as long as it stays on a node. Otherwise it polls.
    streams: bool,
    stream: Option<Stream>,
    /// The last change of each key, by the order in which versions win.
    known: BTreeMap<String, (Operation, Head)>,
    /// The versions that lost a conflict.
    lost: HashSet<VersionId>,
    events: u32,
    repeated: u32,
    pub(crate) restarts: u32,
    /// How many listings it has skipped, if it reloads from time to time.
    skips: Option<u32>,
    /// Whether its last page was whole.
    pub(crate) is_whole: bool,
    /// Whether its node reads the store later than what it has seen, as a busy one does.
    has_late_reads: bool,
    /// What its node had at the last two times at which it read.
    earlier: [Option<Present>; 2],
}

/// What a node has for an open stream: the reader of the log that all streams share, and the changes that it has read.
struct Stream {
    /// The node and its start.
    log: (NodeId, u64),
    progress: SharedProgress,
    queue: VecDeque<SharedChange>,
    has_caught_up: bool,
}

impl Stream {
    fn open(present: &Present) -> Self {
        let (log, progress) = (log_of(present), SharedProgress::at_end(present.clone()));
        Self { log, progress, queue: VecDeque::new(), has_caught_up: false }
    }

    /// Lets the shared reader read so many times. Returns the next page, unless the stream has to read by itself.
    fn follow(
        &mut self,
        cursor: &mut ChangesCursor,
        view: &View<'_>,
        present: &Present,
        reads: u32,
    ) -> Option<Changes> {
        for _ in 0..reads {
            if self.has_caught_up && self.queue.is_empty() {
                cursor.pass(self.progress.position);
            }
            let read = view.shared_changes(&Prefix::Root, &self.progress, 5, present).unwrap();
            let Some((changes, progress)) = read else {
                *self = Self::open(present);
                return None;
            };
            self.queue.extend(changes);
            self.progress = progress;
        }
        if !self.has_caught_up {
            return None;
        }
        let (page, _) = cursor.follow(&mut self.queue, &self.progress, 3, view.caller, view.now)?;
        Some(Changes { more: page.more || reads == 0 || !self.progress.is_complete, ..page })
    }
}

pub(crate) const fn log_of(present: &Present) -> (NodeId, u64) {
    (present.node, present.position.log_epoch)
}

impl Watcher {
    pub(crate) fn with_late_reads(streams: bool) -> Self {
        Self { streams, has_late_reads: true, ..Self::default() }
    }

    /// The version of a key's last change, also if that is a delete.
    pub(crate) fn last_write(&self, key: &Key) -> Option<&Head> {
        Some(&self.known.get(key.as_str())?.1)
    }

    /// Whether its last page is one that the marker of a roll call may follow.
    pub(crate) fn has_reached(&self, marker: MarkerPosition) -> bool {
        self.is_whole && self.position.as_ref().is_some_and(|cursor| marker.is_reached_by(cursor))
    }

    pub(crate) fn last_writes(&self) -> impl Iterator<Item = &Head> {
        self.known.values().map(|(_, head)| head)
    }

    /// What the node has for a read. With late reads, it has seen only what it had at an earlier time.
    fn present_for_read(&mut self, present: &Present) -> Present {
        let [before, last] = &mut self.earlier;
        if last.as_ref().is_none_or(|last| last.position.expired != present.position.expired) {
            *before = last.replace(present.clone());
        }
        let earlier = before.clone();
        match earlier.filter(|earlier| self.has_late_reads && log_of(earlier) == log_of(present)) {
            Some(Present { coverage, accepted, .. }) => {
                Present { coverage, accepted, ..present.clone() }
            }
            None => present.clone(),
        }
    }

    fn apply(&mut self, change: Change<ChangesCursor>) {
        let Change { operation, key, head, conflict, position, .. } = change;
        self.position = Some(position);
        if conflict.is_some() {
            self.lost.insert(head.uuid);
            return;
        }
        self.events += 1;
        let known = self.known.get(key.as_str());
        let is_same =
            |(known, old): &(Operation, Head)| *known == operation && old.rank() == head.rank();
        self.repeated += u32::from(known.is_some_and(is_same));
        if known.is_none_or(|(_, old)| old.rank() <= head.rank()) {
            self.known.insert(key.to_string(), (operation, head));
        }
    }

    /// Asks for all keys again, from a cursor that the node has resumed. It continues as before unless its digest matches.
    fn try_to_skip(&mut self, resumed: &ChangesCursor, view: &View<'_>, present: &Present) {
        let digest = VersionDigest::of(self.known.keys().filter_map(|key| {
            self.value(key).map(|head| (key.as_str(), head.uuid.uuid(), head.timestamp.millis().0))
        }));
        let mut cursor = ChangesCursor::beginning(present);
        cursor.keep_writes_of(resumed);
        let mut outcome =
            DigestOutcome::Unfinished(DigestCheck::new(&[Prefix::Root], digest, cursor).into());
        while let DigestOutcome::Unfinished(check) = outcome {
            outcome = view.check_digest(check, present).unwrap();
        }
        if let DigestOutcome::Same(cursor) = outcome {
            (self.position, self.stream) = (Some(cursor), None);
            self.skips = self.skips.map(|skips| skips + 1);
        }
    }

    /// The version of a key's value, if the key exists.
    fn value(&self, key: &str) -> Option<&Head> {
        let (operation, head) = self.known.get(key)?;
        (*operation == Operation::Put).then_some(head)
    }
}

impl World {
    /// Reads what is new on a node; returns whether that was everything.
    pub(crate) fn watch(&mut self, watcher: &mut Watcher, at: usize) -> bool {
        watcher.is_whole = false;
        // The API of a node that has left refuses all requests for keys. That node does not learn of later members.
        if self.phase(at) != Some(Phase::Serving) || self.has_left(at) {
            return false;
        }
        let (now, disk) = (self.clock(at).time, self.machines[at].disk.clone());
        let node = self.machines[at].node.as_ref().unwrap();
        let present = watcher.present_for_read(&node.present(now));
        let (caller, metadata, shown) =
            (Caller::without_auth(), MetaKeys::default(), RefCell::default());
        let view = View {
            read: &*disk,
            caller: &caller,
            metadata: &metadata,
            lists: &KeyLists::default(),
            now,
            scan_keys: 7,
            shown: &shown,
            evicting: None,
        };
        if watcher.skips.is_some()
            && self.rng.random_bool(0.1)
            && let Some(cursor) = watcher.position.clone()
            && let Some(resumed) = node.resume_reader(cursor, &present)
        {
            watcher.try_to_skip(&resumed, &view, &present);
            return false;
        }
        let mut stream = watcher.stream.take().filter(|stream| stream.log == log_of(&present));
        let shared = stream.as_mut().zip(watcher.position.as_mut()).and_then(|(stream, cursor)| {
            stream.follow(cursor, &view, &present, self.rng.random_range(0..3))
        });
        let read = |from| view.changes_since(&[Prefix::Root], &from, 5, &present).unwrap();
        let page = shared.unwrap_or_else(|| {
            let continued = watcher.position.as_ref().and_then(|position| {
                // As a client gets and returns it.
                let position = ChangesCursor::from_text(&position.to_text()).unwrap();
                read(node.resume_reader(position, &present)?)
            });
            let page = continued.unwrap_or_else(|| {
                watcher.restarts += 1;
                watcher.known.clear();
                read(ChangesCursor::beginning(&present)).expect("a new reader has missed nothing")
            });
            if watcher.streams {
                let stream = stream.get_or_insert_with(|| Stream::open(&present));
                stream.queue.clear();
                stream.has_caught_up = !page.more;
            }
            page
        });
        // A stream can break after any event.
        let breaks = !page.items.is_empty() && self.rng.random_bool(0.2);
        let count = if breaks { self.rng.random_range(1..=page.items.len()) } else { usize::MAX };
        for change in page.items.into_iter().take(count) {
            watcher.apply(change);
        }
        if !breaks {
            (watcher.position, watcher.stream) = (Some(page.next), stream);
            watcher.is_whole = page.is_whole;
        }
        !breaks && !page.more
    }

    fn catch_up(&mut self, watcher: &mut Watcher, at: usize) {
        let has_ended = (0..100_000).any(|_| self.watch(watcher, at));
        assert!(has_ended, "a watcher never catches up on {at}, which is {:?}", self.phase(at));
    }

    fn watch_anywhere(&mut self, watchers: &mut [Watcher]) {
        for watcher in watchers {
            let at = self.rng.random_range(0..self.machines.len());
            // Long enough on one node to catch up, most of the time.
            for _ in 0..self.rng.random_range(1..12) {
                if self.watch(watcher, at) {
                    break;
                }
            }
        }
    }

    /// Runs without writes. The first watcher stays on one node, and the others change nodes.
    fn run_with_watchers(&mut self, watchers: &mut [Watcher], time: Duration) {
        let end = self.now + time;
        while self.now < end {
            let pause = Duration::from_millis(self.rng.random_range(100..1_500));
            self.run(pause);
            if self.phase(0) == Some(Phase::Serving) {
                self.catch_up(&mut watchers[0], 0);
            }
            self.watch_anywhere(&mut watchers[1..]);
        }
    }

    /// Lets each watcher catch up on any node, and compares what it has with the content of that node.
    fn check_watchers(&mut self, watchers: &mut [Watcher]) -> Result<(), String> {
        self.heal(Duration::from_mins(2))?;
        for (number, watcher) in watchers.iter_mut().enumerate() {
            let at = self.rng.random_range(0..self.machines.len());
            self.catch_up(watcher, at);
            for row in self.ledger.records() {
                let key = RecordId::decode(&row).unwrap().key;
                let stored = ledger::head(&*self.machines[at].disk, &row);
                let stored = stored.filter(|head| head.absence(self.clock(at).time).is_none());
                let known = watcher.value(key.as_str());
                if known.map(Head::rank) != stored.as_ref().map(Head::rank) {
                    let (log, position) = (self.log.join("\n"), &watcher.position);
                    return Err(format!(
                        "{key} is {stored:?} on {at} at {:?}, and watcher {number} has {known:?} at {position:?}\n{log}",
                        self.now
                    ));
                }
            }
        }
        Ok(())
    }

    /// Lets a node leave, whose notice of that overtakes its log.
    fn leave_ahead_of_log(&mut self, at: usize) {
        self.machines[at].is_leaving = true;
        self.run(Duration::from_secs(1));
        self.streams.retain(|(_, server), _| *server != at);
        self.leave(at);
    }

    /// Cuts a node off, and lets it lose its disk or get an old one, or nothing of that.
    fn cause_trouble(&mut self, watchers: &mut [Watcher]) {
        let at = self.rng.random_range(0..self.machines.len());
        let image = self.machines[at].disk.image();
        self.run_with_clients(SOME_WRITES, false);
        if self.rng.random_bool(0.7) {
            self.network.island = [at].into();
            self.note(at, "is cut off");
        }
        self.run_with_clients(SOME_WRITES, false);
        // Shorter or longer than tombstones are kept.
        let time = Duration::from_secs(self.rng.random_range(1..12));
        self.run_with_watchers(watchers, time);
        match self.rng.random_range(0..4) {
            0 => self.restore_disk(at, &image),
            1 => drop(self.lose_disk(at)),
            _ => {}
        }
        self.network.island.clear();
        self.start_within(at, Duration::from_secs(1));
        self.run_with_watchers(watchers, Duration::from_secs(1));
        // The log of an old image passes the positions of the watchers.
        self.run_with_clients(SOME_WRITES, false);
    }
}

fn cluster(seed: u64, count: usize) -> Result<(World, [Watcher; 3]), String> {
    let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
    for at in 0..count {
        world.start_within(at, Duration::from_millis(500));
    }
    world.heal(Duration::from_secs(20))?;
    // The other bits of the seed decide about the number of nodes.
    Ok((world, watchers(seed & 4 == 0)))
}

pub(crate) fn watchers(streams: bool) -> [Watcher; 3] {
    std::array::from_fn(|_| Watcher { streams, ..Watcher::default() })
}

fn summary(watchers: &[Watcher]) -> String {
    let sum = |of: fn(&Watcher) -> u32| watchers.iter().map(of).sum::<u32>();
    let [events, repeated, restarts] =
        [sum(|one| one.events), sum(|one| one.repeated), sum(|one| one.restarts)];
    format!("{events} events, {repeated} repeated, {restarts} starts")
}

#[test]
fn watchers_who_change_nodes_miss_nothing() {
    each_seed("watchers", 60, |seed| {
        let (world, watchers) = cluster(seed, 2 + usize::try_from(seed % 3).unwrap())?;
        miss_nothing(world, watchers)
    });
}

pub(crate) fn miss_nothing(mut world: World, mut watchers: [Watcher; 3]) -> Result<String, String> {
    for _ in 0..300 {
        let faults = world.rng.random_bool(0.7);
        world.run_with_clients(Duration::from_millis(100), faults);
        world.watch_anywhere(&mut watchers);
    }
    check(&mut world, Duration::from_mins(2))?;
    for watcher in &mut watchers {
        world.catch_up(watcher, 0);
    }
    let mut latecomer = Watcher::default();
    world.catch_up(&mut latecomer, 0);
    if let Some(missed) =
        watchers.iter().find_map(|one| latecomer.lost.difference(&one.lost).next())
    {
        return Err(format!("a watcher missed that {missed} lost a conflict"));
    }
    // Wild clocks differ by up to 20 s without making a watcher start over.
    let skew = Duration::from_secs(if world.has_wild_clocks { 20 } else { 0 });
    world.run_with_watchers(&mut watchers, SETTLING_TIME + skew);
    world.check_watchers(&mut watchers)?;
    Ok(summary(&watchers))
}

#[test]
fn watchers_end_with_the_content_after_long_partitions_and_lost_or_restored_disks() {
    each_seed("watchers-disks", 60, |seed| {
        let (mut world, mut watchers) = cluster(seed, 1 + usize::try_from(seed % 4).unwrap())?;
        watchers[2].skips = Some(0);
        for _ in 0..6 {
            world.cause_trouble(&mut watchers);
            for _ in 0..2 {
                world.run_with_watchers(&mut watchers, SETTLING_TIME / 2);
                world.forget_lost_members();
            }
            world.heal(Duration::from_mins(2))?;
            world.forget_lost_members();
            world.run_with_watchers(&mut watchers, SETTLING_TIME / 2);
            world.check_watchers(&mut watchers)?;
            // With values that have not expired yet.
            world.run_with_clients(SOME_WRITES, false);
            world.check_watchers(&mut watchers)?;
        }
        world.expect(watchers[2].skips > Some(0), "a watcher has skipped a listing")?;
        Ok(summary(&watchers))
    });
}

#[test]
fn no_watcher_starts_over_while_no_write_is_lost() {
    each_seed("watchers-go-on", 20, |seed| {
        let mut world = World::new(seed, 3 + usize::from(seed % 2 == 0), LONG_RETENTION);
        world.heal(Duration::from_secs(20))?;
        never_start_over(world)
    });
}

/// Sites are cut off, and nodes restart, leave and join. All of that keeps every write.
pub(crate) fn never_start_over(mut world: World) -> Result<String, String> {
    let mut watchers = watchers(world.rng.random());
    for _ in 0..200 {
        let at = world.rng.random_range(0..world.machines.len());
        match world.rng.random_range(0..100) {
            0..2 if world.site_count() > 0 => world.change_site_cuts(),
            2..4 => world.stop(at),
            4..8 if world.are_all_serving() => world.leave_ahead_of_log(at),
            _ if world.machines[at].is_retired => drop(world.lose_disk(at)),
            _ => {}
        }
        world.start_within(at, Duration::from_secs(3));
        world.run_with_clients(SOME_WRITES, false);
        for (number, watcher) in watchers.iter_mut().enumerate() {
            // Another site cannot know a node that has joined during a partition, nor accept its cursors.
            let machines = match world.site_count() {
                0 => 0..world.machines.len(),
                sites => world.machines_at(number % sites),
            };
            let at = world.rng.random_range(machines);
            let _ = (0..30).any(|_| world.watch(watcher, at));
            world.expect(watcher.restarts <= 1, &format!("watcher {number} continues on {at}"))?;
        }
    }
    Ok(summary(&watchers))
}

#[test]
fn pages_are_whole_after_a_member_has_left_during_a_partition() {
    each_seed("watchers-whole-after-leave", 5, |seed| {
        let mut world = World::with_sites(seed, &[3, 1], Shape::Star, LONG_RETENTION)?;
        world.cut_site_off(1);
        world.run_with_clients(Duration::from_secs(5), false);
        world.leave_ahead_of_log(0);
        world.run(Duration::from_secs(5));
        let mut watcher = Watcher::default();
        world.catch_up(&mut watcher, 1);
        world.expect(world.has_left(0) && watcher.is_whole, "the last page is whole")?;
        Ok(summary(&[watcher]))
    });
}
