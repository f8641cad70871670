//! The list of conflicts: each write that was lost without anyone knowing it is there once, and no write
//! that others replaced on purpose is.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kvs_core::conflict::{self, Conflict};
use kvs_core::engine::Phase;
use kvs_core::{
    Body, Command, ContentType, Head, Key, Kind, Prefix, RecordId, Value, VersionId, codec,
};
use kvs_storage::store::{Column, Read as _};
use rand::RngExt as _;
use uuid::Uuid;

use crate::ledger;
use crate::seeds::each_seed;
use crate::world::World;

const KEYS: u32 = 4;
/// Longer than a trial: nothing is purged.
pub(crate) const TOMBSTONE_RETENTION: Duration = Duration::from_hours(100);

struct Known {
    head: Head,
    /// Every version that the writing node had when it wrote this one, and theirs.
    history: BTreeSet<VersionId>,
}

/// All writes of a key.
#[derive(Default)]
struct Writes(BTreeMap<VersionId, Known>);

impl Writes {
    /// Versions that must be listed, and those that must not: nobody wrote over the first ones, and whoever wrote later
    /// knew the others. The rest depends on what arrived first.
    fn expected(&self) -> (BTreeSet<VersionId>, BTreeSet<VersionId>) {
        let (mut lost, mut replaced) = (BTreeSet::new(), BTreeSet::new());
        for (id, known) in &self.0 {
            let later = || self.0.values().filter(|other| other.head.rank() > known.head.rank());
            if later().all(|other| other.history.contains(id)) {
                replaced.insert(*id);
            } else if !self.0.values().any(|other| other.history.contains(id)) {
                lost.insert(*id);
            }
        }
        (lost, replaced)
    }
}

impl World {
    /// Writes one of the keys on a random node, and notes what that node knew.
    fn write_noted(&mut self, writes: &mut BTreeMap<Vec<u8>, Writes>) {
        let at = self.rng.random_range(0..self.machines.len());
        if self.phase(at) != Some(Phase::Serving) || self.refuses_writes(at) {
            return;
        }
        let key = format!("c/{}", self.rng.random_range(0..KEYS));
        let record = RecordId::value(Key::client(&key).unwrap());
        let row = record.encode();
        let before = ledger::head(&*self.machines[at].disk, &row);
        let text = self.rng.random::<u64>().to_string();
        let body = Body::Value(Value::plain(ContentType::JSON, text.into()));
        let uuid = VersionId::new(Uuid::from_u128(self.rng.random()));
        self.write(at, &record, Command::put(body, uuid));
        let head = ledger::head(&*self.machines[at].disk, &row).unwrap();
        if head.uuid != uuid {
            return;
        }
        let of_key = &mut writes.entry(row).or_default().0;
        let mut history = BTreeSet::new();
        if let Some(before) = before {
            history.clone_from(&of_key[&before.uuid].history);
            history.insert(before.uuid);
        }
        of_key.insert(uuid, Known { head, history });
    }

    /// The versions that a node lists as lost, in the order of the list.
    fn listed(&self, at: usize) -> Vec<VersionId> {
        let (start, end) = Prefix::Under(Key::system(conflict::PREFIX).unwrap()).range(Kind::Value);
        let disk = &self.machines[at].disk;
        let (mut rows, mut found) = (disk.scan(Column::Data, &start, &end), Vec::new());
        while let Some((_, row)) = rows.next().unwrap() {
            let (_, version) = codec::decode_row_value(&row.to_vec().into()).unwrap();
            let Body::Value(value) = version.body else { continue };
            found.push(Conflict::parse(&value.bytes().unwrap()).unwrap().lost.uuid);
        }
        found
    }
}

#[test]
fn each_lost_write_is_listed_once_and_no_overwrite_is() {
    each_seed("conflicts", 60, |seed| {
        let count = 2 + usize::try_from(seed % 3).unwrap();
        let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
        for at in 0..count {
            world.start_within(at, Duration::from_millis(500));
        }
        world.heal(Duration::from_secs(20))?;
        listed_once(world)
    });
}

pub(crate) fn listed_once(mut world: World) -> Result<String, String> {
    let count = world.machines.len();
    let mut writes = BTreeMap::new();
    let end = world.now + Duration::from_secs(30);
    while world.now < end {
        let pause = Duration::from_millis(world.rng.random_range(1..60));
        world.run(pause);
        world.write_noted(&mut writes);
        if world.rng.random_bool(0.02) {
            world.inject_fault();
        }
        if world.rng.random_bool(0.01) {
            world.change_cuts();
        }
    }
    world.heal(Duration::from_mins(2))?;
    // A conflict that was found last is sent after the data is equal.
    world.run(Duration::from_secs(5));
    let expected: Vec<_> = writes.values().map(Writes::expected).collect();
    for at in 0..count {
        let listed = world.listed(at);
        let once: BTreeSet<_> = listed.iter().copied().collect();
        for (lost, replaced) in &expected {
            let missing: Vec<_> = lost.difference(&once).collect();
            let wrong: Vec<_> = replaced.intersection(&once).collect();
            if !missing.is_empty() || !wrong.is_empty() || listed.len() != once.len() {
                let twice = listed.len() - once.len();
                let log = world.log.join("\n");
                return Err(format!(
                    "{at}: missing {missing:?}, wrong {wrong:?}, {twice} twice\n{log}"
                ));
            }
        }
    }
    let lost: usize = expected.iter().map(|(lost, _)| lost.len()).sum();
    let written: usize = writes.values().map(|of_key| of_key.0.len()).sum();
    Ok(format!("{lost} of {written} writes were lost"))
}
