//! A watch that reconnects by itself. Live copies, the command line and the operator all follow keys with it.
//!
//! After a failure, the stream continues from its cursor on the fittest node of the same store. A node that is cut off is
//! used until there is a better one.

mod copying;
pub(crate) mod listing;
pub(crate) mod read;
mod rotation;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, OptionFuture};
use kvs_types::causes::with_root_cause;
use tokio::time::{Instant, sleep, timeout};

use self::rotation::Rotation;
use super::Client;
use super::endpoint::SESSION_WAIT;
use super::pace::paced;
use super::retry;
use super::servers::{SECOND, Servers};
use super::watch::Received;
use crate::{
    ChangesQuery, ClientError, Endpoint, Endpoints, ErrorClass, ErrorCode, Watch, WatchUpdate,
};

/// The time of three heartbeats.
const MAX_SILENCE: Duration = Duration::from_secs(6);
/// A connection that lasts this long ends an outage.
const STABLE_AFTER: Duration = Duration::from_secs(5);
/// How long the follower of a client waits for servers that fail, while the others have another store. After a restore, one
/// may be dead for good. The wait outlasts a restart, during which one wrong address must not lead to another store.
const STORE_WAIT: Duration = Duration::from_mins(1);
/// The status of a request with a cursor from which the node cannot continue.
const CURSOR_UNKNOWN: u16 = 409;

/// A [`Watch`] that continues on the next server when its node is down, frozen or cut off. It changes to another store than
/// that of its session only if all servers have another one or, for [`Client::follow`], if the rest have failed for a minute.
pub struct Follow {
    /// Has the session and the options of all requests.
    client: Client,
    rotation: Rotation,
    /// What the next connection begins to watch.
    query: Option<ChangesQuery>,
    watch: Option<Watch>,
    connection: Option<Connection>,
    is_starting: bool,
    /// Those of [`Self::failures`] that came after the last update.
    interruptions: usize,
    /// A node that takes longer for a request counts as frozen. The time doubles with each such request.
    patience: Duration,
}

/// An update of the keys, or a change of the state of a [`Follow`].
#[derive(Debug)]
#[non_exhaustive]
pub enum FollowEvent {
    /// The stream is open on this node, so reads from now on miss no change.
    Connected(Endpoint),
    /// The node has sent an update.
    Update(WatchUpdate),
    /// The node is cut off, and the next connection is to a better one.
    Leaving,
    /// The connection or the attempt to connect has failed. Another attempt follows.
    Failed(ClientError),
    /// No node serves the store of the session any longer. A new session begins, and nothing counts that was read before.
    StoreReplaced,
}

struct Connection {
    since: Instant,
    /// Whether the node lacked a part of the session at the last read.
    is_behind: bool,
    /// For how long the node had reached no other member, and when it reported that.
    cut_off: Option<(Duration, Instant)>,
    /// For how long the keys at an edge had not followed its hub at the last read, and when that was.
    stale: Option<(Duration, Instant)>,
    /// The search for a better node, while this one is cut off.
    search: Option<BoxFuture<'static, Endpoint>>,
}

impl Client {
    /// As [`Client::watch_with`], for a stream that reconnects for as long as it takes.
    pub async fn follow(&self, query: ChangesQuery) -> Result<Follow, ClientError> {
        let watch = self.watch_with(query).await?;
        let servers = Servers::of(self);
        let mut follow = Follow::of(self).starting_at(servers.endpoint(servers.current()));
        (follow.watch, follow.connection) = (Some(watch), Some(Connection::new()));
        follow.finish_start();
        Ok(follow)
    }
}

impl fmt::Debug for Follow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Follow").field("watch", &self.watch).finish_non_exhaustive()
    }
}

impl Follow {
    /// A follower of the nodes of `source`, which shares the session of `client`. It connects in [`Self::next_event`].
    ///
    /// Until [`Self::finish_start`], it accepts any store, and requires a node that has what the session has seen, unless that is
    /// [optional](Client::with_optional_session). Afterwards, it waits without a limit for nodes that may have its store.
    pub fn new(source: Arc<dyn Endpoints>, client: &Client) -> Self {
        Self {
            client: Client { last_response: Arc::default(), ..client.clone() },
            rotation: Rotation::new(source),
            query: None,
            watch: None,
            connection: None,
            is_starting: true,
            interruptions: 0,
            patience: MAX_SILENCE,
        }
    }

    /// A follower of the servers of a client. It has a copy of the session, since the application may use another node.
    pub(super) fn of(client: &Client) -> Self {
        let own = Client { sessions: Arc::default(), ..client.clone() };
        own.join_session(&client.session().unwrap_or_default());
        let mut follow = Self::new(Servers::of(client), &own);
        follow.rotation.store_wait = STORE_WAIT;
        follow
    }

    /// Makes the first connection to this node, without asking the source.
    #[must_use]
    pub fn starting_at(mut self, node: Endpoint) -> Self {
        self.rotation.current = Some(node);
        self
    }

    /// Sets what is watched, which takes a new connection. If there was a stream, the new one continues from its cursor.
    pub fn watch(&mut self, query: ChangesQuery) {
        self.query = Some(match self.cursor() {
            None => query,
            cursor => query.after(cursor),
        });
        // Nodes limit the streams of a caller.
        self.watch = None;
        self.disconnect();
    }

    /// From now on, refuses nodes of other stores, and accepts those that lack a part of the session.
    pub const fn finish_start(&mut self) {
        self.is_starting = false;
    }

    /// Waits for the next update, and logs each outage once. The wait can be dropped and loses nothing.
    ///
    /// # Errors
    /// Only if a node refuses the stream, for example for a revoked token.
    pub async fn next(&mut self) -> Result<WatchUpdate, ClientError> {
        loop {
            match self.next_event().await {
                FollowEvent::Update(update) => {
                    self.interruptions = 0;
                    return Ok(update);
                }
                FollowEvent::Failed(error) if self.is_refused(&error) => return Err(error),
                FollowEvent::Failed(error) => self.log_outage(&error),
                _ => {}
            }
        }
    }

    /// As [`Self::next`], and also returns each change of the connection.
    pub async fn next_event(&mut self) -> FollowEvent {
        loop {
            if let Some(Received::Event(event)) = self.step().await {
                return event;
            }
        }
    }

    /// The cursor with which another stream can continue.
    pub fn cursor(&self) -> Option<&str> {
        match &self.query {
            Some(query) => query.after.as_deref(),
            None => self.watch.as_ref()?.cursor(),
        }
    }

    /// A client of the stream's node, while there is a connection.
    pub fn client(&self) -> Option<Client> {
        let client = self.client_of(self.rotation.current.as_ref()?);
        // Otherwise, each read would wait for the session and delay the changes.
        Some(if self.connection.as_ref()?.is_behind { client.with_session_wait(0) } else { client })
    }

    /// Waits for a request of [`Self::client`], and leaves the node if it fails or freezes.
    pub async fn request<T>(
        &mut self,
        request: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        let result = timeout(self.patience, request).await.unwrap_or_else(|_elapsed| {
            self.patience = self.patience.saturating_mul(2);
            Err(self.no_response())
        });
        result.map_err(|error| self.leave(error))
    }

    /// For how long the node has reached no other member, if it is cut off.
    pub fn cut_off(&self) -> Option<Duration> {
        let (time, reported_at) = self.connection.as_ref()?.cut_off?;
        Some(time.saturating_add(reported_at.elapsed()))
    }

    /// For how long the keys have not followed their owner, if the node is an edge that is not in sync with its hub.
    pub(super) fn stale(&self) -> Option<Duration> {
        let at_read = self.connection.as_ref()?.stale;
        let (age, reported_at) = self.watch.as_ref().map_or(at_read, |watch| watch.stale)?;
        Some(age.saturating_add(reported_at.elapsed()))
    }

    /// The number of failures since the last connection that lasted some seconds.
    pub const fn failures(&self) -> usize {
        self.rotation.failures
    }

    /// Whether the last failure is a reason to give up. The response of another server is one only at the start, once each
    /// address has been tried.
    pub(super) fn is_refused(&self, error: &ClientError) -> bool {
        if retry::is_misrouted(error) {
            return self.is_starting && self.rotation.failures >= self.rotation.count;
        }
        error.class() == ErrorClass::Refused
    }

    /// Connects, or waits up to a second for an event.
    pub(super) async fn step(&mut self) -> Option<Received<FollowEvent>> {
        let result = match self.connection {
            Some(_) => self.receive().await,
            None => self.connect().await.map(|event| event.map(Received::Event)),
        };
        result.unwrap_or_else(|error| Some(Received::Event(FollowEvent::Failed(self.leave(error)))))
    }

    /// Leaves the node because of an error, and returns that.
    pub(super) fn leave(&mut self, error: ClientError) -> ClientError {
        self.disconnect();
        let retry_after = self.client.last_response().retry_after.take().unwrap_or_default();
        self.rotation.note_failure(error.class(), retry_after);
        error
    }

    pub(super) fn forget_session(&self) {
        self.client.sessions.clear();
    }

    async fn receive(&mut self) -> Result<Option<Received<FollowEvent>>, ClientError> {
        let Some(connection) = &mut self.connection else { return Ok(None) };
        if connection.cut_off.is_some() && connection.search.is_none() {
            connection.search = Some(self.rotation.search());
        }
        let update = tokio::select! {
            // Events that were received come first: values that expire together share a cursor.
            biased;
            Some(update) = OptionFuture::from(self.watch.as_mut().map(Watch::receive)) => update,
            Some(better) = OptionFuture::from(connection.search.as_mut()) => {
                self.rotation.current = Some(better);
                self.disconnect();
                return Ok(Some(Received::Event(FollowEvent::Leaving)));
            }
            () = sleep(paced(SECOND)) => return Ok(None),
        };
        let update = match update {
            Some(update) => update.map_err(|error| with_root_cause(&error)),
            None => Err("the node has ended the stream of changes".to_owned()),
        };
        let update = match update.map_err(retry::unavailable)? {
            Received::Event(update) => update,
            Received::Mark(mark) => return Ok(Some(Received::Mark(mark))),
        };
        match update {
            WatchUpdate::CutOff(time) => connection.note_contact(Some(time)),
            WatchUpdate::InContact => connection.note_contact(None),
            _ => {}
        }
        Ok(Some(Received::Event(FollowEvent::Update(update))))
    }

    async fn connect(&mut self) -> Result<Option<FollowEvent>, ClientError> {
        // A live copy has to remove expired values during a long pause too.
        let pause = self.rotation.retry_at.saturating_duration_since(Instant::now());
        if !pause.is_zero() {
            sleep(pause.min(SECOND)).await;
            return Ok(None);
        }
        // After the start, a node in contact is better than one that has the session and is cut off.
        let session = self.client.session().filter(|_| self.is_starting).unwrap_or_default();
        let Some(node) = self.rotation.choose(&session).await? else {
            self.forget_session();
            self.keep_store(false);
            return Ok(Some(FollowEvent::StoreReplaced));
        };
        let client = self.client_of(&node);
        let opened = timeout(MAX_SILENCE, self.open(&client, &node.name)).await;
        if opened.is_err() && self.rotation.count == 1 && node.is_looking_up() {
            // The name server is slow, and there is no other node to try.
            return Ok(None);
        }
        opened.map_err(|_elapsed| self.no_response())??;
        let connection = self.connection.insert(Connection::new());
        connection.note_contact(client.cut_off().filter(|_| self.watch.is_some()));
        self.rotation.note_connection(connection.cut_off.is_some());
        Ok(Some(FollowEvent::Connected(node)))
    }

    async fn open(&mut self, client: &Client, name: &str) -> Result<(), ClientError> {
        if let Some(query) = self.query.clone() {
            self.watch = Some(client.watch_with(query).await?);
            self.query = None;
        } else if let Some(watch) = &mut self.watch {
            watch.reconnect_to(client).await.map_err(|error| match error.code() {
                Some(ErrorCode::CursorUnknown) => retry::other_store(name),
                _ => error,
            })?;
        }
        let Some(watch) = &mut self.watch else { return Ok(()) };
        // A node that lacks a part of the session and does not know the cursor either has a store that was restored or founded
        // apart. If that has the same cluster file, the node takes the session for one of its own.
        if !self.is_starting && client.is_behind() && is_unknown(client, watch.position()).await {
            return Err(retry::other_store(name));
        }
        Ok(())
    }

    /// Logs once the first attempt to connect again has failed too.
    fn log_outage(&mut self, error: &ClientError) {
        self.interruptions = self.failures().min(self.interruptions + 1);
        if self.interruptions == 2 {
            let query = self.query.as_ref().or(self.watch.as_ref().map(|watch| &watch.query));
            let prefixes = query.map_or_default(|query| query.prefixes.join(", "));
            log::warn!("the watch of {prefixes:?} is interrupted: {}", with_root_cause(error));
        }
    }

    fn client_of(&self, node: &Endpoint) -> Client {
        let mut client = node.client_like(&self.client).with_session_wait(SESSION_WAIT);
        // A node that was emptied and has founded a store of its own must not take the place of the others.
        client.is_session_strict |= !self.is_starting;
        // The node that has the missing writes may be lost for good, and this one may have newer changes.
        let is_optional = !self.is_starting || client.is_behind.is_some();
        if is_optional { client.with_optional_session() } else { client }
    }

    fn disconnect(&mut self) {
        if self.connection.take().is_some_and(|ended| ended.since.elapsed() > STABLE_AFTER) {
            self.rotation.forget_failures();
        }
    }

    fn no_response(&self) -> ClientError {
        let name = self.rotation.current.as_ref().map_or("the node".to_owned(), Endpoint::describe);
        retry::unavailable(format!("{name} does not respond"))
    }
}

/// Whether the node cannot continue from a cursor.
async fn is_unknown(client: &Client, cursor: Option<&str>) -> bool {
    let query = ChangesQuery::new([""]).after(cursor);
    let is_refusal = |error: ClientError| error.status() == Some(CURSOR_UNKNOWN);
    cursor.is_some() && client.poll_changes(&query, Some(1), 0).await.is_err_and(is_refusal)
}

impl Connection {
    fn new() -> Self {
        Self { since: Instant::now(), is_behind: false, cut_off: None, stale: None, search: None }
    }

    fn note_contact(&mut self, cut_off: Option<Duration>) {
        self.cut_off = cut_off.map(|time| (time, Instant::now()));
        self.search = self.search.take().filter(|_| cut_off.is_some());
    }
}
