//! Idle nodes leave their disks alone, and nothing is later or less safe for it.

use std::time::Duration;

use kvs_core::{Command, Key, RecordId, Timestamp, VersionId};
use kvs_storage::{local::cluster, store::Store as _};
use rand::RngExt as _;
use uuid::Uuid;

use crate::ledger;
use crate::node::SYNC_INTERVAL;
use crate::seeds::each_seed;
use crate::sites::SECOND;
use crate::world::World;

/// Nodes rest for a tenth of this.
const RETENTION: Duration = Duration::from_mins(30);
const REST: Duration = Duration::from_mins(3);
/// Enough for a proof to cross all sites and return.
const PROOF_TIME: Duration = SYNC_INTERVAL.saturating_mul(15);

/// A lone node, one site or several, some time after their last write.
fn at_rest(seed: u64) -> Result<World, String> {
    let mut world = match seed % 3 {
        0 => World::new(seed, 1, RETENTION),
        1 => World::new(seed, 3, RETENTION),
        _ => World::with_any_sites(seed, RETENTION)?,
    };
    world.heal(20 * SECOND)?;
    world.write_new_value(0);
    world.run(PROOF_TIME);
    Ok(world)
}

fn each_store(name: &str, trial: fn(World) -> Result<String, String>) {
    each_seed(name, 2, |seed| {
        let results = (0..3).map(|kind| trial(at_rest(seed / 4 * 3 + kind)?));
        Ok(results.collect::<Result<Vec<_>, _>>()?.join("; "))
    });
}

/// The age of the oldest thing that a status shows of other members, which alerts and the operator go by.
fn oldest_status(world: &World) -> Duration {
    let of_node = |at| {
        let status = world.status(at).unwrap();
        let synced = status.peers.iter().map(|peer| peer.synced_up_to.unwrap_or_default());
        world.clock(at).age_of(synced.fold(status.replicated_up_to, Timestamp::min))
    };
    (0..world.machines.len()).map(of_node).max().unwrap()
}

#[test]
fn idle_nodes_write_rarely_and_still_show_that_they_are_in_sync() {
    each_store("idle", |mut world| {
        let sequences = |world: &World| -> Vec<u64> {
            world.machines.iter().map(|machine| machine.disk.sequence()).collect()
        };
        let (end, mut counts) = (world.now + 3 * REST, vec![0; world.machines.len()]);
        while world.now < end {
            let before = sequences(&world);
            world.run(SYNC_INTERVAL);
            for (at, after) in sequences(&world).into_iter().enumerate() {
                counts[at] += usize::from(after != before[at]);
            }
            let age = oldest_status(&world);
            world.expect(age < PROOF_TIME, &format!("no status is {age:?} old"))?;
        }
        // Of 270 intervals.
        let is_rare = counts.iter().all(|count| *count <= 30);
        world.expect(is_rare, &format!("fewer intervals with writes than {counts:?}"))?;
        Ok(format!("{counts:?}"))
    });
}

#[test]
fn the_last_delete_is_proven_and_purged_in_the_usual_time() {
    each_store("idle-purge", |mut world| {
        let pause = REST.mul_f64(world.rng.random());
        world.run(pause);
        let record = RecordId::value(Key::client("last").unwrap());
        let put = world.random_put();
        world.write(0, &record, put);
        let uuid = VersionId::new(Uuid::from_u128(world.rng.random()));
        world.write(0, &record, Command::delete(uuid));
        let row = record.encode();
        let deleted_at = ledger::head(&*world.machines[0].disk, &row).unwrap().timestamp;
        world.run(PROOF_TIME);
        let is_proven = world.members().all(|(machine, _)| {
            cluster::read(&*machine.disk).unwrap().watermarks.replicated_up_to > deleted_at
        });
        world.expect(is_proven || world.machines.len() == 1, "all have saved a proof")?;
        // With sites, the horizon advances in steps of a minute.
        world.run(RETENTION + Duration::from_mins(1));
        let is_kept = (0..world.machines.len()).any(|at| world.has(at, &row));
        world.expect(!is_kept, "the tombstone is purged")?;
        Ok(String::new())
    });
}

#[test]
fn a_power_cut_at_rest_takes_back_no_proof_even_if_the_clocks_go_back() {
    each_store("idle-power", |mut world| {
        let pause = REST.mul_f64(world.rng.random());
        world.run(pause);
        let published = |world: &World| -> Vec<Timestamp> {
            let nodes = world.members().map(|(_, node)| node);
            nodes.map(|node| node.peer_check().watermarks.replicated_up_to).collect()
        };
        let before = published(&world);
        let seen = world.members().map(|(_, node)| node.engine.coverage().seen.complete_up_to());
        let promised = seen.chain(before.iter().copied()).max().unwrap();
        let back = world.rng.random_range(0..200_000);
        for at in 0..world.machines.len() {
            world.crash(at);
            world.set_clock_skew(at, -back);
            world.start_within(at, Duration::ZERO);
        }
        world.run(Duration::ZERO);
        let is_kept = published(&world).iter().zip(&before).all(|(now, then)| now >= then);
        world.expect(is_kept, "no watermark falls")?;
        for at in 0..world.machines.len() {
            let row = world.write_new_value(at);
            let written = ledger::head(&*world.machines[at].disk, &row).unwrap().timestamp;
            world.expect(written > promised, "no write is dated before a proof")?;
        }
        Ok(String::new())
    });
}

#[test]
fn after_a_clean_stop_a_node_knows_when_it_last_had_contact() {
    each_seed("idle-contact", 2, |seed| {
        let mut world = at_rest(seed / 4 * 3 + 1)?;
        world.run(REST / 2);
        (0..3).for_each(|at| world.stop(at));
        world.start_within(0, Duration::ZERO);
        world.run(SECOND);
        let contact = world.machines[0].node.as_ref().unwrap().engine.cut_off().unwrap();
        let age = contact.age(world.clock(0));
        world.expect(age < 5 * SYNC_INTERVAL, &format!("less than {age:?} without contact"))?;
        Ok(format!("{age:?}"))
    });
}
