//! Which of several servers gets the requests. The client stays with one until that fails or is cut off.

mod call;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use reqwest::{Method, Request, Response, Url};
use tokio::time::{Instant, timeout};

use self::call::Call;
use super::Client;
use super::settings::Credentials;
use crate::{CUT_OFF_HEADER, ClientError};

pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// A node that takes longer for a read counts as frozen. The time doubles with each such attempt.
pub(super) const FIRST_PATIENCE: Duration = Duration::from_secs(3);
/// How long a node that is cut off is used before another one is tried.
pub(super) const CUT_OFF_TURN: Duration = Duration::from_secs(5);
pub(super) const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Servers {
    /// At least one.
    pub(super) urls: Vec<Url>,
    pub(super) timeout: Duration,
    credentials: Credentials,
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

impl Servers {
    pub(super) fn new(urls: Vec<Url>, credentials: Credentials, timeout: Duration) -> Self {
        Self { urls, timeout, credentials, choice: Mutex::default() }
    }

    /// Those of a client, which may have been created with a single URL.
    pub(super) fn of(client: &Client) -> Arc<Self> {
        client.servers.clone().unwrap_or_else(|| {
            let credentials = Credentials::Fixed(client.authorization.clone());
            Arc::new(Self::new(vec![client.base.clone()], credentials, DEFAULT_TIMEOUT))
        })
    }

    pub(super) fn current(&self) -> usize {
        self.choice().node
    }

    /// The client for one node, with the present token.
    pub(super) fn at(&self, node: usize, client: &Client) -> Client {
        let (base, authorization) = (self.urls[node].clone(), self.credentials.authorization());
        Client { base, authorization, servers: None, ..client.clone() }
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
        let first = self.at(0, client);
        first.execute_in_session(redirect(request, client, &first)).await
    }

    /// The first other node to report that it reaches other members and has what the session has seen.
    pub(super) async fn find_in_contact(
        &self,
        except: usize,
        client: &Client,
        limit: Duration,
    ) -> Option<usize> {
        let probe = |node| async move {
            let other = Client {
                last_response: Arc::default(),
                ..self.at(node, client).with_strict_session()
            };
            // An empty batch waits for the session, and needs no permission.
            let batch =
                other.request(Method::POST, other.route("kv/_batch")).body(r#"{"items":[]}"#);
            let response =
                timeout(limit, other.execute_in_session(batch.build().ok()?)).await.ok()?.ok()?;
            (response.status().is_success() && other.cut_off().is_none()).then_some(node)
        };
        let others = (0..self.urls.len()).filter(|node| *node != except);
        let probes: FuturesUnordered<_> = others.map(probe).collect();
        probes.filter_map(std::future::ready).next().await
    }

    /// Whether a request has to search for another node. All do while the first search may last, and later one in each turn.
    fn claim_search(&self) -> bool {
        let (mut choice, now) = (self.choice(), Instant::now());
        let (first, last) = choice.searches.unwrap_or((now, now));
        let is_due = choice.is_cut_off && (now < first + SECOND || now > last + CUT_OFF_TURN);
        if is_due {
            choice.searches = Some((first, now));
        }
        is_due
    }

    /// Whether the current node has yet to respond, and another one could take its place.
    fn is_untried(&self) -> bool {
        self.urls.len() > 1 && self.choice().heard_at.is_none()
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
        let mut choice = self.choice();
        if choice.node == from {
            *choice = Choice { node: to % self.urls.len(), ..Choice::default() };
        }
    }

    fn choice(&self) -> MutexGuard<'_, Choice> {
        self.choice.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Gives a request of one client the address and the token of another.
fn redirect(mut request: Request, from: &Client, to: &Client) -> Request {
    let path = request.url().path();
    let mut url = to.route(path.strip_prefix(from.route("").path()).unwrap_or(path));
    url.set_query(request.url().query());
    *request.url_mut() = url;
    if let Some(value) = &to.authorization {
        request.headers_mut().insert(reqwest::header::AUTHORIZATION, value.clone());
    }
    request
}
