//! Partitions: two nodes that cannot reach each other while others reach both, keys that are written so
//! often that every version is still in flight, and conflicts of equal timestamps.

use std::time::Duration;

use kvs_core::engine::Phase;
use kvs_core::version_vector::VersionVector;
use kvs_core::{
    Body, Command, ContentType, Key, Origin, RecordId, Timestamp, UnixMillis, Value, Version,
    VersionId,
};
use rand::RngExt as _;
use uuid::Uuid;

use crate::ledger;
use crate::seeds::each_seed;
use crate::trials::{TOMBSTONE_RETENTION, check};
use crate::world::World;

/// How old a key may be on a node that cannot reach the one where it is written: one sync interval (2 s
/// here), and the time until a silent stream is noticed.
const MAX_AGE: Duration = Duration::from_secs(8);

fn cluster(seed: u64, count: usize) -> Result<World, String> {
    let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
    for at in 0..count {
        world.start_within(at, Duration::from_millis(500));
    }
    world.heal(Duration::from_secs(20))?;
    Ok(world)
}

fn heartbeat(at: usize) -> RecordId {
    RecordId::value(Key::client(&format!("heartbeat/{at}")).unwrap())
}

impl World {
    /// Writes the heartbeat of a machine on its node.
    fn write_heartbeat(&mut self, at: usize) {
        if self.phase(at) == Some(Phase::Serving) && !self.refuses_writes(at) {
            let text = self.rng.random::<u64>().to_string();
            let body = Body::Value(Value::plain(ContentType::JSON, text.into()));
            let uuid = VersionId::new(Uuid::from_u128(self.rng.random()));
            self.write(at, &heartbeat(at), Command::put(body, uuid));
        }
    }

    /// The timestamp of one machine's heartbeat on another machine.
    fn heartbeat_seen(&self, of: usize, at: usize) -> Option<Timestamp> {
        ledger::head(&*self.machines[at].disk, &heartbeat(of).encode()).map(|head| head.timestamp)
    }

    /// Ends all partial partitions, or adds one.
    pub(crate) fn change_cuts(&mut self) {
        if self.machines.len() < 3 || self.rng.random_bool(0.4) {
            self.network.cuts.clear();
        } else {
            self.cut();
        }
    }

    /// Disconnects two random machines from each other.
    fn cut(&mut self) -> (usize, usize) {
        let one = self.rng.random_range(0..self.machines.len() - 1);
        let other = self.rng.random_range(one + 1..self.machines.len());
        self.network.cuts.insert((one, other));
        self.note(one, format_args!("cannot reach {other}"));
        (one, other)
    }
}

#[test]
fn a_key_that_changes_constantly_gets_around_a_partial_partition() {
    each_seed("cut", 20, |seed| {
        let mut world = cluster(seed, 3)?;
        let (one, other) = world.cut();
        let start = world.now;
        while world.now < start + Duration::from_mins(1) {
            let pause = Duration::from_millis(world.rng.random_range(50..1_000));
            world.run(pause);
            world.write_heartbeat(one);
            world.write_heartbeat(other);
            if world.rng.random_bool(0.1) {
                world.write_randomly();
            }
            let oldest = Timestamp::at(world.wall(0).before(MAX_AGE));
            let late = |(of, at)| world.heartbeat_seen(of, at).is_none_or(|seen| seen < oldest);
            if world.now > start + MAX_AGE && [(one, other), (other, one)].into_iter().any(late) {
                return Err(format!("a heartbeat is late\n{}", world.log.join("\n")));
            }
        }
        check(&mut world, Duration::from_secs(30))?;
        Ok(format!("{} writes, {:?}", world.ledger.len(), world.bytes))
    });
}

#[test]
fn partial_partitions_lose_no_write_and_bring_no_delete_back() {
    each_seed("cuts", 40, |seed| {
        let count = 3 + usize::try_from(seed % 3).unwrap();
        let mut world = cluster(seed, count)?;
        for _ in 0..20 {
            match world.rng.random_range(0..4) {
                0 => world.network.cuts.clear(),
                _ => {
                    world.cut();
                }
            }
            for _ in 0..3 {
                let at = world.rng.random_range(0..count);
                world.write_heartbeat(at);
                let faults = world.rng.random_bool(0.3);
                world.run_with_clients(Duration::from_secs(1), faults);
            }
        }
        check(&mut world, Duration::from_mins(2))?;
        Ok(format!("{} writes, {:?}", world.ledger.len(), world.bytes))
    });
}

/// Every order in which three nodes can meet in pairs.
const MEETINGS: [[(usize, usize); 3]; 6] = [
    [(0, 1), (1, 2), (0, 2)],
    [(0, 1), (0, 2), (1, 2)],
    [(1, 2), (0, 1), (0, 2)],
    [(1, 2), (0, 2), (0, 1)],
    [(0, 2), (0, 1), (1, 2)],
    [(0, 2), (1, 2), (0, 1)],
];

/// A version from each node, all with the same timestamp. They differ in the age of their origins, or only
/// in their UUIDs.
fn versions(world: &mut World, count: usize, same_age: bool) -> Vec<Version> {
    let timestamp = Timestamp::at(UnixMillis(world.wall(0).0));
    let version = |at: usize, uuid: u128| {
        let node = world.machines[at].disk_id();
        let first_started = UnixMillis(if same_age { 5 } else { 5 + (at as u64 * 7) % 3 });
        Version {
            uuid: VersionId::new(Uuid::from_u128(uuid)),
            timestamp,
            origin: Origin { node, first_started },
            owner: None,
            created_at: UnixMillis(1),
            expires_at: None,
            replaced: VersionVector::default(),
            fields: None,
            lineage: None,
            body: Body::Value(Value::plain(ContentType::JSON, at.to_string().into())),
        }
    };
    (0..count).map(|at| version(at, (at as u128 * 5) % 3 + 1)).collect()
}

fn conflict(
    seed: u64,
    count: usize,
    meetings: &[(usize, usize)],
    same_age: bool,
) -> Result<(), String> {
    let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
    for at in 0..count {
        world.start_within(at, Duration::from_millis(300));
    }
    world.heal(Duration::from_secs(20))?;
    world.network.only_island = true;
    world.run(Duration::from_secs(4));
    let record = RecordId::value(Key::client("conflict").unwrap());
    let versions = versions(&mut world, count, same_age);
    for (at, version) in versions.iter().enumerate() {
        world.merge(at, &record, version.clone());
    }
    for (one, other) in meetings {
        world.network.island = [*one, *other].into();
        world.run(Duration::from_secs(8));
    }
    world.network.only_island = false;
    check(&mut world, Duration::from_secs(30))?;
    let winner = versions.iter().map(Version::head).max_by_key(kvs_core::Head::rank).unwrap();
    for (at, machine) in world.machines.iter().enumerate() {
        let found = ledger::head(&*machine.disk, &record.encode());
        if found.as_ref() != Some(&winner) {
            return Err(format!("{at} has {found:?}, and the winner is {winner:?}"));
        }
    }
    Ok(())
}

#[test]
fn of_versions_with_one_timestamp_the_same_wins_in_every_order_of_meeting() {
    each_seed("conflict", 2, |seed| {
        for same_age in [true, false] {
            conflict(seed, 2, &[(0, 1)], same_age)?;
            for meetings in &MEETINGS {
                conflict(seed, 3, meetings, same_age)?;
            }
        }
        Ok(String::new())
    });
}
