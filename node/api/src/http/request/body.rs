//! Reads the body of a request within the limits of size, time and memory.
//!
//! A large body waits for all of its [room](Room) before it is read. If it took the room as it arrives, many half-received
//! bodies could wait for each other. In return, a slow one must give way to the requests that it keeps waiting. It then
//! waits for a [`Seat`], while its room covers what has arrived.

use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use bytes::{Bytes, BytesMut};
use http::Version;
use http_body_util::BodyExt as _;
use kvs_core::Right;
use kvs_edge::message::transfer_time;
use kvs_runtime::database::{Database, WAITING_UPLOADS};
use kvs_storage::caller::Caller;
use tokio::time::timeout;

use super::seat::Seat;
use crate::http::{Access, App, BodyRule, Problem, Route};
use crate::operations::room::{Room, SMALL_RESPONSE};
use crate::operations::{Error, scopes};

/// Bodies up to this size need no room, and never wait.
pub(crate) const SMALL_BODY: usize = SMALL_RESPONSE;
/// The bytes of a body that an HTTP/2 client may send ahead of their reader. With 100 ms for a round trip, that allows 2.5 MB/s.
pub(crate) const STREAM_WINDOW: u32 = 256 << 10;
/// The same for a connection. The bodies that wait cannot use it up, which would stall those that are being read.
pub(crate) const CONNECTION_WINDOW: u32 = (WAITING_UPLOADS as u32 + 4) * STREAM_WINDOW;
/// JSON that is parsed takes so many times the room of a body that is stored as it is.
const PARSED_COPIES: usize = 8;
/// A body is slow if less than one of its [`PACE_PARTS`] arrives in this time.
const PACE_INTERVAL: Duration = Duration::from_secs(2);
/// Any other body is complete in half of the time for which a request waits for room.
const PACE_PARTS: usize = 5;

/// Reads the body, unless the route ignores it. Also returns the room and the seat of a large one.
pub(super) async fn read(
    app: &App,
    route: &Route,
    caller: &Caller,
    version: Version,
    body: &mut Body,
) -> Result<(Bytes, Option<Room>, Option<Seat>), Problem> {
    let (database, is_stream) = (app.node.database(), version >= Version::HTTP_2);
    let limits = &database.settings().limits;
    let (what, limit) = match route.body {
        // Most requests end here, without the cost of a timer.
        BodyRule::Ignored => {
            if is_stream && !body.is_end_stream() {
                // The connection would keep it for as long as a poll waits.
                app.lingering().discard_in_background(&app.node, std::mem::take(body));
            }
            return Ok((Bytes::new(), None, None));
        }
        BodyRule::Value => ("value", limits.value_size.as_len()),
        BodyRule::Batch => ("batch", limits.batch_size.as_len()),
        BodyRule::File => ("file", limits.value_size.as_len()),
    };
    let length = body.size_hint().exact().map(|it| usize::try_from(it).unwrap_or(usize::MAX));
    let mut upload = Upload { body, what, limit, length, received: BodyBuffer::default() };
    upload.check_size(length.unwrap_or(0))?;
    let mut time = limits.request_timeout.into();
    if route.body == BodyRule::Batch && is_edge(database, caller) {
        time += transfer_time(length.unwrap_or(0) as u64);
    }
    let too_slow = move |_elapsed| Problem::TooSlow(time);
    // A body without a length may turn out to be small.
    let may_be_small = route.body != BodyRule::File && length.is_none_or(|it| it <= SMALL_BODY);
    if may_be_small && timeout(time, upload.read_up_to(SMALL_BODY)).await.map_err(too_slow)?? {
        return Ok((upload.received.into_bytes(), None, None));
    }
    // Boxed: this would otherwise enlarge the future of every request.
    Box::pin(async move {
        check_may_upload(database, route, caller)?;
        let cost = |length| cost(database, route, length);
        let has_begun = is_stream || !upload.received.is_empty();
        let room = reserve(database, caller, has_begun, cost(upload.expected())).await?;
        let seat = Seat::take(database, caller.subject()).await;
        timeout(time, upload.read_rest(&room)).await.map_err(too_slow)??;
        room.fit(cost(upload.received.len()));
        Ok((upload.received.into_bytes(), Some(room), seat))
    })
    .await
}

fn is_edge(database: &Database, caller: &Caller) -> bool {
    caller.user().is_some_and(|user| database.edges().is_edge(user))
}

/// Where the handler checks each item, a caller to whom it would deny all of them gets no room.
fn check_may_upload(database: &Database, route: &Route, caller: &Caller) -> Result<(), Error> {
    let may = |right| caller.denied_everywhere(right).is_none();
    if route.access != Access::EachItem
        || may(Right::Read)
        || may(Right::Delete)
        || is_edge(database, caller)
    {
        return Ok(());
    }
    Ok(scopes::check_rights(caller, &[Right::Write])?)
}

/// The bytes for which a body of this length needs room.
fn cost(database: &Database, route: &Route, length: usize) -> usize {
    match route.body {
        // Even a short file can expand to the largest response.
        BodyRule::File => length.max(database.settings().limits.answer_size.as_len()),
        BodyRule::Value if !route.stores_body => length.saturating_mul(PARSED_COPIES),
        // The number of items in a batch is limited, so nearly all of a large one are values.
        BodyRule::Value | BodyRule::Batch | BodyRule::Ignored => length,
    }
}

/// A body that `has_begun` to arrive takes some memory while it waits.
async fn reserve(
    database: &Database,
    caller: &Caller,
    has_begun: bool,
    bytes: usize,
) -> Result<Room, Error> {
    let room = Room::new(database, caller.subject(), 0);
    if room.take(bytes) {
        return Ok(room);
    }
    let pools = database.pools();
    let place = pools.waiting_uploads.try_take(caller.subject(), usize::from(has_begun));
    if place.is_none() {
        pools.responses.note_refusal();
        return Err(Error::ResponsesFull);
    }
    room.reserve(bytes).await?;
    Ok(room)
}

/// A body that is being received.
struct Upload<'a> {
    body: &'a mut Body,
    /// The name that error messages use for the body.
    what: &'static str,
    limit: usize,
    /// The length in bytes that the client has announced.
    length: Option<usize>,
    received: BodyBuffer,
}

impl Upload<'_> {
    fn expected(&self) -> usize {
        self.length.unwrap_or(self.limit)
    }

    const fn check_size(&self, size: usize) -> Result<(), Error> {
        let Self { what, limit, .. } = *self;
        if size > limit { Err(Error::TooLarge { what, limit }) } else { Ok(()) }
    }

    /// Returns whether the body has ended within so many bytes. Nothing is lost if this is cancelled.
    async fn read_up_to(&mut self, bytes: usize) -> Result<bool, Problem> {
        while self.received.len() <= bytes {
            let Some(frame) = self.body.frame().await else { return Ok(true) };
            if let Ok(data) = frame.map_err(|_error| Problem::IncompleteBody)?.into_data() {
                self.received.push(data);
            }
            self.check_size(self.received.len())?;
        }
        Ok(false)
    }

    async fn read_rest(&mut self, room: &Room) -> Result<(), Problem> {
        self.received.expect(self.expected());
        loop {
            let due = self.received.len() + self.expected() / PACE_PARTS;
            if let Ok(ended) = timeout(PACE_INTERVAL, self.read_up_to(usize::MAX)).await {
                return ended.map(drop);
            }
            if self.received.len() < due {
                room.check_not_in_the_way()?;
            }
        }
    }
}

/// Collects a body, without a copy if it arrives in one piece, as small ones do.
#[derive(Default)]
struct BodyBuffer {
    first: Bytes,
    rest: BytesMut,
}

impl BodyBuffer {
    /// Avoids the copies of a growing buffer. What stays unused of it takes no memory.
    fn expect(&mut self, length: usize) {
        self.rest.reserve(length.saturating_sub(self.rest.len()));
    }

    fn push(&mut self, data: Bytes) {
        if self.is_empty() {
            self.first = data;
        } else {
            if self.rest.is_empty() {
                self.rest.extend_from_slice(&std::mem::take(&mut self.first));
            }
            self.rest.extend_from_slice(&data);
        }
    }

    fn len(&self) -> usize {
        self.first.len() + self.rest.len()
    }

    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn into_bytes(self) -> Bytes {
        if self.rest.is_empty() { self.first } else { self.rest.freeze() }
    }
}
