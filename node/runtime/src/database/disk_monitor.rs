//! Detects that the disk keeps the node from making progress. Readiness, replication, the mirror of an edge and the list of
//! problems all follow from this one [`DiskState`].
//!
//! Time is counted in checks, so neither a change of the clock nor a suspended process looks like a hung disk.

use std::ops::ControlFlow::{self, Break, Continue};
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kvs_core::engine::DiskFault;
use kvs_storage::store::{Store, free_inodes};
use kvs_system::time::monotonic;
use tokio::sync::watch;
use tokio::time::timeout;

use super::Database;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The disk is hung if the writer finishes nothing for so many intervals, which are 10 seconds.
const HUNG_AFTER: u32 = 40;
/// A fault ends after so many checks in a row without it, which take 3 seconds.
const RECOVERED_AFTER: u32 = 12;
/// How many checks the store has to resume by itself once there is space again, which take 20 seconds.
const RESUMED_WITHIN: u32 = 80;
/// Opening the store creates some files, and fails without inodes for them.
const INODES_TO_REOPEN: u64 = 64;
/// If the writer takes this long to answer, test writes show whether that is due to the disk.
const SUSPICIOUS_DELAY: Duration = Duration::from_millis(50);
const SLOW_WRITE: Duration = Duration::from_millis(250);
/// The disk is slow after so many slow test writes in a row.
const SLOW_AFTER: u32 = 5;
/// The least pause between test writes, which must add little to the load of a slow disk.
const TEST_INTERVAL: Duration = Duration::from_secs(2);
/// The number of slow test writes in a row after which the pause between them doubles. Otherwise the tests would wear
/// out a memory card that is always slow.
const TESTS_PER_DOUBLING: u32 = 10;
const LONGEST_TEST_INTERVAL: Duration = Duration::from_mins(30);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskState {
    pub fault: Option<DiskFault>,
    /// The uptime at which the disk last became faulty.
    pub since: Duration,
    better_checks: u32,
    slow_tests: u32,
    /// The uptime before which the speed is not tested again.
    next_test: Duration,
}

impl DiskState {
    /// The fault, if it keeps the node from writing anything.
    pub fn withdrawal(&self) -> Option<DiskFault> {
        self.fault.filter(|fault| fault.withdraws())
    }

    /// That is no fault, since the node still makes progress.
    pub const fn is_slow(&self) -> bool {
        self.slow_tests >= SLOW_AFTER
    }

    fn record_test(&mut self, is_slow: bool, uptime: Duration) {
        self.slow_tests = if is_slow { self.slow_tests.saturating_add(1) } else { 0 };
        let pause = TEST_INTERVAL * 2u32.saturating_pow(self.slow_tests / TESTS_PER_DOUBLING);
        self.next_test = uptime + pause.min(LONGEST_TEST_INTERVAL);
    }

    /// A worse result counts at once, and a better one once it has lasted. Returns whether the fault has changed.
    fn record(&mut self, found: Option<DiskFault>, uptime: Duration) -> bool {
        self.better_checks = if found < self.fault { self.better_checks + 1 } else { 0 };
        let has_changed = found > self.fault || self.better_checks == RECOVERED_AFTER;
        if has_changed {
            let since = if self.fault.is_none() { uptime } else { self.since };
            *self = Self { fault: found, since, better_checks: 0, ..*self };
        }
        has_changed
    }
}

enum Finding {
    State(Option<DiskFault>),
    /// The store accepts no writes after an error, but the disk does.
    NeedsReopening,
    /// The store reports a lack of space, and the disk has no free inodes.
    OutOfInodes,
    /// The store still reports a lack of space, but the disk has some.
    NotResumed {
        free_inodes: Option<u64>,
    },
}

impl Finding {
    /// For a store that reports a lack of space although its disk has free bytes. The system has one error for a lack of
    /// bytes, of inodes and of quota.
    const fn despite_free_bytes(can_write: bool, free_inodes: Option<u64>) -> Self {
        match (can_write, free_inodes) {
            (true, _) => Self::NotResumed { free_inodes },
            (false, Some(0)) => Self::OutOfInodes,
            (false, _) => Self::State(Some(DiskFault::Full)),
        }
    }
}

/// Decides when the store is reopened. It resumes by itself after a lack of bytes, but never if it could not create a log
/// file, as happens without free inodes.
#[derive(Default)]
struct Recovery {
    waited: u32,
    lacked_inodes: bool,
}

impl Recovery {
    /// Continues with the fault of the disk, or breaks if the store has to be reopened.
    fn record(&mut self, finding: &Finding) -> ControlFlow<(), Option<DiskFault>> {
        match *finding {
            Finding::NeedsReopening => return Break(()),
            Finding::State(found) => {
                *self = Self::default();
                return Continue(found);
            }
            Finding::OutOfInodes => {
                if !self.lacked_inodes {
                    tracing::error!("writes fail: the disk has free bytes, but no free inodes");
                }
                *self = Self { waited: 0, lacked_inodes: true };
            }
            Finding::NotResumed { free_inodes } => {
                self.waited += 1;
                let has_inodes_again = self.lacked_inodes && free_inodes >= Some(INODES_TO_REOPEN);
                if has_inodes_again || self.waited >= RESUMED_WITHIN {
                    return Break(());
                }
            }
        }
        Continue(Some(DiskFault::Full))
    }
}

impl Database {
    pub fn disk(&self) -> DiskState {
        *self.disk.borrow()
    }

    pub fn disk_changes(&self) -> watch::Receiver<DiskState> {
        self.disk.subscribe()
    }

    /// Waits until nothing can be written.
    pub async fn until_withdrawn(&self) {
        // The sender lives as long as `self`.
        let _ = self.disk_changes().wait_for(|disk| disk.withdrawal().is_some()).await;
    }

    fn record_disk(&self, found: Option<DiskFault>) {
        self.disk.send_if_modified(|disk| disk.record(found, self.uptime()));
    }
}

/// A failed store is reopened, by a restart within the process, only once the disk accepts writes. Until then it can be
/// read, whereas opening it would fail.
pub(super) async fn run(database: Arc<Database>) {
    let (mut recovery, mut sequence) = (Recovery::default(), 0);
    while let Continue(found) = recovery.record(&timed_check(&database, &mut sequence).await) {
        database.record_disk(found);
        if database.lifecycle().pause(CHECK_INTERVAL).await.is_none() {
            return;
        }
    }
    tracing::error!("the store accepts no more writes after an error: it is reopened");
    database.lifecycle().request_restart();
}

/// Reports a hung disk while a check does not return. A long queue of writes is no fault as long as it moves.
async fn timed_check(database: &Database, sequence: &mut u64) -> Finding {
    let was_hung = database.disk().fault == Some(DiskFault::Hung);
    // A disk that is only just fast enough would come and go.
    let limit = if was_hung { HUNG_AFTER / 2 } else { HUNG_AFTER };
    let commits = || database.writer.metrics().groups.load(Ordering::Relaxed);
    let mut checking = pin!(check(database, was_hung, sequence));
    let mut idle = 0;
    loop {
        let before = commits();
        if let Ok(finding) = timeout(CHECK_INTERVAL, &mut checking).await {
            return finding;
        }
        idle = if commits() == before { idle + 1 } else { 0 };
        if idle >= limit {
            database.record_disk(Some(DiskFault::Hung));
        }
    }
}

/// `sequence` is that of the store at the last check.
async fn check(database: &Database, was_hung: bool, sequence: &mut u64) -> Finding {
    let began = database.uptime();
    database.writer.ping().await;
    let (disk, now) = (database.disk(), database.uptime());
    // A writer that has nothing to write can only have waited for a processor.
    let has_written = std::mem::replace(sequence, database.store.sequence()) != *sequence;
    let is_suspicious = has_written && now >= began + SUSPICIOUS_DELAY;
    if now >= disk.next_test && (disk.slow_tests > 0 || is_suspicious) {
        test_speed(database).await;
    }
    let (store, folder) = (database.store.clone(), database.settings().data_dir.clone());
    let examining = kvs_system::task::spawn_blocking(move || examine(&*store, &folder, was_hung));
    // A panic was logged, and is no sign of a broken disk.
    examining.await.unwrap_or(Finding::State(None))
}

async fn test_speed(database: &Database) {
    let store = database.store.clone();
    let testing = kvs_system::task::spawn_blocking(move || {
        let began = monotonic();
        store.probe_disk().is_ok() && began.elapsed() >= SLOW_WRITE
    });
    let is_slow = testing.await.unwrap_or(false);
    // Subscribers wait only for faults.
    database.disk.send_if_modified(|disk| {
        disk.record_test(is_slow, database.uptime());
        false
    });
}

/// A disk that is not in use because of a fault is tested with a write.
fn examine(store: &dyn Store, folder: &Path, was_hung: bool) -> Finding {
    store.check_health();
    let has_failed = store.has_failed();
    let refuses_writes = (has_failed || was_hung) && store.probe_disk().is_err();
    let is_low = store.disk_space().is_ok_and(|space| !space.allows_writes());
    let is_full = is_low || store.is_out_of_space();
    match (has_failed, refuses_writes) {
        (true, false) => Finding::NeedsReopening,
        (true, true) => Finding::State(Some(DiskFault::Failing)),
        (false, _) if is_full && !is_low => {
            Finding::despite_free_bytes(store.probe_disk().is_ok(), free_inodes(folder))
        }
        (false, _) if is_full => Finding::State(Some(DiskFault::Full)),
        (false, _) => Finding::State(store.damage().map(|_| DiskFault::Damaged)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_begins_at_once_and_ends_only_after_a_run_of_good_checks() {
        let mut disk = DiskState::default();
        let mut changes =
            |found, checks| (0..checks).filter(|_| disk.record(found, Duration::ZERO)).count();
        assert_eq!(changes(Some(DiskFault::Full), 1), 1);
        assert_eq!(changes(None, RECOVERED_AFTER - 1), 0);
        assert_eq!(changes(Some(DiskFault::Full), 1), 0);
        assert_eq!(changes(None, RECOVERED_AFTER - 1), 0);
        assert_eq!(changes(None, 1), 1);
        assert_eq!(disk.fault, None);
    }

    #[test]
    fn a_disk_that_stays_slow_is_tested_rarely() {
        let (mut disk, mut tests) = (DiskState::default(), 0);
        while disk.next_test < Duration::from_hours(24) {
            disk.record_test(true, disk.next_test);
            tests += 1;
        }
        assert!(disk.is_slow() && tests < 150, "{tests}");
        disk.record_test(false, Duration::ZERO);
        assert_eq!((disk.is_slow(), disk.next_test), (false, TEST_INTERVAL));
    }

    #[test]
    fn the_store_is_reopened_at_once_only_after_a_lack_of_inodes_has_ended() {
        let checks_until_reopened = |before: &[Finding], inodes| {
            let mut recovery = Recovery::default();
            assert!(before.iter().all(|finding| recovery.record(finding).is_continue()));
            let stuck = Finding::despite_free_bytes(true, Some(inodes));
            (1..=RESUMED_WITHIN).find(|_| recovery.record(&stuck).is_break()).unwrap()
        };
        let refusal = |free_inodes| Finding::despite_free_bytes(false, free_inodes);
        assert_eq!(checks_until_reopened(&[refusal(Some(1)), refusal(Some(0))], 1_000), 1);
        assert_eq!(checks_until_reopened(&[refusal(Some(0))], INODES_TO_REOPEN), 1);
        assert_eq!(
            checks_until_reopened(&[refusal(Some(0))], INODES_TO_REOPEN - 1),
            RESUMED_WITHIN
        );
        assert_eq!(checks_until_reopened(&[refusal(Some(1))], 1_000), RESUMED_WITHIN);
        assert_eq!(checks_until_reopened(&[refusal(None)], 1_000), RESUMED_WITHIN);
        let resumed = [refusal(Some(0)), Finding::State(None), refusal(Some(1))];
        assert_eq!(checks_until_reopened(&resumed, 1_000), RESUMED_WITHIN);
    }
}
