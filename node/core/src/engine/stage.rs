//! How far a node has come since its start. Each stage owns the state that only it needs.

use std::time::Duration;

use super::bootstrap::Bootstrap;
use super::founding::Founding;
use super::{Engine, Host, Now, PEER_WAIT, Phase, Report, RequestId};
use crate::id::NodeId;

#[derive(Debug)]
pub(super) enum Stage {
    Founding(Founding, SourceRequests),
    Bootstrap(Bootstrap, SourceRequests),
    /// See [`readiness`](super::readiness).
    CatchingUp,
    Serving,
}

/// The requests of an empty node to a member: first to be admitted, and then for pages of data. One is sent at a time.
#[derive(Debug, Default)]
pub(super) struct SourceRequests {
    unanswered: Option<(NodeId, RequestId)>,
    next_at: Duration,
    /// Since when every member has refused, because it is behind this node's purge horizon.
    stale_since: Option<Duration>,
}

impl SourceRequests {
    pub(super) fn is_due(&self, now: Now) -> bool {
        self.unanswered.is_none() && self.next_at <= now.uptime
    }

    pub(super) const fn next_at(&self) -> Duration {
        self.next_at
    }

    /// Notes another refusal by a stale member, and returns whether these have lasted for [`PEER_WAIT`].
    pub(super) fn are_stale_too_long(&mut self, now: Now) -> bool {
        now.uptime >= *self.stale_since.get_or_insert(now.uptime) + PEER_WAIT
    }

    pub(super) const fn note_page(&mut self) {
        self.stale_since = None;
    }
}

/// The methods about requests do nothing once the node has its data.
impl Stage {
    pub(super) const fn requests(&self) -> Option<&SourceRequests> {
        match self {
            Self::Founding(_, requests) | Self::Bootstrap(_, requests) => Some(requests),
            Self::CatchingUp | Self::Serving => None,
        }
    }

    pub(super) const fn requests_mut(&mut self) -> Option<&mut SourceRequests> {
        match self {
            Self::Founding(_, requests) | Self::Bootstrap(_, requests) => Some(requests),
            Self::CatchingUp | Self::Serving => None,
        }
    }

    pub(super) fn unanswered(&self) -> Option<(NodeId, RequestId)> {
        self.requests()?.unanswered
    }

    /// With `None`, a response that is still to come is ignored.
    pub(super) const fn set_unanswered(&mut self, request: Option<(NodeId, RequestId)>) {
        if let Some(requests) = self.requests_mut() {
            requests.unanswered = request;
        }
    }

    pub(super) const fn request_next_at(&mut self, uptime: Duration) {
        if let Some(requests) = self.requests_mut() {
            requests.next_at = uptime;
        }
    }

    pub(super) fn request_not_before(&mut self, uptime: Duration) {
        if let Some(requests) = self.requests_mut() {
            requests.next_at = requests.next_at.max(uptime);
        }
    }
}

impl Engine {
    /// The stage as other nodes and the status know it.
    pub const fn phase(&self) -> Phase {
        match self.stage {
            Stage::Founding(..) => Phase::Uninitialized,
            Stage::Bootstrap(..) => Phase::Bootstrapping,
            Stage::CatchingUp => Phase::Syncing,
            Stage::Serving => Phase::Serving,
        }
    }

    pub(super) fn enter_stage(&mut self, stage: Stage, now: Now) {
        self.stage = stage;
        self.phase_since = now.uptime;
        self.send_new_hellos();
        self.report(Report::Phase(self.phase()));
    }

    pub(super) fn advance_stage<H: Host>(
        &mut self,
        now: Now,
        random: u64,
        host: &mut H,
    ) -> Result<(), H::Error> {
        match &self.stage {
            _ if self.has_left() => {}
            Stage::Founding(..) => self.join_or_found(now, random, host)?,
            Stage::Bootstrap(_, requests) if requests.is_due(now) => {
                self.request_page(now, random, host)?;
            }
            Stage::CatchingUp => self.serve_if_synced(now),
            Stage::Bootstrap(..) | Stage::Serving => {}
        }
        Ok(())
    }
}
