//! The history of an edge's pushes. It gets events, and gives the facts for the verdict on a key. Its stored parts are in the
//! [`State`], where no other module can look into them.
//!
//! It numbers the pushes, and learns from the hub's [receipt](crate::receipt) whether either store went back.
//!
//! | the receipt is of a push that | what happened | what follows |
//! | --- | --- | --- |
//! | is before the last one | the hub went back | keys that only the hub has were deleted, and are deleted again |
//! | is unknown, and from before the first contact of a run | the edge went back | the hub's later values return; writes since the start are pushed |
//! | is unknown, and later | a clone runs | both keep their values, and only new writes are pushed |

mod facts;
mod fork;
mod spare;
pub(super) mod verdict;

use std::time::Duration;

use kvs_types::{NodeId, Timestamp, UnixMillis};
use serde::{Deserialize, Serialize};

use self::fork::{Fork, Runs};
pub use self::fork::{Journal, Journals};
pub(super) use self::spare::Takeover;
use super::{Fault, State, unexpected};
use crate::message::{Outcome, Response, Welcome};
use crate::receipt::{Gap, MAX_RUNS, PushId, Receipt, Run, Ticket};
use crate::status::Direction;

const WENT_BACK: &str = "this edge went back to an earlier state of its disk, or another device has pushed under its name: \
                         later values of pushed keys return from the hub";
/// The longest time for which a push is assumed to be in flight. Until then, an unanswered push may still reach the
/// hub.
const LATE_PUSH: Duration = Duration::from_hours(1);
/// For how long after its last push a clone is an error.
const CLONE_WARNING: Duration = Duration::from_mins(10);
const CLONED: &str = "a second writer, such as a clone of this edge, pushes under its name; stop that one, or \
                      join it under another name";

/// What an edge knows of its pushes at the hub.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pushes {
    /// The number of the hub's last receipt.
    pub(super) receipt: u64,
    /// The greatest number that is accounted for.
    known: u64,
    /// The hub's timestamp of the last report or push.
    agreed: UnixMillis,
    /// Whether receipts account for all that the hub has: it keeps them, and this store has been its edge before.
    #[serde(skip)]
    are_traced: bool,
    runs: Runs,
    forks: Vec<Fork>,
    #[serde(default)]
    gaps: Vec<Gap>,
    /// The hub's timestamp when it was found to have gone back, until the pushed prefixes are compared.
    hub_went_back: Option<UnixMillis>,
}

/// What the node and its clocks show at an event.
pub(super) struct Moment {
    pub(super) node: NodeId,
    pub(super) run: Run,
    /// The journals of all nodes of the edge. This node's journal includes its unsaved changes.
    pub(super) journals: Journals,
    pub(super) is_in_sync: bool,
    pub(super) now: UnixMillis,
    pub(super) uptime: Duration,
}

/// What is known only while the mirror runs.
#[derive(Debug)]
pub(super) struct History {
    started: UnixMillis,
    /// The gap before this start, which never ends, with the [`State::delivered_up_to`] of its beginning. A delivered key that has
    /// changed then shows a fork without a receipt, which a partition of the hub can lose.
    downtime: Option<(Gap, Timestamp)>,
    /// The hub's timestamp of the first report since the start.
    first_report: Option<UnixMillis>,
    /// The uptime at which another store last pushed under this name.
    clone_seen: Option<Duration>,
}

impl History {
    pub(super) fn start(state: &mut State, run: Run, started: UnixMillis) -> Self {
        state.pushes.runs.begin(run, &mut state.journal);
        if state.contact.is_none() {
            state.takeover.backdate(run.after);
        }
        let (from, until) = (state.pushes.agreed, UnixMillis::default());
        // Otherwise the hub's value could be a late push of this store.
        let is_quiet = state.journal.unanswered.is_none_or(|sent| from.since(sent) > LATE_PUSH);
        let downtime = is_quiet.then_some((Gap { from, until }, state.delivered_up_to));
        Self { started, downtime, first_report: None, clone_seen: None }
    }

    pub(super) fn clone_problem(&self, uptime: Duration) -> Option<String> {
        (uptime < self.clone_seen? + CLONE_WARNING).then(|| CLONED.to_owned())
    }

    /// Returns whether the pushed prefixes must be compared. `now` is the hub's timestamp of the report. Call it before the
    /// state has the new contact.
    pub(super) fn note_report(
        &mut self,
        state: &mut State,
        hub: &Welcome,
        now: UnixMillis,
        at: &Moment,
    ) -> bool {
        if let Some((gap, _)) = &mut self.downtime
            && gap.until == UnixMillis::default()
        {
            gap.until = now;
        }
        if hub.is_replaced {
            return false;
        }
        let pushes_keys = state.status.in_direction(Direction::Push).next().is_some();
        if self.first_report.is_none() && pushes_keys {
            self.first_report = Some(now);
            state.pushes.note_gap(now);
        }
        let has_history = state.contact.is_some_and(|last| last.user == hub.contact.user);
        let Pushes { receipt: last, known, .. } = state.pushes;
        state.pushes.are_traced = has_history && !state.has_new_pushed_prefix() && known > 0;
        let is_behind =
            hub.is_restored || hub.receipt.as_ref().is_some_and(|receipt| receipt.number() < last);
        let mut must_compare = has_history && is_behind && known > 0;
        if must_compare {
            state.note_loss_at_hub();
            state.pushes.hub_went_back = Some(now);
        }
        if let Some(receipt) = &hub.receipt {
            if let Some(push) = receipt.last.filter(|push| has_history && push.number > known) {
                if !state.pushes.recognize(push, &at.journals) {
                    self.note_fork(state, push, receipt, at);
                }
                must_compare |= !state.pushes.forks.is_empty();
            }
            (state.pushes.receipt, state.pushes.known) =
                (receipt.number(), known.max(receipt.number()));
        }
        state.pushes.agreed = now;
        state.pushes.runs.note_checked();
        must_compare
    }

    fn note_fork(&mut self, state: &mut State, push: PushId, receipt: &Receipt, at: &Moment) {
        let is_certain = push.node == at.node;
        let start = state.pushes.runs.first_apart_from(receipt);
        let forked = start.map_or(state.pushed_up_to.max(at.run.after), |run| run.after);
        let fork = Fork {
            unconfirmed: (!is_certain).then_some(push),
            at: forked.max(state.delivered_up_to),
            delivered_up_to: Some(state.delivered_up_to).filter(|up_to| *up_to != Timestamp::MIN),
            agreed: state.pushes.agreed,
        };
        fork.add_to(&mut state.pushes.forks);
        if is_certain {
            // A number begins at the time of its sender's last report. A lagging node shows an old receipt only later.
            let is_clone = start.is_none() && Some(UnixMillis(push.number)) > self.first_report;
            self.clone_seen = is_clone.then_some(at.uptime);
            state.status.note(at.now, if is_clone { CLONED } else { WENT_BACK });
        }
    }

    /// Decides whether the unknown push of another node was a fork, once the writes of that node have arrived.
    pub(super) fn confirm_forks(state: &mut State, at: &Moment) {
        // Journals can name the pushes of each other.
        let (mut decided, mut waiting) = (Vec::new(), Vec::new());
        while let Some((push, fork)) = state.pushes.take_unconfirmed() {
            if decided.contains(&push) {
                continue;
            }
            decided.push(push);
            if state.pushes.recognize(push, &at.journals) {
                continue;
            }
            if at.is_in_sync {
                Fork { unconfirmed: None, ..fork }.add_to(&mut state.pushes.forks);
                state.status.note(at.now, WENT_BACK);
            } else {
                waiting.push(fork);
            }
        }
        state.pushes.forks.extend(waiting);
    }

    /// The pushed prefixes are compared, and no key waits for a verdict.
    pub(super) fn note_settled(state: &mut State, at: &Moment) {
        Self::confirm_forks(state, at);
        (state.pushes.forks, state.pushes.hub_went_back) = (Vec::new(), None);
    }

    /// Save the state before the push is sent.
    pub(super) fn begin_push(
        State { pushes, journal, .. }: &mut State,
        reported: UnixMillis,
        listed: Vec<u64>,
        at: &Moment,
    ) -> Ticket {
        journal.unanswered = Some(pushes.agreed);
        // With the hub's time, no number is used twice even if both stores go back.
        let number = pushes.known.max(journal.last_number()).max(reported.0).saturating_add(1);
        let id = PushId { node: at.node, run: at.run.id, number };
        journal.note(id, &pushes.forks);
        let (runs, gaps) = (pushes.runs.unsent(&at.journals), pushes.gaps.clone());
        Ticket { id, after: pushes.known, reported, runs, gaps, listed }
    }

    /// Takes the answer to a push of `count` keys.
    pub(super) fn end_push(
        State { pushes, journal, .. }: &mut State,
        response: Response,
        count: usize,
        began: &Moment,
    ) -> Result<Vec<Outcome>, Fault> {
        let (unsent, number) = (&began.journals[&began.node], journal.last_number());
        journal.unanswered = unsent.unanswered;
        match response {
            Response::Received(outcomes, now) if outcomes.len() == count => {
                (pushes.receipt, pushes.known, pushes.agreed) = (number, number, now);
                pushes.runs.note_sent(&began.journals);
                Ok(outcomes)
            }
            Response::Outdated => {
                // After a snapshot of the memory, the hub may have another push with this number.
                journal.clone_from(unsent);
                Err(Fault::Outdated)
            }
            _ => Err(unexpected()),
        }
    }
}

impl Pushes {
    /// Notes the hub's timestamp of the first contact after a start.
    fn note_gap(&mut self, until: UnixMillis) {
        self.gaps.push(Gap { from: self.agreed, until });
        if self.gaps.len() > MAX_RUNS {
            self.gaps[0].until = self.gaps.remove(1).until;
        }
    }

    /// The time up to which the hub has to prove that it has all writes.
    pub(super) fn end_of_gaps(&self) -> Option<UnixMillis> {
        self.gaps.iter().map(|gap| gap.until).max()
    }

    /// Call it once the edge has followed all changes of a hub that has proven that, and has no refused key.
    pub(super) fn close_gaps(&mut self) {
        self.gaps.clear();
    }

    pub(super) fn note_loss_at_hub(&mut self) {
        for fork in &mut self.forks {
            fork.delivered_up_to = None;
        }
    }

    /// Whether a node of this store has sent a push. If so, takes over the forks that it knew of.
    fn recognize(&mut self, push: PushId, journals: &Journals) -> bool {
        let sender = journals.get(&push.node).filter(|journal| journal.has(push));
        for fork in sender.iter().flat_map(|journal| &journal.forks) {
            fork.add_to(&mut self.forks);
        }
        sender.is_some()
    }

    fn take_unconfirmed(&mut self) -> Option<(PushId, Fork)> {
        let fork = self.forks.remove(self.forks.iter().position(|it| it.unconfirmed.is_some())?);
        Some((fork.unconfirmed?, fork))
    }
}
