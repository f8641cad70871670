//! Clients that follow changes and change nodes all the time: they miss nothing, and start over only if
//! tombstones were purged that they had not seen.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use kvs_core::engine::Phase;
use kvs_core::{Head, Prefix, VersionId};
use kvs_node::storage::caller::Caller;
use kvs_node::storage::records::{ChangesCursor, Cursor as _, MetaKeys, View};
use rand::RngExt as _;

use crate::ledger;
use crate::seeds::each_seed;
use crate::trials::{TOMBSTONE_RETENTION, check};
use crate::world::World;

#[derive(Default)]
pub(crate) struct Watcher {
    position: Option<ChangesCursor>,
    /// The last version of each key, by the order in which versions win.
    known: BTreeMap<String, Head>,
    /// The versions that lost a conflict.
    lost: HashSet<VersionId>,
    events: u32,
    repeated: u32,
    pub(crate) restarts: u32,
}

impl Watcher {
    fn note(&mut self, key: String, head: Head) {
        self.events += 1;
        match self.known.get(&key) {
            Some(known) if known.rank() > head.rank() => {}
            Some(known) if known.rank() == head.rank() => self.repeated += 1,
            _ => drop(self.known.insert(key, head)),
        }
    }
}

impl World {
    /// Reads what is new on a node; returns whether that was everything.
    pub(crate) fn watch(&mut self, watcher: &mut Watcher, at: usize) -> bool {
        if self.phase(at) != Some(Phase::Serving) {
            return false;
        }
        let (now, disk) = (self.wall(at), self.machines[at].disk.clone());
        let node = self.machines[at].node.as_ref().unwrap();
        let resumed = watcher.position.take().and_then(|position| {
            // As a client gets and returns it.
            let position = ChangesCursor::from_text(&position.to_text()).unwrap();
            node.resume_reader(position, now)
        });
        let from = resumed.unwrap_or_else(|| {
            watcher.restarts += 1;
            ChangesCursor::beginning(node.present(now))
        });
        let seen = node.present(now).seen;
        let (caller, metadata, shown) =
            (Caller::without_auth(), MetaKeys::default(), RefCell::default());
        let view = View {
            read: &*disk,
            caller: &caller,
            metadata: &metadata,
            now,
            scan_keys: 7,
            shown: &shown,
        };
        let (page, more) = view.changes_since(&Prefix::Root, &from, 5).unwrap();
        for change in page.items {
            if change.conflict.is_some() {
                watcher.lost.insert(change.head.uuid);
            } else {
                watcher.note(change.key.to_string(), change.head);
            }
        }
        let mut next = page.next.unwrap();
        if !more {
            next.catch_up(Some(seen));
        }
        watcher.position = Some(next);
        !more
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
}

#[test]
fn watchers_who_change_nodes_miss_nothing() {
    each_seed("watchers", 60, |seed| {
        let count = 2 + usize::try_from(seed % 3).unwrap();
        let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
        for at in 0..count {
            world.start_within(at, Duration::from_millis(500));
        }
        world.heal(Duration::from_secs(20))?;
        let mut watchers: Vec<Watcher> = (0..3).map(|_| Watcher::default()).collect();
        for _ in 0..300 {
            let faults = world.rng.random_bool(0.7);
            world.run_with_clients(Duration::from_millis(100), faults);
            world.watch_anywhere(&mut watchers);
        }
        check(&mut world, Duration::from_mins(2))?;
        for watcher in &mut watchers {
            let at = world.rng.random_range(0..count);
            while !world.watch(watcher, at) {}
        }
        let disk = world.machines[0].disk.clone();
        for row in world.ledger.records() {
            let Some(head) = ledger::head(&*disk, &row) else { continue };
            let key = kvs_core::RecordId::decode(&row).unwrap().key.to_string();
            for watcher in &watchers {
                let known = watcher.known.get(&key).map(|known| known.timestamp);
                if known != Some(head.timestamp) {
                    let log = world.log.join("\n");
                    return Err(format!("{key}: {head:?}, and a watcher knows {known:?}\n{log}"));
                }
            }
        }
        let mut latecomer = Watcher::default();
        while !world.watch(&mut latecomer, 0) {}
        if let Some(missed) =
            watchers.iter().find_map(|one| latecomer.lost.difference(&one.lost).next())
        {
            return Err(format!("a watcher missed that {missed} lost a conflict"));
        }
        let sum = |of: fn(&Watcher) -> u32| watchers.iter().map(of).sum::<u32>();
        let [events, repeated, restarts] =
            [sum(|one| one.events), sum(|one| one.repeated), sum(|one| one.restarts)];
        Ok(format!("{events} events, {repeated} repeated, {restarts} starts"))
    });
}
