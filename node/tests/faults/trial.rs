//! Rounds of load, each ended by a crash.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use kvs_system::time::monotonic;
use rand::RngExt as _;
use rand::rngs::StdRng;
use serde_json::json;
use tokio::time::timeout;

use crate::faults::clients::{Follower, Load};
use crate::faults::inspect;
use crate::support::{Allowance, DEADLINE, Disk, Home, Ledger, Lost, Process, Seed, wait};

/// A round ends after a random number of acknowledged writes below this one, but not before it has outlasted the window.
const MAX_WRITES: u64 = 1_500;
/// One round of this many begins with a start that is killed.
const KILLED_START_EVERY: u32 = 4;
/// One round of this many begins with a clean stop and a check of the store.
const STOP_EVERY: u64 = 5;
/// Keys per round whose history is checked.
const HISTORIES: usize = 5;

/// A node that crashes again and again.
#[derive(Debug)]
pub(crate) struct Trial {
    home: Home,
    disk: Option<Disk>,
    /// How long before the crash an acknowledged write may be lost.
    window: Duration,
    seed: Seed,
    ledger: Arc<Ledger>,
    follower: Follower,
    allowance: Allowance,
    report: Report,
}

/// The results of all rounds.
#[derive(Debug)]
pub(crate) struct Report {
    seed: Seed,
    rounds: u64,
    acknowledged: u64,
    lost: Lost,
}

impl Report {
    pub(crate) fn print(&self, name: &str) {
        let report = json!({
            "seed": self.seed.0.to_string(),
            "rounds": self.rounds,
            "writes_acknowledged": self.acknowledged,
            "writes_lost_within_the_window": self.lost.writes,
            "oldest_lost_ms": u64::try_from(self.lost.oldest.as_millis()).unwrap(),
        });
        println!("{name}: {report}");
    }
}

impl Trial {
    /// Writes acknowledged less than `window` before a crash may be lost. With zero, none may.
    pub(crate) fn new(home: Home, disk: Option<Disk>, window: Duration) -> Self {
        let seed = Seed::choose();
        Self {
            home: disk.as_ref().map(|disk| disk.connect(&home)).unwrap_or(home),
            disk,
            window,
            seed,
            ledger: Arc::new(Ledger::new(seed)),
            follower: Follower::default(),
            allowance: Allowance { end: monotonic(), window },
            report: Report { seed, rounds: 0, acknowledged: 0, lost: Lost::default() },
        }
    }

    /// Runs the rounds and a final check.
    pub(crate) async fn run(mut self, rounds: u64) -> Report {
        for round in 0..rounds {
            let mut random = self.seed.part(u64::MAX - round);
            self.kill_a_start(&mut random).await;
            let mut process = self.home.start_ready().await;
            self.check(&process, &mut random).await;
            if round % STOP_EVERY == STOP_EVERY - 1 {
                self.stop_and_check(process).await;
                process = self.home.start_ready().await;
            }
            self.load_and_crash(process, round, &mut random).await;
        }
        let process = self.home.start_ready().await;
        self.check(&process, &mut self.seed.part(u64::MAX - rounds)).await;
        self.stop_and_check(process).await;
        self.report.rounds = rounds;
        self.report
    }

    /// Stops the node and checks its store. After a clean stop, a power cut loses nothing. The check does not run with
    /// the simulated disk, which would not know the files that it creates. So the disk starts with the existing files
    /// afterwards.
    async fn stop_and_check(&self, process: Process) {
        process.stop().await;
        self.disk.iter().for_each(|disk| disk.cut(None));
        inspect::check_store(&self.home.data());
    }

    /// In some rounds, kills a node while it opens the store.
    async fn kill_a_start(&self, random: &mut StdRng) {
        if !random.random_ratio(1, KILLED_START_EVERY) {
            return;
        }
        let process = self.home.start();
        let pid = process.pid().to_string();
        let lock = self.home.data().join("kvs.lock");
        let has_lock = async || fs::read_to_string(&lock).is_ok_and(|text| text.trim() == pid);
        wait::until("the starting node has the lock", has_lock).await;
        self.crash(process, random);
    }

    /// Compares everything on the node with the ledger.
    async fn check(&mut self, process: &Process, random: &mut StdRng) {
        let client = process.client();
        let found = inspect::read(&client, &self.ledger).await;
        self.report.lost.add(inspect::reconcile(&found, &self.ledger, self.allowance));
        for _ in 0..HISTORIES.min(found.len()) {
            let at = random.random_range(0..found.len());
            inspect::check_history(&client, &self.ledger, &found[at]).await;
        }
        self.follower.catch_up(&client).await.unwrap();
        assert!(self.follower.resets == 0 || !self.window.is_zero(), "the follower started over");
        let version = |stored: &kvs_client::Stored| stored.uuid;
        let check =
            |(key, stored): &inspect::Found| self.follower.check(key, stored.as_ref().map(version));
        found.iter().try_for_each(check).unwrap();
    }

    async fn load_and_crash(&mut self, process: Process, round: u64, random: &mut StdRng) {
        let client = process.client();
        let mut acknowledged = self.ledger.acknowledged();
        let before = *acknowledged.borrow();
        let enough = before + random.random_range(0..MAX_WRITES);
        let earliest_end = monotonic() + self.window.mul_f64(random.random_range(1.25..2.0));
        let following =
            std::mem::take(&mut self.follower).follow(client.clone(), self.ledger.acknowledged());
        let ending = async {
            let load = Load::start(&client, &self.ledger, self.seed, round);
            let waited =
                acknowledged.wait_for(|count| *count >= enough && monotonic() >= earliest_end);
            timeout(DEADLINE, waited).await.expect("too few writes").unwrap();
            let end = monotonic();
            self.crash(process, random);
            load.wait_for_end().await;
            // Wakes the follower, so that it notices the end too.
            self.ledger.announce();
            end
        };
        let (follower, end) = timeout(2 * DEADLINE, async { tokio::join!(following, ending) })
            .await
            .expect("the follower hangs");
        let window = self.window;
        (self.follower, self.allowance) = (follower, Allowance { end, window });
        self.report.acknowledged += *self.ledger.acknowledged().borrow() - before;
    }

    fn crash(&self, process: Process, random: &mut StdRng) {
        process.kill();
        if let Some(disk) = &self.disk {
            // In half of the cases a part of the unsynced data survives, as on a real disk.
            disk.cut(random.random::<bool>().then(|| random.random_range(1..u64::MAX)));
        }
    }
}
