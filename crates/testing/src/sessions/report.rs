//! What clients and watchers have seen, and whether that keeps the promises.

use std::collections::BTreeSet;

use kvs_client::{ClientError, Value};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The maximum number of described errors of each kind.
const EXAMPLES: usize = 20;

/// Counts what happened, and describes the first errors of each kind.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// The number of acknowledged writes.
    pub written: u64,
    /// The number of reads that returned what their client had written before.
    pub read: u64,
    /// The reads that did not.
    pub outdated: Vec<String>,
    /// The number of failed requests.
    pub failed: u64,
    pub failures: Vec<String>,
    /// The failures that the loss of a node or of a connection does not explain.
    pub refused: Vec<String>,
    /// The failures that a session caused.
    pub held_up: Vec<String>,
    /// The nodes that accepted writes.
    pub origins: BTreeSet<Uuid>,
    /// The number of changes that watchers got.
    pub events: u64,
    /// Those of them that the same watcher had got before.
    pub repeated: u64,
    /// The changes that a watcher did not get.
    pub missed: Vec<String>,
    /// How often watchers resumed with a new connection.
    pub resumed: u64,
    /// How often a node did not know the cursor of a watcher.
    pub resets: u64,
}

impl Report {
    /// Fails if a promise was broken. Requests may have failed because a node was lost.
    pub fn check(&self) -> Result<(), String> {
        for (what, found) in [
            ("reads without the client's own last write", &self.outdated),
            ("changes that a watcher missed", &self.missed),
            ("refused requests", &self.refused),
        ] {
            if !found.is_empty() {
                return Err(format!("{what}: {}", found.join("; ")));
            }
        }
        match self.resets {
            0 => Ok(()),
            resets => Err(format!("{resets} watches started over")),
        }
    }

    pub(super) fn add_read(&mut self, key: &str, written: &str, found: Option<&Value>) {
        if found.map(Value::as_bytes) == Some(written.as_bytes()) {
            self.read += 1;
        } else {
            add_example(&mut self.outdated, format!("{key}: {found:?} instead of {written}"));
        }
    }

    pub(super) fn add_failure(&mut self, method: &str, key: &str, error: &ClientError) {
        let text = format!("{method} {key}: {error}");
        if error.status().is_some_and(|status| status < 500) {
            add_example(&mut self.refused, text.clone());
        }
        if error.problem().is_some_and(|problem| problem.kind.contains("session")) {
            add_example(&mut self.held_up, text.clone());
        }
        self.failed += 1;
        add_example(&mut self.failures, text);
    }
}

pub(super) fn add_example(examples: &mut Vec<String>, text: String) {
    if examples.len() < EXAMPLES {
        examples.push(text);
    }
}
