//! What a stream reports about its node, between the changes: that it still runs, and whether it may lack changes.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use http::HeaderName;
use kvs_client::HEARTBEAT_HEADER;
use kvs_core::Prefix;
use tokio::sync::watch;
use tokio::time::timeout;

use super::chunk::Chunk;
use crate::http::routes::changes::watchers::Outages;
use crate::http::{Call, Problem};

pub(crate) const HEARTBEAT: HeaderName = HeaderName::from_static(HEARTBEAT_HEADER);

/// Reads the seconds between heartbeats that the client asks for. Without that, the feed's own heartbeat has to do.
pub(crate) fn requested_heartbeat(call: &Call) -> Result<Option<u32>, Problem> {
    let Some(text) = call.header(HEARTBEAT_HEADER)? else { return Ok(None) };
    let reason = "must be a whole number of seconds from 1 to 9999".to_owned();
    parse_seconds(text).map(Some).ok_or(Problem::Header { name: HEARTBEAT_HEADER, reason })
}

pub(super) fn parse_seconds(text: &str) -> Option<u32> {
    text.parse().ok().filter(|_| text.len() <= 4 && !text.starts_with(['0', '+']))
}

/// Inserts a comment whenever no chunk has come for so many seconds, also while a read takes long.
pub(super) fn with_heartbeats(
    chunks: impl Stream<Item = io::Result<Vec<Bytes>>> + Send + 'static,
    seconds: Option<u32>,
) -> impl Stream<Item = io::Result<Vec<Bytes>>> + Send + 'static {
    stream::unfold(Box::pin(chunks), move |mut chunks| async move {
        let chunk = match seconds {
            Some(seconds) => timeout(Duration::from_secs(seconds.into()), chunks.next()).await,
            None => Ok(chunks.next().await),
        };
        let chunk = chunk.unwrap_or_else(|_elapsed| Some(Ok(vec![Bytes::from_static(b":\n\n")])));
        Some((chunk?, chunks))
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

    #[tokio::test]
    async fn a_stream_without_chunks_has_heartbeats() {
        let mut chunks = Box::pin(with_heartbeats(stream::pending(), Some(1)));
        assert_eq!(chunks.next().await.unwrap().unwrap().concat(), b":\n\n");
    }
}
