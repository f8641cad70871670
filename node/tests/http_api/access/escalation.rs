//! Attempts at privilege escalation. Each must be refused, and be in the audit log.

mod credentials;
mod keys;
mod replicas;
mod scopes;

use std::time::Duration;

use kvs_core::audit::{Entry, Event, Outcome};
use serde_json::json;

use crate::access::harness::SecuredNode;
use crate::harness::Response;

/// Attempts that are no denials, since the request is invalid for every caller.
const NO_DENIALS: [&str; 3] = [
    "a limited reader climbs up",
    "a limited reader hides a slash",
    "a revision of one key is restored to another",
];

/// The attempts of one test.
#[derive(Default)]
struct Attempts {
    names: Vec<&'static str>,
    /// The number of entries of the audit log that were checked.
    looked: usize,
}

impl Attempts {
    /// Asserts that an attempt was refused, and that it is in the log.
    async fn refused(
        &mut self,
        node: &SecuredNode,
        name: &'static str,
        answer: &Response,
        status: u16,
        kind: &str,
    ) {
        let found = (answer.status.as_u16(), answer.kind());
        assert_eq!(found, (status, kind.to_owned()), "{name}: {}", answer.text());
        assert!(!self.names.contains(&name), "{name} was tried already");
        self.names.push(name);
        let entries = node.entries().await;
        // Replicated writes are applied without effect, and logged as such.
        let is_entry = |entry: &Entry| {
            entry.outcome != Outcome::Done || matches!(entry.event, Event::AccountApplied(_))
        };
        let is_logged = entries[self.looked..].iter().any(is_entry);
        assert!(is_logged || NO_DENIALS.contains(&name), "{name}: is not logged");
        self.looked = entries.len();
        // Denials within a second are summed.
        node.advance(Duration::from_secs(1));
    }

    fn at_least(&self, count: usize) {
        assert!(self.names.len() >= count, "only {} attempts", self.names.len());
    }
}

fn token_for(user: Option<&str>, scopes: &[&str]) -> String {
    json!({ "user": user, "scopes": scopes }).to_string()
}
