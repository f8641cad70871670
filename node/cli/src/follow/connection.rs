//! The node that a command reads from, wherever it is now.

use std::time::Duration;

use kvs_client::{Client, ClientError};
use kvs_system::config::Environment;
use tokio::time::Instant;

use crate::failure::Failure;
use crate::remote::{Address, Remote};

/// The problem of a node that lacks something that this client has read from another one.
const BEHIND: &str = "urn:kvs:problem:session-behind";
/// For how long to insist on it. The other node may be lost for good, and this one may have newer changes.
const MAX_TIME_BEHIND: Duration = Duration::from_secs(30);

/// Why the node cannot be used now.
pub(super) struct Trouble {
    pub(super) failure: Failure,
    /// Whether it may end without a change of the command.
    pub(super) may_pass: bool,
    is_behind: bool,
}

impl Trouble {
    pub(super) fn stream_ended() -> Self {
        let failure = Failure::not_running("the node has ended the stream of changes");
        Self { failure, may_pass: true, is_behind: false }
    }
}

impl From<ClientError> for Trouble {
    fn from(error: ClientError) -> Self {
        let may_pass = match &error {
            ClientError::Connect { .. } | ClientError::Interrupted { .. } => true,
            error => error.status().is_some_and(|status| status >= 500 || status == 429),
        };
        let is_behind = error.problem().is_some_and(|problem| problem.kind == BEHIND);
        Self { failure: error.into(), may_pass, is_behind }
    }
}

/// Finds the node for each new connection, since it may have moved.
pub(super) struct Connection<'a> {
    remote: &'a Remote,
    environment: &'a Environment,
    current: Option<Current>,
    /// Which of several addresses to use.
    choice: usize,
    /// Since when the only nodes that answer lack something that an earlier response had.
    behind_since: Option<Instant>,
    /// Whether responses may have older values than earlier ones, since there was no end of that.
    pub(super) is_behind: bool,
}

struct Current {
    address: Address,
    token: Option<String>,
    client: Client,
    /// Whether the node answered when it was last used.
    is_usable: bool,
}

impl<'a> Connection<'a> {
    pub(super) fn new(remote: &'a Remote, environment: &'a Environment) -> Self {
        Self { remote, environment, current: None, choice: 0, behind_since: None, is_behind: false }
    }

    /// A client that continues the session of the last one: no node answers with older values.
    pub(super) fn client(&mut self) -> Result<Client, Trouble> {
        if let Some(current) = self.current.as_ref().filter(|current| current.is_usable) {
            return Ok(current.client.clone());
        }
        let fatal = |failure| Trouble { failure, may_pass: false, is_behind: false };
        let mut addresses = self.remote.addresses(self.environment).map_err(fatal)?;
        let address = addresses.swap_remove(self.choice % addresses.len());
        let token = self.remote.token(self.environment).map_err(fatal)?;
        if let Some(current) = &mut self.current
            && (&current.address, &current.token) == (&address, &token)
        {
            current.is_usable = true;
            return Ok(current.client.clone());
        }
        // The socket is missing while its node does not run.
        let may_pass = matches!(address, Address::Socket(_));
        let client = self.remote.connect(&address, token.as_deref(), self.environment);
        let client = client.map_err(|failure| Trouble { may_pass, ..fatal(failure) })?;
        match &self.current {
            Some(last) => client.join_session(&last.client.session().unwrap_or_default()),
            None if !self.is_behind => self.remote.resume_session(&client, self.environment),
            None => {}
        }
        self.current = Some(Current { address, token, client: client.clone(), is_usable: true });
        Ok(client)
    }

    /// Prepares the next attempt: with the next address, if there are several, and with a new token, if there is one.
    pub(super) fn change(&mut self, trouble: &Trouble) {
        self.choice = self.choice.wrapping_add(1);
        if let Some(current) = &mut self.current {
            current.is_usable = false;
        }
        if trouble.is_behind
            && self.behind_since.get_or_insert_with(Instant::now).elapsed() > MAX_TIME_BEHIND
        {
            // Begins a new session.
            self.current = None;
            self.is_behind = true;
        }
    }

    /// Notes that the node has answered.
    pub(super) fn confirm(&mut self) {
        self.behind_since = None;
    }
}
