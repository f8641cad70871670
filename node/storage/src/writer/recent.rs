//! The newest versions that this node accepted from clients, kept in memory for the nodes that replicate them.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use kvs_core::Timestamp;
use kvs_core::seen::{Interval, LogInterval};
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use super::{AcceptedVersion, Outcome};

/// Size of the versions that are kept beside the last commit. Nodes further behind read
/// [`Column::Log`](crate::store::Column::Log).
const KEPT_BYTES: u64 = 8 << 20;

/// The end of this node's own log, in commit order and without gaps.
#[derive(Debug)]
pub struct RecentWrites {
    recent: Mutex<Recent>,
    grown: Notify,
    kept_bytes: u64,
}

#[derive(Debug)]
struct Recent {
    /// Each with the total size of all versions before it, since the node started.
    versions: VecDeque<(u64, AcceptedVersion)>,
    /// Total size of all versions since the node started.
    bytes: u64,
    /// `versions` has all that were accepted after this position.
    start: u64,
    /// The last position committed.
    end: u64,
    /// What this node has accepted since its start.
    interval: Option<Interval>,
    /// The timestamp of the last write before `versions`.
    previous: Timestamp,
}

/// A part of a log.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LogPart<V> {
    pub versions: Vec<V>,
    /// The position that the versions reach.
    pub reached: u64,
    /// What the node accepted within this interval is complete with these versions.
    pub interval: Option<LogInterval>,
}

impl RecentWrites {
    /// An empty tail of a log that ends at `end`, of a node whose last write has the timestamp `previous`.
    pub const fn after(end: u64, previous: Timestamp) -> Self {
        let recent = Recent {
            versions: VecDeque::new(),
            bytes: 0,
            start: end,
            end,
            interval: None,
            previous,
        };
        Self { recent: Mutex::new(recent), grown: Notify::const_new(), kept_bytes: KEPT_BYTES }
    }

    /// Keeps hardly more than the last commit, for a node that is short of memory and expects no followers.
    pub const fn keep_little(&mut self) {
        self.kept_bytes = KEPT_BYTES / 32;
    }

    /// Adds the versions of a commit, which reaches up to position `last`.
    pub fn extend(&self, outcome: &mut Outcome, last: u64) {
        let mut recent = self.lock();
        // Before the new ones are added: followers get a commit of any size from here, with its interval.
        while recent.kept() > self.kept_bytes
            && let Some((_, oldest)) = recent.versions.pop_front()
        {
            recent.start = oldest.sequence;
            recent.previous = oldest.timestamp.unwrap_or(recent.previous);
        }
        let grows = !outcome.accepted.is_empty();
        for accepted in outcome.accepted.drain(..) {
            let before = recent.bytes;
            recent.bytes += size(&accepted) as u64;
            recent.versions.push_back((before, accepted));
        }
        recent.end = last;
        recent.interval = outcome.accepted_interval;
        drop(recent);
        if grows {
            self.grown.notify_waiters();
        }
    }

    /// Completes once versions are added after this call. Versions of other nodes do not count: each of them would wake the
    /// stream to every member, on every member.
    pub fn grown(&self) -> Notified<'_> {
        self.grown.notified()
    }

    /// What this node has accepted since its start.
    pub fn interval(&self) -> Option<Interval> {
        self.lock().interval
    }

    /// The timestamp of the last write that this node has accepted, also before its start. [`Timestamp::MIN`] if there is
    /// none that another member could lack.
    pub fn last_accepted(&self) -> Timestamp {
        let recent = self.lock();
        recent.interval.map_or(recent.previous, |interval| interval.up_to)
    }

    /// The position after which the tail begins.
    pub fn start(&self) -> u64 {
        self.lock().start
    }

    /// Versions after `position`, up to about `bytes` of them. `None` if the tail begins later.
    ///
    /// They never end within an atomic write, and so neither does the interval. A node whose
    /// [`Seen`](kvs_core::seen::Seen) has one of those writes therefore has all of them.
    pub fn read(&self, position: u64, bytes: usize) -> Option<LogPart<AcceptedVersion>> {
        let recent = self.lock();
        if position < recent.start {
            return None;
        }
        let from = recent.after(position);
        let mut versions = Vec::new();
        let mut taken = 0;
        let mut reached = recent.end.max(position);
        for (_, accepted) in recent.versions.range(from..) {
            let last: Option<&AcceptedVersion> = versions.last();
            if taken >= bytes && !last.is_some_and(|last| last.is_continued) {
                reached = last.map_or(position, |last| last.sequence);
                break;
            }
            taken += size(accepted);
            versions.push(accepted.clone());
        }
        let interval = Some(recent.interval_of(from, &versions));
        Some(LogPart { versions, reached, interval })
    }

    /// Total size of the versions after `position`, as far as they are kept.
    pub fn bytes_after(&self, position: u64) -> u64 {
        let recent = self.lock();
        let first = recent.versions.get(recent.after(position));
        first.map_or(0, |(before, _)| recent.bytes - before)
    }

    fn lock(&self) -> MutexGuard<'_, Recent> {
        // Poisoned by a panic elsewhere, which ends the node. Until then the list is consistent.
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Recent {
    /// Index of the first version after `position`.
    fn after(&self, position: u64) -> usize {
        self.versions.partition_point(|(_, accepted)| accepted.sequence <= position)
    }

    /// The interval that is complete with these versions, which begin at the index `from`.
    fn interval_of(&self, from: usize, versions: &[AcceptedVersion]) -> LogInterval {
        let mut earlier = self.versions.range(..from).rev();
        let previous =
            earlier.find_map(|(_, accepted)| accepted.timestamp).unwrap_or(self.previous);
        let last = versions.iter().rev().find_map(|accepted| accepted.timestamp);
        let writes = self.interval.zip(last).map(|(run, up_to)| {
            let after = if run.contains(previous) { previous } else { run.after };
            Interval { after, up_to }
        });
        LogInterval { previous, writes }
    }

    fn kept(&self) -> u64 {
        self.versions.front().map_or(0, |(before, _)| self.bytes - before)
    }
}

fn size(accepted: &AcceptedVersion) -> usize {
    accepted.record.len() + accepted.version.len() + size_of::<AcceptedVersion>()
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    /// The last write before a restart.
    const EARLIER: Timestamp = Timestamp::from_bits(70);

    fn outcome(sequences: &[u64], size: usize) -> Outcome {
        let version = bytes::Bytes::from(vec![0; size]);
        let accepted = |sequence: &u64| AcceptedVersion {
            sequence: *sequence,
            record: bytes::Bytes::new(),
            version: version.clone(),
            timestamp: Some(Timestamp::from_bits(10 * sequence)),
            is_continued: false,
        };
        let up_to = Timestamp::from_bits(10 * sequences.last().unwrap());
        let accepted_interval = Some(Interval { after: Timestamp::from_bits(100), up_to });
        let accepted = sequences.iter().map(accepted).collect();
        Outcome { accepted, accepted_interval, ..Outcome::default() }
    }

    fn read(tail: &RecentWrites, position: u64, bytes: usize) -> Option<(Vec<u64>, u64)> {
        let part = tail.read(position, bytes)?;
        Some((part.versions.iter().map(|accepted| accepted.sequence).collect(), part.reached))
    }

    #[test]
    fn a_part_does_not_end_within_an_atomic_write() {
        let tail = RecentWrites::after(10, EARLIER);
        let mut atomic = outcome(&[11, 12, 13], 1_000);
        atomic.accepted[0].is_continued = true;
        atomic.accepted[1].is_continued = true;
        tail.extend(&mut atomic, 13);
        tail.extend(&mut outcome(&[14, 15], 1_000), 15);
        assert_eq!(read(&tail, 10, 1), Some((vec![11, 12, 13], 13)));
        assert_eq!(interval(&tail, 10, 1), Some((100, 130)));
        assert_eq!(read(&tail, 13, 1), Some((vec![14], 14)));
    }

    /// The interval that is complete with the versions after `position`.
    fn interval(tail: &RecentWrites, position: u64, bytes: usize) -> Option<(u64, u64)> {
        tail.read(position, bytes)?
            .interval?
            .writes
            .map(|interval| (interval.after.bits(), interval.up_to.bits()))
    }

    #[test]
    fn parts_of_the_log_continue_one_run() {
        let tail = RecentWrites::after(10, EARLIER);
        assert_eq!(interval(&tail, 10, 1 << 20), None);
        tail.extend(&mut outcome(&[11, 13, 14], 1), 15);
        assert_eq!(interval(&tail, 10, 1), Some((100, 110)));
        assert_eq!(interval(&tail, 11, 1 << 20), Some((110, 140)));
        assert_eq!(interval(&tail, 14, 1 << 20), None);
        let half = usize::try_from(KEPT_BYTES / 2).unwrap();
        tail.extend(&mut outcome(&[16, 17], half), 17);
        tail.extend(&mut outcome(&[18], 1), 18);
        assert_eq!(
            interval(&tail, 16, 1 << 20),
            Some((160, 170)),
            "after versions that were dropped"
        );
    }

    #[test]
    fn only_writes_of_this_node_wake_its_followers() {
        let tail = RecentWrites::after(10, EARLIER);
        let (early, late) = (tail.grown(), tail.grown());
        tail.extend(&mut Outcome::default(), 11);
        assert_eq!(early.now_or_never(), None);
        tail.extend(&mut outcome(&[12], 1), 12);
        assert_eq!(late.now_or_never(), Some(()));
    }

    #[test]
    fn the_last_accepted_write_is_known_across_a_restart() {
        let tail = RecentWrites::after(10, EARLIER);
        assert_eq!(tail.last_accepted(), EARLIER);
        tail.extend(&mut outcome(&[11, 13], 1), 15);
        assert_eq!(tail.last_accepted().bits(), 130);
    }

    #[test]
    fn each_part_names_the_write_before_it() {
        let tail = RecentWrites::after(10, EARLIER);
        let previous = |position| tail.read(position, 1).unwrap().interval.unwrap().previous.bits();
        assert_eq!(previous(10), 70);
        tail.extend(&mut outcome(&[11, 13], 1), 15);
        assert_eq!([10, 11, 15].map(previous), [70, 110, 130]);
    }

    #[test]
    fn versions_that_came_back_from_peers_are_in_no_run() {
        let tail = RecentWrites::after(10, EARLIER);
        let mut written = outcome(&[11, 12, 13], 1);
        written.accepted[1].timestamp = None;
        tail.extend(&mut written, 13);
        assert_eq!(interval(&tail, 10, 1 << 20), Some((100, 130)));
        assert_eq!(interval(&tail, 12, 1 << 20), Some((110, 130)));
        assert_eq!(interval(&tail, 11, 1), None);
    }

    #[test]
    fn a_reader_continues_at_its_position() {
        let tail = RecentWrites::after(10, EARLIER);
        tail.extend(&mut outcome(&[11, 13], 1), 14);
        assert_eq!(read(&tail, 10, 1 << 20), Some((vec![11, 13], 14)));
        assert_eq!(read(&tail, 11, 1 << 20), Some((vec![13], 14)));
        assert_eq!(read(&tail, 14, 1 << 20), Some((vec![], 14)));
        assert_eq!(read(&tail, 10, 1), Some((vec![11], 11)));
        assert_eq!(read(&tail, 9, 1 << 20), None);
    }

    #[test]
    fn old_versions_are_dropped_once_the_tail_is_full() {
        let tail = RecentWrites::after(0, Timestamp::MIN);
        let half = usize::try_from(KEPT_BYTES / 2).unwrap();
        tail.extend(&mut outcome(&[1, 2, 3], half), 3);
        assert_eq!(read(&tail, 0, usize::MAX), Some((vec![1, 2, 3], 3)), "the last commit is kept");
        tail.extend(&mut outcome(&[4], 1), 4);
        assert_eq!(read(&tail, 0, usize::MAX), None);
        assert_eq!(read(&tail, 2, usize::MAX), Some((vec![3, 4], 4)));
    }

    #[test]
    fn the_size_after_a_position_counts_the_versions_that_are_kept() {
        let tail = RecentWrites::after(10, EARLIER);
        assert_eq!(tail.bytes_after(3), 0);
        tail.extend(&mut outcome(&[11, 13, 14], 100), 15);
        let one = 100 + size_of::<AcceptedVersion>() as u64;
        let waiting = [0, 10, 11, 12, 13, 14, 15].map(|position| tail.bytes_after(position));
        assert_eq!(waiting, [3 * one, 3 * one, 2 * one, 2 * one, one, 0, 0]);
        tail.extend(&mut outcome(&[16], usize::try_from(KEPT_BYTES).unwrap()), 16);
        tail.extend(&mut outcome(&[17], 100), 17);
        assert_eq!(tail.bytes_after(0), one, "the tail begins later");
    }
}
