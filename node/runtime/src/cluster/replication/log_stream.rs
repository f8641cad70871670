//! Log streams: each node follows the logs of its peers, so that a write reaches them within
//! milliseconds. [`follow`] is the receiving side, [`serve`] the sending one.
//!
//! Each message of the reply to a [`StreamRequest`] is a [`Frame`] after the byte [`FRAME`]. If the follower is refused,
//! the only message is the [`Refusal`] after the byte [`REFUSED`]. A gateway adds [`Forwarded`] messages after the byte
//! [`FORWARDED`].

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::{self, BoxStream};
use kvs_client::ErrorCode;
use kvs_core::engine::{Input, MESSAGE_BYTES};
use kvs_core::wire::{
    EncodedVersion, Forwarded, Frame, PeerResponse, Refusal, StreamRequest, VersionBatch,
};
use kvs_core::{NodeId, UnixMillis, codec};
use kvs_network::peer::{ErrorReply, PeerError, PeerRoute, PeerStream};
use kvs_storage::store::{Column, Read, StoreError, rows};
use kvs_storage::writer::{AcceptedVersion, LogPart, RecentWrites};
use tokio::sync::watch;
use tokio::time::Instant;

use super::PeerConnections;
use super::driver::{EngineHandle, EngineSnapshot, StreamId};
use crate::database::Database;

const REFUSED: u8 = 1;
const FRAME: u8 = 2;
const FORWARDED: u8 = 3;

/// Interval of frames while there is nothing new. They show that the stream works, and where the log
/// ends.
const HEARTBEAT_MILLIS: u64 = 1_000;

/// A frame that takes longer than this from its first to its last byte is slow.
const SLOW_FRAME: Duration = Duration::from_millis(500);

/// Rows of `log` read for one frame, so that a follower of a log full of other nodes' versions still
/// sees progress.
const ROWS_PER_FRAME: usize = 10_000;

/// What a follower passes on to the engine.
#[derive(Debug)]
pub(super) enum LogMessage {
    Frame(Box<Frame>),
    Forwarded(Forwarded),
}

impl LogMessage {
    pub(super) fn into_input(self, peer: NodeId) -> Input {
        match self {
            Self::Frame(frame) => Input::Frame { peer, frame },
            Self::Forwarded(message) => Input::Forwarded { peer, message },
        }
    }

    /// Whether both have writes, but of different nodes. Those have no order, as in streams of their own.
    pub(super) fn may_overtake(&self, earlier: &Self) -> bool {
        use Forwarded::Writes;
        match (self, earlier) {
            (Self::Forwarded(Writes(one)), Self::Forwarded(Writes(other))) => {
                one.origin != other.origin
            }
            (Self::Frame(_), Self::Forwarded(Writes(_)))
            | (Self::Forwarded(Writes(_)), Self::Frame(_)) => true,
            _ => false,
        }
    }

    /// Returns whether the two could be joined.
    pub(super) fn append(&mut self, next: &Self) -> bool {
        match (self, next) {
            (Self::Frame(first), Self::Frame(next)) => first.append(next),
            (Self::Forwarded(first), Self::Forwarded(next)) => first.append(next),
            _ => false,
        }
    }
}

/// Passes the frames of a peer's log on to the engine until the stream ends.
pub async fn follow(
    connections: Arc<PeerConnections>,
    stream: StreamId,
    request: StreamRequest,
    engine: EngineHandle,
) {
    let reason = match receive(&connections, stream, request, &engine).await {
        Ok(refusal) => refusal.ok_or_else(|| "it has ended the stream of its log".to_owned()),
        Err(error) => Err(error.explain_for_member()),
    };
    engine.log_stream_ended(stream, reason).await;
}

async fn receive(
    connections: &PeerConnections,
    stream: StreamId,
    request: StreamRequest,
    engine: &EngineHandle,
) -> Result<Option<Refusal>, PeerError> {
    let connection = connections.dedicated(stream.peer).await?;
    let mut messages = connection.stream(PeerRoute::Stream, request.encode().into()).await?;
    while let Some(message) = next_message(&mut messages, stream.peer, engine).await {
        let message = message?;
        let malformed = || PeerError::Malformed("a message of a log stream".into());
        let message = match message.split_first() {
            Some((&FRAME, content)) => {
                LogMessage::Frame(Box::new(Frame::decode(content).map_err(|_wire| malformed())?))
            }
            Some((&FORWARDED, content)) => {
                LogMessage::Forwarded(Forwarded::decode(content).map_err(|_wire| malformed())?)
            }
            Some((&REFUSED, content)) => match PeerResponse::decode(content) {
                Ok(PeerResponse::Refused(refusal)) => return Ok(Some(refusal)),
                _ => return Err(malformed()),
            },
            _ => return Err(malformed()),
        };
        if !engine.log_message(stream, message).await {
            return Ok(None);
        }
    }
    Ok(None)
}

/// Tells the engine while a message is slow to arrive.
async fn next_message(
    messages: &mut PeerStream,
    peer: NodeId,
    engine: &EngineHandle,
) -> Option<Result<Bytes, PeerError>> {
    let mut had_begun = false;
    loop {
        if let Ok(message) = tokio::time::timeout(SLOW_FRAME, messages.next()).await {
            return message;
        }
        if had_begun {
            engine.input(Input::SlowFrame(peer)).await;
        }
        had_begun = messages.is_within_message();
    }
}

/// Streams this node's log to a follower, by its request.
pub fn serve(
    database: Arc<Database>,
    engine: &EngineHandle,
    peer: NodeId,
    request: &[u8],
) -> Result<BoxStream<'static, Result<Bytes, ErrorReply>>, ErrorReply> {
    let request = StreamRequest::decode(request).map_err(|_wire| {
        ErrorReply::new(400, "malformed", "the request is not watermarks and a log position")
    })?;
    let snapshot = engine.snapshot();
    let check = snapshot.borrow().peer_check;
    if let Err(refusal) = check.check_staleness(&request.watermarks) {
        return Ok(stream::iter([Ok(refused(refusal))]).boxed());
    }
    let watched = database.clone();
    let withdrawn = stream::once(async move {
        watched.until_withdrawn().await;
        stream::iter([Some(Ok(refused(Refusal::StoreFailed))), None])
    });
    let sender = LogSender {
        position: database.log_position(request.position),
        committed: database.writer().committed(),
        database,
        snapshot,
        // The first heartbeat is due at once: it shows that the stream works.
        heartbeat_at: Instant::now(),
    };
    // The two take turns, and the stream ends with the frames.
    let frames = stream::try_unfold(sender, LogSender::next).map(Some).chain(stream::iter([None]));
    let forwarded = engine.forwarded.subscribe(peer).map(|message| Some(Ok(message)));
    let messages = stream::select(withdrawn.flatten(), stream::select(frames, forwarded));
    Ok(messages.scan((), |(), message| ready(message)).boxed())
}

fn refused(refusal: Refusal) -> Bytes {
    message(REFUSED, PeerResponse::Refused(refusal).encode())
}

pub(super) fn encode_forwarded(forwarded: &Forwarded) -> Bytes {
    message(FORWARDED, forwarded.encode())
}

/// Heartbeats are due at full seconds. A node then sends and receives those of all members together, instead of waking its
/// threads for each.
const fn until_heartbeat(now: UnixMillis) -> Duration {
    Duration::from_millis(HEARTBEAT_MILLIS - now.0 % HEARTBEAT_MILLIS)
}

fn message(kind: u8, content: Vec<u8>) -> Bytes {
    let mut message = vec![kind];
    message.extend(content);
    message.into()
}

struct LogSender {
    database: Arc<Database>,
    snapshot: watch::Receiver<EngineSnapshot>,
    /// The end of this node's log.
    committed: watch::Receiver<u64>,
    /// The follower was sent the log up to here.
    position: u64,
    heartbeat_at: Instant,
}

impl LogSender {
    /// The next frame, once there is something new or a heartbeat is due. Nothing once this node
    /// stops or has no data any more.
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, ErrorReply> {
        let database = self.database.clone();
        loop {
            let grown = database.recent_writes().grown();
            let LogPart { versions, reached, interval } = self.read().await?;
            self.position = reached;
            if !versions.is_empty() || self.heartbeat_at <= Instant::now() {
                let check = self.snapshot.borrow().peer_check;
                if !check.has_data {
                    return Ok(None);
                }
                let frame = Frame {
                    watermarks: check.watermarks,
                    wall: self.database.clock().wall(),
                    log_epoch: self.database.log_epoch(),
                    position: reached,
                    log_end: *self.committed.borrow(),
                    bytes_behind: self.database.recent_writes().bytes_after(reached),
                    versions: VersionBatch::pack(&versions),
                    interval,
                };
                self.heartbeat_at = Instant::now() + until_heartbeat(frame.wall);
                return Ok(Some((message(FRAME, frame.encode()), self)));
            }
            if reached < *self.committed.borrow() {
                continue;
            }
            tokio::select! {
                () = self.database.lifecycle().ending_tasks().cancelled() => return Ok(None),
                () = tokio::time::sleep_until(self.heartbeat_at) => {}
                () = grown => {}
            }
            // The writer has ended.
            if self.committed.has_changed().is_err() {
                return Ok(None);
            }
        }
    }

    async fn read(&self) -> Result<LogPart<EncodedVersion>, ErrorReply> {
        let database = self.database.clone();
        let position = self.position;
        if let Some(read) = read_tail(database.recent_writes(), position, MESSAGE_BYTES) {
            return Ok(read);
        }
        let reading = kvs_system::task::spawn_blocking(move || {
            let tail = database.recent_writes();
            let store = database.store();
            let node = database.identity().node;
            read_log(tail, store, node, position, MESSAGE_BYTES)
        });
        match reading.await {
            Ok(Ok(read)) => Ok(read),
            Ok(Err(error)) => {
                tracing::error!(%error, "this node's log cannot be read");
                Err(ErrorReply::new(500, "failed", "its log cannot be read"))
            }
            Err(_cancelled) => Err(ErrorReply::of(ErrorCode::Stopping, "the node is stopping")),
        }
    }
}

/// Versions that `node` accepted from its clients after `position`, about `bytes` of them. Reads the log only
/// if the versions are no longer in memory.
pub fn read_log(
    tail: &RecentWrites,
    read: &dyn Read,
    node: NodeId,
    position: u64,
    bytes: usize,
) -> Result<LogPart<EncodedVersion>, StoreError> {
    if let Some(read) = read_tail(tail, position, bytes) {
        return Ok(read);
    }
    // The log has one row for each record. A version that was overwritten is not in it; the one that
    // replaced it is, here or in the log of the node that accepted it. So no interval is complete.
    let end = tail.start();
    let mut log = read.scan(Column::Log, &rows::log(position + 1), &rows::log(end + 1));
    let mut versions = Vec::new();
    let mut size = 0;
    let mut reached = position;
    for _ in 0..ROWS_PER_FRAME {
        if size >= bytes {
            break;
        }
        let Some((row_key, record)) = log.next()? else {
            let Some(mut rest) = read_tail(tail, end, bytes - size) else {
                // The tail has moved on meanwhile.
                reached = end;
                break;
            };
            rest.versions.splice(..0, versions);
            return Ok(rest);
        };
        let sequence = rows::log_sequence(row_key).unwrap_or(reached);
        if let Some(version) = own_version(read, node, record)? {
            let one = EncodedVersion { record: Bytes::copy_from_slice(record), version };
            size += one.size();
            versions.push(one);
        }
        reached = sequence;
    }
    Ok(LogPart { versions, reached, interval: None })
}

fn read_tail(tail: &RecentWrites, position: u64, bytes: usize) -> Option<LogPart<EncodedVersion>> {
    let LogPart { versions, reached, interval } = tail.read(position, bytes)?;
    let encoded = |AcceptedVersion { record, version, .. }| EncodedVersion { record, version };
    Some(LogPart { versions: versions.into_iter().map(encoded).collect(), reached, interval })
}

/// The current version of a record, if `node` accepted it or the write of one of its fields.
fn own_version(read: &dyn Read, node: NodeId, record: &[u8]) -> Result<Option<Bytes>, StoreError> {
    let Some(value) = read.get(Column::Data, record)? else { return Ok(None) };
    let (_, head) = rows::read_head(record, &value)?;
    let is_own = head.writes().any(|(origin, _)| origin == node);
    Ok(codec::version_in_row_value(&value).filter(|_| is_own).map(Bytes::from))
}
