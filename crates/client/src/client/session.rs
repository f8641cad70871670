//! Sessions: the client sends back the header `Kvs-Session`, so that no node answers with something older
//! than what it wrote or read before.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use reqwest::{
    Method, Request, Response, StatusCode,
    header::{HeaderName, HeaderValue},
};

use super::{Client, failure};
use crate::{ClientError, SESSION_BEHIND, SESSION_INVALID};

const HEADER: HeaderName = HeaderName::from_static("kvs-session");
const LOST: HeaderName = HeaderName::from_static("kvs-session-lost");

/// The most tokens in one request, and their most bytes together. A node accepts 100 headers, and 32 KiB of them by default.
const MAX_TOKENS: usize = 64;
const MAX_TOKEN_BYTES: usize = 16 << 10;

impl Client {
    /// What this client has written and read so far, for another client of the same cluster; `None` if that is nothing.
    pub fn session(&self) -> Option<String> {
        let state = self.sessions.lock();
        let texts: Vec<&str> = state.tokens.iter().filter_map(|text| text.to_str().ok()).collect();
        (!texts.is_empty()).then(|| texts.join(","))
    }

    /// Makes nodes answer only once they have everything in `session`, from [`Self::session`] of another client.
    pub fn join_session(&self, session: &str) {
        let texts = session.split(',').map(str::trim).filter(|text| !text.is_empty());
        let mut state = self.sessions.lock();
        for token in texts.filter_map(|text| HeaderValue::from_str(text).ok()) {
            if !state.tokens.contains(&token) {
                state.tokens.push(token);
            }
        }
    }

    /// The same client with the session of `other`, which both then share as clones do. Use this for another address of the
    /// same cluster, or for a new token.
    #[must_use]
    pub fn with_session_of(&self, other: &Self) -> Self {
        Self { sessions: other.sessions.clone(), ..self.clone() }
    }

    /// The same client, for which a node waits at most this long if it lacks a part of the session. The request then fails with
    /// [`SESSION_BEHIND`](crate::SESSION_BEHIND). This also limits the wait for [acknowledgements](Self::with_acks).
    #[must_use]
    pub fn with_session_wait(&self, seconds: u32) -> Self {
        Self { session_wait: Some(seconds), ..self.clone() }
    }

    /// The same client, whose requests fail with [`SESSION_INVALID`] if the server has another store than the one that the
    /// session is of. By default, the client begins a new session then.
    #[must_use]
    pub fn with_strict_session(&self) -> Self {
        Self { is_session_strict: true, ..self.clone() }
    }

    /// The same client, which accepts older data from a node that lacks a part of the session: it repeats the request without
    /// the session, and sends none from then on. The session itself stays as it is, for the other clients that share it.
    #[must_use]
    pub fn with_optional_session(&self) -> Self {
        Self { is_behind: Some(Arc::default()), ..self.clone() }
    }

    /// Whether this client or a clone has stopped sending its [optional session](Self::with_optional_session).
    pub fn is_behind(&self) -> bool {
        self.is_behind.as_ref().is_some_and(|is_behind| is_behind.load(Ordering::Relaxed))
    }

    /// The ids of members that were removed with writes that the session had seen, separated by commas. Later reads may
    /// be older than those writes. Each loss is returned once.
    pub fn take_lost_members(&self) -> Option<String> {
        self.sessions.lock().lost_members.take()
    }

    /// Sends a request with the session, unless that is optional and the node lacks a part of it.
    pub(super) async fn execute_in_session(
        &self,
        request: Request,
    ) -> Result<Response, ClientError> {
        if self.is_behind() {
            return self.execute(request).await;
        }
        let optional = self.is_behind.as_ref().and_then(|flag| Some((flag, request.try_clone()?)));
        let response = self.execute_with_session(request).await?;
        let is_refused = response.status() == StatusCode::SERVICE_UNAVAILABLE;
        let Some((is_behind, again)) = optional.filter(|_| is_refused) else { return Ok(response) };
        let error = failure(response).await;
        if error.problem().is_none_or(|problem| problem.kind != SESSION_BEHIND) {
            return Err(error);
        }
        is_behind.store(true, Ordering::Relaxed);
        self.execute(again).await
    }

    /// Sends a request with the session, and keeps that of the response.
    async fn execute_with_session(&self, mut request: Request) -> Result<Response, ClientError> {
        let sent = self.tokens_to_send().await?;
        let may_start_anew = !sent.is_empty() && !self.is_session_strict;
        let anew = if may_start_anew { request.try_clone() } else { None };
        for token in &sent {
            request.headers_mut().append(HEADER, token.clone());
        }
        let response = self.execute(request).await?;
        self.sessions.update(&sent, &response);
        let Some(anew) = anew.filter(|_| response.status() == StatusCode::BAD_REQUEST) else {
            return Ok(response);
        };
        // The response to `HEAD` has no body that could name the problem.
        let error = failure(response).await;
        if error.problem().is_some_and(|problem| problem.kind != SESSION_INVALID) {
            return Err(error);
        }
        // Another cluster may have taken the place of the one that the session is of. With this status, nothing was changed.
        let response = self.execute(anew).await?;
        // Only a node that serves keys shows that the session is of no further use.
        let is_served =
            response.status().is_success() || response.status() == StatusCode::NOT_FOUND;
        let is_of_keys =
            response.url().path().contains("/kv/") || response.headers().contains_key(HEADER);
        if is_served && is_of_keys {
            self.sessions.lock().tokens.retain(|known| !sent.contains(known));
            self.sessions.update(&sent, &response);
        }
        Ok(response)
    }

    /// The tokens of the session, merged until they fit into one request. Each concurrent request leaves a token, and a token
    /// grows with the number of members. A request with too many would be refused, and so would all later ones.
    async fn tokens_to_send(&self) -> Result<Vec<HeaderValue>, ClientError> {
        let mut tokens = self.sessions.lock().tokens.clone();
        loop {
            let count = count_fitting(&tokens);
            if count == tokens.len() || count < 2 {
                return Ok(tokens);
            }
            // Boxed: this rare case would otherwise enlarge the future of every request.
            let Some(merged) = Box::pin(self.merge_tokens(&tokens[..count])).await? else {
                return Ok(tokens);
            };
            tokens.splice(..count, [merged]);
        }
    }

    /// Asks the node for one token in place of several. An empty node cannot merge them.
    async fn merge_tokens(
        &self,
        tokens: &[HeaderValue],
    ) -> Result<Option<HeaderValue>, ClientError> {
        // This route does not wait for what the session knows.
        let mut request = Request::new(Method::GET, self.route("health"));
        for token in tokens {
            request.headers_mut().append(HEADER, token.clone());
        }
        let response = self.execute(request).await?;
        self.sessions.update(tokens, &response);
        let mut received = response.headers().get_all(HEADER).iter();
        Ok(received.next().filter(|_| received.next().is_none()).cloned())
    }
}

/// How many of the first tokens fit into one request.
fn count_fitting(tokens: &[HeaderValue]) -> usize {
    let mut bytes = 0;
    let fitting = tokens.iter().take(MAX_TOKENS).take_while(|token| {
        bytes += token.len();
        bytes <= MAX_TOKEN_BYTES
    });
    fitting.count()
}

/// The session that clients share.
#[derive(Debug, Default)]
pub(super) struct Sessions(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The sessions of the last responses. Each covers what its request had sent, so there are as many as requests at the same
    /// time.
    tokens: Vec<HeaderValue>,
    lost_members: Option<String>,
}

impl Sessions {
    pub(super) fn clear(&self) {
        self.lock().tokens.clear();
    }

    /// Replaces what was sent by the session of the response.
    fn update(&self, sent: &[HeaderValue], response: &Response) {
        // A node that is empty repeats all that were sent.
        let received: Vec<&HeaderValue> = response.headers().get_all(HEADER).iter().collect();
        let lost = response.headers().get(LOST);
        // After a loss, nothing may be left of the session.
        if received.is_empty() && lost.is_none() {
            return;
        }
        let mut state = self.lock();
        state.tokens.retain(|known| !sent.contains(known) && !received.contains(&known));
        state.tokens.extend(received.into_iter().cloned());
        if let Some(members) = lost.and_then(|members| members.to_str().ok()) {
            state.lost_members = Some(members.to_owned());
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
