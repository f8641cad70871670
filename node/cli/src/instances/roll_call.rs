//! Holds a roll call, and puts its findings into words.

use std::fmt;
use std::time::Duration;

use kvs_client::{
    Client, ClientError, Instance, InstanceState, RefusalReason, RollCall, RollCallRequest,
};
use kvs_system::text::escaped;
use kvs_system::time::{Clock as _, SystemClock};
use tokio::time::{Instant, sleep, timeout_at};

use crate::{Failure, format};

/// How long a roll call waits for nodes and instances that do not answer.
pub(crate) const PATIENCE: Duration = Duration::from_secs(8);
/// The pause between requests, which doubles up to the second one.
const PAUSES: [Duration; 2] = [Duration::from_millis(25), Duration::from_millis(200)];
/// The instances, or nodes, that a message names.
const NAMED: usize = 10;

/// Why a roll call has not begun.
#[derive(Debug)]
pub(crate) enum Unheld {
    /// The caller has no user, or lacks the scope.
    Denied(Failure),
    /// A later attempt may succeed.
    Failed(Failure),
}

impl Unheld {
    pub(crate) fn into_failure(self) -> Failure {
        match self {
            Self::Denied(failure) | Self::Failed(failure) => failure,
        }
    }
}

impl fmt::Display for Unheld {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Denied(failure) | Self::Failed(failure) => failure.fmt(f),
        }
    }
}

impl From<ClientError> for Unheld {
    fn from(error: ClientError) -> Self {
        if matches!(error.status(), Some(401 | 403)) {
            Self::Denied(error.into())
        } else {
            Self::Failed(error.into())
        }
    }
}

/// Returns once all have answered, `suffices` holds, or `patience` is over. A node that fails meanwhile leaves the result as it
/// was, which shows the nodes that had not responded.
pub(crate) async fn hold(
    client: &Client,
    prefix: &str,
    request: &RollCallRequest,
    patience: Duration,
    suffices: impl Fn(&RollCall) -> bool,
) -> Result<RollCall, Unheld> {
    let (end, [mut pause, longest]) = (Instant::now() + patience, PAUSES);
    let started = timeout_at(end, client.start_roll_call(prefix, request)).await;
    let silent = |_elapsed| Unheld::Failed(Failure::not_running("the node does not answer"));
    let mut found = started.map_err(silent)??;
    while !(found.complete || suffices(&found)) && Instant::now() < end {
        sleep(pause).await;
        pause = longest.min(pause * 2);
        if let Ok(Ok(later)) = timeout_at(end, client.roll_call(prefix, &found.id)).await {
            found = later;
        }
    }
    Ok(found)
}

/// Whether an instance refuses, or has failed to start within this time.
pub(crate) fn objects(instance: &Instance, within: Duration) -> bool {
    match instance.state {
        InstanceState::Refusing => true,
        InstanceState::Failed => {
            instance.age.is_some_and(|age| Duration::from_millis(age) < within)
        }
        _ => false,
    }
}

/// A sentence about each of the first of these instances, which come with their users.
pub(crate) fn objections<'a>(
    mut all: impl Iterator<Item = (&'a String, &'a Instance)>,
) -> Vec<String> {
    let sentence = |(user, instance): (&String, &Instance)| {
        let verb = if instance.state == InstanceState::Failed {
            "has failed to start"
        } else {
            "refuses the values"
        };
        let text = format!("the instance {} of {user} {verb}: {}", instance.name, reason(instance));
        escaped(&text).to_string()
    };
    let mut lines: Vec<_> = all.by_ref().take(NAMED).map(sentence).collect();
    lines.extend(all.next().map(|_| "further instances refuse them too".to_owned()));
    lines
}

pub(crate) fn reason(instance: &Instance) -> String {
    let cause = match instance.reason {
        Some(RefusalReason::Invalid) => {
            let kept = instance.age.filter(|_| instance.state == InstanceState::Refusing);
            let kept =
                kept.map(|age| format::relative_time(SystemClock.now().0.saturating_sub(age)));
            let kept = kept.map_or_default(|time| format!("; keeps the values of {time}"));
            return format!(
                "{} is invalid{kept}",
                instance.path.as_deref().unwrap_or("the content")
            );
        }
        Some(RefusalReason::Callback) => "its callback has failed or refused them",
        Some(RefusalReason::Template) => "a template has failed",
        Some(RefusalReason::Check) => "its --check has failed",
        Some(RefusalReason::Reload) => "its --exec has failed",
        Some(RefusalReason::Target) => "its file or object cannot be written",
        Some(RefusalReason::Program) => "its program has failed",
        Some(RefusalReason::Other) | None => "its log has the reason",
    };
    cause.to_owned()
}

pub(crate) fn lacking_nodes(found: &RollCall) -> Option<String> {
    let lacking = found.nodes.iter().filter(|node| node.uptime.is_none());
    let named = lacking.clone().take(NAMED).map(|node| {
        let cause = if node.reachable { "it lags behind" } else { "it cannot be reached" };
        let is_shared = found.nodes.iter().filter(|other| other.name == node.name).count() > 1;
        let hint =
            if is_shared { "; several members have this name, see `kvs member list`" } else { "" };
        format!("{} ({cause}{hint})", escaped(&node.name))
    });
    let (names, count) = (named.collect::<Vec<_>>().join(", "), lacking.count());
    (count > 0)
        .then(|| format!("there is no response from {}: {names}", format::counted(count, "node")))
}

#[cfg(test)]
mod tests {
    use kvs_client::RollCallNode;

    use super::*;

    #[test]
    fn a_lost_node_is_not_mistaken_for_its_replacement() {
        let node = |name: &str, reachable: bool| RollCallNode {
            name: name.to_owned(),
            reachable,
            uptime: reachable.then_some(1),
        };
        let has_hint = |other| {
            let nodes = vec![node("db1", false), node(other, true)];
            lacking_nodes(&RollCall { nodes, ..RollCall::default() }).unwrap().contains("several")
        };
        assert_eq!(["db1", "db2"].map(has_hint), [true, false]);
    }
}
