//! Reports to the hub, and learns from its answer what has happened to either store.

use std::time::Duration;

use super::{Fault, Host, Mirror, unexpected};
use crate::message::{Report, Request, Response};
use crate::status::REPORT_INTERVAL;

const MAX_CLOCK_DIFFERENCE: Duration = Duration::from_mins(5);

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
}

impl Reported {
    pub(super) fn clock_problem(&self) -> Option<String> {
        let text = "the clocks of the edge and the hub differ by more than five minutes, so values expire early or late";
        self.is_clock_wrong.then(|| text.to_owned())
    }
}

impl<H: Host> Mirror<H> {
    pub(super) async fn report_if_due(&mut self) -> Result<(), Fault> {
        let (error, uptime) = (self.problem(), self.host.uptime());
        if self.reported.as_ref().is_some_and(|last| uptime < last.due && last.error == error) {
            return Ok(());
        }
        let (hub_node, events) = (self.state.hub_node, self.state.status.events.clone());
        let report = Report { hub_node, error, events, ..self.host.report(&self.state).await? };
        let response = self.host.call(Request::Report(report.clone())).await?;
        let Response::Report(hub) = response else { return Err(unexpected()) };
        if *self.state.hub_store.get_or_insert_with(|| hub.store.clone()) != hub.store {
            return Err(Fault::OtherStore);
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
        let is_first = self.reported.is_none();
        // Only the first: two stores with one invitation would replace each other without end.
        let has_news = is_first && status.events != report.events;
        self.state.hub_node = Some(hub.node);
        self.reported = Some(Reported {
            due: if has_news { uptime } else { uptime + REPORT_INTERVAL },
            max_value: hub.max_value,
            has_backlog: report.pending_writes > 0
                && (is_first || !self.is_pushing_all() || self.has_backlog()),
            error: report.error,
            is_clock_wrong: now.since(hub.time).max(hub.time.since(now)) > MAX_CLOCK_DIFFERENCE,
        });
        self.save().await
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
