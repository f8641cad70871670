//! Which of several servers gets the requests. The client stays with one until that fails or is cut off.

mod call;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use reqwest::{Request, Response, header::AUTHORIZATION};
use tokio::time::{Instant, timeout};

use self::call::Call;
use super::Client;
use super::pace::paced;
use super::settings::Connector;
use crate::{CUT_OFF_HEADER, ClientError, Endpoint, Endpoints, Readiness};

pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// A node that takes longer for a read counts as frozen. The time doubles with each such attempt.
pub(super) const FIRST_PATIENCE: Duration = Duration::from_secs(3);
/// The time between two searches for a better node than one that is cut off.
const CUT_OFF_TURN: Duration = Duration::from_secs(5);
pub(super) const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Servers {
    /// At least one.
    endpoints: Mutex<Vec<Endpoint>>,
    pub(super) timeout: Duration,
    /// Replaces the endpoints when the files of the settings change.
    pub(super) connector: Option<Mutex<Connector>>,
    /// Whether the error for a key without a value gets the name of the key.
    pub(super) names_missing_keys: bool,
    choice: Mutex<Choice>,
}

#[derive(Debug, Default)]
struct Choice {
    node: usize,
    heard_at: Option<Instant>,
    is_cut_off: bool,
    /// When the first and the last search for another node began, since this one is cut off.
    searches: Option<(Instant, Instant)>,
}

impl Client {
    /// The same client, which continues at other nodes of its cluster as one [with settings](Client::with_settings) does.
    /// `timeout` limits a request with all of its retries. Requests for administration still go only to this node, and only once.
    #[must_use]
    pub fn with_failover(&self, others: Vec<Endpoint>, timeout: Duration) -> Self {
        let first = Endpoint::of(self.current_node());
        let servers = Servers::new([vec![first], others].concat(), timeout);
        Self { servers: Some(Arc::new(servers)), ..self.clone() }
    }

    /// The same client for only the node that it uses now, without retries.
    #[must_use]
    pub fn current_node(&self) -> Self {
        let Some(servers) = &self.servers else { return self.clone() };
        servers.reload();
        servers.at(servers.current(), self)
    }
}

impl Endpoints for Servers {
    /// Begins with the node that gets the requests.
    fn list(&self) -> BoxFuture<'_, Result<Vec<Endpoint>, String>> {
        self.reload();
        let mut all = lock(&self.endpoints).clone();
        let first = self.current() % all.len();
        all.rotate_left(first);
        Box::pin(std::future::ready(Ok(all)))
    }
}

impl Servers {
    pub(super) fn new(endpoints: Vec<Endpoint>, timeout: Duration) -> Self {
        let (endpoints, choice) = (endpoints.into(), Mutex::default());
        Self { endpoints, timeout, connector: None, names_missing_keys: false, choice }
    }

    /// Those of a client, which may have been created with a single URL.
    pub(super) fn of(client: &Client) -> Arc<Self> {
        let single = || Arc::new(Self::new(vec![Endpoint::of(client.clone())], DEFAULT_TIMEOUT));
        client.servers.clone().unwrap_or_else(single)
    }

    pub(super) fn current(&self) -> usize {
        self.choice().node
    }

    /// The list may have become shorter since the caller chose the node.
    pub(super) fn endpoint(&self, node: usize) -> Endpoint {
        let endpoints = lock(&self.endpoints);
        endpoints[node % endpoints.len()].clone()
    }

    fn count(&self) -> usize {
        lock(&self.endpoints).len()
    }

    /// Applies changed files. This precedes each attempt instead of following a failure, since a write in plain HTTP to a port
    /// with TLS fails in a way that leaves its outcome unknown.
    fn reload(&self) {
        let Some(mut connector) = self.connector.as_ref().map(lock) else { return };
        let Some(new) = connector.reload() else { return };
        let mut endpoints = lock(&self.endpoints);
        if !new.iter().map(|node| &node.name).eq(endpoints.iter().map(|node| &node.name)) {
            *self.choice() = Choice::default();
        }
        *endpoints = new;
    }

    fn at(&self, node: usize, client: &Client) -> Client {
        self.endpoint(node).client_like(client)
    }

    /// Sends a request that was built for the first server.
    pub(super) async fn execute(
        &self,
        client: &Client,
        request: Request,
    ) -> Result<Response, ClientError> {
        if request.url().path().starts_with(client.route("kv/").path()) {
            return Call::new(self, client, request).run().await;
        }
        // A repeated request to leave the cluster would remove the next node.
        self.reload();
        let first = self.at(0, client);
        first.execute_in_session(redirect(request, client, &first)).await
    }

    /// The first other node to report that it reaches other members and has what the session has seen.
    async fn find_in_contact(
        &self,
        except: usize,
        client: &Client,
        limit: Duration,
    ) -> Option<usize> {
        let session = &client.session().unwrap_or_default();
        let probe = |node| async move {
            let readiness = timeout(limit, self.endpoint(node).probe(session)).await;
            (readiness == Ok(Readiness::Ready)).then_some(node)
        };
        let others = (0..self.count()).filter(|node| *node != except);
        let probes: FuturesUnordered<_> = others.map(probe).collect();
        probes.filter_map(std::future::ready).next().await
    }

    /// Whether a request has to search for another node. All do while the first search may last, and later one in each turn.
    fn claim_search(&self) -> bool {
        let (mut choice, now) = (self.choice(), Instant::now());
        let (first, last) = choice.searches.unwrap_or((now, now));
        let is_due =
            choice.is_cut_off && (now < first + SECOND || now > last + paced(CUT_OFF_TURN));
        if is_due {
            choice.searches = Some((first, now));
        }
        is_due
    }

    /// Whether the current node has yet to respond, and another one could take its place.
    fn is_untried(&self) -> bool {
        self.count() > 1 && self.choice().heard_at.is_none()
    }

    fn is_alive(&self) -> bool {
        self.choice().heard_at.is_some_and(|at| at.elapsed() < SECOND)
    }

    fn note_response(&self, node: usize, response: &Response) {
        let mut choice = self.choice();
        if choice.node == node {
            choice.heard_at = Some(Instant::now());
            choice.is_cut_off = response.headers().contains_key(CUT_OFF_HEADER);
            choice.searches = choice.searches.filter(|_| choice.is_cut_off);
        }
    }

    /// Does nothing if a concurrent request has already left the node.
    fn change(&self, from: usize, to: usize) {
        let node = to % self.count();
        let mut choice = self.choice();
        if choice.node == from {
            *choice = Choice { node, ..Choice::default() };
        }
    }

    fn choice(&self) -> MutexGuard<'_, Choice> {
        lock(&self.choice)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Gives a request of one client the address and the token of another.
fn redirect(mut request: Request, from: &Client, to: &Client) -> Request {
    let path = request.url().path();
    let mut url = to.route(path.strip_prefix(from.route("").path()).unwrap_or(path));
    url.set_query(request.url().query());
    *request.url_mut() = url;
    request.headers_mut().remove(AUTHORIZATION);
    request.headers_mut().extend(to.authorization.clone().map(|value| (AUTHORIZATION, value)));
    request
}
