//! What a stream reports about its node, between the changes: that it still runs, and whether it may lack changes.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamFuture};
use futures_util::{Stream, StreamExt as _, stream};
use http::HeaderName;
use kvs_client::HEARTBEAT_HEADER;
use kvs_core::Prefix;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::chunk::Chunk;
use crate::http::routes::changes::watchers::Outages;
use crate::http::{Call, Problem};

pub(crate) const HEARTBEAT: HeaderName = HeaderName::from_static(HEARTBEAT_HEADER);

/// For a client that asks for no heartbeats. It is more than the feed's own interval, so it matters only while a read waits.
const LONGEST_SILENCE: u32 = 16;

/// Reads the seconds between heartbeats that the client asks for.
pub(crate) fn requested_heartbeat(call: &Call) -> Result<Option<u32>, Problem> {
    let Some(text) = call.header(HEARTBEAT_HEADER)? else { return Ok(None) };
    let reason = "must be a whole number of seconds from 1 to 9999".to_owned();
    parse_seconds(text).map(Some).ok_or(Problem::Header { name: HEARTBEAT_HEADER, reason })
}

pub(super) fn parse_seconds(text: &str) -> Option<u32> {
    text.parse().ok().filter(|_| text.len() <= 4 && !text.starts_with(['0', '+']))
}

type Chunks = BoxStream<'static, io::Result<Vec<Bytes>>>;
/// The next chunk, and the rest.
type Next = (Option<io::Result<Vec<Bytes>>>, Chunks);

/// Whether a stream may hold or await what others need too: a turn, a thread, or memory.
#[derive(Clone, Default)]
pub(super) struct Reading(Arc<AtomicBool>);

impl Reading {
    pub(super) fn set(&self, is_reading: bool) {
        self.0.store(is_reading, Ordering::Relaxed);
    }

    fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Who works on the next chunk.
enum Driver {
    Connection(Chunks),
    Task(AbortOnDropHandle<Next>),
}

impl Driver {
    async fn next(&mut self) -> Option<io::Result<Vec<Bytes>>> {
        let ended = match self {
            Self::Connection(chunks) => return chunks.next().await,
            Self::Task(task) => task.await,
        };
        let (chunk, rest): Next = match ended {
            Ok(next) => next,
            Err(error) => (Some(Err(io::Error::other(error))), stream::empty().boxed()),
        };
        *self = Self::Connection(rest);
        chunk
    }
}

/// Inserts a comment whenever no chunk has come for so many seconds, also while a read takes long.
///
/// A connection that cannot send the comment asks for nothing more. So a task finishes the read, which would otherwise keep
/// its turn.
pub(super) fn with_heartbeats(
    chunks: Chunks,
    seconds: Option<u32>,
    reading: Reading,
    spawn: impl Fn(StreamFuture<Chunks>) -> JoinHandle<Next> + Send + 'static,
) -> impl Stream<Item = io::Result<Vec<Bytes>>> + Send + 'static {
    let state = (Driver::Connection(chunks), reading, spawn);
    stream::unfold(state, move |(mut driver, reading, spawn)| async move {
        let silence = Duration::from_secs(seconds.unwrap_or(LONGEST_SILENCE).into());
        let waited = timeout(silence, driver.next()).await;
        if let Ok(chunk) = waited {
            return Some((chunk?, (driver, reading, spawn)));
        }
        let driver = match driver {
            Driver::Connection(chunks) if reading.get() => {
                let next = futures_util::StreamExt::into_future(chunks);
                Driver::Task(AbortOnDropHandle::new(spawn(next)))
            }
            unchanged => unchanged,
        };
        Some((Ok(vec![Bytes::from_static(b":\n\n")]), (driver, reading, spawn)))
    })
}

/// Reports when the node loses contact with all other members or with its hub, and when it has it again.
pub(super) struct Contact {
    outages: watch::Receiver<Outages>,
    /// Both are as the client knows them.
    is_cut_off: bool,
    is_stale: bool,
}

impl Contact {
    pub(super) const fn new(outages: watch::Receiver<Outages>) -> Self {
        Self { outages, is_cut_off: false, is_stale: false }
    }

    /// Waits until there may be something to report.
    pub(super) async fn changed(&mut self) {
        if self.outages.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    pub(super) fn report(&mut self, chunk: &mut Chunk) {
        let age = self.outages.borrow_and_update().cut_off;
        report_change(["cut-off", "in-contact"], age, &mut self.is_cut_off, chunk);
    }

    /// This has events of its own, since clients leave a node that is cut off, and all nodes of an edge are equally stale.
    pub(super) fn report_stale(&mut self, prefixes: &[Prefix], chunk: &mut Chunk) {
        let outages = self.outages.borrow();
        let age = prefixes.iter().filter_map(|prefix| outages.stale.age_of(prefix.as_str())).max();
        report_change(["stale", "fresh"], age, &mut self.is_stale, chunk);
    }
}

fn report_change(
    [beginning, end]: [&str; 2],
    age: Option<Duration>,
    is_reported: &mut bool,
    chunk: &mut Chunk,
) {
    match (std::mem::replace(is_reported, age.is_some()), age) {
        (false, Some(age)) => {
            let seconds = age.as_secs().to_string();
            chunk.text(&["event: ", beginning, "\ndata: {\"seconds\":", &seconds, "}\n\n"]);
        }
        (true, None) => chunk.text(&["event: ", end, "\ndata: {}\n\n"]),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loss_of_contact_and_its_return_are_each_reported_once() {
        let (sender, receiver) = watch::channel(Outages::default());
        let mut contact = Contact::new(receiver);
        let texts = [None, Some(6), Some(7), None, None].map(|seconds| {
            sender.send_modify(|outages| outages.cut_off = seconds.map(Duration::from_secs));
            let mut chunk = Chunk::default();
            contact.report(&mut chunk);
            String::from_utf8(chunk.into_parts().concat()).unwrap()
        });
        let expected = [
            "",
            "event: cut-off\ndata: {\"seconds\":6}\n\n",
            "",
            "event: in-contact\ndata: {}\n\n",
            "",
        ];
        assert_eq!(texts, expected);
    }

    #[test]
    fn the_seconds_between_heartbeats_match_their_pattern() {
        assert_eq!(["1", "9999"].map(parse_seconds), [Some(1), Some(9_999)]);
        for text in ["", "0", "01", "+1", "-1", "10000", "1.5", "1s", "x"] {
            assert_eq!(parse_seconds(text), None, "{text}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_without_chunks_has_heartbeats() {
        for (asked, seconds) in [(Some(1), 1), (None, 16)] {
            let (idle, spawn) = (stream::pending().boxed(), |_| panic!("it needs no task"));
            let mut chunks = Box::pin(with_heartbeats(idle, asked, Reading::default(), spawn));
            let chunk = timeout(Duration::from_secs(seconds + 1), chunks.next()).await.unwrap();
            assert_eq!(chunk.unwrap().unwrap().concat(), b":\n\n");
        }
    }
}
