//! The header `Kvs-Session`: a client that sends back what it got is never answered with something older
//! than what it wrote or saw before, on whichever node it is.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use kvs_core::session::{ClientSession, Session};
use kvs_core::{Command, NodeId, Version};
use utoipa::openapi::header::HeaderBuilder;
use utoipa::openapi::path::OperationBuilder;
use utoipa::openapi::{Header, RefOr};

use super::kv::condition;
use super::openapi::describe::{Describe as _, text, text_like};
use super::{Access, Endpoint, Problem, Route};
use crate::node::Node;
use crate::storage::writer::Write;

pub(crate) const SESSION: HeaderName = HeaderName::from_static("kvs-session");
/// Members that were given up with writes that the client knows, and that may be lost.
pub(crate) const SESSION_LOST: HeaderName = HeaderName::from_static("kvs-session-lost");
/// Has the longest time to wait (RFC 7240).
const PREFER: HeaderName = HeaderName::from_static("prefer");

/// The session of one request.
#[derive(Clone, Debug, Default)]
pub(super) struct RequestSession {
    state: Arc<Mutex<State>>,
    lost: Vec<NodeId>,
    /// Whether the request has a session.
    is_given: bool,
}

#[derive(Debug, Default)]
struct State {
    /// What the client knows, by its request and the response.
    session: ClientSession,
    /// Whether the request shows or changes metadata or accounts.
    is_of_rules: bool,
}

impl State {
    /// Lets `add` add what the response tells the client.
    fn learn(&mut self, add: impl Fn(&mut Session)) {
        // First, since the node may accept more in between, and the rules must be a part of what is known.
        if self.is_of_rules {
            add(&mut self.session.rules);
        }
        add(&mut self.session.known);
    }
}

impl RequestSession {
    /// Reads the session of a request. Several are merged.
    pub(super) fn read(
        &mut self,
        node: &Node,
        route: &Route,
        headers: &HeaderMap,
    ) -> Result<(), Problem> {
        if matches!(route.access, Access::Accounts(_)) || route.path.ends_with("/_metadata") {
            self.note_rules();
        }
        if !headers.contains_key(SESSION) {
            return Ok(());
        }
        let key = node.session_key();
        let mut session = ClientSession::default();
        for value in headers.get_all(SESSION) {
            let text = value.to_str().map_err(|_bytes| Problem::header(SESSION_NAME))?;
            for text in text.split(',').map(str::trim).filter(|text| !text.is_empty()) {
                session.merge(&key.open(text)?);
            }
        }
        self.is_given = !session.known.is_empty();
        self.lock().session = session;
        Ok(())
    }

    /// Makes later writes of the client wait for what this request writes, and shows from now on.
    pub(super) fn note_rules(&self) {
        self.lock().is_of_rules = true;
    }

    /// Whether the node lacks something that the client knows.
    pub(super) fn is_behind(&self, node: &Node) -> bool {
        self.is_given && !node.missing(&self.lock().session.known).is_empty()
    }

    /// Waits until the node has everything that the client knows.
    pub(super) async fn wait(&mut self, node: &Node, headers: &HeaderMap) -> Result<(), Problem> {
        if !self.is_given {
            return Ok(());
        }
        let mut known = self.lock().session.known.clone();
        self.lost = node.wait_for_session(&mut known, longest_wait(node, headers)).await?;
        self.lock().session.known = known;
        Ok(())
    }

    /// Waits until the node has the metadata and accounts that the client knows.
    pub(super) async fn wait_for_rules(
        &self,
        node: &Node,
        headers: &HeaderMap,
    ) -> Result<(), Problem> {
        let mut rules = self.lock().session.rules.clone();
        // Members that were given up are reported by the next request that waits for the whole session.
        node.wait_for_session(&mut rules, longest_wait(node, headers)).await?;
        Ok(())
    }

    /// Makes the next write of this node later than everything that the client knows.
    pub(super) async fn write_after(&self, node: &Node) -> Result<(), Problem> {
        let session = self.lock().session.known.clone();
        if session.is_empty() {
            return Ok(());
        }
        if node.is_behind_clock_of(&session) {
            return Err(Problem::SessionAhead);
        }
        Ok(node.write_after(&session).await?)
    }

    /// Lets a write replace what the client knows and this node lacks.
    pub(super) fn add_context(&self, node: &Node, write: Write) -> Write {
        let missing = node.missing(&self.lock().session.known);
        if missing.is_empty() {
            return write;
        }
        Write { command: Command::WithContext(missing, Box::new(write.command)), ..write }
    }

    /// Adds a version that the response shows.
    pub(super) fn show(&self, version: &Version) {
        self.lock().learn(|session| session.add(version.origin.node, version.timestamp));
    }

    pub(super) fn merge(&self, shown: &Session) {
        self.lock().learn(|session| session.merge(shown));
    }

    /// Adds the session to a response. Every response to a request with a session has it, since clients
    /// keep only the last one.
    pub(super) fn finish(
        &self,
        node: &Node,
        route: Option<&Route>,
        method: &Method,
        headers: &mut HeaderMap,
    ) {
        let Some(route) = route.filter(|route| has_session(route) || self.is_given) else { return };
        let mut state = self.lock();
        if has_session(route) && !method.is_safe() {
            state.learn(|session| node.note_writes(session));
        }
        if !state.session.known.is_empty()
            && let Ok(text) =
                HeaderValue::from_maybe_shared(Bytes::from(node.session_text(&mut state.session)))
        {
            headers.insert(SESSION, text);
        }
        if self.lost.is_empty() {
            return;
        }
        let lost: Vec<String> = self.lost.iter().map(ToString::to_string).collect();
        if let Ok(text) = HeaderValue::from_str(&lost.join(", ")) {
            headers.insert(SESSION_LOST, text);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether responses of a route have a session.
pub(super) fn has_session(route: &Route) -> bool {
    route.is_of_keys() || matches!(route.access, Access::Accounts(_))
}

pub(super) fn describe(operation: OperationBuilder) -> OperationBuilder {
    let session = "`Kvs-Session` of an earlier response, from any node; several can be sent. The node \
                   answers once it has everything that the client wrote or read before, or with 503 \
                   after `session_wait`.";
    operation.header("Kvs-Session", text(), session).header(
        "Prefer",
        text(),
        "`wait=SECONDS`: wait for at most this time instead of `session_wait`. `handling=strict`: answer \
         409 instead of 202 for too few acknowledgements, and instead of an export that leaves out keys.",
    )
}

pub(super) fn describe_header() -> RefOr<Header> {
    let what = "What the client knows now. Send it with the next request.";
    HeaderBuilder::new().schema(Some(text_like(TEXT))).description(Some(what)).build().into()
}

/// Base64 for URLs.
const TEXT: &str = "^[A-Za-z0-9_-]+$";

/// Whether a request writes a key whatever it was before. It need not wait for the values that the client knows:
/// it is dated later.
pub(super) fn overwrites(route: &Route, headers: &HeaderMap) -> bool {
    let is_put = route.method == Method::PUT && matches!(route.endpoint, Endpoint::Key(_));
    is_put && route.path == "/kv/{key}" && !condition::is_conditional(headers)
}

const SESSION_NAME: &str = "kvs-session";

/// How long a request waits for other nodes.
pub(super) fn longest_wait(node: &Node, headers: &HeaderMap) -> Duration {
    let limit = preferred_wait(headers).unwrap_or(node.database().settings().session_wait.into());
    limit.min(node.database().settings().limits.request_timeout.into())
}

/// The seconds of `Prefer: wait=…`. Preferences that are not understood are ignored.
fn preferred_wait(headers: &HeaderMap) -> Option<Duration> {
    preference(headers, "wait")?.parse().ok().map(Duration::from_secs)
}

/// The value of a preference in the header `Prefer`.
pub(super) fn preference<'a>(headers: &'a HeaderMap, wanted: &str) -> Option<&'a str> {
    let values = headers.get_all(PREFER).into_iter().filter_map(|value| value.to_str().ok());
    let mut preferences = values.flat_map(|text| text.split([',', ';']));
    preferences.find_map(|preference| {
        let (name, value) = preference.split_once('=')?;
        name.trim().eq_ignore_ascii_case(wanted).then(|| value.trim().trim_matches('"'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_to_wait_is_one_of_the_preferences() {
        let wait = |text: &'static str| {
            let headers = [(PREFER, HeaderValue::from_static(text))].into_iter().collect();
            preferred_wait(&headers).map(|wait| wait.as_secs())
        };
        assert_eq!(wait("wait=10"), Some(10));
        assert_eq!(wait("return=minimal, Wait = \"0\""), Some(0));
        for other in ["", "wait", "wait=soon", "respond-async", "await=3"] {
            assert_eq!(wait(other), None, "{other}");
        }
    }
}
