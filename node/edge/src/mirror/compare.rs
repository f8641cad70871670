//! When each prefix is compared, and when it is left alone. A prefix that fails does not stop the others.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Backoff, Fault, Host, LONGEST_RETRY, Mirror, unexpected};
use crate::digest::Fingerprints;
use crate::is_within;
use crate::message::{Range, Request, Response};
use crate::status::{CopyState, Direction};

const COMPARE_INTERVAL: Duration = Duration::from_hours(24);
/// After a change of metadata, which applications should follow within seconds.
const COMPARE_AT_ONCE: Duration = Duration::from_secs(3);
/// After further ones within this time. Many such changes then cause one comparison.
const COMPARE_SOON: Duration = Duration::from_mins(1);
const OCCUPIED: &str = "it is not pulled, since that would delete the keys that this store has there; \
                        move or delete them";
const PUSHED_HERE: &str = "it is not pulled, since an edge of this store pushes keys there; `kvs edge list` here shows it";

#[derive(Debug, Default)]
pub(super) struct Phase {
    progress: Progress,
    /// When the next comparison begins.
    pub(super) next: Backoff,
    /// The uptime of the last change of metadata, and whether no comparison has begun since.
    new_modes: Option<(Duration, bool)>,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Progress {
    /// Changes are ignored, since the next comparison finds them.
    #[default]
    Suspended,
    Comparing {
        after: Option<String>,
        /// Whether changes were missed. Otherwise the comparison is only a check.
        has_gap: bool,
    },
    /// A pulled prefix is compared, and waits for a whole answer.
    Unwritten,
    Compared,
}

/// The differences in the first part of a range.
struct Page {
    keys: Vec<String>,
    /// Whether the hub lacks any of these keys.
    has_deletes: bool,
    /// Where the page ends, unless it is the last one.
    last: Option<String>,
}

impl Phase {
    pub(super) fn is_followed(&self) -> bool {
        self.progress != Progress::Suspended
    }

    pub(super) fn is_compared(&self) -> bool {
        self.progress == Progress::Compared
    }

    /// Whether there may be changes that are neither in the store nor in the buffer, and not after the cursor.
    pub(super) const fn has_gap(&self) -> bool {
        matches!(self.progress, Progress::Suspended | Progress::Comparing { has_gap: true, .. })
    }

    pub(super) fn is_unwritten(&self) -> bool {
        self.progress == Progress::Unwritten
    }

    pub(super) fn restart(&mut self) {
        if self.is_followed() {
            self.progress = Progress::Comparing { after: None, has_gap: true };
        }
    }

    /// Whether keys may be hidden or revealed that the store does not show that way yet.
    pub(super) fn awaits_modes(&self) -> bool {
        self.new_modes.is_some_and(|(_, is_due)| is_due || !self.is_compared())
    }

    /// Notes a change of metadata, whose effect only a comparison finds.
    pub(super) fn note_new_modes(&mut self, host: &mut impl Host) {
        let uptime = host.uptime();
        let is_frequent = self.new_modes.is_some_and(|(last, _)| uptime < last + COMPARE_SOON);
        self.new_modes = Some((uptime, true));
        self.compare_within(if is_frequent { COMPARE_SOON } else { COMPARE_AT_ONCE }, host);
    }

    pub(super) fn compare_within(&mut self, longest: Duration, host: &mut impl Host) {
        self.next.due = self.next.due.min(host.uptime() + host.jitter(longest));
    }
}

impl<H: Host> Mirror<H> {
    /// The index of the widest prefix of a key that is not suspended. Nothing else is touched, whatever the hub sends.
    pub(super) fn followed(&self, key: &str) -> Option<usize> {
        let mut prefixes = self.state.status.prefixes.iter().zip(&self.phases);
        prefixes.position(|(at, phase)| is_within(key, &at.prefix) && phase.is_followed())
    }

    pub(super) fn suspend(&mut self, at: usize, reason: String) {
        if self.phases[at].is_followed() || self.phases[at].next.due <= self.host.uptime() {
            self.phases[at].next.increase(LONGEST_RETRY, &mut self.host);
        }
        self.phases[at].progress = Progress::Suspended;
        self.state.status.prefixes[at].error = Some(reason);
    }

    /// Turns a refusal into the problem of one prefix, and of the narrower ones whose keys it was copying.
    pub(super) fn confine(&mut self, at: usize, result: Result<(), Fault>) -> Result<(), Fault> {
        let Err(Fault::Refused(reason)) = result else { return result };
        for other in at..self.phases.len() {
            let prefixes = &self.state.status.prefixes;
            if is_within(&prefixes[other].prefix, &prefixes[at].prefix) {
                self.suspend(other, reason.clone());
            }
        }
        Ok(())
    }

    pub(super) async fn begin_due_comparisons(&mut self) -> Result<(), Fault> {
        for at in 0..self.phases.len() {
            let Phase { progress, next, .. } = &self.phases[at];
            let is_running = matches!(progress, Progress::Comparing { .. } | Progress::Unwritten);
            if is_running || next.due > self.host.uptime() {
                continue;
            }
            if self.would_fetch_in_vain(at).await {
                self.phases[at].next.increase(LONGEST_RETRY, &mut self.host);
                continue;
            }
            let mirrored = &self.state.status.prefixes[at];
            let is_claimed = mirrored.state != CopyState::Occupied;
            if !is_claimed && self.host.has_pusher(&mirrored.prefix) {
                self.suspend(at, PUSHED_HERE.to_owned());
            } else if is_claimed || self.claim(at).await? {
                let has_gap = self.phases[at].has_gap();
                self.phases[at].progress = Progress::Comparing { after: None, has_gap };
                self.phases[at].next.due = self.host.uptime() + self.host.jitter(COMPARE_INTERVAL);
                self.phases[at].new_modes.iter_mut().for_each(|(_, is_due)| *is_due = false);
            } else {
                self.suspend(at, OCCUPIED.to_owned());
            }
        }
        Ok(())
    }

    /// Whether a paused prefix lacks only values, for which there is no room. Deletes may be what frees the disk.
    async fn would_fetch_in_vain(&mut self, at: usize) -> bool {
        let mirrored = &self.state.status.prefixes[at];
        let is_paused = mirrored.error.is_some() && !self.phases[at].is_followed();
        if !is_paused || mirrored.direction == Direction::Push || self.host.has_room() {
            return false;
        }
        let (mut range, mut lacks_values) = (Range::of(mirrored), false);
        // The comparison itself reports a fault.
        while let Ok(Page { keys, has_deletes: false, last }) =
            self.find_differences(range.clone()).await
        {
            lacks_values |= !keys.is_empty();
            if last.is_none() {
                return lacks_values;
            }
            range.after = last;
        }
        false
    }

    /// Compares the next page of each prefix that is being compared. Returns whether there was one.
    pub(super) async fn compare_page(&mut self) -> Result<bool, Fault> {
        let mut has_compared = false;
        for at in 0..self.phases.len() {
            let Progress::Comparing { after, .. } = &self.phases[at].progress else { continue };
            let range =
                Range { after: after.clone(), ..Range::of(&self.state.status.prefixes[at]) };
            let compared = self.compare(at, range).await;
            self.confine(at, compared)?;
            has_compared = true;
        }
        self.merge_widened().await?;
        Ok(has_compared)
    }

    pub(super) fn has_unwritten_comparison(&self) -> bool {
        self.phases.iter().any(Phase::is_unwritten)
    }

    /// Ends the comparisons that have waited for the buffer to be written.
    pub(super) async fn end_comparisons(&mut self) -> Result<(), Fault> {
        if !self.has_unwritten_comparison() {
            return Ok(());
        }
        for at in 0..self.phases.len() {
            if self.phases[at].is_unwritten() {
                self.note_compared(at);
            }
        }
        self.confirm_again();
        self.save().await?;
        self.merge_widened().await
    }

    fn note_compared(&mut self, at: usize) {
        let phase = &mut self.phases[at];
        (phase.progress, phase.next.delay) = (Progress::Compared, Duration::ZERO);
        let prefix = self.state.status.prefixes[at].prefix.clone();
        self.state.note_pulled(&prefix);
        // A key that waits may be missing, or still be a copy.
        let is_complete = !self.deferred_keys().any(|key| is_within(key, &prefix));
        let mirrored = &mut self.state.status.prefixes[at];
        (mirrored.last_compared, mirrored.error) = (Some(self.host.now().0), None);
        match mirrored.state {
            CopyState::Copied => {}
            _ if is_complete => {
                mirrored.state = CopyState::Copied;
                self.state.takeover.end(&prefix);
            }
            _ => self.phases[at].next.due = self.host.uptime() + LONGEST_RETRY,
        }
    }

    async fn find_differences(&mut self, mut range: Range) -> Result<Page, Fault> {
        let mut own = self.scan(&range).await?;
        range.last.clone_from(&own.cut_at);
        let digest = own.digest();
        let request = Request::Compare { range: range.clone(), digest: digest.clone() };
        let Response::Compare(hub) = self.host.call(request).await? else {
            return Err(unexpected());
        };
        if hub.found.cut_at.is_some() {
            range.last.clone_from(&hub.found.cut_at);
            own = self.scan(&range).await?;
        }
        let last = own.cut_at.take().or(range.last);
        let keys = own.differing_keys(&digest, &hub);
        let has_deletes = keys.iter().any(|key| !hub.found.hashes.contains_key(key));
        Ok(Page { keys, has_deletes, last })
    }

    async fn compare(&mut self, at: usize, range: Range) -> Result<(), Fault> {
        let Page { keys, last, .. } = self.find_differences(range).await?;
        self.copy(&keys, &BTreeMap::new()).await?;
        let is_pulled = self.state.status.prefixes[at].direction == Direction::Pull;
        match &mut self.phases[at].progress {
            Progress::Suspended => {}
            Progress::Comparing { after, .. } if last.is_some() => *after = last,
            progress if is_pulled => *progress = Progress::Unwritten,
            _ => {
                self.note_compared(at);
                self.save().await?;
            }
        }
        Ok(())
    }

    /// It includes the buffer. Otherwise each comparison that starts over would fetch the same values again.
    async fn scan(&mut self, range: &Range) -> Result<Fingerprints, Fault> {
        let mut found = self.host.scan(range).await?;
        if !self.state.is_pushed(&range.prefix) {
            self.held.buffer.overlay(range, &mut found);
        }
        Ok(found)
    }
}
