//! The lines that report what happens to each stage.

use std::fmt;
use std::pin::pin;
use std::time::Duration;

use kvs_client::{Deployment, WithheldKey};
use kvs_system::text::escaped;
use serde::Serialize;
use tokio::time::{Instant, timeout};

use super::delivery::{self, Count};
use super::reporter::Reporter;
use crate::{colour, format, output};

/// Some CI systems cancel a job that has been silent for some minutes.
const HEARTBEAT: Duration = Duration::from_secs(30);

#[derive(Debug, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub(super) enum Event<'a> {
    /// Narrower modes are set, and the values wait until all nodes have them.
    AwaitingModes {
        id: &'a str,
    },
    Written {
        id: &'a str,
        deployment: &'a Deployment,
    },
    /// An earlier run has written the values, but has not finished their check.
    Resumed {
        id: &'a str,
    },
    Delivered {
        id: &'a str,
        nodes: Count,
        edges: Count,
        lacking: Vec<String>,
    },
    Unconfirmed {
        id: &'a str,
        nodes: Count,
        edges: Count,
        lacking: Vec<String>,
    },
    /// Modes keep some of the keys from these edges, which can be intended.
    Withheld {
        id: &'a str,
        edges: &'a [WithheldKey],
    },
    CheckPassed {
        id: &'a str,
        seconds: u64,
    },
    CheckFailed {
        id: &'a str,
        seconds: u64,
    },
    CheckInterrupted {
        id: &'a str,
        seconds: u64,
    },
    Undone {
        id: &'a str,
        by: &'a str,
    },
    NotUndone {
        id: &'a str,
    },
    NotStarted,
    /// The rollback or undo with this id keeps its bad values out.
    Held {
        id: &'a str,
    },
    HoldEnded {
        id: &'a str,
    },
}

impl<'a> Event<'a> {
    pub(super) fn written(deployment: &'a Deployment) -> Self {
        Self::Written { id: &deployment.id, deployment }
    }

    /// A rollout must go on, and above all undo, whatever has become of its output.
    pub(super) fn print(&self, prefix: &str, is_json: bool) {
        #[derive(Serialize)]
        struct Line<'a> {
            prefix: &'a str,
            #[serde(flatten)]
            event: &'a Event<'a>,
        }
        if is_json {
            let _unread = output::report_json(&Line { prefix, event: self });
            return;
        }
        let lacking = match self {
            Self::Delivered { lacking, .. } | Self::Unconfirmed { lacking, .. } => lacking.clone(),
            Self::Withheld { edges, .. } => delivery::withheld(edges),
            _ => Vec::new(),
        };
        let lines = lacking.iter().map(|line| format!("  {line}"));
        let style = match self {
            Self::Delivered { .. } | Self::CheckPassed { .. } => colour::GREEN,
            Self::CheckFailed { .. } | Self::NotUndone { .. } => colour::RED,
            Self::AwaitingModes { .. } | Self::Written { .. } | Self::HoldEnded { .. } => {
                colour::PLAIN
            }
            _ => colour::YELLOW,
        };
        for line in [self.to_string()].into_iter().chain(lines) {
            let _unread = output::report_in(style, escaped(&format!("{prefix}  {line}")));
        }
    }
}

impl fmt::Display for Event<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = |nodes: &Count, edges: &Count| match edges.all {
            0 => format!("{nodes} nodes"),
            _ => format!("{nodes} nodes, {edges} edges"),
        };
        match self {
            Self::AwaitingModes { id } => {
                write!(f, "{id} waits until all nodes have the narrower modes")
            }
            Self::Written { id, .. } => write!(f, "{id} written"),
            Self::Resumed { id } => write!(f, "{id} was written earlier; its check begins again"),
            Self::Delivered { nodes, edges, .. } => {
                write!(f, "delivered: {}", counts(nodes, edges))
            }
            Self::Unconfirmed { nodes, edges, .. } => {
                write!(f, "confirmed by only {}", counts(nodes, edges))
            }
            Self::Withheld { edges, .. } => write!(
                f,
                "modes withhold keys from {}; if that is not intended, see `kvs chown` and `kvs group add`",
                format::counted(edges.len(), "edge")
            ),
            Self::CheckPassed { seconds, .. } => {
                write!(f, "check passed after {}", format::duration(*seconds))
            }
            Self::CheckFailed { seconds, .. } => {
                write!(f, "check failed after {}", format::duration(*seconds))
            }
            Self::CheckInterrupted { seconds, .. } => {
                write!(f, "check interrupted after {}", format::duration(*seconds))
            }
            Self::Undone { id, by } => write!(f, "{id} undone by {by}"),
            Self::NotUndone { id } => write!(f, "{id} was not undone"),
            Self::Held { id } => {
                write!(f, "{id} holds until the files are corrected, or you lift it")
            }
            Self::HoldEnded { id } => write!(f, "the hold of {id} has ended"),
            Self::NotStarted => f.write_str("not started"),
        }
    }
}

/// Shows that long work is alive, with its `state` if it has one. That goes to standard error, which scripts do not read.
pub(super) async fn with_heartbeat<T>(
    reporter: &Reporter,
    prefix: &str,
    subject: &str,
    state: impl Fn() -> Option<String>,
    work: impl Future<Output = T>,
) -> T {
    let (start, mut work) = (Instant::now(), pin!(work));
    loop {
        if let Ok(result) = timeout(HEARTBEAT, &mut work).await {
            return result;
        }
        let (time, state) = (format::duration(start.elapsed().as_secs()), state());
        let state = state.map_or_default(|state| format!("; {state}"));
        reporter.notice(format!("{prefix}: {subject} has been running for {time}{state}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn long_work_is_reported_twice_a_minute() {
        let reporter = Reporter::of_resource();
        let work = with_heartbeat(
            &reporter,
            "shop",
            "the check",
            || Some("fine".into()),
            tokio::time::sleep(HEARTBEAT * 5 / 2),
        );
        work.await;
        let notices = reporter.notices();
        assert_eq!(notices.len(), 2);
        assert!(
            notices[0].starts_with("shop: the check has been running for 30")
                && notices[0].ends_with("; fine"),
            "{notices:?}"
        );
    }
}
