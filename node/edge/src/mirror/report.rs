//! Reports to the hub, and learns from its answer what has happened to either store.

use std::time::Duration;

use kvs_types::{Timestamp, UnixMillis};

use super::{Fault, Host, Mirror, unexpected};
use crate::invitation::Grant;
use crate::message::{Known, Profile, Report, Request, Response, Welcome};
use crate::stamp;
use crate::status::{CopyState, Direction, REPORT_INTERVAL};

const MAX_CLOCK_DIFFERENCE: Duration = Duration::from_mins(5);
/// Between reports while the clocks differ or another store has the name, so that the end of that is noticed soon.
const RECHECK_INTERVAL: Duration = Duration::from_secs(20);
/// The least time between reports that ask for an assignment, since nodes of the hub may disagree about it.
const ASSIGNMENT_INTERVAL: Duration = Duration::from_secs(1);
const REPLACED: &str = "another store has joined under this name, so this one only pulls; give each store a \
                        name of its own, or run `kvs edge leave`, empty the pulled prefixes, and join again to \
                        take the name back, which turns unsent changes into conflicts";

/// The last report that the hub has accepted.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct Reported {
    /// The uptime of the next one.
    pub(super) due: Duration,
    /// The uptime of this one.
    sent: Duration,
    /// [`Welcome::received`].
    pub(super) at: UnixMillis,
    /// The same, until another report is sent. The hub may save one whose answer is lost.
    last_attempt: Option<UnixMillis>,
    is_reassigned: bool,
    pub(super) max_value: usize,
    pub(super) machine: String,
    error: Option<String>,
    /// Whether it had the writes that piled up during an interruption.
    has_backlog: bool,
    is_clock_wrong: bool,
    is_replaced: bool,
}

impl Reported {
    pub(super) fn problem(&self) -> Option<String> {
        let text = "the clocks of the edge and the hub differ by more than five minutes, so values expire early or late";
        self.is_replaced
            .then_some(REPLACED)
            .or(self.is_clock_wrong.then_some(text))
            .map(str::to_owned)
    }
}

impl<H: Host> Mirror<H> {
    pub(super) async fn report_if_due(&mut self) -> Result<(), Fault> {
        let (own_error, uptime) = (self.problem(), self.host.uptime());
        let error = own_error.clone().or_else(|| self.host.client_problem());
        // Without an obstacle, the edge is current in a moment, which is not worth two reports.
        let unverified = if self.obstacle().is_some() { self.unverified() } else { Vec::new() };
        let profile = Profile { unverified, ..self.profile() };
        let has_new_profile = self.profile_at_hub.as_ref() != Some(&profile);
        let is_fresh = |last: &Reported| uptime < last.due && last.error == error;
        if !has_new_profile && self.reported.as_ref().is_some_and(is_fresh) {
            return Ok(());
        }
        let report = Report {
            contact: self.state.contact,
            events: self.state.status.events.clone(),
            is_current: error.is_some() && (own_error.is_none() || self.is_current()),
            has_lost_values: self.state.has_lost_values(self.host.now()),
            stale_for: self.seconds_stale_at_hub(),
            error,
            known: Some(Known(self.state.grants.stamp, stamp(&profile), self.state.pushes.receipt)),
            after: self.reported.as_mut().and_then(|last| last.last_attempt.take()),
            profile: has_new_profile.then(|| profile.clone()),
            ..self.host.report(&self.state).await?
        };
        let response = self.host.call(Request::Report(report.clone().into())).await;
        if let Err(Fault::Refused(_)) = response {
            // This is how a hub responds that has lost its data, but kept its cluster file.
            self.state.note_loss_at_hub();
        }
        let Response::Report(hub) = response? else { return Err(unexpected()) };
        let received = hub.received.ok_or(Fault::HubTooOld)?;
        self.learn_from(&hub, received).await?;
        let (now, status) = (self.host.now(), &mut self.state.status);
        status.last_contact = Some(now.0);
        status.error = own_error;
        let is_first = self.reported.is_none();
        // Only after the first, since a hub that cannot save reports would repeat its news without end.
        let has_news = is_first && status.events != report.events;
        let is_clock_wrong = now.since(hub.time).max(hub.time.since(now)) > MAX_CLOCK_DIFFERENCE;
        let interval =
            if is_clock_wrong || hub.is_replaced { RECHECK_INTERVAL } else { REPORT_INTERVAL };
        self.state.is_starting = false;
        // This node of the hub may lack the last report. Until it has the profile, it cannot assign the addresses of members.
        let owes_profile = hub.lacks_profile && !has_new_profile;
        self.profile_at_hub = (!owes_profile).then_some(profile);
        self.reported = Some(Reported {
            due: if has_news || owes_profile { uptime } else { uptime + interval },
            sent: uptime,
            at: received,
            last_attempt: Some(received),
            is_reassigned: false,
            max_value: hub.max_value,
            has_backlog: report.pending_writes > 0
                && (is_first || !self.is_pushing_all() || self.has_backlog()),
            is_replaced: hub.is_replaced,
            error: report.error,
            machine: report.machine,
            is_clock_wrong,
        });
        if hub.assignment.is_some() && !is_first {
            // The next report confirms it.
            self.ask_for_assignment();
        }
        self.save().await
    }

    async fn learn_from(&mut self, hub: &Welcome, received: UnixMillis) -> Result<(), Fault> {
        let now = if hub.assignment.is_some() { Some(self.host.separate().await?) } else { None };
        self.state.learn_filled(hub, now.map(Timestamp::at));
        if hub.is_restored || hub.is_replaced {
            self.state.note_loss_at_hub();
        }
        let has_lost_writes = hub.is_restored || self.state.has_hub_gone_back(hub);
        if has_lost_writes {
            self.state.pulls.note_loss();
            self.hub_cursor = None;
        }
        self.state.pulls.note_report(received);
        let (now, status) = (self.host.now(), &mut self.state.status);
        if has_lost_writes {
            let source = if hub.is_restored { "backup" } else { "snapshot" };
            status.note(now, format!("the hub was restored from a {source}: pulled prefixes follow it, and pushed ones are sent again"));
        }
        if let Some(machine) = &hub.replaces {
            status.note(now, format!("this store took the place of another one, on {machine}: pushed keys that it lacks return from the hub"));
        }
        if hub.lacks_confirmation {
            self.confirm_again();
        }
        let now = self.moment();
        if self.history.note_report(&mut self.state, hub, received, &now) {
            self.compare_pushed();
        }
        if let Some(assignment) = hub.assignment.clone() {
            self.receive(assignment);
        }
        self.state.contact = Some(hub.contact);
        Ok(())
    }

    fn compare_pushed(&mut self) {
        let phases = self.state.status.prefixes.iter().zip(&mut self.phases);
        phases.filter(|(at, _)| at.direction == Direction::Push).for_each(|(_, at)| at.restart());
        self.is_catching_up = true;
    }

    fn profile(&self) -> Profile {
        let status = &self.state.status;
        let [pull, push] = [Direction::Pull, Direction::Push]
            .map(|direction| status.in_direction(direction).map(|at| at.prefix.clone()).collect());
        let paused =
            status.prefixes.iter().filter(|at| at.state != CopyState::Copied || at.error.is_some());
        Profile {
            grant: Grant { pull, push, shared: self.state.is_shared },
            paused: paused.map(|at| at.prefix.clone()).collect(),
            confirms: true,
            ..self.host.profile()
        }
    }

    /// Whether all pulled prefixes follow the hub.
    fn is_current(&self) -> bool {
        let mut prefixes = self.state.status.prefixes.iter().zip(&self.phases);
        self.reported.is_some()
            && !self.is_hub_cut_off
            && !self.state.is_partial
            && prefixes.all(|(at, phase)| at.direction == Direction::Push || phase.is_compared())
    }

    /// `None` while the hub would only repeat that it has another assignment.
    pub(super) fn stamp_to_watch(&self) -> Option<u32> {
        let reported = self.reported.as_ref()?;
        (!reported.is_reassigned).then_some(self.state.grants.stamp)
    }

    pub(super) fn ask_for_assignment(&mut self) {
        if let Some(reported) = &mut self.reported {
            reported.due = reported.due.min(reported.sent + ASSIGNMENT_INTERVAL);
            reported.is_reassigned = true;
        }
    }

    /// A device that was replaced and starts again must not push its old values.
    pub(super) fn stop_pushing_if_replaced(&mut self) {
        let is_replaced = self.reported.as_ref().is_some_and(|reported| reported.is_replaced);
        for at in 0..self.phases.len() {
            if is_replaced && self.state.status.prefixes[at].direction == Direction::Push {
                self.suspend(at, REPLACED.to_owned());
            }
        }
    }

    pub(super) const fn report_soon(&mut self) {
        if let Some(reported) = &mut self.reported {
            reported.due = Duration::ZERO;
        }
    }

    fn has_backlog(&self) -> bool {
        self.reported.as_ref().is_some_and(|reported| reported.has_backlog)
    }

    /// Lets the hub know at once that a backlog is gone.
    pub(super) fn note_pushed(&mut self) {
        if let Some(reported) = self.reported.as_mut().filter(|reported| reported.has_backlog) {
            (reported.due, reported.has_backlog) = (Duration::ZERO, false);
        }
    }
}
