//! The node's time: its [`Timekeeper`], which all threads share, and the machine's clocks that it reads.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use kvs_core::UnixMillis;
use kvs_core::timekeeper::{Now, OtherClocks, Reading, SavedTime, Start, Timekeeper};
use kvs_system::time::Clock;

use crate::local;
use crate::store::OwnedRow;

/// For so many milliseconds after the wall clock was found correct, requests read it without the lock.
const TRUSTED_MILLIS: u64 = 100;

#[derive(Debug)]
pub struct NodeClock {
    machine: Arc<dyn Clock>,
    /// The monotonic clock at the start.
    started: Duration,
    keeper: Mutex<Timekeeper>,
    /// The last reading of the wall clock, or the greatest number if it had to be corrected.
    correct_at: AtomicU64,
}

impl NodeClock {
    pub fn new(machine: Arc<dyn Clock>, start: Start) -> Self {
        Self {
            started: machine.monotonic(),
            keeper: Mutex::new(Timekeeper::new(start, machine.now())),
            correct_at: AtomicU64::new(u64::MAX),
            machine,
        }
    }

    pub fn read(&self) -> Now {
        self.with_keeper(|keeper, reading| {
            let now = keeper.read(reading);
            let correct_at = if now.time == now.wall { now.wall.0 } else { u64::MAX };
            self.correct_at.store(correct_at, Ordering::Relaxed);
            now
        })
    }

    /// The machine's own clock, for other nodes to compare with.
    pub fn wall(&self) -> UnixMillis {
        self.machine.now()
    }

    pub fn note_other_clocks(&self, clocks: &OtherClocks) {
        self.with_keeper(|keeper, reading| keeper.note_other_clocks(clocks, reading.uptime));
    }

    /// The row of `local` with what outlasts a restart.
    pub fn to_row(&self) -> OwnedRow {
        local::time_row(&self.to_saved())
    }

    pub fn to_saved(&self) -> SavedTime {
        self.read();
        self.with_keeper(|keeper, _| keeper.to_saved())
    }

    /// The clocks are read under the lock, so that readings reach the keeper in their order.
    pub fn with_keeper<T>(&self, call: impl FnOnce(&mut Timekeeper, Reading) -> T) -> T {
        let mut keeper = self.keeper.lock().unwrap_or_else(PoisonError::into_inner);
        let uptime = self.machine.monotonic().saturating_sub(self.started);
        call(&mut keeper, Reading { wall: self.machine.now(), uptime })
    }
}

impl Clock for NodeClock {
    /// [`Now::time`].
    fn now(&self) -> UnixMillis {
        let wall = self.machine.now();
        let age = wall.0.checked_sub(self.correct_at.load(Ordering::Relaxed));
        if age.is_some_and(|age| age < TRUSTED_MILLIS) { wall } else { self.read().time }
    }

    fn monotonic(&self) -> Duration {
        self.machine.monotonic()
    }
}
