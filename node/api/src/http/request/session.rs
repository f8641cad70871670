//! The header `Kvs-Session`: a client that sends back what it got is never answered with something older
//! than what it wrote or saw before, on whichever node it is.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use kvs_core::session::{ClientSession, Needed};
use kvs_core::{Key, NodeId, Right};
use kvs_runtime::node::Node;
use utoipa::openapi::header::HeaderBuilder;
use utoipa::openapi::{Header, RefOr};

use crate::http::handler::condition;
use crate::http::openapi::describe::{Description, text, text_like};
use crate::http::{Access, Endpoint, Problem, Route};
use crate::operations::Error;
use crate::operations::session::SessionState;

pub(crate) const SESSION: HeaderName = HeaderName::from_static("kvs-session");
/// Members that were given up with writes that the client knows, and that may be lost.
pub(crate) const SESSION_LOST: HeaderName = HeaderName::from_static("kvs-session-lost");
/// Has the longest time to wait (RFC 7240).
const PREFER: HeaderName = HeaderName::from_static("prefer");

/// The session of one request.
#[derive(Debug, Default)]
pub(crate) struct RequestSession {
    pub(super) state: SessionState,
    lost: Vec<NodeId>,
    /// Whether the request has a session.
    is_given: bool,
    /// Whether the route is about keys or accounts: see [`has_session`].
    pub(super) is_of_data: bool,
    /// The header of a request to an empty node, which is repeated as it is.
    unread: Vec<HeaderValue>,
}

impl RequestSession {
    /// Reads the session of a request. Several are merged.
    pub(crate) fn read(
        &mut self,
        node: &Node,
        route: &Route,
        headers: &HeaderMap,
    ) -> Result<(), Problem> {
        self.is_of_data = has_session(route);
        if matches!(route.access, Access::Accounts(_)) || route.path.ends_with("/_metadata") {
            self.state.note_rules();
        }
        if !headers.contains_key(SESSION) {
            return Ok(());
        }
        // Before a node has joined, it lacks the key of its cluster. Clients drop a session that is called invalid.
        if node.is_empty() {
            self.unread = headers.get_all(SESSION).iter().cloned().collect();
            return if is_of_node(route) { Ok(()) } else { Err(Error::Syncing.into()) };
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
        self.state.with(|known| *known = session);
        Ok(())
    }

    /// Whether the node lacks something that the client knows.
    pub(crate) fn is_behind(&self, node: &Node) -> bool {
        self.is_given && self.state.with(|session| node.is_behind(session))
    }

    /// Whether the node has a value of `key` that is at least as late as any that the client can know.
    pub(crate) async fn has_final_value(&self, node: &Node, key: Key) -> bool {
        let session = self.state.with(|session| session.clone());
        node.has_final_value(key, &session).await
    }

    /// Waits until the node has the `needed` part of what the client knows.
    pub(crate) async fn wait(
        &mut self,
        node: &Node,
        needed: Needed,
        headers: &HeaderMap,
    ) -> Result<(), Problem> {
        if !self.is_given {
            return Ok(());
        }
        let mut session = self.state.with(|session| session.clone());
        self.lost =
            node.wait_for_session(&mut session, needed, longest_wait(node, headers)).await?;
        self.state.with(|known| *known = session);
        Ok(())
    }

    /// Adds the session to a response. Every response to a request with a session has it, since clients
    /// keep only the last one.
    pub(crate) fn finish(&self, node: &Node, headers: &mut HeaderMap) {
        for text in &self.unread {
            headers.append(SESSION, text.clone());
        }
        if !self.is_of_data && !self.is_given {
            return;
        }
        if let Some(text) = self.state.text(node)
            && let Ok(text) = HeaderValue::from_maybe_shared(Bytes::from(text))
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
}

/// Whether responses of a route have a session.
pub(crate) fn has_session(route: &Route) -> bool {
    route.is_of_keys() || matches!(route.access, Access::Accounts(_))
}

/// Whether a route is about the node or its cluster, and so needs nothing that a client knows. An administrator must be able
/// to find and remove the very member that a session waits for.
pub(crate) fn is_of_node(route: &Route) -> bool {
    match route.access {
        Access::Admin(right) => right != Right::CreateBackups,
        access => matches!(access, Access::Reading(_) | Access::PublicInPart),
    }
}

pub(crate) fn describe(operation: Description) -> Description {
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

pub(crate) fn describe_header() -> RefOr<Header> {
    let what = "What the client knows now. Send it with the next request.";
    HeaderBuilder::new().schema(Some(text_like(TEXT))).description(Some(what)).build().into()
}

/// Base64 for URLs.
const TEXT: &str = "^[A-Za-z0-9_-]+$";

/// Whether a request writes a key whatever it was before. It need not wait for the values that the client knows:
/// it is dated later.
pub(crate) fn overwrites(route: &Route, headers: &HeaderMap) -> bool {
    let is_put = route.method == Method::PUT && matches!(route.endpoint, Endpoint::Key(_));
    is_put && route.path == "/kv/{key}" && !condition::is_conditional(headers)
}

/// Whether a request reads the current value of one key.
pub(crate) fn reads_value(route: &Route, query: Option<&str>) -> bool {
    let is_current = query.is_none_or(|query| query.starts_with("raw") && !query.contains('&'));
    route.method == Method::GET && route.path == "/kv/{key}" && is_current
}

const SESSION_NAME: &str = "kvs-session";

/// How long a request waits for other nodes.
pub(crate) fn longest_wait(node: &Node, headers: &HeaderMap) -> Duration {
    let limit = preferred_wait(headers).unwrap_or(node.database().settings().session_wait.into());
    limit.min(node.database().settings().limits.request_timeout.into())
}

/// The seconds of `Prefer: wait=…`. Preferences that are not understood are ignored.
fn preferred_wait(headers: &HeaderMap) -> Option<Duration> {
    preference(headers, "wait")?.parse().ok().map(Duration::from_secs)
}

/// The value of a preference in the header `Prefer`, which is empty if it has only a name.
pub(crate) fn preference<'a>(headers: &'a HeaderMap, wanted: &str) -> Option<&'a str> {
    let values = headers.get_all(PREFER).into_iter().filter_map(|value| value.to_str().ok());
    let mut preferences = values.flat_map(|text| text.split([',', ';']));
    preferences.find_map(|preference| {
        let (name, value) = preference.split_once('=').unwrap_or((preference, ""));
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
