//! Reports to the hub, and learns from its answer what has happened to either store.

use std::time::Duration;

use super::{Fault, Host, Mirror, unexpected};
use crate::message::{Report, Request, Response};
use crate::status::{Direction, REPORT_INTERVAL};

const MAX_CLOCK_DIFFERENCE: Duration = Duration::from_mins(5);
/// Between reports while the clocks differ, so that the status shows their correction soon.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(20);
const REPLACED: &str = "another store has joined under this name, so this one only pulls; give each store a \
                        name of its own, or run `kvs edge leave` and join again to take the name back";

/// The last report that the hub has accepted.
#[derive(Debug)]
pub(super) struct Reported {
    /// The uptime of the next one.
    pub(super) due: Duration,
    pub(super) max_value: usize,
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
        let (error, uptime) = (self.problem(), self.host.uptime());
        if self.reported.as_ref().is_some_and(|last| uptime < last.due && last.error == error) {
            return Ok(());
        }
        let (contact, events) = (self.state.contact, self.state.status.events.clone());
        let report = Report { contact, error, events, ..self.host.report(&self.state).await? };
        let response = self.host.call(Request::Report(report.clone())).await;
        if let Err(Fault::Refused(_)) = response {
            // This is how a hub responds that has lost its data, but kept its cluster file.
            self.state.mark_all_pending();
        }
        let Response::Report(hub) = response? else { return Err(unexpected()) };
        if hub.is_restored || hub.is_replaced {
            self.state.mark_all_pending();
        }
        let (now, status) = (self.host.now(), &mut self.state.status);
        if hub.is_restored {
            status.note(now, "the hub was restored from a backup: pulled prefixes follow it, and pushed ones are sent again");
            self.hub_cursor = None;
        }
        if let Some(machine) = &hub.replaces {
            status.note(now, format!("this store took the place of another one, on {machine}: pushed keys that it lacks return from the hub"));
        }
        status.last_contact = Some(now.0);
        status.error.clone_from(&report.error);
        let is_first = self.reported.is_none();
        // Only after the first, since a hub that cannot save reports would repeat its news without end.
        let has_news = is_first && status.events != report.events;
        self.state.contact = Some(hub.contact);
        let is_clock_wrong = now.since(hub.time).max(hub.time.since(now)) > MAX_CLOCK_DIFFERENCE;
        let interval = if is_clock_wrong { CLOCK_CHECK_INTERVAL } else { REPORT_INTERVAL };
        self.reported = Some(Reported {
            due: if has_news { uptime } else { uptime + interval },
            max_value: hub.max_value,
            has_backlog: report.pending_writes > 0
                && (is_first || !self.is_pushing_all() || self.has_backlog()),
            is_replaced: hub.is_replaced,
            error: report.error,
            is_clock_wrong,
        });
        self.save().await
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
