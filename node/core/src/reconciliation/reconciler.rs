//! The initiator of a reconciliation.

use std::mem;

use thiserror::Error;

use super::batch::{Batch, HashWidth, ListedRange, Work};
use super::difference::{Transfer, differences};
use super::message::{Explored, NodeDigest, RangeDiff, Root};
use super::tree_node::TreeNode;
use super::{
    DigestRequest, DigestResponse, FetchList, IN_FLIGHT, LOPSIDED_FROM, MAX_LISTED, Replica,
};
use crate::clock::{Timestamp, UnixMillis};
use crate::digest::TreePosition;

/// Finds the differences to one peer, from the first request to [`NextStep::InSync`].
#[derive(Debug)]
pub struct Reconciler {
    /// Versions written later may be in flight.
    settled_up_to: Timestamp,
    /// Whether this node receives every member's log.
    streamed: bool,
    /// Of the shallower tree.
    depth: u32,
    pending: Pending,
    work: Vec<Work>,
    counts: RepairCounts,
    awaits_streams: bool,
    /// Everything is transferred if one node has more than this many times the records of the other.
    lopsided_ratio: u64,
}

#[derive(Debug)]
enum Pending {
    Root(Root),
    Explore(Batch),
    Nothing,
}

impl Reconciler {
    /// Starts at `clock`: the greater of the two nodes' clocks, to which both have moved.
    pub fn start(clock: Timestamp, replica: &impl Replica) -> (Self, DigestRequest) {
        let depth = replica.depth();
        let root = Root::new(depth, TreeNode::ROOT.summary(replica));
        let pending = Pending::Root(root.clone());
        let settled_up_to = last_settled(clock);
        let reconciler = Self {
            settled_up_to,
            streamed: true,
            depth,
            pending,
            work: Vec::new(),
            counts: RepairCounts::default(),
            awaits_streams: false,
            lopsided_ratio: 2,
        };
        (reconciler, DigestRequest::Root(root))
    }

    /// Also fetches versions in flight, for a node that does not receive every member's log: they
    /// may never arrive otherwise.
    pub const fn fetch_in_flight(&mut self) {
        self.streamed = false;
    }

    /// Transfers everything only if nearly all of it is missing: for a link, where bytes cost more than comparing does.
    pub const fn save_bytes(&mut self) {
        self.lopsided_ratio = 8;
    }

    /// Handles the response to the last request.
    pub fn advance<R: Replica>(
        &mut self,
        response: DigestResponse,
        replica: &R,
    ) -> Result<Round, ReconcileError<R::Error>> {
        let mut round = Round::new(self.settled_up_to);
        match (mem::replace(&mut self.pending, Pending::Nothing), response) {
            (Pending::Root(mine), DigestResponse::Root(theirs)) => {
                round.next = self.compare_roots(&mine, &theirs, replica)?;
            }
            (Pending::Explore(batch), DigestResponse::Explored(explored)) => {
                self.handle_explored(batch, &explored, replica, &mut round)?;
                round.next = self.next_request(replica)?;
            }
            (_, DigestResponse::Rebuilding) => return Err(ReconcileError::Rebuilding),
            _ => return Err(ReconcileError::Mismatch("it is of another kind")),
        }
        Ok(round)
    }

    pub const fn counts(&self) -> RepairCounts {
        self.counts
    }

    /// Whether this node gets everything that the peer has: no version was left to the log streams.
    pub const fn fetches_everything(&self) -> bool {
        !self.awaits_streams
    }

    fn compare_roots<R: Replica>(
        &mut self,
        mine: &Root,
        theirs: &Root,
        replica: &R,
    ) -> Result<NextStep, ReconcileError<R::Error>> {
        let (ours, others) = (mine.summary(), theirs.summary());
        if ours == others {
            return Ok(NextStep::InSync(self.settled_up_to));
        }
        if lopsided(ours.count, others.count, self.lopsided_ratio) {
            return Ok(NextStep::Lopsided { mine: ours.count, theirs: others.count });
        }
        self.depth = self.depth.min(theirs.depth.into());
        self.work.push(Work::on(TreeNode::ROOT, self.depth, replica));
        self.next_request(replica)
    }

    /// The next request, or the end.
    fn next_request<R: Replica>(
        &mut self,
        replica: &R,
    ) -> Result<NextStep, ReconcileError<R::Error>> {
        let batch = Batch::take(&mut self.work, replica).map_err(ReconcileError::Read)?;
        if batch.is_empty() && self.work.is_empty() {
            return Ok(NextStep::InSync(self.settled_up_to));
        }
        if batch.is_empty() {
            return Err(ReconcileError::Crowded);
        }
        let request = DigestRequest::Explore(batch.message(replica));
        self.pending = Pending::Explore(batch);
        Ok(NextStep::Send(request))
    }

    fn handle_explored<R: Replica>(
        &mut self,
        batch: Batch,
        explored: &Explored,
        replica: &R,
        round: &mut Round,
    ) -> Result<(), ReconcileError<R::Error>> {
        if (batch.compare.len(), batch.lists.len())
            != (explored.differing.len(), explored.lists.len())
        {
            return Err(ReconcileError::Mismatch("it has another number of parts"));
        }
        check_progress(&batch.lists, &explored.lists)?;
        let mut found = Vec::new();
        for (range, diff) in batch.lists.into_iter().zip(&explored.lists) {
            found.extend(self.diff_range(range, diff, round));
        }
        for (node, bits) in batch.compare.into_iter().zip(&explored.differing) {
            let differing = node.children().enumerate().filter(|(at, _)| bits >> at & 1 == 1);
            found.extend(differing.map(|(_, child)| Work::on(child, self.depth, replica)));
        }
        // In reverse, since `work` is taken from its end: positions then rise.
        self.work.extend(found.into_iter().rev());
        Ok(())
    }

    /// Finds what differs in a range, and returns what is left to compare there.
    fn diff_range(
        &mut self,
        range: ListedRange,
        diff: &RangeDiff,
        round: &mut Round,
    ) -> Option<Work> {
        if range.width == HashWidth::Short && diff.common != NodeDigest::of(range.common(diff)) {
            return Some(Work::List(range.span, HashWidth::Full));
        }
        self.counts.compared += range.rows.len() as u64;
        if diff.is_empty() {
            // The range was listed because its digest differs. If no record does, a tree is wrong.
            round.suspects.extend(range.suspect);
        }
        let rest =
            diff.cut.map(|cut| Work::List(range.span.after(TreePosition(cut)), HashWidth::Short));
        for (position, difference) in differences(range, diff) {
            let transfer = difference.transfer(self.settled_up_to, self.streamed);
            self.plan_transfer(position, transfer, round);
        }
        rest
    }

    fn plan_transfer(&mut self, position: TreePosition, transfer: Transfer, round: &mut Round) {
        let fetch = match transfer {
            Transfer::InFlightFromHere | Transfer::InFlightToHere | Transfer::FetchInFlight => {
                self.awaits_streams |= transfer == Transfer::InFlightToHere;
                self.counts.in_flight += 1;
                transfer == Transfer::FetchInFlight
            }
            Transfer::Exchange { push, fetch } => {
                self.counts.differing += 1;
                self.counts.pushed += push.len() as u64;
                round.push.extend(push);
                fetch
            }
        };
        if fetch {
            self.counts.fetched += 1;
            round.fetch.push(position);
        }
    }
}

/// The last timestamp that is not in flight at `clock`.
fn last_settled(clock: Timestamp) -> Timestamp {
    let span = Timestamp::at(UnixMillis(0).after(IN_FLIGHT));
    Timestamp::from_bits(clock.bits().saturating_sub(span.bits()))
}

fn lopsided(mine: u32, theirs: u32, ratio: u64) -> bool {
    let (less, more) = (mine.min(theirs), mine.max(theirs));
    more >= LOPSIDED_FROM && u64::from(less) * ratio < u64::from(more)
}

/// Refuses a response that has records of another range, or that would make the reconciliation
/// endless.
fn check_progress<E>(ranges: &[ListedRange], diffs: &[RangeDiff]) -> Result<(), ReconcileError<E>> {
    for (at, (range, diff)) in ranges.iter().zip(diffs).enumerate() {
        let start = range.span.range().0.0;
        if diff.cut.is_some_and(|cut| cut < start || (at == 0 && cut == start)) {
            return Err(ReconcileError::Mismatch("it makes no progress"));
        }
        let seen = match diff.cut.map(TreePosition) {
            Some(cut) if !range.span.contains(cut) => {
                return Err(ReconcileError::Mismatch("it exceeds the range"));
            }
            Some(cut) => range.span.before(cut),
            None => range.span,
        };
        if !diff.extra.iter().all(|extra| seen.contains(extra.position())) {
            return Err(ReconcileError::Mismatch("it has records of another range"));
        }
    }
    Ok(())
}

/// Numbers of records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RepairCounts {
    /// Listed by this node.
    pub compared: u64,
    /// Different, without those in flight.
    pub differing: u64,
    /// Different in versions that may be in flight. Left alone if this node receives every log.
    pub in_flight: u64,
    pub pushed: u64,
    pub fetched: u64,
}

/// The result of one response.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Round {
    /// Records whose current versions to send to the peer.
    pub push: Vec<Vec<u8>>,
    /// Versions to fetch from the peer.
    pub fetch: FetchList,
    /// Tree nodes that do not match the index: rebuild them. A write between two reads looks the
    /// same.
    pub suspects: Vec<TreeNode>,
    pub next: NextStep,
}

impl Round {
    pub(super) fn new(settled_up_to: Timestamp) -> Self {
        let push = Vec::new();
        let suspects = Vec::new();
        Self { push, fetch: FetchList::default(), suspects, next: NextStep::InSync(settled_up_to) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NextStep {
    /// Send this, and pass the response to [`Reconciler::advance`].
    Send(DigestRequest),
    /// One node has far fewer records. Transfer everything instead, in the order of positions.
    Lopsided { mine: u32, theirs: u32 },
    /// Done. Once everything pushed and fetched is on disk, both nodes have every version written
    /// up to here that either had. A version that was replaced meanwhile may be missing where the
    /// record was unknown; nowhere is an older one left.
    InSync(Timestamp),
}

/// The reconciliation is over. What was pushed and fetched before stays valid.
#[derive(Debug, Error)]
pub enum ReconcileError<E> {
    #[error("cannot list the records of a range")]
    Read(#[source] E),
    #[error("the peer is rebuilding its digest tree")]
    Rebuilding,
    /// Hashes never make that many records share a position.
    #[error("more than {MAX_LISTED} records share a position of the index")]
    Crowded,
    #[error("the response does not match the request: {0}")]
    Mismatch(&'static str),
}
