//! The nodes that a client can use, and which of them is fittest. A node may accept connections and yet be frozen, empty or
//! cut off.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesOrdered, StreamExt as _};
use reqwest::{Method, StatusCode, header::CONNECTION};
use tokio::time::{sleep, timeout};

use super::Client;
use crate::transport;
use crate::{ClientError, ErrorClass};

/// How long a probe waits for each response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The time between the probes of two nodes. A node that is ready usually responds before the next one is asked.
const HEAD_START: Duration = Duration::from_millis(50);
/// Seconds for which a node may wait for what the session has seen. Between nodes in contact, that takes milliseconds.
pub(super) const SESSION_WAIT: u32 = 1;

/// A node, or a load balancer in front of several.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Endpoint {
    /// Distinguishes the node from the others, and names it in errors, such as `the node at db1`.
    pub name: String,
    /// Provides the address, the token and the connections, which may be to a Unix socket.
    pub client: Client,
}

/// A source of nodes and credentials that can change. A [`Follow`](crate::Follow) asks it whenever it needs another node.
pub trait Endpoints: Send + Sync {
    /// Returns the nodes of one cluster in the order of preference, or the reason why there are none now.
    fn list(&self) -> BoxFuture<'_, Result<Vec<Endpoint>, String>>;
}

/// How well a node can serve a client. The best is the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Readiness {
    /// The node serves, and reaches other members.
    Ready,
    /// The node serves, but reaches no other member.
    CutOff,
    /// The node lacks something that the session has seen.
    Behind,
    /// The node does not know the session.
    OtherStore,
    /// The node responds, but should get no requests.
    NotReady,
    /// The node does not respond in time.
    Silent,
    /// The node accepts no connection.
    Unreachable,
}

impl Endpoint {
    /// No request is sent yet.
    pub fn new(name: impl Into<String>, client: Client) -> Self {
        Self { name: name.into(), client }
    }

    /// Finds the index of the first of the fittest nodes for a [session](Client::session), which may be empty.
    pub async fn fittest(endpoints: &[Self], session: &str) -> Option<(Readiness, usize)> {
        let mut probes = FuturesOrdered::new();
        for (position, endpoint) in (0..).zip(endpoints) {
            probes.push_back(async move {
                sleep(HEAD_START * position).await;
                endpoint.probe(session).await
            });
        }
        let mut found = Vec::new();
        while let Some(readiness) = probes.next().await {
            found.push((readiness, found.len()));
            if readiness == Readiness::Ready {
                break;
            }
        }
        found.into_iter().min()
    }

    /// Waits until the name of the node has been looked up, and returns whether that was under way. Until then, the node
    /// counts as [silent](Readiness::Silent).
    pub async fn finish_lookup(&self) -> bool {
        self.client.http.finish_lookup(&self.client.base).await
    }

    pub(super) fn is_looking_up(&self) -> bool {
        self.client.http.is_looking_up(&self.client.base)
    }

    /// The name of the node, and that of its proxy.
    pub(super) fn describe(&self) -> String {
        let via = self.client.http.via(&self.client.base);
        format!("{}{}", self.name, transport::through(via.as_ref().map(|via| &via.0)))
    }

    pub(super) fn of(client: Client) -> Self {
        Self::new(client.base.as_str().trim_end_matches('/').to_owned(), client)
    }

    /// A client of this node, with the session and the options of another client.
    pub(super) fn client_like(&self, other: &Client) -> Client {
        let Client { http, base, authorization, token_advice, .. } = self.client.clone();
        Client { http, base, authorization, token_advice, servers: None, ..other.clone() }
    }

    /// Boxed, since the future of a request can contain that of a probe, which sends requests.
    pub(super) fn probe<'a>(&'a self, session: &'a str) -> BoxFuture<'a, Readiness> {
        Box::pin(self.readiness(session))
    }

    async fn readiness(&self, session: &str) -> Readiness {
        let client = Client {
            servers: None,
            sessions: Arc::default(),
            last_response: Arc::default(),
            is_behind: None,
            acks: None,
            sites: None,
            at: None,
            ..self.client.with_strict_session().with_session_wait(SESSION_WAIT)
        };
        // A load balancer may give the next connection to another node.
        let request =
            client.request(Method::GET, client.route("readyz")).header(CONNECTION, "close");
        let serving = match timeout(RESPONSE_TIMEOUT, client.send_any(request)).await {
            // A proxy may not pass this route on.
            Ok(Ok(response)) if response.status() < StatusCode::INTERNAL_SERVER_ERROR => {
                if client.cut_off().is_some() { Readiness::CutOff } else { Readiness::Ready }
            }
            Ok(Err(ClientError::Connect { .. })) => return Readiness::Unreachable,
            Ok(_) => return Readiness::NotReady,
            Err(_elapsed) => return Readiness::Silent,
        };
        if session.is_empty() {
            return serving;
        }
        // Only requests about keys wait for a session. An empty batch needs no right on any key.
        client.join_session(session);
        let Ok(batch) = timeout(RESPONSE_TIMEOUT, client.batch(Vec::new())).await else {
            return Readiness::Silent;
        };
        match batch.err().map(|error| error.class()) {
            Some(ErrorClass::Behind) => Readiness::Behind,
            Some(ErrorClass::OtherStore) => Readiness::OtherStore,
            Some(ErrorClass::Unavailable) => Readiness::NotReady,
            _ => serving,
        }
    }
}
