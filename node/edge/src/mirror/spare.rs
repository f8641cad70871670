//! An edge that takes over a pushed prefix in which the hub has keys, such as a spare device.
//!
//! Until its first copy, it must not tell clients that such a key is absent: they would create it anew. A new shop, though,
//! must work offline from its first minute. So the invitation says which prefixes are filled. If it is too old to know, and
//! clients have written meanwhile, the values of the hub win over theirs. What another device has pushed also wins over all that
//! this one had before it joined, such as the defaults of its applications.

use std::ops::Range;

use kvs_types::{Timestamp, UnixMillis};
use serde::{Deserialize, Serialize};

use super::{Fault, Host, Local, Mirror, State};
use crate::is_within;
use crate::message::Welcome;
use crate::status::{CopyState, Direction};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Takeover {
    /// The pushed prefixes in which the hub has keys.
    filled: Vec<String>,
    /// Since when only the invitation says so.
    assumed_since: Option<Timestamp>,
    /// Whether the store has left a hub before, and so has shown its clients what it had pushed.
    has_left: bool,
    mistaken: Mistakes,
}

/// The prefixes that were taken for empty by mistake, and for how long.
type Mistakes = Vec<(String, Range<Timestamp>)>;

/// What a node has learned from its first contact under an invitation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FirstContact {
    hub_time: UnixMillis,
    edge_time: Timestamp,
    mistaken: Mistakes,
}

fn was_written_during(mistakes: &Mistakes, local: &Local) -> bool {
    local.version.is_some()
        && mistakes.iter().any(|(prefix, period)| {
            is_within(&local.entry.key, prefix) && period.contains(&local.timestamp)
        })
}

impl Takeover {
    /// A new edge serves its clients a moment before its mirror starts.
    pub(super) fn backdate(&mut self, start: Timestamp) {
        self.assumed_since = self.assumed_since.map(|since| since.min(start.next()));
    }

    pub(super) fn end(&mut self, prefix: &str) {
        self.mistaken.retain(|(mistaken, _)| !is_within(mistaken, prefix));
    }
}

impl State {
    pub const fn note_has_left(&mut self) {
        self.takeover.has_left = true;
    }

    pub(super) fn expect_keys_in(&mut self, filled: &[String], now: UnixMillis) {
        self.takeover.assumed_since.get_or_insert(Timestamp::at(now));
        self.note_filled(filled, Timestamp::at(now), false);
    }

    fn note_filled(&mut self, filled: &[String], now: Timestamp, is_replacement: bool) {
        for prefix in filled {
            let Some(since) = self.takeover.assumed_since.filter(|_| self.is_taking_over(prefix))
            else {
                continue;
            };
            let was_guarded =
                self.takeover.filled.contains(prefix) || self.takeover.has_left && !is_replacement;
            let period = if is_replacement { Timestamp::MIN } else { since }..if was_guarded {
                since
            } else {
                now
            };
            self.takeover.mistaken.extend((!period.is_empty()).then(|| (prefix.clone(), period)));
        }
        self.takeover.filled = filled.to_vec();
    }

    fn is_taking_over(&self, prefix: &str) -> bool {
        let mut pushed = self.status.in_direction(Direction::Push);
        pushed.any(|at| at.prefix == prefix && at.state != CopyState::Copied)
            && !self.widened.iter().any(|(narrower, _)| is_within(narrower, prefix))
    }

    /// The pushed prefixes in which the hub has keys that the edge may lack.
    pub fn awaited(&self) -> impl Iterator<Item = &String> {
        self.takeover.filled.iter().filter(|prefix| self.is_taking_over(prefix))
    }
}

impl<H: Host> Mirror<H> {
    pub(super) async fn learn_filled(&mut self, hub: &Welcome) -> Result<(), Fault> {
        if let Some(assignment) = &hub.assignment {
            let now = Timestamp::at(self.host.separate().await?);
            self.state.note_filled(&assignment.filled, now, hub.replaces.is_some());
            if self.state.takeover.assumed_since.is_some() {
                let mistaken = self.state.takeover.mistaken.clone();
                self.state.journal.first_contact =
                    Some(FirstContact { hub_time: hub.time, edge_time: now, mistaken });
            }
        }
        self.state.takeover.assumed_since = None;
        Ok(())
    }

    /// Whether a client has written this version while the edge wrongly showed its prefix as empty.
    ///
    /// In a partition, several nodes can make a first contact. The earliest one counts, since the later ones find the edge's
    /// own pushes at the hub.
    pub(super) fn is_blind(&self, at: usize, local: &Local) -> bool {
        if !was_written_during(&self.state.takeover.mistaken, local) {
            return false;
        }
        let since = self.since(at, &local.entry.key);
        let contacts = self.journals().into_values().filter_map(|journal| journal.first_contact);
        contacts
            .filter(|contact| contact.edge_time >= since)
            .min_by_key(|contact| contact.hub_time)
            .is_none_or(|earliest| was_written_during(&earliest.mistaken, local))
    }
}
