//! The changes below some prefixes, from whichever node can serve them: what `watch`, `env` and `render` share.
//!
//! After any trouble, the stream continues from its cursor on the fittest node, with the token that its file has then. A
//! node that is cut off is used until there is a better one.

use std::future::pending;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use kvs_client::{ChangesQuery, Client, ClientError, Watch, WatchUpdate};
use kvs_system::config::Environment;
use kvs_types::causes::with_root_cause;
use tokio::time::{sleep, timeout};

use super::nodes::Nodes;
use super::outage::Outage;
use super::trouble::{Cause, Trouble};
use crate::failure::Failure;
use crate::remote::{Address, Remote, node_name};
use crate::{CommandResult, output, session};

/// A node that takes longer for a request that needs no work counts as frozen.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);
/// How often to check for that while a request takes long.
const LIVENESS_INTERVAL: Duration = Duration::from_secs(1);
/// The status of a request with a cursor from which the node cannot continue.
const CURSOR_UNKNOWN: u16 = 409;
/// Attempts after which a command that reads once stops waiting for what earlier commands have seen.
const ATTEMPTS_ONCE: u32 = 3;

/// What a command does with its node. This decides which troubles end its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It prints changes, and fails if no node can be used.
    Changes,
    /// It follows values, and waits for a node that has what earlier commands have seen.
    Values,
    /// It reads values once. It waits for a node, but not for long for what that lacks.
    ValuesOnce,
}

pub(crate) struct Subscription<'a> {
    nodes: Nodes<'a>,
    purpose: Purpose,
    /// `None` while there is no connection.
    client: Option<Client>,
    /// What the next call of [`Self::connect`] begins to watch.
    query: Option<ChangesQuery>,
    stream: Option<Watch>,
    is_cut_off: bool,
    /// For a better node, while this one is cut off.
    search: Option<LocalBoxFuture<'a, Address>>,
    outage: Outage,
    /// Until the command has what it needs, errors that will not pass end it.
    is_starting: bool,
    /// The last trouble, with the exit code that it would cause.
    pub(super) last_failure: Option<(String, u8)>,
}

impl<'a> Subscription<'a> {
    pub(crate) fn new(remote: &'a Remote, environment: &'a Environment, purpose: Purpose) -> Self {
        Self {
            nodes: Nodes::new(remote, environment),
            purpose,
            client: None,
            query: None,
            stream: None,
            is_cut_off: false,
            search: None,
            outage: Outage::default(),
            is_starting: true,
            last_failure: None,
        }
    }

    /// Changes what is watched, from the next call of [`Self::connect`] on. If there is a stream, the new one continues from
    /// its cursor.
    pub(crate) fn watch(&mut self, query: ChangesQuery) {
        self.query = Some(match &self.stream {
            Some(stream) => query.after(stream.cursor()),
            None => query,
        });
    }

    /// Ends the start: from now on, no trouble ends the command.
    pub(crate) fn finish_start(&mut self) {
        self.is_starting = false;
    }

    /// Opens the stream unless it is open. Reads with the returned client then miss no change.
    pub(crate) async fn connect(&mut self) -> Result<Client, Trouble> {
        let is_new = self.client.is_none();
        let connected = match self.client.take() {
            Some(client) => client,
            None => self.nodes.connect(self.is_starting).await?,
        };
        // A node that was emptied and has founded a store of its own must not take the place of the others.
        let accepts_any_store = self.is_starting || self.nodes.is_store_replaced();
        let mut client =
            if accepts_any_store { connected.clone() } else { connected.with_strict_session() };
        // The node that has the missing writes may be lost for good, and this one may have newer changes.
        if !self.is_starting || self.purpose == Purpose::Changes {
            client = client.with_optional_session();
        }
        if let Some(query) = self.query.clone() {
            // Nodes limit the streams of a caller.
            self.stream = None;
            self.stream = Some(in_time(&client, client.watch_with(query)).await?);
            self.query = None;
        } else if let Some(stream) = self.stream.as_mut().filter(|_| is_new) {
            in_time(&client, stream.reconnect_to(&client)).await?;
            let cursor = stream.cursor().filter(|_| client.is_behind() && !accepts_any_store);
            if let Some(cursor) = cursor {
                check_store(&client, cursor).await?;
            }
        }
        self.client = Some(connected);
        if is_new && self.stream.is_some() {
            self.note_contact(client.cut_off());
        }
        Ok(client)
    }

    /// Waits for a request of the client, unless its node freezes and there is another one.
    pub(crate) async fn unless_frozen<T>(
        &self,
        client: &Client,
        request: impl Future<Output = T>,
    ) -> Result<T, Trouble> {
        let frozen = async {
            loop {
                sleep(LIVENESS_INTERVAL).await;
                // If packets are dropped, the attempt to connect times out first.
                let alive = timeout(RESPONSE_TIMEOUT, client.livez()).await;
                if matches!(alive, Err(_) | Ok(Err(ClientError::Connect { .. }))) {
                    return no_response(client);
                }
            }
        };
        tokio::select! {
            response = request => Ok(response),
            trouble = frozen, if self.nodes.has_several() => Err(trouble),
        }
    }

    /// Notes that the node has served what the command needs.
    pub(crate) fn confirm(&mut self) {
        let Some(client) = self.client.clone() else { return };
        if self.stream.is_none() {
            self.note_contact(client.cut_off());
        }
        if let Some(members) = client.take_lost_members() {
            output::notice(session::lost_writes(&members));
        }
        self.nodes.note_success(self.is_cut_off);
        self.last_failure = None;
        if self.outage.end() {
            output::notice("the node answers again");
        }
    }

    /// Whether nodes of another store would be recognized. That takes a session, which only a read of a key begins.
    pub(super) fn has_session(&self) -> bool {
        self.client.as_ref().is_some_and(|client| client.session().is_some())
    }

    /// Whether the cluster has been replaced, so that nothing counts that was read before. [`Self::confirm`] ends that.
    pub(super) fn is_store_replaced(&self) -> bool {
        self.nodes.is_store_replaced()
    }

    /// Waits for an event about keys. The wait can be dropped and loses nothing.
    pub(crate) async fn next_event(&mut self) -> Result<WatchUpdate, Trouble> {
        loop {
            let update = tokio::select! {
                // Events that were received come first: values that expire together share a cursor.
                biased;
                update = next_update(self.stream.as_mut()) => update?,
                address = search_result(self.search.as_mut()) => {
                    self.search = None;
                    self.nodes.change_to(address);
                    return Err(Trouble::new(Failure::new("the node is cut off"), Cause::CutOff));
                }
            };
            match update {
                WatchUpdate::CutOff(time) => self.note_contact(Some(time)),
                WatchUpdate::InContact => self.note_contact(None),
                event => return Ok(event),
            }
        }
    }

    fn note_contact(&mut self, cut_off: Option<Duration>) {
        let was_cut_off = std::mem::replace(&mut self.is_cut_off, cut_off.is_some());
        let Some((time, client)) = cut_off.zip(self.client.as_ref()) else {
            self.search = None;
            if was_cut_off {
                output::notice("the data now comes from a node that reaches other members");
            }
            return;
        };
        if !was_cut_off {
            output::notice(session::cut_off_warning(client, time.as_secs()));
        }
        if self.search.is_none() {
            self.search = Some(Box::pin(self.nodes.search()));
        }
    }

    /// Ends the connection, and waits before the next one.
    ///
    /// # Errors
    ///
    /// Only during the start.
    pub(crate) async fn endure(&mut self, trouble: Trouble) -> CommandResult {
        let Trouble { failure, cause } = match &self.nodes.empty_token_file {
            // Another program may have created the file, and is about to write the token.
            Some(file) if trouble.cause == Cause::Lasting => {
                let reason = format!("the token file {} is empty", file.display());
                let cause =
                    if self.purpose == Purpose::Values { Cause::Passing } else { Cause::Lasting };
                Trouble::new(Failure::new(reason), cause)
            }
            _ => trouble,
        };
        (self.client, self.search) = (None, None);
        if cause == Cause::CutOff {
            return Ok(());
        }
        self.nodes.note_failure(cause);
        let wait = self.outage.add_failure();
        if self.is_starting && self.ends_start(cause) {
            return Err(failure);
        }
        self.report(failure);
        // All commands that lost the same node would come back in step.
        sleep(wait.mul_f64(rand::random_range(0.5..1.0))).await;
        Ok(())
    }

    fn ends_start(&self, cause: Cause) -> bool {
        cause == Cause::Lasting
            || match self.purpose {
                Purpose::Changes => self.nodes.have_all_failed(),
                Purpose::Values => false,
                Purpose::ValuesOnce => {
                    cause == Cause::Behind && self.outage.failures >= ATTEMPTS_ONCE
                }
            }
    }

    /// Reports an outage once. Later on, only if the first attempt to connect again fails too.
    fn report(&mut self, failure: Failure) {
        let Failure::Reason { text, code } = failure else { return };
        if !self.outage.is_reported && (self.is_starting || self.outage.failures > 1) {
            let state = match self.purpose {
                Purpose::Changes => "reconnecting",
                _ if self.is_starting => "waiting for the node",
                _ => "keeping the last values",
            };
            output::notice(format_args!("{text}; {state}"));
            self.outage.is_reported = true;
        }
        self.last_failure = Some((text, code));
    }
}

async fn next_update(stream: Option<&mut Watch>) -> Result<WatchUpdate, Trouble> {
    let Some(stream) = stream else { return pending().await };
    match stream.next_update().await {
        Some(update) => update.map_err(|error| Trouble::passing(with_root_cause(&error))),
        None => Err(Trouble::passing("the node has ended the stream of changes")),
    }
}

async fn search_result(search: Option<&mut LocalBoxFuture<'_, Address>>) -> Address {
    match search {
        Some(search) => search.await,
        None => pending().await,
    }
}

/// Fails if a node that lacks a part of the session does not know the cursor either. It then has a store that was restored
/// or founded apart. If that has the same cluster file, the node takes the session for one of its own.
async fn check_store(client: &Client, cursor: &str) -> Result<(), Trouble> {
    let query = ChangesQuery::new([""]).after(Some(cursor));
    let poll = async { Ok(client.poll_changes(&query, Some(1), 0).await.err()) };
    if in_time(client, poll).await?.is_some_and(|error| error.status() == Some(CURSOR_UNKNOWN)) {
        let reason = format!("{} has another store, or has lost writes", node_name(client));
        return Err(Trouble::new(Failure::new(reason), Cause::OtherStore));
    }
    Ok(())
}

/// Waits for a request that needs no work.
async fn in_time<T>(
    client: &Client,
    opening: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, Trouble> {
    Ok(timeout(RESPONSE_TIMEOUT, opening).await.map_err(|_elapsed| no_response(client))??)
}

fn no_response(client: &Client) -> Trouble {
    Trouble::passing(format!("{} does not respond", node_name(client)))
}
