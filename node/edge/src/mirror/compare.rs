//! When each prefix is compared, and when it is left alone. A prefix that fails does not stop the others.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Backoff, Fault, Host, LONGEST_RETRY, Mirror, unexpected};
use crate::is_within;
use crate::message::{Range, Request, Response};
use crate::status::CopyState;

const COMPARE_INTERVAL: Duration = Duration::from_hours(24);
/// After a change of metadata. Many such changes then cause one comparison.
pub(super) const COMPARE_SOON: Duration = Duration::from_mins(1);
const OCCUPIED: &str = "it is not pulled, since that would delete the keys that this store has there; \
                        move or delete them";
const PUSHED_HERE: &str = "it is not pulled, since an edge of this store pushes keys there; `kvs edge list` here shows it";

#[derive(Debug, Default)]
pub(super) struct Phase {
    progress: Progress,
    /// When the next comparison begins.
    pub(super) next: Backoff,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Progress {
    /// Changes are ignored, since the next comparison finds them.
    #[default]
    Suspended,
    Comparing {
        after: Option<String>,
    },
    Compared,
}

impl Phase {
    pub(super) fn is_followed(&self) -> bool {
        self.progress != Progress::Suspended
    }

    pub(super) fn is_compared(&self) -> bool {
        self.progress == Progress::Compared
    }

    pub(super) fn restart(&mut self) {
        if self.is_followed() {
            self.progress = Progress::Comparing { after: None };
        }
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
            let Phase { progress, next } = &self.phases[at];
            if matches!(progress, Progress::Comparing { .. }) || next.due > self.host.uptime() {
                continue;
            }
            let mirrored = &self.state.status.prefixes[at];
            let is_claimed = mirrored.state != CopyState::Occupied;
            if !is_claimed && self.host.has_pusher(&mirrored.prefix) {
                self.suspend(at, PUSHED_HERE.to_owned());
            } else if is_claimed || self.claim(at).await? {
                self.phases[at].progress = Progress::Comparing { after: None };
                self.phases[at].next.due = self.host.uptime() + self.host.jitter(COMPARE_INTERVAL);
            } else {
                self.suspend(at, OCCUPIED.to_owned());
            }
        }
        Ok(())
    }

    /// Compares the next page of each prefix that is being compared. Returns whether there was one.
    pub(super) async fn compare_page(&mut self) -> Result<bool, Fault> {
        let mut has_compared = false;
        for at in 0..self.phases.len() {
            let Progress::Comparing { after } = &self.phases[at].progress else { continue };
            let range = Range {
                after: after.clone(),
                ..Range::whole(&self.state.status.prefixes[at].prefix)
            };
            let compared = self.compare(at, range).await;
            self.confine(at, compared)?;
            has_compared = true;
        }
        self.merge_widened().await?;
        Ok(has_compared)
    }

    fn note_compared(&mut self, at: usize) {
        let prefix = self.state.status.prefixes[at].prefix.clone();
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

    async fn compare(&mut self, at: usize, mut range: Range) -> Result<(), Fault> {
        let mut own = self.host.scan(&range).await?;
        range.last.clone_from(&own.cut_at);
        let digest = own.digest();
        let request = Request::Compare { range: range.clone(), digest: digest.clone() };
        let Response::Compare(hub) = self.host.call(request).await? else {
            return Err(unexpected());
        };
        if hub.found.cut_at.is_some() {
            range.last.clone_from(&hub.found.cut_at);
            own = self.host.scan(&range).await?;
        }
        let last = own.cut_at.take().or(range.last);
        self.copy(&own.differing_keys(&digest, &hub), &BTreeMap::new()).await?;
        let phase = &mut self.phases[at];
        match last {
            _ if !phase.is_followed() => {}
            Some(_) => phase.progress = Progress::Comparing { after: last },
            None => {
                (phase.progress, phase.next.delay) = (Progress::Compared, Duration::ZERO);
                self.note_compared(at);
                self.save().await?;
            }
        }
        Ok(())
    }
}
