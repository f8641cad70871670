//! Writes that a majority confirmed are still there after the loss of any one disk.

use std::time::Duration;

use kvs_core::engine::Phase;
use kvs_core::id::NodeTag;
use kvs_core::{Head, Key, RecordId};
use kvs_storage::store::Store as _;
use rand::RngExt as _;

use crate::ledger;
use crate::seeds::each_seed;
use crate::world::World;

/// Longer than a trial: no node that was away starts over and exports its writes.
const TOMBSTONE_RETENTION: Duration = Duration::from_hours(100);

/// A write of a key that nobody else writes.
struct OwnWrite {
    at: usize,
    row: Vec<u8>,
    head: Head,
}

impl World {
    fn write_own_key(&mut self, number: usize) -> Option<OwnWrite> {
        let at = self.rng.random_range(0..self.machines.len());
        if self.phase(at) != Some(Phase::Serving) || self.refuses_writes(at) {
            return None;
        }
        let record = RecordId::value(Key::client(&format!("own/{number}")).unwrap());
        let command = self.random_put();
        self.write(at, &record, command);
        let row = record.encode();
        let head = ledger::head(&*self.machines[at].disk, &row)?;
        Some(OwnWrite { at, row, head })
    }

    /// How many nodes have the write on disk. Those that have it are asked to flush, as a real node asks them.
    fn confirmations(&self, write: &OwnWrite) -> usize {
        let origin = write.head.origin.node;
        let others = self.machines.iter().enumerate().filter(|(at, _)| *at != write.at);
        let has_it = others.filter(|(_, machine)| {
            machine.node.as_ref().is_some_and(|node| {
                node.engine.coverage().seen.covers(NodeTag::of(origin), write.head.timestamp)
            })
        });
        1 + has_it.map(|(_, machine)| machine.disk.sync().unwrap()).count()
    }

    /// Runs with clients, and with faults if `faults`. Returns the writes that a majority
    /// confirmed.
    fn run_with_acks(
        &mut self,
        time: Duration,
        written: &mut usize,
        faults: bool,
    ) -> Vec<OwnWrite> {
        let (end, majority) = (self.now + time, self.machines.len() / 2 + 1);
        let (mut waiting, mut confirmed) = (Vec::new(), Vec::new());
        while self.now < end {
            let pause = Duration::from_millis(self.rng.random_range(1..60));
            self.run(pause);
            let write = self.write_own_key(*written);
            *written += usize::from(write.is_some());
            waiting.extend(write);
            let (done, rest) =
                waiting.into_iter().partition(|write| self.confirmations(write) >= majority);
            confirmed.extend::<Vec<_>>(done);
            waiting = rest;
            if faults && self.rng.random_bool(0.03) {
                self.inject_fault();
            }
            if faults && self.rng.random_bool(0.02) {
                self.change_cuts();
            }
        }
        confirmed
    }

    /// Without faults, every write is confirmed. `first` is the number of the first key.
    pub(crate) fn check_confirmations(&mut self, first: usize) -> Result<usize, String> {
        let mut next = first;
        let confirmed = self.run_with_acks(Duration::from_secs(3), &mut next, false).len();
        // The last ones are on their way.
        if confirmed + 5 < next - first {
            return Err(format!(
                "without faults, {confirmed} of {} writes were confirmed",
                next - first
            ));
        }
        Ok(confirmed)
    }
}

#[test]
fn what_a_majority_confirmed_outlives_the_loss_of_any_one_disk() {
    each_seed("acks", 60, |seed| {
        let mut world = World::new(seed, 3, TOMBSTONE_RETENTION);
        for at in 0..3 {
            world.start_within(at, Duration::from_millis(500));
        }
        world.heal(Duration::from_secs(20))?;
        let (mut written, mut count) = (0, 0);
        for _ in 0..3 {
            let confirmed = world.run_with_acks(Duration::from_secs(8), &mut written, true);
            let lost = world.rng.random_range(0..3);
            world.lose_disk(lost);
            world.heal(Duration::from_mins(2))?;
            for write in &confirmed {
                for machine in &world.machines {
                    let found = ledger::head(&*machine.disk, &write.row);
                    if found.as_ref() != Some(&write.head) {
                        let (row, log) = (write.row.escape_ascii(), world.log.join("\n"));
                        return Err(format!("{row}: found {found:?}, not {:?}\n{log}", write.head));
                    }
                }
            }
            count += confirmed.len();
            world.forget_lost_members();
            world.run(Duration::from_secs(5));
        }
        // Faults can keep most writes from being confirmed, but without any the trial shows nothing.
        if count * 20 < written {
            return Err(format!("only {count} of {written} writes were confirmed"));
        }
        world.check_confirmations(written)?;
        Ok(format!("{count} of {written} writes confirmed"))
    });
}
