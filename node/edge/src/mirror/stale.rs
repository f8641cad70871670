//! Which pulled prefixes may be out of date, and since when. Applications and lower edges learn that from the state.

use std::collections::BTreeMap;
use std::time::Duration;

use super::compare::Phase;
use super::{FIRST_RETRY, Host, Mirror};
use crate::status::{CopyState, Direction, MirroredPrefix};

impl<H: Host> Mirror<H> {
    /// Notes [`Changes::stale`](crate::message::Changes::stale). It has ages, since the clocks of the stores may differ.
    pub(super) fn note_stale_hub(&mut self, ages: Vec<(String, u64)>) {
        let now = self.host.now();
        let dated = |(prefix, seconds)| (prefix, now.before(Duration::from_secs(seconds)).0);
        self.stale_at_hub = ages.into_iter().map(dated).collect();
    }

    pub(super) fn seconds_stale_at_hub(&self) -> u64 {
        self.stale_at_hub
            .values()
            .min()
            .map_or(0, |since| self.host.now().0.saturating_sub(*since) / 1_000)
    }

    /// Returns whether other prefixes are stale than before. The others were current at the `contact` before this step.
    pub(super) fn update_stale(&mut self, contact: Option<u64>) -> bool {
        let prefixes = self.state.status.prefixes.iter().zip(&self.phases);
        let stale: BTreeMap<_, _> = prefixes
            .filter(|(at, _)| (at.direction, at.state) == (Direction::Pull, CopyState::Copied))
            .filter_map(|(at, phase)| {
                Some((at.prefix.clone(), self.stale_since(at, phase, contact)?))
            })
            .collect();
        !std::mem::replace(&mut self.state.status.stale, stale).keys().eq(self
            .state
            .status
            .stale
            .keys())
    }

    fn stale_since(&self, at: &MirroredPrefix, phase: &Phase, contact: Option<u64>) -> Option<u64> {
        let known = self.state.status.stale.get(&at.prefix).copied();
        let at_hub = self.stale_at_hub.get(&at.prefix).copied();
        // A single failure is what the restart of one node of the hub causes.
        let is_interrupted = self.retry.delay > FIRST_RETRY && self.reported.is_none();
        if is_interrupted || self.is_hub_cut_off || phase.has_gap() {
            return known.or(at_hub).or(contact).or(Some(at.since));
        }
        let has_caught_up = self.reported.is_some() && !self.is_holding();
        known.filter(|_| !has_caught_up).or(at_hub)
    }
}
