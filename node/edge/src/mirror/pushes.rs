//! Numbers the pushes, and learns from the hub's [receipt](crate::receipt) whether either store went back.
//!
//! | the receipt is of a push that | what happened | what follows |
//! | --- | --- | --- |
//! | is before the last one | the hub went back | keys that only the hub has were deleted, and are deleted again |
//! | is unknown, and from before the first contact of a run | the edge went back | the hub's later values return; writes since the start are pushed |
//! | is unknown, and later | a clone runs | both keep their values, and only new writes are pushed |

use std::time::Duration;

use kvs_types::{Timestamp, UnixMillis};
use serde::{Deserialize, Serialize};

use super::fork::{Fork, Journals, Runs};
use super::{Fault, Host, Local, Mirror, State, unexpected};
use crate::message::{Entry, Outcome, Push, Request, Response, Welcome};
use crate::receipt::{Gap, PushId, Receipt, Ticket};
use crate::status::Direction;

const WENT_BACK: &str = "this edge went back to an earlier state of its disk, or another device has pushed under its name: \
                         later values of pushed keys return from the hub";
/// No push is on its way for longer.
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
    pub(super) are_traced: bool,
    pub(super) runs: Runs,
    pub(super) forks: Vec<Fork>,
    #[serde(default)]
    pub(super) gaps: Vec<Gap>,
    /// The hub's timestamp when it was found to have gone back, until the pushed prefixes are compared.
    pub(super) hub_went_back: Option<UnixMillis>,
}

/// The time between the edge's last contact and its start, by the hub's timestamps. A delivered key that has changed then
/// shows a fork without a receipt, which a partition of the hub or a node of release 0.2 can lose.
#[derive(Debug)]
pub(super) struct Downtime {
    delivered_up_to: Timestamp,
    from: UnixMillis,
    until: Option<UnixMillis>,
}

impl Downtime {
    /// `None` if the hub's value could be a late push of this store.
    pub(super) fn before(state: &State) -> Option<Self> {
        let from = state.pushes.agreed;
        let is_quiet = state.journal.unanswered.is_none_or(|sent| from.since(sent) > LATE_PUSH);
        is_quiet.then_some(Self { delivered_up_to: state.delivered_up_to, from, until: None })
    }
}

impl<H: Host> Mirror<H> {
    /// Whether another past of this edge, or the device before it, has replaced a delivered version.
    pub(super) fn was_replaced_in_downtime(
        &self,
        local: &Local,
        hub: &Entry,
        is_returned: bool,
    ) -> bool {
        let (Some(down), Some(written)) = (&self.downtime, hub.written) else { return false };
        let has_receipts = self.state.pushes.agreed != UnixMillis::default();
        (is_returned || local.timestamp <= down.delivered_up_to && down.from != UnixMillis::default())
            && down.from < written
            && Some(written) < down.until
            && has_receipts
            // Another node of the edge may have pushed an outdated value.
            && self.journals().len() == 1
    }

    pub(super) fn clone_problem(&self) -> Option<String> {
        (self.host.uptime() < self.clone_seen? + CLONE_WARNING).then(|| CLONED.to_owned())
    }

    pub(super) async fn send(
        &mut self,
        entries: Vec<Entry>,
        listed: Vec<u64>,
    ) -> Result<Vec<Outcome>, Fault> {
        let (count, unsent) = (entries.len(), self.state.journal.clone());
        let journals = self.journals();
        let ticket = self.next_ticket(&journals, listed);
        let number = ticket.as_ref().map_or(0, |ticket| ticket.id.number);
        self.state.journal.unanswered = Some(self.state.pushes.agreed);
        self.save().await?;
        let response = self.host.call(Request::Write(Push { entries, ticket })).await?;
        self.state.journal.unanswered = unsent.unanswered;
        match response {
            Response::Write(outcomes) if outcomes.len() == count => Ok(outcomes),
            Response::Received(outcomes, now) if outcomes.len() == count => {
                let pushes = &mut self.state.pushes;
                (pushes.receipt, pushes.known, pushes.agreed) = (number, number, now);
                pushes.runs.note_sent(&journals);
                Ok(outcomes)
            }
            Response::Outdated => {
                // After a snapshot of the memory, the hub may have another push with this number.
                self.state.journal = unsent;
                Err(Fault::Outdated)
            }
            _ => Err(unexpected()),
        }
    }

    pub(super) fn journals(&self) -> Journals {
        let mut journals = self.host.journals();
        journals.insert(self.host.node(), self.state.journal.clone());
        journals
    }

    /// `None` for a hub of an earlier release.
    fn next_ticket(&mut self, journals: &Journals, listed: Vec<u64>) -> Option<Ticket> {
        let (reported, after) = (self.reported.as_ref()?.at?, self.state.pushes.known);
        // With the hub's time, no number is used twice even if both stores go back.
        let number = after.max(self.state.journal.last_number()).max(reported.0).saturating_add(1);
        let id = PushId { node: self.host.node(), run: self.host.run().id, number };
        self.state.journal.note(id, &self.state.pushes.forks);
        let (runs, gaps) =
            (self.state.pushes.runs.unsent(journals), self.state.pushes.gaps.clone());
        Some(Ticket { id, after, reported, runs, gaps, listed })
    }

    /// Call it before the state has the new contact.
    pub(super) fn check_receipt(&mut self, hub: &Welcome) {
        if let Some(downtime) = &mut self.downtime {
            downtime.until.get_or_insert(hub.received.unwrap_or(hub.time));
        }
        let Some(now) = hub.received.filter(|_| !hub.is_replaced) else { return };
        let pushes_keys = self.state.status.in_direction(Direction::Push).next().is_some();
        if self.first_report.is_none() && pushes_keys {
            self.first_report = Some(now);
            self.note_gap(self.state.pushes.agreed, now);
        }
        let has_history = self.state.contact.is_some_and(|last| last.user == hub.contact.user);
        let is_copied = !self.state.has_new_pushed_prefix();
        self.state.pushes.are_traced = has_history && is_copied && self.state.pushes.known > 0;
        let Pushes { receipt: last, known, .. } = self.state.pushes;
        let is_behind =
            hub.is_restored || hub.receipt.as_ref().is_some_and(|receipt| receipt.number() < last);
        if has_history && is_behind && known > 0 {
            self.note_hub_behind(now);
        }
        if let Some(receipt) = &hub.receipt {
            let news = receipt.last.filter(|push| has_history && push.number > known);
            if let Some(push) = news
                && !self.recognize(push)
            {
                self.note_fork(push, receipt);
            }
            if news.is_some() && !self.state.pushes.forks.is_empty() {
                self.compare_pushed();
            }
            let pushes = &mut self.state.pushes;
            (pushes.receipt, pushes.known) = (receipt.number(), pushes.known.max(receipt.number()));
        }
        self.state.pushes.agreed = now;
        self.state.pushes.runs.note_checked();
    }

    /// Whether a node of this store has sent a push. If so, takes over the forks that it knew of.
    fn recognize(&mut self, push: PushId) -> bool {
        let journal = self.journals().remove(&push.node).unwrap_or_default();
        let is_known = journal.has(push);
        for fork in journal.forks.iter().filter(|_| is_known) {
            fork.add_to(&mut self.state.pushes.forks);
        }
        is_known
    }

    fn note_hub_behind(&mut self, now: UnixMillis) {
        self.state.note_loss_at_hub();
        self.state.pushes.hub_went_back = Some(now);
        self.compare_pushed();
    }

    fn note_fork(&mut self, push: PushId, receipt: &Receipt) {
        let (state, is_certain) = (&mut self.state, push.node == self.host.node());
        let start = state.pushes.runs.first_apart_from(receipt);
        let at = start.map_or(state.pushed_up_to.max(self.host.run().after), |run| run.after);
        let fork = Fork {
            unconfirmed: (!is_certain).then_some(push),
            at: at.max(state.delivered_up_to),
            delivered_up_to: Some(state.delivered_up_to).filter(|up_to| *up_to != Timestamp::MIN),
            agreed: state.pushes.agreed,
        };
        fork.add_to(&mut state.pushes.forks);
        if is_certain {
            // A number begins at the time of its sender's last report. A lagging node shows an old receipt only later.
            let is_clone = start.is_none() && Some(UnixMillis(push.number)) > self.first_report;
            self.clone_seen = is_clone.then(|| self.host.uptime());
            state.status.note(self.host.now(), if is_clone { CLONED } else { WENT_BACK });
        }
    }

    fn compare_pushed(&mut self) {
        let phases = self.state.status.prefixes.iter().zip(&mut self.phases);
        phases.filter(|(at, _)| at.direction == Direction::Push).for_each(|(_, at)| at.restart());
        self.is_catching_up = true;
    }

    /// Decides whether the unknown push of another node was a fork, once the writes of that node have arrived.
    pub(super) fn confirm_forks(&mut self) {
        // Journals can name the pushes of each other.
        let (mut decided, mut waiting) = (Vec::new(), Vec::new());
        while let Some((push, fork)) = self.take_unconfirmed() {
            if decided.contains(&push) {
                continue;
            }
            decided.push(push);
            if self.recognize(push) {
                continue;
            }
            if self.host.is_in_sync() {
                Fork { unconfirmed: None, ..fork }.add_to(&mut self.state.pushes.forks);
                self.state.status.note(self.host.now(), WENT_BACK);
            } else {
                waiting.push(fork);
            }
        }
        self.state.pushes.forks.extend(waiting);
    }

    fn take_unconfirmed(&mut self) -> Option<(PushId, Fork)> {
        let forks = &mut self.state.pushes.forks;
        let fork = forks.remove(forks.iter().position(|fork| fork.unconfirmed.is_some())?);
        Some((fork.unconfirmed?, fork))
    }
}
