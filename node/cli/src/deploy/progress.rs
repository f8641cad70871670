//! The lines that report what happens to each stage.

use std::fmt;

use kvs_client::full::{Deployment, WithheldKey};
use kvs_system::text::escaped;
use serde::Serialize;

use super::delivery::{self, Count};
use crate::{format, output};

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
    Undone {
        id: &'a str,
        by: &'a str,
    },
    NotUndone {
        id: &'a str,
    },
    NotStarted,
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
        for line in [self.to_string()].into_iter().chain(lines) {
            let _unread = output::report(escaped(&format!("{prefix}  {line}")));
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
            Self::Undone { id, by } => write!(f, "{id} undone by {by}"),
            Self::NotUndone { id } => write!(f, "{id} was not undone"),
            Self::NotStarted => f.write_str("not started"),
        }
    }
}
