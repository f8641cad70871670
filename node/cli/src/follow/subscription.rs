//! What `watch`, `env` and `render` add to the library's [`Follow`]: the nodes of the options, the messages about them, and
//! the failures that end a command at its start.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use kvs_client::{
    ChangesQuery, Client, ClientError, Endpoint, Endpoints, ErrorClass, ErrorCode, Follow,
    FollowEvent, Selection,
};
use kvs_system::config::Environment;
use tokio::time::{Instant, sleep_until};

use super::scopes::{self, Scopes};
use crate::failure::Failure;
use crate::remote::{self, Address, Remote};
use crate::{CommandResult, output, session};

/// Attempts after which a command that reads once stops waiting for what earlier commands have seen.
const ATTEMPTS_ONCE: usize = 3;
/// A cause has lasted once it has occurred so often in one outage.
const LASTING_FAILURES: u32 = 2;
/// The different causes of one outage that are counted.
const MAX_CAUSES: usize = 100;
/// How often to look for a missing scope. Its return causes no event.
const SCOPE_INTERVAL: Duration = Duration::from_secs(5);

/// What a command does with its node. This decides which failures end its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It prints changes, and fails if no node can be used.
    Changes,
    /// It follows values, and waits for a node that has what earlier commands have seen.
    Values,
    /// It reads values once. It waits for a node, but not for long for what that lacks.
    ValuesOnce,
}

pub(crate) struct Subscription {
    pub(crate) follow: Follow,
    source: Arc<Source>,
    /// Has the session, which continues that of earlier commands.
    pub(super) session: Client,
    purpose: Purpose,
    /// The keys that the command needs.
    pub(super) selection: Selection,
    /// The stream of a command that prints changes.
    query: Option<ChangesQuery>,
    pub(super) scopes: Scopes,
    /// When to look for a missing scope again.
    scopes_due: Instant,
    address_count: usize,
    /// Until the command has what it needs, errors that will not pass end it.
    is_starting: bool,
    is_cut_off: bool,
    /// How often each cause of the present outage has occurred. It is empty until the outage is reported.
    outage: HashMap<String, u32>,
    /// The last failure, with the exit code that it would cause.
    pub(super) last_failure: Option<(String, u8)>,
}

/// Finds the nodes anew for each connection: a node of this machine may come back at another address, and the files
/// with the address, the token and the certificates may change.
struct Source {
    remote: Remote,
    environment: Environment,
    /// The file of the token, if it was empty at the last connection.
    empty_token_file: Mutex<Option<PathBuf>>,
}

impl Endpoints for Source {
    fn list(&self) -> BoxFuture<'_, Result<Vec<Endpoint>, String>> {
        *self.empty_token_file.lock().unwrap_or_else(PoisonError::into_inner) =
            self.remote.empty_token_file(&self.environment);
        let nodes = self.remote.endpoints(&self.environment).map_err(|failure| match failure {
            Failure::Reason { text, .. } => text,
            _ => String::new(),
        });
        Box::pin(std::future::ready(nodes))
    }
}

impl Subscription {
    /// Fails if the options cannot be used. Nothing is sent yet.
    pub(crate) fn new(
        remote: &Remote,
        environment: &Environment,
        purpose: Purpose,
    ) -> Result<Self, Failure> {
        let addresses = remote.addresses(environment)?;
        // The socket is missing while its node does not run.
        if purpose == Purpose::Changes || !matches!(addresses[0], Address::Socket(_)) {
            remote.endpoints(environment)?;
        }
        let mut session = remote::unconnected()?;
        remote.saved_session(environment).resume(&session);
        if purpose == Purpose::Changes {
            session = session.with_optional_session();
        }
        let (remote, environment) = (remote.clone(), environment.clone());
        let source = Arc::new(Source { remote, environment, empty_token_file: Mutex::default() });
        Ok(Self {
            follow: Follow::new(source.clone(), &session),
            source,
            session,
            purpose,
            selection: Selection::default(),
            query: None,
            scopes: Scopes::default(),
            scopes_due: Instant::now(),
            address_count: addresses.len(),
            is_starting: true,
            is_cut_off: false,
            outage: HashMap::new(),
            last_failure: None,
        })
    }

    /// Follows the changes of a query for these prefixes.
    pub(crate) fn watch(&mut self, prefixes: &[&str], query: ChangesQuery) {
        for prefix in prefixes {
            self.selection.add_below(prefix.trim_matches('/'));
        }
        self.query = Some(query);
        self.open_stream();
    }

    /// For a command that prints changes, makes the next connection begin a stream, which continues the present one.
    fn open_stream(&mut self) {
        if let Some(query) = &self.query {
            self.follow.watch(query.clone());
        }
    }

    /// Reports scopes that are missing or have returned. Returns whether one has returned; then a new stream begins.
    pub(super) async fn check_scopes(&mut self) -> Result<bool, ClientError> {
        // The node would record the question as a failed login.
        if !self.source.remote.is_anonymous(&self.source.environment) {
            self.scopes.ask(&mut self.follow).await?;
        }
        self.scopes_due = Instant::now() + SCOPE_INTERVAL;
        let effect = match self.purpose {
            Purpose::Changes => "changes of those keys are not shown",
            _ if self.is_starting => "those keys cannot be read",
            _ => "keeping the last values of those keys",
        };
        let has_returned = self.scopes.report(&self.selection, effect);
        if has_returned {
            self.open_stream();
        }
        Ok(has_returned)
    }

    /// While a scope is missing, returns whether the next connection has other ones. The token is read anew, since the remedy
    /// may have been to replace it.
    pub(super) async fn look_for_scopes(&mut self) -> bool {
        if !self.scopes.is_any_missing() || Instant::now() < self.scopes_due {
            return false;
        }
        let url = self.follow.client().map(|client| client.base_url().clone());
        let mut nodes = self.source.list().await.unwrap_or_default().into_iter();
        let mut have_changed = false;
        if let Some(node) = nodes.find(|node| Some(node.client.base_url()) == url.as_ref())
            && self.scopes.differ_for(&node.client).await
        {
            let placeholder = Follow::new(self.source.clone(), &self.session);
            self.follow = std::mem::replace(&mut self.follow, placeholder).starting_at(node);
            self.open_stream();
            have_changed = true;
        }
        self.scopes_due = Instant::now() + SCOPE_INTERVAL;
        have_changed
    }

    /// Ends the start: from now on, no failure ends the command.
    pub(crate) fn finish_start(&mut self) {
        self.is_starting = false;
        self.follow.finish_start();
    }

    /// Waits until there is a connection, and returns a client of its node.
    pub(crate) async fn connect(&mut self) -> Result<Client, Failure> {
        loop {
            if let Some(client) = self.follow.client() {
                return Ok(client);
            }
            self.next_event().await?;
        }
    }

    /// Returns the next event, or `None` after a failure that the command outlasts or a search for scopes.
    pub(crate) async fn next_event(&mut self) -> Result<Option<FollowEvent>, Failure> {
        let lacks_scope = self.scopes.is_any_missing() && self.follow.client().is_some();
        let event = tokio::select! {
            event = self.follow.next_event() => event,
            () = sleep_until(self.scopes_due), if lacks_scope => {
                self.look_for_scopes().await;
                return Ok(None);
            }
        };
        let event = self.note(event)?;
        if matches!(event, Some(FollowEvent::Connected(_))) {
            if let Err(error) = self.check_scopes().await {
                return self.endure(error).map(|()| None);
            }
            self.confirm();
        }
        Ok(event)
    }

    /// Reports what an event shows about the node. Returns the event, unless it is a failure.
    pub(super) fn note(&mut self, event: FollowEvent) -> Result<Option<FollowEvent>, Failure> {
        match event {
            FollowEvent::Failed(error) => return self.endure(error).map(|()| None),
            FollowEvent::Connected(_) => self.scopes.note_connection(),
            _ => {}
        }
        self.report_contact();
        Ok(Some(event))
    }

    /// Notes that the node has served what the command needs.
    pub(super) fn confirm(&mut self) {
        self.report_contact();
        if let Some(members) = self.session.take_lost_members() {
            output::notice(session::lost_writes(&members));
        }
        self.last_failure = None;
        if !std::mem::take(&mut self.outage).is_empty() {
            output::notice("the node answers again");
        }
    }

    /// Reports the error with which the connection has ended.
    ///
    /// # Errors
    ///
    /// Only during the start.
    pub(crate) fn endure(&mut self, error: ClientError) -> CommandResult {
        // Another server has responded. The address may be wrong, or that of an ingress which lacks its route for now.
        let is_misrouted = matches!(
            error,
            ClientError::UnexpectedAnswer { status: 200 | 300..=399 | 404 | 405, .. }
        );
        let is_refused = error.class() == ErrorClass::Refused && !is_misrouted;
        let failures = self.follow.failures();
        let mut ends_start = is_refused
            || match self.purpose {
                Purpose::Changes => failures >= self.address_count,
                Purpose::Values => false,
                Purpose::ValuesOnce if is_misrouted => failures >= self.address_count,
                Purpose::ValuesOnce => {
                    error.class() == ErrorClass::Behind && failures >= ATTEMPTS_ONCE
                }
            };
        // The text of a problem has the id of its request, and so differs each time.
        let mut cause = error.problem().map(|problem| problem.kind.clone());
        let lacks_scope = error.code() == Some(ErrorCode::ScopeMissing);
        let mut failure = Failure::from(error);
        if lacks_scope {
            failure = failure.map_reason(|text| scopes::with_advice(&text, &self.selection));
        }
        let file = self.source.empty_token_file.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(file) = file.as_ref().filter(|_| is_refused) {
            failure = Failure::new(format!("the token file {} is empty", file.display()));
            cause = None;
            // Another program may have created the file, and is about to write the token.
            ends_start = self.purpose != Purpose::Values;
        }
        drop(file);
        if self.is_starting && ends_start {
            return Err(failure);
        }
        self.report(failure, cause);
        Ok(())
    }

    /// Reports an outage: after the start, only if the first attempt to connect again fails too. Another cause of the same
    /// outage is reported once it has lasted, since a node that restarts passes through several.
    fn report(&mut self, failure: Failure, cause: Option<String>) {
        let Failure::Reason { text, code } = failure else { return };
        let cause = cause.unwrap_or_else(|| text.clone());
        let is_due = if self.outage.is_empty() {
            self.is_starting || self.follow.failures() > 1
        } else {
            self.outage.len() < MAX_CAUSES && self.count(&cause) == LASTING_FAILURES
        };
        if is_due {
            let state = match self.purpose {
                Purpose::Changes => "reconnecting",
                _ if self.is_starting => "waiting for the node",
                _ => "keeping the last values",
            };
            output::notice(format_args!("{text}; {state}"));
            self.outage.insert(cause, LASTING_FAILURES);
        }
        self.last_failure = Some((text, code));
    }

    fn count(&mut self, cause: &str) -> u32 {
        let count = self.outage.entry(cause.to_owned()).or_default();
        *count = count.saturating_add(1);
        *count
    }

    fn report_contact(&mut self) {
        let Some(client) = self.follow.client() else { return };
        let cut_off = self.follow.cut_off();
        match (std::mem::replace(&mut self.is_cut_off, cut_off.is_some()), cut_off) {
            (false, Some(time)) => {
                output::notice(session::cut_off_warning(&client, time.as_secs()));
            }
            (true, None) => {
                output::notice("the data now comes from a node that reaches other members");
            }
            _ => {}
        }
    }
}
