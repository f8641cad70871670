//! A hub can lose writes that its edge has pulled: with a backup, a snapshot of its disk, or a node that it gives up. The
//! edge may then have their last copies. It follows the hub nevertheless, since only the owner can end that difference, and
//! lists what it gives up as conflicts.
//!
//! A copy does not show which write it is. So until a prefix has been compared after the loss, every version that is replaced
//! there is listed, unless the hub's backup has a later write of its key than any that the edge has seen.

use std::time::Duration;

use kvs_types::UnixMillis;
use serde::{Deserialize, Serialize};

use super::State;
use crate::is_within;
use crate::message::{Entry, Welcome};
use crate::status::Direction;

/// How long a store lists a conflict.
const LISTED_FOR: Duration = Duration::from_hours(7 * 24);

/// What an edge knows of the hub's writes that it has pulled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pulls {
    /// The hub's timestamp of the last report.
    reported: Option<UnixMillis>,
    /// No copy is of a later write, by the hub's timestamps. `None` if that is not known.
    seen_up_to: Option<UnixMillis>,
    loss: Option<Loss>,
    /// When the last of the conflicts expires.
    listed_until: Option<UnixMillis>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Loss {
    /// [`Pulls::seen_up_to`] when the loss was found.
    seen_up_to: Option<UnixMillis>,
    /// The prefixes that have been compared since.
    compared: Vec<String>,
}

impl Pulls {
    pub(super) fn note_loss(&mut self) {
        self.loss = Some(Loss { seen_up_to: self.seen_up_to, compared: Vec::new() });
    }

    pub(super) fn note_report(&mut self, received: UnixMillis) {
        self.reported = Some(received);
        self.seen_up_to = self.seen_up_to.max(self.reported);
    }

    pub(super) fn note_seen(&mut self, entry: &Entry) {
        self.seen_up_to = self.seen_up_to.max(entry.written);
    }

    pub(super) fn note_listed(&mut self, now: UnixMillis) {
        self.listed_until = Some(now.after(LISTED_FOR));
    }
}

impl State {
    /// Whether the version that a pulled entry replaces may be one that the hub has lost.
    pub fn may_give_up_for(&self, entry: &Entry) -> bool {
        self.pulls.loss.as_ref().is_some_and(|loss| {
            let is_later = loss.seen_up_to.is_some() && entry.written > loss.seen_up_to;
            !(entry.is_restored && is_later || loss.has_compared(&entry.key))
        })
    }

    /// Whether the edge still lists values that it has given up.
    pub fn has_lost_values(&self, now: UnixMillis) -> bool {
        self.pulls.listed_until.is_some_and(|until| now < until)
    }

    /// Whether the node that has saved the last report no longer has it, which only an earlier state of its disk explains.
    pub(super) fn has_hub_gone_back(&self, hub: &Welcome) -> bool {
        self.contact == Some(hub.contact)
            && hub.previous.is_some()
            && hub.previous < self.pulls.reported
    }

    /// Notes that the copies of a prefix equal the keys of the hub.
    pub(super) fn note_pulled(&mut self, prefix: &str) {
        let Some(loss) = &mut self.pulls.loss else { return };
        if !loss.has_compared(prefix) {
            loss.compared.push(prefix.to_owned());
        }
        if self.status.in_direction(Direction::Pull).all(|at| loss.has_compared(&at.prefix)) {
            self.pulls.loss = None;
        }
    }
}

impl Loss {
    fn has_compared(&self, key: &str) -> bool {
        self.compared.iter().any(|prefix| is_within(key, prefix))
    }
}
