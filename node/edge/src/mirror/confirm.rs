//! Confirms to the hub the [deployments](crate::delivery) that the edge has stored.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Host, Mirror};
use crate::delivery::{Announcement, Confirmation};
use crate::overlap;
use crate::status::{CopyState, Direction};

/// A node of the hub keeps a confirmation only in memory at first, and may stop meanwhile.
const REPEAT_FOR: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Stored {
    /// From the last whole answer that was written.
    announcement: Announcement,
    /// Requests carry the confirmation until one is answered after this uptime.
    repeat_until: Option<Duration>,
    /// The pulled prefixes that have been current since the start.
    verified: BTreeSet<String>,
}

impl Stored {
    pub(super) const fn stamp(&self) -> Option<u32> {
        self.announcement.stamp
    }

    /// Notes the answer to a request for changes.
    pub(super) fn note_answered(&mut self, uptime: Duration) {
        self.repeat_until.take_if(|until| *until <= uptime);
    }
}

impl<H: Host> Mirror<H> {
    pub(super) fn note_stored(&mut self, announcement: Announcement) {
        self.stored.announcement = announcement;
        self.confirm_again();
    }

    pub(super) fn confirm_again(&mut self) {
        self.stored.repeat_until = Some(self.host.uptime() + REPEAT_FOR);
    }

    pub(super) fn confirmation(&self) -> Option<Confirmation> {
        self.stored.repeat_until.filter(|_| !self.state.is_partial)?;
        let announced = self.stored.announcement.deployments.iter();
        let deployments: Vec<_> =
            announced.filter(|it| self.has_all_of(&it.prefix)).cloned().collect();
        let confirmation = Confirmation {
            machine: self.reported.as_ref()?.machine.clone(),
            joined: self.state.contact?.joined,
            deployments,
        };
        (!confirmation.deployments.is_empty()).then_some(confirmation)
    }

    /// Follows each whole answer that was written.
    pub(super) fn note_current(&mut self) {
        let mut current = self.unverified();
        current.retain(|prefix| self.has_all_of(prefix));
        self.stored.verified.extend(current);
    }

    /// See [`Profile::unverified`](crate::message::Profile::unverified).
    pub(super) fn unverified(&self) -> Vec<String> {
        let pulled = self.state.status.in_direction(Direction::Pull).map(|at| &at.prefix);
        pulled.filter(|prefix| !self.stored.verified.contains(*prefix)).cloned().collect()
    }

    /// Whether the store has all that the last whole answer has announced for a prefix, also what changed modes hide or reveal.
    pub fn has_stored_all_of(&self, prefix: &str) -> bool {
        let mut prefixes = self.state.status.prefixes.iter().zip(&self.phases);
        self.retry.delay.is_zero()
            && !self.is_holding()
            && self.has_all_of(prefix)
            && !prefixes.any(|(at, phase)| overlap(&at.prefix, prefix) && phase.awaits_modes())
    }

    /// An answer can be whole while a prefix is paused, or has no first copy.
    fn has_all_of(&self, prefix: &str) -> bool {
        let prefixes = self.state.status.prefixes.iter().zip(&self.phases);
        prefixes
            .filter(|(at, _)| at.direction == Direction::Pull)
            .filter(|(at, _)| overlap(&at.prefix, prefix))
            .all(|(at, phase)| {
                at.state == CopyState::Copied && !phase.has_gap() && !phase.is_unwritten()
            })
    }
}
