//! A replica in memory, and reconciliations between two of them.

use std::convert::Infallible;

use uuid::Uuid;

use crate::digest::{DigestItem, DigestTree, FANOUT, ItemHash, Summary, TreePosition, VersionRef};
use crate::reconciliation::{
    DigestRequest, DigestResponse, FetchList, IndexRow, NextStep, ReconcileError, Reconciler,
    RepairCounts, Replica, TreeNode, resolve, respond,
};
use crate::{MergeOutcome, Rank, Timestamp, UnixMillis, VersionId, merge};

/// What HTTP/2 adds to a message.
const FRAME: usize = 5;
/// Bytes of a version without its value, compressed with others.
const VERSION: usize = 45;

/// Records are numbers here. One with this bit shares the position of the one without.
pub(super) const COLLIDING: u64 = 1 << 63;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) position: u64,
    pub(super) record: u64,
    pub(super) rank: Rank,
}

#[derive(Clone, Debug)]
pub(super) struct Store {
    pub(super) rows: Vec<Row>,
    pub(super) tree: DigestTree,
}

/// Only timestamp and identity matter.
pub(super) fn rank(timestamp: u64, uuid: u128) -> Rank {
    let uuid = VersionId::new(Uuid::from_u128(uuid));
    Rank { timestamp: Timestamp::from_bits(timestamp), origin_started: UnixMillis(0), uuid }
}

/// One round of `SplitMix64`: good enough to replace a keyed hash.
pub(super) fn mix(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ number >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ number >> 31
}

impl Row {
    pub(super) fn new(record: u64, rank: Rank) -> Self {
        Self { position: mix(record & !COLLIDING), record, rank }
    }

    pub(super) fn leaf(&self) -> DigestItem {
        let (high, low) = self.rank.uuid.uuid().as_u64_pair();
        let parts = [self.record, self.rank.timestamp.bits(), high, low];
        let hash = |seed| parts.iter().fold(seed, |hash, part| mix(hash ^ part));
        DigestItem {
            position: TreePosition(self.position),
            hash: ItemHash([hash(u64::MAX / 3), hash(u64::MAX / 7)]),
        }
    }

    fn listed(&self) -> IndexRow {
        let DigestItem { position, hash: item } = self.leaf();
        let entry = VersionRef { timestamp: self.rank.timestamp, uuid: self.rank.uuid };
        IndexRow {
            position,
            record: self.record.to_be_bytes().to_vec(),
            version: entry,
            hash: item,
        }
    }

    fn sort_key(&self) -> (u64, u64) {
        (self.position, self.record)
    }
}

impl Store {
    pub(super) fn new(depth: u32, rows: impl IntoIterator<Item = Row>) -> Self {
        let mut rows: Vec<_> = rows.into_iter().collect();
        rows.sort_unstable_by_key(Row::sort_key);
        let mut leaves = vec![Summary::default(); FANOUT.pow(depth)];
        for row in &rows {
            let leaf = row.leaf();
            let at = leaf.position.0.checked_shr(64 - 4 * depth).unwrap_or(0);
            let sum = &mut leaves[usize::try_from(at).unwrap()];
            sum.sum = [0, 1].map(|lane| sum.sum[lane].wrapping_add(leaf.hash.0[lane]));
            sum.count += 1;
        }
        Self { rows, tree: DigestTree::from_leaves(depth, leaves.into_iter()).unwrap() }
    }

    pub(super) fn find(&self, record: u64) -> Option<Rank> {
        let sort_key = Row::new(record, rank(0, 0)).sort_key();
        self.rows.binary_search_by_key(&sort_key, Row::sort_key).ok().map(|at| self.rows[at].rank)
    }

    pub(super) fn write(&mut self, record: u64, rank: Rank) {
        let row = Row::new(record, rank);
        self.tree.add(row.leaf());
        match self.rows.binary_search_by_key(&row.sort_key(), Row::sort_key) {
            Ok(at) => {
                self.tree.remove(self.rows[at].leaf());
                self.rows[at] = row;
            }
            Err(at) => self.rows.insert(at, row),
        }
    }

    pub(super) fn merge_all(&mut self, incoming: Vec<(u64, Rank)>) {
        for (record, rank) in incoming {
            let current = self.find(record);
            if current
                .is_none_or(|current| matches!(merge(&current, &rank), MergeOutcome::SecondWins(_)))
            {
                self.write(record, rank);
            }
        }
    }
}

impl Replica for Store {
    type Error = Infallible;

    fn depth(&self) -> u32 {
        self.tree.depth()
    }

    fn summary(&self, level: u32, index: u64) -> Summary {
        self.tree.summary(level, usize::try_from(index).unwrap())
    }

    fn list(
        &self,
        start: TreePosition,
        end: Option<TreePosition>,
        limit: usize,
    ) -> Result<Vec<IndexRow>, Infallible> {
        let first = self.rows.partition_point(|row| row.position < start.0);
        let rows = self.rows[first..].iter();
        let within = rows.take_while(|row| end.is_none_or(|end| row.position < end.0));
        Ok(within.take(limit).map(Row::listed).collect())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sent {
    pub(super) pushed: bool,
    pub(super) record: u64,
    pub(super) rank: Rank,
}

/// The record of one reconciliation.
#[derive(Debug)]
pub(super) struct Transcript {
    pub(super) requests: usize,
    pub(super) bytes: usize,
    pub(super) sent: Vec<Sent>,
    pub(super) suspects: [Vec<TreeNode>; 2],
    pub(super) counts: RepairCounts,
    pub(super) end: NextStep,
    /// The most records that one round pushed and fetched.
    pub(super) named: usize,
    pub(super) fetched_everything: bool,
}

/// Reconciles `mine` with `theirs`. What is sent is merged at once.
pub(super) fn reconcile(clock: Timestamp, mine: &mut Store, theirs: &mut Store) -> Transcript {
    reconcile_while(clock, mine, theirs, |_, _| {})
}

/// The same, with a call of `write` before and after each response.
pub(super) fn reconcile_while(
    clock: Timestamp,
    mine: &mut Store,
    theirs: &mut Store,
    mut write: impl FnMut(&mut Store, &mut Store),
) -> Transcript {
    let (mut reconciler, mut request) = Reconciler::start(clock, mine);
    let (counts, end) = (RepairCounts::default(), NextStep::InSync(clock));
    let (suspects, sent) = (Default::default(), Vec::new());
    let mut transcript = Transcript {
        requests: 0,
        bytes: 0,
        sent,
        suspects,
        counts,
        end,
        named: 0,
        fetched_everything: false,
    };
    loop {
        write(mine, theirs);
        let response = transcript.ask(&request, theirs);
        write(mine, theirs);
        let round = reconciler.advance(response, mine).unwrap();
        transcript.named = transcript.named.max(round.push.len() + round.fetch.positions().len());
        transcript.suspects[0].extend(round.suspects);
        let fetched = transcript.fetch(&round.fetch, theirs);
        let pushed = transcript.send(true, &round.push, mine);
        mine.merge_all(fetched);
        theirs.merge_all(pushed);
        transcript.fetched_everything = reconciler.fetches_everything();
        match round.next {
            NextStep::Send(next) => request = next,
            end => return Transcript { counts: reconciler.counts(), end, ..transcript },
        }
    }
}

impl Transcript {
    fn ask(&mut self, request: &DigestRequest, theirs: &Store) -> DigestResponse {
        self.requests += 1;
        let request = DigestRequest::decode(&self.carry(request.encode())).unwrap();
        let answered = respond(&request, theirs).unwrap();
        self.suspects[1].extend(answered.suspects);
        DigestResponse::decode(&self.carry(answered.response.encode())).unwrap()
    }

    fn fetch(&mut self, fetch: &FetchList, theirs: &Store) -> Vec<(u64, Rank)> {
        if fetch.is_empty() {
            return Vec::new();
        }
        let fetch = FetchList::decode(&self.carry(fetch.encode())).unwrap();
        self.send(false, &resolve(&fetch, theirs).unwrap(), theirs)
    }

    fn send(&mut self, pushed: bool, records: &[Vec<u8>], from: &Store) -> Vec<(u64, Rank)> {
        self.bytes += if records.is_empty() { 0 } else { FRAME + VERSION * records.len() };
        let number = |record: &Vec<u8>| u64::from_be_bytes(record.as_slice().try_into().unwrap());
        let version = |record| (number(record), from.find(number(record)).unwrap());
        let versions: Vec<_> = records.iter().map(version).collect();
        self.sent.extend(versions.iter().map(|&(record, rank)| Sent { pushed, record, rank }));
        versions
    }

    fn carry(&mut self, message: Vec<u8>) -> Vec<u8> {
        self.bytes += FRAME + message.len();
        message
    }
}

/// The error of a reconciliation in which `spoil` changes each response.
pub(super) fn spoiled(
    mine: &Store,
    theirs: &Store,
    mut spoil: impl FnMut(DigestResponse) -> DigestResponse,
) -> ReconcileError<Infallible> {
    let (mut reconciler, mut request) = Reconciler::start(Timestamp::MAX, mine);
    loop {
        let response = spoil(respond(&request, theirs).unwrap().response);
        match reconciler.advance(response, mine) {
            Ok(round) => match round.next {
                NextStep::Send(next) => request = next,
                end => panic!("it ended well: {end:?}"),
            },
            Err(error) => return error,
        }
    }
}
