//! Deleted and expired values are purged everywhere.

use std::time::Duration;

use kvs_core::engine::Phase;
use kvs_core::{Body, Command, Condition, ContentType, Expiry, Key, RecordId, Value, VersionId};
use kvs_storage::{
    store::{Column, Read as _},
    writer::Write,
};
use rand::RngExt as _;
use uuid::Uuid;

use crate::seeds::each_seed;
use crate::trials::{TOMBSTONE_RETENTION, check};
use crate::world::World;

/// Values on each node that expire at the same time: enough that a difference would transfer everything.
const MANY: usize = 1_500;
const TTL: Duration = Duration::from_secs(20);

fn cluster(seed: u64) -> Result<World, String> {
    let mut world = World::new(seed, 3, TOMBSTONE_RETENTION);
    for at in 0..3 {
        world.start_within(at, Duration::from_millis(500));
    }
    world.heal(Duration::from_secs(20))?;
    Ok(world)
}

fn expiring(world: &mut World, key: &str) -> Write {
    let command = Command::Put {
        body: Body::Value(Value::plain(ContentType::JSON, "1".into())),
        expiry: Expiry::After(TTL),
        condition: Condition::Always,
        uuid: VersionId::new(Uuid::from_u128(world.rng.random())),
        author: None,
    };
    Write { record: RecordId::value(Key::client(key).unwrap()), command }
}

/// The number of rows of clients' records in all columns of a node.
fn client_rows(world: &World, at: usize) -> usize {
    let disk = &world.machines[at].disk;
    let count = |column| {
        let mut rows = disk.scan(column, &[], &[0xff; 40]);
        let mut found = 0;
        while let Some((key, value)) = rows.next().unwrap() {
            let is_system = [key, value].iter().any(|bytes| has_system_key(bytes));
            found += usize::from(!is_system);
        }
        found
    };
    Column::ALL.into_iter().filter(|column| *column != Column::Local).map(count).sum()
}

fn has_system_key(bytes: &[u8]) -> bool {
    bytes.windows(7).any(|window| window == b"_system")
}

/// Waits until no running member has rows of clients' records. A node that has left keeps its disk as it is.
fn wait_until_purged(world: &mut World) -> Result<(), String> {
    let left = |world: &World| -> Vec<usize> {
        let running =
            (0..world.machines.len()).filter(|at| world.is_up(*at) && !world.has_left(*at));
        running.map(|at| client_rows(world, at)).collect()
    };
    for _ in 0..60 {
        world.run(Duration::from_secs(1));
        if left(world).iter().all(|rows| *rows == 0) {
            return Ok(());
        }
    }
    let left = left(world);
    Err(format!("rows that are left: {left:?}\n{}", world.log.join("\n")))
}

#[test]
fn values_that_expire_together_are_purged_without_a_repair() {
    each_seed("expiry", 1, |seed| {
        let mut world = cluster(seed)?;
        for at in 0..3 {
            let write = |number| expiring(&mut world, &format!("{at}/{number}"));
            let writes = (0..MANY).map(write).collect();
            world.write_all(at, writes);
        }
        world.run(TTL / 2);
        let before = client_rows(&world, 0);
        if before < 3 * MANY {
            return Err(format!("only {before} rows arrived"));
        }
        world.bytes.clear();
        wait_until_purged(&mut world)?;
        let bytes = |route| world.bytes.get(route).copied().unwrap_or(0);
        let repair = bytes("push") + bytes("fetch") + bytes("range");
        if repair > 0 || bytes("compare") > bytes("begin") {
            return Err(format!("{:?}\n{}", world.bytes, world.log.join("\n")));
        }
        Ok(format!("{:?}", world.bytes))
    });
}

/// Removes all members but the first, by leaving or forgetting them; perhaps restarts the first.
fn shrink(world: &mut World) {
    for other in 1..3 {
        if world.rng.random_bool(0.5) {
            world.leave(other);
        } else {
            let id = world.machines[other].disk_id();
            world.crash(other);
            world.machines[other].is_retired = true;
            world.forget(0, id);
        }
        world.run(Duration::from_secs(10));
    }
    if world.rng.random_bool(0.5) {
        world.crash(0);
        world.start_within(0, Duration::from_secs(1));
        world.run(Duration::from_secs(2));
    }
}

#[test]
fn expired_values_are_purged_on_the_only_member() {
    for (name, count) in [("single", 1), ("shrunk", 3)] {
        each_seed(name, 4, |seed| {
            let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
            for at in 0..count {
                world.start_within(at, Duration::from_millis(500));
            }
            world.heal(Duration::from_secs(20))?;
            let writes = (0..10).map(|number| expiring(&mut world, &number.to_string())).collect();
            world.write_all(0, writes);
            if count > 1 {
                shrink(&mut world);
            }
            if client_rows(&world, 0) == 0 {
                return Err("nothing was written".into());
            }
            wait_until_purged(&mut world)?;
            Ok(String::new())
        });
    }
}

#[test]
fn deleted_values_leave_no_rows_on_disk() {
    each_seed("emptied", 4, |seed| {
        let mut world = cluster(seed)?;
        world.run_with_clients(Duration::from_secs(20), true);
        check(&mut world, Duration::from_mins(2))?;
        for row in world.ledger.records() {
            let at = (0..3).find(|at| world.phase(*at) == Some(Phase::Serving)).unwrap();
            let uuid = VersionId::new(Uuid::from_u128(world.rng.random()));
            let record = RecordId::decode(&row).unwrap();
            world.write_all(at, vec![Write { record, command: Command::delete(uuid) }]);
        }
        wait_until_purged(&mut world)?;
        Ok(String::new())
    });
}
