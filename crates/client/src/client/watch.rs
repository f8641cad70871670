//! Streams of changes, which can be resumed.

use std::collections::HashMap;
use std::fmt;

use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamExt as _};
use reqwest::{Method, Url, header::ACCEPT};
use serde::Deserialize;

use super::{Client, content_type};
use crate::{
    Change, ChangeOp, ClientError, Reset,
    sse::{Event, Parser},
};

const EVENT_STREAM: &str = "text/event-stream";
/// Keys that a watch remembers. What arrives late is seconds old, so that fewer would do.
const MOST_SHOWN: usize = 10_000;

/// A part of the data of a change: sorts like the versions of a key win.
#[derive(Deserialize)]
struct Ordered {
    order: String,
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

/// A stream of changes below a prefix.
///
/// If it ends or fails, [`Watch::reconnect`] continues after the last event. The caller decides when and how often to
/// reconnect.
pub struct Watch {
    client: Client,
    url: Url,
    cursor: Option<String>,
    parser: Parser,
    chunks: BoxStream<'static, reqwest::Result<Bytes>>,
    /// The greatest `order` that was returned for each key, and whether of its metadata, which has versions of its own.
    /// After a change of nodes, older changes may follow.
    shown: HashMap<(String, bool), String>,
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
        let url = self.below_url(prefix, "_changes")?;
        let cursor = cursor.map(str::to_owned);
        let chunks = self.open(&url, cursor.as_deref()).await?;
        Ok(Watch {
            client: self.clone(),
            url,
            cursor,
            parser: Parser::default(),
            chunks,
            shown: HashMap::new(),
        })
    }

    async fn open(
        &self,
        url: &Url,
        cursor: Option<&str>,
    ) -> Result<BoxStream<'static, reqwest::Result<Bytes>>, ClientError> {
        let mut request = self.request(Method::GET, url.clone()).header(ACCEPT, EVENT_STREAM);
        if let Some(cursor) = cursor {
            request = request.header("last-event-id", cursor);
        }
        let response = self.send(request).await?;
        match content_type(&response) {
            Some(kind) if kind.starts_with(EVENT_STREAM) => Ok(response.bytes_stream().boxed()),
            other => {
                let detail = format!("expected {EVENT_STREAM}, received {other:?}");
                Err(ClientError::unexpected(url.clone(), response.status().as_u16(), detail))
            }
        }
    }
}

impl Watch {
    /// The cursor for [`Client::watch`] to continue later. `None` until the node has sent one.
    pub fn cursor(&self) -> Option<&str> {
        self.cursor.as_deref()
    }

    /// Waits for the next event. `None` if the node has ended the stream. If the connection fails while an event is received,
    /// the event is sent again after [`Watch::reconnect`].
    ///
    /// # Errors
    /// [`ClientError::Interrupted`] if the connection fails or times out, and [`ClientError::UnexpectedAnswer`] for an invalid
    /// event.
    pub async fn next(&mut self) -> Option<Result<WatchEvent, ClientError>> {
        loop {
            match self.parse() {
                Ok(Some(event)) => return Some(Ok(event)),
                Ok(None) => {}
                Err(detail) => return Some(Err(self.unexpected(detail))),
            }
            match self.chunks.next().await? {
                Ok(chunk) => self.parser.push(&chunk),
                Err(error) => {
                    return Some(Err(ClientError::transport(self.url.clone(), error)));
                }
            }
        }
    }

    /// Opens the stream again, after the last event.
    ///
    /// # Errors
    /// As [`Client::watch`]. You can try again later.
    pub async fn reconnect(&mut self) -> Result<(), ClientError> {
        self.chunks = self.client.open(&self.url, self.cursor.as_deref()).await?;
        self.parser = Parser::default();
        Ok(())
    }

    /// The next complete event in the buffer. Skips events with unknown names, which newer nodes may send.
    fn parse(&mut self) -> Result<Option<WatchEvent>, String> {
        while let Some(event) = self.parser.pop().map_err(|error| error.to_string())? {
            let decoded = decode(&event).map_err(|error| error.to_string())?;
            self.advance(decoded.as_ref());
            if decoded.as_ref().is_some_and(|decoded| self.is_new(decoded, &event.data)) {
                return Ok(decoded);
            }
        }
        self.advance(None);
        Ok(None)
    }

    /// Whether the event is not older than one that was returned for its key.
    fn is_new(&mut self, event: &WatchEvent, data: &str) -> bool {
        let WatchEvent::Change(Change { key, op, .. }) = event else { return true };
        // Nodes of the first release send no order.
        let Ok(Ordered { order }) = serde_json::from_str(data) else { return true };
        let record = (key.clone(), *op == ChangeOp::Metadata);
        if self.shown.get(&record).is_some_and(|shown| order < *shown) {
            return false;
        }
        if self.shown.len() >= MOST_SHOWN {
            self.shown.clear();
        }
        self.shown.insert(record, order);
        true
    }

    /// Moves the cursor to that of the event, or to the id of a block without a change, with which the node reports its
    /// progress.
    fn advance(&mut self, event: Option<&WatchEvent>) {
        let id = self.parser.take_id();
        self.cursor = event.map(cursor).or(id).or_else(|| self.cursor.take());
    }

    fn unexpected(&self, detail: String) -> ClientError {
        ClientError::unexpected(self.url.clone(), 200, detail)
    }
}

fn decode(event: &Event) -> Result<Option<WatchEvent>, serde_json::Error> {
    match event.name.as_str() {
        "put" | "delete" | "expire" | "metadata" => {
            serde_json::from_str(&event.data).map(|change| Some(WatchEvent::Change(change)))
        }
        "reset" => serde_json::from_str(&event.data).map(|reset| Some(WatchEvent::Reset(reset))),
        _ => Ok(None),
    }
}

fn cursor(event: &WatchEvent) -> String {
    match event {
        WatchEvent::Change(change) => change.cursor.clone(),
        WatchEvent::Reset(reset) => reset.cursor.clone(),
    }
}
