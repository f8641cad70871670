//! What has failed between this node and a peer that the failure detector reports as reachable: that says nothing of
//! TCP, of large packets, or of the direct route.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Engine, Now, Report};
use crate::id::NodeId;

/// What fails for this long is reported. A peer that stops or restarts causes failures for a shorter time.
pub(super) const LASTING: Duration = Duration::from_secs(10);

/// Each fails and recovers by itself: small messages may pass where large ones do not. The most basic one is first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exchange {
    Hello,
    Log,
    /// A sync, or a request of the initial sync.
    Transfer,
}

/// The exchanges with one peer that have failed, and have not succeeded since.
#[derive(Debug, Default)]
pub(super) struct Failures(BTreeMap<Exchange, Failure>);

#[derive(Debug)]
struct Failure {
    /// Of the last attempt.
    error: String,
    since: Duration,
    is_lasting: bool,
}

/// Why an initial sync makes no progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stall {
    /// No member that has the data can be reached.
    NoSource,
    /// Requests to a member that has it fail, last with this error.
    Failing(String),
}

impl Failures {
    pub(super) fn has(&self, exchange: Exchange) -> bool {
        self.0.contains_key(&exchange)
    }

    pub(super) fn is_lasting(&self, exchange: Exchange) -> bool {
        self.0.get(&exchange).is_some_and(|failure| failure.is_lasting)
    }

    /// The error of the most basic exchange that fails.
    pub(super) fn error(&self) -> Option<&String> {
        self.0.values().next().map(|failure| &failure.error)
    }

    pub(super) fn clear(&mut self, exchange: Exchange) {
        self.0.remove(&exchange);
    }

    /// Returns whether this failure is the first that lasts.
    fn fail(&mut self, exchange: Exchange, error: String, now: Duration) -> bool {
        let is_any_lasting = |all: &Self| all.0.values().any(|failure| failure.is_lasting);
        let was_lasting = is_any_lasting(self);
        let since = self.0.get(&exchange).map_or(now, |failure| failure.since);
        self.0.insert(exchange, Failure { error, since, is_lasting: now >= since + LASTING });
        !was_lasting && is_any_lasting(self)
    }
}

impl Engine {
    pub(super) fn note_failure(&mut self, id: NodeId, exchange: Exchange, error: String, now: Now) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if peer.failures.fail(exchange, error.clone(), now.uptime) {
            self.report(Report::Failing { peer: id, error });
        }
    }

    /// Whatever this node has requested with success shows that it can connect to the peer.
    pub(super) fn note_success(&mut self, id: NodeId, exchange: Exchange) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.failures.clear(exchange);
            peer.failures.clear(Exchange::Hello);
        }
    }
}

/// Continues the words "waits for".
impl std::fmt::Display for Stall {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NoSource => f.write_str(
                "a member that has the data: its initial sync has stalled, since it reaches none. \
                 Start a member, or repair the network. If all are lost for good, give the node a \
                 new `data_dir`, and keep this one, which has the only remaining part of the data",
            ),
            Self::Failing(error) => {
                write!(f, "data from a member, but its initial sync has stalled: {error}")
            }
        }
    }
}
