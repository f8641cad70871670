//! Repeats a request as long as that is safe and can help.

use std::collections::BTreeSet;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use reqwest::header::{ACCEPT, HeaderValue};
use reqwest::{Method, Request, Response, ResponseBuilderExt as _, StatusCode};
use tokio::time::{Instant, sleep};

use super::{FIRST_PATIENCE, SECOND, Servers, redirect};
use crate::client::retry::{self, Effect, within};
use crate::client::{
    Client, failure, is_absence, is_page, read_body, seconds, via, watch::EVENT_STREAM,
};
use crate::{ClientError, ErrorClass};

pub(super) struct Call<'a> {
    servers: &'a Servers,
    client: &'a Client,
    request: Request,
    effect: Effect,
    began: Instant,
    timeout: Duration,
    patience: Duration,
    /// The node of the attempt that is under way.
    pending: Option<usize>,
    /// Whether the last attempt got as far as sending a write.
    is_sent: bool,
    may_be_applied: bool,
    /// Until no server knows the session.
    keeps_session: bool,
    refusals: BTreeSet<usize>,
    retry_after: Duration,
}

impl<'a> Call<'a> {
    pub(super) fn new(servers: &'a Servers, client: &'a Client, mut request: Request) -> Self {
        let effect = Effect::of(&request);
        // Another node may have what this one lacks. For a write, this would also shorten the wait for acknowledgements.
        if effect == Effect::Reads {
            request.headers_mut().entry("prefer").or_insert(HeaderValue::from_static("wait=1"));
        }
        // A long poll is silent on purpose.
        let wait = request.url().query_pairs().find(|(name, _)| name == "wait");
        let wait = wait.and_then(|(_, time)| time.trim_end_matches('s').parse().ok());
        let wait = Duration::from_secs(wait.unwrap_or(0));
        Self {
            servers,
            client,
            request,
            effect,
            began: Instant::now(),
            timeout: servers.timeout.saturating_add(wait),
            patience: FIRST_PATIENCE + wait,
            pending: None,
            is_sent: false,
            may_be_applied: false,
            keeps_session: true,
            refusals: BTreeSet::new(),
            retry_after: Duration::ZERO,
        }
    }

    pub(super) async fn run(&mut self) -> Result<Response, ClientError> {
        let (mut failures, mut last_problem) = (0, None);
        loop {
            self.servers.reload();
            let node = self.servers.current();
            (self.pending, self.is_sent, self.retry_after) = (Some(node), false, Duration::ZERO);
            let result = match self.check_node(node).await {
                Ok(()) if self.servers.current() != node => continue,
                Ok(()) => self.attempt(node).await,
                Err(error) => Err(error),
            };
            self.pending = None;
            if result.as_ref().is_ok_and(is_page) && self.leave_other_server(node, false) {
                continue;
            }
            let Err(error) = result else { return result };
            if self.may_be_applied
                && self.request.method() == Method::DELETE
                && error.absence().is_some()
            {
                return Ok(http::Response::new("").into());
            }
            if !self.may_repeat(node, &error) {
                return Err(if self.may_be_applied {
                    retry::outcome_unknown(&error)
                } else {
                    self.name_missing_key(error)
                });
            }
            failures += 1;
            if let Some(pause) = retry::backoff(failures, self.servers.count(), error.class()) {
                sleep(self.left().min(pause + self.retry_after)).await;
            }
            // The reason that one node gives is more useful than the silence of another.
            last_problem = error.problem().cloned().or(last_problem);
            if self.left().is_zero() {
                return Err(match last_problem {
                    _ if self.may_be_applied => retry::outcome_unknown(&error),
                    Some(problem) => ClientError::Problem(Box::new(problem)),
                    None => retry::unavailable(retry::explained(&error)),
                });
            }
        }
    }

    /// The node's problem omits the key, and an application may log the error far from its request.
    fn name_missing_key(&self, mut error: ClientError) -> ClientError {
        if let ClientError::Problem(problem) = &mut error
            && problem.absence.is_some()
            && self.servers.names_missing_keys
            && let Some(key) =
                self.request.url().path().strip_prefix(self.client.route("kv/").path())
        {
            problem.detail =
                format!("{}: {}", percent_decode_str(key).decode_utf8_lossy(), problem.detail);
        }
        error
    }

    /// Leaves an address at which no node has responded, and returns whether to try the next one. A page or a redirect may
    /// have replaced the response to a write that was applied.
    fn leave_other_server(&mut self, node: usize, has_refused: bool) -> bool {
        self.servers.change(node, node + 1);
        self.refusals.insert(node);
        (has_refused || !self.is_sent) && self.refusals.len() < self.servers.count()
    }

    fn may_repeat(&mut self, node: usize, error: &ClientError) -> bool {
        if retry::is_misrouted(error) {
            return self.leave_other_server(node, error.status() >= Some(400));
        }
        // The response to `HEAD` has no body that could name the problem.
        let is_bare_refusal = self.request.method() == Method::HEAD
            && error.problem().is_none()
            && error.status() == Some(400);
        let class = if is_bare_refusal { ErrorClass::OtherStore } else { error.class() };
        if !matches!(class, ErrorClass::Refused | ErrorClass::Busy) {
            self.servers.change(node, node + 1);
        }
        if self.is_sent && !retry::is_refusal(error) {
            self.may_be_applied = true;
            // A frozen node executes the write when it resumes, and would undo what followed the repetition.
            if self.effect == Effect::Once || retry::is_timeout(error) {
                return false;
            }
        }
        if retry::is_timeout(error) {
            self.patience = self.patience.saturating_mul(2);
        }
        if !matches!(class, ErrorClass::NodeFault | ErrorClass::OtherStore) {
            return class != ErrorClass::Refused;
        }
        self.refusals.insert(node);
        self.refusals.len() < self.servers.count()
            || (class == ErrorClass::OtherStore && std::mem::take(&mut self.keeps_session))
    }

    /// Fails if the node is frozen, since a write cannot be taken back from it. Tries to leave the node if it is cut off,
    /// since even a read can tie the session to it.
    async fn check_node(&mut self, node: usize) -> Result<(), ClientError> {
        if self.servers.is_untried() || (self.effect != Effect::Reads && !self.servers.is_alive()) {
            let (client, limit) =
                (self.servers.at(node, self.client), self.patience.min(self.left()));
            let probe = client.execute(Request::new(Method::GET, client.route("livez")));
            let probe = async { self.receive(node, probe.await?).await };
            match within(limit, &client, probe).await {
                Err(error) if error.class() != ErrorClass::Refused => return Err(error),
                // A proxy may refuse this route, which shows nothing.
                _ => {}
            }
        }
        if self.servers.claim_search() {
            // The node is not at fault if the caller gives up during the search.
            self.pending = None;
            let limit = SECOND.min(self.left() / 2);
            if let Some(other) = self.servers.find_in_contact(node, self.client, limit).await {
                self.servers.change(node, other);
            }
            self.pending = Some(node);
        }
        Ok(())
    }

    async fn attempt(&mut self, node: usize) -> Result<Response, ClientError> {
        let mut client = self.servers.at(node, self.client);
        client.is_session_strict |= self.keeps_session;
        let mut limit = self.patience.min(self.left());
        if self.effect != Effect::Reads {
            (self.is_sent, limit) = (true, self.left());
        }
        let no_copy = || retry::unavailable("a streamed body cannot be repeated".to_owned());
        let request = redirect(self.request.try_clone().ok_or_else(no_copy)?, self.client, &client);
        let exchange =
            async { self.receive(node, client.execute_in_session(request).await?).await };
        within(limit, &client, exchange).await
    }

    /// Reads the body, so that a failure in it leads to a retry too.
    async fn receive(&mut self, node: usize, response: Response) -> Result<Response, ClientError> {
        self.servers.note_response(node, &response);
        self.retry_after = seconds(&response, "retry-after").unwrap_or_default();
        let status = response.status();
        let is_absent = self.request.method() == Method::HEAD && is_absence(&response);
        if !(status.is_success() || status == StatusCode::NOT_MODIFIED || is_absent) {
            return Err(failure(response).await);
        }
        if self.request.headers().get(ACCEPT).is_some_and(|kind| kind == EVENT_STREAM) {
            return Ok(response);
        }
        let mut head = http::Response::builder().status(status).url(response.url().clone());
        if let Some(via) = via(&response) {
            head = head.extension(via);
        }
        let headers = response.headers().clone();
        let mut complete = head.body(read_body(response).await?).unwrap_or_default();
        *complete.headers_mut() = headers;
        Ok(complete.into())
    }

    fn left(&self) -> Duration {
        self.timeout.saturating_sub(self.began.elapsed())
    }
}

impl Drop for Call<'_> {
    /// A caller with a short timeout of its own has to get past a frozen node too.
    fn drop(&mut self) {
        if let Some(node) = self.pending.filter(|_| !self.servers.is_alive()) {
            self.servers.change(node, node + 1);
        }
    }
}
