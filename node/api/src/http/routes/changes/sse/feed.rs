//! The events of a stream of changes.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use kvs_client::Reset;
use kvs_core::VersionId;
use kvs_core::fields::Field;
use kvs_runtime::database::roll_calls::Listener;
use kvs_storage::records::{Change, ChangesCursor, Cursor as _, ResetCause};
use serde::Serialize;
use tokio::time::Instant;

use super::chunk::Chunk;
use super::settling::{Settling, Step};
use super::signals::{Contact, Reading};
use crate::http::Problem;
use crate::http::routes::changes::{Batch, Bounds, Watcher};
use crate::operations::Error;

/// How often an idle stream sends its cursor. Clients and proxies often time out after a minute.
const IDLE_INTERVAL: Duration = Duration::from_secs(15);
/// The size of a chunk. A stream whose client does not read keeps one.
const CHUNK: Bounds = Bounds { items: 128, bytes: 64 << 10 };
/// How many conflicts a stream remembers. Beyond that, it may send one again.
const REMEMBERED_CONFLICTS: usize = 1_024;

/// The stream of one client.
pub(super) struct Feed {
    watcher: Watcher,
    listener: Listener,
    contact: Contact,
    reading: Reading,
    conflicts: SentConflicts,
    /// Only if the client has asked for the event `settled`.
    settling: Option<Settling>,
    /// While the event `caught-up` is still to come, the last position within the listing of the content.
    scan: Option<Box<ChangesCursor>>,
    /// The digest of the client's versions, until it has been compared.
    digest: Option<String>,
    /// Whether the last read found all there was.
    is_idle: bool,
    /// Whether the node lacked writes of the client at the last read.
    is_behind: bool,
    /// When to send the cursor, if nothing else is sent.
    next_id: Instant,
}

impl Feed {
    pub(super) fn new(
        watcher: Watcher,
        listener: Listener,
        contact: Contact,
        lacks_content: bool,
        settle: Option<Duration>,
    ) -> Self {
        let (conflicts, next_id) = (SentConflicts::default(), Instant::now() + IDLE_INTERVAL);
        let settling = settle.map(|patience| Settling::new(patience, Instant::now()));
        let watcher = if settling.is_some() { watcher.settling() } else { watcher };
        let scan = lacks_content.then(|| Box::new(watcher.cursor().clone()));
        Self {
            watcher,
            listener,
            contact,
            reading: Reading::default(),
            conflicts,
            settling,
            scan,
            digest: None,
            is_idle: false,
            is_behind: false,
            next_id,
        }
    }

    /// Lets the event `unchanged` replace the listing if the values have this digest.
    pub(super) fn with_digest(self, digest: Option<String>) -> Self {
        Self { digest, ..self }
    }

    pub(super) fn reading(&self) -> Reading {
        self.reading.clone()
    }

    /// The chunks of the stream. The first has its position or a `reset`, and no changes.
    pub(super) fn into_stream(
        mut self,
        reset: Option<ResetCause>,
    ) -> impl Stream<Item = io::Result<Vec<Bytes>>> + Send + 'static {
        let mut first = Chunk::default();
        if let Some(cause) = reset {
            self.reset(cause, &mut first);
        } else {
            first.id(self.watcher.cursor());
        }
        self.report_stale(&mut first);
        // The feed is on the heap, since the stream would have room for it twice.
        let rest = stream::try_unfold(Box::new(self), |mut feed| async move {
            match feed.next().await {
                Ok(chunk) => Ok(chunk.map(|chunk| (chunk.into_parts(), feed))),
                // The client learns the reason when it connects again.
                Err(Problem::Operation(Error::Denied(_))) => Ok(None),
                Err(error) => {
                    tracing::error!(%error, "a stream of changes failed");
                    // The client only sees that the connection is closed.
                    Err(io::Error::other("the stream failed"))
                }
            }
        });
        stream::iter([Ok(first.into_parts())]).chain(rest)
    }

    /// The next chunk; `None` if the node ends its streams.
    async fn next(&mut self) -> Result<Option<Chunk>, Problem> {
        let mut chunk = Chunk::default();
        self.reading.set(true);
        // Boxed: an idle stream would otherwise keep the memory for it.
        if let Some(digest) = self.digest.take()
            && Box::pin(self.watcher.skip_listing(digest)).await?
        {
            self.continue_scan(self.watcher.cursor().clone());
            chunk.event("unchanged", self.watcher.cursor(), "{}");
        }
        while chunk.is_empty() {
            if self.is_idle {
                let due = self.settling.as_ref().and_then(Settling::due);
                let deadline = due.map_or(self.next_id, |due| due.min(self.next_id));
                self.reading.set(false);
                tokio::select! {
                    biased;
                    () = self.watcher.wait(deadline) => {}
                    () = self.contact.changed() => {}
                    () = self.listener.called() => {}
                }
                self.reading.set(true);
            }
            if let Some(marker) = self.listener.awaited() {
                self.watcher.wait_for_shared_reader(marker).await;
            }
            if self.watcher.node().database().lifecycle().ending_streams().is_cancelled() {
                return Ok(None);
            }
            match self.watcher.read(CHUNK).await? {
                Some(batch) => self.add(batch, &mut chunk)?,
                None => {
                    self.reset(self.watcher.node().reset_cause(self.watcher.cursor())?, &mut chunk);
                }
            }
            // After a read, so that the id of an idle stream does not grow old.
            if chunk.is_empty() && self.next_id <= Instant::now() {
                chunk.text(&[": still here\n"]);
                let mut position = self.watcher.cursor().clone();
                self.keep_scanning(&mut position);
                chunk.id(&position);
            }
            self.contact.report(&mut chunk);
            self.report_stale(&mut chunk);
        }
        self.next_id = Instant::now() + IDLE_INTERVAL;
        Ok(Some(chunk))
    }

    /// Only copies have an age.
    fn report_stale(&mut self, chunk: &mut Chunk) {
        if self.settling.is_some() {
            self.contact.report_stale(&self.watcher.selection().prefixes, chunk);
        }
    }

    /// A client that loses its connection before `caught-up` gets that from the next stream.
    fn keep_scanning(&self, position: &mut ChangesCursor) {
        if let Some(scan) = self.scan.as_ref().filter(|_| !position.is_scanning()) {
            *position = position.still_scanning(scan);
        }
    }

    /// Adds the events of a batch.
    fn add(&mut self, batch: Batch, chunk: &mut Chunk) -> Result<(), Problem> {
        // A load may have waited long for its turn.
        if let Some(settling) = self.settling.as_mut().filter(|_| !batch.loaded.is_empty()) {
            settling.restart(Instant::now());
        }
        chunk.events(batch.loaded);
        for mut item in batch.items {
            self.keep_scanning(&mut item.change.position);
            if self.conflicts.is_new(&item.change) {
                chunk.change(&item, self.watcher.selection().values)?;
            }
        }
        chunk.room = batch.room.filter(|_| !chunk.is_empty());
        self.is_idle = !batch.more;
        // The keys that new rights reveal or hide have no events, so a copy has to reload.
        if self.settling.is_some() && self.watcher.take_new_rights() {
            chunk.text(&["event: rights\ndata: {}\n\n"]);
        }
        if self.scan.is_some() && batch.next.is_scanning() {
            self.continue_scan(batch.next);
        } else if self.scan.is_none() || self.is_idle {
            self.mark(&batch.next, batch.is_whole, chunk);
        }
        Ok(())
    }

    /// Until the content is listed, the client has nothing that it could show, so its patience does not run out.
    fn continue_scan(&mut self, position: ChangesCursor) {
        self.scan = Some(Box::new(position));
        if let Some(settling) = &mut self.settling {
            settling.restart(Instant::now());
        }
    }

    /// Adds the events after which a client can show what it has collected.
    fn mark(&mut self, position: &ChangesCursor, is_whole: bool, chunk: &mut Chunk) {
        let is_behind = position.is_ahead();
        let mut mark = Mark { behind: is_behind.then_some(true), ..Mark::default() };
        let mut calls = Vec::new();
        if let Some(settling) = &mut self.settling {
            // A proof can be missing for hours, in which no application with a short timeout could start.
            if self.scan.is_some() && !is_whole {
                settling.deduct(self.watcher.time_without_proof(), Instant::now());
            }
            let has_news = std::mem::replace(&mut self.is_behind, is_behind) != is_behind;
            calls
                .extend(is_whole.then(|| self.listener.take_calls(position)).into_iter().flatten());
            let step = Step {
                has_changes: has_news || !calls.is_empty() || !chunk.is_empty(),
                is_idle: self.is_idle,
                is_whole,
            };
            // Copies show their content at `caught-up`, so that waits too.
            let Some(whole) = settling.settle(step, Instant::now()) else { return };
            (mark.whole, mark.now) = (Some(whole), Some(self.watcher.node().database().now().0));
        }
        if self.scan.take().is_some() {
            let lacks = position.lacking().map(|span| span.map(|time| time.0));
            let data =
                Mark { whole: mark.whole.filter(|whole| !whole), lacks, ..mark.clone() }.to_json();
            chunk.event("caught-up", position, &data);
        }
        if mark.whole.is_some() {
            mark.calls = calls.iter().map(|call| call.id.clone()).collect();
            chunk.text(&["event: settled\ndata: ", &mark.to_json(), "\n\n"]);
        }
    }

    /// Announces that all keys follow again.
    fn reset(&mut self, cause: ResetCause, chunk: &mut Chunk) {
        self.watcher.start_over();
        self.continue_scan(self.watcher.cursor().clone());
        self.is_idle = false;
        let reason = "deletes after the cursor were purged, or the store lacks writes from before it; all keys follow again";
        let position = self.watcher.cursor();
        let reset = Reset { reason: reason.to_owned(), cursor: position.to_text() };
        let reset = ResetWithCause { reset, cause: self.settling.is_some().then_some(cause) };
        // A plain struct, whose serialization cannot fail.
        chunk.event("reset", position, &serde_json::to_string(&reset).unwrap_or_default());
    }
}

/// The data of `reset`.
#[derive(Serialize)]
struct ResetWithCause {
    #[serde(flatten)]
    reset: Reset,
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<ResetCause>,
}

/// The data of `caught-up` and `settled`.
#[derive(Clone, Default, Serialize)]
struct Mark {
    #[serde(skip_serializing_if = "Option::is_none")]
    whole: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    behind: Option<bool>,
    /// The first and the last time of the writes by which it is behind, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    lacks: Option<[u64; 2]>,
    /// The node's time in Unix milliseconds, by which a copy lets values expire. The client's clock may be wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    now: Option<u64>,
    /// The ids of the roll calls that the client has to answer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    calls: Vec<String>,
}

impl Mark {
    fn to_json(&self) -> String {
        // A plain struct, whose serialization cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// The conflicts that a stream has sent, by the write and the field that lost. Several nodes can record the same
/// conflict, and each of their records is a change.
#[derive(Default)]
struct SentConflicts(BTreeSet<(VersionId, Option<Field>)>);

impl SentConflicts {
    /// Whether a change is anything but a conflict that was sent before.
    fn is_new<P>(&mut self, change: &Change<P>) -> bool {
        let Some(conflict) = &change.conflict else { return true };
        if self.0.len() > REMEMBERED_CONFLICTS {
            self.0.clear();
        }
        self.0.insert((conflict.lost.uuid, conflict.field.as_ref().map(|values| values.field)))
    }
}
