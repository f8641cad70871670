//! An edge that takes over a pushed prefix in which the hub has keys, such as a spare device.
//!
//! Until its first copy, it must not tell clients that such a key is absent: they would create it anew. A new shop, though,
//! must work offline from its first minute. So the invitation says which prefixes are filled. If it is too old to know, and
//! clients have written meanwhile, the values of the hub win over theirs. What another device has pushed also wins over all that
//! this one had before it joined, such as the defaults of its applications.

use std::ops::Range;

use kvs_types::{Timestamp, UnixMillis};
use serde::{Deserialize, Serialize};

use super::Journals;
use crate::is_within;
use crate::message::Welcome;
use crate::mirror::{Local, State};
use crate::status::{CopyState, Direction};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Takeover {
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

    pub(crate) fn end(&mut self, prefix: &str) {
        self.mistaken.retain(|(mistaken, _)| !is_within(mistaken, prefix));
    }

    /// Whether a client has written this version while the edge wrongly showed its prefix as empty.
    ///
    /// In a partition, several nodes can make a first contact. The earliest one counts, since the later ones find the edge's
    /// own pushes at the hub.
    pub(super) fn is_blind(&self, local: &Local, since: Timestamp, journals: &Journals) -> bool {
        let contacts = journals.values().filter_map(|journal| journal.first_contact.as_ref());
        let earliest = contacts.filter(|it| it.edge_time >= since).min_by_key(|it| it.hub_time);
        was_written_during(&self.mistaken, local)
            && earliest.is_none_or(|earliest| was_written_during(&earliest.mistaken, local))
    }
}

impl State {
    pub const fn note_has_left(&mut self) {
        self.takeover.has_left = true;
    }

    pub(crate) fn expect_keys_in(&mut self, filled: &[String], now: UnixMillis) {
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

    /// Takes the answer to a report. If it has an assignment, `now` separates the writes before it from later ones.
    pub(crate) fn learn_filled(&mut self, hub: &Welcome, now: Option<Timestamp>) {
        if let Some((assignment, now)) = hub.assignment.as_ref().zip(now) {
            self.note_filled(&assignment.filled, now, hub.replaces.is_some());
            if self.takeover.assumed_since.is_some() {
                let mistaken = self.takeover.mistaken.clone();
                self.journal.first_contact =
                    Some(FirstContact { hub_time: hub.time, edge_time: now, mistaken });
            }
        }
        self.takeover.assumed_since = None;
    }
}
