//! How `kvs edge join` waits for a node that restarts with its invitation.

use std::time::{Duration, Instant};

use kvs_client::Client;
use kvs_edge::invitation::Invitation;
use kvs_edge::status::{CopyState, EdgeStatus};
use kvs_system::time::monotonic;

use super::status;
use crate::commands::cluster::RESTART_TIMEOUT;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the status may stay the same.
const PATIENCE: Duration = Duration::from_secs(30);
/// The additional time for each further address of the hub, at which the node may wait in vain.
const PER_ADDRESS: Duration = Duration::from_secs(15);
/// How long an error may outlast the copy before it counts as a matter of its own.
const SETTLING: Duration = Duration::from_secs(2);

pub(super) enum Outcome {
    /// All prefixes are copied. An error that remains is not the command's, such as a node of the hub that is down.
    Copied(EdgeStatus),
    /// The edge has reached its hub, but cannot copy everything.
    Incomplete(EdgeStatus),
    /// No mirror with this invitation has reached the hub. It has the error of one that has tried.
    Unused(Option<String>),
}

/// `began` is the time of the restart. At first, the node shows the status from before it.
pub(super) async fn wait(client: &Client, invitation: &Invitation, began: u64) -> Outcome {
    let further = u32::try_from(invitation.hub.len().saturating_sub(1)).unwrap_or(u32::MAX);
    let patience = PATIENCE + PER_ADDRESS * further;
    let (mut last, mut changed, mut copied_at) = (None::<EdgeStatus>, monotonic(), None::<Instant>);
    let (mut is_starting, mut unusable) = (true, None);
    while changed.elapsed() < if is_starting { patience.max(RESTART_TIMEOUT) } else { patience } {
        tokio::time::sleep(POLL_INTERVAL).await;
        let answer = status::of(client).await;
        let is_silent = answer.as_ref().is_err_and(|error| error.status().is_none());
        if std::mem::replace(&mut is_starting, is_silent) && !is_silent {
            changed = monotonic();
        }
        if let Some(unnamed) = answer.as_ref().ok().filter(|status| status.name.is_empty()) {
            // The node cannot load the invitation.
            unusable.clone_from(&unnamed.error);
        }
        let is_new = |status: &EdgeStatus| {
            status.name == invitation.name && status.invitation == invitation.stamp()
        };
        let Some(status) = answer.ok().filter(is_new) else { continue };
        let is_settled =
            status.prefixes.iter().all(|at| at.state == CopyState::Copied || at.error.is_some());
        let has_cause = status.is_change_held
            || !status.refused.is_empty()
            || status.prefixes.iter().any(|at| at.error.is_some());
        if is_settled && has_cause && status.error.is_some() && status.last_contact > Some(began) {
            return Outcome::Incomplete(status);
        }
        let is_compared = status.prefixes.iter().all(|at| at.last_compared > Some(began));
        copied_at = (is_settled && is_compared).then(|| copied_at.unwrap_or_else(monotonic));
        let has_lasted = copied_at.is_some_and(|at| at.elapsed() > SETTLING);
        if is_settled && status.error.is_none() || has_lasted {
            return Outcome::Copied(status);
        }
        if last.as_ref().is_none_or(|last| last.last_contact != status.last_contact && !is_settled)
        {
            changed = monotonic();
        }
        last = Some(status);
    }
    match last {
        Some(status) if status.last_contact > Some(began) => Outcome::Incomplete(status),
        last => Outcome::Unused(last.map_or(unusable, |status| status.error)),
    }
}
