//! Streams of changes, which can be resumed.

pub(super) mod copying;
mod shown;

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use reqwest::{Method, Response, Url, header::ACCEPT};
use serde::Deserialize;
use tokio::time::{Instant, timeout_at};

use self::copying::{Mark, NO_SETTLING, Standing, Start};
use self::shown::{Novelty, Shown};
use super::{Client, add_parameter, content_type, seconds, via};
use crate::transport::Via;
use crate::{
    Change, ChangesQuery, ClientError, HEARTBEAT_HEADER, Reset,
    sse::{Event, Parser},
};

pub(super) const EVENT_STREAM: &str = "text/event-stream";
/// The seconds between heartbeats that a watch asks for.
const HEARTBEAT: u32 = 2;
/// A stream fails after this many missing heartbeats.
const MISSED_HEARTBEATS: u32 = 3;

/// The data of the event `cut-off`.
#[derive(Deserialize)]
struct Outage {
    seconds: u64,
}

/// An event of a [`Watch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchEvent {
    /// A key changed.
    Change(Change),
    /// The node does not know the cursor of the watch, for example because its store was replaced. Changes may be missing:
    /// read the prefix again, then continue.
    Reset(Reset),
}

/// An event of a [`Watch`] with all that the node has sent, or news of that node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WatchUpdate {
    /// A key changed.
    Change(Change),
    /// A change that follows a reset, and is older than one of its key before the reset: the node lacks that one, or it was
    /// lost. [`Watch::next`] returns it like any other change.
    Older(Change),
    /// See [`WatchEvent::Reset`].
    Reset(Reset),
    /// All keys have been sent, after [`ChangesQuery::START`] or a reset.
    CaughtUp,
    /// The node has reached no other member for this time. The stream goes on, but lacks the writes of other nodes.
    CutOff(Duration),
    /// The node reaches another member again.
    InContact,
}

/// What a stream delivers. Only that of a copy has marks.
pub(super) enum Received<T> {
    Event(T),
    Mark(Mark),
}

/// A stream of the changes at and below some prefixes.
///
/// If it ends or fails, [`Watch::reconnect`] continues after the last event, and [`Watch::reconnect_to`] does so on another
/// node. The caller decides when and how often to reconnect. Changes that are not newer than the last one of their key are
/// skipped, until a [`WatchEvent::Reset`].
pub struct Watch {
    client: Client,
    pub(super) query: ChangesQuery,
    url: Url,
    cursor: Option<String>,
    parser: Parser,
    chunks: BoxStream<'static, reqwest::Result<Bytes>>,
    /// How long the stream may be silent. There is no limit unless the response promises heartbeats, since a proxy may remove that header.
    max_silence: Option<Duration>,
    /// Since when the caller waits for the next chunk.
    waiting_since: Option<Instant>,
    /// Whether the end of the last chunk has yet to be marked.
    is_reading: bool,
    pub(super) start: Start,
    pub(super) standing: Standing,
    /// The last time that a node has sent, in Unix milliseconds, and when it arrived.
    pub(super) node_time: Option<(u64, Instant)>,
    /// The age that an edge has reported for the keys on this connection, and when that arrived.
    pub(super) stale: Option<(Duration, Instant)>,
    /// The ids of the roll calls that have arrived with the last marks.
    pub(super) calls: Vec<String>,
    via: Option<Via>,
    shown: Shown,
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { url, cursor, .. } = self;
        f.debug_struct("Watch").field("url", &url.as_str()).field("cursor", cursor).finish()
    }
}

impl Client {
    /// Watches a prefix for changes after `cursor`, or from now on. An empty prefix is the root.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if the caller may not read the prefix, or too many streams are open.
    pub async fn watch(&self, prefix: &str, cursor: Option<&str>) -> Result<Watch, ClientError> {
        self.watch_with(ChangesQuery::new([prefix]).after(cursor)).await
    }

    /// As [`Client::watch`], for several prefixes, with values, or beginning with the keys that exist.
    pub async fn watch_with(&self, query: ChangesQuery) -> Result<Watch, ClientError> {
        let mut watch = Watch {
            client: self.clone(),
            url: self.base.clone(),
            cursor: query.after.clone().filter(|after| after != ChangesQuery::NOW),
            query,
            parser: Parser::default(),
            chunks: stream::empty().boxed(),
            max_silence: None,
            waiting_since: None,
            is_reading: false,
            start: Start::default(),
            standing: Standing::default(),
            node_time: None,
            stale: None,
            calls: Vec::new(),
            via: None,
            shown: Shown::default(),
        };
        watch.reconnect().await?;
        Ok(watch)
    }
}

impl Watch {
    /// The cursor for [`Client::watch`] to continue later. `None` until the node has sent one.
    pub fn cursor(&self) -> Option<&str> {
        self.cursor.as_deref()
    }

    /// Waits for the next event. `None` if the node has ended the stream. If the connection fails while an event is received,
    /// the event is sent again after [`Watch::reconnect`]. The wait can be dropped and loses nothing.
    ///
    /// # Errors
    /// [`ClientError::Interrupted`] if the connection fails or times out. [`ClientError::UnexpectedAnswer`] for an invalid
    /// event, and if the node's heartbeats are missing for 6 seconds.
    pub async fn next(&mut self) -> Option<Result<WatchEvent, ClientError>> {
        loop {
            match self.next_update().await? {
                Ok(WatchUpdate::Change(change) | WatchUpdate::Older(change)) => {
                    return Some(Ok(WatchEvent::Change(change)));
                }
                Ok(WatchUpdate::Reset(reset)) => return Some(Ok(WatchEvent::Reset(reset))),
                Ok(WatchUpdate::CaughtUp | WatchUpdate::CutOff(_) | WatchUpdate::InContact) => {}
                Err(error) => return Some(Err(error)),
            }
        }
    }

    /// As [`Watch::next`], with the values of changes. Also returns when the node is cut off from its cluster, and when
    /// that ends.
    pub async fn next_update(&mut self) -> Option<Result<WatchUpdate, ClientError>> {
        loop {
            match self.receive().await? {
                Ok(Received::Event(update)) => return Some(Ok(update)),
                Ok(Received::Mark(_)) => {}
                Err(error) => return Some(Err(error)),
            }
        }
    }

    pub(super) async fn receive(&mut self) -> Option<Result<Received<WatchUpdate>, ClientError>> {
        loop {
            match self.parse() {
                Ok(Some(received)) => return Some(Ok(received)),
                Ok(None) => {}
                Err(detail) => return Some(Err(self.unexpected(detail))),
            }
            if std::mem::take(&mut self.is_reading) && self.query.copying.is_some() {
                let is_within_event = self.parser.is_within_event();
                return Some(Ok(Received::Mark(Mark::EndOfRead { is_within_event })));
            }
            match self.next_chunk().await? {
                Ok(chunk) => self.parser.push(&chunk),
                Err(error) => return Some(Err(error)),
            }
        }
    }

    /// Closes the stream and opens it again, after the last event.
    ///
    /// # Errors
    /// As [`Client::watch`]. You can try again later.
    pub async fn reconnect(&mut self) -> Result<(), ClientError> {
        // Nodes limit the streams of a caller.
        (self.chunks, self.parser) = (stream::empty().boxed(), Parser::new(self.query.values));
        self.url = self.query.url(&self.client)?;
        let response = self.open().await?;
        let kind = content_type(&response);
        if !kind.is_some_and(|kind| kind.starts_with(EVENT_STREAM)) {
            let detail = format!("expected {EVENT_STREAM}, received {kind:?}");
            let status = response.status().as_u16();
            return Err(ClientError::unexpected(self.url.clone(), status, detail));
        }
        if self.query.copying.is_some() && !copying::is_applied(response.headers(), "settle") {
            let error = ClientError::unexpected(self.url.clone(), 200, NO_SETTLING);
            return Err(error.through(via(&response).as_ref()));
        }
        let heartbeat = seconds(&response, HEARTBEAT_HEADER);
        self.max_silence = heartbeat.map(|interval| interval * MISSED_HEARTBEATS);
        (self.waiting_since, self.is_reading, self.stale) = (None, false, None);
        self.standing = Standing::default();
        let lists_all = self.is_at_start();
        if let Some(preferences) = &mut self.query.copying {
            self.start = preferences.open(response.headers(), lists_all);
        }
        (self.via, self.chunks) = (via(&response), response.bytes_stream().boxed());
        // Without heartbeats, nothing would limit the wait.
        if self.cursor.is_none() && heartbeat.is_some() {
            self.cursor = self.first_id().await?;
        }
        Ok(())
    }

    /// Waits for the position with which a node begins its stream. If the node failed before that, the watch would continue
    /// from the present of the next one, and miss the changes in between.
    async fn first_id(&mut self) -> Result<Option<String>, ClientError> {
        let mut start = Vec::new();
        while !start.contains(&b'\n') {
            let chunk = self.next_chunk().await;
            let ended = || self.unexpected("the stream has ended without a position".to_owned());
            let chunk = chunk.ok_or_else(ended)??;
            self.parser.push(&chunk);
            start.extend_from_slice(&chunk);
        }
        let start = String::from_utf8_lossy(&start);
        Ok(start.lines().next().and_then(|line| line.strip_prefix("id: ")).map(str::to_owned))
    }

    /// As [`Watch::reconnect`], from now on with another client: of another node of the cluster, or with a new token.
    pub async fn reconnect_to(&mut self, client: &Client) -> Result<(), ClientError> {
        self.client.clone_from(client);
        self.reconnect().await
    }

    /// Closes the stream. The next connection begins after this cursor, or with the next change.
    pub(super) fn seek(&mut self, cursor: Option<String>) {
        (self.chunks, self.cursor) = (stream::empty().boxed(), cursor);
    }

    /// The last cursor that a node has sent, also if a reload is about to begin.
    pub(super) fn position(&self) -> Option<&str> {
        if self.is_at_start() {
            self.query.copying.as_ref()?.reload.as_deref()
        } else {
            self.cursor()
        }
    }

    fn is_at_start(&self) -> bool {
        self.cursor() == Some(ChangesQuery::START)
    }

    /// The future does not borrow the watch, which is not `Sync`.
    fn open(&self) -> impl Future<Output = Result<Response, ClientError>> + use<> {
        let (mut client, mut url) = (self.client.clone(), self.url.clone());
        // All preferences go into one header, since a proxy may keep only one.
        let prefer = self.query.copying.as_ref().map(|all| all.header(client.session_wait.take()));
        add_parameter(&mut url, "after", self.cursor().filter(|_| self.is_at_start()));
        let request = client.request(Method::GET, url);
        let mut request = request.header(ACCEPT, EVENT_STREAM).header(HEARTBEAT_HEADER, HEARTBEAT);
        if let Some(cursor) = self.cursor().filter(|_| !self.is_at_start()) {
            request = request.header("last-event-id", cursor);
        }
        if let Some(prefer) = prefer {
            request = request.header("prefer", prefer);
        }
        async move { client.send(request).await }
    }

    async fn next_chunk(&mut self) -> Option<Result<Bytes, ClientError>> {
        let since = *self.waiting_since.get_or_insert_with(Instant::now);
        let chunk = match self.max_silence {
            None => self.chunks.next().await?,
            Some(limit) => match timeout_at(since + limit, self.chunks.next()).await {
                Ok(chunk) => chunk?,
                Err(_elapsed) => {
                    let detail = format!("the node has sent no heartbeat for {limit:?}");
                    return Some(Err(self.unexpected(detail)));
                }
            },
        };
        (self.waiting_since, self.is_reading) = (None, true);
        Some(chunk.map_err(|error| {
            ClientError::transport(self.url.clone(), error).through(self.via.as_ref())
        }))
    }

    /// The next complete update in the buffer. Skips events with unknown names, which newer nodes may send.
    fn parse(&mut self) -> Result<Option<Received<WatchUpdate>>, String> {
        while let Some(event) = self.parser.pop().map_err(|error| error.to_string())? {
            self.standing.note(&event).map_err(|error| error.to_string())?;
            if self.query.copying.is_some()
                && let Some((mark, now)) =
                    Mark::decode(&event, &mut self.calls).map_err(|error| error.to_string())?
            {
                self.node_time = now.map(|now| (now, Instant::now())).or(self.node_time);
                self.advance(None);
                return Ok(Some(Received::Mark(mark)));
            }
            self.note_stale(&event).map_err(|error| error.to_string())?;
            let decoded = decode(&event).map_err(|error| error.to_string())?;
            self.advance(decoded.as_ref());
            if let Some(update) = decoded.and_then(|decoded| self.if_new(decoded)) {
                return Ok(Some(Received::Event(update)));
            }
        }
        self.advance(None);
        Ok(None)
    }

    fn note_stale(&mut self, event: &Event) -> Result<(), serde_json::Error> {
        match event.name.as_str() {
            "stale" => {
                let Outage { seconds } = serde_json::from_str(&event.data)?;
                self.stale = Some((Duration::from_secs(seconds), Instant::now()));
            }
            "fresh" => self.stale = None,
            _ => {}
        }
        Ok(())
    }

    /// The update, unless it was not requested, or it or a newer one was returned for its key.
    fn if_new(&mut self, update: WatchUpdate) -> Option<WatchUpdate> {
        // A copy also needs the repeated changes, to learn which keys a reload lists.
        if self.query.copying.is_some() {
            return Some(update);
        }
        if matches!(update, WatchUpdate::Reset(_)) {
            self.shown.reset();
        }
        let WatchUpdate::Change(change) = update else { return Some(update) };
        if !self.query.includes(&change.key) {
            return None;
        }
        match change.order.as_deref().map(|order| self.shown.insert(&change, order)) {
            None | Some(Novelty::New) => Some(WatchUpdate::Change(change)),
            Some(Novelty::Older) => Some(WatchUpdate::Older(change)),
            Some(Novelty::Known) => None,
        }
    }

    /// Moves the cursor to that of the event, or to the id of a block without a change, with which the node reports its
    /// progress.
    fn advance(&mut self, update: Option<&WatchUpdate>) {
        let id = self.parser.take_id();
        let Some(cursor) = update.and_then(cursor).or(id) else { return };
        self.cursor = Some(cursor);
        if let Some(preferences) = &mut self.query.copying {
            preferences.reload = None;
        }
    }

    fn unexpected(&self, detail: String) -> ClientError {
        ClientError::unexpected(self.url.clone(), 200, detail).through(self.via.as_ref())
    }
}

fn decode(event: &Event) -> Result<Option<WatchUpdate>, serde_json::Error> {
    Ok(Some(match event.name.as_str() {
        "put" | "delete" | "expire" | "metadata" => {
            WatchUpdate::Change(serde_json::from_str(&event.data)?)
        }
        "reset" => WatchUpdate::Reset(serde_json::from_str(&event.data)?),
        "caught-up" => WatchUpdate::CaughtUp,
        "cut-off" => {
            let Outage { seconds } = serde_json::from_str(&event.data)?;
            WatchUpdate::CutOff(Duration::from_secs(seconds))
        }
        "in-contact" => WatchUpdate::InContact,
        _ => return Ok(None),
    }))
}

fn cursor(update: &WatchUpdate) -> Option<String> {
    match update {
        WatchUpdate::Change(change) => Some(change.cursor.clone()),
        WatchUpdate::Reset(reset) => Some(reset.cursor.clone()),
        _ => None,
    }
}
