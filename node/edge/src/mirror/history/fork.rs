//! What an edge remembers of its own past, and what it concludes when the hub has a push from another one.

use std::collections::BTreeMap;

use kvs_types::{NodeId, Timestamp, UnixMillis};
use serde::{Deserialize, Serialize};

use super::spare::FirstContact;
use crate::message::Entry;
use crate::mirror::Local;
use crate::receipt::{MAX_RUNS, PushId, Receipt, Run, RunId, append};

/// The hub has pushes that this store lacks. It lasts until the pushed prefixes are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fork {
    /// A push of another node of the edge, whose writes may only be on their way. `None` if the fork is certain.
    pub(super) unconfirmed: Option<PushId>,
    /// Later versions were written after the fork.
    pub(super) at: Timestamp,
    /// The hub had the versions up to here. `None` if it may have lost them.
    pub(super) delivered_up_to: Option<Timestamp>,
    /// The hub's timestamp of the last report or push before the fork.
    pub(super) agreed: UnixMillis,
}

/// What a node of an edge keeps of its pushes. Only that node changes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Journal {
    /// The last push of each run, which may not have arrived.
    pushes: Vec<(RunId, u64)>,
    /// The forks that this node knew of at its last push. The receipt for that push has replaced the hub's evidence of
    /// these forks, so other nodes learn of them from this journal.
    pub(super) forks: Vec<Fork>,
    runs: Vec<RunId>,
    /// About when it sent the last push that has no answer, by the hub's time.
    pub(super) unanswered: Option<UnixMillis>,
    pub(super) first_contact: Option<FirstContact>,
}

pub type Journals = BTreeMap<NodeId, Journal>;

/// The runs of the edge's nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Runs {
    /// Those since the last report. Each may have begun with a snapshot.
    unchecked: Vec<Run>,
    /// The last one of each node that a receipt has.
    sent: Vec<RunId>,
}

impl Fork {
    /// A version that may never have been pushed stays, unless its key has changed at the hub. The key is pushed `since`.
    pub(super) fn has_replaced(
        &self,
        local: &Local,
        hub: &Entry,
        since: Timestamp,
        is_returned: bool,
    ) -> bool {
        let delivered = self.delivered_up_to.filter(|up_to| *up_to >= since);
        let was_at_hub = delivered.is_some_and(|up_to| is_returned || local.timestamp <= up_to);
        (is_returned || local.timestamp <= self.at)
            && (was_at_hub || hub.written > Some(self.agreed))
    }

    /// Joins it with a fork of the same origin, so that a busy second writer does not make the list grow.
    pub(super) fn add_to(self, forks: &mut Vec<Self>) {
        let origin = |fork: &Self| fork.unconfirmed.map(|push| push.run);
        let Some(known) = forks.iter_mut().find(|known| origin(known) == origin(&self)) else {
            return append(forks, [self]);
        };
        *known = Self {
            unconfirmed: known
                .unconfirmed
                .into_iter()
                .chain(self.unconfirmed)
                .max_by_key(|push| push.number),
            at: known.at.max(self.at),
            delivered_up_to: known.delivered_up_to.max(self.delivered_up_to),
            agreed: known.agreed.min(self.agreed),
        };
    }
}

impl Journal {
    pub(super) fn has(&self, push: PushId) -> bool {
        self.pushes.iter().any(|(run, last)| *run == push.run && push.number <= *last)
    }

    pub(super) fn last_number(&self) -> u64 {
        self.pushes.last().map_or(0, |(_, number)| *number)
    }

    /// Notes a push that is about to be sent.
    pub(super) fn note(&mut self, push: PushId, forks: &[Fork]) {
        self.pushes.retain(|(run, _)| *run != push.run);
        append(&mut self.pushes, [(push.run, push.number)]);
        self.forks = forks.to_vec();
    }
}

impl Runs {
    pub(super) fn begin(&mut self, run: Run, journal: &mut Journal) {
        if journal.runs.last() == Some(&run.id) {
            return;
        }
        append(&mut journal.runs, [run.id]);
        // The first ones stay: writes after an earlier start are pushed, and so are never lost.
        self.unchecked.truncate(MAX_RUNS - 1);
        self.unchecked.push(run);
    }

    /// The run that began with the snapshot: the first one that the sender of the receipt's push did not have.
    pub(super) fn first_apart_from(&self, receipt: &Receipt) -> Option<Run> {
        let common = self.unchecked.iter().rposition(|run| receipt.runs.contains(&run.id));
        self.unchecked.get(common.map_or(0, |at| at + 1)).copied()
    }

    pub(super) fn note_checked(&mut self) {
        self.unchecked.clear();
    }

    /// For the next ticket.
    pub(super) fn unsent(&self, journals: &Journals) -> Vec<RunId> {
        let unsent = journals
            .values()
            .filter_map(|journal| journal.runs.rsplit(|run| self.sent.contains(run)).next());
        unsent.flatten().copied().collect()
    }

    pub(super) fn note_sent(&mut self, journals: &Journals) {
        self.sent = journals.values().filter_map(|journal| journal.runs.last().copied()).collect();
    }
}
